//! Moves the clients of a member that an operator drained to other members, once. Clients that come back are served:
//! the name they dial may resolve to no other member.

use std::sync::Arc;

use raft::Cluster;
use state_machine::State;

use crate::control::{Control, isolation::PORT_CLOSES_WITHIN};

/// Watches the State for as long as the member runs.
pub async fn watch(cluster: Cluster, control: Arc<Control>) {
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
                control.send_away();
            }
        }
        was_draining = is_draining;
        if states.changed().await.is_err() {
            return;
        }
    }
}
