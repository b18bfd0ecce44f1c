//! What each role and key may do and see.

use std::{collections::BTreeSet, sync::Arc};

use super::{Denial, Scope, Scopes, visible};
use crate::{State, model::*};

/// What a caller may do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    /// For all objects.
    pub read: Scopes,
    pub write: Scopes,
    /// May appoint and remove owners.
    pub owner: bool,
    /// May manage the nodes and pre-auth keys of this user, as that user.
    pub own: Option<UserId>,
    /// Is an administrator of these users and tags.
    pub delegation: Option<Delegation>,
    /// Of an OAuth client: its tags; empty: no restriction.
    pub client_tags: Option<BTreeSet<String>>,
    /// The person behind the key: its user, or its creator.
    pub person: Option<UserId>,
}

impl Rights {
    /// Without the objects of a particular user.
    pub fn of_role(role: Role) -> Rights {
        use Scope::*;
        let (read, write) = match role {
            Role::Owner | Role::Admin => (Scopes::ALL, Scopes::ALL),
            Role::NetworkAdmin => (Scopes::ALL, Scopes::of(&[Policy, Dns, Routes, Services, ApiKeys, OauthClients])),
            Role::ItAdmin => {
                (Scopes::ALL, Scopes::of(&[Users, Devices, DeviceAttributes, AuthKeys, ApiKeys, OauthClients]))
            }
            Role::Auditor => (Scopes::ALL, Scopes::NONE),
            Role::DelegatedAdmin | Role::Member => (Scopes::NONE, Scopes::NONE),
        };
        Rights { read, write, owner: role == Role::Owner, ..Rights::default() }
    }

    pub fn of_user(user: &User) -> Rights {
        Rights {
            own: (user.role != Role::Auditor).then_some(user.id),
            delegation: (user.role == Role::DelegatedAdmin).then(|| user.delegation.clone()),
            ..Rights::of_role(user.role)
        }
    }

