//! What was revoked between two states, and the commands that revoke it again after a restore of the earlier one.
//!
//! The commands only take access away: what the later state grants may be the reason for the restore.

use std::collections::BTreeSet;

use crate::{Command, Feature, ObjectKind, State, access::Rights, model::*};

/// One loss of access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revocation {
    pub what: ObjectKind,
    /// Such as `user alice was suspended`.
    pub text: String,
    /// None if the earlier state cannot express it.
    pub command: Option<Command>,
}

type Found = Vec<(&'static str, Command)>;

impl State {
    pub fn revocations_in(&self, later: &State) -> Vec<Revocation> {
        let mut all = Vec::new();
        let mut add = |what: ObjectKind, name: &str, found: Found| {
            all.extend(found.into_iter().map(|(event, command)| Revocation {
                what,
                text: format!("{what} {name} {event}"),
                command: Some(command).filter(|command| self.admits(command).is_ok()),
            }));
        };
        for key in self.api_keys().values().filter(|key| !key.is_expired(later.now())) {
            add(ObjectKind::ApiKey, &key.prefix, of_api_key(key, later));
        }
        for key in self.pre_auth_keys().values().filter(|key| key.is_usable(later.now())) {
            let has_ended = later.pre_auth_key(key.id).is_none_or(|new| new.expiration != key.expiration);
            let found = has_ended.then_some(("was deleted or expired", Command::ExpirePreAuthKey { id: key.id }));
            add(ObjectKind::PreAuthKey, &key.prefix, Vec::from_iter(found));
        }
        for user in self.users().values() {
            add(ObjectKind::User, &user.name, of_user(user, later));
        }
        for node in self.nodes().values() {
            add(ObjectKind::Node, &node.given_name, self.of_node(node, later));
        }
        for id in self.webhooks().keys().filter(|id| !later.webhooks().contains_key(*id)) {
            add(ObjectKind::Webhook, id, vec![("was deleted", Command::DeleteWebhook { id: id.clone() })]);
        }
        for (name, host) in self.relay_hosts().iter().filter(|(_, host)| host.joined.is_some()) {
            if later.relay_hosts().get(name).is_none_or(|now| now.region_id != host.region_id) {
                add(
                    ObjectKind::RelayHost,
                    name,
                    vec![("was deleted", Command::DeleteRelayHost { name: name.clone() })],
                );
            }
        }
        all
    }

    fn of_node(&self, old: &Node, later: &State) -> Found {
        let node = old.id;
        let Some(new) = later.node(node) else { return vec![("was deleted", Command::DeleteNode { node })] };
        let mut found = Vec::new();
        if new.expiry.is_some_and(|end| old.expiry.is_none_or(|before| end < before)) {
            found.push(("was expired", Command::SetNodeExpiry { node, expiry: new.expiry }));
        }
        let hold = Command::SetNodeApproval { node, approved: false };
        if new.unapproved && !old.unapproved {
            found.push(("lost its approval", hold));
        } else if new.has_other_owner_than(old) || !old.tags.is_subset(&new.tags) {
            found.push(("lost its user or a tag (if repeated, it awaits approval)", hold));
        }
        let routes = &old.approved_routes & &new.approved_routes;
        if routes != old.approved_routes {
            let (approve, withdraw) = (Some(BTreeSet::new()), Some(&old.approved_routes - &routes));
            found.push((
                "lost approved routes",
                match self.has(Feature::CallersInLog) {
                    true => Command::EditRoutes { node, approve, withdraw },
                    false => Command::ApproveRoutes { node, routes },
                },
            ));
        }
        for (name, attribute) in &old.attributes {
            if new.attributes.get(name).is_none_or(|now| now.value != attribute.value) {
                found.push(("lost a posture attribute", Command::DeleteNodeAttribute { node, name: name.clone() }));
            }
        }
        for service in
            self.services().values().filter(|service| old.is_tagged() && service.approved_hosts.contains(&node))
        {
            if later.service(&service.name).is_some_and(|now| !now.approved_hosts.contains(&node)) {
                found.push((
                    "lost its approval for a service",
                    Command::SetServiceApproval { name: service.name.clone(), node, approved: false },
                ));
            }
        }
        found
    }
}

fn of_api_key(old: &ApiKey, later: &State) -> Found {
    let prefix = old.prefix.clone();
    let is_narrower = |new: &ApiKey| {
        !Rights::of_scopes(&new.scopes).covers(&Rights::of_scopes(&old.scopes))
            || (!new.tags.is_empty() && (old.tags.is_empty() || !old.tags.is_subset(&new.tags)))
            || new.federation != old.federation
    };
    match later.api_keys().get(&old.id) {
        None => vec![("was deleted", Command::DeleteApiKey { prefix })],
        Some(new) if new.is_expired(later.now()) => vec![("was expired", Command::ExpireApiKey { prefix })],
        Some(new) if is_narrower(new) => {
            vec![("was restricted (if repeated, it is expired)", Command::ExpireApiKey { prefix })]
        }
        Some(_) => Vec::new(),
    }
}

fn of_user(old: &User, later: &State) -> Found {
    let user = old.id;
    let Some(new) = later.user(user) else {
        return vec![("was deleted (if repeated, the user is suspended)", Command::SuspendUser { user })];
    };
    let mut found =
        Vec::from_iter((new.suspended && !old.suspended).then_some(("was suspended", Command::SuspendUser { user })));
    // Another issuer with the same subject is the same account.
    if !old.provider_id.is_empty() && old.provider_id.rsplit('/').next() != new.provider_id.rsplit('/').next() {
        found.push(("was unlinked from an identity", Command::LinkUser { user, provider_id: String::new() }));
    }
    let [before, after] = [old, new].map(|user| Rights::of_role(user.role));
    let manages_less = !old.delegation.users.is_subset(&new.delegation.users)
        || !old.delegation.tags.is_subset(&new.delegation.tags)
        || !old.delegation.role_tags.is_subset(&(&new.delegation.role_tags | &new.delegation.tags));
    if !after.covers(&before) || (before.owner && !after.owner) || (manages_less && !after.is_admin()) {
        let role = if before.covers(&after) && new.role != Role::DelegatedAdmin { new.role } else { Role::Member };
        found.push(("was demoted", Command::SetUserRole { user, role, delegation: Delegation::default() }));
    }
    found
}
