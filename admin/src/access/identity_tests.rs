//! Linking, merging and offboarding users.

use serde_json::{Value, json};
use state_machine::{ApiKey, Command, Federation, NodeId, OidcIdentity, Outcome, Refusal, Role, UserId};

use super::sample::{Sample, credential};
use crate::backend::Backend;

const OLD: &str = "https://idp.test";
const NEW: &str = "https://idp.test/realms/corp";
const MIA: UserId = UserId(7);

async fn post(sample: &Sample, who: &str, path: &str, body: Value) -> (u16, Value) {
    sample.ask(who, "POST", &format!("/api/v1/cluster/users/{path}"), body).await
}

async fn link(sample: &Sample, who: &str, user: &str) -> u16 {
    post(sample, who, &format!("{user}/identity"), json!({ "issuer": OLD, "subject": user })).await.0
}

fn sign_in(sample: &Sample, issuer: &str, name: &str) -> Result<Outcome, Refusal> {
    let (provider_id, email) = (format!("{issuer}/{name}"), format!("{name}@example.com"));
    let identity = OidcIdentity { provider_id, name: name.into(), email, email_verified: true, ..Default::default() };
    sample.cluster.apply(Command::RefreshUser { identity })
}

async fn warnings(sample: &Sample) -> String {
    sample.done("GET", "/api/v1/cluster/status", json!({})).await["summary"]["warnings"].to_string()
}

#[tokio::test]
async fn nobody_gains_a_role_through_an_identity() {
    let sample = Sample::new().await;
    for (who, user, status) in [
        ("ivan", "mia", 403),
        ("dora", "staging", 403),
        ("adam", "olga", 403),
        ("adam", "adam", 200),
        ("olga", "olga", 200),
    ] {
        assert_eq!(link(&sample, who, user).await, status, "{who} {user}");
    }
    for (path, body) in [
        ("adam/merge", json!({ "into": "olga" })),
        ("olga/merge", json!({ "into": "mia", "dryRun": true })),
        ("issuer", json!({ "from": OLD, "to": NEW })),
        ("offboard", json!({ "users": ["olga"] })),
    ] {
        assert_eq!(post(&sample, "adam", path, body).await.0, 403, "{path}");
    }
    assert_eq!(post(&sample, "ivan", "offboard", json!({ "users": ["adam"] })).await.0, 403);

    let leftover = credential(&sample.done_by("adam", "POST", "/api/v1/apikey", json!({})).await).unwrap();
    post(&sample, "olga", "adam/suspend", json!({})).await;
    assert_eq!(post(&sample, &leftover, "adam/identity", json!({ "unlink": true })).await.0, 403);

    // Neither the duplicate's key nor its role passes.
    assert_eq!(post(&sample, "olga", "nina/merge", json!({ "into": "mia" })).await.0, 200);
    assert_eq!(sample.ask("nina", "GET", "/api/v1/user", json!({})).await.0, 401);
    assert_eq!(sample.cluster.latest().user(MIA).unwrap().role, Role::Member);
    post(&sample, "olga", "adam/merge", json!({ "into": "mia" })).await;
    assert!(matches!(sign_in(&sample, OLD, "adam"), Err(Refusal::UserSuspended { .. })));
}

#[tokio::test]
async fn a_new_issuer_keeps_all_users_and_merges_those_who_came_early() {
    let sample = Sample::new().await;
    assert_eq!([link(&sample, "adam", "mia").await, link(&sample, "adam", "nina").await], [200; 2]);
    assert_eq!(sign_in(&sample, OLD, "mia"), Ok(Outcome::User(MIA)));
    sign_in(&sample, NEW, "mia").unwrap();
    sample.cluster.apply(Command::MoveNode { node: NodeId(9), user: UserId(10) }).unwrap();
    assert!(warnings(&sample).await.contains("mia-2 looks like a duplicate of mia"));

    let revision = sample.cluster.latest().revision();
    let preview = post(&sample, "adam", "issuer", json!({ "from": OLD, "to": NEW, "dryRun": true })).await;
    assert_eq!(sample.cluster.latest().revision(), revision);
    assert_eq!(
        preview.1["users"][1]["changes"],
        json!([format!("identity: {OLD}/mia → {NEW}/mia"), "valid nodes: 1 → 2"])
    );
    assert_eq!(post(&sample, "adam", "issuer", json!({ "from": OLD, "to": NEW })).await, preview);
    assert_eq!(post(&sample, "adam", "issuer", json!({ "from": OLD, "to": NEW })).await.1["users"], json!([]));
    assert_eq!(
        ["mia", "nina"].map(|name| sign_in(&sample, NEW, name)),
        [MIA, UserId(3)].map(|id| Ok(Outcome::User(id)))
    );
    assert!(!warnings(&sample).await.contains("duplicate"));
}

#[tokio::test]
async fn a_refused_request_changes_no_user() {
    let sample = Sample::new().await;
    link(&sample, "adam", "mia").await;
    let before = sample.cluster.latest();
    for (path, body, advice) in [
        ("nina/identity", json!({ "issuer": OLD, "subject": "mia" }), "hsraft users merge 7 --into 3"),
        ("mia/identity", json!({}), "a subject"),
        ("mia/identity", json!({ "issuer": "idp.test", "subject": "1" }), "must be a URL"),
        ("mia/merge", json!({ "into": "7" }), "into itself"),
        ("offboard", json!({ "users": ["mia", "stranger"] }), "hsraft users suspend"),
    ] {
        let (status, reply) = post(&sample, "adam", path, body).await;
        assert!(status == 400 && reply["message"].as_str().unwrap().contains(advice), "{path}: {reply}");
    }
    assert_eq!(sample.cluster.latest().revision(), before.revision());
}

#[tokio::test]
async fn an_older_federated_identity_without_an_owner_is_reported_and_can_be_edited() {
    let sample = Sample::new().await;
    let (issuer, subject) = ("https://jihulab.com", "project_path:*");
    let federation =
        Some(Federation { issuer: issuer.into(), subject: subject.into(), audience: "a".into(), ..Default::default() });
    let key = ApiKey { prefix: "wide12345678".into(), scopes: ["dns".into()].into(), federation, ..Default::default() };
    sample.cluster.apply(Command::CreateApiKey { key }).unwrap();
    assert!(warnings(&sample).await.contains("strangers can use the federated identity wide12345678"));
    let request = json!({ "keyType": "federated", "scopes": ["dns:read"], "issuer": issuer, "subject": subject });
    sample.done("PUT", "/api/v2/tailnet/-/keys/wide12345678", request.clone()).await;
    assert_eq!(sample.ask("olga", "POST", "/api/v2/tailnet/-/keys", request).await.0, 400);
}
