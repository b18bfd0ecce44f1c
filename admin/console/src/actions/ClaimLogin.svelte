<script lang="ts">
  import type { OneNode, WaitingLogin } from '../api/types';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import Deed from '../parts/Deed.svelte';
  import Empty from '../parts/Empty.svelte';
  import Loading from '../parts/Loading.svelte';
  import LoginFacts from '../parts/LoginFacts.svelte';
  import { changes } from '../state/changes.svelte';
  import { resource } from '../state/resource.svelte';
  import { router } from '../state/router.svelte';
  import { client } from '../state/session.svelte';

  /** A person confirms the login of their own device. */
  let { id }: { id: string } = $props();
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  const path = () => `/api/v1/cluster/logins/${encodeURIComponent(id)}`;
  const found = resource(() => client.get<WaitingLogin>(`${path()}?consistency=linearizable`), []);

  async function claim() {
    const { node } = await changes.send<OneNode>({ path: `${path()}/claim`, method: 'POST', json: {} });
    changes.tell({ text: g.mine.claimed(node.givenName) });
    router.go('mine');
  }
</script>

{#if found.problem?.status === 404}
  <Empty title={t.login.over} text={t.login.overNext} />
{:else}
  <Loading of={found}>
    {#snippet children(login)}
      <div class="inner">
        <LoginFacts {login} />
        <p>{g.mine.claimHint}</p>
        <div class="row"><Deed kind="main" onclick={claim}>{g.mine.claim}</Deed></div>
      </div>
    {/snippet}
  </Loading>
{/if}
