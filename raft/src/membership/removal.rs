//! Ends a member that was removed.

use std::sync::Arc;

use state_machine::{MemberState, State};

use crate::{engine::replica::Replica, interface::fatal::Fatal};

pub async fn watch_removal(replica: Arc<Replica>) {
    let mut latest = replica.latest.clone();
    let removed =
        |state: &Arc<State>| state.member(replica.me).is_some_and(|member| member.state == MemberState::Removed);
    if latest.wait_for(removed).await.is_ok() {
        replica.fatal.report(Fatal::Removed);
    }
}
