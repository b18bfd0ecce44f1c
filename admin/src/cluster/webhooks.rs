//! `/api/v1/cluster/webhooks`: URLs that are notified of changes.

pub(super) mod v2;

use std::collections::BTreeSet;

use api::{
    Empty,
    cluster::{NewWebhook, Tried, WebhookInfo, WebhookList},
    key_format,
    secrets::without_credentials,
};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, MessageLanguage, NodeEventKind, Severity, State, Webhook, WebhookFormat, codes};

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
};

/// What the secret of a webhook starts with.
const SECRET: &str = api::secrets::WEBHOOK;
/// DingTalk's signing secrets have 67 characters, Feishu's 22.
const CHAT_SECRET_BYTES_MAX: usize = 256;

/// The URL and events of a new webhook.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CreateWebhookRequest {
    /// The receiver's URL. A `user:password@` part is sent as Basic authentication and is never shown again.
    url: String,
    /// Event types, `default` or `all`. Empty means `default`.
    events: BTreeSet<String>,
    /// The message format. The default is `json`.
    format: Option<WebhookFormat>,
    /// The signing secret of a DingTalk or Feishu bot, if it has one.
    secret: Option<String>,
    /// The language of the messages. The default is `en`.
    language: Option<MessageLanguage>,
    /// Send the events of a node only if it has one of these tags.
    tags: BTreeSet<String>,
    /// Send `nodeOffline` only after this time, and `nodeOnline` only after that.
    min_offline_secs: u64,
    /// The lowest severity of the findings to send. The default is `warning`.
    min_severity: Option<Severity>,
}

/// `GET /cluster/webhooks`. URLs may be secrets of their receivers, so this is for administrators.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<WebhookList>, ApiError> {
    let state = api.read(&query).await?;

    let view = |row: &Webhook| WebhookInfo {
        id: row.id.clone(),
        url: without_credentials(&row.url),
        events: row.events.iter().cloned().collect(),
        format: row.format,
        language: row.language,
        tags: row.tags.iter().cloned().collect(),
        min_offline_secs: row.min_offline_secs,
        min_severity: row.min_severity.unwrap_or_default(),
        created_at: Some(row.created_at),
        behind: state.audit_log().range(row.delivered + 1..).count() as u64
            + state.node_events().values().filter(|event| row.awaits(event)).count() as u64,
    };
    Ok(Reply(WebhookList { webhooks: state.webhooks().values().map(|row| view(row)).collect() }))
}

/// `POST /cluster/webhooks`.
pub(crate) async fn create(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<CreateWebhookRequest>,
) -> Result<Reply<NewWebhook>, ApiError> {
    let format = choose_format(&parse_url(&request.url)?, request.format)?;
    let events = expand_events(request.events);
    let id = new_id(&api, &caller);
    let secret = match request.secret {
        Some(secret) => check_chat_secret(format, secret)?,
        None if format.is_json() => new_secret(&api),
        None => String::new(),
    };
    let sealed = api.backend.seal(&Webhook::secret(&id), secret.as_bytes())?;
    let CreateWebhookRequest { url, tags, min_offline_secs, min_severity, .. } = request;
    let language = request.language.unwrap_or_default();
    let webhook = Webhook {
        id: id.clone(),
        url,
        events,
        format,
        language,
        tags,
        min_offline_secs,
        min_severity,
        ..Webhook::default()
    };
    check_filters(&webhook, &*api.current().await?)?;
    api.propose(&caller, Command::CreateWebhook { webhook, secret: sealed }).await?;
    let secret = stored_secret(&api, &id)?;
    Ok(Reply(NewWebhook { id, secret: if format.is_json() { secret } else { String::new() } }))
}

fn parse_url(text: &str) -> Result<url::Url, ApiError> {
    url::Url::parse(text)
        .map_err(|why| ApiError::invalid(format!("{:?} is not a URL: {why}", without_credentials(text))))
}

fn new_id(api: &Api, caller: &Caller) -> String {
    let mut id = [0; 4];
    api.random(caller, "webhook")(&mut id);
    hex::encode(id)
}

fn new_secret(api: &Api) -> String {
    format!("{SECRET}{}", key_format::letters(key_format::SECRET_LEN, &*api.options.random))
}

/// A repeated request shows what its first try stored.
fn stored_secret(api: &Api, id: &str) -> Result<String, ApiError> {
    let stored = api.backend.secret(&Webhook::secret(id));
    let stored = stored.ok_or_else(|| ApiError::not_found("the webhook was deleted in the meantime"))?;
    Ok(String::from_utf8_lossy(&stored).into_owned())
}

fn find<'a>(state: &'a State, id: &str) -> Result<&'a std::sync::Arc<Webhook>, ApiError> {
    let missing = || ApiError::not_found(format!("there is no webhook {id:?}; see: hsraft cluster webhooks list"));
    state.webhooks().get(id).ok_or_else(missing)
}

