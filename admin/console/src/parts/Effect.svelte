<script lang="ts">
  import type { PolicyImpact } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { accessText, placeText } from '../text/access';
  import NodeSets from './NodeSets.svelte';
  import Paged from './Paged.svelte';

  /** Who would gain and lose what. */
  let { impact }: { impact: PolicyImpact } = $props();
  const t = $derived(lang.t);
  const lossesFirst = $derived(
    [...impact.changes].sort((a, b) => Math.sign(b.loses.length) - Math.sign(a.loses.length)),
  );
</script>

{#if impact.changes.length === 0}
  <p>{t.policy.effectNone}</p>
{:else}
  <p class="soft">{t.policy.effectIntro}</p>
  <Paged rows={lossesFirst}>
    {#snippet children(rows)}
      <ul>
        {#each rows as change, index (index)}
          {@const behind = change.from && placeText(t, change.from)}
          <li>
            <NodeSets group={change.sources} sets={impact.sets} />
            {#if behind}<span class="soft">{t.access.from(behind)}</span>{/if}
            {#if change.destinations.count > 0}<div class="to">
                → <NodeSets group={change.destinations} sets={impact.sets} />
              </div>{/if}
            {#each change.gains as english, nth (nth)}
              <p class="good">+ {t.policy.gains} <bdi>{accessText(t, change.gained?.[nth], english)}</bdi></p>
            {/each}
            {#each change.loses as english, nth (nth)}
              <p class="bad">− {t.policy.loses} <bdi>{accessText(t, change.lost?.[nth], english)}</bdi></p>
            {/each}
          </li>
        {/each}
      </ul>
    {/snippet}
  </Paged>
{/if}
{#if impact.omitted?.count}<div class="soft">{t.policy.omitted} <NodeSets group={impact.omitted} /></div>{/if}

<style>
  ul {
    list-style: none;
    display: grid;
    gap: 0.6rem;
  }

  li {
    padding-inline-start: 0.7rem;
    border-inline-start: 2px solid var(--line);
    overflow-wrap: anywhere;
  }

  .to {
    display: flex;
    gap: 0.4rem;
  }
</style>
