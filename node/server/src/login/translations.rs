//! Why a sign-in has failed, in the language of the browser.

use std::borrow::Cow;

use state_machine::codes::ErrorCode;

use super::pages::Language;

/// By their beginning. What follows a longer text is kept: it is the provider's own wording.
#[rustfmt::skip]
const DETAILS: &[(&str, &str)] = &[
    ("unauthorised group: none of your groups is allowed to join this network", "您所在的组都无权加入此网络"),
    ("unauthorised domain: your email domain is not allowed to join this network", "您的邮箱域名无权加入此网络"),
    ("unauthorised user: your email address is not allowed to join this network", "您的邮箱地址无权加入此网络"),
    ("unauthorised group: the identity provider sent no groups", "身份提供方没有发送您所在的组"),
    ("unauthorised group: a group differs from oidc.allowed_groups only in case or in a leading slash",
        "您的某个组与 oidc.allowed_groups 仅大小写或开头的斜杠不同"),
    ("too many groups: configure the identity provider to send only those assigned to this application",
        "组的数量过多：请让身份提供方只发送分配给此应用的组"),
    ("no email: the identity provider sent no email address", "身份提供方没有发送邮箱地址"),
    ("unverified email: the identity provider has not verified the email address", "身份提供方尚未验证该邮箱地址"),
    ("unauthorised domain: the Google account is not managed by an allowed domain", "该 Google 账号不属于允许的域"),
    ("the cookie belongs to another sign-in", "Cookie 属于另一次登录"),
    ("the cookie for this sign-in is missing", "缺少本次登录的 Cookie"),
    ("the cookie for the confirmation page is missing", "缺少确认页面的 Cookie"),
    ("this member has no identity provider configured", "此成员没有配置身份提供方"),
    ("no console roles are configured in oidc.console on this member", "oidc.console 中没有配置任何控制台角色"),
    ("the identity provider did not return a valid state parameter", "身份提供方没有返回有效的 state 参数"),
    ("the identity provider did not return a valid authorization code", "身份提供方没有返回有效的授权码"),
    ("the identity provider returned: ", "身份提供方返回："),
    ("the provider rejected the authorization code: ", "身份提供方拒绝了授权码："),
    ("the provider rejected oidc.client_id or oidc.client_secret, which may have expired: ",
        "身份提供方拒绝了 oidc.client_id 或 oidc.client_secret，它可能已过期："),
    ("the token has already expired; check the clocks of the member and the identity provider",
        "令牌已过期；请检查成员和身份提供方的时钟"),
    ("the token is not signed by the provider", "令牌没有身份提供方的签名"),
    ("the token was issued for another application", "令牌是为其他应用签发的"),
    ("the token was issued by another provider", "令牌由其他身份提供方签发"),
    ("the token belongs to another sign-in", "令牌属于另一次登录"),
    ("the token belongs to another user", "令牌属于其他用户"),
    ("the token is malformed", "令牌格式有误"),
];

pub fn code(language: Language, code: &ErrorCode) -> ErrorCode {
    let mut translations = api::translations::translations().filter(|_| language == Language::Chinese);
    translations.find(|it| it.number == code.number).unwrap_or(ErrorCode { ..*code })
}

/// One that has no translation stays in English, for the administrator.
pub fn detail(language: Language, detail: &str) -> Cow<'_, str> {
    let mut known = DETAILS.iter().filter(|_| language == Language::Chinese);
    let translated = known.find_map(|(english, chinese)| Some(format!("{chinese}{}", detail.strip_prefix(english)?)));
    translated.map_or(detail.into(), Cow::from)
}

#[cfg(test)]
mod tests {
    use super::{super::rules::SignInDenied::*, *};

    #[test]
    fn every_denial_and_its_code_are_translated() {
        for denied in
            [Group, Domain, User, NoGroups, GroupSpelling, TooManyGroups, NoEmail, UnverifiedEmail, UnmanagedAccount]
        {
            assert!(!detail(Language::Chinese, denied.text()).contains(": "), "{}", denied.text());
            assert_eq!(detail(Language::English, denied.text()), denied.text());
        }
        assert!(!code(Language::Chinese, &state_machine::codes::SIGN_IN_REFUSED).what.is_ascii());
    }
}
