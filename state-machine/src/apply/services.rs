//! Definitions of services, and approvals of their hosts. `hosts.rs` and `placement.rs` derive the rest.

use std::{collections::BTreeSet, net::IpAddr};

use tailcfg::TAGS_MAX;

use super::{check_text, invalid, not_found};
use crate::{
    allocate::ChosenAddresses,
    dns_names,
    model::*,
    mutants,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason, service_ports,
    state::State,
};

pub(crate) const SERVICES_MAX: usize = 4_096;
const APPROVED_HOSTS_MAX: usize = 1_024;
const PORTS_MAX: usize = 256;
const DISPLAY_NAME_CHARS_MAX: usize = 64;
const COMMENT_BYTES_MAX: usize = 1_024;
const ANNOTATIONS_MAX: usize = 64;
/// Names and values together. The Kubernetes operator needs less than 200 bytes for each cluster that uses a service.
const ANNOTATION_BYTES_MAX: usize = 32 << 10;

impl State {
    /// Creates a service or replaces its definition. Its id and its approvals stay.
    pub(super) fn define_service(&mut self, spec: ServiceSpec, seed: u64) -> CommandResult {
        let known = self.service(&spec.name).cloned();
        self.check_spec(&spec, known.as_deref())?;
        let ServiceSpec { name, display_name, ipv4, ipv6, ports, tags, comment, annotations } = spec;
        let base = match &known {
            Some(known) => (**known).clone(),
            None => self.new_service(&tags, ChosenAddresses { ipv4, ipv6 }, seed)?,
        };
        let (ipv4, ipv6) = (ipv4.or(base.ipv4), ipv6.or(base.ipv6));
        let service = Service { name, display_name, ipv4, ipv6, ports, tags, comment, annotations, ..base };
        self.replace_service(known.as_deref(), service)
    }

    pub(super) fn delete_service(&mut self, name: &str) -> CommandResult {
        self.known_service(name)?;
        self.drop_service(name);
        Ok(Outcome::Done)
    }

    /// A node may be approved before it offers the service. Withdrawing leaves an approval by the policy in place.
    pub(super) fn set_service_approval(&mut self, name: &str, id: NodeId, approved: bool) -> CommandResult {
        let (known, node) = (self.known_service(name)?, self.known_node(id)?);
        let mut service = known.clone();
        if !approved {
            service.approved_hosts.remove(&id);
        } else if !node.is_tagged() {
            let why = reason::host_not_tagged(&node.given_name);
            return Err(invalid(ObjectKind::Node, why));
        } else if service.approved_hosts.insert(id) && service.approved_hosts.len() > APPROVED_HOSTS_MAX {
            let why = reason::too_many_hosts(APPROVED_HOSTS_MAX);
            return Err(invalid(ObjectKind::Service, why));
        }
        self.replace_service(Some(&known), service)
    }

    pub(super) fn rebalance_service(&mut self, name: &str) -> CommandResult {
        let (id, before) = (self.known_service(name)?.id, self.placements().get(name).cloned());
        self.place_afresh(name);
        Ok(if self.placements().get(name) == before.as_ref() { Outcome::Unchanged } else { Outcome::Service(id) })
    }

    /// Refuses a DNS label that a service has.
    pub(super) fn check_not_a_service(&self, label: &str) -> Result<(), Refusal> {
        match self.service_by_label(label) {
            Some(service) => Err(name_in_use(label, format!("the service {}", service.name))),
            None => Ok(()),
        }
    }

    /// The id and the addresses of a new service. Refuses before it changes anything.
    fn new_service(&mut self, tags: &[String], wanted: ChosenAddresses, seed: u64) -> Result<Service, Refusal> {
        let pools = self.reach_of(None, &tags.iter().cloned().collect());
        let chosen = self.complete_addresses(wanted, &pools, seed)?;
        self.cluster_mut().last_service += 1;
        let id = ServiceId(self.tables.cluster.last_service);
        Ok(Service { id, ipv4: chosen.ipv4, ipv6: chosen.ipv6, created_at: self.now(), ..Service::default() })
    }

