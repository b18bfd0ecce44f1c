/** Prints how fast the console is with many machines, how soon it is live after a failure, and its memory over time. */
import { loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, test } from 'vitest';
import { go, launch, LIVE, newTab, signIn } from '../walk/browser';
import { Lab } from '../walk/cluster';

const MACHINES = Number(process.env['MACHINES'] ?? 10_000);
const MINUTES = Number(process.env['MINUTES'] ?? 0);
const USERS = 100;
const ROUNDS = 7;
const lab = new Lab(Number(process.env['MEMBERS'] ?? 3));
let browser: Browser;
let page: Page;
/** The machine in the first row. */
let first = '';

const nameOf = (number: number) => `host-${String(number).padStart(5, '0')}`;
const rename = (name: string) => lab.api(`/api/v1/node/${first}/rename/${name}`, {});
const print = (line: string) => process.stdout.write(`${line} (load ${loadavg()[0]!.toFixed(1)})\n`);

async function rounds(what: string, measure: (round: number) => Promise<number>): Promise<void> {
  const times = [];
  for (let round = 0; round < ROUNDS; round++) times.push(Math.round(await measure(round)));
  times.sort((one, other) => one - other);
  print(`${what}: median ${times[ROUNDS >> 1]} ms, worst ${times.at(-1)} ms`);
}

/** The time of day of the first frame in which an element has a text that fits. */
async function shownAt(tab: Page, selector: string, pattern: string): Promise<number> {
  return tab.evaluate(
    async ([where, what]) => {
      do await new Promise(requestAnimationFrame);
      while (!new RegExp(what!).test(document.querySelector(where!)?.textContent ?? ''));
      return Date.now();
    },
    [selector, pattern],
  );
}

beforeAll(async () => {
  await lab.up();
  for (let user = 0; user < USERS; user++) await lab.api('/api/v1/user', { name: `user${user}` });
  first = await lab.addMachine('user0', 'a-first');
  let next = 1;
  const add = async () => {
    while (next < MACHINES) await lab.addMachine(`user${next % USERS}`, nameOf(next++));
  };
  await Promise.all(Array.from({ length: 64 }, add));
  browser = await launch();
  page = await newTab(browser);
  await page.goto(`${lab.url()}/console/#/machines`);
  await signIn(page, lab.key);
  await page.locator('#machine-0').waitFor();
  print(`${MACHINES} machines, ${lab.names.length} members at ${lab.url()}`);
}, 1_800_000);

afterAll(async () => {
  await browser?.close();
  await lab.down();
});

test('speed', async () => {
  const storageState = await page.context().storageState();
  let bytes = 0;
  await rounds('first rows, empty cache', async () => {
    const tab = await newTab(browser, { storageState });
    // Opening a window of the browser is not the console's time.
    await tab.goto(`${lab.url()}/version`);
    await sleep(2_500);
    await tab.goto(`${lab.url()}/console/#/machines`, { waitUntil: 'commit' });
    const took = (await shownAt(tab, '#machine-0', 'a-first')) - (await tab.evaluate(() => performance.timeOrigin));
    const sizes = await tab.evaluate(
      (until) =>
        (performance.getEntries() as PerformanceResourceTiming[])
          .filter(({ responseEnd }) => responseEnd <= until)
          .map(({ transferSize }) => transferSize),
      took,
    );
    bytes = Math.max(
      bytes,
      sizes.reduce((sum, size) => sum + size, 0),
    );
    await tab.context().close();
    return took;
  });
  print(`transferred until then: at most ${Math.round(bytes / 1000)} KB`);
  for (const [locale, title] of Object.entries({ 'en-GB': '[a-z]', 'zh-CN': '在线' })) {
    await rounds(`overview, ${locale}, empty cache`, async () => {
      const tab = await newTab(browser, { storageState, locale });
      await tab.goto(`${lab.url()}/version`);
      await sleep(2_500);
      await tab.goto(`${lab.url()}/console/`, { waitUntil: 'commit' });
      const shown = await shownAt(tab, '.online header', `${title}[^]*[1-9]`);
      const took = shown - (await tab.evaluate(() => performance.timeOrigin));
      await tab.context().close();
      return took;
    });
  }
  await rounds('search', async (round) => {
    const name = nameOf(MACHINES - 1 - round);
    const shown = shownAt(page, '#machine-0', name);
    const typed = await page.locator('[data-search]').evaluate((input: HTMLInputElement, text) => {
      const now = Date.now();
      input.value = text;
      input.dispatchEvent(new Event('input', { bubbles: true }));
      return now;
    }, name);
    return (await shown) - typed;
  });
  await page.fill('[data-search]', '');
  await rounds('a change elsewhere', async (round) => {
    const sent = Date.now();
    await rename(`a-${round}`);
    return (await shownAt(page, '#machine-0', `a-${round}`)) - sent;
  });
}, 600_000);

test.runIf(lab.names.length >= 3)(
  'failover',
  async () => {
    await rounds("the page's member, which leads, is killed; live with a new change shown", async (round) => {
      const leader = await lab.heal();
      const own = /hs\d/.exec(await page.locator(LIVE).innerText())![0];
      if (own !== leader) await lab.api('/api/v1/cluster/transfer-leader', { to: own });
      await lab.heal();
      const killed = Date.now();
      lab.signal(own, 'SIGKILL');
      await rename(`a-after-${round}`);
      await shownAt(page, LIVE, `(?!${own})hs\\d`);
      return (await shownAt(page, '#machine-0', `a-after-${round}`)) - killed;
    });
    await lab.heal();
    await rounds("the page's member hangs; live at another", async () => {
      const own = /hs\d/.exec(await page.locator(LIVE).innerText())![0];
      const stopped = Date.now();
      lab.signal(own, 'SIGSTOP');
      const live = await shownAt(page, LIVE, `(?!${own})hs\\d`).finally(() => lab.signal(own, 'SIGCONT'));
      await lab.heal();
      return live - stopped;
    });
  },
  600_000,
);

test.runIf(MINUTES > 0)(
  'memory',
  async () => {
    const devtools = await page.context().newCDPSession(page);
    const others = ['users', 'policy', 'cluster', 'log', `machines/${first}`];
    const begun = Date.now();
    for (let minute = 1; minute <= MINUTES; minute++) {
      await go(page, others[minute % others.length]!);
      await sleep(5_000);
      await go(page, 'machines');
      while (Date.now() < begun + minute * 60_000) {
        await rename(`a-${Date.now()}`);
        await page.evaluate(() => {
          const list = document.querySelector('.scroller');
          list?.scrollTo(0, Math.random() * list.scrollHeight);
        });
        await sleep(10_000);
      }
      if (minute % others.length > 0) continue;
      await devtools.send('HeapProfiler.collectGarbage');
      const { usedSize } = await devtools.send('Runtime.getHeapUsage');
      const { nodes, jsEventListeners } = await devtools.send('Memory.getDOMCounters');
      print(
        `minute ${minute}: heap ${(usedSize / 1e6).toFixed(2)} MB, ${nodes} DOM nodes, ${jsEventListeners} listeners`,
      );
    }
  },
  (MINUTES + 10) * 60_000,
);
