//! From the claims of each provider to the decision, for a new person and for one who is the owner already.

use state_machine::*;

use super::{Claims, dialects::RawClaims};
use crate::login::rules;

/// Provider, ID token, userinfo; then denial, role and stored address of a new user, and of a known one.
#[rustfmt::skip]
const CASES: &[(&str, &str, &str, &str, &str)] = &[
    ("Keycloak", r#"{"email": "ann@x.test", "email_verified": true, "groups": ["/dev"]}"#, "{}",
        "None owner ann@x.test", "None owner ann@x.test"),
    ("Keycloak without the mapper for email_verified", r#"{"email": "ann@x.test"}"#, r#"{"email": "ann@x.test"}"#,
        "Some(UnverifiedEmail) member ", "Some(UnverifiedEmail) owner ann@x.test"),
    ("Keycloak without the scope email", "{}", "{}",
        "Some(NoEmail) member ", "Some(NoEmail) owner ann@x.test"),
    ("Dex with Active Directory", r#"{"email": "Ann@X.Test", "email_verified": true}"#, "{}",
        "None owner Ann@X.Test", "None owner Ann@X.Test"),
    ("Casdoor", r#"{"email": "Ann@x.test", "email_verified": false}"#, r#"{"email": "ann@x.test", "email_verified": true}"#,
        "Some(UnverifiedEmail) member ", "Some(UnverifiedEmail) member ann@x.test"),
    ("Casdoor, a short token", r#"{"tokenType": "access-token"}"#, r#"{"email": "ann@x.test", "email_verified": true}"#,
        "Some(UnverifiedEmail) member ", "Some(UnverifiedEmail) owner ann@x.test"),
    ("Authentik 2025.10", r#"{"email": "ann@x.test", "email_verified": false, "groups": ["ops"]}"#, "{}",
        "Some(UnverifiedEmail) admin ", "Some(UnverifiedEmail) admin ann@x.test"),
    ("Google Workspace",
        r#"{"iss": "https://accounts.google.com", "email": "ann@x.test", "email_verified": "true", "hd": "x.test"}"#, "{}",
        "None owner ann@x.test", "None owner ann@x.test"),
    ("Google, private", r#"{"iss": "https://accounts.google.com", "email": "ann@x.test", "email_verified": true}"#, "{}",
        "Some(UnmanagedAccount) owner ann@x.test", "Some(UnmanagedAccount) owner ann@x.test"),
    ("Entra", r#"{"email": "ann@x.test", "xms_edov": "1"}"#, r#"{"email": "ann@x.test"}"#,
        "None owner ann@x.test", "None owner ann@x.test"),
    ("Entra, a guest", r#"{"email": "ann@x.test", "xms_edov": false}"#, "{}",
        "Some(UnverifiedEmail) member ", "Some(UnverifiedEmail) member ann@x.test"),
    ("Entra, 201 groups", r#"{"email": "ann@x.test", "xms_edov": true, "_claim_names": {"groups": "src1"}}"#, "{}",
        "Some(TooManyGroups) owner ann@x.test", "Some(TooManyGroups) owner ann@x.test"),
    ("Okta", "{}", r#"{"email": "ann@x.test", "email_verified": true}"#,
        "None owner ann@x.test", "None owner ann@x.test"),
    ("Authelia, a changed address", r#"{"email": "bob@x.test", "email_verified": true}"#, r#"{"email": "eve@x.test"}"#,
        "Some(UnverifiedEmail) member ", "Some(UnverifiedEmail) member "),
    ("AD FS", r#"{"email": ["ann@y.test", "ann@x.test"], "groups": "CN=Ops,DC=X"}"#, "{}",
        "Some(Domain) admin ", "Some(Domain) admin "),
];

#[test]
fn claims_of_nine_providers_are_true_false_or_unknown() {
    let in_force = SignInRules {
        allowed_domains: vec!["x.test".into()],
        owner: vec!["ann@x.test".into()],
        admin: vec!["oidc:ops".into(), "oidc:cn=ops,dc=x".into()],
        groups_claim: "groups".into(),
        email_verified_required: true,
        ..SignInRules::default()
    };
    let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
    let found = Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] };
    let empty = State::default().preview(found).unwrap();
    for (name, token, user_info, as_new, as_known) in CASES {
        let [token, user_info] = [token, user_info].map(|json| RawClaims::of(json.as_bytes()));
        let issuer = token.text("iss").unwrap_or("https://idp.test".into());
        let (provider_id, email) = (provider_id(&issuer, "1"), "ann@x.test".into());
        let identity = OidcIdentity { provider_id, email, role: Role::Owner, ..OidcIdentity::default() };
        let claims = Claims { issuer, subject: "1".into(), ..Claims::read(&user_info, Some(&token), &in_force) };
        for (state, expected) in
            [(&empty, as_new), (&empty.preview(Command::RefreshUser { identity }).unwrap(), as_known)]
        {
            let it = rules::decide(state, &in_force, &claims);
            assert_eq!(format!("{:?} {} {}", it.denied, it.identity.role, it.identity.email), *expected, "{name}");
        }
    }
}