/// `POST /cluster/webhooks/{id}/test`: sent by this member, whether it leads or not; not retried and not recorded.
pub(crate) async fn test(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<Tried>, ApiError> {
    let webhook = find(&*api.current().await?, &id)?.clone();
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

/// Chat services take no JSON events, and some still answer 200, so a forgotten format would go unnoticed.
fn choose_format(url: &url::Url, format: Option<WebhookFormat>) -> Result<WebhookFormat, ApiError> {
    if let Some(format) = format {
        return Ok(format);
    }
    let needed = match url.host_str().unwrap_or_default() {
        "hooks.slack.com" => WebhookFormat::Slack,
        "qyapi.weixin.qq.com" => WebhookFormat::WeCom,
        "oapi.dingtalk.com" => WebhookFormat::DingTalk,
        "open.feishu.cn" | "open.larksuite.com" => WebhookFormat::Feishu,
        _ => return Ok(WebhookFormat::Json),
    };
    Err(ApiError::invalid(format!(
        "this URL belongs to a chat service, which requires its own format: pass --format {needed}"
    )))
}

/// Replaces `all` and `default` by the names they stand for today, so that an upgrade changes no subscription.
fn expand_events(mut events: BTreeSet<String>) -> BTreeSet<String> {
    if events.remove("all") {
        events.extend(Webhook::all_events().into_iter().map(str::to_owned));
    }
    if events.remove("default") && !events.is_empty() {
        events.extend(Webhook::DEFAULT_EVENTS.map(str::to_owned));
    }
    events
}

/// A filter that cannot take effect would leave somebody waiting for an alert.
fn check_filters(webhook: &Webhook, state: &State) -> Result<(), ApiError> {
    let wants = |kinds: [NodeEventKind; 2]| kinds.iter().any(|kind| webhook.wants(kind.name()));
    let unknown = |tag: &&String| state.policy_in_force().is_some_and(|policy| !policy.has_tag(tag));
    let why = match webhook.tags.iter().find(unknown) {
        Some(tag) => format!(
            "the policy does not define {:?}; correct it, or add it to tagOwners",
            tag.chars().take(100).collect::<String>()
        ),
        None if webhook.min_offline_secs > 0 && !wants([NodeEventKind::Offline, NodeEventKind::Online]) => {
            "a minimum duration needs the event nodeOffline or nodeOnline".to_owned()
        }
        None if webhook.min_severity.is_some()
            && !wants([NodeEventKind::FindingStarted, NodeEventKind::FindingResolved]) =>
        {
            "a minimum severity needs the event findingStarted or findingResolved".to_owned()
        }
        None if webhook.min_severity == Some(Severity::Info) => {
            "events of severity info are not sent; use warning".to_owned()
        }
        None => return Ok(()),
    };
    Err(ApiError::invalid(why))
}

fn check_chat_secret(format: WebhookFormat, secret: String) -> Result<String, ApiError> {
    if !matches!(format, WebhookFormat::DingTalk | WebhookFormat::Feishu) {
        let why =
            format!("the format {format} does not use a signing secret (only dingtalk and feishu do): omit the secret");
        return Err(ApiError::invalid(why));
    }
    if !(1..=CHAT_SECRET_BYTES_MAX).contains(&secret.len()) || !secret.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(ApiError::invalid(format!(
            "a signing secret must have at most {CHAT_SECRET_BYTES_MAX} ASCII characters and no spaces: copy it from \
             the bot's security settings"
        )));
    }
    Ok(secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_of_a_chat_service_needs_a_format() {
        let choose = |url: &str, format| choose_format(&url.parse().unwrap(), format);
        let refusal = choose("https://qyapi.weixin.qq.com/x", None).unwrap_err();
        assert!(refusal.message().contains("--format wecom"), "{}", refusal.message());
        assert_eq!(choose("https://qyapi.weixin.qq.com/x", Some(WebhookFormat::Json)).ok(), Some(WebhookFormat::Json));
        assert_eq!(choose("https://hooks.example.com/x", None).ok(), Some(WebhookFormat::Json));
    }

    #[test]
    fn default_and_all_stand_for_their_events() {
        let expand = |event: &str| expand_events([event.to_owned()].into());
        assert_eq!(expand("default"), BTreeSet::new());
        assert!(["nodeOffline", "userRestored", "nodeSigned"].iter().all(|event| expand("all").contains(*event)));
    }

    #[test]
    fn only_dingtalk_and_feishu_take_a_secret() {
        assert!(check_chat_secret(WebhookFormat::DingTalk, "SEC0a1b".into()).is_ok());
        assert!(check_chat_secret(WebhookFormat::WeCom, "SEC0a1b".into()).is_err());
        for secret in ["", "two words", &"x".repeat(257)] {
            assert!(check_chat_secret(WebhookFormat::Feishu, secret.into()).is_err(), "{secret}");
        }
    }
}
