/** A person joins the tailnet alone, from an invitation. */
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import type { Invitation, Invitations, Session } from '../../src/api/types';
import { en, zh } from '../../src/i18n/guide';
import { go } from '../walk/browser';
import { eventually } from '../walk/cluster';
import {
  choose,
  DIALOG,
  inspect,
  inspectAll,
  lab,
  machines,
  open,
  press,
  see,
  setPolicy,
  SUBMIT,
  visit,
} from '../walk/steps';
import { startClient } from './client';

const INVITATIONS = '/api/v1/cluster/invitations';
const PHONE = { width: 390, height: 1100 };
const sectionOf = (link: string) => link.split('#/')[1]!;

async function invite(user: string, lifeMs = 3_600_000): Promise<Invitation> {
  await lab.api('/api/v1/user', { name: user });
  // On a slow machine, a short life can be over before the request arrives.
  return eventually(() => lab.api<Invitation>(INVITATIONS, { user, expiration: new Date(Date.now() + lifeMs) }));
}

async function accept(link: string): Promise<Page> {
  const page = await open(sectionOf(link));
  await press(page, en.invite.accept);
  return page;
}

beforeAll(async () => {
  await lab.api('/api/v1/user', { name: 'ops' });
  await lab.addMachine('ops', 'payroll');
  const grants = [{ src: ['autogroup:member'], dst: ['tag:wiki'], ip: ['443', 'icmp:*'] }];
  await setPolicy(JSON.stringify({ tagOwners: { 'tag:wiki': ['ops@'] }, grants }));
});

test.each([
  ['en-GB', en, 'lena'],
  ['zh-CN', zh, 'li'],
])('an invitation leads to a device that carries traffic, %s', async (locale, g, name) => {
  const [wiki, laptop] = [startClient(), startClient()];
  const key = (await lab.shell('hsraft preauthkeys create --tags tag:wiki')).trim();
  await eventually(() => wiki('up', `--login-server=${lab.url()}`, `--auth-key=${key}`, `--hostname=wiki-${name}`));

  const users = await visit('users');
  await press(users, en.invite.create);
  await users.fill(`${DIALOG} input >> nth=0`, name);
  await users.click(SUBMIT);
  const link = await users.innerText(`${DIALOG} pre`);
  await inspectAll(users, 'invite');

  const preview = await open(sectionOf(link));
  await see(preview, 'h1', en.invite.welcome);
  const page = await open(sectionOf(link), { locale, viewport: PHONE });
  await see(page, 'h1', g.invite.welcome);
  await inspect(page, `invitation-${locale}`);
  await press(page, g.invite.accept);
  await press(page, g.mine.makeCommand);
  const flags = (await page.innerText('.connect pre')).split(' -- ')[1]!;
  await eventually(() => laptop('up', `--login-server=${lab.url()}`, flags, `--hostname=${name}-laptop`));
  await eventually(async () => laptop('ping', '--icmp', '-c', '1', (await wiki('ip', '-4')).trim()));

  await see(page, '.devices td', `${name}-laptop`);
  await see(page, '.reach tr', new RegExp(`wiki-${name}.*443`, 's'));
  expect(await page.innerText('main')).not.toContain('payroll');
  const { token } = await page.evaluate(async () => (await (await fetch('/api/v1/cluster/session')).json()) as Session);
  const headers = { Authorization: `Bearer ${token}` };
  for (const other of ['payroll', `wiki-${name}`]) {
    const answer = await fetch(`${lab.url()}/api/v1/cluster/policy/destinations?node=${other}`, { headers });
    expect(answer.status, `the destinations of ${other}`).toBe(404);
  }
  await inspect(page, `mine-${locale}`);

  await press(preview, en.invite.accept);
  await see(preview, '[role=alert]', en.invite.over);
});

test('a person confirms the login of their own device, which still needs approval if the tailnet asks for it', async () => {
  await lab.api('/api/v2/tailnet/-/settings', { devicesApprovalOn: true }, 'PATCH');
  const page = await accept((await invite('mia')).url!);
  await see(page, 'h2', en.mine.add);
  const phone = startClient();
  await eventually(() => phone('status', '--json'));
  phone('up', `--login-server=${lab.url()}`, '--hostname=mias-phone').catch(() => undefined);
  const id = await eventually(async () => /hskey-authreq-[\w-]+/.exec(await phone('status', '--json'))![0]);
  await go(page, `login/${id}`);
  await see(page, 'dl', 'mias-phone');
  await inspectAll(page, 'own-login');
  await press(page, en.mine.claim);
  await see(page, '.devices td', 'mias-phone');
  expect(await machines('mias-phone')).toMatchObject([{ user: { name: 'mia' } }]);
  await eventually(async () => expect(await phone('status', '--json')).toContain('NeedsMachineAuth'));
});

test('an expired or revoked link gives nothing, and suspending the person ends the session', async () => {
  const expired = await invite('late', 3_000);
  const revoked = await invite('gone');
  await choose(await visit('users'), 'gone', en.invite.revoke, '.invitations');
  await eventually(async () => {
    const { invitations } = await lab.api<Invitations>(INVITATIONS);
    expect(invitations.filter(({ state }) => state === 'ended').map(({ user }) => user)).toEqual(['late', 'gone']);
  });
  for (const { url } of [expired, revoked]) await see(await accept(url!), '[role=alert]', en.invite.over);

  const page = await accept((await invite('leaver')).url!);
  await see(page, 'h2', en.mine.add);
  await lab.shell('hsraft users suspend --name leaver --force');
  await see(page, 'h1', 'Your session has expired');
});
