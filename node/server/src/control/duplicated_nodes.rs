//! Tells the operator about nodes that run on several machines: in the log, in `hsraft status` and as a metric.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use raft::Cluster;
use state_machine::NodeId;

use crate::{control::streams::OpenStreams, observe::metrics::Metrics};

const CHECK_EVERY: Duration = Duration::from_secs(2);

pub async fn run(cluster: Cluster, streams: Arc<OpenStreams>, metrics: Metrics) {
    let mut reported: BTreeMap<NodeId, String> = BTreeMap::new();
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        streams.forget_old_replacements();
        let state = cluster.latest();
        let nodes = streams.duplicated().into_iter().filter_map(|id| state.node(id));
        let found: BTreeMap<NodeId, String> = nodes.map(|node| (node.id, node.given_name.clone())).collect();
        if found == reported {
            continue;
        }
        metrics.node_duplicated.reset();
        for (id, name) in &found {
            metrics.node_duplicated.with_label_values(&[&id.to_string(), name]).set(1);
            if !reported.contains_key(id) {
                tracing::warn!(node = %id, name, "a node runs on more than one machine; see hsraft status");
            }
        }
        cluster.report_duplicated_nodes(found.keys().copied());
        reported = found;
    }
}
