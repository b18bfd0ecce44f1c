/** Chromium, and what every visit of the console does in it. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { chromium, type Browser, type BrowserContextOptions, type Page } from 'playwright-core';
import { PATIENCE } from './cluster';

export const LIVE = '.live:not(.warn)';

export function launch(): Promise<Browser> {
  // The boxes that replace missing glyphs are narrower, so Chinese text would seem to fit where it does not.
  if (!execFileSync('fc-list', [':lang=zh-cn']).length) {
    throw new Error('no Chinese font is installed; install one, such as fonts-noto-cjk');
  }
  const args = [
    '--disable-gpu',
    '--disable-quic',
    '--no-first-run',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
    '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
  ];
  return chromium.launch({ executablePath: process.env['CHROMIUM'] ?? '/usr/bin/chromium', args });
}

/** A tab of a new profile. With `CONSOLE_DIST` the console's files come from that folder, not from the program. */
export async function newTab(browser: Browser, options: BrowserContextOptions = {}): Promise<Page> {
  const dist = process.env['CONSOLE_DIST'];
  const context = await browser.newContext({
    locale: 'en-GB',
    viewport: { width: 1280, height: 800 },
    reducedMotion: 'reduce',
    ...options,
  });
  context.setDefaultTimeout(PATIENCE);
  if (dist) {
    await context.grantPermissions(['local-network-access']);
    await context.route('**/console/**', (route) => {
      const name = new URL(route.request().url()).pathname.replace('/console/', '');
      return route.fulfill({ path: join(dist, name || 'index.html') });
    });
  }
  return context.newPage();
}

export async function signIn(page: Page, key: string): Promise<void> {
  await page.locator('input[name=key]').fill(key);
  await page.keyboard.press('Enter');
  await page.locator('input[name=key]').waitFor({ state: 'detached' });
}

export async function go(page: Page, section: string): Promise<void> {
  await page.evaluate((to) => (location.hash = `#/${to}`), section);
}
