//! Rows of the audit log and node events, as receivers know them.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use state_machine::{AuditRow, Incident, MessageLanguage, NodeEvent, NodeEventKind, NodeId, State, Timestamp, UserId};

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
    /// The tags of the node that an entry of the audit log is about.
    pub node_tags: Option<BTreeSet<String>>,
}

impl WebhookEvent {
    /// The event of `hsraft cluster webhooks test`.
    pub fn test(at: Timestamp, by: &str, language: MessageLanguage) -> WebhookEvent {
        let (message, data) =
            (language.pick("This is a test event", "这是一条测试事件").to_owned(), json!({ "actor": by }));
        WebhookEvent { kind: "test", timestamp: at.to_string(), message, data, ..WebhookEvent::default() }
    }

    /// The log index of a row of the audit log, and its events.
    pub fn of_audit_row(state: &State, row: &AuditRow, language: MessageLanguage) -> (u64, Vec<WebhookEvent>) {
        let row: Value = serde_json::from_str(&row.text).unwrap_or_default();
        let index = row["index"].as_u64().unwrap_or_default();
        let changes = row["changes"].as_array().map(Vec::as_slice).unwrap_or_default();
        let mut events: Vec<_> = changes.iter().flat_map(|change| events_of_change(state, change, language)).collect();
        // The events of the first release are numbered first, so that they have the same ids in every release.
        events.sort_by_key(|event| !state_machine::Webhook::DEFAULT_EVENTS.contains(&event.kind));
        for (nth, event) in events.iter_mut().enumerate() {
            event.timestamp = row["at"].as_str().unwrap_or_default().to_owned();
            event.data["actor"] = row["by"].clone();
            event.origin = Some((index, format!("{index}.{nth}")));
        }
        (index, events)
    }

    /// The beginning or the end of a finding.
    pub fn of_incident(
        Incident { finding, began, ended }: &Incident,
        at: Timestamp,
        language: MessageLanguage,
    ) -> WebhookEvent {
        let seconds = ended.map(|ended| ended.since(*began).as_secs());
        let (kind, message) = match seconds.map(|secs| (duration(secs, language), finding.summary(language))) {
            Some((lasted, what)) => (
                NodeEventKind::FindingResolved,
                language.pick(format!("Resolved after {lasted}: {what}"), format!("已恢复（持续 {lasted}）：{what}")),
            ),
            None => {
                let severity = ["", "警告", "中断", "降级", "严重"][finding.severity as usize];
                let label =
                    language.pick(format!("{}: ", finding.severity.name().to_uppercase()), format!("{severity}："));
                (NodeEventKind::FindingStarted, label + &finding.text(language))
            }
        };
        let data = json!({
            "code": finding.code, "subject": finding.subject, "severity": finding.severity, "arguments": finding.arguments,
            "began": began.to_string(), "ended": ended.map(|ended| ended.to_string()), "seconds": seconds,
        });
        WebhookEvent { kind: kind.name(), timestamp: at.to_string(), message, data, ..WebhookEvent::default() }
    }

