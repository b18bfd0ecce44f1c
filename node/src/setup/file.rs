//! The file that `init` writes: short, and the same on every member.

use std::net::IpAddr;

use cli::InitArgs;
use node::{config::member_address::check_name, control::redial, public_address::is_private};
use url::{Host, Url};

use super::service;

/// Behind a proxy members listen where Headscale does.
const BEHIND_PROXY: &str = "0.0.0.0:8080";

pub const HTTPS_PORT: u16 = 443;
pub const STUN_PORT: u16 = 3478;

/// The text, or what about the wishes cannot be. `taken`: those of the optional ports that are in use.
pub fn text(args: &InitArgs, url: &str, is_service: bool, taken: &[u16]) -> Result<String, String> {
    let url = url.trim_end_matches('/');
    let parsed = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let host = parsed.as_ref().and_then(Url::host).map(|host| host.to_owned());
    let (Some(parsed), Some(host)) = (parsed, host) else {
        return Err(format!("{url:?} is not a valid server URL; use a value such as https://hs.example.com"));
    };
    let (is_https, name) = (parsed.scheme() == "https", host.to_string());
    let speaks_tls = is_https && !args.plain_http;
    let port = parsed.port_or_known_default().unwrap_or(443);
    let listen = match &args.listen {
        Some(listen) => listen.clone(),
        None if is_https && args.plain_http => BEHIND_PROXY.to_owned(),
        None if matches!(host, Host::Ipv6(_)) => format!("\"[::]:{port}\""),
        None => format!("0.0.0.0:{port}"),
    };
    if !is_https && args.cert.is_some() {
        return Err(format!("a certificate requires an https URL, but {url} is not one; use https://{name}"));
    }

    let mut lines = vec![
        "# Use the same settings on every member. By default, each member detects its own name and address.".to_owned(),
        "# More settings: /usr/share/doc/hsraft/config.yaml. After a change: hsraft configtest && systemctl reload \
         hsraft"
            .to_owned(),
        format!("server_url: {url}"),
        format!("listen_addr: {listen}"),
    ];
    if is_service {
        lines.push("metrics_listen_addr: 127.0.0.1:9090".into());
        lines.push("grpc_listen_addr: 127.0.0.1:50443".into());
        lines.push("unix_socket: /run/hsraft/hsraft.sock".into());
        lines.push("unix_socket_permission: \"0o770\"".into());
    }
    let mut cluster = Vec::new();
    if speaks_tls && args.cert.is_some() {
        cluster.push(
            "  # The cluster stores this certificate for all members. To replace it: hsraft cluster cert set".into(),
        );
        cluster.push(format!("  certificate_name: {name}"));
    } else if speaks_tls {
        if !is_public(&host) {
            return Err(format!(
                "no public CA issues certificates for {name}; provide your own with --cert FILE --key FILE, or pass \
                 --plain-http if a proxy in front of the members terminates TLS"
            ));
        }
        lines.push(format!("tls_letsencrypt_hostname: {}", name.trim_matches(['[', ']'])));
        if parsed.domain().is_none() && port == HTTPS_PORT {
            lines.push("tls_letsencrypt_challenge_type: TLS-ALPN-01".into());
        }
    } else if !is_https {
        cluster.push("  self_signed_certificate: true".into());
        if !redial::url_allows_redial(url)
            && args.listen.is_none()
            && port != HTTPS_PORT
            && !taken.contains(&HTTPS_PORT)
        {
            cluster.push(format!("  extra_urls: [\"https://{name}\"] # clients that reconnect use port 443"));
        }
    }
    lines.push("dns:".into());
    lines.push(format!("  base_domain: {}", args.base_domain.clone().unwrap_or_else(|| base_domain(&host))));
    lines.extend(["derp:", "  server:", "    enabled: true"].map(String::from));
    let is_local =
        name == "localhost" || name.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    if is_https || !(is_local || taken.contains(&STUN_PORT)) {
        let address = if matches!(host, Host::Ipv6(_)) {
            format!("\"[::]:{STUN_PORT}\"")
        } else {
            format!("0.0.0.0:{STUN_PORT}")
        };
        lines.push(format!("    stun_listen_addr: {address}"));
    }
    if !args.plain_http && args.listen.is_none() {
        cluster.push("  dial_plan: true".into());
    }
    if let Some(name) = &args.name {
        check_name(name)?;
        cluster.push(format!("  name: {name}"));
    }
    if let Some(address) = &args.advertise {
        cluster.push(format!("  peer_advertise_addr: {address:?} # for this host only"));
    }
    if !is_service {
        let folder = args.data_dir.as_deref().unwrap_or(service::DATA.as_ref());
        let folder = std::path::absolute(folder).map_err(|error| error.to_string())?;
        cluster.push(format!("  data_dir: {:?}", folder.display().to_string()));
    }
    if !cluster.is_empty() {
        lines.push("cluster:".into());
        lines.append(&mut cluster);
    }
    Ok(lines.join("\n") + "\n")
}

