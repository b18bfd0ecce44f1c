//! Chooses the events of the next request: the audit log and the node events, merged by log index.

use std::collections::BTreeMap;

use state_machine::{NodeEvent, NodeEventKind, State, Webhook};

use super::event::WebhookEvent;

/// Events of one request with JSON.
const EVENTS_MAX: usize = 64;
/// Events of one type that a chat message names; it counts the others.
const NAMED_PER_KIND_MAX: usize = 10;

/// How far a webhook has come, by the numbers of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub audit_row: u64,
    pub node_event: u64,
}

/// The content of one request. A chat message covers everything that waits, so that a mass outage is one message.
#[derive(Debug, Default, PartialEq)]
pub struct WebhookBatch {
    pub events: Vec<WebhookEvent>,
    /// How many more events of each type a chat message stands for.
    pub unnamed: BTreeMap<&'static str, usize>,
    /// The last rows that it contains or passed over.
    pub through: Position,
}

impl WebhookBatch {
    /// Only the number of events of each type.
    pub fn without_names(&self) -> WebhookBatch {
        let mut unnamed = self.unnamed.clone();
        self.events.iter().for_each(|event| *unnamed.entry(event.kind).or_default() += 1);
        WebhookBatch { events: Vec::new(), unnamed, through: self.through }
    }

    /// What follows the delivered position, or `seen` if that is later.
    pub fn next(state: &State, webhook: &Webhook, seen: Position) -> WebhookBatch {
        let from = Position {
            audit_row: seen.audit_row.max(webhook.delivered),
            node_event: seen.node_event.max(webhook.delivered_node_event),
        };
        warn_of_losses(state, webhook, from);
        let mut batch = WebhookBatch { through: from, ..WebhookBatch::default() };
        let mut node_events = state.node_events().range(from.node_event + 1..).map(|(_, event)| event).peekable();
        for (number, row) in state.audit_log().range(from.audit_row + 1..) {
            let rows = number - batch.through.audit_row - 1;
            if rows > 0 && state.follows_discarded_entries(row) {
                tracing::warn!(
                    webhook = webhook.id,
                    rows,
                    "webhook events lost: their audit log entries were already deleted"
                );
            }
            let (index, events) = WebhookEvent::of_audit_row(state, row, webhook.language);
            while let Some(event) = node_events.next_if(|event| event.index.0 < index) {
                if !batch.add_node_event(state, webhook, event) {
                    return batch;
                }
            }
            if !batch.add_audit_row(webhook, *number, events) {
                return batch;
            }
        }
        for event in node_events {
            if !batch.add_node_event(state, webhook, event) {
                break;
            }
        }
        batch
    }

    /// Whether there was room. A row is never split.
    fn add_audit_row(&mut self, webhook: &Webhook, number: u64, mut events: Vec<WebhookEvent>) -> bool {
        events.retain(|event| webhook.wants(event.kind) && (webhook.format.is_json() || !event.is_routine));
        events.retain(|event| webhook.subscribed_after.get(event.kind).is_none_or(|after| number > *after));
        events.retain(|event| event.node_tags.as_ref().is_none_or(|tags| webhook.covers(tags)));
        if !self.has_room(webhook, events.len()) {
            return false;
        }
        events.into_iter().for_each(|event| self.add(webhook, event.kind, || event));
        self.through.audit_row = number;
        true
    }

    /// Whether there was room.
    fn add_node_event(&mut self, state: &State, webhook: &Webhook, event: &NodeEvent) -> bool {
        if webhook.awaits(event) {
            if !self.has_room(webhook, 1) {
                return false;
            }
            self.add(webhook, event.kind.name(), || WebhookEvent::of_queue(state, event, webhook.language));
        }
        self.through.node_event = event.number;
        true
    }

    fn has_room(&self, webhook: &Webhook, count: usize) -> bool {
        !webhook.format.is_json() || self.events.is_empty() || self.events.len() + count <= EVENTS_MAX
    }

    fn add(&mut self, webhook: &Webhook, kind: &'static str, event: impl FnOnce() -> WebhookEvent) {
        if let Some(count) = self.unnamed.get_mut(kind) {
            *count += 1;
        } else if webhook.format.is_json()
            || self.events.iter().filter(|it| it.kind == kind).count() < NAMED_PER_KIND_MAX
        {
            self.events.push(event());
        } else {
            self.unnamed.insert(kind, 1);
        }
    }
}

