<script lang="ts">
  import type { NodePage, SshCheckInfo, SshCheckList, WaitingLogin } from '../api/types';
  import ApproveLogin from '../actions/ApproveLogin.svelte';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { loginName, rejectLogin, waitingLogins } from '../state/logins';
  import { changeNodes, NODES } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { hashOf } from '../state/router.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import Deed from './Deed.svelte';
  import Moment from './Moment.svelte';
  import ProblemText from './ProblemText.svelte';

  /** Machines and connections that ask to be let in. Nothing is shown where nothing waits, unless somebody asked. */
  let { isAlways = false }: { isAlways?: boolean } = $props();
  const t = $derived(lang.t);
  const may = $derived(session.may);
  const mayDecide = $derived(may.write('devices:core'));

  const found = resource(async () => {
    if (!may.seeOthers) return { logins: [], nodes: [], checks: [] };
    const seesAll = may.read('devices:core');
    const [logins, page, checks] = await Promise.all([
      seesAll ? waitingLogins() : [],
      client.get<NodePage>(`${NODES}?state=unapproved&limit=100`),
      seesAll ? client.get<SshCheckList>('/api/v1/cluster/ssh-checks') : { checks: [] },
    ]);
    return {
      logins,
      nodes: page.nodes,
      checks: checks.checks.filter(({ state }) => state === 'waiting'),
    };
  }, ['waiting', 'node', 'login', 'ssh check']);

  let letting = $state.raw<WaitingLogin | null>(null);

  async function turnAway(login: WaitingLogin) {
    await rejectLogin(login);
    void found.read();
  }

  async function decide(check: SshCheckInfo, isAllowed: boolean) {
    const verb = isAllowed ? 'approve' : 'reject';
    await changes.send({ path: `/api/v1/cluster/ssh-checks/${check.id}/${verb}`, method: 'POST', json: {} });
    changes.tell({
      text: isAllowed ? t.add.allowed : t.add.turnedAway(check.source),
      command: command('auth', 'ssh', verb, check.id),
    });
    void found.read();
  }

  function approve(node: { id: string; name: string }) {
    return changeNodes(
      [node],
      { approved: true },
      t.actions.approved,
      command('nodes', 'approve', '--identifier', node.id),
    );
  }
</script>

{#if found.problem && isAlways}<ProblemText problem={found.problem} again={() => found.read()} />{/if}
{#if found.value}
  {@const { logins, nodes, checks } = found.value}
  {@const isNothing = logins.length + nodes.length + checks.length === 0}
  {#if !isNothing || isAlways}
    <section class="card">
      <header><h2>{mayDecide ? t.add.waitTitle : t.machines.unapproved}</h2></header>
      {#if isNothing}<p class="none soft">{t.add.nothingWaits}</p>{/if}
      {#if logins.length > 0}
        <h3>{t.add.logins} <span class="soft">{t.add.loginsHint}</span></h3>
        <table class="list">
          <tbody>
            {#each logins as login (login.id)}
              <tr>
                <td>
                  <strong><bdi>{loginName(login)}</bdi></strong>
                  <span class="soft">{[login.os, login.node ? t.add.again : ''].filter(Boolean).join(', ')}</span>
                </td>
                <td class="number">{login.sourceAddress ? t.login.from(login.sourceAddress) : ''}</td>
                <td class="soft"><Moment at={login.createdAt} /></td>
                <td class="does">
                  {#if mayDecide}<Deed isSmall kind="main" onclick={() => (letting = login)}>
                      {t.add.letIn}
                    </Deed>
                    <Deed isSmall onclick={() => turnAway(login)}>{t.add.turnAway}</Deed>{/if}
                </td>
              </tr>
            {/each}
          </tbody>
        </table>
      {/if}
      {#if nodes.length > 0}
        <h3>{t.add.approvals}</h3>
        <table class="list">
          <tbody>
            {#each nodes as node (node.id)}
              <tr>
                <td>
                  <a href={hashOf('machines', node.id)}><strong><bdi>{node.name}</bdi></strong></a>
                  <span class="soft"><bdi>{node.user?.name ?? node.tags.join(', ')}</bdi></span>
                </td>
                <td class="soft"><Moment at={node.createdAt} /></td>
                <td class="does">
                  {#if may.administerNode(node)}<Deed isSmall kind="main" onclick={() => approve(node)}>
                      {t.actions.approve}
                    </Deed>{/if}
                </td>
              </tr>
            {/each}
          </tbody>
        </table>
      {/if}
      {#if checks.length > 0}
        <h3>{t.add.sshChecks}</h3>
        <table class="list">
          <tbody>
            {#each checks as check (check.id)}
              <tr>
                <td>
                  {t.add.sshText(check.sourceUser || check.source, check.source, check.destination, check.localUser)}
                </td>
                <td class="soft"><Moment at={check.createdAt} /></td>
                <td class="does">
                  {#if mayDecide}<Deed isSmall kind="main" onclick={() => decide(check, true)}>{t.add.allow}</Deed>
                    <Deed isSmall onclick={() => decide(check, false)}>{t.add.turnAway}</Deed>{/if}
                </td>
              </tr>
            {/each}
          </tbody>
        </table>
      {/if}
    </section>
  {/if}
{/if}

{#if letting}
  <ApproveLogin login={letting} onclose={() => (letting = null)} ondone={() => found.read()} />
{/if}

<style>
  h3 {
    padding: 0.75rem 1rem 0.25rem;
  }

  h3 span {
    font-weight: 400;
  }

  .none {
    padding: 0.9rem 1rem;
  }
</style>
