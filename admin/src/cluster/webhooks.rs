//! `/api/v1/cluster/webhooks`: URLs that are notified of changes.

use std::collections::BTreeSet;

use api::{
    Empty,
    cluster::{NewWebhook, Tried, WebhookInfo, WebhookList},
    key_format,
};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, codes};

use crate::{
    Api,
    auth::Caller,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
};

/// What the secret of a webhook starts with.
const SECRET: &str = api::secrets::WEBHOOK;

/// Where to, and of what.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct CreateWebhookRequest {
    url: String,
    events: BTreeSet<String>,
}

/// `GET /cluster/webhooks`. URLs may be secrets of their receivers, so this is for administrators.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<WebhookList>, ApiError> {
    // A member without a quorum may have missed that the caller's key was deleted.
    let state = if api.options.trusted { api.read(&query).await? } else { api.current().await? };
    let newest = state.audit_log().get_max().map_or(0, |(number, _)| *number);
    let view = |row: &state_machine::Webhook| WebhookInfo {
        id: row.id.clone(),
        url: row.url.clone(),
        events: row.events.iter().cloned().collect(),
        created_at: Some(row.created_at),
        behind: newest.saturating_sub(row.delivered),
    };
    Ok(Reply(WebhookList { webhooks: state.webhooks().values().map(|row| view(row)).collect() }))
}

/// `POST /cluster/webhooks`.
pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<CreateWebhookRequest>,
) -> Result<Reply<NewWebhook>, ApiError> {
    url::Url::parse(&request.url).map_err(|why| ApiError::invalid(format!("{:?} is not a URL: {why}", request.url)))?;
    let mut id = [0; 4];
    api.random(&caller, "webhook")(&mut id);
    let id = hex::encode(id);
    let secret = format!("{SECRET}{}", key_format::letters(key_format::SECRET_LEN, &*api.options.random));
    let sealed = api.backend.seal(&state_machine::Webhook::secret(&id), secret.as_bytes())?;
    let webhook = state_machine::Webhook {
        id: id.clone(),
        url: request.url,
        events: request.events,
        ..state_machine::Webhook::default()
    };
    api.propose(&caller, Command::CreateWebhook { webhook, secret: sealed }).await?;
    // A repeated request shows what its first try stored.
    let stored = api.backend.secret(&state_machine::Webhook::secret(&id));
    let stored = stored.ok_or_else(|| ApiError::not_found("the webhook was deleted in the meantime"))?;
    Ok(Reply(NewWebhook { id, secret: String::from_utf8_lossy(&stored).into_owned() }))
}

/// `POST /cluster/webhooks/{id}/test`: sent by this member, whether it leads or not; not retried and not recorded.
pub(crate) async fn test(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<Tried>, ApiError> {
    let state = api.current().await?;
    let webhook = state.webhooks().get(&id).cloned();
    let webhook =
        webhook.ok_or_else(|| ApiError::not_found(format!("there is no webhook {id:?}: hsraft webhooks list")))?;
    match (api.options.send_test_event)(webhook, caller.by).await {
        Ok(status) => Ok(Reply(Tried { status: status.as_u16() })),
        Err(why) => Err(ApiError::unfit(&codes::WEBHOOK_DEAF, format!("the receiver rejected the test event: {why}"))),
    }
}

/// `DELETE /cluster/webhooks/{id}`.
pub(crate) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<Empty>, ApiError> {
    api.propose(&caller, Command::DeleteWebhook { id }).await?;
    Ok(Reply(Empty {}))
}
