//! Ids. They are never reused.

use std::{fmt, ops::RangeInclusive};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

id!(
    /// The id of a user. It is less than 2^53, so that every JSON parser preserves it.
    UserId
);
id!(
    /// The id of a node (`tailcfg.NodeID`). It is less than 2^53.
    NodeId
);
id!(PreAuthKeyId);
id!(ApiKeyId);
id!(ServiceId);
id!(
    /// One hsraft server: the log index of the entry that admitted it (1 for the founder).
    MemberId
);
id!(
    /// A map stream of a node at a member; random, so that a delayed end of an old stream cannot end a newer one.
    SessionId
);
id!(
    /// The log index that a state reflects.
    Revision
);

/// A request of a proposer: a retry has the same id and is applied once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RequestId(pub u128);

impl RequestId {
    const BODY_SHIFT: u32 = 40;
    const KEY_SHIFT: u32 = 72;

    /// The id of a command whose request has an `Idempotency-Key`. It consists of the first bits of three hashes: 56 of the
    /// key, 32 of the request's body, and 40 of the command's name within the request.
    pub fn of_key(key: u128, body: u32, command: u128) -> RequestId {
        let key = key >> Self::KEY_SHIFT << Self::KEY_SHIFT;
        RequestId(key | u128::from(body) << Self::BODY_SHIFT | command >> (128 - Self::BODY_SHIFT))
    }

    /// All ids with the same key.
    pub(crate) fn same_key(self) -> RangeInclusive<RequestId> {
        self.with_any_low_bits(Self::KEY_SHIFT)
    }

    /// All ids with the same key and body.
    pub(crate) fn same_request(self) -> RangeInclusive<RequestId> {
        self.with_any_low_bits(Self::BODY_SHIFT)
    }

    fn with_any_low_bits(self, bits: u32) -> RangeInclusive<RequestId> {
        let low = (1 << bits) - 1;
        RequestId(self.0 & !low)..=RequestId(self.0 | low)
    }
}

/// The id of a login in its URL: 24 random URL-safe characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LoginId(pub String);

impl fmt::Display for LoginId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
