import { SvelteMap } from 'svelte/reactivity';
import type { NodeCounts, NodePage, NodeRow } from '../api/types';
import { cluster, type News } from './cluster.svelte';
import { NODES, allNodes } from './nodes';
import { router } from './router.svelte';
import { WindowedRows } from './rows.svelte';
import { client } from './session.svelte';

const FILTERS = ['search', 'state', 'user', 'tag', 'os', 'version', 'offlineFor', 'sort', 'order'] as const;
export type Filter = (typeof FILTERS)[number];

const GATHER = 150;
/** While machines come and go all the time, counts are brought up to date so often. */
const COUNT_EVERY = 5_000;

/** The list of machines. It outlives its page: whoever comes back finds it as it was. */
class MachineList {
  counts = $state.raw<Partial<Record<keyof NodeCounts, number>>>({});
  readonly selected = new SvelteMap<string, NodeRow>();
  /** The row the keyboard is at. */
  active = $state(-1);
  scrollTop = 0;

  readonly rows = new WindowedRows<NodeRow>(async (offset, limit, signal) => {
    const query = this.#query;
    query.set('offset', String(offset));
    query.set('limit', String(limit));
    const page = await client.get<NodePage>(`${NODES}?${query}`, { signal });
    this.counts = page.counts;
    for (const node of page.nodes) if (this.selected.has(node.id)) this.selected.set(node.id, node);
    return { total: page.total, rows: page.nodes };
  });

  #shown = '';
  #timer: ReturnType<typeof setTimeout> | undefined;
  #due = 0;

  get filter(): Record<Filter, string> {
    const { query } = router.route;
    return Object.fromEntries(FILTERS.map((name) => [name, query.get(name) ?? ''])) as Record<Filter, string>;
  }

  /** Of the list as it was left. */
  get lastFilter(): Record<string, string> {
    return Object.fromEntries(new URLSearchParams(this.#shown));
  }

  get isFiltered(): boolean {
    const { sort, order, ...filters } = this.filter;
    return Object.values(filters).some((value) => value !== '');
  }

  get #query(): URLSearchParams {
    return new URLSearchParams(Object.entries(this.filter).filter(([, value]) => value !== ''));
  }

  refine(change: Partial<Record<Filter, string>>): void {
    router.refine({ ...this.filter, ...change });
  }

  /** The address asks for a list; the same one is only brought up to date. */
  async look(): Promise<void> {
    const wanted = this.#query.toString();
    const isOther = wanted !== this.#shown;
    this.#shown = wanted;
    if (isOther) {
      this.active = -1;
      this.scrollTop = 0;
    }
    await this.rows.reload(isOther);
  }

  follow(): () => void {
    const end = cluster.listen(['node', 'presence', 'user'], (news) => this.#hear(news));
    return () => {
      end();
      clearTimeout(this.#timer);
      this.#due = 0;
    };
  }

  #hear({ presence }: News): void {
    if (!presence) return this.#reloadIn(GATHER);
    const { id, online, lastSeen } = presence;
    this.rows.patch(id, { online, lastSeen });
    this.#reloadIn(COUNT_EVERY);
  }

  #reloadIn(milliseconds: number): void {
    const due = performance.now() + milliseconds;
    if (this.#due > 0 && this.#due <= due) return;
    clearTimeout(this.#timer);
    this.#due = due;
    this.#timer = setTimeout(() => {
      this.#due = 0;
      // Reloading cancels the request under way; at a slow member none would ever finish.
      if (this.rows.isLoading) this.#reloadIn(GATHER);
      else void this.rows.reload();
    }, milliseconds);
  }

  sortBy(column: string): void {
    const { sort, order } = this.filter;
    const isSame = (sort || 'name') === column;
    this.refine({ sort: column === 'name' ? '' : column, order: isSame && order !== 'desc' ? 'desc' : '' });
  }

  toggle(node: NodeRow): void {
    if (!this.selected.delete(node.id)) this.selected.set(node.id, node);
  }

  /** Everything that fits, also what was never scrolled to. */
  async selectAll(): Promise<void> {
    for (const node of await this.all()) this.selected.set(node.id, node);
  }

  all(): Promise<NodeRow[]> {
    return allNodes(this.#query);
  }
}

export const machineList = new MachineList();
