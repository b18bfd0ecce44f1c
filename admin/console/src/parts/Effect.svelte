<script lang="ts">
  import type { NodeGroup, PolicyImpact } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { accessText, placeText } from '../text/access';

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
      <!-- Older members send only the English texts. -->
      {@const behind = change.from && placeText(t, change.from)}
      <li>
        <p>
          {@render kind(change.sources)}
          {#if behind}<span class="soft">{t.access.from(behind)}</span>{/if}
          {#if change.destinations.count > 0}→ {@render kind(change.destinations)}{/if}
        </p>
        {#each change.gains as english, nth (nth)}
          <p class="good">+ {t.policy.gains} <bdi>{accessText(t, change.gained?.[nth], english)}</bdi></p>
        {/each}
        {#each change.loses as english, nth (nth)}
          <p class="bad">− {t.policy.loses} <bdi>{accessText(t, change.lost?.[nth], english)}</bdi></p>
        {/each}
      </li>
    {/each}
  </ul>
  {#if impact.changes.length > SHOWN}<p class="soft">{t.common.andMore(impact.changes.length - SHOWN)}</p>{/if}
{/if}
{#if impact.omitted?.count}<p class="soft">{t.policy.omitted} {@render kind(impact.omitted)}</p>{/if}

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
