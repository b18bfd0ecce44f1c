//! What providers send, in the types of the standard. The library refuses a whole token for one claim of another type,
//! even one that nobody reads, such as Casdoor's `"address": []`.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use openidconnect::ExtraTokenFields;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use state_machine::ProviderAnswer;

/// The ID token as it was sent.
#[derive(Clone, Serialize, Deserialize)]
pub struct SignedIdToken {
    pub signed_id_token: Option<String>,
}
impl ExtraTokenFields for SignedIdToken {}

impl std::fmt::Debug for SignedIdToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SignedIdToken").finish_non_exhaustive()
    }
}

/// All claims of an ID token or a userinfo response, for those that the configuration chooses.
#[derive(Default)]
pub struct RawClaims(Value);

impl RawClaims {
    /// Of JSON or a JWT that was verified.
    pub fn of(sent: &[u8]) -> RawClaims {
        let of_jwt = || {
            serde_json::from_slice::<Value>(&URL_SAFE_NO_PAD.decode(sent.split(|byte| *byte == b'.').nth(1)?).ok()?)
                .ok()
        };
        RawClaims(serde_json::from_slice(sent).ok().or_else(of_jwt).unwrap_or_default())
    }

    /// A text that is not empty.
    pub fn text(&self, claim: &str) -> Option<String> {
        Some(text(find(&self.0, claim)?)?.trim().to_owned()).filter(|text| !text.is_empty())
    }

    /// Also under the names of Entra and of older versions of Casdoor. False wins.
    pub fn email_verified(&self) -> Option<bool> {
        let names = ["email_verified", "xms_edov"].into_iter().chain(self.is_from_casdoor().then_some("emailVerified"));
        names.filter_map(|claim| self.flag(claim)).min()
    }

    /// Whether there is any claim about the person, beyond the subject.
    pub fn describes_person(&self, rules: &state_machine::SignInRules) -> bool {
        ["email", "name", &rules.username_claim].into_iter().any(|claim| self.text(claim).is_some())
            || self.groups(&rules.groups_claim).is_some_and(|groups| !groups.is_empty())
    }

    pub fn is_from_casdoor(&self) -> bool {
        self.0["tokenType"] == "access-token"
    }

    fn flag(&self, claim: &str) -> Option<bool> {
        match self.text(claim)?.to_ascii_lowercase().as_str() {
            "true" | "1" => Some(true),
            "false" | "0" => Some(false),
            _ => None,
        }
    }

    /// A list of texts, numbers or objects with a name, or one of them.
    pub fn groups(&self, claim: &str) -> Option<Vec<String>> {
        match find(&self.0, claim)? {
            Value::Array(groups) => Some(groups.iter().filter_map(group_name).collect()),
            // Zitadel's roles: each name has an object with the organizations that grant it.
            Value::Object(roles) if roles.values().all(Value::is_object) => Some(roles.keys().cloned().collect()),
            group => group_name(group).map(|name| vec![name]),
        }
    }

    /// Whether the claim exists but is to be fetched elsewhere (OpenID Connect Core, 5.6.2), as Entra says of too many
    /// groups.
    pub fn leaves_out(&self, claim: &str) -> bool {
        let names = &self.0["_claim_names"];
        let is_named = |name: &str| names.get(name).is_some();
        is_named(claim)
            || claim.match_indices('.').any(|(dot, _)| is_named(&claim[..dot]))
            || claim == "groups" && self.text("hasgroups").is_some_and(|flag| flag == "true")
    }

    /// AD FS and Entra put all claims into the ID token. Their userinfo endpoints never name groups, and refuse access
    /// tokens that are for another API.
    pub fn is_from_microsoft(&self) -> bool {
        let is_ad_fs = self.text("iss").is_some_and(|issuer| issuer.trim_end_matches('/').ends_with("/adfs"));
        is_ad_fs || self.0.get("tid").is_some() && self.0.get("ver").is_some()
    }
}

/// A claim by its name or its dotted path. A name that has dots itself, such as a URL, wins at every level.
fn find<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    let nested = || path.rmatch_indices('.').find_map(|(dot, _)| find(claims.get(&path[..dot])?, &path[dot + 1..]));
    claims.get(path).filter(|value| !value.is_null()).or_else(nested)
}

