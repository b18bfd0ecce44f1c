<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import { cluster } from '../state/cluster.svelte';
  import Findings from './Findings.svelte';

  const CODES = ['edit_not_applied', 'more_edits_not_applied', 'file_invalid', 'file_differs'];
  const findings = $derived(cluster.status?.summary.findings.filter(({ code }) => CODES.includes(code)) ?? []);
</script>

{#if findings.length > 0}
  <section class="card">
    <header><h2 class="warn">{lang.t.verdict.unapplied}</h2></header>
    <div class="inner"><Findings {findings} /></div>
  </section>
{/if}
