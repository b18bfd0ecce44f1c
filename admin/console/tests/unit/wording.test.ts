import { describe, expect, test } from 'vitest';
import type { Access, AuditChange, AuditRecord, MemberLink, NodeRow, Place } from '../../src/api/types';
import { en } from '../../src/i18n/en';
import { zh } from '../../src/i18n/zh';
import { accessText } from '../../src/text/access';
import { actor, fieldText, subject } from '../../src/text/audit';
import { problemBadge, routeBadges } from '../../src/text/badges';
import { parseClaims } from '../../src/text/claims';
import { serveCommand } from '../../src/text/commands';
import { linkState, places } from '../../src/text/links';
import { findUsers } from '../../src/text/users';

describe('the log', () => {
  const names = { node: { 1: 'web1', 2: 'web2' }, user: { 1: 'ann' }, caller: { abc: 'deploy' } };
  const change = (object: string, id: string, after = {}): AuditChange => ({ object, id, before: null, after });
  const record = (what: string, changes: AuditChange[], more = {}): AuditRecord => {
    return { number: 1, index: 1, at: '', by: 'api key abc', from: '', what, changes, ...more };
  };
  const [web1, web2] = [change('node', '1'), change('node', '2')];

  test.each([
    ['web1', record('register with key', [web1, change('pre-auth key', '7')])],
    ['web1 and 1 other', record('elapse', [web1, web2])],
    ['web1 and at least 1 other', record('backfill addresses', [web1, web2], { left_out: 9 })],
    ['version 3', record('set policy', [web1, change('policy', '3')])],
    [
      'https://a.example',
      record('create webhook', [change('secret', 's'), change('webhook', 'f', { to: 'https://a.example' })]),
    ],
    ['then', record('rename node', [change('node', '1', { name: 'then' })])],
    ['web2: custom:oncall', record('set node attribute', [change('attribute', '2/custom:oncall')])],
    ['#9', record('approve routes', [change('node', '9')])],
  ])('names and counts only what a record is about: %s', (expected, one) => {
    expect(subject(en, one, names)).toBe(expected);
  });

  test('replaces ids in fields, and keeps the key beside its description', () => {
    expect([fieldText('manages_users', ['1', '5'], names), fieldText('note', '1', names)]).toEqual(['ann, #5', '1']);
    expect(actor(record('', [], { user: 'ann' }), names)).toEqual({ name: 'deploy (ann)', key: 'api key abc' });
    expect(actor(record('', []), undefined)).toEqual({ name: 'api key abc', key: '' });
  });
});

test('badges tell of clones and silent routers, and not of approvals without a route', () => {
  const texts = (node: Partial<NodeRow>) => problemBadge(en, node as NodeRow).map(({ text }) => text);
  expect([texts({ duplicated: true, warnings: 1 }), texts({ unresponsive: true }), texts({})]).toEqual([
    ['Duplicated'],
    ['Not responding'],
    [],
  ]);
  expect(routeBadges(en, { offeredRoutes: [], approvedRoutes: ['10.0.0.0/24', '0.0.0.0/0'] })).toEqual([]);
});

test('a link is healthy only by a current measurement', () => {
  const links: MemberLink[] = [{ members: ['a', 'b'], state: 'up', roundTripUs: 70_400 }];
  expect(linkState(en, links, ['b', 'a'], true)).toEqual({ kind: 'good', text: '70 ms' });
  const unknown = [
    linkState(en, links, ['a', 'b'], false),
    linkState(en, links, ['a', 'c'], true),
    linkState(en, [], ['a', 'b'], true),
  ];
  expect(unknown.map(({ text }) => text)).toEqual(['unknown', 'unknown', 'unknown']);
});

test.each([2, 3, 4, 5, 7])('%i members have separate places inside the picture', (count) => {
  const points = places(count).map(({ x, y }) => [Math.round(x), Math.round(y)]);
  expect(new Set(points.map(String)).size).toBe(count);
  expect(points.flat().every((value) => value >= 0 && value <= 100)).toBe(true);
});

test("access is worded in both languages, or else in the server's English", () => {
  const node: Place = { kind: 'node', addresses: [], except: [], family: null };
  const access = (fields: Partial<Access>): Access => ({
    ...{ kind: 'traffic', standby: false, to: node, protocols: ['tcp', 'udp'], ports: '*', name: '', value: '' },
    ...{ except: [], check: false, recorders: [], enforced: false, environment: [] },
    ...fields,
  });
  const internet = access({ to: { ...node, kind: 'internet' } });
  expect(accessText(zh, internet, '')).toBe('互联网：所有端口');
  expect(
    [
      access({ protocols: ['tcp'], ports: '22', standby: true }),
      access({ to: { ...node, kind: 'internet', family: 'ipv4', except: ['1.1.1.1'] }, ports: '80,443' }),
      access({ kind: 'ssh', name: '*', except: ['git'], check: true }),
      access({ kind: 'newer' as Access['kind'] }),
      undefined,
    ].map((one) => accessText(en, one, 'as sent')),
  ).toEqual([
    'tcp port 22 (router or service host on standby or offline)',
    'the internet (IPv4 only) (except 1.1.1.1): ports 80,443',
    'SSH as any user except root, git (after a check)',
    'as sent',
    'as sent',
  ]);
});

test('the suggested serve command covers all ports of a service', () => {
  const suggested = (...ports: string[]) => serveCommand({ name: 'svc:db', ports }).match(/--t.*/g);
  expect(suggested('tcp:5432', 'tcp:80')).toEqual(['--tcp=5432 127.0.0.1:5432', '--tcp=80 127.0.0.1:80']);
  expect(suggested('tcp:80', 'udp:53')).toEqual(['--tun']);
});

test('no claim rule is dropped from a form', () => {
  expect(parseClaims(' ref = refs/heads/* \r\n\nenv=a=b')).toEqual({
    rules: { ref: 'refs/heads/*', env: 'a=b' },
    wrong: '',
  });
  for (const wrong of ['env', 'env=', '=prod', 'ref=other'])
    expect(parseClaims(`ref=main\n${wrong}`).wrong).toBe(wrong);
});

test('a user is found by name or mail address, the exact spelling first', () => {
  const users = [
    { name: 'Ann', email: '' },
    { name: 'ann', email: 'ann@example.com' },
  ];
  const found = ['ann', 'ANN', 'Ann@Example.com', 'bob', ''].map((text) =>
    findUsers(users, text).map(({ name }) => name),
  );
  expect(found).toEqual([['ann'], ['Ann', 'ann'], ['ann'], [], []]);
});
