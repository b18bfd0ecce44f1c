//! An address gives access by itself where a rule or a DNS setting names it. Only a caller who could write such a rule
//! may move something there.

use std::{collections::BTreeSet, net::IpAddr};

use ipnet::IpNet;

use super::{Denial, require};
use crate::{State, model::*};

/// The addresses of a node or service with this owner change from `old` to `new`.
pub(super) fn check_move(
    state: &State,
    (user, tags): (Option<UserId>, &BTreeSet<String>),
    old: &[IpAddr],
    new: &[IpAddr],
) -> Result<(), Denial> {
    for address in new.iter().filter(|address| !old.contains(address)).copied() {
        let pools = state.reach_of(user, tags).own;
        let is_held = |prefix: &IpNet| {
            old.iter().any(|old| prefix.contains(old)) || pools.iter().any(|pool| prefix.contains(pool))
        };
        for prefix in named_prefixes(state).filter(|prefix| prefix.contains(&address)) {
            require("address", is_held(&prefix), || Denial::NamedAddress { address, prefix })?;
        }
    }
    Ok(())
}

/// A user's next nodes get their addresses from these ranges.
pub(super) fn check_ranges(state: &State, user: &User, ranges: &BTreeSet<IpNet>) -> Result<(), Denial> {
    let pools = state.reach_of(Some(user.id), &BTreeSet::new()).own;
    let added = Vec::from_iter(ranges.iter().filter(|range| !pools.iter().any(|pool| pool.contains(*range))).copied());
    for prefix in named_prefixes(state).filter(|prefix| !pools.iter().any(|pool| prefix.contains(pool))) {
        for &range in &added {
            let overlaps = prefix.contains(&range) || range.contains(&prefix);
            require("range", !overlaps, || Denial::NamedRange { range, prefix })?;
        }
    }
    Ok(())
}

/// Without those that contain every node.
fn named_prefixes(state: &State) -> impl Iterator<Item = IpNet> {
    let settings = state.settings();
    let of_policy =
        state.policy_in_force().into_iter().flat_map(|it| it.named_prefixes().into_iter().chain(it.pools()));
    let resolvers = settings.nameservers.iter().chain(settings.split_dns.values().flatten());
    let resolvers = resolvers.filter_map(|text| text.parse::<IpAddr>().ok());
    let of_dns = settings.extra_records.iter().map(|record| record.value).chain(resolvers).map(IpNet::from);
    let whole = [settings.prefix_v4.map(IpNet::from), settings.prefix_v6.map(IpNet::from)];
    of_policy.chain(of_dns).filter(move |prefix| !whole.iter().flatten().any(|whole| prefix.contains(whole)))
}
