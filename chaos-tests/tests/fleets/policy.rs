//! Devices of the official Rust client obey the policy: a forbidden port is closed, an allowed one open, and when
//! the policy changes it is the other way round.

use std::time::Duration;

use chaos_tests::{
    harness::api::ApiClient,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use http::Method;
use serde_json::json;
use tokio::time::Instant;

use crate::rust_client::{RustClient, TIMEOUT};

/// A datagram to an allowed port takes a few milliseconds.
const SILENCE: Duration = Duration::from_secs(2);
const PORTS: [u16; 2] = [4000, 4001];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn devices_obey_the_policy() {
    let cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await.unwrap();
    let mut api = cluster.api(0);
    allow(&mut api, PORTS[0]).await;
    let alpha = RustClient::log_in(&cluster, "alpha", &cluster.members[0].address(), &PORTS).await;
    let beta = RustClient::log_in(&cluster, "beta", &cluster.members[1].address(), &PORTS).await;

    alpha.hears(&beta, PORTS[0]).await;
    assert!(!alpha.hears_within(&beta, PORTS[1], SILENCE).await, "port {} is not allowed", PORTS[1]);

    // The change is made at a third member.
    let mut api = cluster.api(2);
    allow(&mut api, PORTS[1]).await;
    let changed = Instant::now();
    alpha.hears(&beta, PORTS[1]).await;
    println!("a port that the new policy allows lives {:?} after the change was answered", changed.elapsed());
    assert!(changed.elapsed() < Duration::from_secs(5), "the change took {:?}", changed.elapsed());
    assert!(!alpha.hears_within(&beta, PORTS[0], SILENCE).await, "port {} is not allowed", PORTS[0]);

    // A policy whose own test fails changes nothing.
    let bad = r#"{"acls": [], "tests": [{"src": "100.64.0.1", "accept": ["100.64.0.2:4000"]}]}"#;
    let refused = api.call(Method::PUT, "/api/v1/policy", Some(&json!({ "policy": bad })), TIMEOUT).await;
    assert!(format!("{:#}", refused.unwrap_err()).contains("test(s) failed"));
    alpha.hears(&beta, PORTS[1]).await;
}

async fn allow(api: &mut ApiClient, port: u16) {
    let policy = json!({ "acls": [{ "action": "accept", "src": ["*"], "dst": [format!("*:{port}")] }] }).to_string();
    api.call(Method::PUT, "/api/v1/policy", Some(&json!({ "policy": policy })), TIMEOUT).await.unwrap();
}
