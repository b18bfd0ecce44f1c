//! What `/api/v1/cluster` sends about the members and what they keep.

use std::{collections::BTreeMap, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};
use sha2::{Digest, Sha256};
use state_machine::Timestamp;

use crate::types::{Id, Moment, Time};

/// One member, for people and programs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberInfo {
    #[serde(with = "Id")]
    pub id: u64,
    pub name: String,
    pub peer_address: String,
    pub client_url: String,
    pub version: String,
    /// How often it was started; absent from programs that do not say.
    pub incarnation: u64,
    /// `none`: not in the membership yet.
    #[schemars(extend("enum" = ["voter", "learner", "none", "removed"]))]
    pub role: String,
    #[schemars(extend("enum" = ["leader", "follower", "unreachable", "unknown", "removed"]))]
    pub state: String,
    /// It leads no more, says it is not ready, and sends its clients elsewhere.
    pub draining: bool,
    /// Voters that it does not reach or that do not reach it; they keep a learner from voting.
    pub cut_off_from: Vec<String>,
    /// Members that reach it although the leader does not: then it runs, and the network is at fault.
    pub reached_by: Vec<String>,
    /// Entries wait for it, and it takes none.
    pub stalled: bool,
    /// From the member that answers to this one.
    pub round_trip_us: Option<u64>,
    /// The same way, in the last large transfer or throughput test.
    pub bits_per_second: Option<u64>,
    /// Why its port for clients is closed; empty: it is open; absent: it does not say.
    pub client_port_closed: Option<String>,
    /// Its state is the others', as last compared; absent: not compared yet.
    pub same_state: Option<bool>,
    /// Its disk is almost full: it takes no changes and does not lead.
    pub disk_full: bool,
    /// Free bytes below its data folder; absent when not known.
    pub disk_free_bytes: Option<u64>,
    /// When its disk was last read through and was whole; absent: not since it was made.
    #[serde(with = "Moment")]
    pub scrubbed_at: Option<Timestamp>,
    /// When everything this member had applied was last archived; absent when it keeps no backup.
    #[serde(with = "Moment")]
    pub backup_at: Option<Timestamp>,
    /// The state of its backup; absent if it writes none.
    pub backup: Option<BackupStatus>,
    /// The one that answered.
    pub me: bool,
    pub lag: Option<u64>,
    /// Entries it took a second, lately.
    pub per_second: Option<u64>,
    /// When it will have caught up at the current rate.
    pub eta_secs: Option<u64>,
    pub last_contact_ms: Option<u64>,
    /// How far its clock is ahead of the leader's.
    pub clock_ahead_ms: Option<i64>,
    #[serde(with = "Moment")]
    pub certificate_ends: Option<Timestamp>,
    /// Within this 99 of 100 appends were synced lately; absent: nothing was written, or it says nothing.
    pub append_p99_us: Option<u64>,
    /// Where clients reach it besides asking DNS.
    pub addresses: Vec<std::net::IpAddr>,
    pub region_id: u32,
    /// Nodes whose stream is open there.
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

/// Reply around the members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberList {
    pub members: Vec<MemberInfo>,
    pub summary: ClusterSummary,
}

/// The last line below the table of members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterSummary {
    /// Absent from d730167 and older.
    pub verdict: Option<ClusterVerdict>,
    /// The shortest election timeout, which follows network and disks.
    pub election_timeout_ms: u64,
    pub voters: u64,
    /// How many voters it takes to write.
    pub quorum: u64,
    /// How many more voters can fail, whichever they are; absent without a quorum.
    pub can_lose: Option<u64>,
    pub term: u64,
    pub leader: Option<String>,
    /// For how long it has led.
    pub leading_secs: u64,
    /// The leader whose view of the others this is; absent if no leader had contact since this member started.
    pub seen_by: Option<String>,
    /// How old that view is.
    pub seen_ms_ago: u64,
    /// It is how they are now.
    pub is_fresh: bool,
    /// When everything was last archived, at the member where that is most recent.
    #[serde(with = "Moment")]
    pub backup_at: Option<Timestamp>,
    /// Warnings that do not stop the cluster from working.
    pub warnings: Vec<String>,
    /// Problems of single members with the next step.
    pub advice: Vec<String>,
}

/// How the cluster is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClusterVerdict {
    Healthy,
    Degraded,
    #[default]
    NoQuorum,
}

/// Everything `hsraft status` shows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterStatus {
    pub verdict: ClusterVerdict,
    /// Why it is not healthy, and what to do; in whole sentences.
    pub reasons: Vec<String>,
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
    pub members: Vec<MemberInfo>,
    /// One for each pair of members.
    pub links: Vec<MemberLink>,
}

/// The network between two members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberLink {
    /// Their names.
    pub members: [String; 2],
    pub state: LinkState,
    /// The longer of what the two measure; absent unless the link is up.
    pub round_trip_us: Option<u64>,
}

