//! Names, addresses and URLs in the form in which clients compare or dial them.

use std::net::IpAddr;

use url::{Host, Url};

/// RFC 1035, 2.3.4.
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// A name in DNS as it stands in a query: lower case, ASCII (IDNA), without a dot at either end.
pub fn domain(text: &str) -> Option<String> {
    let text = text.trim();
    let ascii = if text.is_ascii() { text.to_ascii_lowercase() } else { Host::parse(text).ok()?.to_string() };
    let name = ascii.trim_matches('.');
    // Reverse zones of small networks have a slash (RFC 2317).
    let others: &[u8] = if name.ends_with(".in-addr.arpa") { b"-_/" } else { b"-_" };
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || others.contains(&byte);
    let is_label = |label: &str| (1..=LABEL_BYTES_MAX).contains(&label.len()) && label.bytes().all(fits);
    (name.len() <= NAME_BYTES_MAX && name.split('.').all(is_label)).then(|| name.to_owned())
}

/// An address, with brackets or without.
pub fn ip(text: &str) -> Option<IpAddr> {
    let text = text.trim();
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    bare.parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

/// A name or an address. Clients add the brackets of an IPv6 address themselves.
pub fn host(text: &str) -> Option<String> {
    ip(text).map(|ip| ip.to_string()).or_else(|| domain(text))
}

/// What was meant by `host:port` or a URL where only a host belongs.
pub fn host_and_port(text: &str) -> Option<(String, Option<u16>)> {
    let after_scheme = text.split_once("://").map_or(text, |(_, rest)| rest);
    let authority = after_scheme.split('/').next().unwrap_or_default();
    if let Some(host) = host(authority) {
        return Some((host, None));
    }
    let (name, port) = authority.rsplit_once(':')?;
    Some((host(name)?, Some(port.parse().ok().filter(|port| *port > 0)?)))
}

/// An `http` or `https` URL. Its host is in lower case and ASCII, without a final dot; a default port is left out.
pub fn web_url(text: &str) -> Option<Url> {
    let mut url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    if let Some(name) = url.domain() {
        let name = domain(name)?;
        url.set_host(Some(&name)).ok()?;
    }
    Some(url)
}

/// What paths are appended to: without credentials, query and final slash.
pub fn base_url(url: &Url) -> String {
    format!("{}{}", url.origin().ascii_serialization(), url.path().trim_end_matches('/'))
}

/// A text that should have been a URL, for a message: credentials and a query may be secrets.
pub fn shown_url(text: &str) -> String {
    format!("{:?}", api::secrets::without_credentials(text.split('?').next().unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_spelled_as_in_a_query() {
        for (text, name) in [
            (" .Corp.Example. ", Some("corp.example")),
            ("Bücher.example", Some("xn--bcher-kva.example")),
            ("公司。cn", Some("xn--55qx5d.cn")),
            ("_ldap._tcp.corp", Some("_ldap._tcp.corp")),
            ("0/25.2.0.192.in-addr.arpa", Some("0/25.2.0.192.in-addr.arpa")),
            ("corp.example/x", None),
            ("*.corp.example", None),
            ("a..b", None),
            ("a b", None),
            (".", None),
        ] {
            assert_eq!(domain(text).as_deref(), name, "{text}");
        }
    }

    #[test]
    fn hosts_are_found_in_what_people_write_for_them() {
        for (text, host, port) in [
            ("Relay.example.:8443", "relay.example", Some(8443)),
            ("https://relay.example/derp", "relay.example", None),
            ("[2001:DB8:0::1]:444", "2001:db8::1", Some(444)),
            ("2001:db8::1", "2001:db8::1", None),
        ] {
            assert_eq!(host_and_port(text), Some((host.to_owned(), port)), "{text}");
        }
        assert_eq!(host_and_port("relay.example:port"), None);
        assert_eq!(base_url(&web_url("HTTPS://a:b@HS.example.:443/?x").unwrap()), "https://hs.example");
    }
}
