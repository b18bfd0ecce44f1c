//! Publishes the status of this member when it changes, and once a second.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::Instant};

use crate::{interface::status::RaftStatus, member::core::MemberCore};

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
