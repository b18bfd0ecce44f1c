//! All commands.
//!
//! Commands are entries of the log. They contain all data (keys, hashes, seeds), never secrets, and nothing that must
//! be looked up elsewhere. Variants and fields are only added; `codec` writes names, so the order does not matter.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tailcfg::{Blob, DiscoKey, MachineKey, NlKey, NodeKey};
use tailnet_lock::UpdateHash;

use crate::{Version, access::Credential, model::*};

/// An entry of the log: who asked for what, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// Absent for commands that can be applied twice without harm.
    pub request: Option<RequestId>,
    /// The time of the leader's clock.
    pub at: Timestamp,
    /// For people: `cli`, `api key ab12…`, `node 7`, `hs2`.
    #[serde(default)]
    pub by: String,
    pub command: Command,
    /// Present for a change through the API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api: Option<Box<ApiRequest>>,
}

/// The conditions under which a change through the API is applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ApiRequest {
    /// Absent on a member's Unix socket, which has the rights of an owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credential: Option<Credential>,
    /// The id of the entry follows from an `Idempotency-Key`; see [`RequestId::of_key`].
    #[serde(skip_serializing_if = "is_false")]
    pub idempotent: bool,
    /// The version of the service or OAuth client from which the command was computed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub based_on: Option<Version>,
}

/// Who proposes a command: [`LogEntry::by`] and [`LogEntry::api`].
#[derive(Clone, Debug)]
pub struct Proposer {
    pub by: String,
    pub api: Option<Box<ApiRequest>>,
}

/// A member or a node, by its name.
impl<T: AsRef<str> + ?Sized> From<&T> for Proposer {
    fn from(by: &T) -> Proposer {
        Proposer { by: by.as_ref().to_owned(), api: None }
    }
}

/// A change of the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant, reason = "commands are moved once, into the log")]
pub enum Command {
    // the cluster
    /// The first command of a cluster; refused afterwards.
    Found {
        cluster_id: String,
        member: Member,
        settings: Settings,
        secrets: Vec<(String, SealedSecret)>,
    },
    /// Continues the tailnet as a new cluster with one member. Never in a log: applied to a backup, or to the data of a
    /// surviving member, before a new log begins.
    Refound {
        cluster_id: String,
        member: Member,
        secrets: Vec<(String, SealedSecret)>,
    },
    /// Raises the feature level. Afterwards no member can return to an older program.
    RaiseFeatureLevel {
        level: u32,
        /// Without waiting until all programs have run for five minutes; checked by the leader, not by apply.
        #[serde(default)]
        at_once: bool,
    },
    ApplySettings {
        settings: Settings,
    },
    CreateJoinToken {
        token: JoinToken,
    },
    RevokeJoinToken {
        id: String,
    },
    /// Uses a join token. The member's id is the log index of this entry.
    AdmitMember {
        token: String,
        member: Member,
        /// The name of a dead member that is removed by this entry; empty: none. The token must contain the same name.
        #[serde(default)]
        replaces: String,
    },
    /// A member announces its addresses, relay and version.
    AnnounceMember {
        member: Member,
    },
    /// Removes a member permanently.
    RemoveMember {
        id: MemberId,
    },
    /// Changes whether a member votes.
    SetMemberRole {
        id: MemberId,
        role: MemberRole,
        /// Even if the number of voters becomes even.
        #[serde(default, skip_serializing_if = "is_false")]
        insist: bool,
    },
    /// Starts or ends draining a member.
    SetMemberDraining {
        id: MemberId,
        draining: bool,
    },
    /// Addresses at which clients reach a member without DNS; replaces the whole list.
    SetMemberAddresses {
        id: MemberId,
        addresses: Vec<IpAddr>,
    },
    /// Stores [`Member::file_hashes`].
    RecordFileSettings {
        member: MemberId,
        hashes: BTreeMap<String, u64>,
    },
    PutSecret {
        name: String,
        secret: SealedSecret,
    },
    /// Encrypts all secrets with a new data key. Refused if the secrets changed after they were read.
    ResealSecrets {
        /// [`State::secrets_fingerprint`](crate::State::secrets_fingerprint) of the secrets that were read.
        seen: [u8; 32],
        secrets: Vec<(String, SealedSecret)>,
        /// Data keys that encrypt nothing any more.
        dropped: Vec<String>,
    },
    /// The recovery key with this fingerprint was confirmed.
    ConfirmRecoveryKey {
        key: [u8; 32],
    },

