/** Who reaches what, the policy's forms, and diagnosis. */
import { readFileSync, writeFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { beforeAll, beforeEach, expect, test } from 'vitest';
import { go } from './browser';
import { createCompany, POLICY } from './company';
import {
  DIALOG,
  EDITOR,
  inspectAll,
  lab,
  newKey,
  paste,
  policyInForce,
  press,
  see,
  setPolicy,
  SUBMIT,
  submit,
  visit,
  visitAs,
} from './steps';

const WITH_MEMBER = POLICY.replace('"qa2@"', '"qa2@", "dba1@"');

beforeAll(createCompany, 600_000);
beforeEach(() => setPolicy(POLICY));

async function download(page: Page, button: string): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), press(page, button)]);
  return readFileSync(await file.path(), 'utf8');
}

async function addMember(page: Page): Promise<void> {
  await press(page, 'Edit… group:qa');
  await page.getByRole('combobox', { name: 'Members' }).pressSequentially('dba1 ');
}

test('the Apply dialog names production, and a draft can be reviewed', async () => {
  const page = await visit('policy');
  await paste(page, POLICY.replace('8080,8443', '8443'));
  await press(page, 'Apply…');
  await see(page, `${DIALOG} summary`, /tag:web\s+372 machines.*tag:prod\s\(93\)/);
  expect(await page.innerText(DIALOG)).not.toContain('more');
  await inspectAll(page, 'access-apply', 800);
  await page.click(`${DIALOG} summary >> nth=0`);
  await see(page, `${DIALOG} details`, 'prod-web-92');
  await press(page, 'Cancel');
  await page.getByText('See all access under this draft').click();
  await press(page, 'tag:web → tag:api: All machines');
  await see(page, '.detail', /ports? 8443/);
  await page.getByLabel('Use my unapplied draft').uncheck();
  await press(page, 'tag:web → tag:api: All machines');
  await see(page, '.detail', '8080,8443');
  await press(page, 'tag:dev → tag:prod: Some machines');
  await inspectAll(page, 'access-matrix', 1200);
});

test('a change for nearly everybody names the exceptions', async () => {
  const page = await visit('policy');
  await paste(page, POLICY.replace('9090,9093', '9090,9091,9093'));
  await press(page, 'Apply…');
  await see(page, `${DIALOG} .except`, /except\s+group:ops-admin/);
  await inspectAll(page, 'access-except', 800);
});

test('the graph works with the keyboard, and the tables and the export say the same', async () => {
  const page = await visitAs(await newKey({ role: 'read_only' }), 'access');
  await page.getByLabel('Machine, user, group').fill('prod-api-1');
  await page.keyboard.press('Enter');
  await see(page, '.graph', 'tag:web');
  await inspectAll(page, 'access-graph', 1800);
  const tables = (await page.locator('table').allInnerTexts()).join();
  for (const title of await page.locator('.graph bdi').allTextContents())
    for (const part of title.split('; ')) expect(tables).toContain(part);
  const csv = await download(page, 'Export CSV');
  expect(csv).toBe(await lab.shell('hsraft policy access prod-api-1 --csv'));
  expect(csv).toContain('inbound,ops-admin1@,group:ops-admin');
  await page.keyboard.press('Tab');
  const first = await page.innerText('.graph a:focus bdi');
  await page.keyboard.press('Enter');
  await see(page, 'h2', `Who reaches ${first}`);
  await go(page, 'access?of=group:qa');
  await page.getByLabel('What group:qa reaches').locator('tr', { hasText: '80,443,8080' }).getByRole('link').click();
  await see(page, '.cm-activeLine', 'group:qa');
  await page.click('#tab-ask');
  await page.fill('#policy-side input >> nth=0', 'group:qa');
  await page.fill('#policy-side input >> nth=1', 'tag:web:22');
  await press(page, 'Check access');
  await see(page, '.part', /No access.*tag:prod\+tag:web/s);
  await inspectAll(page, 'access-why', 1400);
});

