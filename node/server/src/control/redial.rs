//! Whether a Go client can dial twice within two minutes.
//!
//! After a recent dial it tries only TLS (`controlhttp/client.go`, `forceNoise443`), on port 443 if its login URL is
//! `http://`, and every failed attempt starts the two minutes again. Only a private address or `localhost` is spared
//! (`ts2021/client.go`). So a client of `http://NAME` that is made to reconnect may never come back.

use state_machine::{Finding, findings};
use url::{Host, Url};

use crate::options::Options;

/// For a client that logged in at this URL.
pub fn url_allows_redial(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| url.scheme() == "https" || is_private(&url))
}

/// Whether the clients of this member cannot come back after a restart. An `https` URL among `cluster.extra_urls`
/// that it does not listen for is a proxy's.
pub fn finding(options: &Options) -> Option<Finding> {
    let url = Url::parse(&options.settings.server_url).ok().filter(|url| !url_allows_redial(url.as_str()))?;
    let has_443 = options.client_listen.port() == 443 || options.extra_ports().iter().any(|it| it.port() == 443);
    let is_behind_proxy =
        options.extra_urls.iter().any(|it| it.scheme() == "https") && options.extra_ports().is_empty();
    let is_served = is_behind_proxy || (has_443 && (options.self_signed || !options.serves_plain_http(443)));
    (!is_served).then(|| findings::port_443_not_served(url.host_str().unwrap_or_default()))
}

/// For a connection without TLS that names `host`. The client may use another URL than `server_url`.
pub(super) fn plain_connection_allows_redial(server_url: &str, host: &str) -> bool {
    let (Ok(server), Ok(named)) = (Url::parse(server_url), Url::parse(&format!("http://{host}"))) else { return false };
    // A proxy has ended TLS, or the client tried port 80 first.
    let is_of_https_url = server.scheme() == "https"
        && named.port().is_none_or(|port| port == 443 || Some(port) == server.port_or_known_default());
    is_of_https_url || (url_allows_redial(server_url) && is_private(&named))
}

fn is_private(url: &Url) -> bool {
    match url.host() {
        Some(Host::Ipv4(address)) => address.is_private() || address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_unique_local() || address.is_loopback(),
        Some(Host::Domain(name)) => name == "localhost",
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_of_plain_http_at_a_public_host_are_not_moved() {
        for (server_url, host, expected) in [
            ("https://hs.example.com", "hs.example.com", true),
            ("https://hs.example.com", "hs.example.com:80", true),
            ("https://hs.example.com", "hs.example.com:443", true),
            ("https://hs.example.com:8443", "hs.example.com:8443", true),
            ("https://hs.example.com", "10.0.0.1:8080", true),
            ("https://hs.example.com", "hs1.example.com:8080", false),
            ("http://127.0.0.1:8080", "127.0.0.1:8081", true),
            ("http://localhost:8080", "localhost:8080", true),
            ("http://[fd00::1]:8080", "[fd00::1]:8080", true),
            ("http://192.168.1.1", "hs.lan", false),
            ("http://hs.example.com:8080", "hs.example.com:8080", false),
            ("http://hs.example.com", "10.0.0.1:8080", false),
            ("http://203.0.113.1:8080", "203.0.113.1:8080", false),
            ("http://100.64.0.1:8080", "100.64.0.1:8080", false),
            ("https://hs.example.com", "", false),
        ] {
            assert_eq!(plain_connection_allows_redial(server_url, host), expected, "{server_url} {host}");
        }
    }
}