fn warn_of_losses(state: &State, webhook: &Webhook, from: Position) {
    if state.node_events().len() >= NodeEvent::STORED_MAX
        && state.node_events().get_min().is_some_and(|(oldest, _)| *oldest > from.node_event + 1)
        && NodeEventKind::ALL.iter().any(|kind| webhook.wants(kind.name()))
    {
        tracing::warn!(webhook = webhook.id, "webhook events may be lost: the queue of node events is full");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use state_machine::*;

    use super::*;

    /// A cluster of one in which these commands were applied, from index 2 on.
    fn after(commands: Vec<Command>) -> State {
        let mut state = State::default();
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
        let settings = Settings { base_domain: "tail.example".into(), ..Settings::default() };
        let found = Command::Found { cluster_id: "c".into(), member, settings, secrets: vec![] };
        for (index, command) in std::iter::once(found).chain(commands).enumerate() {
            let entry =
                LogEntry { request: None, at: Timestamp(1_800_000_000_000), by: "cli".into(), command, api: None };
            state.apply_entry(Revision(index as u64 + 1), &entry).unwrap();
        }
        state
    }

    fn user(name: &str) -> Command {
        let (display_name, email, profile_pic_url) = Default::default();
        Command::CreateUser { name: name.into(), display_name, email, profile_pic_url }
    }

    fn hook(events: &[&str]) -> Command {
        hook_in(WebhookFormat::Json, events)
    }

    /// Nodes 1 to `count` of user 1.
    fn nodes(count: u64, ephemeral: bool) -> Command {
        let node = |id: u64| {
            let mut key = [1; 32];
            key[..8].copy_from_slice(&id.to_be_bytes());
            Node {
                id: NodeId(id),
                machine_key: tailcfg::MachineKey(key),
                node_key: tailcfg::NodeKey(key),
                given_name: format!("web-{id}"),
                ipv4: Some((0x6440_0000 + id as u32).into()),
                user: Some(UserId(1)),
                ephemeral,
                ..Node::default()
            }
        };
        let users = vec![User { id: UserId(1), name: "ann".into(), ..User::default() }];
        Command::Import { batch: ImportedRows { users, nodes: (1..=count).map(node).collect(), ..Default::default() } }
    }

    fn connect(nodes: std::ops::RangeInclusive<u64>) -> Command {
        let changes = nodes.map(|id| PresenceChange { node: NodeId(id), session: SessionId(id), here: true }).collect();
        Command::Presence { member: MemberId(1), changes }
    }

    fn first_batch(state: &State) -> WebhookBatch {
        WebhookBatch::next(state, &state.webhooks()["0a1b2c3d"], Position::default())
    }

    fn hook_in(format: WebhookFormat, events: &[&str]) -> Command {
        let events = events.iter().map(|event| (*event).to_owned()).collect();
        let webhook = Webhook {
            id: "0a1b2c3d".into(),
            url: "https://hooks.example/x".into(),
            events,
            format,
            ..Webhook::default()
        };
        Command::CreateWebhook { webhook, secret: SealedSecret { key_id: 1, nonce: vec![], ciphertext: vec![] } }
    }

    fn kinds(batch: &WebhookBatch) -> Vec<&str> {
        batch.events.iter().map(|event| event.kind).collect()
    }

    #[test]
    fn what_a_webhook_wants_is_told_once_in_order_with_the_log_index() {
        let policy = Command::SetPolicy { text: "{}".into(), author: "cli".into() };
        let delete = Command::DeleteUser { user: UserId(1) };
        let state = after(vec![user("before"), hook(&["userCreated", "policyUpdate"]), user("ann"), policy, delete]);
        let webhook = &state.webhooks()["0a1b2c3d"];
        let all = WebhookBatch::next(&state, webhook, Position::default());
        assert_eq!(kinds(&all), ["userCreated", "policyUpdate"]);
        assert_eq!(all.events[0].to_wire("")["index"], 4);
        assert_eq!(all.events[0].to_wire("")["id"], "4.0");
        assert_eq!(all.events[0].to_wire("")["data"], json!({ "userID": "2", "user": "ann", "actor": "cli" }));
        assert_eq!(all.through.audit_row, 6, "the deletion was looked at and passed over");
        assert_eq!(
            WebhookBatch::next(&state, webhook, all.through),
            WebhookBatch { through: all.through, ..WebhookBatch::default() }
        );
    }

    #[test]
    fn a_request_is_bounded() {
        let mut commands = vec![hook(&[])];
        commands.extend((0..100).map(|number| user(&format!("user{number}"))));
        let state = after(commands);
        let webhook = &state.webhooks()["0a1b2c3d"];
        let first = WebhookBatch::next(&state, webhook, Position::default());
        assert_eq!(first.events.len(), EVENTS_MAX);
        let second = WebhookBatch::next(&state, webhook, first.through);
        assert_eq!(second.events.len(), 100 - EVENTS_MAX);
    }

    #[test]
    fn a_subscription_counts_from_when_it_was_added() {
        let role = |role| Command::SetUserRole { user: UserId(1), role, delegation: Delegation::default() };
        for name in ["userRoleUpdated", "categoryTailnetManagement"] {
            let events = Some([name.to_owned(), "userCreated".to_owned()].into());
            let update = Command::UpdateWebhook { id: "0a1b2c3d".into(), events, secret: None };
            let story =
                [hook(&["userCreated"]), user("bob"), role(Role::Admin), update, role(Role::Auditor), connect(1..=1)];
            let batch = first_batch(&after([nodes(1, false)].into_iter().chain(story).collect()));
            assert_eq!(kinds(&batch), ["userCreated", "userRoleUpdated"]);
            assert_eq!(batch.events[1].message, "User ann now has the role auditor");
        }
    }

    #[test]
    fn both_sources_are_merged_in_the_order_of_the_log() {
        let story = |hook| {
            let (suspend, restore) =
                (Command::SuspendUser { user: UserId(1) }, Command::RestoreUser { user: UserId(1) });
            let delete = Command::DeleteNode { node: NodeId(1) };
            after(vec![nodes(2, false), hook, connect(1..=1), suspend, restore, connect(2..=2), delete])
        };
        let batch = first_batch(&story(hook(&Vec::from_iter(Webhook::all_events()))));
        assert_eq!(kinds(&batch), ["nodeOnline", "userSuspended", "userRestored", "nodeOnline", "nodeDeleted"]);
        assert_eq!(batch.events[0].message, "Node web-1 is online", "although it was deleted");
        assert_eq!(batch.events[1].message, "User ann was suspended");
        assert_eq!(batch.events[3].to_wire("")["id"], "7.n2");
        assert_eq!(kinds(&first_batch(&story(hook(&[])))), ["nodeDeleted"], "no new event without a subscription");
    }

    #[test]
    fn json_gets_each_of_many_nodes_once() {
        let state = after(vec![nodes(200, false), hook(&["nodeOnline", "userCreated"]), connect(1..=200), user("bob")]);
        let (mut seen, mut messages) = (Position::default(), Vec::new());
        for length in [64, 64, 64, 9, 0] {
            let batch = WebhookBatch::next(&state, &state.webhooks()["0a1b2c3d"], seen);
            assert_eq!(batch.events.len(), length);
            seen = batch.through;
            messages.extend(batch.events.into_iter().map(|event| event.message));
        }
        let expected =
            (1..=200).map(|id| format!("Node web-{id} is online")).chain(["User bob was created".to_owned()]);
        assert_eq!(messages, expected.collect::<Vec<_>>());
    }

    #[test]
    fn ten_thousand_nodes_are_one_chat_message() {
        let hook = hook_in(WebhookFormat::WeCom, &["nodeOnline", "userCreated"]);
        let batch = first_batch(&after(vec![nodes(10_000, false), hook, connect(1..=10_000), user("bob")]));
        assert_eq!((batch.through.node_event, &batch.unnamed), (10_000, &BTreeMap::from([("nodeOnline", 9_990)])));
        assert_eq!(kinds(&batch)[9..], ["nodeOnline", "userCreated"], "the flood hides no other event");
    }

    #[test]
    fn a_filter_by_tags_applies_to_the_audit_log_too() {
        let Command::CreateWebhook { webhook, secret } = hook(&["nodeDeleted"]) else { unreachable!() };
        let webhook = Webhook { tags: ["tag:prod".to_owned()].into(), language: MessageLanguage::Chinese, ..webhook };
        let tag = Command::SetNodeTags { node: NodeId(2), tags: webhook.tags.clone() };
        let [first, second] = [1, 2].map(|id| Command::DeleteNode { node: NodeId(id) });
        let batch =
            first_batch(&after(vec![nodes(2, false), tag, Command::CreateWebhook { webhook, secret }, first, second]));
        assert_eq!(Vec::from_iter(batch.events.iter().map(|event| &event.message)), ["节点 web-2 已删除"]);
    }

    #[test]
    fn only_json_hears_of_ephemeral_nodes() {
        let story =
            |format| after(vec![hook_in(format, &["nodeCreated", "nodeOnline"]), nodes(1, true), connect(1..=1)]);
        assert_eq!(kinds(&first_batch(&story(WebhookFormat::Json))), ["nodeCreated"]);
        assert_eq!(first_batch(&story(WebhookFormat::Slack)).events, []);
    }
}