test('forms and text stay in step, and an edit changes only its own line', async () => {
  await setPolicy(POLICY.replaceAll('\n', '\r\n'));
  const page = await visit('policy?forms=yes');
  await addMember(page);
  expect(await lab.shell(`${await page.innerText(`${DIALOG} pre`)} --dry-run`)).toContain('"qa2@", "dba1@"');
  await submit(page);
  await see(page, EDITOR, '"qa2@", "dba1@"');
  await inspectAll(page, 'access-forms', 1100);
  await press(page, 'Apply…');
  await see(page, `${DIALOG} li`, /dba1@.*tag:testing/s);
  await submit(page);
  expect(await policyInForce()).toBe(WITH_MEMBER.replaceAll('\n', '\r\n'));

  await paste(page, '{');
  await see(page, '#policy-side', 'expected');
  await paste(page, POLICY.replace('qa2@', 'servers@'));
  await see(page, '.item', 'qa1@, servers@');
  await page.getByLabel('Section').last().selectOption('grants');
  await press(page, 'New…');
  for (const [name, text] of [
    ['From', 'group:dev-senior'],
    ['To', 'tag:prod'],
    ['Ports', 'tcp:22'],
  ] as const)
    await page.getByRole('combobox', { name: new RegExp(`^${name}`) }).pressSequentially(`${text} `);
  await inspectAll(page, 'access-grant', 900);
  await submit(page);
  await see(page, '.findings .bad', 'tag:prod:22');
  await press(page, 'Delete group:dev-senior → tag:prod');
  await see(page, '.findings .good');
});

test('the administrator of an environment diagnoses its servers', async () => {
  await lab.shell('hsraft users set-role qa1 delegated-admin --tags tag:testing --role-tags tag:web,tag:api');
  const page = await visitAs(await newKey({ role: 'personal', user: 'qa1' }), 'machines/testing-web-1');
  await page.getByRole('link', { name: 'Diagnose' }).click();
  await page.getByLabel('To', { exact: true }).fill('testing-api-1:8080');
  await press(page, 'Diagnose');
  await see(page, 'h2.bad', 'testing-web-1 is offline');
  await inspectAll(page, 'access-diagnosis', 1000);
});

test('groups, ranges, aliases and apps are shown, and an app without a connector has a badge', async () => {
  const app = {
    'tailscale.com/app-connectors': [{ name: 'git', connectors: ['tag:bastion'], domains: ['git.example.com'] }],
  };
  const attributes = [
    { target: ['tag:prod'], ipPool: ['100.65.0.0/16'] },
    { target: ['*'], app },
  ];
  await setPolicy(POLICY.replace('"hosts"', `"nodeAttrs": ${JSON.stringify(attributes)}, "hosts"`));
  await lab.shell('hsraft users set-ranges dba1 100.70.0.0/24');
  await lab.shell(
    `hsraft settings set dns.extra_records '[{name: a.example.com, type: A, value: 100.64.0.9}, {name: wiki.example.com, type: CNAME, value: a.example.com}]'`,
  );
  const page = await visit('routes');
  await see(page, '.card', /git\.example\.com.*No connector is online/s);
  await see(page, '.outages', 'problem');
  await inspectAll(page, 'access-apps', 700);
  await go(page, 'settings');
  for (const row of [/tag:prod\s*100\.65/, /dba1\s*100\.70/, /wiki\.example\.com\s*CNAME/]) await see(page, 'tr', row);
  await go(page, 'users?search=group:qa');
  await see(page, 'tr', /qa1.*group:qa.*\+tag:web/s);
  await inspectAll(page, 'access-users', 700);
});

test('with a policy file, forms show the change to make', async () => {
  const path = lab.path('policy.hujson');
  writeFileSync(path, POLICY);
  await lab.configure((text) => `${text.replace(/^policy:.*(\n .*)*/m, '')}\npolicy: {mode: file, path: ${path}}\n`);
  const page = await visit('policy?forms=yes');
  await addMember(page);
  await submit(page);
  await press(page, 'Show change…');
  const line = '+    "group:qa": ["qa1@", "qa2@", "dba1@"],';
  await see(page, `${DIALOG} pre`, line);
  await see(page, `${SUBMIT}:enabled`);
  await inspectAll(page, 'access-file', 900);
  expect(await download(page, 'Download the new file')).toBe(WITH_MEMBER);
  const printed = await lab.shell('! hsraft policy groups add qa dba1 2>&1');
  for (const part of [line, 'policy.path']) expect(printed).toContain(part);
  expect(await policyInForce()).toBe(POLICY);
});
