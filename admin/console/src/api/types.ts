/** What the API says, as far as the console reads it. Ids are strings, moments RFC 3339 or null. */

export type Moment = string | null;

/** A member of the cluster and where browsers reach it; an empty URL is where the page came from. */
export interface Endpoint {
  name: string;
  url: string;
}

export type Role = 'owner' | 'admin' | 'network-admin' | 'it-admin' | 'delegated-admin' | 'auditor' | 'member';

export type KeyRole = 'admin' | 'network_admin' | 'it_admin' | 'read_only' | 'user' | 'personal' | 'oauth_client';

/** What a delegated administrator manages; users by id. */
export interface Managed {
  users: string[];
  tags: string[];
}

export interface SessionRights {
  role: Role;
  /** Scopes, for all objects. */
  read: string[];
  write: string[];
  /** It manages the machines and pre-auth keys of its user. */
  selfService: boolean;
  manages: Managed | null;
}

export interface Session {
  token: string;
  expiresAt: string;
  role: 'admin' | 'network_admin' | 'it_admin' | 'delegated_admin' | 'read_only' | 'user';
  /** Older members send none. */
  rights?: SessionRights;
  /** Who is signed in: an API key's prefix or a person's name. */
  name: string;
  /** The user for whom it acts. */
  user: UserName | null;
  now: string;
  serverUrl: string;
  /** Of the API key behind it. */
  keyPrefix: string;
  providerUrl: string | null;
  version: string;
  members: Endpoint[];
}

export interface UserName {
  id: string;
  name: string;
}

export interface User extends UserName {
  createdAt: Moment;
  displayName: string;
  email: string;
  provider: string;
  /** Older members send none of these four. */
  role?: Role;
  roleFromProvider?: boolean;
  manages?: Managed;
  suspended?: boolean;
}

export interface SuspendedUser {
  /** Keys that the user created and that do not depend on the user. */
  programKeys: { kind: string; id: string; prefix: string; description: string; expired: boolean }[];
  /** Names of tagged machines that the user added. */
  taggedNodes: string[];
  warnings?: string[];
}

export interface Node {
  id: string;
  name: string;
  hostname: string;
  /** Null when the machine belongs to its tags. */
  user: UserName | null;
  tags: string[];
  addresses: string[];
  os: string;
  clientVersion: string;
  online: boolean;
  lastSeen: Moment;
  createdAt: Moment;
  expiry: Moment;
  expired: boolean;
  ephemeral: boolean;
  /** It waits for an administrator. */
  unapproved: boolean;
  /** Its user is suspended. */
  suspended?: boolean;
  offeredRoutes: string[];
  approvedRoutes: string[];
  /** Routes that lead through this machine now. */
  servedRoutes: string[];
  warnings: number;
}

export interface NodeDetails extends Node {
  domainName: string;
  note: string;
  osVersion: string;
  model: string;
  ssh: boolean;
  registerMethod: 'cli' | 'auth_key' | 'oidc';
  preAuthKeyId: string | null;
  machineKey: string;
  nodeKey: string;
  /** The member that holds its connection. */
  member: string | null;
  relay: { id: number; name: string } | null;
  endpoints: { address: string; kind: string }[];
  warningTexts: string[];
}

export type NodeState = 'online' | 'offline' | 'expired' | 'expiring' | 'unapproved' | 'routes' | 'warnings';

export interface NodePage {
  revision: string;
  total: number;
  counts: Record<'all' | NodeState, number>;
  nodes: Node[];
  facets?: { users: (UserName & { count: number })[]; tags: Count[]; systems: Count[] };
}

export interface Count {
  name: string;
  count: number;
}

/** One change for many machines: exactly one of these. */
export interface NodesChange {
  tags?: { add?: string[]; remove?: string[]; set?: string[] };
  user?: string;
  routes?: { approve?: string[] | 'offered'; withdraw?: string[] | 'all' };
  /** `now`, `never`, or a moment. */
  expiry?: string;
  approved?: boolean;
  delete?: true;
}

/** How a machine was before a change; sent back, it is so again. */
export interface NodeBefore {
  id: string;
  tags?: string[];
  user?: string;
  approvedRoutes?: string[];
  expiry?: Moment;
  approved?: boolean;
}

export interface NodesChanged {
  changed: number;
  refused: ({ id: string; name: string } & ProblemBody)[];
  before: NodeBefore[];
  warnings?: string[];
}

export interface ProblemBody {
  message: string;
  hsr?: string;
  why?: string;
  next?: string;
  providerUrl?: string | null;
}

export interface WaitingLogin {
  id: string;
  hostname: string;
  os: string;
  clientVersion: string;
  tags: string[];
  /** A machine that is known already and logs in again. */
  node: UserName | null;
  createdAt: Moment;
  expiresAt: Moment;
}

export interface SshCheck {
  id: string;
  source: string;
  sourceUser: string;
  destination: string;
  localUser: string;
  state: 'waiting' | 'approved' | 'rejected';
  by: string;
  createdAt: Moment;
}

export interface KeyCreator {
  /** As in the log. */
  name: string;
  user: string | null;
}

export interface PreAuthKey {
  id: string;
  user: UserName | null;
  /** Whole in the answer to its creation, masked ever after. */
  key: string;
  reusable: boolean;
  ephemeral: boolean;
  used: boolean;
  expiration: Moment;
  createdAt: Moment;
  aclTags: string[];
  description?: string;
  /** False: its machines wait for approval, where the settings ask for that. */
  preauthorized?: boolean;
  createdBy?: KeyCreator;
}