    // certificates
    /// Replaces the CA that signs the members' certificates.
    RotateAuthority {
        /// The current CA's certificate.
        before: DerBytes,
        certificate: DerBytes,
        /// The new CA's key, signed by the current one.
        cross: DerBytes,
        key: SealedSecret,
    },
    /// A member trusts the CA of this generation, and uses a certificate signed by it.
    MoveCertificate {
        member: MemberId,
        generation: u64,
    },
    /// The certificate for clients that a member's configuration requests by ACME, or none.
    WantCertificate {
        member: MemberId,
        #[serde(rename = "wish")]
        request: Option<CertificateRequest>,
        /// For its extra URLs.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        extra: Vec<CertificateRequest>,
    },
    /// An ACME order was started; the private key is for the requested certificate.
    OrderCertificate {
        name: String,
        order: AcmeOrder,
        key: SealedSecret,
    },
    /// An ACME order succeeded.
    IssueCertificate {
        name: String,
        /// PEM.
        chain: String,
        not_before: Timestamp,
        not_after: Timestamp,
        key: SealedSecret,
    },
    /// An ACME order failed.
    FailCertificate {
        name: String,
        error: String,
        retry_at: Timestamp,
    },
    /// Replaces the list of external DERP regions.
    SetDerpRegions {
        regions: Vec<DerpRegion>,
    },
    /// The relays of an external DERP region stopped answering probes, or answer again.
    RegionHealth {
        region: u32,
        responds: bool,
    },
    /// The same for a member's relay.
    RelayHealth {
        member: MemberId,
        responds: bool,
    },
    /// A test write of a drill.
    DrillWrite {
        drill: String,
        writer: u32,
        serial: u32,
    },
    /// Replaces the test writes of a drill by one entry in the audit log.
    RecordDrill {
        drill: String,
        verdict: String,
    },
    /// Authorizes a live diagnosis, and records it in the audit log.
    DiagnoseConnection {
        source: NodeId,
        /// The destination, or its router or host.
        receiver: Option<NodeId>,
        /// As the caller wrote it.
        destination: String,
    },
    /// Permits one request to a client to update itself. Whoever proposed it then sends the request.
    BeginClientUpdate {
        node: NodeId,
        is_automatic: bool,
    },
    FinishClientUpdate {
        node: NodeId,
        requested_at: Timestamp,
        answer: UpdateAnswer,
    },
    /// Reserves a name and a region for a relay host, which can then join with the token.
    CreateRelayHost {
        name: String,
        token_sha256: [u8; 32],
        token_expires_at: Timestamp,
    },
    /// Uses the token. The proposing member has reached the host at its address.
    JoinRelayHost {
        token_sha256: [u8; 32],
        endpoint: RelayEndpoint,
    },
    /// A relay host has a new version or certificate.
    ReportRelayHost {
        key: tailcfg::MachineKey,
        report: RelayReport,
    },
    DeleteRelayHost {
        name: String,
    },

    // users
    CreateUser {
        name: String,
        display_name: String,
        email: String,
        profile_pic_url: String,
    },
    RenameUser {
        user: UserId,
        name: String,
    },
    /// Refused while the user has nodes.
    DeleteUser {
        user: UserId,
    },
    /// Sets the ranges for addresses of the user's new nodes; replaces the whole list.
    SetUserRanges {
        user: UserId,
        ranges: BTreeSet<IpNet>,
    },
    SetUserRole {
        user: UserId,
        role: Role,
        delegation: Delegation,
    },
    /// Takes all access from a user; deletes nothing.
    SuspendUser {
        user: UserId,
    },
    RestoreUser {
        user: UserId,
    },
    /// Sets the identity that signs in as this user; empty: none.
    LinkUser {
        user: UserId,
        provider_id: String,
    },
    /// Gives a user the identity, nodes and pre-auth keys of another, which is deleted.
    MergeUsers {
        duplicate: UserId,
        into: UserId,
    },
    /// Replaces the issuer in all identities, and merges users who then have the same one.
    ChangeIssuer {
        from: String,
        to: String,
    },
    /// The leader is about to redeem the refresh token of this [`UserCheck::version`].
    BeginUserCheck {
        user: UserId,
        version: u64,
    },
    FinishUserCheck {
        user: UserId,
        version: u64,
        result: CheckResult,
    },
    /// Ends the access of users until they sign in again.
    OffboardUsers {
        users: BTreeSet<UserId>,
        /// Applies only what the provider has answered about them.
        held_answers: bool,
    },

