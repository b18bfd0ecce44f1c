use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::ids::{NodeId, Revision, ServiceId};
use crate::allocate::mix_seed;

/// Viewers whose ids are equal modulo this number get the same host, so that their maps can share work.
pub const VIEWER_SLOTS: u64 = 64;

/// What the choice of a host reads of a viewer. It does not change while the node is online, so neither does the choice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Affinity {
    /// The revision at which the node came online.
    pub since: Revision,
    /// Its home DERP region at that time; 0: unknown. The current one changes whenever a relay fails.
    pub region: u32,
}

/// Which host of a service each viewer uses, without a row for each viewer. `placement.rs` maintains it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServicePlacement {
    pub(crate) service: ServiceId,
    /// Never empty. Ordered by `from`, which is 0 in the first.
    pub(crate) cohorts: Vec<Cohort>,
}

/// The hosts for the viewers that came online from one revision on, until the next cohort begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cohort {
    pub from: Revision,
    /// Each with its region. Never empty.
    pub hosts: BTreeMap<NodeId, u32>,
}

impl ServicePlacement {
    /// In the viewer's cohort, the host with the highest rendezvous hash; one in the viewer's region if there is any.
    /// Removing another host never changes the result.
    pub fn host_for(&self, viewer: NodeId, affinity: Affinity) -> Option<NodeId> {
        let cohort = self.cohort_at(affinity.since)?;
        let salt = mix_seed(self.service.0.wrapping_mul(VIEWER_SLOTS).wrapping_add(viewer.0 % VIEWER_SLOTS)) as u64;
        let rank = |(host, region): &(&NodeId, &u32)| {
            (affinity.region != 0 && **region == affinity.region, mix_seed(salt ^ host.0))
        };
        cohort.hosts.iter().max_by_key(rank).map(|(host, _)| *host)
    }

    /// The hosts to which viewers are routed.
    pub fn serving(&self) -> BTreeSet<NodeId> {
        self.cohorts.iter().flat_map(|cohort| cohort.hosts.keys().copied()).collect()
    }

    /// Whether viewers are routed to this node.
    pub fn is_serving(&self, node: NodeId) -> bool {
        self.cohorts.iter().any(|cohort| cohort.hosts.contains_key(&node))
    }

    /// The first [`Affinity::since`] of each cohort, ascending.
    pub fn cohort_starts(&self) -> impl Iterator<Item = Revision> {
        self.cohorts.iter().map(|cohort| cohort.from)
    }

    /// The least [`Affinity::since`] for which another placement of the same service has other hosts.
    pub fn first_difference(&self, other: &ServicePlacement) -> Option<Revision> {
        let differs = |since: &Revision| {
            let [one, other] = [self, other].map(|placement| placement.cohort_at(*since).map(|cohort| &cohort.hosts));
            one != other
        };
        self.cohort_starts().chain(other.cohort_starts()).filter(differs).min()
    }

    fn cohort_at(&self, since: Revision) -> Option<&Cohort> {
        self.cohorts.iter().rfind(|cohort| cohort.from <= since)
    }
}
