//! Requests with revoked keys wait at a real member until its partition heals.
//!
//! `admin/src/access/revocation_tests.rs` has the same for every body and for gRPC.

use chaos_tests::{
    harness::api::ApiClient,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT},
    },
};
use futures::future::join_all;
use http::Method;
use serde_json::{Value, json};

/// Generated from the route table: the routes that an auditor may not use.
fn guarded_routes() -> Vec<(Method, String)> {
    let rows = include_str!("../../../admin/tests/permissions.txt")
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace()));
    let rows = rows.filter(|row| row[0] != "#" && !row[0].contains('R') && row[1] != "gRPC");
    rows.map(|row| (row[1].parse().unwrap(), row[2].replace("{tailnet}", "-").replace(['{', '}'], ""))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_key_gets_nothing_when_a_partition_heals() {
    let mut cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await.unwrap();
    for (user, revocation, body, expected) in [
        ("deleted", (Method::DELETE, "user/deleted"), json!({}), 401),
        ("suspended", (Method::POST, "cluster/users/suspended/suspend"), json!({}), 401),
        ("demoted", (Method::POST, "cluster/users/demoted/role"), json!({ "role": "auditor" }), 403),
    ] {
        cluster.whole().await.unwrap();
        let leader = cluster.leader().await.unwrap();
        let victim = (leader + 1) % 3;
        let ask = async |method, path: &str, body: Value| {
            cluster.ask_only(leader, method, &format!("/api/v1/{path}"), Some(&body)).await.unwrap()
        };
        ask(Method::POST, "user", json!({ "name": user })).await;
        ask(Method::POST, &format!("cluster/users/{user}/role"), json!({ "role": "admin" })).await;
        let key = ask(Method::POST, "apikey", json!({ "role": "personal", "user": user })).await;
        let client =
            || ApiClient::new(&cluster.world, &cluster.members[victim].address(), key["apiKey"].as_str().unwrap());
        cluster.api(victim).get("/api/v1/user?consistency=linearizable", TIMEOUT).await.unwrap();

        cluster.cut_off(victim).await.unwrap();
        ask(revocation.0, revocation.1, body).await;
        let last_entry = ask(Method::GET, "cluster/audit?limit=1", json!({})).await["last"].take();
        let requests = join_all(guarded_routes().into_iter().map(async |(method, path)| {
            let until = tokio::time::Instant::now() + TIMEOUT;
            // As a program that retries.
            loop {
                match client().send(method.clone(), &path, &[], Some(&json!({})), TIMEOUT).await {
                    Ok(reply) if reply.status() != 503 => return (reply.status().as_u16(), path),
                    failed => assert!(tokio::time::Instant::now() < until, "{path}: {failed:?}"),
                }
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            }
        }));
        let healing = async {
            // This read waits for a quorum too, and then shows that the member has missed the revocation.
            let known =
                cluster.ask_by_command(victim, &["cluster", "audit", "tail", "-n", "1", "-o", "json"]).await.unwrap();
            assert!(
                serde_json::from_str::<Value>(&known).unwrap()[0]["number"].as_u64().unwrap()
                    < last_entry.as_u64().unwrap()
            );
            cluster.reconnect(victim).await.unwrap();
        };
        let (replies, ()) = tokio::join!(requests, healing);
        assert!(replies.iter().all(|(status, _)| [400, 429, expected].contains(status)), "{user}: {replies:?}");
        assert!(replies.iter().filter(|(status, _)| *status != 400).count() > 80, "{user}: {replies:?}");
        assert_eq!(ask(Method::GET, "cluster/audit?limit=1", json!({})).await["last"], last_entry);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_another_key_can_end_a_drill_but_not_continue_it() {
    const DRILL: &str = "/api/v1/cluster/drill";
    let mut cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await.unwrap();
    let victim = (cluster.leader().await.unwrap() + 1) % 3;
    let mut first = cluster.api(victim);
    let key = first.post("/api/v1/apikey", &json!({}), TIMEOUT).await.unwrap();
    let mut second =
        ApiClient::new(&cluster.world, &cluster.members[victim].address(), key["apiKey"].as_str().unwrap());
    second.get(DRILL, TIMEOUT).await.unwrap();
    let drill = json!({ "id": "cut", "forSecs": 60 });
    first.post(DRILL, &drill, TIMEOUT).await.unwrap();
    cluster.cut_off(victim).await.unwrap();
    first.post(DRILL, &drill, TIMEOUT).await.unwrap();
    assert_eq!(second.send(Method::POST, DRILL, &[], Some(&drill), TIMEOUT).await.unwrap().status(), 503);
    second.call(Method::DELETE, DRILL, None, TIMEOUT).await.unwrap();
}
