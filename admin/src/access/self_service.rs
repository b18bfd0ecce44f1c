//! Limits for users who manage their own nodes and pre-auth keys.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use state_machine::{Command, PreAuthKey, State, Timestamp, UserId};

use super::{changes::Ground, require};
use crate::status::ApiError;

/// As Tailscale's limit for every auth key.
const KEY_LIFE_MAX: Duration = Duration::from_secs(90 * 24 * 3600);
/// The caller computes the expiration with its own clock.
const CLOCK_SKEW: Duration = Duration::from_secs(300);
/// Usable keys of one user.
const KEYS_MAX: usize = 20;
/// Every change takes a row of the audit log. A user makes so many at once, and then one more each interval.
const BURST: u32 = 50;
const INTERVAL: Duration = Duration::from_secs(60);

/// A key does not outlive `node.expiry`, after which its user has to sign in again.
fn key_life(state: &State) -> Duration {
    match state.settings().node_expiry_secs {
        0 => KEY_LIFE_MAX,
        secs => KEY_LIFE_MAX.min(Duration::from_secs(secs)),
    }
}

pub(super) fn check_new_key(state: &State, now: Timestamp, key: &PreAuthKey) -> Result<(), ApiError> {
    let life = key_life(state);
    require("key-life", key.expiration.is_none_or(|end| end <= now.after(life + CLOCK_SKEW)), || {
        let limit = now.after(life);
        ApiError::forbidden(format!("the expiration is too late: your own keys can be valid until {limit} at most"))
    })?;
    let own = key.user.into_iter().flat_map(|user| state.pre_auth_keys_of(user));
    require("key-count", own.filter(|key| key.self_service && key.is_usable(now)).count() < KEYS_MAX, || {
        ApiError::over_quota(format!("you already have {KEYS_MAX} usable pre-auth keys; expire one first"))
    })
}

pub(super) fn restrict(state: &State, now: Timestamp, command: Command) -> Command {
    match command {
        Command::CreatePreAuthKey { key } => {
            let expiration = key.expiration.or(Some(now.after(key_life(state))));
            Command::CreatePreAuthKey { key: PreAuthKey { expiration, self_service: key.creator.is_some(), ..key } }
        }
        // Decided again by apply: an administrator may expire the node before this command is applied.
        Command::SetNodeExpiry { node, expiry: Some(expiry) } => {
            let (machine_key, node_key) = state.node(node).map(|it| (it.machine_key, it.node_key)).unwrap_or_default();
            Command::ExpireSooner { machine_key, node_key, expiry }
        }
        command => command,
    }
}

/// For each user, when the changes made through this member have been paid for.
#[derive(Default)]
pub struct ChangeRates(Mutex<BTreeMap<UserId, Timestamp>>);

impl ChangeRates {
    /// Counts a change, or refuses it.
    pub fn count(&self, ground: Ground, user: Option<UserId>, now: Timestamp) -> Result<(), ApiError> {
        let Some(user) = user.filter(|_| ground == Ground::SelfService) else { return Ok(()) };
        let mut paid_until = self.0.lock().expect("nothing panics under this lock");
        paid_until.retain(|_, until| *until > now);
        let until = paid_until.entry(user).or_insert(now);
        if until.since(now) > INTERVAL * (BURST - 1) {
            return Err(ApiError::over_quota(format!("more than {BURST} changes in a short time; wait a minute")));
        }
        *until = until.after(INTERVAL);
        Ok(())
    }
}
