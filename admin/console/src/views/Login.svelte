<script lang="ts">
  import type { WaitingLogin } from '../api/types';
  import ApproveLogin from '../actions/ApproveLogin.svelte';
  import ClaimLogin from '../actions/ClaimLogin.svelte';
  import { lang } from '../i18n/index.svelte';
  import Deed from '../parts/Deed.svelte';
  import Empty from '../parts/Empty.svelte';
  import Loading from '../parts/Loading.svelte';
  import LoginFacts from '../parts/LoginFacts.svelte';
  import { rejectLogin, waitingLogins } from '../state/logins';
  import { resource } from '../state/resource.svelte';
  import { router } from '../state/router.svelte';
  import { session } from '../state/session.svelte';

  /** Where the link that `tailscale up` prints leads. Opening it changes nothing. */
  const { id } = router.route;
  const t = $derived(lang.t);
  const mayDecide = $derived(session.may.write('devices:core'));
  const found = resource(
    async () => (mayDecide ? ((await waitingLogins()).find((login) => login.id === id) ?? null) : null),
    ['waiting', 'node', 'login'],
  );
  let approving = $state.raw<WaitingLogin | null>(null);
</script>

<div class="page">
  <header><h1>{t.login.title}</h1></header>
  <section class="card">
    {#if !mayDecide && session.may.own !== undefined}
      <ClaimLogin {id} />
    {:else if !mayDecide}
      <Empty title={t.login.notAllowed} text={t.login.notAllowedNext} />
    {:else}
      <Loading of={found}>
        {#snippet children(login)}
          {#if login}
            <div class="inner">
              <LoginFacts {login} />
              <div class="row">
                <Deed kind="main" onclick={() => (approving = login)}>{t.add.letIn}</Deed>
                <Deed onclick={() => rejectLogin(login)}>{t.add.turnAway}</Deed>
              </div>
            </div>
          {:else}
            <Empty title={t.login.over} text={t.login.overNext}><a href="#/machines">{t.frame.machines}</a></Empty>
          {/if}
        {/snippet}
      </Loading>
    {/if}
  </section>
</div>

{#if approving}
  <ApproveLogin
    login={approving}
    onclose={() => (approving = null)}
    ondone={(node) => router.go('machines', node.id)}
  />
{/if}

<style>
  .page {
    max-width: 40rem;
  }
</style>
