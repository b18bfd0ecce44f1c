//! The same webhooks in Tailscale's API.

use std::collections::BTreeSet;

use api::{secrets::without_credentials, types::Time};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{Command, Webhook, WebhookFormat};

use super::{check_filters, choose_format, find, new_id, new_secret, parse_url, stored_secret};
use crate::{
    caller::Caller,
    context::Api,
    request::{Path, Query, RequiredJson, Shared},
    status::ApiError,
};

/// A webhook.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WebhookEndpoint {
    endpoint_id: String,
    endpoint_url: String,
    /// Empty for signed JSON, or the name of a chat service.
    provider_type: String,
    #[schemars(with = "Time")]
    created: String,
    #[schemars(with = "Time")]
    last_modified: String,
    subscriptions: BTreeSet<String>,
    /// The signing secret. It is returned only when it is created or rotated.
    #[serde(skip_serializing_if = "Option::is_none")]
    secret: Option<String>,
}

fn view(webhook: &Webhook) -> WebhookEndpoint {
    let defaults = || Webhook::DEFAULT_EVENTS.map(str::to_owned).into();
    WebhookEndpoint {
        endpoint_id: webhook.id.clone(),
        endpoint_url: without_credentials(&webhook.url),
        provider_type: if webhook.format.is_json() { String::new() } else { webhook.format.to_string() },
        created: webhook.created_at.to_string(),
        last_modified: webhook.changed_at.unwrap_or(webhook.created_at).to_string(),
        subscriptions: if webhook.events.is_empty() { defaults() } else { webhook.events.clone() },
        secret: None,
    }
}

fn with_secret(api: &Api, id: &str) -> Result<Reply<WebhookEndpoint>, ApiError> {
    Ok(Reply(WebhookEndpoint { secret: Some(stored_secret(api, id)?), ..view(find(&api.written(), id)?) }))
}

/// A list of webhooks.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WebhookEndpoints {
    webhooks: Vec<WebhookEndpoint>,
}

/// `GET tailnet/-/webhooks`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<WebhookEndpoints>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(WebhookEndpoints { webhooks: state.webhooks().values().map(|webhook| view(webhook)).collect() }))
}

/// `GET webhooks/{id}`.
pub(crate) async fn one(
    Shared(api): Shared<Api>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Reply<WebhookEndpoint>, ApiError> {
    Ok(Reply(view(find(&*api.read(&query).await?, &id)?)))
}

/// The URL and subscriptions of a new webhook.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CreateEndpointRequest {
    endpoint_url: String,
    /// Empty for signed JSON, or `slack`.
    #[serde(default)]
    provider_type: String,
    subscriptions: BTreeSet<String>,
}

/// `POST tailnet/-/webhooks`.
pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    RequiredJson(request): RequiredJson<CreateEndpointRequest>,
) -> Result<Reply<WebhookEndpoint>, ApiError> {
    let (url, events) = (request.endpoint_url, request.subscriptions);
    let format = match request.provider_type.as_str() {
        "" => None,
        "slack" => Some(WebhookFormat::Slack),
        _ => {
            return Err(ApiError::invalid(
                "providerType must be empty or slack, whose format some other services accept too; for WeCom, DingTalk \
                 and Feishu, run: hsraft cluster webhooks create",
            ));
        }
    };
    let format = choose_format(&parse_url(&url)?, format)?;
    if without_credentials(&url) != url {
        let why = "the credentials in endpointUrl could not be read back; remove them, or run: hsraft cluster webhooks create";
        return Err(ApiError::invalid(why));
    }
    check_subscriptions(&events)?;
    let id = new_id(&api, &caller);
    let secret = api.backend.seal(&Webhook::secret(&id), new_secret(&api).as_bytes())?;
    let webhook = Webhook { id: id.clone(), url, events, format, ..Webhook::default() };
    api.propose(&caller, Command::CreateWebhook { webhook, secret }).await?;
    with_secret(&api, &id)
}

/// A webhook without subscriptions would get the default events.
fn check_subscriptions(events: &BTreeSet<String>) -> Result<(), ApiError> {
    match events.is_empty() {
        true => Err(ApiError::invalid("subscriptions is empty; name at least one event, such as nodeCreated")),
        false => Ok(()),
    }
}

/// The complete list of subscriptions.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ChangeEndpointRequest {
    subscriptions: BTreeSet<String>,
}

/// `PATCH webhooks/{id}`.
pub(crate) async fn change(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    RequiredJson(ChangeEndpointRequest { subscriptions }): RequiredJson<ChangeEndpointRequest>,
) -> Result<Reply<WebhookEndpoint>, ApiError> {
    let state = api.current().await?;
    check_subscriptions(&subscriptions)?;
    check_filters(&Webhook { events: subscriptions.clone(), ..Webhook::clone(find(&state, &id)?) }, &state)?;
    api.propose(&caller, Command::UpdateWebhook { id: id.clone(), events: Some(subscriptions), secret: None }).await?;
    Ok(Reply(view(find(&api.written(), &id)?)))
}

/// `POST webhooks/{id}/rotate`.
pub(crate) async fn rotate(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<WebhookEndpoint>, ApiError> {
    let format = find(&*api.current().await?, &id)?.format;
    if !matches!(format, WebhookFormat::Json | WebhookFormat::Slack) {
        return Err(ApiError::invalid(format!("{format} chooses its own secret; create a new webhook with it")));
    }
    let secret = Some(api.backend.seal(&Webhook::secret(&id), new_secret(&api).as_bytes())?);
    api.propose(&caller, Command::UpdateWebhook { id: id.clone(), events: None, secret }).await?;
    with_secret(&api, &id)
}
