//! Sign-ins at a mock provider that fails, or departs from the usual.

use serde_json::{Value, json};
use state_machine::{ProviderAnswer, User};

use super::*;
use crate::login::mockoidc::{self, MockBehaviour, MockProvider, MockUser, MockUserInfo};

pub struct SignIn {
    pub mock: Arc<MockProvider>,
    provider: Provider,
}

impl SignIn {
    /// `keys`: further keys of the section `oidc`.
    pub async fn start(behaviour: MockBehaviour, keys: &str) -> SignIn {
        let ann = MockUser {
            subject: "1".into(),
            email: "ann@example.com".into(),
            email_verified: true,
            preferred_username: "ann".into(),
            groups: vec!["dev".into()],
        };
        let options = mockoidc::MockOidcOptions {
            address: ([127, 0, 0, 1], 0).into(),
            client_id: "hsraft".into(),
            client_secret: "secret".into(),
            access_ttl: Duration::from_secs(600),
            users: vec![ann],
        };
        let mock = mockoidc::start(options, world::real::world(), Default::default()).await.unwrap();
        mock.behave(behaviour);
        let oidc = format!("oidc: {{issuer: '{}', client_id: hsraft, client_secret: secret, {keys}}}", mock.issuer);
        let file = format!("server_url: http://hs.test\ndns: {{magic_dns: false}}\n{oidc}");
        let config = crate::config::from_text(&file, "c", "".as_ref(), &Default::default(), &|_| None).unwrap();
        let provider = Provider::new(config.options.oidc.unwrap(), world::real::world());
        provider.discover().await.unwrap();
        SignIn { mock, provider }
    }

    pub async fn ask(&self) -> Result<Claims, ProviderError> {
        Ok(self.sign_in().await?.0)
    }

    async fn sign_in(&self) -> Result<(Claims, Option<Credentials>), ProviderError> {
        let question =
            AuthRequest { redirect: "http://hs.test/back", state: "s", nonce: "n", verifier: &"v".repeat(43) };
        let visit =
            fetch::get(&self.provider.address(&question, false).await.unwrap(), 999, None, &world::real::world()).await;
        let Err(fetch::FetchError::Redirect(back)) = visit else { panic!("{visit:?}") };
        self.provider.ask(&question, back.split(['=', '&']).nth(1).unwrap()).await
    }

    /// Sets claims of the ID token; `null` counts as absent.
    fn change_token(&self, changes: Value) {
        self.mock.twist(Some(Box::new(move |_, claims| {
            claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            None
        })));
    }
}

fn user_info(status: u16, body: &'static str) -> MockBehaviour {
    MockBehaviour { user_info: MockUserInfo::Fixed(status, body), ..MockBehaviour::default() }
}

