//! Relays that share a name in DNS are in the DERP map at the addresses of their own members.

use std::net::SocketAddr;

use super::{Checker, Observation};

pub struct RelaysAreDistinct;

impl Checker for RelaysAreDistinct {
    fn name(&self) -> &'static str {
        "each relay has its own address"
    }

    fn end(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        for member in sight.states.values().flat_map(|state| state.active_members()) {
            let own = member.peer_address.parse::<SocketAddr>().map(|address| address.ip().to_string());
            if let Some(relay) = member.relay.as_ref().filter(|relay| own.as_ref() != Ok(&relay.ipv4)) {
                return Err(format!("{} is at {}, its relay at {:?}", member.name, member.peer_address, relay.ipv4));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use state_machine::{Command, Member, MemberId, RelayInfo};

    use super::*;
    use crate::checks::fixture::{Fixture, apply, founded_state};

    #[test]
    fn relay_without_its_members_address_is_noticed() {
        let (mut state, mut fixture) = (founded_state(), Fixture::default());
        for (ipv4, is_right) in [("", false), ("192.0.2.2", false), ("192.0.2.1", true)] {
            let relay = Some(RelayInfo { ipv4: ipv4.into(), ..RelayInfo::default() });
            let known = Member::clone(state.member(MemberId(1)).unwrap());
            let member = Member { peer_address: "192.0.2.1:9000".into(), relay, ..known };
            apply(&mut state, Command::AnnounceMember { member });
            fixture.show(1, &state);
            assert_eq!(RelaysAreDistinct.end(&fixture.sight()).is_ok(), is_right, "{ipv4}");
        }
    }
}
