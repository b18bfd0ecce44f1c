/**
 * The browser's part of the scenario `console` in chaos-tests/network. It prints `@STEP ARGUMENT` for what happens outside
 * the browser, and reads one line in reply.
 */
import { createInterface } from 'node:readline';
import { chromium, type Page } from 'playwright-core';
import { en } from '../../src/i18n/en';
import * as guides from '../../src/i18n/guide';
import { zh } from '../../src/i18n/zh';

type Name = 'server' | 'key' | 'recoveryKey' | 'issuer' | 'clientSecret' | 'password' | 'bucket' | 'bucketSecret';
type Given = Record<Name | 'mirror' | 'screens', string> & { language: 'en' | 'zh'; runs: number };

const DIALOG = 'dialog[open]';
const SUBMIT = `${DIALOG} footer button:last-child`;
const LIVE = '.live:not(.warn)';
const POLICY = '{"grants": [{"src": ["autogroup:member"], "dst": ["alice@"], "ip": ["*"]}]}';

const replies = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
async function ask(step: string, argument = ''): Promise<string> {
  console.log(`@${step} ${argument}`);
  return String((await replies.next()).value);
}

const given = JSON.parse(await ask('begin')) as Given;
const [t, g] = [{ en, zh }[given.language], guides[given.language]];
const browser = await chromium.launch({
  executablePath: '/usr/bin/chromium',
  // Chromium has its own list of authorities.
  args: ['--ignore-certificate-errors', '--disable-gpu', '--disable-background-networking'],
});

const see = (page: Page, selector: string, hasText = '') => page.locator(selector, { hasText }).first().waitFor();
const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).first().click();
const go = (page: Page, section: string) => page.evaluate((to) => (location.hash = `#/${to}`), section);
const isDone = (page: Page, step: string) => see(page, `.checklist li:has-text("${step}") > .good`);
const capture = (page: Page, name: string) => page.screenshot({ path: `${given.screens}/${name}.png` });

async function open(url: string, width = 1280): Promise<Page> {
  const context = await browser.newContext({ locale: t.code, viewport: { width, height: 900 } });
  // Chromium may try a dead address for two minutes.
  context.setDefaultTimeout(180_000);
  const page = await context.newPage();
  page.on('pageerror', (error) => console.log(`@fail ${error.message}`));
  await page.goto(url);
  return page;
}

async function fill(page: Page, values: Record<string, string>): Promise<void> {
  for (const [name, value] of Object.entries(values)) await page.fill(`${DIALOG} [name="${name}"]`, value);
}

async function submit(page: Page): Promise<void> {
  await page.click(SUBMIT);
  await page.locator(DIALOG).waitFor({ state: 'detached' });
}

async function answerKeycloak(page: Page): Promise<void> {
  await page.fill('#username', 'olga');
  await page.fill('#password', given.password);
  await page.click('#kc-login');
}

async function signInAtProvider(): Promise<void> {
  const page = await open(given.server);
  await page.click(`text=${t.signIn.provider}`);
  await answerKeycloak(page);
  await see(page, 'header .role', t.roles.names.admin);
  await page.context().close();
}

