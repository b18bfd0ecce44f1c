//! The tasks of a member. They know [`MemberCore`](crate::core::MemberCore); nothing below them knows a task.

pub mod announce;
pub mod certificate;
pub mod disk_space;
pub mod health;
pub mod integrity;
pub mod links;
pub mod membership;
pub mod scrub;
pub mod sealing_key;
pub mod slow_disk;
pub mod ticks;
pub mod timing;

use std::{sync::Arc, time::Duration};

use state_machine::{MemberState, State};
use tokio::{sync::watch, time::Instant};

use crate::{
    core::MemberCore,
    fatal::{Fatal, FatalSignal},
    status::RaftStatus,
};

/// Ends this member when its disk failed, and quarantines it when the disk returned damaged data.
pub async fn watch_disk(core: Arc<MemberCore>, broken: FatalSignal) {
    match broken.wait().await {
        Fatal::Quarantined(why) => integrity::quarantine(&core, &why).await,
        why => core.fatal.report(why),
    }
}

pub async fn watch_removal(core: Arc<MemberCore>) {
    let mut latest = core.latest.clone();
    let removed = |state: &Arc<State>| state.member(core.me).is_some_and(|member| member.state == MemberState::Removed);
    if latest.wait_for(removed).await.is_ok() {
        core.fatal.report(Fatal::Removed);
    }
}

pub async fn publish_status(
    core: Arc<MemberCore>,
    mut changed: watch::Receiver<u64>,
    statuses: watch::Sender<RaftStatus>,
) {
    let mut next = Instant::now();
    loop {
        let status = core.status();
        core.update_metrics(&status);
        statuses.send_replace(status);
        next = next.max(Instant::now()) + Duration::from_secs(1);
        tokio::select! { biased;
            news = changed.changed() => if news.is_err() { return },
            () = tokio::time::sleep_until(next) => {}
        }
    }
}
