<script lang="ts">
  import { asProblem, type Problem } from '../../api/problem';
  import type { AccessExplanation } from '../../api/types';
  import { lang } from '../../i18n/index.svelte';
  import { router } from '../../state/router.svelte';
  import { client } from '../../state/session.svelte';
  import { command } from '../../text/commands';
  import Command from '../Command.svelte';
  import Field from '../Field.svelte';
  import NodeSets from '../NodeSets.svelte';
  import ProblemText from '../ProblemText.svelte';
  import State from '../State.svelte';
  import MatchedRules from './MatchedRules.svelte';

  let { goTo }: { goTo: (line: number) => void } = $props();
  const t = $derived(lang.t);
  let source = $state(router.route.query.get('from') ?? '');
  let destination = $state(router.route.query.get('to') ?? '');
  let answer = $state.raw<AccessExplanation | null>(null);
  let askProblem = $state.raw<Problem | null>(null);

  async function ask(event: SubmitEvent) {
    event.preventDefault();
    [answer, askProblem] = [null, null];
    const query = new URLSearchParams({ src: source, dst: destination });
    try {
      answer = await client.get<AccessExplanation>(`/api/v1/cluster/policy/why?${query}`);
    } catch (error) {
      askProblem = asProblem(error);
    }
  }

  const end = ({ name, address }: { name: string; address: string }) => name || address;
</script>

<form onsubmit={ask}>
  <Field label={t.policy.askFrom}>
    <input bind:value={source} required autocapitalize="off" autocomplete="off" spellcheck="false" />
  </Field>
  <Field label={t.policy.askTo}>
    <input bind:value={destination} required autocapitalize="off" autocomplete="off" spellcheck="false" />
  </Field>
  <div><button class="main">{t.policy.ask}</button></div>
</form>
{#if askProblem}<ProblemText problem={askProblem} />{/if}
{#if answer}
  {@const { allowed, coverage } = answer}
  {#if coverage}
    {#each [...coverage.denied, ...coverage.allowed] as { sources, destinations, rule }, index (index)}
      <div class="part">
        <NodeSets group={sources} sets={coverage.sets} />
        <State kind={rule ? 'good' : 'bad'} text={rule ? `${t.policy.becauseRule} ${rule}` : t.review.none} />
        {#if answer.destination.name}<NodeSets group={destinations} sets={coverage.sets} />{/if}
      </div>
    {/each}
    <p class="soft">{t.policy.example}</p>
  {/if}
  <p class={allowed ? 'good' : 'bad'}>
    <State
      kind={allowed ? 'good' : 'bad'}
      text={(allowed ? t.policy.allowed : t.policy.refused)(end(answer.source), end(answer.destination))}
    />
  </p>
  {#if answer.through?.length}<p>{t.policy.through(answer.through.join(', '))}</p>{/if}
  <MatchedRules {answer} {goTo} />
{/if}
<p class="soft">{t.policy.askNote}</p>
<Command text={command('policy', 'why', source || 'FROM', destination || 'TO')} title={t.common.command} />

<style>
  form {
    display: grid;
    gap: 0.7rem;
  }
  .part {
    padding-inline-start: 0.7rem;
    border-inline-start: 2px solid var(--line);
  }
</style>
