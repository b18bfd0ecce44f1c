<script lang="ts">
  import type { NodeGroup, PolicyImpact } from '../api/types';
  import { lang } from '../i18n/index.svelte';

  /** Who would gain and lose what. */
  let { impact }: { impact: PolicyImpact } = $props();
  const t = $derived(lang.t);
  const NAMES = 4;
  const SHOWN = 100;
</script>

{#snippet kind({ count, names }: NodeGroup)}
  <bdi title={names.join(', ')}>{names.slice(0, NAMES).join(', ')}</bdi>{#if count > NAMES}{' '}<span class="soft">
      {t.common.andMore(count - NAMES)}
    </span>{/if}
{/snippet}

{#if impact.changes.length === 0}
  <p>{t.policy.effectNone}</p>
{:else}
  <p class="soft">{t.policy.effectIntro}</p>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <ul tabindex="0">
    {#each impact.changes.slice(0, SHOWN) as change, index (index)}
      <li>
        <p>{@render kind(change.sources)} → {@render kind(change.destinations)}</p>
        {#if change.gains.length > 0}<p class="good">
            + {t.policy.gains} <span class="mono">{change.gains.join(', ')}</span>
          </p>{/if}
        {#if change.loses.length > 0}<p class="bad">
            − {t.policy.loses} <span class="mono">{change.loses.join(', ')}</span>
          </p>{/if}
      </li>
    {/each}
  </ul>
  {#if impact.changes.length > SHOWN}<p class="soft">{t.common.andMore(impact.changes.length - SHOWN)}</p>{/if}
{/if}

<style>
  ul {
    list-style: none;
    display: grid;
    gap: 0.6rem;
    max-height: 45dvh;
    overflow: auto;
  }

  li {
    padding-inline-start: 0.7rem;
    border-inline-start: 2px solid var(--line);
    overflow-wrap: anywhere;
  }
</style>
