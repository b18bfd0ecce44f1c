//! Tells the other members up to which revision this member's clients have their maps. It sends clients nothing.

use std::{sync::Arc, time::Duration};

use crate::control::Control;

const CHECK_AFTER: Duration = Duration::from_secs(1);

pub async fn run(control: Arc<Control>) {
    let mut complete = None;
    loop {
        let (revision, reported) = control.rounds.current_revisions().into_inner();
        tokio::time::sleep(CHECK_AFTER).await;
        if complete == Some(reported) {
            continue;
        }
        let streams = control.streams.with_delivery(revision).into_iter();
        let behind = streams
            .filter(|(node, id, may_lack)| *may_lack || control.rounds.revision_of(*node, *id) < Some(revision))
            .count();
        control.cluster.report_maps_delivered(reported.0, behind as u64);
        complete = (behind == 0).then_some(reported);
    }
}
