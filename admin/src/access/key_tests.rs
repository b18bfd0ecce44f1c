//! What becomes of keys and tags when their creator, their user or the feature level changes.

use std::time::Duration;

use axum::http::Request;
use serde_json::{Value, json};
use state_machine::{ClientRegistration, Command, Hostinfo, NodeId, Refusal};

use super::sample::{Sample, credential};
use crate::{backend::Backend, fake_cluster::FakeCluster};

const KEYS: &str = "/api/v2/tailnet/-/keys";

fn stay_valid(reply: &Value) -> Vec<&str> {
    let warnings = reply["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    warnings.filter(|text| text.ends_with("stays valid")).map(|text| text.split(' ').next().unwrap()).collect()
}

#[tokio::test]
async fn deleting_an_administrator_ends_the_session_and_names_the_keys() {
    let sample = Sample::new().await;
    sample.done_by("adam", "POST", "/api/v1/apikey", json!({})).await;
    let session = sample.done_by("adam", "POST", "/api/v1/cluster/session", json!({})).await;
    for node in [2, 12] {
        sample.done("DELETE", &format!("/api/v1/node/{node}"), json!({})).await;
    }
    assert_eq!(stay_valid(&sample.done("DELETE", "/api/v1/user/adam", json!({})).await), ["API"]);
    assert_eq!(sample.ask(session["token"].as_str().unwrap(), "GET", "/api/v1/node", json!({})).await.0, 401);
}

#[tokio::test]
async fn a_demotion_names_the_keys_that_the_new_role_could_not_create() {
    let sample = Sample::new().await;
    sample.done_by("adam", "POST", "/api/v1/apikey", json!({})).await;
    sample.done_by("adam", "POST", "/api/v1/apikey", json!({ "role": "personal", "user": "adam" })).await;
    sample.done_by("adam", "POST", "/api/v1/preauthkey", json!({ "user": "adam", "reusable": true })).await;
    let reply = sample.done("POST", "/api/v1/cluster/users/adam/role", json!({ "role": "member" })).await;
    assert_eq!(stay_valid(&reply), ["API", "pre-auth"]);
}

#[tokio::test]
async fn deleting_a_key_names_its_descendants() {
    let sample = Sample::new().await;
    let client = json!({ "keyType": "client", "scopes": ["oauth_keys"] });
    let first = sample.done_by("admin key", "POST", KEYS, client.clone()).await;
    let second = sample.done_by(&credential(&first).unwrap(), "POST", KEYS, client.clone()).await;
    sample.done_by(&credential(&second).unwrap(), "POST", KEYS, client).await;
    let by_v1 = sample.fork().done("DELETE", &format!("/api/v1/apikey/{}", sample.keys["admin key"]), json!({})).await;
    assert_eq!(stay_valid(&by_v1), ["OAuth"; 3]);
    let by_v2 = sample.done("DELETE", &format!("{KEYS}/{}", first["id"].as_str().unwrap()), json!({})).await;
    assert_eq!(stay_valid(&by_v2), ["OAuth"; 2]);
}

#[tokio::test]
async fn the_audit_log_names_the_user_behind_a_key() {
    let sample = Sample::new().await;
    let program = credential(&sample.done_by("adam", "POST", "/api/v1/apikey", json!({})).await).unwrap();
    sample.done_by(&program, "POST", "/api/v1/user", json!({ "name": "new" })).await;
    let page = sample.done("GET", "/api/v1/cluster/audit?by=adam&what=create+user", json!({})).await;
    let record = &page["rows"][0]["record"];
    assert_eq!((&record["user"], &record["changes"][0]["after"]["name"]), (&json!("adam"), &json!("new")));
}

#[tokio::test]
async fn a_token_has_only_the_scopes_and_tags_that_were_requested() {
    let sample = Sample::new().await;
    let client = json!({ "keyType": "client", "scopes": ["auth_keys", "dns"], "tags": ["tag:stage", "tag:prod"] });
    let client = sample.done("POST", KEYS, client).await;
    let secret = client["key"].as_str().unwrap();
    let token = async |query: &str, body: String| {
        sample.send("nobody", Request::post(format!("/api/v2/oauth/token{query}")), body.into()).await
    };
    let form = format!("client_secret={secret}");
    for (query, body) in [
        ("", format!("{form}&scope=auth_keys&tags=tag:stage")),
        ("?scope=auth_keys&tags=tag:stage", form.clone()),
        ("", json!({ "client_secret": secret, "scope": "auth_keys", "tags": "tag:stage" }).to_string()),
    ] {
        let (_, reply) = token(query, body).await;
        assert_eq!(reply["scope"], "auth_keys", "{reply}");
        for (tag, status) in [("tag:stage", 200), ("tag:prod", 400)] {
            let key = json!({ "capabilities": { "devices": { "create": { "tags": [tag] } } } });
            assert_eq!(sample.ask(reply["access_token"].as_str().unwrap(), "POST", KEYS, key).await.0, status, "{tag}");
        }
    }
    for more in ["tags=tag:operator", "scopes=dns"] {
        let (status, reply) = token("", format!("{form}&{more}")).await;
        assert_eq!((status, &reply["error"]), (400, &json!("invalid_request")), "{more}");
    }
    // A token ends when its client loses the tag.
    let (_, reply) = token("", format!("{form}&tags=tag:stage&resource=any")).await;
    let path = format!("{KEYS}/{}", client["id"].as_str().unwrap());
    sample.done("PUT", &path, json!({ "scopes": ["auth_keys"], "tags": ["tag:prod"] })).await;
    assert_eq!(sample.ask(reply["access_token"].as_str().unwrap(), "GET", KEYS, json!({})).await.0, 401);
}

#[tokio::test]
async fn a_repeated_request_revives_no_join_token_and_no_webhook_secret() {
    let webhook = json!({ "url": "https://hooks.example.com/a" });
    for (resource, body, field) in [("tokens", json!({}), "token"), ("webhooks", webhook, "secret")] {
        let (sample, path) = (Sample::new().await, format!("/api/v1/cluster/{resource}"));
        let repeat = async |path: &str, body: &Value| {
            sample.cluster.advance(Duration::from_secs(1));
            sample
                .send("admin key", Request::post(path).header("idempotency-key", "one"), body.to_string().into())
                .await
        };
        let first = repeat(&path, &body).await;
        assert_eq!((first.0, repeat(&path, &body).await), (200, first.clone()));
        assert_eq!(repeat(&path, &json!({ "id": "a different request body" })).await.0, 422);
        let listed = sample.done("GET", &path, json!({})).await[resource].as_array().unwrap().clone();
        assert_eq!(listed.len(), 1);
        sample.done("DELETE", &format!("{path}/{}", listed[0]["id"].as_str().unwrap()), json!({})).await;
        assert_eq!(repeat(&path, &body).await.0, 404);

        sample.cluster.advance(Duration::from_secs(11 * 60));
        // Any later request makes the cluster forget the first answer.
        assert_eq!(repeat("/api/v1/user", &json!({ "name": "later" })).await.0, 200);
        let (status, again) = repeat(&path, &body).await;
        assert!(status == 200 && again[field].is_string() && again[field] != first.1[field], "{again}");
    }
}

#[tokio::test]
async fn a_tag_taken_through_autogroup_admin_ends_after_the_upgrade() {
    let sample = Sample::of(FakeCluster::at_level(6), Default::default());
    for name in ["olga", "guest"] {
        sample.done("POST", "/api/v1/user", json!({ "name": name })).await;
    }
    let policy = r#"{"tagOwners": {"tag:db": ["autogroup:admin"], "tag:ci": []}}"#;
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy })).await;
    sample.done("POST", "/api/v1/preauthkey", json!({ "user": "olga", "aclTags": ["tag:ci"] })).await;
    let key = sample.done("POST", "/api/v1/preauthkey", json!({ "user": "guest", "reusable": true })).await;
    let (prefix, secret) =
        api::key_format::split(api::key_format::AUTH, key["preAuthKey"]["key"].as_str().unwrap()).unwrap();
    let log_in = |node_key: u8| {
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([1; 32]),
            node_key: tailcfg::NodeKey([node_key; 32]),
            hostname: "db".into(),
            hostinfo: Hostinfo { request_tags: ["tag:db".into()].into(), ..Hostinfo::default() },
            ..ClientRegistration::default()
        };
        let (prefix, secret_sha256) = (prefix.into(), api::key_format::hash(secret));
        sample.cluster.apply(Command::RegisterWithKey { client, prefix, secret_sha256 })
    };
    log_in(1).unwrap();
    assert_eq!(
        sample.done("GET", "/api/v1/cluster/upgrade", json!({})).await["losses"],
        json!([
            "pre-auth key 1 can no longer assign tag:db",
            "guest loses the rules for autogroup:admin",
            "node 1 keeps tag:db only until its next login, because its user is not a tag owner",
        ])
    );

    let member = (**sample.cluster.latest().members().values().next().unwrap()).clone();
    let member = state_machine::Member { feature_level: state_machine::FEATURE_LEVEL, ..member };
    sample.cluster.apply(Command::AnnounceMember { member }).unwrap();
    sample.done("POST", "/api/v1/cluster/upgrade/finalize", json!({ "now": true })).await;
    sample.cluster.apply(Command::SetNodeExpiry { node: NodeId(1), expiry: Some(sample.in_days(0)) }).unwrap();
    assert!(matches!(log_in(2), Err(Refusal::TagsNotPermitted { .. })));
}

