//! The dial plan: where a client connects next time, so that it needs neither DNS nor a member that is down.
//!
//! Clients race the candidates, each with its own delay, before they ask DNS. Host name and port stay those of the
//! login URL (`controlhttp/client.go`). A client keeps its plan until its process ends, so a plan must be replaced
//! explicitly: full maps always contain one, if necessary an empty one.

use std::collections::BTreeMap;

use state_machine::{Member, MemberId, Node, Settings, State};
use tailcfg::{ControlDialPlan, ControlIpCandidate};

use crate::{
    derp::{Topology, region_hosts},
    wire::{SharedBytes, to_bytes},
};

/// Between the first attempts at two candidates: the delay of Go between two addresses of one name (`dnscache.go`).
const NEXT_AFTER_MS: usize = 300;
/// The last candidate would be tried after three seconds.
const CANDIDATES_MAX: usize = 10;
/// The member with the home relay is usually the nearest, and would otherwise win the race from the last place.
const HOME_LATER_MS: usize = 700;

/// Plans by home region, with 0 for all that no member serves. Each has one plan for each first and second member: the
/// first spreads the nodes over the members; the second spreads those of a member that fails over all others.
///
/// The member with the node's home relay comes last. If that host fails, only a map tells an idle client.
#[derive(PartialEq, Eq)]
pub struct DialPlans(BTreeMap<u32, RegionPlans>);

#[derive(PartialEq, Eq)]
struct RegionPlans {
    home: Option<MemberId>,
    /// Each with its first member. Never empty.
    plans: Vec<(Option<MemberId>, SharedBytes)>,
}

impl DialPlans {
    pub fn of(state: &State) -> DialPlans {
        DialPlans::new(state.settings(), &Topology::of(state))
    }

    pub(crate) fn new(settings: &Settings, topology: &Topology) -> DialPlans {
        let members =
            Vec::from_iter(topology.members.values().map(|member| &**member).filter(|it| it.is_in_dial_plan(settings)));
        let of_home = |home: Option<MemberId>| {
            let (last, others): (Vec<&Member>, Vec<&Member>) =
                members.iter().partition(|member| Some(member.id) == home && members.len() > 1);
            let numbers = 0..(others.len() * others.len().saturating_sub(1)).max(1);
            let plans = numbers.map(|number| {
                let order = rotated(&others, number);
                (order.first().map(|member| member.id), to_bytes(&plan(&order, last.first().copied())))
            });
            RegionPlans { home, plans: plans.collect() }
        };
        let homes = region_hosts(topology).map(|(region, host)| (region, Some(host))).chain([(0, None)]);
        DialPlans(homes.map(|(region, home)| (region, of_home(home))).collect())
    }

    /// The member that a node's plan begins with; none without a plan.
    pub fn first_member(&self, node: &Node) -> Option<MemberId> {
        self.plan_of(node).0
    }

    /// The member that serves a node's home region.
    pub fn home_member(&self, node: &Node) -> Option<MemberId> {
        self.0.get(&node.home_derp)?.home
    }

    pub(crate) fn json(&self, node: &Node) -> &SharedBytes {
        &self.plan_of(node).1
    }

    fn plan_of(&self, node: &Node) -> &(Option<MemberId>, SharedBytes) {
        let plans = &self.0.get(&node.home_derp).unwrap_or(&self.0[&0]).plans;
        &plans[usize::try_from(node.id.0 % plans.len() as u64).unwrap_or_default()]
    }
}

fn rotated<'a>(members: &[&'a Member], number: usize) -> Vec<&'a Member> {
    let mut order = members.to_vec();
    if !members.is_empty() {
        order.rotate_left(number % members.len());
        order[1..].rotate_left(number / members.len());
    }
    order
}

/// The first address of every member, then the second addresses: a dead member costs one step.
fn plan(members: &[&Member], home: Option<&Member>) -> ControlDialPlan {
    let most = members.iter().map(|member| member.addresses.len()).max().unwrap_or_default();
    let others = (0..most).flat_map(|nth| members.iter().filter_map(move |member| member.addresses.get(nth)));
    let last = Vec::from_iter(home.into_iter().flat_map(|member| &member.addresses).take(CANDIDATES_MAX / 2));
    let others = others.take(CANDIDATES_MAX - last.len()).map(|address| (address, 0));
    let addresses = others.chain(last.into_iter().map(|address| (address, HOME_LATER_MS))).enumerate();
    let candidates = addresses.map(|(step, (address, later))| {
        ControlIpCandidate::new(*address, (step * NEXT_AFTER_MS + later) as f64 / 1000.0)
    });
    ControlDialPlan { candidates: candidates.collect() }
}
