import { describe, expect, test } from 'vitest';
import type { Finding, MemberInfo, TimedStatus } from '../../src/api/types';
import { en } from '../../src/i18n/en';
import { zh } from '../../src/i18n/zh';
import { command, commands, quote } from '../../src/text/commands';
import { toCsv } from '../../src/text/csv';
import { bytes, relative, span } from '../../src/text/format';
import { namesIn, placeOf } from '../../src/text/policy';
import { isTag } from '../../src/text/tags';
import { onlineSteps } from '../../src/text/timeline';
import { isNetwork, upLine } from '../../src/text/up';
import { commandOf, textOf } from '../../src/text/findings';
import { headline } from '../../src/text/verdict';

test('a name cannot end a command', () => {
  expect(quote('laptop-1')).toBe('laptop-1');
  expect(quote('a b')).toBe("'a b'");
  expect(quote("x'; rm -rf /")).toBe("'x'\\''; rm -rf /'");
  expect(quote('')).toBe("''");
  expect(command('nodes', 'rename', '--identifier', 7, '$(id)')).toBe("hsraft nodes rename --identifier 7 '$(id)'");
  expect(commands(['1', '2'], (id) => ['nodes', 'delete', '--identifier', id])).toBe(
    'hsraft nodes delete --identifier 1\nhsraft nodes delete --identifier 2',
  );
});

test('a name cannot become a formula', () => {
  expect(
    toCsv([
      ['a', '=1+1', '"x",y'],
      ['-2', '@z', 'é'],
    ]),
  ).toBe('\ufeffa,\'=1+1,"""x"",y"\r\n\'-2,\'@z,é\r\n');
});

test('spans are told in one unit', () => {
  const cases: [number, string][] = [
    [4_200, '4 s'],
    [61_000, '1 min'],
    [3 * 3_600_000, '3 h'],
    [3 * 86_400_000, '3 days'],
    [7 * 86_400_000 - 1_000, '7 days'],
    [90 * 86_400_000, '3 months'],
    [800 * 86_400_000, '2 years'],
  ];
  for (const [length, text] of cases) expect(span(en, length)).toBe(text);
  expect(relative(en, 1_000_000, 1_005_000)).toBe('just now');
  expect(relative(en, 0, 120_000)).toBe('2 min ago');
  expect(relative(en, 120_000, 0)).toBe('in 2 min');
  expect([0, 1023, 1536, 41e9].map(bytes)).toEqual(['0 B', '1023 B', '1.5 KiB', '38 GiB']);
});

test('the line for a machine is whole', () => {
  const wish = {
    server: 'https://hs.example.com',
    key: 'hskey-auth-x',
    routes: ['10.0.0.0/24', '10.1.0.0/16'],
    exitNode: true,
    acceptRoutes: true,
    ssh: true,
    hostname: 'box',
  };
  expect(upLine({ ...wish, system: 'linux' })).toBe(
    'sudo tailscale up --login-server=https://hs.example.com --auth-key=hskey-auth-x --advertise-routes=10.0.0.0/24,10.1.0.0/16 --advertise-exit-node --accept-routes --ssh --hostname=box',
  );
  expect(upLine({ ...wish, system: 'windows', routes: [], exitNode: false, hostname: "o'x" })).toBe(
    "tailscale up --login-server=https://hs.example.com --auth-key=hskey-auth-x '--hostname=o''x'",
  );
});

test('networks and tags are told from other words', () => {
  expect(['10.0.0.0/24', 'fd00::/64', '0.0.0.0/0'].every(isNetwork)).toBe(true);
  expect(['10.0.0.0', '10.0.0.0/33', '300.0.0.0/8', 'x/8', '/'].some(isNetwork)).toBe(false);
  expect(['tag:web-1', 'tag:Web', 'tag:db_eu', 'tag:2fa', 'tag:北京'].every(isTag)).toBe(true);
  expect(['web', 'tag:', 'Tag:web', 'tag:a b', `tag:${'x'.repeat(252)}`].some(isTag)).toBe(false);
});

