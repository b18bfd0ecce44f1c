//! Planned restarts, one member after the other, fail no write at another member (goal R6).

use super::{Checker, Observation};
use crate::history::Violation;

/// Reports violations recorded in the history.
pub struct PlannedRestarts;

impl Checker for PlannedRestarts {
    fn name(&self) -> &'static str {
        "planned restarts cost nothing"
    }

    fn watch(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        sight.history.breach(Violation::PlannedRestart)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::fixture::Fixture;

    #[test]
    fn a_write_that_fails_elsewhere_is_noticed_and_one_at_the_restarted_member_is_not() {
        let mut stage = Fixture::default();
        let before = stage.history.moment();
        stage.history.watch_restart_of(1);
        let begun = stage.history.moment();
        stage.history.give_up(1, begun);
        stage.history.give_up(2, before);
        stage.history.watch_restart_of(2);
        // Asked while the first was restarted, and still without an answer when its own member is.
        stage.history.give_up(2, begun);
        PlannedRestarts.watch(&stage.sight()).unwrap();
        stage.history.give_up(3, begun);
        assert!(PlannedRestarts.watch(&stage.sight()).unwrap_err().contains("at hs3 went unanswered while hs2"));
    }
}
