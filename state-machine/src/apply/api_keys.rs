//! API keys, OAuth clients and federated identities.

use super::{check_text, invalid, not_found};
use crate::{
    model::*,
    names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// The description of a key.
pub(super) const DESCRIPTION_BYTES_MAX: usize = 255;

/// More than there are scopes.
const SCOPES_MAX: usize = 64;

fn is_scope(scope: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_lowercase() || b":_".contains(&byte);
    (1..=64).contains(&scope.len()) && scope.bytes().all(fits)
}

pub(super) fn check_federation(key: &ApiKey) -> Result<(), Refusal> {
    let Some(federation) = &key.federation else { return Ok(()) };
    // Without scopes a key may do everything.
    if key.scopes.is_empty() || key.bcrypt.is_some() {
        return Err(invalid(ObjectKind::ApiKey, reason::federated_identity_form()));
    }
    federation.check().map_err(|why| invalid(ObjectKind::ApiKey, why))
}

impl State {
    pub(super) fn create_api_key(&mut self, key: ApiKey) -> CommandResult {
        names::check_key_prefix(&key.prefix).map_err(|why| invalid(ObjectKind::ApiKey, why))?;
        if self.api_key_by_prefix(&key.prefix).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::ApiKey, name: key.prefix });
        }
        self.check_api_key(&key)?;
        if key.invitation.is_some() {
            self.check_invitation(&key)?;
            self.drop_ended_invitations();
        }
        let facts = self.cluster_mut();
        facts.last_api_key += 1;
        let id = ApiKeyId(facts.last_api_key);
        self.put_api_key(ApiKey { id, created_at: self.now(), last_seen: None, ..key });
        Ok(Outcome::ApiKey(id))
    }

    pub(super) fn update_api_key(&mut self, prefix: &str, change: impl FnOnce(ApiKey) -> ApiKey) -> CommandResult {
        let known = self.known_api_key(prefix)?;
        let key = change(known.clone());
        // Without scopes a key may do everything.
        if known.scopes.is_empty() || key.scopes.is_empty() {
            return Err(invalid(ObjectKind::ApiKey, reason::not_an_oauth_client()));
        }
        if key.federation.is_some() && known.federation.is_none() {
            let why = reason::client_cannot_be_federated();
            return Err(invalid(ObjectKind::ApiKey, why));
        }
        self.check_api_key(&key)?;
        if key == known {
            return Ok(Outcome::Unchanged);
        }
        self.put_api_key(key);
        Ok(Outcome::ApiKey(known.id))
    }

    fn check_api_key(&self, key: &ApiKey) -> Result<(), Refusal> {
        self.check_tags(&key.tags).map_err(|why| invalid(ObjectKind::Tag, why))?;
        check_text(ObjectKind::ApiKey, "description", &key.description, DESCRIPTION_BYTES_MAX)?;
        if key.scopes.len() > SCOPES_MAX || key.scopes.iter().any(|scope| !is_scope(scope)) {
            return Err(invalid(ObjectKind::ApiKey, reason::scope_syntax()));
        }
        check_federation(key)?;
        if key.role.has_user() != key.user.is_some() {
            return Err(invalid(ObjectKind::ApiKey, reason::key_role_and_user()));
        }
        if let Some(user) = key.user {
            self.user(user).ok_or_else(|| not_found(ObjectKind::User, user))?;
        }
        self.check_not_suspended(key.user)
    }

    pub(super) fn expire_api_key(&mut self, prefix: &str) -> CommandResult {
        let (key, now) = (self.known_api_key(prefix)?, self.now());
        if key.expiration.is_some_and(|expiration| expiration <= now) {
            return Ok(Outcome::Unchanged);
        }
        let id = key.id;
        self.put_api_key(ApiKey { expiration: Some(now), ..key });
        Ok(Outcome::ApiKey(id))
    }

    pub(super) fn delete_api_key(&mut self, prefix: &str) -> CommandResult {
        let id = self.known_api_key(prefix)?.id;
        self.drop_api_key(id);
        Ok(Outcome::Done)
    }

    pub(super) fn touch_api_key(&mut self, prefix: &str) -> CommandResult {
        let (key, now) = (self.known_api_key(prefix)?, self.now());
        if key.last_seen == Some(now) {
            return Ok(Outcome::Unchanged);
        }
        self.put_api_key(ApiKey { last_seen: Some(now), ..key });
        Ok(Outcome::Done)
    }

    fn known_api_key(&self, prefix: &str) -> Result<ApiKey, Refusal> {
        let key = self.api_key_by_prefix(prefix).ok_or_else(|| not_found(ObjectKind::ApiKey, prefix))?;
        Ok((**key).clone())
    }
}
