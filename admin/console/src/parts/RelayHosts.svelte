<script lang="ts">
  import type { NewRelayHost, RelayHostInfo } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import Command from './Command.svelte';
  import Deed from './Deed.svelte';
  import Field from './Field.svelte';
  import FormDialog from './FormDialog.svelte';
  import State from './State.svelte';
  import Table from './Table.svelte';

  const PATH = '/api/v1/cluster/relay-hosts';
  const KINDS: Record<string, 'good' | 'bad'> = { up: 'good', down: 'bad' };
  let { hosts }: { hosts: RelayHostInfo[] } = $props();
  const t = $derived(lang.t);
  const isAdmin = $derived(session.may.write('cluster'));
  let isAdding = $state(false);
  let name = $state('');
  let created = $state.raw<(NewRelayHost & { name: string }) | null>(null);
  let deleting = $state('');

  async function create() {
    const json = { name: name.trim(), ttlSecs: 3600 };
    created = { ...(await changes.send<NewRelayHost>({ path: PATH, method: 'POST', json })), name: json.name };
    name = '';
  }

  async function remove(host: string) {
    await changes.send({ path: `${PATH}/${host}`, method: 'DELETE' });
    if (created?.name === host) created = null;
    changes.tell({ text: t.actions.deleted(host), command: command('cluster', 'relays', 'delete', host) });
  }
</script>

<section class="card">
  <header>
    <div>
      <h2>{t.relayHosts.title}</h2>
      <p class="soft">{t.relayHosts.hint}</p>
    </div>
    {#if isAdmin}<Deed onclick={() => (isAdding = true)}>{t.relayHosts.add}</Deed>{/if}
  </header>
  {#if created && !hosts.some((host) => host.name === created?.name && host.address)}
    <div class="inner">
      <Command
        text={command('cluster', 'relays', 'join', created.serverUrl, '--token', created.token)}
        title={t.relayHosts.run}
        prominent
      />
    </div>
  {/if}
  {#if hosts.length > 0}
    <Table
      rows={hosts}
      columns={[t.common.name, t.relayHosts.address, t.machine.relay]}
      key={({ name }) => name}
      actions={(host) => [isAdmin && { label: t.common.delete, kind: 'danger', run: () => (deleting = host.name) }]}
    >
      {#snippet cells(host)}
        <td>
          <strong>{host.name}</strong>
          <State kind={KINDS[host.state] ?? 'off'} text={t.relayHosts.states[host.state] ?? host.state} />
        </td>
        <td data-label={t.relayHosts.address} class="number">
          {#if host.address}{host.address}, <bdi>{host.version}</bdi>{/if}
        </td>
        <td data-label={t.machine.relay} class="number">{t.cluster.relay(host.regionId, host.nodes)}</td>
      {/snippet}
    </Table>
  {/if}
</section>

{#if isAdding}
  <FormDialog
    title={t.relayHosts.add}
    submit={t.relayHosts.submit}
    action={create}
    onclose={() => (isAdding = false)}
    command={command('cluster', 'relays', 'create', name.trim() || 'NAME')}
  >
    <Field label={t.common.name}><input bind:value={name} required placeholder="shanghai" /></Field>
  </FormDialog>
{:else if deleting}
  <FormDialog
    title={t.relayHosts.deleteTitle(deleting)}
    submit={t.actions.deleteSubmit}
    isDangerous
    action={() => remove(deleting)}
    onclose={() => (deleting = '')}
    command={command('cluster', 'relays', 'delete', deleting)}
  >
    <p>{t.relayHosts.deleteText}</p>
  </FormDialog>
{/if}
