<script lang="ts">
  import type { AuditPage, NodeDetails, NodeDetailsReply, NodeReach } from '../api/types';
  import ClientUpdate from '../actions/ClientUpdate.svelte';
  import NodeActions from '../actions/NodeActions.svelte';
  import NodeAddresses from '../actions/NodeAddresses.svelte';
  import NodeNote from '../actions/NodeNote.svelte';
  import RenameNode from '../actions/RenameNode.svelte';
  import { lang } from '../i18n/index.svelte';
  import Badges from '../parts/Badges.svelte';
  import Command from '../parts/Command.svelte';
  import Copy from '../parts/Copy.svelte';
  import Deed from '../parts/Deed.svelte';
  import Empty from '../parts/Empty.svelte';
  import Findings from '../parts/Findings.svelte';
  import History from '../parts/History.svelte';
  import Incidents from '../parts/Incidents.svelte';
  import Kinds from '../parts/Kinds.svelte';
  import Loading from '../parts/Loading.svelte';
  import Moment from '../parts/Moment.svelte';
  import Posture from '../parts/Posture.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import State from '../parts/State.svelte';
  import { machineList } from '../state/machines.svelte';
  import { changeNodes, NODES } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { hashOf, router } from '../state/router.svelte';
  import { client, session } from '../state/session.svelte';
  import { EXIT_ROUTES, routeBadges } from '../text/badges';
  import { command } from '../text/commands';

  const { id } = router.route;
  const path = `${NODES}/${encodeURIComponent(id)}`;
  const t = $derived(lang.t);
  const may = $derived(session.may);
  const found = resource(async () => (await client.get<NodeDetailsReply>(path)).node, ['node', 'presence', 'user'], id);
  const reach = resource(
    async () =>
      !may.read('policy_file')
        ? null
        : client.get<NodeReach>(`/api/v1/cluster/policy/reach?node=${encodeURIComponent(id)}`, { slowAfter: 15_000 }),
    ['policy', 'user', 'node', 'attribute', 'service'],
    id,
  );
  const log = resource(
    async () =>
      !may.read('cluster')
        ? null
        : client.get<AuditPage>(`/api/v1/cluster/audit?object=node&id=${encodeURIComponent(id)}&limit=30&names=true`),
    ['node', 'attribute'],
    id,
  );
  let isEditingNote = $state(false);
  let isRenaming = $state(false);
  let isEditingAddresses = $state(false);

  const routes = (node: NodeDetails) => [...new Set([...node.offeredRoutes, ...node.approvedRoutes])].sort();
  const routeState = (node: NodeDetails, route: string) => {
    if (!node.offeredRoutes.includes(route)) return { kind: 'off', text: t.machine.notOffered } as const;
    if (!node.approvedRoutes.includes(route)) return { kind: 'warn', text: t.machine.notApproved } as const;
    if (node.servedRoutes.includes(route)) return { kind: 'good', text: t.machine.serves } as const;
    return { kind: 'off', text: t.machine.standby } as const;
  };

  function setRoute(node: NodeDetails, route: string, isWanted: boolean) {
    const touched = EXIT_ROUTES.includes(route) ? EXIT_ROUTES : [route];
    const kept = node.approvedRoutes.filter((one) => !touched.includes(one));
    const after = isWanted ? [...kept, ...touched] : kept;
    const line = command('nodes', 'approve-routes', '--identifier', node.id, '--routes', after.join(','));
    const change = isWanted ? { approve: touched } : { withdraw: touched };
    const text = () => (isWanted ? t.routes.approved(route, node.name) : t.routes.withdrawn(route, node.name));
    return changeNodes([node], { routes: change }, text, line);
  }

  const KEYS = { cli: 'byCli', auth_key: 'byKey', oidc: 'byOidc' } as const;
</script>

