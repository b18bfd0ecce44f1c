//! What a viewer is told about the services that it has access to: their capabilities and DNS records.
//!
//! Each service is serialised once, and classes with access to the same services share the lists. Routes depend on the
//! viewer, and are in `service_hosts.rs`.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
};

use ::policy::PolicyService;
use imbl::OrdMap;
use serde::Serialize;
use state_machine::{Service, ServiceId, State};
use tailcfg::{CapMap, DnsRecord};

use crate::{
    SharedChunk,
    fields::NotCompared,
    viewer_dns::SharedDns,
    wire::{SharedBytes, to_bytes},
};

/// The capability of a host (`tailcfg.NodeAttrServiceHost`).
pub(crate) const SERVICE_HOST: &str = "service-host";
/// What the capabilities of viewers begin with (`tailcfg.NodeAttrPrefixServices`).
pub(crate) const SERVICE_PREFIX: &str = "services/";

/// Different sets of services that are kept; each class also keeps its own.
const SETS_MAX: usize = 1_024;

/// All services, serialised.
#[derive(PartialEq)]
pub(crate) struct ServiceDirectory {
    rows: OrdMap<String, Arc<Service>>,
    dns: Arc<SharedDns>,
    rendered: NotCompared<BTreeMap<String, Arc<RenderedService>>>,
    sets: NotCompared<Mutex<BTreeMap<SetKey, CachedSet>>>,
}

/// The addresses in memory of the policy's services, and whether IPv4 is hidden.
type SetKey = (Vec<usize>, bool);

struct CachedSet {
    /// Keeps the addresses from being used for other services.
    _services: Arc<[Arc<PolicyService>]>,
    set: Arc<AccessibleServices>,
}

struct RenderedService {
    row: Arc<Service>,
    /// Its name and its aliases.
    dns_names: Vec<String>,
    /// For viewers with IPv4, and for those without.
    capability: [SharedBytes; 2],
    records: [Vec<SharedBytes>; 2],
}

/// The services that a class has access to.
#[derive(PartialEq, Eq)]
pub(crate) struct AccessibleServices {
    /// Sorted.
    ids: Vec<ServiceId>,
    /// Sorted.
    names: Vec<String>,
    /// Fields of the viewer's `CapMap`.
    pub capabilities: Arc<SharedChunk>,
    /// Items of `ExtraRecords`.
    pub records: Arc<SharedChunk>,
    /// The names of those records that are outside the zone of the nodes' names.
    pub names_outside_zone: Vec<String>,
}

impl ServiceDirectory {
    /// The directory of a state; `earlier` itself if nothing in it changed.
    pub fn of(state: &State, dns: &Arc<SharedDns>, earlier: Option<&Arc<ServiceDirectory>>) -> Arc<ServiceDirectory> {
        let earlier = earlier.filter(|earlier| earlier.dns == *dns);
        if let Some(same) = earlier.filter(|earlier| earlier.rows == *state.services()) {
            return same.clone();
        }
        let render = |(name, row): (&String, &Arc<Service>)| {
            let known = earlier.and_then(|earlier| earlier.rendered.0.get(name)).filter(|known| known.row == *row);
            (name.clone(), known.cloned().unwrap_or_else(|| Arc::new(RenderedService::of(row, dns))))
        };
        Arc::new(ServiceDirectory {
            rows: state.services().clone(),
            dns: dns.clone(),
            rendered: NotCompared(state.services().iter().map(render).collect()),
            sets: NotCompared::default(),
        })
    }

