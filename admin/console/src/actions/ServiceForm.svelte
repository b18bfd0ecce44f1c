<script lang="ts">
  import { untrack } from 'svelte';
  import type { ServiceDetails, ServiceOffer } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import TagInput from '../parts/TagInput.svelte';
  import { changes } from '../state/changes.svelte';
  import { replacerOf } from '../state/replace';
  import { createService, definitionOf, definitionPath } from '../state/services';
  import { session } from '../state/session.svelte';
  import { command, curl } from '../text/commands';
  import { tagProblem } from '../text/tags';

  /** Creates a service, possibly one that machines already offer, or changes one. */
  interface Props {
    edited: ServiceDetails | undefined;
    offer: ServiceOffer | undefined;
    /** The names of all services. */
    taken: string[];
    onclose: () => void;
  }
  let { edited, offer, taken, onclose }: Props = $props();
  const t = $derived(lang.t);
  const old = untrack(() => edited);
  const replace = old && replacerOf(definitionPath(old.name));
  const start = old ?? untrack(() => offer);

  let typed = $state(start?.name ?? '');
  let ports = $state([...(start?.ports ?? [])]);
  let tags = $state([...(old?.tags ?? [])]);
  let comment = $state(old?.comment ?? '');
  let portInput: TagInput;
  let tagInput: TagInput;

  const label = $derived(typed.trim().replace(/^svc:/, ''));
  const name = $derived(`svc:${label}`);
  const isTaken = $derived(!old && untrack(() => taken).includes(name));
  const wanted = $derived({
    ...(old ? definitionOf(old) : { displayName: '', addrs: [], annotations: {} }),
    ...{ name, ports: [...ports], tags: [...tags], comment: comment.trim() },
  });
  const line = $derived(
    old
      ? curl('PUT', session.serverUrl + definitionPath(name), wanted)
      : command(
          ...['services', 'create', label ? name : 'NAME'],
          ...ports.flatMap((port) => ['--port', port]),
          ...tags.flatMap((tag) => ['--tag', tag]),
          ...(wanted.comment ? [`--comment=${wanted.comment}`] : []),
        ),
  );

  async function save() {
    if (!old || !replace) {
      await createService(name, wanted);
      return changes.tell({ text: t.services.created(name), command: line });
    }
    await replace(wanted);
    const restore = replacerOf(definitionPath(name));
    changes.tell({ text: t.services.saved(name), command: line, undo: () => restore(definitionOf(old)) });
  }
</script>

<FormDialog
  title={old ? t.services.editTitle(old.name) : t.services.add}
  submit={old ? t.common.save : t.common.create}
  isReady={label !== '' && !isTaken}
  isValid={() => portInput.finish() && tagInput.finish()}
  action={save}
  {onclose}
  command={line}
>
  {#if !old}
    <Field label={t.common.name} hint={t.services.nameHint}>
      <input name="name" bind:value={typed} placeholder="svc:web" autocapitalize="off" autocomplete="off" />
    </Field>
    {#if isTaken}<p class="bad">{t.services.exists(name)}</p>{/if}
  {/if}
  <Field label={t.services.ports} hint={t.services.portsHint}>
    <TagInput bind:this={portInput} bind:values={ports} known={[]} label={t.services.ports} placeholder="tcp:443" />
  </Field>
  <Field label={t.add.ownerTags} hint={t.services.tagsHint}>
    <TagInput
      bind:this={tagInput}
      bind:values={tags}
      known={[]}
      label={t.add.ownerTags}
      check={(word) => tagProblem(t, word, null)}
    />
  </Field>
  <Field label={t.services.comment}><input name="comment" bind:value={comment} autocomplete="off" /></Field>
</FormDialog>
