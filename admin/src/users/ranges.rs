//! The address ranges from which a user's new nodes get their addresses.

use std::{collections::BTreeSet, net::IpAddr};

use api::cluster::{UserRanges, UserRangesList};
use axum::{Extension, Json as Reply};
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::Command;

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
    users,
};

/// `GET /cluster/users/ranges`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<UserRangesList>, ApiError> {
    let state = api.read(&query).await?;
    let users = state.users().values().filter(|user| !user.ranges.is_empty());
    Ok(Reply(UserRangesList { users: users.map(|user| view(user)).collect() }))
}

/// The complete list of address ranges for the user.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SetRangesRequest {
    ranges: Vec<String>,
}

/// `POST /cluster/users/{id}/ranges`.
pub(crate) async fn set(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<SetRangesRequest>,
) -> Result<Reply<UserRanges>, ApiError> {
    let read = |text: &String| {
        let alone = || text.trim().parse::<IpAddr>().ok().map(IpNet::from);
        let range = text.trim().parse::<IpNet>().ok().or_else(alone);
        api::prefixes::exact(range.ok_or_else(|| {
            ApiError::invalid(format!("{text:?} is not an address range; use CIDR notation, such as 100.64.8.0/24"))
        })?)
        .map_err(ApiError::invalid)
    };
    let ranges = request.ranges.iter().map(read).collect::<Result<BTreeSet<IpNet>, ApiError>>()?;
    let user = users::find(&*api.current().await?, &id)?.id;
    api.propose(&caller, Command::SetUserRanges { user, ranges }).await?;
    let state = api.written();
    let user = state.user(user).ok_or_else(|| ApiError::not_found("the user was deleted in the meantime"))?;
    Ok(Reply(view(user)))
}

fn view(user: &state_machine::User) -> UserRanges {
    UserRanges { user: user.name.clone(), ranges: user.ranges.iter().map(ToString::to_string).collect() }
}
