<script lang="ts">
  import type { Snippet } from 'svelte';
  import { lang } from '../i18n/index.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { client } from '../state/session.svelte';
  import { affectsVerdict, isOutage } from '../text/findings';
  import Findings from './Findings.svelte';
  import Popup from './Popup.svelte';

  /** Behind the verdict: why, what to do, and where else this page can be opened. */
  let { children }: { children: Snippet } = $props();
  const t = $derived(lang.t);
  const status = $derived(cluster.status);
  const findings = $derived(status?.summary.findings ?? []);
  const outages = $derived(findings.filter(isOutage));
  const urgent = $derived([...findings.filter(affectsVerdict), ...outages]);
  const notes = $derived(findings.filter((finding) => !urgent.includes(finding)));
  const others = $derived((status?.members ?? []).filter((member) => member.clientUrl && !member.me));
</script>

<Popup className="health">
  {#snippet button()}{@render children()}{#if outages.length > 0}<span class="tag warn outages">
        ▲ {t.verdict.outages(outages.length)}
      </span>{/if}{/snippet}
  <div class="sheet">
    {#if cluster.isUnreachable && client.endpoints.length > 1}<p>{t.verdict.tryingMembers}</p>{/if}
    {#if urgent.length > 0}
      <h2>{t.verdict.reasons}</h2>
      <Findings findings={urgent} />
    {/if}
    {#if notes.length > 0}
      <h2>{t.verdict.notes}</h2>
      <Findings findings={notes} />
    {/if}
    {#if status}
      <p>{t.frame.answeredBy(status.me)}. <a href="#/cluster">{t.frame.cluster}</a></p>
    {/if}
    {#if others.length > 0 && client.endpoints.length > 1}
      <p class="soft">
        {t.frame.openAt}
        {#each others as member (member.id)}<a href="{member.clientUrl}/console/{location.hash}">
            {member.name}
          </a>{' '}{/each}
      </p>
    {/if}
  </div>
</Popup>

<style>
  @media (max-width: 700px) {
    :global(button):has(> .outages) {
      flex-wrap: wrap;
      justify-content: start;
    }
  }

  .outages {
    flex: none;
  }

  .sheet {
    display: grid;
    gap: 0.6rem;
    width: min(30rem, calc(100vw - 3rem));
  }

  :global(.health) {
    display: flex;
  }

  :global(.health > button) {
    min-height: 26px;
    padding: 0 0.25rem;
    border: 0;
    background: none;
    font-weight: 600;
    white-space: normal;
    text-align: start;
  }
</style>
