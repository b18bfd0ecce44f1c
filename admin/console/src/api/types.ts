// Generated from admin/openapi.json by `npm run types`. Do not edit.

/**
 * One kind of access that a node gains or loses. Fields that do not apply to the kind are empty.
 */
export interface Access {
  /**
   * For `ssh`: whether each connection requires a check.
   */
  check: boolean;
  /**
   * For `ssh`: whether a session is terminated when no recorder accepts it.
   */
  enforced: boolean;
  /**
   * For `ssh`: the environment variables that are accepted.
   */
  environment: string[];
  /**
   * For `ssh` as `*`: additional users that are excluded.
   */
  except: string[];
  kind: AccessKind;
  /**
   * The capability of `app`, the name of an `attribute`, or the local user of `ssh`, where `*` is any user except
   * root. The service of `hosting`, or the app of `connector`.
   */
  name: string;
  /**
   * For `traffic`: `*`, or ports and ranges such as `22,80-90`.
   */
  ports: string;
  /**
   * For `traffic`: `["tcp", "udp"]`, or one protocol. Clients accept ICMP wherever they accept anything else, so
   * `icmp` is listed only when it is the only protocol.
   */
  protocols: string[];
  /**
   * For `ssh`: the addresses of the session recorders.
   */
  recorders: string[];
  /**
   * Whether the access takes effect only when other routers fail, this router comes back online, or a host begins to
   * serve the service.
   */
  standby: boolean;
  /**
   * The destination, for `traffic`, `app`, `route` and `approval`.
   */
  to: Place;
  /**
   * For `app` and `attribute`: one value as JSON, if it has any. For `connector`: the domains.
   */
  value: string;
}

/**
 * The access that each source gains and loses at each destination other than itself.
 */
