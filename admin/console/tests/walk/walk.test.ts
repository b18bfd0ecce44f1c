/**
 * Every screen in a real browser: both languages, phone and desk, and members that die while somebody works.
 * Nothing here is timed; `tests/measure` has the times.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { beforeAll, describe, expect, test } from 'vitest';
import type { Role, Users } from '../../src/api/types';
import { en } from '../../src/i18n/en';
import { zh } from '../../src/i18n/zh';
import { go, LIVE, signIn } from './browser';
import { eventually } from './cluster';
import {
  apiKeys,
  choose,
  DIALOG,
  EDITOR,
  EXHAUSTIVE,
  inspect,
  inspectAll,
  lab,
  machines,
  newKey,
  ODD,
  offers,
  open,
  paste,
  policy,
  policyInForce,
  press,
  SCREENS,
  see,
  setPolicy,
  submit,
  SUBMIT,
  submitAndUndo,
  visit,
  visitAs,
} from './steps';

let router = '';

beforeAll(async () => {
  await lab.api('/api/v1/user', { name: 'ann' });
  await lab.api('/api/v1/user', { name: 'w'.repeat(63), displayName: ODD });
  for (const name of ['laptop', 'web']) await lab.addMachine('ann', name);
  await lab.addMachine('w'.repeat(63), 'w'.repeat(63), ['10.0.0.0/24']);
  router = await lab.addMachine('ann', 'router', ['10.0.0.0/24']);
  await lab.knock('ann', ODD);
  await setPolicy(policy('first'));
});

const ownMember = async (page: Page) => /hs\d/.exec(await page.locator(LIVE, { hasText: 'hs' }).innerText())![0];

async function beginUser(page: Page, name: string): Promise<void> {
  await press(page, 'New user');
  await page.fill(`${DIALOG} input >> nth=0`, name);
}

const VIEWS = [
  ['en-GB', 1280, 'light'],
  ['en-GB', 390, 'dark'],
  ['zh-CN', 1280, 'dark'],
  ['zh-CN', 390, 'light'],
] as const;

test.each(VIEWS.slice(0, EXHAUSTIVE ? undefined : 1))(
  'every screen, %s, %i pixels, %s',
  async (locale, width, colorScheme) => {
    const page = await open('machines', { locale, colorScheme, viewport: { width, height: width > 700 ? 900 : 1400 } });
    await see(page, 'input[name=key]');
    await inspect(page, `sign-in-${locale}-${width}`);
    await signIn(page, lab.key);
    await see(page, LIVE);
    expect(await page.getAttribute('html', 'lang')).toBe(locale === 'zh-CN' ? 'zh-CN' : 'en');
    const screens = [
      ['machines', '#machine-3'],
      ['overview', '.online svg'],
      ['groups', '.empty, td'],
      ['add?show=waiting', 'td strong:has-text("onerror")'],
      ['users', 'td:has-text("ann")'],
      ['keys', 'td:has-text("hskey-api")'],
      ['routes', 'h2:has-text("10.0.0.0/24")'],
      ['policy', EDITOR],
      ['settings', 'textarea'],
      ['log', 'td summary'],
      ['cluster', 'dd:has-text("hs3")'],
      [`machines/${router}`, 'article:has(h3) td summary'],
    ] as const;
    for (const [section, ready] of screens) {
      await go(page, section);
      await see(page, ready);
      await inspect(page, `${section.replace(/\W/g, '-')}-${locale}-${width}`);
    }
    await page.click('article button.danger');
    await see(page, DIALOG);
    await inspect(page, `dialog-${locale}-${width}`);
  },
);

describe('sessions', () => {
  test('a wrong key is refused beside the field', async () => {
    const page = await open('');
    await page.fill('input[name=key]', 'hskey-api-nonsense');
    await page.keyboard.press('Enter');
    await see(page, 'form [role=alert]', 'not accepted');
    expect(await page.inputValue('input[name=key]')).toBe('hskey-api-nonsense');
  });

  test('two tabs sign in and out together', async () => {
    const page = await visit('users');
    const second = await page.context().newPage();
    await second.goto(`${lab.url()}/console/#/keys`);
    await see(second, 'h1', 'Keys');
    await press(second, 'Menu');
    await press(second, 'Sign out');
    await see(page, 'h1', 'Your session has expired');
    await signIn(second, lab.key);
    await page.locator(DIALOG).waitFor({ state: 'detached' });
  });

  test('a session that ends in the middle of a form costs a sign-in and nothing else', async () => {
    const key = await newKey({ role: 'admin' });
    const page = await visit('users', key);
    await beginUser(page, 'late');
    await lab.api('/api/v1/apikey/expire', { id: (await apiKeys()).find(({ prefix }) => key.startsWith(prefix))!.id });
    // The event stream ends with its key.
    await see(page, 'h1', 'Your session has expired');
    await signIn(page, lab.key);
    await submit(page);
    await see(page, 'tr', 'late');
  });

  test('keys that are read only or restricted to a user are obeyed', async () => {
    const reader = await visit('users', await newKey({ role: 'read_only' }));
    await see(reader, 'tr', 'ann');
    expect(await reader.locator('main button').count()).toBe(0);
    const owner = await open('machines');
    await signIn(owner, await newKey({ role: 'user', user: 'w'.repeat(63) }));
    await see(owner, '#machine-0', 'www');
    expect(await owner.locator('[id^=machine-]').count()).toBe(1);
    expect(await owner.locator('header nav a').allTextContents()).toEqual(['My network', 'Machines', 'Keys']);
  });
});

describe('daily work', () => {
  test('a user is refused beside the field, made, renamed, and named again by undo', async () => {
    const page = await visit('users');
    await beginUser(page, ODD);
    await page.click(SUBMIT);
    await see(page, `${DIALOG} [role=alert]`, 'HSR-');
    await inspect(page, 'refused-name');
    await page.fill(`${DIALOG} input >> nth=0`, 'carol');
    expect(await page.textContent(`${DIALOG} pre`)).toBe('hsraft users create carol');
    await submit(page);
    await choose(page, 'carol', 'Rename…');
    await page.fill(`${DIALOG} input`, 'dora');
    await submitAndUndo(page, 'dora');
    const { users } = await lab.api<Users>('/api/v1/user?consistency=linearizable');
    expect(users.at(-1)!.name).toBe('carol');
  });

  test('by keyboard alone: find, select, open, come back, go elsewhere', async () => {
    const page = await visit('machines');
    const [first, second] = await machines('');
    await see(page, '#machine-1');
    for (const key of ['/', 'ArrowDown', 'ArrowDown', 'Space', 'ArrowDown', 'Space']) await page.keyboard.press(key);
    await see(page, '.under strong', '2 selected');
    for (const key of ['Escape', 'Enter']) await page.keyboard.press(key);
    await see(page, 'h1', second!.name);
    await page.goBack();
    await see(page, '#machine-0', first!.name);
    // Sent together: the second key counts only shortly after the first.
    await Promise.all([page.keyboard.down('g'), page.keyboard.down('c')]);
    await see(page, 'h1', 'Cluster');
    await go(page, 'machines');
    await page.fill('[data-search]', `${ODD} absent`);
    await see(page, 'main', 'No machine matches');
    expect(page.url()).toContain('search=%3Cimg');
    expect(await page.locator('img').count()).toBe(0);
  });

  test('many machines are changed at once, and the commands shown do the same', async () => {
    const page = await visit('machines?search=bulk');
    for (const name of ['bulk-1', 'bulk-2']) await lab.addMachine('ann', name, ['10.1.0.0/24']);
    await see(page, '#machine-1');
    await page.check('#machine-0 input');
    await press(page, 'Select all 2');
    await see(page, '.under strong', '2 selected');
    await inspect(page, 'selection');
    await press(page, 'Approve routes');
    await page.getByRole('button', { name: 'Approve routes' }).waitFor({ state: 'detached' });
    await press(page, 'Key expiry…');
    await page.check('input[value=now]');
    await submitAndUndo(page, 'Key expiry changed');
    await press(page, 'Tags…');
    await page.fill(`${DIALOG} input`, '<b>');
    await page.locator(SUBMIT).press('Enter');
    await see(page, `${DIALOG} .bad`, 'is not a tag');
    await page.fill(`${DIALOG} input`, 'tag:web');
    await page.keyboard.press('Tab');
    const tag = await page.innerText(`${DIALOG} pre`);
    await submit(page);
    const changed = { tags: ['tag:web'], expired: false, approvedRoutes: ['10.1.0.0/24'] };
    expect(await machines('bulk')).toMatchObject([changed, changed]);
    await eventually(() => lab.shell(tag));
    expect(await machines('bulk')).toMatchObject([changed, changed]);
    await press(page, 'Delete…');
    await submit(page);
    await see(page, 'main', 'No machine matches');
  });

  test('a machine gets a key and the whole line, in a browser whose clock is years behind', async () => {
    const page = await open('add');
    await page.evaluate(() => {
      const now = Date.now.bind(Date);
      Date.now = () => now() - 1e11;
    });
    await signIn(page, lab.key);
    await page.fill('input[list=known-users]', 'ann');
    await page.getByText('Exit node').click();
    await press(page, 'Create key');
    await see(page, '.result', 'Waiting for the machine');
    const line = await page.locator('.result pre').first().textContent();
    expect(line).toMatch(/^sudo tailscale up --login-server=\S+ --auth-key=hskey-auth-\S{40,} --advertise-exit-node$/);
    await page.getByText('Phone or tablet').click();
    await see(page, '.result svg[role=img] >> nth=1');
    await inspect(page, 'add-phone');
    await lab.knock('ann', 'visitor');
    await page.locator('tr', { hasText: 'visitor' }).getByRole('button', { name: 'Approve…' }).click();
    await page.fill(`${DIALOG} input`, 'ann');
    await submit(page);
    expect(await machines('visitor')).toHaveLength(1);
    await go(page, 'keys');
    await see(page, 'td', /in (5\d min|60 min|1 h)/);
  });

  test('changes elsewhere are seen, also while they do not stop and the member is slow', async () => {
    const id = await lab.addMachine('ann', 'busy');
    const page = await visit('machines?search=busy');
    await see(page, '#machine-0');
    await page.route('**/cluster/nodes?*', async (route) => {
      await sleep(600);
      await route.continue().catch(() => {});
    });
    let count = 0;
    for (const [section, where] of [
      ['machines?search=busy', '#machine-0 a'],
      [`machines/${id}`, 'article h1'],
    ] as const) {
      await go(page, section);
      const before = await page.innerText(where);
      await eventually(async () => {
        await lab.api(`/api/v1/node/${id}/rename/busy-${++count}`, {});
        expect(await page.innerText(where)).not.toBe(before);
      });
    }
  });

  test('a note stays text, and a search finds it', async () => {
    const page = await visit(`machines/${router}`);
    await press(page, 'Note…');
    await page.fill(`${DIALOG} input`, ODD);
    const line = await page.innerText(`${DIALOG} pre`);
    await submit(page);
    await lab.shell(line);
    await see(page, '.note', ODD);
    await inspect(page, 'note');
    await go(page, 'machines?search=onerror');
    await page.locator('#machine-0 a', { hasText: 'router' }).click();
    await see(page, 'article a[href$="search=onerror"]', '← Machines');
  });

  test('DNS is changed, and the page says who did it', async () => {
    const page = await visit('settings');
    await page.fill('textarea >> nth=0', 'no server');
    await press(page, 'Save');
    await see(page, 'form [role=alert]', 'is not a name server');
    await page.fill('textarea >> nth=0', '192.0.2.53');
    await press(page, 'Save');
    await see(page, 'tr', /192\.0\.2\.53.*set by/s);
    await press(page, 'Undo');
    await see(page, '.notice', 'Undone');
  });

  test('the policy editor says when another tool manages the policy', async () => {
    const page = await visit('policy');
    await see(page, EDITOR);
    const link = 'https://git.example.com/infrastructure/tailnet';
    const manage = (settings: object) => lab.api('/api/v2/tailnet/-/settings', settings, 'PATCH');
    await manage({ aclsExternallyManagedOn: true, aclsExternalLink: link });
    await see(page, '[role=note]', en.policy.external);
    expect(await page.getAttribute('[role=note] a', 'href')).toBe(link);
    await inspectAll(page, 'policy-external');
    await manage({ aclsExternallyManagedOn: false, aclsExternalLink: '' });
    await page.locator('[role=note]').waitFor({ state: 'detached' });
  });

  test('a member is drained, a join line and a backup are made, and a drill leaves a record', async () => {
    const page = await visit('cluster');
    await see(page, 'td[data-label=Relay]', '901');
    await choose(page, 'hs3', en.cluster.drain);
    await submit(page);
    await see(page, 'tr', en.cluster.draining);
    await choose(page, 'hs3', 'Undrain');
    await press(page, 'Add a member…');
    await page.click(SUBMIT);
    await see(page, `${DIALOG} pre`, /^hsraft join 127\S+ --token \S+$/);
    await page.keyboard.press('Escape');
    await Promise.all([page.waitForEvent('download'), press(page, 'Download backup')]);
    await press(page, 'Run…');
    await submit(page);
    await see(page, '.record li', 'is leader');
    await page.getByRole('button', { name: 'Save report' }).scrollIntoViewIfNeeded();
    await inspect(page, 'drill');
  });
});

