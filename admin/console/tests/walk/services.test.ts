/** Services, posture attributes and federated identities. */
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import type { NodePosture, ServiceOverviewWithWarnings, TailscaleKeys } from '../../src/api/types';
import { eventually } from './cluster';
import {
  choose,
  DIALOG,
  inspectAll,
  lab,
  newKey,
  ODD,
  press,
  see,
  setPolicy,
  SUBMIT,
  submit,
  submitAndUndo,
  visit,
  visitAs,
} from './steps';

const CURRENT = '?consistency=linearizable';
const DEFINITIONS = '/api/v2/tailnet/-/services';
let laptop: string;
let host: string;

const service = async (name: string) =>
  (await lab.api<ServiceOverviewWithWarnings>(`/api/v1/service${CURRENT}`)).services.find((one) => one.name === name);
const customAttributes = async () =>
  (await lab.api<NodePosture>(`/api/v1/node/${laptop}/posture${CURRENT}`)).attributes.filter(({ name }) =>
    name.startsWith('custom:'),
  );
const identities = async () =>
  (await lab.api<TailscaleKeys>('/api/v2/tailnet/-/keys?all=true')).keys.filter(
    ({ keyType }) => keyType === 'federated',
  );
const shownCommand = async (page: Page) => (await page.locator(`${DIALOG} pre`).textContent())!;

beforeAll(async () => {
  await lab.api('/api/v1/user', { name: 'ann' });
  await setPolicy(
    JSON.stringify({
      tagOwners: { 'tag:web': ['ann@'], 'tag:ci': ['ann@'] },
      postures: { 'posture:oncall': ['custom:oncall == true'] },
      grants: [{ src: ['ann@'], dst: ['svc:web'], ip: ['443'], srcPosture: ['posture:oncall'] }],
    }),
  );
  laptop = await lab.addMachine('ann', 'laptop');
  host = await lab.addMachine('ann', 'web1');
  await lab.api(`/api/v1/node/${host}/tags`, { tags: ['tag:web'] });
});

test('a service is created, and cannot take the name of a machine or of another service', async () => {
  const page = await visit('services');
  await press(page, 'New service');
  await page.fill(`${DIALOG} [name=name]`, 'laptop');
  await page.click(SUBMIT);
  await see(page, `${DIALOG} [role=alert]`, 'laptop');
  await page.fill(`${DIALOG} [name=name]`, 'web');
  await page.locator(DIALOG).getByRole('combobox', { name: 'Ports' }).fill('tcp:443');
  await page.fill(`${DIALOG} [name=comment]`, ODD.slice(0, 90));
  await inspectAll(page, 'service-form', 900);
  await submit(page);
  await see(page, '.card', /svc:web.*no host is serving/s);
  expect(await service('svc:web')).toMatchObject({ ports: ['tcp:443'], comment: ODD.slice(0, 90) });

  await press(page, 'New service');
  await page.fill(`${DIALOG} [name=name]`, 'svc:web');
  await see(page, DIALOG, 'already exists');
  expect(await page.isDisabled(SUBMIT)).toBe(true);
  await page.fill(`${DIALOG} [name=name]`, 'from-shell');
  await lab.shell(await shownCommand(page));
  await see(page, 'h2', 'svc:from-shell');
});

test('editing a service keeps the annotations of other programs', async () => {
  const annotations = { owner: 'a cluster' };
  await lab.api(`${DEFINITIONS}/svc:db`, { displayName: 'Database', annotations, ports: ['tcp:5432'] }, 'PUT');
  const before = await service('svc:db');
  const page = await visit('services');
  await press(page, 'Edit… svc:db');
  await page.fill(`${DIALOG} [name=comment]`, 'a mistake');
  await submitAndUndo(page, 'svc:db changed');
  expect(await service('svc:db')).toEqual(before);
  await press(page, 'Edit… svc:db');
  await page.fill(`${DIALOG} [name=comment]`, 'primary');
  await submit(page);
  expect(await service('svc:db')).toEqual({ ...before, comment: 'primary' });
});

