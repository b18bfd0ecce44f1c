//! The dial plan: where a client connects next time, so that it needs neither DNS nor a member that is down.
//!
//! Clients race the candidates, each with its own delay, before they ask DNS. Host name and port stay those of the
//! login URL (`controlhttp/client.go`). A client keeps its plan until its process ends, so a plan must be replaced
//! explicitly: full maps always contain one, if necessary an empty one.

use state_machine::{Member, MemberId, MemberState, NodeId, Settings, State};
use tailcfg::{ControlDialPlan, ControlIpCandidate};

use crate::{
    derp::Topology,
    wire::{SharedBytes, to_bytes},
};

/// Between the first attempts at two candidates: the delay of Go between two addresses of one name (`dnscache.go`).
const NEXT_AFTER_MS: usize = 300;
/// The last candidate would be tried after three seconds.
const CANDIDATES_MAX: usize = 10;

/// One plan for each first and second member, or the empty plan. The first spreads the nodes over the members; the second
/// spreads those of a member that fails over all others.
pub(crate) fn pages(settings: &Settings, topology: &Topology) -> Vec<SharedBytes> {
    let members = dialable(settings, topology.members.values().map(|member| &**member));
    match members.len() {
        0 => vec![to_bytes(&ControlDialPlan::default())],
        count => (0..count * (count - 1).max(1)).map(|number| to_bytes(&plan(&members, number))).collect(),
    }
}

/// The member that a node's plan begins with; none without a plan.
pub fn first_dialled_member(state: &State, node: NodeId) -> Option<MemberId> {
    let members = dialable(state.settings(), state.members().values().map(|member| &**member));
    Some(members[usize::try_from(node.0.checked_rem(members.len() as u64)?).ok()?].id)
}

/// The plan of one viewer.
pub(crate) fn dial_plan_of(pages: &[SharedBytes], viewer: NodeId) -> &SharedBytes {
    let at = usize::try_from(viewer.0 % pages.len() as u64).unwrap_or_default();
    &pages[at]
}

fn dialable<'a>(settings: &Settings, members: impl Iterator<Item = &'a Member>) -> Vec<&'a Member> {
    let serves = |member: &Member| member.state == MemberState::Active && !member.silent && !member.draining;
    members.filter(|member| settings.dial_plan && serves(member) && !member.addresses.is_empty()).collect()
}

/// The first address of every member, then the second addresses: a dead member costs one step.
fn plan(members: &[&Member], number: usize) -> ControlDialPlan {
    let mut members = members.to_vec();
    let (first, second) = (number % members.len(), number / members.len());
    members.rotate_left(first);
    members[1..].rotate_left(second);
    let in_turn = || members.iter();
    let most = members.iter().map(|member| member.addresses.len()).max().unwrap_or_default();
    let addresses = (0..most).flat_map(|nth| in_turn().filter_map(move |member| member.addresses.get(nth)));
    let candidate = |(step, address): (usize, &std::net::IpAddr)| {
        ControlIpCandidate::new(*address, (step * NEXT_AFTER_MS) as f64 / 1000.0)
    };
    ControlDialPlan { candidates: addresses.take(CANDIDATES_MAX).enumerate().map(candidate).collect() }
}
