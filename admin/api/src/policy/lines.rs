//! Two texts line by line.

use std::time::Duration;

use similar::{Algorithm, capture_diff_slices_deadline, group_diff_ops};

/// Equal lines that are shown around a difference.
const AROUND: usize = 3;
/// After this time the rest is still correct, but not the shortest.
const SEARCH_MAX: Duration = Duration::from_secs(2);

/// What to take away (`-`) and put in (`+`) to get from one text to the other, with some lines around; empty for equal
/// texts.
pub fn differences(old: &str, new: &str) -> String {
    let (old, new): (Vec<&str>, Vec<&str>) = (old.lines().collect(), new.lines().collect());
    let (deadline, mut text) = ((tokio::time::Instant::now() + SEARCH_MAX).into_std(), String::new());
    for group in group_diff_ops(capture_diff_slices_deadline(Algorithm::Myers, &old, &new, Some(deadline)), AROUND) {
        text += &format!("@@ line {} → line {} @@\n", group[0].old_range().start + 1, group[0].new_range().start + 1);
        for change in group.iter().flat_map(|step| step.iter_changes(&old, &new)) {
            text += &format!("{}{}\n", change.tag(), change.value());
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_are_shown() {
        assert_eq!(differences("a\nb\n", "a\nb\n"), "");
        assert_eq!(differences("", "a\n"), "@@ line 1 → line 1 @@\n+a\n");
        let old: String = (1..=20).map(|n| format!("{n}\n")).collect();
        let new = old.replace("10\n", "ten\n10\n").replace("20\n", "");
        assert_eq!(
            differences(&old, &new),
            "@@ line 7 → line 7 @@\n 7\n 8\n 9\n+ten\n 10\n 11\n 12\n@@ line 17 → line 18 @@\n 17\n 18\n 19\n-20\n"
        );
        let long: String = (0..3_000).map(|n| format!("x{n}\n")).collect();
        let other: String = (0..3_000).map(|n| format!("y{n}\n")).collect();
        assert_eq!(differences(&long, &other).lines().count(), 6_001);
        let large: String = (0..50_000).map(|n| format!("x{n}\n")).collect();
        assert_eq!(differences(&large, &format!("first\n{large}last\n")).lines().count(), 10);
    }
}
