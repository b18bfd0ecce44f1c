<script lang="ts">
  import { asProblem, type Problem } from '../api/problem';
  import { lang } from '../i18n/index.svelte';
  import { session } from '../state/session.svelte';
  import Command from './Command.svelte';
  import Field from './Field.svelte';
  import Languages from './Languages.svelte';
  import ProblemText from './ProblemText.svelte';

  /** Over the page when a session ends while somebody works: what lies below stays. */
  let { isAgain = false }: { isAgain?: boolean } = $props();
  const t = $derived(lang.t);
  let key = $state('');
  let isBusy = $state(false);
  let problem = $state.raw<Problem | null>(session.problem);
  let dialog = $state<HTMLDialogElement>();
  const isReadable = location.protocol === 'http:' && !/^(localhost|127\.|\[::1\])/.test(location.host);
  /** A page that must stay signs in through a new tab, which can tell only tabs of its own origin. */
  const hasProvider = $derived(isAgain ? session.provider.startsWith(`${location.origin}/`) : session.provider !== '');

  $effect(() => dialog?.showModal());

  async function signIn(event: SubmitEvent) {
    event.preventDefault();
    if (isBusy || key.trim() === '') return;
    isBusy = true;
    problem = null;
    try {
      await session.signIn(key);
    } catch (error) {
      problem = asProblem(error);
    } finally {
      isBusy = false;
    }
  }
</script>

{#snippet form()}
  <form onsubmit={signIn}>
    <p class="mark">hsraft</p>
    <h1>{isAgain ? t.signIn.again : t.signIn.title}</h1>
    {#if isAgain}<p>{t.signIn.againText}</p>{/if}
    {#if hasProvider}
      <a
        class="button main"
        href={session.provider}
        target={isAgain ? '_blank' : undefined}
        onclick={() => session.leaveForProvider()}
      >
        {t.signIn.provider}
      </a>
    {/if}
    <Field label={t.signIn.key}>
      <!-- svelte-ignore a11y_autofocus -->
      <input
        type="password"
        name="key"
        bind:value={key}
        autocomplete="current-password"
        autofocus
        placeholder="hskey-api-…"
      />
    </Field>
    {#if problem?.kind === 'signed-out'}
      <p class="bad" role="alert">{t.signIn.refused}</p>
    {:else if problem}
      <ProblemText {problem} />
    {/if}
    {#if isReadable}<p class="warn">{t.signIn.notEncrypted}</p>{/if}
    <button class:main={!hasProvider} disabled={isBusy || key.trim() === ''}>
      {isBusy ? t.common.sending : t.signIn.submit}
    </button>
    <Command text="hsraft apikeys create" title={t.signIn.keyHint} />
    {#if !hasProvider && !isAgain}<p class="soft">{t.signIn.employee}</p>{/if}
    <Languages />
  </form>
{/snippet}

{#if isAgain}
  <dialog
    bind:this={dialog}
    oncancel={(event) => event.preventDefault()}
    onclose={() => dialog?.showModal()}
    aria-label={t.signIn.again}
  >
    {@render form()}
  </dialog>
{:else}
  <main>{@render form()}</main>
{/if}

<style>
  main {
    min-height: 100%;
    display: grid;
    place-items: start center;
    padding: 10vh 0.75rem 2rem;
  }

  form {
    display: grid;
    gap: 0.9rem;
    width: min(26rem, calc(100vw - 1.5rem));
    padding: 1.75rem 2rem;
    border: 1px solid var(--line);
    border-radius: 12px;
    background: var(--sheet);
  }

  dialog {
    padding: 0;
    border: 0;
    background: none;
    color: inherit;
  }

  dialog::backdrop {
    background: rgb(10 15 22 / 0.45);
  }

  .mark {
    color: var(--soft);
    font-weight: 600;
  }

  @media (max-width: 500px) {
    form {
      padding: 1.25rem;
    }
  }
</style>
