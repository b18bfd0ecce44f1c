<script lang="ts">
  import type { RecoveryKeyBody } from '../../api/types';
  import { guide } from '../../i18n/guide';
  import { lang } from '../../i18n/index.svelte';
  import { changes } from '../../state/changes.svelte';
  import Command from '../Command.svelte';
  import Deed from '../Deed.svelte';
  import Field from '../Field.svelte';
  import FormDialog from '../FormDialog.svelte';

  const PATH = '/api/v1/cluster/recovery-key';
  let { exists, onclose }: { exists: boolean; onclose: () => void } = $props();
  const g = $derived(guide(lang.code));
  let created = $state('');
  let key = $state('');

  async function create() {
    created = (await changes.send<RecoveryKeyBody>({ path: PATH, method: 'POST', json: {} })).key;
  }

  async function confirm() {
    await changes.send({ path: `${PATH}/confirm`, method: 'POST', json: { key: key.trim() } });
    changes.tell({ text: g.recovery.confirmed });
  }
</script>

<FormDialog
  title={g.checklist.recovery}
  submit={g.recovery.confirm}
  isReady={key.trim() !== ''}
  action={confirm}
  {onclose}
>
  <p>{g.checklist.recoveryWhy}</p>
  {#if created}
    <Command text={created} title={g.recovery.keep} prominent />
  {:else}
    {#if exists}<p class="warn">{g.recovery.replaces}</p>{/if}
    <div class="row"><Deed kind={exists ? '' : 'main'} onclick={create}>{g.recovery.create}</Deed></div>
  {/if}
  {#if created || exists}
    <Field label={g.recovery.paste}><input bind:value={key} autocomplete="off" spellcheck="false" /></Field>
  {/if}
</FormDialog>
