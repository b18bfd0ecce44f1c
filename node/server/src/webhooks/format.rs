//! The formats of webhooks: how a request is written and signed, and which reply means that it was taken.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{Request, Response, header};
use ring::hmac;
use serde_json::{Value, json};
use state_machine::{Timestamp, Webhook, WebhookFormat};
use url::Url;

use super::{batch::WebhookBatch, chat};
use crate::net::{fetch::StatusIsEnough, proxy};

/// Shorter parts of a URL are taken for words, not for tokens.
const TOKEN_LEN_MIN: usize = 16;

/// The request for a batch; `None` if the URL is invalid. Chat services get no signature if `secret` is empty.
pub fn request(
    webhook: &Webhook,
    secret: &[u8],
    tailnet: &str,
    batch: &WebhookBatch,
    at: Timestamp,
) -> Option<Request<Bytes>> {
    let text = || chat::text(tailnet, batch, webhook.language);
    let mut body = match webhook.format {
        WebhookFormat::Json => batch.events.iter().map(|event| event.to_wire(tailnet)).collect(),
        WebhookFormat::Slack => json!({ "text": text(), "mrkdwn": false, "unfurl_links": false }),
        WebhookFormat::WeCom | WebhookFormat::DingTalk => json!({ "msgtype": "text", "text": { "content": text() } }),
        WebhookFormat::Feishu => json!({ "msg_type": "text", "content": { "text": text() } }),
    };
    // Parsing escapes what may not stand in a request as it was typed, such as letters outside ASCII.
    let mut url = Url::parse(&webhook.url).ok()?;
    let mut request = Request::post(url.as_str()).header(header::CONTENT_TYPE, "application/json");
    if !reports_errors_in_body(webhook.format) {
        request = request.extension(StatusIsEnough);
    }
    let seconds = at.0 / 1000;
    match webhook.format {
        // Through Tailscale's API, a webhook for Slack gets a secret too.
        WebhookFormat::Json | WebhookFormat::Slack if webhook.format.is_json() || !secret.is_empty() => {
            request = request.header("Tailscale-Webhook-Signature", signature(secret, at, &body.to_string()));
        }
        // Signs the time in milliseconds and the secret (open.dingtalk.com/document/group/custom-robot-access).
        WebhookFormat::DingTalk if !secret.is_empty() => {
            let sign = STANDARD.encode(hmac_sha256(secret, &time_and_secret(at.0, secret)));
            url.query_pairs_mut().append_pair("timestamp", &at.0.to_string()).append_pair("sign", &sign);
            request = request.uri(url.as_str());
        }
        // The time in seconds and the secret are the key, and the message is empty
        // (open.feishu.cn/document/client-docs/bot-v3/add-custom-bot).
        WebhookFormat::Feishu if !secret.is_empty() => {
            body["timestamp"] = seconds.to_string().into();
            body["sign"] = STANDARD.encode(hmac_sha256(&time_and_secret(seconds, secret), b"")).into();
        }
        _ => {}
    }
    request.body(Bytes::from(body.to_string())).ok()
}

/// These services report most failures with status 200.
fn reports_errors_in_body(format: WebhookFormat) -> bool {
    matches!(format, WebhookFormat::WeCom | WebhookFormat::DingTalk | WebhookFormat::Feishu)
}

/// Why the receiver did not take a request.
pub fn check_reply(webhook: &Webhook, reply: &Response<Bytes>) -> Result<(), String> {
    let (status, format) = (reply.status(), webhook.format);
    let body: Value = serde_json::from_slice(reply.body()).unwrap_or_default();
    let (code, message) = match format {
        _ if status.is_success() && !reports_errors_in_body(format) => return Ok(()),
        WebhookFormat::Json => (None, None),
        // Slack's reason is one word, such as `channel_is_archived`.
        WebhookFormat::Slack => (None, std::str::from_utf8(reply.body()).ok().filter(|text| !text.contains(' '))),
        WebhookFormat::WeCom | WebhookFormat::DingTalk => (body["errcode"].as_i64(), body["errmsg"].as_str()),
        WebhookFormat::Feishu => (body["code"].as_i64().or(body["StatusCode"].as_i64()), body["msg"].as_str()),
    };
    let message = message.filter(|text| !text.is_empty()).map(|text| format!(": {}", quote(webhook, text)));
    let message = message.unwrap_or_default();
    match code {
        Some(0) if status.is_success() => Ok(()),
        Some(code) => Err(format!("the receiver returned {status} with error {code}{message}")),
        None if status.is_success() => Err(format!(
            "the receiver returned {status}, but not in the format of {format}; check the URL and the format"
        )),
        None => Err(format!("the receiver returned {status}{message}")),
    }
}

