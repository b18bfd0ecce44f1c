//! Registration with a key, and what all ways to register have in common.
//!
//! Clients repeat their registration whenever they start or reconnect. So the key of a registered node is not checked
//! again, which makes one-time keys usable in containers. If a key is checked, it decides about the owner of the node;
//! if it does not allow that, the registration is refused and the node stays unchanged.

mod old_levels;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tailcfg::{HOSTINFO_BYTES_MAX, ROUTES_MAX, TAGS_MAX, TEXT_BYTES_MAX};

use super::{check_text, invalid};
use crate::{
    allocate::ChosenAddresses,
    command::ClientRegistration,
    model::*,
    mutants,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    retired_names::Claimant,
    state::State,
};

impl State {
    pub(super) fn register_with_key(
        &mut self,
        client: ClientRegistration,
        prefix: &str,
        secret_sha256: [u8; 32],
    ) -> CommandResult {
        check_client(&client)?;
        let known = self.node_of_client(&client)?;
        if let Some(answer) = self.register_with_key_at_level_5(&client, known.as_ref(), (prefix, &secret_sha256)) {
            return answer;
        }
        if let Some(node) = &known
            && !self.is_expired(node.id)
            && !self.key_gives_other_tags(&client, node, (prefix, &secret_sha256))
        {
            let id = node.id;
            self.refresh(node, &client);
            return Ok(Outcome::Registered(id));
        }

        let key = self.valid_pre_auth_key(prefix, &secret_sha256)?;
        let node = self.node_this_key_renews(&client, known, &key)?;
        let owner = self.whose(&key, &client.hostinfo.request_tags, node.as_deref())?;
        self.admit_with_key(&client, key, node, owner)
    }

    /// Renews the node, or adds one.
    fn admit_with_key(
        &mut self,
        client: &ClientRegistration,
        key: PreAuthKey,
        node: Option<Arc<Node>>,
        (user, tags): NodeOwner,
    ) -> CommandResult {
        let claimed_tags = self.claimed_tags(user, &tags, node.as_deref());
        let owner = NodeAssignment {
            user,
            tags,
            method: RegisterMethod::AuthKey,
            pre_auth_key: Some(key.id),
            ephemeral: key.ephemeral || client.ephemeral,
            granted: self.expiry_by_key(&key),
            requested_expiry: client.expiry,
            approved: key.approves(),
            origin: self.origin_of_nodes(&key),
            claimed_tags,
        };
        let id = match node {
            Some(node) => self.renew(&node, client, owner),
            None => self.enter(client, owner)?,
        };
        if !key.used {
            self.put_pre_auth_key(PreAuthKey { used: true, ..key });
        }
        Ok(Outcome::Registered(id))
    }

    /// With a key that users created for themselves, `node.expiry` counts from its creation: otherwise it would renew
    /// their nodes without the login provider.
    fn expiry_by_key(&self, key: &PreAuthKey) -> Option<Timestamp> {
        let secs = self.settings().node_expiry_secs;
        (key.self_service && secs > 0).then(|| key.created_at.after(Duration::from_secs(secs)))
    }

    /// The node with the client's node key; refused if that belongs to another machine.
    pub(super) fn node_of_client(&self, client: &ClientRegistration) -> Result<Option<Arc<Node>>, Refusal> {
        match self.node_by_key(&client.node_key) {
            Some(node) if node.machine_key != client.machine_key => Err(Refusal::WrongMachine),
            node => Ok(node.cloned()),
        }
    }

    /// Whether a registered node asks for tags that it did not ask for before, and that its user may give it. It gets
    /// them with a new login or a valid key. Tags that the user may not give change nothing.
    pub fn asks_for_new_tags(&self, node: &Node, asked: &BTreeSet<String>) -> bool {
        let user = node.user.and_then(|user| self.user(user));
        *asked != node.hostinfo.request_tags
            && !asked.is_subset(&node.tags)
            && user.is_some_and(|user| self.may_bring_tags(user, asked))
    }

