//! Rows of the audit log and node events, as receivers know them.

use serde_json::{Value, json};
use state_machine::{AuditRow, NodeEvent, NodeEventKind, NodeId, State, Timestamp, UserId};

/// One event.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WebhookEvent {
    pub kind: &'static str,
    /// RFC 3339.
    pub timestamp: String,
    /// One sentence. It contains names that users chose.
    pub message: String,
    pub data: Value,
    /// The log index, and an id that stays the same when the event is sent again; test events have neither.
    pub origin: Option<(u64, String)>,
    /// Whether it is the creation or deletion of an ephemeral node.
    pub is_routine: bool,
}

impl WebhookEvent {
    /// The event of `hsraft webhooks test`.
    pub fn test(at: Timestamp, by: &str) -> WebhookEvent {
        let (message, data) = ("This is a test event".to_owned(), json!({ "actor": by }));
        WebhookEvent { kind: "test", timestamp: at.to_string(), message, data, ..WebhookEvent::default() }
    }

    /// The log index of a row of the audit log, and its events.
    pub fn of_audit_row(state: &State, row: &AuditRow) -> (u64, Vec<WebhookEvent>) {
        let row: Value = serde_json::from_str(&row.text).unwrap_or_default();
        let index = row["index"].as_u64().unwrap_or_default();
        let changes = row["changes"].as_array().map(Vec::as_slice).unwrap_or_default();
        let mut events: Vec<_> = changes.iter().flat_map(|change| events_of_change(state, change)).collect();
        // The events of the first release are numbered first, so that they have the same ids in every release.
        events.sort_by_key(|event| !state_machine::Webhook::DEFAULT_EVENTS.contains(&event.kind));
        for (nth, event) in events.iter_mut().enumerate() {
            event.timestamp = row["at"].as_str().unwrap_or_default().to_owned();
            event.data["actor"] = row["by"].clone();
            event.origin = Some((index, format!("{index}.{nth}")));
        }
        (index, events)
    }

    /// An event of presence, key expiry or tailnet lock.
    pub fn of_node(state: &State, event: &NodeEvent) -> WebhookEvent {
        let (name, index) = (&event.name, event.index.0);
        let expiry = event.expiry.map(|expiry| Timestamp(expiry.0 / 1000 * 1000)).unwrap_or_default();
        let message = match event.kind {
            NodeEventKind::Offline => format!("Node {name} is offline"),
            NodeEventKind::Online => format!("Node {name} is online"),
            NodeEventKind::KeyExpiringInSevenDays => {
                format!("The key of node {name} expires within 7 days, at {expiry}")
            }
            NodeEventKind::KeyExpiringInOneDay => format!("The key of node {name} expires within a day, at {expiry}"),
            NodeEventKind::KeyExpired => format!("The key of node {name} has expired"),
            NodeEventKind::NeedsSignature => format!(
                "Node {name} is locked out by tailnet lock; if you trust it, run on a signing node: {}",
                event.sign_command
            ),
            NodeEventKind::Signed => format!("Node {name} is signed, and no longer locked out"),
        };
        let mut data = node_facts(state, &event.node.to_string(), &json!({ "name": name }));
        data["tags"] = state.node(event.node).iter().flat_map(|node| node.tags.iter().cloned()).collect();
        data["expiration"] = event.expiry.map(|expiry| expiry.to_string()).into();
        if !event.sign_command.is_empty() {
            data["signCommand"] = json!(event.sign_command);
        }
        let origin = Some((index, format!("{index}.n{}", event.number)));
        WebhookEvent {
            kind: event.kind.name(),
            timestamp: event.at.to_string(),
            message,
            data,
            origin,
            is_routine: false,
        }
    }

    /// In the form of Tailscale's webhooks.
    pub fn to_wire(&self, tailnet: &str) -> Value {
        let mut wire = json!({
            "timestamp": self.timestamp, "version": 1, "type": self.kind, "tailnet": tailnet, "message": self.message,
            "data": self.data,
        });
        if let Some((index, id)) = &self.origin {
            wire["index"] = json!(index);
            wire["id"] = json!(id);
        }
        wire
    }
}

fn events_of_change(state: &State, change: &Value) -> Vec<WebhookEvent> {
    let (before, after) = (&change["before"], &change["after"]);
    let (came, went) = (before.is_null(), after.is_null());
    let facts = if went { before } else { after };
    let id = change["id"].as_str().unwrap_or_default();
    let event = |kind, message, data| WebhookEvent { kind, message, data, ..WebhookEvent::default() };
    match change["object"].as_str().unwrap_or_default() {
        "node" => {
            let data = node_facts(state, id, facts);
            let name = data["deviceName"].as_str().unwrap_or(id);
            let waits = |facts: &Value| facts["waits_for_approval"] == true;
            let is_ephemeral = facts["ephemeral"] == true;
            let cases = [
                (came, "nodeCreated", "joined", is_ephemeral),
                (went, "nodeDeleted", "was deleted", is_ephemeral),
                (waits(after), "nodeNeedsApproval", "is waiting for approval", false),
                (!went && waits(before) && !waits(after), "nodeApproved", "was approved", false),
            ];
            let happened = cases.into_iter().filter(|(happened, ..)| *happened);
            happened
                .map(|(_, kind, what, is_routine)| WebhookEvent {
                    is_routine,
                    ..event(kind, format!("Node {name} {what}"), data.clone())
                })
                .collect()
        }
        "user" => {
            let (kind, what) = match (before["suspended"] == true, after["suspended"] == true) {
                _ if came => ("userCreated", "was created"),
                _ if went => ("userDeleted", "was deleted"),
                (false, true) => ("userSuspended", "was suspended"),
                (true, false) => ("userRestored", "was restored"),
                _ => return Vec::new(),
            };
            let current = || Some(state.user(UserId(id.parse().ok()?))?.name.as_str());
            let name = facts["name"].as_str().or_else(current);
            vec![event(kind, format!("User {} {what}", name.unwrap_or(id)), json!({ "userID": id, "user": name }))]
        }
        "policy" if came => {
            let data = json!({ "version": id, "sha256": after["sha256"] });
            vec![event("policyUpdate", format!("Policy {id} is now active"), data)]
        }
        _ => Vec::new(),
    }
}

fn node_facts(state: &State, id: &str, facts: &Value) -> Value {
    let row = id.parse().ok().and_then(|id| state.node(NodeId(id)));
    let name = facts["name"].as_str().map(str::to_owned).or_else(|| Some(row?.given_name.clone()));
    let owner = facts["user"].as_str().and_then(|user| user.parse().ok()).map(UserId).or_else(|| row?.user);
    let owner = owner.and_then(|user| state.user(user)).map(|user| user.name.clone());
    let addresses = row.map(|row| row.ipv4.iter().map(ToString::to_string).chain(row.ipv6.map(|ip| ip.to_string())));
    let addresses = addresses.map(Iterator::collect::<Vec<String>>);
    let addresses = addresses.map_or_else(|| facts["addresses"].clone(), Value::from);
    json!({ "nodeID": id, "deviceName": name, "managedBy": owner, "addresses": addresses })
}
