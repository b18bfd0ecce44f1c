<script lang="ts">
  import { newChangeKey } from '../api/client';
  import { asProblem, type Problem } from '../api/problem';
  import type { ConnectionDiagnosis, ConnectionFinding } from '../api/types';
  import { inChinese } from '../i18n/findings';
  import { lang } from '../i18n/index.svelte';
  import MatchedRules from '../parts/access/MatchedRules.svelte';
  import Command from '../parts/Command.svelte';
  import Field from '../parts/Field.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import State from '../parts/State.svelte';
  import { router } from '../state/router.svelte';
  import { client } from '../state/session.svelte';
  import { command } from '../text/commands';

  const KINDS = { ok: 'good', warning: 'warn', failed: 'bad', notChecked: 'off' } as const;
  const t = $derived(lang.t);
  let src = $state(router.route.query.get('from') ?? '');
  let dst = $state(router.route.query.get('to') ?? '');
  let proto = $state('');
  let isRunning = $state(false);
  let result = $state.raw<ConnectionDiagnosis | null>(null);
  let problem = $state.raw<Problem | null>(null);
  const findings: ConnectionFinding[] = $derived(
    result?.findings.map((one) => (t.code === 'en' ? one : inChinese(one))) ?? [],
  );

  async function run(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    [result, problem, isRunning] = [null, null, true];
    const request = {
      json: { src, dst, proto: proto || null },
      changeKey: newChangeKey(),
      slowAfter: 20_000,
      patience: 60_000,
    };
    try {
      result = await client.get<ConnectionDiagnosis>('/api/v1/cluster/diagnose', { method: 'POST', ...request });
    } catch (error) {
      problem = asProblem(error);
    } finally {
      isRunning = false;
    }
  }
</script>

<div class="page">
  <header><h1>{t.diagnosis.title}</h1></header>
  <p class="soft">{t.diagnosis.intro}</p>
  <form class="row" onsubmit={run}>
    <Field label={t.review.from}>
      <input bind:value={src} required placeholder="laptop" autocapitalize="off" spellcheck="false" />
    </Field>
    <Field label={t.review.to}>
      <input bind:value={dst} required placeholder="web1:443" autocapitalize="off" spellcheck="false" />
    </Field>
    <Field label={t.diagnosis.protocol}>
      <select bind:value={proto}>
        <option value="">tcp / udp</option><option>tcp</option><option>udp</option><option>icmp</option>
      </select>
    </Field>
    <button class="main" disabled={isRunning}>{t.diagnosis.run}</button>
  </form>
  {#if problem}<ProblemText {problem} />{/if}
  <div role="status">
    {#if isRunning}<p class="soft">{t.diagnosis.running}</p>{/if}
    {#if result}
      {@const cause = findings[result.conclusion]!}
      <section class="card">
        <div class="inner">
          <h2 class={KINDS[cause.status]}>{cause.text}</h2>
          {#if cause.remedy}<p>{t.diagnosis.remedy(cause.remedy)}</p>{/if}
          {#if cause.command}<Command text={cause.command} />{/if}
          {#if result.policy && ['policy', 'route'].includes(cause.check)}
            <MatchedRules answer={result.policy} goTo={(line) => router.go('policy', '', { line: String(line) })} />
          {/if}
        </div>
      </section>
    {/if}
  </div>
  {#if result}
    <section class="card">
      <table class="list">
        <thead><tr><th>{t.diagnosis.check}</th><th>{t.diagnosis.result}</th><th>{t.common.details}</th></tr></thead>
        <tbody>
          {#each findings as finding, index (index)}
            <tr>
              <td><strong>{t.diagnosis.checks[finding.check]}</strong></td>
              <td><State kind={KINDS[finding.status]} text={t.diagnosis.statuses[finding.status]} /></td>
              <td>
                <bdi>{finding.text}</bdi>{#if index !== result.conclusion}<p class="soft">
                    {finding.remedy} <code>{finding.command}</code>
                  </p>{/if}
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    </section>
  {/if}
  <Command
    text={command('nodes', 'diagnose', src || 'FROM', dst || 'TO', ...(proto ? ['--proto', proto] : []))}
    title={t.common.command}
  />
</div>

<style>
  .page {
    grid-template-columns: minmax(0, 1fr);
    overflow-wrap: anywhere;
  }
  form {
    align-items: end;
  }
  td:not(:last-child) {
    white-space: nowrap;
  }
</style>
