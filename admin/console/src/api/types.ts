// Generated from admin/openapi.json by `npm run types`. Do not edit.

/**
 * One thing that a node gains or loses. Fields that its kind does not use are empty.
 */
export interface Access {
  /**
   * For `ssh`: each connection needs a check.
   */
  check: boolean;
  /**
   * For `ssh`: a session ends when no recorder accepts it.
   */
  enforced: boolean;
  /**
   * For `ssh`: the environment variables that are accepted.
   */
  environment: string[];
  /**
   * For `ssh` as `*`: further users that are not meant.
   */
  except: string[];
  kind: AccessKind;
  /**
   * The capability of `app`, the name of an `attribute`, or the local user of `ssh`, where `*` is any user but root.
   */
  name: string;
  /**
   * For `traffic`: `*`, or ports and ranges such as `22,80-90`.
   */
  ports: string;
  /**
   * For `traffic`: `["tcp", "udp"]`, or one protocol. Clients accept ICMP wherever they accept anything else, so
   * `icmp` is listed only where nothing else is.
   */
  protocols: string[];
  /**
   * For `ssh`: the addresses of the session recorders.
   */
  recorders: string[];
  /**
   * It has no effect now, only when other routers fail or this one returns.
   */
  standby: boolean;
  /**
   * For `traffic`, `app`, `route` and `approval`.
   */
  to: Place;
  /**
   * For `app` and `attribute`: one value as JSON, if it has any.
   */
  value: string;
}

/**
 * What each of the sources gains and loses at each of the destinations other than itself.
 */
export interface AccessChange {
  /**
   * The nodes that receive the packets: for a subnet its router, for the internet the exit node. No nodes for
   * attributes and approvals, which concern the sources alone.
   */
  destinations: NodeGroup;
  /**
   * Where the packets come from: the sources themselves, or addresses behind them.
   */
  from: Place;
  /**
   * One entry for each of `gains`, in the same order.
   */
  gained: Access[];
  /**
   * `gained` as English text: `443`, `tcp:22`, `10.0.0.0/8 *`, `internet *`, `ssh as root`.
   */
  gains: string[];
  /**
   * `lost` as English text.
   */
  loses: string[];
  /**
   * One entry for each of `loses`, in the same order.
   */
  lost: Access[];
  sources: NodeGroup;
}

/**
 * The answer to "may SRC reach DST?".
 */
export interface AccessExplanation {
  /**
   * Whether the clients' routes and packet filters deliver it, once the nodes are connected.
   */
  allowed: boolean;
  destination: ConnectionEnd;
  /**
   * What the policy does not decide: offline nodes, expired keys, routes without a server.
   */
  notes: string[];
  /**
   * Absent: any port.
   */
  port: number | null;
  /**
   * The rules that let it through; where there are none, the ones that come nearest.
   */
  rules: MatchedRule[];
  source: ConnectionEnd;
  /**
   * The subnet router that delivers it, or the exit nodes that do when the source selects one of them.
   */
  through: string[];
}

/**
 * What is gained or lost.
 */
export type AccessKind = 'traffic' | 'ssh' | 'app' | 'route' | 'peer' | 'attribute' | 'approval';

/**
 * One fault.
 */
export interface ActiveFault {
  kind: string;
  lastsMs: number;
}

/**
 * IPv4 or IPv6.
 */
export type AddressFamily = 'ipv4' | 'ipv6';

/**
 * Nodes, and what may be sent from them or to them.
 */
export interface AllowedServices {
  nodes: NodeGroup;
  /**
   * `443`, `tcp:22`, `ssh as root`.
   */
  what: string[];
}

/**
 * An API key, without its secret.
 */
export interface ApiKey {
  createdAt: string | null;
  /**
   * Not in Headscale.
   */
  createdBy?: KeyCreator | null;
  /**
   * Not in Headscale.
   */
  description: string;
  expiration: string | null;
  id: string;
  lastSeen: string | null;
  /**
   * Not in Headscale: whose sign-in to the console made it.
   */
  person?: string | null;
  /**
   * `hskey-api-<12>`, without asterisks: one widely used console looks for the key that starts with it.
   */
  prefix: string;
  /**
   * Not in Headscale.
   */
  role: 'admin' | 'network_admin' | 'it_admin' | 'read_only' | 'user' | 'personal' | 'oauth_client';
  /**
   * Not in Headscale: of an OAuth client.
   */
  scopes?: string[];
  /**
   * Not in Headscale: the name of the user for whom it acts.
   */
  user?: string | null;
}

/**
 * Reply around API keys.
 */
export interface ApiKeys {
  apiKeys: ApiKey[];
}

/**
 * The fields of one object that changed.
 */
