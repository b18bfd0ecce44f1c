//! The keys that sign sessions and access tokens.

use state_machine::{Feature, State, Timestamp};

/// Both are the same at all members, and secret.
pub struct TokenKeys {
    /// Changes with the sealing key.
    pub rotating: [u8; 32],
    /// Derived from the Noise key, which cannot be rotated. Members of earlier releases know no other.
    pub fixed: [u8; 32],
}

impl TokenKeys {
    pub fn signing(&self, state: &State) -> [u8; 32] {
        if state.has(Feature::RotatingTokenKey) { self.rotating } else { self.fixed }
    }

    /// The rotating one at any level: another member may already have seen the level rise.
    pub(crate) fn accepted(&self, state: &State, now: Timestamp) -> impl Iterator<Item = [u8; 32]> + use<> {
        [self.rotating].into_iter().chain(state.accepts_old_tokens(now).then_some(self.fixed))
    }
}