    /// An event of presence, key expiry, tailnet lock or a finding.
    pub fn of_queue(state: &State, event: &NodeEvent, language: MessageLanguage) -> WebhookEvent {
        let (name, index, command) = (&event.name, event.index.0, &event.sign_command);
        let origin = Some((index, format!("{index}.n{}", event.number)));
        let expiry = event.expiry.map(|expiry| Timestamp(expiry.0 / 1000 * 1000)).unwrap_or_default();
        let (english, chinese) = match event.kind {
            NodeEventKind::FindingStarted | NodeEventKind::FindingResolved => {
                let incident = event.incident.clone().unwrap_or_default();
                return WebhookEvent { origin, ..WebhookEvent::of_incident(&incident, event.at, language) };
            }
            NodeEventKind::Offline => (format!("Node {name} is offline"), format!("节点 {name} 已离线")),
            NodeEventKind::Online => (format!("Node {name} is online"), format!("节点 {name} 已上线")),
            NodeEventKind::KeyExpiringInSevenDays => (
                format!("The key of node {name} expires within 7 days, at {expiry}"),
                format!("节点 {name} 的密钥将在 7 天内过期（{expiry}）"),
            ),
            NodeEventKind::KeyExpiringInOneDay => (
                format!("The key of node {name} expires within a day, at {expiry}"),
                format!("节点 {name} 的密钥将在 1 天内过期（{expiry}）"),
            ),
            NodeEventKind::KeyExpired => {
                (format!("The key of node {name} has expired"), format!("节点 {name} 的密钥已过期"))
            }
            NodeEventKind::NeedsSignature => (
                format!("Node {name} is locked out by tailnet lock; if you trust it, run on a signing node: {command}"),
                format!("节点 {name} 被 Tailnet lock 拒之门外。如果信任它，请在签名节点上运行：{command}"),
            ),
            NodeEventKind::Signed => (
                format!("Node {name} is signed, and no longer locked out"),
                format!("节点 {name} 已签名，不再被拒之门外"),
            ),
        };
        let message = language.pick(english, chinese);
        let mut data = node_facts(state, &event.node.to_string(), &json!({ "name": name }));
        data["tags"] = state.node(event.node).iter().flat_map(|node| node.tags.iter().cloned()).collect();
        data["expiration"] = event.expiry.map(|expiry| expiry.to_string()).into();
        if !event.sign_command.is_empty() {
            data["signCommand"] = json!(event.sign_command);
        }
        WebhookEvent {
            kind: event.kind.name(),
            timestamp: event.at.to_string(),
            message,
            data,
            origin,
            ..WebhookEvent::default()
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

fn duration(secs: u64, language: MessageLanguage) -> String {
    match secs {
        0..300 => format!("{secs} {}", language.pick("s", "秒")),
        300..10_800 => format!("{} {}", secs / 60, language.pick("min", "分钟")),
        _ => format!("{} {}", secs / 3600, language.pick("h", "小时")),
    }
}

fn events_of_change(state: &State, change: &Value, language: MessageLanguage) -> Vec<WebhookEvent> {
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
            let current = || Some(state.node(NodeId(id.parse().ok()?))?.tags.clone());
            let tags = serde_json::from_value(facts["tags"].clone()).ok().or_else(current).unwrap_or(BTreeSet::new());
            let cases = [
                (came, "nodeCreated", language.pick("joined", "已加入"), is_ephemeral),
                (went, "nodeDeleted", language.pick("was deleted", "已删除"), is_ephemeral),
                (waits(after), "nodeNeedsApproval", language.pick("is waiting for approval", "正在等待批准"), false),
                (
                    !went && waits(before) && !waits(after),
                    "nodeApproved",
                    language.pick("was approved", "已获批准"),
                    false,
                ),
            ];
            let happened = cases.into_iter().filter(|(happened, ..)| *happened);
            happened
                .map(|(_, kind, what, is_routine)| WebhookEvent {
                    is_routine,
                    node_tags: Some(tags.clone()),
                    ..event(kind, format!("{} {name} {what}", language.pick("Node", "节点")), data.clone())
                })
                .collect()
        }
        "user" => {
            let (stays, suspended) = (!came && !went, [before, after].map(|facts| facts["suspended"] == true));
            let role = after["role"].as_str().unwrap_or("member");
            let has_role = language.pick(format!("now has the role {role}"), format!("的角色已改为 {role}"));
            let cases = [
                (came, "userCreated", language.pick("was created", "已创建")),
                (went, "userDeleted", language.pick("was deleted", "已删除")),
                (stays && suspended == [false, true], "userSuspended", language.pick("was suspended", "已停用")),
                (stays && suspended == [true, false], "userRestored", language.pick("was restored", "已恢复")),
                (stays && before["role"] != after["role"], "userRoleUpdated", has_role.as_str()),
            ];
            let current = || Some(state.user(UserId(id.parse().ok()?))?.name.as_str());
            let name = facts["name"].as_str().or_else(current);
            let happened = cases.into_iter().filter(|(happened, ..)| *happened);
            let message = |what| format!("{} {} {what}", language.pick("User", "用户"), name.unwrap_or(id));
            happened.map(|(_, kind, what)| event(kind, message(what), json!({ "userID": id, "user": name }))).collect()
        }
        "policy" if came => {
            let data = json!({ "version": id, "sha256": after["sha256"] });
            vec![event(
                "policyUpdate",
                language.pick(format!("Policy {id} is now active"), format!("策略 {id} 已生效")),
                data,
            )]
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