export interface AccessChange {
  /**
   * The nodes that receive the packets: the router for a subnet, or the exit node for the internet. Services are
   * listed by name, such as `svc:web`, and never together with nodes. Empty for changes that affect only the sources.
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
 * What one rule allows each source at each destination other than itself.
 */
export interface AccessEntry {
  /**
   * All with the same `to`.
   */
  access: Access[];
  /**
   * Nodes or services. For a subnet or the internet, the routers.
   */
  destinations: NodeGroup;
  /**
   * Where the packets come from: the sources themselves, or addresses behind them.
   */
  from: Place;
  /**
   * The rule's line, or 0 if the policy has no rules.
   */
  line: number;
  /**
   * A source must meet one of these postures. Nodes that meet none are not among the sources.
   */
  postures: string[];
  /**
   * The rule's location, such as `grants[3]` or `ssh[0]`.
   */
  rule: string;
  sources: NodeGroup;
  /**
   * `access` as English text.
   */
  what: string[];
}

/**
 * An explanation of whether a source can reach a destination.
 */
export interface AccessExplanation {
  /**
   * Whether the clients' routes and packet filters allow the connection when both nodes are online. A service
   * also needs a host that serves the port, and a domain needs a connector that is online.
   */
  allowed: boolean;
  /**
   * The apps of the app connectors that are involved.
   */
  apps: string[];
  /**
   * The application capabilities that the source has at the destination, such as that of Taildrop.
   */
  capabilities: string[];
  /**
   * The answer for all nodes, if an end is a user, tag or group. The other fields concern one pair: the first nodes of
   * users and tags, or with a group a pair that is not allowed, if there is one.
   */
  coverage?: Coverage | null;
  destination: ConnectionEnd;
  /**
   * Conditions outside the policy that affect the connection, such as offline nodes, expired keys and routes that no
   * node serves.
   */
  notes: string[];
  /**
   * The destination port. Absent means any port.
   */
  port: number | null;
  /**
   * The rules that allow the connection or, if there are none, the closest rules.
   */
  rules: MatchedRule[];
  source: ConnectionEnd;
  /**
   * The subnet router that forwards the traffic, or the exit nodes that forward it when the source selects one of
   * them. For a service, the host that this source uses. For a domain, its connectors.
   */
  through: string[];
  /**
   * When `allowed` or `capabilities` changes because a custom attribute of the source expires. Null if neither does.
   */
  until: string | null;
}

/**
 * The kind of access that is gained or lost.
 */
export type AccessKind =
  'traffic' | 'ssh' | 'app' | 'route' | 'peer' | 'attribute' | 'approval' | 'hosting' | 'connector';

/**
 * The access between the nodes of groups and tags.
 */
export interface AccessMatrix {
  access: Access[];
  /**
   * The pairs that have any access.
   */
  cells: MatrixCell[];
  /**
   * The number of nodes for each of `names`.
   */
  counts: number[];
  /**
   * The groups and tags that have nodes, and `autogroup:member`.
   */
  names: string[];
  /**
   * `access` as English text.
   */
  what: string[];
}

/**
 * The access to and from a subject.
 */
export interface AccessReview {
  /**
   * Who reaches the subject.
   */
  inbound: AccessEntry[];
  /**
   * How many of its nodes can connect.
   */
  nodes: number;
  /**
   * The subject's nodes that are expired, suspended or awaiting approval, and so have no access.
   */
  omitted: NodeGroup;
  /**
   * What the subject reaches. Empty for `*`, whose `inbound` has all access.
   */
  outbound: AccessEntry[];
  sets: NodeSet[];
  subject: string;
  /**
   * The subject's users without a node that can connect. Their access is not listed.
   */
  usersWithoutNodes: string[];
}

/**
 * An injected fault.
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
 * An `ipPool` of `nodeAttrs`.
 */
export interface AddressPool {
  ranges: IpNet[];
  targets: string[];
}

/**
 * A group of nodes and the traffic that is allowed from or to them.
 */
export interface AllowedServices {
  nodes: NodeGroup;
  /**
   * The allowed access, such as `443`, `tcp:22` or `ssh as root`.
   */
  what: string[];
}

/**
 * An API key, without its secret.
 */
export interface ApiKey {
  createdAt: string | null;
  /**
   * Not in Headscale: the creator of the key.
   */
  createdBy?: KeyCreator | null;
  /**
   * Not in Headscale: a description of the key's purpose.
   */
  description: string;
  expiration: string | null;
  id: string;
  lastSeen: string | null;
  /**
   * Not in Headscale: the person whose console sign-in created the key.
   */
  person?: string | null;
  /**
   * The key's prefix, `hskey-api-<12>`. It has no asterisks, so that consoles can match it against the full key.
   */
  prefix: string;
  /**
   * Not in Headscale: the key's role.
   */
  role:
    'admin' | 'network_admin' | 'it_admin' | 'read_only' | 'user' | 'personal' | 'oauth_client' | 'federated_identity';
  /**
   * Not in Headscale: the scopes of an OAuth client.
   */
  scopes?: string[];
  /**
   * Not in Headscale: the name of the user for whom the key acts.
   */
  user?: string | null;
}

/**
 * A list of API keys.
 */
export interface ApiKeys {
  apiKeys: ApiKey[];
  /**
   * Not in Headscale: the value to pass as `after` for the next page, if there is one.
   */
  next?: string;
}

/**
 * A connector of an app.
 */
export interface AppConnectorNode {
  id: string;
  name: string;
  online: boolean;
}

/**
 * An app of app connectors.
 */
export interface AppOverview {
  connectors: AppConnectorNode[];
  domains: string[];
  name: string;
}

/**
 * The changed fields of one object.
 */
export interface AuditChange {
  /**
   * The new values. Null for a deleted object.
   */
  after: {
    [k: string]: unknown;
  } | null;
  /**
   * The previous values. Null for a new object.
   */
  before: {
    [k: string]: unknown;
  } | null;
  id: string;
  /**
   * The kind of object, such as `node`; the fields depend on it.
   */
  object: string;
  /**
   * The long lists of which `before` has only the removed elements, and `after` only the added ones.
   */
  partial?: string[];
}

/**
 * An entry in the audit log's hash chain. `hash` is the SHA-256 of `before` (64 digits) followed by the record as
 * returned here.
 */
export interface AuditEntry {
  before: string;
  hash: string;
  record: AuditRecord;
}

/**
 * A page of audit log entries, in order. `first` and `last` are the oldest and newest numbers that the cluster
 * retains.
 */
export interface AuditPage {
  first: number;
  last: number;
  /**
   * With `names=true`, the current or last known names of the objects in the entries, by kind and id. The kind
   * `caller` contains the descriptions of the callers' keys, by prefix.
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
   * The hash of the last entry before this one that is not routine.
   */
  follows?: string | null;
  /**
   * The caller's address. Empty for a caller on the member's own host.
   */
  from: string;
  /**
   * The Raft log index.
   */
  index: number;
  /**
   * The number of further changes that are not listed.
   */
  left_out?: number | null;
  /**
   * The position in the audit log.
   */
  number: number;
  /**
   * For a restore, the number of the last entry in the backup.
   */
  restored_after?: number | null;
  /**
   * Whether a node or a job caused the change. Such entries are discarded first.
   */
  routine?: boolean;
  /**
   * The user who created the caller's key or, if there is none, the user for whom the key acts.
   */
  user?: string | null;
  /**
   * The command, such as `rename user`.
   */
  what: string;
}

/**
 * The backup status of a member.
 */
export interface BackupStatus {
  /**
   * Whether this member currently writes the backup. The other members are on standby.
   */
  acting: boolean;
  /**
   * When all entries that the member had applied were last backed up. Zero means never.
   */
  archivedAt: Timestamp;
  /**
   * The age of the newest write that may be missing from the backup, in milliseconds. Absent if nothing has been
   * backed up yet.
   */
  behindMs: number | null;
  /**
   * The error of the last backup attempt. Empty if it succeeded.
   */
  error: string;
  /**
   * When the member's newest full backup was written. Zero means never.
   */
  fullAt: Timestamp;
  /**
   * The log index up to which all entries are backed up.
   */
  index: number;
  /**
   * The backup location, in a form for display.
   */
  place: string;
  /**
   * The error that prevented old backups from being deleted. Empty if there was none.
   */
  pruneError: string;
  /**
   * The error of the last test restore. Empty if it succeeded.
   */
  trialError: string;
  /**
   * When this member last verified a backup with a test restore. Zero means never.
   */
  verifiedAt: Timestamp;
}

/**
 * The progress of a CA rotation.
 */
export interface CaRotation {
  begunAt: string | null;
  generation: number;
  /**
   * The members that have not switched to the new CA yet.
   */
  waitingFor: string[];
}

/**
 * A CA that issues member certificates.
 */
export interface CaStatus {
  daysLeft: number;
  fingerprint: string;
  generation: number;
  notAfter: string | null;
  /**
   * Whether this CA signs new certificates. A CA that does not is being retired.
   */
  signs: boolean;
}

/**
 * The part that has failed. `code` is more precise.
 */
export type Cause =
  | 'no_quorum'
  | 'halted'
  | 'slow_transfer'
  | 'cluster_time_ahead'
  | 'missing_report'
  | 'old_copy'
  | 'disk'
  | 'disk_full'
  | 'clock'
  | 'dns'
  | 'tls'
  | 'peer_port_inbound'
  | 'peer_port_outbound'
  | 'public_port_blocked'
  | 'client_port_closed'
  | 'process_hangs'
  | 'unreachable'
  | 'cut_off_from_leader'
  | 'broken_link'
  | 'different_state'
  | 'stalled'
  | 'stale'
  | 'lagging'
  | 'drained'
  | 'not_connected'
  | 'other';

/**
 * The status of all certificates in the cluster.
 */
export interface CertificateStatus {
  authorities: CaStatus[];
  clients: ClientCertificateInfo[];
  fetched: ManagedCertificateInfo[];
  /**
   * The same with their codes and translations.
   */
  findings: Finding[];
  members: MemberCertificateInfo[];
  rotation: CaRotation | null;
  warnings: string[];
}

/**
 * The result of checking a user with the identity provider.
 */
export type CheckState =
  'confirmed' | 'offboarded' | 'held' | 'failing' | 'overdue' | 'token-lost' | 'no-token' | 'not-linked';

/**
 * The certificate that a member presents to clients.
 */
export interface ClientCertificateInfo {
  daysLeft: number | null;
  /**
   * The reason why the newest certificate files could not be loaded.
   */
  error: string;
  issuer: string;
  member: string;
  names: string[];
  notAfter: string | null;
  /**
   * The source of the certificate: `files`, `acme`, `cluster` (set with `cert set`), `self-signed` (until the first
   * certificate is obtained), `none` (plain HTTP) or `unknown` (the member does not report).
   */
  source: string;
}

/**
 * A summary of the cluster's health.
 */
export interface ClusterSummary {
  /**
   * Problems with individual members, each with the recommended action.
   */
  advice: string[];
  /**
   * The time of the most recent complete backup by any member.
   */
  backupAt: string | null;
  /**
   * How many more voters can fail in the worst case. Absent without a quorum.
   */
  canLose: number | null;
  /**
   * The minimum election timeout, which adapts to network and disk latency.
   */
  electionTimeoutMs: number;
  /**
   * `advice` and `warnings` with their codes and translations.
   */
  findings: Finding[];
  /**
   * Whether that report is current.
   */
  isFresh: boolean;
  leader: string | null;
  /**
   * How long the current leader has been the leader, in seconds.
   */
  leadingSecs: number;
  /**
   * Those of `warnings` that say that something is down, such as a service, an app or the identity provider.
   */
  outages?: string[];
  /**
   * The number of voters that a write requires.
   */
  quorum: number;
  /**
   * The number of outages and faults that ended in the last 24 hours.
   */
  recentIncidents: number;
  /**
   * The leader that reported the state of the other members. Absent if no leader has been in contact since this
   * member started.
   */
  seenBy: string | null;
  /**
   * The age of that report, in milliseconds.
   */
  seenMsAgo: number;
  term: number;
  /**
   * The overall health.
   */
  verdict: ClusterVerdict | null;
  voters: number;
  /**
   * Warnings that do not stop the cluster from working.
   */
  warnings: string[];
}

/**
 * The overall health of the cluster.
 */
export type ClusterVerdict = 'healthy' | 'degraded' | 'no_quorum';

/**
 * The checks, in their order.
 */
export type ConnectionCheck = 'registration' | 'policy' | 'map' | 'settings' | 'route' | 'ping' | 'refusals';

/**
 * The result of checking a connection with its clients.
 */
export interface ConnectionDiagnosis {
  /**
   * The index of the finding that sums it up: the first failure, a refusal by a firewall, or the result of the ping.
   */
  conclusion: number;
  /**
   * In the order of the checks, at least one for each.
   */
  findings: ConnectionFinding[];
  /**
   * The rules, for callers who may read the policy.
   */
  policy: AccessExplanation | null;
}

/**
 * One end of a connection.
 */
export interface ConnectionEnd {
  /**
   * Empty for a domain, and for a service that is not defined.
   */
  address: string;
  /**
   * The name of the node, service or domain. Empty for an address outside the tailnet.
   */
  name: string;
}

/**
 * One result of a check.
 */
export interface ConnectionFinding {
  check: ConnectionCheck;
  /**
   * A stable name, such as `shieldsUp`. Later versions may add others.
   */
  code: string;
  /**
   * A command for the remedy. May be empty.
   */
  command: string;
  /**
   * A value that belongs to the code, such as a route, or a path with its latency.
   */
  detail: string;
  /**
   * The node that it concerns.
   */
  node: string;
  /**
   * What to do, in English. May be empty.
   */
  remedy: string;
  status: FindingStatus;
  /**
   * What was found, in English.
   */
  text: string;
}

export interface Count {
  count: number;
  name: string;
}

/**
 * Which nodes of a user, tag or group the policy allows a connection.
 */
export interface Coverage {
  allowed: AccessEntry[];
  /**
   * Only `sources` and `destinations` are set, and only for ends that are nodes.
   */
  denied: AccessEntry[];
  /**
   * The nodes that are expired, suspended or awaiting approval.
   */
  omitted: NodeGroup;
  sets: NodeSet[];
}

/**
 * A deleted node that can be brought back.
 */
export interface DeletedNode {
  deletedAt: string | null;
  id: string;
  ipAddresses: string[];
  /**
   * When it is deleted for good.
   */
  keptUntil: string | null;
  name: string;
  tags: string[];
  /**
   * The name of its user; empty for a tagged node.
   */
  user: string;
  /**
   * Empty for a tagged node.
   */
  userId: string;
}

/**
 * The deleted nodes that can be brought back, the latest first.
 */
export interface DeletedNodes {
  nodes: DeletedNode[];
}

/**
 * Whether the online nodes have received the changes up to a revision.
 */
export interface Delivery {
  /**
   * Those of the pending nodes whose member has failed.
   */
  delayed: number;
  /**
   * The names of the first ten of those.
   */
  delayedNames: string[];
  online: number;
  /**
   * The online nodes that are not known to have received them. Members need a few seconds to confirm.
   */
  pending: number;
  revision: number;
  /**
   * In how many seconds the delayed nodes will have reconnected; 0 if they are overdue.
   */
  withinSecs: number;
}

/**
 * A node or a service.
 */
export interface Destination {
  access: Access[];
  /**
   * Empty for a service.
   */
  address: string;
  name: string;
  /**
   * Null for a service.
   */
  online: boolean | null;
}

/**
 * What a node can connect to, for its own user: only peers and services that its map has anyway, and nothing of the
 * policy but ports and logins.
 */
export interface Destinations {
  destinations: Destination[];
  /**
   * The number of further destinations that are not listed.
   */
  omitted: number;
}

/**
 * The complete DNS configuration.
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
 * The DNS preferences.
 */
export interface DnsPreferences {
  magicDNS: boolean;
  overrideLocalDNS: boolean;
}

/**
 * The drill status of this member.
 */
export interface DrillStatus {
  /**
   * Whether `cluster.drills` is enabled on this member.
   */
  allowed: boolean;
  applied: number;
  by: string | null;
  /**
   * The running drill, who started it, and how long it lasts unless it is renewed.
   */
  drill: string | null;
  faults: ActiveFault[];
  /**
   * The end of the current freeze window.
   */
  frozenUntil: string | null;
  lastsMs: number | null;
  /**
   * The leader known to this member, if any.
   */
  leader: string | null;
  member: string;
  /**
   * With `hash=true`, the revision of the state and its hash.
   */
  revision: number;
  stateHash: string | null;
  term: number;
  /**
   * Always true: the member accepts test writes.
   */
  testWrites: boolean;
  /**
   * With `token=true`.
   */
  token: string | null;
}

/**
 * A policy after an edit. Nothing has been set.
 */
export interface EditedPolicy {
  /**
   * The number of rules in `acls`, which only the text shows.
   */
  acls: number;
  /**
   * The lines in which it differs from the current policy.
   */
  diff: string;
  /**
   * The ETag of the current policy.
   */
  etag: string;
  /**
   * Where that tool's source is; may be empty.
   */
  externalLink: string;
  grants: ListedGrant[];
  groups: NamedList[];
  /**
   * Whether a tool such as Terraform manages the policy, and may overwrite a change.
   */
  managedExternally: boolean;
  /**
   * Whether this member reads the policy from a file, in which the change must be made.
   */
  managedInFile: boolean;
  policy: string;
  tagOwners: NamedList[];
}

/**
 * A response that may include warnings.
 */
export interface EmptyWithWarnings {
  /**
   * Warnings about the change. Absent if there are none.
   */
  warnings?: string[];
}

/**
 * An endpoint at which peers can reach a node directly.
 */
export interface EndpointInfo {
  address: string;
  kind: 'unknown' | 'local' | 'stun' | 'portmap' | 'stun_local_port' | 'explicit';
}

/**
 * An A or AAAA record, depending on the address family.
 */
export interface ExtraRecord {
  /**
   * A fully qualified name, such as `wiki.example.com`.
   */
  name: string;
  /**
   * An IPv4 or IPv6 address.
   */
  value: string;
}

/**
 * A list of extra DNS records.
 */
export interface ExtraRecords {
  /**
   * The `CNAME` entries of the configuration: each name and the node or record that it points to.
   */
  aliases?: {
    [k: string]: string;
  };
  records: ExtraRecord[];
}

/**
 * The values by which the list can be filtered, the most frequent first.
 */
export interface Facets {
  systems: Count[];
  tags: Count[];
  users: UserCount[];
  /**
   * Client versions, by their first two numbers.
   */
  versions: Count[];
}

/**
 * A condition of a posture that does not hold.
 */
export interface FailedCondition {
  /**
   * The source's value of the attribute, with text in single quotes. Null if it is not set.
   */
  actual: string | null;
  /**
   * The condition as it is written in the policy.
   */
  condition: string;
}

/**
 * A device posture that the source does not meet.
 */
export interface FailedPosture {
  conditions: FailedCondition[];
  /**
   * The posture's message for the user, if it has one.
   */
  message: string | null;
  posture: string;
}

/**
 * Something that is wrong with the cluster or the tailnet.
 */
export interface Finding {
  /**
   * The values in the text.
   */
  arguments: {
    [k: string]: string;
  };
  cause: Cause;
  /**
   * A stable name, such as `member_unreachable`. Later versions may add others.
   */
  code: string;
  /**
   * The page of the manual that explains it, such as `cluster/tls.md`, perhaps with a section.
   */
  manual: string;
  /**
   * The name of the member that has failed. Absent if the finding is not about one member.
   */
  member: string | null;
  severity: Severity;
  /**
   * The member, node, service or other object that it is about. Empty for the whole cluster.
   */
  subject: string;
  /**
   * What is wrong, in a few words.
   */
  summary: string;
  /**
   * The description, with the last error and the recommended action.
   */
  text: string;
  /**
   * By language: `zh`.
   */
  translations: {
    [k: string]: FindingText;
  };
}

/**
 * How a check ended.
 */
export type FindingStatus = 'ok' | 'warning' | 'failed' | 'notChecked';

/**
 * The texts of a finding in another language.
 */
export interface FindingText {
  summary: string;
  text: string;
}

/**
 * The lists of a grant. In an edit, null keeps a list and an empty list removes it.
 */
export interface GrantFields {
  dst: string[] | null;
  ip: string[] | null;
  src: string[] | null;
  srcPosture: string[] | null;
  via: string[] | null;
}

/**
 * What happened in a range of time.
 */
export interface History {
  /**
   * In the order of their beginning.
   */
  entries: HistoryEntry[];
  /**
   * Always true.
   */
  isRecorded: boolean;
  /**
   * The number of earlier entries that exceed the limit.
   */
  omitted: number;
}

/**
 * A finding, a leader's time in office, a restart of a member, or an outage of a tagged node.
 */
export interface HistoryEntry {
  began: string | null;
  /**
   * Absent while it lasts.
   */
  ended: string | null;
  /**
   * As it was when it began.
   */
  finding: Finding;
  /**
   * The members that led during that time, in their order.
   */
  leaders: string[];
  /**
   * How long it lasted, or has lasted so far.
   */
  seconds: number;
}

/**
 * A node's home DERP region.
 */
export interface HomeRelay {
  id: number;
  name: string;
}

/**
 * Who has approved a node as a host of a service.
 */
export type HostApproval = 'not_approved' | 'auto' | 'manual';

/**
 * Whether a node serves a service, or the first reason why it does not.
 */
export type HostStatus =
  | 'serving'
  | 'standby'
  | 'not_approved'
  | 'not_tagged'
  | 'not_offered'
  | 'drained'
  | 'misconfigured'
  | 'offline'
  | 'unresponsive'
  | 'expired'
  | 'excluded'
  | 'locked_out';

/**
 * A link that signs one user in to the console, once, with the role `member`.
 */
export interface Invitation {
  createdAt: string | null;
  /**
   * When the link ends or, once it is accepted, the session.
   */
  expiration: string | null;
  id: string;
  state: InvitationState;
  /**
   * Returned only when the invitation is created.
   */
  url?: string | null;
  /**
   * The name of the user.
   */
  user: string;
}

/**
 * What has become of an invitation.
 */
export type InvitationState = 'open' | 'accepted' | 'ended';

/**
 * A list of invitations.
 */
export interface Invitations {
  invitations: Invitation[];
}

/**
 * An IPv4 or IPv6 prefix, such as 10.0.0.0/24.
 */
export type IpNet = string;

/**
 * The capabilities of an auth key.
 */
export interface KeyCapabilities {
  /**
   * The capabilities that apply to devices.
   */
  devices: {
    /**
     * The options for devices that register with the key.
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
 * The creator of a key.
 */
export interface KeyCreator {
  /**
   * The caller's name, as it appears in the audit log.
   */
  name: string;
  /**
   * The name of the user on whose behalf the key was created.
   */
  user: string | null;
}

/**
 * The state of a link. `broken` means that one member has had no response from the other for five seconds. `unknown`
 * means that there is no current measurement.
 */
export type LinkState = 'up' | 'broken' | 'unknown';

/**
 * A grant of the policy.
 */
export interface ListedGrant {
  /**
   * The names of its application capabilities, which an edit leaves as they are.
   */
  apps: string[];
  fields: GrantFields;
}

/**
 * A trusted key.
 */
export interface LockKey {
  /**
   * The prefix of the pre-auth key for which it was created, if any.
   */
  authKey: string | null;
  key: string;
  /**
   * The names of the nodes that report it as their own.
   */
  nodes: string[];
  /**
   * The number of nodes whose signature depends on it.
   */
  signedNodes: number;
  votes: number;
}

/**
 * What is wrong with a node.
 */
export type LockProblem =
  'unknownLock' | 'lockedOut' | 'noRotationKey' | 'cannotRenew' | 'longSignature' | 'notCurrent';

/**
 * The state of tailnet lock.
 */
export interface LockStatus {
  /**
   * Whether an owner has allowed `tailscale lock init`.
   */
  allowed: boolean;
  enabled: boolean;
  /**
   * The number of nodes that last reported that they enforce a lock.
   */
  enforcingNodes: number;
  /**
   * The hash of the last update, as in `tailscale lock log`. Empty unless the lock is enabled.
   */
  head: string;
  keys: LockKey[];
  /**
   * The nodes that need attention, the most urgent first.
   */
  nodes: LockedNode[];
  /**
   * The number of trusted keys that are on a node which is approved, and neither expired nor suspended.
   */
  signingNodes: number;
  warnings: string[];
}

/**
 * A node that needs attention because of tailnet lock.
 */
export interface LockedNode {
  /**
   * The command that solves the problem, or shows more.
   */
  command: string;
  id: string;
  name: string;
  problem: LockProblem;
}

/**
 * The users and tags that a delegated administrator manages.
 */
export interface Managed {
  /**
   * Further tags that the managed nodes may have.
   */
  roleTags?: string[];
  tags: string[];
  /**
   * The ids of the managed users.
   */
  users: string[];
}

/**
 * A certificate that the cluster manages.
 */
export interface ManagedCertificateInfo {
  challenge: string;
  directory: string;
  /**
   * The error of the last failed attempt.
   */
  error: string;
  failures: number;
  name: string;
  notAfter: string | null;
  renewAt: string | null;
  retryAt: string | null;
  /**
   * One of `valid`, `ordered`, `waiting` (after a failure), `due`, `expired` or `missing` (an operator must provide
   * the certificate).
   */
  state: string;
  wantedBy: string[];
}

/**
 * A rule and how it matches.
 */
export interface MatchedRule {
  /**
   * The rule's line in the policy, or 0 if unknown.
   */
  line: number;
  /**
   * The parts that do not match: `source`, `destination`, `port`, `protocol`, `via` or `posture`. `route` means that
   * all parts match, but the packets do not reach a node that has the rule, and `host` that no host of the service
   * serves them. Empty if the rule allows the connection.
   */
  misses: string[];
  /**
   * With `posture` in `misses`: the rule's postures, any one of which would be enough.
   */
  postures: FailedPosture[];
  /**
   * The rule's location, such as `acls[3]`.
   */
  rule: string;
  shown: string;
}

/**
 * The access from one group or tag to another.
 */
export interface MatrixCell {
  /**
   * What a rule allows from all nodes of the source to all nodes of the destination, as indexes of `access`.
   */
  all: number[];
  /**
   * An index of `names`.
   */
  destination: number;
  /**
   * The lines of the rules.
   */
  lines: number[];
  /**
   * What rules allow between some of those nodes.
   */
  some: number[];
  /**
   * An index of `names`.
   */
  source: number;
}

/**
 * The certificate that a member presents to other members.
 */
export interface MemberCertificateInfo {
  daysLeft: number | null;
  /**
   * The fingerprint of the CA that signed the certificate.
   */
  issuer: string;
  name: string;
  notAfter: string | null;
  /**
   * The serial number in hexadecimal. Empty if the member has not been in contact recently.
   */
  serial: string;
  /**
   * The fingerprints of the CAs that the member trusts.
   */
  trusts: string[];
}

/**
 * The state of a cluster member.
 */
export interface MemberInfo {
  /**
   * The addresses at which clients can reach the member without DNS.
   */
  addresses: string[];
  /**
   * The recent p99 latency of syncing log appends, in microseconds. Absent if nothing was written or the member does
   * not report it.
   */
  appendP99Us: number | null;
  /**
   * The member's backup status. Absent if it writes no backups.
   */
  backup: BackupStatus | null;
  /**
   * When all entries that this member had applied were last backed up. Absent if it writes no backups.
   */
  backupAt: string | null;
  /**
   * The throughput from the responding member to this member in the last large transfer or throughput test.
   */
  bitsPerSecond: number | null;
  /**
   * Whether the member would commit writes as the leader.
   */
  canLead: boolean | null;
  certificateEnds: string | null;
  /**
   * The reason why the client port is closed. Empty if the port is open, and absent if the member does not report
   * it.
   */
  clientPortClosed: string | null;
  clientUrl: string;
  /**
   * How far the member's clock is ahead of the leader's, in milliseconds.
   */
  clockAheadMs: number | null;
  /**
   * The voters that this member cannot reach or that cannot reach it. A learner is not promoted while there are any.
   */
  cutOffFrom: string[];
  /**
   * The free space for the data directory, in bytes. Absent if unknown.
   */
  diskFreeBytes: number | null;
  /**
   * Whether the disk is almost full. Such a member accepts no writes and cannot be the leader.
   */
  diskFull: boolean;
  /**
   * Whether the member is drained: it gives up leadership, reports itself as not ready, and moves its clients to
   * other members.
   */
  draining: boolean;
  /**
   * The estimated number of seconds until the member has caught up.
   */
  etaSecs: number | null;
  id: string;
  /**
   * How many times the member has been started. Absent if its version does not report this.
   */
  incarnation: number;
  joinedAt: string | null;
  lag: number | null;
  lastContactMs: number | null;
  /**
   * Whether the other members are well enough for this one to be stopped now.
   */
  mayBeAway: boolean | null;
  /**
   * Whether this is the responding member.
   */
  me: boolean;
  name: string;
  /**
   * The number of nodes that are connected to the member.
   */
  nodes: number;
  peerAddress: string;
  /**
   * The recent replication rate, in log entries per second.
   */
  perSecond: number | null;
  /**
   * The members that can reach this member although the leader cannot. If there are any, the member is running and
   * the network is at fault.
   */
  reachedBy: string[];
  regionId: number;
  /**
   * The Raft role. `none` means that the member is not part of the Raft membership yet.
   */
  role: 'voter' | 'learner' | 'none' | 'removed';
  /**
   * The round-trip time from the responding member to this member, in microseconds.
   */
  roundTripUs: number | null;
  /**
   * Whether the member's state matched the other members at the last comparison. Absent if it has not been compared
   * yet.
   */
  sameState: boolean | null;
  /**
   * When the disk was last verified without errors. Absent if it has never been verified.
   */
  scrubbedAt: string | null;
  /**
   * Whether the member has pending log entries but is not storing them.
   */
  stalled: boolean;
  state: 'leader' | 'follower' | 'unreachable' | 'unknown' | 'removed';
  /**
   * Whether the member counts toward a quorum. This and the next two are absent without a current view.
   */
  storesEntries: boolean | null;
  version: string;
}

/**
 * The network link between two members.
 */
export interface MemberLink {
  /**
   * The names of the two members.
   *
   * @minItems 2
   * @maxItems 2
   */
  members: [string, string];
  /**
   * The larger of the round-trip times that the two members measure, in microseconds. Absent unless the link is up.
   */
  roundTripUs: number | null;
  state: LinkState;
}

/**
 * The URL at which browsers can reach a member.
 */
export interface MemberUrl {
  name: string;
  url: string;
}

/**
 * The version that a member runs.
 */
export interface MemberVersion {
  /**
   * The highest feature level that the member supports. Absent if it has not reported its level.
   */
  featureLevel: number | null;
  leads: boolean;
  name: string;
  version: string;
}

/**
 * The language of messages for people.
 */
export type MessageLanguage = 'en' | 'zh';

/**
 * The id and name of a user or node.
 */
export interface Named {
  id: string;
  name: string;
}

/**
 * A group with its members, or a tag with its owners.
 */
export interface NamedList {
  members: string[];
  name: string;
}

/**
 * A new join token, including its secret. It is shown only once.
 */
export interface NewJoinToken {
  /**
   * The addresses that a joining member can connect to, starting with the responding member's.
   */
  addresses: string[];
  /**
   * The token's name if a member has it, so that `hsraft join` needs `--replace`.
   */
  replaces?: string | null;
  token: string;
  ttlSecs: number;
}

/**
 * The token with which a relay host joins.
 */
export interface NewRelayHost {
  serverUrl: string;
  token: string;
  warnings: string[];
}

/**
 * A new webhook, including its signing secret. The secret is shown only once.
 */
export interface NewWebhook {
  id: string;
  /**
   * The signing secret. Empty for chat services, which issue their own.
   */
  secret: string;
}

/**
 * A node.
 */
export interface Node {
  approvedRoutes: string[];
  availableRoutes: string[];
  /**
   * Not in Headscale: the version that the client reports.
   */
  clientVersion?: string;
  createdAt: string | null;
  discoKey: string;
  expiry: string | null;
  /**
   * The same as `tags`, for consoles written before Headscale 0.28.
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
   * Not in Headscale: an operator's note. It is never sent to clients.
   */
  note: string;
  online: boolean;
  /**
   * Not in Headscale: the operating system that the client reports.
   */
  os?: string;
  preAuthKey: PreAuthKey | null;
  registerMethod: RegisterMethod;
  subnetRoutes: string[];
  tags: string[];
  user: User | null;
  validTags: string[];
  /**
   * Not in Headscale: health warnings that the client reports about its machine.
   */
  warnings: string[];
}

/**
 * An attribute that the node reports (`node:`) or that an administrator has set (`custom:`).
 */
export interface NodeAttribute {
  comment: string;
  /**
   * When the attribute is removed. Null if it does not expire.
   */
  expiry: string | null;
  name: string;
  value: string | number | boolean;
}

/**
 * The previous values of the fields that were changed on a node.
 */
export interface NodeBefore {
  approved?: boolean | null;
  approvedRoutes?: IpNet[] | null;
  /**
   * When a key expires. Null means never.
   */
  expiry?: string | null;
  id: string;
  tags?: string[] | null;
  user?: string | null;
}

/**
 * The number of matching nodes in each state, ignoring the state filter.
 */
export interface NodeCounts {
  all: number;
  expired: number;
  expiring: number;
  offline: number;
  online: number;
  routes: number;
  unapproved: number;
  unsigned: number;
  warnings: number;
}

/**
 * The details of a node, including the fields shown in lists.
 */
export interface NodeDetails {
  addresses: string[];
  approvedRoutes: IpNet[];
  clientVersion: string;
  createdAt: string | null;
  /**
   * The node's DNS name. Empty if there is no base domain.
   */
  domainName: string;
  /**
   * Whether several machines use the node's keys, usually because a machine was cloned.
   */
  duplicated: boolean;
  endpoints: EndpointInfo[];
  ephemeral: boolean;
  expired: boolean;
  expiry: string | null;
  /**
   * The same with their codes and translations.
   */
  findings: Finding[];
  hostname: string;
  id: string;
  lastSeen: string | null;
  lock: LockedNode | null;
  /**
   * Whether tailnet lock is enabled, and no trusted key has signed the node.
   */
  lockedOut: boolean;
  machineKey: string;
  /**
   * The member that the node is connected to.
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
  /**
   * Whether the node has a trusted key of tailnet lock.
   */
  signing: boolean;
  ssh: boolean;
  /**
   * Whether the node's user is suspended.
   */
  suspended: boolean;
  tags: string[];
  unapproved: boolean;
  /**
   * Whether the node is a subnet router that is connected but fails its health probes. Another router takes over its
   * routes, if there is one.
   */
  unresponsive: boolean;
  update: UpdateStatus;
  /**
   * The owner. Null for a tagged node.
   */
  user: Named | null;
  warningTexts: string[];
  /**
   * The number of warnings that the client reports.
   */
  warnings: number;
}

/**
 * The response with the details of a node.
 */
export interface NodeDetailsReply {
  node: NodeDetails;
}

/**
 * A group of nodes that both policies treat the same way.
 */
export interface NodeGroup {
  count: number;
  /**
   * Further indexes, of nodes to leave out. An access review has none.
   */
  except?: number[];
  /**
   * The names of the first 20 nodes.
   */
  names: string[];
  /**
   * All nodes, as indexes of the reply's `sets`, which may overlap.
   */
  sets?: number[];
}

/**
 * A list of node ids.
 */
export interface NodeIds {
  nodes: string[];
}

/**
 * A page of nodes.
 */
export interface NodePage {
  counts: NodeCounts;
  facets?: Facets | null;
  nodes: NodeRow[];
  revision: string;
  /**
   * The total number of matching nodes.
   */
  total: number;
}

/**
 * The attributes of a node, and the postures that it meets.
 */
export interface NodePosture {
  attributes: NodeAttribute[];
  /**
   * Every posture of the policy.
   */
  postures: PostureResult[];
}

/**
 * A node's inbound and outbound access, grouped by what is allowed.
 */
export interface NodeReach {
  from: AllowedServices[];
  /**
   * Who may use the services that the node hosts, whichever host serves them now.
   */
  hosted: ServiceUsers[];
  /**
   * The services that the node may use.
   */
  services: UsableService[];
  sets: NodeSet[];
  to: AllowedServices[];
}

/**
 * How a node was registered (Headscale's `register_method`).
 */
export type NodeRegisterMethod = 'cli' | 'auth_key' | 'oidc';

/**
 * A node, as shown in a list.
 */
export interface NodeRow {
  addresses: string[];
  approvedRoutes: IpNet[];
  clientVersion: string;
  createdAt: string | null;
  /**
   * Whether several machines use the node's keys, usually because a machine was cloned.
   */
  duplicated: boolean;
  ephemeral: boolean;
  expired: boolean;
  expiry: string | null;
  hostname: string;
  id: string;
  lastSeen: string | null;
  /**
   * Whether tailnet lock is enabled, and no trusted key has signed the node.
   */
  lockedOut: boolean;
  name: string;
  offeredRoutes: IpNet[];
  online: boolean;
  os: string;
  servedRoutes: IpNet[];
  /**
   * Whether the node has a trusted key of tailnet lock.
   */
  signing: boolean;
  /**
   * Whether the node's user is suspended.
   */
  suspended: boolean;
  tags: string[];
  unapproved: boolean;
  /**
   * Whether the node is a subnet router that is connected but fails its health probes. Another router takes over its
   * routes, if there is one.
   */
  unresponsive: boolean;
  /**
   * The owner. Null for a tagged node.
   */
  user: Named | null;
  /**
   * The number of warnings that the client reports.
   */
  warnings: number;
}

/**
 * Nodes under the name by which a policy knows them, or one service.
 */
export interface NodeSet {
  /**
   * A group, a user, a tag, several tags joined by `+`, `autogroup:member`, `*` or a service.
   */
  name: string;
  /**
   * The names of the nodes. Empty for a service.
   */
  nodes: string[];
  /**
   * For a tag: the other tags of its nodes, with the number of nodes that have each.
   */
  otherTags: {
    [k: string]: number;
  };
  /**
   * How many nodes the name stands for. More than `nodes` has if only some are meant.
   */
  total: number;
  /**
   * The users of the nodes, with the number of nodes of each.
   */
  users: {
    [k: string]: number;
  };
}

/**
 * The change to apply. Specify exactly one.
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
 * The result of the change.
 */
export interface NodesChanged {
  before: NodeBefore[];
  changed: number;
  refused: RefusedNode[];
  /**
   * Names in the current policy that no longer match anything.
   */
  warnings: string[];
}

/**
 * A new API key, including its secret.
 */
export interface OneApiKey {
  apiKey: string;
}

/**
 * A response with one node.
 */
export interface OneNode {
  node: Node;
}

/**
 * A response that may include warnings.
 */
export interface OnePreAuthKeyWithWarnings {
  preAuthKey: PreAuthKey;
  /**
   * Warnings about the change. Absent if there are none.
   */
  warnings?: string[];
}

/**
 * A response that may include warnings.
 */
export interface OneUserWithWarnings {
  user: User;
  /**
   * Warnings about the change. Absent if there are none.
   */
  warnings?: string[];
}

/**
 * The number of online nodes during one period.
 */
export interface OnlinePeriod {
  began: string;
  /**
   * The number at its end, which holds until the next listed period.
   */
  last: number;
  least: number;
  most: number;
}

/**
 * The progress of the set-up, and the nodes that were online.
 */
export interface Overview {
  /**
   * API keys and OAuth clients that expire within 14 days, without sessions and invitations.
   */
  expiringKeys: number;
  /**
   * Whether an invitation is open, or was accepted in the last week.
   */
  hasInvitations: boolean;
  hasPolicy: boolean;
  /**
   * Whether the member that answers has an identity provider.
   */
  hasProvider: boolean;
  hasRecoveryKey: boolean;
  isRecoveryKeyConfirmed: boolean;
  /**
   * The periods of the last seven days in which the number of online nodes has changed.
   */
  online: OnlinePeriod[];
  periodSecs: number;
}

/**
 * A set of addresses on a node or behind it.
 */
export interface Place {
  /**
   * The included addresses and prefixes. Empty means all addresses of the kind. Never empty for `subnet`.
   */
  addresses: string[];
  /**
   * The excluded addresses and prefixes. Set only if `addresses` is empty.
   */
  except: string[];
  /**
   * The only address family that is included, although the source has both. Set only if `addresses` is empty.
   */
  family: AddressFamily | null;
  kind: PlaceKind;
}

/**
 * The location of a set of addresses.
 */
export type PlaceKind = 'node' | 'subnet' | 'internet' | 'privateIpv6';

/**
 * The policy text and the time when it was set.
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
   * What the policy expands to with the current nodes and routes.
   */
  size?: PolicySize | null;
  /**
   * Warnings about parts of the policy that are valid but deprecated or have no effect.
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
 * The access changes that a policy would cause.
 */
export interface PolicyImpact {
  /**
   * The changes. Empty if every node keeps the same access, peers, routes and attributes.
   */
  changes: AccessChange[];
  /**
   * The number of groups of equivalent nodes that were compared.
   */
  kinds: number;
  /**
   * The number of nodes that could no longer reach something.
   */
  nodes_losing_access: number;
  /**
   * The nodes that were not compared because they are expired, suspended or awaiting approval.
   */
  omitted: NodeGroup;
  /**
   * The groups, tags and users that `sets` of the changes refer to.
   */
  sets: NodeSet[];
}

/**
 * The groups, address pools and apps of the current policy.
 */
export interface PolicyOverview {
  apps: AppOverview[];
  /**
   * The groups of each user who is in any, by the user's id.
   */
  groupsOfUsers: {
    [k: string]: string[];
  };
  pools: AddressPool[];
}

/**
 * The estimated sizes of a policy, with their limits.
 */
export interface PolicySize {
  /**
   * The memory for the rules in the maps of all nodes, on each member.
   */
  allMaps: PolicyUsage;
  /**
   * The rules in the largest map of one node.
   */
  largestMap: PolicyUsage;
  /**
   * The name of a node that has that map. Empty without nodes.
   */
  largestNode: string;
  /**
   * The memory for the parsed policy, on each member.
   */
  policy: PolicyUsage;
}

/**
 * One of the sizes of a policy.
 */
export interface PolicyUsage {
  bytes: number;
  /**
   * The part of the policy that takes the most, such as `grants[3]`.
   */
  largestPart: string;
  limitBytes: number;
}

/**
 * Not in Headscale: one version in the policy history.
 */
export interface PolicyVersion {
  author: string;
  number: number;
  policy: string;
  setAt: string | null;
  /**
   * The size of the text in bytes.
   */
  size: number;
}

/**
 * Whether a node meets a posture.
 */
export interface PostureResult {
  /**
   * The conditions that do not hold, as they are written in the policy.
   */
  failedConditions: string[];
  /**
   * The posture's `endUserMessage`, if it is not met and has one.
   */
  message: string | null;
  met: boolean;
  /**
   * The name, such as `posture:managed`.
   */
  name: string;
}

/**
 * A pre-auth key. `key` is returned in full only when the key is created, and is masked afterward.
 */
export interface PreAuthKey {
  aclTags: string[];
  createdAt: string | null;
  /**
   * Not in Headscale: the creator of the key.
   */
  createdBy?: KeyCreator | null;
  /**
   * Not in Headscale: a description of the key's purpose.
   */
  description: string;
  ephemeral: boolean;
  expiration: string | null;
  id: string;
  key: string;
  /**
   * Not in Headscale: whether nodes that register with the key skip approval.
   */
  preauthorized: boolean;
  reusable: boolean;
  used: boolean;
  user: User | null;
}

/**
 * A list of pre-auth keys.
 */
export interface PreAuthKeys {
  /**
   * Not in Headscale: the value to pass as `after` for the next page, if there is one.
   */
  next?: string;
  preAuthKeys: PreAuthKey[];
}

/**
 * A node came online or went offline.
 */
export interface PresenceEvent {
  lastSeen: string | null;
  /**
   * The node's name. Null if the node was deleted.
   */
  name: string | null;
  node: string;
  online: boolean;
}

/**
 * An error from `/api/v1`. It has the `code`, `message` and `details` fields of Headscale up to 0.29, and the `title`,
 * `status` and `detail` fields of Headscale 0.30 (RFC 9457).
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
 * A key that stays valid when its creator is suspended.
 */
export interface ProgramKey {
  description: string;
  /**
   * Whether this request expired the key.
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
 * The result of automatic offboarding's last check of a user.
 */
export interface ProviderCheck {
  /**
   * When the identity provider last confirmed the user.
   */
  confirmedAt: string | null;
  /**
   * The error, or the change that is held.
   */
  detail: string;
  state: CheckState;
}

/**
 * A recovery key.
 */
export interface RecoveryKeyBody {
  key: string;
}

/**
 * A node that was not changed, and the reason.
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
 * How a node was registered.
 */
export type RegisterMethod =
  'REGISTER_METHOD_UNSPECIFIED' | 'REGISTER_METHOD_AUTH_KEY' | 'REGISTER_METHOD_CLI' | 'REGISTER_METHOD_OIDC';

/**
 * A host that runs only a DERP and STUN region.
 */
export interface RelayHostInfo {
  /**
   * Its IP address and DERP port. Empty before it has joined.
   */
  address: string;
  certificateExpiresAt: string | null;
  name: string;
  /**
   * The number of online nodes that have it as their home relay.
   */
  nodes: number;
  regionId: number;
  /**
   * `up` or `down`; before it has joined, `waiting`, or `expired` if its token has.
   */
  state: string;
  version: string;
}

/**
 * A member's DERP region and the number of online nodes that use it as their home region.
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
   * Whether the name server is also used while a node uses an exit node.
   */
  useWithExitNode: boolean;
}

/**
 * The role of a user, which determines the user's permissions.
 */
export type Role = 'owner' | 'admin' | 'network-admin' | 'it-admin' | 'auditor' | 'member' | 'delegated-admin';

/**
 * A route. `0.0.0.0/0` represents both the IPv4 and the IPv6 exit route.
 */
export interface RouteInfo {
  exit: boolean;
  nodes: RouteNode[];
  prefix: IpNet;
}

/**
 * A list of routes.
 */
export interface RouteList {
  routes: RouteInfo[];
}

/**
 * The id and name of a user or node.
 */
export interface RouteNode {
  approved: boolean;
  expired: boolean;
  id: string;
  name: string;
  /**
   * Whether the node would take over if the serving node failed.
   */
  next: boolean;
  offered: boolean;
  online: boolean;
  /**
   * Whether the node currently carries the route's traffic.
   */
  serves: boolean;
}

export type RouteSelection = string | string[];

export interface RoutesChange {
  /**
   * The routes to approve, or `offered` for all advertised routes.
   */
  approve?: RouteSelection;
  /**
   * The routes to withdraw, or `all`.
   */
  withdraw?: RouteSelection;
}

/**
 * A full backup.
 */
export interface SavedBackup {
  /**
   * The contents of the backup, encoded in base64.
   */
  data: string;
  file: string;
  /**
   * Whether a recovery key decrypts it. Otherwise only a member's `sealing.key` file does.
   */
  hasRecoveryKey: boolean;
}

/**
 * The definition of a service, in Tailscale's format.
 */
export interface ServiceDefinition {
  /**
   * At most one IPv4 and one IPv6 address. An omitted address is kept, or allocated for a new service.
   */
  addrs: string[];
  /**
   * Data of other programs, returned unchanged.
   */
  annotations: {
    [k: string]: string;
  };
  comment: string;
  /**
   * A name for people, which clients show.
   */
  displayName: string;
  /**
   * The name, such as `svc:web`. In a request it is optional, and must equal the name in the path.
   */
  name: string;
  /**
   * The ports that every host must serve, such as `tcp:443`, or only `do-not-validate`.
   */
  ports: string[];
  /**
   * Tags by which the policy can refer to the service.
   */
  tags: string[];
}

/**
 * A service and its hosts.
 */
export interface ServiceDetails {
  addresses: string[];
  /**
   * Data of other programs, such as the Kubernetes operator.
   */
  annotations: {
    [k: string]: string;
  };
  comment: string;
  createdAt: string | null;
  /**
   * A name for people, which clients show.
   */
  displayName: string;
  /**
   * Empty if there is no base domain.
   */
  dnsName: string;
  /**
   * The nodes that offer the service or were approved manually.
   */
  hosts: ServiceHostDetails[];
  /**
   * The name, such as `svc:web`.
   */
  name: string;
  ports: string[];
  tags: string[];
}

/**
 * A node that offers a service, or was approved for it.
 */
export interface ServiceHostDetails {
  /**
   * Why the host does not serve, and what to do. Empty if it serves.
   */
  advice: string;
  approval: HostApproval;
  /**
   * The node's name.
   */
  name: string;
  /**
   * The node's id.
   */
  node: string;
  /**
   * The ports on which the node offers the service.
   */
  ports: string[];
  /**
   * The name of the node's DERP region. Empty if it has none.
   */
  region: string;
  status: HostStatus;
  /**
   * The number of online nodes that have access to the service and are routed to this host.
   */
  viewers: number;
}

/**
 * A service that nodes offer but that is not defined.
 */
export interface ServiceOffer {
  name: string;
  /**
   * The names of the nodes that offer it.
   */
  nodes: string[];
  /**
   * The ports on which all of these nodes offer it.
   */
  ports: string[];
}

/**
 * A response that may include warnings.
 */
export interface ServiceOverviewWithWarnings {
  offers: ServiceOffer[];
  services: ServiceDetails[];
  /**
   * Warnings about the change. Absent if there are none.
   */
  warnings?: string[];
}

/**
 * A group of nodes and the traffic that is allowed from them to a service.
 */
export interface ServiceUsers {
  nodes: NodeGroup;
  service: string;
  what: string[];
}

/**
 * A console session and the data that the console needs to start.
 */
export interface Session {
  expiresAt: string;
  keyPrefix: string;
  members: MemberUrl[];
  /**
   * The display name of the signed-in caller.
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
 * The permissions of a session, which determine the actions that the console offers.
 */
export interface SessionRights {
  manages: Managed | null;
  /**
   * The scopes that the session may read for all objects.
   */
  read: string[];
  role: Role;
  /**
   * Whether the session may rename, delete and expire its user's nodes, and create pre-auth keys for that user.
   */
  selfService: boolean;
  write: string[];
}

/**
 * The change of a setting, or of one name in it, as in `dns.extra_records[wiki]`.
 */
export interface SettingChange {
  after: unknown;
  before: unknown;
  key: string;
}

/**
 * The settings in effect.
 */
export interface SettingList {
  settings: SettingValue[];
  version: number;
}

/**
 * A setting and its origin.
 */
export interface SettingValue {
  changedAt: string | null;
  /**
   * Whether the files of the member that answers have another value.
   */
  fileDiffers: boolean;
  /**
   * Settings of one group are often valid only together.
   */
  group: string;
  key: string;
  /**
   * Who last changed it. Without a recorded change: `default`, `initial`, or `file` for a value that each member takes
   * from its own file.
   */
  origin: string;
  /**
   * Whether the value is never shown.
   */
  secret?: boolean;
  value: unknown;
}

/**
 * What a change of the settings did, or would do.
 */
export interface SettingsReport {
  changes: SettingChange[];
  /**
   * The number of nodes that lose some of their access. Only a dry run computes it for a policy.
   */
  cutOffNodes: number | null;
  needsRestart: string[];
  /**
   * The edits that are not in effect, each with its reason.
   */
  notApplied: string[];
  /**
   * The member's own settings that a reload has applied.
   */
  reloaded: string[];
  /**
   * The number of nodes whose DNS name changes or stops resolving.
   */
  renamedNodes: number;
  /**
   * What the members have tried with the new values.
   */
  trials?: SettingsTrial[];
  warnings: string[];
}

/**
 * What one member has tried with settings that are not stored yet.
 */
export interface SettingsTrial {
  /**
   * Why it failed. Empty if it succeeded.
   */
  error: string;
  member: string;
  /**
   * `backup` for a test write, or `oidc` for the provider's metadata and the client's credentials.
   */
  subject: string;
}

/**
 * How serious a finding is. `info` is an event and no fault. With `warning`, nothing has failed yet. With `outage`,
 * some clients lose traffic or logins, although the members work. `degraded` is a fault of a member or of all members.
 * With `critical`, writes are refused.
 */
export type Severity = 'info' | 'warning' | 'outage' | 'degraded' | 'critical';

/**
 * The response when the caller is not signed in. It is JSON, unlike the plain-text 401 response of other paths.
 */
export interface SignedOut {
  hsr: string;
  message: string;
  next: string;
  /**
   * The URL for signing in through the identity provider, if that is enabled.
   */
  providerUrl: string | null;
  why: string;
}

/**
 * An SSH connection that requires approval.
 */
export interface SshCheckInfo {
  /**
   * Who approved or rejected the connection.
   */
  by: string;
  createdAt: string | null;
  decidedAt: string | null;
  /**
   * The destination node and the login name.
   */
  destination: string;
  id: string;
  localUser: string;
  /**
   * The source node and its owner.
   */
  source: string;
  sourceUser: string;
  state: 'waiting' | 'approved' | 'rejected';
}

/**
 * A list of SSH connections that require approval.
 */
export interface SshCheckList {
  checks: SshCheckInfo[];
}

/**
 * The cluster status, as sent in the event stream.
 */
export interface StatusEvent {
  applied: number;
  clusterId: string;
  committed: number;
  featureLevel: number;
  /**
   * The same reasons, each with its code and subject.
   */
  findings: Finding[];
  lastLog: number;
  leader: string | null;
  /**
   * The network link between each pair of members.
   */
  links: MemberLink[];
  me: string;
  members: MemberInfo[];
  nodes: number;
  nodesOnline: number;
  now: string;
  /**
   * The reasons why the cluster is not healthy, each with the recommended action.
   */
  reasons: string[];
  relayHosts: RelayHostInfo[];
  /**
   * Relay usage, by member name.
   */
  relays: {
    [k: string]: RelayUse;
  };
  revision: number;
  serverUrl: string;
  services: number;
  /**
   * The number of services that have a serving host.
   */
  servicesAvailable: number;
  summary: ClusterSummary;
  users: number;
  verdict: ClusterVerdict;
}

/**
 * A response that may include warnings.
 */
export interface SuspendedUserWithWarnings {
  /**
   * The number of nodes that lost access.
   */
  nodes: number;
  /**
   * Valid keys that the user created for automation, directly or through other keys.
   */
  programKeys: ProgramKey[];
  /**
   * The names of tagged nodes that the user registered, or that registered with a key that the user created.
   */
  taggedNodes: string[];
  user: User;
  /**
   * Warnings about the change. Absent if there are none.
   */
  warnings?: string[];
}

export interface TagsChange {
  add?: string[];
  remove?: string[];
  set?: string[] | null;
}

/**
 * The tailnet settings. Settings that hsraft does not support are always off.
 */
export interface TailnetSettings {
  aclsExternalLink: string;
  aclsExternallyManagedOn: boolean;
  devicesApprovalOn: boolean;
  devicesAutoUpdatesOn: boolean;
  /**
   * The lifetime of node keys in days. 0 means that they do not expire.
   */
  devicesKeyDurationDays: number;
  /**
   * Whether HTTPS certificates are enabled, as determined by `cert_dns` in the configuration.
   */
  httpsEnabled: boolean;
  networkFlowLoggingOn: boolean;
  postureIdentityCollectionOn: boolean;
  /**
   * The older form of `routeSelection`. A request in which they contradict each other is refused.
   */
  regionalRoutingOn: boolean;
  /**
   * Which of the routers of a subnet a client uses.
   */
  routeSelection: 'active-passive-failover' | 'regional-routing-failover';
  usersApprovalOn: boolean;
  usersRoleAllowedToJoinExternalTailnets: string;
}

/**
 * An auth key, OAuth client, federated identity or API key.
 */
export interface TailscaleKey {
  /**
   * The value that their `aud` claim must have.
   */
  audience?: string;
  /**
   * An OAuth client's secret in the form that `tailscale up --auth-key` accepts. It is returned together with `key`.
   */
  authKey?: string;
  capabilities?: KeyCapabilities | null;
  created: string;
  /**
   * Not in Tailscale: the creator of the key.
   */
  createdBy?: KeyCreator | null;
  /**
   * Patterns for their other claims, by name.
   */
  customClaimRules?: {
    [k: string]: string;
  } | null;
  description: string;
  expires?: string | null;
  expirySeconds?: number | null;
  id: string;
  /**
   * Whether the key has been used up or has expired.
   */
  invalid: boolean;
  /**
   * The issuer whose ID tokens a federated identity accepts.
   */
  issuer?: string;
  /**
   * Not in Tailscale: the issuer's public keys as the text of a JWK set, if they are not fetched.
   */
  jwks?: string | null;
  /**
   * The secret. It is returned only when the key is created.
   */
  key?: string;
  keyType: 'auth' | 'client' | 'federated' | 'api';
  scopes?: string[];
  /**
   * The pattern for the `sub` claim of those tokens.
   */
  subject?: string;
  tags?: string[];
  /**
   * The user whom the key belongs to, or who created the client.
   */
  userId?: string;
}

/**
 * A list of keys.
 */
export interface TailscaleKeys {
  keys: TailscaleKey[];
}

/**
 * A test sign-in. It stores nothing, and signs nobody in.
 */
export interface TestSignIn {
  email: string;
  groups: string[];
  name: string;
  /**
   * If the person would be an admin or owner: lets the caller store these values from a session of the provider.
   */
  proof: string;
  /**
   * Why the rules refuse this person. Empty if they do not.
   */
  refusal: string;
  /**
   * The person's role in the console. Null if there is none.
   */
  role: Role | null;
  /**
   * At the beginning: where to send the browser.
   */
  url: string;
}

/**
 * The cluster status and the responding member's current time, which a browser can use instead of its own clock.
 */
export interface TimedStatus {
  applied: number;
  clusterId: string;
  committed: number;
  featureLevel: number;
  /**
   * The same reasons, each with its code and subject.
   */
  findings: Finding[];
  lastLog: number;
  leader: string | null;
  /**
   * The network link between each pair of members.
   */
  links: MemberLink[];
  me: string;
  members: MemberInfo[];
  nodes: number;
  nodesOnline: number;
  now: string;
  /**
   * The reasons why the cluster is not healthy, each with the recommended action.
   */
  reasons: string[];
  relayHosts: RelayHostInfo[];
  revision: number;
  serverUrl: string;
  services: number;
  /**
   * The number of services that have a serving host.
   */
  servicesAvailable: number;
  summary: ClusterSummary;
  users: number;
  verdict: ClusterVerdict;
}

/**
 * Milliseconds since 1970.
 */
export type Timestamp = number;

/**
 * The receiver's response to a test event.
 */
export interface Tried {
  /**
   * The HTTP status of the response.
   */
  status: number;
}

/**
 * How the last request to update a client stands.
 */
export type UpdateState = 'not-requested' | 'updating' | 'updated' | 'refused' | 'failed';

/**
 * The version of a device's client, and the last request to update it.
 */
export interface UpdateStatus {
  clientVersion: string;
  /**
   * Whether the client accepts requests to update (`tailscale set --auto-update`).
   */
  enabled: boolean;
  /**
   * Why the client has refused, in its own words, or that it has not answered.
   */
  error: string;
  requestedAt: string | null;
  /**
   * `updating` lasts until the client reports another version, or becomes `failed` after 15 minutes.
   */
  state: UpdateState;
  /**
   * Whether the settings announce a newer version.
   */
  updateAvailable: boolean;
}

/**
 * The status of an upgrade.
 */
export interface UpgradeStatus {
  /**
   * The highest feature level that the responding member supports.
   */
  answeredByLevel: number;
  /**
   * Whether all members support a higher feature level than the cluster uses, so that the upgrade can be finalized.
   */
  canFinalize: boolean;
  /**
   * How long all members have supported that level, in seconds, as observed by the leader.
   */
  commonForSecs: number;
  /**
   * The highest feature level that all members support. Absent if a member has not reported its level.
   */
  commonLevel: number | null;
  /**
   * The feature level that the cluster uses.
   */
  featureLevel: number;
  /**
   * The access that finalizing would remove, one sentence for each loss.
   */
  losses?: string[];
  members: MemberVersion[];
  /**
   * What the member waits for, while it does not serve because its data is from before the previous release.
   */
  waitingFor?: string | null;
}

/**
 * A service and the traffic that is allowed to it.
 */
export interface UsableService {
  /**
   * The name of the host that serves it for this node. Empty if there is none.
   */
  host: string;
  service: string;
  what: string[];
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
   * Not in Headscale: the users and tags that a delegated administrator manages.
   */
  manages?: Managed | null;
  name: string;
  profilePicUrl: string;
  provider: string;
  /**
   * Not in Headscale: present in the replies of `/user` while automatic offboarding is on.
   */
  providerCheck?: ProviderCheck | null;
  providerId: string;
  /**
   * Not in Headscale: the user's role.
   */
  role: Role;
  /**
   * Not in Headscale: whether the role is assigned from `oidc.console` at each sign-in.
   */
  roleFromProvider?: boolean;
  /**
   * Not in Headscale: whether the user is suspended.
   */
  suspended: boolean;
}

/**
 * The id and name of a user or node.
 */
export interface UserCount {
  count: number;
  id: string;
  name: string;
}

/**
 * The address ranges for a user's new nodes.
 */
export interface UserRanges {
  /**
   * Prefixes such as `100.64.8.0/24`. Empty means the whole address space of the tailnet.
   */
  ranges: string[];
  user: string;
}

/**
 * A list of the users that have address ranges.
 */
export interface UserRangesList {
  users: UserRanges[];
}

/**
 * A list of users.
 */
export interface Users {
  /**
   * Not in Headscale: the value to pass as `after` for the next page, if there is one.
   */
  next?: string;
  users: User[];
}

/**
 * The number of items that are awaiting approval.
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
   * The existing node of the same machine, if any.
   */
  node: Named | null;
  os: string;
  /**
   * The source address of the request, or the proxy's address if the proxy is not in `trusted_proxies`.
   */
  sourceAddress: string | null;
  /**
   * The requested tags.
   */
  tags: string[];
}

/**
 * A list of pending logins.
 */
export interface WaitingLogins {
  logins: WaitingLogin[];
}

/**
 * The format of a webhook's requests: signed JSON in Tailscale's format, or a text message for a chat service.
 */
export type WebhookFormat = 'json' | 'slack' | 'wecom' | 'dingtalk' | 'feishu';

/**
 * A webhook without its secret.
 */
export interface WebhookInfo {
  /**
   * The delivery backlog: audit log entries, including those that the webhook does not subscribe to, plus its
   * presence and key expiry events.
   */
  behind: number;
  createdAt: string | null;
  /**
   * The subscribed events. Empty means the default events.
   */
  events: string[];
  format: WebhookFormat;
  id: string;
  language: MessageLanguage;
  /**
   * It is not told of nodes that are offline for a shorter time.
   */
  minOfflineSecs: number;
  /**
   * The lowest severity of the findings that it gets.
   */
  minSeverity: Severity;
  /**
   * It gets the events only of nodes with one of these tags. Empty means all nodes.
   */
  tags: string[];
  url: string;
}

/**
 * A list of webhooks.
 */
export interface WebhookList {
  webhooks: WebhookInfo[];
}
