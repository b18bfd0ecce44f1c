//! One HTTP request through the world's network: bounded, with a deadline. Only [`download`] follows redirects.

use std::{path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject};
use thiserror::Error;
use tokio_rustls::TlsConnector;
use url::Url;
use world::{BoxStream, Disk, World};

use crate::net::proxy::{self, ProxySettings};

/// For everything together: name, handshake, answer.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// A server that asks for a longer pause is asked again after this one.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 3600);

/// As many as Go follows (`net/http`, `defaultCheckRedirect`).
const REDIRECTS_MAX: usize = 10;

/// Why a request failed.
#[derive(Debug, Error)]
pub enum FetchError {
    #[error("no response within {} s", EXCHANGE_TIMEOUT.as_secs())]
    TooSlow,
    #[error("the URL does not include a host")]
    NoHost,
    #[error("cannot connect: {0}")]
    Connect(#[source] std::io::Error),
    #[error("no CA bundle found; install ca-certificates, or set SSL_CERT_FILE")]
    NoAuthorities,
    #[error("TLS failed: {0}")]
    Tls(#[source] std::io::Error),
    #[error("HTTP failed: {0}")]
    Http(#[source] hyper::Error),
    #[error("the server returned {0}")]
    Status(StatusCode),
    #[error("the server redirects to {0}; use that URL instead")]
    Redirect(String),
    #[error("the server redirects more than {REDIRECTS_MAX} times; use the final URL")]
    TooManyRedirects,
    #[error("the server redirects to a URL that is not https; if you trust that URL, use it directly")]
    UnsafeRedirect,
    #[error("the file is longer than {0} bytes")]
    TooLong(usize),
    #[error("the response is incomplete: {0}")]
    Truncated(String),
    #[error("the server returned {0} with a web page; check the URL and the proxy")]
    WebPage(StatusCode),
    #[error("the response is empty")]
    Empty,
    #[error("the server returned {status} and asked to retry after {} s{detail}", wait.as_secs())]
    Throttled { status: StatusCode, wait: Duration, detail: String },
}

/// An extension of a request whose status alone decides: the body of a 2xx reply is not read, and that of another
/// reply is left out if it is too long or incomplete.
#[derive(Clone, Copy)]
pub struct StatusIsEnough;

/// How long the server asked to wait, if that is among the causes of an error; otherwise zero.
pub fn requested_wait(error: &(dyn std::error::Error + 'static)) -> Duration {
    match error.downcast_ref::<FetchError>() {
        Some(FetchError::Throttled { wait, .. }) => *wait,
        _ => error.source().map_or(Duration::ZERO, requested_wait),
    }
}

/// `Retry-After`, in seconds or as a date (RFC 9110, 10.2.3).
pub fn retry_after(answer: &Response<Bytes>, now_ms: u64) -> Option<Duration> {
    let text = answer.headers().get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    let secs = text.parse().ok().or_else(|| {
        let at = u64::try_from(chrono::DateTime::parse_from_rfc2822(text).ok()?.timestamp()).ok()?;
        Some(at.saturating_sub(now_ms / 1_000))
    })?;
    Some(Duration::from_secs(secs).min(RETRY_AFTER_MAX))
}

/// [`exchange`] with an API: what is neither its result nor its error in JSON is named here, where a parser would
/// only say "expected value at line 1".
pub async fn call_api(
    request: Request<Bytes>,
    bytes_max: usize,
    authorities: Option<&Path>,
    world: &World,
) -> Result<Response<Bytes>, FetchError> {
    let has_body = request.method() != http::Method::HEAD;
    api_answer(exchange(request, bytes_max, authorities, world).await?, has_body, world)
}

fn api_answer(answer: Response<Bytes>, has_body: bool, world: &World) -> Result<Response<Bytes>, FetchError> {
    let (status, first) = (answer.status(), answer.body().trim_ascii_start().first().copied());
    if status.is_redirection() {
        let to = answer.headers().get(header::LOCATION).and_then(|to| to.to_str().ok());
        return Err(FetchError::Redirect(to.unwrap_or("nowhere").chars().take(200).collect()));
    }
    if matches!(status.as_u16(), 429 | 503)
        && let Some(wait) = retry_after(&answer, world.clock.now_ms())
    {
        // ACME servers say which limit was reached (RFC 9457).
        let problem: serde_json::Value = serde_json::from_slice(answer.body()).unwrap_or_default();
        let detail = problem["detail"].as_str().map(|text| format!(": {text:.300}")).unwrap_or_default();
        return Err(FetchError::Throttled { status, wait, detail });
    }
    match first {
        Some(b'{') => Ok(answer),
        Some(b'<') => Err(FetchError::WebPage(status)),
        _ if !status.is_success() => Err(FetchError::Status(status)),
        None if has_body => Err(FetchError::Empty),
        _ => Ok(answer),
    }
}

/// `GET`, at most `bytes_max` bytes. `authorities`: a PEM file to trust instead of the system's.
pub async fn get(
    url: &Url,
    bytes_max: usize,
    authorities: Option<&Path>,
    world: &World,
) -> Result<Response<Bytes>, FetchError> {
    document(exchange(get_request(url)?, bytes_max, authorities, world).await?, world)
}

/// [`get`] that follows redirects.
pub async fn download(
    url: &Url,
    bytes_max: usize,
    authorities: Option<&Path>,
    world: &World,
) -> Result<Response<Bytes>, FetchError> {
    let mut url = url.clone();
    for _ in 0..=REDIRECTS_MAX {
        let answer = exchange(get_request(&url)?, bytes_max, authorities, world).await?;
        let location = answer.headers().get(header::LOCATION).and_then(|to| to.to_str().ok());
        match location.filter(|_| matches!(answer.status().as_u16(), 301..=303 | 307 | 308)) {
            Some(location) => url = redirected(&url, location)?,
            None => return document(answer, world),
        }
    }
    Err(FetchError::TooManyRedirects)
}

/// Credentials stay with the server that they were written for.
fn redirected(from: &Url, location: &str) -> Result<Url, FetchError> {
    let mut to = from.join(location).map_err(|_| FetchError::NoHost)?;
    if to.scheme() != "https" && to.scheme() != from.scheme() {
        return Err(FetchError::UnsafeRedirect);
    }
    let is_upgrade = to.host() == from.host() && to.port().is_none() && from.port().is_none();
    if (to.origin() == from.origin() || is_upgrade) && to.username().is_empty() {
        to.set_username(from.username())
            .and_then(|()| to.set_password(from.password()))
            .map_err(|()| FetchError::NoHost)?;
    }
    Ok(to)
}

fn get_request(url: &Url) -> Result<Request<Bytes>, FetchError> {
    let request = Request::get(url.as_str()).header(header::ACCEPT, "application/json").body(Bytes::new());
    request.map_err(|_| FetchError::NoHost)
}

fn document(answer: Response<Bytes>, world: &World) -> Result<Response<Bytes>, FetchError> {
    let answer = api_answer(answer, true, world)?;
    match answer.status() {
        StatusCode::OK => Ok(answer),
        status => Err(FetchError::Status(status)),
    }
}

/// Any request with an absolute URL; the answer whatever its status, with at most `bytes_max` bytes.
pub async fn exchange(
    request: Request<Bytes>,
    bytes_max: usize,
    authorities: Option<&Path>,
    world: &World,
) -> Result<Response<Bytes>, FetchError> {
    tokio::time::timeout(EXCHANGE_TIMEOUT, exchange_slowly(request, bytes_max, authorities, proxy::of_process(), world))
        .await
        .unwrap_or(Err(FetchError::TooSlow))
}

async fn exchange_slowly(
    request: Request<Bytes>,
    bytes_max: usize,
    authorities: Option<&Path>,
    proxies: &ProxySettings,
    world: &World,
) -> Result<Response<Bytes>, FetchError> {
    let url = Url::parse(&request.uri().to_string()).map_err(|_| FetchError::NoHost)?;
    let host = url.host_str().ok_or(FetchError::NoHost)?;
    let port = url.port_or_known_default().unwrap_or(443);
    let proxy = proxies.for_url(&url);
    let stream = match proxy {
        None => world.net.connect(&format!("{host}:{port}")).await,
        Some(proxy) if url.scheme() == "https" => proxy::tunnel(proxy, &format!("{host}:{port}"), world).await,
        Some(proxy) => proxy::connect(proxy, world).await,
    };
    let stream = stream.map_err(FetchError::Connect)?;
    let stream: BoxStream = match url.scheme() {
        "https" => {
            let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
                .map_err(|error| FetchError::Tls(std::io::Error::other(error)))?;
            let config = client_config(authorities, &*world.disk)?;
            let connected = TlsConnector::from(config).connect(name, stream).await;
            Box::new(connected.map_err(FetchError::Tls)?)
        }
        _ => stream,
    };
    let (mut requests, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(FetchError::Http)?;
    // A proxy for plain HTTP is told the whole URL.
    let asked = proxy.filter(|_| url.scheme() != "https");
    let target = match (asked, url.query()) {
        (Some(_), _) => format!("http://{}", &url[url::Position::BeforeHost..url::Position::AfterQuery]),
        (None, Some(query)) => format!("{}?{query}", url.path()),
        (None, None) => url.path().to_owned(),
    };
    let authority = match url.port() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    };
    let (mut head, body) = request.into_parts();
    head.uri = target.parse().map_err(|_| FetchError::NoHost)?;
    head.headers.insert(header::HOST, HeaderValue::from_str(&authority).map_err(|_| FetchError::NoHost)?);
    head.headers.insert(header::USER_AGENT, HeaderValue::from_static(concat!("hsraft/", env!("CARGO_PKG_VERSION"))));
    if let Some(value) = proxy::authorization(&url).and_then(|value| HeaderValue::from_str(&value).ok()) {
        head.headers.entry(header::AUTHORIZATION).or_insert(value);
    }
    let is_status_enough = head.extensions.get::<StatusIsEnough>().is_some();
    if let Some(value) = asked.and_then(proxy::authorization).and_then(|value| HeaderValue::from_str(&value).ok()) {
        head.headers.insert(header::PROXY_AUTHORIZATION, value);
    }
    let request = Request::from_parts(head, Full::new(body));
    // The connection lives as long as the answer is read.
    let exchange = async {
        let answer = requests.send_request(request).await.map_err(FetchError::Http)?;
        let (head, body) = answer.into_parts();
        if is_status_enough && head.status.is_success() {
            return Ok(Response::from_parts(head, Bytes::new()));
        }
        match Limited::new(body, bytes_max).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(_) if is_status_enough => Ok(Response::from_parts(head, Bytes::new())),
            Err(error) if error.is::<LengthLimitError>() => Err(FetchError::TooLong(bytes_max)),
            Err(error) => Err(FetchError::Truncated(error.to_string())),
        }
    };
    let mut exchange = std::pin::pin!(exchange);
    tokio::select! { biased;
        answer = exchange.as_mut() => answer,
        // A connection that ends first has left all it had.
        _ = connection => exchange.await,
    }
}

fn client_config(authorities: Option<&Path>, disk: &dyn Disk) -> Result<Arc<ClientConfig>, FetchError> {
    let certificates = match authorities {
        Some(path) => {
            let pem = world::pem::without_marks(&disk.read(path).ok().flatten().unwrap_or_default());
            CertificateDer::pem_slice_iter(&pem).flatten().collect()
        }
        None => api::client::system_certificates(),
    };
    let mut roots = RootCertStore::empty();
    let (good, _) = roots.add_parsable_certificates(certificates);
    if good == 0 {
        return Err(FetchError::NoAuthorities);
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring offers cipher suites for TLS 1.2 and 1.3")
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_proxy_is_told_where_to_go() {
        let world = world::real::world();
        let mut listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let proxy = format!("http://ann:word@{}", listener.local_addr().unwrap());
        let env = ["HTTP_PROXY", "HTTPS_PROXY"].map(|name| (name.to_owned(), proxy.clone()));
        let proxies = ProxySettings::from_env(&BTreeMap::from(env));
        // Answers the first request, refuses the second.
        let asked = tokio::spawn(async move {
            let mut heads = Vec::new();
            for answer in ["200 OK\r\ncontent-length: 2\r\n\r\nhi", "403 Forbidden\r\n\r\n"] {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                stream.write_all(format!("HTTP/1.1 {answer}").as_bytes()).await.unwrap();
                heads.push(String::from_utf8(head).unwrap());
            }
            heads
        });
        let get = |url: &str| Request::get(url).body(Bytes::new()).unwrap();
        let plain = exchange_slowly(get("http://hs.example.com/a?b=c"), 9, None, &proxies, &world).await.unwrap();
        assert_eq!(plain.into_body(), "hi");
        let refused = exchange_slowly(get("https://hs.example.com/"), 9, None, &proxies, &world).await.unwrap_err();
        assert!(
            refused.to_string().contains("refused the connection to hs.example.com:443: HTTP/1.1 403"),
            "{refused}"
        );
        let heads = asked.await.unwrap();
        assert!(heads[0].starts_with("GET http://hs.example.com/a?b=c HTTP/1.1\r\n"), "{heads:?}");
        assert!(heads[1].starts_with("CONNECT hs.example.com:443 HTTP/1.1\r\n"), "{heads:?}");
        assert!(heads.iter().all(|head| head.to_lowercase().contains("proxy-authorization: basic ")), "{heads:?}");
    }

    #[test]
    fn a_redirect_takes_credentials_to_no_other_server_and_keeps_tls() {
        for (from, location, to) in [
            ("https://a:b@x.example/1", "/2", Some("https://a:b@x.example/2")),
            ("http://a:b@x.example/1", "https://x.example/2", Some("https://a:b@x.example/2")),
            ("https://a:b@x.example/1?key=c", "//y.example/2", Some("https://y.example/2")),
            ("https://a:b@x.example/1", "https://x.example:8443/2", Some("https://x.example:8443/2")),
            ("https://x.example/1", "http://x.example/2", None),
            ("http://x.example/1", "file:///2", None),
        ] {
            assert_eq!(redirected(&from.parse().unwrap(), location).ok().as_ref().map(Url::as_str), to, "{location}");
        }
    }

    #[test]
    fn a_pause_is_seconds_or_a_date_and_bounded() {
        for (text, secs) in [
            ("120", Some(120)),
            ("Thu, 01 Jan 1970 00:01:00 GMT", Some(50)),
            ("9999999999", Some(86_400)),
            ("soon", None),
        ] {
            let answer = Response::builder().header(header::RETRY_AFTER, text).body(Bytes::new()).unwrap();
            assert_eq!(retry_after(&answer, 10_000), secs.map(Duration::from_secs), "{text}");
        }
    }
}
