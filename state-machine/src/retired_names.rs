//! The names of deleted nodes and services. People and programs still connect to them, and whoever has such a name gets
//! that traffic and a certificate. So it is kept for the former owner, who may deploy the server again.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{Feature, dns_names, eviction, model::*, state::State};

/// How long the name of a deleted node or service is kept. The target of an alias is kept for as long as the alias.
const RETIRED_NAME_LIFETIME: Duration = Duration::from_secs(90 * 24 * 3_600);
/// How many such names are kept.
const RETIRED_NAMES_MAX: usize = 4_096;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RetiredName {
    pub at: Timestamp,
    /// Only without tags.
    pub user: Option<UserId>,
    pub tags: BTreeSet<String>,
}

/// The owner of a node that asks for a name.
#[derive(Clone, Copy)]
pub(crate) struct Claimant<'a> {
    pub user: Option<UserId>,
    pub tags: &'a BTreeSet<String>,
    /// [`Node::claimed_tags`].
    pub claimed_tags: &'a BTreeSet<String>,
}

impl<'a> Claimant<'a> {
    pub fn of(node: &'a Node) -> Claimant<'a> {
        Claimant { user: node.user, tags: &node.tags, claimed_tags: &node.claimed_tags }
    }
}

impl State {
    /// The labels in the DNS settings that a node cannot choose. The target of an alias is left to servers, because one
    /// that is deployed again must get its name back. A tag that a person has requested does not make a server.
    pub(crate) fn configured_names(&self, claimant: Claimant) -> BTreeSet<String> {
        let is_strict = self.has(Feature::ProtectedNames);
        let is_server = claimant.tags.iter().any(|tag| !is_strict || !claimant.claimed_tags.contains(tag));
        let mut names = dns_names::reserved_labels(self.settings(), is_server);
        if is_strict && !is_server && !claimant.tags.is_empty() {
            let always = dns_names::reserved_labels(self.settings(), true);
            let was_own = |name: &str| self.tables.retired_names.get(name).is_some_and(|row| row.belongs_to(claimant));
            names.retain(|name| always.contains(name) || !was_own(name));
        }
        names
    }

    /// Whether the name is kept for another owner.
    pub(crate) fn is_name_retired(&self, name: &str, claimant: Claimant) -> bool {
        self.tables.retired_names.get(name).is_some_and(|row| {
            !row.belongs_to(claimant)
                && (self.now().since(row.at) < RETIRED_NAME_LIFETIME || self.is_alias_target(name))
        })
    }

    pub(crate) fn retire_name_of(&mut self, node: &Node) {
        if !node.ephemeral || self.is_alias_target(&node.given_name) {
            self.retire_name(&node.given_name, node.user.filter(|_| !node.is_tagged()), node.tags.clone());
        }
    }

    pub(crate) fn retire_name(&mut self, name: &str, user: Option<UserId>, tags: BTreeSet<String>) {
        if !self.has(Feature::ProtectedNames) {
            return;
        }
        if self.tables.retired_names.len() >= RETIRED_NAMES_MAX {
            let rows = eviction::of_largest_source(&self.tables.retired_names, |(_, row)| (row.user, row.tags.first()));
            let oldest = rows.into_iter().min_by_key(|(_, row)| row.at).map(|(name, _)| name.clone());
            oldest.into_iter().for_each(|name| _ = self.tables.retired_names.remove(&name));
        }
        self.tables.retired_names.insert(name.to_owned(), Arc::new(RetiredName { at: self.now(), user, tags }));
    }

    fn is_alias_target(&self, name: &str) -> bool {
        dns_names::alias_targets(self.settings()).any(|target| target == name)
    }
}

impl RetiredName {
    fn belongs_to(&self, claimant: Claimant) -> bool {
        !self.tags.is_disjoint(claimant.tags) || (self.user.is_some() && self.user == claimant.user)
    }
}