/// Whether a content filter refused the message, which would therefore be refused again. DingTalk's codes are for
/// links, text, pictures and other content.
pub fn is_refused_for_content(format: WebhookFormat, reply: &Response<Bytes>) -> bool {
    let body: Value = serde_json::from_slice(reply.body()).unwrap_or_default();
    format == WebhookFormat::DingTalk && matches!(body["errcode"].as_i64(), Some(430_101..=430_104))
}

/// A receiver's text for the log, without the token and the credentials of the URL, which it may repeat.
fn quote(webhook: &Webhook, text: &str) -> String {
    let tokens = webhook.url.split(['/', '?', '&', '=']).skip(3).filter(|part| part.len() >= TOKEN_LEN_MIN);
    let url = Url::parse(&webhook.url).ok();
    let header = url.as_ref().and_then(proxy::authorization).unwrap_or_default();
    let (user, password) = url.as_ref().and_then(proxy::credentials).unwrap_or_default();
    let credentials = [header.trim_start_matches("Basic "), if password.is_empty() { &user } else { &password }];
    let secrets = credentials.into_iter().filter(|secret| !secret.is_empty()).chain(tokens);
    chat::plain(&secrets.fold(text.to_owned(), |text, secret| text.replace(secret, "…")))
}

/// `t=<Unix seconds>,v1=<HMAC-SHA256 of "seconds.body" in hexadecimal digits>`, as receivers of Tailscale's webhooks
/// check it.
fn signature(secret: &[u8], at: Timestamp, body: &str) -> String {
    let seconds = at.0 / 1000;
    format!("t={seconds},v1={}", hex::encode(hmac_sha256(secret, format!("{seconds}.{body}").as_bytes())))
}

fn time_and_secret(time: u64, secret: &[u8]) -> Vec<u8> {
    [format!("{time}\n").as_bytes(), secret].concat()
}

fn hmac_sha256(key: &[u8], message: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message)
}

#[cfg(test)]
mod tests {
    use WebhookFormat::*;

    use super::{super::event::WebhookEvent, *};

    const URL: &str = "https://chat.example/send?key=0123456789abcdef";
    const AT: Timestamp = Timestamp(1_800_000_000_999);
    const TEXT: &str = "hsraft tail.example\n01-15 08:00:00 UTC This is a test event";

    fn webhook(format: WebhookFormat) -> Webhook {
        Webhook { url: URL.into(), format, ..Webhook::default() }
    }

    /// The URL and the body of a test event.
    fn sent(format: WebhookFormat, secret: &str) -> (String, Value) {
        let batch =
            WebhookBatch { events: vec![WebhookEvent::test(AT, "cli", Default::default())], ..WebhookBatch::default() };
        let request = request(&webhook(format), secret.as_bytes(), "tail.example", &batch, AT).unwrap();
        assert_eq!(request.headers().contains_key("tailscale-webhook-signature"), format == Json);
        (request.uri().to_string(), serde_json::from_slice(request.body()).unwrap())
    }

    #[test]
    fn json_is_a_list_of_events() {
        let event = json!({
            "timestamp": "2027-01-15T08:00:00.999Z", "version": 1, "type": "test", "tailnet": "tail.example",
            "message": "This is a test event", "data": { "actor": "cli" },
        });
        assert_eq!(sent(Json, "secret"), (URL.into(), json!([event])));
    }

