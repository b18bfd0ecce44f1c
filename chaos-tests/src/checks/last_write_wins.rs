//! Identities, approved routes and relay hosts end with a value that no later acknowledged write has replaced.

use state_machine::State;

use super::{Checker, Observation};
use crate::history::Subject;

pub struct LastWriteWins;

impl Checker for LastWriteWins {
    fn name(&self) -> &'static str {
        "the last write wins"
    }

    fn end(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        for (subject, writes) in &sight.history.writes {
            let Some(last_begin) = writes.iter().filter(|it| it.end.is_some()).map(|it| it.begin).max() else {
                continue;
            };
            // One without an answer may have been applied at any time.
            let possible = writes.iter().filter(|write| write.end.is_none_or(|end| end > last_begin));
            let possible = Vec::from_iter(possible.map(|write| &write.value));
            for (member, state) in sight.states {
                let value = value_of(subject, state);
                if !possible.contains(&&value) {
                    return Err(format!("member {member}: {subject:?} is {value:?}, and none of {possible:?}"));
                }
            }
        }
        Ok(())
    }
}

/// Empty for what does not exist.
fn value_of(subject: &Subject, state: &State) -> String {
    let value = match subject {
        Subject::Identity(user) => state.user(*user).map(|user| user.provider_id.clone()),
        Subject::Routes(node) => {
            state.node(*node).map(|node| Vec::from_iter(node.approved_routes.iter().map(|it| it.to_string())).join(" "))
        }
        Subject::RelayHost(name) => state.relay_hosts().get(name).map(|host| host.name.clone()),
    };
    value.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use state_machine::Command;

    use super::*;
    use crate::{
        checks::fixture::{Fixture, apply, create_user, founded_state},
        history::Write,
    };

    #[test]
    fn a_replaced_value_is_noticed_and_a_concurrent_or_unanswered_one_is_not() {
        let (mut state, mut fixture) = (founded_state(), Fixture::default());
        let user = create_user(&mut state, "anna");
        apply(&mut state, Command::LinkUser { user, provider_id: "first".into() });
        fixture.show(1, &state);
        for (end, is_right) in [(Some(2), false), (Some(4), true), (None, true)] {
            let first = Write { value: "first".into(), begin: 1, end };
            let second = Write { value: "second".into(), begin: 3, end: Some(5) };
            fixture.history.writes.insert(Subject::Identity(user), vec![first, second]);
            assert_eq!(LastWriteWins.end(&fixture.sight()).is_ok(), is_right, "{end:?}");
        }
    }
}
