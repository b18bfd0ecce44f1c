<script lang="ts">
  import type { AppOverview, RouteInfo, RouteList, RouteNode } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Command from '../parts/Command.svelte';
  import Deed from '../parts/Deed.svelte';
  import Empty from '../parts/Empty.svelte';
  import Loading from '../parts/Loading.svelte';
  import Paged from '../parts/Paged.svelte';
  import State from '../parts/State.svelte';
  import { changeNodes } from '../state/nodes';
  import { policyOverview } from '../state/policy';
  import { resource } from '../state/resource.svelte';
  import { hashOf, router } from '../state/router.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { matches } from '../text/search';

  const t = $derived(lang.t);
  const routes = resource(
    async () => (await client.get<RouteList>('/api/v1/cluster/routes')).routes,
    ['node', 'presence'],
  );
  const isWaitingOnly = $derived(router.route.query.get('show') === 'waiting');
  let search = $state('');
  const waits = (route: RouteInfo) => route.nodes.some((node) => node.offered && !node.approved);

  const overview = resource(policyOverview, ['policy', 'node', 'presence']);
  const apps = $derived(overview.value?.apps ?? []);
  let showsLearned = $state(false);
  /** A connector does not report for which of its apps it has learned an address. */
  const appsOf = ({ prefix, nodes }: RouteInfo): AppOverview[] =>
    prefix.endsWith(prefix.includes(':') ? '/128' : '/32')
      ? apps.filter(({ connectors }) => connectors.some(({ id }) => nodes.some((node) => node.id === id)))
      : [];

  function stateOf(route: RouteInfo, node: RouteNode): { kind: 'good' | 'off' | 'warn' | 'bad'; text: string } {
    if (!node.approved) return { kind: 'warn', text: t.routes.notApproved };
    if (!node.offered) return { kind: 'off', text: t.routes.notOffered };
    if (node.expired) return { kind: 'bad', text: t.routes.expired };
    if (!node.online) return { kind: 'off', text: t.routes.offline };
    if (node.serves && !route.exit) return { kind: 'good', text: t.routes.carries };
    return node.next ? { kind: 'good', text: t.routes.next } : { kind: 'good', text: t.routes.ready };
  }

  /** What to know about the whole route before it fails. */
  function warning(route: RouteInfo): string {
    const approved = route.nodes.filter((node) => node.approved && node.offered);
    if (approved.length === 0) return '';
    if (!approved.some((node) => node.online && !node.expired)) return t.routes.noneServes;
    return route.exit || route.nodes.some((node) => node.next) ? '' : t.routes.alone;
  }

  function set(route: RouteInfo, node: RouteNode) {
    const prefixes = route.exit ? ['0.0.0.0/0', '::/0'] : [route.prefix];
    const change = node.approved ? { withdraw: prefixes } : { approve: prefixes };
    const text = () =>
      node.approved ? t.routes.withdrawn(route.prefix, node.name) : t.routes.approved(route.prefix, node.name);
    const others = (routes.value ?? []).filter(
      (one) => one.prefix !== route.prefix && one.nodes.some(({ id, approved }) => id === node.id && approved),
    );
    const after = [...others.map(({ prefix }) => prefix), ...(node.approved ? [] : prefixes)];
    return changeNodes(
      [node],
      { routes: change },
      text,
      command('nodes', 'approve-routes', '--identifier', node.id, '--routes', after.join(',')),
    );
  }
</script>

<div class="page">
  <header>
    <h1>{t.routes.title}</h1>
    <input type="search" data-search bind:value={search} aria-label={t.routes.search} placeholder={t.routes.search} />
    <label class="tick">
      <input
        type="checkbox"
        checked={isWaitingOnly}
        onchange={(event) => router.refine({ show: event.currentTarget.checked ? 'waiting' : '' })}
      />
      {t.routes.toApprove}
    </label>
  </header>
  <p class="soft">{t.routes.intro}</p>
  {#if apps.length > 0 && !isWaitingOnly}
    <div class="routes">
      {#each apps as app, index (index)}
        <section class="card">
          <header>
            <div>
              <h2>{t.routes.app(app.name)}</h2>
              <p class="mono soft">{app.domains.join(', ')}</p>
            </div>
            {#if !app.connectors.some(({ online }) => online)}<span class="bad">
                <State kind="bad" text={t.routes.noConnector} />
              </span>{/if}
          </header>
          <ul>
            {#each app.connectors as { id, name, online } (id)}
              <li>
                <a href={hashOf('machines', id)}>{name}</a><State
                  kind={online ? 'good' : 'off'}
                  text={online ? t.routes.ready : t.routes.offline}
                />
              </li>
            {/each}
          </ul>
        </section>
      {/each}
    </div>
    <label class="tick">
      <input type="checkbox" bind:checked={showsLearned} />{t.routes.learned(
        routes.value?.filter((route) => appsOf(route).length > 0).length ?? 0,
      )}
    </label>
  {/if}
  <Loading of={routes}>
    {#snippet children(all)}
      {@const shown = all.filter(
        (route) =>
          (waits(route) || (!isWaitingOnly && (showsLearned || appsOf(route).length === 0))) &&
          matches(search, route.prefix, ...route.nodes.map(({ name }) => name)),
      )}
      {#if shown.length === 0 && search}
        <section class="card"><Empty title={t.common.noMatch} /></section>
      {:else if shown.length === 0}
        <section class="card">
          <Empty title={t.routes.empty} text={t.routes.emptyNext}>
            <Command text="tailscale set --advertise-routes=10.0.0.0/24" />
          </Empty>
        </section>
      {/if}
      <Paged rows={shown}>
        {#snippet children(rows)}
          <div class="routes">
            {#each rows as route (route.prefix)}
              {@const wrong = warning(route)}
              <section class="card">
                <header>
                  <h2 class:mono={!route.exit}>{route.exit ? t.routes.exitNodes : route.prefix}</h2>
                  {#each appsOf(route) as { name, domains }, index (index)}<span class="tag" title={domains.join(', ')}>
                      {t.routes.app(name)}
                    </span>{/each}
                  {#if wrong}<span class="warn"><State kind="warn" text={wrong} /></span>{/if}
                </header>
                <ul>
                  {#each route.nodes as node (node.id)}
                    {@const state = stateOf(route, node)}
                    <li>
                      <a href={hashOf('machines', node.id)}><bdi>{node.name}</bdi></a>
                      <State kind={state.kind} text={state.text} />
                      {#if session.may.write('devices:routes')}<Deed
                          isSmall
                          kind={node.approved ? '' : 'main'}
                          onclick={() => set(route, node)}
                          label="{node.approved ? t.routes.withdraw : t.routes.approve} {route.prefix} {node.name}"
                        >
                          {node.approved ? t.routes.withdraw : t.routes.approve}
                        </Deed>{/if}
                    </li>
                  {/each}
                </ul>
              </section>
            {/each}
          </div>
        {/snippet}
      </Paged>
    {/snippet}
  </Loading>
</div>

<style>
  ul:empty {
    display: none;
  }

  .routes {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(min(100%, 27rem), 1fr));
    gap: 0.9rem;
    align-items: start;
    overflow-wrap: anywhere;
  }

  ul {
    list-style: none;
    padding: 0.3rem 1rem;
  }

  li {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto auto;
    align-items: center;
    gap: 0.75rem;
    min-height: 36px;
  }

  li a {
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
</style>