#[tokio::test]
async fn a_person_whom_the_provider_denies_cannot_return_with_a_key() {
    let sample = Sample::new().await;
    let identity = state_machine::OidcIdentity {
        provider_id: "https://idp.example.com/1".into(),
        name: "ann".into(),
        role: state_machine::Role::Admin,
        ..Default::default()
    };
    sample.cluster.apply(Command::RefreshUser { identity: identity.clone() }).unwrap();
    let ann = credential(&sample.done("POST", "/api/v1/apikey", json!({ "role": "personal", "user": "ann" })).await);
    let request = json!({ "user": "ann", "reusable": true });
    let own = sample.done_by(&ann.unwrap(), "POST", "/api/v1/preauthkey", request.clone()).await;
    let given = sample.done_by("adam", "POST", "/api/v1/preauthkey", request).await;
    sample.cluster.apply(Command::DenyUser { identity }).unwrap();
    assert_eq!(sample.log_in(30, own["preAuthKey"]["key"].as_str().unwrap()), Err(Refusal::KeyExpired));
    sample.log_in(30, given["preAuthKey"]["key"].as_str().unwrap()).unwrap();
    let reply = sample.done("DELETE", "/api/v1/node/machine30", json!({})).await;
    assert_eq!(reply, json!({}));
    let reply = sample.done("DELETE", "/api/v1/user/ann", json!({})).await;
    assert!(reply["warnings"].to_string().contains("can sign in again as a new user"), "{reply}");
}

