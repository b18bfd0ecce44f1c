<script lang="ts">
  import type { Finding } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { commandOf, textOf } from '../text/findings';
  import { manualUrl } from '../text/manual';
  import Command from './Command.svelte';

  let { findings }: { findings: Finding[] } = $props();
</script>

<ul class="findings">
  {#each findings as finding, index (index)}
    {@const { summary, text } = textOf(lang.t, finding)}
    {@const lead = text.startsWith(summary) ? summary : ''}
    {@const command = commandOf(finding)}
    <li data-code={finding.code}>
      <bdi><span class="summary">{lead}</span><span class:soft={lead}>{text.slice(lead.length)}</span></bdi>
      {#if finding.manual}
        <a class="manual" href={manualUrl(lang.t.code, finding.manual)} target="_blank">{lang.t.frame.manual}</a>
      {/if}
      {#if command}<Command text={command} title="" />{/if}
    </li>
  {/each}
</ul>

<style>
  ul {
    display: grid;
    gap: 0.5rem;
    padding-inline-start: 1.1rem;
  }

  li {
    overflow-wrap: anywhere;
  }

  .manual {
    text-decoration: underline;
    white-space: nowrap;
  }
</style>