describe('failures', () => {
  test("the leader dies in an edit, then the page's own member: nothing is lost, nobody is signed out", async () => {
    await eventually(async () => {
      if ((await lab.heal()) === 'hs1') await lab.api('/api/v1/cluster/transfer-leader', { to: 'hs2' });
    });
    const page = await visit('policy');
    // The worker keeps the page itself last.
    await eventually(async () => {
      const kept = await page.evaluate(async () =>
        (await (await caches.open('console-1')).keys()).map(({ url }) => url),
      );
      expect(kept).toContain(`${lab.url()}/console/`);
    });
    await paste(page, policy('survivor'));
    const leader = await lab.heal();
    lab.signal(leader, 'SIGKILL');
    await see(page, '.health', 'cannot tolerate another failure');
    const size = page.viewportSize()!;
    await page.locator('.health > button').click();
    for (const width of [375, 1200, size.width]) {
      await page.setViewportSize({ ...size, width });
      const box = (await page.locator('.health > .sheet').boundingBox())!;
      expect(box.x >= 0 && box.x + box.width <= width, `the reasons fit into ${width} pixels`).toBe(true);
    }
    await page.keyboard.press('Escape');
    await lab.heal();
    await see(page, '.health', 'Healthy, can tolerate 1 member failure');
    await press(page, 'Apply…');
    lab.signal('hs1', 'SIGKILL');
    await submit(page);
    await see(page, LIVE, /hs[23]/);
    expect(await policyInForce()).toBe(policy('survivor'));
    // Neither the next section nor a reload needs the member that the page came from.
    await go(page, 'cluster');
    await see(page, 'tr', 'unreachable');
    await page.reload();
    await see(page, 'tr', 'unreachable');
    await inspect(page, 'member-down');
    await see(page, '.incidents [data-code=member_unreachable]', 'hs1 has been unreachable');
    await inspectAll(page, 'history', 2400);
  });

  test.each([
    ['healthy', en.verdict.canLose(1)],
    ['degraded', en.verdict.noSpare],
  ])('a silent member that last reported "%s" is named instead of that verdict', async (state, verdict) => {
    const page = await visit('keys');
    const own = await ownMember(page);
    if (state === 'degraded') lab.signal(own === 'hs3' ? 'hs2' : 'hs3', 'SIGKILL');
    await see(page, '.status', verdict);
    const shown = await page.locator('.status').evaluateHandle((status) => {
      const texts: string[] = [];
      const everything = { subtree: true, childList: true, characterData: true };
      new MutationObserver(() => texts.push(status.textContent)).observe(status, everything);
      return texts;
    });
    const sinceNamed = async () => {
      const texts = await shown.jsonValue();
      const first = texts.findIndex((text) => text.includes(en.verdict.silent(own)));
      expect(first, texts.join('\n')).toBeGreaterThanOrEqual(0);
      return texts.slice(first).join('\n');
    };
    await page.route('**/cluster/events*', () => {});
    lab.signal(own, 'SIGSTOP');
    try {
      await eventually(sinceNamed);
      // Longer than it stays named after another member has sent its status.
      await sleep(6_000);
      expect(await sinceNamed()).not.toContain(verdict);
    } finally {
      lab.signal(own, 'SIGCONT');
    }
  });

  test('the Chinese page has its findings and their history in Chinese', async () => {
    await lab.heal();
    const page = await visitAs(lab.key, 'cluster', 'zh-CN');
    lab.signal('hs3', 'SIGKILL');
    await see(page, 'main .findings [data-code=member_unreachable]', 'hs3 无法访问');
    await see(page, '.incidents [data-code=member_unreachable]', /已持续.*hs3 无法访问/s);
    await page.locator('.health > button').click();
    await see(page, '.health [data-code=no_backups]');
    const texts = await page.locator('[data-code] bdi').allTextContents();
    expect(texts.filter((text) => !/\p{Script=Han}/u.test(text))).toEqual([]);
    await inspect(page, 'findings-zh');
    await lab.heal();
  });

  test('a change whose answer is lost is made once, and a member that hangs is left', async () => {
    const page = await visit('keys');
    const before = (await apiKeys()).length;
    let sent = 0;
    await page.route('**/api/v1/apikey', async (route) => {
      if (route.request().method() !== 'POST' || ++sent > 1) return route.continue();
      await route.fetch();
      await route.abort();
    });
    await press(page, 'New API key');
    await submit(page);
    const made = (await apiKeys()).slice(before);
    expect([sent > 1, made.length]).toEqual([true, 1]);
    await see(page, 'pre', made[0]!.prefix);

    await go(page, 'users');
    await beginUser(page, 'patient');
    const own = await ownMember(page);
    lab.signal(own, 'SIGSTOP');
    try {
      await Promise.all([
        see(page, '.status', new RegExp(`${en.verdict.silent(own)}|${en.verdict.noSpare}`)),
        submit(page),
      ]);
      await see(page, 'tr', 'patient');
      await see(page, LIVE, new RegExp(`(?!${own})hs\\d`));
    } finally {
      lab.signal(own, 'SIGCONT');
    }
  });

  test('without a quorum the page shows what it knows, its age, and why nothing can be changed', async () => {
    const page = await visit('users');
    await beginUser(page, 'after-quorum');
    for (const member of ['hs2', 'hs3']) lab.signal(member, 'SIGKILL');
    await see(page, '.banner', /No quorum.*(old|ago)\..*hs2, hs3/s);
    await see(page, `${DIALOG} .warn`, 'No quorum');
    await see(page, 'tr', 'ann');
    expect(await page.locator(SUBMIT).isDisabled()).toBe(true);
    await inspect(page, 'no-quorum');
    await lab.heal();
    await submit(page);
    await see(page, 'tr', 'after-quorum');
  });
});

