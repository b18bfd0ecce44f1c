//! The HTTP client for the API: over the local member's unix socket, or to a remote member with an API key.

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    Method, Request, StatusCode,
    body::Incoming,
    client::conn::http1::{self, SendRequest},
    header,
    http::{HeaderName, HeaderValue, response::Parts},
};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use permission::{self, Access};
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use state_machine::codes::{self, ErrorCode};
use tokio::io::{AsyncRead, AsyncWrite};
use url::Url;

use crate::{files, problem::Problem, systemd};

/// The longest reply that is read: 256 MiB, some hundred thousand nodes.
const REPLY_BYTES_MAX: usize = 256 << 20;

/// Where the member is.
#[derive(Clone)]
pub enum Target {
    /// On this machine.
    Socket(PathBuf),
    /// Anywhere.
    Remote(RemoteMember),
}

/// A member behind HTTP or HTTPS.
#[derive(Clone)]
pub struct RemoteMember {
    pub url: Url,
    pub api_key: String,
    pub trust: Trust,
}

/// Whose certificates are good.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Those the machine trusts.
    System,
    /// Those of this file alone.
    File(PathBuf),
    /// Any certificate, for `--insecure`.
    AnyCertificate,
}

/// HTTP client for one member.
#[derive(Clone)]
pub struct Client {
    target: Target,
    timeout: Duration,
    allows_for_size: bool,
    /// `If-Match` or `If-None-Match`.
    condition: Option<(HeaderName, HeaderValue)>,
    /// If any, they replace those of the URL's host.
    addresses: Vec<IpAddr>,
    keeps_connections: bool,
    connections: Arc<Mutex<Connections>>,
}

/// What the clones of a client share.
#[derive(Default)]
struct Connections {
    /// It is tried first, so that a command with many calls waits for a dead address once.
    last_address: Option<SocketAddr>,
    tls: Option<Arc<rustls::ClientConfig>>,
    idle: Vec<Connection>,
    has_written: bool,
}

type Connection = SendRequest<Full<Bytes>>;

impl Client {
    /// A client that gives up after `timeout` per call.
    pub fn new(target: Target, timeout: Duration) -> Client {
        Client {
            target,
            timeout,
            allows_for_size: false,
            condition: None,
            addresses: Vec::new(),
            keeps_connections: false,
            connections: Arc::default(),
        }
    }

    /// The same, but it connects to these addresses without asking DNS.
    pub fn at(self, addresses: Vec<IpAddr>) -> Client {
        Client { addresses, ..self }
    }

    /// The same, but it reuses connections. A call then fails if the member closes one at that moment.
    pub fn keeping_connections(self) -> Client {
        Client { keeps_connections: true, ..self }
    }

    /// The same without its connections.
    pub fn unconnected(&self) -> Client {
        Client { connections: Arc::default(), ..self.clone() }
    }

    /// Whether it has sent anything but `GET`.
    pub fn has_written(&self) -> bool {
        self.connections().has_written
    }

    pub fn target(&self) -> &Target {
        &self.target
    }

    /// The same for a call that is known to take this much longer.
    pub fn allowing(&self, more: Duration) -> Client {
        Client { timeout: self.timeout.saturating_add(more), ..self.clone() }
    }

    /// The same, but it waits longer for a large request, which the members may pass on over slow links.
    pub fn allowing_for_size(self) -> Client {
        Client { allows_for_size: true, ..self }
    }

