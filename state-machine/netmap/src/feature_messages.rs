//! Health messages about postures, services and app connectors.

use ::policy::PostureFailure;
use state_machine::{Node, OfferedService, OfferedServices};
use tailcfg::{DisplayMessage, Omission, ROUTES_MAX, Severity};

use crate::{
    client_messages::{Messages, NAMED_MAX, some_of},
    node::RenderedNode,
    services::AccessibleServices,
};

/// Says which postures the node fails, but not what they protect.
pub(crate) fn describe_postures(failures: &[PostureFailure]) -> Option<String> {
    if failures.is_empty() {
        return None;
    }
    let reason = |failure: &PostureFailure| match &failure.message {
        Some(message) => format!("{}: {}", failure.posture, message.trim_end_matches('.')),
        None => {
            let conditions = &failure.conditions[..failure.conditions.len().min(NAMED_MAX)];
            format!("{} requires {}", failure.posture, conditions.join(" and "))
        }
    };
    let mut reasons: Vec<String> = failures.iter().take(NAMED_MAX).map(reason).collect();
    if failures.len() > NAMED_MAX {
        reasons.push(format!("{} more postures are not met", failures.len() - NAMED_MAX));
    }
    Some(reasons.join(". "))
}

pub(crate) fn postures_not_met(reasons: &str) -> (&'static str, DisplayMessage) {
    let title = "This machine does not meet a device posture";
    ("posture-not-met", low(title, format!("Some access is blocked. {reasons}.")))
}

/// Says why the node gets no traffic for services that it advertises.
pub(crate) fn add_offers(messages: &mut Messages, viewer: &RenderedNode, accessible: &AccessibleServices) {
    let RenderedNode { row: node, facts, .. } = viewer;
    if node.offered.omitted > 0 {
        let text = format!(
            "The server ignores {} of its services. A machine can offer {} services with {} port ranges in total; \
             move some to another machine.",
            node.offered.omitted,
            OfferedServices::SERVICES_MAX,
            OfferedServices::PORTS_MAX
        );
        messages.insert("services-too-many", medium("This machine offers too many services", text));
    }
    let (mut hidden, mut unapproved, mut misconfigured) = (Vec::new(), Vec::new(), Vec::new());
    for (name, offer) in node.offered.valid().filter(|(_, offer)| offer.active) {
        match facts.hosted.binary_search_by(|hosted| hosted.service.name.cmp(name)).map(|at| &facts.hosted[at].service)
        {
            Ok(service) if service.is_covered_by(offer) => {}
            Ok(service) => misconfigured.push(port_mismatch(name, &service.ports, offer)),
            Err(_) if accessible.contains_name(name) && node.is_tagged() => unapproved.push(name),
            Err(_) => hidden.push(name),
        }
    }
    if let Some(first) = hidden.first() {
        let (id, message) = not_hosted(node, first, &some_of(&hidden));
        messages.insert(id, message);
    }
    if let Some(first) = unapproved.first() {
        let text = format!(
            "It gets no traffic for {}. An administrator can approve it with: hsraft services approve {first} {}",
            some_of(&unapproved),
            node.id
        );
        messages.insert("service-not-approved", medium("This machine is waiting for approval as a service host", text));
    }
    if !misconfigured.is_empty() {
        let text = format!(
            "It gets no traffic for {}. Serve the missing ports with: tailscale serve --service=NAME …",
            some_of(&misconfigured)
        );
        messages.insert("service-misconfigured", medium("This machine does not serve all ports of a service", text));
    }
}

/// The same words whether or not the services exist: a node without access must not find out by offering one.
fn not_hosted(node: &Node, first: &str, names: &str) -> (&'static str, DisplayMessage) {
    let id = node.id;
    if !node.is_tagged() {
        let text = format!(
            "It gets no traffic for {names}. An administrator can tag it with: hsraft nodes tag --identifier {id} \
             --tags …"
        );
        return ("service-host-not-tagged", medium("Only tagged machines can host services", text));
    }
    let text = format!(
        "It gets no traffic for {names}. An administrator can define a service with hsraft services create {first}, \
         and approve this machine with: hsraft services approve {first} {id}"
    );
    ("service-not-hosted", medium("A service is not defined, or this machine is not approved to host it", text))
}

fn port_mismatch(name: &str, needed: &[String], offer: &OfferedService) -> String {
    let list = |ports: &[String], none: &str| if ports.is_empty() { none.to_owned() } else { some_of(ports) };
    format!("{name} (needs {}; serves {})", list(needed, "any port"), list(&offer.ports, "none"))
}

/// For a viewer whose apps have no connector.
pub(crate) fn apps_unavailable(apps: &[String]) -> DisplayMessage {
    let text = format!(
        "No connector is online for {}. These domains do not resolve until an administrator starts one.",
        some_of(apps)
    );
    low("App connector is unavailable", text)
}

/// For a node that offers to be a connector.
pub(crate) fn connector_unused() -> DisplayMessage {
    let text = "It gets no traffic until it has a tag that the policy lists in the connectors of an app, and is a target \
                of that nodeAttrs entry. To stop offering it, run: tailscale set --advertise-connector=false";
    low("This machine is not a connector of any app", text.to_owned())
}

/// For a connector that has learned more routes than a node may have.
pub(crate) fn connector_full(routes: &Omission) -> DisplayMessage {
    let text = format!(
        "Its first {ROUTES_MAX} routes keep working. At least {} later ones are ignored, so traffic to those addresses \
         bypasses the connector. An administrator can list wider prefixes in the app's routes in the policy, remove \
         wildcard domains, or spread the domains over more connectors.",
        routes.entries()
    );
    medium("This app connector has reached its route limit", text)
}

fn low(title: &str, text: String) -> DisplayMessage {
    DisplayMessage { title: title.to_owned(), text, severity: Severity::Low, impacts_connectivity: false }
}

fn medium(title: &str, text: String) -> DisplayMessage {
    DisplayMessage { severity: Severity::Medium, ..low(title, text) }
}
