/** A lab and a browser for the test file that imports this, and the steps that tests are made of. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect } from 'vitest';
import type { ApiKeys, NodePage, OneApiKey, Policy } from '../../src/api/types';
import { en } from '../../src/i18n/en';
import { zh } from '../../src/i18n/zh';
import { launch, LIVE, newTab, signIn } from './browser';
import { Lab } from './cluster';

export const SCREENS = 'tests/walk/screens';
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
export const ODD = `<img src=x onerror=alert(1)> مرحبا 🎉 ${'W'.repeat(164)}`;
export const DIALOG = 'dialog[open]';
export const SUBMIT = `${DIALOG} footer button:last-child`;
export const EDITOR = '.editor .cm-content';

/** The night also tries Chinese and a phone's width, and takes screenshots. */
export const EXHAUSTIVE = process.env['HSRAFT_TEST_EXHAUSTIVE'] !== undefined;

export const lab = new Lab(3);
let browser: Browser;
/** What the browser complained about during a test. */
let complaints: string[] = [];

beforeAll(async () => {
  [browser] = await Promise.all([launch(), lab.up()]);
});

afterEach(async ({ task }) => {
  for (const context of browser.contexts()) {
    const path = `${SCREENS}/failed-${task.name.replace(/\W+/g, '-').slice(0, 40)}.png`;
    if (task.result?.state === 'fail') await context.pages()[0]?.screenshot({ path });
    // A request that a test intercepts may still be on its way.
    for (const page of context.pages()) await page.unrouteAll({ behavior: 'ignoreErrors' });
    await context.close();
  }
  const found = complaints;
  complaints = [];
  await lab.heal();
  expect(found).toEqual([]);
});

afterAll(() => Promise.all([browser?.close(), lab.down()]));

export const policy = (note: string, ports = '*') => `{
  // ${note}
  "tagOwners": {"tag:web": ["ann@"]},
  "acls": [{"action": "accept", "src": ["ann@"], "dst": ["*:${ports}"]}],
}
`;

export const setPolicy = (text: string) => lab.api('/api/v1/policy', { policy: text }, 'PUT');
export const policyInForce = async () => (await lab.api<Policy>('/api/v1/policy?consistency=linearizable')).policy;
export const newKey = async (json: object) => (await lab.api<OneApiKey>('/api/v1/apikey', json)).apiKey;
export const apiKeys = async () => (await lab.api<ApiKeys>('/api/v1/apikey?consistency=linearizable')).apiKeys;
export const machines = async (search: string) =>
  (await lab.api<NodePage>(`/api/v1/cluster/nodes?consistency=linearizable&search=${search}`)).nodes;
export const see = (page: Page, selector: string, hasText: string | RegExp = '') =>
  page.locator(selector, { hasText }).first().waitFor();
export const press = (page: Page, name: string | RegExp) =>
  page.getByRole('button', { name, exact: true }).first().click();

/** The button of the menu of a row, in either language. */
const menuOf = (page: Page, name: string, within = 'main') =>
  page.locator([en, zh].map((t) => `${within} button[aria-label="${t.machines.menu(name)}"]`).join()).first();

export async function choose(page: Page, row: string, action: string, within?: string): Promise<void> {
  await menuOf(page, row, within).click();
  await page.getByRole('menuitem', { name: action, exact: true }).click();
}

export async function offers(page: Page, row: string, action: string): Promise<boolean> {
  if ((await menuOf(page, row).count()) === 0) return false;
  await menuOf(page, row).click();
  await see(page, '[role=menuitem]');
  const found = await page.getByRole('menuitem', { name: action, exact: true }).count();
  await page.keyboard.press('Escape');
  return found > 0;
}

export async function open(section: string, options: BrowserContextOptions = {}): Promise<Page> {
  const page = await newTab(browser, options);
  page.on('pageerror', (error) => complaints.push(error.message));
  page.on('console', (message) => {
    // Refusals, and members that died, are what some tests are about.
    if (
      message.type() === 'error' &&
      !/status of (40[0139]|412|50[34])|net::ERR_|fetching the script/.test(message.text())
    )
      complaints.push(message.text());
  });
  await page.goto(`${lab.url()}/console/#/${section}`);
  return page;
}