    // keys
    /// `key.id`, `used` and `created_at` are decided by apply.
    CreatePreAuthKey {
        key: PreAuthKey,
    },
    ExpirePreAuthKey {
        id: PreAuthKeyId,
    },
    DeletePreAuthKey {
        id: PreAuthKeyId,
    },
    /// Deletes the one-use keys that are used or expired and have no node.
    PruneSpentKeys,
    /// `key.id` and `created_at` are decided by apply.
    CreateApiKey {
        key: ApiKey,
    },
    /// Opens the session of an invitation.
    AcceptInvitation {
        prefix: String,
        secret_sha256: [u8; 32],
        session_sha256: [u8; 32],
    },
    /// Changes what an OAuth client may do; its secret stays.
    UpdateApiKey {
        prefix: String,
        role: ApiKeyRole,
        scopes: BTreeSet<String>,
        tags: BTreeSet<String>,
        description: String,
        /// Only for a federated identity; `None` leaves its rules unchanged.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        federation: Option<Federation>,
    },
    ExpireApiKey {
        prefix: String,
    },
    DeleteApiKey {
        prefix: String,
    },
    /// `last_seen` of a key; sent at most once an hour per key.
    TouchApiKey {
        prefix: String,
    },

    /// Stores the SHA-256 of an imported API key that was verified with its bcrypt hash.
    LearnApiKey {
        prefix: String,
        secret_sha256: [u8; 32],
    },
    /// The same for a pre-auth key.
    LearnPreAuthKey {
        prefix: String,
        secret_sha256: [u8; 32],
    },
    /// Imports rows from another server's database.
    Import {
        batch: ImportedRows,
    },

    // nodes coming and going
    /// A client registers with a pre-auth key. A registered node does not use up the key.
    RegisterWithKey {
        client: ClientRegistration,
        prefix: String,
        secret_sha256: [u8; 32],
    },
    /// A client without a key starts a login.
    BeginLogin {
        client: ClientRegistration,
        id: LoginId,
    },
    /// A user or the login provider approved the login.
    FinishLogin {
        id: LoginId,
        user: UserId,
        method: RegisterMethod,
        expiry: Option<Timestamp>,
        seed: u64,
    },
    /// A user approved the login of a device of their own.
    FinishOwnLogin {
        id: LoginId,
        user: UserId,
        seed: u64,
    },
    RejectLogin {
        id: LoginId,
        reason: String,
    },
    /// `tailscale logout`: ephemeral nodes go, others expire.
    Logout {
        machine_key: MachineKey,
        node_key: NodeKey,
    },
    /// A client asks for an earlier expiry of its key.
    ExpireSooner {
        machine_key: MachineKey,
        node_key: NodeKey,
        expiry: Timestamp,
    },
    /// Reports from map requests, batched.
    Report {
        reports: Vec<NodeReport>,
    },
    /// Opened and closed streams of one member, in order, batched.
    Presence {
        member: MemberId,
        changes: Vec<PresenceChange>,
    },
    /// A subnet router, service host or app connector stopped answering probes, or answers again. Counts only while
    /// `session` is its known stream; none: it has no stream.
    RouterHealth {
        node: NodeId,
        session: Option<SessionId>,
        responds: bool,
    },
    /// A member has restarted: its streams are gone, and its nodes get the longer grace period.
    ForgetSessions {
        member: MemberId,
    },
    /// A member was silent for too long: its streams are gone, and its relay is removed from the DERP map. Or it is
    /// back.
    MemberSilence {
        member: MemberId,
        silent: bool,
    },
    /// Findings have begun or ended.
    RecordIncidents {
        incidents: Vec<Incident>,
    },

