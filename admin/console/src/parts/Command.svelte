<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import Copy from './Copy.svelte';

  /** A line to paste into a shell; long lists are shown by their beginning and copied whole. */
  interface Props {
    text: string;
    title?: string;
    prominent?: boolean;
    /** Something in it is still to come, so there is nothing to copy. */
    isPreview?: boolean;
    isWhole?: boolean;
  }
  let { text, title = '', prominent = false, isPreview = false, isWhole = false }: Props = $props();
  const LINES = 4;
  const lines = $derived(text.split('\n'));
  const shown = $derived(lines.length > LINES && !isWhole ? [...lines.slice(0, LINES - 1), '…'] : lines);
</script>

<div class="command" class:prominent class:soft={isPreview}>
  {#if title}<span class="title">{title}</span>{/if}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <pre tabindex="0" class:whole={isWhole} aria-label={title || lang.t.common.command}>{shown.join('\n')}</pre>
  {#if !isPreview}<Copy {text} small={!prominent} />{/if}
</div>

<style>
  .command {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-items: center;
    gap: 0 0.4rem;
    padding: 0.25rem 0.3rem 0.25rem 0.7rem;
    border-radius: 6px;
    background: var(--ground);
    font-size: 0.93rem;
  }

  .title {
    grid-column: 1 / -1;
    padding-top: 0.2rem;
    color: var(--soft);
    font-size: 0.86rem;
  }

  pre {
    max-height: 12em;
    overflow-y: auto;
    padding: 0.25rem 0;
    font: 0.92em/1.5 var(--mono);
    white-space: pre-wrap;
    overflow-wrap: anywhere;
    scrollbar-width: thin;
  }

  .whole {
    max-height: none;
  }

  .prominent {
    padding: 0.6rem 0.6rem 0.6rem 0.9rem;
    border: 1px solid var(--line);
    font-size: 1rem;
  }
</style>