    /// Whether a registered node presents a valid key that gives it other tags: another key than its first one, with
    /// other tags, or any key together with new tags that the client asks for. An invalid key is ignored here.
    fn key_gives_other_tags(
        &self,
        client: &ClientRegistration,
        node: &Node,
        (prefix, secret): (&str, &[u8; 32]),
    ) -> bool {
        let Ok(key) = self.valid_pre_auth_key(prefix, secret) else { return false };
        let own = node.pre_auth_key.and_then(|id| self.pre_auth_key(id));
        let other_key = !key.tags.is_empty()
            && own.is_none_or(|own| own.id != key.id)
            && key.tags != *own.map_or(&node.tags, |own| &own.tags);
        let asked = &client.hostinfo.request_tags;
        (other_key || self.asks_for_new_tags(node, asked)) && self.whose(&key, asked, Some(node)).is_ok()
    }

    /// Whether the user owns the tag now, or an administrator has put it on this node of the user.
    pub(super) fn may_log_in_with_tag(&self, user: &User, tag: &String, node: Option<&Node>) -> bool {
        let alone = BTreeSet::from([tag.clone()]);
        is_assigned(Some(user.id), tag, node) || (self.check_tags(&alone).is_ok() && self.may_bring_tags(user, &alone))
    }

    /// [`Node::claimed_tags`] after a login.
    pub(super) fn claimed_tags(
        &self,
        user: Option<UserId>,
        tags: &BTreeSet<String>,
        node: Option<&Node>,
    ) -> BTreeSet<String> {
        let is_recorded = user.is_some() && self.records_claimed_tags();
        tags.iter().filter(|tag| is_recorded && !is_assigned(user, tag, node)).cloned().collect()
    }

    /// The owner of a node that registers with a key: the key's tags, or its user, whose node keeps the tags that it may
    /// have.
    fn whose(&self, key: &PreAuthKey, requested: &BTreeSet<String>, node: Option<&Node>) -> Result<NodeOwner, Refusal> {
        if let Some(owner) = self.owner_at_level_6(key, requested, node) {
            return owner;
        }
        let Some(person) = key.user.and_then(|user| self.user(user)).filter(|_| key.tags.is_empty()) else {
            return permit(requested, |tag| key.tags.contains(tag)).map(|()| (None, key.tags.clone()));
        };
        let may_have = |tag: &String| self.may_log_in_with_tag(person, tag, node);
        permit(requested, may_have)?;
        let own = node.filter(|node| node.user == key.user).into_iter().flat_map(|node| &node.tags);
        let tags = own.filter(|tag| may_have(tag)).chain(requested).cloned().collect();
        self.check_tags(&tags).map_err(|why| invalid(ObjectKind::Tag, why))?;
        Ok((key.user, tags))
    }

    /// The node of the machine that registers again: the one with this node key, the one with the same owner, or, for a
    /// key with tags, the machine's only node (which then belongs to the tags).
    fn node_this_key_renews(
        &self,
        client: &ClientRegistration,
        known: Option<Arc<Node>>,
        key: &PreAuthKey,
    ) -> Result<Option<Arc<Node>>, Refusal> {
        if known.is_some() {
            return Ok(known);
        }
        if key.tags.is_empty() {
            return key.user.map_or(Ok(None), |user| self.node_this_login_renews(client, user));
        }
        let nodes = self.nodes_of_machine(&client.machine_key);
        if let Some(tagged) = nodes.iter().find(|node| node.is_tagged()) {
            return Ok(Some(tagged.clone()));
        }
        match nodes.as_slice() {
            [] => Ok(None),
            [only] => Ok(Some(only.clone())),
            several => match several.iter().find(|node| node.node_key == client.old_node_key) {
                Some(replaced) => Ok(Some(replaced.clone())),
                None => Err(invalid(ObjectKind::Node, reason::several_users_on_machine(several.len()))),
            },
        }
    }

    /// The user's own node first, then a tagged one that the user registered.
    pub(super) fn node_of_user_on(&self, nodes: &[Arc<Node>], user: Option<UserId>) -> Option<Arc<Node>> {
        let user = Some(user?);
        let of_user = |tagged: bool| nodes.iter().find(|node| node.user == user && node.is_tagged() == tagged);
        of_user(false).or_else(|| of_user(true)).cloned()
    }

