/** The picture of the cluster: what may be claimed about members and links, and where they are drawn. */
import type { MemberInfo, MemberLink, TimedStatus } from '../api/types';
import type { Messages } from '../i18n/en';
import { milliseconds } from './format';

export interface Shown {
  kind: 'good' | 'off' | 'warn' | 'bad';
  text: string;
}

/** In percent of the picture. */
export interface Point {
  x: number;
  y: number;
}

/** Without `isLive` the status is old, and says nothing about now. */
export function memberState(t: Messages, status: TimedStatus, member: MemberInfo, isLive: boolean): Shown {
  if (!isLive || member.state === 'unknown') return { kind: 'off', text: t.cluster.unknown };
  if (member.state === 'unreachable') return { kind: 'bad', text: t.cluster.unreachable };
  if (status.verdict === 'no_quorum') return { kind: 'warn', text: t.cluster.noQuorum };
  if (member.draining) return { kind: 'warn', text: t.cluster.draining };
  if (member.state === 'leader') return { kind: 'good', text: t.cluster.leader };
  if (member.role === 'learner') return { kind: 'good', text: t.cluster.learner };
  if (member.role === 'none') return { kind: 'warn', text: t.cluster.notVoting };
  return { kind: 'good', text: t.cluster.follower };
}

export function linkState(t: Messages, links: MemberLink[], ends: string[], isLive: boolean): Shown {
  const link = links.find(({ members }) => ends.every((name) => members.includes(name)));
  if (isLive && link?.state === 'broken') return { kind: 'bad', text: t.cluster.broken };
  if (isLive && link?.state === 'up' && link.roundTripUs !== null) {
    return { kind: 'good', text: milliseconds(link.roundTripUs) };
  }
  return { kind: 'off', text: t.cluster.unknown };
}

/** Members around an ellipse, stretched so that they fill the picture. */
export function places(count: number): Point[] {
  // An odd number has one at the top; an even number is turned so that none is alone at the left or right.
  const turn = count % 2 === 0 ? -0.5 : 0;
  const angles = Array.from({ length: count }, (_, index) => (2 * Math.PI * (index + turn)) / count);
  const stretch = (values: number[]) => {
    const [least, most] = [Math.min(...values), Math.max(...values)];
    return values.map((value) => (most - least < 1e-6 ? 50 : (100 * (value - least)) / (most - least)));
  };
  const ys = stretch(angles.map((angle) => -Math.cos(angle)));
  return stretch(angles.map(Math.sin)).map((x, index) => ({ x, y: ys[index]! }));
}

/** The middle of a line. Lines between opposite members cross there, so their labels lie nearer to one end. */
export function labelPlace(from: Point, to: Point, isThroughCentre: boolean): Point {
  const share = isThroughCentre ? 0.3 : 0.5;
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}
