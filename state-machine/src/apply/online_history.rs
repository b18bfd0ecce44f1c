//! The number of online nodes over time. It follows from the commands that change it, and needs none of its own.

use crate::{Feature, model::*, state::State};

impl State {
    pub fn online_count(&self) -> u64 {
        self.indexes.online_count
    }

    /// The periods in which the number has changed, by their beginning.
    pub fn online_history(&self) -> impl Iterator<Item = (Timestamp, OnlineCounts)> {
        self.tables.online_history.iter().map(|(began, counts)| (Timestamp(*began), *counts))
    }

    pub(super) fn record_online_count(&mut self) {
        let (count, now) = (self.online_count(), self.now().0);
        let before = self.tables.online_history.get_max().map_or(0, |(_, counts)| counts.last);
        if count == before || !self.has(Feature::OnlineHistory) {
            return;
        }
        let (history, period) = (&mut self.tables.online_history, now - now % OnlineCounts::PERIOD_MS);
        // After the clock was set back.
        while let Some(ahead) = history.get_max().map(|(began, _)| *began).filter(|began| *began > period) {
            history.remove(&ahead);
        }
        let known = history.get(&period).copied().unwrap_or(OnlineCounts { least: before, most: before, last: before });
        history
            .insert(period, OnlineCounts { least: known.least.min(count), most: known.most.max(count), last: count });
        // One older row stays: it has the number at the beginning of the time that is kept.
        while history.keys().nth(1).is_some_and(|second| second + OnlineCounts::KEPT_MS <= period) {
            *history = history.without_min().1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ApplyContext, Command, FEATURE_LEVEL};

    const PERIOD: u64 = OnlineCounts::PERIOD_MS;

    fn history(level: u32, counts: &[(u64, u64)]) -> Vec<(u64, [u64; 3])> {
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: level, ..Member::default() };
        let found = Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] };
        let mut state = State::default();
        state.apply(ApplyContext { at: Timestamp(1), revision: Revision(1) }, found).unwrap();
        for (at, count) in counts {
            (state.tables.clock.now, state.indexes.online_count) = (Timestamp(*at), *count);
            state.record_online_count();
        }
        state.online_history().map(|(began, it)| (began.0 / PERIOD, [it.least, it.most, it.last])).collect()
    }

    #[test]
    fn a_short_drop_stays_visible_and_a_quiet_period_has_no_row() {
        let counts = [(5, 9), (PERIOD, 9), (2 * PERIOD, 2), (2 * PERIOD + 1, 8)];
        assert_eq!(history(FEATURE_LEVEL, &counts), [(0, [0, 9, 9]), (2, [2, 9, 8])]);
        assert_eq!(history(8, &counts), []);
    }

    #[test]
    fn old_rows_and_rows_ahead_of_the_clock_are_removed() {
        let week = OnlineCounts::KEPT_MS;
        let counts = [(0, 1), (PERIOD, 2), (3 * week, 3), (9 * week, 4), (3 * week + PERIOD, 5)];
        let periods = Vec::from_iter(history(FEATURE_LEVEL, &counts).into_iter().map(|(period, _)| period * PERIOD));
        assert_eq!(periods, [3 * week, 3 * week + PERIOD]);
    }
}
