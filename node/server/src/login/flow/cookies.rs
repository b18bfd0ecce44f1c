//! The cookies of a sign-in.

pub use cookie::SameSite;
use cookie::{Cookie, time::Duration};
use http::{HeaderMap, HeaderValue, header};

/// Cookies live as long as a sign-in may.
pub const COOKIE_SECS: u32 = 15 * 60;

/// One a sign-in, so that several tabs do not disturb each other.
pub fn cookie_name(state: &str) -> String {
    format!("hsraft_sign_in_{}", &state[..6])
}

pub fn cookie(headers: &HeaderMap, name: &str) -> Option<String> {
    let all = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let found = all.flat_map(Cookie::split_parse).flatten().find(|cookie| cookie.name() == name)?;
    Some(found.value().to_owned())
}

/// Empty: the browser shall forget it.
pub fn set_cookie(name: &str, value: &str, path: &str, same_site: SameSite, secure: bool) -> Option<HeaderValue> {
    let age = if value.is_empty() { 0 } else { COOKIE_SECS };
    let cookie = Cookie::build((name, value)).path(path).max_age(Duration::seconds(age.into()));
    cookie.http_only(true).same_site(same_site).secure(secure).to_string().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_has_its_attributes_and_an_empty_one_expires() {
        let set = set_cookie("a", "1", "/p", SameSite::Lax, true).unwrap();
        assert_eq!(set, "a=1; HttpOnly; SameSite=Lax; Secure; Path=/p; Max-Age=900");
        let gone = set_cookie("a", "", "/p", SameSite::Strict, false).unwrap();
        assert_eq!(gone, "a=; HttpOnly; SameSite=Strict; Path=/p; Max-Age=0");
    }

    #[test]
    fn cookies_are_found_among_others() {
        let headers: HeaderMap =
            [(header::COOKIE, HeaderValue::from_static("a=1; hsraft_sign_in_ssssss=x; b=2"))].into_iter().collect();
        assert_eq!(cookie(&headers, &cookie_name(&"s".repeat(43))).as_deref(), Some("x"));
        assert_eq!(cookie(&headers, "c"), None);
    }
}
