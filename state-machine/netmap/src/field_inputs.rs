//! What the fields of maps are computed from, beside the viewer's own node.
//!
//! Each layer is a function of a value that can be compared, and is kept for as long as that value stays equal.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use ::policy::Capabilities;
use imbl::OrdMap;
use state_machine::{NodeId, ServerName, Settings, State};

use crate::{
    atlas::{PeerTables, Viewer},
    capability,
    connectors::Connector,
    derp::Topology,
    derp_variants::DerpMaps,
    dial_plan,
    fields::{ClassFields, NotCompared},
    policy_in_force::PolicyInForce,
    services::{AccessibleServices, ServiceDirectory},
    source_pieces::SourcePieces,
    viewer_dns::{AliasTarget, SharedDns},
    wire::{SharedBytes, to_bytes},
};

/// All that a [`Field`](crate::fields::Field) may read of an atlas.
#[derive(PartialEq)]
pub(crate) struct FieldInputs {
    pub rules: PolicyInForce,
    pub shared: Arc<SharedFields>,
    /// The nodes that have aliases, by id.
    pub alias_targets: Arc<Vec<AliasTarget>>,
    services: Arc<ServiceDirectory>,
    pub connectors: OrdMap<NodeId, Connector>,
    pub sources: NotCompared<Arc<SourcePieces>>,
    classes: NotCompared<Mutex<FieldsByClass>>,
}

/// By class, and whether IPv4 is hidden from it.
type FieldsByClass = BTreeMap<(u32, bool), Arc<ClassFields>>;

/// What is the same for all viewers, serialised.
#[derive(PartialEq, Eq)]
pub(crate) struct SharedFields {
    pub settings: Arc<Settings>,
    topology: Topology,
    pub capabilities: Arc<Capabilities>,
    pub tailnet_id: Arc<str>,
    pub derp_maps: Arc<DerpMaps>,
    pub dns: Arc<SharedDns>,
    pub server_name: Option<ServerName>,
    /// A JSON string; absent while the tailnet has no name.
    pub domain: Option<SharedBytes>,
    pub dial_plans: Arc<dial_plan::DialPlans>,
}

impl FieldInputs {
    /// The inputs in a state; `earlier` itself, with what it has cached, if they are equal.
    pub fn of(
        state: &State,
        rules: PolicyInForce,
        peers: &PeerTables,
        earlier: Option<&Arc<FieldInputs>>,
    ) -> Arc<FieldInputs> {
        let shared = SharedFields::of(state, earlier.map(|earlier| &earlier.shared));
        let alias_targets = Arc::new(shared.dns.targets(state, &peers.nodes));
        let inputs = FieldInputs {
            rules,
            alias_targets: keep(alias_targets, earlier.map(|earlier| &earlier.alias_targets)),
            services: ServiceDirectory::of(state, &shared.dns, earlier.map(|earlier| &earlier.services)),
            connectors: peers.connectors.clone(),
            shared,
            sources: NotCompared(earlier.map_or_else(Arc::default, |earlier| earlier.sources.0.clone())),
            classes: NotCompared::default(),
        };
        keep(Arc::new(inputs), earlier)
    }

    /// The services that a class has access to.
    pub fn services_of(&self, class: &Viewer) -> Arc<AccessibleServices> {
        self.services.accessible(self.rules.compiled.services_of_class(class.class), class.only_ipv6)
    }

    /// The fields of a class.
    pub fn fields_of(&self, class: &Viewer) -> Arc<ClassFields> {
        let classes = || self.classes.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (class.class, class.only_ipv6);
        if let Some(known) = classes().get(&key) {
            return known.clone();
        }
        // Without the lock: filters of large classes take milliseconds.
        let fields = Arc::new(ClassFields::of(self, class));
        classes().entry(key).or_insert(fields).clone()
    }
}

impl SharedFields {
    fn of(state: &State, earlier: Option<&Arc<SharedFields>>) -> Arc<SharedFields> {
        // The tailnet's id changes only together with the members.
        let (settings, topology) = (state.settings(), Topology::of(state));
        if let Some(same) = earlier.filter(|earlier| earlier.settings == *settings && earlier.topology == topology) {
            return same.clone();
        }
        Arc::new(SharedFields {
            capabilities: Arc::new(capability::of_all(settings)),
            tailnet_id: state.tailnet_id().into(),
            derp_maps: keep(Arc::new(DerpMaps::new(settings, &topology)), earlier.map(|earlier| &earlier.derp_maps)),
            dns: keep(Arc::new(SharedDns::of(settings)), earlier.map(|earlier| &earlier.dns)),
            server_name: ServerName::of(settings, topology.members.values()),
            domain: domain(settings).map(|domain| to_bytes(&tailcfg::strip_escaped(domain))),
            dial_plans: Arc::new(dial_plan::DialPlans::new(settings, &topology)),
            settings: settings.clone(),
            topology,
        })
    }
}

/// Keeps the old value where they are equal, so that later comparisons are comparisons of pointers.
fn keep<T: PartialEq>(new: Arc<T>, old: Option<&Arc<T>>) -> Arc<T> {
    old.filter(|old| **old == new).cloned().unwrap_or(new)
}

/// The name of the tailnet: the host name of the server's URL, as in Headscale; otherwise the base domain.
fn domain(settings: &Settings) -> Option<&str> {
    let url = settings.server_url.as_str();
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = match authority.strip_prefix('[') {
        Some(literal) => literal.split(']').next().unwrap_or_default(),
        None => authority.split(':').next().unwrap_or_default(),
    };
    [host, settings.base_domain.trim_matches('.')].into_iter().find(|name| !name.is_empty())
}
