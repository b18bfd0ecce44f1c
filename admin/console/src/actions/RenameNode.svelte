<script lang="ts">
  import { untrack } from 'svelte';
  import type { NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import { changes } from '../state/changes.svelte';
  import { command } from '../text/commands';

  let { node, onclose }: { node: NodeRow; onclose: () => void } = $props();
  const t = $derived(lang.t);
  const { id, name: before } = untrack(() => node);
  let name = $state(before);
  const wanted = $derived(name.trim());
  const line = (to: string) => command('nodes', 'rename', '--identifier', id, to);

  const rename = (to: string) =>
    changes.send({ path: `/api/v1/node/${id}/rename/${encodeURIComponent(to)}`, method: 'POST', json: {} });

  async function save() {
    const after = wanted;
    await rename(after);
    changes.tell({ text: t.actions.renamed(before, after), command: line(after), undo: () => rename(before) });
  }
</script>

<FormDialog
  title={t.actions.renameTitle(before)}
  submit={t.common.save}
  isReady={wanted !== '' && wanted !== before}
  action={save}
  {onclose}
  command={line(wanted || before)}
>
  <Field label={t.common.name} hint={t.actions.renameHint}>
    <!-- svelte-ignore a11y_autofocus -->
    <input bind:value={name} autofocus autocapitalize="off" autocomplete="off" spellcheck="false" maxlength="253" />
  </Field>
</FormDialog>