async function completeChecklist(page: Page): Promise<void> {
  await isDone(page, g.checklist.members);
  await capture(page, 'checklist');

  await press(page, g.checklist.policy);
  await page.locator('.editor .cm-content').fill(POLICY);
  await press(page, t.policy.save);
  await submit(page);
  await go(page, 'overview');
  await isDone(page, g.checklist.policy);

  await press(page, g.checklist.recovery);
  await page.fill(`${DIALOG} input`, given.recoveryKey);
  await submit(page);
  await isDone(page, g.checklist.recovery);

  await press(page, g.checklist.backup);
  await fill(page, {
    'cluster.backup_url': 's3://backups/hsraft',
    'cluster.backup_s3.endpoint': given.bucket,
    'cluster.backup_s3.region': 'us-east-1',
    'cluster.backup_s3.access_key_id': 'id',
    'cluster.backup_s3.secret_access_key': given.bucketSecret,
  });
  await page.check(`${DIALOG} [type=checkbox]`);
  await press(page, g.stored.test);
  await see(page, '.trials p', 'hs3');
  await submit(page);
  await isDone(page, g.checklist.backup);

  await press(page, g.checklist.signIn);
  await fill(page, {
    'oidc.issuer': given.issuer,
    'oidc.client_id': 'hsraft',
    'oidc.client_secret': given.clientSecret,
    'oidc.allowed_groups': 'vpn',
    'oidc.console.admin': 'oidc:dev',
  });
  const [popup] = await Promise.all([page.context().waitForEvent('page'), press(page, g.provider.test)]);
  await answerKeycloak(popup);
  await see(page, DIALOG, g.provider.signedIn('olga@example.com'));
  await popup.close();
  await submit(page);
  await isDone(page, g.checklist.signIn);

  await press(page, g.checklist.device);
  await page.fill('input[list=known-users]', 'alice');
  await see(page, 'p', t.add.newUser('alice'));
  // The warning about the provider's plain HTTP covers the button.
  await page.locator('.notice:has-text("oidc.issuer") button').last().click();
  await press(page, t.add.make);
  const line = page.locator('pre', { hasText: /hskey-auth-[\w-]{30}/ }).first();
  await ask('log-in', await line.innerText());
  await go(page, 'overview');
  await see(page, '.online svg');
  await page.locator('.checklist').waitFor({ state: 'detached' });
}

async function invite(page: Page): Promise<void> {
  await go(page, 'settings');
  await page.getByLabel(g.stored.search).fill('download');
  await press(page, t.machines.menu('clients.download_url'));
  await page.getByRole('menuitem').click();
  await fill(page, { 'clients.download_url': given.mirror });
  await submit(page);

  await go(page, 'users');
  await press(page, g.invite.create);
  await page.fill(`${DIALOG} input >> nth=0`, 'lena');
  await page.click(SUBMIT);
  const link = await page.innerText(`${DIALOG} pre`);
  await page.keyboard.press('Escape');

  const own = await open(link, 390);
  await press(own, g.invite.accept);
  await press(own, g.mine.makeCommand);
  await ask('paste', await own.innerText('.connect pre'));
  await see(own, '.reach td', 'c1');
  await capture(own, 'employee');

  for (const ended of [link, await ask('expired-link'), await ask('revoked-link')]) {
    const again = await open(ended);
    await press(again, g.invite.accept);
    await see(again, '[role=alert]', g.invite.over);
    await again.context().close();
  }
  await ask('suspend');
  await see(own, 'h1', t.signIn.again);
  await own.context().close();
}

/** From the fault on, the page must name the member, and never claim that more is wrong. */
async function loseMember(page: Page): Promise<void> {
  await see(page, '.status', t.verdict.canLose(1));
  const member = /hs\d/.exec(await page.innerText(LIVE))![0];
  const began = Date.now();
  await ask('isolate', member);
  const [healthy, degraded] = [t.verdict.canLose(1), t.verdict.noSpare];
  let [shown, accurateAt] = [healthy, 0];
  while (!shown.includes(degraded)) {
    const changed = await page.waitForFunction((before) => {
      const now = document.querySelector('.status')!.textContent;
      return now !== before && now;
    }, shown);
    shown = String(await changed.jsonValue());
    if ([t.verdict.unreachable, t.verdict.noQuorum].some((text) => shown.includes(text))) await ask('fail', shown);
    const isAccurate = shown.includes(t.verdict.silent(member)) || shown.includes(degraded);
    accurateAt = isAccurate ? accurateAt || Date.now() : 0;
  }
  await capture(page, 'member-lost');
  await ask('heal', [accurateAt, Date.now()].map((at) => (at - began) / 1000).join(' '));
}

const page = await open(given.server);
try {
  await page.fill('input[name=key]', given.key);
  await page.keyboard.press('Enter');
  await completeChecklist(page);
  await signInAtProvider();
  await invite(page);
  await go(page, 'overview');
  for (let run = 0; run < given.runs; run++) await loseMember(page);
  await ask('restore');
  await signInAtProvider();
  await ask('end');
} finally {
  await capture(page, 'last');
  await browser.close();
}
