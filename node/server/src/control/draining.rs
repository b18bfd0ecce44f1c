//! Moves the clients of a member that an operator drained to other members, once. Clients that come back are served:
//! the name they dial may resolve to no other member.

use std::sync::{Arc, Mutex};

use raft::Cluster;
use state_machine::State;
use tokio_util::sync::CancellationToken;

use crate::control::isolation::PORT_CLOSES_WITHIN;

/// Tells the current connections to move to other members.
#[derive(Default)]
pub struct Departure(Mutex<CancellationToken>);

impl Departure {
    fn begin(&self) {
        std::mem::take(&mut *self.0.lock().expect("no panic while locked")).cancel();
    }

    /// Cancelled when a connection that begins now has to move.
    pub fn token(&self) -> CancellationToken {
        self.0.lock().expect("no panic while locked").clone()
    }
}

/// Watches the State for as long as the member runs.
pub async fn watch(cluster: Cluster, departure: Arc<Departure>) {
    let mut states = cluster.watch();
    let mut was_draining = false;
    let drains = |state: &State| state.member(cluster.me()).is_some_and(|member| member.draining);
    loop {
        let mut is_draining = drains(&states.borrow_and_update());
        if is_draining && !was_draining {
            tracing::info!("drained by an operator: clients are moved to other members");
            tokio::time::sleep(PORT_CLOSES_WITHIN).await;
            // The operator may have undrained it meanwhile.
            let state = states.borrow_and_update();
            is_draining = drains(&state);
            if is_draining {
                departure.begin();
            }
        }
        was_draining = is_draining;
        if states.changed().await.is_err() {
            return;
        }
    }
}