    /// Of an OAuth client. A scope that this program does not know gives nothing.
    pub fn of_scopes<'a>(names: impl IntoIterator<Item = &'a String>) -> Rights {
        let mut rights = Rights::default();
        for (_, scopes, writes) in names.into_iter().filter_map(|name| Scopes::parse(name)) {
            rights.read = rights.read.union(scopes);
            rights.write = rights.write.union(if writes { scopes } else { Scopes::NONE });
        }
        rights
    }

    /// What a key may do while it is valid; none if its user is missing, or it is an open invitation.
    pub fn of_key(state: &State, key: &ApiKey) -> Option<Rights> {
        if key.role.has_user() != key.user.is_some() || key.invitation == Some(Invitation::Open) {
            return None;
        }
        if !key.scopes.is_empty() {
            return Some(Rights { client_tags: Some(key.tags.clone()), ..Rights::of_scopes(&key.scopes) });
        }
        Some(match key.role {
            ApiKeyRole::Admin => Rights::of_role(Role::Admin),
            ApiKeyRole::NetworkAdmin => Rights::of_role(Role::NetworkAdmin),
            ApiKeyRole::ItAdmin => Rights::of_role(Role::ItAdmin),
            ApiKeyRole::ReadOnly => Rights::of_role(Role::Auditor),
            ApiKeyRole::User => Rights { own: Some(state.user(key.user?)?.id), ..Rights::default() },
            ApiKeyRole::Personal => Rights::of_user(state.user(key.user?)?),
        })
    }

    /// The same, and none once the key has expired or its user is suspended.
    pub fn of_valid_key(state: &State, key: &ApiKey, now: Timestamp) -> Option<Rights> {
        let is_suspended = key.user.and_then(|id| state.user(id)).is_some_and(|user| user.suspended);
        let person = key.user.or(key.creator.as_ref().and_then(|creator| creator.user));
        let rights = Rights::of_key(state, key).filter(|_| !is_suspended && !key.is_expired(now))?;
        Some(Rights { person, ..rights })
    }

    /// Of an access token with these scopes.
    pub fn limited_to(&self, scopes: &Rights) -> Rights {
        let (read, write) = (self.read.intersection(scopes.read), self.write.intersection(scopes.write));
        Rights { read, write, client_tags: self.client_tags.clone(), person: self.person, ..Rights::default() }
    }

    /// Whether it has every scope of another.
    pub fn covers(&self, other: &Rights) -> bool {
        self.read.covers(other.read) && self.write.covers(other.write)
    }

    pub fn is_admin(&self) -> bool {
        self.write == Scopes::ALL
    }

    /// Whether it sees only some objects.
    pub fn is_limited(&self) -> bool {
        self.read == Scopes::NONE
    }

    /// Whether it has only the objects of its user.
    pub fn is_member(&self) -> bool {
        self.own.is_some() && self.is_limited() && self.delegation.is_none()
    }

    /// The denial for a caller without any of these scopes.
    pub fn lacks(&self, scopes: Scopes) -> Denial {
        match self {
            Rights { delegation: Some(_), .. } => Denial::NotDelegated,
            Rights { client_tags: None, read: Scopes::NONE, .. } => Denial::OwnObjectsOnly,
            Rights { client_tags: None, read: Scopes::ALL, write: Scopes::NONE, .. } => Denial::ReadOnly,
            _ => Denial::MissingScope { any_of: scopes.names().into_iter().map(str::to_owned).collect() },
        }
    }

    /// The tags of an OAuth client that is restricted to them.
    pub(super) fn restricting_tags(&self) -> Option<&BTreeSet<String>> {
        self.client_tags.as_ref().filter(|tags| !tags.is_empty())
    }

    /// A delegation never reaches a user who has a role.
    pub fn manages_user(&self, user: &User) -> bool {
        user.role.is_member() && self.delegation.as_ref().is_some_and(|it| it.users.contains(&user.id))
    }

    pub fn manages_tags(&self, tags: &BTreeSet<String>) -> bool {
        self.delegation.as_ref().is_some_and(|it| it.includes(tags))
    }

    fn manages_user_id(&self, state: &State, user: UserId) -> bool {
        state.user(user).is_some_and(|user| self.manages_user(user))
    }

    pub fn manages_node(&self, state: &State, node: &Node) -> bool {
        match node.is_tagged() {
            true => self.manages_tags(&node.tags),
            false => node.user.is_some_and(|user| self.manages_user_id(state, user)),
        }
    }

    pub fn manages_key(&self, state: &State, key: &PreAuthKey) -> bool {
        self.manages_tags(&key.tags) && key.user.is_none_or(|user| self.manages_user_id(state, user))
    }

    pub fn owns_node(&self, node: &Node) -> bool {
        self.own.is_some() && node.user == self.own && !node.is_tagged()
    }

    pub fn owns_key(&self, key: &PreAuthKey) -> bool {
        self.own.is_some() && key.user == self.own && key.tags.is_empty()
    }

    /// The state as the caller may read it: other objects, services and custom attributes do not exist there.
    pub fn view(&self, state: Arc<State>) -> Arc<State> {
        if !self.is_limited() {
            return state;
        }
        let managed = self.delegation.iter().flat_map(|it| &it.users).filter(|id| self.manages_user_id(&state, **id));
        let users = managed.chain(&self.own).filter_map(|id| state.user(*id)).map(|user| visible::user(user));
        let (nodes, keys): (Vec<_>, Vec<_>) = match (&self.delegation, self.own) {
            (None, Some(own)) => (state.nodes_of_user(own).collect(), state.pre_auth_keys_of(own).collect()),
            _ => (state.nodes().values().collect(), state.pre_auth_keys().values().collect()),
        };
        let nodes = nodes.into_iter().filter_map(|node| match self.manages_node(&state, node) {
            true => Some(node.clone()),
            false => self.owns_node(node).then(|| visible::node(node)),
        });
        let keys = keys.into_iter().filter(|key| self.manages_key(&state, key) || self.owns_key(key));
        let mut view = state.subset(users, nodes, keys.map(|key| visible::pre_auth_key(key)));
        let deleted = state.deleted_nodes().iter().filter(|(_, row)| self.manages_node(&state, &row.node));
        view.tables.deleted_nodes = deleted.map(|(id, row)| (*id, row.clone())).collect();
        Arc::new(view)
    }
}