/// Public names and addresses, as far as one can tell by looking.
fn is_public(host: &Host<String>) -> bool {
    const PRIVATE: [&str; 7] = ["internal", "local", "localhost", "lan", "home", "corp", "test"];
    match host {
        Host::Domain(name) => name.rsplit_once('.').is_some_and(|(_, last)| !PRIVATE.contains(&last)),
        Host::Ipv4(ip) => !is_private((*ip).into()),
        Host::Ipv6(ip) => !is_private((*ip).into()),
    }
}

/// A sibling of the server's name: nodes' names must not hide it.
fn base_domain(host: &Host<String>) -> String {
    let Host::Domain(name) = host else { return "tailnet.internal".into() };
    let above = match name.split_once('.') {
        Some((_, above)) if above.contains('.') => above,
        Some(_) => name.as_str(),
        None => "internal",
    };
    let wanted = format!("tailnet.{above}");
    if wanted == *name { format!("nodes.{above}") } else { wanted }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, path::Path};

    use super::*;
    use api::certificates::MANUAL_CERTIFICATE;
    use node::config;

    fn read(args: &InitArgs, url: &str) -> (String, config::Config) {
        let text = text(args, url, true, &[]).unwrap();
        let around = |_: &Path| config::member_address::MachineContext {
            machine: Some(node::machine::LocalHost { host_name: "hs1".into(), ..Default::default() }),
            resident: None,
        };
        let config =
            config::from_text_at(&text, "c.yaml", Path::new("/etc/hsraft"), &BTreeMap::new(), &|_| None, &around)
                .unwrap();
        assert_eq!(config.warnings, [], "{text}");
        assert_eq!(config.shared, text, "goes to every member as it is");
        assert!(text.lines().count() <= 20, "{text}");
        (text, config)
    }

    #[test]
    fn the_written_file_is_read_without_a_word() {
        let (_, config) = read(&InitArgs::default(), "https://hs.example.com/");
        let options = config.options;
        assert_eq!(options.settings.server_url, "https://hs.example.com");
        assert_eq!(options.settings.base_domain, "tailnet.example.com");
        assert_eq!(options.client_acme.unwrap().request.name, "hs.example.com");
        assert_eq!((options.name.as_str(), options.peer_listen.port()), ("hs1", 7443));
        assert!(options.settings.dial_plan);

        let files = InitArgs { cert: Some("c".into()), key: Some("k".into()), ..InitArgs::default() };
        let request = read(&files, "https://hs.internal:8443").1.options.client_acme.unwrap().request;
        assert_eq!((request.name.as_str(), request.directory.as_str()), ("hs.internal", MANUAL_CERTIFICATE));
    }

    #[test]
    fn a_proxy_or_no_tls_at_all() {
        let behind = InitArgs { plain_http: true, ..InitArgs::default() };
        let text = text(&behind, "https://hs.example.com", true, &[]).unwrap();
        assert!(text.contains("listen_addr: 0.0.0.0:8080") && !text.contains("letsencrypt"), "{text}");
        let (_, config) = read(&InitArgs::default(), "http://10.0.0.1:8080");
        assert_eq!(config.options.client_listen.port(), 8080);
        assert!(config.options.client_acme.is_none() && config.options.relay.unwrap().advertise);
    }

    #[test]
    fn a_public_address_is_enough() {
        for host in ["203.0.113.1", "[2001:db8::7]"] {
            let options = read(&InitArgs::default(), &format!("http://{host}:8080")).1.options;
            assert!(options.self_signed && options.settings.dial_plan);
            assert_eq!(options.extra_ports()[0].port(), 443);
            let acme = read(&InitArgs::default(), &format!("https://{host}")).1.options.client_acme.unwrap();
            assert_eq!((&*acme.request.name, acme.plain_listen), (host.trim_matches(['[', ']']), None));
        }
        let text = text(&InitArgs::default(), "http://203.0.113.1:8080", true, &[443, 3478]).unwrap();
        assert!(!text.contains("extra_urls") && !text.contains("stun"), "{text}");
    }

    #[test]
    fn what_cannot_be_is_told_with_what_can() {
        let message = |args: &InitArgs, url: &str| text(args, url, true, &[]).unwrap_err();
        assert!(message(&InitArgs::default(), "hs.example.com").contains("https://hs.example.com"));
        assert!(message(&InitArgs::default(), "https://10.0.0.1").contains("--cert FILE --key FILE"));
        let cert = InitArgs { cert: Some("c".into()), ..InitArgs::default() };
        assert!(message(&cert, "http://hs.example.com").contains("use https://hs.example.com"));
        let name = InitArgs { name: Some("My Host".into()), ..InitArgs::default() };
        assert!(message(&name, "https://hs.example.com").contains("not a valid member name"));
    }

    #[test]
    fn nodes_do_not_hide_the_server() {
        for (host, domain) in [
            ("hs.example.com", "tailnet.example.com"),
            ("example.com", "tailnet.example.com"),
            ("tailnet.example.com", "nodes.example.com"),
            ("hs", "tailnet.internal"),
        ] {
            assert_eq!(base_domain(&Host::Domain(host.into())), domain);
        }
        assert_eq!(base_domain(&Host::Ipv4([10, 0, 0, 1].into())), "tailnet.internal");
    }
}