    /// The value was computed with another program: `printf '1800000000.[]' | openssl dgst -sha256 -hmac secret`.
    #[test]
    fn the_signature_is_what_receivers_compute() {
        let found = signature(b"secret", Timestamp(1_800_000_000_999), "[]");
        assert_eq!(found, "t=1800000000,v1=088824cbfb8e3ce035819126da8cb74ef932b6dc1e545cecb534ec071b4160ad");
    }

    #[test]
    fn slack_and_wecom_get_plain_text() {
        assert_eq!(sent(Slack, ""), (URL.into(), json!({ "text": TEXT, "mrkdwn": false, "unfurl_links": false })));
        assert_eq!(sent(WeCom, ""), (URL.into(), json!({ "msgtype": "text", "text": { "content": TEXT } })));
    }

    /// Computed with Python: `hmac.digest(b"SECexample", b"1800000000999\nSECexample", "sha256")`.
    #[test]
    fn dingtalk_is_signed_in_the_url() {
        let body = json!({ "msgtype": "text", "text": { "content": TEXT } });
        assert_eq!(sent(DingTalk, ""), (URL.into(), body.clone()));
        let signed = format!("{URL}&timestamp=1800000000999&sign=vFXkLl0GzA95HkAlUcxx5IH95RNiCUWr6MdTru3hDaY%3D");
        assert_eq!(sent(DingTalk, "SECexample"), (signed, body));
    }

    /// Computed with Python: `hmac.digest(b"1800000000\nSECexample", b"", "sha256")`.
    #[test]
    fn feishu_is_signed_in_the_body() {
        let mut body = json!({ "msg_type": "text", "content": { "text": TEXT } });
        assert_eq!(sent(Feishu, ""), (URL.into(), body.clone()));
        body["timestamp"] = json!("1800000000");
        body["sign"] = json!("9v1RMq91+HB06XXZOjTfMRe+dhUnr9N1OMqbtFMRAhg=");
        assert_eq!(sent(Feishu, "SECexample"), (URL.into(), body));
    }

    #[test]
    fn credentials_that_a_receiver_repeats_are_not_quoted() {
        let webhook = Webhook { url: "https://ann:p%40ss@chat.example/".into(), ..webhook(WeCom) };
        assert_eq!(quote(&webhook, "wrong: p@ss in Basic YW5uOnBAc3M="), "wrong: … in Basic …");
    }

    #[test]
    fn status_200_with_an_error_code_is_a_failure() {
        for (format, status, body, failure) in [
            (Json, 204, r#"{"errcode":1}"#, None),
            (Json, 500, "details", Some("500 Internal Server Error")),
            (Slack, 200, "ok", None),
            (Slack, 410, "channel_is_archived", Some("410 Gone: channel_is_archived")),
            (WeCom, 200, r#"{"errcode":0,"errmsg":"ok"}"#, None),
            (WeCom, 502, r#"{"errcode":0}"#, Some("502 Bad Gateway with error 0")),
            (
                WeCom,
                200,
                r#"{"errcode":93000,"errmsg":"bad\n0123456789abcdef"}"#,
                Some("200 OK with error 93000: bad …"),
            ),
            (DingTalk, 200, r#"{"errcode":310000,"errmsg":"sign"}"#, Some("200 OK with error 310000: sign")),
            (DingTalk, 200, "ok", Some("200 OK, but not in the format of dingtalk; check the URL and the format")),
            (Feishu, 200, r#"{"code":0,"msg":"success"}"#, None),
            (Feishu, 200, r#"{"StatusCode":0}"#, None),
            (Feishu, 200, r#"{"code":19021,"msg":"sign"}"#, Some("200 OK with error 19021: sign")),
        ] {
            let reply = Response::builder().status(status).body(Bytes::from(body)).unwrap();
            let expected = failure.map(|why| format!("the receiver returned {why}"));
            assert_eq!(check_reply(&webhook(format), &reply).err(), expected, "{format} {body}");
        }
    }
}
