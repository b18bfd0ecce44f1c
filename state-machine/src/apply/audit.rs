//! The audit log: who changed what, before, after, and from where. Written by the same entry that makes the change.
//!
//! Changes are found by comparing the tables before and after, so that no command can forget to log one. The logged
//! fields of a row are a list in `fields.rs`, so that no secret can get into the log. What nodes and unknown clients do
//! by themselves (endpoints, presence, logins) is not logged: it would displace the changes made by people.

mod fields;
mod json;
mod long_lists;
mod retention;
mod summary;

use std::{collections::BTreeSet, fmt, sync::Arc};

use imbl::{OrdMap, ordmap::DiffItem};

use crate::{
    Feature,
    command::{Command, LogEntry},
    model::*,
    policy_input, primaries,
    state::{State, Tables},
};

use fields::{AuditFields, FieldList};
use json::Json;

/// The maximum number of changes of one entry that are logged in full; an import makes thousands.
const CHANGES_MAX: usize = 64;

impl State {
    /// Whether the changes of a command are logged.
    pub(super) fn is_audited(&self, command: &Command) -> bool {
        let by_itself = matches!(
            command,
            Command::Report { .. }
                | Command::Presence { .. }
                | Command::RouterHealth { .. }
                | Command::RegionHealth { .. }
                | Command::RelayHealth { .. }
                | Command::DrillWrite { .. }
                | Command::ForgetSessions { .. }
                | Command::MemberSilence { .. }
                | Command::RecordIncidents { .. }
                | Command::BeginLogin { .. }
                | Command::BeginSshCheck { .. }
                | Command::BeginUserCheck { .. }
                | Command::BeginClientUpdate { is_automatic: true, .. }
                | Command::BeginSignIn { .. }
                | Command::ProveSignIn { .. }
                | Command::TouchApiKey { .. }
                | Command::WebhookTold { .. }
                | Command::SetTextRecord { .. }
                | Command::AcknowledgeTextRecord { .. }
                | Command::ForgetTextRecord { .. }
                | Command::LearnApiKey { .. }
                | Command::LearnPreAuthKey { .. }
        );
        // A host name changes the node's DNS name, and the policy may approve advertised routes.
        let has_consequences = match command {
            Command::Report { reports } => reports.iter().any(|it| it.hostinfo.is_some() || it.hostname.is_some()),
            Command::BeginLogin { .. } => true,
            _ => false,
        };
        !by_itself || (has_consequences && self.has(Feature::AuditedReports))
    }

