//! The address of a client behind a reverse proxy (`trusted_proxies`).
//!
//! A proxy passes on every header that it does not set itself, so a header proves nothing by being there.
//! `X-Forwarded-For` is the one that common proxies set, and it is read from its end, where they append. `True-Client-IP`
//! is never read, because most proxies leave it to the client.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, Once},
};

use axum::{Router, extract::ConnectInfo, middleware};
use http::{HeaderMap, Request, Version};
use ipnet::IpNet;

const FORWARDED_FOR: &str = "x-forwarded-for";
const REAL_IP: &str = "x-real-ip";

/// The peers whose forwarding headers count.
pub struct TrustedProxies {
    ranges: Vec<IpNet>,
    hint: Once,
}

impl TrustedProxies {
    pub fn new(ranges: Vec<IpNet>) -> TrustedProxies {
        TrustedProxies { ranges, hint: Once::new() }
    }

    /// Where a request came from that arrived from `peer`.
    pub fn client_of<B>(&self, peer: IpAddr, request: &Request<B>) -> IpAddr {
        let (peer, headers) = (peer.to_canonical(), request.headers());
        if !self.contains(peer) {
            self.hint_at_missing_proxy(peer, headers);
            return peer;
        }
        let real_ip = headers.get_all(REAL_IP).iter().next_back().and_then(|value| address(value.as_bytes()));
        if !headers.contains_key(FORWARDED_FOR) {
            return real_ip.unwrap_or(peer);
        }
        let client = self.last_untrusted_hop(peer, headers);
        // Many a `grpc_pass` block of nginx sets `X-Real-IP` alone. Either header may be the client's own then, and
        // believing the wrong one would have somebody else banned.
        let is_disputed = real_ip.is_some_and(|real_ip| real_ip != client && !self.contains(real_ip));
        if request.version() == Version::HTTP_2 && is_disputed { peer } else { client }
    }

    fn contains(&self, address: IpAddr) -> bool {
        self.ranges.iter().any(|range| range.contains(&address))
    }

    /// Each trusted hop vouches for the entry before it, and for no other.
    fn last_untrusted_hop(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        let lines = headers.get_all(FORWARDED_FOR).iter().rev();
        let mut hops = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b',')).map_while(address);
        let mut client = peer;
        while self.contains(client)
            && let Some(hop) = hops.next()
        {
            client = hop;
        }
        client
    }

    fn hint_at_missing_proxy(&self, peer: IpAddr, headers: &HeaderMap) {
        // Anybody on the internet can send the header, and must not be recommended as a proxy.
        let is_near = match peer {
            IpAddr::V4(peer) => peer.is_loopback() || peer.is_private(),
            IpAddr::V6(peer) => peer.is_loopback() || peer.is_unique_local(),
        };
        if is_near && (headers.contains_key(FORWARDED_FOR) || headers.contains_key(REAL_IP)) {
            self.hint.call_once(|| {
                tracing::warn!(
                    "forwarding headers from {peer} are ignored, so logs and limits see that address instead of the \
                     client's; if it is a reverse proxy that sets X-Forwarded-For, add it to trusted_proxies"
                );
            });
        }
    }
}

/// Replaces the peer's address by the client's, for every handler of the router.
pub fn with_client_address(router: Router, proxies: Arc<TrustedProxies>) -> Router {
    router.layer(middleware::map_request(move |mut request: axum::extract::Request| {
        if let Some(&ConnectInfo(peer)) = request.extensions().get::<ConnectInfo<SocketAddr>>() {
            let client = SocketAddr::new(proxies.client_of(peer.ip(), &request), peer.port());
            request.extensions_mut().insert(ConnectInfo(client));
        }
        std::future::ready(request)
    }))
}

/// One entry of a header. Some load balancers add the port.
fn address(entry: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(entry).ok()?.trim();
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let address = bare.parse().or_else(|_| text.parse().map(|with_port: SocketAddr| with_port.ip())).ok()?;
    Some(address.to_canonical()).filter(|address| !address.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(peer: &str, version: Version, headers: &[(&str, &str)]) -> String {
        let proxies = TrustedProxies::new(vec!["10.0.0.0/24".parse().unwrap()]);
        let request = headers.iter().fold(Request::builder(), |request, (name, value)| request.header(*name, *value));
        proxies.client_of(peer.parse().unwrap(), &request.version(version).body(()).unwrap()).to_string()
    }

    #[test]
    fn headers_of_other_peers_are_ignored() {
        let headers = [(FORWARDED_FOR, "192.0.2.1"), (REAL_IP, "192.0.2.1")];
        assert_eq!(client("10.0.1.1", Version::HTTP_11, &headers), "10.0.1.1");
        assert_eq!(client("::ffff:10.0.1.1", Version::HTTP_11, &headers), "10.0.1.1");
        assert_eq!(client("::ffff:10.0.0.1", Version::HTTP_11, &headers), "192.0.2.1");
    }

    #[test]
    fn a_client_cannot_choose_its_address() {
        for headers in [
            &[(FORWARDED_FOR, "192.0.2.1")][..],
            &[(REAL_IP, "192.0.2.1")],
            &[(FORWARDED_FOR, "192.0.2.1:4711")],
            &[(FORWARDED_FOR, "[::ffff:192.0.2.1]:4711")],
            &[(FORWARDED_FOR, "198.51.100.9, 192.0.2.1")],
            &[(FORWARDED_FOR, "198.51.100.9, 10.0.0.7, 192.0.2.1, 10.0.0.2")],
            &[(FORWARDED_FOR, "198.51.100.9"), (FORWARDED_FOR, "192.0.2.1")],
            &[(FORWARDED_FOR, "ünreadable, 192.0.2.1")],
            &[(FORWARDED_FOR, "192.0.2.1"), (REAL_IP, "198.51.100.9"), ("true-client-ip", "198.51.100.9")],
        ] {
            assert_eq!(client("10.0.0.1", Version::HTTP_11, headers), "192.0.2.1", "{headers:?}");
        }
    }

    #[test]
    fn without_a_readable_entry_the_last_proxy_counts() {
        for value in ["", "unknown", "198.51.100.9, unknown", "0.0.0.0"] {
            assert_eq!(client("10.0.0.1", Version::HTTP_11, &[(FORWARDED_FOR, value)]), "10.0.0.1", "{value}");
        }
        assert_eq!(client("10.0.0.1", Version::HTTP_11, &[(FORWARDED_FOR, "x, 10.0.0.2")]), "10.0.0.2");
        assert_eq!(client("10.0.0.1", Version::HTTP_11, &[]), "10.0.0.1");
    }

    #[test]
    fn over_http_2_both_headers_must_agree() {
        let with = |real_ip| client("10.0.0.1", Version::HTTP_2, &[(FORWARDED_FOR, "192.0.2.1"), (REAL_IP, real_ip)]);
        assert_eq!(with("192.0.2.1"), "192.0.2.1");
        assert_eq!(with("10.0.0.2"), "192.0.2.1", "a second proxy");
        assert_eq!(with("198.51.100.9"), "10.0.0.1");
    }
}
