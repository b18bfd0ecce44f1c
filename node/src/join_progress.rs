//! Progress of a joining member, printed line by line for the person who runs `hsraft join`.
use state_machine::counted;

use std::time::Duration;

use cli::WaitFor;
use tokio::sync::watch;

/// Prints the progress of a joining member until it is a voter.
pub struct JoinProgress {
    pub cluster: raft::Cluster,
    pub begun: tokio::time::Instant,
    pub goal: Option<WaitFor>,
}

impl JoinProgress {
    pub async fn print(self) {
        let mut before = String::new();
        loop {
            let (status, cluster_health) = (self.cluster.status(), self.cluster.cluster_health());
            if status.voters.contains(&status.me) {
                let took = self.begun.elapsed().as_secs_f32();
                eprintln!("member {} is a voter, {took:.1} s after the start", status.me);
                return;
            }
            let caught_up =
                cluster_health.members.get(&status.me).is_some_and(|seen| seen.matched.is_some() && seen.lag == 0);
            if self.goal == Some(WaitFor::Learner) && caught_up {
                eprintln!("member {} has caught up", status.me);
                return;
            }
            let line = match cluster_health.members.get(&status.me) {
                None => "learner: waiting for the leader's status".to_owned(),
                Some(seen) => catch_up_line(seen),
            };
            if line != before {
                eprintln!("{line}");
                before = line;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}

/// Prints how much of the state was received, once a second.
pub async fn print_transfer_progress(arrival: watch::Sender<Option<raft::SnapshotProgress>>) {
    let mut news = arrival.subscribe();
    let mut before: Option<(tokio::time::Instant, u64)> = None;
    while news.changed().await.is_ok() {
        let Some(now) = *news.borrow_and_update() else { continue };
        let at = tokio::time::Instant::now();
        let rate = before.filter(|(_, bytes)| *bytes <= now.received).map(|(since, bytes)| {
            let span = at.duration_since(since).as_secs_f64().max(0.001);
            ((now.received - bytes) as f64 / span) as u64
        });
        eprintln!("{}", transfer_line(now, rate));
        before = Some((at, now.received));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// `learner 62 % (41 MB/66 MB, 12 MB/s, ETA 2 s)`
fn transfer_line(arriving: raft::SnapshotProgress, rate: Option<u64>) -> String {
    const MB: f64 = 1_000_000.0;
    let megabytes = |bytes: u64| format!("{:.1} MB", bytes as f64 / MB);
    let raft::SnapshotProgress { received, total } = arriving;
    let pace = match (rate.filter(|rate| *rate > 0), total) {
        (Some(rate), Some(total)) => {
            format!(", {}/s, ETA {} s", megabytes(rate), total.saturating_sub(received).div_ceil(rate))
        }
        (Some(rate), None) => format!(", {}/s", megabytes(rate)),
        (None, _) => String::new(),
    };
    match total {
        Some(total) => {
            let percent = 100 * received / total.max(1);
            format!("learner {percent} % ({}/{}{pace})", megabytes(received), megabytes(total))
        }
        None => format!("learner ({}{pace})", megabytes(received)),
    }
}

/// Percentage, rate and remaining time.
fn catch_up_line(seen: &raft::MemberHealth) -> String {
    let has = seen.matched.unwrap_or_default();
    let percent = 100 * has / (has + seen.lag).max(1);
    let pace = match seen.per_second.filter(|rate| *rate > 0) {
        Some(rate) if seen.lag > 0 => format!(", {rate}/s, ETA {} s", seen.lag.div_ceil(rate)),
        _ => String::new(),
    };
    match seen.lag {
        0 => "learner: caught up; it becomes a voter once it has stayed up to date and can reach all voters".to_owned(),
        lag => format!("learner {percent} % ({} behind{pace})", counted(lag, "entry")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newcomer_is_told_how_far_how_fast_and_how_long() {
        let arriving = raft::SnapshotProgress { received: 41_000_000, total: Some(66_000_000) };
        assert_eq!(transfer_line(arriving, Some(12_000_000)), "learner 62 % (41.0 MB/66.0 MB, 12.0 MB/s, ETA 3 s)");
        assert_eq!(transfer_line(arriving, None), "learner 62 % (41.0 MB/66.0 MB)");
        assert_eq!(
            transfer_line(raft::SnapshotProgress { received: 1_500_000, total: None }, None),
            "learner (1.5 MB)"
        );
        let seen =
            raft::MemberHealth { matched: Some(300), lag: 700, per_second: Some(100), ..raft::MemberHealth::default() };
        assert_eq!(catch_up_line(&seen), "learner 30 % (700 entries behind, 100/s, ETA 7 s)");
    }
}
