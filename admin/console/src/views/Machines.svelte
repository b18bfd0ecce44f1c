<script lang="ts">
  import { onMount, untrack } from 'svelte';
  import type { NodeCounts, NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Badges from '../parts/Badges.svelte';
  import Empty from '../parts/Empty.svelte';
  import MachineFilters from '../parts/MachineFilters.svelte';
  import Moment from '../parts/Moment.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import State from '../parts/State.svelte';
  import { changes } from '../state/changes.svelte';
  import { machineList as list } from '../state/machines.svelte';
  import { hashOf, router } from '../state/router.svelte';
  import { session } from '../state/session.svelte';
  import { problemBadge, routeBadges } from '../text/badges';
  import { saveMachines } from '../text/machinesCsv';

  const t = $derived(lang.t);
  const filter = $derived(list.filter);
  const may = $derived(session.may);

  const narrow = window.matchMedia('(max-width: 700px)');
  let isNarrow = $state(narrow.matches);
  const rowHeight = $derived(isNarrow ? 62 : 36);
  const BEYOND = 12;

  let scroller = $state<HTMLElement>();
  let top = $state(list.scrollTop);
  let height = $state(600);
  const total = $derived(list.rows.total);
  const from = $derived(Math.max(0, Math.floor(top / rowHeight) - BEYOND));
  const to = $derived(Math.min(total, Math.ceil((top + height) / rowHeight) + BEYOND));
  const shown = $derived(Array.from({ length: Math.max(0, to - from) }, (_, index) => from + index));

  const states: (keyof NodeCounts)[] = [
    'all',
    'online',
    'offline',
    'unapproved',
    'unsigned',
    'routes',
    'expiring',
    'expired',
    'warnings',
  ];
  const ALWAYS = new Set(['all', 'online', 'offline']);
  const columns = [
    { name: 'name', label: () => t.common.name },
    { name: 'owner', label: () => t.machines.owner },
    { name: 'address', label: () => t.machines.address },
    { name: 'system', label: () => t.machines.system },
    { name: 'expires', label: () => t.machines.keyEnds },
    { name: 'seen', label: () => t.machines.lastSeen },
  ];

  onMount(() => {
    const onchange = () => (isNarrow = narrow.matches);
    narrow.addEventListener('change', onchange);
    scroller?.scrollTo({ top: list.scrollTop });
    const end = list.follow();
    return () => {
      end();
      narrow.removeEventListener('change', onchange);
    };
  });

  const { section, id } = router.route;
  // Before drawing, so that the server works meanwhile.
  $effect.pre(() => {
    // The address is the next page's already; the list stays as it was left.
    if (router.route.section !== section || router.route.id !== id) return;
    untrack(() => {
      void list.look();
      if (list.scrollTop > 0 || top === 0) return;
      top = 0;
      scroller?.scrollTo({ top });
    });
  });

  $effect(() => {
    const view = [from, to] as const;
    untrack(() => list.rows.show(...view));
  });

  function open(node: NodeRow) {
    list.scrollTop = top;
    router.go('machines', node.id);
  }

  function onclick(event: MouseEvent, index: number, node: NodeRow) {
    const target = event.target as HTMLElement;
    if (target.closest('a, button, input, label')) return;
    if (getSelection()?.toString()) return;
    list.active = index;
    open(node);
  }

  let grid = $state<HTMLElement>();
  let menu = $state.raw<{ node: NodeRow; anchor: HTMLElement } | null>(null);
  let isMenuOpen = $state(false);
  let showsDeleted = $state(false);

  function toggleMenu(index: number, node: NodeRow) {
    const anchor = document.querySelector<HTMLElement>(`#machine-${index} .menu button`);
    if (!anchor || (isMenuOpen && menu?.anchor === anchor)) return closeMenu();
    list.active = index;
    menu = { node, anchor };
    isMenuOpen = true;
  }

  function closeMenu() {
    isMenuOpen = false;
    grid?.focus({ preventScroll: true });
  }

  function select(index: number, node: NodeRow, isRange: boolean) {
    if (isRange && list.active >= 0) {
      const [first, last] = [Math.min(index, list.active), Math.max(index, list.active)];
      for (let one = first; one <= last; one++) {
        const row = list.rows.at(one);
        if (row) list.selected.set(row.id, row);
      }
    } else {
      list.toggle(node);
    }
    list.active = index;
  }

  function onkeydown(event: KeyboardEvent) {
    const page = Math.max(1, Math.floor(height / rowHeight) - 1);
    const steps: Record<string, number> = {
      ArrowDown: 1,
      ArrowUp: -1,
      j: 1,
      k: -1,
      PageDown: page,
      PageUp: -page,
      Home: -total,
      End: total,
    };
    const step = steps[event.key];
    const node = list.rows.at(list.active);
    if (step !== undefined && !event.ctrlKey && !event.metaKey) {
      event.preventDefault();
      // From a row's menu button, which would stay behind.
      grid?.focus({ preventScroll: true });
      list.active = Math.max(0, Math.min(total - 1, list.active + step));
      const [above, below] = [list.active * rowHeight, (list.active + 1) * rowHeight];
      if (above < top) scroller?.scrollTo({ top: above });
      else if (below > top + height - rowHeight) scroller?.scrollTo({ top: below - height + 2 * rowHeight });
    } else if (node && (event.key === '.' || event.key === 'ContextMenu' || (event.key === 'F10' && event.shiftKey))) {
      event.preventDefault();
      toggleMenu(list.active, node);
    } else if (event.target instanceof HTMLButtonElement && event.key !== 'Escape') {
      // Space and Enter press the button.
    } else if (event.key === ' ' && node && may.changeSomeNodes) {
      event.preventDefault();
      if (event.shiftKey) list.selected.set(node.id, node);
      else list.toggle(node);
    } else if (event.key === 'Enter' && node) {
      open(node);
    } else if (event.key === 'Escape') {
      list.selected.clear();
    }
  }
</script>

<section class="machines">
  <header>
    <h1 class="hidden">{t.machines.title}</h1>
    <input
      type="search"
      data-search
      value={filter.search}
      placeholder={t.machines.searchHint}
      aria-label={t.machines.searchLabel}
      autocapitalize="off"
      autocomplete="off"
      spellcheck="false"
      oninput={(event) => list.refine({ search: event.currentTarget.value })}
      onkeydown={(event) => {
        if (event.key === 'ArrowDown') grid?.focus();
        if (event.key === 'Escape') list.refine({ search: '' });
      }}
    />
    {#if may.seeOthers}<MachineFilters />{/if}
    <button
      type="button"
      class="export"
      onclick={() =>
        list
          .all()
          .then(saveMachines)
          .catch((error) => changes.fail(error))}
    >
      {t.machines.export}
    </button>
    {#if may.addMachines}<a class="button main" href="#/add">{t.machines.add}</a>{/if}
  </header>

  <div class="under">
    {#if list.selected.size > 0}
      <strong class="number">{t.machines.selected(list.selected.size)}</strong>
      <!-- With its forms it is too large for the first view; the frame fetches it right afterwards. -->
      {#await import('../actions/NodeActions.svelte') then { default: NodeActions }}
        <NodeActions nodes={[...list.selected.values()]} ondone={() => list.selected.clear()} />
      {:catch}<span class="bad">{t.problem.part}</span>{/await}
      {#if list.selected.size < total}
        <button type="button" class="quiet" onclick={() => list.selectAll().catch((error) => changes.fail(error))}>
          {t.machines.selectAll(total)}
        </button>
      {/if}
      <button type="button" class="quiet" onclick={() => list.selected.clear()}>{t.machines.selectNone}</button>
    {:else}
      <div class="states" role="group" aria-label={t.common.details}>
        {#each states as state (state)}
          {@const count = list.counts[state] ?? 0}
          {@const value = state === 'all' ? '' : state}
          {#if count > 0 || ALWAYS.has(state) || filter.state === value}
            <button
              type="button"
              class="small"
              aria-pressed={filter.state === value}
              onclick={() => list.refine({ state: value })}
            >
              {t.machines[state]} <span class="soft number">{count.toLocaleString(t.code)}</span>
            </button>
          {/if}
        {/each}
      </div>
      {#if list.isFiltered}
        <button
          type="button"
          class="quiet small"
          onclick={() => list.refine({ search: '', state: '', user: '', tag: '', os: '', version: '', offlineFor: '' })}
        >
          {t.machines.clear}
        </button>
      {/if}
      {#if may.seeOthers}
        <button type="button" class="quiet small deleted" onclick={() => (showsDeleted = true)}>
          {t.machines.deleted}
        </button>
      {/if}
    {/if}
  </div>

  {#if list.rows.problem}
    <div class="trouble"><ProblemText problem={list.rows.problem} again={() => list.rows.reload()} /></div>
  {/if}

  <div
    class="scroller"
    class:waits={list.rows.isLoading && list.rows.version === 0}
    bind:this={scroller}
    bind:clientHeight={height}
    onscroll={(event) => {
      top = event.currentTarget.scrollTop;
      list.scrollTop = top;
    }}
  >
    {#if total > 0}
      <table
        bind:this={grid}
        id="machines-grid"
        role="grid"
        tabindex="0"
        aria-label={t.machines.title}
        aria-rowcount={total + 1}
        aria-multiselectable="true"
        aria-activedescendant={list.active >= from && list.active < to ? `machine-${list.active}` : undefined}
        title={t.machines.keys}
        {onkeydown}
      >
        <thead>
          <tr aria-rowindex="1">
            <th class="pick"><span class="hidden">{t.keyboard.select}</span></th>
            {#each columns as { name, label } (name)}
              {@const isSorted = (filter.sort || 'name') === name}
              <th
                class={name}
                aria-sort={isSorted ? (filter.order === 'desc' ? 'descending' : 'ascending') : undefined}
              >
                <button type="button" class="quiet" onclick={() => list.sortBy(name)}>
                  {label()}{#if isSorted}<span aria-hidden="true">{filter.order === 'desc' ? '↓' : '↑'}</span>{/if}
                </button>
              </th>
            {/each}
            <th class="menu"><span class="hidden">{t.common.actions}</span></th>
          </tr>
        </thead>
        <tbody>
          {#if from > 0}<tr class="space" aria-hidden="true">
              <td colspan="8" style:height="{from * rowHeight}px"></td>
            </tr>{/if}
          {#each shown as index (index)}
            {@const node = list.rows.at(index)}
            {#if node}
              <tr
                id="machine-{index}"
                aria-rowindex={index + 2}
                aria-selected={list.selected.has(node.id)}
                class:active={index === list.active}
                onclick={(event) => onclick(event, index, node)}
              >
                <td class="pick">
                  {#if may.changeSomeNodes}<label>
                      <input
                        type="checkbox"
                        tabindex="-1"
                        checked={list.selected.has(node.id)}
                        aria-label={t.machines.selectRow(node.name)}
                        onclick={(event) => select(index, node, event.shiftKey)}
                      />
                    </label>{/if}
                </td>
                <td class="name">
                  <div>
                    <State kind={node.online ? 'good' : 'off'} />
                    <span class="hidden">{node.online ? t.machines.online : t.machines.offline}</span>
                    <a href={hashOf('machines', node.id)} tabindex="-1" title={node.name}><bdi>{node.name}</bdi></a>
                    <span class="badges"><Badges of={[...problemBadge(t, node), ...routeBadges(t, node)]} /></span>
                  </div>
                </td>
                <td class="owner">
                  {#if node.tags.length > 0}
                    {#each node.tags.slice(0, 2) as tag (tag)}<span class="tag">
                        <bdi>{tag}</bdi>
                      </span>{' '}{/each}{#if node.tags.length > 2}<span class="soft">
                        +{node.tags.length - 2}
                      </span>{/if}
                  {:else}<bdi>{node.user?.name ?? ''}</bdi>{/if}
                </td>
                <td class="address number">{node.addresses[0] ?? ''}</td>
                <td class="system">{node.os} <span class="soft">{node.clientVersion.split('-')[0]}</span></td>
                <td class="expires soft"><Moment at={node.expiry} otherwise={t.common.never} /></td>
                <td class="seen">
                  {#if node.online}{t.machines.now}{:else}<span class="soft">
                      <Moment at={node.lastSeen} otherwise={t.machines.neverSeen} />
                    </span>{/if}
                </td>
                <td class="menu">
                  <button
                    type="button"
                    class="quiet"
                    tabindex={index === Math.max(0, list.active) ? 0 : -1}
                    aria-label={t.machines.menu(node.name)}
                    aria-haspopup="menu"
                    aria-expanded={isMenuOpen && menu?.node.id === node.id}
                    onclick={() => toggleMenu(index, node)}
                  >
                    <span aria-hidden="true">•••</span>
                  </button>
                </td>
              </tr>
            {:else}
              <tr class="coming" aria-hidden="true"><td colspan="8"></td></tr>
            {/if}
          {/each}
          {#if to < total}<tr class="space" aria-hidden="true">
              <td colspan="8" style:height="{(total - to) * rowHeight}px"></td>
            </tr>{/if}
        </tbody>
      </table>
    {:else if list.rows.version > 0}
      {#if list.isFiltered}
        <Empty title={t.machines.nothing} text={t.machines.nothingNext} />
      {:else if !may.addMachines}
        <Empty title={t.machines.empty} />
      {:else}
        <Empty title={t.machines.empty} text={t.machines.emptyNext}>
          <a class="button main" href="#/add">{t.machines.add}</a>
        </Empty>
      {/if}
    {:else if !list.rows.problem}
      <p class="soft first">{t.common.loading}</p>
    {/if}
  </div>
</section>

{#if showsDeleted}
  {#await import('../actions/DeletedNodes.svelte') then { default: DeletedNodes }}
    <DeletedNodes onclose={() => (showsDeleted = false)} />
  {:catch}<p class="bad" role="alert">{t.problem.part}</p>{/await}
{/if}

{#if menu}
  {@const { node, anchor } = menu}
  {#await import('../actions/NodeMenu.svelte') then { default: NodeMenu }}
    {#key menu}
      <NodeMenu
        {node}
        {anchor}
        isOpen={isMenuOpen}
        onclose={closeMenu}
        onshow={() => open(node)}
        ondelete={() => list.selected.delete(node.id)}
      />
    {/key}
  {:catch}<p class="bad" role="alert">{t.problem.part}</p>{/await}
{/if}

<style>
  .machines {
    height: 100%;
    display: grid;
    grid-template-rows: auto auto auto minmax(0, 1fr);
    grid-template-columns: minmax(0, 1fr);
  }

  header {
    display: flex;
    flex-wrap: wrap;
    gap: 0.5rem;
    padding: 0.7rem 1.25rem 0.4rem;
  }

  input[type='search'] {
    flex: 1 1 15rem;
  }

  .under {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0.4rem 0.6rem;
    min-height: 44px;
    padding: 0 1.25rem 0.4rem;
  }

  .states {
    display: flex;
    gap: 0.3rem;
    overflow-x: auto;
    scrollbar-width: none;
    padding: 2px;
  }

  .states button {
    border-color: transparent;
    background: none;
  }

  .states [aria-pressed='true'] {
    background: var(--chosen);
    font-weight: 600;
  }

  .deleted {
    margin-inline-start: auto;
  }

  .trouble {
    grid-row: 3;
    padding: 0 1.25rem 0.5rem;
  }

  .scroller {
    grid-row: 4;
    overflow: auto;
    border-top: 1px solid var(--line);
    background: var(--sheet);
    overflow-anchor: none;
  }

  .first {
    padding: 1.5rem;
  }

  table {
    width: 100%;
    table-layout: fixed;
    border-collapse: separate;
    border-spacing: 0;
    outline-offset: -2px;
  }

  thead th {
    position: sticky;
    z-index: 1;
    inset-block-start: 0;
    height: 32px;
    padding: 0 0.5rem;
    border-bottom: 1px solid var(--line);
    background: var(--sheet);
    text-align: start;
  }

  thead button {
    min-height: 30px;
    padding: 0;
    color: var(--soft);
    font-weight: 500;
  }

  [aria-sort] button {
    color: var(--ink);
  }

  tbody td {
    height: 36px;
    padding: 0 0.5rem;
    border-bottom: 1px solid var(--line);
    white-space: nowrap;
    overflow: hidden;
    text-overflow: ellipsis;
  }

  .space td {
    border: 0;
    padding: 0;
  }

  tbody tr[id] {
    cursor: pointer;
  }

  tbody tr[id]:hover {
    background: var(--raised);
  }

  tbody tr[aria-selected='true'] {
    background: var(--chosen);
  }

  table:focus-visible tr.active td {
    box-shadow:
      inset 0 2px var(--deed),
      inset 0 -2px var(--deed);
  }

  .pick {
    width: 44px;
  }

  td.pick {
    padding: 0;
  }

  .pick label {
    display: grid;
    place-items: center;
    height: 100%;
    padding-inline-start: 0.6rem;
  }

  th.name {
    width: 38%;
  }

  .name div {
    display: flex;
    align-items: baseline;
    gap: 0.3rem;
  }

  /* A long name gives way to the badges, but never disappears. */
  .name a {
    flex: 1 1 4.5rem;
    max-width: max-content;
    flex-shrink: 0;
    overflow: hidden;
    text-overflow: ellipsis;
    text-decoration: none;
    color: var(--ink);
    font-weight: 600;
  }

  .badges {
    margin-inline-start: 0.2rem;
    overflow: hidden;
    text-overflow: ellipsis;
  }

  .menu {
    width: 52px;
  }

  .menu button {
    width: 36px;
    color: var(--soft);
    outline-offset: -2px;
  }

  .address {
    width: 8.5rem;
  }

  .expires,
  .seen {
    width: 8rem;
  }

  @media (max-width: 1000px) {
    .system,
    .expires {
      display: none;
    }
  }

  @media (max-width: 700px) {
    header,
    .under {
      padding-inline: 0.75rem;
    }

    .export {
      display: none;
    }

    input[type='search'] {
      flex-basis: 9rem;
    }

    thead {
      display: block;
      position: absolute;
      width: 1px;
      height: 1px;
      overflow: hidden;
      clip-path: inset(50%);
    }

    .tag {
      line-height: 1.35;
      vertical-align: middle;
    }

    table,
    tbody {
      display: block;
    }

    .space,
    .space td {
      display: block;
    }

    tbody tr[id],
    .coming {
      display: grid;
      grid-template-columns: 40px minmax(0, 1fr) auto 44px;
      grid-template-rows: 31px 31px;
      height: 62px;
      border-bottom: 1px solid var(--line);
    }

    tbody tr[id] td {
      display: block;
      height: auto;
      border: 0;
      padding: 0 0.75rem 0 0;
      line-height: 31px;
    }

    td.pick {
      grid-row: 1 / 3;
    }

    td.name {
      grid-column: 2 / 4;
      padding-top: 3px;
    }

    td.owner {
      grid-area: 2 / 2;
      color: var(--soft);
      margin-top: -5px;
    }

    td.address {
      grid-area: 2 / 3;
      width: auto;
      color: var(--soft);
      margin-top: -5px;
    }

    tbody tr[id] td.menu {
      grid-area: 1 / 4 / 3;
      width: auto;
      padding: 0;
    }

    .menu button {
      width: 100%;
      height: 100%;
    }

    tbody tr[id] td.name {
      padding-inline-end: 0;
    }

    td.system,
    td.expires,
    td.seen {
      display: none !important;
    }
  }
</style>
