//! The steps of a rotation of the sealing key, which `keys/rotation.rs` describes.

use state_machine::{Command, Proposer, Refusal};

use crate::{
    backup::RecoveryKey,
    interface::error::ProposeError,
    keys::rotation::{ATTEMPTS, SealingKeyRotation, failed, rotation_blocked},
    member::cluster::Cluster,
    sealing::{RECOVERY_SECRET, SealingKey, keyring::SealingKeySuccessor},
};

impl Cluster {
    /// Replaces the sealing key of all members, and with it the data key and the recovery key. Refused with the name of
    /// the member that cannot store the new one.
    pub async fn rotate_sealing_key(
        &self,
        by: impl Into<Proposer>,
    ) -> Result<Result<SealingKeyRotation, Refusal>, ProposeError> {
        let by = by.into();
        for _ in 0..ATTEMPTS {
            match self.try_to_rotate(by.clone()).await? {
                Err(Refusal::SecretsChanged) => {}
                done => return Ok(done),
            }
        }
        Ok(Err(Refusal::SecretsChanged))
    }

    async fn try_to_rotate(&self, by: Proposer) -> Result<Result<SealingKeyRotation, Refusal>, ProposeError> {
        let (core, entropy) = (&self.core, &self.core.replica.world.entropy);
        let state = self.confirm().await.map_err(failed)?;
        if !state.secrets().contains_key(RECOVERY_SECRET) {
            return Err(rotation_blocked(
                "there is no recovery key, so existing backups could no longer be decrypted; create one first: hsraft \
                 key recovery create",
            ));
        }
        let sealing = core.keys.sealing.of(&state);
        let (secrets, dropped) = sealing.reseal(&state, entropy).map_err(failed)?;
        let (name, row) = secrets.first().cloned().ok_or_else(|| failed("no data key was created"))?;
        let command = Command::ResealSecrets { seen: state.secrets_fingerprint(), secrets, dropped };
        if let Err(refusal) = self.propose(by.clone(), command).await?.answer {
            return Ok(Err(refusal));
        }
        let state = self.confirm().await.map_err(failed)?;
        if state.secrets().get(&name).is_none_or(|now| **now != row) {
            return Ok(Err(Refusal::SecretsChanged));
        }

        let key = SealingKey::new(entropy);
        world::failpoint!("sealing.hand.before", |error| Err(failed(error)));
        match core.keys.hand_to_all(&SealingKeySuccessor::new(&key, &state)).await {
            Ok(true) => {}
            Ok(false) => return Ok(Err(Refusal::SecretsChanged)),
            Err(error) => {
                // Members discard it when the secrets change; without such a change now, at the next one.
                if let Err(left) = self.rotate_data_key(by).await {
                    tracing::info!(%left, "an unused sealing key remains until the next change of secrets");
                }
                return Err(error);
            }
        }
        let sealing = core.keys.sealing.of(&state);
        let (mut secrets, dropped) = sealing.reseal_under(&key, &state, entropy).map_err(failed)?;
        let data_key = secrets.iter().map(|(_, sealed)| sealed.key_id).max().unwrap_or(0);
        let count = secrets.len() - 1;
        let recovery = RecoveryKey::new(entropy);
        secrets.push((RECOVERY_SECRET.to_owned(), recovery.wrap(&key, entropy)));
        world::failpoint!("sealing.propose.before", |error| Err(failed(error)));
        let command = Command::ResealSecrets { seen: state.secrets_fingerprint(), secrets, dropped };
        let answer = self.propose(by, command).await?.answer;
        world::failpoint!("sealing.propose.after", |error| Err(failed(error)));
        Ok(answer.map(|_| SealingKeyRotation { data_key, secrets: count, recovery_key: recovery.text() }))
    }
}
