//! Logs refused pre-auth keys, once for each machine and key.
//!
//! `tailscaled` repeats a refused registration for as long as it runs. That is no new guess, and a line for each would
//! have everybody behind its address banned.

use std::{collections::BTreeSet, sync::Mutex};

use limits::refused_keys::{KeyFault, KeyKind, RefusedKeyLog};
use sha2::{Digest, Sha256};
use state_machine::Refusal;

use super::NoisePeer;

/// Beyond this all are forgotten, which costs each machine one more line.
const REMEMBERED_MAX: usize = 16_384;

/// The refusals that this member has logged.
#[derive(Default)]
pub struct RefusedPreAuthKeys {
    log: RefusedKeyLog,
    logged: Mutex<BTreeSet<[u8; 32]>>,
}

impl RefusedPreAuthKeys {
    /// Logs the refusal of a registration, if the key is the reason.
    pub fn record(&self, peer: &NoisePeer, key: &str, refusal: &Refusal) {
        let fault = match refusal {
            Refusal::KeyUnknown => KeyFault::Unknown,
            Refusal::KeyExpired => KeyFault::Expired,
            Refusal::KeyUsed => KeyFault::Used,
            Refusal::UserSuspended { .. } => KeyFault::Suspended,
            _ => return,
        };
        let attempt = Sha256::new().chain_update(peer.machine_key.0).chain_update(key).finalize().into();
        let mut logged = self.logged.lock().expect("no panic while locked");
        if logged.len() >= REMEMBERED_MAX {
            logged.clear();
        }
        if logged.insert(attempt) {
            drop(logged);
            self.log.record(KeyKind::PreAuthKey, fault, Some(peer.source), "/machine/register");
        }
    }
}
