//! Deletes the auth keys that finished jobs leave behind: each `tailscale up` with an ID token creates one.
//!
//! A key stays as long as its node does, since it says which workload added the node. After that, the audit log does.

use std::{collections::BTreeSet, sync::Arc};

use state_machine::{Command, Creator, PreAuthKeyId, State};
use tokio::sync::Semaphore;

use crate::context::Api;

/// The caller in the audit log.
const BY: &str = "cleanup of spent keys";

/// One sweep at a time, so that a burst of jobs does not propose each deletion many times.
pub(super) struct Sweep(Arc<Semaphore>);

impl Default for Sweep {
    fn default() -> Sweep {
        Sweep(Arc::new(Semaphore::new(1)))
    }
}

/// Starts a sweep, unless one is running. Doing so whenever a workload creates a key bounds their number without a timer.
pub(crate) fn sweep(api: &Api) {
    let Ok(turn) = api.shared::<Sweep>().0.clone().try_acquire_owned() else { return };
    let backend = api.backend.clone();
    // Ends by itself: a proposal has a deadline of seconds.
    tokio::spawn(async move {
        let _turn = turn;
        for id in spent(&backend.latest()) {
            // Another member may be sweeping too.
            if backend.latest().pre_auth_key(id).is_none() {
                continue;
            }
            if let Err(failure) = backend.propose(BY, Command::DeletePreAuthKey { id }).await {
                tracing::debug!(?failure, "could not delete a spent key");
                return;
            }
        }
    });
}

/// No such key can get a node or become usable again, so a state that lags is good enough.
fn spent(state: &State) -> Vec<PreAuthKeyId> {
    let with_node: BTreeSet<_> = state.nodes().values().filter_map(|node| node.pre_auth_key).collect();
    let is_spent = |key: &&Arc<state_machine::PreAuthKey>| {
        key.creator.as_ref().is_some_and(|creator| creator.name.starts_with(Creator::FEDERATED))
            && !key.reusable
            && !key.is_usable(state.now())
            && !with_node.contains(&key.id)
    };
    state.pre_auth_keys().values().filter(is_spent).map(|key| key.id).collect()
}