    // nodes in the hands of people
    RenameNode {
        node: NodeId,
        name: String,
    },
    /// `None`: never expires.
    SetNodeExpiry {
        node: NodeId,
        expiry: Option<Timestamp>,
    },
    /// Keeps the node as a [`DeletedNode`], unless it is ephemeral.
    DeleteNode {
        node: NodeId,
    },
    UndeleteNode {
        node: NodeId,
    },
    /// Deletes a node for good, whether or not it is deleted already.
    PurgeNode {
        node: NodeId,
    },
    SetNodeTags {
        node: NodeId,
        tags: BTreeSet<String>,
    },
    ApproveRoutes {
        node: NodeId,
        routes: BTreeSet<IpNet>,
    },
    /// Removes some tags and then adds some; the others stay.
    EditNodeTags {
        node: NodeId,
        add: BTreeSet<String>,
        remove: BTreeSet<String>,
    },
    /// The same for approved routes.
    EditRoutes {
        node: NodeId,
        /// `None`: all that the node advertises.
        approve: Option<BTreeSet<IpNet>>,
        /// `None`: all.
        withdraw: Option<BTreeSet<IpNet>>,
    },
    MoveNode {
        node: NodeId,
        user: UserId,
    },
    /// Sets addresses; `None` leaves that family unchanged.
    SetNodeAddresses {
        node: NodeId,
        ipv4: Option<Ipv4Addr>,
        ipv6: Option<Ipv6Addr>,
    },
    /// Whether the node may have peers.
    SetNodeApproval {
        node: NodeId,
        approved: bool,
    },
    /// Sets the note on a node; empty removes it.
    SetNodeNote {
        node: NodeId,
        note: String,
    },
    /// Sets a custom posture attribute; `name` begins with `custom:`.
    SetNodeAttribute {
        node: NodeId,
        name: String,
        attribute: CustomAttribute,
    },
    DeleteNodeAttribute {
        node: NodeId,
        name: String,
    },
    /// Gives every node and service an address of each prefix.
    BackfillAddresses {
        seed: u64,
    },

    // services
    /// Creates a service or replaces its definition.
    PutService {
        service: ServiceSpec,
        seed: u64,
    },
    DeleteService {
        name: String,
    },
    /// Approves a node as a host, or withdraws that approval.
    SetServiceApproval {
        name: String,
        node: NodeId,
        approved: bool,
    },
    /// Spreads all viewers over all serving hosts, which resets the connections of those that move.
    RebalanceService {
        name: String,
    },

    // tailnet lock; `node` is the one that sends the request
    AllowLock {
        allowed: bool,
    },
    /// The first step of `tailscale lock init`; clients notice nothing yet.
    BeginLock {
        node: NodeId,
        genesis: Blob,
    },
    EnableLock {
        node: NodeId,
        signatures: Vec<Blob>,
    },
    /// Changes the trusted keys.
    UpdateLock {
        node: NodeId,
        updates: Vec<Blob>,
        /// The updates must not begin a fork.
        at_head: bool,
    },
    /// The signature says for which node it is.
    SignNode {
        node: NodeId,
        signature: Blob,
    },
    /// Publishes a disablement secret to all nodes.
    DisableLock {
        node: NodeId,
        head: UpdateHash,
        secret: Blob,
        /// Derived from the secret, which is too slow for apply. Clients derive it again.
        value: [u8; 32],
    },
    /// Discards the lock without a secret. Nodes that still enforce it lose all peers.
    ResetLock,

    // policy
    SetPolicy {
        text: Arc<str>,
        author: String,
    },

    /// The same if the current version has this number; 0: no policy is set. Protects against overwriting a change that
    /// the author has not read.
    ReplacePolicy {
        over: u64,
        text: Arc<str>,
        author: String,
    },
    /// The same for the settings.
    ReplaceSettings {
        seen: Box<Settings>,
        settings: Box<Settings>,
    },
    /// Sets an earlier version of the policy again, and withdraws the routes that only later versions have approved.
    RollBackPolicy {
        to: u64,
        /// The version that must still be the current one.
        over: Option<u64>,
        author: String,
    },
    /// Removes some extra DNS records and then adds some; the others stay.
    EditDnsRecords {
        add: Vec<DnsRecord>,
        remove: Vec<DnsRecord>,
    },

    // whoever outside is told
    /// `webhook.created_at` and `delivered` are set by apply.
    CreateWebhook {
        webhook: Webhook,
        secret: SealedSecret,
    },
    /// Replaces what is given.
    UpdateWebhook {
        id: String,
        events: Option<BTreeSet<String>>,
        secret: Option<SealedSecret>,
    },
    DeleteWebhook {
        id: String,
    },
    /// Everything up to this audit row, and up to this node event, was delivered.
    WebhookTold {
        id: String,
        through: u64,
        #[serde(default, skip_serializing_if = "crate::model::is_zero")]
        node_event: u64,
    },