export interface AuditChange {
  /**
   * Null for a deleted object.
   */
  after: {
    [k: string]: unknown;
  } | null;
  /**
   * Null for a new object.
   */
  before: {
    [k: string]: unknown;
  } | null;
  id: string;
  /**
   * The kind of object, such as `node`; the fields depend on it.
   */
  object: string;
}

/**
 * One change in the hash chain: `hash` is the SHA-256 of `before` (64 digits) and the record as printed here.
 */
export interface AuditEntry {
  before: string;
  hash: string;
  record: AuditRecord;
}

/**
 * Rows in order; `first` and `last` are the numbers the cluster still has.
 */
export interface AuditPage {
  first: number;
  last: number;
  /**
   * With `names=true`: by kind and id, the current or last names of the objects that the rows mention. The kind
   * `caller` has the descriptions of the callers' keys, by prefix.
   */
  names?: {
    [k: string]: {
      [k: string]: string;
    };
  };
  rows: AuditEntry[];
}

/**
 * What one command changed, and who sent it.
 */
export interface AuditRecord {
  at: string;
  by: string;
  changes: AuditChange[];
  /**
   * The caller's address; empty for a caller on the member itself.
   */
  from: string;
  /**
   * The index of the Raft log.
   */
  index: number;
  /**
   * The number of further changes that are not listed.
   */
  left_out?: number | null;
  /**
   * Its position in the audit log.
   */
  number: number;
  /**
   * The user who created the caller's key, or else the one for whom it acts.
   */
  user?: string | null;
  /**
   * The command, such as `rename user`.
   */
  what: string;
}

/**
 * The state of a member's backup.
 */
export interface BackupStatus {
  /**
   * This member writes the backup now; others are on standby.
   */
  acting: boolean;
  /**
   * When everything it had applied was last archived; zero: never.
   */
  archivedAt: Timestamp;
  /**
   * How old the newest write is that might be missing; absent: nothing was archived yet.
   */
  behindMs: number | null;
  /**
   * Why the last attempt failed; empty when it did not.
   */
  error: string;
  /**
   * When its newest full was written; zero: never.
   */
  fullAt: Timestamp;
  /**
   * The log index up to which everything is archived.
   */
  index: number;
  /**
   * What people call the place.
   */
  place: string;
  /**
   * Why old backups could not be deleted; empty: they were.
   */
  pruneError: string;
  /**
   * What the last trial found; empty when nothing.
   */
  trialError: string;
  /**
   * When a backup was last restored on trial and its states compared; zero: never by this member.
   */
  verifiedAt: Timestamp;
}

/**
 * The replacement of a certificate authority.
 */
export interface CaRotation {
  begunAt: string | null;
  generation: number;
  /**
   * Members that have not moved yet.
   */
  waitingFor: string[];
}

/**
 * A certificate authority of the members.
 */
export interface CaStatus {
  daysLeft: number;
  fingerprint: string;
  generation: number;
  notAfter: string | null;
  /**
   * It signs new certificates; the other one is on its way out.
   */
  signs: boolean;
}

/**
 * Everything about certificates.
 */
export interface CertificateStatus {
  authorities: CaStatus[];
  clients: ClientCertificateInfo[];
  fetched: ManagedCertificateInfo[];
  members: MemberCertificateInfo[];
  rotation: CaRotation | null;
  warnings: string[];
}

/**
 * What a member shows to clients.
 */
export interface ClientCertificateInfo {
  daysLeft: number | null;
  /**
   * Why the newest files are not shown.
   */
  error: string;
  issuer: string;
  member: string;
  names: string[];
  notAfter: string | null;
  /**
   * `files`, `acme`, `cluster` (set with `cert set`), `self-signed` (until the first one is obtained), `none` (plain
   * HTTP).
   */
  source: string;
}

/**
 * The last line below the table of members.
 */
export interface ClusterSummary {
  /**
   * Problems of single members with the next step.
   */
  advice: string[];
  /**
   * When everything was last archived, at the member where that is most recent.
   */
  backupAt: string | null;
  /**
   * How many more voters can fail, whichever they are; absent without a quorum.
   */
  canLose: number | null;
  /**
   * The shortest election timeout, which follows network and disks.
   */
  electionTimeoutMs: number;
  /**
   * It is how they are now.
   */
  isFresh: boolean;
  leader: string | null;
  /**
   * For how long it has led.
   */
  leadingSecs: number;
  /**
   * How many voters it takes to write.
   */
  quorum: number;
  /**
   * The leader whose view of the others this is; absent if no leader had contact since this member started.
   */
  seenBy: string | null;
  /**
   * How old that view is.
   */
  seenMsAgo: number;
  term: number;
  /**
   * Absent from d730167 and older.
   */
  verdict: ClusterVerdict | null;
  voters: number;
  /**
   * Warnings that do not stop the cluster from working.
   */
  warnings: string[];
}

