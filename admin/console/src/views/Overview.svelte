<script lang="ts">
  import type { NodePage, Overview } from '../api/types';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import Findings from '../parts/Findings.svelte';
  import Incidents from '../parts/Incidents.svelte';
  import Loading from '../parts/Loading.svelte';
  import Checklist from '../parts/overview/Checklist.svelte';
  import Timeline from '../parts/overview/Timeline.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { NODES } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { client } from '../state/session.svelte';
  import { headline } from '../text/verdict';

  const READ_EVERY = 2_000;
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  const status = $derived(cluster.status);
  const found = resource(async () => {
    const [overview, { counts }] = await Promise.all([
      client.get<Overview>('/api/v1/cluster/overview'),
      client.get<NodePage>(`${NODES}?limit=1`),
    ]);
    return { overview, counts };
  }, []);
  // Nearly every kind of change can affect this page, and a large tailnet changes all the time.
  let seen = cluster.status?.applied;
  $effect(() => {
    const timer = setInterval(() => {
      if (document.hidden || (seen === cluster.status?.applied && !found.problem)) return;
      seen = cluster.status?.applied;
      void found.read();
    }, READ_EVERY);
    return () => clearInterval(timer);
  });

  const decisions = $derived.by(() => {
    if (!found.value) return [];
    const { overview, counts } = found.value;
    const states = ['unapproved', 'unsigned', 'routes', 'expiring'] as const;
    return [
      { text: g.overview.logins, count: cluster.waiting.logins, href: '#/add?show=waiting' },
      { text: g.overview.sshChecks, count: cluster.waiting.sshChecks, href: '#/add?show=waiting' },
      ...states.map((state) => ({ text: t.machines[state], count: counts[state], href: `#/machines?state=${state}` })),
      { text: g.overview.apiKeys, count: overview.expiringKeys, href: '#/keys' },
    ].filter(({ count }) => count > 0);
  });
  const findings = $derived(status?.summary.findings ?? []);
</script>

<div class="page">
  <header>
    <div>
      <h1>{t.frame.overview}</h1>
      {#if status && cluster.isLive && !cluster.silent}<p class="soft">
          <a href="#/cluster">{headline(t, status)}</a>
        </p>{/if}
    </div>
  </header>
  <Loading of={found}>
    {#snippet children({ overview, counts })}
      {#if status}<Checklist {overview} {status} machines={counts.all} />{/if}
      <div class="two">
        <section class="card decisions">
          <header><h2>{g.overview.decisions}</h2></header>
          <div class="inner">
            {#each decisions as { text, count, href } (text)}
              <a {href}>{text} <strong class="tag number">{count.toLocaleString(t.code)}</strong></a>
            {/each}
            {#if findings.length > 0}<Findings {findings} />
            {:else if decisions.length === 0}<p class="soft">{g.overview.nothing}</p>{/if}
          </div>
        </section>
        {#if counts.all > 0}
          <section class="card online">
            <header>
              <h2>{g.overview.online}</h2>
              <a href="#/machines?state=online">{g.overview.count(counts.online, counts.all)}</a>
            </header>
            <div class="inner"><Timeline {overview} /></div>
          </section>
        {/if}
      </div>
      {#if counts.all > 0}<Incidents />{/if}
    {/snippet}
  </Loading>
</div>

<style>
  .two {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 26rem), 1fr));
    gap: 1.1rem;
    align-items: start;
  }
</style>
