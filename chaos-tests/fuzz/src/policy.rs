//! The policy: reader, checks and compiler.

#[path = "../../../state-machine/policy/tests/common/fuzz.rs"]
mod cases;
#[path = "../../../state-machine/policy/tests/common/rng.rs"]
#[allow(clippy::unwrap_used, reason = "shared with tests")]
mod rng;

/// The first byte chooses the tailnet for which the policy is compiled.
pub fn check(input: &[u8]) -> bool {
    input.split_first().is_some_and(|(tailnet, text)| cases::survive(text, u64::from(*tailnet)))
}

pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |number: u8| {
        let mut rng = rng::TestRng::new(u64::from(number));
        let text = if number.is_multiple_of(2) { rng.policy() } else { rng.third_edition_policy() }.to_string();
        [&[number], text.as_bytes()].concat()
    };
    (1..=60).map(seed).filter(|seed| check(seed)).collect()
}