#[tokio::test]
async fn a_failed_userinfo_request_fails_the_sign_in() {
    let sign_in = SignIn::start(MockBehaviour::default(), "").await;
    sign_in.change_token(json!({ "groups": null }));
    assert_eq!(sign_in.ask().await.unwrap().groups.names(), ["dev"]);
    for (status, body) in [
        (503, ""),
        (500, r#"{"error": "server_error"}"#),
        (429, ""),
        (401, ""),
        (200, ""),
        (200, "<html>"),
        (200, "ok"),
        (200, "{}"),
        (200, r#"{"sub": "1", "groups": ["#),
        (200, r#"{"sub": "2", "groups": ["admins"]}"#),
    ] {
        sign_in.mock.behave(user_info(status, body));
        let result = sign_in.ask().await;
        assert!(matches!(result, Err(ProviderError::Unreachable(_))), "{status} {body}: {result:?}");
    }
}

#[tokio::test]
async fn a_complete_token_will_do_where_userinfo_refuses_the_client() {
    let bare = json!({ "groups": null, "email": null, "preferred_username": null });
    for (keys, changes, status, is_enough) in [
        ("", json!({}), 401, true),
        ("", json!({}), 503, false),
        ("", json!({ "groups": null }), 403, true),
        ("scope: [openid, groups]", json!({ "groups": null }), 403, false),
        ("scope: [openid, groups]", json!({ "groups": null, "tid": "91", "ver": "2.0" }), 401, true),
        ("", bare, 401, false),
    ] {
        let sign_in = SignIn::start(user_info(status, ""), keys).await;
        sign_in.change_token(changes.clone());
        assert_eq!(sign_in.ask().await.is_ok(), is_enough, "{keys} {changes} {status}");
    }
}

#[tokio::test]
async fn groups_that_the_provider_leaves_out_are_unknown() {
    let sign_in = SignIn::start(user_info(200, r#"{"sub": "1"}"#), "").await;
    for changes in
        [json!({ "groups": null, "_claim_names": { "groups": "src1" } }), json!({ "groups": null, "hasgroups": true })]
    {
        sign_in.change_token(changes);
        assert_eq!(sign_in.ask().await.unwrap().groups, Groups::TooMany);
    }
    sign_in.change_token(json!({ "groups": null, "_claim_names": { "address": "src1" } }));
    assert_eq!(sign_in.ask().await.unwrap().groups, Groups::Absent);
}

#[tokio::test]
async fn the_method_that_the_provider_enforces_is_found_and_remembered() {
    let sign_in = SignIn::start(MockBehaviour { refuses_basic_auth: true, ..MockBehaviour::default() }, "").await;
    for _ in 0..2 {
        assert_eq!(sign_in.ask().await.unwrap().username, "ann");
        assert!(sign_in.provider.uses_other_auth_method.load(Ordering::Relaxed));
    }
}

#[tokio::test]
async fn the_claims_for_name_and_groups_can_be_chosen() {
    let keys = "username_claim: profile.login, groups_claim: realm_access.roles";
    let sign_in = SignIn::start(MockBehaviour::default(), keys).await;
    sign_in.change_token(json!({ "profile": { "login": "a.smith" }, "realm_access": { "roles": ["ops"] } }));
    let claims = sign_in.ask().await.unwrap();
    assert_eq!((claims.username.as_str(), claims.groups.names().concat().as_str()), ("a.smith", "ops"));
    sign_in.mock.behave(user_info(200, r#"{"sub": "1", "realm_access": {"roles": ["newer"]}}"#));
    assert_eq!(sign_in.ask().await.unwrap().groups.names(), ["newer"]);

    let sign_in = SignIn::start(user_info(200, r#"{"sub": "1"}"#), "username_claim: email").await;
    assert_eq!(sign_in.ask().await.unwrap().username, "ann@example.com");
    sign_in.change_token(json!({ "email_verified": false }));
    assert_eq!(sign_in.ask().await.unwrap().username, "");
}

#[tokio::test]
async fn refusals_of_the_token_are_told_from_failures_of_the_client_and_the_provider() {
    assert!(SignIn::start(MockBehaviour::default(), "").await.sign_in().await.unwrap().1.is_none());
    let sign_in = SignIn::start(MockBehaviour::default(), "offboarding: {enabled: true, interval: 1m}").await;
    let credentials = sign_in.sign_in().await.unwrap().1.unwrap();
    for (status, body, expected) in [
        (400, r#"{"error": "invalid_grant", "error_description": "User disabled"}"#, "account"),
        (200, r#"{"status": "error", "msg": "The user: corp/ann doesn't exist"}"#, "account"),
        (400, r#"{"error": "invalid_grant", "error_description": "Invalid refresh token: TOKEN"}"#, "token"),
        (401, r#"{"error": "unauthorized_client"}"#, "unused"),
        (400, r#"{"error": "invalid_request"}"#, "token"),
        (403, r#"{"error": "access_denied"}"#, "token"),
        (401, r#"{"error": "access_denied"}"#, "token"),
        (400, r#"{"error": "invalid_request", "error_description": "Refresh token expired."}"#, "age"),
        (403, "<html>", "unused"),
        (429, r#"{"error": "invalid_grant"}"#, "unused"),
        (503, "", "unused"),
        (500, r#"{"error": "invalid_grant"}"#, "unknown"),
        (504, "<html>", "unknown"),
        (200, r#"{"refresh_token": "TOKEN""#, "unknown"),
    ] {
        sign_in.mock.behave(MockBehaviour { refresh_error: Some((status, body)), ..MockBehaviour::default() });
        let (why, found) = match sign_in.provider.refresh(&credentials).await.err().unwrap() {
            RefreshFailure::Refused { why, answer: ProviderAnswer::Disabled } => (why, "account"),
            RefreshFailure::Refused { why, answer: ProviderAnswer::TokenAged } => (why, "age"),
            RefreshFailure::Refused { why, .. } => (why, "token"),
            RefreshFailure::Failed { why, may_have_acted, .. } => {
                (why, if may_have_acted { "unknown" } else { "unused" })
            }
        };
        assert!(found == expected && !why.contains("mock-refresh"), "{body}: {found}: {why}");
    }

    // The successor is kept although the claims are missing.
    sign_in.mock.behave(user_info(503, ""));
    let refreshed = sign_in.provider.refresh(&credentials).await.ok().unwrap();
    assert!(refreshed.claims.is_err() && !refreshed.is_same_token);
    sign_in.mock.behave(MockBehaviour::default());
    assert_eq!(sign_in.provider.refresh(&refreshed.next).await.ok().unwrap().claims.unwrap().groups.names(), ["dev"]);
    assert_eq!(sign_in.provider.ask_with_access_token(&credentials).await.unwrap().groups.names(), ["dev"]);
}

#[tokio::test]
async fn without_a_userinfo_endpoint_an_access_token_confirms_nobody() {
    let behaviour = MockBehaviour { user_info: MockUserInfo::Absent, ..MockBehaviour::default() };
    let sign_in = SignIn::start(behaviour, "offboarding: {enabled: true, interval: 1m}").await;
    sign_in.change_token(json!({ "groups": null }));
    let credentials = sign_in.sign_in().await.unwrap().1.unwrap();
    assert_eq!(sign_in.provider.ask_with_access_token(&credentials).await, None);
}

#[test]
fn published_errors_name_the_account_the_age_or_nothing() {
    use ProviderAnswer::{Disabled, Rejected, TokenAged};
    let generic = "invalid_grant (The provided authorization grant or refresh token is invalid, expired, revoked, does \
                   not match the redirection URI used in the authorization request, or was issued to another client.";
    for (error, expected) in [
        (
            "invalid_grant (AADSTS70043: The refresh token has expired or is invalid due to sign-in frequency checks",
            TokenAged,
        ),
        ("invalid_grant (AADSTS700082: The refresh token has expired due to inactivity.)", TokenAged),
        ("invalid_grant (AADSTS50173: The provided grant has expired due to it being revoked, a fresh auth", Rejected),
        ("invalid_grant (refresh token is expired)", Rejected),
        ("invalid_grant (parse refresh token error: token has invalid claims: token is expired)", TokenAged),
        ("interaction_required (AADSTS50076: you must use multi-factor authentication)", TokenAged),
        ("invalid_grant (AADSTS50057: The user account is disabled.)", Disabled),
        ("invalid_grant (AADSTS50034: The user account does not exist in the 91 directory.)", Disabled),
        (
            "interaction_required (AADSTS50105: The signed in user is blocked because they are not a direct member",
            Disabled,
        ),
        ("invalid_grant (Token is not active)", TokenAged),
        ("invalid_grant (Offline user session not found)", Rejected),
        ("invalid_grant (reauth related error (invalid_rapt))", TokenAged),
        ("invalid_grant (Token has been expired or revoked.)", Rejected),
        ("invalid_grant (Account has been deleted)", Disabled),
        ("invalid_grant (The refresh token is invalid or expired.)", Rejected),
        (generic, Rejected),
        (&format!("{generic} Refresh Token expired at '2027-01-01'.)"), TokenAged),
    ] {
        assert_eq!(dialects::refusal(error), expected, "{error}");
    }
}

#[tokio::test]
async fn an_answer_without_the_earlier_claims_confirms_nothing() {
    let ann = User { email: "ann@example.com".into(), ..User::default() };
    let bare = json!({ "groups": null, "email": null, "preferred_username": null });
    // The refreshed ID token is empty too, or repeats the first one.
    for (had_user_info, token, is_lost) in
        [(true, bare.clone(), true), (true, json!({}), true), (false, bare, true), (false, json!({}), false)]
    {
        let only_subject = user_info(200, r#"{"sub": "1"}"#);
        let first = if had_user_info { MockBehaviour::default() } else { only_subject.clone() };
        let sign_in = SignIn::start(first, "offboarding: {enabled: true, interval: 1m}").await;
        let mut credentials = sign_in.sign_in().await.unwrap().1.unwrap();
        sign_in.mock.behave(only_subject);
        sign_in.change_token(token.clone());
        for _ in 0..2 {
            let refreshed = sign_in.provider.refresh(&credentials).await.ok().unwrap();
            assert_eq!(
                credentials.has_lost_claims(&ann, &refreshed.claims.unwrap()),
                is_lost,
                "{had_user_info} {token}"
            );
            credentials = refreshed.next;
        }
    }
}