    /// Logs the changes of an entry, if there are any.
    pub(super) fn audit(&mut self, earlier: &State, entry: &LogEntry) {
        let before = &earlier.tables;
        // An app connector learns hundreds of routes, which would displace everything else.
        let omits_learned = self.has(Feature::AppConnectors)
            && !matches!(entry.command, Command::ApproveRoutes { .. } | Command::EditRoutes { .. });
        // Any node can call itself a connector; only the policy makes it one.
        let policy = self.policy_in_force().filter(|_| omits_learned);
        let learns_routes = |node: &Node| {
            let as_connector = || ::policy::PolicyNode { app_connector: true, ..policy_input::owner(node) };
            policy.is_some_and(|policy| node.hostinfo.is_app_connector() && policy.is_connector(&as_connector()))
        };
        let mut changes = self::changes(earlier, self, &learns_routes);
        if let Command::PurgeNode { node } = &entry.command {
            let facts = before.deleted_nodes.get(node).map(|row| row.node.facts());
            push(&mut changes, "deleted node", node.to_string(), facts.as_ref(), None);
        }
        if let Command::RebalanceService { name } = &entry.command {
            let [old, new] = [before, &self.tables].map(|tables| tables.placements.get(name).map(|row| row.facts()));
            push(&mut changes, "service", name.clone(), old.as_ref(), new.as_ref());
        }
        if let Command::RecordDrill { drill, verdict } = &entry.command {
            push(&mut changes, "drill", drill.clone(), None, Some(&vec![("verdict", Json::Text(verdict.clone()))]));
        }
        if let Command::DiagnoseConnection { source, receiver, destination } = &entry.command {
            let name = |id| self.node(id).map(|node| node.given_name.clone()).unwrap_or_default();
            let mut facts = vec![("destination", Json::Text(destination.clone()))];
            facts.extend(receiver.map(|node| ("receiver", Json::Text(name(node)))));
            push(&mut changes, "diagnosis", name(*source), None, Some(&facts));
        }
        if let Command::BeginClientUpdate { node, .. } = &entry.command {
            let facts =
                self.client_update(*node).map(|row| vec![("from_version", Json::Text(row.from_version.clone()))]);
            push(&mut changes, "client update", node.to_string(), None, facts.as_ref());
        }
        if changes.is_empty() {
            return;
        }
        let last = self.tables.audit.get_max().map(|(_, row)| row.clone());
        let (last, hash) = last.map_or((0, [0; 32]), |row| (row.number, row.hash));
        let (mut number, mut routine, mut marks) = (last + 1, false, Vec::new());
        if self.has(Feature::LastingAudit) {
            changes.iter_mut().take(CHANGES_MAX).for_each(long_lists::keep_differences);
            routine = retention::is_routine(before, entry.api.as_deref(), &entry.command);
            marks.extend(routine.then_some(("routine", Json::Flag(true))));
            marks.extend(self.last_lasting_entry().map(|row| ("follows", Json::Text(hex_digits(&row.hash)))));
            if matches!(entry.command, Command::Refound { .. }) {
                // The old cluster has used an unknown number of further numbers, but fewer than one a millisecond.
                number = number.max(self.now().0);
                marks.push(("restored_after", Json::Number(last)));
            }
        }
        let machine = login_of(earlier, &entry.command).filter(|_| self.has(Feature::AuditedLoginSources));
        marks.extend(machine.and_then(|login| login.source).map(|from| ("node_from", Json::Text(from.to_string()))));
        let has_source = routine && self.has(Feature::FairTables);
        let source = has_source.then(|| retention::source_of(before, &self.tables, entry)).flatten();
        let text = self.audit_text(number, entry, changes, marks);
        self.append_audit_row(AuditRow {
            number,
            hash: AuditRow::chain(&hash, &text),
            text: text.into(),
            previous: None,
            routine,
            source,
        });
    }

    fn audit_text(&self, number: u64, entry: &LogEntry, mut changes: Vec<Json>, marks: FieldList) -> String {
        let (by, from) = actor(&entry.by);
        let left_out = changes.len().saturating_sub(CHANGES_MAX) as u64;
        changes.truncate(CHANGES_MAX);
        let mut fields = vec![
            ("number", Json::Number(number)),
            ("index", Json::Number(self.revision().0)),
            ("at", Json::Text(self.now().to_string())),
            ("by", Json::Text(by.to_owned())),
            ("from", Json::Text(from.to_owned())),
            ("what", Json::Text(action(self, &entry.command))),
            ("changes", Json::List(changes)),
        ];
        if let Some(user) = person_behind(self, by) {
            fields.push(("user", Json::Text(user.name.clone())));
        }
        if left_out > 0 {
            fields.push(("left_out", Json::Number(left_out)));
        }
        fields.extend(marks);
        Json::Object(fields).to_string()
    }
}

/// The login that a command finishes.
fn login_of<'a>(state: &'a State, command: &Command) -> Option<&'a Arc<Login>> {
    match command {
        Command::FinishLogin { id, .. } | Command::FinishOwnLogin { id, .. } => state.login(id),
        Command::FinishSignIn { id, .. } => match &state.sign_in(id)?.subject {
            SignInSubject::Login(id) => state.login(id),
            SignInSubject::SshCheck(_) => None,
        },
        _ => None,
    }
}