export async function visit(section: string, key = lab.key): Promise<Page> {
  const page = await open(section);
  await signIn(page, key);
  await see(page, LIVE);
  return page;
}

/** Notices fade unless they are pointed at, so the button is pressed from within the page as soon as it is there. */
export async function submitAndUndo(page: Page, notice: string): Promise<void> {
  const undone = page.waitForFunction((text) => {
    const found = [...document.querySelectorAll('.notice')].find((one) => one.textContent.includes(text));
    found?.querySelector('button')!.click();
    return found !== undefined;
  }, notice);
  await Promise.all([undone, page.click(SUBMIT)]);
  await see(page, '.notice', 'Undone');
}

export async function submit(page: Page): Promise<void> {
  await page.click(SUBMIT);
  await page.locator(DIALOG).waitFor({ state: 'detached' });
}

export async function paste(page: Page, text: string): Promise<void> {
  await page.locator(EDITOR).focus();
  await page.keyboard.press('Control+A');
  await page.locator(EDITOR).evaluate((editor, pasted) => {
    const clipboardData = new DataTransfer();
    clipboardData.setData('text/plain', pasted);
    editor.dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true }));
  }, text);
}

/** Expects no sideways scrolling and no markup from names. */
async function inspectLayout(page: Page, name: string): Promise<void> {
  if (EXHAUSTIVE) await page.screenshot({ path: `${SCREENS}/${name}.png`, caret: 'initial' });
  const faults = await page.evaluate(() => {
    const wide = [...document.querySelectorAll('html, main, dialog, .card')].filter(
      (one) => one.scrollWidth > one.clientWidth + 1,
    );
    return [
      ...wide.map((one) => `${one.tagName} scrolls sideways`),
      ...[...document.images].map((image) => `an image from ${image.src}`),
    ];
  });
  expect.soft(faults, name).toEqual([]);
}

async function inspectAccessibility(page: Page, name: string): Promise<void> {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(AXE);
  const faults = await page.evaluate(async () => {
    const { axe } = window as unknown as { axe: typeof import('axe-core') };
    const { violations } = await axe.run({ resultTypes: ['violations'], preload: false });
    const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
    return serious.map(({ id, nodes }) => `${id}: ${nodes[0]?.html.slice(0, 200)}`);
  });
  expect.soft(faults, name).toEqual([]);
}

export async function inspect(page: Page, name: string): Promise<void> {
  await inspectLayout(page, name);
  await inspectAccessibility(page, name);
}

/** A visit during which any refusal for lack of rights fails the test. */
export async function visitAs(key: string, section: string, locale = 'en-GB'): Promise<Page> {
  const page = await open(section, { locale });
  page.on('response', (answer) => answer.status() === 403 && complaints.push(`403: ${answer.url()}`));
  await signIn(page, key);
  return page;
}

/** Inspects the page as it is; if exhaustive, in both languages and at both widths. It is English afterwards. */
export async function inspectAll(page: Page, name: string, height = 1400): Promise<void> {
  if (!EXHAUSTIVE) return inspect(page, name);
  const size = page.viewportSize()!;
  for (const code of ['zh', 'en']) {
    // Through the element, which also works behind a dialog.
    const toggle = () => page.locator('header .menu > button').dispatchEvent('click');
    await toggle();
    await page.locator('header .menu select >> nth=0').selectOption(code, { force: true });
    await toggle();
    await page.locator(`html[lang^=${code}]`).waitFor();
    for (const width of [390, 1280]) {
      await page.setViewportSize({ width, height: width > 700 ? Math.min(height, 1400) : height });
      await inspectLayout(page, `${name}-${code}-${width}`);
    }
  }
  await page.setViewportSize(size);
  await inspectAccessibility(page, name);
}
