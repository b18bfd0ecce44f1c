<script lang="ts">
  import { untrack } from 'svelte';
  import type { NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import { changes } from '../state/changes.svelte';
  import { NODES } from '../state/nodes';
  import { command } from '../text/commands';

  let { node, onclose }: { node: NodeRow; onclose: () => void } = $props();
  const t = $derived(lang.t);
  const { id, name, addresses: before } = untrack(() => node);
  const typed = $state([...before]);
  const changed = $derived(typed.map((text) => text.trim()).filter((address) => !before.includes(address)));
  const line = $derived(command('nodes', 'set-ip', '--identifier', id, ...(changed.length > 0 ? changed : before)));

  const set = (addresses: string[]) =>
    changes.send({ path: `${NODES}/${id}/addresses`, method: 'POST', json: { addresses } });

  async function save() {
    const notice = { text: t.actions.addressDone(name, changed.join(', ')), command: line, undo: () => set(before) };
    await set(changed);
    changes.tell(notice);
  }
</script>

<FormDialog
  title={t.actions.addressTitle(name)}
  submit={t.common.save}
  isReady={changed.length > 0 && !changed.includes('')}
  action={save}
  {onclose}
  command={line}
>
  {#each before as address, index (address)}
    <Field label={address.includes(':') ? 'IPv6' : 'IPv4'}>
      <input bind:value={typed[index]} autocapitalize="off" autocomplete="off" spellcheck="false" maxlength="45" />
    </Field>
  {/each}
  <p class="soft">{t.actions.addressHint}</p>
</FormDialog>
