//! `/api/v1/cluster/logins`: logins that wait for somebody who lets them in.

use std::{collections::BTreeSet, net::IpAddr};

use api::{
    Empty,
    types::{Moment, OneNode},
};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Serialize;
use sha2::{Digest, Sha256};
use state_machine::{Command, Login, LoginId, LoginResult, Outcome, State, Timestamp, access::Scope};

use crate::{
    caller::Caller,
    context::Api,
    named::Named,
    nodes,
    request::{Path, Query, Shared, StrictJson},
    status::ApiError,
};

/// A list of pending logins.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct WaitingLogins {
    logins: Vec<WaitingLogin>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WaitingLogin {
    id: String,
    hostname: String,
    os: String,
    client_version: String,
    /// The source address of the request, or the proxy's address if the proxy is not in `trusted_proxies`.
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
    // Whoever has the id can sign in for the machine and so become its owner.
    let shown = |login: &Login| match caller.rights.write.has(Scope::Devices) {
        true => view(&state, login),
        false => WaitingLogin {
            id: format!("hidden-{}", hex::encode(&Sha256::digest(&login.id.0)[..6])),
            ..view(&state, login)
        },
    };
    Ok(Reply(WaitingLogins { logins: logins.into_iter().map(shown).collect() }))
}

fn view(state: &State, login: &Login) -> WaitingLogin {
    WaitingLogin {
        id: login.id.to_string(),
        hostname: login.hostname.clone(),
        os: login.hostinfo.os.clone(),
        client_version: login.hostinfo.ipn_version.clone(),
        source_address: login.source,
        tags: login.hostinfo.request_tags.clone(),
        node: state.nodes_of_machine(&login.machine_key).first().map(|node| Named::node(node)),
        created_at: Some(login.created_at),
        expires_at: Some(login.expires_at),
    }
}

fn no_login() -> ApiError {
    ApiError::not_found("there is no such pending login: it has been completed or has expired; run tailscale up again")
}

/// `GET /cluster/logins/{id}`: for whoever has its link.
pub(crate) async fn one(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<WaitingLogin>, ApiError> {
    let (state, rights) = api.confirm_for(&caller).await?;
    let login = waiting(&state).find(|login| login.id.0 == id).ok_or_else(no_login)?;
    Ok(Reply(view(&rights.view(state.clone()), login)))
}

/// `POST /cluster/logins/{id}/claim`: the device becomes the caller's own. It still needs approval if `node.approval` is on.
pub(crate) async fn claim(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    _: StrictJson<Empty>,
) -> Result<Reply<OneNode>, ApiError> {
    let (state, rights) = api.confirm_for(&caller).await?;
    let why = "this credential does not act for a user; name one with: hsraft auth register";
    let user = rights.own.ok_or_else(|| ApiError::invalid(why))?;
    let id = state.login(&LoginId(id)).ok_or_else(no_login)?.id.clone();
    match api.propose(&caller, Command::FinishOwnLogin { id, user, seed: api.seed() }).await? {
        Outcome::Registered(node) => nodes::reply(&api.written(), node),
        other => Err(ApiError::unexpected(other)),
    }
}
