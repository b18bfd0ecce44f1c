//! Health messages for the users of clients: what is wrong, and how to fix it.

use std::{collections::BTreeMap, fmt::Display, sync::Arc};

use ipnet::IpNet;
use serde::Serialize;
use state_machine::{ClientVersion as Version, Node, Settings};
use tailcfg::{ClientVersion, DisplayMessage, Omission, READS_DISPLAY_MESSAGES, Severity};

use crate::{
    atlas::Viewer,
    connectors, feature_messages,
    field_inputs::FieldInputs,
    fields::{Field, NotCompared},
    node::RenderedNode,
    services::AccessibleServices,
    wire::{FrameBuilder, to_bytes},
};

/// Message id → message. Ids are stable.
pub(crate) type Messages = BTreeMap<&'static str, DisplayMessage>;

/// A message names no more routes, services or postures.
pub(crate) const NAMED_MAX: usize = 5;

/// `DisplayMessages`, or `Health` for clients before 1.86.
#[derive(PartialEq)]
pub(crate) struct MessagesField {
    has_policy_problem: bool,
    omitted_rules: usize,
    services: Arc<AccessibleServices>,
    /// The names of the apps that have no connector online.
    unavailable_apps: Vec<String>,
}

impl Field for MessagesField {
    /// With the client's capability version.
    type Value<'a> = (Messages, NotCompared<u16>);

    fn of(inputs: &FieldInputs, class: &Viewer) -> Self {
        let unavailable = connectors::apps_of(inputs, class).into_iter().filter(|route| !route.is_available);
        MessagesField {
            has_policy_problem: inputs.rules.problem.is_some(),
            omitted_rules: inputs.rules.compiled.omitted_rules(class.class).count(),
            services: inputs.services_of(class),
            unavailable_apps: unavailable.map(|route| route.app.name.clone()).collect(),
        }
    }

    fn value(&self, viewer: &RenderedNode) -> Self::Value<'_> {
        (messages(self, viewer), NotCompared(viewer.row.capability_version))
    }

    fn write((messages, NotCompared(version)): Self::Value<'_>, frame: &mut FrameBuilder) {
        if !messages.is_empty() {
            write(frame, version, messages);
        }
    }

    fn write_change(_: Self::Value<'_>, (messages, NotCompared(version)): Self::Value<'_>, frame: &mut FrameBuilder) {
        write(frame, version, messages);
    }
}

/// `ClientVersion`.
#[derive(PartialEq)]
pub(crate) struct ClientVersionField {
    newest: Option<Version>,
    secure: Option<Version>,
}

impl Field for ClientVersionField {
    type Value<'a> = Option<ClientVersion>;

    fn of(inputs: &FieldInputs, _: &Viewer) -> Self {
        ClientVersionField::from_settings(&inputs.shared.settings)
    }

    fn value(&self, viewer: &RenderedNode) -> Option<ClientVersion> {
        self.advice_for(&viewer.row)
    }

    fn write(version: Option<ClientVersion>, frame: &mut FrameBuilder) {
        version.into_iter().for_each(|version| frame.page("ClientVersion", &to_bytes(&version)));
    }

    /// It cannot be removed: the client is told that it runs the latest version.
    fn write_change(_: Option<ClientVersion>, version: Option<ClientVersion>, frame: &mut FrameBuilder) {
        Self::write(version.or(Some(ClientVersion { running_latest: true, ..ClientVersion::default() })), frame);
    }
}

/// Writes the whole list in the form that the client understands.
fn write(frame: &mut FrameBuilder, capability_version: u16, messages: Messages) {
    /// A patch that first removes all messages.
    #[derive(Serialize)]
    struct Instead {
        #[serde(rename = "*")]
        all: Option<()>,
        #[serde(flatten)]
        messages: Messages,
    }
    if capability_version >= READS_DISPLAY_MESSAGES {
        frame.page("DisplayMessages", &to_bytes(&Instead { all: None, messages }));
    } else {
        let texts: Vec<String> = messages
            .values()
            .map(|one| tailcfg::strip_escaped(&format!("{}. {}", one.title, one.text)).into_owned())
            .collect();
        frame.page("Health", &to_bytes(&texts));
    }
}