/// Bridges to directories describe a group with several fields.
fn group_name(group: &Value) -> Option<String> {
    match group {
        Value::String(name) => Some(name.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Object(fields) => {
            ["name", "displayName", "display_name", "id"].iter().find_map(|field| group_name(fields.get(*field)?))
        }
        _ => None,
    }
}

/// Moves the ID token to [`SignedIdToken`], and reads a lifetime in quotes.
pub fn token_response(body: Vec<u8>) -> Vec<u8> {
    let Ok(mut fields) = serde_json::from_slice::<Map<String, Value>>(&body) else { return body };
    if let Some(token) = fields.remove("id_token") {
        fields.insert("signed_id_token".to_owned(), token);
    }
    if let Some(lifetime) = fields.get_mut("expires_in") {
        *lifetime = number(lifetime.take());
    }
    Value::Object(fields).to_string().into_bytes()
}

/// The name and description of an error of the token endpoint, which some providers send with status 200.
pub fn token_error(body: &[u8]) -> Option<(String, String)> {
    let fields = RawClaims(serde_json::from_slice(body).ok()?);
    // Casdoor has no OAuth error for a deleted user.
    let deleted = fields.text("msg").filter(|text| text.starts_with("The user: ") && text.ends_with("doesn't exist"));
    match deleted {
        Some(_) => Some(("invalid_grant".into(), "unknown user".into())),
        None => Some((fields.text("error")?, fields.text("error_description").unwrap_or_default())),
    }
}

/// What a refused refresh says about the user. Most say nothing, and are compared with the answers for other users.
pub fn refusal(error: &str) -> ProviderAnswer {
    const ACCOUNT: [&str; 8] = [
        "user disabled",
        "unknown user",
        "user is forbidden",
        "account is disabled",
        "account has been deleted",
        "user not found",
        "does not exist in the",
        "is blocked because",
    ];
    // The last three are the errors of OpenID Connect for a user who must be present.
    const AGE: [&str; 9] = [
        "lifetime",
        "sign-in frequency",
        "inactivity",
        "not active",
        "reauth",
        "too old",
        "interaction_required",
        "login_required",
        "consent_required",
    ];
    let error = error.to_ascii_lowercase();
    let has_any = |phrases: &[&str]| phrases.iter().any(|phrase| error.contains(phrase));
    // "Invalid or expired" names no cause. Casdoor has its own words for the tokens that it revokes with an account.
    let names_age = |text: &str| text.contains("expired") && !text.contains(" or ") && !text.contains("revoked");
    let has_expired = error.split(". ").any(names_age) && !error.ends_with("(refresh token is expired)");
    if has_any(&ACCOUNT) {
        ProviderAnswer::Disabled
    } else if has_any(&AGE) || has_expired {
        ProviderAnswer::TokenAged
    } else {
        ProviderAnswer::Rejected
    }
}

/// The response of the userinfo endpoint with standard claims.
pub fn user_info(body: Vec<u8>) -> Vec<u8> {
    standard_claims(&body).map_or(body, String::into_bytes)
}

/// The token with standard claims, which its signature does not fit any more.
pub fn id_token(signed: &str) -> Option<String> {
    let parts: Vec<&str> = signed.split('.').collect();
    let [head, claims, signature] = parts[..] else { return None };
    let claims = standard_claims(&URL_SAFE_NO_PAD.decode(claims).ok()?)?;
    Some(format!("{head}.{}.{signature}", URL_SAFE_NO_PAD.encode(claims)))
}

/// Only the claims that are verified.
fn standard_claims(json: &[u8]) -> Option<String> {
    let claim = |(name, value): (String, Value)| {
        let value = match name.as_str() {
            _ if value.is_null() => return None,
            // Google documents both spellings.
            "iss" if value == "accounts.google.com" => "https://accounts.google.com".into(),
            "sub" if value.is_u64() => value.to_string().into(),
            "iss" | "sub" | "aud" | "azp" | "nonce" | "at_hash" => value,
            "exp" | "iat" => number(value),
            _ => return None,
        };
        Some((name, value))
    };
    let claims: Map<String, Value> = serde_json::from_slice(json).ok()?;
    Some(Value::Object(claims.into_iter().filter_map(claim).collect()).to_string())
}

fn number(value: Value) -> Value {
    let parsed = value.as_str().and_then(|text| text.trim().parse::<u64>().ok());
    parsed.map_or(value, Value::from)
}

/// Of an attribute with several values, as directories have them, the first.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Array(values) => text(values.first()?),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_read_in_every_shape() {
        for (json, groups) in [
            // Keycloak (mapper "Group Membership"), Dex, Authentik.
            (r#"{"groups": ["/admins", "/dev/web"]}"#, Some(vec!["/admins", "/dev/web"])),
            // Keycloak with a mapper that is not "multivalued".
            (r#"{"groups": "admins"}"#, Some(vec!["admins"])),
            // Entra: object ids; with too many groups only a link to them.
            (
                r#"{"groups": ["0f8fad5b-d9cb-469f-a165-70867728950e"]}"#,
                Some(vec!["0f8fad5b-d9cb-469f-a165-70867728950e"]),
            ),
            (r#"{"_claim_names": {"groups": "src1"}}"#, None),
            // Google names none.
            (r#"{"hd": "example.com"}"#, None),
            // Bridges to Feishu, DingTalk and WeCom: departments as objects, or their numbers.
            (r#"{"groups": [{"id": 7, "name": "研发部"}, {"id": 8}]}"#, Some(vec!["研发部", "8"])),
            (r#"{"groups": [1, 42]}"#, Some(vec!["1", "42"])),
            (r#"{"groups": null}"#, None),
            (r#"{"groups": []}"#, Some(vec![])),
        ] {
            let groups = groups.map(|groups| groups.into_iter().map(str::to_owned).collect::<Vec<_>>());
            assert_eq!(RawClaims::of(json.as_bytes()).groups("groups"), groups, "{json}");
        }
    }

    #[test]
    fn a_claim_is_found_by_its_name_or_its_path() {
        let claims = RawClaims::of(
            br#"{"realm_access": {"roles": ["a"]}, "https://x.test/groups": ["b"], "c.d": ["c"], "c": {"d": ["no"]},
                "resource_access": {"hs.test": {"roles": ["d"]}}, "urn:zitadel:roles": {"e": {"17": "x.test"}}}"#,
        );
        let paths = [
            "realm_access.roles",
            "https://x.test/groups",
            "c.d",
            "resource_access.hs.test.roles",
            "urn:zitadel:roles",
        ];
        assert_eq!(paths.map(|path| claims.groups(path).unwrap().concat()), ["a", "b", "c", "d", "e"]);
        assert_eq!(
            ["realm_access.role", "realm_access.roles.x", "", "."].map(|path| claims.groups(path)),
            [const { None }; 4]
        );
    }

    #[test]
    fn a_lifetime_in_quotes_becomes_a_number() {
        let fixed = token_response(br#"{"access_token":"a","expires_in":"3599"}"#.to_vec());
        assert_eq!(fixed, br#"{"access_token":"a","expires_in":3599}"#);
        for same in [&b"<html>"[..], br#"{"expires_in":5}"#, br#"{"expires_in":"soon"}"#] {
            assert_eq!(token_response(same.to_vec()), same);
        }
    }

    /// Claims beside `iss`, `aud`, `nonce` and the times; and subject, mail address, whether it is verified, groups.
    const PROVIDERS: [(&str, &str, &str); 8] = [
        (
            "Keycloak",
            r#"{"sub": "f3c1", "typ": "ID", "azp": "hsraft", "acr": "1", "sid": "9a", "auth_time": 0, "address": {},
                "email": "a@x.test", "email_verified": false, "groups": ["/dev/web"]}"#,
            "f3c1 a@x.test false /dev/web",
        ),
        (
            "Dex",
            r#"{"sub": "CgExEgRsZGFw", "email": "a@x.test", "email_verified": true, "groups": ["org:team"],
                "federated_claims": {"connector_id": "ldap", "user_id": "1"}}"#,
            "CgExEgRsZGFw a@x.test true org:team",
        ),
        (
            "Entra",
            r#"{"sub": "AAAk-z", "ver": "2.0", "tid": "91", "oid": "00", "email": "a@x.test", "groups": ["0f8f-d9"]}"#,
            "AAAk-z a@x.test false 0f8f-d9",
        ),
        (
            "Google",
            r#"{"sub": "10769150350006150715113", "hd": "x.test", "email": "a@x.test", "email_verified": "true"}"#,
            "10769150350006150715113 a@x.test true ",
        ),
        (
            "Authentik",
            r#"{"sub": "5d0e", "acr": "goauthentik.io/providers/oauth2/default", "amr": ["pwd"], "nickname": "a",
                "email": "a@x.test", "email_verified": true, "groups": ["authentik Admins"]}"#,
            "5d0e a@x.test true authentik Admins",
        ),
        (
            "Casdoor, a bridge to Feishu, DingTalk and WeCom",
            r#"{"sub": "7a6b", "owner": "corp", "address": [], "gender": "", "lark": "ou_7d", "dingtalk": "",
                "wecom": "", "email": "a@x.test", "emailVerified": false, "groups": ["corp/研发部"]}"#,
            "7a6b a@x.test false corp/研发部",
        ),
        (
            "a bridge that passes on the types of its directory",
            r#"{"sub": 10086, "exp": "4102444800", "updated_at": "1700000000", "gender": 1, "phone_number": 138,
                "picture": {}, "email": null, "email_verified": 0, "groups": {"id": 7, "name": "研发部"}}"#,
            "10086  false 研发部",
        ),
        ("AD FS", r#"{"sub": "b=", "email": ["a@x.test", "b@x.test"], "groups": "Users"}"#, "b= a@x.test false Users"),
    ];

    #[tokio::test]
    async fn people_sign_in_with_the_tokens_of_every_provider() {
        use crate::login::{
            mockoidc::{MockBehaviour, MockUserInfo},
            provider::tests::SignIn,
        };
        let behaviour = MockBehaviour { user_info: MockUserInfo::Absent, ..MockBehaviour::default() };
        let sign_in = SignIn::start(behaviour, "").await;
        for (name, json, expected) in PROVIDERS {
            sign_in.mock.twist(Some(Box::new(move |_, claims| {
                let claims = claims.as_object_mut().unwrap();
                claims.retain(|name, _| ["iss", "aud", "nonce", "iat", "exp"].contains(&name.as_str()));
                claims.extend(serde_json::from_str::<Map<String, Value>>(json).unwrap());
                None
            })));
            let it = sign_in.ask().await.unwrap_or_else(|error| panic!("{name}: {error}"));
            let found = format!(
                "{} {} {} {}",
                it.subject,
                it.email,
                it.email_verified == Some(true),
                it.groups.names().join(",")
            );
            assert_eq!(found, expected, "{name}");
        }
        assert_eq!(user_info(br#"{"iss": "accounts.google.com"}"#.into()), br#"{"iss":"https://accounts.google.com"}"#);
    }
}
