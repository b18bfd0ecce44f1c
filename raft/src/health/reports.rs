//! What members report to each other about their health, and the leader's view of all.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use state_machine::{Finding, Incident, MemberId};

use super::FRESH;
use crate::{
    engine::fingerprints::{self, Fingerprint, StateAgreement},
    runtime::cluster_clock::age_ms,
    storage::disk_space::DiskSpace,
    transport::{connect::DialFailure, hello::StoppedCopy, link::LinkHealth},
};

/// The health report a member sends about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HealthReport {
    /// Number of starts.
    pub incarnation: u64,
    pub term: u64,
    pub applied: u64,
    /// Applied and synced.
    pub settled: u64,
    /// Its clock when the report was written, in milliseconds since 1970.
    pub clock_ms: u64,
    /// Round trip of the previous report.
    pub round_trip_ms: u64,
    /// End of its certificate, in milliseconds since 1970.
    pub certificate_ends_ms: u64,
    /// Members that answered its last report.
    pub reaches: BTreeSet<u64>,
    /// 99th percentile of recent sync times, in microseconds; none: no syncs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub append_p99_us: Option<u64>,
    /// Time since it last transferred its leadership because of a slow disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stepped_aside_ms_ago: Option<u64>,
    /// Status of its backups; none: it makes none.
    pub backup: Option<BackupHealth>,
    /// Fingerprints of its State at the last minutes, newest last.
    pub fingerprints: Vec<Fingerprint>,
    /// Highest feature level its program can apply.
    pub feature_level: u32,
    /// Free space on its disk; none: not reported by the disk.
    #[serde(rename = "room")]
    pub disk_space: Option<DiskSpace>,
    /// End of its last scrub, in milliseconds since 1970; zero: never.
    pub scrubbed_ms: u64,
    /// Its certificate for connections between members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<MemberCertificate>,
    /// Its certificate for clients; none: plain HTTP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<ClientCertificate>,
    /// Why its client port is closed; empty: it is open; none: not reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_port_closed: Option<String>,
    /// What only this member can notice.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    /// The loss of writes that a member has announced to the webhooks, while it lasts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub announced_outage: Option<Incident>,
    /// The regions of the relay hosts that get their updates from it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub relay_hosts: Vec<u32>,
    /// A revision that its map streams have been sent, and the number of clients that are an exception.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maps_delivered: Option<(u64, u64)>,
    /// Nodes whose older map stream at this member is still in use: several machines have their keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub duplicated_nodes: Vec<state_machine::NodeId>,
    /// The entry that it cannot apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_entry: Option<crate::engine::failed_entry::FailedEntry>,
    /// Its links to the other members.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub links: BTreeMap<u64, LinkHealth>,
    /// The public key of its relay; empty: it has none, or does not say.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub relay_key: String,
    /// How far its host's clock is ahead of the majority's; none: no majority answers it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_ahead_ms: Option<i64>,
    /// What is wrong with its disk, to follow "the disk".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_failure: Option<String>,
    /// For how long it has lacked entries that others have applied, once that is too long to serve clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale_ms: Option<u64>,
    /// The address in its configuration, if the others reach it only at another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outdated_address: Option<String>,
    /// Why it cannot connect to other members.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub dial_failures: BTreeMap<u64, DialFailure>,
    /// Members that it reaches, but not at their advertised address.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub detours: BTreeMap<u64, Detour>,
    /// Copies of other members that it has met.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub copies: BTreeMap<u64, StoppedCopy>,
    /// Its probes of the other members' public ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub port_probes: Vec<PortProbe>,
    /// The latest terms that it has applied.
    #[serde(skip_serializing_if = "state_machine::LogHistory::has_no_terms")]
    pub history: state_machine::LogHistory,
    /// Its cluster was restored with `--rehearsal`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_rehearsal: bool,
}

/// Where a member is reached, and why not at its advertised address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Detour {
    pub address: String,
    pub failure: DialFailure,
}

/// A port of a member that clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PublicPort {
    Client,
    Relay,
}

/// What one member has found at a public port of another. A port that it has never reached has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortProbe {
    #[serde(rename = "m")]
    pub member: MemberId,
    #[serde(rename = "p")]
    pub port: PublicPort,
    /// The address and the last error; none: the port answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// One member as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberHealth {
    /// The last log index it is known to have on disk.
    pub matched: Option<u64>,
    /// Entries it is behind.
    pub lag: u64,
    /// Time since its last answer.
    pub last_contact: Option<Duration>,
    /// Entries replicated per second, over the last seconds.
    pub per_second: Option<u64>,
    /// How far its clock is ahead of the leader's, in milliseconds.
    pub clock_ahead_ms: Option<i64>,
    /// Entries wait for it, and it takes none.
    pub stalled: bool,
    /// Its last health report, if recent.
    pub report: Option<HealthReport>,
}

impl ClusterHealth {
    /// Whether any other member reaches a public port, or else why not; none: nobody knows.
    pub fn public_port(&self, member: MemberId, port: PublicPort) -> Option<Result<(), String>> {
        let probes = self.members.values().flat_map(|seen| &seen.report).flat_map(|report| &report.port_probes);
        let results = probes.filter(|probe| (probe.member, probe.port) == (member, port));
        results.map(|probe| probe.failure.clone().map_or(Ok(()), Err)).reduce(Result::or)
    }

