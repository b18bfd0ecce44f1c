/** A cluster with routes, backups and partitions: the pages say what is so, and "unknown" where they cannot know. */
import { mkdirSync, readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import { eventually } from './cluster';
import { DIALOG, inspectAll, lab, paste, press, see, setPolicy, visit } from './steps';

const EXIT = ['0.0.0.0/0', '::/0'];
const UP = /\d ms$/;
const policy = (destinations: string[]) =>
  JSON.stringify({ acls: [{ action: 'accept', src: ['*'], dst: destinations }] });

/** Waits until the list beside the picture says this about a link. */
const seeLink = (page: Page, one: string, other: string, text: string | RegExp) =>
  page.locator('.links li', { hasText: one }).filter({ hasText: other }).getByText(text).waitFor();

beforeAll(async () => {
  await lab.api('/api/v1/user', { name: 'ann' });
  await lab.addMachine('ann', 'laptop');
  for (const [name, offered, approved] of [
    ['gateway', ['10.0.0.0/24', ...EXIT], ['10.0.0.0/24', ...EXIT]],
    ['half', ['10.1.0.0/24', '10.2.0.0/24'], ['10.1.0.0/24']],
    ['new-router-with-a-rather-long-name', ['10.3.0.0/24', ...EXIT], []],
  ] as const) {
    const id = await lab.addMachine('ann', name, [...offered]);
    await lab.api(`/api/v1/node/${id}/approve_routes`, { routes: approved });
  }
  await setPolicy(policy(['*:*']));
});

test('the advice for backups fits the packaged service and merges into the configuration', async () => {
  const page = await visit('cluster');
  const line = (await page.locator('pre', { hasText: 'backup_dir' }).textContent())!;
  await inspectAll(page, 'cluster-no-backups', 2600);
  const folder = line.split(': ')[1]!;
  const writable = /^ReadWritePaths=-?(\S+)$/m.exec(readFileSync('../../deploy/systemd/hsraft.service', 'utf8'))![1];
  expect(folder.startsWith(`${writable}/`), `${folder} lies below ${writable}`).toBe(true);
  mkdirSync(lab.path('backup'));
  await lab.configure((text) => text.replace(/^cluster:$/m, `$&\n${line.replace(folder, lab.path('backup'))}`));
  await see(page, 'dd', lab.path('backup'));
});

test('routers and exit nodes have badges, which follow an approval', async () => {
  const page = await visit('machines');
  const badges = (name: string) => page.locator('tr', { hasText: name }).locator('.badge').allTextContents();
  await see(page, '#machine-3');
  expect(await Promise.all(['laptop', 'gateway', 'half', 'new-router'].map(badges))).toEqual([
    [],
    ['Subnets', 'Exit node'],
    ['Subnets', '1 more pending'],
    ['Subnets pending', 'Exit node pending'],
  ]);
  await inspectAll(page, 'badges', 600);
  await press(page, 'Actions for half');
  await page.getByRole('menuitem', { name: 'Approve routes' }).click();
  await eventually(async () => expect(await badges('half')).toEqual(['Subnets']));
});

test('a policy that takes the subnet and the exit node from everybody says so', async () => {
  const page = await visit('policy');
  await paste(page, policy(['autogroup:member:*', 'autogroup:tagged:*']));
  await press(page, 'Apply…');
  await see(page, `${DIALOG} .bad`, 'Lost: the internet: all ports');
  await see(page, `${DIALOG} .bad`, 'Lost: 10.0.0.0/24: all ports');
  await inspectAll(page, 'impact', 900);
});

test('a broken link between two followers is marked, and the others keep their round trips', async () => {
  const leader = await lab.heal();
  const [one = '', other = ''] = lab.names.filter((name) => name !== leader);
  const page = await visit('cluster');
  await seeLink(page, one, other, UP);
  await lab.cut(one, [other]);
  await seeLink(page, one, other, 'broken');
  for (const follower of [one, other]) await seeLink(page, leader, follower, UP);
  expect(await page.locator('.picture line.bad').count()).toBe(1);
  await inspectAll(page, 'cluster-broken-link');
  await lab.heal();
  await seeLink(page, one, other, UP);
});

test('a member without a quorum shows its own links as broken, and the rest as unknown', async () => {
  const page = await visit('cluster');
  await seeLink(page, 'hs2', 'hs3', UP);
  await lab.cut('hs1');
  for (const other of ['hs2', 'hs3']) await seeLink(page, 'hs1', other, 'broken');
  await seeLink(page, 'hs2', 'hs3', 'unknown');
  await see(page, 'main', 'only what hs1 sees');
  expect(await page.locator('.picture .good').count()).toBe(0);
  await inspectAll(page, 'cluster-no-quorum');
});

test('working backups show their age', async () => {
  const page = await visit('cluster');
  for (const fact of ['Up to date as of', 'Last full backup', 'Last test restore'])
    await see(page, `dt:text-is("${fact}") + dd time`);
  expect(await page.locator('pre', { hasText: 'backup_dir' }).count()).toBe(0);
  await inspectAll(page, 'cluster-backups', 2200);
});

test('a page that reaches no member shows no member and no link as healthy', async () => {
  const page = await visit('cluster');
  await seeLink(page, 'hs1', 'hs2', UP);
  for (const name of lab.names) lab.signal(name, 'SIGKILL');
  await see(page, 'main', 'the current state is unknown');
  expect(await page.locator('.picture .good, .links .good, table .good').count()).toBe(0);
});
