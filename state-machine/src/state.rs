//! The data of a tailnet at one revision: tables and their indexes.
//!
//! Tables are persistent maps with shared rows: cloning takes about a microsecond, and comparing two states takes time
//! proportional to the differences. This file reads; only `tables.rs` changes rows.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use imbl::OrdMap;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use tailcfg::{MachineKey, NodeKey};

use crate::{
    freed_addresses::FreedAddress,
    indexes::Indexes,
    model::*,
    outcome::CommandResult,
    replies::{Image, SettingsUndo},
    retired_names::RetiredName,
};

/// The tables and their indexes. The default is the state before the first command.
#[derive(Clone)]
pub struct State {
    pub(crate) tables: Tables,
    pub(crate) indexes: Indexes,
    pub(crate) is_subset: bool,
}

impl Default for State {
    fn default() -> State {
        State::of(Tables::default())
    }
}

/// What is stored on disk and in snapshots; everything else is derived from it.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Tables {
    pub clock: LogClock,
    pub cluster: Arc<ClusterRow>,
    pub settings: Arc<Settings>,
    pub users: OrdMap<UserId, Arc<User>>,
    pub nodes: OrdMap<NodeId, Arc<Node>>,
    pub presences: OrdMap<NodeId, Arc<Presence>>,
    pub pre_auth_keys: OrdMap<PreAuthKeyId, Arc<PreAuthKey>>,
    pub api_keys: OrdMap<ApiKeyId, Arc<ApiKey>>,
    pub logins: OrdMap<LoginId, Arc<Login>>,
    pub policies: OrdMap<u64, Arc<PolicyVersion>>,
    pub members: OrdMap<MemberId, Arc<Member>>,
    pub join_tokens: OrdMap<String, Arc<JoinToken>>,
    pub secrets: OrdMap<String, Arc<SealedSecret>>,
    pub derp_regions: OrdMap<u32, Arc<DerpRegion>>,
    pub primaries: OrdMap<IpNet, NodeId>,
    pub requests: OrdMap<RequestId, Arc<StoredAnswer>>,
    pub ssh_checks: OrdMap<String, Arc<SshCheck>>,
    pub authorities: OrdMap<u64, Arc<CertificateAuthority>>,
    pub certificates: OrdMap<String, Arc<ManagedCertificate>>,
    pub sign_ins: OrdMap<String, Arc<SignIn>>,
    pub audit: OrdMap<u64, Arc<AuditRow>>,
    pub webhooks: OrdMap<String, Arc<Webhook>>,
    pub node_events: OrdMap<u64, Arc<NodeEvent>>,
    pub text_records: OrdMap<String, Arc<TextRecord>>,
    pub services: OrdMap<String, Arc<Service>>,
    pub placements: OrdMap<String, Arc<ServicePlacement>>,
    pub freed_addresses: OrdMap<IpNet, FreedAddress>,
    pub settings_history: OrdMap<u64, Arc<crate::SettingsVersion>>,
    pub drill_writers: OrdMap<String, Arc<crate::DrillWriter>>,
    pub relay_hosts: OrdMap<String, Arc<RelayHost>>,
    pub user_checks: OrdMap<UserId, Arc<UserCheck>>,
    /// The chain of tailnet lock, by position; empty while it is off.
    pub lock_updates: OrdMap<u64, tailcfg::Blob>,
    pub disabled_locks: OrdMap<u64, Arc<DisabledLock>>,
    pub retired_names: OrdMap<String, Arc<RetiredName>>,
    /// By their first log index.
    pub terms: OrdMap<u64, crate::log_history::Term>,
    pub deleted_nodes: OrdMap<NodeId, Arc<DeletedNode>>,
    pub finding_history: OrdMap<String, Arc<FindingHistory>>,
    pub node_outages: OrdMap<NodeId, Arc<NodeOutages>>,
    pub regional_routers: OrdMap<IpNet, Arc<crate::primaries::RegionalRouters>>,
    pub client_updates: OrdMap<NodeId, Arc<ClientUpdate>>,
    pub online_history: OrdMap<u64, OnlineCounts>,
}

/// The position in the log, and the time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LogClock {
    pub revision: Revision,
    /// The latest time of a command; only [`Command::ResetClock`](crate::Command::ResetClock) sets it back.
    pub now: Timestamp,
}

