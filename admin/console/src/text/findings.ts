import type { Finding, FindingText } from '../api/types';
import type { Messages } from '../i18n/en';
import { command } from './commands';

/** The server's texts in the language of the page. */
export function textOf(t: Messages, finding: Finding): FindingText {
  return finding.translations[t.code.split('-')[0]!] ?? finding;
}

/** The command of the recommended action, where there is exactly one. */
export function commandOf({ code, subject }: Finding): string | undefined {
  if (code === 'member_drained') return command('member', 'undrain', subject);
  if (code === 'different_state' || code === 'old_copy') return command('member', 'token', 'create', '--name', subject);
}

export const affectsVerdict = ({ severity }: Finding): boolean => severity === 'degraded' || severity === 'critical';

export const isOutage = ({ severity }: Finding): boolean => severity === 'outage';
