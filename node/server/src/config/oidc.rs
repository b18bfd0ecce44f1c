//! The `oidc:` section: Headscale's keys.

use std::{collections::BTreeMap, path::PathBuf};

use state_machine::CheckInterval;
use url::Url;

use super::{
    document::{Document, ReadFile},
    names,
    problem::Finding,
};
use crate::options::{ConsoleRoles, OidcClientSecret, OidcOptions, Pkce};

const MUST_ANSWER: &str = "oidc.only_start_if_oidc_is_available";

/// The section, where it names an issuer.
pub fn read(d: &mut Document, env: &BTreeMap<String, String>, open: ReadFile<'_>) -> Option<OidcOptions> {
    let issuer = issuer(d)?;
    let client_id = d.text("oidc.client_id").unwrap_or_default();
    if client_id.is_empty() {
        d.odd(
            "oidc.issuer",
            "has no effect without oidc.client_id, the client ID registered with the identity provider",
        );
        return None;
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
        offboarding: d.flag("oidc.offboarding.enabled"),
        offboarding_interval: offboarding_interval(d),
        pkce: pkce(d),
        // Not Headscale's default: a member that starts serves nodes that are in already, provider or not.
        only_start_if_available: d.flag(MUST_ANSWER),
        authorities: env.get("SSL_CERT_FILE").map(PathBuf::from),
        issuer,
        client_id,
    })
}

/// Providers end refresh tokens that were not used for some days.
fn offboarding_interval(d: &mut Document) -> CheckInterval {
    const KEY: &str = "oidc.offboarding.interval";
    let secs = d.duration(KEY).as_secs();
    if !(60..=86_400).contains(&secs) {
        d.wrong(KEY, "must be between 1m and 24h");
    }
    CheckInterval(secs)
}

/// As it is written: tokens must name it letter by letter.
fn issuer(d: &mut Document) -> Option<String> {
    const KEY: &str = "oidc.issuer";
    let issuer = d.text(KEY)?;
    let Some(url) = Url::parse(&issuer).ok().filter(|url| matches!(url.scheme(), "http" | "https")) else {
        let shown = names::shown_url(&issuer);
        let why = format!("{shown} is not a URL; use a value such as https://idp.example.com");
        // Only then does Headscale start with it.
        match !d.is_empty(MUST_ANSWER) && !d.flag(MUST_ANSWER) {
            true => {
                d.odd(KEY, &format!("{why}; until this is fixed, sign-in through the identity provider is disabled"))
            }
            false => d.wrong(KEY, &why),
        }
        return None;
    };
    if url.scheme() == "http" {
        d.odd(KEY, "uses http, so anyone on the network path can sign in as any user; use it for tests only");
    }
    if url.username().is_empty() && url.password().is_none() {
        return Some(issuer);
    }
    d.odd(
        KEY,
        "contains a user name or password, which is ignored: the server authenticates with oidc.client_id and \
         oidc.client_secret",
    );
    let rest = &url[url::Position::BeforeHost..];
    Some(format!("{}://{}", url.scheme(), if issuer.ends_with('/') { rest } else { rest.trim_end_matches('/') }))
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
            d.wrong(
                key,
                &format!("{entry:?} is neither an email address nor oidc:GROUP; only {CONSOLE_USER} accepts *"),
            );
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
    let section = d.section(KEY);
    let entries = section.entries().filter(|all| all.iter().all(|(_, node)| node.is_empty() || node.text().is_some()));
    if entries.is_none() {
        d.wrong(KEY, "must be a section of names and values");
    }
    for (name, node) in entries.unwrap_or_default() {
        if RESERVED_PARAMS.contains(&name.as_str()) {
            d.odd_within(KEY, vec![Finding::new(node.line, format!("{name} is set by the server itself; ignored"))]);
        } else {
            params.insert(name.clone(), node.text().unwrap_or_default().to_owned());
        }
    }
    d.noted(KEY, params)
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
