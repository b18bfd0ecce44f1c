//! The proxy that requests to the outside take: `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, as other programs read them.
//! Members speak to each other directly.

use std::{collections::BTreeMap, io, net::IpAddr, sync::OnceLock};

use base64::{Engine, prelude::BASE64_STANDARD};
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use url::{Host, Url};
use world::{BoxStream, World};

/// A proxy's answer to CONNECT.
const HEAD_BYTES_MAX: usize = 8 << 10;

/// The proxies of a process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxySettings {
    http: Option<Url>,
    https: Option<Url>,
    /// Hosts that are reached directly, in lower case.
    direct: Vec<String>,
}

static OF_PROCESS: OnceLock<ProxySettings> = OnceLock::new();

/// Takes the settings of the environment, once for the whole process.
pub fn use_environment(env: &BTreeMap<String, String>) {
    let _ = OF_PROCESS.set(ProxySettings::from_env(env));
}

/// Without [`use_environment`], as in simulations: none.
pub fn of_process() -> &'static ProxySettings {
    OF_PROCESS.get_or_init(ProxySettings::default)
}

impl ProxySettings {
    /// Both spellings of each variable; the small one wins, as in curl.
    pub fn from_env(env: &BTreeMap<String, String>) -> ProxySettings {
        let read = |name: &str| {
            let text = env.get(&name.to_lowercase()).or_else(|| env.get(name))?.trim();
            (!text.is_empty()).then(|| text.to_owned())
        };
        let proxy = |name: &str| {
            let (name, text) = [name, "ALL_PROXY"].into_iter().find_map(|name| Some((name, read(name)?)))?;
            let text = if text.contains("://") { text } else { format!("http://{text}") };
            let url = Url::parse(&text).ok().filter(|url| url.host_str().is_some());
            if url.is_none() {
                tracing::warn!(
                    "{name} is ignored because {:?} is not a URL; use http://host:port, and encode /, # and ? in a \
                     password as %2F, %23 and %3F",
                    api::secrets::without_credentials(&text)
                );
            }
            url
        };
        let direct = read("NO_PROXY").unwrap_or_default().to_lowercase();
        let direct = direct.split([',', ' ']).filter(|host| !host.is_empty()).map(str::to_owned).collect();
        ProxySettings { http: proxy("HTTP_PROXY"), https: proxy("HTTPS_PROXY"), direct }
    }

    /// None: the request goes there directly.
    pub fn for_url(&self, url: &Url) -> Option<&Url> {
        let proxy = if url.scheme() == "https" { &self.https } else { &self.http };
        proxy.as_ref().filter(|_| !self.is_direct(url))
    }

    fn is_direct(&self, url: &Url) -> bool {
        let (name, ip): (String, Option<IpAddr>) = match url.host() {
            Some(Host::Domain(name)) => (name.to_lowercase(), None),
            Some(Host::Ipv4(ip)) => (ip.to_string(), Some(ip.into())),
            Some(Host::Ipv6(ip)) => (ip.to_string(), Some(ip.into())),
            None => return true,
        };
        if name == "localhost" || ip.is_some_and(|ip| ip.is_loopback()) {
            return true;
        }
        let port = url.port_or_known_default().map(|port| format!(":{port}")).unwrap_or_default();
        self.direct.iter().any(|entry| {
            let entry = entry.strip_suffix(&port).filter(|host| !host.is_empty()).unwrap_or(entry);
            match (
                ip,
                entry.trim_matches(['[', ']']).parse::<IpNet>(),
                entry.trim_matches(['[', ']']).parse::<IpAddr>(),
            ) {
                _ if entry == "*" => true,
                (Some(ip), Ok(network), _) => network.contains(&ip),
                (Some(ip), _, Ok(other)) => ip == other,
                (Some(_), ..) => false,
                (None, ..) => {
                    let domain = entry.trim_start_matches("*.").trim_start_matches('.');
                    name.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
                }
            }
        })
    }
}

/// The value of `Authorization` or `Proxy-Authorization` for a URL with `user:password@`.
pub fn authorization(url: &Url) -> Option<String> {
    let (user, password) = credentials(url)?;
    Some(format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}"))))
}

