//! The status of the cluster as one member sees it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::cluster::{
    BACKUP_OLD, BackupStatus, Cause, ClusterStatus, ClusterSummary, ClusterVerdict, Finding, MemberInfo, MemberList,
};
use raft::{HealthReport, LinkHealth, PublicPort, Quorum};
use state_machine::{MemberId, MemberRole, MemberState, State, Timestamp, codes, mutants};

use super::{diagnosis, tolerance::failures_tolerated};

/// What Raft knows at this member.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RaftView {
    pub me: MemberId,
    pub leader: Option<MemberId>,
    /// Whether a write at this member would be committed.
    pub quorum: Quorum,
    pub election_timeout: Duration,
    /// From this member to the others.
    pub links: BTreeMap<MemberId, LinkHealth>,
    pub term: u64,
    pub voters: BTreeSet<MemberId>,
    pub learners: BTreeSet<MemberId>,
    pub last_log: u64,
    pub committed: u64,
    pub applied: u64,
    /// The leader's view of every member: its progress and its last contact.
    pub contacts: BTreeMap<MemberId, MemberContact>,
    /// Why no changes are taken though there may be a quorum: members came to different states.
    pub halted: Option<String>,
    /// The leader whose view this is; none if no leader had contact since this member started.
    pub seen_by: Option<MemberId>,
    /// How old the view is.
    pub seen_ago: Duration,
    /// For how long the leader has led.
    pub leading_for: Duration,
    /// The feature level every program can apply, and for how long that has been so; none: some do not say.
    pub able: Option<(u32, Duration)>,
    /// The time of day at this member.
    pub now: Timestamp,
    /// The last health report of this member.
    pub own_report: HealthReport,
}

/// Members receive the leader's view once a second; an older one is outdated.
const FRESH: Duration = Duration::from_secs(3);

impl RaftView {
    /// What is known of the others is how they are now.
    pub fn is_fresh(&self) -> bool {
        self.seen_by.is_some() && self.seen_ago <= FRESH
    }

    /// Nodes that some member sees on several machines.
    pub fn duplicated_nodes(&self) -> BTreeSet<state_machine::NodeId> {
        self.contacts.values().flat_map(|contact| &contact.duplicated_nodes).copied().collect()
    }

    /// The recent health reports, this member's first.
    pub(super) fn reports(&self) -> impl Iterator<Item = (MemberId, &HealthReport)> {
        let others = self.contacts.iter().filter(|(id, _)| **id != self.me && self.seen_ago <= SILENT);
        [(self.me, &self.own_report)]
            .into_iter()
            .chain(others.filter_map(|(id, contact)| Some((*id, contact.report.as_ref()?))))
    }

    pub(super) fn report_of(&self, member: MemberId) -> Option<&HealthReport> {
        self.reports().find_map(|(id, report)| (id == member).then_some(report))
    }

    /// Without a quorum there is no leader, whatever was reported last.
    fn working_leader(&self) -> Option<MemberId> {
        self.leader.filter(|_| self.quorum.can_commit())
    }

    /// Whether the leader hears from a member.
    fn is_heard(&self, id: MemberId) -> bool {
        let silence = self.contacts.get(&id).and_then(|contact| contact.silent_for);
        id == self.me || self.leader == Some(id) || silence.is_some_and(|silence| silence <= SILENT)
    }

    pub(super) fn knows_term(&self, id: MemberId) -> bool {
        self.report_of(id).is_some_and(|report| report.term >= self.term)
    }

    /// Whether a member that was running a moment ago has not had time to answer a new leader.
    pub(super) fn awaits_first_answer(&self, id: MemberId) -> bool {
        let has_answered = self.contacts.get(&id).is_some_and(|contact| contact.silent_for.is_some());
        let was_running = || self.knows_term(id) || self.followers_that_reach(id).next().is_some();
        !has_answered && self.leading_for <= SILENT && was_running()
    }

    fn followers_that_reach(&self, id: MemberId) -> impl Iterator<Item = MemberId> {
        let answers =
            |link: &LinkHealth| link.round_trip_us.is_some() && Duration::from_millis(link.silent_ms) <= REACHED;
        let followers = self.contacts.iter().filter(|(other, _)| self.leader != Some(**other));
        followers.filter(move |(_, contact)| contact.links.get(&id).is_some_and(answers)).map(|(other, _)| *other)
    }

