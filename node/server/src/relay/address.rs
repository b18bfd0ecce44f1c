//! Gives this member's relay its own address in the DERP map, where members share one name.
//!
//! Without one, each connection to a region and each STUN probe would reach an arbitrary member.

use std::{net::IpAddr, sync::Arc, time::Duration};

use raft::{Cluster, RelayAddresses};
use state_machine::State;
use tokio::time::timeout;
use world::World;

use crate::{host::public_address, options::Options};

/// Records live for about as long.
const LOOK_EVERY: Duration = Duration::from_secs(300);
/// While DNS does not answer, or does not tell the relays apart yet.
const AGAIN: Duration = Duration::from_secs(15);

/// Runs as long as the member does, unless the configuration names the relay's addresses.
pub async fn run(cluster: Cluster, options: Arc<Options>, world: World) {
    let Some(relay) = options.relay.as_ref().filter(|relay| relay.ipv4.is_empty() && relay.ipv6.is_empty()) else {
        return;
    };
    let is_shared_name = public_address::host_of(&options.settings.server_url)
        .is_some_and(|it| it.trim_matches(['[', ']']) == relay.host_name);
    let mut states = cluster.watch();
    loop {
        let state = states.borrow_and_update().clone();
        let is_shared = is_shared_name && state.active_members().count() > 1;
        let mut pause = AGAIN;
        if let Some(records) = public_address::resolve(&relay.host_name, &world).await {
            let own = match options.client_addresses.is_empty() {
                true => public_address::for_clients(&records, &options, cluster.me(), &state, &world).await,
                false => options.client_addresses.clone(),
            };
            cluster.set_relay_addresses(match relay.host_name.parse::<IpAddr>() {
                Ok(_) => without_dns(if own.is_empty() { &records } else { &own }),
                Err(_) => relay_addresses(&own, &records, is_shared),
            });
            if !own.is_empty() || !is_shared {
                pause = LOOK_EVERY;
            }
        }
        let peers = |state: &State| state.active_members().map(|it| it.peer_address.clone()).collect::<Vec<_>>();
        let moved = |new: &Arc<State>| !new.members().ptr_eq(state.members()) && peers(new) != peers(&state);
        if let Ok(false) = timeout(pause, async { states.wait_for(moved).await.is_ok() }).await {
            return;
        }
    }
}

fn without_dns(own: &[IpAddr]) -> RelayAddresses {
    let of_family = |is_ipv4| own.iter().find(|ip| ip.is_ipv4() == is_ipv4).map_or("none".into(), IpAddr::to_string);
    RelayAddresses { ipv4: of_family(true), ipv6: of_family(false) }
}

/// A name that leads to this member alone is left to DNS, which follows a changed address sooner.
fn relay_addresses(own: &[IpAddr], records: &[IpAddr], is_shared: bool) -> RelayAddresses {
    let count = |is_ipv4: bool| records.iter().filter(|ip| ip.is_ipv4() == is_ipv4).count();
    if own.is_empty() || !(is_shared || count(true) > 1 || count(false) > 1) {
        return RelayAddresses::default();
    }
    let of_family = |is_ipv4: bool| match own.iter().find(|ip| ip.is_ipv4() == is_ipv4) {
        Some(ip) => ip.to_string(),
        // The records of that family lead to other members.
        None if count(is_ipv4) > 0 => "none".to_owned(),
        None => String::new(),
    };
    RelayAddresses { ipv4: of_family(true), ipv6: of_family(false) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relay_gets_an_address_where_the_name_is_shared() {
        let ips = |list: &str| list.split_whitespace().map(|ip| ip.parse().unwrap()).collect::<Vec<IpAddr>>();
        for (own, records, is_shared, ipv4, ipv6) in [
            ("10.0.0.2", "10.0.0.1 10.0.0.2 10.0.0.3", false, "10.0.0.2", ""),
            ("10.0.0.2", "10.0.0.2", true, "10.0.0.2", ""),
            ("10.0.0.2", "10.0.0.2 fd00::1", false, "", ""),
            ("10.0.0.2", "10.0.0.1 10.0.0.2 fd00::1", true, "10.0.0.2", "none"),
            ("", "10.0.0.1 10.0.0.3", true, "", ""),
        ] {
            let expected = RelayAddresses { ipv4: ipv4.into(), ipv6: ipv6.into() };
            assert_eq!(relay_addresses(&ips(own), &ips(records), is_shared), expected, "{own} in {records}");
        }
    }
}
