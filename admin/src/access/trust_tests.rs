//! What the security model says about administrators, a member without a quorum, and guessed keys.

use std::{net::SocketAddr, sync::atomic::Ordering};

use axum::{body::Body, extract::ConnectInfo, http::Request};
use serde_json::json;

use super::sample::Sample;
use crate::backend::Backend;

#[tokio::test]
async fn the_indirect_effects_of_roles_are_as_documented() {
    let sample = Sample::new().await;
    sample.done("POST", "/api/v1/user", json!({ "name": "second" })).await;
    for (who, method, path, body, expected) in [
        ("adam", "POST", "cluster/users/second/role", json!({ "role": "owner" }), 403),
        ("", "POST", "cluster/users/second/role", json!({ "role": "owner" }), 200),
        ("adam", "POST", "user/10/rename/third", json!({}), 200),
        ("adam", "DELETE", "user/10", json!({}), 200),
        ("adam", "POST", "cluster/tokens", json!({}), 200),
        ("ivan", "POST", "preauthkey", json!({ "aclTags": ["tag:prod"] }), 200),
        ("ivan", "POST", "preauthkey", json!({ "user": "mia" }), 200),
        ("ivan", "POST", "preauthkey", json!({ "user": "nina" }), 403),
        ("ivan", "POST", "node/1/user", json!({ "user": "ivan" }), 403),
        ("ivan", "PUT", "policy", json!({ "policy": "{}" }), 403),
        ("nina", "PUT", "policy", json!({ "policy": "{}" }), 200),
    ] {
        let (status, reply) = sample.ask(who, method, &format!("/api/v1/{path}"), body).await;
        assert_eq!(status, expected, "{who} {path}: {reply}");
    }
}

#[tokio::test]
async fn without_a_quorum_a_revoked_key_and_its_session_can_only_read() {
    let sample = Sample::new().await;
    let stale = sample.cluster.latest();
    sample.done("POST", "/api/v1/cluster/users/adam/suspend", json!({})).await;
    sample.cluster.quorum.store(false, Ordering::Relaxed);
    sample.cluster.cut_off_at(stale);
    let session = sample.done_by("adam", "POST", "/api/v1/cluster/session", json!({})).await;
    let statuses = async |who| {
        let mut statuses = Vec::new();
        for (method, path) in [("POST", "apikey"), ("GET", "cluster/backup"), ("GET", "node"), ("GET", "policy")] {
            statuses.push(sample.ask(who, method, &format!("/api/v1/{path}"), json!({})).await.0);
        }
        statuses
    };
    for (has_quorum, expected) in [(false, [503, 503, 200, 200]), (true, [401; 4])] {
        sample.cluster.quorum.store(has_quorum, Ordering::Relaxed);
        assert_eq!([statuses("adam").await, statuses(session["token"].as_str().unwrap()).await], [expected; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn guesses_are_limited_and_a_valid_key_from_the_same_address_works() {
    let sample = Sample::new().await;
    let status = async |key| {
        let request = Request::get("/api/v1/user").extension(ConnectInfo(SocketAddr::from(([192, 0, 2, 1], 1))));
        sample.send(key, request, Body::empty()).await.0
    };
    for _ in 0..30 {
        assert_eq!(status("guess").await, 401);
    }
    assert_eq!([status("guess").await, status("adam").await], [429, 200]);
}