    /// How long `to` has not answered `from`, by the report of `from`.
    pub(super) fn silence(&self, from: MemberId, to: MemberId) -> Option<Duration> {
        Some(Duration::from_millis(self.contacts.get(&from)?.links.get(&to)?.silent_ms))
    }

    fn are_cut_off(&self, one: MemberId, other: MemberId) -> bool {
        self.silence(one, other).max(self.silence(other, one)).is_some_and(|silence| silence > SILENT)
    }
}

/// The leader's view of a member.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberContact {
    /// Its last health report, if that is recent.
    pub report: Option<HealthReport>,
    /// Its public ports that no other member reaches any more, with the last error.
    pub port_failures: BTreeMap<PublicPort, String>,
    /// Entries it lacks.
    pub lag: Option<u64>,
    /// How long ago it answered.
    pub silent_for: Option<Duration>,
    /// Entries it took a second, lately.
    pub per_second: Option<u64>,
    /// How far its clock is ahead of the leader's.
    pub clock_ahead_ms: Option<i64>,
    /// The state of its backup; none if it writes none.
    pub backup: Option<BackupStatus>,
    /// The free space of its disk, if known.
    pub disk_space: Option<raft::DiskSpace>,
    /// When its disk was last read through and was whole.
    pub scrubbed_at: Option<Timestamp>,
    /// Its State was compared with the others': the same, another, or none: not compared yet.
    pub same_state: Option<bool>,
    /// Entries wait for it, and it takes none.
    pub stalled: bool,
    /// From it to the others; empty: it does not say.
    pub links: BTreeMap<MemberId, LinkHealth>,
    /// The public key of its relay; empty: not known.
    pub relay_key: String,
    /// Members that answered it a moment ago.
    pub reaches: Option<BTreeSet<MemberId>>,
    /// When the certificate it shows to other members ends.
    pub certificate_ends: Option<Timestamp>,
    /// What its program can apply.
    pub feature_level: Option<u32>,
    /// The recent 99th percentile of its append latency.
    pub append_p99_us: Option<u64>,
    /// That certificate.
    pub certificate: Option<raft::MemberCertificate>,
    /// The one it shows to clients.
    pub client_certificate: Option<raft::ClientCertificate>,
    /// Why its port for clients is closed; empty: it is open; none: it does not say.
    pub client_port_closed: Option<String>,
    /// Services outside the cluster that fail for it, and why.
    pub failing_services: BTreeMap<String, String>,
    pub unapplied_edits: Vec<String>,
    /// Nodes that it sees on several machines.
    pub duplicated_nodes: Vec<state_machine::NodeId>,
}

/// The state of a member's backup, as the API has it.
pub fn backup_status(report: raft::backup::BackupHealth) -> BackupStatus {
    BackupStatus {
        place: report.place,
        acting: report.acting,
        archived_at: Timestamp(report.archived_at_ms),
        full_at: Timestamp(report.full_at_ms),
        index: report.index,
        behind_ms: report.behind_ms,
        verified_at: Timestamp(report.verified_at_ms),
        error: report.error,
        trial_error: report.trial_error,
        prune_error: report.prune_error,
    }
}

/// Clock skew above this causes a warning.
const CLOCK_MS: u64 = 250;
/// Silence above this causes a warning.
pub(super) const SILENT: Duration = Duration::from_secs(5);
/// A report is some seconds old: a shorter silence in it shows that a member answered after it fell silent for the leader.
pub(super) const REACHED: Duration = Duration::from_millis(1500);

/// Members in the order they came, without the removed ones unless `removed_too`.
pub fn members(state: &State, raft_view: &RaftView, removed_too: bool) -> MemberList {
    let members = member_infos(state, raft_view, removed_too);
    let summary = summary(state, raft_view, &judge(state, raft_view, &members));
    MemberList { members, summary }
}

