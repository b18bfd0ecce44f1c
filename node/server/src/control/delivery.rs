//! Tells the other members up to which revision this member's clients have their maps. It sends clients nothing.

use std::{sync::Arc, time::Duration};

use raft::Cluster;

use crate::control::{rounds::Rounds, streams::OpenStreams};

const CHECK_AFTER: Duration = Duration::from_secs(1);

pub async fn run(cluster: Cluster, rounds: Rounds, streams: Arc<OpenStreams>) {
    let mut complete = None;
    loop {
        let (revision, reported) = rounds.current_revisions().into_inner();
        tokio::time::sleep(CHECK_AFTER).await;
        if complete == Some(reported) {
            continue;
        }
        let behind = streams
            .with_delivery(revision)
            .into_iter()
            .filter(|(node, id, may_lack)| *may_lack || rounds.revision_of(*node, *id) < Some(revision))
            .count();
        cluster.report_maps_delivered(reported.0, behind as u64);
        complete = (behind == 0).then_some(reported);
    }
}
