//! What `/api/v1/cluster` sends about the members and what they keep.

mod findings;
mod status;

use std::{collections::BTreeMap, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};
use sha2::{Digest, Sha256};
use state_machine::Timestamp;

use crate::types::{Id, Moment, Time};

pub use findings::{Cause, Finding, FindingText, History, HistoryEntry};
pub use status::{ClusterStatus, ClusterSummary, ClusterVerdict, LinkState, MemberInfo, MemberLink, MemberList};

/// Whether the online nodes have received the changes up to a revision.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Delivery {
    pub revision: u64,
    pub online: u64,
    /// The online nodes that are not known to have received them. Members need a few seconds to confirm.
    pub pending: u64,
    /// Those of the pending nodes whose member has failed.
    pub delayed: u64,
    /// The names of the first ten of those.
    pub delayed_names: Vec<String>,
    /// In how many seconds the delayed nodes will have reconnected; 0 if they are overdue.
    pub within_secs: u64,
}

impl Delivery {
    pub fn names(&self) -> String {
        self.delayed_names.join(", ") + if self.delayed > self.delayed_names.len() as u64 { ", …" } else { "" }
    }

    /// None if no node is delayed.
    pub fn warning(&self, what: &str) -> Option<String> {
        let (Delivery { online, delayed, .. }, names) = (self, self.names());
        let when = match self.within_secs {
            0 => "they are overdue, so check whether they are running".to_owned(),
            secs => format!("they will within {secs} s"),
        };
        (*delayed > 0).then(|| format!("{delayed} of {online} online nodes have not received {what}, because their member failed ({names}); {when}"))
    }
}

/// The test writes of a drill.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DrillWrites {
    pub ranges: Vec<DrillWriteRange>,
    /// Always null: test writes are listed until their drill ends.
    pub kept_for_secs: Option<u64>,
}

/// Consecutive serial numbers of one writer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DrillWriteRange {
    /// A hash of the drill's id.
    pub drill: u32,
    pub writer: u32,
    pub first: u32,
    pub last: u32,
}

impl DrillWrites {
    pub fn of(state: &state_machine::State) -> DrillWrites {
        DrillWrites {
            ranges: state
                .drill_writes()
                .map(|[drill, writer, first, last]| DrillWriteRange { drill, writer, first, last })
                .collect(),
            kept_for_secs: None,
        }
    }
}

/// `9.5 Mbit/s`.
pub fn bit_rate(bits_per_second: u64) -> String {
    match bits_per_second as f64 / 1e6 {
        megabits @ ..100.0 => format!("{megabits:.1} Mbit/s"),
        megabits => format!("{megabits:.0} Mbit/s"),
    }
}

/// A relay in the DERP map.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayNode {
    pub region: u32,
    /// The member that runs the relay. Absent for an external relay.
    pub member: Option<String>,
    /// Whether the relay belongs to the responding member.
    pub me: bool,
    pub host_name: String,
    /// An IPv4 address, `none`, or empty if clients use DNS.
    pub ipv4: String,
    pub ipv6: String,
    pub port: u16,
    /// The relay's public key, as reported by its member. Empty if unknown.
    pub key: String,
}

/// A list of relays.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RelayList {
    pub relays: Vec<RelayNode>,
}

/// The backup status of a member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupStatus {
    /// The backup location, in a form for display.
    pub place: String,
    /// Whether this member currently writes the backup. The other members are on standby.
    pub acting: bool,
    /// When all entries that the member had applied were last backed up. Zero means never.
    pub archived_at: Timestamp,
    /// When the member's newest full backup was written. Zero means never.
    pub full_at: Timestamp,
    /// The log index up to which all entries are backed up.
    pub index: u64,
    /// The age of the newest write that may be missing from the backup, in milliseconds. Absent if nothing has been
    /// backed up yet.
    pub behind_ms: Option<u64>,
    /// When this member last verified a backup with a test restore. Zero means never.
    pub verified_at: Timestamp,
    /// The error of the last backup attempt. Empty if it succeeded.
    pub error: String,
    /// The error of the last test restore. Empty if it succeeded.
    pub trial_error: String,
    /// The error that prevented old backups from being deleted. Empty if there was none.
    pub prune_error: String,
}

/// A restore would lose more than the promised 60 s.
pub const BACKUP_OLD: Duration = Duration::from_secs(60);

/// A clock that differs more from the leader's causes a warning.
pub const CLOCK_SKEW_WARNING_MS: u64 = 250;

/// A join token without its secret.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct JoinTokenInfo {
    pub id: String,
    /// The member name that may use the token. Empty means any name.
    pub name: String,
    #[schemars(extend("enum" = ["voter", "learner"]))]
    pub role: String,
    #[schemars(extend("enum" = ["valid", "used", "expired"]))]
    pub state: String,
    /// The member that most recently joined with the token.
    pub used_by: Option<String>,
    /// The total number of members that may join with the token.
    pub uses: u32,
    /// The number of members that have joined with the token.
    pub used: u32,
    /// The networks from which members may join. Empty means any network.
    pub from: Vec<String>,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub expires_at: Option<Timestamp>,
}

