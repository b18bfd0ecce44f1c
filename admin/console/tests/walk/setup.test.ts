/** The first ten minutes: the checklist, and the settings that the cluster stores. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import type { SettingList } from '../../src/api/types';
import { en as g } from '../../src/i18n/guide';
import { go, signIn } from './browser';
import { eventually } from './cluster';
import {
  choose,
  DIALOG,
  inspectAll,
  lab,
  open,
  policyInForce,
  press,
  see,
  setPolicy,
  SUBMIT,
  submit,
  visit,
} from './steps';

const SETTINGS = '/api/v1/cluster/settings?consistency=linearizable';
const setting = async (name: string) =>
  (await lab.api<SettingList>(SETTINGS)).settings.find(({ key }) => key === name)!.value;
const isDone = (page: Page, step: string) => see(page, `.checklist li:has-text("${step}") > .good`, g.checklist.done);

async function fill(page: Page, values: Record<string, string>): Promise<void> {
  for (const [key, value] of Object.entries(values)) await page.fill(`${DIALOG} [name="${key}"]`, value);
}

async function testSignIn(page: Page, result: string): Promise<void> {
  const [popup] = await Promise.all([page.context().waitForEvent('page'), press(page, g.provider.test)]);
  await see(page, DIALOG, result);
  await popup.close();
}

test('a new cluster opens with the checklist, and its recovery key is confirmed there', async () => {
  const page = await open('');
  await signIn(page, lab.key);
  await isDone(page, g.checklist.members);
  await inspectAll(page, 'checklist');
  await press(page, g.checklist.recovery);
  await press(page, g.recovery.create);
  const key = await page.innerText(`${DIALOG} pre`);
  await page.fill(`${DIALOG} input`, key.slice(0, -2));
  await page.click(SUBMIT);
  await see(page, `${DIALOG} [role=alert]`);
  await page.fill(`${DIALOG} input`, key);
  await submit(page);
  await isDone(page, g.checklist.recovery);
});

test('a screen and a finding link to their pages of the manual', async () => {
  const page = await visit('cluster');
  const follow = async (link: string): Promise<Page> => {
    const [manual] = await Promise.all([page.context().waitForEvent('page'), page.click(link)]);
    await manual.waitForLoadState();
    return manual;
  };
  const ofScreen = await follow('header a.manual');
  expect(await ofScreen.innerText('h1')).toBe('Manage members');
  await ofScreen.close();
  await page.click('header .health > button');
  const ofFinding = await follow('header [data-code=no_backups] a.manual');
  expect(await ofFinding.innerText(':target')).toBe('Configure backups');
  await ofFinding.close();
});

test('a bucket that the members cannot write to is not stored', async () => {
  const page = await visit('overview');
  await press(page, g.checklist.backup);
  await fill(page, {
    'cluster.backup_url': 's3://backups/hsraft',
    // A member is no S3 server.
    'cluster.backup_s3.endpoint': lab.url(),
    'cluster.backup_s3.region': 'eu-central-1',
    'cluster.backup_s3.access_key_id': 'id',
    'cluster.backup_s3.secret_access_key': 'bucket-secret',
  });
  await page.check(`${DIALOG} [type=checkbox]`);
  await press(page, g.stored.test);
  for (const member of lab.names) await see(page, `${DIALOG} .trials p:has(.bad)`, member);
  expect(await page.innerText(`${DIALOG} pre`)).not.toContain('bucket-secret');
  await inspectAll(page, 'bucket');
  await page.click(SUBMIT);
  await see(page, `${DIALOG} [role=alert]`, 'Nothing was changed');
  expect(await setting('cluster.backup_url')).toBeFalsy();
});

test('a provider is tested and stored without a restart, and cannot lock its administrator out', async () => {
  const olga = {
    Subject: 'olga',
    PreferredUsername: 'olga',
    Email: 'olga@example.com',
    EmailVerified: true,
    Groups: ['ops'],
  };
  const issuer = await lab.startProvider([olga, olga, olga]);
  const page = await visit('overview');
  await press(page, g.checklist.signIn);
  await fill(page, {
    'oidc.issuer': issuer,
    'oidc.client_id': 'hsraft',
    'oidc.client_secret': 'secret',
    'oidc.console.admin': olga.Email,
  });
  expect(await page.isEnabled(SUBMIT)).toBe(false);
  await testSignIn(page, g.provider.signedIn(olga.Email));
  await inspectAll(page, 'provider', 1800);
  await submit(page);
  await isDone(page, g.checklist.signIn);
  expect(await setting('oidc.client_secret')).not.toBe('secret');
  for (const member of lab.names) {
    const begin = () => fetch(`${lab.url(member)}/oidc/console`, { redirect: 'manual' });
    await eventually(async () => expect((await begin()).headers.get('location')).toContain(issuer));
  }

  const own = await open('settings');
  await own.click('text=Sign in with your organization');
  await press(own, `${g.provider.title}…`);
  await fill(own, { 'oidc.allowed_groups': 'finance' });
  await testSignIn(own, g.provider.refused(olga.Email));
  await own.click(SUBMIT);
  await see(own, `${DIALOG} [role=alert]`, 'could lock you out');
  expect(await setting('oidc.allowed_groups')).toEqual([]);
});

test('any stored setting is found and changed', async () => {
  const page = await visit('settings');
  await page.getByLabel(g.stored.search).fill('cors');
  await choose(page, 'http.cors.allowed_origins', 'Edit…');
  const origin = 'https://tools.example.com';
  await fill(page, { 'http.cors.allowed_origins': origin });
  await submit(page);
  await see(page, 'tr', origin);
  await eventually(async () => {
    const { headers } = await fetch(`${lab.url('hs3')}/api/v1/user`, { headers: { origin } });
    expect(headers.get('access-control-allow-origin')).toBe(origin);
  });
});

test('a person is put into a group after a preview, and the overview lists what waits', async () => {
  for (const name of ['ann', 'bob']) {
    await lab.api('/api/v1/user', { name });
    await lab.addMachine(name, `${name}s`, name === 'ann' ? ['10.0.0.0/24'] : []);
  }
  await setPolicy(
    '{"groups": {"group:dev": ["ann@"]}, "grants": [{"src": ["group:dev"], "dst": ["ann@"], "ip": ["22"]}]}',
  );
  const page = await visit('groups');
  await choose(page, 'group:dev', 'Edit…');
  await page.fill(`${DIALOG} input[list]`, 'bob@');
  await page.click(SUBMIT);
  await see(page, `${DIALOG} .good`, '22');
  expect(await policyInForce()).not.toContain('bob@');
  await submit(page);
  await see(page, 'td', 'bob@');
  await inspectAll(page, 'groups');

  await go(page, 'overview');
  await see(page, '.decisions a', 'Routes to approve 1');
  await inspectAll(page, 'overview');
  await go(page, 'machines?offlineFor=86400');
  await see(page, '.empty');
});

test('the command line finds what the console finds, and changes it after a preview', async () => {
  const page = await visit('machines?search=bob');
  await see(page, '#machine-0', 'bobs');
  const listed = async (filter: string) =>
    (JSON.parse(await lab.shell(`hsraft nodes list ${filter} -o json`)) as { name: string }[]).map(({ name }) => name);
  expect(await listed('--search bob')).toEqual(['bobs']);
  expect(await listed('--state routes')).toEqual(['anns']);
  expect(await lab.shell('hsraft nodes bulk delete --search bob --dry-run')).toContain('bobs');
  expect(await listed('')).toEqual(['anns', 'bobs']);
  await lab.shell('hsraft nodes bulk delete --search bob --force');
  await see(page, '.empty');
  expect(await listed('')).toEqual(['anns']);
});
