use std::{collections::BTreeMap, net::IpAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Reason, reason};

const TEXT_BYTES_MAX: usize = 1_024;
const CLAIMS_MAX: usize = 32;
/// Room for dozens of RSA keys with their certificate chains.
const KEYS_BYTES_MAX: usize = 64 << 10;

/// The OIDC tokens that a federated identity accepts instead of a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredFederation")]
pub struct Federation {
    /// The value of the `iss` claim.
    pub issuer: String,
    /// A pattern for the `sub` claim, in which `*` matches any text.
    pub subject: String,
    /// A value that the `aud` claim must contain.
    pub audience: String,
    /// Patterns for further claims, by claim name.
    pub claims: BTreeMap<String, String>,
    /// The issuer's public keys as a JWK set. If absent, members fetch them from the issuer.
    pub keys: Option<String>,
}

impl Federation {
    /// Refuses rules that are too large, or that would accept the tokens of strangers.
    pub fn check(&self) -> Result<(), Reason> {
        if self.claims.len() > CLAIMS_MAX {
            return Err(reason::too_many_claims(self.claims.len(), CLAIMS_MAX));
        }
        let claims = self.claims.iter().flat_map(|(name, rule)| [("name of a claim", name), ("claim rule", rule)]);
        let fields = [("issuer", &self.issuer), ("subject", &self.subject), ("audience", &self.audience)];
        for (field, text) in fields.into_iter().chain(claims) {
            if text.trim().is_empty() {
                return Err(reason::field_empty(field));
            }
            if text.len() > TEXT_BYTES_MAX || text.chars().any(char::is_control) {
                return Err(reason::field_syntax(field, TEXT_BYTES_MAX));
            }
        }
        if !self.subject.chars().any(char::is_alphanumeric) {
            return Err(reason::subject_matches_all(&self.subject));
        }
        if self.keys.as_ref().is_some_and(|keys| keys.trim().is_empty() || keys.len() > KEYS_BYTES_MAX) {
            return Err(reason::issuer_keys_size(KEYS_BYTES_MAX));
        }
        if self.has_plain_issuer() { Ok(()) } else { self.check_issuer() }
    }

    /// Kubernetes allows any text, such as `kubernetes.default.svc`. With stored keys it is only compared.
    pub(crate) fn has_plain_issuer(&self) -> bool {
        self.keys.is_some() && !self.issuer.contains("://") && !self.issuer.contains(char::is_whitespace)
    }

    /// OpenID Connect Discovery 1.0, section 3. Keys that are fetched without TLS could be anybody's.
    fn check_issuer(&self) -> Result<(), Reason> {
        let (scheme, rest) = self.issuer.split_once("://").unwrap_or_default();
        let authority = rest.split('/').next().unwrap_or_default();
        let host = match authority.strip_prefix('[') {
            Some(bracketed) => bracketed.split(']').next(),
            None => authority.split(':').next(),
        };
        let host = host.unwrap_or_default();
        if !matches!(scheme, "https" | "http")
            || host.is_empty()
            || authority.contains('@')
            || rest.contains(|c: char| c.is_whitespace() || "?#\\".contains(c))
        {
            return Err(reason::issuer_url());
        }
        let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        if scheme == "http" && !is_loopback && self.keys.is_none() {
            return Err(reason::issuer_over_http());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn valid() -> Federation {
        let (issuer, subject, audience) = ("https://ci.example".into(), "repo:a/*".into(), "hsraft".into());
        Federation { issuer, subject, audience, ..Federation::default() }
    }

    #[test]
    fn plain_http_needs_loopback_or_stored_keys() {
        for (issuer, is_valid, is_valid_with_keys) in [
            ("https://ci.example:8443/tenant/", true, true),
            ("http://127.0.0.1:8080", true, true),
            ("http://[::1]:8080/x", true, true),
            ("http://localhost", true, true),
            ("http://localhost.example", false, true),
            ("http://127.0.0.1:80@ci.example", false, false),
            ("https://ci.example/?a=b", false, false),
            ("https:///path", false, false),
            ("ftp://ci.example", false, false),
            ("kubernetes.default.svc", false, true),
            ("kubernetes/serviceaccount", false, true),
        ] {
            let federation = Federation { issuer: issuer.into(), ..valid() };
            assert_eq!(federation.check().is_ok(), is_valid, "{issuer}");
            let with_keys = Federation { keys: Some("{}".into()), ..federation };
            assert_eq!(with_keys.check().is_ok(), is_valid_with_keys, "{issuer}");
        }
    }

    #[test]
    fn open_and_oversized_rules_are_refused() {
        for (federation, reason) in [
            (Federation { subject: "*:*".into(), ..valid() }, "matches every token"),
            (Federation { audience: " ".into(), ..valid() }, "the audience must not be empty"),
            (Federation { subject: "x".repeat(1_025), ..valid() }, "at most 1024 bytes"),
            (Federation { keys: Some("x".repeat(70_000)), ..valid() }, "JWK set"),
            (Federation { claims: [("ref".into(), String::new())].into(), ..valid() }, "claim rule must not be empty"),
            (
                Federation { claims: (0..33).map(|n| (n.to_string(), "x".into())).collect(), ..valid() },
                "33 claim rules",
            ),
        ] {
            let why = federation.check().unwrap_err().to_string();
            assert!(why.contains(reason), "{why}");
        }
    }
}