    /// `GET`, read into a type.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Problem> {
        self.call(Method::GET, path, None).await
    }

    /// `POST` with a body.
    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: impl Serialize) -> Result<T, Problem> {
        self.call(Method::POST, path, Some(to_value(body)?)).await
    }

    /// `PUT` with a body.
    pub async fn put<T: DeserializeOwned>(&self, path: &str, body: impl Serialize) -> Result<T, Problem> {
        self.call(Method::PUT, path, Some(to_value(body)?)).await
    }

    /// `PATCH` with a body.
    pub async fn patch<T: DeserializeOwned>(&self, path: &str, body: impl Serialize) -> Result<T, Problem> {
        self.call(Method::PATCH, path, Some(to_value(body)?)).await
    }

    /// `DELETE`.
    pub async fn delete<T: DeserializeOwned>(&self, path: &str) -> Result<T, Problem> {
        self.call(Method::DELETE, path, None).await
    }

    /// `PUT` of an object that must not exist yet.
    pub async fn put_new<T: DeserializeOwned>(&self, path: &str, body: impl Serialize) -> Result<T, Problem> {
        let condition = Some((header::IF_NONE_MATCH, HeaderValue::from_static("*")));
        Client { condition, ..self.clone() }.put(path, body).await
    }

    /// Reads an object and replaces it with an edited one; starts again if somebody else changed it in between.
    pub async fn update<T: DeserializeOwned, B: Serialize>(
        &self,
        path: &str,
        edit: impl Fn(T) -> Result<B, Problem>,
    ) -> Result<T, Problem> {
        const ATTEMPTS: usize = 32;
        let mut attempt = 1;
        loop {
            let (known, etag) =
                self.call_with_etag(Method::GET, &format!("{path}?consistency=linearizable"), None).await?;
            let client = Client { condition: etag.map(|etag| (header::IF_MATCH, etag)), ..self.clone() };
            match client.put(path, edit(known)?).await {
                Err(problem) if problem.code().number == codes::CHANGED.number && attempt < ATTEMPTS => attempt += 1,
                result => return result,
            }
        }
    }

    async fn call<T: DeserializeOwned>(&self, method: Method, path: &str, body: Option<Value>) -> Result<T, Problem> {
        Ok(self.call_with_etag(method, path, body).await?.0)
    }

    async fn call_with_etag<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<(T, Option<HeaderValue>), Problem> {
        // Five copies at 1 Mbit/s.
        const BYTES_PER_SECOND: usize = 25_000;
        let size = body.as_ref().filter(|_| self.allows_for_size).map_or(0, |body| body.to_string().len());
        let timeout = self.timeout + Duration::from_secs((size / BYTES_PER_SECOND) as u64);
        let exchange = self.exchange(method, path, body);
        let (Parts { status, mut headers, .. }, bytes) =
            tokio::time::timeout(timeout, exchange).await.map_err(|_| {
                Problem::of(
                    &codes::CALL_TIMEOUT,
                    format!(
                        "{} did not respond within {} s; check its log, or increase --timeout",
                        self.place(),
                        timeout.as_secs()
                    ),
                )
            })??;
        if status.is_success() {
            return serde_json::from_slice(&bytes).map(|reply| (reply, headers.remove(header::ETAG))).map_err(|error| {
                Problem::of(
                    &codes::ANSWER_UNREADABLE,
                    format!(
                        "{} returned a response that this version cannot parse ({error}); check that it is an hsraft \
                         server",
                        self.place()
                    ),
                )
            });
        }
        Err(self.refused(status, &bytes))
    }

    /// Boxed, so that HTTP and TLS are compiled here and not in each crate that makes a call.
    fn exchange<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        body: Option<Value>,
    ) -> BoxFuture<'a, Result<(Parts, Bytes), Problem>> {
        Box::pin(self.connect_and_send(method, path, body))
    }

    async fn connect_and_send(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<(Parts, Bytes), Problem> {
        self.connections().has_written |= method != Method::GET;
        let mut request = Request::builder().method(method).header(header::ACCEPT, "application/json");
        if let Some((name, value)) = &self.condition {
            request = request.header(name, value);
        }
        let (host, prefix) = match &self.target {
            Target::Remote(remote) => {
                request = request.header(header::AUTHORIZATION, format!("Bearer {}", remote.api_key));
                (remote.url.authority().to_owned(), remote.url.path().trim_end_matches('/'))
            }
            Target::Socket(_) => ("localhost".into(), ""),
        };
        let body = match body {
            Some(value) => {
                request = request.header(header::CONTENT_TYPE, "application/json");
                Bytes::from(value.to_string())
            }
            None => Bytes::new(),
        };
        let request = request
            .header(header::HOST, host)
            .uri(format!("{prefix}{path}"))
            .body(Full::new(body))
            .map_err(|error| Problem::of(&codes::REQUEST_UNWRITABLE, format!("cannot request {path}: {error}")))?;
        let idle = {
            let idle = &mut self.connections().idle;
            idle.retain(|connection| !connection.is_closed());
            // The oldest first, so that none is idle until the member closes it.
            idle.iter().position(Connection::is_ready).map(|index| idle.remove(index))
        };
        let mut connection = match (idle, &self.target) {
            (Some(connection), _) => connection,
            (None, Target::Socket(socket)) => {
                self.over(call_local(socket).await.map_err(|error| no_socket(socket, error))?).await?
            }
            (None, Target::Remote(remote)) => self.remotely(remote).await?,
        };
        let reply = async {
            let (head, body) =
                connection.send_request(request).await.map_err(|error| self.broken(&error))?.into_parts();
            let body = Limited::<Incoming>::new(body, REPLY_BYTES_MAX).collect().await;
            Ok((head, body.map_err(|error| self.broken(&error))?.to_bytes()))
        };
        let reply = reply.await;
        self.connections().idle.extend((self.keeps_connections && reply.is_ok()).then_some(connection));
        reply
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn dial(&self, host: &str, port: u16) -> std::io::Result<tokio::net::TcpStream> {
        let mut addresses = match self.addresses.is_empty() {
            true => dial::resolve(&format!("{host}:{port}")).await?,
            false => self.addresses.iter().map(|address| (*address, port).into()).collect(),
        };
        let last = self.connections().last_address;
        addresses.sort_by_key(|address| Some(*address) != last);
        dial::race(addresses).await.inspect(|stream| self.connections().last_address = stream.peer_addr().ok())
    }

    async fn remotely(&self, remote: &RemoteMember) -> Result<Connection, Problem> {
        let host = remote.url.host_str().unwrap_or_default();
        let stream = self.dial(host, remote.url.port_or_known_default().unwrap_or(443)).await;
        let stream = stream.map_err(|error| {
            Problem::of(
                &codes::CALL_UNREACHABLE,
                format!("cannot reach {}: {error}; is hsraft running there?", self.place()),
            )
        })?;
        // A few small writes: waiting to fill packets would only add time.
        stream.set_nodelay(true).ok();
        if remote.url.scheme() == "http" {
            return self.over(stream).await;
        }
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
            .map_err(|_| Problem::of(&codes::ADDRESS_WRONG, format!("{host:?} is not a host name")))?;
        let connector = tokio_rustls::TlsConnector::from(match &mut self.connections().tls {
            Some(config) => config.clone(),
            none => none.insert(Arc::new(tls(&remote.trust)?)).clone(),
        });
        let stream = connector.connect(name, stream).await.map_err(|error| {
            Problem::of(
                &codes::CALL_UNTRUSTED,
                format!(
                    "TLS with {} failed: {error}; pass the CA certificate with --ca-file, or use http://",
                    self.place()
                ),
            )
        })?;
        self.over(stream).await
    }

    async fn over(&self, stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Result<Connection, Problem> {
        let (sender, driver) = http1::handshake(TokioIo::new(stream)).await.map_err(|error| self.broken(&error))?;
        // It ends when the sender and its request are dropped.
        tokio::spawn(driver);
        Ok(sender)
    }

    fn broken(&self, error: &dyn std::fmt::Display) -> Problem {
        Problem::of(&codes::CALL_UNREACHABLE, format!("{} closed the connection: {error}; check its log", self.place()))
    }

    fn refused(&self, status: StatusCode, bytes: &[u8]) -> Problem {
        let body: Value = serde_json::from_slice(bytes).unwrap_or_default();
        let message = body["message"].as_str().map(str::to_owned);
        let text = message.unwrap_or_else(|| String::from_utf8_lossy(&bytes[..bytes.len().min(500)]).trim().to_owned());
        let code = body["hsr"].as_str().and_then(ErrorCode::find);
        if let Some(code) = code.filter(|_| status != StatusCode::UNAUTHORIZED) {
            // The member has a better explanation than the table for one internal error: no policy is set.
            let hints = body["why"].as_str().zip(body["next"].as_str());
            return match hints.filter(|(why, _)| code.number == codes::INTERNAL.number && *why != code.why) {
                Some((why, next)) => Problem::of(code, format!("{text}; {why}; {next}")),
                None => Problem::of(code, text),
            };
        }
        match status {
            StatusCode::UNAUTHORIZED => Problem::of(
                &codes::UNAUTHORIZED,
                format!(
                    "{} rejected the API key because it is invalid or expired; create a new key on a member with: \
                     hsraft apikeys create",
                    self.place()
                ),
            ),
            StatusCode::SERVICE_UNAVAILABLE => Problem::of(&codes::NO_QUORUM, text),
            _ if text.is_empty() => Problem::of(&codes::SILENT_REFUSAL, format!("{} returned {status}", self.place())),
            _ => Problem::of(&codes::SILENT_REFUSAL, text),
        }
    }

    /// How people know this member.
    pub fn place(&self) -> String {
        match &self.target {
            Target::Socket(socket) => format!("the member at {}", socket.display()),
            Target::Remote(remote) => remote.url.to_string().trim_end_matches('/').to_owned(),
        }
    }
}

fn to_value(body: impl Serialize) -> Result<Value, Problem> {
    serde_json::to_value(body)
        .map_err(|error| Problem::of(&codes::REQUEST_UNWRITABLE, format!("cannot write the request: {error}")))
}

/// How long a member that is just starting is waited for.
const STARTS_WITHIN: Duration = Duration::from_secs(5);

/// Opens the socket of the local member. One that was started a moment ago has none yet.
async fn call_local(socket: &Path) -> std::io::Result<tokio::net::UnixStream> {
    let until = tokio::time::Instant::now() + STARTS_WITHIN;
    loop {
        match tokio::net::UnixStream::connect(socket).await {
            Err(error)
                if matches!(error.kind(), std::io::ErrorKind::NotFound | std::io::ErrorKind::ConnectionRefused)
                    && files::is_starting(socket)
                    && tokio::time::Instant::now() < until =>
            {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            connected => return connected,
        }
    }
}

fn no_socket(socket: &Path, error: std::io::Error) -> Problem {
    let text = match error.kind() {
        std::io::ErrorKind::PermissionDenied => permission::explain(error, socket, Access::Call).to_string(),
        _ => format!(
            "cannot reach the local member at {}: {error}; is hsraft running here? start it with: {}; or select \
             another member with --socket FILE or --address URL",
            socket.display(),
            systemd::start_command()
        ),
    };
    Problem::of(&codes::CALL_UNREACHABLE, text)
}

/// Makes text safe as one segment of a path or one value of a query.
pub fn escape(text: &str) -> String {
    // All but the unreserved characters of RFC 3986, section 2.3.
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// The certificates that this machine trusts, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`. Read anew each time, so
/// that an added CA needs no restart.
pub fn system_certificates() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// TLS with any certificate, for a probe that sends nothing secret.
pub async fn unverified_tls<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin>(
    host: &str,
    stream: S,
) -> std::io::Result<tokio_rustls::client::TlsStream<S>> {
    let config = tls(&Trust::AnyCertificate).map_err(|problem| std::io::Error::other(problem.to_string()))?;
    // A relay may have only an address. No name is sent for an address, and this one is not verified.
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
    let name = name.unwrap_or(std::net::IpAddr::from([0; 4]).into());
    tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, stream).await
}

fn tls(trust: &Trust) -> Result<rustls::ClientConfig, Problem> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = rustls::ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|error| Problem::of(&codes::TLS_SETUP, format!("cannot set up TLS: {error}")))?;
    if *trust == Trust::AnyCertificate {
        let verifier = Arc::new(AcceptAnyCertificate(provider));
        return Ok(builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth());
    }
    Ok(builder.with_root_certificates(roots(trust)?).with_no_client_auth())
}

fn roots(trust: &Trust) -> Result<rustls::RootCertStore, Problem> {
    let mut roots = rustls::RootCertStore::empty();
    if let Trust::File(file) = trust {
        let text = crate::files::read(file).and_then(|text| text.ok_or(std::io::ErrorKind::NotFound.into()));
        let text = text.map_err(|error| {
            Problem::of(&codes::FILE_UNREADABLE, format!("cannot read certificates from {}: {error}", file.display()))
        })?;
        roots.add_parsable_certificates(
            CertificateDer::pem_slice_iter(text.replace('\u{feff}', "").as_bytes()).flatten(),
        );
    } else {
        roots.add_parsable_certificates(system_certificates());
    }
    match roots.is_empty() {
        true => Err(Problem::of(
            &codes::TRUST_MISSING,
            "no trusted CA certificates were found; install the ca-certificates package, or pass --ca-file",
        )),
        false => Ok(roots),
    }
}

pub use insecure::AcceptAnyCertificate;

mod insecure {
    //! `--insecure`: no verification of certificates.

    use std::sync::Arc;

    use rustls::{
        DigitallySignedStruct, Error, SignatureScheme,
        client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        crypto::CryptoProvider,
        pki_types::{CertificateDer, ServerName, UnixTime},
    };

    /// Accepts every certificate; signatures are still verified.
    #[derive(Debug)]
    pub struct AcceptAnyCertificate(pub Arc<CryptoProvider>);

    impl ServerCertVerifier for AcceptAnyCertificate {
        fn verify_server_cert(
            &self,
            _: &CertificateDer<'_>,
            _: &[CertificateDer<'_>],
            _: &ServerName<'_>,
            _: &[u8],
            _: UnixTime,
        ) -> Result<ServerCertVerified, Error> {
            Ok(ServerCertVerified::assertion())
        }

        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            rustls::crypto::verify_tls12_signature(
                message,
                certificate,
                signed,
                &self.0.signature_verification_algorithms,
            )
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            rustls::crypto::verify_tls13_signature(
                message,
                certificate,
                signed,
                &self.0.signature_verification_algorithms,
            )
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.0.signature_verification_algorithms.supported_schemes()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problem::exit;

    #[test]
    fn path_segments_hold_anything() {
        assert_eq!(escape("laptop-1"), "laptop-1");
        assert_eq!(escape("../a b/ü?"), "..%2Fa%20b%2F%C3%BC%3F");
    }

    #[test]
    fn a_missing_policy_is_not_reported_as_a_bug() {
        let client = Client::new(Target::Socket("hsraft.sock".into()), Duration::from_secs(1));
        let body =
            br#"{"message": "acl policy not found", "hsr": "HSR-2104", "why": "none is set", "next": "set one"}"#;
        let problem = client.refused(StatusCode::INTERNAL_SERVER_ERROR, body);
        assert_eq!(problem.page(), "acl policy not found; none is set; set one [HSR-2104]");
    }

    #[tokio::test]
    async fn a_member_that_starts_is_waited_for() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("hsraft.sock");
        #[expect(clippy::disallowed_methods, reason = "the command line has no world")]
        let lock = std::fs::File::create(folder.path().join("LOCK.hsraft")).unwrap();
        lock.try_lock().unwrap();
        let opened = async {
            tokio::time::sleep(Duration::from_millis(150)).await;
            tokio::net::UnixListener::bind(&socket).unwrap()
        };
        let (called, _listener) = tokio::join!(call_local(&socket), opened);
        called.unwrap();
    }

    #[tokio::test]
    async fn an_absent_member_is_unreachable() {
        let folder = tempfile::tempdir().unwrap();
        let client = Client::new(Target::Socket(folder.path().join("none.sock")), Duration::from_secs(1));
        let problem = client.get::<Value>("/version").await.unwrap_err();
        assert_eq!(problem.exit, exit::UNREACHABLE);
        assert!(problem.to_string().contains("hsraft serve"), "{problem}");
    }
}
