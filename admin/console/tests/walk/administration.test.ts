/** Machines, logins, keys, DNS records, webhooks and OAuth clients, and how the log tells of them. */
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import type {
  ExtraRecords,
  NodeDetailsReply,
  PreAuthKeys,
  TailscaleKeys,
  WaitingLogins,
  WebhookList,
} from '../../src/api/types';
import { en } from '../../src/i18n/en';
import { zh } from '../../src/i18n/zh';
import { go, signIn } from './browser';
import { eventually } from './cluster';
import {
  choose,
  DIALOG,
  inspect,
  inspectAll,
  lab,
  machines,
  newKey,
  ODD,
  open,
  press,
  see,
  submit,
  SUBMIT,
  submitAndUndo,
  visit,
  visitAs,
} from './steps';

const logins = async () => (await lab.api<WaitingLogins>('/api/v1/cluster/logins')).logins.map(({ id }) => id);

beforeAll(async () => {
  for (const name of ['ann', 'bob']) await lab.api('/api/v1/user', { name });
  for (const name of ['db', 'laptop']) await lab.addMachine('ann', name);
});

test('the Add page shows a key only while the form describes it', async () => {
  const page = await visit('add');
  const result = () => page.innerText('.result');
  await page.fill('input[list=known-users]', 'ann');
  await press(page, 'Create key');
  await see(page, '.result', 'Key for ann');
  const key = /hskey-auth-\S{40,}/.exec(await result())![0];
  await page.getByLabel('Tailscale SSH').check();
  expect(await result()).toContain(`${key} --ssh`);
  for (const change of [
    () => page.getByLabel(en.add.ephemeral).check(),
    () => page.getByLabel(en.add.count).selectOption({ label: 'many machines' }),
    () => page.getByLabel(en.add.life).selectOption({ label: '7 days' }),
    () => page.fill('input[list=known-users]', 'bob'),
  ]) {
    await change();
    expect(await result()).not.toContain(key);
    await press(page, 'Back to this key');
    expect(await result()).toContain(key);
  }
  await page.fill('input[list=known-users]', 'bob');
  await page.getByLabel(en.add.ephemeral).check();
  await inspectAll(page, 'add-set-aside');
  await press(page, 'Create key');
  await see(page, '.result', /Key for bob.*ephemeral/s);
  const shown = await result();
  const { preAuthKeys } = await lab.api<PreAuthKeys>('/api/v1/preauthkey');
  const found = preAuthKeys.filter((one) => shown.includes(one.key.replace(/\*+$/, '')));
  expect(found).toMatchObject([{ user: { name: 'bob' }, ephemeral: true }]);
  await inspect(page, 'add-key');
});

