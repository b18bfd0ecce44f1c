use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ids::{NodeId, Revision},
    incident::Incident,
    time::Timestamp,
};
use crate::{Finding, MessageLanguage, Severity};

/// A webhook: a URL to which changes are reported. Its secret is sealed under the name [`Webhook::secret`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Webhook {
    /// Created by the proposer: 8 hexadecimal digits.
    pub id: String,
    /// `https://…` or `http://…`. May contain a secret of the receiver, so it is shown only to administrators.
    pub url: String,
    /// Names from [`Webhook::subscriptions`]; empty: [`Webhook::DEFAULT_EVENTS`].
    pub events: BTreeSet<String>,
    pub created_at: Timestamp,
    /// The number of the last audit row that was delivered, or that is older than the webhook.
    pub delivered: u64,
    #[serde(skip_serializing_if = "WebhookFormat::is_json")]
    pub format: WebhookFormat,
    /// The number of the last [`NodeEvent`] that was delivered, or that is older than the webhook.
    #[serde(skip_serializing_if = "is_zero")]
    pub delivered_node_event: u64,
    #[serde(skip_serializing_if = "MessageLanguage::is_english")]
    pub language: MessageLanguage,
    /// It gets the events only of nodes that have one of these; empty: of all nodes.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    /// It is not told of shorter outages.
    #[serde(skip_serializing_if = "is_zero")]
    pub min_offline_secs: u64,
    /// Of the findings that it gets; none: warnings too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_severity: Option<Severity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<Timestamp>,
    /// For each event that a change has added, the last audit row before that. `delivered` can be far behind it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub subscribed_after: BTreeMap<String, u64>,
}

impl Webhook {
    /// What a webhook without a list of events gets. It never grows: receivers were written for these.
    pub const DEFAULT_EVENTS: [&str; 7] = [
        "nodeApproved",
        "nodeCreated",
        "nodeDeleted",
        "nodeNeedsApproval",
        "policyUpdate",
        "userCreated",
        "userDeleted",
    ];

    /// Every event type; with Tailscale's name where it has one.
    pub fn all_events() -> BTreeSet<&'static str> {
        let of_nodes = NodeEventKind::ALL.map(NodeEventKind::name);
        Webhook::DEFAULT_EVENTS
            .into_iter()
            .chain(of_nodes)
            .chain(["userRestored", "userRoleUpdated", "userSuspended"])
            .collect()
    }

    /// Tailscale's name for the events of its category, also future ones.
    const MANAGEMENT: &str = "categoryTailnetManagement";

    /// What only Tailscale's API offers. Users need no approval here, so the last two events never happen.
    const OF_TAILSCALE: [&str; 3] = [Webhook::MANAGEMENT, "userApproved", "userNeedsApproval"];

    /// Every name that a webhook can subscribe to.
    pub fn subscriptions() -> impl Iterator<Item = &'static str> {
        Webhook::all_events().into_iter().chain(Webhook::OF_TAILSCALE)
    }

    /// The feature level that one of them needs.
    pub(crate) fn level_of(event: &str) -> u32 {
        match event {
            _ if Webhook::DEFAULT_EVENTS.contains(&event) => 0,
            _ if event == "userRoleUpdated" || Webhook::OF_TAILSCALE.contains(&event) => {
                crate::Feature::WebhookUpdates.level()
            }
            _ if NodeEventKind::OF_LOCK.iter().any(|kind| kind.name() == event) => crate::Feature::TailnetLock.level(),
            _ if NodeEventKind::OF_FINDINGS.iter().any(|kind| kind.name() == event) => {
                crate::Feature::HealthHistory.level()
            }
            _ => crate::Feature::WebhookAlerts.level(),
        }
    }

    /// The name of a webhook's secret among the sealed secrets.
    pub fn secret(id: &str) -> String {
        format!("webhook.{id}")
    }

    /// Whether it subscribes to this event.
    pub fn wants(&self, event: &str) -> bool {
        if self.events.is_empty() {
            return Webhook::DEFAULT_EVENTS.contains(&event);
        }
        let is_own = || NodeEventKind::NOT_IN_TAILSCALE.iter().any(|kind| kind.name() == event);
        self.events.contains(event) || (self.events.contains(Webhook::MANAGEMENT) && !is_own())
    }

    /// Whether it subscribes to this event and has not received it yet.
    pub fn awaits(&self, event: &NodeEvent) -> bool {
        let is_meant = match &event.incident {
            Some(incident) => self.wants_finding(&incident.finding),
            None => event.webhook == if self.filters_nodes() { self.id.as_str() } else { "" },
        };
        event.number > self.delivered_node_event && self.wants(event.kind.name()) && is_meant
    }

    pub fn wants_finding(&self, finding: &Finding) -> bool {
        finding.severity >= self.min_severity.unwrap_or_default().max(Severity::Warning)
    }

    /// Whether it gets only some of the events of nodes.
    pub fn filters_nodes(&self) -> bool {
        !self.tags.is_empty() || self.min_offline_secs > 0
    }

    /// Whether it gets the events of a node with these tags.
    pub fn covers(&self, tags: &BTreeSet<String>) -> bool {
        self.tags.is_empty() || !self.tags.is_disjoint(tags)
    }

    /// The URL without what may be secret: only scheme and host.
    pub fn origin(&self) -> &str {
        let from = self.url.find("://").map_or(0, |at| at + 3);
        let end = self.url[from..].find(['/', '?', '#']).map_or(self.url.len(), |at| from + at);
        match self.url[from..end].rfind('@') {
            Some(at) => &self.url[from + at + 1..end],
            None => &self.url[..end],
        }
    }
}

