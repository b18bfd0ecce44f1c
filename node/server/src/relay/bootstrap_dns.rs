//! Addresses for clients whose DNS does not work (`/bootstrap-dns`): above all those of the control server.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
    time::Duration,
};

use raft::Cluster;
use state_machine::{MemberState, State};
use tokio::sync::watch;
use url::{Host, Url};
use world::Net;

/// Records live for about as long.
const LOOK_EVERY: Duration = Duration::from_secs(300);
/// After a name that could not be resolved.
const AGAIN: Duration = Duration::from_secs(30);

/// What is known of names: members' addresses where the dial plan has them, else what DNS said of the server (`resolved`),
/// and relays with the addresses that clients are told anyway.
pub fn known_names(state: &State, resolved: &[IpAddr]) -> BTreeMap<String, Vec<IpAddr>> {
    let mut names: BTreeMap<String, Vec<IpAddr>> = BTreeMap::new();
    let mut add = |name: &str, addresses: &mut dyn Iterator<Item = IpAddr>| {
        if name.is_empty() || name.parse::<IpAddr>().is_ok() {
            return;
        }
        for address in addresses {
            let of_name = names.entry(name.to_owned()).or_default();
            if !of_name.contains(&address) {
                of_name.push(address);
            }
        }
    };
    if let Some(server) = server_name(state) {
        add(&server, &mut members_addresses(state));
        if members_addresses(state).next().is_none() {
            add(&server, &mut resolved.iter().copied());
        }
    }
    for relay in state.members().values().filter_map(|member| member.relay.as_ref()) {
        add(&relay.host_name, &mut literals(&relay.ipv4, &relay.ipv6));
    }
    for node in state.derp_regions().values().flat_map(|region| &region.nodes) {
        add(&node.host_name, &mut literals(&node.ipv4, &node.ipv6));
    }
    names
}

/// Keeps what DNS says of the server's name, for as long as the dial plan does not know better.
pub async fn resolve(cluster: Cluster, net: Arc<dyn Net>, resolved: watch::Sender<Vec<IpAddr>>) {
    loop {
        let state = cluster.latest();
        let name = server_name(&state).filter(|_| members_addresses(&state).next().is_none());
        let found = match &name {
            Some(name) => net.resolve(name).await.unwrap_or_default(),
            None => Vec::new(),
        };
        let again = if name.is_some() && found.is_empty() { AGAIN } else { LOOK_EVERY };
        // A name that cannot be resolved now is still where it was.
        if !found.is_empty() {
            resolved.send_replace(found);
        }
        tokio::time::sleep(again).await;
    }
}

fn server_name(state: &State) -> Option<String> {
    match Url::parse(&state.settings().server_url).ok()?.host()? {
        Host::Domain(name) => Some(name.to_owned()),
        Host::Ipv4(_) | Host::Ipv6(_) => None,
    }
}

fn members_addresses(state: &State) -> impl Iterator<Item = IpAddr> {
    let serving = state.members().values().filter(|member| member.state == MemberState::Active && !member.silent);
    serving.flat_map(|member| member.addresses.iter().copied())
}

fn literals(ipv4: &str, ipv6: &str) -> impl Iterator<Item = IpAddr> {
    let (v4, v6) = (ipv4.parse::<Ipv4Addr>().ok(), ipv6.parse::<Ipv6Addr>().ok());
    v4.map(IpAddr::from).into_iter().chain(v6.map(IpAddr::from))
}

#[cfg(test)]
mod tests {
    use state_machine::{
        ApplyContext, Command, FEATURE_LEVEL, Member, MemberId, RelayInfo, Revision, Settings, Timestamp,
    };

    use super::*;

    #[test]
    fn the_servers_name_is_known_without_dns() {
        let relay =
            RelayInfo { host_name: "relay.example.com".into(), ipv4: "192.0.2.7".into(), ..RelayInfo::default() };
        let member = Member {
            id: MemberId(1),
            name: "hs1".into(),
            relay: Some(relay),
            feature_level: FEATURE_LEVEL,
            ..Member::default()
        };
        let settings = Settings { server_url: "https://hs.example.com:8443".into(), ..Settings::default() };
        let mut state = State::default();
        let mut apply = |revision, command| {
            state.apply(ApplyContext { at: Timestamp(revision), revision: Revision(revision) }, command).unwrap();
            state.clone()
        };
        let founded = apply(1, Command::Found { cluster_id: "c".into(), member, settings, secrets: vec![] });
        let [dns, plan, at] = ["198.51.100.1", "203.0.113.9", "192.0.2.7"].map(|text| text.parse::<IpAddr>().unwrap());
        let relay = ("relay.example.com".to_owned(), vec![at]);
        let expected = |address| BTreeMap::from([("hs.example.com".to_owned(), vec![address]), relay.clone()]);
        assert_eq!(known_names(&founded, &[dns]), expected(dns));
        assert_eq!(known_names(&founded, &[]), BTreeMap::from([relay.clone()]));
        let planned = apply(2, Command::SetMemberAddresses { id: MemberId(1), addresses: vec![plan] });
        assert_eq!(known_names(&planned, &[dns]), expected(plan));
    }
}
