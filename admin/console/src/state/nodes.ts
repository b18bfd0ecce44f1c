import { Problem } from '../api/problem';
import type { Named, NodeBefore, NodePage, NodeRow, NodesChange, NodesChanged, User, Users } from '../api/types';
import { lang } from '../i18n/index.svelte';
import { changes, tellProblem } from './changes.svelte';
import { client, session } from './session.svelte';

export const NODES = '/api/v1/cluster/nodes';
const AT_ONCE = 500;
const TOLD_MAX = 8;

/** `laptop`, or `12 machines`. */
export function counted(nodes: Named[]): string {
  return nodes.length === 1 ? nodes[0]!.name : lang.t.common.machines(nodes.length);
}

/** Every machine that fits, however many there are. */
export async function allNodes(query: URLSearchParams): Promise<NodeRow[]> {
  const nodes: NodeRow[] = [];
  for (;;) {
    const page = new URLSearchParams(query);
    page.set('offset', String(nodes.length));
    page.set('limit', '1000');
    const { total, nodes: more } = await client.get<NodePage>(`${NODES}?${page}`);
    nodes.push(...more);
    if (more.length === 0 || nodes.length >= total) return nodes;
  }
}

export async function allUsers(): Promise<User[]> {
  return (await client.get<Users>('/api/v1/user')).users;
}

/**
 * Changes machines, one or thousands, and says so with a way back. A single one that is refused is a problem of the form
 * that asked; of many, those that are refused are named.
 */
export async function changeNodes(
  nodes: (Named & Partial<NodeRow>)[],
  change: NodesChange,
  text: (count: string) => string,
  command: string,
): Promise<void> {
  const all: NodesChanged = { changed: 0, refused: [], before: [], warnings: [] };
  for (let from = 0; from < nodes.length; from += AT_ONCE) {
    const ids = nodes.slice(from, from + AT_ONCE).map(({ id }) => id);
    const json = { nodes: ids, change };
    const result = await changes.send<NodesChanged>({ path: `${NODES}/change`, method: 'POST', json });
    all.changed += result.changed;
    all.refused.push(...result.refused);
    all.before.push(...result.before);
    all.warnings.push(...(result.warnings ?? []));
  }
  if (nodes.length === 1 && all.refused.length === 1) throw new Problem('refused', all.refused[0]!, 400);
  const { t } = lang;
  const refused = all.refused.slice(0, TOLD_MAX).map((one) => {
    return `${one.name || one.id}: ${tellProblem(new Problem('refused', one))}`;
  });
  if (all.refused.length > TOLD_MAX) refused.push(t.common.andMore(all.refused.length - TOLD_MAX));
  const hasUndo = all.before.length > 0 && (await mayUndo(nodes, change));
  changes.tell({
    text: refused.length ? t.actions.partly(all.changed, all.refused.length) : text(counted(nodes)),
    details: [...refused, ...new Set(all.warnings)],
    command,
    ...(hasUndo ? { undo: () => restore(all.before) } : {}),
  });
}

async function mayUndo(nodes: Partial<NodeRow>[], change: NodesChange): Promise<boolean> {
  const isAllowed = (users: Map<string | undefined, User>) =>
    nodes.every(({ user = null, tags = [] }) => session.may.undo(change, { user, tags }, users.get(user?.id)));
  if (isAllowed(new Map())) return true;
  if (!('user' in change) && !('tags' in change)) return false;
  // It depends on the roles of the former owners.
  const users = await allUsers().catch(() => []);
  return isAllowed(new Map(users.map((user) => [user.id, user])));
}

async function restore(before: NodeBefore[]): Promise<void> {
  for (let from = 0; from < before.length; from += AT_ONCE) {
    const json = { restore: before.slice(from, from + AT_ONCE) };
    const { refused } = await changes.send<NodesChanged>({ path: `${NODES}/change`, method: 'POST', json });
    if (refused[0]) throw new Problem('refused', refused[0], 400);
  }
}