/// The user name and the password of a URL, without percent-encoding. One of them may be empty.
pub fn credentials(url: &Url) -> Option<(String, String)> {
    let plain = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let is_given = !url.username().is_empty() || url.password().is_some();
    is_given.then(|| (plain(url.username()), plain(url.password().unwrap_or_default())))
}

/// A connection to the proxy.
pub async fn connect(proxy: &Url, world: &World) -> io::Result<BoxStream> {
    if proxy.scheme() != "http" {
        let why = format!("the proxy URL starts with {}://, but only http:// is supported", proxy.scheme());
        return Err(io::Error::new(io::ErrorKind::Unsupported, why));
    }
    let (host, port) = (proxy.host_str().unwrap_or_default(), proxy.port().unwrap_or(80));
    let connected = world.net.connect(&format!("{host}:{port}")).await;
    connected.map_err(|error| io::Error::new(error.kind(), format!("the proxy {host}:{port}: {error}")))
}

/// A connection through the proxy to `host:port`.
pub async fn tunnel(proxy: &Url, to: &str, world: &World) -> io::Result<BoxStream> {
    let mut stream = connect(proxy, world).await?;
    let credentials = authorization(proxy).map(|value| format!("Proxy-Authorization: {value}\r\n")).unwrap_or_default();
    stream.write_all(format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\n{credentials}\r\n").as_bytes()).await?;
    let mut head = Vec::new();
    // Byte by byte: what follows belongs to the other end.
    while !head.ends_with(b"\r\n\r\n") {
        if head.len() == HEAD_BYTES_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the proxy's response is too long"));
        }
        head.push(stream.read_u8().await?);
    }
    let status = String::from_utf8_lossy(&head).lines().next().unwrap_or_default().to_owned();
    match status.split(' ').nth(1) {
        Some(code) if code.starts_with('2') => Ok(stream),
        _ => Err(io::Error::other(format!("the proxy refused the connection to {to}: {status}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> ProxySettings {
        let env = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        ProxySettings::from_env(&env)
    }

    #[test]
    fn what_goes_directly_is_as_everywhere() {
        let no_proxy = "example.com, .corp.net,10.0.0.0/8,192.0.2.7,idp.test:8443";
        let all = settings(&[("HTTPS_PROXY", "proxy:3128"), ("http_proxy", "http://plain:80"), ("NO_PROXY", no_proxy)]);
        let by = |url: &str| all.for_url(&Url::parse(url).unwrap()).and_then(|proxy| proxy.host_str());
        for direct in [
            "https://example.com/x",
            "https://a.example.com",
            "https://hs.corp.net",
            "https://10.1.2.3",
            "http://192.0.2.7",
            "https://idp.test:8443",
            "https://localhost:8080",
            "http://127.0.0.1:1",
            "http://[::1]:1",
        ] {
            assert_eq!(by(direct), None, "{direct}");
        }
        for url in ["https://notexample.com", "https://192.0.2.8", "https://idp.test"] {
            assert_eq!(by(url), Some("proxy"), "{url}");
        }
        assert_eq!(by("http://other.net"), Some("plain"));
        assert_eq!(settings(&[]).for_url(&Url::parse("https://x.net").unwrap()), None);
        let everything = settings(&[("ALL_PROXY", "http://p"), ("NO_PROXY", "*")]);
        assert_eq!(everything.for_url(&Url::parse("https://x.net").unwrap()), None);
    }

    #[test]
    fn credentials_of_a_proxy_are_decoded() {
        let proxy = Url::parse("http://ann:p%40ss+w&x@proxy:3128").unwrap();
        assert_eq!(authorization(&proxy).unwrap(), format!("Basic {}", BASE64_STANDARD.encode("ann:p@ss+w&x")));
        let nameless = Url::parse("http://:word@proxy").unwrap();
        assert_eq!(authorization(&nameless).unwrap(), format!("Basic {}", BASE64_STANDARD.encode(":word")));
        assert_eq!(authorization(&Url::parse("http://proxy").unwrap()), None);
    }
}
