//! Ends a member that was removed.

use std::sync::Arc;

use state_machine::{MemberState, State};

use crate::{interface::fatal::Fatal, member::core::MemberCore};

pub async fn watch_removal(core: Arc<MemberCore>) {
    let mut latest = core.latest.clone();
    let removed = |state: &Arc<State>| state.member(core.me).is_some_and(|member| member.state == MemberState::Removed);
    if latest.wait_for(removed).await.is_ok() {
        core.fatal.report(Fatal::Removed);
    }
}
