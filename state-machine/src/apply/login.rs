//! Logins: nodes that join with a user's approval. A login is a row, so that any member can finish it.

use std::time::Duration;

use tailcfg::NodeKey;

use super::{
    check_text,
    feature_levels::Feature,
    invalid, not_found,
    register::{NodeAssignment, check_client},
};
use crate::{
    command::ClientRegistration,
    eviction::{address_block, of_largest_source},
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// How long a login is valid. Clients offer its URL for an hour less (`ipnlocal/local.go`, `authURLTime`), and open a
/// browser window for each new one.
const LOGIN_LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);

/// The lifetime below level 6; also how long a finished login is kept for clients that ask for its result.
const FINISHED_LOGIN_RETENTION: Duration = Duration::from_secs(15 * 60);

/// Anybody can start a login. When the limit is reached, the address with the most loses one.
const LOGINS_MAX: usize = 4_096;

/// The maximum size of the `Hostinfo` in a login, so that all logins together need at most 32 MiB. A longer one is left
/// out: the client sends it again with its first map request.
const LOGIN_HOSTINFO_BYTES_MAX: usize = 8 * 1024;

impl ClientRegistration {
    /// Leaves out what a login does not keep. Its routes and tags are in memory twice.
    pub fn shorten_for_login(&mut self) {
        let hostinfo = &mut self.hostinfo;
        if hostinfo.raw.len() + 32 * hostinfo.routable_ips.len() + tag_bytes(hostinfo) > LOGIN_HOSTINFO_BYTES_MAX {
            hostinfo.raw = "".into();
            hostinfo.routable_ips.clear();
        }
    }
}

fn tag_bytes(hostinfo: &Hostinfo) -> usize {
    hostinfo.request_tags.iter().map(|tag| 32 + tag.len()).sum()
}

fn registration_of(login: &Login, seed: u64) -> ClientRegistration {
    ClientRegistration {
        machine_key: login.machine_key,
        node_key: login.node_key,
        old_node_key: login.old_node_key,
        nl_key: login.nl_key,
        key_signature: login.key_signature.clone(),
        hostname: login.hostname.clone(),
        hostinfo: login.hostinfo.clone(),
        capability_version: login.capability_version,
        ephemeral: login.ephemeral,
        expiry: login.expiry,
        seed,
        source: None,
    }
}

