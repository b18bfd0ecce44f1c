//! Announces this member's address, program and relay to the cluster.

use std::{sync::Arc, time::Duration};

use state_machine::{Command, Member, MemberState, RelayInfo};
use tokio::time::sleep;
use world::Backoff;

use crate::{interface::status::RelayAddresses, membership::MembershipManager, requests::propose::AppliedCommand};

/// Updates this member's row in State when address, version, feature level or relay changed.
pub async fn announce(manager: Arc<MembershipManager>, configured: Member) {
    let (mut latest, mut found) = (manager.replica.latest.clone(), manager.relay_addresses.subscribe());
    let mut address = manager.replica.dialer.greeter.address.subscribe();
    let mut pins = manager.relay_pin.subscribe();
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
    loop {
        // Another process may have joined for this one: the row arrives with the State.
        let known = latest.wait_for(|state| state.member(manager.replica.me).is_some()).await;
        let Some(known) = known.ok().and_then(|state| state.member(manager.replica.me).cloned()) else { return };
        let relay = with_addresses(configured.relay.as_ref(), found.borrow_and_update().clone(), known.relay.as_ref());
        let pin = *pins.borrow_and_update();
        let relay = relay.map(|it| RelayInfo { pin: pin.or(it.pin), ..it });
        let row = Member { relay, peer_address: address.borrow_and_update().clone(), ..configured.clone() };
        if known.state == MemberState::Active && is_news(&row, &known) {
            world::failpoint!("member.announce.before");
            match manager
                .requests
                .propose(manager.replica.new_request(), &configured.name, Command::AnnounceMember { member: row })
                .await
            {
                Ok(AppliedCommand { answer: Ok(_), .. }) => {}
                Ok(AppliedCommand { answer: Err(refusal), .. }) => {
                    tracing::warn!(%refusal, "member announcement rejected");
                }
                Err(error) => {
                    tracing::info!(%error, "member announcement failed; retrying");
                    sleep(backoff.next_pause()).await;
                    continue;
                }
            }
        }
        // All senders belong to `membership`.
        tokio::select! { biased;
            _ = found.changed() => {}
            _ = pins.changed() => {}
            _ = address.changed() => {}
        }
    }
}

fn is_news(row: &Member, known: &Member) -> bool {
    known.incarnation < row.incarnation
        || (&known.peer_address, &known.client_url, &known.version, known.feature_level, &known.relay)
            != (&row.peer_address, &row.client_url, &row.version, row.feature_level, &row.relay)
}

/// Configured addresses win. Until others are found those of the last start stay, because clients leave a relay whose
/// entry changes.
fn with_addresses(
    configured: Option<&RelayInfo>,
    found: Option<RelayAddresses>,
    known: Option<&RelayInfo>,
) -> Option<RelayInfo> {
    let configured = configured?;
    let known = known.filter(|known| known.host_name == configured.host_name);
    let known = known.map(|known| RelayAddresses { ipv4: known.ipv4.clone(), ipv6: known.ipv6.clone() });
    Some(match found.or(known).filter(|_| configured.ipv4.is_empty() && configured.ipv6.is_empty()) {
        Some(RelayAddresses { ipv4, ipv6 }) => RelayInfo { ipv4, ipv6, ..configured.clone() },
        None => configured.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relay_address_is_configured_or_found_or_kept() {
        let relay =
            |host: &str, ipv4: &str| RelayInfo { host_name: host.into(), ipv4: ipv4.into(), ..Default::default() };
        let found = |ipv4: &str| Some(RelayAddresses { ipv4: ipv4.into(), ipv6: String::new() });
        for (configured, found, expected) in [
            (relay("hs", "192.0.2.1"), found("192.0.2.2"), "192.0.2.1"),
            (relay("hs", ""), found("192.0.2.2"), "192.0.2.2"),
            (relay("hs", ""), found(""), ""),
            (relay("hs", ""), None, "192.0.2.3"),
            (relay("renamed", ""), None, ""),
        ] {
            let known = relay("hs", "192.0.2.3");
            assert_eq!(with_addresses(Some(&configured), found, Some(&known)).unwrap().ipv4, expected);
        }
    }
}
