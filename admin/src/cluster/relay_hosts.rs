//! `/api/v1/cluster/relay-hosts`: hosts that run only a relay.

use api::{Empty, relays::*};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, Timestamp, codes};

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
};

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
    .await
    .map_err(|error| match error.hsr() == &codes::TAKEN {
        true => error.saying(format!(
            "a member or relay host is named {name:?} already; choose another name, or, to move that relay host to \
             another machine or address, first run: hsraft cluster relays delete {name}"
        )),
        false => error,
    })?;
    let state = api.written();
    let token = state.relay_hosts().get(&name).and_then(|host| {
        [fresh, token_until(host.token_expires_at)].into_iter().find(|token| token.sha256() == host.token_sha256)
    });
    let token = token.ok_or_else(|| ApiError::not_found("the token was replaced or deleted in the meantime"))?.text();
    Ok(Reply(NewRelayHost {
        token,
        server_url: state.settings().server_url.clone(),
        warnings: health::texts(health::tailnet::old_clients(&state)),
    }))
}

pub(crate) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
) -> Result<Reply<Empty>, ApiError> {
    if name.contains(api::secrets::RELAY_TOKEN) && name.len() > 64 {
        return Err(ApiError::invalid("specify the relay host's name, not its token; see: hsraft cluster relays list"));
    }
    api.propose(&caller, Command::DeleteRelayHost { name }).await?;
    Ok(Reply(Empty {}))
}
