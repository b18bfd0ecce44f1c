//! A credential that is limited to some tags gets no other tags, and gives them to nobody.

use serde_json::json;
use state_machine::{
    ClientRegistration, Command, LoginId, PreAuthKey, RegisterMethod, UserId,
    access::{Rights, authorize},
};

use super::sample::Sample;
use crate::backend::Backend;

#[tokio::test]
async fn a_client_with_tags_does_not_hand_out_the_tags_of_a_user() {
    let sample = Sample::new().await;
    let policy = r#"{"tagOwners": {"tag:stage": [], "tag:prod": ["mia@", "later@"], "tag:operator": []}}"#;
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy })).await;
    let scopes = ["auth_keys", "devices:core", "users"];
    let client = json!({ "keyType": "client", "scopes": scopes, "tags": ["tag:operator"] });
    let client = sample.done("POST", "/api/v2/tailnet/-/keys", client).await;
    let (machine_key, node_key, id) = (tailcfg::MachineKey([90; 32]), tailcfg::NodeKey([90; 32]), LoginId("a".into()));
    let new = ClientRegistration { machine_key, node_key, ..ClientRegistration::default() };
    sample.cluster.apply(Command::BeginLogin { client: new, id: id.clone() }).unwrap();

    let state = sample.cluster.latest();
    let rights = Rights::of_key(&state, state.api_key_by_prefix(client["id"].as_str().unwrap()).unwrap()).unwrap();
    let is_allowed = |command: &Command| authorize(&state, &rights, state.now(), command).is_ok();
    let ways = |user: UserId, name: &str| {
        let (display_name, email, profile_pic_url) = Default::default();
        [
            Command::CreatePreAuthKey { key: PreAuthKey { user: Some(user), ..PreAuthKey::default() } },
            Command::FinishLogin { id: id.clone(), user, method: RegisterMethod::default(), expiry: None, seed: 0 },
            Command::CreateUser { name: name.to_owned(), display_name, email, profile_pic_url },
            Command::RenameUser { user: UserId(9), name: name.to_owned() },
        ]
    };
    let [of_owner, of_other] =
        [ways(UserId(7), "later"), ways(UserId(9), "other")].map(|it| it.each_ref().map(is_allowed));
    assert_eq!(of_other[1..], [true; 3]);
    assert_eq!(of_owner, [false; 4]);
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
