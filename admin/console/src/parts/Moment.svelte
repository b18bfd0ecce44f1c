<script lang="ts">
  import type { Timestamp } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { clock } from '../state/clock.svelte';
  import { absolute, relative, utc } from '../text/format';

  /** A moment as people say it; the exact one is told on hovering. RFC 3339, or milliseconds with 0 for never. */
  let { at, otherwise = '' }: { at: string | Timestamp | null | undefined; otherwise?: string } = $props();
  const value = $derived(at ? new Date(at).getTime() : NaN);
</script>

{#if Number.isNaN(value)}
  {otherwise}
{:else}
  <time datetime={new Date(value).toISOString()} title="{absolute(lang.t, value)} ({utc(value)})">
    {relative(lang.t, value, clock.now)}
  </time>
{/if}