test('a form does not overwrite what somebody else has changed meanwhile', async () => {
  const path = `${DEFINITIONS}/svc:shared`;
  await lab.api(path, { ports: ['tcp:80', 'tcp:22'] }, 'PUT');
  const page = await visit('services');
  await Promise.all([page.waitForResponse(/services\/svc%3Ashared$/), press(page, 'Edit… svc:shared')]);
  await lab.api(path, { ports: ['tcp:80'] }, 'PUT');
  await page.fill(`${DIALOG} [name=comment]`, 'late');
  await page.press(`${DIALOG} [name=comment]`, 'Enter');
  await see(page, DIALOG, /changed/);
  await inspectAll(page, 'service-conflict');
  expect(await service('svc:shared')).toMatchObject({ ports: ['tcp:80'], comment: '' });
});

test('the approval of a host is withdrawn, and a service is deleted', async () => {
  await lab.api(`${DEFINITIONS}/svc:old`, { ports: ['tcp:80'], tags: ['tag:web'] }, 'PUT');
  const page = await visit('services');
  await lab.api(`${DEFINITIONS}/svc:old/device/${host}/approved`, { approved: true });
  await see(page, 'tr', /web1.*not advertised.*manual/s);
  await inspectAll(page, 'services');

  const reader = await visitAs(await newKey({ role: 'read_only' }), 'services');
  await see(reader, 'tr', 'web1');
  expect(await reader.getByRole('button', { name: /New service|Edit|Delete|Withdraw/ }).count()).toBe(0);

  await press(page, 'Withdraw svc:old web1');
  await eventually(async () => expect((await service('svc:old'))?.hosts).toEqual([]));
  await press(page, 'Delete… svc:old');
  await submit(page);
  expect(await service('svc:old')).toBeUndefined();
});

test('a custom attribute satisfies a posture until it is removed', async () => {
  const page = await visit(`machines/${laptop}`);
  await see(page, 'li', /Does not meet posture:oncall.*custom:oncall == true/s);
  await press(page, 'Set attribute…');
  await page.fill(`${DIALOG} [name=name]`, 'oncall');
  await page.fill(`${DIALOG} [name=comment]`, 'incident 12');
  await inspectAll(page, 'attribute-form', 900);
  await submit(page);
  await see(page, 'li', 'Meets posture:oncall');
  expect(await customAttributes()).toMatchObject([
    { name: 'custom:oncall', value: true, expiry: expect.any(String) as string },
  ]);
  await page.locator('summary', { hasText: 'Set machine attribute' }).click();
  await see(page, 'details', /custom:oncall.*incident 12/s);
  await inspectAll(page, 'posture', 2400);
  await press(page, 'Remove custom:oncall');
  await see(page, 'li', 'Does not meet posture:oncall');

  await press(page, 'Set attribute…');
  await page.fill(`${DIALOG} [name=name]`, 'rack');
  await page.selectOption(`${DIALOG} [name=type]`, 'string');
  await page.fill(`${DIALOG} [name=value]`, '7');
  await lab.shell(await shownCommand(page));
  expect(await customAttributes()).toMatchObject([{ name: 'custom:rack', value: '7' }]);
});

test('a federated identity is created, changed and deleted', async () => {
  const page = await visit('keys');
  await press(page, 'New federated identity');
  await page.locator(DIALOG).getByLabel('Description').fill('deploy');
  await page.fill(`${DIALOG} [name=issuer]`, 'https://ci.example.com');
  await page.fill(`${DIALOG} [name=subject]`, 'repo:example/app:*');
  await page.locator(DIALOG).getByRole('combobox', { name: 'Tags' }).fill('tag:ci');
  await page.fill(`${DIALOG} [name=claims]`, 'ref');
  expect(await page.isDisabled(SUBMIT)).toBe(true);
  await page.fill(`${DIALOG} [name=claims]`, 'ref=main');
  await inspectAll(page, 'federation-form');
  await submit(page);
  await see(page, 'tr', /sub=repo:example\/app:\*.*ref=main/s);
  const [created] = await eventually(async () => {
    const found = await identities();
    expect(found).toMatchObject([{ scopes: ['auth_keys'], tags: ['tag:ci'], customClaimRules: { ref: 'main' } }]);
    return found;
  });
  await see(page, 'pre', created!.audience);
  await inspectAll(page, 'federation', 2000);

  await choose(page, 'deploy', 'Edit…');
  await page.fill(`${DIALOG} [name=subject]`, 'repo:example/other:*');
  await submit(page);
  await eventually(async () =>
    expect(await identities()).toMatchObject([{ subject: 'repo:example/other:*', audience: created!.audience }]),
  );
  await choose(page, 'deploy', 'Delete…');
  await submit(page);
  await see(page, '.card', 'No federated identities');
});