/**
 * How the cluster is.
 */
export type ClusterVerdict = 'healthy' | 'degraded' | 'no_quorum';

/**
 * One end of a connection.
 */
export interface ConnectionEnd {
  address: string;
  /**
   * A node's name, or empty for an address outside.
   */
  name: string;
}

export interface Count {
  count: number;
  name: string;
}

/**
 * The whole DNS configuration.
 */
export interface DnsConfiguration {
  nameservers: Resolver[];
  preferences: DnsPreferences;
  searchPaths: string[];
  splitDNS: {
    [k: string]: Resolver[];
  };
}

/**
 * Below `preferences`.
 */
export interface DnsPreferences {
  magicDNS: boolean;
  overrideLocalDNS: boolean;
}

/**
 * The state of this member during a drill.
 */
export interface DrillStatus {
  /**
   * `cluster.drills` is set here.
   */
  allowed: boolean;
  applied: number;
  by: string | null;
  /**
   * The drill under way, who runs it, and how long it lasts unless renewed.
   */
  drill: string | null;
  faults: ActiveFault[];
  /**
   * The end of the freeze window this member is in.
   */
  frozenUntil: string | null;
  lastsMs: number | null;
  /**
   * The leader that this member knows of, if any.
   */
  leader: string | null;
  member: string;
  /**
   * `?hash=true`: the state's revision and its hash.
   */
  revision: number;
  stateHash: string | null;
  term: number;
}

/**
 * A reply, with warnings about what was done.
 */
export interface EmptyWithWarnings {
  /**
   * Absent where there is nothing to say.
   */
  warnings?: string[];
}

/**
 * Where peers reach it directly.
 */
export interface EndpointInfo {
  address: string;
  kind: 'unknown' | 'local' | 'stun' | 'portmap' | 'stun_local_port' | 'explicit';
}

/**
 * An A or AAAA record; the address decides which.
 */
export interface ExtraRecord {
  /**
   * A full name, such as `wiki.example.com`.
   */
  name: string;
  /**
   * An IPv4 or IPv6 address.
   */
  value: string;
}

/**
 * Reply around extra records.
 */
export interface ExtraRecords {
  /**
   * The `CNAME` entries of the configuration: each name, and the node or record that it stands for.
   */
  aliases?: {
    [k: string]: string;
  };
  records: ExtraRecord[];
}

/**
 * What a list can be narrowed by, the most frequent first.
 */
export interface Facets {
  systems: Count[];
  tags: Count[];
  users: UserCount[];
}

/**
 * Its home region.
 */
export interface HomeRelay {
  id: number;
  name: string;
}

/**
 * An IPv4 or IPv6 prefix, such as 10.0.0.0/24.
 */
export type IpNet = string;

/**
 * What a key for nodes does.
 */
export interface KeyCapabilities {
  /**
   * Below `devices`.
   */
  devices: {
    /**
     * Below `create`.
     */
    create: {
      ephemeral: boolean;
      preauthorized: boolean;
      reusable: boolean;
      tags: string[] | null;
    };
  };
}

/**
 * Who created a key.
 */
export interface KeyCreator {
  /**
   * As in the audit log.
   */
  name: string;
  /**
   * The name of the user behind it.
   */
  user: string | null;
}

/**
 * `broken`: one has had no answer from the other for five seconds. `unknown`: there is no current measurement.
 */
export type LinkState = 'up' | 'broken' | 'unknown';

/**
 * What a delegated administrator manages.
 */
export interface Managed {
  tags: string[];
  /**
   * Ids.
   */
  users: string[];
}

/**
 * A certificate the cluster fetches.
 */
export interface ManagedCertificateInfo {
  challenge: string;
  directory: string;
  /**
   * Why the last attempt failed.
   */
  error: string;
  failures: number;
  name: string;
  notAfter: string | null;
  renewAt: string | null;
  retryAt: string | null;
  /**
   * `valid`, `ordered`, `waiting` (after a failure), `due`, `missing` (people have to bring it).
   */
  state: string;
  wantedBy: string[];
}

/**
 * A rule and how it matches.
 */
export interface MatchedRule {
  /**
   * Its line in the policy; 0 if unknown.
   */
  line: number;
  /**
   * The parts that do not match: `source`, `destination`, `port`, `protocol`, `via`; or `route` if all match, but
   * the packets do not get to a node that has the rule. Empty if the rule allows the connection.
   */
  misses: string[];
  /**
   * `acls[3]`.
   */
  rule: string;
  shown: string;
}

/**
 * What a member shows to other members.
 */
