//! Keys in Tailscale's text form: a prefix, a colon, lower-case hex (`types/key`).

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// Why a text is not a valid key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyError {
    /// The expected prefix.
    pub expected: &'static str,
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not a key of the form {}:<64 hex digits>", self.expected)
    }
}

impl std::error::Error for KeyError {}

macro_rules! public_key {
    ($(#[$doc:meta])* $name:ident, $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub [u8; 32]);

        impl $name {
            /// The prefix of the text form.
            pub const PREFIX: &'static str = $prefix;

            /// An absent key is written as zeros.
            pub fn is_zero(&self) -> bool {
                self.0 == [0; 32]
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!($prefix, ":"))?;
                f.write_str(&hex::encode(self.0))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, ":{}"), &hex::encode(&self.0[..4]))
            }
        }

        impl FromStr for $name {
            type Err = KeyError;

            fn from_str(text: &str) -> Result<Self, KeyError> {
                let error = KeyError { expected: $prefix };
                let digits = text.strip_prefix(concat!($prefix, ":")).ok_or(error.clone())?;
                let mut bytes = [0; 32];
                hex::decode_to_slice(digits, &mut bytes).map_err(|_| error)?;
                Ok($name(bytes))
            }
        }

        /// A string in JSON, bytes in the log.
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() {
                    serializer.collect_str(self)
                } else {
                    serializer.serialize_bytes(&self.0)
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                struct Visitor;
                impl<'de> de::Visitor<'de> for Visitor {
                    type Value = $name;
                    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                        f.write_str(concat!("a key of the form ", $prefix, ":<64 hex digits>"))
                    }
                    fn visit_str<E: de::Error>(self, text: &str) -> Result<$name, E> {
                        text.parse().map_err(E::custom)
                    }
                    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<$name, E> {
                        bytes.try_into().map($name).map_err(|_| E::custom("a key has 32 bytes"))
                    }
                }
                if deserializer.is_human_readable() {
                    deserializer.deserialize_str(Visitor)
                } else {
                    deserializer.deserialize_bytes(Visitor)
                }
            }
        }
    };
}

public_key!(
    /// The key of a client installation, authenticated by Noise. Also the type of the server's own Noise key.
    MachineKey, "mkey"
);
public_key!(
    /// The WireGuard key of a node. It identifies the node in a tailnet, and changes with each login.
    NodeKey, "nodekey"
);
public_key!(
    /// The path-discovery key of a node; new after each start of the client.
    DiscoKey, "discokey"
);
public_key!(
    /// The tailnet-lock key of a node.
    NlKey, "nlpub"
);
public_key!(
    /// The challenge in the early Noise payload.
    ChallengeKey, "chalpub"
);

impl NlKey {
    /// As `tailscale lock` shows it.
    pub fn for_people(&self) -> String {
        format!("tlpub:{}", hex::encode(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_goes_both_ways() {
        let key = NodeKey([0xab; 32]);
        let text = key.to_string();
        assert_eq!(text, format!("nodekey:{}", "ab".repeat(32)));
        assert_eq!(text.parse::<NodeKey>().unwrap(), key);
        assert_eq!(format!("nodekey:{}", "AB".repeat(32)).parse::<NodeKey>().unwrap(), key);
    }

    #[test]
    fn strangers_are_refused() {
        for text in ["", "nodekey:", "nodekey:ab", &format!("mkey:{}", "ab".repeat(32)), &"ab".repeat(32)] {
            assert!(text.parse::<NodeKey>().is_err(), "{text}");
        }
    }
}
