import type { Messages } from '../i18n/en';
import type { TimedStatus } from '../api/types';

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
