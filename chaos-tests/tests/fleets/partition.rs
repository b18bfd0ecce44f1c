//! Cuts one member off. The faults are injected at the others, so the member itself knows of no drill.

use chaos_tests::torture::process_cluster::ProcessCluster;
use http::Method;
use serde_json::json;

const DRILL: &str = "/api/v1/cluster/drill";

pub async fn cut_off(cluster: &ProcessCluster, victim: usize) {
    let fault = json!({ "kind": "cut", "forMs": 59_000, "members": [cluster.members[victim].name] });
    for (path, body) in
        [(DRILL.to_owned(), json!({ "id": "cut", "forSecs": 60 })), (format!("{DRILL}/cut/faults"), fault)]
    {
        for other in (0..cluster.members.len()).filter(|member| *member != victim) {
            cluster.ask_only(other, Method::POST, &path, Some(&body)).await.unwrap();
        }
    }
}

pub async fn heal(cluster: &ProcessCluster, victim: usize) {
    for other in (0..cluster.members.len()).filter(|member| *member != victim) {
        cluster.ask_only(other, Method::DELETE, DRILL, None).await.unwrap();
    }
}
