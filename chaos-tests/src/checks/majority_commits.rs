//! A majority whose members reach each other acknowledges writes within a stated time, and a member that reports
//! "healthy" is right about that. Slow links and disks make writes slow, and fail none.

use std::{collections::BTreeMap, time::Duration};

use super::{Checker, Observation};
use crate::history::Violation;

/// What the simulation knows about the cluster's chances.
#[derive(Clone, Copy, Debug, Default)]
pub struct Liveness {
    /// Operators are making requests.
    pub operators_write: bool,
    /// The last fault or repair; later for a fault whose data needs time to be sent.
    pub undisturbed_from: Duration,
    /// A majority of the voters runs, and they all reach each other.
    pub has_majority: bool,
    /// The longest pause that is allowed then.
    pub within: Duration,
}

/// Measures pauses between acknowledged writes.
#[derive(Default)]
pub struct MajorityCommits {
    acknowledged: u64,
    /// Since when nothing was acknowledged although there was a majority.
    waiting_since: Duration,
    /// The same for each member that has reported "healthy" all that time.
    healthy_since: BTreeMap<u64, Duration>,
}

impl Checker for MajorityCommits {
    fn name(&self) -> &'static str {
        "a majority commits"
    }

    fn watch(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        sight.history.breach(Violation::FailedWhileSlow)?;
        let Liveness { operators_write, undisturbed_from, has_majority, within } = sight.liveness;
        let acknowledged = sight.history.counts.acknowledged;
        let is_paused = operators_write && std::mem::replace(&mut self.acknowledged, acknowledged) == acknowledged;
        if !is_paused || !has_majority {
            self.waiting_since = sight.at;
        }
        self.healthy_since.retain(|member, _| is_paused && sight.healthy.contains(member));
        for member in sight.healthy {
            let since = *self.healthy_since.entry(*member).or_insert(sight.at);
            if sight.at.saturating_sub(since.max(undisturbed_from)) > within {
                return Err(format!("hs{member} reports \"healthy\", and no write was acknowledged for {within:?}"));
            }
        }
        match sight.at.saturating_sub(self.waiting_since.max(undisturbed_from)) > within {
            true => Err(format!("its members reach each other, and no write was acknowledged for {within:?}")),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use state_machine::Revision;

    use super::*;
    use crate::checks::fixture::Fixture;

    fn at(secs: u64, check: &mut MajorityCommits, fixture: &mut Fixture) -> Result<(), String> {
        fixture.at = Duration::from_secs(secs);
        check.watch(&fixture.sight())
    }

    fn fixture(has_majority: bool) -> Fixture {
        let liveness =
            Liveness { operators_write: true, has_majority, within: Duration::from_secs(5), ..Liveness::default() };
        Fixture { liveness, ..Fixture::default() }
    }

    #[test]
    fn pause_is_counted_from_the_last_write_or_fault() {
        let (mut check, mut fixture) = (MajorityCommits::default(), fixture(true));
        fixture.history.acknowledge(1, Revision(1), Revision(1));
        at(4, &mut check, &mut fixture).unwrap();
        at(9, &mut check, &mut fixture).unwrap();
        fixture.liveness.undisturbed_from = Duration::from_secs(9);
        at(14, &mut check, &mut fixture).unwrap();
        assert!(at(15, &mut check, &mut fixture).unwrap_err().contains("reach each other"));
    }

    #[test]
    fn minority_may_pause_but_not_report_healthy() {
        let (mut check, mut fixture) = (MajorityCommits::default(), fixture(false));
        at(60, &mut check, &mut fixture).unwrap();
        fixture.healthy.insert(2);
        at(61, &mut check, &mut fixture).unwrap();
        assert!(at(67, &mut check, &mut fixture).unwrap_err().contains("hs2 reports \"healthy\""));
    }

    #[test]
    fn write_that_fails_on_a_slow_network_is_noticed() {
        let (mut check, mut fixture) = (MajorityCommits::default(), fixture(true));
        let before = fixture.history.moment();
        fixture.history.forbid_failed_writes(true);
        fixture.history.give_up(1, before);
        at(1, &mut check, &mut fixture).unwrap();
        let during = fixture.history.moment();
        fixture.history.give_up(1, during);
        assert!(at(2, &mut check, &mut fixture).unwrap_err().contains("a write at hs1 failed"));
    }
}
