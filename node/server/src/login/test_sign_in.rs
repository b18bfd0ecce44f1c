//! A sign-in with settings that are not stored yet, to show an administrator what they would do.
//!
//! The callback only hands its query to the console, which brings it here with the same settings. So no member needs to
//! remember them, and nobody but an administrator can use the code.

use api::settings::TestSignIn;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use raft::Cluster;
use ring::hmac;
use state_machine::Settings;
use world::World;

use super::{
    provider::{AuthRequest, Provider, callback_url},
    rules,
};
use crate::{config::replicated::of_file, options::OidcOptions, process::keys};

/// What the `state` of a test begins with.
pub const STATE_PREFIX: &str = "test.";
/// A person can be in thousands.
const GROUPS_SHOWN: usize = 50;

/// Begins a test, or finishes the one whose callback had this query.
pub async fn run(
    cluster: &Cluster,
    world: &World,
    options: OidcOptions,
    settings: &Settings,
    callback: &str,
) -> Result<TestSignIn, String> {
    let param = |name: &str| {
        url::form_urlencoded::parse(callback.as_bytes())
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.into_owned())
    };
    // Offboarding would ask for a refresh token that nobody uses.
    let rules =
        state_machine::SignInRules { offboarding: false, ..settings.oidc.clone().unwrap_or_else(|| of_file(&options)) };
    let provider = Provider::new(options, world.clone()).with_rules(rules.clone());
    provider.discover().await.map_err(|why| format!("cannot reach the identity provider: {why}"))?;

    let state = param("state").unwrap_or_else(|| format!("{STATE_PREFIX}{}", keys::random_text(&world.entropy, 43)));
    let key = hmac::Key::new(hmac::HMAC_SHA256, &cluster.token_key());
    let derive =
        |what: &str| URL_SAFE_NO_PAD.encode(hmac::sign(&key, format!("test sign-in {what} {state}").as_bytes()));
    let (redirect, nonce, verifier) = (callback_url(&settings.server_url), derive("nonce"), derive("proof key"));
    let question = AuthRequest { redirect: &redirect, state: &state, nonce: &nonce, verifier: &verifier };
    if callback.is_empty() {
        let url = provider.address(&question, false).await.map_err(|error| error.to_string())?;
        return Ok(TestSignIn { url: url.into(), ..TestSignIn::default() });
    }
    let code = param("code").ok_or_else(|| {
        let words = ["error", "error_description"].map(|name| param(name).unwrap_or_default()).join(" ");
        format!("the identity provider returned no code: {}", String::from_iter(words.trim().chars().take(300)))
    })?;
    let (claims, _) = provider.ask(&question, &code).await.map_err(|error| error.to_string())?;
    let current = cluster.latest();
    let decision = rules::decide(&current, &rules, &claims);
    let known = current.user_by_provider_id(&decision.identity.provider_id);
    let manual = known.filter(|user| !user.role_from_provider && !user.role.is_member()).map(|user| user.role);
    Ok(TestSignIn {
        refusal: decision.denied.map(|denied| denied.text().to_owned()).unwrap_or_default(),
        role: manual.or(decision.console_role).filter(|_| decision.denied.is_none()),
        groups: claims.groups.names().iter().take(GROUPS_SHOWN).map(|name| name.to_string()).collect(),
        name: claims.username,
        email: claims.email,
        ..TestSignIn::default()
    })
}
