/** The policy editor: checks, completion, history and drafts. */
import type { Page, Route } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import { en } from '../../src/i18n/en';
import { go } from './browser';
import { eventually, PATIENCE } from './cluster';
import {
  DIALOG,
  EDITOR,
  inspect,
  lab,
  paste,
  policy,
  policyInForce,
  press,
  see,
  setPolicy,
  submit,
  visit,
} from './steps';

beforeAll(async () => {
  const long = 'w'.repeat(63);
  for (const name of ['ann', long]) await lab.api('/api/v1/user', { name });
  for (const name of ['laptop', 'web']) await lab.addMachine('ann', name);
  await lab.addMachine(long, long, ['10.0.0.0/24']);
  await setPolicy(policy('first'));
});

async function seeUserCompletion(page: Page): Promise<void> {
  await paste(page, '{"acls": [{"src": ["an');
  await eventually(async () => {
    await page.keyboard.press('Control+Space');
    await page.getByRole('option', { name: 'ann@' }).waitFor({ timeout: 2_000 });
  });
}

test('errors at their line, completion, impact, the rule that decides, and the way back', async () => {
  const before = await policyInForce();
  const page = await visit('policy');
  await paste(page, '{\n  "acls": oops,\n}\n');
  await see(page, '.findings li.bad', 'line 2');
  expect(await page.locator('header button.main').isDisabled()).toBe(true);
  await paste(page, `// ${'x'.repeat(96)}\n`.repeat(20_000));
  await see(page, '.findings li.bad', '1 MiB');
  await seeUserCompletion(page);
  await paste(page, policy('narrow', '443'));
  await press(page, 'Apply…');
  await see(page, `${DIALOG} .bad`, 'Lost:');
  await inspect(page, 'policy-impact');
  await submit(page);
  await page.click('#tab-ask');
  await page.fill('#policy-side input >> nth=0', 'laptop');
  await page.fill('#policy-side input >> nth=1', 'web:443');
  await press(page, 'Check access');
  await see(page, '.rules li', 'line 4');
  expect(await lab.shell(await page.innerText('#policy-side pre'))).toContain('line 4');
  await page.click('#tab-history');
  await page.locator('.versions li').nth(1).getByRole('button', { name: 'Compare' }).click();
  await see(page, '.cm-deletedChunk', 'first');
  await inspect(page, 'policy-history');
  await press(page, 'Restore…');
  await submit(page);
  expect(await policyInForce()).toBe(before);
});

test('a draft outlives its page, and does not overwrite what somebody applied meanwhile', async () => {
  const page = await visit('policy');
  await paste(page, policy('mine'));
  await go(page, 'users');
  await see(page, 'h1', 'Users');
  await setPolicy(policy('theirs'));
  await go(page, 'policy');
  await see(page, EDITOR, 'mine');
  await see(page, '.overtaken');
  await see(page, '.findings li.good');
  expect(await page.locator('header button.main').isDisabled()).toBe(true);
  await inspect(page, 'policy-conflict');
  await press(page, 'Keep mine');
  await press(page, 'Apply…');
  await submit(page);
  expect(await policyInForce()).toBe(policy('mine'));
});

const ACL = '**/api/v2/tailnet/-/acl*';

/** Does not wait for the button: when the event stream reconnects, the page retries by itself and removes it. */
const tryAgain = (page: Page) => page.evaluate(() => document.querySelector<HTMLElement>('.over button')?.click());

async function leaveDraft(): Promise<Page> {
  const page = await visit('policy');
  await paste(page, policy('unsaved'));
  await go(page, 'users');
  await see(page, 'h1', 'Users');
  return page;
}

test('a draft is restored when the policy changes while the page loads', async () => {
  const page = await leaveDraft();
  const held: Route[] = [];
  let isHolding = true;
  await page.route(ACL, (route) => (isHolding ? void held.push(route) : route.continue()));
  await go(page, 'policy');
  await expect.poll(() => held.length, { timeout: PATIENCE }).toBeGreaterThan(0);
  const stale = await held[0]!.fetch();
  isHolding = false;
  await setPolicy(policy('newer'));
  await see(page, EDITOR, 'unsaved');
  await see(page, '.overtaken');
  for (const route of held) await route.fulfill({ response: stale });
  await press(page, en.policy.discard);
  await see(page, EDITOR, 'newer');
});

test('a draft is restored when the first read of the policy fails', async () => {
  const page = await leaveDraft();
  await page.route(ACL, (route) => route.fulfill({ status: 400, json: { message: 'not now' } }));
  await go(page, 'policy');
  await see(page, '.over', /not now/i);
  await page.unroute(ACL);
  await tryAgain(page);
  await see(page, EDITOR, 'unsaved');
});

test('"Try again" loads the names for completion', async () => {
  const TAGS = '**/cluster/nodes?limit=1&facets=true*';
  const page = await visit('users');
  await page.route(TAGS, (route) => route.fulfill({ status: 400, json: { message: 'not now' } }));
  await go(page, 'policy');
  await see(page, '.over', /not now/i);
  await page.unroute(TAGS);
  await tryAgain(page);
  await seeUserCompletion(page);
});