/// The format of a webhook's requests: signed JSON in Tailscale's format, or a text message for a chat service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum WebhookFormat {
    #[default]
    Json,
    Slack,
    WeCom,
    DingTalk,
    Feishu,
}

impl WebhookFormat {
    /// Whether it is the default format.
    pub fn is_json(&self) -> bool {
        *self == WebhookFormat::Json
    }
}

impl fmt::Display for WebhookFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            WebhookFormat::Json => "json",
            WebhookFormat::Slack => "slack",
            WebhookFormat::WeCom => "wecom",
            WebhookFormat::DingTalk => "dingtalk",
            WebhookFormat::Feishu => "feishu",
        })
    }
}

/// Something that happened to a node, or a finding, that the audit log does not have. Stored only while a webhook awaits it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEvent {
    /// Starts at 1; never reused.
    pub number: u64,
    /// The log entry that caused it.
    pub index: Revision,
    pub at: Timestamp,
    pub kind: NodeEventKind,
    pub node: NodeId,
    /// The node's name at that time: it may be deleted before the event is delivered.
    pub name: String,
    /// When its key expires.
    pub expiry: Option<Timestamp>,
    /// The command that signs a node which is locked out.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub sign_command: String,
    /// The one webhook with a filter that it is for; empty: all that have none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub webhook: String,
    /// The finding that has begun or ended. Such an event has no node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<Box<Incident>>,
}

impl NodeEvent {
    /// How many are stored; beyond that the oldest is lost. Room for 10,000 nodes that leave and return twice.
    pub const STORED_MAX: usize = 50_000;
}

/// What happened to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeEventKind {
    Offline,
    Online,
    KeyExpiringInSevenDays,
    KeyExpiringInOneDay,
    KeyExpired,
    NeedsSignature,
    Signed,
    FindingStarted,
    FindingResolved,
}

impl NodeEventKind {
    /// Every kind.
    pub const ALL: [NodeEventKind; 9] = [
        NodeEventKind::Offline,
        NodeEventKind::Online,
        NodeEventKind::KeyExpiringInSevenDays,
        NodeEventKind::KeyExpiringInOneDay,
        NodeEventKind::KeyExpired,
        NodeEventKind::NeedsSignature,
        NodeEventKind::Signed,
        NodeEventKind::FindingStarted,
        NodeEventKind::FindingResolved,
    ];

    const OF_FINDINGS: [NodeEventKind; 2] = [NodeEventKind::FindingStarted, NodeEventKind::FindingResolved];

    const NOT_IN_TAILSCALE: [NodeEventKind; 5] = [
        NodeEventKind::Offline,
        NodeEventKind::Online,
        NodeEventKind::KeyExpiringInSevenDays,
        NodeEventKind::FindingStarted,
        NodeEventKind::FindingResolved,
    ];

    /// Those of tailnet lock.
    pub(crate) const OF_LOCK: [NodeEventKind; 2] = [NodeEventKind::NeedsSignature, NodeEventKind::Signed];

    /// The event type that webhooks subscribe to.
    pub fn name(self) -> &'static str {
        match self {
            NodeEventKind::Offline => "nodeOffline",
            NodeEventKind::Online => "nodeOnline",
            NodeEventKind::KeyExpiringInSevenDays => "nodeKeyExpiringInSevenDays",
            NodeEventKind::KeyExpiringInOneDay => "nodeKeyExpiringInOneDay",
            NodeEventKind::KeyExpired => "nodeKeyExpired",
            NodeEventKind::NeedsSignature => "nodeNeedsSignature",
            NodeEventKind::Signed => "nodeSigned",
            NodeEventKind::FindingStarted => "findingStarted",
            NodeEventKind::FindingResolved => "findingResolved",
        }
    }
}

/// For counters of a later feature level, which are not written while they are unused.
pub(crate) fn is_zero(number: &u64) -> bool {
    *number == 0
}
