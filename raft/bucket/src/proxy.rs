//! Keeps requests for this machine and its metadata service away from the proxy of the environment, which would reach
//! its own instead, and see the credentials.

use futures::future::BoxFuture;
use object_store::{
    ClientOptions,
    client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector},
};
use url::{Host, Url};

use crate::tls::with_system_roots;

/// A client that takes no proxy.
pub fn direct_client(options: &ClientOptions) -> object_store::Result<HttpClient> {
    // The library has no switch for it: a proxy of one's own replaces the environment's, and everything is excluded.
    let options = options.clone().with_proxy_url("http://proxy.invalid").with_proxy_excludes("*,0.0.0.0/0,::/0");
    ReqwestConnector::default().connect(&with_system_roots(&options)?)
}

/// Makes clients that follow `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` for all but local addresses.
#[derive(Debug)]
pub struct ProxyConnector;

impl HttpConnector for ProxyConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let proxied = ReqwestConnector::default().connect(&with_system_roots(options)?)?;
        Ok(HttpClient::new(ProxyChoice { direct: direct_client(options)?, proxied }))
    }
}

#[derive(Debug)]
struct ProxyChoice {
    direct: HttpClient,
    proxied: HttpClient,
}

impl HttpService for ProxyChoice {
    fn call<'a, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>>
    where
        'a: 'b,
        Self: 'b,
    {
        let is_direct = is_local(&request.uri().to_string());
        Box::pin(crate::progress::execute(if is_direct { &self.direct } else { &self.proxied }, request, is_direct))
    }
}

/// Amazon's metadata services have link-local addresses, or one in `fd00:ec2::/32`.
fn is_local(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| match url.host() {
        Some(Host::Ipv4(ip)) => ip.is_loopback() || ip.is_link_local(),
        Some(Host::Ipv6(ip)) => ip.is_loopback() || ip.segments()[..2] == [0xfd00, 0xec2],
        host => host == Some(Host::Domain("localhost")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_local_addresses_bypass_the_proxy() {
        assert!(["http://169.254.0.1/a", "http://[fd00:ec2::1]", "http://localhost:9"].into_iter().all(is_local));
        assert!(!["https://s3.example.com", "http://10.0.0.1:9000"].into_iter().any(is_local));
    }
}