export interface MemberCertificateInfo {
  daysLeft: number | null;
  /**
   * Fingerprint of the certificate authority that signed it.
   */
  issuer: string;
  name: string;
  notAfter: string | null;
  /**
   * Hexadecimal; empty if the member had no contact lately.
   */
  serial: string;
  /**
   * Fingerprints of the certificate authorities it trusts.
   */
  trusts: string[];
}

/**
 * One member, for people and programs.
 */
export interface MemberInfo {
  /**
   * Where clients reach it besides asking DNS.
   */
  addresses: string[];
  /**
   * Within this 99 of 100 appends were synced lately; absent: nothing was written, or it says nothing.
   */
  appendP99Us: number | null;
  /**
   * The state of its backup; absent if it writes none.
   */
  backup: BackupStatus | null;
  /**
   * When everything this member had applied was last archived; absent when it keeps no backup.
   */
  backupAt: string | null;
  /**
   * The same way, in the last large transfer or throughput test.
   */
  bitsPerSecond: number | null;
  certificateEnds: string | null;
  /**
   * Why its port for clients is closed; empty: it is open; absent: it does not say.
   */
  clientPortClosed: string | null;
  clientUrl: string;
  /**
   * How far its clock is ahead of the leader's.
   */
  clockAheadMs: number | null;
  /**
   * Voters that it does not reach or that do not reach it; they keep a learner from voting.
   */
  cutOffFrom: string[];
  /**
   * Free bytes below its data folder; absent when not known.
   */
  diskFreeBytes: number | null;
  /**
   * Its disk is almost full: it takes no changes and does not lead.
   */
  diskFull: boolean;
  /**
   * It leads no more, says it is not ready, and sends its clients elsewhere.
   */
  draining: boolean;
  /**
   * When it will have caught up at the current rate.
   */
  etaSecs: number | null;
  id: string;
  /**
   * How often it was started; absent from programs that do not say.
   */
  incarnation: number;
  joinedAt: string | null;
  lag: number | null;
  lastContactMs: number | null;
  /**
   * The one that answered.
   */
  me: boolean;
  name: string;
  /**
   * Nodes whose stream is open there.
   */
  nodes: number;
  peerAddress: string;
  /**
   * Entries it took a second, lately.
   */
  perSecond: number | null;
  /**
   * Members that reach it although the leader does not: then it runs, and the network is at fault.
   */
  reachedBy: string[];
  regionId: number;
  /**
   * `none`: not in the membership yet.
   */
  role: 'voter' | 'learner' | 'none' | 'removed';
  /**
   * From the member that answers to this one.
   */
  roundTripUs: number | null;
  /**
   * Its state is the others', as last compared; absent: not compared yet.
   */
  sameState: boolean | null;
  /**
   * When its disk was last read through and was whole; absent: not since it was made.
   */
  scrubbedAt: string | null;
  /**
   * Entries wait for it, and it takes none.
   */
  stalled: boolean;
  state: 'leader' | 'follower' | 'unreachable' | 'unknown' | 'removed';
  version: string;
}

/**
 * The network between two members.
 */
export interface MemberLink {
  /**
   * Their names.
   *
   * @minItems 2
   * @maxItems 2
   */
  members: [string, string];
  /**
   * The longer of what the two measure; absent unless the link is up.
   */
  roundTripUs: number | null;
  state: LinkState;
}

/**
 * Where browsers reach a member.
 */
export interface MemberUrl {
  name: string;
  url: string;
}

/**
 * What one member runs.
 */
export interface MemberVersion {
  /**
   * What its program can do; absent: it does not say.
   */
  featureLevel: number | null;
  leads: boolean;
  name: string;
  version: string;
}

/**
 * A user or a node by id and name.
 */
export interface Named {
  id: string;
  name: string;
}

/**
 * A new token, whole; shown once.
 */
export interface NewJoinToken {
  /**
   * Addresses a joiner can call, this member's first.
   */
  addresses: string[];
  token: string;
  ttlSecs: number;
}

/**
 * A new webhook, with what it signs with; shown once.
 */
export interface NewWebhook {
  id: string;
  /**
   * Empty for chat services, which have their own.
   */
  secret: string;
}

/**
 * A node.
 */
export interface Node {
  approvedRoutes: string[];
  availableRoutes: string[];
  createdAt: string | null;
  discoKey: string;
  expiry: string | null;
  /**
   * What consoles written before 0.28 read instead of `tags`.
   */
  forcedTags: string[];
  givenName: string;
  id: string;
  invalidTags: string[];
  ipAddresses: string[];
  lastSeen: string | null;
  machineKey: string;
  name: string;
  nodeKey: string;
  /**
   * Not in Headscale: free text of an operator. Clients never get it.
   */
  note: string;
  online: boolean;
  preAuthKey: PreAuthKey | null;
  registerMethod: RegisterMethod;
  subnetRoutes: string[];
  tags: string[];
  user: User | null;
  validTags: string[];
  /**
   * Not in Headscale: what the client finds wrong with its machine, a sentence each.
   */
  warnings: string[];
}

