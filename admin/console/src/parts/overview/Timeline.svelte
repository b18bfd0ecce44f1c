<script lang="ts">
  import type { History, Overview } from '../../api/types';
  import { guide } from '../../i18n/guide';
  import { lang } from '../../i18n/index.svelte';
  import { clock } from '../../state/clock.svelte';
  import { resource } from '../../state/resource.svelte';
  import { client } from '../../state/session.svelte';
  import { textOf } from '../../text/findings';
  import { absolute } from '../../text/format';
  import { onlineSteps } from '../../text/timeline';

  const WEEK = 7 * 86_400_000;
  const LEAST_SPAN = 3 * 3_600_000;
  let { overview }: { overview: Overview } = $props();
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));

  const history = resource(() => {
    const since = new Date(clock.read() - WEEK).toISOString();
    return client.get<History>(`/api/v1/cluster/history?since=${since}&severity=warning&limit=200`);
  }, []);
  // The overview is read again whenever the cluster has stored something.
  $effect(() => {
    void overview;
    history.readSoon();
  });

  const periods = $derived(overview.online);
  const to = $derived(Math.ceil(clock.now / 60_000) * 60_000);
  const from = $derived(Math.max(to - WEEK, Math.min(to - LEAST_SPAN, periods[0] ? Date.parse(periods[0].began) : to)));
  const x = (at: number) => (100 * (Math.max(at, from) - from)) / (to - from);
  const steps = $derived(onlineSteps(periods, overview.periodSecs * 1000, from, to));
  const most = $derived(Math.max(0, ...steps.map(({ count }) => count)));
  const least = $derived(Math.min(most, ...steps.map(({ count }) => count)));
  const line = $derived(
    `M0 100${steps.map(({ at, count }) => `H${x(at)}V${100 - (94 * count) / (most || 1)}`).join('')}H100`,
  );
</script>

<figure>
  <span class="soft number">{most.toLocaleString(t.code)}</span>
  <svg viewBox="0 0 100 114" preserveAspectRatio="none" role="img" aria-label={g.overview.chart(least, most)}>
    <path class="area" d="{line}V100Z" />
    <path class="line" d={line} />
    {#each history.value?.entries ?? [] as { began, ended, finding }, index (index)}
      {@const [left, right] = [x(Date.parse(began ?? '')), x(ended ? Date.parse(ended) : to)]}
      {#if right > 0}
        <rect
          class:minor={finding.severity === 'warning'}
          x={Math.min(left, 99.5)}
          y="105"
          width={Math.max(0.5, right - left)}
          height="9"
        >
          <title>{textOf(t, finding).summary}</title>
        </rect>
      {/if}
    {/each}
  </svg>
  <div class="axis soft"><span>{absolute(t, from)}</span><span>{t.machines.now}</span></div>
  <figcaption class="soft">{g.overview.legend}</figcaption>
</figure>

<style>
  figure {
    margin: 0;
    font-size: 0.92em;
  }

  svg {
    display: block;
    width: 100%;
    height: 9rem;
  }

  .area {
    fill: var(--chosen);
  }

  .line {
    fill: none;
    stroke: var(--deed);
    stroke-width: 2;
    vector-effect: non-scaling-stroke;
  }

  rect {
    fill: var(--bad);
  }

  .minor {
    fill: var(--warn);
    opacity: 0.5;
  }

  .axis {
    display: flex;
    justify-content: space-between;
  }
</style>