fn member_infos(state: &State, raft_view: &RaftView, removed_too: bool) -> Vec<MemberInfo> {
    let mut streams = BTreeMap::<MemberId, u64>::new();
    for presence in state.presences().values() {
        if let Some(session) = presence.session {
            *streams.entry(session.member).or_default() += 1;
        }
    }
    let shown = state.members().values().filter(|member| removed_too || member.state == MemberState::Active);
    shown
        .map(|member| {
            let contact = raft_view.contacts.get(&member.id).cloned().unwrap_or_default();
            let is_leader = raft_view.working_leader() == Some(member.id);
            let link = raft_view.links.get(&member.id).filter(|link| Duration::from_millis(link.silent_ms) <= SILENT);
            MemberInfo {
                id: member.id.0,
                name: member.name.clone(),
                peer_address: member.peer_address.clone(),
                client_url: member.client_url.clone(),
                version: member.version.clone(),
                incarnation: member.incarnation,
                role: role(raft_view, member).into(),
                state: member_state(raft_view, member).into(),
                draining: member.draining,
                cut_off_from: cut_off_from(state, raft_view, member),
                reached_by: reached_by(state, raft_view, member.id),
                stalled: contact.stalled && raft_view.is_fresh(),
                round_trip_us: link.and_then(|link| link.round_trip_us),
                bits_per_second: link.and_then(|link| link.bits_per_second),
                client_port_closed: contact.client_port_closed.clone(),
                same_state: contact.same_state,
                disk_full: contact.disk_space.is_some_and(|disk_space| disk_space.short),
                disk_free_bytes: contact.disk_space.map(|disk_space| disk_space.free),
                scrubbed_at: contact.scrubbed_at,
                backup_at: contact.backup.as_ref().map(|backup| backup.archived_at),
                backup: contact.backup.clone(),
                me: raft_view.me == member.id,
                lag: if is_leader { Some(0) } else { contact.lag },
                per_second: contact.per_second,
                eta_secs: eta_secs(&contact),
                last_contact_ms: contact.silent_for.filter(|_| !is_leader).map(|silence| silence.as_millis() as u64),
                clock_ahead_ms: contact.clock_ahead_ms,
                certificate_ends: contact.certificate_ends,
                append_p99_us: contact.append_p99_us,
                addresses: member.addresses.clone(),
                region_id: member.region_id,
                nodes: streams.get(&member.id).copied().unwrap_or_default(),
                joined_at: Some(member.joined_at),
            }
        })
        .collect()
}

/// For a member that the leader does not hear: those that do.
fn reached_by(state: &State, raft_view: &RaftView, id: MemberId) -> Vec<String> {
    if raft_view.is_heard(id) || !raft_view.is_fresh() {
        return Vec::new();
    }
    raft_view.followers_that_reach(id).map(|other| name_of(state, other)).collect()
}

fn eta_secs(contact: &MemberContact) -> Option<u64> {
    let (lag, rate) = (contact.lag.filter(|lag| *lag > 0)?, contact.per_second.filter(|rate| *rate > 0)?);
    Some(lag.div_ceil(rate))
}

/// For a voter, or a learner that shall vote: the healthy voters with which it has no path both ways.
fn cut_off_from(state: &State, raft_view: &RaftView, member: &state_machine::Member) -> Vec<String> {
    let id = member.id;
    if raft_view.voters.contains(&id) && raft_view.is_fresh() && raft_view.is_heard(id) {
        let cut_off = |voter: &&MemberId| raft_view.is_heard(**voter) && raft_view.are_cut_off(id, **voter);
        return raft_view.voters.iter().filter(cut_off).map(|voter| name_of(state, *voter)).collect();
    }
    if member.role != MemberRole::Voter || !raft_view.learners.contains(&id) || !raft_view.is_fresh() {
        return Vec::new();
    }
    let reaches = |from: MemberId, to: MemberId| {
        let reached = raft_view.contacts.get(&from).and_then(|contact| contact.reaches.as_ref());
        reached.is_some_and(|reached| reached.contains(&to))
    };
    let silence = |voter: &MemberId| raft_view.contacts.get(voter).and_then(|contact| contact.silent_for);
    let healthy = raft_view.voters.iter().filter(|voter| silence(voter).is_some_and(|silence| silence <= SILENT));
    healthy
        .filter(|voter| !(reaches(id, **voter) && reaches(**voter, id)))
        .map(|voter| name_of(state, *voter))
        .collect()
}

fn role(raft_view: &RaftView, member: &state_machine::Member) -> &'static str {
    match member.state {
        MemberState::Removed => "removed",
        _ if raft_view.voters.contains(&member.id) => "voter",
        _ if raft_view.learners.contains(&member.id) => "learner",
        _ => "none",
    }
}

