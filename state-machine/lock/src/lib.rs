//! Verifies the updates and signatures of tailnet lock. No input or output.
//!
//! Clients decide for themselves what they trust. So this crate may accept less than Tailscale's package `tka`, but never
//! more, and must choose the same branch of a fork; `chaos-tests/tests/peers/lock_chains.rs` compares the two.
//!
//! | module | content |
//! |---|---|
//! | [`update`] | one change of the trusted keys (an AUM), and its encoding |
//! | [`authority`] | the trusted keys, and how an update changes them |
//! | [`chain`] | the history of updates: forks, and what a client lacks |
//! | [`node_signature`] | the signature of a node key, and its renewals |
//! | [`cbor`], [`crypto`] | the canonical encoding; hashes and signatures |
//! | [`testing`] | what signing nodes do; for tests and simulated clients |

mod authority;
mod cbor;
mod chain;
mod crypto;
mod node_signature;
pub mod testing;
mod update;

pub use authority::{Authority, KEYS_MAX, TrustedKey};
pub use chain::{Chain, SyncOffer};
pub use crypto::{UpdateHash, disablement_value};
pub use node_signature::NodeSignature;
use tailcfg::NlKey;
pub use update::{Change, Update};

/// Why an update or a signature is refused. Users of `tailscale lock` read the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the data is malformed, or of a kind that this server does not know")]
    Malformed,
    #[error("{what} must be between 1 and {most}")]
    OutOfRange { what: &'static str, most: usize },
    #[error("a key, signer or disablement value is given twice")]
    Duplicate,
    #[error("a signature is invalid")]
    Forged,
    #[error("the key {} is not trusted; see: tailscale lock status", .0.for_people())]
    Untrusted(NlKey),
    #[error("the update belongs to another lock, or is out of order")]
    OutOfOrder,
    #[error("the update repeats a stored one with other signatures")]
    Replayed,
    #[error("the history of the lock is full; disable the lock, and initialize it again")]
    HistoryFull,
}

fn check_range(what: &'static str, value: usize, most: usize) -> Result<(), Error> {
    if (1..=most).contains(&value) { Ok(()) } else { Err(Error::OutOfRange { what, most }) }
}

fn check_distinct<T: Ord>(items: impl ExactSizeIterator<Item = T>) -> Result<(), Error> {
    if items.len() == std::collections::BTreeSet::from_iter(items).len() { Ok(()) } else { Err(Error::Duplicate) }
}
