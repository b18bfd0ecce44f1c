//! Publishes the status of this member when it changes, and once a second.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::Instant};

use crate::{interface::status::RaftStatus, member::core::MemberCore, runtime::cluster_clock::CLOCK_SKEW_LIMIT_MS};

pub async fn publish_status(
    core: Arc<MemberCore>,
    mut changed: watch::Receiver<u64>,
    statuses: watch::Sender<RaftStatus>,
) {
    let (mut next, mut was_wrong) = (Instant::now(), false);
    loop {
        let status = core.status();
        core.update_voters_of_clock();
        if let Some(ahead_ms) = core.clock.read().host_ahead_ms {
            let is_wrong = ahead_ms.unsigned_abs() > CLOCK_SKEW_LIMIT_MS;
            match (std::mem::replace(&mut was_wrong, is_wrong), is_wrong) {
                (false, true) => {
                    tracing::warn!(ahead_ms, "clock differs from the majority, whose time is used; check NTP")
                }
                (true, false) => tracing::info!("clock agrees with the majority again"),
                _ => {}
            }
        }
        core.update_metrics(&status);
        statuses.send_replace(status);
        next = next.max(Instant::now()) + Duration::from_secs(1);
        tokio::select! { biased;
            news = changed.changed() => if news.is_err() { return },
            () = tokio::time::sleep_until(next) => {}
        }
    }
}
