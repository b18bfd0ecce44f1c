/** The pages of the manual, which every member serves. */
import type { Section } from '../sections';

/** The page that belongs to each screen. */
export const SCREENS: Partial<Record<string, string>> & Record<Section, string> = {
  overview: 'tailnet/console.md',
  mine: 'tailnet/clients.md',
  machines: 'tailnet/nodes.md',
  add: 'tailnet/nodes.md#register-a-node',
  login: 'tailnet/nodes.md#register-a-node',
  diagnose: 'tailnet/diagnose.md',
  groups: 'tailnet/policy.md#edit-groups-and-grants',
  users: 'tailnet/users-and-keys.md#users',
  keys: 'tailnet/users-and-keys.md#pre-auth-keys',
  routes: 'tailnet/routes.md',
  services: 'tailnet/services.md',
  policy: 'tailnet/policy.md',
  access: 'tailnet/policy.md#review-access',
  settings: 'cluster/configuration.md',
  cluster: 'cluster/membership.md',
  log: 'cluster/audit-log.md',
};

/** The address of a page, from the console's own. The reference exists only in English. */
export function manualUrl(language: string, page = 'README.md'): string {
  const folder = language.startsWith('zh') && !page.startsWith('reference/') ? 'zh-CN/' : '';
  return `manual/${folder}${page.replace('.md', '.html')}`;
}