test('the menu of a row works by keyboard, and changes an address with undo', async () => {
  const page = await visit('machines');
  const focused = () => page.evaluate(() => document.activeElement?.id || document.activeElement?.textContent.trim());
  const address = async () => (await machines('laptop'))[0]!.addresses[0];
  const before = await address();
  await see(page, '#machine-1');
  for (const key of ['/', 'ArrowDown', 'ArrowDown', 'ArrowDown', '.']) await page.keyboard.press(key);
  await page.getByRole('menu', { name: 'Actions for laptop' }).waitFor();
  await inspect(page, 'row-menu');
  await page.keyboard.press('ArrowUp');
  expect(await focused()).toBe('Delete…');
  await page.keyboard.press('Escape');
  expect(await focused()).toBe('machines-grid');

  await page.getByRole('button', { name: 'Actions for laptop' }).press('Space');
  await see(page, '[role=menu]');
  for (const key of ['ArrowDown', 'ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
  await page.getByLabel('IPv4').fill((await machines('db'))[0]!.addresses[0]!);
  await page.click(SUBMIT);
  await see(page, `${DIALOG} [role=alert]`, 'HSR-1015');
  await inspectAll(page, 'address', 844);
  await page.getByLabel('IPv4').fill('100.64.9.9');
  const line = await page.innerText(`${DIALOG} pre`);
  await submitAndUndo(page, 'laptop now has 100.64.9.9');
  expect([await address(), await focused()]).toEqual([before, 'machines-grid']);
  await lab.shell(line);
  await see(page, '#machine-1', '100.64.9.9');

  await page.setViewportSize({ width: 390, height: 844 });
  await press(page, 'Actions for db');
  await see(page, '[role=menu]');
  await inspect(page, 'row-menu-390');
  await page.getByRole('menuitem', { name: 'Details' }).click();
  await see(page, 'article h1', 'db');
});

test('the link of tailscale up leads through the sign-in to an approval, which creates a user on request', async () => {
  const id = await lab.knock('ann', 'visitor');
  const page = await open('');
  // Only a login that came from a client has an address; the server's tests cover that.
  await page.route('**/cluster/logins', async (route) => {
    const { logins: found } = (await (await route.fetch()).json()) as WaitingLogins;
    await route.fulfill({ json: { logins: found.map((login) => ({ ...login, sourceAddress: '203.0.113.9' })) } });
  });
  await page.goto(`${lab.url()}/register/${id}`);
  await inspect(page, 'login-link');
  await page.click('text=Review in the console');
  await signIn(page, lab.key);
  await see(page, 'dl', /203\.0\.113\.9.*visitor/s);
  await inspectAll(page, 'login', 600);
  await press(page, 'Approve…');
  await page.fill(`${DIALOG} input`, 'carl');
  await page.getByLabel('There is no user carl').check();
  await page.fill(`${DIALOG} input >> nth=0`, 'carla');
  expect(await page.isDisabled(SUBMIT), 'the tick was for another name').toBe(true);
  await page.getByLabel('There is no user carla').check();
  await inspectAll(page, 'login-new-user', 844);
  expect(await logins(), 'nothing is approved by looking').toEqual([id]);
  await submit(page);
  await see(page, 'article', /visitor.*carla/s);

  const second = await lab.knock('ann', ODD);
  await page.goto(`${lab.url()}/register/${second}`);
  await page.click('text=Review in the console');
  await see(page, 'dd', 'onerror');
  await inspect(page, 'login-odd');
  await press(page, 'Reject');
  await see(page, 'main', 'no longer pending');
  expect(await logins()).toEqual([]);
});

test('DNS records are added, edited and deleted, with undo', async () => {
  const page = await visit('settings');
  const records = async () => (await lab.api<ExtraRecords>('/api/v1/cluster/dns/records')).records;
  const wiki = { name: 'wiki.example.com', value: '100.64.0.7' };
  const add = async ({ name, value }: typeof wiki) => {
    await press(page, 'New record');
    await page.fill(`${DIALOG} input >> nth=0`, name);
    await page.fill(`${DIALOG} input >> nth=1`, value);
  };
  await add({ ...wiki, value: '100.64.0' });
  await page.click(SUBMIT);
  await see(page, `${DIALOG} [role=alert]`, /not an IP address.*HSR-1003/s);
  await page.fill(`${DIALOG} input >> nth=1`, wiki.value);
  await submit(page);
  await choose(page, wiki.name, 'Edit…');
  await page.fill(`${DIALOG} input >> nth=1`, 'fd7a::7');
  await submitAndUndo(page, 'points to fd7a::7');
  expect(await records()).toEqual([wiki]);

  await page.reload();
  await see(page, 'tr', wiki.value);
  await add(wiki);
  await submitAndUndo(page, 'points to');
  expect(await records(), 'undoing a duplicate keeps the original').toEqual([wiki]);
  await add({ name: 'git.example.com', value: 'fd7a::8' });
  await lab.shell(await page.innerText(`${DIALOG} pre`));
  await page.keyboard.press('Escape');
  await see(page, 'tr', /git\.example\.com.*AAAA/s);
  await choose(page, wiki.name, 'Delete');
  await eventually(async () => expect(await records()).toMatchObject([{ name: 'git.example.com' }]));

  await add({ name: 'docs.example.com', value: 'git.example.com' });
  await submit(page);
  await see(page, 'tr', /docs\.example\.com.*CNAME/s);
  await choose(page, 'docs.example.com', 'Delete');
  await page.locator('td:text-is("CNAME")').waitFor({ state: 'detached' });
});

test('a relay host is created with its command, and deleted', async () => {
  const page = await visit('cluster');
  await press(page, 'Add a relay host');
  await page.getByLabel('Name', { exact: true }).fill('shanghai');
  await submit(page);
  expect(await page.innerText('.prominent pre')).toMatch(/^hsraft cluster relays join \S+ --token hsrelay-/);
  await see(page, 'tr', 'not joined yet');
  await inspectAll(page, 'cluster-relay-host', 1600);
  await choose(page, 'shanghai', 'Delete…');
  await submit(page);
  await eventually(async () => expect(await lab.api('/api/v1/cluster/relay-hosts')).toEqual({ relayHosts: [] }));
});

test('webhooks deliver in their format, and the secret that is shown signs them', async () => {
  const received: { url: string; signature: string; body: string }[] = [];
  const receiver = createServer((request, response) => {
    void text(request).then((body) => {
      received.push({ url: request.url!, signature: String(request.headers['tailscale-webhook-signature']), body });
      response.end('{"errcode":0}');
    });
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void receiver.close());
  await once(receiver, 'listening');
  const host = `127.0.0.1:${(receiver.address() as AddressInfo).port}`;
  const webhooks = async () => (await lab.api<WebhookList>('/api/v1/cluster/webhooks')).webhooks;
  const page = await visit('settings');

  await press(page, 'New webhook');
  await page.getByLabel('URL', { exact: true }).fill(`http://${host}/private-path`);
  await page.getByRole('combobox', { name: 'Events' }).selectOption('all');
  await submit(page);
  const secret = await page.innerText('.prominent pre');
  await choose(page, host, 'Send test');
  await see(page, '.notice', 'accepted the test event');
  const [, time, signature] = /t=(\d+),v1=(\w+)/.exec(received[0]!.signature)!;
  expect(signature).toBe(createHmac('sha256', secret).update(`${time}.${received[0]!.body}`).digest('hex'));
  expect(await page.innerText('main')).not.toContain('private-path');
  expect((await webhooks())[0]!.events, 'the form offers every event').toEqual(
    Object.keys(en.webhooks.eventNames).sort(),
  );
  await inspectAll(page, 'settings-webhook', 2400);
  await choose(page, host, 'Delete…');
  await submit(page);

  await press(page, 'New webhook');
  await page.getByLabel('URL', { exact: true }).fill(`http://${host}/robot`);
  await page.getByRole('combobox', { name: 'Format' }).selectOption('dingtalk');
  await page.getByLabel('Signing secret').fill('SECrobot');
  await page.getByRole('combobox', { name: 'Events' }).selectOption('chosen');
  await page.getByLabel('User created').check();
  expect(await page.innerText(`${DIALOG} pre`)).toMatch(/--format dingtalk --secret-file FILE --events userCreated$/);
  await page.getByRole('combobox', { name: en.webhooks.language }).selectOption('zh');
  await page.getByLabel('Machine offline').check();
  await page.getByLabel(en.webhooks.tags).fill('tag:server');
  await page.getByLabel(en.webhooks.minOffline).fill('2');
  await inspectAll(page, 'webhook-form', 1400);
  await submit(page);
  expect((await webhooks())[0]).toMatchObject({ language: 'zh', tags: ['tag:server'], minOfflineSecs: 120 });
  await lab.api('/api/v1/user', { name: 'announced' });
  await eventually(() => expect(received.at(-1)!.body).toMatch(/announced/));
  expect(received.at(-1)!.url).toMatch(/^\/robot\?.*sign=/);
  await choose(page, host, 'Delete…');
  await submit(page);
  expect(await webhooks()).toEqual([]);
});

test('an OAuth client is created, gets a token, is changed with undo, and deleted', async () => {
  const page = await visit('keys', await newKey({ role: 'it_admin' }));
  const clients = async () =>
    (await lab.api<TailscaleKeys>('/api/v2/tailnet/-/keys')).keys.filter(({ keyType }) => keyType === 'client');
  await press(page, 'New OAuth client');
  expect(await page.locator('option[value=dns], option[value=all]').count(), 'beyond this role').toBe(0);
  await page.getByLabel('Description').fill('terraform');
  await page.selectOption('select[name=auth_keys]', 'write');
  await page.click(SUBMIT);
  await see(page, `${DIALOG} [role=alert]`, 'require at least one tag');
  await page.getByPlaceholder('tag:ci').fill('tag:ci');
  await page.keyboard.press('Tab');
  await inspectAll(page, 'oauth-form');
  const line = await page.innerText(`${DIALOG} pre`);
  await submit(page);
  const [id = '', secret = ''] = await page.locator('.prominent pre').allTextContents();
  const body = new URLSearchParams({ grant_type: 'client_credentials', client_id: id, client_secret: secret });
  const token = async () => (await fetch(`${lab.url()}/api/v2/oauth/token`, { method: 'POST', body })).status;
  expect(await token()).toBe(200);
  await see(page, 'tr', /terraform.*auth_keys.*tag:ci/s);
  await inspectAll(page, 'keys-oauth', 2000);

  await choose(page, 'terraform', 'Edit…');
  await page.selectOption('select[name=dns]', 'read');
  await submitAndUndo(page, 'terraform changed');
  const wanted = { description: 'terraform', scopes: ['auth_keys'], tags: ['tag:ci'] };
  expect(await clients()).toMatchObject([wanted]);
  await choose(page, 'terraform', 'Delete…');
  await submit(page);
  expect(await token()).toBe(401);
  await lab.shell(line);
  expect(await clients()).toMatchObject([wanted]);
});

test('the log has names for machines, users and keys, also after they are deleted', async () => {
  const id = await lab.addMachine('ann', 'edge', ['10.0.0.0/24']);
  const page = await visit(`machines/${id}`, await newKey({ description: 'night shift' }));
  await press(page, 'Approve routes');
  await see(page, 'tr', /Approve routes.*night shift/s);
  await lab.api(`/api/v1/node/${id}/user`, { user: 'bob' });
  await go(page, 'log?search=edge');
  await page.locator('summary', { hasText: /Change owner\s*: edge/ }).click();
  await see(page, 'dd', /ann\s*→\s*bob/);
  await lab.shell(`hsraft nodes delete --identifier ${id} --force`);
  await go(page, 'log');
  await see(page, 'summary', /Delete machine\s*: edge/);
  await see(page, 'tr', /Approve routes\s*: edge.*night shift/s);
  await see(page, 'summary', /Create API key\s*: night shift/);
  await page.locator('summary', { hasText: 'Approve login' }).first().click();
  await inspectAll(page, 'log-names');
  await page.getByLabel(en.log.lastDay).fill('2020-01-01');
  await see(page, 'main', en.log.nothing);
  await go(page, 'log?from=2020-01-01');
  await see(page, 'summary', /Delete machine\s*: edge/);
});

test('a deleted machine is restored with its address, and another is deleted permanently', async () => {
  for (const name of ['printer', 'stolen']) await lab.addMachine('ann', name);
  const [before] = await machines('printer');
  for (const name of ['printer', 'stolen']) await lab.shell(`hsraft nodes delete --identifier ${name} --force`);
  const page = await visit('machines');
  await press(page, 'Recently deleted');
  await see(page, `${DIALOG} li`, 'stolen');
  await inspect(page, 'machines-deleted');
  await press(page, 'Restore… printer');
  await submit(page);
  await see(page, 'tr', 'printer');
  expect(await machines('printer')).toMatchObject([{ id: before!.id, addresses: before!.addresses }]);

  const chinese = await visitAs(lab.key, 'machines', 'zh-CN');
  await press(chinese, zh.machines.deleted);
  await see(chinese, `${DIALOG} li`, 'stolen');
  await inspect(chinese, 'machines-deleted-zh');
  await press(chinese, `${zh.deletedNodes.purge} stolen`);
  await submit(chinese);
  await eventually(async () => expect(await lab.shell('hsraft nodes deleted')).not.toContain('stolen'));
});

test('a machine offers an update only if its client allows one, and shows the refusal', async () => {
  const page = await visit('machines/laptop');
  await see(page, 'dd', en.update.notAllowed);
  // The lab's machines have no client.
  await page.route('**/cluster/nodes/laptop', async (route) => {
    const reply = (await (await route.fetch()).json()) as NodeDetailsReply;
    const earlier = { state: 'refused', requestedAt: new Date().toISOString(), error: ODD };
    const update = { ...reply.node.update, ...earlier, enabled: true, updateAvailable: true };
    await route.fulfill({ json: { ...reply, node: { ...reply.node, online: true, update } } });
  });
  await page.reload();
  await see(page, 'dd', en.update.available);
  await inspectAll(page, 'machine-update');
  await press(page, en.update.start);
  await see(page, '.notice', 'cannot be asked to update');
});