    /// Adds a node with id, addresses and name. Refuses before it changes anything.
    pub(super) fn enter(&mut self, client: &ClientRegistration, owner: NodeAssignment) -> Result<NodeId, Refusal> {
        let reach = self.reach_of(owner.user, &owner.tags);
        let chosen: ChosenAddresses = self.choose_addresses(&reach, client.seed)?;
        let claimant = Claimant { user: owner.user, tags: &owner.tags, claimed_tags: &owner.claimed_tags };
        let given_name = self.name_for_new_node(&client.hostname, &client.hostinfo, claimant);
        let facts = self.cluster_mut();
        facts.last_node += 1;
        let mut id = NodeId(facts.last_node);
        if mutants::is_active("node-id-reuse") {
            let highest = self.nodes().keys().next_back().map_or(0, |id| id.0);
            id = NodeId(highest + 1);
        }
        self.addresses_given(chosen, &reach);
        let node = Node {
            id,
            machine_key: client.machine_key,
            node_key: client.node_key,
            nl_key: client.nl_key,
            key_signature: self.take_signature(client, None),
            ipv4: chosen.ipv4,
            ipv6: chosen.ipv6,
            hostname: client.hostname.clone(),
            given_name,
            expiry: self.expiry_for(&owner),
            unapproved: self.needs_approval(&owner),
            origin: owner.origin,
            claimed_tags: owner.claimed_tags,
            user: owner.user,
            tags: owner.tags,
            register_method: owner.method,
            pre_auth_key: owner.pre_auth_key,
            ephemeral: owner.ephemeral,
            created_at: self.now(),
            hostinfo: client.hostinfo.clone(),
            capability_version: client.capability_version,
            ..Node::default()
        };
        self.put_node(self.with_approvals(node));
        self.inherit_name(id);
        Ok(id)
    }

    /// An existing node registers again: it keeps id, addresses and name.
    pub(super) fn renew(&mut self, node: &Node, client: &ClientRegistration, owner: NodeAssignment) -> NodeId {
        let expiry = self.expiry_for(&owner).filter(|_| !node.expiry_disabled || owner.user != node.user);
        // What an administrator approved for one owner does not pass to a user who logs in on the same machine.
        let changes_hands = owner.user.is_some() && owner.user != node.user;
        let gains_tags = owner.user.is_none() && !owner.tags.is_subset(&node.tags);
        let waits =
            (node.unapproved && !owner.approved) || ((changes_hands || gains_tags) && self.needs_approval(&owner));
        let mut next = Node {
            node_key: client.node_key,
            nl_key: client.nl_key,
            user: owner.user,
            tags: owner.tags,
            register_method: owner.method,
            pre_auth_key: owner.pre_auth_key,
            ephemeral: owner.ephemeral,
            expiry,
            unapproved: waits,
            origin: super::origins::union(&node.origin, owner.origin),
            claimed_tags: owner.claimed_tags,
            ..node.clone()
        };
        self.renew_as_below_level_8(node, &mut next, owner.approved, changes_hands);
        next.key_signature = self.take_signature(client, Some(node));
        self.copy_client_fields(&mut next, client);
        self.put_node(self.with_approvals(next));
        self.mark_seen_if_ephemeral(node.id);
        node.id
    }

    /// An ephemeral node that registers again is not idle, even before it opens its stream.
    fn mark_seen_if_ephemeral(&mut self, id: NodeId) {
        if !self.registration_marks_seen() || !self.node(id).is_some_and(|node| node.ephemeral) {
            return;
        }
        let known = self.known_presence(id);
        if known.session.is_none() {
            self.put_presence(id, Presence { last_seen: Some(self.now()), ..known });
        }
    }

    /// Updates a registered node that repeats its registration.
    pub(super) fn refresh(&mut self, node: &Node, client: &ClientRegistration) {
        let mut next = Node { key_signature: self.take_signature(client, Some(node)), ..node.clone() };
        self.copy_client_fields(&mut next, client);
        let next = self.with_approvals(next);
        if next != *node {
            self.put_node(next);
        }
        self.mark_seen_if_ephemeral(node.id);
    }

    fn copy_client_fields(&self, node: &mut Node, client: &ClientRegistration) {
        if !client.hostinfo.raw.is_empty() {
            node.hostinfo = client.hostinfo.clone();
        }
        if !client.hostname.is_empty() {
            self.take_hostname(node, client.hostname.clone());
        }
        if client.capability_version != 0 {
            node.capability_version = client.capability_version;
        }
    }

