//! An ID token (RFC 7519): reading it, checking its claims against an identity, and the reasons for refusing it.
//!
//! `openidconnect`'s own verifier is made for sign-ins: it wants `iat`, ignores `nbf`, and puts the expected values into
//! its errors. Here a reason quotes only the token, because anybody can get a validly signed one from a public issuer.

use std::{fmt, time::Duration};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use openidconnect::core::CoreJwsSigningAlgorithm;
use serde_json::{Map, Value};
use state_machine::{Federation, Timestamp};

use super::{public_keys::ALGORITHMS, rules};

/// Tokens have one or two kilobytes; those of Microsoft Entra with 200 groups have about twelve.
const TOKEN_BYTES_MAX: usize = 64 << 10;

/// OpenID Connect allows 255, which GitHub's customized subjects exceed. It must fit into an access token.
const SUBJECT_BYTES_MAX: usize = 1024;

/// A job uses its token at once, so the issuer's clock may be this far ahead.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// How much of a claim a reason quotes.
const QUOTED_CHARS: usize = 300;

/// A token that is well formed; its signature is not verified yet. It has no `Debug`, so that it reaches no log.
pub(crate) struct IdToken<'a> {
    pub algorithm: CoreJwsSigningAlgorithm,
    pub key_id: Option<String>,
    /// What the signature covers.
    pub signed: &'a str,
    pub signature: Vec<u8>,
    claims: Map<String, Value>,
}

/// Why a token is refused.
pub(crate) enum TokenFault {
    Malformed(&'static str),
    Unsigned,
    Algorithm(String),
    OtherIssuer(String),
    IssuerUnreachable,
    UnknownKey(String),
    BadSignature,
    Expired(Timestamp),
    NotYetValid(Timestamp),
    OtherAudience(Value),
    OtherSubject(String),
    /// The name in the rule, and the token's value.
    Claim(String, Option<Value>),
}

impl<'a> IdToken<'a> {
    pub fn parse(text: &'a str) -> Result<IdToken<'a>, TokenFault> {
        if text.len() > TOKEN_BYTES_MAX {
            return Err(TokenFault::Malformed("it is longer than 64 KiB"));
        }
        let not_jwt = || TokenFault::Malformed("it is not a JWT; to read the token from a file, write file:PATH");
        let (signed, signature) = text.rsplit_once('.').ok_or_else(not_jwt)?;
        let (header, claims) = signed.split_once('.').ok_or_else(not_jwt)?;
        let (header, claims) = object(header).zip(object(claims)).ok_or_else(not_jwt)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| not_jwt())?;
        let name = header.get("alg").and_then(Value::as_str).unwrap_or("none");
        if name.eq_ignore_ascii_case("none") || signature.is_empty() {
            return Err(TokenFault::Unsigned);
        }
        let known = ALGORITHMS.into_iter().find(|(known, _)| *known == name);
        let (_, algorithm) = known.ok_or_else(|| TokenFault::Algorithm(name.to_owned()))?;
        // RFC 7515, 4.1.11.
        if header.contains_key("crit") {
            return Err(TokenFault::Malformed("its header requires an extension (crit) that is not supported"));
        }
        let key_id = header.get("kid").and_then(Value::as_str).map(str::to_owned);
        Ok(IdToken { algorithm, key_id, signed, signature, claims })
    }

    /// Comes before the signature, so that the token of another issuer causes no fetch and gets the right reason.
    pub fn check_issuer(&self, federation: &Federation) -> Result<(), TokenFault> {
        let issuer = self.text("iss").ok_or(TokenFault::Malformed("it has no issuer (iss)"))?;
        if api::issuers::is_same_issuer(issuer, &federation.issuer) {
            Ok(())
        } else {
            Err(TokenFault::OtherIssuer(issuer.to_owned()))
        }
    }

