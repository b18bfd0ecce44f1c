//! The status of the cluster and of its members.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{
    MemberId, MessageLanguage, Timestamp,
    availability::{Availability, MemberCondition},
};

use super::{BackupStatus, Finding};
use crate::types::{Id, Moment};

/// The state of a cluster member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberInfo {
    #[serde(with = "Id")]
    pub id: u64,
    pub name: String,
    pub peer_address: String,
    pub client_url: String,
    pub version: String,
    /// How many times the member has been started. Absent if its version does not report this.
    pub incarnation: u64,
    /// The Raft role. `none` means that the member is not part of the Raft membership yet.
    #[schemars(extend("enum" = ["voter", "learner", "none", "removed"]))]
    pub role: String,
    #[schemars(extend("enum" = ["leader", "follower", "unreachable", "unknown", "removed"]))]
    pub state: String,
    /// Whether the member is drained: it gives up leadership, reports itself as not ready, and moves its clients to
    /// other members.
    pub draining: bool,
    /// The voters that this member cannot reach or that cannot reach it. A learner is not promoted while there are any.
    pub cut_off_from: Vec<String>,
    /// The members that can reach this member although the leader cannot. If there are any, the member is running and
    /// the network is at fault.
    pub reached_by: Vec<String>,
    /// Whether the member has pending log entries but is not storing them.
    pub stalled: bool,
    /// Whether the member counts toward a quorum. This and the next two are absent without a current view.
    pub stores_entries: Option<bool>,
    /// Whether the member would commit writes as the leader.
    pub can_lead: Option<bool>,
    /// Whether the other members are well enough for this one to be stopped now.
    pub may_be_away: Option<bool>,
    /// The round-trip time from the responding member to this member, in microseconds.
    pub round_trip_us: Option<u64>,
    /// The throughput from the responding member to this member in the last large transfer or throughput test.
    pub bits_per_second: Option<u64>,
    /// The reason why the client port is closed. Empty if the port is open, and absent if the member does not report
    /// it.
    pub client_port_closed: Option<String>,
    /// Whether the member's state matched the other members at the last comparison. Absent if it has not been compared
    /// yet.
    pub same_state: Option<bool>,
    /// Whether the disk is almost full. Such a member accepts no writes and cannot be the leader.
    pub disk_full: bool,
    /// The free space for the data directory, in bytes. Absent if unknown.
    pub disk_free_bytes: Option<u64>,
    /// When the disk was last verified without errors. Absent if it has never been verified.
    #[serde(with = "Moment")]
    pub scrubbed_at: Option<Timestamp>,
    /// When all entries that this member had applied were last backed up. Absent if it writes no backups.
    #[serde(with = "Moment")]
    pub backup_at: Option<Timestamp>,
    /// The member's backup status. Absent if it writes no backups.
    pub backup: Option<BackupStatus>,
    /// Whether this is the responding member.
    pub me: bool,
    pub lag: Option<u64>,
    /// The recent replication rate, in log entries per second.
    pub per_second: Option<u64>,
    /// The estimated number of seconds until the member has caught up.
    pub eta_secs: Option<u64>,
    pub last_contact_ms: Option<u64>,
    /// How far the member's clock is ahead of the leader's, in milliseconds.
    pub clock_ahead_ms: Option<i64>,
    #[serde(with = "Moment")]
    pub certificate_ends: Option<Timestamp>,
    /// The recent p99 latency of syncing log appends, in microseconds. Absent if nothing was written or the member does
    /// not report it.
    pub append_p99_us: Option<u64>,
    /// The addresses at which clients can reach the member without DNS.
    pub addresses: Vec<std::net::IpAddr>,
    pub region_id: u32,
    /// The number of nodes that are connected to the member.
    pub nodes: u64,
    #[serde(with = "Moment")]
    pub joined_at: Option<Timestamp>,
}

impl MemberInfo {
    /// It says that it lets no clients in.
    pub fn has_shut_clients_out(&self) -> bool {
        self.client_port_closed.as_ref().is_some_and(|why| !why.is_empty())
    }
}

/// A list of members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberList {
    pub members: Vec<MemberInfo>,
    pub summary: ClusterSummary,
}

