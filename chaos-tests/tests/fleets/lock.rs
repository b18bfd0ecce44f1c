//! Requests of tailnet lock that no real client sends.

use chaos_tests::{
    client::{Connection, Identity},
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use http::Method;
use serde_json::json;
use state_machine::tailnet_lock::{Change, UpdateHash, testing::*};
use tailcfg::Blob;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_lock_requests_do_not_reach_the_log_and_a_client_that_is_behind_is_reminded() {
    let mut cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await.unwrap();
    cluster.ask(0, Method::POST, "/api/v1/user", Some(&json!({ "name": "ann" }))).await.unwrap();
    let key = cluster.ask(0, Method::POST, "/api/v1/preauthkey", Some(&json!({ "user": "ann" }))).await.unwrap();
    cluster.allow_lock("ann").await.unwrap();
    let [identity, stranger] = ["a", "b"].map(|name| Identity::new(&cluster.world.entropy, name));
    let (address, key) = (cluster.members[1].address(), key["preAuthKey"]["key"].as_str().unwrap());
    let connection = Connection::open_registered(&cluster.world, &address, &identity, key).await.unwrap();
    let [signer, other] = [1, 2].map(Signer::new);
    let head = connection.enable_lock(&identity, &signer).await.unwrap();

    let mut stream = connection.stream(&identity, true).await.unwrap();
    for _ in 0..2 {
        while !String::from_utf8(stream.next().await.unwrap()).unwrap().contains(&head.to_string()) {}
    }
    let unknown = Connection::open(&cluster.world, &address, &stranger).await.unwrap();
    assert!(unknown.lock(&identity, "bootstrap", json!({})).await.unwrap_err().to_string().contains("404"));

    // Without a quorum, whatever is proposed ends with another error.
    for member in [0, 2] {
        cluster.kill(member).await.unwrap();
    }
    let forged = |valid: &Blob| Blob::from([&valid[..valid.len() - 40], &[1; 40]].concat());
    let first = update(Some(head), Change::Nothing, &[&signer]);
    let second = update(Some(UpdateHash::of(&first)), Change::Nothing, &[&signer]);
    let send = |updates: &[&Blob]| ("sync/send", json!({ "Head": UpdateHash([1; 32]), "MissingAUMs": updates }));
    let sign = |signature: Blob| ("sign", json!({ "Signature": signature }));
    let requests = [
        (send(&[&first, &forged(&second)]), "a signature is invalid"),
        (send(&[&second, &first]), "out of order"),
        (send(&[&update(Some(head), Change::AddKey(other.trusted()), &[&other])]), "not trusted"),
        (send(&[&update(Some(head), Change::Nothing, &[])]), "number of signatures"),
        (send(&[&update(Some(head), Change::RemoveKey(signer.public()), &[&signer])]), "number of trusted keys"),
        (send(&[&vec![0; 600_000].into()]), "size of an update"),
        (sign(forged(&signer.sign_node(Some(identity.node_key), None).encode())), "a signature is invalid"),
        (sign(other.sign_node(Some(identity.node_key), None).encode()), "not trusted"),
        (sign(signer.sign_node(Some(stranger.node_key), None).encode()), "no node has this node key"),
        (sign([0xa1, 5].repeat(1_000).into()), "depth of a signature"),
        (("sign", json!({ "Signature": "?" })), "malformed request"),
        (("disable", json!({ "Head": head, "DisablementSecret": "AAAA" })), "secret is wrong"),
        (("bootstrap", json!({ "Head": head })), "does not know"),
        (("affected-sigs", json!({ "KeyID": Blob::from(signer.public().0) })), "signing node"),
    ];
    futures::future::join_all(requests.map(async |((path, request), why)| {
        let error = connection.lock(&identity, path, request).await.unwrap_err().to_string();
        assert!(error.contains(why), "{path}: {error}");
    }))
    .await;
}