/// `broken`: one has had no answer from the other for five seconds. `unknown`: there is no current measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LinkState {
    Up,
    Broken,
    #[default]
    Unknown,
}

/// `9.5 Mbit/s`.
pub fn bit_rate(bits_per_second: u64) -> String {
    match bits_per_second as f64 / 1e6 {
        megabits @ ..100.0 => format!("{megabits:.1} Mbit/s"),
        megabits => format!("{megabits:.0} Mbit/s"),
    }
}

/// A relay of the DERP map.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayNode {
    pub region: u32,
    /// Absent for an external relay.
    pub member: Option<String>,
    /// It belongs to the member that answered.
    pub me: bool,
    pub host_name: String,
    /// An address, `none`, or empty: clients ask DNS.
    pub ipv4: String,
    pub ipv6: String,
    pub port: u16,
    /// The public key that its member reports; empty: not known.
    pub key: String,
}

/// Reply around relays.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RelayList {
    pub relays: Vec<RelayNode>,
}

/// The state of a member's backup.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupStatus {
    /// What people call the place.
    pub place: String,
    /// This member writes the backup now; others are on standby.
    pub acting: bool,
    /// When everything it had applied was last archived; zero: never.
    pub archived_at: Timestamp,
    /// When its newest full was written; zero: never.
    pub full_at: Timestamp,
    /// The log index up to which everything is archived.
    pub index: u64,
    /// How old the newest write is that might be missing; absent: nothing was archived yet.
    pub behind_ms: Option<u64>,
    /// When a backup was last restored on trial and its states compared; zero: never by this member.
    pub verified_at: Timestamp,
    /// Why the last attempt failed; empty when it did not.
    pub error: String,
    /// What the last trial found; empty when nothing.
    pub trial_error: String,
    /// Why old backups could not be deleted; empty: they were.
    pub prune_error: String,
}

/// A restore would lose more than the promised 60 s.
pub const BACKUP_OLD: Duration = Duration::from_secs(60);

/// A token without its secret.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct JoinTokenInfo {
    pub id: String,
    /// Only a member of this name may use it; empty: any.
    pub name: String,
    #[schemars(extend("enum" = ["voter", "learner"]))]
    pub role: String,
    #[schemars(extend("enum" = ["valid", "used", "expired"]))]
    pub state: String,
    /// The member that came in with it, the last one of several.
    pub used_by: Option<String>,
    /// For how many members it is good in all.
    pub uses: u32,
    /// How many came in with it.
    pub used: u32,
    /// Only for joiners from these networks; empty: from anywhere.
    pub from: Vec<String>,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub expires_at: Option<Timestamp>,
}

/// Reply around tokens.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct JoinTokenList {
    pub tokens: Vec<JoinTokenInfo>,
}

/// A new token, whole; shown once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NewJoinToken {
    pub token: String,
    /// Addresses a joiner can call, this member's first.
    pub addresses: Vec<String>,
    pub ttl_secs: u64,
}

/// The state of the upgrade.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UpgradeStatus {
    /// What the cluster does.
    pub feature_level: u32,
    /// What the program of the member that answers can do.
    pub answered_by_level: u32,
    /// What every program can do; absent: some member does not say.
    pub common_level: Option<u32>,
    /// For how long that has been so, as the leader saw it.
    pub common_for_secs: u64,
    /// Every program can do more than the cluster does: finalize raises it.
    pub can_finalize: bool,
    /// Who loses which access when it is finalized, a sentence each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<String>,
    pub members: Vec<MemberVersion>,
}

/// What one member runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberVersion {
    pub name: String,
    pub version: String,
    /// What its program can do; absent: it does not say.
    pub feature_level: Option<u32>,
    pub leads: bool,
}

/// Reply of `POST /cluster/verify`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StateComparisonReply {
    /// The log index at which everybody looked.
    #[serde(with = "Id")]
    pub revision: u64,
    /// All members reported, and their states are equal.
    pub same: bool,
    pub members: Vec<MemberStateHash>,
}

/// What one member holds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberStateHash {
    #[serde(with = "Id")]
    pub id: u64,
    pub name: String,
    /// The first digits of its state hash; absent if it did not report in time.
    pub hash: Option<String>,
    /// `differs`: a majority of the voters holds another state.
    #[schemars(extend("enum" = ["same", "differs", "no_majority", "unknown"]))]
    pub verdict: String,
}

/// A webhook without its secret.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WebhookInfo {
    pub id: String,
    pub url: String,
    /// Empty: the default events.
    pub events: Vec<String>,
    pub format: state_machine::WebhookFormat,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    /// What was not delivered yet: entries of the audit log, including those it does not subscribe to, and its events
    /// of presence and key expiry.
    pub behind: u64,
}

/// Reply around webhooks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct WebhookList {
    pub webhooks: Vec<WebhookInfo>,
}

/// A new webhook, with what it signs with; shown once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NewWebhook {
    pub id: String,
    /// Empty for chat services, which have their own.
    pub secret: String,
}

