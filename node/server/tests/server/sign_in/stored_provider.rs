//! A provider that the cluster stores, and no member's file names.

use super::*;
use crate::two_members::joined;

async fn store(mock: &MockProvider, member: &Member) {
    let secret = "k".repeat(64);
    let key = state_machine::ApiKey {
        prefix: "settingskey1".into(),
        secret_sha256: api::key_format::hash(&secret),
        ..Default::default()
    };
    member.done(Command::CreateApiKey { key }).await;
    let body = json!({"values": {
        "oidc.issuer": mock.issuer,
        "oidc.client_id": "hsraft",
        "oidc.client_secret": "secret",
        "oidc.console.admin": "ann@example.com",
    }})
    .to_string();
    let head =
        format!("Host: x\r\nAuthorization: Bearer hskey-api-settingskey1-{secret}\r\nContent-Length: {}", body.len());
    let answer = member.http(&format!("POST /api/v1/cluster/settings HTTP/1.0\r\n{head}\r\n\r\n{body}")).await;
    assert_eq!(Answer::of(answer.clone()).status, 200, "{answer}");
}

async fn role_after_sign_in(mock: &MockProvider, member: &Member) -> Option<String> {
    within(async {
        while get(member, "/oidc/console", "").await.status != 302 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    role_of(member, &console(mock, member, ann()).await.cookie()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_secret_outlasts_a_key_rotation_and_the_leader_and_reaches_a_new_member() {
    let (mock, _stop) = provider().await;
    let mut members = three_with(None).await;
    let cluster = members[1].server.cluster().clone();
    let mut statuses = cluster.watch_status();
    within(statuses.wait_for(|status| status.voters.len() == 3 && !status.joint)).await.unwrap();
    store(&mock, &members[1]).await;
    cluster.create_recovery_key("test").await.unwrap();
    assert!(cluster.rotate_sealing_key("test").await.unwrap().is_ok());

    // It has never had the key with which the secret was stored.
    members.push(joined(&members[1], "hs4", |_| {}).await);
    assert_eq!(role_after_sign_in(&mock, &members[3]).await.as_deref(), Some("admin"));
    within(members.remove(0).server.drain()).await;
    assert_eq!(role_after_sign_in(&mock, &members[0]).await.as_deref(), Some("admin"));
    end(members).await;
}
