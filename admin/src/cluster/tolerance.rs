//! How many more voters can fail, given who really takes entries and who reaches whom.

/// `usable`: the voters that answer and take entries, at most seven. A leader needs a majority of all voters among
/// those it reaches, itself included; its followers need not reach each other.
pub fn failures_tolerated<T>(usable: &[T], quorum: usize, reach: impl Fn(&T, &T) -> bool) -> u64 {
    let usable = &usable[..usable.len().min(VOTERS_MAX)];
    let has_leader = |failed: u32| {
        let running = || usable.iter().enumerate().filter(move |(place, _)| failed & (1 << place) == 0);
        running().any(|(place, leader)| {
            running().filter(|(other, follower)| *other == place || reach(leader, follower)).count() >= quorum
        })
    };
    let fatal = (0..1_u32 << usable.len()).filter(|failed| !has_leader(*failed));
    fatal.map(u32::count_ones).min().unwrap_or_default().saturating_sub(1).into()
}

/// Two sets of seven while one replaces the other.
const VOTERS_MAX: usize = 14;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tolerance_is_that_of_the_worst_failures() {
        for (usable, quorum, cuts, expected) in [
            (1, 1, vec![], 0),
            (3, 2, vec![], 1),
            (2, 2, vec![], 0),
            (1, 2, vec![], 0),
            // Without the first, the other two are no majority.
            (3, 2, vec![(2, 3)], 0),
            (5, 3, vec![], 2),
            (5, 3, vec![(1, 2)], 2),
            (5, 3, vec![(1, 2), (1, 3)], 1),
            (4, 3, vec![], 1),
        ] {
            let reach = |a: &u8, b: &u8| !cuts.contains(&(*a.min(b), *a.max(b)));
            let voters: Vec<u8> = (1..=usable).collect();
            assert_eq!(failures_tolerated(&voters, quorum, reach), expected, "{usable} voters, cut {cuts:?}");
        }
    }
}
