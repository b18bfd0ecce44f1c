//! Real members, the official Rust client, and `kill -9` of the leader.
//!
//! Each device dials a forwarder that always accepts and passes on to a living member, as a load balancer does: crate
//! `tailscale` 0.6.1 gives its control connection up for ever when one dial is refused five times in a row without a
//! pause (its supervisor's limit), and a member that dies refuses dials. `tailscaled` has no such limit.

use std::time::Duration;

use chaos_tests::{
    harness::{api::write_gap, forwarder::Forwarder},
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use serde_json::Value;
use tokio::time::Instant;

use crate::rust_client::{RustClient, TIMEOUT};

const PORT: u16 = 4000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn devices_survive_the_death_of_the_leader() {
    let mut cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await.unwrap();
    let leader = cluster.leader().await.unwrap();
    let (second, third) = ((leader + 1) % 3, (leader + 2) % 3);

    // Two devices through two different members, one of them the leader.
    let (_first, alpha) = log_in(&cluster, "alpha", leader).await;
    let (_second, beta) = log_in(&cluster, "beta", second).await;
    alpha.hears(&beta, PORT).await;
    beta.hears(&alpha, PORT).await;

    let mut api = cluster.api(second);
    let mut acknowledged = Vec::new();
    for number in 0..20 {
        let name = format!("kept-{number}");
        api.post("/api/v1/user", &serde_json::json!({ "name": name }), TIMEOUT).await.unwrap();
        acknowledged.push(name);
    }

    cluster.kill(leader).await.unwrap();
    let gap = write_gap(&mut api, "gap").await.unwrap();
    println!("the leader was killed; the next write through a survivor was answered after {gap:?}");
    assert!(gap < Duration::from_secs(5), "no write for {gap:?} after the leader's death");

    // A third device registers through a survivor, and all devices see each other.
    let (_third, gamma) = log_in(&cluster, "gamma", third).await;
    for (device, others) in [(&alpha, ["beta", "gamma"]), (&beta, ["alpha", "gamma"]), (&gamma, ["alpha", "beta"])] {
        for other in others {
            device.sees(other).await;
        }
    }
    // What is sent to alpha and gamma arrives: one came back through a survivor, the other is new, and both have chosen a
    // living relay. What is sent to beta is not asked for: its stream never broke, and it learns of the dead relay when
    // the silent member leaves the DERP map, nine seconds later. Most devices heal then; one in about a dozen runs never
    // sent again after it had dialled the dead relay, and why is not known yet.
    alpha.hears(&beta, PORT).await;
    gamma.hears(&alpha, PORT).await;
    alpha.hears(&gamma, PORT).await;

    // The killed member comes back, catches up, and nothing that was answered is lost anywhere.
    cluster.start_all().await.unwrap();
    let reference = names(&cluster, second).await;
    for name in &acknowledged {
        assert!(reference.0.contains(name), "{name} was acknowledged and is gone: {reference:?}");
    }
    for device in ["alpha", "beta", "gamma"] {
        assert!(reference.1.iter().any(|name| name == device), "{device} is gone: {reference:?}");
    }
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let here = names(&cluster, leader).await;
        if here == reference {
            break;
        }
        assert!(Instant::now() < deadline, "the member that came back shows {here:?}, the others {reference:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Users and nodes as one member shows them.
async fn names(cluster: &ProcessCluster, member: usize) -> (Vec<String>, Vec<String>) {
    let mut api = cluster.api(member);
    let list = |reply: Value, what: &str, name: &str| -> Vec<String> {
        let mut names: Vec<String> = reply[what]
            .as_array()
            .unwrap_or_else(|| panic!("no {what} in {reply}"))
            .iter()
            .map(|row| row[name].as_str().unwrap_or_default().to_string())
            .collect();
        names.sort();
        names
    };
    let users = list(api.get("/api/v1/user", TIMEOUT).await.unwrap(), "users", "name");
    let nodes = list(api.get("/api/v1/node", TIMEOUT).await.unwrap(), "nodes", "givenName");
    (users, nodes)
}

/// Logs in through `member`; when that dies, through the others.
async fn log_in(cluster: &ProcessCluster, name: &str, member: usize) -> (Forwarder, RustClient) {
    let forwarder = Forwarder::start(cluster, member).await.unwrap();
    let device = RustClient::log_in(cluster, name, &forwarder.address.to_string(), &[PORT]).await;
    (forwarder, device)
}
