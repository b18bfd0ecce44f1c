//! The one address of a member for Raft, the DERP map, STUN and the dial plan.
//!
//! It is configured (`--advertise`), or learned once, at `init` from DNS or at `join` from the other members, and then kept
//! in the data folder. Clients are given it only where DNS shows that they dial members directly, and not a proxy.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use raft::{AddressCheck, StartError};
use state_machine::{MemberId, State, mutants};
use world::World;

use crate::{
    host::machine,
    options::{AddressSource, MemberStart, Options},
};

const DNS_WITHIN: Duration = Duration::from_secs(5);

/// For a machine that is about to join: the options with an address at which all members reach it. Otherwise unchanged.
pub async fn confirm_before_join(options: Options, world: &World) -> Result<Options, StartError> {
    let MemberStart::Join { addresses, token, .. } = &options.start else { return Ok(options) };
    // Nobody can dial a port that is chosen at the start.
    let has_port = options.peer_listen.port() != 0 && !options.peer_advertise.ends_with(":0");
    let is_new = !raft::has_identity(&*world.disk, &options.data_dir);
    if !has_port || !is_new || mutants::is_active("private-address-advertised") {
        return Ok(options);
    }
    let check = AddressCheck {
        members: addresses,
        token: &token.0,
        listen: options.peer_listen,
        advertise: &options.peer_advertise,
        is_guessed: options.address_source == AddressSource::Guessed,
        within: options.join_within,
    };
    let address = raft::check_address(&check, world).await?;
    Ok(learned(options, address))
}

/// For the first member: the options with that address of the server's name which leads to this machine through NAT.
pub async fn learn_from_dns(options: Options, world: &World) -> Options {
    let host = host_of(&options.settings.server_url).filter(|_| options.address_source == AddressSource::Guessed);
    let Some(host) = host else { return options };
    let (records, interfaces) = (resolve(&host, world).await.unwrap_or_default(), machine::all_addresses());
    let guess = options.peer_advertise.parse::<SocketAddr>().ok().map(|address| address.ip());
    // A machine behind NAT has its IPv6 address on an interface, which says nothing about the guess for IPv4.
    let (own, foreign): (Vec<IpAddr>, Vec<IpAddr>) = records.iter().partition(|ip| interfaces.contains(ip));
    let confirms_guess = |ip: &IpAddr| guess.is_none_or(|guess| guess.is_ipv4() == ip.is_ipv4() || !is_private(guess));
    if records.iter().any(IpAddr::is_loopback) || own.iter().any(confirms_guess) {
        return options;
    }
    let direct = own.iter().find(|ip| !is_private(**ip)).map(|ip| SocketAddr::new(*ip, options.peer_listen.port()));
    match raft::find_own_address(options.peer_listen, &foreign, world).await.or(direct) {
        Some(address) => learned(options, address.to_string()),
        // Many NAT gateways do not let a machine reach itself. A dial plan means that there is no proxy.
        None if options.settings.dial_plan && host.parse().is_ok_and(|ip| !is_private(ip)) => {
            let address = format!("{host}:{}", options.peer_listen.port());
            learned(options, address)
        }
        None => options,
    }
}

fn learned(options: Options, address: String) -> Options {
    if address == options.peer_advertise {
        return options;
    }
    tracing::info!(address, instead_of = options.peer_advertise, "using the address at which others reach this host");
    Options { peer_advertise: address, address_source: AddressSource::Learned, ..options }
}

pub(crate) fn host_of(url: &str) -> Option<String> {
    Some(url::Url::parse(url).ok()?.host_str()?.to_owned())
}

/// None: DNS gave no address in time.
pub(crate) async fn resolve(host: &str, world: &World) -> Option<Vec<IpAddr>> {
    let found = tokio::time::timeout(DNS_WITHIN, world.net.resolve(host)).await.ok()?.ok()?;
    Some(found).filter(|found| !found.is_empty())
}

/// Where clients reach this member, given the records of the name they dial: one address of each family at most.
pub(crate) async fn for_clients(
    records: &[IpAddr],
    options: &Options,
    me: MemberId,
    state: &State,
    world: &World,
) -> Vec<IpAddr> {
    // The address may have changed since the start.
    let own = state.member(me).map_or(&options.peer_advertise, |member| &member.peer_address);
    let advertised = match own.rsplit_once(':') {
        Some((host, _)) => resolve(host, world).await.unwrap_or_default(),
        None => Vec::new(),
    };
    // A URL with an address goes on naming the first member after its removal.
    let others = state.members().values().filter(|member| member.id != me);
    let others: Vec<IpAddr> =
        others.filter_map(|member| Some(member.peer_address.parse::<SocketAddr>().ok()?.ip())).collect();
    choose(records, &advertised, &machine::all_addresses(), &others)
}

/// `others`: the addresses of the other members.
fn choose(records: &[IpAddr], advertised: &[IpAddr], interfaces: &[IpAddr], others: &[IpAddr]) -> Vec<IpAddr> {
    let advertised = advertised.iter().filter(|_| !mutants::is_active("relay-without-address"));
    let in_dns = advertised.clone().chain(interfaces).filter(|ip| records.contains(ip));
    // Its own record may be missing yet, or be given to other regions only. The others' show that there is no proxy.
    let is_like =
        |ip: &IpAddr, other: &IpAddr| ip.is_ipv4() == other.is_ipv4() && is_private(*ip) == is_private(*other);
    let like_others = advertised.filter(|ip| others.iter().any(|other| records.contains(other) && is_like(ip, other)));
    let candidates: Vec<IpAddr> = in_dns.chain(like_others).filter(|ip| !ip.is_loopback()).copied().collect();
    [true, false].iter().filter_map(|is_ipv4| candidates.iter().find(|ip| ip.is_ipv4() == *is_ipv4)).copied().collect()
}

/// Whether machines in other networks cannot reach it.
pub fn is_private(ip: IpAddr) -> bool {
    match ip {
        // 100.64.0.0/10 is used inside clouds too.
        IpAddr::V4(ip) => ip.is_private() || ip.is_loopback() || (ip.octets()[0] == 100 && ip.octets()[1] & 0xc0 == 64),
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_loopback(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_an_address_only_where_dns_points_at_members() {
        let ips = |list: &str| list.split_whitespace().map(|ip| ip.parse().unwrap()).collect::<Vec<IpAddr>>();
        let interfaces = ips("10.0.0.2 2001:db8::2");
        for (why, records, advertised, others, expected) in [
            ("behind NAT", "203.0.113.1 203.0.113.2", "203.0.113.2", "203.0.113.1", "203.0.113.2"),
            ("on an interface", "10.0.0.1 10.0.0.2", "172.16.0.2", "172.16.0.1", "10.0.0.2"),
            ("its record is missing", "203.0.113.1", "203.0.113.2", "203.0.113.1", "203.0.113.2"),
            ("both families", "203.0.113.2 2001:db8::1 2001:db8::2", "203.0.113.2", "", "203.0.113.2 2001:db8::2"),
            ("a proxy", "198.51.100.9", "203.0.113.2", "203.0.113.1", ""),
            ("Raft on a private network", "203.0.113.1 203.0.113.2", "10.0.0.2", "10.0.0.1", ""),
            ("a private member beside public ones", "203.0.113.1", "10.0.0.2", "203.0.113.1", ""),
            ("one machine", "127.0.0.1", "127.0.0.1", "127.0.0.1", ""),
        ] {
            assert_eq!(choose(&ips(records), &ips(advertised), &interfaces, &ips(others)), ips(expected), "{why}");
        }
    }
}
