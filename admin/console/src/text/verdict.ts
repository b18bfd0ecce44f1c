import type { Messages } from '../i18n/en';
import type { Cause, Finding, MemberInfo, TimedStatus } from '../api/types';
import { command } from './commands';
import { bytes, span } from './format';

export interface Reason {
  text: string;
  /** The server's description, in English. */
  detail?: string;
  /** What to run about it. */
  command?: string;
  /** When to run it. */
  hint?: string;
}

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

/** The server's findings in the language of the page. Only the server decides what the cause is. */
export function reasons(t: Messages, status: TimedStatus): Reason[] {
  if (status.verdict === 'no_quorum') {
    const missing = status.members.filter(
      (member) => !member.me && member.state !== 'leader' && member.state !== 'follower',
    );
    const names = (missing.length ? missing : status.members.filter((member) => !member.me)).map(({ name }) => name);
    return [{ text: t.verdict.startMissing(names.join(', ')), detail: status.reasons.slice(1).join('; ') }];
  }
  // Older members send no findings.
  return status.findings?.map((finding) => reason(t, finding, status)) ?? status.reasons.map((text) => ({ text }));
}

function reason(t: Messages, { cause, member: name, text }: Finding, status: TimedStatus): Reason {
  if (cause in t.verdict.causes)
    return { text: t.verdict.causes[cause as keyof typeof t.verdict.causes](name ?? ''), detail: text };
  const member = status.members.find((one) => one.name === name);
  return (member && fromFigures(t, cause, member, text)) ?? { text };
}

/** Only the server's `detail` has the last error of a connection. */
function fromFigures(t: Messages, cause: Cause, member: MemberInfo, detail: string): Reason | null {
  const { name, lastContactMs: silence } = member;
  switch (cause) {
    case 'unreachable':
      return {
        text: silence === null ? t.verdict.neverHeard(name) : t.verdict.silent(name, span(t, silence)),
        detail,
        hint: t.verdict.replace,
        command: command('token', 'create', '--name', name),
      };
    case 'cut_off_from_leader':
      return { text: t.verdict.cutOffFromLeader(name, member.reachedBy.join(', ')), detail };
    case 'disk_full':
      return { text: t.verdict.diskFull(name, bytes(member.diskFreeBytes ?? 0)) };
    case 'different_state':
      return { text: t.verdict.otherState(name), command: command('token', 'create', '--name', name) };
    case 'broken_link':
      return {
        text: (member.role === 'learner' ? t.verdict.cutOff : t.verdict.doesNotReach)(
          name,
          member.cutOffFrom.join(', '),
        ),
      };
    case 'stalled':
      return { text: t.verdict.stalled(name) };
    case 'drained':
      return { text: t.verdict.draining(name), command: command('undrain', name) };
    case 'client_port_closed':
      return { text: t.verdict.portClosed(name, member.clientPortClosed ?? '') };
    case 'not_connected':
      return { text: t.verdict.notYet(name) };
    case 'lagging':
      return { text: t.verdict.catchingUp(name, member.lag ?? 0) };
    default:
      return null;
  }
}