    /// The DNS label follows the host name unless an administrator has set it.
    pub(super) fn take_hostname(&self, node: &mut Node, hostname: String) {
        let (old, new) = (self.label_of(&node.hostname), self.label_of(&hostname));
        node.hostname = hostname;
        if old != new && !node.renamed && !self.is_placeholder(&new) {
            node.given_name = self.unique_name(&new, Some(node.id), Claimant::of(node));
        }
    }

    fn needs_approval(&self, owner: &NodeAssignment) -> bool {
        self.settings().node_approval && !owner.approved
    }

    /// Tagged nodes never expire. Others expire as the provider or the settings say, or earlier if the client asks.
    fn expiry_for(&self, owner: &NodeAssignment) -> Option<Timestamp> {
        if !owner.tags.is_empty() {
            return None;
        }
        let now = self.now();
        let secs = self.settings().node_expiry_secs;
        let rule = owner.granted.or_else(|| (secs > 0).then(|| now.after(Duration::from_secs(secs))));
        let requested_expiry = owner.requested_expiry.filter(|requested_expiry| *requested_expiry > now);
        [rule, requested_expiry].into_iter().flatten().min()
    }
}

/// Whether an administrator has put the tag on this node of the user.
fn is_assigned(user: Option<UserId>, tag: &String, node: Option<&Node>) -> bool {
    node.is_some_and(|node| node.user == user && node.tags.contains(tag) && !node.claimed_tags.contains(tag))
}

/// Refuses the requested tags that are not allowed.
fn permit(requested: &BTreeSet<String>, is_allowed: impl Fn(&String) -> bool) -> Result<(), Refusal> {
    let tags: Vec<String> = requested.iter().filter(|tag| !is_allowed(tag)).cloned().collect();
    if tags.is_empty() { Ok(()) } else { Err(Refusal::TagsNotPermitted { tags }) }
}

/// A user and tags. With tags, the user is the one who registered the node.
type NodeOwner = (Option<UserId>, BTreeSet<String>);

/// The owner and expiry of a node after a registration.
pub(super) struct NodeAssignment {
    pub user: Option<UserId>,
    pub tags: BTreeSet<String>,
    pub method: RegisterMethod,
    pub pre_auth_key: Option<PreAuthKeyId>,
    pub ephemeral: bool,
    /// The expiry from the login provider, which replaces the one from the settings.
    pub granted: Option<Timestamp>,
    /// The expiry that the client asks for; it can only be earlier.
    pub requested_expiry: Option<Timestamp>,
    /// An administrator registers the node, or has preauthorized its key.
    pub approved: bool,
    pub origin: Origin,
    pub claimed_tags: BTreeSet<String>,
}

pub(super) fn check_client(client: &ClientRegistration) -> Result<(), Refusal> {
    if client.machine_key.is_zero() || client.node_key.is_zero() {
        return Err(invalid(ObjectKind::Node, reason::registration_keys_missing()));
    }
    check_text(ObjectKind::Node, "host name", &client.hostname, TEXT_BYTES_MAX)?;
    check_hostinfo(&client.hostinfo)
}

/// The server shortens what clients send to these limits before it proposes anything.
pub(super) fn check_hostinfo(hostinfo: &Hostinfo) -> Result<(), Refusal> {
    if hostinfo.raw.len() > HOSTINFO_BYTES_MAX {
        return Err(invalid(ObjectKind::Node, reason::hostinfo_too_long(HOSTINFO_BYTES_MAX)));
    }
    if hostinfo.routable_ips.len() > ROUTES_MAX {
        return Err(invalid(ObjectKind::Route, reason::too_many_advertised_routes(ROUTES_MAX)));
    }
    if hostinfo.request_tags.len() > TAGS_MAX {
        return Err(invalid(ObjectKind::Tag, reason::too_many_requested_tags(TAGS_MAX)));
    }
    check_text(ObjectKind::Node, "operating system", &hostinfo.os, TEXT_BYTES_MAX)?;
    check_text(ObjectKind::Node, "client version", &hostinfo.ipn_version, TEXT_BYTES_MAX)
}
