import type { NodeRow } from '../api/types';
import type { Messages } from '../i18n/en';

export interface Badge {
  kind: 'role' | 'warn' | 'bad';
  text: string;
  /** What it means, or which routes. */
  title?: string;
}

type Routes = Pick<NodeRow, 'offeredRoutes' | 'approvedRoutes'>;

export const EXIT_ROUTES = ['0.0.0.0/0', '::/0'];

/** The worst thing that is wrong with a machine, if anything. */
export function problemBadge(t: Messages, node: NodeRow): Badge[] {
  if (node.suspended) return [{ kind: 'bad', text: t.machines.suspended }];
  if (node.unapproved) return [{ kind: 'warn', text: t.machines.unapproved }];
  if (node.expired) return [{ kind: 'bad', text: t.machines.expired }];
  if (node.lockedOut) return [{ kind: 'bad', text: t.machines.unsigned, title: t.lock.lockedOut }];
  if (node.duplicated) return [{ kind: 'bad', text: t.machines.duplicated, title: t.machine.duplicated }];
  if (node.unresponsive) return [{ kind: 'bad', text: t.machines.unresponsive, title: t.machine.unresponsive }];
  return node.warnings > 0 ? [{ kind: 'warn', text: t.machines.warnings }] : [];
}

/** What a machine routes for others. An approval of a route that it no longer advertises does nothing. */
export function routeBadges(t: Messages, { offeredRoutes, approvedRoutes }: Routes): Badge[] {
  const isApproved = (route: string) => approvedRoutes.includes(route);
  const subnets = offeredRoutes.filter((route) => !EXIT_ROUTES.includes(route));
  const exits = offeredRoutes.filter((route) => EXIT_ROUTES.includes(route));
  const [approved, waiting] = [subnets.filter(isApproved), subnets.filter((route) => !isApproved(route))];
  const badges: Badge[] = [];
  if (approved.length > 0) badges.push({ kind: 'role', text: t.machines.subnets, title: approved.join(', ') });
  if (waiting.length > 0) {
    const text = approved.length > 0 ? t.machines.moreWaiting(waiting.length) : t.machines.subnetsWaiting;
    badges.push({ kind: 'warn', text, title: `${t.machines.routes}: ${waiting.join(', ')}` });
  }
  if (exits.some(isApproved)) badges.push({ kind: 'role', text: t.machines.exitNode });
  else if (exits.length > 0) badges.push({ kind: 'warn', text: t.machines.exitWaiting, title: t.machines.routes });
  return badges;
}