/// A list of join tokens.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct JoinTokenList {
    pub tokens: Vec<JoinTokenInfo>,
}

/// A new join token, including its secret. It is shown only once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NewJoinToken {
    pub token: String,
    /// The addresses that a joining member can connect to, starting with the responding member's.
    pub addresses: Vec<String>,
    pub ttl_secs: u64,
    /// The token's name if a member has it, so that `hsraft join` needs `--replace`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

/// Cluster time, compared with the clocks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClockStatus {
    /// The latest time of a write. It decides what has expired.
    pub cluster_time: Timestamp,
    /// The time according to a majority of the voters.
    pub now: Timestamp,
    /// Whether cluster time is more than a minute ahead of that.
    pub is_ahead: bool,
    /// What has expired early, and is valid again after a reset.
    pub valid_again: Vec<EarlyExpiry>,
}

/// A node or key that has expired only because cluster time is ahead.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EarlyExpiry {
    /// `node`, `pre-auth key`, `API key` or `join token`.
    pub kind: String,
    /// Its id or prefix; for a node, followed by its name.
    pub name: String,
    /// When it expires after a reset.
    pub expiry: Timestamp,
}

impl ClockStatus {
    pub fn of(state: &state_machine::State, now: Timestamp) -> ClockStatus {
        let is_ahead = state.is_ahead_of(now);
        let rows = if is_ahead { state.with_clock_reset(now).1 } else { Vec::new() };
        let rows =
            rows.into_iter().map(|row| EarlyExpiry { kind: row.kind.into(), name: row.name, expiry: row.expiry });
        ClockStatus { cluster_time: state.now(), now, is_ahead, valid_again: rows.collect() }
    }
}

/// The member that answered at an address.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConnectedMember {
    /// Its name.
    pub name: String,
}

/// The status of an upgrade.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UpgradeStatus {
    /// The feature level that the cluster uses.
    pub feature_level: u32,
    /// The highest feature level that the responding member supports.
    pub answered_by_level: u32,
    /// The highest feature level that all members support. Absent if a member has not reported its level.
    pub common_level: Option<u32>,
    /// How long all members have supported that level, in seconds, as observed by the leader.
    pub common_for_secs: u64,
    /// Whether all members support a higher feature level than the cluster uses, so that the upgrade can be finalized.
    pub can_finalize: bool,
    /// The access that finalizing would remove, one sentence for each loss.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<String>,
    pub members: Vec<MemberVersion>,
    /// What the member waits for, while it does not serve because its data is from before the previous release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<String>,
}

/// The version that a member runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberVersion {
    pub name: String,
    pub version: String,
    /// The highest feature level that the member supports. Absent if it has not reported its level.
    pub feature_level: Option<u32>,
    pub leads: bool,
}

/// The result of comparing the states of all members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StateComparisonReply {
    /// The log index at which the states were compared.
    #[serde(with = "Id")]
    pub revision: u64,
    /// Whether all members reported and their states are equal.
    pub same: bool,
    pub members: Vec<MemberStateHash>,
}

/// The state hash of one member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberStateHash {
    #[serde(with = "Id")]
    pub id: u64,
    pub name: String,
    /// The first digits of the state hash. Absent if the member did not report in time.
    pub hash: Option<String>,
    /// The result for this member. `differs` means that a majority of the voters has a different state.
    #[schemars(extend("enum" = ["same", "differs", "no_majority", "unknown"]))]
    pub verdict: String,
}

/// A webhook without its secret.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WebhookInfo {
    pub id: String,
    pub url: String,
    /// The subscribed events. Empty means the default events.
    pub events: Vec<String>,
    pub format: state_machine::WebhookFormat,
    pub language: state_machine::MessageLanguage,
    /// It gets the events only of nodes with one of these tags. Empty means all nodes.
    pub tags: Vec<String>,
    /// It is not told of nodes that are offline for a shorter time.
    pub min_offline_secs: u64,
    /// The lowest severity of the findings that it gets.
    pub min_severity: state_machine::Severity,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    /// The delivery backlog: audit log entries, including those that the webhook does not subscribe to, plus its
    /// presence and key expiry events.
    pub behind: u64,
}

/// A list of webhooks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct WebhookList {
    pub webhooks: Vec<WebhookInfo>,
}

/// A new webhook, including its signing secret. The secret is shown only once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NewWebhook {
    pub id: String,
    /// The signing secret. Empty for chat services, which issue their own.
    pub secret: String,
}