/**
 * How a node was: the fields that a change has changed.
 */
export interface NodeBefore {
  approved?: boolean | null;
  approvedRoutes?: IpNet[] | null;
  /**
   * When a key ends; none: never.
   */
  expiry?: string | null;
  id: string;
  tags?: string[] | null;
  user?: string | null;
}

/**
 * How many fit apart from the wanted state, by state.
 */
export interface NodeCounts {
  all: number;
  expired: number;
  expiring: number;
  offline: number;
  online: number;
  routes: number;
  unapproved: number;
  warnings: number;
}

/**
 * Its row in a list, and the rest.
 */
export interface NodeDetails {
  addresses: string[];
  approvedRoutes: IpNet[];
  clientVersion: string;
  createdAt: string | null;
  /**
   * Empty without a base domain.
   */
  domainName: string;
  /**
   * Several machines use its keys, probably clones.
   */
  duplicated: boolean;
  endpoints: EndpointInfo[];
  ephemeral: boolean;
  expired: boolean;
  expiry: string | null;
  hostname: string;
  id: string;
  lastSeen: string | null;
  machineKey: string;
  /**
   * The member that holds its stream.
   */
  member: string | null;
  model: string;
  name: string;
  nodeKey: string;
  note: string;
  offeredRoutes: IpNet[];
  online: boolean;
  os: string;
  osVersion: string;
  preAuthKeyId: string | null;
  registerMethod: NodeRegisterMethod;
  relay: HomeRelay | null;
  servedRoutes: IpNet[];
  ssh: boolean;
  /**
   * Its user is suspended.
   */
  suspended: boolean;
  tags: string[];
  unapproved: boolean;
  /**
   * A subnet router that is connected but fails its probes; another router takes its routes if there is one.
   */
  unresponsive: boolean;
  /**
   * The owner; none: it belongs to its tags.
   */
  user: Named | null;
  warningTexts: string[];
  /**
   * How many its client reports.
   */
  warnings: number;
}

/**
 * Reply around a node.
 */
export interface NodeDetailsReply {
  node: NodeDetails;
}

/**
 * Nodes that the policies treat alike.
 */
export interface NodeGroup {
  count: number;
  /**
   * The first twenty.
   */
  names: string[];
}

/**
 * Ids of nodes.
 */
export interface NodeIds {
  nodes: string[];
}

/**
 * A page of them.
 */
export interface NodePage {
  counts: NodeCounts;
  facets?: Facets | null;
  nodes: NodeRow[];
  revision: string;
  /**
   * How many fit.
   */
  total: number;
}

/**
 * Both directions, by what is allowed.
 */
export interface NodeReach {
  from: AllowedServices[];
  to: AllowedServices[];
}

/**
 * How a node was registered (Headscale's `register_method`).
 */
export type NodeRegisterMethod = 'cli' | 'auth_key' | 'oidc';

/**
 * A node as a row of a list.
 */
export interface NodeRow {
  addresses: string[];
  approvedRoutes: IpNet[];
  clientVersion: string;
  createdAt: string | null;
  /**
   * Several machines use its keys, probably clones.
   */
  duplicated: boolean;
  ephemeral: boolean;
  expired: boolean;
  expiry: string | null;
  hostname: string;
  id: string;
  lastSeen: string | null;
  name: string;
  offeredRoutes: IpNet[];
  online: boolean;
  os: string;
  servedRoutes: IpNet[];
  /**
   * Its user is suspended.
   */
  suspended: boolean;
  tags: string[];
  unapproved: boolean;
  /**
   * A subnet router that is connected but fails its probes; another router takes its routes if there is one.
   */
  unresponsive: boolean;
  /**
   * The owner; none: it belongs to its tags.
   */
  user: Named | null;
  /**
   * How many its client reports.
   */
  warnings: number;
}

/**
 * Exactly one of these.
 */
export type NodesChange =
  | {
      tags: TagsChange;
    }
  | {
      user: string;
    }
  | {
      routes: RoutesChange;
    }
  | {
      expiry: string;
    }
  | {
      approved: boolean;
    }
  | {
      delete: boolean;
    };

/**
 * What was done.
 */
export interface NodesChanged {
  before: NodeBefore[];
  changed: number;
  refused: RefusedNode[];
  /**
   * Names in the current policy that match nothing any more.
   */
  warnings: string[];
}

/**
 * The whole text of a new API key.
 */
export interface OneApiKey {
  apiKey: string;
}

/**
 * Reply around one node.
 */
export interface OneNode {
  node: Node;
}

/**
 * Reply around one pre-auth key.
 */
