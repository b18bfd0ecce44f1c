<script lang="ts">
  import type { AccessExplanation } from '../../api/types';
  import { lang } from '../../i18n/index.svelte';
  import { capital } from '../../state/changes.svelte';

  let { answer, goTo }: { answer: AccessExplanation; goTo: (line: number) => void } = $props();
  const t = $derived(lang.t);
</script>

{#if answer.rules.length > 0}
  <p class="soft">{answer.allowed ? t.policy.becauseRule : t.policy.nearest}</p>
  <ul class="rules">
    {#each answer.rules as rule (rule.rule)}
      <li>
        {#if rule.line > 0}<button type="button" class="quiet small" onclick={() => goTo(rule.line)}>
            {t.policy.line(rule.line)}
          </button>{/if}
        <span class="mono">{rule.shown}</span>
        {#if rule.misses.length > 0}<span class="bad" lang="en">{rule.misses.join(', ')}</span>{/if}
        {#each rule.postures?.flatMap(({ conditions }) => conditions) ?? [] as { condition, actual }, index (index)}
          <p class="soft">{t.policy.condition(condition, actual ?? t.common.none)}</p>
        {/each}
      </li>
    {/each}
  </ul>
{/if}
{#each answer.notes as note, index (index)}<p class="soft" lang="en"><bdi>{capital(note)}</bdi></p>{/each}

<style>
  ul {
    list-style: none;
    display: grid;
    gap: 0.7rem;
    overflow-wrap: anywhere;
  }
</style>
