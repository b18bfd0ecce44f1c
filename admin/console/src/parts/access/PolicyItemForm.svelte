<script lang="ts">
  import { untrack } from 'svelte';
  import { lang } from '../../i18n/index.svelte';
  import { command } from '../../text/commands';
  import Field from '../Field.svelte';
  import FormDialog from '../FormDialog.svelte';
  import TagInput from '../TagInput.svelte';
  import type { Item, List, Section } from './item';

  interface Props {
    section: Section;
    item: Item;
    known: string[];
    apply: (edit: object) => Promise<void>;
    onclose: () => void;
  }
  let { section, item: given, known, apply, onclose }: Props = $props();
  const t = $derived(lang.t);
  const [item, isGrant] = untrack(() => [given, section === 'grants'] as const);
  const action = item.name ? 'update' : 'create';
  const keys: List[] = isGrant ? ['src', 'dst', 'ip', 'via', 'srcPosture'] : ['members'];
  /** The label of each list, and which names it suggests. */
  const fields: Record<List, [string, RegExp]> = $derived({
    members: section === 'groups' ? [t.forms.members, /@/] : [t.forms.owners, /@|^(group|tag):/],
    src: [t.review.from, /^(?!posture:|svc:)/],
    dst: [t.review.to, /^(?!posture:)/],
    ip: [t.forms.ports, /^$/],
    via: [t.forms.via, /^tag:/],
    srcPosture: [t.forms.postures, /^posture:/],
  });
  let name = $state(item.name);
  const lists = $state(keys.map((key) => ({ key, values: [...new Set(item.lists[key])] })));
  const inputs = $state<TagInput[]>([]);

  const without = (all: string[], others: string[]): string[] => all.filter((one) => !others.includes(one));
  const add = $derived(without(lists[0]!.values, item.lists.members ?? []));
  const remove = $derived(without(item.lists.members ?? [], lists[0]!.values));
  const changed = $derived(lists.filter(({ key, values }) => values.join() !== (item.lists[key] ?? []).join()));
  const line = $derived.by(() => {
    const flags = changed.flatMap(({ key, values }) => [`--${key.replace('P', '-p')}`, values.join()]);
    if (isGrant) return command('policy', 'grants', action, ...(name ? [name] : []), ...flags);
    const step = (verb: string, members: string[]): string =>
      command('policy', section === 'groups' ? section : 'tag-owners', verb, name || 'NAME', ...members);
    if (action === 'create') return step(action, add);
    return [add.length > 0 && step('add', add), remove.length > 0 && step('remove', remove)].filter(Boolean).join('\n');
  });

  const save = (): Promise<void> =>
    apply({
      action,
      name,
      ...(isGrant ? { grant: Object.fromEntries(changed.map(({ key, values }) => [key, values])) } : { add, remove }),
    });
</script>

<FormDialog
  title={(!isGrant && item.name) || t.forms[section]}
  submit={t.forms.submit}
  isWide
  isValid={() => inputs.every((input) => input.finish())}
  action={save}
  {onclose}
  command={line}
>
  {#if !isGrant && !item.name}
    <Field label={t.common.name}>
      <input
        bind:value={name}
        required
        placeholder={section === 'groups' ? 'group:qa' : 'tag:web'}
        autocapitalize="off"
        spellcheck="false"
      />
    </Field>
  {/if}
  {#each lists as list, index (list.key)}
    {@const [label, suggested] = fields[list.key]}
    <div>
      <strong>{label}</strong>
      <TagInput
        bind:this={inputs[index]}
        bind:values={list.values}
        {label}
        known={known.filter((one) => suggested.test(one))}
      />
    </div>
  {/each}
  <p class="soft">{t.forms.hint}</p>
</FormDialog>
