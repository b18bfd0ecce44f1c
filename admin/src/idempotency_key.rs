//! The ids and the randomness that follow from an `Idempotency-Key`.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use ring::hmac;
use sha2::{Digest, Sha256};
use state_machine::{RequestId, State};

use crate::backend::Random;

/// The key of one request.
#[derive(Clone, Debug)]
pub struct IdempotencyKey(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// Of who asks, for what, under which key.
    hash: [u8; 32],
    body_hash: u32,
    /// How many commands were proposed.
    commands: AtomicU64,
}

impl IdempotencyKey {
    pub fn new(hash: [u8; 32], body_hash: u32) -> IdempotencyKey {
        IdempotencyKey(Arc::new(Inner { hash, body_hash, commands: AtomicU64::new(0) }))
    }

    pub fn has_proposed(&self) -> bool {
        self.0.commands.load(Ordering::Relaxed) > 0
    }

    /// The id of the first command.
    pub fn first(&self) -> RequestId {
        self.nth(0)
    }

    /// The id of the next command that the request proposes.
    pub fn next(&self) -> RequestId {
        self.nth(self.0.commands.fetch_add(1, Ordering::Relaxed))
    }

    fn nth(&self, number: u64) -> RequestId {
        self.named(&number.to_string())
    }

    /// The id of a command that does not depend on the order of commands.
    pub fn named(&self, name: &str) -> RequestId {
        let hash = Sha256::new().chain_update(self.0.hash).chain_update(name).finalize();
        let head = |hash: &[u8]| u128::from_be_bytes(*hash.first_chunk().expect("32 bytes have a first 16"));
        RequestId::of_key(head(&self.0.hash), self.0.body_hash, head(&hash))
    }

    /// Whether the first command of this request was applied already.
    pub fn was_applied(&self, state: &State) -> bool {
        state.answer_to(self.first()).is_some_and(Result::is_ok)
    }

    /// Randomness that is the same when the request is repeated, so that both answers show the same new secret. Only
    /// members can compute it.
    pub fn random(&self, token_key: &[u8; 32], name: &str) -> Random {
        let (key, inner) = (hmac::Key::new(hmac::HMAC_SHA256, token_key), self.0.clone());
        let (name, blocks) = (name.to_owned(), AtomicU64::new(0));
        Arc::new(move |bytes: &mut [u8]| {
            for chunk in bytes.chunks_mut(32) {
                let block = blocks.fetch_add(1, Ordering::Relaxed).to_be_bytes();
                let parts = [b"hsraft repeated request 2".as_slice(), &inner.hash, &block, name.as_bytes()];
                let made = hmac::sign(&key, &parts.concat());
                chunk.copy_from_slice(&made.as_ref()[..chunk.len()]);
            }
        })
    }
}