fn member_state(raft_view: &RaftView, member: &state_machine::Member) -> &'static str {
    let contact = raft_view.contacts.get(&member.id);
    match contact.and_then(|contact| contact.silent_for) {
        _ if member.state == MemberState::Removed => "removed",
        _ if raft_view.working_leader() == Some(member.id) => "leader",
        _ if raft_view.me == member.id => "follower",
        _ if !raft_view.is_fresh() || raft_view.awaits_first_answer(member.id) => "unknown",
        Some(silence) if silence <= SILENT => "follower",
        // Silent, or the leader had no contact with it yet.
        _ if contact.is_some() => "unreachable",
        _ => "unknown",
    }
}

pub(super) fn name_of(state: &State, id: MemberId) -> String {
    state.member(id).map_or_else(|| format!("member {id}"), |member| member.name.clone())
}

/// Warnings that stay until their cause is gone, and those among them about something that does not work now.
fn warnings(state: &State, raft_view: &RaftView) -> (Vec<String>, Vec<String>) {
    let mut warnings = Vec::new();
    let backups: Vec<(MemberId, &BackupStatus)> =
        raft_view.contacts.iter().filter_map(|(id, contact)| Some((*id, contact.backup.as_ref()?))).collect();
    if backups.is_empty() && raft_view.is_fresh() {
        warnings.push(
            "no member writes backups, so all data is lost if all members are lost; set cluster.backup_dir or \
             cluster.backup_url"
                .into(),
        );
    }
    for (id, backup) in &backups {
        let name = name_of(state, *id);
        if !backup.error.is_empty() {
            warnings.push(format!("backups are failing on {name}: {} [{}]", backup.error, codes::BACKUP_BEHIND));
        }
        if !backup.trial_error.is_empty() {
            warnings.push(format!(
                "the test restore of the backup failed: {}; a new full backup will be written; check it with: hsraft \
                 snapshot verify {} [{}]",
                backup.trial_error,
                backup.place,
                codes::BACKUP_DAMAGED
            ));
        }
    }
    if let Some((_, backup)) = backups.iter().find(|(_, backup)| !backup.prune_error.is_empty()) {
        warnings.push(format!(
            "old backups cannot be deleted, so {} keeps growing: {}; new backups are still being written",
            backup.place, backup.prune_error
        ));
    }
    let behind = backups.iter().filter_map(|(_, backup)| backup.behind_ms).min();
    if let Some(behind) = behind.filter(|behind| u128::from(*behind) > BACKUP_OLD.as_millis()) {
        warnings.push(format!(
            "no backup for {} s: the writes since then would be lost if all members were lost [{}]",
            behind / 1000,
            codes::BACKUP_BEHIND
        ));
    }
    for (id, contact) in &raft_view.contacts {
        // A clock that is further off is part of the verdict, which also knows whether it is the leader's.
        let is_reported = |id| {
            raft_view
                .report_of(id)
                .and_then(|report| report.clock_ahead_ms)
                .is_some_and(|ahead| ahead.unsigned_abs() > raft::CLOCK_SKEW_LIMIT_MS)
        };
        if is_reported(*id) || raft_view.seen_by.is_some_and(is_reported) {
            continue;
        }
        if let Some(ahead) = contact.clock_ahead_ms.filter(|ahead| ahead.unsigned_abs() > CLOCK_MS) {
            warnings.push(format!(
                "the clock of {} differs from the leader's by {ahead:+} ms: check its time synchronization (NTP); \
                 above {} ms, a member reports itself as not ready and uses the majority's time",
                name_of(state, *id),
                raft::CLOCK_SKEW_LIMIT_MS
            ));
        }
    }
    if !backups.is_empty() && !state.secrets().contains_key(raft::backup::RECOVERY_SECRET) {
        warnings.push(
            "there is no recovery key, so only a member's sealing.key file can decrypt a backup; run: hsraft \
             recovery-key create"
                .into(),
        );
    }
    warnings.extend(diagnosis::warnings(state, raft_view));
    let (outside, tailnet) = (failing_services(state, raft_view), super::tailnet_warnings::outages(state));
    warnings.extend_from_slice(&outside);
    for (id, contact) in &raft_view.contacts {
        warnings.extend(contact.unapplied_edits.iter().map(|line| format!("{}: {line}", name_of(state, *id))));
    }
    warnings.extend(super::tailnet_warnings::warnings(state, raft_view));
    warnings.extend_from_slice(&tailnet);
    warnings.extend(super::certificates::warnings(state, raft_view));
    warnings.extend(crate::nodes::warnings::for_status(state));
    warnings.extend(crate::policies::questions::warnings(state));
    warnings.extend(state.policy_in_force().and_then(|policy| super::upgrade::loss_warning(state, policy)));
    (warnings, [outside, tailnet].concat())
}