    fn check_spec(&self, spec: &ServiceSpec, known: Option<&Service>) -> Result<(), Refusal> {
        ::policy::check_service_name(&spec.name)
            .map_err(|why| invalid(ObjectKind::Service, reason::service_name_syntax(why)))?;
        check_sizes(spec)?;
        service_ports::check(&spec.ports).map_err(|why| invalid(ObjectKind::Service, why))?;
        let mut tags: BTreeSet<String> = spec.tags.iter().cloned().collect();
        self.check_tags(&tags).map_err(|why| invalid(ObjectKind::Tag, why))?;
        // A tag that the policy has dropped since must not block other changes.
        tags.retain(|tag| known.is_none_or(|known| !known.tags.contains(tag)));
        if let Some(tag) = tags.iter().find(|tag| self.policy_in_force().is_some_and(|policy| !policy.has_tag(tag))) {
            return Err(invalid(ObjectKind::Tag, reason::tag_undefined(tag)));
        }
        if known.is_none() {
            self.check_room_for_service(spec.name.trim_start_matches(Service::PREFIX))?;
        }
        let wanted = spec.ipv4.map(IpAddr::V4).into_iter().chain(spec.ipv6.map(IpAddr::V6));
        let mut new = wanted.filter(|address| known.is_none_or(|known| !known.addresses().any(|own| own == *address)));
        if mutants::is_active("service-takes-node-address") {
            return new.try_for_each(|address| self.check_not_of_service(address));
        }
        new.try_for_each(|address| self.check_address_is_free(address))
    }

    fn check_room_for_service(&self, label: &str) -> Result<(), Refusal> {
        if self.services().len() >= SERVICES_MAX {
            let why = reason::too_many_services(SERVICES_MAX);
            return Err(invalid(ObjectKind::Service, why));
        }
        if self.is_placeholder(label) {
            return Err(invalid(ObjectKind::Service, reason::service_name_reserved(label)));
        }
        if let Some(node) = self.node_by_name(label) {
            return Err(name_in_use(label, format!("node {}", node.id)));
        }
        match dns_names::configured_labels(self.settings()).any(|configured| configured == label) {
            true => Err(name_in_use(label, "an entry of dns.extra_records".into())),
            false => Ok(()),
        }
    }

    fn known_service(&self, name: &str) -> Result<Service, Refusal> {
        // The answer is stored, so it does not repeat a name of any length.
        let missing = || not_found(ObjectKind::Service, &name[..name.floor_char_boundary(255)]);
        self.service(name).map(|service| (**service).clone()).ok_or_else(missing)
    }

    fn replace_service(&mut self, old: Option<&Service>, new: Service) -> CommandResult {
        if old == Some(&new) {
            return Ok(Outcome::Unchanged);
        }
        let id = new.id;
        self.put_service(new);
        Ok(Outcome::Service(id))
    }
}

fn name_in_use(label: &str, by: String) -> Refusal {
    Refusal::NameInUse { name: label.to_owned(), by }
}

fn check_sizes(spec: &ServiceSpec) -> Result<(), Refusal> {
    let annotation_bytes = spec.annotations.iter().map(|(name, value)| name.len() + value.len()).sum();
    let sizes = [
        ("ports", spec.ports.len(), PORTS_MAX),
        ("tags", spec.tags.len(), TAGS_MAX),
        ("annotations", spec.annotations.len(), ANNOTATIONS_MAX),
        ("bytes of annotations", annotation_bytes, ANNOTATION_BYTES_MAX),
        ("characters in its display name", spec.display_name.chars().count(), DISPLAY_NAME_CHARS_MAX),
    ];
    if let Some((what, size, max)) = sizes.into_iter().find(|(_, size, max)| size > max) {
        return Err(invalid(ObjectKind::Service, reason::service_too_large(size, what, max)));
    }
    check_text(ObjectKind::Service, "display name", &spec.display_name, 4 * DISPLAY_NAME_CHARS_MAX)?;
    check_text(ObjectKind::Service, "comment", &spec.comment, COMMENT_BYTES_MAX)?;
    spec.annotations.keys().try_for_each(|name| check_text(ObjectKind::Service, "name of an annotation", name, 512))
}
