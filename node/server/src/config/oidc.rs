//! The `oidc:` section: Headscale's keys.

use std::{collections::BTreeMap, path::PathBuf};

use serde_yaml_ng::Value;
use url::Url;

use super::document::{Document, ReadFile};
use crate::options::{ConsoleRoles, OidcClientSecret, OidcOptions, Pkce};

/// The section, where it names an issuer.
pub fn read(d: &mut Document, env: &BTreeMap<String, String>, open: ReadFile<'_>) -> Option<OidcOptions> {
    let issuer = d.text("oidc.issuer")?;
    match Url::parse(&issuer) {
        Ok(url) if url.scheme() == "https" && url.host_str().is_some() => {}
        Ok(url) if url.scheme() == "http" && url.host_str().is_some() => {
            d.odd("oidc.issuer", "is http: anyone on the path can sign in as anybody; use it for tests only");
        }
        _ => d.wrong("oidc.issuer", &format!("{issuer:?} is not a URL; write for example https://idp.example.com")),
    }
    let client_id = d.text("oidc.client_id").unwrap_or_default();
    if client_id.is_empty() {
        d.wrong("oidc.client_id", "missing: the client id of this server at the login provider");
    }
    let secret = d.secret(api::secrets::OIDC_CLIENT_SECRET, "oidc.client_secret_path", env, open);
    Some(OidcOptions {
        client_secret: OidcClientSecret(secret.map(|(_, secret)| secret).unwrap_or_default()),
        scope: d.list("oidc.scope"),
        extra_params: extra_params(d),
        allowed_domains: d.list("oidc.allowed_domains"),
        allowed_groups: d.list("oidc.allowed_groups"),
        allowed_users: d.list("oidc.allowed_users"),
        console: ConsoleRoles {
            owner: people(d, "oidc.console.owner"),
            admin: people(d, "oidc.console.admin"),
            network_admin: people(d, "oidc.console.network_admin"),
            it_admin: people(d, "oidc.console.it_admin"),
            read_only: people(d, "oidc.console.read_only"),
            user: people(d, CONSOLE_USER),
        },
        username_claim: d.text("oidc.username_claim").unwrap_or_default(),
        groups_claim: d.text("oidc.groups_claim").unwrap_or_default(),
        misspelled: d.misspelled.iter().map(|(name, _)| name.clone()).collect(),
        email_verified_required: d.flag("oidc.email_verified_required"),
        use_expiry_from_token: d.flag("oidc.use_expiry_from_token"),
        pkce: pkce(d),
        // Not Headscale's default: a member that starts serves nodes that are in already, provider or not.
        only_start_if_available: d.flag("oidc.only_start_if_oidc_is_available"),
        authorities: env.get("SSL_CERT_FILE").map(PathBuf::from),
        issuer,
        client_id,
    })
}

/// The only role that everybody may have: with a public provider, everybody is the world.
const CONSOLE_USER: &str = "oidc.console.user";

fn people(d: &mut Document, key: &'static str) -> Vec<String> {
    let entries = d.list(key);
    for entry in &entries {
        let is_valid = match entry.strip_prefix("oidc:") {
            Some(group) => !group.is_empty(),
            None if entry == "*" => key == CONSOLE_USER,
            None => entry.split_once('@').is_some_and(|(name, host)| !matches!(name, "" | "*") && !host.is_empty()),
        };
        if !is_valid {
            d.wrong(key, &format!("{entry:?} is neither a mail address nor oidc:GROUP; only {CONSOLE_USER} takes *"));
        }
    }
    entries
}

/// What a provider may not be told twice.
const RESERVED_PARAMS: [&str; 8] = [
    "response_type",
    "client_id",
    "redirect_uri",
    "state",
    "nonce",
    "scope",
    "code_challenge",
    "code_challenge_method",
];

fn extra_params(d: &mut Document) -> BTreeMap<String, String> {
    const KEY: &str = "oidc.extra_params";
    let mut params = BTreeMap::new();
    let Some(value) = d.value(KEY) else { return params };
    let Value::Mapping(mapping) = value else {
        d.wrong(KEY, "must be a section of names and values");
        return params;
    };
    for (name, value) in &mapping {
        let text = match value {
            Value::String(text) => Some(text.clone()),
            Value::Number(number) => Some(number.to_string()),
            Value::Bool(flag) => Some(flag.to_string()),
            _ => None,
        };
        match (name.as_str(), text) {
            (Some(name), Some(_)) if RESERVED_PARAMS.contains(&name) => {
                d.wrong(KEY, &format!("{name} is set by the server itself"));
            }
            (Some(name), Some(text)) => _ = params.insert(name.to_owned(), text),
            _ => d.wrong(KEY, "must be a section of names and values"),
        }
    }
    params
}

fn pkce(d: &mut Document) -> Pkce {
    const METHOD: &str = "oidc.pkce.method";
    // On unless switched off: a provider that does not know it ignores it.
    if !d.flag("oidc.pkce.enabled") {
        return Pkce::Off;
    }
    let method = d.choice(METHOD, [Pkce::S256, Pkce::Plain]);
    if method == Pkce::Plain {
        d.odd(METHOD, "plain offers little protection; use S256 if the provider supports it");
    }
    method
}
