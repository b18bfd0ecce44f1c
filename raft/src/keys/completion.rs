//! Completes a rotation of the sealing key on this member.

use std::{sync::Arc, time::Duration};

use state_machine::State;
use tokio::time::sleep;

use crate::{
    interface::error::StartError,
    keys::Keys,
    sealing::keyring::{Keyring, SuccessorAction},
    storage::Store,
};

/// Pause after a failed write.
const RETRY: Duration = Duration::from_secs(5);

/// Activates the next key once State is sealed with it, or deletes it, for the member's lifetime.
pub async fn activate_successors(keys: Arc<Keys>, store: Store) {
    let mut latest = keys.replica.latest.clone();
    loop {
        let state = latest.borrow_and_update().clone();
        if let Err(error) = complete_rotation(&keys.sealing, &state, &store).await {
            tracing::warn!(%error, "sealing key replacement failed; retrying");
            sleep(RETRY).await;
            continue;
        }
        if latest.changed().await.is_err() {
            return;
        }
    }
}

async fn complete_rotation(keyring: &Keyring, state: &State, store: &Store) -> Result<(), StartError> {
    match keyring.due(state) {
        SuccessorAction::Nothing => Ok(()),
        SuccessorAction::Forget => keyring.forget(),
        SuccessorAction::Replace => {
            // Rows are applied without a sync, so after a power loss a start may find older rows that need the old key.
            // It is deleted once they cannot come back.
            store.write_durably(Vec::new()).await.map_err(StartError::engine)?;
            keyring.replace()
        }
    }
}
