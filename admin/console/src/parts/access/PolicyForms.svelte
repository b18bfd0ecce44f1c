<script lang="ts">
  import { untrack } from 'svelte';
  import type { EditedPolicy } from '../../api/types';
  import { lang } from '../../i18n/index.svelte';
  import { changes } from '../../state/changes.svelte';
  import { askPolicy } from '../../state/policy';
  import { resource } from '../../state/resource.svelte';
  import { namesIn } from '../../text/policy';
  import Field from '../Field.svelte';
  import Loading from '../Loading.svelte';
  import Paged from '../Paged.svelte';
  import type { Item, Section } from './item';
  import PolicyItemForm from './PolicyItemForm.svelte';

  interface Props {
    text: string;
    names: { users: string[]; tags: string[] };
    onchange: (text: string) => void;
  }
  /** Lists what the text defines. An edit changes the text, which is applied like any other. */
  let { text, names, onchange }: Props = $props();
  const t = $derived(lang.t);
  const READ_AFTER = 350;
  const parsed = resource(() => askPolicy<EditedPolicy>('edit', { policy: text }), []);
  const isCurrent = $derived(parsed.value?.policy === text);
  $effect(() => {
    if (untrack(() => (parsed.problem ? null : parsed.value?.policy)) === text && isCurrent) return;
    const timer = setTimeout(() => void parsed.read(), READ_AFTER);
    return () => clearTimeout(timer);
  });

  let section = $state<Section>('groups');
  let search = $state('');
  /** With the text that it was opened for: in another, its index may mean another grant. */
  let open = $state.raw<{ item: Item; policy: string } | null>(null);

  function itemsOf(policy: EditedPolicy): (Item & { title: string; summary: string })[] {
    if (section !== 'grants')
      return policy[section].map(({ name, members }) => ({
        name,
        lists: { members },
        title: name,
        summary: members.join(', '),
      }));
    return policy.grants.map(({ fields, apps }, index) => ({
      name: String(index),
      lists: fields,
      title: [fields.src, fields.dst].map((list) => list?.join(', ')).join(' → '),
      summary: [fields.ip, fields.via, fields.srcPosture, apps].flatMap((list) => list?.join(', ') || []).join(' · '),
    }));
  }

  async function apply(policy: string, edit: object): Promise<void> {
    const edited = await askPolicy<EditedPolicy>('edit', { policy, edit: { section, ...edit } });
    if (policy !== text) return void changes.tell({ text: t.forms.outdated });
    parsed.value = edited;
    onchange(edited.policy);
  }
</script>

<div class="row">
  <Field label={t.forms.section}>
    <select bind:value={section}>
      <option value="groups">{t.forms.groups}</option>
      <option value="tagOwners">{t.forms.tagOwners}</option>
      <option value="grants">{t.forms.grants}</option>
    </select>
  </Field>
  <Field label={t.forms.filter}><input type="search" size="10" bind:value={search} /></Field>
  <button
    type="button"
    class="new"
    disabled={!isCurrent}
    onclick={() => (open = { item: { name: '', lists: {} }, policy: text })}
  >
    {t.forms.create}
  </button>
</div>
<Loading of={parsed}>
  {#snippet children(policy)}
    <Paged
      rows={itemsOf(policy).filter(({ title, summary }) =>
        `${title} ${summary}`.toLowerCase().includes(search.trim().toLowerCase()),
      )}
    >
      {#snippet children(rows)}
        {#each rows as item (item.name)}
          <div class="item">
            <div>
              <strong><bdi>{item.title}</bdi></strong>
              <p class="soft"><bdi>{item.summary}</bdi></p>
            </div>
            <button
              type="button"
              class="small"
              disabled={!isCurrent}
              aria-label="{t.common.edit} {item.title}"
              onclick={() => (open = { item, policy: text })}
            >
              {t.common.edit}
            </button>
            <button
              type="button"
              class="small"
              disabled={!isCurrent}
              aria-label="{t.actions.deleteSubmit} {item.title}"
              onclick={() => apply(text, { action: 'delete', name: item.name }).catch((error) => changes.fail(error))}
            >
              {t.actions.deleteSubmit}
            </button>
          </div>
        {/each}
      {/snippet}
    </Paged>
    {#if section === 'grants' && policy.acls > 0}<p class="soft">{t.forms.acls(policy.acls)}</p>{/if}
  {/snippet}
</Loading>

{#if open}
  {@const { item, policy } = open}
  <PolicyItemForm
    {section}
    {item}
    known={namesIn(policy, names.users, names.tags)}
    apply={(edit) => apply(policy, edit)}
    onclose={() => (open = null)}
  />
{/if}

<style>
  .new {
    align-self: end;
  }
  .item {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto auto;
    gap: 0.3rem;
    align-items: start;
    overflow-wrap: anywhere;
  }
</style>
