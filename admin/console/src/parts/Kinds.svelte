<script lang="ts">
  import type { AllowedServices, NodeSet } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import NodeSets from './NodeSets.svelte';

  /** Groups of machines that the policy does not tell apart, and what of it they may reach. */
  let { of, sets = [] }: { of: AllowedServices[]; sets?: NodeSet[] } = $props();
  const t = $derived(lang.t);
</script>

{#if of.length === 0}
  <p class="soft">{t.machine.nobody}</p>
{:else}
  <ul>
    {#each of as { nodes, what }, index (index)}
      <li>
        <NodeSets group={nodes} {sets} />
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
