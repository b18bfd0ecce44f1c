<script lang="ts">
  import { untrack } from 'svelte';
  import type { Messages } from '../i18n/en';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { drill, lookAtLeader, type DrillKind, type DrillRecord } from '../state/drill.svelte';
  import { session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { saveFile } from '../text/csv';
  import { absolute } from '../text/format';
  import Command from './Command.svelte';
  import Deed from './Deed.svelte';
  import FormDialog from './FormDialog.svelte';
  import Moment from './Moment.svelte';

  const t = $derived(lang.t);
  const isAdmin = $derived(session.may.write('cluster'));
  const KINDS: DrillKind[] = ['move', 'crash', 'cut'];
  const NAMES: Record<DrillKind, string> = { move: 'leader-transfer', crash: 'leader-kill', cut: 'partition-leader' };
  const texts: Record<DrillKind, 'moveText' | 'crashText' | 'cutText'> = {
    move: 'moveText',
    crash: 'crashText',
    cut: 'cutText',
  };
  let asking = $state<DrillKind | null>(null);
  let permission = $state<'allowed' | 'off' | 'not-from-here'>('off');
  const leader = $derived(cluster.status?.leader ?? null);
  const isWell = $derived(cluster.status?.verdict === 'healthy' && (cluster.status.summary.canLose ?? 0) > 0);
  let chosen = $state('');
  const shown = $derived(
    (!drill.isRunning && drill.records.find(({ id }) => id === chosen)) || (drill.record ?? drill.records[0]),
  );

  $effect(() => {
    // Asked once per leader, not with every status.
    const status = untrack(() => cluster.status);
    if (!leader || !status || drill.isRunning || !isAdmin) return;
    void lookAtLeader(status).then((found) => (permission = found));
  });

  function what(t: Messages, entry: DrillRecord['timeline'][number]): string {
    if (entry.mark === 'leader') return t.drill.newLeader(entry.name ?? '');
    if (entry.mark === 'missing') return t.drill.missing(entry.name ?? '');
    return t.drill[entry.mark];
  }

  /** The record as a page of text, for whoever files them. */
  function save(record: DrillRecord) {
    const rows = [
      [t.drill.writes, record.writes],
      [t.drill.failed, record.failed],
      [t.drill.gap, `${record.gap} ms`],
      [t.drill.gapReads, `${record.readGap} ms`],
    ];
    const text = [
      `# ${t.drill[record.kind]}`,
      '',
      `${absolute(t, Date.parse(record.at))}, ${record.isDone ? t.drill.done : t.drill.aborted}`,
      '',
      ...rows.map(([name, value]) => `* ${name}: ${value}`),
      '',
      `## ${t.drill.timeline}`,
      '',
      ...record.timeline.map((entry) => `* ${(entry.at / 1000).toFixed(1)} s: ${what(t, entry)}`),
      '',
    ].join('\n');
    saveFile(`${record.id}.md`, text, 'text/markdown');
  }
</script>

<section class="card">
  <header><h2>{t.cluster.drills}</h2></header>
  <div class="inner">
    <p class="soft">{t.drill.intro}</p>
    {#if isAdmin}
      {#each KINDS as kind (kind)}
        {@const isPossible = kind === 'move' || permission === 'allowed'}
        <div class="kind">
          <div>
            <strong>{t.drill[kind]}</strong>
            <p class="soft">{t.drill[texts[kind]]}</p>
          </div>
          {#if isPossible}<Deed isSmall onclick={() => (asking = kind)}>{t.drill.run}</Deed>{/if}
        </div>
      {/each}
      {#if permission !== 'allowed'}
        <p class="soft">{permission === 'off' ? t.drill.off : t.drill.notFromHere}</p>
        {#if permission === 'not-from-here'}<Command text={command('cluster', 'drill', 'run', NAMES.crash)} />{/if}
      {/if}
    {/if}

    {#if shown}
      <div class="record" aria-live="polite">
        <h3>
          {t.drill[shown.kind]}
          <span class="soft">
            {#if drill.isRunning}{t.drill[drill.phase === 'idle' ? 'done' : drill.phase]}
            {:else}<Moment at={shown.at} />{/if}
          </span>
        </h3>
        <dl class="facts number">
          <dt>{t.drill.gap}</dt>
          <dd><strong>{shown.gap} ms</strong></dd>
          <dt>{t.drill.gapReads}</dt>
          <dd>{shown.readGap} ms</dd>
          <dt>{t.drill.writes}</dt>
          <dd>{shown.writes}</dd>
          <dt>{t.drill.failed}</dt>
          <dd class:bad={shown.failed > 0}>{shown.failed}</dd>
        </dl>
        <ol>
          {#each shown.timeline as entry, index (index)}<li>
              <span class="number soft">{(entry.at / 1000).toFixed(1)} s</span>
              {what(t, entry)}
            </li>{/each}
        </ol>
        <div class="row">
          {#if drill.isRunning}<button type="button" onclick={() => drill.abort()}>{t.drill.stop}</button>
          {:else}<button type="button" onclick={() => save(shown)}>{t.drill.download}</button>{/if}
          {#if !drill.isRunning && drill.records.length > 1}
            <select
              aria-label={t.drill.earlier}
              value={shown.id}
              onchange={(event) => (chosen = event.currentTarget.value)}
            >
              {#each drill.records as { id, kind, at } (at)}<option value={id}>
                  {absolute(t, Date.parse(at))}, {t.drill[kind]}
                </option>{/each}
            </select>
          {/if}
        </div>
      </div>
    {:else}
      <p class="soft">{t.drill.none}</p>
    {/if}
  </div>
</section>

{#if asking}
  {@const kind = asking}
  <FormDialog
    title={t.drill.runTitle(t.drill[kind])}
    submit={t.drill.run}
    isDangerous={kind !== 'move'}
    isReady={isWell && !drill.isRunning}
    action={() => {
      chosen = '';
      // It goes on after the question is answered.
      drill.run(kind).catch((error) => changes.fail(error));
      return Promise.resolve();
    }}
    onclose={() => (asking = null)}
    command={command('cluster', 'drill', 'run', NAMES[kind])}
  >
    <p>{t.drill[texts[kind]]} {t.drill.runText}</p>
    {#if !isWell}<p class="warn">{t.drill.notWell}</p>{/if}
  </FormDialog>
{/if}

<style>
  .kind {
    display: flex;
    justify-content: space-between;
    align-items: center;
    gap: 0.75rem;
  }

  .record {
    display: grid;
    gap: 0.6rem;
    padding-top: 0.7rem;
    border-top: 1px solid var(--line);
  }

  ol {
    list-style: none;
  }

  li .number {
    display: inline-block;
    min-width: 4rem;
  }
</style>