fn messages(field: &MessagesField, viewer: &RenderedNode) -> Messages {
    let mut messages = Messages::new();
    let node = &viewer.row;
    if field.has_policy_problem {
        let message = DisplayMessage {
            title: "This network's policy cannot be read".to_owned(),
            text: "Machines cannot reach each other until the policy is fixed. An administrator can see the error \
                   with: hsraft policy check"
                .to_owned(),
            severity: Severity::High,
            impacts_connectivity: true,
        };
        messages.insert("policy-not-understood", message);
    }
    if node.suspended {
        let message = DisplayMessage {
            title: "Your account is suspended".to_owned(),
            text: "This machine has no peers until an administrator restores the account.".to_owned(),
            severity: Severity::High,
            impacts_connectivity: true,
        };
        messages.insert("user-suspended", message);
        return messages;
    }
    if node.unapproved {
        let message = DisplayMessage {
            title: "This machine is waiting for approval".to_owned(),
            text: format!(
                "It has no peers until an administrator approves it with: hsraft nodes approve --identifier {}",
                node.id
            ),
            severity: Severity::High,
            impacts_connectivity: true,
        };
        messages.insert("waits-for-approval", message);
        return messages;
    }
    if field.omitted_rules > 0 {
        let message = DisplayMessage {
            title: "The access rules for this machine are too large".to_owned(),
            text: format!(
                "The server has left out {}, so some connections to or through this machine are blocked. An \
                 administrator can see which with: hsraft status",
                state_machine::counted(field.omitted_rules, "rule")
            ),
            severity: Severity::High,
            impacts_connectivity: true,
        };
        messages.insert("rules-omitted", message);
    }
    let facts = &viewer.facts;
    // Its client shows the true cause in both cases.
    if !facts.expired && !node.locked_out {
        messages.extend(facts.failed_postures.as_deref().map(feature_messages::postures_not_met));
        feature_messages::add_offers(&mut messages, viewer, &field.services);
    }
    if !field.unavailable_apps.is_empty() {
        messages.insert("app-connector-unavailable", feature_messages::apps_unavailable(&field.unavailable_apps));
    }
    if facts.offers_connector() && facts.connector.is_none() {
        messages.insert("app-connector-unused", feature_messages::connector_unused());
    }
    let mut omitted = Omission::all_in(&node.hostinfo.raw);
    if let Some(at) = omitted.iter().position(Omission::is_routes).filter(|_| facts.offers_connector()) {
        messages.insert("app-connector-full", feature_messages::connector_full(&omitted.remove(at)));
    }
    if !omitted.is_empty() {
        let message = DisplayMessage {
            title: "This machine reports more data than the server stores".to_owned(),
            text: format!(
                "The rest of the report is used, but {}.",
                omitted.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
            ),
            severity: if omitted.iter().any(Omission::is_routes) { Severity::Medium } else { Severity::Low },
            impacts_connectivity: false,
        };
        messages.insert("report-too-large", message);
    }
    let waiting = |route: &&IpNet| !node.approved_routes.contains(route);
    if node.hostinfo.routable_ips.iter().any(|route| waiting(&route)) {
        messages.insert("routes-not-approved", unapproved_routes_message(node, waiting));
    }
    // `tailscale up --advertise-tags` starts a login if the user may assign the tags; otherwise nothing changes.
    if !node.is_tagged() && !node.hostinfo.request_tags.is_empty() {
        let message = DisplayMessage {
            title: "This machine did not receive the tags it requested".to_owned(),
            text: format!(
                "Its user was not allowed to assign them at the time (see tagOwners in the policy). If that has \
                 changed, run the same tailscale up command with --force-reauth. An administrator can assign them \
                 with: hsraft nodes tag --identifier {} --tags …",
                node.id
            ),
            severity: Severity::Low,
            impacts_connectivity: false,
        };
        messages.insert("tags-not-given", message);
    }
    messages
}

fn unapproved_routes_message(node: &Node, waiting: impl Fn(&&IpNet) -> bool) -> DisplayMessage {
    let advertised = &node.hostinfo.routable_ips;
    let waiting: Vec<&IpNet> = advertised.iter().filter(waiting).collect();
    // The command replaces the list, so it includes the routes that are approved already.
    let all: Vec<String> = node.approved_routes.union(advertised).map(ToString::to_string).collect();
    let command = match all.len() <= 2 * NAMED_MAX {
        true => format!("hsraft nodes approve-routes --identifier {} --routes {}", node.id, all.join(",")),
        false => format!("hsraft nodes approve-routes --identifier {}", node.id),
    };
    DisplayMessage {
        title: "Advertised routes are waiting for approval".to_owned(),
        text: format!(
            "Other machines cannot use {} through this machine yet. An administrator can approve the routes \
             with: {command}",
            some_of(&waiting)
        ),
        severity: Severity::Low,
        impacts_connectivity: false,
    }
}

/// The first few items, and how many others there are.
pub(crate) fn some_of(items: &[impl Display]) -> String {
    let named: Vec<String> = items.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match items.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

impl ClientVersionField {
    fn from_settings(settings: &Settings) -> ClientVersionField {
        ClientVersionField { newest: settings.announced_client(), secure: Version::parse(&settings.secure_client) }
    }

    /// The version message of a client that is older than the settings ask for; `None` without settings or a known version.
    fn advice_for(&self, node: &Node) -> Option<ClientVersion> {
        let (newest, secure) = (self.newest?, self.secure);
        let runs = Version::parse(&node.hostinfo.ipn_version)?;
        Some(match runs >= newest {
            true => ClientVersion { running_latest: true, ..ClientVersion::default() },
            false => ClientVersion {
                running_latest: false,
                latest_version: newest.to_string(),
                urgent_security_update: secure.is_some_and(|secure| runs < secure),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_clients_are_told_so() {
        let output = |latest: &str, secure: &str, runs: &str| {
            let settings =
                Settings { latest_client: latest.into(), secure_client: secure.into(), ..Settings::default() };
            let mut node = Node::default();
            node.hostinfo.ipn_version = runs.into();
            ClientVersionField::from_settings(&settings)
                .advice_for(&node)
                .map(|output| serde_json::to_string(&output).unwrap())
        };
        assert_eq!(output("", "", "1.80.0"), None);
        assert_eq!(output("1.102.1", "", "nonsense"), None);
        let well = Some(r#"{"RunningLatest":true}"#.to_owned());
        assert_eq!(output("1.102.1", "", "1.102.1-t1-g2"), well);
        assert_eq!(output("1.102.1", "", "1.103.4"), well);
        let outdated = Some(r#"{"LatestVersion":"1.102.1"}"#.to_owned());
        assert_eq!(output("1.102.1", "1.98.2", "1.98.2"), outdated);
        let urgent = Some(r#"{"LatestVersion":"1.102.1","UrgentSecurityUpdate":true}"#.to_owned());
        assert_eq!(output("1.102.1", "1.98.2", "1.98.1"), urgent);
        assert_eq!(output("", "1.102.1", "1.9.2"), urgent);
    }
}
