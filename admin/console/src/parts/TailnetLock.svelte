<script lang="ts">
  import type { LockStatus } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { resource } from '../state/resource.svelte';
  import { hashOf } from '../state/router.svelte';
  import { client } from '../state/session.svelte';
  import { command } from '../text/commands';
  import Command from './Command.svelte';
  import Loading from './Loading.svelte';
  import State from './State.svelte';
  import Table from './Table.svelte';

  const SHOWN = 20;
  const t = $derived(lang.t);
  const found = resource(() => client.get<LockStatus>('/api/v1/cluster/lock'), ['node', 'tailnet lock']);
</script>

<section class="card">
  <header>
    <div>
      <h2>{t.lock.title}</h2>
      <p class="soft">{t.lock.hint}</p>
    </div>
  </header>
  <Loading of={found}>
    {#snippet children(lock)}
      <div class="inner">
        <p><State kind={lock.enabled ? 'good' : 'off'} text={lock.enabled ? t.lock.enabled : t.lock.off} /></p>
        {#if !lock.allowed}
          <Command title={t.lock.allow} text={command('nodes', 'lock', 'allow')} />
        {:else if !lock.enabled}
          <Command title={t.lock.init} text="tailscale lock init --gen-disablements 2 KEY1 KEY2 KEY3" />
        {:else if lock.signingNodes < 2}
          <p class="warn"><State kind="warn" text={t.lock.few(lock.signingNodes)} /></p>
        {/if}
        {#each lock.nodes.slice(0, SHOWN) as node (node.id)}
          <div>
            <a href={hashOf('machines', node.id)}><bdi>{node.name}</bdi></a>
            <Command title={t.lock.problems[node.problem]} text={node.command} />
          </div>
        {/each}
        {#if lock.nodes.length > SHOWN}
          <Command title={t.common.andMore(lock.nodes.length - SHOWN)} text={command('nodes', 'lock', 'status')} />
        {/if}
      </div>
      {#if lock.enabled}
        <Table rows={lock.keys} columns={[t.lock.holder, t.lock.key, t.lock.signed]} key={({ key }) => key}>
          {#snippet cells(key)}
            <td>
              <bdi>
                {key.authKey === null ? key.nodes.join(', ') || t.lock.noHolder : t.lock.authKey(key.authKey)}
              </bdi>
            </td>
            <td data-label={t.lock.key}><code>{key.key}</code></td>
            <td data-label={t.lock.signed} class="number">{key.signedNodes}</td>
          {/snippet}
        </Table>
      {/if}
    {/snippet}
  </Loading>
</section>

<style>
  code {
    overflow-wrap: anywhere;
  }
</style>
