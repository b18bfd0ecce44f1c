//! Feature levels up to that of the previous release exist only in the state machine, which replays old logs.

use state_machine::{Feature, SERVING_LEVEL};

use super::inputs::files_with;

const EVERYWHERE: [&str; 7] = ["admin", "chaos-tests/src", "chaos-tests/fuzz", "derp", "node", "raft", "state-machine"];

fn outside_replay(texts: &[String]) -> Vec<String> {
    let texts = Vec::from_iter(texts.iter().map(String::as_str));
    let (inside, outside): (Vec<_>, Vec<_>) =
        files_with(&EVERYWHERE, &texts).into_iter().partition(|file| file.starts_with("state-machine/src/"));
    assert!(!inside.is_empty(), "the search for {texts:?} finds nothing, not even in the state machine");
    outside
}

#[test]
fn features_that_every_serving_member_has_are_not_asked_for() {
    let old = Feature::ALL.iter().filter(|feature| feature.level() <= SERVING_LEVEL);
    let texts = Vec::from_iter(old.map(|feature| format!("Feature::{feature:?}")));
    assert_eq!(outside_replay(&texts), [""; 0], "delete the code for clusters without the feature");
}

#[test]
fn no_level_is_compared_with_a_number() {
    let comparisons = ["<", "<=", ">", ">=", "==", "!="].into_iter().flat_map(|operator| {
        ["feature_level()", "feature_level"]
            .into_iter()
            .flat_map(move |level| (1..=SERVING_LEVEL).map(move |number| format!("{level}{operator}{number}")))
    });
    // The second text is always found in the state machine, which shows that the search works.
    let texts = Vec::from_iter(comparisons.chain(["BASE_LEVEL".to_owned()]));
    assert_eq!(outside_replay(&texts), [""; 0], "name a feature, or compare with SERVING_LEVEL");
}
