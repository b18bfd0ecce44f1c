//! The log line for a refused key. fail2ban reads it (`deploy/fail2ban`), so its wording and the order of its fields stay.
//!
//! No text of the caller is in the line: it could imitate another line, or name another address.

use std::net::IpAddr;

use crate::{
    Source,
    throttle::{Activity, Throttle},
};

/// Operators filter their logs by it.
const TARGET: &str = "admin::refused_keys";

/// What was presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyKind {
    ApiKey,
    OauthSecret,
    PreAuthKey,
}

/// Why it was refused. Only `Unknown` can be a guess; honest callers run into the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFault {
    /// The cluster has no such key: wrong, malformed or deleted.
    Unknown,
    Expired,
    /// A pre-auth key for one node.
    Used,
    /// Its user is suspended.
    Suspended,
    /// It may be valid: this member could not ask the leader, or did not, because the address failed too often.
    Unconfirmed,
}

/// Writes the lines, as many for an address as [`Throttle`] allows.
#[derive(Default)]
pub struct RefusedKeyLog {
    guesses: Throttle,
    /// Counted apart, so that other failures cannot hide guesses.
    others: Throttle,
}

impl RefusedKeyLog {
    /// `path` is where the interface begins, not what the request said.
    pub fn record(&self, kind: KeyKind, fault: KeyFault, from: Option<IpAddr>, path: &'static str) {
        if !self.has_room(fault, from) {
            return;
        }
        let what = match kind {
            KeyKind::ApiKey => "API key",
            KeyKind::OauthSecret => "OAuth secret",
            KeyKind::PreAuthKey => "pre-auth key",
        };
        let reason = match fault {
            KeyFault::Unknown => "unknown",
            KeyFault::Expired => "expired",
            KeyFault::Used => "used",
            KeyFault::Suspended => "suspended",
            KeyFault::Unconfirmed => "unconfirmed",
        };
        let from = from.map(|from| tracing::field::display(from.to_canonical()));
        tracing::warn!(target: TARGET, reason, from, path, "{what} refused");
    }

    /// A refused ID token is no guess, so its line is one that fail2ban does not match: jobs share their addresses.
    pub fn record_token(&self, reason: &'static str, identity: Option<&str>, from: Option<IpAddr>) {
        if self.has_room(KeyFault::Unconfirmed, from) {
            let from = from.map(|from| tracing::field::display(from.to_canonical()));
            tracing::warn!(target: TARGET, reason, from, identity, "ID token refused");
        }
    }

    fn has_room(&self, fault: KeyFault, from: Option<IpAddr>) -> bool {
        let lines = if fault == KeyFault::Unknown { &self.guesses } else { &self.others };
        lines.try_pass(Activity::FailedAuthentication, Source::address(from)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_is_bounded_and_hides_no_guess() {
        let log = RefusedKeyLog::default();
        let lines = |fault, from: [u8; 4]| (0..100).filter(|_| log.has_room(fault, Some(from.into()))).count();
        assert_eq!(lines(KeyFault::Expired, [192, 0, 2, 1]), 30);
        assert_eq!(lines(KeyFault::Unknown, [192, 0, 2, 1]), 30);
        assert_eq!(lines(KeyFault::Unknown, [192, 0, 2, 2]), 30);
    }
}