export interface ApiKey {
  /** Whose sign-in at the login provider made it. */
  person?: string;
  id: string;
  prefix: string;
  expiration: Moment;
  createdAt: Moment;
  lastSeen: Moment;
  role: KeyRole;
  /** The name of the user for whom it acts. */
  user?: string;
  /** Of an OAuth client. */
  scopes?: string[];
  description?: string;
  createdBy?: KeyCreator;
}

export interface Route {
  prefix: string;
  exit: boolean;
  nodes: RouteNode[];
}

export interface RouteNode extends UserName {
  online: boolean;
  expired: boolean;
  offered: boolean;
  approved: boolean;
  /** Traffic leads through it now. */
  serves: boolean;
  /** It takes over when the one that serves fails. */
  next: boolean;
}

export interface PolicyVersion {
  number: number;
  author: string;
  setAt: Moment;
  size: number;
  policy: string;
}

export interface Kind {
  count: number;
  names: string[];
}

export interface Impact {
  changes: { sources: Kind; destinations: Kind; gains: string[]; loses: string[] }[];
  kinds: number;
}

export interface Why {
  allowed: boolean;
  source: { name: string; address: string };
  destination: { name: string; address: string };
  port: number | null;
  rules: { rule: string; line: number; shown: string; misses: string[] }[];
  notes: string[];
}

export interface Reach {
  from: { nodes: Kind; what: string[] }[];
  to: { nodes: Kind; what: string[] }[];
}

export interface Backup {
  place: string;
  acting: boolean;
  archivedAt: Moment;
  fullAt: Moment;
  behindMs: number | null;
  verifiedAt: Moment;
  error: string;
  trialError: string;
}

export interface Member {
  id: string;
  name: string;
  peerAddress: string;
  clientUrl: string;
  version: string;
  role: 'voter' | 'learner' | 'none' | 'removed';
  state: 'leader' | 'follower' | 'unreachable' | 'unknown' | 'removed';
  draining: boolean;
  cutOffFrom: string[];
  /** For a member that the leader does not hear: those that do. Older members send none of these four. */
  reachedBy?: string[];
  stalled?: boolean;
  /** From the member that answers to this one. */
  roundTripUs?: number | null;
  bitsPerSecond?: number | null;
  clientPortClosed: string | null;
  sameState: boolean | null;
  diskFull: boolean;
  diskFreeBytes: number | null;
  scrubbedAt: Moment;
  backup: Backup | null;
  me: boolean;
  lag: number | null;
  etaSecs: number | null;
  lastContactMs: number | null;
  clockAheadMs: number | null;
  certificateEnds: Moment;
  appendP99Us: number | null;
  regionId: number;
  nodes: number;
  joinedAt: Moment;
}

export interface Status {
  /** By name of the member; only in the event stream. */
  relays?: Record<string, { region: number; nodes: number }>;
  now?: string;
  verdict: 'healthy' | 'degraded' | 'no_quorum';
  reasons: string[];
  clusterId: string;
  serverUrl: string;
  me: string;
  leader: string | null;
  summary: {
    voters: number;
    quorum: number;
    canLose: number | null;
    term: number;
    leadingSecs: number;
    seenBy: string | null;
    seenMsAgo: number;
    isFresh: boolean;
    backupAt: Moment;
    warnings: string[];
  };
  revision: number;
  featureLevel: number;
  users: number;
  nodes: number;
  nodesOnline: number;
  members: Member[];
}

export interface Waiting {
  logins: number;
  nodes: number;
  sshChecks: number;
}

export interface AuditRecord {
  number: number;
  index: number;
  at: string;
  by: string;
  from: string;
  what: string;
  changes: AuditChange[];
  left_out?: number;
}

export interface AuditChange {
  object: string;
  id: string;
  before: Record<string, unknown> | null;
  after: Record<string, unknown> | null;
}

export interface AuditLines {
  first: number;
  last: number;
  rows: { before: string; hash: string; record: AuditRecord }[];
}

export interface JoinToken {
  id: string;
  name: string;
  role: 'voter' | 'learner';
  state: 'valid' | 'used' | 'expired';
  usedBy: string | null;
  uses: number;
  used: number;
  createdAt: Moment;
  expiresAt: Moment;
}

export interface NewJoinToken {
  token: string;
  addresses: string[];
  ttlSecs: number;
}

export interface Certificates {
  members: { name: string; notAfter: Moment; daysLeft: number | null }[];
  clients: {
    member: string;
    source: string;
    names: string[];
    issuer: string;
    notAfter: Moment;
    daysLeft: number | null;
    error: string;
  }[];
  warnings: string[];
}

export interface Upgrade {
  featureLevel: number;
  commonLevel: number | null;
  canFinalize: boolean;
  members: { name: string; version: string; featureLevel: number | null; leads: boolean }[];
}

export interface Resolver {
  address: string;
  useWithExitNode: boolean;
}

export interface Dns {
  nameservers: Resolver[];
  splitDNS: Record<string, Resolver[]>;
  searchPaths: string[];
  preferences: { overrideLocalDNS: boolean; magicDNS: boolean };
}

export interface TailnetSettings {
  devicesApprovalOn: boolean;
  devicesKeyDurationDays: number;
}

export interface DrillLook {
  allowed: boolean;
  member: string;
  leader: string | null;
  term: number;
  drill: string | null;
  by: string | null;
  lastsMs: number | null;
  faults: { kind: string; lastsMs: number }[];
  frozenUntil: string | null;
}
