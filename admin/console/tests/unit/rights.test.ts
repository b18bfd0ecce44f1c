import { expect, test } from 'vitest';
import type { Role, SessionRights } from '../../src/api/types';
import { Rights, ROLES, type KeyRole } from '../../src/state/rights';

const KEYS = ['api_access_tokens', 'oauth_keys'];
const NETWORK = ['policy_file', 'dns', 'devices:routes', 'services'];
const IT = ['users', 'devices:core', 'devices:posture_attributes', 'auth_keys'];
const ALL = [...KEYS, ...NETWORK, ...IT, 'feature_settings', 'cluster'];
const WRITE: Partial<Record<Role, string[]>> = {
  owner: ALL,
  admin: ALL,
  'network-admin': [...KEYS, ...NETWORK],
  'it-admin': [...KEYS, ...IT],
};

/** What the server sends for a personal key of the user `me`. */
function rightsOf(role: Role, more: Partial<SessionRights> = {}): Rights {
  const rights = {
    role,
    read: role === 'member' || role === 'delegated-admin' ? [] : ALL,
    write: WRITE[role] ?? [],
    selfService: role !== 'auditor',
    manages: role === 'delegated-admin' ? { users: ['ci', 'me'], tags: ['tag:ci'] } : null,
    ...more,
  };
  return new Rights({ user: { id: 'me', name: 'me' }, rights });
}

const user = (role: Role, id = 'other') => ({ id, name: id, role });
const node = (id: string) => ({ user: { id, name: id }, tags: [] });
const tagged = (...tags: string[]) => ({ user: null, tags });
const key = (id: string, ...aclTags: string[]) => ({ user: id ? { id, name: id } : null, aclTags });
const expires = (may: Rights, role: KeyRole, of?: Role, scopes: string[] = []) =>
  may.expireApiKey({ role, scopes }, of && user(of));