impl State {
    pub(super) fn begin_login(&mut self, mut client: ClientRegistration, id: LoginId) -> CommandResult {
        check_client(&client)?;
        if let Some(node) = self.node_of_client(&client)? {
            if self.is_expired(node.id) {
                return Ok(Outcome::KeyExpired(node.id));
            }
            self.refresh(&node, &client);
            return Ok(Outcome::Registered(node.id));
        }
        if let Some(waiting) = self.waiting_login(&client) {
            return Ok(Outcome::Login(waiting));
        }
        if id.0.is_empty() || id.0.len() > 64 {
            return Err(invalid(ObjectKind::Login, reason::login_id_length()));
        }
        if self.login(&id).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::Login, name: id.0 });
        }

        if self.has(Feature::FairTables) {
            if tag_bytes(&client.hostinfo) > LOGIN_HOSTINFO_BYTES_MAX {
                return Err(invalid(ObjectKind::Tag, reason::hostinfo_too_long(LOGIN_HOSTINFO_BYTES_MAX)));
            }
            client.shorten_for_login();
        }
        // A login that has expired but was not removed yet is replaced.
        if let Some(old) = self.indexes.logins_by_keys.get(&(client.machine_key, client.node_key)).cloned() {
            self.drop_login(&old);
        }
        while self.logins().len() >= LOGINS_MAX
            && let Some(id) = self.login_to_drop()
        {
            self.drop_login(&id);
        }
        let now = self.now();
        let (mut hostinfo, mut lasts) = (client.hostinfo, FINISHED_LOGIN_RETENTION);
        if self.has(Feature::WeekLongLogins) {
            lasts = LOGIN_LIFETIME;
            if hostinfo.raw.len() > LOGIN_HOSTINFO_BYTES_MAX {
                hostinfo.raw = "".into();
            }
        }
        self.put_login(Login {
            id: id.clone(),
            machine_key: client.machine_key,
            node_key: client.node_key,
            old_node_key: client.old_node_key,
            nl_key: client.nl_key,
            key_signature: client.key_signature,
            hostname: client.hostname,
            hostinfo,
            capability_version: client.capability_version,
            ephemeral: client.ephemeral,
            expiry: client.expiry,
            source: client.source,
            created_at: now,
            expires_at: now.after(lasts),
            result: LoginResult::Waiting,
        });
        Ok(Outcome::Login(id))
    }

    /// The oldest of the machine that has the most, at the address that has the most.
    fn login_to_drop(&self) -> Option<LoginId> {
        let mut oldest_first = self.indexes.logins_by_age.keys().filter_map(|(_, id)| self.login(id));
        if !self.has(Feature::FairTables) {
            return oldest_first.next().map(|login| login.id.clone());
        }
        let of_address = of_largest_source(oldest_first, |login| login.source.map(address_block));
        of_largest_source(of_address, |login| login.machine_key).first().map(|login| login.id.clone())
    }

    /// `approved`: an administrator finishes it, so the node needs no further approval.
    pub(super) fn finish_login(
        &mut self,
        id: &LoginId,
        user: UserId,
        (method, approved): (RegisterMethod, bool),
        expiry: Option<Timestamp>,
        seed: u64,
    ) -> CommandResult {
        let login = self.open_login(id)?;
        let person = self.user(user).ok_or_else(|| not_found(ObjectKind::User, user))?;
        let tags = login.hostinfo.request_tags.clone();
        self.check_not_suspended(Some(user))?;
        let client = registration_of(&login, seed);
        let known = self.node_this_login_renews(&client, user);
        let tagged = known.as_ref().ok().and_then(Option::as_deref).filter(|_| self.has(Feature::TagsFromOneSource));
        if self.check_tags(&tags).is_err() || !tags.iter().all(|tag| self.may_log_in_with_tag(person, tag, tagged)) {
            return Err(Refusal::TagsNotPermitted { tags: tags.into_iter().collect() });
        }
        let owner = NodeAssignment {
            origin: Origin::default(),
            user: Some(user),
            approved,
            claimed_tags: self.claimed_tags(Some(user), &tags, tagged),
            tags,
            method,
            pre_auth_key: None,
            ephemeral: login.ephemeral,
            granted: expiry.filter(|granted| *granted > self.now()),
            requested_expiry: login.expiry,
        };
        let node = match known? {
            Some(node) => self.renew(&node, &client, owner),
            None => self.enter(&client, owner)?,
        };
        self.end_login(login, LoginResult::Registered(node));
        Ok(Outcome::Registered(node))
    }

    /// For a node that is valid again. If its client has restarted meanwhile, it waits for a login with a new key, and
    /// never tries the old one. The node gets that key and nothing else from the login.
    pub(super) fn complete_login_of(&mut self, id: NodeId) {
        let Some(node) = self.node(id).filter(|_| !self.is_expired(id)).cloned() else { return };
        let of_machine = self.indexes.logins_by_keys.range((node.machine_key, NodeKey::default())..);
        let of_machine = of_machine.take_while(|((machine, _), _)| *machine == node.machine_key);
        let logins = of_machine.filter_map(|(_, id)| self.open_login(id).ok());
        let renewals = logins.filter(|it| it.old_node_key == node.node_key && self.node_by_key(&it.node_key).is_none());
        let Some(login) = renewals.max_by_key(|login| login.created_at) else { return };
        let key_signature = self.take_signature(&registration_of(&login, 0), Some(&node));
        self.put_node(Node { node_key: login.node_key, nl_key: login.nl_key, key_signature, ..Node::clone(&node) });
        self.end_login(login, LoginResult::Registered(id));
    }

    pub(super) fn reject_login(&mut self, id: &LoginId, reason: String) -> CommandResult {
        let login = self.open_login(id)?;
        check_text(ObjectKind::Login, "reason", &reason, 1_024)?;
        self.end_login(login, LoginResult::Rejected(reason));
        Ok(Outcome::Done)
    }

    /// Below level 6 it is still removed 15 minutes after it began.
    fn end_login(&mut self, login: Login, result: LoginResult) {
        let kept = self.now().after(FINISHED_LOGIN_RETENTION);
        self.put_login(Login { result, expires_at: login.expires_at.min(kept), ..login });
    }

    fn waiting_login(&self, client: &ClientRegistration) -> Option<LoginId> {
        let id = self.indexes.logins_by_keys.get(&(client.machine_key, client.node_key))?;
        self.login(id).filter(|login| login.expires_at > self.now()).map(|login| login.id.clone())
    }

    /// The login, if it is still waiting.
    fn open_login(&self, id: &LoginId) -> Result<Login, Refusal> {
        let login = self.login(id).ok_or_else(|| not_found(ObjectKind::Login, id))?;
        if login.result != LoginResult::Waiting || login.expires_at <= self.now() {
            return Err(Refusal::LoginOver);
        }
        Ok((**login).clone())
    }

    /// The existing node that logs in again: the one with this key, the one whose key is being replaced (of this user,
    /// or a tagged one, which then belongs to the user again), this user's node on the machine, or the machine's only
    /// node if it is tagged: after a logout the client has forgotten its old key.
    pub(super) fn node_this_login_renews(
        &self,
        client: &ClientRegistration,
        user: UserId,
    ) -> Result<Option<std::sync::Arc<Node>>, Refusal> {
        if let Some(node) = self.node_of_client(client)? {
            return Ok(Some(node));
        }
        let replaced = self.node_by_key(&client.old_node_key);
        let replaced = replaced.filter(|node| node.machine_key == client.machine_key);
        if let Some(node) = replaced.filter(|node| node.is_tagged() || node.user == Some(user)) {
            return Ok(Some(node.clone()));
        }
        let nodes = self.nodes_of_machine(&client.machine_key);
        Ok(self.node_of_user_on(&nodes, Some(user)).or_else(|| match nodes.as_slice() {
            [only] if only.is_tagged() && self.has(Feature::LoginRenewsTaggedNode) => Some(only.clone()),
            _ => None,
        }))
    }
}
