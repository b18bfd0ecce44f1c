<script lang="ts">
  import { asProblem, type Problem } from '../api/problem';
  import type { AuditPage, AuditRecord } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Empty from '../parts/Empty.svelte';
  import History from '../parts/History.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { router } from '../state/router.svelte';
  import { client } from '../state/session.svelte';
  import { mergeNames, type Names } from '../text/audit';

  const PAGE = 100;
  const t = $derived(lang.t);
  const search = $derived(router.route.query.get('search') ?? '');
  const object = $derived(router.route.query.get('object') ?? '');
  /** Local dates, as a date field has them. Both days are included. */
  const from = $derived(router.route.query.get('from') ?? '');
  const to = $derived(router.route.query.get('to') ?? '');
  let records = $state.raw<AuditRecord[]>([]);
  let names = $state.raw<Names>();
  let isAll = $state(false);
  let isRead = $state(false);
  let problem = $state.raw<Problem | null>(null);
  let reading = 0;

  /** The newest rows, or those before the last one that is shown. */
  async function read(before = 0) {
    const number = ++reading;
    const query = new URLSearchParams({ limit: String(PAGE), names: 'true' });
    if (search) query.set('search', search);
    if (object) query.set('object', object);
    const bounds = { since: new Date(`${from}T00:00:00`), until: new Date(`${to}T23:59:59.999`) };
    for (const [name, time] of Object.entries(bounds)) if (time.getTime() >= 0) query.set(name, time.toISOString());
    if (before) query.set('before', String(before));
    try {
      const page = await client.get<AuditPage>(`/api/v1/cluster/audit?${query}`);
      if (number !== reading) return;
      const found = page.rows.map(({ record }) => record).reverse();
      records = before ? [...records, ...found] : found;
      names = mergeNames(before ? names : {}, page.names);
      isAll = found.length < PAGE;
      isRead = true;
      problem = null;
    } catch (error) {
      if (number === reading) problem = asProblem(error);
    }
  }

  $effect(() => {
    void [search, object, from, to];
    void read();
  });

  // Whoever reads further down is not thrown back to the top.
  $effect(() =>
    cluster.listen(['log'], () => {
      if (records.length <= PAGE) void read();
    }),
  );

  const refine = (change: Record<string, string>) => router.refine({ search, object, from, to, ...change });
</script>

<div class="page">
  <header>
    <div>
      <h1>{t.log.title}</h1>
      <p class="soft">{t.log.intro}</p>
    </div>
    <div class="row" role="group" aria-label={t.log.range}>
      <input
        type="date"
        value={from}
        max={to}
        aria-label={t.log.firstDay}
        onchange={(event) => refine({ from: event.currentTarget.value })}
      />
      –
      <input
        type="date"
        value={to}
        min={from}
        aria-label={t.log.lastDay}
        onchange={(event) => refine({ to: event.currentTarget.value })}
      />
    </div>
    <select
      value={object}
      aria-label={t.log.object}
      onchange={(event) => refine({ object: event.currentTarget.value })}
    >
      <option value="">{t.log.object}: {t.log.anything}</option>
      {#each Object.entries(t.log.kinds) as [name, label] (name)}<option value={name}>{label}</option>{/each}
    </select>
    <input
      type="search"
      data-search
      value={search}
      placeholder={t.log.search}
      aria-label={t.log.search}
      oninput={(event) => refine({ search: event.currentTarget.value })}
    />
  </header>
  {#if problem}<ProblemText {problem} again={() => read()} />{/if}
  <section class="card">
    {#if records.length > 0}
      <History {records} {names} />
    {:else if isRead}
      <Empty title={t.log.nothing} />
    {:else}
      <p class="soft wait">{t.common.loading}</p>
    {/if}
  </section>
  {#if records.length > 0}
    <div>
      {#if isAll}<p class="soft">{t.log.end}</p>
      {:else}<button type="button" onclick={() => read(records.at(-1)!.number)}>{t.log.older}</button>{/if}
    </div>
  {/if}
</div>

<style>
  .wait {
    padding: 1rem;
  }
</style>
