//! Which identity at the provider signs in as which user: linking, merging, and a change of the issuer.

use std::sync::Arc;

use super::{changed, check_text, invalid};
use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome},
    reason,
    state::State,
};

/// What a change of the issuer does to one user.
pub struct IssuerMove {
    pub user: Arc<User>,
    pub provider_id: String,
    /// The user that a sign-in at the new issuer has already created.
    pub duplicate: Option<Arc<User>>,
}

impl State {
    pub(super) fn link_user(&mut self, id: UserId, provider_id: String) -> CommandResult {
        let user = self.known_user(id)?;
        check_text(ObjectKind::User, "identity", &provider_id, 2_048)?;
        if user.provider_id == provider_id {
            return Ok(Outcome::Unchanged);
        }
        if let Some(other) = self.user_by_provider_id(&provider_id) {
            return Err(invalid(ObjectKind::User, reason::identity_of_other_user(&other.name, other.id, id)));
        }
        self.end_sessions(&user);
        // Without an identity, nothing would ever update them.
        let user = if provider_id.is_empty() { user.with_claims(&Default::default(), Role::Member) } else { user };
        self.set_identity(User { renamed: !provider_id.is_empty(), ..user }, provider_id);
        Ok(Outcome::User(id))
    }

    /// The duplicate's API keys are deleted with it: they would get the other user's role.
    pub(super) fn merge_users(&mut self, from: UserId, into: UserId) -> CommandResult {
        let (duplicate, mut user) = (self.known_user(from)?, self.known_user(into)?);
        if from == into {
            return Err(invalid(ObjectKind::User, reason::merge_with_itself()));
        }
        let check = self.user_check(from).cloned();
        self.transfer_objects(from, into);
        self.delete_user(from)?;
        user.delegation.users.remove(&from);
        if duplicate.suspended {
            (user.suspended, user.suspended_by_delegate) = (true, false);
        }
        if user.email.is_empty() {
            user.email = duplicate.email;
        }
        self.end_sessions(&user);
        if duplicate.provider_id.is_empty() {
            self.put_user(user);
        } else {
            let role = if duplicate.role_from_provider { duplicate.role } else { Role::Member };
            self.set_identity(
                User { renamed: true, ..user.with_claims(&duplicate.groups, role) },
                duplicate.provider_id,
            );
            check.into_iter().for_each(|row| self.put_user_check(into, UserCheck::clone(&row)));
        }
        Ok(Outcome::User(into))
    }

    pub(super) fn change_issuer(&mut self, from: &str, to: &str) -> CommandResult {
        check_text(ObjectKind::User, "issuer", to, 1_024)?;
        let (moves, mut next) = (self.issuer_moves(from, to), self.clone());
        for IssuerMove { user, provider_id, duplicate } in &moves {
            match duplicate {
                Some(duplicate) => _ = next.merge_users(duplicate.id, user.id)?,
                None => next.set_identity(next.known_user(user.id)?, provider_id.clone()),
            }
        }
        *self = next;
        changed(moves.len() as u64)
    }

    pub fn issuer_moves(&self, from: &str, to: &str) -> Vec<IssuerMove> {
        let [from, to] = [from, to].map(|issuer| format!("{}/", provider_id(issuer, "").trim_end_matches('/')));
        // The new issuer may be a path below the old one.
        let has_moved = |user: &User| to.len() >= from.len() && user.provider_id.starts_with(&to);
        let to_move = self.users().values().filter(|user| !has_moved(user)).filter_map(|user| {
            let provider_id = format!("{to}{}", user.provider_id.strip_prefix(&from)?);
            Some(IssuerMove {
                user: user.clone(),
                duplicate: self.user_by_provider_id(&provider_id).cloned(),
                provider_id,
            })
        });
        to_move.collect()
    }

    /// An older user who is probably the same person: one with the same address, or one from another source whose name
    /// this user could not get.
    pub fn original_of(&self, user: &User) -> Option<&Arc<User>> {
        let (issuer, _) = user.provider_id.rsplit_once('/')?;
        let numbered = user.name.rsplit_once('-').filter(|(_, number)| number.parse::<u32>().is_ok());
        let wanted = user.name.split_once('@').or(numbered).filter(|_| !user.renamed);
        let namesakes = wanted.into_iter().flat_map(|(name, _)| self.users_called(name));
        let from_elsewhere = namesakes.filter(|other| !other.provider_id.starts_with(issuer));
        self.users_called(&user.email).chain(from_elsewhere).find(|other| other.id < user.id)
    }

    fn set_identity(&mut self, user: User, provider_id: String) {
        // These were verified for another user than the identity now has.
        for id in [&user.provider_id, &provider_id] {
            self.drop_proved_sign_ins(id, |_| true);
        }
        self.drop_user_check(user.id);
        let provider = if provider_id.is_empty() { "cli" } else { "oidc" }.into();
        self.put_user(User { provider, provider_id, ..user });
    }

    /// Also as their origin, by which a suspension finds what a person has left behind.
    fn transfer_objects(&mut self, from: UserId, into: UserId) {
        let replace = |user: Option<UserId>| user.map(|id| if id == from { into } else { id });
        let origin = |old: &Origin| Origin {
            users: old.users.iter().filter_map(|id| replace(Some(*id))).collect(),
            api_keys: old.api_keys.clone(),
        };
        let creator = |old: &Option<Creator>| old.clone().map(|it| Creator { user: replace(it.user), ..it });
        let concerns = |user: Option<UserId>, origin: &Origin| user == Some(from) || origin.users.contains(&from);
        for node in self.nodes().clone().values().filter(|it| concerns(it.user, &it.origin)) {
            self.put_node(Node { user: replace(node.user), origin: origin(&node.origin), ..Node::clone(node) });
        }
        for key in self.pre_auth_keys().clone().values().filter(|it| concerns(it.user, &it.origin)) {
            let (user, origin, creator) = (replace(key.user), origin(&key.origin), creator(&key.creator));
            self.put_pre_auth_key(PreAuthKey { user, origin, creator, ..PreAuthKey::clone(key) });
        }
        for key in self.api_keys().clone().values().filter(|it| concerns(None, &it.origin)) {
            self.put_api_key(ApiKey {
                origin: origin(&key.origin),
                creator: creator(&key.creator),
                ..ApiKey::clone(key)
            });
        }
    }
}
