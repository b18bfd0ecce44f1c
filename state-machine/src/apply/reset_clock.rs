//! Sets the time back after a wrong clock has moved it ahead.
//!
//! What expired only because of that becomes valid again. What somebody revoked meanwhile must not, although a revocation
//! is stored as an expiry too: it is recognized by its time, at which the audit log has an entry.

use std::{collections::BTreeSet, sync::Arc};

use imbl::OrdMap;

use crate::{
    model::*,
    outcome::{CommandResult, Outcome},
    state::{State, Tables},
};

/// "Expire it now" has the time of the member that was asked, which may be this far ahead of the leader's.
const REVOCATION_SKEW_MS: u64 = 5_000;

/// What is valid after a reset of the clock, and was not before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidAgain {
    /// `node`, `pre-auth key`, `API key` or `join token`.
    pub kind: &'static str,
    pub name: String,
    pub expiry: Timestamp,
}

/// Converts the times in the rows.
struct Correction {
    to: Timestamp,
    /// Later times at which something may have been revoked.
    changes: BTreeSet<Timestamp>,
    /// The audit log no longer has the entries up to this time.
    unknown_until: Timestamp,
}

impl Correction {
    fn past(&self, at: Timestamp) -> Timestamp {
        at.min(self.to)
    }

    /// What was created at a wrong time keeps its lifetime.
    fn expiry(&self, expiry: Timestamp, created_at: Timestamp) -> Timestamp {
        let around = Timestamp(expiry.0.saturating_sub(REVOCATION_SKEW_MS))..=expiry;
        match self.changes.range(around).next().is_some() || expiry < self.unknown_until {
            true => self.past(expiry),
            false => Timestamp(expiry.0.saturating_sub(created_at.0.saturating_sub(self.to.0))),
        }
    }
}

impl State {
    /// Whether the time of this state was written by a clock that was ahead of the given one.
    pub fn is_ahead_of(&self, now: Timestamp) -> bool {
        self.now().since(now) > Timestamp::FUTURE_LIMIT
    }

    /// This state with its time set back, and what that makes valid again: a preview, or a backup that is being restored.
    pub fn with_clock_reset(&self, to: Timestamp) -> (State, Vec<ValidAgain>) {
        let mut reset = self.clone();
        let _ = reset.reset_clock(to);
        let was_expired = self.expiries().map(|before| before.expiry <= self.now());
        let valid = reset.expiries().zip(was_expired).filter(|(after, was)| *was && after.expiry > reset.now());
        let valid = valid.map(|(after, _)| after).collect();
        (reset, valid)
    }

    fn expiries(&self) -> impl Iterator<Item = ValidAgain> {
        let row = |kind, name, expiry: Option<Timestamp>| Some(ValidAgain { kind, name, expiry: expiry? });
        let Tables { nodes, pre_auth_keys, api_keys, join_tokens, .. } = &self.tables;
        let unused = pre_auth_keys.values().filter(|key| key.reusable || !key.used);
        let unspent = join_tokens.values().filter(|token| !token.is_spent());
        (nodes.values().map(move |node| row("node", format!("{} ({})", node.id, node.given_name), node.expiry)))
            .chain(unused.map(move |key| row("pre-auth key", key.id.to_string(), key.expiration)))
            .chain(api_keys.values().map(move |key| row("API key", key.prefix.clone(), key.expiration)))
            .chain(
                self.relay_hosts()
                    .values()
                    .filter(|host| host.joined.is_none())
                    .map(move |host| row("join token", host.name.clone(), Some(host.token_expires_at))),
            )
            .chain(unspent.map(move |token| row("join token", token.id.clone(), Some(token.expires_at))))
            .flatten()
    }

    pub(super) fn reset_clock(&mut self, to: Timestamp) -> CommandResult {
        if to >= self.now() {
            return Ok(Outcome::Unchanged);
        }
        let audited = self.tables.audit.values().filter_map(|row| row.at());
        let changes = audited.chain([self.now()]).filter(|at| *at > to).collect();
        // While the time stood still, every revocation got that one time; while it ran, lost entries had unknown ones.
        let oldest =
            self.tables.audit.values().rfind(|row| self.follows_discarded_entries(row)).and_then(|row| row.at());
        let unknown_until = oldest.filter(|at| *at < self.now()).unwrap_or_default();
        let correction = Correction { to, changes, unknown_until };
        self.correct_credentials(&correction);
        self.correct_deadlines(&correction);
        self.correct_dates(to);
        self.rewind_clock(to);
        Ok(Outcome::Done)
    }

