//! Creating and changing federated identities.

use api::key_format;
use state_machine::{ApiKey, Command, Federation};

use super::*;
use crate::backend::Backend;

#[tokio::test]
async fn an_identity_reads_back_as_written_and_has_no_secret() {
    let setup = Setup::new();
    // As Tailscale's API library writes what is not set.
    let mut request = identity(json!({ "audience": "", "description": "" }));
    request["customClaimRules"] = Value::Null;
    let (_, made) = setup.administer("POST", KEYS, request.clone()).await;
    let (id, audience) = (made["id"].as_str().unwrap(), &made["audience"]);
    assert_eq!((&made["keyType"], made.get("key"), made.get("authKey")), (&json!("federated"), None, None));
    assert_ne!(setup.administer("POST", KEYS, request).await.1["audience"], *audience);
    assert_eq!(setup.administer("GET", KEYS, json!({})).await.1["keys"][0], made);
    let (_, listed) = setup.administer("GET", "/api/v1/apikey", json!({})).await;
    assert_eq!(listed["apiKeys"][0]["role"], "federated_identity");

    let (jwks, rules) = (key_set(&[&setup.signer]).to_string(), json!({ "ref": "refs/heads/*" }));
    let updated = setup.update(id, json!({ "audience": "", "customClaimRules": rules, "jwks": jwks })).await;
    assert_eq!((&updated["audience"], &updated["customClaimRules"]), (audience, &rules));
    let updated = setup.update(id, json!({})).await;
    assert_eq!((&updated["jwks"], &updated["customClaimRules"]), (&json!(jwks), &json!({})));
    assert_eq!(setup.administer("GET", &format!("{KEYS}/{id}"), json!({})).await.1, updated);
}

#[tokio::test]
async fn no_secret_opens_an_identity() {
    let setup = Setup::new();
    let fresh = key_format::with_prefix(key_format::API, "p".repeat(12), &|bytes: &mut [u8]| setup.cluster.roll(bytes));
    let (issuer, subject, audience) = (ISSUER.into(), SUBJECT.into(), "hsraft".into());
    let key = ApiKey {
        prefix: fresh.prefix.clone(),
        secret_sha256: fresh.secret_sha256,
        scopes: ["all".to_owned()].into(),
        federation: Some(Federation { issuer, subject, audience, ..Federation::default() }),
        ..ApiKey::default()
    };
    setup.cluster.apply(Command::CreateApiKey { key }).unwrap();
    assert_eq!(setup.call(&fresh.text, "GET", KEYS, json!({})).await.0, 401);
    assert_eq!(setup.call("", "POST", "/api/v2/oauth/token", json!({ "client_secret": fresh.text })).await.0, 401);
}

#[tokio::test]
async fn bad_rules_are_refused_before_they_reach_the_log() {
    let setup = Setup::new();
    let id = setup.create(json!({})).await;
    let (_, client) = setup.administer("POST", KEYS, json!({ "keyType": "client", "scopes": ["dns"] })).await;
    let client = client["id"].as_str().unwrap();
    let revision = setup.cluster.latest().revision();
    let with_key = |key: Value| json!({ "jwks": json!({ "keys": [setup.signer.public_key(), key] }).to_string() });
    for (change, reason) in [
        (json!({ "subject": "*" }), "matches every token"),
        (json!({ "issuer": "http://issuer.example.com" }), "use https://"),
        (json!({ "issuer": "https://user:SECRET@issuer.example.com" }), "without a user name"),
        (json!({ "audience": "hs*" }), "cannot contain *"),
        (json!({ "customClaimRules": { "ref": "" } }), "must not be empty"),
        (json!({ "scopes": [] }), "scopes is empty"),
        (json!({ "tags": [] }), "at least one tag"),
        (with_key(changed(setup.signer.public_key(), json!({ "d": "SECRET" }))), "key 2 is private or symmetric"),
        (with_key(json!({ "kty": "oct", "k": "SECRET" })), "key 2 is private or symmetric"),
        (with_key(changed(setup.signer.public_key(), json!({ "x": "AAAA" }))), "key 2 cannot verify"),
        (with_key(changed(setup.signer.public_key(), json!({ "use": "enc" }))), "key 2 cannot verify"),
        (json!({ "jwks": "-----BEGIN SECRET" }), "not a JWK set"),
        (json!({ "jwks": r#"{"keys": []}"# }), "no keys"),
        (json!({ "keyType": "client" }), "keyType"),
    ] {
        for (method, path) in [("POST", KEYS.to_owned()), ("PUT", format!("{KEYS}/{id}"))] {
            let (status, reply) = setup.administer(method, &path, identity(change.clone())).await;
            let message = reply["message"].as_str().unwrap_or_default();
            assert!(status == 400 && message.contains(reason) && !message.contains("SECRET"), "{change}: {reply}");
        }
    }
    for key_type in ["federated", ""] {
        let request = identity(json!({ "keyType": key_type }));
        assert_eq!(setup.administer("PUT", &format!("{KEYS}/{client}"), request).await.0, 400);
    }
    assert_refused(setup.exchange(client, &setup.signer.token(json!({}))).await, "401 no federated identity");
    assert_eq!(setup.cluster.latest().revision(), revision);
}

#[tokio::test]
async fn nobody_gives_an_identity_more_than_they_have() {
    let setup = Setup::new();
    let strong = format!("{KEYS}/{}", setup.create(json!({ "scopes": ["all"] })).await);
    let token_with = async |scopes: Value| {
        let id = setup.create(json!({ "scopes": scopes })).await;
        setup.exchange(&id, &setup.signer.token(json!({}))).await.unwrap()
    };
    let job = token_with(json!(["auth_keys"])).await;
    assert_eq!(setup.call(&job, "POST", KEYS, identity(json!({}))).await.0, 403);
    assert_eq!(setup.call(&job, "GET", &strong, json!({})).await.0, 404);
    assert_eq!(setup.call(&job, "GET", "/api/v1/node", json!({})).await.0, 401);

    let manager = token_with(json!(["auth_keys", "oauth_keys"])).await;
    assert_eq!(setup.call(&manager, "POST", KEYS, identity(json!({}))).await.0, 200);
    assert_eq!(setup.call(&manager, "POST", KEYS, identity(json!({ "tags": ["tag:prod"] }))).await.0, 400);
    let takeover = identity(json!({ "scopes": ["all"], "subject": "repo:mine/*" }));
    assert_eq!(setup.call(&manager, "POST", KEYS, takeover.clone()).await.0, 403);
    assert_eq!(setup.call(&manager, "PUT", &strong, takeover).await.0, 403);
}