/** A letter for each role that may: Owner, Admin, Network admin, IT admin, Delegated admin, aUditor, Member. */
const TABLE: [string, string, (may: Rights) => boolean][] = [
  ['open machines', 'OANIDUM', (may) => may.open('machines')],
  ['open keys', 'OANIDUM', (may) => may.open('keys')],
  ['open users', 'OANIDU.', (may) => may.open('users')],
  ['open services', 'OANI.U.', (may) => may.open('services')],
  ['open routes', 'OANI.U.', (may) => may.open('routes')],
  ['open the policy', 'OANI.U.', (may) => may.open('policy')],
  ['open settings', 'OANI.U.', (may) => may.open('settings')],
  ['open the cluster', 'OANI.U.', (may) => may.open('cluster')],
  ['open the log', 'OANI.U.', (may) => may.open('log')],
  ['add machines', 'OANID.M', (may) => may.addMachines],
  ['select machines', 'OANID.M', (may) => may.changeSomeNodes],

  ['rename an own machine', 'OANID.M', (may) => may.changeNode(node('me'))],
  ['tag an own machine', 'OA.I...', (may) => may.administerNode(node('me'))],
  ['rename a machine of another', 'OA.I...', (may) => may.changeNode(node('other'))],
  ['tag a machine of a managed user', 'OA.ID..', (may) => may.administerNode(node('ci'))],
  ['change a machine with a managed tag', 'OA.ID..', (may) => may.administerNode(tagged('tag:ci'))],
  ['change one with a further tag', 'OA.I...', (may) => may.changeNode(tagged('tag:ci', 'tag:db'))],
  ['hand out any tag', 'OA.I...', (may) => may.tags('devices:core') === null],
  ['undo an own expiry', 'OA.I...', (may) => may.undo({ expiry: 'now' }, node('me'), undefined)],
  ['undo a deletion', '.......', (may) => may.undo({ delete: true }, node('ci'), undefined)],
  ['move back to a managed user', 'OA.ID..', (may) => may.undo({ user: 'x' }, node('ci'), user('member', 'ci'))],
  ['untag back to an admin', 'OA.....', (may) => may.undo({ tags: {} }, node('other'), user('admin'))],

  ['rename a managed user', 'OA.I...', (may) => may.renameUser(user('member', 'ci'))],
  ['rename a network admin', 'OA.....', (may) => may.renameUser(user('network-admin'))],
  ['rename or delete an owner', 'O......', (may) => may.renameUser(user('owner'))],
  ['change the role of an owner', 'O......', (may) => may.rolesFor(user('owner')).length > 0],
  ['change the role of an admin', 'OA.....', (may) => may.rolesFor(user('admin')).length > 0],
  ['suspend a managed user', 'OA.ID..', (may) => may.suspend(user('member', 'ci'))],
  ['suspend one who got a role', 'OA.I...', (may) => may.suspend(user('auditor', 'ci'))],
  ['suspend a network admin', 'OA.I...', (may) => may.suspend(user('network-admin'))],
  ['restore a network admin', 'OA.....', (may) => may.restore(user('network-admin'))],
  ['suspend an admin', 'OA.....', (may) => may.suspend(user('admin'))],
  ['suspend an owner', 'O......', (may) => may.suspend(user('owner'))],

  ['create an own pre-auth key', 'OANID.M', (may) => may.createPreAuthKey(user(may.role, 'me'))],
  ['only within limits', '..N.D.M', (may) => may.isSelfService('me')],
  ['create one for a managed user', 'OA.ID..', (may) => may.createPreAuthKey(user('member', 'ci'))],
  ['create one for an admin', 'OA.....', (may) => may.createPreAuthKey(user('admin'))],
  ['expire an own one', 'OANID.M', (may) => may.expirePreAuthKey(key('me'))],
  ['expire one of a managed tag', 'OA.ID..', (may) => may.expirePreAuthKey(key('', 'tag:ci'))],
  ['expire a tagged one of oneself', 'OA.I...', (may) => may.expirePreAuthKey(key('me', 'tag:ci'))],

  ['create a personal key for another', 'OA.....', (may) => may.keyFor('personal', user('member'))],
  ['create a personal key for an owner', 'O......', (may) => may.keyFor('personal', user('owner'))],
  ['expire a read-only key', 'OANI...', (may) => expires(may, 'read_only')],
  ['expire an admin key', 'OA.....', (may) => expires(may, 'admin')],
  ['expire a personal key of an IT admin', 'OA.I...', (may) => expires(may, 'personal', 'it-admin')],
  ['expire a client for DNS', 'OAN....', (may) => expires(may, 'oauth_client', undefined, ['dns', 'all:read'])],
  ['expire a client for all', 'OA.....', (may) => expires(may, 'oauth_client', undefined, ['all'])],
];

test.each(TABLE)('%s: %s', (_, expected, isAllowed) => {
  expect(ROLES.map((role, index) => (isAllowed(rightsOf(role)) ? 'OANIDUM'[index] : '.')).join('')).toBe(expected);
});

test('nobody grants more than they have', () => {
  const granted = (role: Role) => rightsOf(role).rolesFor(user('member'));
  expect(granted('owner')).toEqual(ROLES);
  expect(granted('admin')).toEqual(ROLES.slice(1));
  expect(granted('it-admin')).toEqual(['it-admin', 'delegated-admin', 'auditor', 'member']);
  expect(granted('network-admin')).toEqual([]);
  const keys = (role: Role) => rightsOf(role).keyRoles([user('member')]);
  expect(keys('network-admin')).toEqual(['read_only', 'network_admin']);
  expect(keys('it-admin')).toEqual(['read_only', 'it_admin', 'user']);
  expect(keys('auditor')).toEqual([]);
});

test('a key without a user has no machines of its own', () => {
  const may = rightsOf('network-admin', { selfService: false });
  expect([may.addMachines, may.changeNode(node('me')), may.changeSomeNodes]).toEqual([false, false, true]);
});