export interface OnePreAuthKey {
  preAuthKey: PreAuthKey;
}

/**
 * A reply, with warnings about what was done.
 */
export interface OneUserWithWarnings {
  user: User;
  /**
   * Absent where there is nothing to say.
   */
  warnings?: string[];
}

/**
 * Addresses of a node, or behind it.
 */
export interface Place {
  /**
   * Only these addresses and prefixes. Empty: all of the kind; never empty for `subnet`.
   */
  addresses: string[];
  /**
   * Without these addresses and prefixes. Only where `addresses` is empty.
   */
  except: string[];
  /**
   * Only this family, although the source has both. Only where `addresses` is empty.
   */
  family: AddressFamily | null;
  kind: PlaceKind;
}

/**
 * Where addresses are.
 */
export type PlaceKind = 'node' | 'subnet' | 'internet' | 'privateIpv6';

/**
 * The policy text and since when it holds.
 */
export interface Policy {
  policy: string;
  updatedAt: string | null;
}

/**
 * The result of checking a policy.
 */
export interface PolicyCheckReply {
  /**
   * What is taken, but written in a way that will not last or does nothing.
   */
  warnings: string[];
}

/**
 * Not in Headscale: the versions of the policy.
 */
export interface PolicyHistory {
  history: PolicyVersion[];
}

/**
 * What a policy would change.
 */
export interface PolicyImpact {
  /**
   * Empty: everybody reaches what they reached before, and has the same peers, routes and attributes.
   */
  changes: AccessChange[];
  /**
   * How many kinds of nodes were compared.
   */
  kinds: number;
  /**
   * Nodes that have no access under any policy now: expired, suspended, or waiting for approval.
   */
  omitted: NodeGroup;
}

/**
 * Not in Headscale: one version of the policy that was in force.
 */
export interface PolicyVersion {
  author: string;
  number: number;
  policy: string;
  setAt: string | null;
  /**
   * Bytes of the text.
   */
  size: number;
}

/**
 * A pre-auth key; `key` is whole in the answer to its creation and masked ever after.
 */
export interface PreAuthKey {
  aclTags: string[];
  createdAt: string | null;
  /**
   * Not in Headscale.
   */
  createdBy?: KeyCreator | null;
  /**
   * Not in Headscale.
   */
  description: string;
  ephemeral: boolean;
  expiration: string | null;
  id: string;
  key: string;
  /**
   * Not in Headscale: its nodes need no approval.
   */
  preauthorized: boolean;
  reusable: boolean;
  used: boolean;
  user: User | null;
}

/**
 * Reply around pre-auth keys.
 */
export interface PreAuthKeys {
  preAuthKeys: PreAuthKey[];
}

/**
 * A node came online or went offline.
 */
export interface PresenceEvent {
  lastSeen: string | null;
  /**
   * Null if the node was deleted.
   */
  name: string | null;
  node: string;
  online: boolean;
}

/**
 * An error of `/api/v1`. It has `code`, `message` and `details` of Headscale up to 0.29, and `title`, `status` and
 * `detail` of 0.30 (RFC 9457).
 */
export interface Problem {
  /**
   * The gRPC status code.
   */
  code: number;
  /**
   * The same as `message`.
   */
  detail: string;
  /**
   * @maxItems 0
   */
  details: [];
  /**
   * The error code, such as `HSR-1003`.
   */
  hsr: string;
  message: string;
  /**
   * What to do next.
   */
  next: string;
  /**
   * The HTTP status.
   */
  status: number;
  title: string;
  /**
   * The usual cause.
   */
  why: string;
}

/**
 * A key that does not depend on its creator.
 */
export interface ProgramKey {
  description: string;
  /**
   * This request has expired it.
   */
  expired: boolean;
  id: string;
  /**
   * `API key`, `OAuth client` or `pre-auth key`.
   */
  kind: string;
  prefix: string;
}

/**
 * A node that stays as it is, and why.
 */
export interface RefusedNode {
  hsr: string;
  id: string;
  message: string;
  name: string;
  next: string;
  why: string;
}

/**
 * How a node came in.
 */
export type RegisterMethod =
  'REGISTER_METHOD_UNSPECIFIED' | 'REGISTER_METHOD_AUTH_KEY' | 'REGISTER_METHOD_CLI' | 'REGISTER_METHOD_OIDC';

/**
 * A member's DERP region, and how many online nodes have their home there.
 */
export interface RelayUse {
  nodes: number;
  region: number;
}

/**
 * A name server.
 */
export interface Resolver {
  address: string;
  /**
   * Also used while a node uses an exit node.
   */
  useWithExitNode: boolean;
}

/**
 * The role of a user. `admin/src/access/rights.rs` says what each may do.
 */