/// One line for a failure, however many members have it.
fn failing_services(state: &State, raft_view: &RaftView) -> Vec<String> {
    let mut members = BTreeMap::<_, Vec<String>>::new();
    for (id, contact) in &raft_view.contacts {
        for failure in &contact.failing_services {
            members.entry(failure).or_default().push(name_of(state, *id));
        }
    }
    members
        .iter()
        .map(|((service, why), names)| format!("{service} is failing on {}: {why}", names.join(", ")))
        .collect()
}

/// The health of the cluster. Status, members, checks, metrics and the console all show this.
#[derive(Clone, Debug, PartialEq)]
pub struct Verdict {
    pub verdict: ClusterVerdict,
    /// How many more voters can fail; none without a quorum, or without a current view.
    pub can_lose: Option<u64>,
    /// Why it is not healthy, and what to do.
    pub findings: Vec<Finding>,
}

impl Verdict {
    pub fn is_healthy(&self) -> bool {
        self.verdict == ClusterVerdict::Healthy
    }

    pub fn can_commit(&self) -> bool {
        self.verdict != ClusterVerdict::NoQuorum
    }
}

/// The verdict at this member now.
pub fn verdict(cluster: &raft::Cluster) -> Verdict {
    let (state, raft_view) = (cluster.latest(), crate::backend::Backend::raft_view(cluster));
    judge(&state, &raft_view, &member_infos(&state, &raft_view, false))
}

/// Whether nothing is known to be wrong, but some reports have not arrived.
pub(super) fn lacks_only_reports(state: &State, raft_view: &RaftView) -> bool {
    diagnosis::missing_evidence(state, raft_view)
        .is_some_and(|missing| judge(state, raft_view, &member_infos(state, raft_view, false)).findings == [missing])
}

fn judge(state: &State, raft_view: &RaftView, members: &[MemberInfo]) -> Verdict {
    if !raft_view.quorum.can_commit() {
        let no_quorum = diagnosis::of_cluster(Cause::NoQuorum, no_quorum(state, raft_view));
        return Verdict {
            verdict: ClusterVerdict::NoQuorum,
            can_lose: None,
            findings: [vec![no_quorum], failed_entries(state, raft_view), diagnosis::own_findings(state, raft_view)]
                .concat(),
        };
    }
    let halted = raft_view.halted.as_ref().map(|why| {
        let text = format!(
            "no writes are accepted: {why}; compare the members' states with hsraft verify --cluster [{}]",
            codes::STATES_DIFFER
        );
        diagnosis::of_cluster(Cause::Halted, text)
    });
    let halted = failed_entries(state, raft_view).into_iter().chain(halted);
    let slow = (raft_view.quorum == Quorum::Slow).then(|| {
        let text = "writes are delayed while a large entry or a snapshot is sent over a slow link; the transfer is \
                    making progress";
        diagnosis::of_cluster(Cause::SlowTransfer, text.to_owned())
    });
    let findings: Vec<Finding> = halted.chain(slow).chain(diagnosis::findings(state, raft_view, members)).collect();
    let takes_entries = |id: &MemberId| {
        let is_stuck =
            |contact: &MemberContact| contact.stalled || contact.disk_space.is_some_and(|disk| disk.exhausted);
        let works = raft_view.report_of(*id).is_some_and(|report| report.disk_failure.is_none());
        let is_believed = mutants::is_active("tolerance-counts-heartbeats");
        raft_view.is_heard(*id) && (is_believed || (works && !raft_view.contacts.get(id).is_some_and(is_stuck)))
    };
    let usable: Vec<MemberId> = raft_view.voters.iter().copied().filter(takes_entries).collect();
    let reach = |one: &MemberId, other: &MemberId| !raft_view.are_cut_off(*one, *other);
    Verdict {
        verdict: if findings.is_empty() { ClusterVerdict::Healthy } else { ClusterVerdict::Degraded },
        can_lose: raft_view.is_fresh().then(|| failures_tolerated(&usable, raft_view.voters.len() / 2 + 1, reach)),
        findings,
    }
}