    fn correct_credentials(&mut self, times: &Correction) {
        let before = self.now();
        let (tables, now) = (&mut self.tables, times.to);
        let correct_node = |node: &mut Node| {
            node.expiry = node.expiry.map(|at| times.expiry(at, node.created_at));
            node.created_at = times.past(node.created_at);
        };
        update_rows(&mut tables.nodes, correct_node);
        update_rows(&mut tables.deleted_nodes, |row| {
            // Offboarding expires such a node without an audit entry of its own.
            let expired_at = row.node.expiry.filter(|at| (row.deleted_at..=before).contains(at));
            correct_node(&mut row.node);
            row.node.expiry = expired_at.map(|at| times.past(at)).or(row.node.expiry);
            row.deleted_at = times.past(row.deleted_at);
        });
        update_rows(&mut tables.pre_auth_keys, |key| {
            key.expiration = key.expiration.map(|at| times.expiry(at, key.created_at));
            key.created_at = times.past(key.created_at);
            key.spent_at = key.spent_at.min(Some(now));
        });
        update_rows(&mut tables.api_keys, |key| {
            key.expiration = key.expiration.map(|at| times.expiry(at, key.created_at));
            (key.created_at, key.last_seen) = (times.past(key.created_at), key.last_seen.min(Some(now)));
        });
        update_rows(&mut tables.relay_hosts, |host| {
            host.token_expires_at = times.expiry(host.token_expires_at, host.created_at);
            host.created_at = times.past(host.created_at);
        });
        update_rows(&mut tables.join_tokens, |token| {
            token.expires_at = times.expiry(token.expires_at, token.created_at);
            token.created_at = times.past(token.created_at);
        });
    }

    /// Whatever is in progress ends: it is cheap to begin again, and an approval must not last for longer.
    fn correct_deadlines(&mut self, times: &Correction) {
        let grace = times.to.after(self.member_loss_grace());
        let (tables, now) = (&mut self.tables, times.to);
        tables.logins.clear();
        tables.sign_ins.clear();
        tables.ssh_checks.clear();
        update_rows(&mut tables.text_records, |row| {
            (row.set_at, row.ends_at) = (times.past(row.set_at), times.past(row.ends_at))
        });
        update_rows(&mut tables.presences, |row| {
            (row.last_seen, row.online_at) = (row.last_seen.min(Some(now)), row.online_at.min(Some(now)));
            row.offline_at = row.offline_at.min(Some(grace));
        });
        update_rows(&mut tables.user_checks, |row| {
            row.checked_at = times.past(row.checked_at);
            row.loss.iter_mut().for_each(|loss| loss.since = times.past(loss.since));
            let all = [&mut row.begun_at, &mut row.confirmed_at, &mut row.reduced_at, &mut row.signed_in_at];
            for at in all.into_iter().flatten() {
                *at = times.past(*at);
            }
        });
        update_rows(&mut tables.certificates, |row| {
            row.retry_at = times.past(row.retry_at);
            row.order.iter_mut().for_each(|order| order.begun_at = times.past(order.begun_at));
        });
    }

    /// The audit log keeps its dates, because its entries never change.
    fn correct_dates(&mut self, now: Timestamp) {
        let cluster = self.cluster_mut();
        cluster.old_tokens_until = cluster.old_tokens_until.min(Some(now.after(super::secrets::OLD_TOKENS_LIFE)));
        let tables = &mut self.tables;
        update_rows(&mut tables.requests, |row| row.at = row.at.min(now));
        update_rows(&mut tables.members, |row| row.joined_at = row.joined_at.min(now));
        update_rows(&mut tables.users, |row| row.created_at = row.created_at.min(now));
        update_rows(&mut tables.services, |row| row.created_at = row.created_at.min(now));
        update_rows(&mut tables.webhooks, |row| row.created_at = row.created_at.min(now));
        update_rows(&mut tables.settings_history, |row| row.set_at = row.set_at.min(now));
        update_rows(&mut tables.client_updates, |row| row.requested_at = row.requested_at.min(now));
        update_rows(&mut tables.policies, |row| row.set_at = row.set_at.min(now));
        update_rows(&mut tables.finding_history, |row| {
            row.incidents.iter_mut().for_each(|it| (it.began, it.ended) = (it.began.min(now), it.ended.min(Some(now))));
        });
        update_rows(&mut tables.node_outages, |row| {
            row.times.iter_mut().for_each(|(began, ended)| (*began, *ended) = (now.min(*began), Some(now).min(*ended)));
            row.pending.values_mut().for_each(|due| *due = now.min(*due));
        });
    }
}

/// Leaves the indexes outdated.
fn update_rows<K: Ord + Clone, V: Clone + PartialEq>(table: &mut OrdMap<K, Arc<V>>, update: impl Fn(&mut V)) {
    for (key, old) in table.clone() {
        let mut new = V::clone(&old);
        update(&mut new);
        if new != *old {
            table.insert(key, Arc::new(new));
        }
    }
}
