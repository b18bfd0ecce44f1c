//! Fetches and caches the public keys of issuers (OpenID Connect Discovery 1.0, section 4).
//!
//! The first token of an issuer starts a task that keeps its keys fresh until no identity names the issuer. A request
//! waits for that task only if the cached keys do not verify its token.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use serde_json::Value;
use state_machine::State;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};
use url::Url;

use super::{
    id_token::{IdToken, TokenFault},
    public_keys::PublicKeys,
};
use crate::{context::Api, options::IssuerClient};

/// A key that the issuer withdraws is accepted for at most this long.
pub(crate) const REFRESH_EVERY: Duration = Duration::from_secs(10 * 60);
pub(crate) const RETRY_EVERY: Duration = Duration::from_secs(60);
/// The shortest time between two fetches, however many tokens with unknown keys arrive.
pub(crate) const FETCH_PAUSE: Duration = Duration::from_secs(3);
/// How long keys stay usable while the issuer is unreachable.
pub(crate) const KEYS_LIFE: Duration = Duration::from_secs(24 * 3600);
/// The client gives up after 10 s (`feature/identityfederation`), and should get the reason before that.
const WAIT_MAX: Duration = Duration::from_secs(8);

/// By issuer. Identities name the issuers, never tokens, so callers cannot add entries.
#[derive(Default)]
pub(crate) struct IssuerCache(Mutex<BTreeMap<String, Arc<Issuer>>>);

#[derive(Default)]
struct Issuer {
    /// Changes after every fetch.
    fetched: watch::Sender<Fetched>,
    wanted: Notify,
}

#[derive(Clone, Default)]
struct Fetched {
    /// The last good keys, and when they arrived.
    keys: Option<(Arc<PublicKeys>, Instant)>,
    /// Why the last fetch failed.
    failure: Option<String>,
}

impl Fetched {
    fn verify(&self, token: &IdToken<'_>) -> Result<(), TokenFault> {
        let keys = self.keys.as_ref().filter(|(_, since)| since.elapsed() < KEYS_LIFE);
        match keys.ok_or(TokenFault::IssuerUnreachable)?.0.verify(token) {
            Err(TokenFault::UnknownKey(_)) if self.failure.is_some() => Err(TokenFault::IssuerUnreachable),
            verdict => verdict.map(drop),
        }
    }
}

/// Verifies the signature of a token with the keys that the issuer publishes.
pub(crate) async fn verify(api: &Api, name: &str, token: &IdToken<'_>) -> Result<(), TokenFault> {
    let (issuer, is_new) = api.shared::<IssuerCache>().find_or_add(name);
    let mut updates = issuer.fetched.subscribe();
    if is_new {
        tokio::spawn(keep_fresh(api.clone(), name.to_owned(), issuer));
    } else {
        let cached = updates.borrow_and_update().clone();
        // A bad signature asks for a fetch too: not every issuer gives a new key a new id.
        if cached.verify(token).is_ok() {
            return Ok(());
        }
        issuer.wanted.notify_one();
    }
    let Ok(Ok(())) = timeout(WAIT_MAX, updates.changed()).await else { return Err(TokenFault::IssuerUnreachable) };
    let fetched = updates.borrow().clone();
    fetched.verify(token)
}

impl IssuerCache {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Issuer>>> {
        self.0.lock().expect("nothing panics under this lock")
    }

    fn find_or_add(&self, name: &str) -> (Arc<Issuer>, bool) {
        let mut issuers = self.lock();
        let is_new = !issuers.contains_key(name);
        (issuers.entry(name.to_owned()).or_default().clone(), is_new)
    }

    fn report(&self, client: &dyn IssuerClient) {
        let issuers = self.lock();
        let failures: Vec<_> = issuers.values().filter_map(|issuer| issuer.fetched.borrow().failure.clone()).collect();
        client.report(Some(failures.join("; ")).filter(|text| !text.is_empty()).as_deref());
    }
}

/// Ends when the member stops, or when no identity needs the issuer's keys.
async fn keep_fresh(api: Api, name: String, issuer: Arc<Issuer>) {
    let (cache, client) = (&api.shared::<IssuerCache>(), &*api.options.issuers);
    let refreshing = async {
        while is_needed(&api.backend.latest(), &name) {
            let fetched = match fetch(client, &name).await {
                Ok(keys) => Fetched { keys: Some((Arc::new(keys), Instant::now())), failure: None },
                Err(why) => {
                    let last = issuer.fetched.borrow().clone();
                    if last.failure.is_none() {
                        tracing::warn!(issuer = name, why, "cannot fetch the keys of a federated identity's issuer");
                    }
                    Fetched { failure: Some(why), ..last }
                }
            };
            let next = Instant::now() + if fetched.failure.is_some() { RETRY_EVERY } else { REFRESH_EVERY };
            issuer.fetched.send_replace(fetched);
            cache.report(client);
            sleep(FETCH_PAUSE).await;
            tokio::select! { biased;
                () = issuer.wanted.notified() => {}
                () = tokio::time::sleep_until(next) => {}
            }
        }
    };
    api.options.leaving.run_until_cancelled(refreshing).await;
    cache.lock().remove(&name);
    cache.report(client);
}

fn is_needed(state: &State, issuer: &str) -> bool {
    let mut federations = state.api_keys().values().filter_map(|key| key.federation.as_ref());
    federations.any(|federation| federation.issuer == issuer && federation.keys.is_none())
}

/// Only `issuer` and `jwks_uri` are read: issuers for workloads have no endpoints for signing in.
async fn fetch(client: &dyn IssuerClient, issuer: &str) -> Result<PublicKeys, String> {
    let place = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let metadata: Value = serde_json::from_slice(&get(client, issuer, &place).await?).unwrap_or_default();
    let Some((named, keys_place)) = metadata["issuer"].as_str().zip(metadata["jwks_uri"].as_str()) else {
        return Err(format!("{place}: it is not an OpenID configuration with issuer and jwks_uri"));
    };
    if !api::issuers::is_same_issuer(named, issuer) {
        return Err(format!("{place}: it names the issuer {named:.200}; use that in the identity"));
    }
    PublicKeys::parse(get(client, issuer, keys_place).await?).map_err(|why| format!("{}: {why}", shown(keys_place)))
}

/// An issuer on the loopback address may use plain HTTP, for itself only.
async fn get(client: &dyn IssuerClient, issuer: &str, place: &str) -> Result<Bytes, String> {
    let is_safe = |url: &Url| url.scheme() == "https" || Url::parse(issuer).is_ok_and(|it| it.origin() == url.origin());
    let answer = match Url::parse(place).ok().filter(is_safe) {
        Some(url) => client.get(&url).await,
        None => Err("it is not an https URL".into()),
    };
    answer.map_err(|why| format!("{}: {why}", shown(place)))
}

fn shown(place: &str) -> String {
    format!("{:.200}", api::secrets::without_credentials(place))
}
