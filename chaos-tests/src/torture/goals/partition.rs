//! R7: a leader that is cut off rejects writes instead of letting them wait.

use anyhow::{Result, ensure};
use resilience::limits;
use serde_json::json;
use tokio::time::Instant;

use super::GoalRequest;
use crate::torture::{
    cluster_network::ClusterNetwork,
    process_cluster::{ProcessCluster, TIMEOUT},
    report::Measurement,
};

pub async fn isolated_leader_refuses(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let mut figure = Measurement::new("R7", "leader cut off: until it rejects a write", limits::R7_REFUSAL);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::Loopback).await?;
    for round in 0..options.repeats {
        let leader = cluster.leader().await?;
        let mut api = cluster.api(leader);
        api.dial(TIMEOUT).await?;
        cluster.cut_off(leader).await?;
        let since = Instant::now();
        let reply = api.post("/api/v1/user", &json!({ "name": format!("cut-off-{round}") }), TIMEOUT).await;
        figure.took(since.elapsed());
        let is_rejected = reply.as_ref().is_err_and(|error| format!("{error:#}").contains("HSR-"));
        ensure!(is_rejected, "round {round}: the leader replied with {reply:?}");
        cluster.reconnect(leader).await?;
        cluster.whole().await?;
    }
    Ok(vec![figure.judged(options.repeats)])
}
