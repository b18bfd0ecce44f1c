//! Invariants of services, their hosts and their placement.

use std::collections::BTreeSet;

use crate::{
    apply::{Feature, services::SERVICES_MAX},
    dns_names,
    model::*,
    placement::{COHORTS_MAX, SERVING_HOSTS_MAX},
    state::State,
};

impl State {
    pub(super) fn check_services(&self) {
        assert!(self.services().len() <= SERVICES_MAX, "services are bounded");
        for (name, service) in self.services() {
            assert_eq!(*name, service.name, "a service stands under its name");
            assert!((1..=self.tables.cluster.last_service).contains(&service.id.0), "{name} was counted");
            assert_eq!(self.service_by_id(service.id), Some(service), "the id of {name} is its own");
            assert!(service.addresses().next().is_some(), "{name} has an address");
            for host in &service.approved_hosts {
                assert!(self.node(*host).is_some_and(|node| node.is_tagged()), "host {host} of {name} is tagged");
            }
            self.check_placement(service);
        }
        assert!(self.placements().keys().all(|name| self.service(name).is_some()), "only services are placed");
        for label in dns_names::configured_labels(self.settings()) {
            assert!(self.service_by_label(&label).is_none(), "the extra record {label} hides no service");
        }
        for (id, node) in self.nodes().iter().filter(|(_, node)| !node.offered.is_empty()) {
            assert!(!node.hostinfo.services_hash().is_empty(), "node {id} still has what it offered");
            assert_eq!(node.offered.clone().bounded(), node.offered, "the offers of node {id} are bounded");
        }
        for (id, presence) in self.presences() {
            let is_due = presence.online && self.has(Feature::Services);
            assert_eq!(presence.affinity.is_some(), is_due, "node {id} has an affinity while it is online");
        }
    }

    fn check_placement(&self, service: &Service) {
        let (name, hosts) = (&service.name, self.hosts_to_serve(&service.name));
        let Some(placement) = self.placements().get(name) else {
            return assert!(hosts.is_empty(), "{name} is served if a host can serve it");
        };
        let cohorts = &placement.cohorts;
        assert_eq!(placement.service, service.id, "the placement of {name} is not that of an earlier service");
        assert!((1..=COHORTS_MAX).contains(&cohorts.len()), "the cohorts of {name} are bounded");
        assert!(cohorts[0].from == Revision(0), "every viewer of {name} has a cohort");
        assert!(cohorts.is_sorted_by(|one, next| one.from < next.from), "the cohorts of {name} are in order");
        assert!(cohorts.iter().all(|cohort| !cohort.hosts.is_empty()), "every cohort of {name} has a host");
        let (serving, able) = (placement.serving(), hosts.keys().copied().collect::<BTreeSet<_>>());
        assert!(serving.len() <= SERVING_HOSTS_MAX, "the serving hosts of {name} are bounded");
        assert!(serving.is_subset(&able), "{name} is served by {serving:?}, but only {able:?} can serve it");
        let newest = &cohorts[cohorts.len() - 1];
        assert!(newest.hosts == hosts || cohorts.len() == COHORTS_MAX, "new viewers of {name} get all hosts");
    }
}
