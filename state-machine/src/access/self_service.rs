//! Limits for users who manage their own nodes and pre-auth keys.

use std::time::Duration;

use super::{Denial, require};
use crate::{Command, PreAuthKey, State, Timestamp};

/// As Tailscale's limit for every auth key.
const KEY_LIFE_MAX: Duration = Duration::from_secs(90 * 24 * 3600);
/// The caller computes the expiration with its own clock.
const CLOCK_SKEW: Duration = Duration::from_secs(300);
/// Usable keys of one user.
const KEYS_MAX: usize = 20;

/// A key does not outlive `node.expiry`, after which its user has to sign in again.
fn key_life(state: &State) -> Duration {
    match state.settings().node_expiry_secs {
        0 => KEY_LIFE_MAX,
        secs => KEY_LIFE_MAX.min(Duration::from_secs(secs)),
    }
}

pub(super) fn check_new_key(state: &State, now: Timestamp, key: &PreAuthKey) -> Result<(), Denial> {
    let life = key_life(state);
    require("key-life", key.expiration.is_none_or(|end| end <= now.after(life + CLOCK_SKEW)), || {
        Denial::KeyLifetime { limit: now.after(life) }
    })?;
    let own = key.user.into_iter().flat_map(|user| state.pre_auth_keys_of(user));
    require("key-count", own.filter(|key| key.self_service && key.is_usable(now)).count() < KEYS_MAX, || {
        Denial::TooManyKeys { most: KEYS_MAX }
    })
}

pub(super) fn restrict(state: &State, now: Timestamp, command: Command) -> Command {
    match command {
        Command::CreatePreAuthKey { key } => {
            let expiration = key.expiration.or(Some(now.after(key_life(state))));
            // It is the end that was checked, so apply must not move it.
            let (self_service, created_at) = (key.creator.is_some(), Timestamp::default());
            Command::CreatePreAuthKey { key: PreAuthKey { expiration, self_service, created_at, ..key } }
        }
        // Decided again by apply: an administrator may expire the node before this command is applied.
        Command::SetNodeExpiry { node, expiry: Some(expiry) } => {
            let (machine_key, node_key) = state.node(node).map(|it| (it.machine_key, it.node_key)).unwrap_or_default();
            Command::ExpireSooner { machine_key, node_key, expiry }
        }
        command => command,
    }
}
