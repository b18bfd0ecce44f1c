//! A credential that is limited to some tags gets no other tags, and gives them to nobody.

use serde_json::json;
use state_machine::{ClientRegistration, Command, LoginId};

use super::sample::{Sample, credential};

const KEYS: &str = "/api/v2/tailnet/-/keys";

#[tokio::test]
async fn a_client_with_tags_does_not_hand_out_other_tags_by_any_way() {
    let sample = Sample::new().await;
    let policy = r#"{"tagOwners": {"tag:stage": [], "tag:prod": ["mia@", "later@"], "tag:operator": []}}"#;
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy })).await;
    let scopes = ["auth_keys", "devices:core", "oauth_keys", "users"];
    let client = json!({ "keyType": "client", "scopes": scopes, "tags": ["tag:operator"] });
    let client = credential(&sample.done("POST", KEYS, client).await).unwrap();
    // The machine of the node with tag:prod, and a new one.
    for (machine, id) in [(11, "again"), (90, "new")] {
        let (machine_key, node_key) = (tailcfg::MachineKey([machine; 32]), tailcfg::NodeKey([machine + 100; 32]));
        let client = ClientRegistration { machine_key, node_key, ..ClientRegistration::default() };
        sample.cluster.apply(Command::BeginLogin { client, id: LoginId(id.into()) }).unwrap();
    }
    let ways = [
        ("/api/v1/preauthkey", json!({ "user": "mia" })),
        ("/api/v1/auth/register", json!({ "authId": "new", "user": "mia" })),
        ("/api/v1/auth/register", json!({ "authId": "again", "user": "stranger" })),
        ("/api/v1/user", json!({ "name": "later" })),
        ("/api/v1/user/9/rename/later", json!({})),
    ];
    for (path, request) in ways {
        let (status, reply) = sample.fork().ask(&client, "POST", path, request.clone()).await;
        assert_eq!(status, 403, "{path} {request}: {reply}");
        sample.fork().done("POST", path, request).await;
    }
    sample.done_by(&client, "POST", "/api/v1/user", json!({ "name": "owns-nothing" })).await;
}

#[tokio::test(start_paused = true)]
async fn a_delegated_admin_writes_at_a_limited_rate_and_an_admin_does_not() {
    for (who, is_limited) in [("dora", true), ("adam", false)] {
        let (sample, start) = (Sample::new().await, tokio::time::Instant::now());
        for number in 0..600 {
            sample.done_by(who, "POST", "/api/v1/node/10/note", json!({ "note": format!("{number:01000}") })).await;
        }
        assert_eq!(start.elapsed().as_secs() > 100, is_limited, "{who}: {:?}", start.elapsed());
    }
}