/// One finding for each entry at which members wait.
fn failed_entries(state: &State, raft_view: &RaftView) -> Vec<Finding> {
    let mut waiting = BTreeMap::new();
    for (id, entry) in raft_view.reports().filter_map(|(id, report)| Some((id, report.failed_entry.as_ref()?))) {
        waiting.entry(entry.index).or_insert((entry, BTreeSet::new())).1.insert(name_of(state, id));
    }
    let finding = |(entry, names): (&raft::FailedEntry, BTreeSet<String>)| {
        let advice = entry.advice(&Vec::from_iter(names).join(", "));
        diagnosis::of_cluster(Cause::Halted, format!("{advice} [{}]", codes::ENTRY_FAILED))
    };
    waiting.into_values().map(finding).collect()
}

fn summary(state: &State, raft_view: &RaftView, verdict: &Verdict) -> ClusterSummary {
    let (warnings, outages) = warnings(state, raft_view);
    let (voters, is_fresh) = (raft_view.voters.len() as u64, raft_view.is_fresh());
    ClusterSummary {
        verdict: Some(verdict.verdict),
        election_timeout_ms: raft_view.election_timeout.as_millis() as u64,
        voters,
        quorum: voters / 2 + 1,
        can_lose: verdict.can_lose,
        term: raft_view.term,
        leader: raft_view.working_leader().map(|id| name_of(state, id)),
        leading_secs: raft_view.leading_for.as_secs(),
        seen_by: raft_view.seen_by.map(|id| name_of(state, id)),
        seen_ms_ago: raft_view.seen_ago.as_millis() as u64,
        is_fresh,
        backup_at: raft_view.contacts.values().filter_map(|contact| Some(contact.backup.as_ref()?.archived_at)).max(),
        warnings,
        outages,
        advice: verdict.findings.iter().map(|finding| finding.text.clone()).collect(),
    }
}

/// One screen about the cluster.
pub fn status(state: &State, raft_view: &RaftView) -> ClusterStatus {
    let members = member_infos(state, raft_view, false);
    let verdict = judge(state, raft_view, &members);
    let summary = summary(state, raft_view, &verdict);
    ClusterStatus {
        verdict: verdict.verdict,
        reasons: summary.advice.clone(),
        findings: verdict.findings,
        cluster_id: state.cluster_id().to_owned(),
        relay_hosts: api::relays::RelayHostInfo::all(state, raft_view.now),
        server_url: state.settings().server_url.clone(),
        me: name_of(state, raft_view.me),
        leader: summary.leader.clone(),
        summary,
        last_log: raft_view.last_log,
        committed: raft_view.committed,
        applied: raft_view.applied,
        revision: state.revision().0,
        feature_level: state.feature_level(),
        users: state.users().len() as u64,
        nodes: state.nodes().len() as u64,
        nodes_online: state.online().count() as u64,
        services: state.services().len() as u64,
        services_available: state.placements().keys().filter(|name| state.is_service_available(name)).count() as u64,
        members,
        links: super::links::links(state, raft_view),
    }
}

/// This member cannot tell members that are down from those it is cut off from, so it advises replacing none.
fn no_quorum(state: &State, raft_view: &RaftView) -> String {
    let (voters, quorum) = (raft_view.voters.len(), raft_view.voters.len() / 2 + 1);
    let leader = raft_view.leader.map(|id| name_of(state, id)).unwrap_or_default();
    let answers =
        |id: &&MemberId| raft_view.links.get(id).is_some_and(|link| Duration::from_millis(link.silent_ms) <= REACHED);
    let reached = 1 + raft_view.voters.iter().filter(answers).count();
    let (why, next) = match raft_view.quorum {
        Quorum::Stalled => (
            format!("the leader {leader} can reach enough of them, but they are not storing log entries"),
            "check their disks and the network between them",
        ),
        _ if reached < quorum => (
            "this member cannot reach enough of them".to_owned(),
            "either this member is isolated or the others are down: run hsraft status on the others, and start any \
             that are stopped",
        ),
        Quorum::LeaderUnreachable => (
            format!("this member cannot reach the leader {leader}"),
            "the other members may still have a quorum; if this persists, check the network between this member and \
             the leader",
        ),
        _ => ("no leader has been elected yet".to_owned(), "if this persists, check the network between the members"),
    };
    format!(
        "no quorum: writes need {quorum} of {voters} voters and {why}; connected clients keep their network maps; {next}"
    )
}
