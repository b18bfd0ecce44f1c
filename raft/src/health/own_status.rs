//! Publishes the status of this member when it changes, and once a second.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::Instant};

use crate::{
    health::monitor::HealthMonitor, interface::status::RaftStatus, runtime::cluster_clock::CLOCK_SKEW_LIMIT_MS,
};

pub async fn publish_status(
    health: Arc<HealthMonitor>,
    mut changed: watch::Receiver<u64>,
    statuses: watch::Sender<RaftStatus>,
) {
    let (mut next, mut was_wrong) = (Instant::now(), false);
    loop {
        let status = health.replica.status();
        health.replica.update_voters_of_clock();
        if let Some(ahead_ms) = health.replica.clock.read().host_ahead_ms {
            let is_wrong = ahead_ms.unsigned_abs() > CLOCK_SKEW_LIMIT_MS;
            match (std::mem::replace(&mut was_wrong, is_wrong), is_wrong) {
                (false, true) => {
                    tracing::warn!(ahead_ms, "clock differs from the majority, whose time is used; check NTP")
                }
                (true, false) => tracing::info!("clock agrees with the majority again"),
                _ => {}
            }
        }
        health.update_metrics(&status);
        statuses.send_replace(status);
        next = next.max(Instant::now()) + Duration::from_secs(1);
        tokio::select! { biased;
            news = changed.changed() => if news.is_err() { return },
            () = tokio::time::sleep_until(next) => {}
        }
    }
}
