//! Join tokens: one-use tickets into the cluster.

use std::time::Duration;

use api::{
    Empty,
    cluster::{JoinTokenInfo, JoinTokenList, NewJoinToken},
};
use axum::{Extension, Json as Reply};
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, JoinToken, MemberRole, Timestamp};

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
};

/// Default lifetime of a token.
const LIFE: Duration = Duration::from_secs(15 * 60);
/// And at most.
const LIFE_MAX: Duration = Duration::from_secs(24 * 3600);

/// The options of a new join token.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CreateJoinTokenRequest {
    ttl_secs: Option<u64>,
    name: String,
    /// `voter` (the default) or `learner`.
    role: String,
    /// The number of members that may join with the token. The default is 1.
    uses: u32,
    /// The networks from which members may join, such as `10.0.0.0/24`. Empty means any network.
    from: Vec<String>,
}

fn view(token: &JoinToken, state: &state_machine::State, now: Timestamp) -> JoinTokenInfo {
    let member = |id| state.member(id).map_or_else(|| format!("member {id}"), |member| member.name.clone());
    JoinTokenInfo {
        id: token.id.clone(),
        name: token.name.clone(),
        role: match token.role {
            MemberRole::Voter => "voter",
            MemberRole::Learner => "learner",
        }
        .into(),
        state: match token.is_spent() {
            true => "used",
            false if token.expires_at <= now => "expired",
            false => "valid",
        }
        .into(),
        used_by: token.used_by.map(member),
        uses: token.uses.max(1),
        used: if token.uses > 1 { token.used } else { u32::from(token.used_by.is_some()) },
        from: token.from.iter().map(ToString::to_string).collect(),
        created_at: Some(token.created_at),
        expires_at: Some(token.expires_at),
    }
}

/// `GET /cluster/tokens`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<JoinTokenList>, ApiError> {
    let state = api.read(&query).await?;
    let now = api.now();
    Ok(Reply(JoinTokenList { tokens: state.join_tokens().values().map(|token| view(token, &state, now)).collect() }))
}

/// `POST /cluster/tokens`.
pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<CreateJoinTokenRequest>,
) -> Result<Reply<NewJoinToken>, ApiError> {
    let ttl = lifetime(request.ttl_secs)?;
    let role = match request.role.as_str() {
        "" | "voter" => MemberRole::Voter,
        "learner" => MemberRole::Learner,
        other => return Err(ApiError::invalid(format!("role is {other:?}; it must be voter or learner"))),
    };
    let from = request.from.iter().map(|text| network(text)).collect::<Result<Vec<IpNet>, ApiError>>()?;
    // A repeated request finds its token again by the stored expiry. That differs each time, so a request that is
    // repeated after the cluster has forgotten it does not bring a revoked token back.
    let credential =
        |end: Timestamp| api.backend.join_credential(api.random(&caller, &format!("join token {}", end.0)));
    let expires_at = api.now().after(ttl);
    let fresh = credential(expires_at)?;
    let (id, secret_sha256) = (fresh.prefix.clone(), fresh.secret_sha256);
    let (name, uses) = (request.name.clone(), request.uses);
    let token = JoinToken { id, secret_sha256, name, role, expires_at, uses, from, ..JoinToken::default() };
    api.propose(&caller, Command::CreateJoinToken { token }).await?;
    let state = api.written();
    let earlier = state.join_tokens().values().filter_map(|token| credential(token.expires_at).ok());
    let stored = [fresh].into_iter().chain(earlier).find(|token| state.join_token(&token.prefix).is_some());
    let token = stored.ok_or_else(|| ApiError::not_found("the join token was revoked in the meantime"))?.text;
    let replaces = Some(request.name).filter(|name| state.active_members().any(|member| member.name == *name));
    Ok(Reply(NewJoinToken { token, replaces, addresses: addresses(&api), ttl_secs: ttl.as_secs() }))
}

pub(super) fn lifetime(ttl_secs: Option<u64>) -> Result<Duration, ApiError> {
    let ttl = ttl_secs.map_or(LIFE, Duration::from_secs);
    if ttl.is_zero() || ttl > LIFE_MAX {
        return Err(ApiError::invalid(
            "the lifetime of a join token must be between 1 second and 24 hours, such as --ttl 15m",
        ));
    }
    Ok(ttl)
}

/// Reads `10.0.0.0/24`, or one address.
fn network(text: &str) -> Result<IpNet, ApiError> {
    let alone = || text.parse::<std::net::IpAddr>().ok().map(IpNet::from);
    let network = text.parse::<IpNet>().ok().or_else(alone);
    let invalid = || ApiError::invalid(format!("{text:?} is not a network; use CIDR notation, such as 10.0.0.0/24"));
    api::prefixes::network_of(network.ok_or_else(invalid)?).map_err(ApiError::invalid)
}

/// Where a joiner may call: this member first, then the others that vote.
fn addresses(api: &Api) -> Vec<String> {
    let (state, raft_view) = (api.backend.latest(), api.backend.raft_view());
    let mut ids = vec![raft_view.me];
    ids.extend(raft_view.voters.iter().copied().filter(|id| *id != raft_view.me));
    ids.into_iter().filter_map(|id| state.member(id)).map(|member| member.peer_address.clone()).collect()
}

/// `DELETE /cluster/tokens/{id}`; also by the whole token, whose secret must not come back in an error.
pub(crate) async fn revoke(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<Empty>, ApiError> {
    let id = id.split('.').nth(3).unwrap_or(&id).to_owned();
    api.propose(&caller, Command::RevokeJoinToken { id }).await?;
    Ok(Reply(Empty {}))
}
