/** What a session may do. The server decides (`admin/src/access`); this follows it, so that pages offer no more. */
import type { ApiKey, Managed, NodeRow, NodesChange, PreAuthKey, Role, Session, User } from '../api/types';

const SCOPES = [
  'api_access_tokens',
  'auth_keys',
  'devices:core',
  'devices:posture_attributes',
  'devices:routes',
  'dns',
  'feature_settings',
  'oauth_keys',
  'policy_file',
  'services',
  'users',
  'cluster',
] as const;

export type Scope = (typeof SCOPES)[number];
/** What an OAuth client can ask for. */
export const CLIENT_SCOPES = ['all', ...SCOPES.filter((scope) => scope !== 'cluster')] as const;
export type KeyRole = ApiKey['role'];

/** What each role changes, for all objects. */
const WRITES: Record<Role, readonly Scope[]> = {
  owner: SCOPES,
  admin: SCOPES,
  'network-admin': ['policy_file', 'dns', 'devices:routes', 'services', 'api_access_tokens', 'oauth_keys'],
  'it-admin': ['users', 'devices:core', 'devices:posture_attributes', 'auth_keys', 'api_access_tokens', 'oauth_keys'],
  'delegated-admin': [],
  auditor: [],
  member: [],
};

export const ROLES = Object.keys(WRITES) as Role[];

/** The roles of keys and sessions, as roles of users. */
export const ROLE_OF_KEY: Partial<Record<string, Role>> = {
  read_only: 'auditor',
  network_admin: 'network-admin',
  it_admin: 'it-admin',
  admin: 'admin',
  user: 'member',
};

/** What a page needs to read; the others are open to all, for their own objects. */
const PAGES: Partial<Record<string, Scope>> = {
  overview: 'cluster',
  groups: 'policy_file',
  routes: 'devices:routes',
  services: 'services',
  policy: 'policy_file',
  access: 'policy_file',
  settings: 'feature_settings',
  cluster: 'cluster',
  log: 'cluster',
};

const readsOf = (role: Role) => (role === 'member' || role === 'delegated-admin' ? [] : SCOPES);

type Owned = Pick<NodeRow, 'user' | 'tags'>;
type Person = Pick<User, 'id' | 'role'>;
type SignedIn = Pick<Session, 'user' | 'rights'>;

export class Rights {
  readonly role: Role;
  /** The id of the user whose machines and pre-auth keys it manages as that user. */
  readonly own: string | undefined;
  readonly manages: Managed | null;
  readonly #user: string | undefined;
  readonly #read: readonly string[];
  readonly #write: readonly string[];

  constructor(session: SignedIn | null) {
    const rights = session?.rights;
    this.role = rights?.role ?? 'member';
    this.own = rights?.selfService ? session?.user?.id : undefined;
    this.manages = rights?.manages ?? null;
    this.#user = session?.user?.id;
    this.#read = rights?.read ?? [];
    this.#write = rights?.write ?? [];
  }

  read(scope: Scope): boolean {
    return this.#read.includes(scope);
  }

  write(scope: Scope): boolean {
    return this.#write.includes(scope);
  }

  open(page: string): boolean {
    if (page === 'mine') return this.own !== undefined;
    if (page === 'users') return this.seeOthers;
    // It also lists what waits for approval.
    if (page === 'add') return this.addMachines || this.read('devices:core');
    if (page === 'diagnose') return this.write('devices:core') || this.manages !== null;
    const scope = PAGES[page];
    return !scope || this.read(scope);
  }

  /** The page that the console opens with. */
  get home(): string {
    if (this.open('overview')) return 'overview';
    return this.open('mine') && !this.seeOthers ? 'mine' : 'machines';
  }

  get seeOthers(): boolean {
    return this.read('users') || this.manages !== null;
  }

  /** Creating a pre-auth key, for anybody at all. */
  get addMachines(): boolean {
    return this.write('auth_keys') || this.manages !== null || this.own !== undefined;
  }

  get changeSomeNodes(): boolean {
    return this.write('devices:core') || this.write('devices:routes') || this.addMachines;
  }

  /** Approval, tags, owner, note and any expiry. */
  administerNode(node: Owned): boolean {
    return this.write('devices:core') || this.#managesObject(node.user?.id, node.tags);
  }

  /** Name, deletion and an earlier expiry, which owners may change too. */
  changeNode(node: Owned): boolean {
    return this.administerNode(node) || this.#owns(node.user?.id, node.tags);
  }

