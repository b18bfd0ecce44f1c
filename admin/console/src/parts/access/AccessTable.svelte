<script lang="ts">
  import type { AccessEntry, NodeSet } from '../../api/types';
  import { lang } from '../../i18n/index.svelte';
  import { entryTexts, placeText } from '../../text/access';
  import Empty from '../Empty.svelte';
  import NodeSets from '../NodeSets.svelte';
  import Paged from '../Paged.svelte';
  import RuleLink from './RuleLink.svelte';

  let { title, entries, sets }: { title: string; entries: AccessEntry[]; sets: NodeSet[] } = $props();
  const t = $derived(lang.t);
</script>

<section class="card" aria-label={title}>
  <header><h2>{title}</h2></header>
  {#if entries.length === 0}<Empty title={t.review.none} />
  {:else}
    <Paged rows={entries}>
      {#snippet children(rows)}
        <table class="list">
          <thead>
            <tr><th>{t.review.from}</th><th>{t.review.to}</th><th>{t.frame.access}</th><th>{t.review.rule}</th></tr>
          </thead>
          <tbody>
            {#each rows as entry, index (index)}
              {@const behind = placeText(t, entry.from)}
              <tr>
                <td>
                  <NodeSets group={entry.sources} {sets} />{#if behind}<span class="soft">
                      {t.access.from(behind)}
                    </span>{/if}
                </td>
                <td>
                  <div class="to"><span aria-hidden="true">→</span><NodeSets group={entry.destinations} {sets} /></div>
                </td>
                <td>
                  {#each entryTexts(t, entry) as text, nth (nth)}<p><bdi>{text}</bdi></p>{/each}
                </td>
                <td><RuleLink line={entry.line} /></td>
              </tr>
            {/each}
          </tbody>
        </table>
      {/snippet}
    </Paged>
  {/if}
</section>

<style>
  table {
    table-layout: fixed;
  }
  th:last-child {
    width: 7rem;
  }
  h2 {
    overflow-wrap: anywhere;
  }
  .to {
    display: flex;
    gap: 0.4rem;
  }
</style>