/// The receiver's response to a test event.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Tried {
    /// The HTTP status of the response.
    pub status: u16,
}

/// An SSH connection that requires approval.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SshCheckInfo {
    pub id: String,
    /// The source node and its owner.
    pub source: String,
    pub source_user: String,
    /// The destination node and the login name.
    pub destination: String,
    pub local_user: String,
    #[schemars(extend("enum" = ["waiting", "approved", "rejected"]))]
    pub state: String,
    /// Who approved or rejected the connection.
    pub by: String,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub decided_at: Option<Timestamp>,
}

/// A list of SSH connections that require approval.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SshCheckList {
    pub checks: Vec<SshCheckInfo>,
}

/// An entry in the audit log's hash chain. `hash` is the SHA-256 of `before` (64 digits) followed by the record as
/// returned here.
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
    /// The position in the audit log.
    pub number: u64,
    /// The Raft log index.
    pub index: u64,
    #[schemars(with = "Time")]
    pub at: String,
    pub by: String,
    /// The caller's address. Empty for a caller on the member's own host.
    pub from: String,
    /// The command, such as `rename user`.
    pub what: String,
    pub changes: Vec<AuditChange>,
    /// The user who created the caller's key or, if there is none, the user for whom the key acts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The number of further changes that are not listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_out: Option<u64>,
    /// Whether a node or a job caused the change. Such entries are discarded first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub routine: bool,
    /// The hash of the last entry before this one that is not routine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<String>,
    /// For a restore, the number of the last entry in the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_after: Option<u64>,
}

/// The changed fields of one object.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub struct AuditChange {
    /// The kind of object, such as `node`; the fields depend on it.
    pub object: String,
    pub id: String,
    /// The previous values. Null for a new object.
    pub before: Option<BTreeMap<String, Value>>,
    /// The new values. Null for a deleted object.
    pub after: Option<BTreeMap<String, Value>>,
    /// The long lists of which `before` has only the removed elements, and `after` only the added ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partial: Vec<String>,
}

impl AuditEntry {
    /// Whether the hash is what it must be.
    pub fn holds(&self) -> bool {
        let hash = Sha256::new().chain_update(&self.before).chain_update(self.record.get()).finalize();
        hex::encode(hash) == self.hash
    }
}

/// A page of audit log entries, in order. `first` and `last` are the oldest and newest numbers that the cluster
/// retains.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct AuditPage {
    pub first: u64,
    pub last: u64,
    pub rows: Vec<AuditEntry>,
    /// With `names=true`, the current or last known names of the objects in the entries, by kind and id. The kind
    /// `caller` contains the descriptions of the callers' keys, by prefix.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<String, BTreeMap<String, String>>,
}

/// What the first row there ever was follows.
pub const CHAIN_START: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// The address ranges for a user's new nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct UserRanges {
    pub user: String,
    /// Prefixes such as `100.64.8.0/24`. Empty means the whole address space of the tailnet.
    pub ranges: Vec<String>,
}

/// A list of the users that have address ranges.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct UserRangesList {
    pub users: Vec<UserRanges>,
}

/// The drill status of this member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DrillStatus {
    /// Whether `cluster.drills` is enabled on this member.
    pub allowed: bool,
    pub member: String,
    /// The leader known to this member, if any.
    pub leader: Option<String>,
    pub term: u64,
    pub applied: u64,
    /// The running drill, who started it, and how long it lasts unless it is renewed.
    pub drill: Option<String>,
    pub by: Option<String>,
    pub lasts_ms: Option<u64>,
    pub faults: Vec<ActiveFault>,
    /// The end of the current freeze window.
    pub frozen_until: Option<String>,
    /// With `hash=true`, the revision of the state and its hash.
    pub revision: u64,
    pub state_hash: Option<String>,
    /// Always true: the member accepts test writes.
    pub test_writes: bool,
    /// With `token=true`.
    pub token: Option<String>,
}

/// An injected fault.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ActiveFault {
    pub kind: String,
    pub lasts_ms: u64,
}

/// A log entry that the members have left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SkippedEntry {
    pub index: u64,
    /// The name of its command, such as `set_policy`.
    pub command: String,
    /// Who proposed it.
    pub by: String,
}

/// The status of the running or most recent disk verification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScrubStatus {
    pub running: bool,
    /// The last successful verification since this member started.
    pub last: Option<ScrubReport>,
    /// The error of the last verification, if it failed.
    pub error: Option<String>,
}

/// The result of a disk verification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScrubReport {
    /// When the verification finished, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    pub took_ms: u64,
    pub entries: u64,
    pub rows: u64,
    pub bytes: u64,
    pub revision: u64,
    pub state_hash: String,
    /// Whether the state in memory was at the same revision and matched the disk.
    pub compared: bool,
    /// The damaged snapshot files. They are rebuilt automatically.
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
