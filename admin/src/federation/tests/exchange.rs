//! Which ID tokens are exchanged, and what their access tokens can do.

use std::time::Duration;

use state_machine::{ClientRegistration, Command, Outcome};

use super::*;
use crate::backend::Backend;

#[tokio::test]
async fn tokens_in_the_forms_of_real_issuers_are_accepted_repeatedly() {
    let (setup, larger) = (Setup::new(), Signer::new("larger", 384));
    let vectors: Value = serde_json::from_str(include_str!("../../../tests/rsa_id_tokens.json")).unwrap();
    let unknown = json!({ "kty": "AKP", "alg": "ML-DSA-44", "pub": "AAAA" });
    let keys = json!({ "keys": [unknown, vectors["jwks"]["keys"][0], setup.signer.public_key(), larger.public_key()] });
    setup.issuer.documents.lock().unwrap().insert(JWKS.into(), keys);
    let id = setup.create(json!({})).await;
    let mut tokens: Vec<String> = serde_json::from_value(vectors["tokens"].clone()).unwrap();
    tokens.extend([
        larger.token(json!({})),
        setup.signer.token(json!({ "aud": ["https://kubernetes.default.svc", "hsraft"] })),
        setup.signer.token(json!({ "nbf": NOW + 30, "exp": NOW as f64 + 0.5 })),
        setup.signer.token_with_header(json!({ "kid": null, "typ": "JWT" }), json!({})),
    ]);
    for (index, token) in tokens.iter().chain(&tokens).enumerate() {
        assert_eq!(setup.exchange(&id, token).await.err(), None, "token {index}");
    }
    assert_eq!(setup.issuer.fetches.load(Relaxed), 1);
}