/// Data about the cluster, and the counters for ids. A counter contains the last id that was given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClusterRow {
    /// Empty before the cluster is founded.
    pub id: String,
    pub feature_level: u32,
    pub last_user: u64,
    pub last_node: u64,
    pub last_pre_auth_key: u64,
    pub last_api_key: u64,
    pub last_policy: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub last_node_event: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub last_service: u64,
    /// The last DERP region given to a member or a relay host.
    pub last_region: u32,
    /// The last sequentially assigned address; the next search starts after it.
    pub last_ipv4: Option<Ipv4Addr>,
    pub last_ipv6: Option<Ipv6Addr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_confirmed: Option<RecoveryKeyConfirmation>,
    /// Until then, earlier releases accept tokens from before [`Feature::RotatingTokenKey`](crate::Feature::RotatingTokenKey).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_tokens_until: Option<Timestamp>,
    /// When the cluster was restored or recovered, unless its sealing key was rotated since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_at: Option<Timestamp>,
    /// The id before the first restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_id: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lock_allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pending_lock: Option<PendingLock>,
}

/// Region ids up to this one are for external relays.
pub(crate) const OTHER_REGIONS_MAX: u32 = 900;

impl Default for ClusterRow {
    fn default() -> ClusterRow {
        ClusterRow {
            id: String::new(),
            feature_level: 0,
            last_user: 0,
            last_node: 0,
            last_pre_auth_key: 0,
            last_api_key: 0,
            last_policy: 0,
            last_node_event: 0,
            last_service: 0,
            last_region: OTHER_REGIONS_MAX,
            last_ipv4: None,
            last_ipv6: None,
            recovery_confirmed: None,
            old_tokens_until: None,
            restored_at: None,
            first_id: None,
            lock_allowed: false,
            pending_lock: None,
        }
    }
}

/// The stored answer to a request, for a proposer that retries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredAnswer {
    pub revision: Revision,
    pub at: Timestamp,
    pub answer: CommandResult,
    /// The request has an `Idempotency-Key`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idempotent: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Image>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Image>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings_undo: Option<Box<SettingsUndo>>,
}

impl StoredAnswer {
    /// Whether it is kept for its whole time, however many answers follow.
    pub fn is_pinned(&self) -> bool {
        self.idempotent || self.settings_undo.is_some()
    }
}

impl State {
    pub(crate) fn of(tables: Tables) -> State {
        State { indexes: Indexes::build(&tables), tables, is_subset: false }
    }

    /// The log index that this state reflects.
    pub fn revision(&self) -> Revision {
        self.tables.clock.revision
    }

    /// Log time of the last command.
    pub fn now(&self) -> Timestamp {
        self.tables.clock.now
    }

    /// A globally unique id of the cluster; empty before it is founded.
    pub fn cluster_id(&self) -> &str {
        &self.tables.cluster.id
    }

    /// Whether the first command has been applied.
    pub fn is_founded(&self) -> bool {
        !self.tables.cluster.id.is_empty()
    }

    /// The level that all active members support; it is never lowered.
    pub fn feature_level(&self) -> u32 {
        self.tables.cluster.feature_level
    }

    /// What all members share.
    pub fn settings(&self) -> &Arc<Settings> {
        &self.tables.settings
    }

    pub fn users(&self) -> &OrdMap<UserId, Arc<User>> {
        &self.tables.users
    }

    pub fn user(&self, id: UserId) -> Option<&Arc<User>> {
        self.tables.users.get(&id)
    }

    pub fn user_by_name(&self, name: &str) -> Option<&Arc<User>> {
        self.user(*self.indexes.users_by_name.get(name)?)
    }

