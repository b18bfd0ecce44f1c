//! The DERP map: one region for each relay host and each member that runs a relay, and external regions.
//!
//! Clients leave a region when its entry changes in any byte. So the entry depends only on the rows of its owner and
//! its backup, and regions are ordered by id.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use state_machine::{DerpNode, DerpRegion, Member, MemberId, MemberState, RelayHost, RelayInfo, State, mutants};

/// The members and the external relays: all that DERP maps and dial plans read of a state.
#[derive(PartialEq, Eq)]
pub(crate) struct Topology {
    pub members: OrdMap<MemberId, Arc<Member>>,
    external_regions: OrdMap<u32, Arc<DerpRegion>>,
    relay_hosts: OrdMap<String, Arc<RelayHost>>,
}

impl Topology {
    pub fn of(state: &State) -> Topology {
        Topology {
            members: state.members().clone(),
            external_regions: state.derp_regions().clone(),
            relay_hosts: state.relay_hosts().clone(),
        }
    }
}

/// The DERP map. A member's own region and relay name take precedence over external ones.
///
/// A member that is silent or drained, or whose relay is down, is taken out of its region:
/// a client may notice a dead relay only when it receives a map. The region
/// stays while its backup serves, because Go's netcheck keeps a home that it heard from within 8 seconds, even one that
/// is not in the map. The last region of the cluster always stays. An external region that is down is left out, unless
/// no region would remain.
pub(crate) fn map(topology: &Topology, with_backups: bool) -> tailcfg::DerpMap {
    let mut own: BTreeMap<u32, tailcfg::DerpRegion> = regions_of(topology, with_backups, accepts_clients);
    if own.is_empty() {
        own = regions_of(topology, with_backups, |_| true);
    }
    let hosts = Vec::from_iter(topology.relay_hosts.values().filter_map(|host| host.region()));
    let is_any_up =
        !own.is_empty() || hosts.iter().any(|it| !it.down) || topology.external_regions.values().any(|it| !it.down);
    own.extend(hosts.iter().filter(|region| !region.down || !is_any_up).map(|region| (region.id, of_others(region))));
    let own_names: BTreeSet<&str> = own.values().flat_map(|region| &region.nodes).map(|node| &*node.name).collect();
    let mut regions = BTreeMap::new();
    let external = || topology.external_regions.iter().filter(|(id, _)| **id != 0 && !own.contains_key(id));
    for (id, region) in external().filter(|(_, region)| !region.down || !is_any_up) {
        let mut region = of_others(region);
        region.nodes.retain(|node| !own_names.contains(&*node.name));
        regions.insert(*id, region);
    }
    regions.extend(own.iter().map(|(id, region)| (*id, region.clone())));
    let others = topology.external_regions.iter().filter(|(id, _)| !own.contains_key(id));
    let score = |(id, region): (&u32, &Arc<DerpRegion>)| Some((*id, f64::from(region.home_score?) / 1000.0));
    let home_params = tailcfg::DerpHomeParams { region_score: others.filter_map(score).collect() };
    // Tailscale's own relays do not know the nodes of this tailnet.
    tailcfg::DerpMap { home_params, regions, omit_default_regions: true }
}

/// The members to which this one forwards packets. A client with an old map can send to any relay.
pub fn relay_partners(state: &State, member: MemberId) -> BTreeSet<MemberId> {
    let topology = &Topology::of(state);
    let most = if mutants::is_active("relay-forwards-to-two") { 2 } else { usize::MAX };
    relays(topology).map(|(other, _)| other.id).filter(|other| *other != member).take(most).collect()
}

/// For each region of the cluster, the member that its clients dial first.
pub(crate) fn region_hosts(topology: &Topology) -> impl Iterator<Item = (u32, MemberId)> {
    relays(topology).map(|(owner, _)| {
        let backup = backup_of(topology, owner).filter(|_| !accepts_clients(owner));
        (owner.region_id, backup.map_or(owner.id, |(backup, _)| backup.id))
    })
}

/// A drained member closes its client port.
fn accepts_clients(member: &Member) -> bool {
    (!member.silent && !member.relay_down || mutants::is_active("silent-relay-stays")) && !member.draining
}

fn relays(topology: &Topology) -> impl Iterator<Item = (&Member, &RelayInfo)> {
    let members =
        topology.members.values().filter(|member| member.state == MemberState::Active && member.region_id != 0);
    // A member without an address of its own has that of the server's URL, where its pin would not match.
    let mut addresses = BTreeSet::new();
    let relays = members.filter_map(|member| Some((&**member, member.relay.as_ref()?)));
    relays.filter(move |(_, relay)| relay.pin.is_none() || addresses.insert((relay.own_host(), relay.derp_port)))
}