export type Role = 'owner' | 'admin' | 'network-admin' | 'it-admin' | 'auditor' | 'member' | 'delegated-admin';

/**
 * A prefix; `0.0.0.0/0` stands for both exit routes.
 */
export interface RouteInfo {
  exit: boolean;
  nodes: RouteNode[];
  prefix: IpNet;
}

/**
 * Reply around routes.
 */
export interface RouteList {
  routes: RouteInfo[];
}

/**
 * A user or a node by id and name.
 */
export interface RouteNode {
  approved: boolean;
  expired: boolean;
  id: string;
  name: string;
  /**
   * It would take over from the node that serves.
   */
  next: boolean;
  offered: boolean;
  online: boolean;
  /**
   * Traffic leads through it.
   */
  serves: boolean;
}

export type RouteSelection = string | string[];

export interface RoutesChange {
  /**
   * Routes, or `offered`.
   */
  approve?: RouteSelection;
  /**
   * Routes, or `all`.
   */
  withdraw?: RouteSelection;
}

/**
 * A whole backup, as the API hands it out.
 */
export interface SavedBackup {
  /**
   * Base64.
   */
  data: string;
  file: string;
}

/**
 * A session, and what a page needs to begin.
 */
export interface Session {
  expiresAt: string;
  keyPrefix: string;
  members: MemberUrl[];
  /**
   * Who is signed in, for people.
   */
  name: string;
  now: string;
  providerUrl: string | null;
  rights: SessionRights;
  role: 'admin' | 'network_admin' | 'it_admin' | 'delegated_admin' | 'read_only' | 'user';
  serverUrl: string;
  token: string;
  /**
   * The user for whom the session acts.
   */
  user: Named | null;
  version: string;
}

/**
 * What a session may do, so that pages offer no more.
 */
export interface SessionRights {
  manages: Managed | null;
  /**
   * Scopes for all objects.
   */
  read: string[];
  role: Role;
  /**
   * It may rename, delete and expire the nodes of its user, and create pre-auth keys for that user.
   */
  selfService: boolean;
  write: string[];
}

/**
 * JSON, unlike the 401 of other paths, which consoles of Headscale compare with one word.
 */
export interface SignedOut {
  hsr: string;
  message: string;
  next: string;
  /**
   * Where to sign in through the login provider, if anybody can.
   */
  providerUrl: string | null;
  why: string;
}

/**
 * One question.
 */
export interface SshCheckInfo {
  /**
   * Who decided.
   */
  by: string;
  createdAt: string | null;
  decidedAt: string | null;
  /**
   * The node it connects to, and under which name.
   */
  destination: string;
  id: string;
  localUser: string;
  /**
   * The node that connects, and whose it is.
   */
  source: string;
  sourceUser: string;
  state: 'waiting' | 'approved' | 'rejected';
}

/**
 * Reply around checks.
 */
export interface SshCheckList {
  checks: SshCheckInfo[];
}

/**
 * The status in the event stream.
 */
export interface StatusEvent {
  applied: number;
  clusterId: string;
  committed: number;
  featureLevel: number;
  lastLog: number;
  leader: string | null;
  /**
   * One for each pair of members.
   */
  links: MemberLink[];
  me: string;
  members: MemberInfo[];
  nodes: number;
  nodesOnline: number;
  now: string;
  /**
   * Why it is not healthy, and what to do; in whole sentences.
   */
  reasons: string[];
  /**
   * By the name of the member.
   */
  relays: {
    [k: string]: RelayUse;
  };
  revision: number;
  serverUrl: string;
  summary: ClusterSummary;
  users: number;
  verdict: ClusterVerdict;
}

/**
 * A reply, with warnings about what was done.
 */
export interface SuspendedUserWithWarnings {
  /**
   * How many nodes have left the maps.
   */
  nodes: number;
  /**
   * Valid keys that the user created for programs, also through other keys.
   */
  programKeys: ProgramKey[];
  /**
   * Names of tagged nodes that the user registered, or that came with a key created by the user.
   */
  taggedNodes: string[];
  user: User;
  /**
   * Absent where there is nothing to say.
   */
  warnings?: string[];
}

export interface TagsChange {
  add?: string[];
  remove?: string[];
  set?: string[] | null;
}

/**
 * The settings of the tailnet. Those that a cluster lacks are always off.
 */
export interface TailnetSettings {
  aclsExternalLink: string;
  aclsExternallyManagedOn: boolean;
  devicesApprovalOn: boolean;
  devicesAutoUpdatesOn: boolean;
  /**
   * 0: node keys do not expire.
   */
  devicesKeyDurationDays: number;
  /**
   * Follows `cert_dns` in the configuration.
   */
  httpsEnabled: boolean;
  networkFlowLoggingOn: boolean;
  postureIdentityCollectionOn: boolean;
  regionalRoutingOn: boolean;
  usersApprovalOn: boolean;
  usersRoleAllowedToJoinExternalTailnets: string;
}

