//! Names for sets of addresses: a node, a subnet, the internet.

use api::policy::{AddressFamily, Place, PlaceKind};
use ipnet::IpNet;
use policy::{Ranges, is_exit_route};

use super::network::{Client, Families, INTERNET, PRIVATE_IPV6};

/// Destinations at or behind a node, for a source that has addresses of these families.
pub(super) fn of_destinations(addresses: &Ranges, node: &Client, families: Families) -> Vec<Place> {
    let own = node.addresses();
    let mut places = Vec::from_iter(part_of(PlaceKind::Node, addresses, &families.of(&own)));
    let Some(router) = &node.router else { return places };
    let behind = addresses.without(&own);
    places.extend(subnet(&behind.both(&router.subnets)));
    // A public subnet of an exit node stays a part of its internet, but does not stand for it.
    let beyond = behind.without(&router.subnets);
    let named = |kind, all: &Ranges| part_of(kind, &behind, &families.of(all)).filter(|_| !beyond.both(all).is_empty());
    let internet = named(PlaceKind::Internet, &INTERNET);
    let is_implied = internet.as_ref().is_some_and(|internet| internet.addresses.is_empty());
    places.extend(internet);
    places.extend(named(PlaceKind::PrivateIpv6, &PRIVATE_IPV6).filter(|_| !is_implied));
    places
}

/// Sources of one kind.
pub(super) fn of_sources(kind: PlaceKind, addresses: &Ranges) -> Place {
    let place = match kind {
        PlaceKind::Node => None,
        PlaceKind::Subnet => subnet(addresses),
        PlaceKind::Internet => part_of(kind, addresses, &INTERNET),
        PlaceKind::PrivateIpv6 => part_of(kind, addresses, &PRIVATE_IPV6),
    };
    place.unwrap_or_default()
}

/// Routes as they are advertised; exit routes are the internet.
pub(super) fn of_routes(routes: impl Iterator<Item = IpNet>) -> Vec<Place> {
    let (exits, subnets): (Vec<IpNet>, Vec<IpNet>) = routes.partition(is_exit_route);
    let subnets = (!subnets.is_empty()).then(|| listed(PlaceKind::Subnet, &subnets));
    subnets.into_iter().chain(part_of(PlaceKind::Internet, &Ranges::of(&exits), &INTERNET)).collect()
}

fn subnet(addresses: &Ranges) -> Option<Place> {
    (!addresses.is_empty()).then(|| listed(PlaceKind::Subnet, &addresses.prefixes()))
}

/// What `addresses` has of `all`: by what it has or by what it lacks, whichever is shorter.
fn part_of(kind: PlaceKind, addresses: &Ranges, all: &Ranges) -> Option<Place> {
    let part = Some(addresses.both(all)).filter(|part| !part.is_empty())?;
    let (ipv4, ipv6) = (!part.of_families(true, false).is_empty(), !part.of_families(false, true).is_empty());
    let of_family = all.of_families(ipv4, ipv6);
    let family = (of_family != *all).then_some(if ipv4 { AddressFamily::Ipv4 } else { AddressFamily::Ipv6 });
    let (has, lacks) = (part.prefixes(), of_family.without(&part).prefixes());
    Some(match lacks.len() < has.len() {
        true => Place { kind, addresses: Vec::new(), except: words(&lacks), family },
        false => listed(kind, &has),
    })
}

fn listed(kind: PlaceKind, prefixes: &[IpNet]) -> Place {
    Place { kind, addresses: words(prefixes), ..Place::default() }
}

fn words(prefixes: &[IpNet]) -> Vec<String> {
    let word = |net: &IpNet| match net.prefix_len() == net.max_prefix_len() {
        true => net.addr().to_string(),
        false => net.to_string(),
    };
    prefixes.iter().map(word).collect()
}
