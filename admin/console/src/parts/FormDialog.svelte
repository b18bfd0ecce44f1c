<script lang="ts">
  import type { Snippet } from 'svelte';
  import { asProblem, type Problem } from '../api/problem';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import Command from './Command.svelte';
  import ProblemText from './ProblemText.svelte';

  interface Props {
    title: string;
    /** Empty: nothing is left to do. */
    submit: string;
    cancel?: string;
    /** Does it; what it throws is shown here, and everything typed stays. */
    action: () => Promise<unknown>;
    onclose: () => void;
    isDangerous?: boolean;
    isReady?: boolean;
    /** Asked before it is done; the fields say themselves what is wrong. */
    isValid?: () => boolean;
    /** The same on a command line. */
    command?: string;
    isWide?: boolean;
    /** Whether it is over when it was done; otherwise it shows what came of it. */
    closes?: boolean;
    children?: Snippet;
  }
  let {
    title,
    submit,
    cancel = '',
    action,
    onclose,
    isDangerous = false,
    isReady = true,
    isValid = () => true,
    command = '',
    isWide = false,
    closes = true,
    children,
  }: Props = $props();

  const id = $props.id();
  let dialog: HTMLDialogElement;
  let problem = $state.raw<Problem | null>(null);
  let isBusy = $state(false);
  const t = $derived(lang.t);

  $effect(() => dialog.showModal());

  /** Leaving a list field adds its typed word, which can move the button away before the click is complete. */
  function keepFocus(event: MouseEvent) {
    if (document.activeElement?.matches('input[list]')) event.preventDefault();
  }

  async function go(event: SubmitEvent) {
    event.preventDefault();
    if (isBusy || !isReady || changes.barred || !isValid()) return;
    isBusy = true;
    problem = null;
    try {
      await action();
      if (closes) dialog?.close();
    } catch (error) {
      problem = asProblem(error);
    } finally {
      isBusy = false;
    }
  }
</script>

<dialog bind:this={dialog} {onclose} aria-labelledby="{id}-title" class:wide={isWide} class="fades">
  <form onsubmit={go}>
    <h2 id="{id}-title">{title}</h2>
    {@render children?.()}
    {#if problem}<ProblemText {problem} />{/if}
    {#if command}<Command text={command} title={t.common.command} />{/if}
    {#if changes.barred}<p class="warn">{changes.barred}</p>
    {:else if isBusy && changes.slow > 0}<p class="warn" role="status">{t.frame.slowChange}</p>{/if}
    <footer>
      <button type="button" onmousedown={keepFocus} onclick={() => dialog.close()}>{cancel || t.common.cancel}</button>
      {#if submit}<button
          class="main"
          onmousedown={keepFocus}
          class:danger={isDangerous}
          disabled={isBusy || !isReady || changes.barred !== ''}
        >
          {isBusy ? t.common.sending : submit}
        </button>{/if}
    </footer>
  </form>
</dialog>

<style>
  dialog {
    width: min(30rem, calc(100vw - 1.5rem));
    max-height: calc(100dvh - 2rem);
    padding: 0;
    border: 1px solid var(--line);
    border-radius: 10px;
    background: var(--sheet);
    color: var(--ink);
    box-shadow: 0 12px 40px rgb(0 0 0 / 0.25);
    overflow: auto;
  }

  dialog.wide {
    width: min(46rem, calc(100vw - 1.5rem));
  }

  dialog::backdrop {
    background: rgb(10 15 22 / 0.45);
  }

  form {
    display: grid;
    gap: 0.85rem;
    padding: 1.1rem 1.25rem;
  }

  h2 {
    display: -webkit-box;
    overflow: hidden;
    font-size: 1.1rem;
    overflow-wrap: anywhere;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 4;
    line-clamp: 4;
  }

  footer {
    display: flex;
    justify-content: flex-end;
    gap: 0.5rem;
    margin-top: 0.25rem;
  }
</style>