#[tokio::test]
async fn an_unverified_address_does_not_move_a_user_into_a_domain_of_the_policy() {
    let sample = Sample::new().await;
    let sign_in = |subject: &str, email: &str, email_verified| {
        let provider_id = format!("https://idp.example.com/{subject}");
        let identity =
            state_machine::OidcIdentity { provider_id, email: email.into(), email_verified, ..Default::default() };
        sample.cluster.apply(Command::RefreshUser { identity: identity.clone() }).unwrap();
        sample.cluster.latest().user_by_provider_id(&identity.provider_id).unwrap().email.clone()
    };
    sign_in("1", "ann@example.com", true);
    sign_in("2", "eve@example.org", false);
    let policy = r#"{"acls": [{"action": "accept", "src": ["user:*@example.com"], "dst": ["*:*"]}]}"#;
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy })).await;
    assert_eq!(sign_in("2", "eve@Example.com", false), "eve@example.org");
    assert_eq!(sign_in("2", "eve@example.com", true), "eve@example.com");
}

#[tokio::test]
async fn approval_does_not_pass_to_another_user_of_the_machine() {
    let sample = Sample::new().await;
    sample.done("PATCH", "/api/v2/tailnet/-/settings", json!({ "devicesApprovalOn": true })).await;
    sample.done("POST", "/api/v1/node/10/expire", json!({})).await;
    let key = sample.done_by("mia", "POST", "/api/v1/preauthkey", json!({ "user": "mia" })).await;
    sample.log_in(10, key["preAuthKey"]["key"].as_str().unwrap()).unwrap();
    let nodes = sample.cluster.latest().nodes_of_machine(&tailcfg::MachineKey([10; 32]));
    assert!(nodes.iter().any(|node| node.unapproved && node.user == Some(state_machine::UserId(7))), "{nodes:?}");
}

#[tokio::test]
async fn a_whole_key_in_place_of_its_id_does_not_come_back_in_the_error() {
    let sample = Sample::new().await;
    let token = sample.done("POST", "/api/v1/cluster/tokens", json!({})).await["token"].as_str().unwrap().to_owned();
    let key = &sample.keys["admin key"];
    for (path, secret) in
        [(format!("/api/v1/cluster/tokens/{token}"), "secret"), (format!("/api/v1/apikey/{key}"), &key[30..])]
    {
        sample.done("DELETE", &path, json!({})).await;
        let (status, reply) = sample.ask("", "DELETE", &path, json!({})).await;
        assert!(status == 404 && !reply.to_string().contains(secret), "{reply}");
    }
    let (status, reply) = sample.ask("", "DELETE", &format!("{KEYS}/{key}"), json!({})).await;
    assert!(status == 404 && !reply.to_string().contains(&key[23..30]), "{reply}");
}

#[tokio::test]
async fn a_key_warns_of_an_undefined_tag_and_of_a_range_that_it_bypasses() {
    let sample = Sample::new().await;
    let policy = r#"{"tagOwners": {"tag:a": [], "tag:b": []}, "nodeAttrs": [{"target": ["tag:b"], "ipPool": ["100.65.0.0/16"]}]}"#;
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy })).await;
    sample.done("POST", "/api/v1/cluster/users/mia/ranges", json!({ "ranges": ["100.66.0.0/16"] })).await;
    for (user, tags, expected) in [
        ("mia", json!([]), "null"),
        ("mia", json!(["tag:a"]), "ipPool"),
        ("mia", json!(["tag:a", "tag:b"]), "null"),
        ("adam", json!(["tag:a"]), "null"),
        ("", json!(["tag:c"]), "does not define tag:c"),
    ] {
        let reply = sample.done("POST", "/api/v1/preauthkey", json!({ "user": user, "aclTags": tags })).await;
        assert!(reply["warnings"].to_string().contains(expected), "{user} {tags}: {}", reply["warnings"]);
    }
}
