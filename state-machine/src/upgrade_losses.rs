//! Who loses access when the cluster is raised to its next feature level.

use std::collections::{BTreeMap, BTreeSet};

use policy::{Policy, UserRole};

use crate::{Command, FEATURE_LEVEL, Feature, SERVING_LEVEL, model::*, state::State};

/// Access that ends with the upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeLoss {
    /// The user leaves `autogroup:admin`.
    Admin { user: UserId },
    /// The policy contains a name that an older user has too.
    Name { user: UserId, name: String, oldest: UserId },
    /// A key with tags no longer gives the other tags that its user owns.
    KeyTags { key: PreAuthKeyId, tags: Vec<String> },
    /// The node has tags that its user will no longer own; its next login is without them.
    NodeTags { node: NodeId, tags: Vec<String> },
}

impl State {
    /// Found by comparing what the policy makes of each user now and after the raise. Old data is raised only so far that it
    /// can be served.
    pub fn upgrade_losses(&self, policy: &Policy) -> Vec<UpgradeLoss> {
        if self.feature_level() >= FEATURE_LEVEL {
            return Vec::new();
        }
        let mut after = self.clone();
        after.enter_level(if self.feature_level() < SERVING_LEVEL { SERVING_LEVEL } else { FEATURE_LEVEL });
        let (names_admins, names) = (policy.names_role(UserRole::Admin), policy.user_names().collect::<BTreeSet<_>>());
        let mut losses = Vec::new();
        for (row, later) in self.users().values().zip(after.users().values()) {
            let (was, will_be) = (self.inventory_user(row), after.inventory_user(later));
            if names_admins && was.role >= UserRole::Admin && will_be.role < UserRole::Admin {
                losses.push(UpgradeLoss::Admin { user: row.id });
            }
            for name in will_be.taken_names.difference(&was.taken_names).filter(|name| names.contains(*name)) {
                let oldest = after.users_called(name).next().map_or(row.id, |user| user.id);
                losses.push(UpgradeLoss::Name { user: row.id, name: name.clone(), oldest });
            }
            let mut is_lost = BTreeMap::new();
            for node in self.nodes_of_user(row.id) {
                let lost = node.tags.intersection(&node.hostinfo.request_tags).filter(|tag| {
                    let loses = || policy.may_own_tag(&was, tag) && !policy.may_own_tag(&will_be, tag);
                    *is_lost.entry(*tag).or_insert_with(loses)
                });
                let tags: Vec<String> = lost.cloned().collect();
                if !tags.is_empty() {
                    losses.push(UpgradeLoss::NodeTags { node: node.id, tags });
                }
            }
            for key in self.pre_auth_keys_of(row.id).filter(|key| !key.tags.is_empty() && key.is_usable(self.now())) {
                let owned = policy.tags().filter(|tag| !key.tags.contains(*tag) && policy.may_own_tag(&was, tag));
                let tags: Vec<String> = owned.map(str::to_owned).collect();
                if !tags.is_empty() && self.has(Feature::KeyDecidesOwner) && !self.has(Feature::TagsFromOneSource) {
                    losses.push(UpgradeLoss::KeyTags { key: key.id, tags });
                }
            }
        }
        losses
    }

    /// The same as a sentence each.
    pub fn describe_upgrade_losses(&self, policy: &Policy) -> Vec<String> {
        let name = |id| self.user(id).map_or("", |user| user.name.as_str());
        let sentence = |loss| match loss {
            UpgradeLoss::Admin { user } => format!("{} loses the rules for autogroup:admin", name(user)),
            UpgradeLoss::Name { user, name: shared, oldest } => {
                format!("{} loses the rules for {shared}, which will match only {}", name(user), name(oldest))
            }
            UpgradeLoss::KeyTags { key, tags } => {
                format!("pre-auth key {key} can no longer assign {}", tags.join(", "))
            }
            UpgradeLoss::NodeTags { node, tags } => {
                format!(
                    "node {node} keeps {} only until its next login, because its user is not a tag owner",
                    tags.join(", ")
                )
            }
        };
        self.upgrade_losses(policy).into_iter().map(sentence).collect()
    }

    /// The users who leave `autogroup:admin` unless a person makes them administrators. No other loss leaves a choice.
    pub fn users_losing_admin(&self) -> Vec<&User> {
        let losses = self.policy_in_force().map(|policy| self.upgrade_losses(policy)).unwrap_or_default();
        let users = losses.into_iter().filter_map(|loss| match loss {
            UpgradeLoss::Admin { user } => self.user(user).map(|user| &**user),
            _ => None,
        });
        users.collect()
    }

    /// Makes these users administrators, once the level has been raised. An owner stays one.
    pub fn commands_to_appoint(&self, admins: &[UserId]) -> Vec<Command> {
        let others = admins.iter().filter(|id| self.user(**id).is_some_and(|user| user.role != Role::Owner));
        others
            .map(|&user| Command::SetUserRole { user, role: Role::Admin, delegation: Delegation::default() })
            .collect()
    }
}