fn hex_digits(hash: &[u8; 32]) -> String {
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Filters and exports know a change by one name, whether it edits a list or replaces it.
fn action(state: &State, command: &Command) -> String {
    match command {
        Command::EditNodeTags { .. } => "set node tags".into(),
        Command::EditRoutes { .. } => "approve routes".into(),
        Command::EditDnsRecords { .. } => "replace settings".into(),
        Command::RollBackPolicy { .. } => "set policy".into(),
        Command::FinishUserCheck { user, .. } => match state.user_check(*user).is_some_and(|row| row.token.is_some()) {
            true => "refresh user".into(),
            false => "deny user".into(),
        },
        Command::Refound { .. } if state.has(Feature::LastingAudit) => "restore".into(),
        other => other.name().replace('_', " "),
    }
}

/// The user who created the caller's key, or else the one for whom it acts.
fn person_behind<'a>(state: &'a State, by: &str) -> Option<&'a Arc<User>> {
    let prefix = Creator::key_prefix(by)?;
    let key = state.api_key_by_prefix(prefix).filter(|_| state.has(Feature::KeyCreators))?;
    state.user(key.creator.as_ref().and_then(|creator| creator.user).or(key.user)?)
}

/// The caller and its address: `api key ab12… from 192.0.2.7`. Callers on the member itself have no address.
pub(super) fn actor(by: &str) -> (&str, &str) {
    match by.rsplit_once(" from ") {
        Some((who, from)) if from.parse::<std::net::IpAddr>().is_ok() => (who, from),
        _ => (by, ""),
    }
}

fn changes(earlier: &State, later: &State, learns_routes: &dyn Fn(&Node) -> bool) -> Vec<Json> {
    let (before, after) = (&earlier.tables, &later.tables);
    // No wildcard, so that a new table does not compile until it is decided whether people are told of its changes.
    #[rustfmt::skip]
    let Tables {
        clock: _, cluster: _, settings: _, nodes: _, users, services, pre_auth_keys, api_keys, policies, logins,
        ssh_checks, members, join_tokens, secrets, webhooks, relay_hosts, derp_regions,
        // Compared as the lock.
        lock_updates: _, disabled_locks: _,
        // They follow from the tables above, or their keys are secrets.
        primaries: _, placements: _, freed_addresses: _, retired_names: _, deleted_nodes: _, settings_history: _,
        authorities: _, certificates: _, regional_routers: _,
        // What nodes and members do by themselves.
        finding_history: _, node_outages: _, online_history: _, client_updates: _,
        presences: _, requests: _, sign_ins: _, audit: _, node_events: _, text_records: _, drill_writers: _,
        user_checks: _, terms: _,
    } = after;
    let mut changes = Vec::new();
    if !earlier.has_same_lock(later) || earlier.is_lock_allowed() != later.is_lock_allowed() {
        let [old, new] = [earlier, later].map(fields::of_lock);
        push(&mut changes, "tailnet lock", String::new(), Some(&old), Some(&new));
    }
    if after.clock.now < before.clock.now {
        let [old, new] = [before, after].map(|tables| vec![("time", Json::Text(tables.clock.now.to_string()))]);
        push(&mut changes, "cluster", String::new(), Some(&old), Some(&new));
    }
    compare(&mut changes, "user", &before.users, users);
    compare_nodes(&mut changes, before, after, learns_routes);
    compare(&mut changes, "service", &before.services, services);
    compare(&mut changes, "pre-auth key", &before.pre_auth_keys, pre_auth_keys);
    compare(&mut changes, "api key", &before.api_keys, api_keys);
    compare(&mut changes, "policy", &before.policies, policies);
    compare(&mut changes, "login", &before.logins, logins);
    compare(&mut changes, "ssh check", &before.ssh_checks, ssh_checks);
    compare(&mut changes, "member", &before.members, members);
    compare(&mut changes, "join token", &before.join_tokens, join_tokens);
    compare(&mut changes, "secret", &before.secrets, secrets);
    compare(&mut changes, "webhook", &before.webhooks, webhooks);
    compare(&mut changes, "relay host", &before.relay_hosts, relay_hosts);
    compare(&mut changes, "relay region", &before.derp_regions, derp_regions);
    if !Arc::ptr_eq(&before.settings, &after.settings) {
        push(&mut changes, "settings", String::new(), Some(&before.settings.facts()), Some(&after.settings.facts()));
    }
    if before.cluster.feature_level != after.cluster.feature_level {
        let level = |level: u32| vec![("feature_level", Json::Number(u64::from(level)))];
        let (old, new) = (level(before.cluster.feature_level), level(after.cluster.feature_level));
        push(&mut changes, "cluster", String::new(), Some(&old), Some(&new));
    }
    changes
}

