<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import { cluster } from '../state/cluster.svelte';

  // The lines of node/server/src/settings.rs.
  const lines = $derived(
    (cluster.status?.summary.warnings ?? []).filter((line) => /not applied|settings reload/.test(line)),
  );
</script>

{#if lines.length > 0}
  <section class="card">
    <header><h2 class="warn">{lang.t.verdict.unapplied}</h2></header>
    <div class="inner">
      {#each lines as line, index (index)}<p lang="en">{line}</p>{/each}
    </div>
  </section>
{/if}
