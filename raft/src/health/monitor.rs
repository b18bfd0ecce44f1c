//! The handle to this member's knowledge of all members.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use state_machine::MemberId;

use crate::{
    engine::replica::Replica,
    health::{BackupHealth, ClusterHealth, HealthTracker, MemberCertificate, WireClusterHealth, WireMemberHealth},
    interface::status::{RaftStatus, Role},
    pki::PeerCertificateInfo,
    runtime::cluster_clock::age_ms,
    transport::hello::RememberedProgress,
};

pub struct HealthMonitor {
    pub replica: Arc<Replica>,
    pub tracker: HealthTracker,
}

impl HealthMonitor {
    /// All members, as the leader sees them.
    pub fn cluster_health(&self) -> ClusterHealth {
        if let Some(row) = self.local_cluster_health() {
            return row.aged(Duration::ZERO);
        }
        match &self.tracker.inner().seen {
            Some((at, row)) => row.aged(at.elapsed()),
            None => ClusterHealth::default(),
        }
    }

    /// The view of this member, if it leads.
    pub fn local_cluster_health(&self) -> Option<WireClusterHealth> {
        let status = self.replica.status();
        if status.role != Role::Leader {
            return None;
        }
        let inner = self.tracker.inner();
        let seen = |id, progress| WireMemberHealth {
            clock_ahead_ms: self.replica.clock.ahead_of_host_ms(id),
            ..inner.seen(id, progress)
        };
        let mut members: BTreeMap<u64, WireMemberHealth> =
            status.members.iter().map(|(id, progress)| (id.0, seen(*id, progress))).collect();
        let own = WireMemberHealth {
            matched: status.last_log,
            last_contact_ms: Some(0),
            clock_ahead_ms: Some(0),
            report: Some(inner.own.clone()),
            ..WireMemberHealth::default()
        };
        members.insert(self.replica.me.0, own);
        let able = inner.able.map(|(level, since)| (level, since.elapsed().as_millis() as u64));
        let leading_ms = inner.leading.map_or(0, |(_, since)| since.elapsed().as_millis() as u64);
        Some(WireClusterHealth { by: self.replica.me.0, term: status.term, members, leading_ms, able })
    }

    /// What this member knows of another one's data.
    pub fn remember(&self, member: MemberId) -> RememberedProgress {
        let memory = self.tracker.remember(member);
        let status = self.replica.status();
        let stated = self.replica.latest.borrow().member(member).map_or(0, |member| member.incarnation);
        RememberedProgress {
            incarnation: memory.incarnation.max(stated),
            has: memory.has.max(durable_index(&status, member)),
            acknowledged: status.members.get(&member).and_then(|progress| Some((status.term, progress.matched?))),
        }
    }

    /// The status of this member's certificate, for its health report.
    pub fn member_certificate(&self) -> Option<MemberCertificate> {
        let tls = &self.replica.dialer.tls;
        let info = PeerCertificateInfo::of(&tls.certificate())?;
        let trusts = tls.trusted().iter().filter_map(|der| Some(PeerCertificateInfo::of(der)?.fingerprint)).collect();
        Some(MemberCertificate {
            serial: info.serial,
            not_before_ms: info.not_before_ms,
            not_after_ms: info.not_after_ms,
            trusts,
        })
    }

    pub(crate) fn update_metrics(&self, status: &RaftStatus) {
        let metrics = &self.replica.metrics;
        metrics.election_timeout.set(self.replica.dialer.timing().election_min().as_secs_f64());
        metrics.term.set(status.term as i64);
        metrics.applied.set(status.applied.unwrap_or(0) as i64);
        metrics.last_log.set(status.last_log.unwrap_or(0) as i64);
        metrics.voters.set(status.voters.len() as i64);
        metrics.learners.set(status.learners.len() as i64);
        metrics.lag_max.set(status.members.values().map(|progress| progress.lag).max().unwrap_or(0) as i64);
        metrics.clock_behind.set(-self.replica.clock.read().host_ahead_ms.unwrap_or(0));
        let ahead = self.replica.stamp().map(|now| self.replica.latest.borrow().now().since(now));
        metrics.time_ahead.set(ahead.unwrap_or_default().as_secs() as i64);
        metrics.behind.set(self.behind_for().as_secs_f64());
        metrics
            .changes_halted
            .set(i64::from(self.replica.halted.borrow().is_some() || self.replica.failed_entry().is_some()));
        metrics.level_possible.set(self.tracker.able().map_or(0, |(level, _)| i64::from(level)));
    }

    /// The feature level that the programs of all active members can apply, by recent reports; none unless all of them
    /// reported and this member leads.
    pub fn common_level(&self, status: &RaftStatus) -> Option<u32> {
        if status.role != Role::Leader {
            return None;
        }
        let state = self.replica.latest.borrow().clone();
        let levels = state.active_members().map(|member| self.level_of(member.id));
        levels.collect::<Option<Vec<u32>>>()?.into_iter().min()
    }

    /// The feature level a member's program can apply, if it reported recently.
    pub fn level_of(&self, member: MemberId) -> Option<u32> {
        match member == self.replica.me {
            true => Some(self.replica.supported_level()),
            false => self.tracker.report_of(member).map(|report| report.feature_level),
        }
    }

    /// Updates this member's metrics from the backup status of all members.
    pub fn update_backup_metrics(&self, own: Option<BackupHealth>) {
        let now = self.replica.world.clock.now_ms();
        let mut reports: Vec<BackupHealth> = self.tracker.backups().into_values().collect();
        reports.extend(own);
        let newest = |of: fn(&BackupHealth) -> u64| {
            reports.iter().map(of).filter(|at| *at > 0 && age_ms(*at, now).is_some()).max()
        };
        let age = |at: Option<u64>| at.map_or(-1, |at| (now.saturating_sub(at) / 1000) as i64);
        let metrics = &self.replica.metrics;
        metrics.backup_age.set(age(newest(|report| report.full_at_ms)));
        metrics.backup_rpo.set(age(newest(|report| report.archived_at_ms)));
        metrics.backup_verified_age.set(age(newest(|report| report.verified_at_ms)));
        let failing = reports.iter().any(|report| !report.error.is_empty() || !report.trial_error.is_empty());
        metrics.backup_failing.set(i64::from(failing));
        metrics.backup_trial_failed.set(i64::from(reports.iter().any(|report| !report.trial_error.is_empty())));
    }
}

/// The last entry a member must have in its log, as far as this member knows from having led.
///
/// Entries beyond the committed ones may have been truncated legitimately by another leader.
pub fn durable_index(status: &RaftStatus, member: MemberId) -> u64 {
    let matched = status.members.get(&member).and_then(|progress| progress.matched).unwrap_or_default();
    matched.min(status.committed.unwrap_or_default())
}
