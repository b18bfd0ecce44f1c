//! `/api/v1/cluster/invitations`: links that sign a user in once.

use std::time::Duration;

use api::{
    Empty,
    invitations::{CreateInvitationRequest, Invitation, InvitationState, Invitations},
    key_format::{API, INVITATION},
};
use axum::{Extension, Json as Reply};
use state_machine::{ApiKey, ApiKeyId, ApiKeyRole, Command, State, Timestamp};

use super::new_keys;
use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Path, Query, Shared, StrictJson, number},
    status::ApiError,
    users,
};

const LIFE: Duration = Duration::from_secs(7 * 24 * 3600);

fn view(state: &State, key: &ApiKey, now: Timestamp) -> Option<Invitation> {
    Some(Invitation {
        state: match key.invitation? {
            state_machine::Invitation::Accepted => InvitationState::Accepted,
            _ if key.is_expired(now) => InvitationState::Ended,
            state_machine::Invitation::Open => InvitationState::Open,
        },
        id: key.id.to_string(),
        user: state.user(key.user?)?.name.clone(),
        created_at: Some(key.created_at),
        expiration: key.expiration,
        url: None,
    })
}

pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<Invitations>, ApiError> {
    let (state, now) = (api.read(&query).await?, api.now());
    Ok(Reply(Invitations { invitations: state.api_keys().values().filter_map(|key| view(&state, key, now)).collect() }))
}

pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<CreateInvitationRequest>,
) -> Result<Reply<Invitation>, ApiError> {
    let user = Some(users::find(&*api.current().await?, &request.user)?.id);
    let expiration = Some(request.expiration.unwrap_or_else(|| api.now().after(LIFE)));
    if expiration <= Some(api.now()) {
        return Err(ApiError::invalid("the expiration is in the past"));
    }
    let (description, invitation) = ("invitation".to_owned(), Some(state_machine::Invitation::Open));
    let key = ApiKey { role: ApiKeyRole::User, user, expiration, description, invitation, ..ApiKey::default() };
    let (new, state) = (new_keys::create_api_key(&api, &caller, key).await?, api.written());
    let created = state.api_key_by_prefix(&new.prefix).and_then(|key| view(&state, key, api.now()));
    // Browsers and previews send no server what follows the `#`.
    let (server, token) = (state.settings().server_url.trim_end_matches('/'), new.text.replacen(API, INVITATION, 1));
    Ok(Reply(Invitation {
        url: Some(format!("{server}/console/#/invite/{token}")),
        ..created.ok_or_else(new_keys::deleted)?
    }))
}

/// Ends the link, or the session that it has opened.
pub(crate) async fn revoke(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<Empty>, ApiError> {
    let state = api.current().await?;
    let key = state.api_keys().get(&ApiKeyId(number("invitation", &id)?)).filter(|key| key.invitation.is_some());
    let key =
        key.ok_or_else(|| ApiError::not_found(format!("invitation {id} not found; see: hsraft users invitations")))?;
    api.propose(&caller, Command::ExpireApiKey { prefix: key.prefix.clone() }).await?;
    Ok(Reply(Empty {}))
}