test('where a policy is wrong', () => {
  expect(placeOf('parsing policy from bytes: line 3, column 5: expected a value')).toEqual({
    place: { line: 3, column: 5 },
    text: 'expected a value',
  });
  expect(placeOf('a test fails')).toEqual({ place: null, text: 'a test fails' });
});

test('names that a policy can use', () => {
  const text = '{"groups": {"group:ops": ["ann@"]}, "hosts": {"printer": "10.0.0.9"}, "tagOwners": {"tag:web": []}}';
  const names = namesIn(text, ['ann', 'bob@example.com'], ['tag:db']);
  for (const name of ['group:ops', 'printer', 'tag:web', 'tag:db', 'ann@', 'bob@example.com', 'autogroup:member']) {
    expect(names).toContain(name);
  }
});

describe('the verdict', () => {
  const member = (name: string, more: Partial<MemberInfo> = {}): MemberInfo => ({
    id: name,
    name,
    peerAddress: '',
    clientUrl: '',
    version: '',
    role: 'voter',
    state: 'follower',
    draining: false,
    cutOffFrom: [],
    clientPortClosed: null,
    sameState: null,
    diskFull: false,
    diskFreeBytes: null,
    scrubbedAt: null,
    backup: null,
    me: false,
    lag: 0,
    etaSecs: null,
    lastContactMs: 100,
    clockAheadMs: 0,
    certificateEnds: null,
    appendP99Us: null,
    regionId: 0,
    nodes: 0,
    joinedAt: null,
    addresses: [],
    backupAt: null,
    bitsPerSecond: null,
    incarnation: 0,
    perSecond: null,
    reachedBy: [],
    roundTripUs: null,
    stalled: false,
    storesEntries: true,
    canLead: true,
    mayBeAway: true,
    ...more,
  });
  const status = (verdict: TimedStatus['verdict'], canLose: number | null, members: MemberInfo[]): TimedStatus =>
    ({
      verdict,
      reasons: ['from the server'],
      summary: { voters: members.length, canLose },
      members,
    }) as unknown as TimedStatus;
  const three = [member('hs1', { state: 'leader', me: true }), member('hs2'), member('hs3')];

  test('is one sentence', () => {
    expect(headline(en, status('healthy', 1, three))).toBe('Healthy, can tolerate 1 member failure');
    expect(headline(en, status('healthy', 2, three))).toBe('Healthy, can tolerate 2 member failures');
    expect(headline(en, status('healthy', 0, three.slice(0, 1)))).toBe('Healthy, but there is only one member');
    expect(headline(en, status('degraded', 0, three))).toBe('Available, but cannot tolerate another failure');
    expect(headline(en, status('no_quorum', null, three))).toBe('No quorum: changes are not possible');
  });

  const finding = (code: string) =>
    ({
      code,
      subject: 'hs2',
      summary: 'English',
      text: 'English text',
      translations: { zh: { summary: '中文', text: '中文内容' } },
    }) as unknown as Finding;

  test('shows a finding in the language of the page', () => {
    expect(textOf(en, finding('member_drained')).text).toBe('English text');
    expect(textOf(zh, finding('member_drained')).text).toBe('中文内容');
  });

  test('does not offer to replace a member that may return', () => {
    expect(commandOf(finding('member_drained'))).toBe('hsraft member undrain hs2');
    expect(commandOf(finding('different_state'))).toBe('hsraft member token create --name hs2');
    expect(commandOf(finding('member_unreachable'))).toBeUndefined();
    expect(commandOf(finding('cut_off_from_leader'))).toBeUndefined();
  });
});

test('the chart shows the lowest number of a period, and begins with the number before its range', () => {
  const period = (at: number, least: number, last: number) => ({
    began: new Date(at).toISOString(),
    least,
    most: 9,
    last,
  });
  const steps = onlineSteps([period(0, 0, 5), period(50, 1, 6), period(60, 2, 7)], 10, 30, 66);
  expect(steps.map(({ at, count }) => [at, count])).toEqual([
    [30, 5],
    [50, 1],
    [60, 2],
    [63, 7],
  ]);
});
