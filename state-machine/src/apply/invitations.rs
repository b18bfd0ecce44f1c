//! Invitations. Each is an API key without rights, which becomes the key of a session when it is accepted.

use std::time::Duration;

use super::{invalid, not_found};
use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// The caller computes the expiration with its own clock.
const CLOCK_SKEW: Duration = Duration::from_secs(300);
/// How long an invitation is still listed after it has ended.
const KEPT: Duration = Duration::from_secs(7 * 24 * 3600);

impl State {
    pub(super) fn check_invitation(&self, key: &ApiKey) -> Result<(), Refusal> {
        let is_valid = key.invitation == Some(Invitation::Open)
            && key.role == ApiKeyRole::User
            && key.scopes.is_empty()
            && key.bcrypt.is_none()
            && key.expiration.is_some_and(|end| end <= self.now().after(Invitation::LIFE_MAX + CLOCK_SKEW));
        if is_valid { Ok(()) } else { Err(invalid(ObjectKind::ApiKey, reason::invitation_form())) }
    }

    pub(super) fn drop_ended_invitations(&mut self) {
        let invitations = self.api_keys().values().filter(|key| key.invitation.is_some());
        let ended = invitations.filter(|key| key.expiration.is_some_and(|end| end.after(KEPT) <= self.now()));
        Vec::from_iter(ended.map(|key| key.id)).into_iter().for_each(|id| self.drop_api_key(id));
    }

    /// `session_sha256` becomes the key's secret. Whoever has accepted can repeat that with the same value.
    pub(super) fn accept_invitation(
        &mut self,
        prefix: &str,
        secret_sha256: [u8; 32],
        session_sha256: [u8; 32],
    ) -> CommandResult {
        let key = self.usable_invitation(prefix, secret_sha256, session_sha256);
        let key = key.cloned().ok_or_else(|| not_found(ObjectKind::ApiKey, prefix))?;
        let id = key.id;
        if key.invitation == Some(Invitation::Open) {
            let (invitation, expiration) =
                (Some(Invitation::Accepted), Some(self.now().after(Invitation::SESSION_LIFE)));
            self.put_api_key(ApiKey { invitation, expiration, secret_sha256: session_sha256, ..key });
        }
        Ok(Outcome::ApiKey(id))
    }

    /// The invitation, if it can be accepted with these hashes.
    pub fn usable_invitation(
        &self,
        prefix: &str,
        secret_sha256: [u8; 32],
        session_sha256: [u8; 32],
    ) -> Option<&ApiKey> {
        let key = self.api_key_by_prefix(prefix)?;
        let expected = match key.invitation? {
            Invitation::Open => secret_sha256,
            Invitation::Accepted => session_sha256,
        };
        let is_active = !key.is_expired(self.now()) && !self.user(key.user?)?.suspended;
        (is_active && key.secret_sha256 == expected).then_some(key)
    }
}