/// The receiver's reply to a test event.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Tried {
    /// Its HTTP status.
    pub status: u16,
}

/// One question.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SshCheckInfo {
    pub id: String,
    /// The node that connects, and whose it is.
    pub source: String,
    pub source_user: String,
    /// The node it connects to, and under which name.
    pub destination: String,
    pub local_user: String,
    #[schemars(extend("enum" = ["waiting", "approved", "rejected"]))]
    pub state: String,
    /// Who decided.
    pub by: String,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub decided_at: Option<Timestamp>,
}

/// Reply around checks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SshCheckList {
    pub checks: Vec<SshCheckInfo>,
}

/// One change in the hash chain: `hash` is the SHA-256 of `before` (64 digits) and the record as printed here.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub struct AuditEntry {
    pub before: String,
    pub hash: String,
    // Kept as text, which is what the hash covers.
    #[schemars(with = "AuditRecord")]
    pub record: Box<RawValue>,
}

/// What one command changed, and who sent it.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub struct AuditRecord {
    /// Its position in the audit log.
    pub number: u64,
    /// The index of the Raft log.
    pub index: u64,
    #[schemars(with = "Time")]
    pub at: String,
    pub by: String,
    /// The caller's address; empty for a caller on the member itself.
    pub from: String,
    /// The command, such as `rename user`.
    pub what: String,
    pub changes: Vec<AuditChange>,
    /// The user who created the caller's key, or else the one for whom it acts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The number of further changes that are not listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_out: Option<u64>,
}

/// The fields of one object that changed.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub struct AuditChange {
    /// The kind of object, such as `node`; the fields depend on it.
    pub object: String,
    pub id: String,
    /// Null for a new object.
    pub before: Option<BTreeMap<String, Value>>,
    /// Null for a deleted object.
    pub after: Option<BTreeMap<String, Value>>,
}

impl AuditEntry {
    /// Whether the hash is what it must be.
    pub fn holds(&self) -> bool {
        let hash = Sha256::new().chain_update(&self.before).chain_update(self.record.get()).finalize();
        hex::encode(hash) == self.hash
    }
}

/// Rows in order; `first` and `last` are the numbers the cluster still has.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct AuditPage {
    pub first: u64,
    pub last: u64,
    pub rows: Vec<AuditEntry>,
    /// With `names=true`: by kind and id, the current or last names of the objects that the rows mention. The kind
    /// `caller` has the descriptions of the callers' keys, by prefix.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<String, BTreeMap<String, String>>,
}

/// What the first row there ever was follows.
pub const CHAIN_START: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// The address ranges of a user's new nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct UserRanges {
    pub user: String,
    /// `100.64.8.0/24`, …; empty: from everywhere.
    pub ranges: Vec<String>,
}

/// Reply around users that have ranges.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct UserRangesList {
    pub users: Vec<UserRanges>,
}

/// The state of this member during a drill.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DrillStatus {
    /// `cluster.drills` is set here.
    pub allowed: bool,
    pub member: String,
    /// The leader that this member knows of, if any.
    pub leader: Option<String>,
    pub term: u64,
    pub applied: u64,
    /// The drill under way, who runs it, and how long it lasts unless renewed.
    pub drill: Option<String>,
    pub by: Option<String>,
    pub lasts_ms: Option<u64>,
    pub faults: Vec<ActiveFault>,
    /// The end of the freeze window this member is in.
    pub frozen_until: Option<String>,
    /// `?hash=true`: the state's revision and its hash.
    pub revision: u64,
    pub state_hash: Option<String>,
}

/// One fault.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ActiveFault {
    pub kind: String,
    pub lasts_ms: u64,
}

/// State of the running or last verification of a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScrubStatus {
    pub running: bool,
    /// The last one that ended well since this member started.
    pub last: Option<ScrubReport>,
    /// Why the last one did not.
    pub error: Option<String>,
}

/// A verified disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScrubReport {
    /// When it ended, in milliseconds since 1970.
    pub at_ms: u64,
    pub took_ms: u64,
    pub entries: u64,
    pub rows: u64,
    pub bytes: u64,
    pub revision: u64,
    pub state_hash: String,
    /// The state in memory was at the same revision, and equal.
    pub compared: bool,
    /// Snapshot files that are damaged; they are built again.
    pub bad_snapshots: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_holds_or_does_not() {
        let record = r#"{"number":1}"#;
        let hash = hex::encode(Sha256::digest(format!("{CHAIN_START}{record}")));
        let line =
            AuditEntry { before: CHAIN_START.into(), hash, record: RawValue::from_string(record.into()).unwrap() };
        assert!(line.holds());
        let text = serde_json::to_string(&line).unwrap();
        assert!(serde_json::from_str::<AuditEntry>(&text).unwrap().holds());
        assert!(!serde_json::from_str::<AuditEntry>(&text.replace("\"number\":1", "\"number\":2")).unwrap().holds());
    }
}