impl MemberList {
    /// Which members store entries, could lead, and may be away.
    pub fn availability(&self) -> Availability {
        let id_of = |name: &String| self.members.iter().find(|it| it.name == *name).map(|it| MemberId(it.id));
        let condition = |member: &MemberInfo| MemberCondition {
            id: MemberId(member.id),
            name: member.name.clone(),
            is_voter: member.role == "voter",
            silent_for: (self.summary.is_fresh && matches!(&*member.state, "leader" | "follower")).then(|| {
                Duration::from_millis(member.last_contact_ms.unwrap_or(0).saturating_sub(self.summary.seen_ms_ago))
            }),
            lag: member.lag,
            refuses_entries: member.stalled || member.stores_entries == Some(false),
            refuses_writes: member.disk_full,
            is_drained: member.draining,
            cut_off_from: member.cut_off_from.iter().filter_map(id_of).collect(),
            ..MemberCondition::default()
        };
        let election_timeout = Duration::from_millis(self.summary.election_timeout_ms);
        Availability { members: self.members.iter().map(condition).collect(), election_timeout }
    }
}

/// A summary of the cluster's health.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterSummary {
    /// The overall health.
    pub verdict: Option<ClusterVerdict>,
    /// The minimum election timeout, which adapts to network and disk latency.
    pub election_timeout_ms: u64,
    pub voters: u64,
    /// The number of voters that a write requires.
    pub quorum: u64,
    /// How many more voters can fail in the worst case. Absent without a quorum.
    pub can_lose: Option<u64>,
    pub term: u64,
    pub leader: Option<String>,
    /// How long the current leader has been the leader, in seconds.
    pub leading_secs: u64,
    /// The leader that reported the state of the other members. Absent if no leader has been in contact since this
    /// member started.
    pub seen_by: Option<String>,
    /// The age of that report, in milliseconds.
    pub seen_ms_ago: u64,
    /// Whether that report is current.
    pub is_fresh: bool,
    /// The time of the most recent complete backup by any member.
    #[serde(with = "Moment")]
    pub backup_at: Option<Timestamp>,
    /// Warnings that do not stop the cluster from working.
    pub warnings: Vec<String>,
    /// Those of `warnings` that say that something is down, such as a service, an app or the identity provider.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<String>,
    /// Problems with individual members, each with the recommended action.
    pub advice: Vec<String>,
    /// `advice` and `warnings` with their codes and translations.
    pub findings: Vec<Finding>,
    /// The number of outages and faults that ended in the last 24 hours.
    pub recent_incidents: u64,
}

impl ClusterSummary {
    /// The text of `advice` or `warnings` in a language.
    pub fn translate<'a>(&'a self, text: &'a str, language: MessageLanguage) -> &'a str {
        self.findings.iter().find(|finding| finding.text == text).map_or(text, |finding| finding.text_in(language))
    }
}

/// The overall health of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClusterVerdict {
    Healthy,
    Degraded,
    #[default]
    NoQuorum,
}

/// The cluster status, as shown by `hsraft status`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterStatus {
    pub verdict: ClusterVerdict,
    /// The reasons why the cluster is not healthy, each with the recommended action.
    pub reasons: Vec<String>,
    /// The same reasons, each with its code and subject.
    pub findings: Vec<Finding>,
    pub cluster_id: String,
    pub server_url: String,
    pub me: String,
    pub leader: Option<String>,
    pub summary: ClusterSummary,
    pub last_log: u64,
    pub committed: u64,
    pub applied: u64,
    pub revision: u64,
    pub feature_level: u32,
    pub users: u64,
    pub nodes: u64,
    pub nodes_online: u64,
    pub services: u64,
    /// The number of services that have a serving host.
    pub services_available: u64,
    pub members: Vec<MemberInfo>,
    /// The network link between each pair of members.
    pub links: Vec<MemberLink>,
    pub relay_hosts: Vec<crate::relays::RelayHostInfo>,
}

/// The network link between two members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberLink {
    /// The names of the two members.
    pub members: [String; 2],
    pub state: LinkState,
    /// The larger of the round-trip times that the two members measure, in microseconds. Absent unless the link is up.
    pub round_trip_us: Option<u64>,
}

/// The state of a link. `broken` means that one member has had no response from the other for five seconds. `unknown`
/// means that there is no current measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LinkState {
    Up,
    Broken,
    #[default]
    Unknown,
}