    /// Checks the other claims of a token whose signature is verified, and returns its subject.
    pub fn check_claims(&self, federation: &Federation, now: Timestamp) -> Result<&str, TokenFault> {
        let expiry = self.time("exp")?.ok_or(TokenFault::Malformed("it has no expiry (exp)"))?;
        if expiry <= now {
            return Err(TokenFault::Expired(expiry));
        }
        if let Some(start) = self.time("nbf")?.filter(|start| *start > now.after(CLOCK_SKEW)) {
            return Err(TokenFault::NotYetValid(start));
        }
        let audience = self.claims.get("aud").ok_or(TokenFault::Malformed("it has no audience (aud)"))?;
        let audiences = audience.as_array().map_or(std::slice::from_ref(audience), Vec::as_slice);
        if !audiences.iter().any(|audience| *audience == federation.audience) {
            return Err(TokenFault::OtherAudience(audience.clone()));
        }
        let subject = self.text("sub").ok_or(TokenFault::Malformed("it has no subject (sub)"))?;
        if subject.len() > SUBJECT_BYTES_MAX || subject.contains(char::is_control) {
            return Err(TokenFault::Malformed("its subject is longer than 1024 bytes or has control characters"));
        }
        if !rules::matches(&federation.subject, subject) {
            return Err(TokenFault::OtherSubject(subject.to_owned()));
        }
        for (name, pattern) in &federation.claims {
            let value = rules::find_claim(&self.claims, name);
            if !value.is_some_and(|value| rules::matches_claim(pattern, value)) {
                return Err(TokenFault::Claim(name.clone(), value.cloned()));
            }
        }
        Ok(subject)
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.claims.get(name)?.as_str()
    }

    /// Seconds since 1970, which may have a fraction.
    fn time(&self, name: &str) -> Result<Option<Timestamp>, TokenFault> {
        let Some(value) = self.claims.get(name) else { return Ok(None) };
        let secs = value.as_f64().ok_or(TokenFault::Malformed("its exp or nbf is not a number"))?;
        Ok(Some(Timestamp((secs * 1000.0) as u64)))
    }
}

fn object(part: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

impl TokenFault {
    /// One word for the log, where no text of the caller may appear.
    pub fn reason(&self) -> &'static str {
        match self {
            TokenFault::Malformed(_) => "malformed",
            TokenFault::Unsigned => "unsigned",
            TokenFault::Algorithm(_) => "algorithm",
            TokenFault::OtherIssuer(_) => "issuer",
            TokenFault::IssuerUnreachable => "issuer-unreachable",
            TokenFault::UnknownKey(_) => "signing-key",
            TokenFault::BadSignature => "signature",
            TokenFault::Expired(_) => "expired",
            TokenFault::NotYetValid(_) => "not-yet-valid",
            TokenFault::OtherAudience(_) => "audience",
            TokenFault::OtherSubject(_) => "subject",
            TokenFault::Claim(..) => "claim",
        }
    }
}

/// `tailscale up` prints the JSON of the reply as it is, so values stand in single quotes, which need no escape.
impl fmt::Display for TokenFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const COMPARE: &str = "compare it with: hsraft oauth-clients federated list";
        match self {
            TokenFault::Malformed(why) => write!(f, "the ID token is invalid: {why}"),
            TokenFault::Unsigned => write!(f, "the ID token is not signed; use the token as the issuer provides it"),
            TokenFault::Algorithm(name) => {
                let names = ALGORITHMS.map(|(name, _)| name).join(", ");
                write!(f, "the ID token is signed with {}; the supported algorithms are {names}", quoted(name))
            }
            TokenFault::OtherIssuer(issuer) => {
                write!(f, "the ID token is from another issuer, {}; {COMPARE}", quoted(issuer))
            }
            // The cause may describe the members' network.
            TokenFault::IssuerUnreachable => {
                write!(f, "cannot fetch the public keys of the issuer; try again, and see the cause in: hsraft status")
            }
            TokenFault::UnknownKey(id) => write!(
                f,
                "the ID token is signed with an unknown key, {}; if the identity holds the issuer's keys, update them",
                quoted(id)
            ),
            TokenFault::BadSignature => write!(f, "the signature of the ID token does not match the issuer's keys"),
            TokenFault::Expired(at) => write!(f, "the ID token expired at {at}; request a new one"),
            TokenFault::NotYetValid(at) => {
                write!(f, "the ID token is not valid before {at}; check the clocks of the issuer and the members")
            }
            TokenFault::OtherAudience(audience) => {
                write!(f, "the ID token is for another audience, {}; {COMPARE}", quoted_value(audience))
            }
            TokenFault::OtherSubject(subject) => {
                write!(f, "the ID token is for another subject, {}; {COMPARE}", quoted(subject))
            }
            TokenFault::Claim(name, None) => write!(f, "the ID token lacks the claim {}; {COMPARE}", quoted(name)),
            TokenFault::Claim(name, Some(value)) => {
                let (name, value) = (quoted(name), quoted_value(value));
                write!(f, "the claim {name} of the ID token is {value}, which is not allowed; {COMPARE}")
            }
        }
    }
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.chars().filter(|c| !c.is_control()).take(QUOTED_CHARS).collect::<String>())
}

fn quoted_value(value: &Value) -> String {
    let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    quoted(&values.iter().map(plain).collect::<Vec<_>>().join(", "))
}
