//! Roles of users, and suspension.

use super::{invalid, not_found};
use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

impl State {
    pub(super) fn set_user_role(&mut self, id: UserId, role: Role, delegation: Delegation) -> CommandResult {
        let user = self.known_user(id)?;
        self.check_role(role, &delegation)?;
        let next = User { role, delegation, role_from_provider: false, ..user.clone() };
        if next == user {
            return Ok(Outcome::Unchanged);
        }
        self.replace_user(&user, next);
        Ok(Outcome::User(id))
    }

    pub(super) fn check_role(&self, role: Role, delegation: &Delegation) -> Result<(), Refusal> {
        if (role == Role::DelegatedAdmin) == delegation.is_empty() {
            let why = reason::role_and_delegation();
            return Err(invalid(ObjectKind::User, why));
        }
        let Delegation { tags, role_tags, .. } = delegation;
        if (tags.is_empty() && !role_tags.is_empty()) || !tags.is_disjoint(role_tags) {
            return Err(invalid(ObjectKind::User, reason::role_tags_alone()));
        }
        self.check_tags(tags).and_then(|()| self.check_tags(role_tags)).map_err(|why| invalid(ObjectKind::Tag, why))?;
        delegation.users.iter().try_for_each(|user| self.known_user(*user).map(drop))
    }

    pub(super) fn set_suspended(&mut self, id: UserId, suspended: bool) -> CommandResult {
        let user = self.known_user(id)?;
        if user.suspended == suspended && !user.suspended_by_delegate {
            return Ok(Outcome::Unchanged);
        }
        self.replace_user(&user, User { suspended, suspended_by_delegate: false, ..user.clone() });
        Ok(Outcome::User(id))
    }

    /// A user who is suspended or loses the role is signed out of the console.
    pub(super) fn replace_user(&mut self, old: &User, new: User) {
        if (new.suspended && !old.suspended) || (new.role.is_member() && !old.role.is_member()) {
            self.end_sessions(old);
        }
        self.put_user(new);
    }

    /// A session from before feature level 7 may know its person only by mail address or identity.
    pub(super) fn end_sessions(&mut self, user: &User) {
        self.expire_api_keys(|key| {
            key.person().is_some_and(|person| match key.user {
                Some(id) => id == user.id,
                None => person == user.email || person == user.provider_id,
            })
        });
    }

    pub(super) fn expire_api_keys(&mut self, is_meant: impl Fn(&ApiKey) -> bool) {
        let now = self.now();
        let keys = self.api_keys().values().filter(|key| !key.is_expired(now) && is_meant(key));
        for key in keys.cloned().collect::<Vec<_>>() {
            self.put_api_key(ApiKey { expiration: Some(now), ..(*key).clone() });
        }
    }

    /// Refuses anything new for a suspended user.
    pub(super) fn check_not_suspended(&self, user: Option<UserId>) -> Result<(), Refusal> {
        match user.and_then(|id| self.user(id)).filter(|user| user.suspended) {
            Some(user) => Err(Refusal::UserSuspended { name: user.name.clone() }),
            None => Ok(()),
        }
    }

    pub(super) fn known_user(&self, id: UserId) -> Result<User, Refusal> {
        self.user(id).map(|user| (**user).clone()).ok_or_else(|| not_found(ObjectKind::User, id))
    }
}