  /** Attributes grant access, so nobody sets them on a machine of their own. */
  setAttributes(node: Owned): boolean {
    const isOwn = node.tags.length === 0 && node.user?.id === this.#user;
    return this.write('devices:posture_attributes') && !(isOwn && this.#user !== undefined);
  }

  /** Whether a change can be taken back. `owner` is whose the machine was before. */
  undo(change: NodesChange, node: Owned, owner: Person | undefined): boolean {
    if ('delete' in change) return false;
    if ('expiry' in change) return this.administerNode(node);
    const returnsToOwner = 'user' in change || ('tags' in change && node.tags.length === 0);
    return !returnsToOwner || this.#covers('admin') || (owner !== undefined && this.actFor('devices:core', owner));
  }

  /** The only tags that it may hand out; null: any. */
  tags(scope: 'devices:core' | 'auth_keys'): string[] | null {
    return this.write(scope) ? null : [...(this.manages?.tags ?? []), ...(this.manages?.roleTags ?? [])];
  }

  /** Whoever gives a user a machine or a key gets that user's access, and so needs the rights of the user's role. */
  actFor(scope: Scope, user: Person): boolean {
    const role = user.role ?? 'member';
    return (this.write(scope) || (role === 'member' && this.#managesObject(user.id, []))) && this.#covers(role);
  }

  /** Also deleting. */
  renameUser(user: Person): boolean {
    return this.write('users') && this.actFor('users', user) && this.#passesOwner(user.role);
  }

  /** The roles that it may give this user. */
  rolesFor(user: Person): Role[] {
    if (!this.renameUser(user)) return [];
    return ROLES.filter((role) => this.#covers(role) && this.#passesOwner(role));
  }

  suspend(user: Person): boolean {
    const isReached = this.write('users') || this.actFor('users', user);
    const isOutranked = user.role === 'admin' && !this.#covers('admin');
    return isReached && !isOutranked && this.#passesOwner(user.role);
  }

  restore(user: Person): boolean {
    return this.suspend(user) && this.actFor('users', user);
  }

  createPreAuthKey(user: Person): boolean {
    return user.id === this.own || this.actFor('auth_keys', user);
  }

  /** Such a key approves no machine, and its life is limited. */
  isSelfService(user: string | undefined): boolean {
    return this.#owns(user, []) && !this.write('auth_keys');
  }

  expirePreAuthKey({ user, aclTags }: Pick<PreAuthKey, 'aclTags'> & Pick<Owned, 'user'>): boolean {
    return this.write('auth_keys') || this.#managesObject(user?.id, aclTags) || this.#owns(user?.id, aclTags);
  }

  /** The roles of API keys that it may create, the weakest first. */
  keyRoles(users: Person[]): KeyRole[] {
    if (!this.write('api_access_tokens')) return [];
    const fixed = (['read_only', 'network_admin', 'it_admin', 'admin'] as const).filter((role) =>
      this.#covers(ROLE_OF_KEY[role]!),
    );
    const ofUsers = (['user', 'personal'] as const).filter((role) => users.some((one) => this.keyFor(role, one)));
    return [...fixed, ...ofUsers];
  }

  /** An API key that acts for a user. A personal one follows every later role of that user. */
  keyFor(role: KeyRole, user: Person): boolean {
    if (user.id === this.own) return true;
    return role === 'personal' ? this.#covers('admin') && this.#passesOwner(user.role) : this.actFor('auth_keys', user);
  }

  /** `user` is the one for whom the key acts. */
  expireApiKey({ role, scopes = [] }: Pick<ApiKey, 'role' | 'scopes'>, user: Person | undefined): boolean {
    if (!this.write(role === 'oauth_client' ? 'oauth_keys' : 'api_access_tokens')) return false;
    const held = role === 'personal' ? (user?.role ?? 'admin') : (ROLE_OF_KEY[role] ?? 'admin');
    const writes = role === 'oauth_client' ? scopes.filter((scope) => !scope.endsWith(':read')) : WRITES[held];
    return this.#covers('admin') || writes.every((scope) => this.#write.includes(scope));
  }

  /** Whether it may let an OAuth client write in this scope. */
  grant(scope: (typeof CLIENT_SCOPES)[number]): boolean {
    return scope === 'all' ? this.#covers('admin') : this.write(scope);
  }

  #covers(role: Role): boolean {
    const writes = role === 'delegated-admin' ? (['users', 'devices:core', 'auth_keys'] as const) : WRITES[role];
    return readsOf(role).every((scope) => this.read(scope)) && writes.every((scope) => this.write(scope));
  }

  /** Only owners decide about owners. */
  #passesOwner(role: Role | undefined): boolean {
    return role !== 'owner' || this.role === 'owner';
  }

  #owns(user: string | undefined, tags: string[]): boolean {
    return user !== undefined && user === this.own && tags.length === 0;
  }

  /** A delegation reaches no user who has a role. Of those, the server shows it only the objects of its own user. */
  #managesObject(user: string | undefined, tags: string[]): boolean {
    const { manages } = this;
    if (!manages) return false;
    const roles = tags.some((tag) => manages.tags.includes(tag)) ? manages.roleTags : [];
    if (!tags.every((tag) => manages.tags.includes(tag) || roles?.includes(tag))) return false;
    return user === undefined || (user !== this.own && manages.users.includes(user));
  }
}
