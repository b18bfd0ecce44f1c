import type { WaitingLogin, WaitingLogins } from '../api/types';
import { lang } from '../i18n/index.svelte';
import { command } from '../text/commands';
import { changes } from './changes.svelte';
import { client } from './session.svelte';

export async function waitingLogins(): Promise<WaitingLogin[]> {
  return (await client.get<WaitingLogins>('/api/v1/cluster/logins')).logins;
}

export function loginName(login: WaitingLogin): string {
  return login.node?.name ?? (login.hostname || lang.t.add.unknownMachine);
}

export async function rejectLogin(login: WaitingLogin): Promise<void> {
  await changes.send({ path: '/api/v1/auth/reject', method: 'POST', json: { authId: login.id } });
  changes.tell({
    text: lang.t.add.turnedAway(loginName(login)),
    command: command('auth', 'reject', '--auth-id', login.id),
  });
}