describe('roles', () => {
  const keys = {} as Record<Role, string>;
  const ids: Record<string, string> = {};
  const LANGUAGES = [['en-GB', en] as const, ...(EXHAUSTIVE ? [['zh-CN', zh] as const] : [])];
  const ROLES = Object.keys(en.roles.names) as Role[];
  const texts = async (page: Page, selector: string) =>
    (await page.locator(selector).allTextContents()).map((text) => text.trim());
  const row = (page: Page, name: string) =>
    page.locator('tr', { has: page.locator(`strong:text-is("${name}"), strong bdi:text-is("${name}")`) });

  beforeAll(async () => {
    await lab.api('/api/v1/user', { name: 'staging' });
    ids['staging'] = await lab.addMachine('staging', 'staging-1', ['10.9.0.0/24']);
    ids['stranger'] = await lab.knock('staging', 'stranger');
    await Promise.all(
      ROLES.map(async (role) => {
        await lab.api('/api/v1/user', { name: role });
        const manages = role === 'delegated-admin' ? '--users staging --tags tag:web' : '';
        await eventually(() => lab.shell(`hsraft users set-role ${role} ${role} ${manages}`));
        ids[role] = await lab.addMachine(role, `of-${role}`);
        keys[role] = /hskey-api-\S+/.exec(
          await eventually(() => lab.shell(`hsraft apikeys create --role personal --user ${role}`)),
        )![0];
      }),
    );
  });

  test.each(ROLES)('%s sees only what the role may do', async (role) => {
    const among = (...roles: Role[]) => ['owner', 'admin', ...roles].includes(role);
    const readsAll = among('network-admin', 'it-admin', 'auditor');
    const page = await visitAs(keys[role], 'log');
    const has = async (name: string) =>
      (await page.locator('main').getByRole('button', { name, exact: true }).count()) > 0;
    const show = async (section: string, ready: string, text = '') => {
      await go(page, section);
      await see(page, ready, text);
    };
    await see(page, readsAll ? 'td summary' : '#machine-0');
    for (const [, t] of LANGUAGES) {
      if (t === zh) {
        await press(page, 'Menu');
        await page.getByLabel('Language').selectOption('zh');
        await page.keyboard.press('Escape');
      }
      await see(page, 'header .role', t.roles.names[role]);
      const ofOwnDevices = role === 'auditor' ? 0 : 1;
      expect(await page.locator('header nav a').count()).toBe(
        (readsAll ? 12 : role === 'member' ? 2 : 3) + ofOwnDevices,
      );

      const machine = role === 'member' ? role : 'staging';
      await show(`machines/${ids[machine]}`, 'article h1', machine);
      const manages = among('it-admin', 'delegated-admin');
      expect(await texts(page, 'article > header button')).toEqual([
        ...(manages || role === 'member' ? [t.common.rename] : []),
        ...(manages ? [`${t.machine.note}…`] : []),
        ...(among('network-admin') ? [t.actions.approveRoutes] : []),
        ...(manages ? [t.actions.tags, t.actions.owner] : []),
        ...(manages || role === 'member' ? [t.actions.key, t.common.delete] : []),
      ]);

      if (t === en) {
        const shared = (await texts(page, 'article > header button')).filter((text) => !text.startsWith('Note'));
        await show(`machines?search=${machine}`, '#machine-0', machine);
        await page.click('#machine-0 .menu button');
        await see(page, '[role=menu]');
        expect((await texts(page, '[role=menuitem]')).sort()).toEqual(
          [
            t.common.details,
            t.actions.copyAddress,
            ...(among('it-admin') ? [t.actions.address] : []),
            ...shared,
          ].sort(),
        );

        await show(`login/${ids['stranger']}`, 'main', role === 'auditor' ? t.login.notAllowed : 'stranger');

        await show('keys', readsAll ? 'td:has-text("hskey-api")' : '.empty');
        expect(await has(t.keys.newApi)).toBe(among('network-admin', 'it-admin'));
        expect(await offers(page, (await apiKeys())[0]!.prefix, t.keys.end)).toBe(among());
        expect(await has(t.oauth.add)).toBe(among('network-admin', 'it-admin'));
        expect(await page.locator('a[href="#/add"]').count()).toBe(role === 'auditor' ? 0 : 1);

        await show('add', readsAll ? 'td:has-text("stranger")' : 'form.card');
        expect([await has(t.add.make), await has(t.add.letIn)]).toEqual([role !== 'auditor', among('it-admin')]);
      }
      if (role === 'member') continue;

      await show('users', 'td strong', 'staging');
      expect(await offers(page, 'staging', t.users.role)).toBe(among('it-admin'));
      expect(await offers(page, 'staging', t.users.suspend)).toBe(manages);
      expect(await offers(page, 'admin', t.users.suspend)).toBe(among());
      expect(await offers(page, 'owner', t.users.suspend)).toBe(role === 'owner');
      if (!readsAll || t === zh) continue;

      await show('routes', 'h2', '10.9.0.0/24');
      expect(await has('Approve 10.9.0.0/24 staging-1')).toBe(among('network-admin'));
      await show('services', 'h1', t.frame.services);
      expect(await has(t.services.add)).toBe(among('network-admin'));
      await show('policy', EDITOR);
      expect(await has(t.policy.save)).toBe(among('network-admin'));
      await show('settings', 'textarea');
      expect(await page.isEnabled('textarea >> nth=0')).toBe(among('network-admin'));
      expect(await page.isEnabled('input[type=number]')).toBe(among());
      expect([await has(t.records.add), await has(t.webhooks.add)]).toEqual([among('network-admin'), among()]);
      await show('cluster', 'dd', 'hs3');
      expect(await has(t.cluster.add)).toBe(among());
    }
  });

  test('a role that lists logins but cannot approve them does not learn their IDs', async () => {
    for (const role of ['network-admin', 'auditor'] as const) {
      for (const path of ['logins', 'audit', 'overview']) {
        const headers = { Authorization: `Bearer ${keys[role]}` };
        const answer = await fetch(`${lab.url()}/api/v1/cluster/${path}`, { headers });
        expect(answer.status, path).toBe(200);
        expect(await answer.text(), `${role}, ${path}`).not.toContain(ids['stranger']);
      }
    }
  });

  test('a member creates a key within the limits, and only shortens an expiry', async () => {
    const page = await visitAs(keys.member, 'add');
    await page.getByLabel(en.add.life).selectOption({ label: en.add.longest });
    await page.getByLabel(en.keys.description).fill('my phone');
    await press(page, en.add.make);
    await see(page, '.result', en.add.waiting);
    await go(page, 'keys');
    await page.getByLabel(en.keys.search).fill('tablet');
    await see(page, '.empty', en.common.noMatch);
    await page.getByLabel(en.keys.search).fill('PHONE');
    await see(page, 'tr', /my phone.*needs approval.*member.*in 3 months/s);
    await go(page, `machines/${ids['member']}`);
    await press(page, en.actions.key);
    expect(await page.locator('input[value=never]').count()).toBe(0);
    await submit(page);
    await see(page, '.notice:not(:has-text("Undo"))', 'Key expiry changed');
  });

  test('a delegated admin tags only with its tags, and suspends its users', async () => {
    const page = await visitAs(keys['delegated-admin'], `machines/${ids['staging']}`);
    await press(page, en.actions.tags);
    await page.fill(`${DIALOG} input`, 'tag:db');
    await page.keyboard.press('Enter');
    await see(page, `${DIALOG} .bad`, 'only these tags: tag:web');
    await page.fill(`${DIALOG} input`, 'tag:web');
    await submitAndUndo(page, 'Tags changed');
    await go(page, 'users');
    await choose(page, 'staging', en.users.suspend);
    await submit(page);
    await choose(page, 'staging', en.users.restore);
    await submit(page);
  });

  test.each(LANGUAGES)('a role is given and its user is suspended and restored, %s', async (locale, t) => {
    const name = `leaver-${t.code.toLowerCase()}`;
    await lab.api('/api/v1/user', { name });
    await lab.addMachine(name, name);
    const own = await visitAs(await newKey({ role: 'personal', user: name }), 'keys', locale);
    const page = await visitAs(lab.key, 'users', locale);
    await choose(page, name, t.users.role);
    await page.check('input[value=delegated-admin]');
    await page.getByRole('combobox', { name: t.users.managedUsers }).fill('staging');
    await page.getByRole('combobox', { name: t.users.managedTags }).fill('tag:web');
    await page.keyboard.press('Tab');
    await inspect(page, `role-${locale}`);
    const line = await page.innerText(`${DIALOG} pre`);
    await submit(page);
    await row(page, name).getByText('staging, tag:web').waitFor();
    await eventually(() => lab.shell(line));
    await choose(page, name, t.users.role);
    await page.check('input[value=it-admin]');
    await submit(page);

    await own.reload();
    await press(own, t.keys.newApi);
    expect(await own.locator(`${DIALOG} select >> nth=0`).locator('option').count()).toBe(4);
    await own.getByLabel(t.keys.description).fill('nightly backup');
    await submit(own);
    await see(own, 'tr', new RegExp(`nightly backup.*${name}`, 's'));
    await own.screenshot({ path: `${SCREENS}/keys-creators-${locale}.png` });
    // An open page follows the role of its user.
    await lab.api(`/api/v1/cluster/users/${name}/role`, { role: 'auditor' });
    await see(own, 'header .role', t.roles.names.auditor);

    await choose(page, name, t.users.suspend);
    await page.click(SUBMIT);
    await see(page, `${DIALOG} tr`, new RegExp(`nightly backup.*${t.users.stillValid}`, 's'));
    await inspect(page, `suspended-${locale}`);
    await press(page, t.users.expireKeys);
    await see(page, `${DIALOG} tr`, t.keys.ended);
    await submit(page);
    await see(own, 'h1', t.signIn.again);
    await go(page, `machines?search=${name}`);
    await see(page, '#machine-0', t.machines.suspended);
    await go(page, 'users');
    await choose(page, name, t.users.restore);
    await submit(page);
    await go(page, 'log');
    for (const verb of ['restore user', 'suspend user', 'set user role']) await see(page, 'summary', t.log.verbs[verb]);
  });
});

