//! Sealed secrets: storing them, encrypting them again with another key, and the recovery key.
//!
//! State cannot decrypt them. With their names and hashes it detects whether a proposer has read the current ones.

use sha2::{Digest, Sha256};

use super::{check_text, invalid, not_found};
use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

const SECRET_BYTES_MAX: usize = 64 * 1024;
const SECRETS_MAX: usize = 1_024;
/// The id of the key that encrypts data keys. It is not stored in State.
const SEALING_KEY: u32 = 1;
/// The prefix of the names of data keys.
const DATA_KEY_PREFIX: &str = "data-key.";
/// The name of the encrypted sealing key.
const RECOVERY_SECRET: &str = "recovery";

/// As long as a console session, which outlasts an access token.
pub(super) const OLD_TOKENS_LIFE: std::time::Duration = std::time::Duration::from_secs(12 * 3600);

impl State {
    /// When the cluster was restored or recovered, if it still has the sealing key of that time.
    pub fn restored_at(&self) -> Option<Timestamp> {
        self.tables.cluster.restored_at
    }

    pub(super) fn replace_secret(&mut self, name: String, secret: SealedSecret) -> CommandResult {
        check_secret(&name, &secret)?;
        self.check_seal(&secret)?;
        if self.secrets().get(&name).is_some_and(|known| **known == secret) {
            return Ok(Outcome::Unchanged);
        }
        self.put_secret(name, secret);
        Ok(Outcome::Done)
    }

    pub(super) fn reseal_secrets(
        &mut self,
        seen: [u8; 32],
        secrets: Vec<(String, SealedSecret)>,
        dropped: &[String],
    ) -> CommandResult {
        if self.secrets_fingerprint() != seen {
            return Err(Refusal::SecretsChanged);
        }
        if secrets.len() > SECRETS_MAX || dropped.len() > SECRETS_MAX {
            return Err(invalid(ObjectKind::Name, reason::too_many_secrets(SECRETS_MAX)));
        }
        for (name, secret) in &secrets {
            check_secret(name, secret)?;
        }
        if let Some(other) = dropped.iter().find(|name| !name.starts_with(DATA_KEY_PREFIX)) {
            return Err(invalid(ObjectKind::Name, reason::not_a_data_key(other)));
        }
        if let Some(both) = dropped.iter().find(|name| secrets.iter().any(|(sealed, _)| sealed == *name)) {
            return Err(invalid(ObjectKind::Name, reason::secret_sealed_and_dropped(both)));
        }
        dropped.iter().for_each(|name| self.drop_secret(name));
        // Only a new sealing key comes with a new recovery key.
        if secrets.iter().any(|(name, _)| name == RECOVERY_SECRET) {
            let cluster = self.cluster_mut();
            (cluster.old_tokens_until, cluster.restored_at) = (None, None);
        }
        let count = secrets.len() as u64;
        for (name, secret) in secrets {
            self.put_secret(name, secret);
        }
        Ok(Outcome::Changed(count))
    }

    pub(super) fn confirm_recovery_key(&mut self, key: [u8; 32]) -> CommandResult {
        if self.recovery_fingerprint().ok_or_else(|| not_found(ObjectKind::Name, RECOVERY_SECRET))? != key {
            return Err(Refusal::SecretsChanged);
        }
        if self.recovery_confirmed() {
            return Ok(Outcome::Unchanged);
        }
        let at = self.now();
        self.cluster_mut().recovery_confirmed = Some(RecoveryKeyConfirmation { key, at });
        Ok(Outcome::Done)
    }

    /// Refuses a secret that was encrypted with a data key that was replaced meanwhile: nobody could decrypt it. The
    /// proposer must encrypt it again.
    pub(super) fn check_seal(&self, secret: &SealedSecret) -> Result<(), Refusal> {
        let known = || self.secrets().contains_key(&format!("{DATA_KEY_PREFIX}{}", secret.key_id));
        if secret.key_id <= SEALING_KEY || known() {
            return Ok(());
        }
        Err(Refusal::SecretsChanged)
    }

    /// A hash of all secrets; it changes with every change of them.
    pub fn secrets_fingerprint(&self) -> [u8; 32] {
        let mut hash = Sha256::new();
        for (name, secret) in self.secrets() {
            for part in [name.as_bytes(), &secret.key_id.to_be_bytes(), &secret.nonce, &secret.ciphertext] {
                hash.update((part.len() as u64).to_be_bytes());
                hash.update(part);
            }
        }
        hash.finalize().into()
    }

    /// The hash of the recovery key's secret; absent before the first recovery key.
    pub fn recovery_fingerprint(&self) -> Option<[u8; 32]> {
        let sealed = self.secrets().get(RECOVERY_SECRET)?;
        Some(Sha256::new().chain_update(&sealed.nonce).chain_update(&sealed.ciphertext).finalize().into())
    }

    /// Whether the current recovery key was confirmed.
    pub fn recovery_confirmed(&self) -> bool {
        let confirmed = self.tables.cluster.recovery_confirmed.as_ref();
        confirmed.is_some_and(|confirmed| Some(confirmed.key) == self.recovery_fingerprint())
    }
}

pub(super) fn check_secret(name: &str, secret: &SealedSecret) -> Result<(), Refusal> {
    if name.is_empty() {
        return Err(invalid(ObjectKind::Name, reason::secret_name_missing()));
    }
    check_text(ObjectKind::Name, "name of a secret", name, 64)?;
    if secret.ciphertext.len() > SECRET_BYTES_MAX || secret.nonce.len() > 64 {
        return Err(invalid(ObjectKind::Name, reason::secret_too_long(name, SECRET_BYTES_MAX)));
    }
    Ok(())
}