    /// The users who have this name or mail address, whatever its case; oldest first.
    pub fn users_called(&self, name: &str) -> impl Iterator<Item = &Arc<User>> + use<'_> {
        let key = policy::name_key(name);
        let range = (key.clone(), UserId(0))..=(key, UserId(u64::MAX));
        self.indexes.users_by_name_key.range(range).filter_map(|((_, user), ())| self.user(*user))
    }

    /// The user with this identity at a login provider (`issuer/subject`).
    pub fn user_by_provider_id(&self, provider_id: &str) -> Option<&Arc<User>> {
        let from = (provider_id.to_owned(), UserId(0));
        let ((found, id), ()) = self.indexes.users_by_provider_id.range(from..).next()?;
        self.user(*id).filter(|_| found == provider_id)
    }

    /// Nodes this user registered or owns, tagged ones included.
    pub fn nodes_of_user(&self, user: UserId) -> impl Iterator<Item = &Arc<Node>> {
        let range = (user, NodeId(0))..=(user, NodeId(u64::MAX));
        self.indexes.nodes_by_user.range(range).filter_map(|((_, node), ())| self.node(*node))
    }

    pub fn nodes(&self) -> &OrdMap<NodeId, Arc<Node>> {
        &self.tables.nodes
    }

    pub fn node(&self, id: NodeId) -> Option<&Arc<Node>> {
        self.tables.nodes.get(&id)
    }

    pub fn node_by_key(&self, key: &NodeKey) -> Option<&Arc<Node>> {
        self.node(*self.indexes.nodes_by_key.get(key)?)
    }

    /// The nodes of one client installation: one per user who logged in on it. Ordered by id.
    pub fn nodes_of_machine(&self, key: &MachineKey) -> Vec<Arc<Node>> {
        let range = (*key, NodeId(0))..=(*key, NodeId(u64::MAX));
        let ids = self.indexes.nodes_by_machine.range(range);
        ids.filter_map(|((_, node), ())| self.node(*node).cloned()).collect()
    }

    pub fn node_by_name(&self, given_name: &str) -> Option<&Arc<Node>> {
        self.node(*self.indexes.nodes_by_name.get(given_name)?)
    }

    pub fn node_by_ipv4(&self, address: Ipv4Addr) -> Option<&Arc<Node>> {
        self.node_by_address(address.into())
    }

    pub fn node_by_ipv6(&self, address: Ipv6Addr) -> Option<&Arc<Node>> {
        self.node_by_address(address.into())
    }

    fn node_by_address(&self, address: IpAddr) -> Option<&Arc<Node>> {
        match self.address_owner(address)? {
            AddressOwner::Node(id) => self.node(id),
            AddressOwner::Service(_) => None,
        }
    }

    /// The node or service that has an address.
    pub fn address_owner(&self, address: IpAddr) -> Option<AddressOwner> {
        match address {
            IpAddr::V4(address) => self.indexes.owners_by_ipv4.get(&address).copied(),
            IpAddr::V6(address) => self.indexes.owners_by_ipv6.get(&address).copied(),
        }
    }

    /// Nodes whose key has expired at [`State::now`], with the time of expiry. Compare the tables of two states to find
    /// the nodes that expired in between: their rows do not change when time passes.
    pub fn expired(&self) -> &OrdMap<NodeId, Timestamp> {
        &self.indexes.expired
    }

    /// Whether the node's key has expired at [`State::now`].
    pub fn is_expired(&self, id: NodeId) -> bool {
        self.indexes.expired.contains_key(&id)
    }

    pub fn presences(&self) -> &OrdMap<NodeId, Arc<Presence>> {
        &self.tables.presences
    }

    pub fn presence(&self, id: NodeId) -> Option<&Arc<Presence>> {
        self.tables.presences.get(&id)
    }

    /// Whether the node is shown as online. A node with an expired key is not, although its stream stays open: through
    /// it the client learns that its key is valid again.
    pub fn is_online(&self, id: NodeId) -> bool {
        self.is_connected(id) && !self.is_expired(id)
    }

    /// Nodes that are online, by id.
    pub fn online(&self) -> impl Iterator<Item = NodeId> {
        let connected = self.presences().iter().filter(|(_, presence)| presence.online);
        connected.map(|(id, _)| *id).filter(|id| !self.is_expired(*id))
    }

    /// Whether the node has a stream, or lost it a moment ago.
    pub(crate) fn is_connected(&self, id: NodeId) -> bool {
        self.presence(id).is_some_and(|presence| presence.online)
    }

    pub fn pre_auth_keys(&self) -> &OrdMap<PreAuthKeyId, Arc<PreAuthKey>> {
        &self.tables.pre_auth_keys
    }

    pub fn pre_auth_key(&self, id: PreAuthKeyId) -> Option<&Arc<PreAuthKey>> {
        self.tables.pre_auth_keys.get(&id)
    }

    pub fn pre_auth_key_by_prefix(&self, prefix: &str) -> Option<&Arc<PreAuthKey>> {
        self.pre_auth_key(*self.indexes.pre_auth_keys_by_prefix.get(prefix)?)
    }

    /// The keys that register nodes for this user.
    pub fn pre_auth_keys_of(&self, user: UserId) -> impl Iterator<Item = &Arc<PreAuthKey>> {
        let range = (user, PreAuthKeyId(0))..=(user, PreAuthKeyId(u64::MAX));
        self.indexes.pre_auth_keys_by_user.range(range).filter_map(|((_, key), ())| self.pre_auth_key(*key))
    }

    pub fn api_keys(&self) -> &OrdMap<ApiKeyId, Arc<ApiKey>> {
        &self.tables.api_keys
    }

    pub fn api_key_by_prefix(&self, prefix: &str) -> Option<&Arc<ApiKey>> {
        self.tables.api_keys.get(self.indexes.api_keys_by_prefix.get(prefix)?)
    }

    pub fn logins(&self) -> &OrdMap<LoginId, Arc<Login>> {
        &self.tables.logins
    }

    pub fn login(&self, id: &LoginId) -> Option<&Arc<Login>> {
        self.tables.logins.get(id)
    }

    /// The current policy; absent if none was ever set.
    pub fn policy(&self) -> Option<&Arc<PolicyVersion>> {
        self.tables.policies.get_max().map(|(_, version)| version)
    }

    /// The last hundred versions of the policy by number.
    pub fn policy_history(&self) -> &OrdMap<u64, Arc<PolicyVersion>> {
        &self.tables.policies
    }

    pub fn ssh_checks(&self) -> &OrdMap<String, Arc<SshCheck>> {
        &self.tables.ssh_checks
    }

    pub fn ssh_check(&self, id: &str) -> Option<&Arc<SshCheck>> {
        self.tables.ssh_checks.get(id)
    }

    /// All checks of connections from one node to another.
    pub fn ssh_checks_of(&self, source: NodeId, target: NodeId) -> impl Iterator<Item = &Arc<SshCheck>> {
        let from = (source, target, String::new());
        let checks = self.indexes.ssh_checks_by_pair.range(from..);
        let of_pair = checks.take_while(move |((from, to, _), ())| (*from, *to) == (source, target));
        of_pair.filter_map(|((_, _, id), ())| self.ssh_check(id))
    }

    /// When a connection from one node to another was last approved. The policy decides how long that is valid.
    pub fn ssh_approved_at(&self, source: NodeId, target: NodeId) -> Option<Timestamp> {
        self.ssh_checks_of(source, target).filter_map(|check| check.approved_at()).max()
    }

    pub fn sign_ins(&self) -> &OrdMap<String, Arc<SignIn>> {
        &self.tables.sign_ins
    }

    /// By the hash of its `state`.
    pub fn sign_in(&self, id: &str) -> Option<&Arc<SignIn>> {
        self.tables.sign_ins.get(id)
    }

    /// The retained entries of the audit log, by number.
    pub fn audit_log(&self) -> &OrdMap<u64, Arc<AuditRow>> {
        &self.tables.audit
    }

    /// The events of nodes that a webhook still awaits, by number.
    pub fn node_events(&self) -> &OrdMap<u64, Arc<NodeEvent>> {
        &self.tables.node_events
    }

    /// Webhooks by id.
    pub fn webhooks(&self) -> &OrdMap<String, Arc<Webhook>> {
        &self.tables.webhooks
    }

    /// TXT records of nodes, by [`TextRecord::key`]; includes ended ones that an external DNS server may still have.
    pub fn text_records(&self) -> &OrdMap<String, Arc<TextRecord>> {
        &self.tables.text_records
    }

    /// All members, including removed ones.
    pub fn members(&self) -> &OrdMap<MemberId, Arc<Member>> {
        &self.tables.members
    }

    /// Members that were not removed.
    pub fn active_members(&self) -> impl Iterator<Item = &Arc<Member>> {
        self.tables.members.values().filter(|member| member.state == MemberState::Active)
    }

    pub fn member(&self, id: MemberId) -> Option<&Arc<Member>> {
        self.tables.members.get(&id)
    }

    pub fn join_tokens(&self) -> &OrdMap<String, Arc<JoinToken>> {
        &self.tables.join_tokens
    }

    pub fn join_token(&self, id: &str) -> Option<&Arc<JoinToken>> {
        self.tables.join_tokens.get(id)
    }

    pub fn secrets(&self) -> &OrdMap<String, Arc<SealedSecret>> {
        &self.tables.secrets
    }

    /// The CAs that members trust; none before the first rotation (see [`CertificateAuthority`]).
    pub fn authorities(&self) -> &OrdMap<u64, Arc<CertificateAuthority>> {
        &self.tables.authorities
    }

    /// Certificates for clients that the cluster gets by ACME, by name.
    pub fn certificates(&self) -> &OrdMap<String, Arc<ManagedCertificate>> {
        &self.tables.certificates
    }

    /// External DERP regions.
    pub fn derp_regions(&self) -> &OrdMap<u32, Arc<DerpRegion>> {
        &self.tables.derp_regions
    }

    /// Subnet route → its primary. Exit routes have none.
    pub fn primaries(&self) -> &OrdMap<IpNet, NodeId> {
        &self.tables.primaries
    }
}

impl std::fmt::Debug for State {
    /// A summary, because a state may contain tens of thousands of rows.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State")
            .field("revision", &self.revision())
            .field("now", &self.now())
            .field("cluster_id", &self.cluster_id())
            .field("users", &self.users().len())
            .field("nodes", &self.nodes().len())
            .finish_non_exhaustive()
    }
}
