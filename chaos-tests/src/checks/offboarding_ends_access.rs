//! The nodes of a user whose offboarding was acknowledged have expired, at every member.

use super::{Checker, Observation};

pub struct OffboardingEndsAccess;

impl Checker for OffboardingEndsAccess {
    fn name(&self) -> &'static str {
        "offboarding ends access"
    }

    fn end(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        for (member, state) in sight.states {
            let mut nodes = sight.history.offboarded_nodes.iter().filter_map(|id| state.node(*id));
            if let Some(node) = nodes.find(|node| !node.is_expired(state.now())) {
                return Err(format!("member {member}: node {} has the expiry {:?}", node.id, node.expiry));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use state_machine::Command;

    use super::*;
    use crate::checks::fixture::{Fixture, apply, create_user, founded_state, register};

    #[test]
    fn a_node_that_has_not_expired_is_noticed() {
        let (mut state, mut fixture) = (founded_state(), Fixture::default());
        let user = create_user(&mut state, "anna");
        fixture.history.offboarded_nodes.insert(register(&mut state, user, 1));
        fixture.show(1, &state);
        assert!(OffboardingEndsAccess.end(&fixture.sight()).is_err());
        apply(&mut state, Command::LinkUser { user, provider_id: "https://idp.example/anna".into() });
        apply(&mut state, Command::OffboardUsers { users: [user].into(), held_answers: false });
        fixture.show(1, &state);
        OffboardingEndsAccess.end(&fixture.sight()).unwrap();
    }
}