/**
 * A key of either kind.
 */
export interface TailscaleKey {
  /**
   * The secret of a client as `tailscale up --auth-key` takes it, beside `key`.
   */
  authKey?: string;
  capabilities?: KeyCapabilities | null;
  created: string;
  /**
   * Not at Tailscale.
   */
  createdBy?: KeyCreator | null;
  description: string;
  expires?: string | null;
  expirySeconds?: number | null;
  id: string;
  /**
   * Used up, or over.
   */
  invalid: boolean;
  /**
   * Whole in the answer to its making, and nowhere else.
   */
  key?: string;
  keyType: 'auth' | 'client' | 'api';
  scopes?: string[];
  tags?: string[];
  userId?: string;
}

/**
 * Keys in a list.
 */
export interface TailscaleKeys {
  keys: TailscaleKey[];
}

/**
 * The status, and the time of day at the member that tells it: the clock of a browser may be wrong.
 */
export interface TimedStatus {
  applied: number;
  clusterId: string;
  committed: number;
  featureLevel: number;
  lastLog: number;
  leader: string | null;
  /**
   * One for each pair of members.
   */
  links: MemberLink[];
  me: string;
  members: MemberInfo[];
  nodes: number;
  nodesOnline: number;
  now: string;
  /**
   * Why it is not healthy, and what to do; in whole sentences.
   */
  reasons: string[];
  revision: number;
  serverUrl: string;
  summary: ClusterSummary;
  users: number;
  verdict: ClusterVerdict;
}

/**
 * Milliseconds since 1970.
 */
export type Timestamp = number;

/**
 * The receiver's reply to a test event.
 */
export interface Tried {
  /**
   * Its HTTP status.
   */
  status: number;
}

/**
 * The state of the upgrade.
 */
export interface UpgradeStatus {
  /**
   * What the program of the member that answers can do.
   */
  answeredByLevel: number;
  /**
   * Every program can do more than the cluster does: finalize raises it.
   */
  canFinalize: boolean;
  /**
   * For how long that has been so, as the leader saw it.
   */
  commonForSecs: number;
  /**
   * What every program can do; absent: some member does not say.
   */
  commonLevel: number | null;
  /**
   * What the cluster does.
   */
  featureLevel: number;
  /**
   * Who loses which access when it is finalized, a sentence each.
   */
  losses?: string[];
  members: MemberVersion[];
}

/**
 * A user.
 */
export interface User {
  createdAt: string | null;
  displayName: string;
  email: string;
  id: string;
  /**
   * Not in Headscale: of a delegated administrator.
   */
  manages?: Managed | null;
  name: string;
  profilePicUrl: string;
  provider: string;
  providerId: string;
  /**
   * Not in Headscale.
   */
  role: Role;
  /**
   * Not in Headscale: the role follows `oidc.console` at each sign-in.
   */
  roleFromProvider?: boolean;
  /**
   * Not in Headscale.
   */
  suspended: boolean;
}

/**
 * A user or a node by id and name.
 */
export interface UserCount {
  count: number;
  id: string;
  name: string;
}

/**
 * Reply around users.
 */
export interface Users {
  users: User[];
}

/**
 * How much waits for a person.
 */
export interface Waiting {
  logins: number;
  nodes: number;
  sshChecks: number;
}

export interface WaitingLogin {
  clientVersion: string;
  createdAt: string | null;
  expiresAt: string | null;
  hostname: string;
  id: string;
  /**
   * The node that its machine is already.
   */
  node: Named | null;
  os: string;
  /**
   * Where the request came from, or the proxy if that is not in `trusted_proxies`. Null before feature level 7.
   */
  sourceAddress: string | null;
  /**
   * Those it asks for.
   */
  tags: string[];
}

/**
 * Reply around logins.
 */
export interface WaitingLogins {
  logins: WaitingLogin[];
}

/**
 * What the requests of a webhook look like: signed JSON in Tailscale's form, or a text message for a chat service.
 */
export type WebhookFormat = 'json' | 'slack' | 'wecom' | 'dingtalk' | 'feishu';

/**
 * A webhook without its secret.
 */
export interface WebhookInfo {
  /**
   * What was not delivered yet: entries of the audit log, including those it does not subscribe to, and its events
   * of presence and key expiry.
   */
  behind: number;
  createdAt: string | null;
  /**
   * Empty: the default events.
   */
  events: string[];
  format: WebhookFormat;
  id: string;
  url: string;
}

/**
 * Reply around webhooks.
 */
export interface WebhookList {
  webhooks: WebhookInfo[];
}
