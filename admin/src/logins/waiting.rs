//! `/api/v1/cluster/logins`: logins that wait for somebody who lets them in.

use std::{collections::BTreeSet, net::IpAddr};

use api::types::Moment;
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Serialize;
use sha2::{Digest, Sha256};
use state_machine::{Login, LoginResult, State, Timestamp, access::Scope};

use crate::{
    caller::Caller,
    context::Api,
    named::Named,
    request::{Query, Shared},
    status::ApiError,
};

/// A list of pending logins.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct WaitingLogins {
    logins: Vec<WaitingLogin>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct WaitingLogin {
    id: String,
    hostname: String,
    os: String,
    client_version: String,
    /// The source address of the request, or the proxy's address if the proxy is not in `trusted_proxies`. Null below
    /// feature level 7.
    source_address: Option<IpAddr>,
    /// The requested tags.
    tags: BTreeSet<String>,
    /// The existing node of the same machine, if any.
    node: Option<Named>,
    #[serde(with = "Moment")]
    created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    expires_at: Option<Timestamp>,
}

/// Logins that nobody has finished yet.
pub(crate) fn waiting(state: &State) -> impl Iterator<Item = &Login> {
    let now = state.now();
    let logins = state.logins().values().map(|login| &**login);
    logins.filter(move |login| login.result == LoginResult::Waiting && login.expires_at > now)
}

/// `GET /cluster/logins`: newest first.
pub(crate) async fn list(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    query: Query,
) -> Result<Reply<WaitingLogins>, ApiError> {
    let state = api.read(&query).await?;
    let mut logins: Vec<&Login> = waiting(&state).collect();
    logins.sort_by_key(|login| std::cmp::Reverse(login.created_at));
    let view = |login: &Login| WaitingLogin {
        // Whoever has the id can sign in for the machine and so become its owner.
        id: match caller.rights.write.has(Scope::Devices) {
            true => login.id.to_string(),
            false => format!("hidden-{}", hex::encode(&Sha256::digest(&login.id.0)[..6])),
        },
        hostname: login.hostname.clone(),
        os: login.hostinfo.os.clone(),
        client_version: login.hostinfo.ipn_version.clone(),
        source_address: login.source,
        tags: login.hostinfo.request_tags.clone(),
        node: state.nodes_of_machine(&login.machine_key).first().map(|node| Named::node(node)),
        created_at: Some(login.created_at),
        expires_at: Some(login.expires_at),
    };
    Ok(Reply(WaitingLogins { logins: logins.into_iter().map(view).collect() }))
}