/// Each attribute is an object of its own, so that an entry shows only the one that changed.
fn compare_nodes(changes: &mut Vec<Json>, before: &Tables, after: &Tables, learns_routes: &dyn Fn(&Node) -> bool) {
    for item in before.nodes.diff(&after.nodes) {
        let (id, rows) = match item {
            DiffItem::Add(id, new) => (id, [None, Some(new)]),
            DiffItem::Update { old: (id, old), new: (_, new) } => (id, [Some(old), Some(new)]),
            DiffItem::Remove(id, old) => (id, [Some(old), None]),
        };
        let is_connector = rows.iter().flatten().any(|node| learns_routes(node));
        let facts = |node: &Arc<Node>| if is_connector { without_learned_routes(node).facts() } else { node.facts() };
        let [old, new] = rows.map(|node| node.map(facts));
        push(changes, "node", id.to_string(), old.as_ref(), new.as_ref());
        for name in rows.iter().flatten().flat_map(|node| node.attributes.keys()).collect::<BTreeSet<_>>() {
            let [old, new] = rows.map(|node| Some(node?.attributes.get(name)?.facts()));
            push(changes, "attribute", format!("{id}/{name}"), old.as_ref(), new.as_ref());
        }
    }
}

fn without_learned_routes(node: &Node) -> Node {
    let mut node = node.clone();
    node.approved_routes.retain(|route| !primaries::is_single_address(route));
    node
}

fn compare<K: Ord + Clone + fmt::Display, V: AuditFields + PartialEq>(
    changes: &mut Vec<Json>,
    object: &'static str,
    before: &OrdMap<K, Arc<V>>,
    after: &OrdMap<K, Arc<V>>,
) {
    if before.ptr_eq(after) {
        return;
    }
    for item in before.diff(after) {
        let (key, old, new) = match item {
            DiffItem::Add(key, new) => (key, None, Some(new)),
            DiffItem::Update { old: (key, old), new: (_, new) } => (key, Some(old), Some(new)),
            DiffItem::Remove(..) if !V::NOTIFIED_WHEN_GONE => continue,
            DiffItem::Remove(key, old) => (key, Some(old), None),
        };
        let (old, new) = (old.map(|row| row.facts()), new.map(|row| row.facts()));
        push(changes, object, key.to_string(), old.as_ref(), new.as_ref());
    }
}

/// For a changed object only the fields that differ are logged; for a new or deleted one all of them.
fn push(
    changes: &mut Vec<Json>,
    object: &'static str,
    id: String,
    before: Option<&FieldList>,
    after: Option<&FieldList>,
) {
    let find = |facts: Option<&FieldList>, name: &str| {
        let found = facts.and_then(|facts| facts.iter().find(|(known, _)| *known == name));
        found.map_or(Json::Null, |(_, fact)| fact.clone())
    };
    let describe = |facts: Option<&FieldList>, other: Option<&FieldList>| {
        let fields = facts?.iter().filter(|(name, fact)| find(other, name) != *fact).cloned().collect::<FieldList>();
        (!fields.is_empty()).then_some(Json::Object(fields))
    };
    let (before, after) = match (describe(before, after), describe(after, before)) {
        (None, None) => return,
        (before, after) => (before.unwrap_or(Json::Null), after.unwrap_or(Json::Null)),
    };
    changes.push(Json::Object(vec![
        ("object", Json::Text(object.to_owned())),
        ("id", Json::Text(id)),
        ("before", before),
        ("after", after),
    ]));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_actor_is_taken_apart() {
        assert_eq!(actor("api key abc from 192.0.2.7"), ("api key abc", "192.0.2.7"));
        assert_eq!(actor("oidc ann from x from 2001:db8::1"), ("oidc ann from x", "2001:db8::1"));
        assert_eq!(actor("oidc ann from nowhere"), ("oidc ann from nowhere", ""));
        assert_eq!(actor("cli"), ("cli", ""));
    }
}