    /// Members that have had an answer from `member` within this time, by their last reports.
    pub fn reaching(&self, member: MemberId, within: Duration) -> Vec<MemberId> {
        let reaches = |report: &HealthReport| {
            let link = report.links.get(&member.0).filter(|link| link.round_trip_us.is_some());
            link.is_some_and(|link| Duration::from_millis(link.silent_ms) + self.age < within)
        };
        self.members.iter().filter(|(_, seen)| seen.report.as_ref().is_some_and(reaches)).map(|(id, _)| *id).collect()
    }

    /// Whether a member may be serving without the entry at `index`. One that has just started has sent no report yet.
    pub fn may_lack(&self, member: MemberId, index: u64) -> bool {
        self.members.get(&member).is_none_or(|seen| match &seen.report {
            Some(report) => report.applied < index,
            None => seen.last_contact.unwrap_or(self.leading_for) < FRESH,
        })
    }

    /// Whether each member's State is the others'; a majority is one of `voters`.
    pub fn agreements(&self, voters: &[MemberId]) -> BTreeMap<MemberId, StateAgreement> {
        let received =
            self.members.iter().filter_map(|(id, seen)| Some((*id, seen.report.as_ref()?.fingerprints.clone())));
        fingerprints::compare(&received.collect(), voters)
    }
}

/// All members as the leader sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterHealth {
    /// The leader whose view this is; none when there was no leader since this member started.
    pub by: Option<MemberId>,
    /// Age of the view. More than a few seconds mean that there is no leader, or that it does not answer.
    pub age: Duration,
    pub term: u64,
    /// The leader itself among them.
    pub members: BTreeMap<MemberId, MemberHealth>,
    /// Time since it became the leader.
    pub leading_for: Duration,
    /// The feature level every member's program can apply, and for how long that has been so; none: some are silent.
    pub able: Option<(u32, Duration)>,
}

/// [`ClusterHealth`] on the wire.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WireClusterHealth {
    pub by: u64,
    pub term: u64,
    pub members: BTreeMap<u64, WireMemberHealth>,
    /// For how long it leads, in milliseconds.
    pub leading_ms: u64,
    /// Feature level and milliseconds ([`ClusterHealth::able`]).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub able: Option<(u32, u64)>,
}

/// [`MemberHealth`] on the wire.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WireMemberHealth {
    pub matched: Option<u64>,
    pub lag: u64,
    pub last_contact_ms: Option<u64>,
    pub per_second: Option<u64>,
    pub clock_ahead_ms: Option<i64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stalled: bool,
    pub report: Option<HealthReport>,
}

/// The answer to a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReportResponse {
    /// From the leader only.
    #[serde(rename = "board")]
    pub cluster_health: Option<WireClusterHealth>,
    /// The answering member's own report, if it cannot connect to the caller to send it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<HealthReport>,
}

impl WireClusterHealth {
    pub fn aged(&self, age: Duration) -> ClusterHealth {
        let seen = |row: &WireMemberHealth| MemberHealth {
            matched: row.matched,
            lag: row.lag,
            last_contact: row.last_contact_ms.map(|silence| Duration::from_millis(silence) + age),
            per_second: row.per_second,
            clock_ahead_ms: row.clock_ahead_ms,
            stalled: row.stalled,
            report: row.report.clone(),
        };
        let members = self.members.iter().map(|(id, row)| (MemberId(*id), seen(row))).collect();
        let able = self.able.map(|(level, since)| (level, Duration::from_millis(since) + age));
        let leading_for = Duration::from_millis(self.leading_ms) + age;
        ClusterHealth { by: Some(MemberId(self.by)), age, term: self.term, members, leading_for, able }
    }
}

/// Status of a member's backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupHealth {
    /// Last time everything applied was archived, in milliseconds since 1970; zero: never.
    pub archived_at_ms: u64,
    /// Time of the newest full backup that was read back.
    pub full_at_ms: u64,
    /// The log index up to which everything is archived.
    pub index: u64,
    /// Why the last attempt failed; empty when it did not.
    pub error: String,
    /// This member makes the backups now.
    pub acting: bool,
    /// Display name of the storage.
    pub place: String,
    /// Age of the newest write that may be missing, at the time of the report; none: nothing archived yet.
    pub behind_ms: Option<u64>,
    /// Time of the last successful test restore by this member; zero: never.
    pub verified_at_ms: u64,
    /// Error of the last test restore; empty: none.
    pub trial_error: String,
    /// Why old backups could not be deleted; empty: they were.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub prune_error: String,
    /// The latest date of a full backup, if that lies in the future.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dated_ahead_ms: Option<u64>,
}

impl BackupHealth {
    /// With the age computed for `now_ms`.
    pub fn at(mut self, now_ms: u64) -> BackupHealth {
        self.behind_ms = age_ms(self.archived_at_ms, now_ms).filter(|_| self.archived_at_ms > 0);
        self
    }
}

/// Status of the certificate that a member presents to other members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberCertificate {
    /// Hexadecimal.
    pub serial: String,
    /// In milliseconds since 1970.
    pub not_before_ms: u64,
    pub not_after_ms: u64,
    /// Fingerprints of the trusted CAs, its issuer first.
    pub trusts: Vec<String>,
}

/// Status of the certificate that a member presents to clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientCertificate {
    /// `files`, `acme`, or `self-signed` (until the first ACME certificate is issued).
    pub source: String,
    /// Names in it.
    pub names: Vec<String>,
    /// Who signed it, as a name.
    pub issuer: String,
    /// In milliseconds since 1970.
    pub not_before_ms: u64,
    pub not_after_ms: u64,
    /// Why the newest files are not used; empty when they are.
    pub error: String,
}
