import type { Messages } from '../i18n/en';
import type { MemberInfo, TimedStatus } from '../api/types';
import { command } from './commands';
import { bytes, span } from './format';

export interface Reason {
  text: string;
  /** What to run about it. */
  command?: string;
  /** When to run it. */
  hint?: string;
}

/** More than this is worth a word; the same as the server's. */
const LAG = 1_000;

/** The one sentence in the head of every page. */
export function headline(t: Messages, status: TimedStatus): string {
  if (status.verdict === 'no_quorum') return t.verdict.noQuorum;
  const { canLose, voters } = status.summary;
  if (canLose === null) return t.verdict.starting;
  if (status.verdict === 'healthy') {
    if (voters === 1) return t.verdict.alone;
    return canLose > 0 ? t.verdict.canLose(canLose) : t.verdict.noSpare;
  }
  return canLose > 0 ? t.verdict.degraded(canLose) : t.verdict.noSpare;
}

/** What is wrong with which member, told from its figures, in the language of the page. */
export function reasons(t: Messages, status: TimedStatus): Reason[] {
  if (status.verdict === 'no_quorum') {
    const missing = status.members.filter(
      (member) => !member.me && member.state !== 'leader' && member.state !== 'follower',
    );
    const names = (missing.length ? missing : status.members.filter((member) => !member.me)).map(({ name }) => name);
    return [{ text: t.verdict.startMissing(names.join(', ')) }];
  }
  const found = status.members.map((member) => reason(t, member)).filter((one) => one !== null);
  // A reason that no figure tells, such as members whose states differ.
  if (found.length === 0 && status.verdict === 'degraded') return status.reasons.map((text) => ({ text }));
  return found;
}

function reason(t: Messages, member: MemberInfo): Reason | null {
  const { name } = member;
  if (member.state === 'unreachable') {
    // Older members send no `reachedBy`.
    if (member.reachedBy?.length) return { text: t.verdict.cutOffFromLeader(name, member.reachedBy.join(', ')) };
    const silence = member.lastContactMs;
    const text = silence === null ? t.verdict.neverHeard(name) : t.verdict.silent(name, span(t, silence));
    return { text, hint: t.verdict.replace, command: command('token', 'create', '--name', name) };
  }
  if (member.diskFull) return { text: t.verdict.diskFull(name, bytes(member.diskFreeBytes ?? 0)) };
  if (member.sameState === false) {
    return { text: t.verdict.otherState(name), command: command('token', 'create', '--name', name) };
  }
  if (member.role === 'learner' && member.cutOffFrom.length > 0) {
    return { text: t.verdict.cutOff(name, member.cutOffFrom.join(', ')) };
  }
  if (member.stalled) return { text: t.verdict.stalled(name) };
  if (member.cutOffFrom.length > 0) return { text: t.verdict.doesNotReach(name, member.cutOffFrom.join(', ')) };
  if (member.draining) return { text: t.verdict.draining(name), command: command('undrain', name) };
  if (member.clientPortClosed) return { text: t.verdict.portClosed(name, member.clientPortClosed) };
  if (member.role === 'none') return { text: t.verdict.notYet(name) };
  if (member.lag !== null && member.lag > LAG) return { text: t.verdict.catchingUp(name, member.lag) };
  return null;
}
