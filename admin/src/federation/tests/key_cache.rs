//! When an issuer's keys are fetched, and how long they are used. Time is simulated.

use tokio::time::{Instant, sleep};

use super::*;
use crate::federation::issuers::{FETCH_PAUSE, KEYS_LIFE, REFRESH_EVERY, RETRY_EVERY};

const UNREACHABLE: &str = "503 cannot fetch the public keys of the issuer";

#[tokio::test(start_paused = true)]
async fn a_new_key_works_at_once_and_a_withdrawn_one_ends() {
    let (setup, next) = (Setup::new(), Signer::new("two", 256));
    let (id, old) = (setup.create(json!({})).await, setup.signer.token(json!({})));
    setup.exchange(&id, &old).await.unwrap();
    setup.issuer.publish(&[&setup.signer, &next]);
    setup.exchange(&id, &next.token(json!({}))).await.unwrap();

    setup.issuer.publish(&[&next]);
    setup.exchange(&id, &old).await.unwrap();
    sleep(REFRESH_EVERY + FETCH_PAUSE).await;
    assert_refused(setup.exchange(&id, &old).await, "401 the ID token is signed with an unknown key");
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_few_fetches() {
    let setup = Setup::new();
    let (id, stranger) = (setup.create(json!({})).await, Signer::new("stranger", 256).token(json!({})));
    let began = Instant::now();
    for _ in 0..5 {
        for answer in futures::future::join_all((0..20).map(|_| setup.exchange(&id, &stranger))).await {
            assert_refused(answer, "401 the ID token is signed with an unknown key");
        }
    }
    let allowed = 1 + began.elapsed().as_secs() / FETCH_PAUSE.as_secs();
    assert!(setup.issuer.fetches.load(Relaxed) as u64 <= allowed.min(6));
}

#[tokio::test(start_paused = true)]
async fn cached_keys_outlast_an_outage_for_a_bounded_time() {
    let setup = Setup::new();
    let (id, token) = (setup.create(json!({})).await, setup.signer.token(json!({})));
    let reported = || setup.issuer.reported.lock().unwrap().clone();
    setup.exchange(&id, &token).await.unwrap();
    setup.issuer.documents.lock().unwrap().clear();
    sleep(KEYS_LIFE - RETRY_EVERY).await;
    setup.exchange(&id, &token).await.unwrap();
    assert_refused(setup.exchange(&id, &Signer::new("two", 256).token(json!({}))).await, UNREACHABLE);
    assert_eq!(reported(), Some(format!("{DISCOVERY}: cannot connect")));
    sleep(RETRY_EVERY).await;
    assert_refused(setup.exchange(&id, &token).await, UNREACHABLE);

    setup.issuer.publish(&[&setup.signer]);
    setup.exchange(&id, &token).await.unwrap();
    assert_eq!(reported(), None);
}

#[tokio::test(start_paused = true)]
async fn an_issuer_that_hangs_delays_only_tokens_with_new_keys() {
    let setup = Setup::new();
    let (id, token) = (setup.create(json!({})).await, setup.signer.token(json!({})));
    setup.exchange(&id, &token).await.unwrap();
    setup.issuer.hangs.store(true, Relaxed);
    assert_refused(setup.exchange(&id, &Signer::new("two", 256).token(json!({}))).await, UNREACHABLE);
    setup.exchange(&id, &token).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_bad_configuration_is_reported_until_the_identity_is_deleted() {
    let setup = Setup::new();
    let id = setup.create(json!({})).await;
    let reported = || setup.issuer.reported.lock().unwrap().clone();
    for (document, cause) in [
        (json!({ "issuer": "https://other.example", "jwks_uri": JWKS }), "it names the issuer https://other.example"),
        (json!({ "issuer": ISSUER, "jwks_uri": "http://keys.example.com/jwks" }), "it is not an https URL"),
        (json!({ "issuer": ISSUER, "jwks_uri": DISCOVERY }), "it is not a JWK set"),
        (json!([]), "it is not an OpenID configuration"),
    ] {
        setup.issuer.documents.lock().unwrap().insert(DISCOVERY.into(), document);
        assert_refused(setup.exchange(&id, &setup.signer.token(json!({}))).await, UNREACHABLE);
        assert!(reported().unwrap().contains(cause), "{:?}", reported());
    }
    setup.administer("DELETE", &format!("{KEYS}/{id}"), json!({})).await;
    let fetches = setup.issuer.fetches.load(Relaxed);
    sleep(REFRESH_EVERY).await;
    assert_eq!((reported(), setup.issuer.fetches.load(Relaxed)), (None, fetches));
}
