<script lang="ts">
  import type { NodeGroup, NodeSet } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { setLabel, setsOf } from '../text/access';
  import NodeSets from './NodeSets.svelte';
  import Paged from './Paged.svelte';

  /** Machines by group, tag and user. Each opens to its machines. */
  let { group, sets = [] }: { group: NodeGroup; sets?: NodeSet[] } = $props();
  const t = $derived(lang.t);
  const open = $state<Record<number, boolean>>({});
</script>

<div class="sets">
  {#each setsOf(group, sets) as set, index (index)}
    {@const { title, text } = setLabel(t, set)}
    {#if set.nodes.length <= 1}<div><strong><bdi>{title}</bdi></strong> <bdi class="soft">{text}</bdi></div>
    {:else}
      {@const tags = Object.entries(set.otherTags).map(([tag, count]) => `${tag}\u00a0(${count})`)}
      <details bind:open={open[index]}>
        <summary>
          <strong><bdi>{set.name}</bdi></strong>
          <span class="soft">
            {text}{#if tags.length > 0}{' · '}<bdi>{tags.join(', ')}</bdi>{/if}
          </span>
        </summary>
        {#if open[index]}
          {#if !(set.name in set.users)}<p><bdi>{Object.keys(set.users).join(', ')}</bdi></p>{/if}
          <Paged rows={set.nodes}>{#snippet children(names)}<p class="mono">{names.join(', ')}</p>{/snippet}</Paged>
        {/if}
      </details>
    {/if}
  {:else}
    <!-- Machines without access have no sets. -->
    <bdi>{group.names.join(', ')}</bdi>
    {#if group.count > group.names.length}<span class="soft">
        {t.common.andMore(group.count - group.names.length)}
      </span>{/if}
  {/each}
  {#if group.except?.length}<div class="except">
      <span>{t.policy.except}</span>
      <NodeSets group={{ ...group, sets: group.except, except: [] }} {sets} />
    </div>{/if}
</div>

<style>
  .sets {
    min-width: 0;
    overflow-wrap: anywhere;
  }
  .except {
    display: grid;
    grid-template-columns: max-content 1fr;
    gap: 0.4rem;
  }
  summary {
    cursor: pointer;
  }
  p {
    padding-inline-start: 1em;
  }
</style>
