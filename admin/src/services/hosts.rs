//! The hosts of a service: what each needs next, and how many nodes it serves.

use std::collections::{BTreeMap, BTreeSet};

use api::services::ServiceHostDetails;
use imbl::{OrdMap, ordmap::DiffItem};
use reachability::{advice, compiled_in_force};
use state_machine::{NodeId, Service, ServiceHost, State};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::Semaphore,
};

use crate::named::region_name;

/// For each service and host, the number of online nodes whose route leads there.
#[derive(Default)]
pub(super) struct ViewerCounts(BTreeMap<String, BTreeMap<NodeId, u64>>);

/// One at a time, since each compiles the policy and open consoles all ask at the same moment.
static COUNTS: Semaphore = Semaphore::const_new(1);

impl ViewerCounts {
    /// Of all services, or `only` one.
    pub async fn of(state: &State, only: Option<&str>) -> ViewerCounts {
        let is_wanted = |name: &str| only.is_none_or(|only| only == name);
        let served = state.placements().iter().map(|(name, placement)| (name, placement.serving()));
        let served = served.filter(|(name, hosts)| is_wanted(name) && !hosts.is_empty());
        let zeros = served.map(|(name, hosts)| (name.clone(), hosts.into_iter().map(|host| (host, 0)).collect()));
        let counts = ViewerCounts(zeros.collect());
        match Handle::current().runtime_flavor() {
            _ if counts.0.is_empty() => counts,
            RuntimeFlavor::MultiThread => {
                let _turn = COUNTS.acquire().await;
                tokio::task::block_in_place(|| counts.counted(state))
            }
            _ => counts.counted(state),
        }
    }

    fn counted(mut self, state: &State) -> ViewerCounts {
        let compiled = compiled_in_force(state);
        for viewer in state.online() {
            let Some(class) = compiled.class_of(viewer.0) else { continue };
            for service in compiled.services_of_class(class).iter() {
                if let Some(hosts) = self.0.get_mut(&service.name)
                    && let Some(count) = state.host_for(&service.name, viewer).and_then(|host| hosts.get_mut(&host))
                {
                    *count += 1;
                }
            }
        }
        self
    }

    fn get(&self, service: &str, host: NodeId) -> u64 {
        self.0.get(service).and_then(|hosts| hosts.get(&host)).copied().unwrap_or_default()
    }
}

pub(super) fn details(state: &State, service: &Service, viewers: &ViewerCounts) -> Vec<ServiceHostDetails> {
    let details = |host: ServiceHost| {
        let node = state.node(host.node)?;
        Some(ServiceHostDetails {
            node: node.id.0,
            name: node.given_name.clone(),
            approval: host.approval,
            status: host.status,
            advice: advice(service, node, &host),
            region: if node.home_derp == 0 { String::new() } else { region_name(state, node.home_derp) },
            viewers: viewers.get(&service.name, node.id),
            ports: host.ports,
        })
    };
    state.service_hosts(&service.name).into_iter().filter_map(details).collect()
}

/// The services that a changed node offers or offered, if that changes the offer or the status of a host.
pub(crate) fn with_changed_hosts(before: &State, after: &State) -> BTreeSet<String> {
    let mut nodes: BTreeSet<NodeId> = changed_keys(before.nodes(), after.nodes()).collect();
    nodes.extend(changed_keys(before.presences(), after.presences()));
    nodes.extend(changed_keys(before.expired(), after.expired()));
    let (mut changed, mut affected) = (BTreeSet::new(), BTreeSet::new());
    for id in nodes {
        let [old, new] = [before, after].map(|state| state.node(id).map(|node| &node.offered.services));
        for name in old.into_iter().chain(new).flat_map(BTreeMap::keys) {
            let is_same = old.and_then(|offers| offers.get(name)) == new.and_then(|offers| offers.get(name));
            if is_same { &mut affected } else { &mut changed }.insert(name.clone());
        }
    }
    changed.extend(affected.into_iter().filter(|name| before.service_hosts(name) != after.service_hosts(name)));
    changed
}

fn changed_keys<'a, V: PartialEq>(
    old: &'a OrdMap<NodeId, V>,
    new: &'a OrdMap<NodeId, V>,
) -> impl Iterator<Item = NodeId> {
    old.diff(new).map(|(DiffItem::Add(id, _) | DiffItem::Remove(id, _) | DiffItem::Update { new: (id, _), .. })| *id)
}
