//! The dial plan: where a client connects next time, so that it needs neither DNS nor a member that is down.
//!
//! Clients race the candidates, each with its own delay, before they ask DNS. Host name and port stay those of the
//! login URL (`controlhttp/client.go`). A client keeps its plan until its process ends, so a plan must be replaced
//! explicitly: full maps always contain one, if necessary an empty one.

use state_machine::{Member, MemberState, NodeId, Settings};
use tailcfg::{ControlDialPlan, ControlIpCandidate};

use crate::{
    derp::Topology,
    wire::{SharedBytes, to_bytes},
};

/// Between the first attempts at two candidates: the delay of Go between two addresses of one name (`dnscache.go`).
const NEXT_AFTER_MS: usize = 300;
/// The last candidate would be tried after three seconds.
const CANDIDATES_MAX: usize = 10;

/// One plan per member to start with, which spreads the nodes over the members; or the empty plan.
pub(crate) fn pages(settings: &Settings, topology: &Topology) -> Vec<SharedBytes> {
    let members: Vec<&Member> = match settings.dial_plan {
        true => topology.members.values().map(|member| &**member).filter(|member| is_dialable(member)).collect(),
        false => Vec::new(),
    };
    match members.len() {
        0 => vec![to_bytes(&ControlDialPlan::default())],
        count => (0..count).map(|first| to_bytes(&plan(&members, first))).collect(),
    }
}

/// The plan of one viewer.
pub(crate) fn dial_plan_of(pages: &[SharedBytes], viewer: NodeId) -> &SharedBytes {
    let at = usize::try_from(viewer.0 % pages.len() as u64).unwrap_or_default();
    &pages[at]
}

fn is_dialable(member: &Member) -> bool {
    member.state == MemberState::Active && !member.silent && !member.draining && !member.addresses.is_empty()
}

/// The first address of every member, then the second addresses: a dead member costs one step.
fn plan(members: &[&Member], first: usize) -> ControlDialPlan {
    let (before, after) = members.split_at(first);
    let in_turn = || after.iter().chain(before);
    let most = members.iter().map(|member| member.addresses.len()).max().unwrap_or_default();
    let addresses = (0..most).flat_map(|nth| in_turn().filter_map(move |member| member.addresses.get(nth)));
    let candidate = |(step, address): (usize, &std::net::IpAddr)| {
        ControlIpCandidate::new(*address, (step * NEXT_AFTER_MS) as f64 / 1000.0)
    };
    ControlDialPlan { candidates: addresses.take(CANDIDATES_MAX).enumerate().map(candidate).collect() }
}
