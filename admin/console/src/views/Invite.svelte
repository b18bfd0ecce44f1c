<script lang="ts">
  import { newChangeKey } from '../api/client';
  import { asProblem, type Problem } from '../api/problem';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import Languages from '../parts/Languages.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import { router } from '../state/router.svelte';
  import { session } from '../state/session.svelte';

  /** Where the link of an invitation leads. Opening it changes nothing, so a preview does not use it up. */
  const g = $derived(guide(lang.code));
  /** Lets this page, and nobody else, ask again if the answer is lost. */
  const nonce = newChangeKey();
  let problem = $state.raw<Problem | null>(null);
  let isBusy = $state(false);

  async function accept() {
    [isBusy, problem] = [true, null];
    try {
      await session.acceptInvitation(router.route.id, nonce);
      location.replace('#/mine');
    } catch (error) {
      problem = asProblem(error);
    } finally {
      isBusy = false;
    }
  }
</script>

<main class="page">
  <section class="card">
    <div class="inner">
      <h1>{g.invite.welcome}</h1>
      <p class="soft">{location.host}</p>
      <p>{g.invite.once}</p>
      {#if problem?.kind === 'signed-out'}<p class="bad" role="alert">{g.invite.over}</p>
      {:else if problem}<ProblemText {problem} />{/if}
      <button type="button" class="main" disabled={isBusy} onclick={accept}>{g.invite.accept}</button>
      <Languages />
    </div>
  </section>
</main>

<style>
  .page {
    max-width: 30rem;
    padding-top: 10vh;
  }
</style>
