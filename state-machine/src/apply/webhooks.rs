//! Webhooks. They deliver the audit log and node events; each stores how far both were delivered, so that another
//! leader can continue from there.

mod node_events;

use std::collections::BTreeSet;

use super::{check_text, invalid, not_found, secrets::check_secret};
use crate::{
    Reason,
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

const WEBHOOKS_MAX: usize = 32;
const URL_BYTES_MAX: usize = 2_048;
const FILTER_TAGS_MAX: usize = 64;
const OFFLINE_DAYS_MAX: u64 = 30;

impl State {
    pub(super) fn create_webhook(&mut self, webhook: Webhook, secret: SealedSecret) -> CommandResult {
        let refuse = |why: Reason| Err(invalid(ObjectKind::Webhook, why));
        let Webhook { id, url, events, tags, .. } = &webhook;
        if id.len() != 8 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return refuse(reason::webhook_id_syntax());
        }
        if self.webhooks().contains_key(id) {
            return Err(Refusal::Taken { what: ObjectKind::Webhook, name: id.clone() });
        }
        if self.webhooks().len() >= WEBHOOKS_MAX {
            return refuse(reason::too_many_webhooks(WEBHOOKS_MAX));
        }
        check_text(ObjectKind::Webhook, "URL", url, URL_BYTES_MAX)?;
        let host = url.strip_prefix("https://").or(url.strip_prefix("http://"));
        if !host.is_some_and(|host| !host.is_empty() && !host.starts_with('/') && !host.contains(char::is_whitespace)) {
            return refuse(reason::webhook_url());
        }
        self.check_subscriptions(events)?;
        let is_tag = |tag: &String| tag.starts_with("tag:") && check_text(ObjectKind::Webhook, "tag", tag, 255).is_ok();
        if tags.len() > FILTER_TAGS_MAX
            || !tags.iter().all(is_tag)
            || webhook.min_offline_secs > OFFLINE_DAYS_MAX * 86_400
        {
            return refuse(reason::webhook_filter(FILTER_TAGS_MAX, OFFLINE_DAYS_MAX));
        }
        let name = Webhook::secret(id);
        check_secret(&name, &secret)?;
        self.check_seal(&secret)?;
        let delivered = self.audit_log().get_max().map_or(0, |(number, _)| *number);
        self.put_secret(name, secret);
        let delivered_node_event = self.tables.cluster.last_node_event;
        self.put_webhook(Webhook { created_at: self.now(), delivered, delivered_node_event, ..webhook });
        Ok(Outcome::Done)
    }

    fn check_subscriptions(&self, events: &BTreeSet<String>) -> Result<(), Refusal> {
        // An old log can have a command with events of a later level, which was refused.
        let known =
            Vec::from_iter(Webhook::subscriptions().filter(|event| self.feature_level() >= Webhook::level_of(event)));
        match events.iter().find(|event| !known.contains(&event.as_str())) {
            Some(unknown) => Err(invalid(ObjectKind::Webhook, reason::unknown_event(unknown, known.join(", ")))),
            None => Ok(()),
        }
    }

    pub(super) fn update_webhook(
        &mut self,
        id: &str,
        events: Option<BTreeSet<String>>,
        secret: Option<SealedSecret>,
    ) -> CommandResult {
        let old = self.webhooks().get(id).cloned().ok_or_else(|| not_found(ObjectKind::Webhook, id))?;
        let events = events.unwrap_or_else(|| old.events.clone());
        self.check_subscriptions(&events)?;
        match secret {
            Some(secret) => {
                check_secret(&Webhook::secret(id), &secret)?;
                self.check_seal(&secret)?;
                self.put_secret(Webhook::secret(id), secret);
            }
            None if events == old.events => return Ok(Outcome::Unchanged),
            None => {}
        }
        let mut webhook = Webhook { events, changed_at: Some(self.now()), ..Webhook::clone(&old) };
        let newest = self.audit_log().get_max().map_or(0, |(number, _)| *number);
        for event in Webhook::all_events() {
            if webhook.wants(event) && !old.wants(event) {
                webhook.subscribed_after.insert(event.to_owned(), newest);
            }
        }
        self.put_webhook(webhook);
        self.drop_unawaited_node_events(..);
        Ok(Outcome::Done)
    }

    pub(super) fn delete_webhook(&mut self, id: &str) -> CommandResult {
        self.webhooks().get(id).ok_or_else(|| not_found(ObjectKind::Webhook, id))?;
        self.drop_webhook(id);
        self.drop_secret(&Webhook::secret(id));
        self.drop_unawaited_node_events(..);
        Ok(Outcome::Done)
    }

    /// Never lowered: a previous leader may report late.
    pub(super) fn record_webhook_delivery(&mut self, id: &str, through: u64, node_event: u64) -> CommandResult {
        let webhook = self.webhooks().get(id).cloned().ok_or_else(|| not_found(ObjectKind::Webhook, id))?;
        let newest = self.audit_log().get_max().map_or(0, |(number, _)| *number);
        let advance = |old: u64, new: u64, newest: u64| if new > newest { old } else { old.max(new) };
        let delivered = advance(webhook.delivered, through, newest);
        let delivered_node_event =
            advance(webhook.delivered_node_event, node_event, self.tables.cluster.last_node_event);
        if (delivered, delivered_node_event) == (webhook.delivered, webhook.delivered_node_event) {
            return Ok(Outcome::Unchanged);
        }
        self.put_webhook(Webhook { delivered, delivered_node_event, ..(*webhook).clone() });
        self.drop_unawaited_node_events(webhook.delivered_node_event..=delivered_node_event);
        Ok(Outcome::Done)
    }
}
