<script lang="ts">
  import type { AllowedServices } from '../api/types';
  import { lang } from '../i18n/index.svelte';

  /** Groups of machines that the policy does not tell apart, and what of it they may reach. */
  let { of }: { of: AllowedServices[] } = $props();
  const t = $derived(lang.t);
  const NAMES = 6;
</script>

{#if of.length === 0}
  <p class="soft">{t.machine.nobody}</p>
{:else}
  <ul>
    {#each of as { nodes, what }, index (index)}
      <li>
        <span title={nodes.names.join(', ')}>
          <bdi>{nodes.names.slice(0, NAMES).join(', ')}</bdi>
          {#if nodes.count > NAMES}<span class="soft">
              {t.common.andMore(nodes.count - Math.min(NAMES, nodes.names.length))}
            </span>{/if}
        </span>
        <span class="mono soft">{what.map((one) => (one === '*' ? t.machine.allPorts : one)).join(', ')}</span>
      </li>
    {/each}
  </ul>
{/if}

<style>
  ul {
    list-style: none;
    display: grid;
    gap: 0.45rem;
    padding-top: 0.4rem;
  }

  li {
    display: flex;
    flex-wrap: wrap;
    align-items: baseline;
    gap: 0 1rem;
    overflow-wrap: anywhere;
  }
</style>
