<script lang="ts">
  import type { History, Severity } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { clock } from '../state/clock.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { resource } from '../state/resource.svelte';
  import { client } from '../state/session.svelte';
  import { textOf } from '../text/findings';
  import { absolute, span, utc } from '../text/format';
  import Loading from './Loading.svelte';
  import State from './State.svelte';

  const DAY = 86_400_000;
  const ENTRIES = 50;
  const KINDS = { info: 'off', warning: 'warn', outage: 'bad', degraded: 'bad', critical: 'bad' } as const;

  /** With `node`, only what happened to the machine of that name. */
  let { node }: { node?: string } = $props();
  const t = $derived(lang.t);
  let days = $state(7);
  let severity = $state<Severity>('info');

  const found = resource(() => {
    const since = new Date(clock.read() - days * DAY).toISOString();
    const query = new URLSearchParams({ since, severity, limit: String(ENTRIES), ...(node ? { subject: node } : {}) });
    return client.get<History>(`/api/v1/cluster/history?${query}`);
  }, []);
  // The history is not in the audit log, so no event announces its entries.
  const applied = $derived(cluster.status?.applied);
  $effect(() => {
    void [applied, days, severity, node];
    found.readSoon();
  });
</script>

<section class="card incidents">
  <header>
    <h2>{node ? t.incidents.ofMachine : t.incidents.title}</h2>
    {#if !node}
      <select bind:value={severity} aria-label={t.incidents.show}>
        <option value="info">{t.incidents.everything}</option>
        <option value="outage">{t.incidents.faults}</option>
      </select>
    {/if}
    <select bind:value={days} aria-label={t.log.range}>
      {#each [1, 7, 30] as count (count)}<option value={count}>{t.log.lastDays(count)}</option>{/each}
    </select>
  </header>
  <Loading of={found}>
    {#snippet children({ entries, omitted })}
      {#if entries.length === 0}
        <p class="inner soft">{t.incidents.none}</p>
      {:else}
        <table class="list">
          <thead>
            <tr>
              <th>{t.incidents.began}</th><th>{t.incidents.lasted}</th><th>{t.incidents.what}</th>
              {#if !node}<th>Leader</th>{/if}
            </tr>
          </thead>
          <tbody>
            {#each [...entries].reverse() as { finding, began, ended, seconds, leaders }, index (index)}
              {@const at = Date.parse(began ?? '')}
              {@const { summary, text } = textOf(t, finding)}
              <tr data-code={finding.code}>
                <td class="when soft"><time datetime={began} title={utc(at)}>{absolute(t, at)}</time></td>
                <td data-label={t.incidents.lasted} class="when">
                  {ended ? span(t, seconds * 1000) : t.incidents.ongoing(span(t, clock.now - at))}
                </td>
                <td title={text}><State kind={KINDS[finding.severity] ?? 'warn'} /> <bdi>{summary}</bdi></td>
                {#if !node}<td data-label="Leader">{leaders.join(' → ')}</td>{/if}
              </tr>
            {/each}
          </tbody>
        </table>
        {#if omitted > 0}<p class="below soft">{t.incidents.omitted(omitted)}</p>{/if}
      {/if}
    {/snippet}
  </Loading>
</section>

<style>
  .when {
    white-space: nowrap;
  }

  h2 {
    margin-inline-end: auto;
  }
</style>