    // people who prove themselves at a login provider
    /// A browser is redirected to the login provider.
    BeginSignIn {
        /// SHA-256 of the `state` in its URL, as hexadecimal digits.
        id: String,
        subject: SignInSubject,
        /// Issuer and client id.
        provider: String,
    },
    /// The provider has identified the user, and the server has verified that.
    ProveSignIn {
        id: String,
        identity: OidcIdentity,
        /// SHA-256 of the token in the confirmation page.
        confirm_sha256: [u8; 32],
    },
    /// A complete answer of the provider about a person who may sign in. Creates or updates the user.
    RefreshUser {
        identity: OidcIdentity,
    },
    /// The same about a user who may not sign in any more: expires the user's nodes, sessions and own keys.
    DenyUser {
        identity: OidcIdentity,
    },
    /// The user's decision.
    FinishSignIn {
        id: String,
        confirm_sha256: [u8; 32],
        accept: bool,
        seed: u64,
    },

    // SSH check mode
    /// A node asks whether a connection is allowed; returns the check for it.
    BeginSshCheck {
        id: String,
        source: NodeId,
        target: NodeId,
        local_user: String,
    },
    ApproveSshCheck {
        id: String,
        by: String,
    },
    RejectSshCheck {
        id: String,
        by: String,
    },

    // names that nodes prove
    /// Sets a TXT record at the `_acme-challenge` of the node's own name, or of a service that it hosts.
    SetTextRecord {
        machine_key: MachineKey,
        node_key: NodeKey,
        name: String,
        value: String,
    },
    /// The external DNS server has the record.
    AcknowledgeTextRecord {
        name: String,
        value: String,
    },
    /// The external DNS server has removed the record.
    ForgetTextRecord {
        name: String,
        value: String,
    },

    // time
    /// Executes what is due ([`State::next_deadline`](crate::State::next_deadline)).
    Elapse,
    /// Sets the time back to that of this entry.
    ResetClock,
}

/// Fields of a later level are not written with their default, so that older entries keep their bytes.
fn is_false(value: &bool) -> bool {
    !*value
}

/// Imported rows, with their ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ImportedRows {
    pub users: Vec<User>,
    pub pre_auth_keys: Vec<PreAuthKey>,
    pub api_keys: Vec<ApiKey>,
    pub nodes: Vec<Node>,
    /// `last_seen` of the nodes in this batch.
    pub last_seen: BTreeMap<NodeId, Timestamp>,
}

/// The data of a client that registers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientRegistration {
    /// Authenticated by Noise.
    pub machine_key: MachineKey,
    pub node_key: NodeKey,
    /// Zero when the client has none.
    pub old_node_key: NodeKey,
    pub nl_key: NlKey,
    /// From a renewal or a signed auth key, while tailnet lock is enabled.
    #[serde(skip_serializing_if = "Blob::is_empty")]
    pub key_signature: Blob,
    pub hostname: String,
    pub hostinfo: Hostinfo,
    pub capability_version: u16,
    /// The client asks for an ephemeral node (`--state=mem:`).
    pub ephemeral: bool,
    /// The expiry that the client asks for; it can only be earlier.
    pub expiry: Option<Timestamp>,
    /// For random address allocation.
    pub seed: u64,
    /// Where its connection comes from; only when it begins a login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<IpAddr>,
}

/// Changes reported by one client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    pub node: NodeId,
    /// The node key of the request. A report is dropped if the key was replaced meanwhile.
    pub node_key: NodeKey,
    pub disco_key: Option<DiscoKey>,
    pub hostinfo: Option<Hostinfo>,
    /// `Hostinfo.Hostname`, if it was sent.
    pub hostname: Option<String>,
    pub endpoints: Option<Vec<Endpoint>>,
    pub home_derp: Option<u32>,
    pub capability_version: Option<u16>,
    /// Replaces the whole list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debug_flags: Option<BTreeSet<String>>,
    /// Replaces all of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<BTreeMap<String, String>>,
    /// The answer to c2n `/vip-services`; replaces the whole list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub services: Option<OfferedServices>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login_url: Option<String>,
    /// `MapRequest.TKAHead`; empty if the client enforces no tailnet lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_head: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nl_key: Option<NlKey>,
}

/// A map stream was opened or closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresenceChange {
    pub node: NodeId,
    pub session: SessionId,
    /// True: opened; false: closed.
    pub here: bool,
}
