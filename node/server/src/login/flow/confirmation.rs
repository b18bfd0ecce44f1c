//! The last step of a sign-in: the person sees the device or the connection, and approves or denies it.

use std::sync::Arc;

use axum::{
    extract::{Path, Request, State as Shared},
    response::Response,
};
use http::{StatusCode, header};
use limits::body::BodyError;
use sha2::{Digest, Sha256};
use state_machine::{
    Command, OidcIdentity, SignIn, SignInProgress, SignInSubject, State,
    codes::{self, ErrorCode},
};

use super::{
    SignInHandler, address,
    cookies::{SameSite, cookie, set_cookie},
    is_id, is_text, over, plain, success_page,
};
use crate::login::pages::{self, Language};

/// A form with two short fields.
const FORM_BYTES_MAX: usize = 4 << 10;
/// As Headscale names it.
const CONFIRM_COOKIE: &str = "headscale_register_confirm";

/// The confirmation page. Its form can only be sent from this page: the token is in a cookie that no other site can
/// have set.
pub(super) fn page(
    state: &State,
    row: &SignIn,
    identity: &OidcIdentity,
    word: &str,
    secure: bool,
    language: Language,
) -> Response {
    let person = [&identity.email, &identity.name, &identity.display_name].into_iter().find(|text| !text.is_empty());
    let person = person.map_or("–", String::as_str).to_owned();
    let you = (language.choose("Signed in as", "您是"), person);
    let (heading, rows, id) = match &row.subject {
        SignInSubject::Login(id) => {
            let login = state.login(id);
            let host = login.map(|login| login.hostname.clone()).unwrap_or_default();
            let os = login.map(|login| login.hostinfo.os.clone()).unwrap_or_default();
            let tags = login.map(|login| login.hostinfo.request_tags.iter().cloned().collect::<Vec<_>>().join(", "));
            let key = login.map(|login| login.machine_key.to_string().chars().take(17).collect::<String>());
            let rows = vec![
                you,
                (language.choose("Device", "设备"), host),
                (language.choose("Operating system", "系统"), os),
                (language.choose("Requested tags", "请求的标签"), tags.unwrap_or_default()),
                (language.choose("Key prefix", "设备密钥开头"), key.unwrap_or_default()),
            ];
            (language.choose("Add this device to the network?", "允许此设备加入网络吗？"), rows, id.0.clone())
        }
        SignInSubject::SshCheck(id) => {
            let check = state.ssh_check(id);
            let name = |node| state.node(node).map(|node| node.given_name.clone()).unwrap_or_default();
            let rows = vec![
                you,
                (language.choose("From", "来自"), check.map(|check| name(check.source)).unwrap_or_default()),
                (language.choose("To", "目标"), check.map(|check| name(check.target)).unwrap_or_default()),
                (
                    language.choose("Local user", "登录用户"),
                    check.map(|check| check.local_user.clone()).unwrap_or_default(),
                ),
            ];
            (language.choose("Allow this SSH connection?", "允许此 SSH 连接吗？"), rows, id.clone())
        }
    };
    let inner = format!(
        "{}<p>{}</p><form method=\"post\" action=\"/register/confirm/{}\">\
         <input type=\"hidden\" name=\"sign_in\" value=\"{}\">\
         <button class=\"yes\" name=\"answer\" value=\"yes\">{}</button>\
         <button name=\"answer\" value=\"no\">{}</button></form>",
        pages::facts(&rows),
        language
            .choose("Approve only if you just started this yourself.", "仅当这是您本人刚刚发起的操作时才选择允许。"),
        pages::escaped(&id),
        pages::escaped(&row.id),
        language.choose("Approve", "允许"),
        language.choose("Deny", "拒绝"),
    );
    let mut answer = pages::page(StatusCode::OK, language, heading, &inner);
    let headers = answer.headers_mut();
    if let Some(cookie) = set_cookie(CONFIRM_COOKIE, word, "/register/confirm/", SameSite::Strict, secure) {
        headers.append(header::SET_COOKIE, cookie);
    }
    answer
}

/// The answer to the confirmation page.
pub(super) async fn answer(
    Shared(handler): Shared<Arc<SignInHandler>>,
    Path(subject): Path<String>,
    request: Request,
) -> Response {
    let language = Language::of(request.headers());
    let message =
        |code: &'static ErrorCode, status: StatusCode, detail: &str| pages::error_page(status, language, code, detail);
    if !is_id(&subject) {
        return plain(StatusCode::BAD_REQUEST, &codes::SIGN_IN_OVER, "invalid login ID");
    }
    let from = address(&request);
    let Some(word) = cookie(request.headers(), CONFIRM_COOKIE).filter(|word| is_text(word)) else {
        return message(
            &codes::SIGN_IN_BROWSER,
            StatusCode::FORBIDDEN,
            "the cookie for the confirmation page is missing",
        );
    };
    let form = match limits::body::read(request.into_body(), FORM_BYTES_MAX).await {
        Ok(form) => form,
        Err(BodyError::TooLarge(_)) => {
            return message(&codes::TOO_LARGE, StatusCode::PAYLOAD_TOO_LARGE, "");
        }
        _ => return plain(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, "the form is incomplete"),
    };
    let field = |name: &str| {
        url::form_urlencoded::parse(&form).find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
    };
    let accept = match field("answer").as_deref() {
        Some("yes") => true,
        Some("no") => false,
        _ => return plain(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, "the form contains no valid answer"),
    };
    let id = field("sign_in").unwrap_or_default();
    let proved = |state: &State| state.sign_in(&id).is_some_and(|row| row.progress != SignInProgress::Away);
    let state = handler.state_with(proved).await;
    let Some(row) = state.sign_in(&id) else { return over(language) };
    let is_it = match &row.subject {
        SignInSubject::Login(login) => login.0 == subject,
        SignInSubject::SshCheck(check) => *check == subject,
    };
    let SignInProgress::Proved { identity, .. } = &row.progress else { return over(language) };
    if !is_it {
        return over(language);
    }
    let names = [&identity.email, &identity.name, &identity.provider_id];
    let person = names.into_iter().find(|name| !name.is_empty()).cloned().unwrap_or_default();
    let by = match from {
        Some(from) => format!("oidc {person} from {}", from.to_canonical()),
        None => format!("oidc {person}"),
    };
    let confirm_sha256 = Sha256::digest(&word).into();
    let seed = handler.control.entropy.u64();
    let finished = handler.propose(&by, Command::FinishSignIn { id, confirm_sha256, accept, seed }).await;
    let mut answer = match finished {
        Err(failure) => return failure.page(language),
        Ok(_) if !accept => {
            let heading = language.choose("Request denied", "已拒绝");
            let inner = language.choose(
                "<p>No access was granted. If you did not start this request, someone else did: notify your network \
                 administrator.</p>",
                "<p>未允许任何接入。如果这不是您发起的，请告知网络管理员。</p>",
            );
            pages::page(StatusCode::OK, language, heading, inner)
        }
        Ok(_) => match &row.subject {
            SignInSubject::Login(_) => success_page(language),
            SignInSubject::SshCheck(_) => {
                let heading = language.choose("The connection was approved", "连接已获批准");
                pages::page(StatusCode::OK, language, heading, "")
            }
        },
    };
    if let Some(gone) = set_cookie(CONFIRM_COOKIE, "", "/register/confirm/", SameSite::Strict, false) {
        answer.headers_mut().append(header::SET_COOKIE, gone);
    }
    answer
}