#[tokio::test(start_paused = true)]
async fn each_refusal_has_its_reason_and_reveals_no_rule() {
    let setup = Setup::new();
    let id = setup.create(json!({ "customClaimRules": { "environment": "prod-*" } })).await;
    let token = |changes| setup.signer.token(changed(json!({ "environment": "prod-1" }), changes));
    let with_header = |header| setup.signer.token_with_header(header, json!({}));
    let valid = token(json!({}));
    let (signed, _) = valid.rsplit_once('.').unwrap();
    let other_signature = token(json!({ "jti": "2" })).rsplit_once('.').unwrap().1.to_owned();
    for (token, reason) in [
        (token(json!({ "exp": NOW })), "the ID token expired at 2026-01-01T00:00:00Z"),
        (token(json!({ "exp": -1 })), "the ID token expired at 1970"),
        (token(json!({ "exp": "never" })), "the ID token is invalid: its exp or nbf is not a number"),
        (setup.signer.token(json!({ "exp": null })), "the ID token is invalid: it has no expiry"),
        (token(json!({ "nbf": NOW + 61 })), "the ID token is not valid before 2026-01-01T00:01:01Z"),
        (token(json!({ "nbf": 1e300 })), "the ID token is not valid before 9999"),
        (token(json!({ "aud": ["a", "b"] })), "the ID token is for another audience, 'a, b'"),
        (setup.signer.token(json!({ "aud": null })), "the ID token is invalid: it has no audience"),
        (token(json!({ "sub": "repo:evil/app:x" })), "the ID token is for another subject, 'repo:evil/app:x'"),
        (token(json!({ "sub": "repo:acme/app:\nforged" })), "the ID token is invalid: its subject"),
        (token(json!({ "iss": "https://other.example" })), "the ID token is from another issuer, 'https://other"),
        (token(json!({ "environment": "test" })), "the claim 'environment' of the ID token is 'test'"),
        (token(json!({ "environment": null })), "the ID token lacks the claim 'environment'"),
        (with_header(json!({ "alg": "none" })), "the ID token is not signed"),
        (format!("{signed}."), "the ID token is not signed"),
        (with_header(json!({ "alg": "HS256" })), "the ID token is signed with 'HS256'"),
        (with_header(json!({ "alg": "RS256" })), "the signature of the ID token does not match"),
        (format!("{signed}.{other_signature}"), "the signature of the ID token does not match"),
        (with_header(json!({ "kid": "two" })), "the ID token is signed with an unknown key, 'two'"),
        (with_header(json!({ "crit": ["b64"] })), "the ID token is invalid: its header requires an extension"),
        ("token.txt".into(), "the ID token is invalid: it is not a JWT"),
        (token(json!({ "padding": "x".repeat(70_000) })), "the ID token is invalid: it is longer"),
    ] {
        let message = setup.exchange(&id, &token).await.expect_err(reason);
        assert!(message.starts_with(&format!("401 {reason}")), "{message}");
        assert!(["acme", "prod-", ISSUER, &token].iter().all(|hidden| !message.contains(hidden)), "{message}");
    }
    assert_refused(setup.exchange("nobody", &valid).await, "401 no federated identity has this client id");
    assert_refused(setup.exchange(&id, "").await, "400 client_id and jwt are required");
    let in_query = setup.call("", "POST", &format!("{EXCHANGE}?client_id={id}&jwt={valid}"), json!({})).await;
    assert_eq!(in_query.0, 400);
    assert!(setup.exchange(&id, &valid).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn failing_jobs_do_not_affect_others_at_the_same_address() {
    let setup = Setup::new();
    let (id, expired) = (setup.create(json!({})).await, setup.signer.token(json!({ "exp": 1 })));
    for _ in 0..100 {
        assert_refused(setup.exchange(&id, &expired).await, "401 the ID token expired");
    }
    let access_token = setup.exchange(&id, &setup.signer.token(json!({}))).await.unwrap();
    assert_eq!(setup.create_auth_key(&access_token, "tag:ci").await.0, 200);
    assert_eq!(setup.call("wrong", "GET", KEYS, json!({})).await.0, 401, "API keys have their own throttle");
    assert_refused(setup.exchange("nobody", &expired).await, "503 this member knows no federated identity");
}

#[tokio::test]
async fn a_known_identity_needs_no_leader() {
    let setup = Setup::new();
    let (id, token) = (setup.create(json!({})).await, setup.signer.token(json!({})));
    setup.cluster.quorum.store(false, Relaxed);
    assert!(setup.exchange(&id, &token).await.is_ok());
    assert_refused(setup.exchange("madeelsewhere", &token).await, "503 this member knows no federated identity");
}

#[tokio::test]
async fn an_access_token_ends_with_what_admitted_it() {
    let (setup, second) = (Setup::new(), Signer::new("two", 256));
    let jwks = |signers: &[&Signer]| key_set(signers).to_string();
    for (change, status) in [
        (json!({ "description": "renamed" }), 200),
        (json!({ "subject": "repo:acme/*" }), 200),
        (json!({ "jwks": jwks(&[&second, &setup.signer]) }), 200),
        (json!({ "jwks": jwks(&[&second]) }), 401),
        (json!({ "jwks": "" }), 401),
        (json!({ "subject": "repo:acme/app:environment:*" }), 401),
        (json!({ "audience": "other" }), 401),
        (json!({ "issuer": "https://other.example" }), 401),
        (json!({ "customClaimRules": { "ref": "main" } }), 401),
        (json!({ "scopes": ["dns"] }), 403),
        (json!({ "tags": ["tag:other"] }), 400),
    ] {
        let id = setup.create(json!({ "jwks": jwks(&[&setup.signer]) })).await;
        let access_token = setup.exchange(&id, &setup.signer.token(json!({}))).await.unwrap();
        setup.update(&id, change.clone()).await;
        assert_eq!(setup.create_auth_key(&access_token, "tag:ci").await.0, status, "{change}");
        setup.administer("DELETE", &format!("{KEYS}/{id}"), json!({})).await;
        assert_eq!(setup.create_auth_key(&access_token, "tag:ci").await.0, 401);
    }
    assert_eq!(setup.issuer.fetches.load(Relaxed), 0, "stored keys are not fetched");

    let id = setup.create(json!({ "expirySeconds": 60 })).await;
    let token = setup.signer.token(json!({}));
    let access_token = setup.exchange(&id, &token).await.unwrap();
    setup.cluster.advance(Duration::from_secs(60));
    assert_eq!(setup.create_auth_key(&access_token, "tag:ci").await.0, 401);
    assert_refused(setup.exchange(&id, &token).await, "401 the federated identity has expired");
}

#[tokio::test]
async fn the_longest_subject_can_set_the_policy() {
    let setup = Setup::new();
    let id = setup.create(json!({ "scopes": ["policy_file"] })).await;
    let subject = format!("repo:acme/app:{}:end", "\"界".repeat(251));
    let access_token = setup.exchange(&id, &setup.signer.token(json!({ "sub": subject }))).await.unwrap();
    let (status, reply) = setup.call(&access_token, "POST", "/api/v2/tailnet/-/acl", json!({ "acls": [] })).await;
    assert_eq!(status, 200, "{reply}");
    let (_, log) = setup.administer("GET", "/api/v1/cluster/audit?by=federated", json!({})).await;
    assert!(log.to_string().contains("…") && log.to_string().contains(":end)"), "{log}");
}

#[tokio::test]
async fn a_key_names_its_workload_and_is_deleted_after_its_node() {
    let setup = Setup::new();
    let id = setup.create(json!({})).await;
    let access_token = setup.exchange(&id, &setup.signer.token(json!({}))).await.unwrap();
    let new_key = async || setup.create_auth_key(&access_token, "tag:ci").await.1;
    let register = |number: u8, key: &Value| {
        let stored = setup.cluster.latest().pre_auth_key_by_prefix(key["id"].as_str().unwrap()).unwrap().clone();
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([number; 32]),
            node_key: tailcfg::NodeKey([number; 32]),
            hostname: format!("job{number}"),
            ..ClientRegistration::default()
        };
        let (prefix, secret_sha256) = (stored.prefix.clone(), stored.secret_sha256);
        let Ok(Outcome::Registered(node)) =
            setup.cluster.apply(Command::RegisterWithKey { client, prefix, secret_sha256 })
        else {
            panic!("the key does not register a node");
        };
        node
    };
    let (finished, running, unused) = (new_key().await, new_key().await, new_key().await);
    assert_eq!(running["createdBy"]["name"], format!("federated identity {id} ({SUBJECT})"));
    let request = json!({ "capabilities": { "devices": { "create": { "tags": ["tag:ci"] } } } });
    assert_eq!(running["expirySeconds"], 3600);
    let lasting = setup.call(&access_token, "POST", KEYS, json!({ "expirySeconds": 3601 })).await;
    assert!(lasting.1.to_string().contains("an hour at most"), "{lasting:?}");
    let (_, by_hand) = setup.administer("POST", KEYS, request).await;
    register(1, &running);
    for (number, key) in [(2, &finished), (3, &by_hand)] {
        setup.cluster.apply(Command::DeleteNode { node: register(number, key) }).unwrap();
    }

    new_key().await;
    let has =
        |state: &state_machine::State, key: &Value| state.pre_auth_key_by_prefix(key["id"].as_str().unwrap()).is_some();
    let mut states = setup.cluster.watch();
    let swept = tokio::time::timeout(Duration::from_secs(60), states.wait_for(|state| !has(state, &finished))).await;
    let state = swept.expect("the spent key is deleted").unwrap().clone();
    assert!([&running, &unused, &by_hand].into_iter().all(|key| has(&state, key)));
    let (_, deleted) = setup.administer("DELETE", &format!("{KEYS}/{id}"), json!({})).await;
    assert!(deleted["warnings"].to_string().contains(unused["id"].as_str().unwrap()), "{deleted}");
}