/// The next member with a relay, in a ring; drained ones come last.
fn backup_of<'a>(topology: &'a Topology, owner: &Member) -> Option<(&'a Member, &'a RelayInfo)> {
    let others = relays(topology).filter(|(other, _)| other.id != owner.id);
    others.min_by_key(|(other, _)| (other.draining, other.id < owner.id, other.id))
}

fn regions_of(
    topology: &Topology,
    with_backups: bool,
    is_up: impl Fn(&Member) -> bool,
) -> BTreeMap<u32, tailcfg::DerpRegion> {
    let region = |(owner, relay): (&Member, &RelayInfo)| {
        let id = owner.region_id;
        let own = is_up(owner).then(|| relay_node(id, relay));
        // A backup that is down stays behind an owner that is up: taking it out would disconnect the owner's clients.
        let backup = backup_of(topology, owner).filter(|(backup, _)| with_backups && (is_up(owner) || is_up(backup)));
        let nodes: Vec<_> = own.into_iter().chain(backup.map(|(_, relay)| backup_node(id, relay))).collect();
        let named = |text: &str| if text.is_empty() { owner.name.clone() } else { text.to_owned() };
        let region = tailcfg::DerpRegion {
            region_id: id,
            region_code: named(&relay.region_code),
            region_name: named(&relay.region_name),
            nodes,
            ..tailcfg::DerpRegion::default()
        };
        (!region.nodes.is_empty()).then_some((id, region))
    };
    relays(topology).filter_map(region).collect()
}

/// Without STUN, so that clients choose a region by its owner alone.
fn backup_node(id: u32, relay: &RelayInfo) -> tailcfg::DerpNode {
    tailcfg::DerpNode { name: format!("{id}b"), stun_port: -1, ..relay_node(id, relay) }
}

fn relay_node(id: u32, relay: &RelayInfo) -> tailcfg::DerpNode {
    tailcfg::DerpNode {
        name: format!("{id}a"),
        region_id: id,
        host_name: relay.pin.map_or(&*relay.host_name, |_| relay.own_host()).to_owned(),
        cert_name: relay.pin.map(|pin| pin.cert_name()).unwrap_or_default(),
        ipv4: ip_or_none::<std::net::Ipv4Addr>(&relay.ipv4),
        ipv6: ip_or_none::<std::net::Ipv6Addr>(&relay.ipv6),
        stun_port: port(relay.stun_port),
        stun_only: false,
        derp_port: relay.derp_port,
        insecure_for_tests: relay.insecure_for_tests,
        can_port_80: relay.can_port_80,
    }
}

fn of_others(region: &DerpRegion) -> tailcfg::DerpRegion {
    tailcfg::DerpRegion {
        region_id: region.id,
        region_code: region.code.clone(),
        region_name: region.name.clone(),
        latitude: degrees(region.latitude),
        longitude: degrees(region.longitude),
        avoid: region.avoid,
        no_measure_no_home: region.no_measure_no_home,
        nodes: region.nodes.iter().map(|node| other_node(region.id, node)).collect(),
    }
}

fn other_node(region: u32, node: &DerpNode) -> tailcfg::DerpNode {
    tailcfg::DerpNode {
        name: node.name.clone(),
        region_id: region,
        host_name: node.host_name.clone(),
        cert_name: node.cert_name.clone(),
        ipv4: ip_or_none::<std::net::Ipv4Addr>(&node.ipv4),
        ipv6: ip_or_none::<std::net::Ipv6Addr>(&node.ipv6),
        stun_port: port(node.stun_port),
        stun_only: node.stun_only,
        derp_port: node.derp_port,
        insecure_for_tests: node.insecure_for_tests,
        can_port_80: node.can_port_80,
    }
}

/// The nearest number, from whole millionths.
fn degrees(millionths: Option<i32>) -> f64 {
    f64::from(millionths.unwrap_or_default()) / 1e6
}

/// An IP address or `none`. Anything else is left to DNS, because clients would reject the whole map.
fn ip_or_none<A: std::str::FromStr>(text: &str) -> String {
    let known = text == "none" || text.parse::<A>().is_ok();
    if known { text.to_owned() } else { String::new() }
}

/// -1 for none, 0 for the default.
fn port(port: i32) -> i32 {
    if (-1..=i32::from(u16::MAX)).contains(&port) { port } else { 0 }
}