    /// What viewers with access to these services get.
    pub fn accessible(&self, services: Arc<[Arc<PolicyService>]>, only_ipv6: bool) -> Arc<AccessibleServices> {
        let key = (services.iter().map(|service| Arc::as_ptr(service).addr()).collect(), only_ipv6);
        let mut sets = self.sets.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = sets.get(&key) {
            return known.set.clone();
        }
        let rendered: Vec<_> = services.iter().filter_map(|service| self.rendered.0.get(&service.name)).collect();
        let family = usize::from(only_ipv6);
        let mut ids: Vec<ServiceId> = rendered.iter().map(|service| service.row.id).collect();
        ids.sort_unstable();
        let dns_names = rendered.iter().flat_map(|service| &service.dns_names);
        let set = Arc::new(AccessibleServices {
            ids,
            names: rendered.iter().map(|service| service.row.name.clone()).collect(),
            capabilities: SharedChunk::new(rendered.iter().map(|one| one.capability[family].clone()).collect()),
            records: SharedChunk::new(rendered.iter().flat_map(|one| one.records[family].clone()).collect()),
            names_outside_zone: dns_names.filter(|name| !self.dns.is_in_zone(name)).cloned().collect(),
        });
        if sets.len() == SETS_MAX {
            sets.clear();
        }
        sets.insert(key, CachedSet { _services: services, set: set.clone() });
        set
    }
}

impl RenderedService {
    fn of(row: &Arc<Service>, dns: &SharedDns) -> RenderedService {
        let dns_names: Vec<String> =
            std::iter::once(dns.full_name(row.label())).chain(dns.aliases_of(row.label()).iter().cloned()).collect();
        let addresses = [false, true].map(|only_ipv6| addresses(row, only_ipv6).collect::<Vec<_>>());
        let records = |addresses: &Vec<IpAddr>| {
            let pairs = dns_names.iter().flat_map(|name| addresses.iter().rev().map(move |address| (name, *address)));
            pairs.map(|(name, address)| to_bytes(&DnsRecord::new(name, address))).collect()
        };
        let capability = |addresses: &Vec<IpAddr>| {
            let name = to_bytes(&format!("{SERVICE_PREFIX}{}", row.label()));
            [&name[..], b":", &to_bytes(&[ServiceDetails::of(row, addresses)])].concat().into()
        };
        RenderedService {
            row: row.clone(),
            capability: addresses.each_ref().map(capability),
            records: addresses.each_ref().map(records),
            dns_names,
        }
    }
}

impl AccessibleServices {
    pub fn contains(&self, service: ServiceId) -> bool {
        self.ids.binary_search(&service).is_ok()
    }

    pub fn contains_name(&self, name: &str) -> bool {
        self.names.binary_search_by(|known| known.as_str().cmp(name)).is_ok()
    }

    pub fn has_same_services(&self, other: &AccessibleServices) -> bool {
        std::ptr::eq(self, other) || self.ids == other.ids
    }
}

/// `tailcfg.ServiceDetails`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceDetails<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    display_name: &'a str,
    addrs: &'a [IpAddr],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<&'a String>,
}

impl<'a> ServiceDetails<'a> {
    pub fn of(service: &'a Service, addrs: &'a [IpAddr]) -> ServiceDetails<'a> {
        // A client skips a service with a port that it cannot read.
        let ports = service.ports.iter().filter(|port| *port != Service::ANY_HOST).collect();
        ServiceDetails { name: &service.name, display_name: &service.display_name, addrs, ports }
    }
}

/// The addresses of a service that a node can use.
pub(crate) fn addresses(service: &Service, only_ipv6: bool) -> impl Iterator<Item = IpAddr> + use<> {
    service.addresses().filter(move |address| !only_ipv6 || address.is_ipv6())
}

/// Adds [`SERVICE_HOST`] if there are services. It has exactly one value for all of them, or the host refuses
/// connections (`netmap.go`, `GetVIPServiceIPMap`).
pub(crate) fn add_host_capability<'a>(
    capabilities: &mut CapMap,
    services: impl Iterator<Item = &'a Service>,
    only_ipv6: bool,
) {
    let all: BTreeMap<&str, Vec<IpAddr>> =
        services.map(|service| (service.name.as_str(), addresses(service, only_ipv6).collect())).collect();
    if !all.is_empty() {
        let value = serde_json::value::to_raw_value(&all).expect("names and addresses");
        capabilities.insert(SERVICE_HOST.to_owned(), vec![value]);
    }
}