describe('login provider', () => {
  const person = (name: string, Groups: string[] = [], EmailVerified = true) => ({
    Subject: name,
    Email: `${name}@example.com`,
    EmailVerified,
    Groups,
  });
  const PROVIDER = 'text=Sign in with your organization';

  beforeAll(() => {
    const people = [
      person('olga'),
      person('olga'),
      person('olga', [], false),
      person('uma'),
      person('rita', ['audit']),
      person('uma'),
      person('uma'),
    ];
    return lab.addProvider(people, {
      admin: ['olga@example.com'],
      read_only: ['oidc:audit'],
      user: ['uma@example.com'],
    });
  });

  test('an administrator signs in, again in the middle of a form, is named in the log, and signs out', async () => {
    const page = await open('users');
    await see(page, PROVIDER);
    await inspect(page, 'sign-in-provider');
    await page.click(PROVIDER);
    await beginUser(page, 'by-olga');
    const sessions = async () => (await apiKeys()).filter((key) => key.person === 'olga@example.com');
    await lab.api('/api/v1/apikey/expire', { id: (await sessions())[0]!.id });
    await page.click(PROVIDER);
    await page.locator(PROVIDER).waitFor({ state: 'detached' });
    await submit(page);
    expect(await sessions(), 'the ended one is swept').toHaveLength(1);
    await see(page, 'tr', /olga@example.com.*Confirmed by the provider.*Last confirmed/s);
    await see(page, 'tr', /by-olga.*Not checked: local user/s);
    await inspectAll(page, 'users-checked');
    await go(page, 'log');
    await see(page, 'tr', /by-olga.*oidc olga@example.com/s);
    const headers = { Authorization: `Bearer ${await page.evaluate(() => sessionStorage.getItem('hsraft.session'))}` };
    const status = async () => (await fetch(`${lab.url('hs3')}/api/v1/user`, { headers })).status;
    expect(await status()).toBe(200);
    await press(page, 'Menu');
    await press(page, 'Sign out');
    await see(page, PROVIDER);
    await eventually(async () => expect(await status()).toBe(401));
  });

  test('an unverified address has no role, and a user needs a first machine', async () => {
    const page = await open('');
    for (const why of ['no console role', 'not a user of this network yet']) {
      await page.click(PROVIDER);
      await see(page, '.why', why);
      await inspect(page, 'sign-in-refused');
      await page.click('text=Try again');
    }
  });

  test('the way back holds once, at any member, and only in the browser that began', async () => {
    const ask = (url: string, cookie = '') => fetch(url, { redirect: 'manual', headers: { cookie } });
    const cookieOf = (answer: Response) => answer.headers.get('set-cookie')!.split(';')[0]!;
    const begun = await ask(`${lab.url()}/oidc/console`);
    const back = (await ask(begun.headers.get('location')!)).headers
      .get('location')!
      .replace(lab.url(), lab.url('hs2'));
    expect((await ask(back)).status).toBe(400);
    expect(
      (
        await ask(
          back.replace(/(state=[^&]+)/, (state) => `${state}0`),
          cookieOf(begun),
        )
      ).status,
    ).toBe(403);
    const done = await ask(back, cookieOf(begun));
    await eventually(async () => {
      const session = await ask(`${lab.url('hs3')}/api/v1/cluster/session`, cookieOf(done));
      expect(await session.json()).toMatchObject({ name: 'rita@example.com', role: 'read_only' });
    });
    expect((await ask(back, cookieOf(begun))).status).toBe(403);
  });

  test('after a first machine a user sees that one alone', async () => {
    const page = await open('');
    await page.goto(`${lab.url()}/register/${await lab.knock('ann', 'umas')}`);
    await press(page, 'Approve');
    await see(page, 'h1', 'The device was added');
    await page.goto(lab.url());
    await page.click(PROVIDER);
    await see(page, '.devices td', 'umas');
    expect(await page.locator('.devices tbody tr').count()).toBe(1);
  });
});
