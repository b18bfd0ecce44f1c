//! How registration differed at the levels that exist only in replay.

use std::{collections::BTreeSet, sync::Arc};

use super::{NodeOwner, permit};
use crate::{
    Feature,
    apply::invalid,
    command::ClientRegistration,
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

impl State {
    /// A key's tags applied only to nodes without tags, and clients could not ask for tags. None at later levels.
    pub(super) fn register_with_key_at_level_5(
        &mut self,
        client: &ClientRegistration,
        known: Option<&Arc<Node>>,
        (prefix, secret): (&str, &[u8; 32]),
    ) -> Option<CommandResult> {
        (!self.has(Feature::KeyDecidesOwner)).then(|| {
            if let Some(node) = known.filter(|node| !self.is_expired(node.id)) {
                self.refresh(node, client);
                return Ok(Outcome::Registered(node.id));
            }
            let key = self.valid_pre_auth_key(prefix, secret)?;
            let nodes = self.nodes_of_machine(&client.machine_key);
            let node = match (known.or(nodes.iter().find(|node| !key.tags.is_empty() && node.is_tagged())), &nodes[..])
            {
                (Some(node), _) => Some(node.clone()),
                (None, _) if key.tags.is_empty() => self.node_of_user_on(&nodes, key.user),
                (None, [] | [_]) => nodes.first().cloned(),
                (None, several) => {
                    return Err(invalid(ObjectKind::Node, reason::several_users_on_machine(several.len())));
                }
            };
            let requested = &client.hostinfo.request_tags;
            let owner = match &node {
                Some(node) if node.is_tagged() => (node.user, node.tags.clone()),
                None if !requested.is_empty() => {
                    return Err(Refusal::TagsNotPermitted { tags: requested.iter().cloned().collect() });
                }
                _ => (key.user.filter(|_| key.tags.is_empty()), key.tags.clone()),
            };
            self.admit_with_key(client, key, node, owner)
        })
    }

    /// A client could also ask for any tag of the key's user, or of the node. None at later levels.
    pub(super) fn owner_at_level_6(
        &self,
        key: &PreAuthKey,
        requested: &BTreeSet<String>,
        node: Option<&Node>,
    ) -> Option<Result<NodeOwner, Refusal>> {
        (!self.has(Feature::TagsFromOneSource)).then(|| {
            let person = key.user.and_then(|user| self.user(user));
            let has = |tag: &String| key.tags.is_empty() && node.is_some_and(|node| node.tags.contains(tag));
            let owns = |tag: &String| {
                let tag = BTreeSet::from([tag.clone()]);
                self.check_tags(&tag).is_ok() && person.is_some_and(|person| self.may_bring_tags(person, &tag))
            };
            permit(requested, |tag| key.tags.contains(tag) || has(tag) || owns(tag))?;
            let mut tags: BTreeSet<String> = key.tags.union(requested).cloned().collect();
            let user = key.user.filter(|_| key.tags.is_empty());
            if let Some(node) = node.filter(|node| user.is_some() && node.user == user) {
                tags.extend(node.tags.iter().cloned());
            }
            self.check_tags(&tags).map_err(|why| invalid(ObjectKind::Tag, why))?;
            Ok((user, tags))
        })
    }

    /// Below level 7, a new owner needed no approval. At level 7, `put_node` did not yet end the approvals of routes.
    pub(super) fn renew_as_below_level_8(&self, node: &Node, next: &mut Node, is_approved: bool, changes_hands: bool) {
        if !self.has(Feature::TagsFromOneSource) {
            next.unapproved = node.unapproved && !is_approved;
        } else if changes_hands && !self.has(Feature::ApprovalOrigins) {
            next.approved_routes.clear();
        }
    }

    pub(super) fn records_claimed_tags(&self) -> bool {
        self.has(Feature::TagsFromOneSource)
    }

    pub(super) fn registration_marks_seen(&self) -> bool {
        self.has(Feature::RegistrationMarksSeen)
    }

    /// Earlier levels did not record where a tag came from. One that the node asked for and that its user owns is taken
    /// to be claimed, so that it ends with the ownership.
    pub(in crate::apply) fn record_claimed_tags(&mut self) {
        let claims = self.nodes().values().filter_map(|node| {
            let user = self.user(node.user?)?;
            let requested = node.tags.intersection(&node.hostinfo.request_tags);
            let owned = requested.filter(|tag| self.may_bring_tags(user, &BTreeSet::from([(*tag).clone()])));
            let claimed_tags: BTreeSet<String> = owned.cloned().collect();
            (!claimed_tags.is_empty()).then(|| Node { claimed_tags, ..(**node).clone() })
        });
        for node in claims.collect::<Vec<_>>() {
            self.put_node(node);
        }
    }
}
