<script lang="ts">
  import type { Destinations } from '../api/types';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import Badges from '../parts/Badges.svelte';
  import ConnectDevice from '../parts/ConnectDevice.svelte';
  import Empty from '../parts/Empty.svelte';
  import Loading from '../parts/Loading.svelte';
  import Moment from '../parts/Moment.svelte';
  import State from '../parts/State.svelte';
  import Table from '../parts/Table.svelte';
  import { allNodes } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { hashOf } from '../state/router.svelte';
  import { client, session } from '../state/session.svelte';
  import { accessText } from '../text/access';
  import { problemBadge } from '../text/badges';

  /** The page of a person who uses the network, and does not run it. */
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  let chosen = $state('');
  const found = resource(async () => {
    const devices = await allNodes(new URLSearchParams({ user: session.may.own ?? '' }));
    const from = (devices.find(({ id }) => id === chosen) ?? devices[0])?.id;
    const reach = from ? await client.get<Destinations>(`/api/v1/cluster/policy/destinations?node=${from}`) : null;
    return { devices, from, reach };
  }, ['node', 'policy']);

  function choose(id: string) {
    chosen = id;
    void found.read();
  }
</script>

<div class="page">
  <header><h1>{t.frame.mine}</h1></header>
  <ConnectDevice />
  <Loading of={found}>
    {#snippet children({ devices, from, reach })}
      <section class="card devices">
        <header><h2>{g.mine.devices}</h2></header>
        {#if devices.length === 0}
          <Empty title={g.mine.none} />
        {:else}
          <Table rows={devices} columns={[t.common.name, t.machines.address, t.machines.lastSeen]} key={({ id }) => id}>
            {#snippet cells(node)}
              <td>
                <State kind={node.online ? 'good' : 'off'} />
                <a href={hashOf('machines', node.id)}><bdi>{node.name}</bdi></a>
                <Badges of={problemBadge(t, node)} />
              </td>
              <td class="number address">{node.addresses[0]}</td>
              <td data-label={t.machines.lastSeen}>
                {#if node.online}{t.machines.now}{:else}<Moment
                    at={node.lastSeen}
                    otherwise={t.machines.neverSeen}
                  />{/if}
              </td>
            {/snippet}
          </Table>
        {/if}
      </section>
      {#if reach}
        <section class="card reach">
          <header>
            <h2>{g.mine.reach}</h2>
            {#if devices.length > 1}
              <select aria-label={g.mine.from} value={from} onchange={(event) => choose(event.currentTarget.value)}>
                {#each devices as { id, name } (id)}<option value={id}>{g.mine.from}: {name}</option>{/each}
              </select>
            {/if}
          </header>
          {#if reach.destinations.length === 0}
            <Empty title={g.mine.nothing} />
          {:else}
            <Table
              rows={reach.destinations}
              columns={[t.common.name, t.machines.address, g.mine.access]}
              key={({ name }) => name}
            >
              {#snippet cells({ name, address, online, access })}
                <td>
                  <bdi>{name}</bdi>
                  {#if online === false}<span class="soft">({t.machines.offline})</span>{/if}
                </td>
                <td class="number address">{address}</td>
                <td><bdi>{access.map((one) => accessText(t, one, '')).join(t.common.comma)}</bdi></td>
              {/snippet}
            </Table>
            {#if reach.omitted > 0}<p class="inner soft">{t.common.andMore(reach.omitted)}</p>{/if}
          {/if}
        </section>
      {/if}
    {/snippet}
  </Loading>
</div>

<style>
  .page {
    max-width: 52rem;
  }

  .address {
    white-space: nowrap;
  }

  select {
    max-width: 100%;
  }
</style>
