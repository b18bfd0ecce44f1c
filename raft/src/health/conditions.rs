//! From the leader's view of the members to the input of [`Availability`].

use std::time::Duration;

use state_machine::{
    MemberId, MemberRole, MemberState, State,
    availability::{Availability, MemberCondition, SILENT_AFTER, VIEW_FRESH_FOR},
};

use super::{ClientCertificate, ClusterHealth, MemberHealth, PublicPort};

impl MemberHealth {
    /// The entries that it lacks. A new leader counts the whole log until it has found where the member's ends.
    pub fn missing_entries(&self) -> u64 {
        match (self.matched, &self.report) {
            (None, Some(report)) => self.lag.saturating_sub(report.applied),
            _ => self.lag,
        }
    }
}

impl ClientCertificate {
    /// Whether it only stands in until the first real one is issued.
    pub fn is_placeholder(&self) -> bool {
        self.source == "self-signed"
    }
}

impl ClusterHealth {
    /// Whether it shows the members as they are now.
    pub fn is_fresh(&self) -> bool {
        self.by.is_some() && self.age <= VIEW_FRESH_FOR
    }

    pub fn availability(&self, state: &State, voters: &[MemberId], election_timeout: Duration) -> Availability {
        let others = state.active_members().map(|member| member.id).filter(|id| !voters.contains(id));
        let ids = voters.iter().copied().chain(others);
        let members = ids.map(|id| MemberCondition { is_voter: voters.contains(&id), ..self.condition(state, id) });
        Availability { members: members.collect(), election_timeout }
    }

    fn condition(&self, state: &State, id: MemberId) -> MemberCondition {
        let (row, seen) = (state.member(id), self.members.get(&id));
        let report = seen.and_then(|seen| seen.report.as_ref());
        let disk = report.and_then(|report| report.disk_space).unwrap_or_default();
        let links = report.iter().flat_map(|report| &report.links);
        let broken = links.filter(|(_, link)| Duration::from_millis(link.silent_ms) > SILENT_AFTER);
        let silence = seen.and_then(|seen| seen.last_contact).filter(|_| self.is_fresh());
        let certificate = report.and_then(|report| Some((report.client_certificate.as_ref()?, report.clock_ms)));
        MemberCondition {
            id,
            name: row.map_or_else(|| format!("member {id}"), |row| row.name.clone()),
            is_voter: false,
            silent_for: silence.map(|silence| silence.saturating_sub(self.age)),
            lag: seen.map(MemberHealth::missing_entries),
            refuses_entries: disk.exhausted
                || seen.is_some_and(|seen| seen.stalled)
                || report.is_none_or(|report| report.disk_failure.is_some()),
            refuses_writes: disk.short,
            is_stale: report.is_some_and(|report| report.stale_ms.is_some()),
            is_drained: row.is_some_and(|row| row.draining),
            is_leaving: row.is_some_and(|row| row.state != MemberState::Active || row.role == MemberRole::Learner),
            is_hidden_from_clients: row.is_none_or(|row| row.silent || row.state != MemberState::Active)
                || self.public_port(id, PublicPort::Client).is_some_and(|result| result.is_err()),
            has_invalid_certificate: certificate.is_some_and(|(it, now)| it.is_placeholder() || it.not_after_ms <= now),
            cut_off_from: broken.map(|(to, _)| MemberId(*to)).collect(),
            connected: None,
        }
    }
}
