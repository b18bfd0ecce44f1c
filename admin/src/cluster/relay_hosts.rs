//! `/api/v1/cluster/relay-hosts`: hosts that run only a relay.

use api::{Empty, relays::*};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, State, Timestamp, counted};

use crate::{
    Api,
    auth::Caller,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
};

const NAMES_MAX: usize = 10;
/// A host renews its certificate much earlier.
const EXPIRES_SOON: std::time::Duration = std::time::Duration::from_secs(90 * 86_400);

/// The options of a new relay host.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CreateRelayHostRequest {
    /// Lowercase letters, digits and hyphens. Clients show it as the name of the region.
    name: String,
    /// The lifetime of the token. The default is 15 minutes.
    ttl_secs: Option<u64>,
}

pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<RelayHostList>, ApiError> {
    Ok(Reply(RelayHostList { relay_hosts: RelayHostInfo::all(&*api.read(&query).await?, api.now()) }))
}

pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(CreateRelayHostRequest { name, ttl_secs }): StrictJson<CreateRelayHostRequest>,
) -> Result<Reply<NewRelayHost>, ApiError> {
    let tailcfg::MachineKey(cluster_key) =
        api.options.noise_key.parse().map_err(|_| ApiError::internal("the Noise key is malformed"))?;
    // As for join tokens, a repeated request finds its token again by the stored expiry.
    let token_until = |end: Timestamp| {
        let mut secret = [0; 32];
        api.random(&caller, &format!("relay token {}", end.0))(&mut secret);
        RelayToken { cluster_key, secret }
    };
    let token_expires_at = api.now().after(super::tokens::lifetime(ttl_secs)?);
    let fresh = token_until(token_expires_at);
    api.propose(
        &caller,
        Command::CreateRelayHost { name: name.clone(), token_sha256: fresh.sha256(), token_expires_at },
    )
    .await?;
    let state = api.written();
    let token = state.relay_hosts().get(&name).and_then(|host| {
        [fresh, token_until(host.token_expires_at)].into_iter().find(|token| token.sha256() == host.token_sha256)
    });
    let token = token.ok_or_else(|| ApiError::not_found("the token was replaced or deleted in the meantime"))?.text();
    Ok(Reply(NewRelayHost {
        token,
        server_url: state.settings().server_url.clone(),
        warnings: Vec::from_iter(old_clients(&state)),
    }))
}

pub(crate) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
) -> Result<Reply<Empty>, ApiError> {
    if name.contains(api::secrets::RELAY_TOKEN) && name.len() > 64 {
        return Err(ApiError::invalid("specify the relay host's name, not its token; see: hsraft relays list"));
    }
    api.propose(&caller, Command::DeleteRelayHost { name }).await?;
    Ok(Reply(Empty {}))
}

pub(super) fn warnings(state: &State, now: Timestamp) -> impl Iterator<Item = String> {
    let failed = state.relay_hosts().values().filter_map(move |host| {
        let (name, joined) = (&host.name, host.joined.as_ref()?);
        let problem = match joined.report.certificate_expires_at {
            _ if host.down => "does not respond or cannot reach the members, so clients use the other regions".into(),
            end if end < now.after(EXPIRES_SOON) => format!("has not renewed its certificate, which expires at {end}"),
            _ => return None,
        };
        Some(format!("relay host {name} ({}) {problem}; on that host, see: journalctl -u hsraft-relay", joined.address))
    });
    let has_pins = state.active_members().any(|member| member.relay.as_ref().is_some_and(|relay| relay.pin.is_some()))
        || state.other_regions().any(|region| region.nodes.iter().any(|it| it.cert_name.starts_with("sha256-raw:")));
    failed.chain(has_pins.then(|| old_clients(state)).flatten())
}

fn old_clients(state: &State) -> Option<String> {
    let old = state.nodes().values().filter(|node| !node.accepts_pins() && !state.is_expired(node.id));
    let old = Vec::from_iter(old.map(|node| &*node.given_name));
    let names = old[..old.len().min(NAMES_MAX)].join(", ") + if old.len() > NAMES_MAX { ", …" } else { "" };
    (!old.is_empty()).then(|| {
        format!(
            "{} ({names}) cannot use relays with a pinned certificate, and may not reach the nodes there; update \
             Tailscale to 1.84 or later",
            counted(old.len(), "node")
        )
    })
}