<article class="page">
  <p>
    <a href={hashOf('machines', '', machineList.lastFilter)}>
      ← {t.machine.back}
    </a>
  </p>

  {#if found.problem?.status === 404}
    <Empty title={t.machine.gone} text={may.open('log') ? t.machine.goneNext : ''}>
      {#if may.open('log')}<a href="#/log">{t.frame.log}</a>{/if}
    </Empty>
  {:else}
    <Loading of={found}>
      {#snippet children(node)}
        <header>
          <h1>
            <State kind={node.online ? 'good' : 'off'} /> <bdi>{node.name}</bdi>
            <Badges of={routeBadges(t, node)} />
          </h1>
          {#if may.changeNode(node)}<Deed onclick={() => (isRenaming = true)}>{t.common.rename}</Deed>{/if}
          {#if may.administerNode(node)}<Deed onclick={() => (isEditingNote = true)}>{t.machine.note}…</Deed>{/if}
          {#if may.administerNode(node)}<a class="button" href={hashOf('diagnose', '', { from: node.name })}>
              {t.diagnosis.run}
            </a>{/if}
          <NodeActions nodes={[node]} ondone={(isGone) => isGone && router.go('machines')} />
        </header>
        {#if node.note}<p class="note"><bdi>{node.note}</bdi></p>{/if}
        {#if node.suspended}<p class="bad"><State kind="bad" text={t.machine.suspended} /></p>{/if}
        {#if node.unapproved}<p class="warn"><State kind="warn" text={t.machine.waits} /></p>{/if}
        {#if node.expired}<p class="bad"><State kind="bad" text={t.machine.expired} /></p>{/if}
        {#if node.duplicated}<p class="bad"><State kind="bad" text={t.machine.duplicated} /></p>{/if}
        {#if node.unresponsive}<p class="bad"><State kind="bad" text={t.machine.unresponsive} /></p>{/if}
        {#if node.lockedOut}<p class="bad"><State kind="bad" text={t.lock.lockedOut} /></p>{/if}
        {#if node.lock}<Command title={t.lock.problems[node.lock.problem]} text={node.lock.command} prominent />{/if}
        {#if node.signing}<p><State kind="good" text={t.lock.signing} /></p>{/if}
        {#if node.findings?.length}
          <section class="card">
            <div class="inner">
              <h2 class="warn"><State kind="warn" text={t.machine.warnings} /></h2>
              <Findings findings={node.findings} />
            </div>
          </section>
        {/if}

        <div class="columns">
          <section class="card">
            <div class="inner">
              <div class="row heading">
                <h2>{t.machine.addresses}</h2>
                {#if may.write('devices:core')}<Deed isSmall onclick={() => (isEditingAddresses = true)}>
                    {t.actions.address}
                  </Deed>{/if}
              </div>
              <dl class="facts">
                {#if node.domainName}<dt>{t.machine.dnsName}</dt>
                  <dd class="with">
                    <span class="mono">{node.domainName}</span><Copy text={node.domainName} small />
                  </dd>{/if}
                {#each node.addresses as address (address)}
                  <dt>{address.includes(':') ? 'IPv6' : 'IPv4'}</dt>
                  <dd class="with"><span class="mono">{address}</span><Copy text={address} small /></dd>
                {/each}
                <dt>{t.machines.owner}</dt>
                <dd>
                  {#if node.tags.length > 0}{#each node.tags as tag (tag)}<span class="tag">
                        <bdi>{tag}</bdi>
                      </span>{' '}{/each}
                  {:else}<a href={hashOf('machines', '', { user: node.user?.id ?? '' })}>
                      <bdi>{node.user?.name ?? ''}</bdi>
                    </a>{/if}
                </dd>
              </dl>
            </div>
          </section>

          <section class="card">
            <div class="inner">
              <h2>{t.machine.connection}</h2>
              <dl class="facts">
                <dt>{t.machines.lastSeen}</dt>
                <dd>
                  {#if node.online}{t.machines.now}{:else}<Moment
                      at={node.lastSeen}
                      otherwise={t.machines.neverSeen}
                    />{/if}
                </dd>
                {#if node.member}<dt>{t.machine.connectedTo}</dt>
                  <dd>{node.member}</dd>{/if}
                <dt>{t.machine.relay}</dt>
                <dd>{node.relay ? node.relay.name || node.relay.id : t.common.none}</dd>
                <dt>{t.machine.endpoints}</dt>
                <dd class="mono">
                  {#each node.endpoints as endpoint (endpoint.address)}<div>{endpoint.address}</div>{:else}{t.machine
                      .noEndpoints}{/each}
                </dd>
              </dl>
            </div>
          </section>

          <section class="card">
            <div class="inner">
              <h2>{t.machine.client}</h2>
              <dl class="facts">
                <dt>{t.machines.system}</dt>
                <dd><bdi>{[node.os, node.osVersion].filter(Boolean).join(' ') || t.machine.noEndpoints}</bdi></dd>
                <dt>{t.machine.version}</dt>
                <dd>{node.clientVersion || t.machine.noEndpoints}</dd>
                {#if node.update}<dt>{t.update.title}</dt>
                  <dd><ClientUpdate {node} onchange={() => found.read()} /></dd>{/if}
                {#if node.model}<dt>{t.machine.model}</dt>
                  <dd><bdi>{node.model}</bdi></dd>{/if}
                <dt>{t.machine.hostname}</dt>
                <dd><bdi>{node.hostname}</bdi></dd>
                <dt>{t.machine.ssh}</dt>
                <dd>{node.ssh ? t.common.yes : t.common.no}</dd>
              </dl>
            </div>
          </section>

          <section class="card">
            <div class="inner">
              <h2>{t.machine.key}</h2>
              <dl class="facts">
                <dt>{node.expired ? t.machine.keyEnded : t.machine.keyEnds}</dt>
                <dd><Moment at={node.expiry} otherwise={t.common.never} /></dd>
                <dt>{t.machine.registered}</dt>
                <dd>{t.machine[KEYS[node.registerMethod]]}, <Moment at={node.createdAt} /></dd>
                <dt>{t.machine.nodeKey}</dt>
                <dd class="mono key">{node.nodeKey}</dd>
                <dt>{t.machine.machineKey}</dt>
                <dd class="mono key">{node.machineKey}</dd>
              </dl>
            </div>
          </section>
        </div>

        <section class="card">
          <header><h2>{t.machine.routes}</h2></header>
          {#if routes(node).length === 0}
            <p class="inner soft">{t.machine.noRoutes}</p>
          {:else}
            <table class="list">
              <tbody>
                {#each routes(node) as route (route)}
                  {@const state = routeState(node, route)}
                  {@const isApproved = node.approvedRoutes.includes(route)}
                  <tr>
                    <td class="mono">{route}</td>
                    <td><State kind={state.kind} text={state.text} /></td>
                    <td class="does">
                      {#if may.write('devices:routes')}
                        <Deed
                          isSmall
                          kind={isApproved ? '' : 'main'}
                          onclick={() => setRoute(node, route, !isApproved)}
                        >
                          {isApproved ? t.routes.withdraw : t.routes.approve}
                        </Deed>
                      {/if}
                    </td>
                  </tr>
                {/each}
              </tbody>
            </table>
          {/if}
        </section>

        {#if may.read('devices:posture_attributes')}<Posture {node} />{/if}

        {#if reach.value}
          <section class="card">
            <header>
              <h2>{t.machine.reach}</h2>
              <a href={hashOf('access', '', { of: node.name })}>{t.review.graph}</a>
              <a href={hashOf('policy', '', { to: node.name })}>{t.policy.ask}</a>
            </header>
            <div class="inner columns">
              <div>
                <h3>{t.machine.reachFrom}</h3>
                <Kinds sets={reach.value.sets} of={reach.value.from} />
              </div>
              <div>
                <h3>{t.machine.reachTo}</h3>
                <Kinds sets={reach.value.sets} of={reach.value.to} />
              </div>
              {#if reach.value.services?.length}
                <div>
                  <h3>{t.machine.reachServices}</h3>
                  <Kinds
                    of={reach.value.services.map(({ service, what }) => ({
                      nodes: { count: 1, names: [service] },
                      what,
                    }))}
                  />
                </div>
              {/if}
              {#each new Set(reach.value.hosted?.map(({ service }) => service)) as name (name)}
                <div>
                  <h3>{t.machine.reachHosted(name)}</h3>
                  <Kinds sets={reach.value.sets} of={reach.value.hosted.filter(({ service }) => service === name)} />
                </div>
              {/each}
            </div>
          </section>
        {:else if reach.problem}
          <ProblemText problem={reach.problem} again={() => reach.read()} />
        {/if}

        {#if node.tags.length > 0 && may.read('cluster')}<Incidents node={node.name} />{/if}

        {#if log.value}
          <section class="card">
            <header><h2>{t.machine.history}</h2></header>
            {#if log.value.rows.length === 0}
              <p class="inner soft">{t.machine.noHistory}</p>
            {:else}
              <History
                records={log.value.rows.map(({ record }) => record).reverse()}
                names={log.value.names}
                about={{ object: 'node', id }}
              />
            {/if}
          </section>
        {/if}

        {#if isEditingNote}<NodeNote {node} onclose={() => (isEditingNote = false)} />{/if}
        {#if isEditingAddresses}<NodeAddresses {node} onclose={() => (isEditingAddresses = false)} />{/if}
        {#if isRenaming}<RenameNode {node} onclose={() => (isRenaming = false)} />{/if}
      {/snippet}
    </Loading>
  {/if}
</article>

<style>
  h1 {
    display: -webkit-box;
    min-width: 0;
    overflow: hidden;
    overflow-wrap: anywhere;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 3;
    line-clamp: 3;
  }

  @media (max-width: 700px) {
    h1 {
      flex-basis: 100%;
    }
  }

  .note {
    overflow-wrap: anywhere;
  }

  .columns {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 30rem), 1fr));
    gap: 1.1rem;
    align-items: start;
  }

  .heading {
    justify-content: space-between;
  }

  .with {
    display: flex;
    align-items: center;
    gap: 0.25rem;
    min-height: 1.45em;
  }

  .with :global(button) {
    min-height: 22px;
  }

  .key {
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }

  p.inner {
    padding: 0.9rem 1rem;
  }
</style>
