//! Whole files, and what becomes of them.

use state_machine::{AcmeChallengeKind, CertificateRequest};

use super::*;
use crate::observe::LogFormat;

mod headscale;

fn read(text: &str) -> Result<Config, ConfigError> {
    from_text(text, "c.yaml", Path::new("/etc/hsraft"), &BTreeMap::new(), &|_| None)
}

fn problems(text: &str) -> String {
    read(text).expect_err("refused").to_string()
}

const ACME: &str = "server_url: https://hs.example.com\nlisten_addr: :443\ndns: {magic_dns: false}\n\
    tls_letsencrypt_hostname: HS.example.com\n";

#[test]
fn a_certificate_is_fetched_as_headscale_would() {
    let config = read(ACME).unwrap();
    let acme = config.options.client_acme.unwrap();
    assert_eq!(acme.plain_listen, Some("[::]:80".parse().unwrap()));
    let (directory, email) = (keys::key("acme_url").default.to_owned(), String::new());
    let request =
        CertificateRequest { name: "hs.example.com".into(), directory, email, challenge: AcmeChallengeKind::Http01 };
    assert_eq!(acme.request, request);
    assert!(config.warnings.is_empty(), "{:?}", config.warnings);
    assert!(config.options.grpc_listen.is_some(), "with TLS gRPC has its port");

    let all =
        "tls_letsencrypt_challenge_type: TLS-ALPN-01\nacme_url: https://ca.example/dir\nacme_email: a@example.com\n";
    let acme = read(&format!("{ACME}{all}")).unwrap().options.client_acme.unwrap();
    assert_eq!((acme.request.challenge, acme.plain_listen), (AcmeChallengeKind::TlsAlpn01, None));
    assert_eq!(
        (acme.request.directory.as_str(), acme.request.email.as_str()),
        ("https://ca.example/dir", "a@example.com")
    );
    let other = read(&format!("{ACME}tls_letsencrypt_listen: 127.0.0.1:8085\n")).unwrap();
    assert!(other.warnings.iter().any(|warning| warning.to_string().contains("port 80")), "{:?}", other.warnings);

    // Headscale's sample file has the key with nothing in it.
    let empty = "server_url: http://hs.example.com\ndns: {magic_dns: false}\ntls_letsencrypt_hostname: \"\"\n\
                 acme_email: \"\"\n";
    let empty = read(empty).unwrap();
    assert!(empty.options.client_acme.is_none());
    for (line, why) in [
        ("tls_letsencrypt_challenge_type: DNS-02", "not one of HTTP-01, TLS-ALPN-01, DNS-01"),
        ("tls_letsencrypt_challenge_type: DNS-01", "missing, but required for DNS-01"),
        ("tls_letsencrypt_challenge_type: DNS-01\nacme_dns: {provider: alidns}", "required for this provider"),
        ("tls_letsencrypt_challenge_type: DNS-01\nacme_dns: {provider: cloudflare, zone: a.org}", "not a zone that"),
        ("tls_cert_path: a\ntls_key_path: b", "conflicts with tls_cert_path"),
        ("acme_url: nonsense", "not the URL of an ACME directory"),
        ("tls_letsencrypt_listen: nonsense", "use a value such as :80"),
    ] {
        assert!(problems(&format!("{ACME}{line}\n")).contains(why), "{line}");
    }
    for name in ["hs", "10.0.0.1", "*.example.com", "https://hs.example.com"] {
        let text = ACME.replace("HS.example.com", &format!("{name:?}"));
        assert!(problems(&text).contains("is not a valid DNS name"), "{name}");
    }
}

const GOOD: &str = "\
server_url: https://hs.example.com
listen_addr: :8443
metrics_listen_addr: 127.0.0.1:9090
tls_cert_path: cert.pem
tls_key_path: key.pem
prefixes:
  v4: 100.64.10.0/12
  v6: fd7a:115c:a1e0::/48
dns:
  base_domain: ts.example.net.
  nameservers:
    global: [1.1.1.1, nonsense]
    split:
      corp.example.com: [10.0.0.53]
node:
  expiry: 180d
derp:
  server:
    enabled: true
    stun_listen_addr: 0.0.0.0:3478
cluster:
  name: hs2
  data_dir: data
  peer_listen_addr: 10.0.0.2:50444
  timing: wan
";

#[test]
fn a_good_file_is_read() {
    let config = read(GOOD).unwrap();
    let options = config.options;
    assert_eq!(options.name, "hs2");
    assert_eq!(options.data_dir, Path::new("/etc/hsraft/data"));
    assert_eq!(options.client_listen.to_string(), "[::]:8443");
    assert_eq!(options.peer_advertise, "10.0.0.2:50444");
    assert_eq!(options.client_tls.as_ref().unwrap().cert, Path::new("/etc/hsraft/cert.pem"));
    assert_eq!(options.unix_socket.as_deref(), Some(Path::new("/etc/hsraft/data/hsraft.sock")));
    let settings = options.settings;
    assert_eq!(settings.prefix_v4.unwrap().to_string(), "100.64.0.0/12");
    assert_eq!(settings.base_domain, "ts.example.net");
    assert_eq!(settings.nameservers, ["1.1.1.1"]);
    assert!(settings.override_local_dns);
    assert_eq!(settings.split_dns["corp.example.com"], ["10.0.0.53"]);
    assert_eq!(settings.node_expiry_secs, 180 * 86_400);
    let relay = options.relay.unwrap();
    assert_eq!((relay.host_name.as_str(), relay.port), ("hs.example.com", Some(443)));
    assert_eq!(options.grpc_listen.unwrap().to_string(), "[::]:50443");
    assert!(!options.grpc_insecure);
    let lines: Vec<_> = config.warnings.iter().map(|warning| warning.line).collect();
    assert_eq!(lines, [Some(12), Some(7)], "{:?}", config.warnings);
}

#[test]
fn contradictions_stop_with_line_and_fix() {
    let cases = [
        ("server_url: ftp://x\n", "c.yaml:1: server_url: \"ftp://x\" must start with https://"),
        ("listen_addr: 8080\n", "c.yaml:1: listen_addr: \"8080\" is not an address with a port"),
        ("tls_cert_path: x\n", "c.yaml:1: tls_cert_path: requires tls_key_path"),
        ("prefixes:\n  v4: fd00::/8\n", "c.yaml:2: prefixes.v4: fd00::/8 belongs to the other address family"),
        ("dns:\n  override_local_dns: true\n", "c.yaml:2: dns.override_local_dns: clients would have no resolver"),
        ("server_url: http://a.b.c\ndns:\n  base_domain: b.c\n", "c.yaml:3: dns.base_domain: contains the host"),
        ("cluster:\n  timing: fast\n", "c.yaml:2: cluster.timing: \"fast\" is not one of"),
        ("cluster:\n  peer_listen_addr: 0.0.0.0:1\n", "c.yaml:2: cluster.peer_listen_addr: listens on all addresses"),
        (
            "node:\n  ephemeral:\n    inactivity_timeout: 60s\n",
            "c.yaml:3: node.ephemeral.inactivity_timeout: must be longer",
        ),
        ("ip_prefixes: [x]\n", "c.yaml:1: ip_prefixes: cannot parse \"x\""),
        ("policy:\n  path: p.json\n", "c.yaml:2: policy.path: cannot read p.json"),
        ("", "c.yaml: server_url: missing"),
    ];
    for (text, expected) in cases {
        let message = problems(text);
        assert!(message.contains(expected), "{text:?} told:\n{message}");
    }
}

#[test]
fn certificates_of_nodes_have_two_ways_out() {
    use state_machine::NodeCertificateMode;
    let base = "server_url: https://hs.example.com:8443\ndns: {base_domain: ts.example.com}\n";
    let config = |section: &str| {
        let open = |path: &Path| (path == Path::new("tsig")).then(|| Ok(format!("{}\n", "QUJD".repeat(8))));
        let text = format!("{base}cluster:\n  cert_dns:\n{section}");
        from_text(&text, "c.yaml", Path::new(""), &BTreeMap::new(), &open)
    };
    let off = read(base).unwrap().options;
    assert!(off.settings.node_certificates.is_off() && off.cert_dns == crate::options::CertDnsOptions::default());

    let answer = config("    mode: answer\n    listen_addr: 0.0.0.0:53\n").unwrap().options;
    assert_eq!(answer.settings.node_certificates, NodeCertificateMode::Answered);
    assert_eq!(answer.cert_dns.listen, Some("0.0.0.0:53".parse().unwrap()));
    assert_eq!(answer.cert_dns.name_servers, ["hs.example.com"], "where clients go, DNS can go");

    let whole = "    mode: update\n    update_server: ns1.example.com\n    update_zone: example.com.\n    \
                 tsig_key_name: hsraft.\n    tsig_secret_path: tsig\n";
    let update = config(whole).unwrap().options;
    assert_eq!(update.settings.node_certificates, NodeCertificateMode::Updated);
    let server = update.cert_dns.update.unwrap();
    assert_eq!((server.server.as_str(), server.zone.as_str()), ("ns1.example.com:53", "example.com"));
    assert_eq!((server.key_name.as_str(), server.secret.0.len()), ("hsraft", 24));
    assert!(!format!("{server:?}").contains("65"), "secrets are not shown");

    let cases = [
        ("    mode: maybe\n", "c.yaml:5: cluster.cert_dns.mode: \"maybe\" is not one of off, answer, update"),
        ("    mode: update\n", "cluster.cert_dns.update_server: missing"),
        ("    mode: answer\n    listen_addr: here\n", "cluster.cert_dns.listen_addr: \"here\" is not an address"),
        (
            "    mode: answer\n    name_servers: [a b]\n",
            "cluster.cert_dns.name_servers: \"a b\" is not a valid DNS name",
        ),
    ];
    for (section, expected) in cases {
        let message = config(section).expect_err("refused").to_string();
        assert!(message.contains(expected), "{section:?} told:\n{message}");
    }
    let changed = [
        ("ns1.example.com\n", "http://x\n", "cluster.cert_dns.update_server: \"http://x\" is not host:port"),
        ("example.com.\n", "other.example\n", "cluster.cert_dns.update_zone: \"other.example\" is not a zone"),
        ("hsraft.\n", "\"\"\n", "cluster.cert_dns.tsig_key_name: missing"),
        ("tsig_secret_path: tsig", "tsig_secret_path: t", "cluster.cert_dns.tsig_secret_path: cannot read t"),
        ("tsig_secret_path: tsig", "tsig_secret: \"?\"", "cluster.cert_dns.tsig_secret: is not base64"),
        ("tsig_secret_path: tsig", "tsig_secret: QUJD", "cluster.cert_dns.tsig_secret: is shorter than 16 bytes"),
        ("    tsig_secret_path: tsig\n", "", "cluster.cert_dns.tsig_secret_path: missing"),
    ];
    for (from, to, expected) in changed {
        let message = config(&whole.replace(from, to)).expect_err("refused").to_string();
        assert!(message.contains(expected), "{to:?} told:\n{message}");
    }
    let message = problems("server_url: http://x\ndns: {magic_dns: false}\ncluster:\n  cert_dns: {mode: answer}\n");
    assert!(message.contains("cluster.cert_dns.mode: requires dns.base_domain"), "{message}");
    let odd = config("    mode: off\n    listen_addr: 0.0.0.0:53\n").unwrap().warnings;
    let message = |text: &str| odd.iter().any(|one| one.to_string().contains(text));
    assert!(message("has no effect while cluster.cert_dns.mode is off"), "{odd:?}");
}

#[test]
fn maps_come_from_files_and_urls() {
    let text = "server_url: http://x\ndns: {magic_dns: false}\nderp:\n  urls: [https://maps.example.com/derp.json]\n  \
                paths: [a.yaml, b.yaml]\n  update_frequency: 24h\n";
    let read = |path: &Path| match path.to_str() {
        Some("a.yaml") => Some(Ok("regions: {1: {regioncode: a}, 2: {regioncode: b}}".to_owned())),
        _ => Some(Ok("regions: {1: null, 3: {regioncode: c}}".to_owned())),
    };
    let derp = from_text(text, "c.yaml", Path::new(""), &BTreeMap::new(), &read).unwrap().options.derp;
    assert_eq!((derp.urls[0].as_str(), derp.every.as_secs()), ("https://maps.example.com/derp.json", 86_400));
    let codes: Vec<String> = derp.fixed_regions().into_iter().map(|region| region.code).collect();
    assert_eq!(codes, ["b", "c"]);
    assert_eq!(derp.fixed[&1], None, "takes a fetched one away too");
    let message = problems("server_url: http://x\ndns: {magic_dns: false}\nderp:\n  urls: [ftp://x/y]\n");
    assert!(message.contains("c.yaml:4: derp.urls: \"ftp://x/y\" must start with https://"), "{message}");
}

/// The one sample is also what an operator copies.
#[test]
fn the_sample_is_read_without_a_word() {
    let config = read(&reference::sample()).unwrap();
    assert_eq!(config.warnings, []);
    let relay = config.options.relay.unwrap();
    assert_eq!((relay.host_name.as_str(), relay.port), ("hs.example.com", Some(443)));
    assert_eq!(config.options.unix_socket_mode, 0o770);
    assert_eq!(config.options.settings.extra_records.len(), 1);
}

#[test]
fn the_grpc_port_needs_tls_or_leave() {
    let with = |more: &str| {
        let text = format!("server_url: http://127.0.0.1:8080\ndns: {{magic_dns: false}}\n{more}");
        let options = read(&text).unwrap().options;
        (options.grpc_listen.map(|addr| addr.to_string()), options.grpc_insecure)
    };
    assert_eq!(with(""), (None, false));
    assert_eq!(with("grpc_listen_addr: 127.0.0.1:1\n"), (None, false));
    let open = "grpc_listen_addr: 127.0.0.1:1\ngrpc_allow_insecure: true\n";
    assert_eq!(with(open), (Some("127.0.0.1:1".into()), true));
}

#[test]
fn a_laboratory_relay_needs_no_names() {
    let text = "server_url: http://127.0.0.1:8080\ndns: {magic_dns: false}\ncluster:\n  derp_listen_addr: 127.0.0.1:0\n  derp_insecure_for_tests: true\n";
    let relay = read(text).unwrap().options.relay.unwrap();
    assert_eq!(
        (relay.host_name.as_str(), relay.ipv4.as_str(), relay.ipv6.as_str()),
        ("127.0.0.1", "127.0.0.1", "none")
    );
    assert_eq!(relay.port, None);
}

#[test]
fn a_file_is_read_as_editors_save_it() {
    let folder = tempfile::tempdir().unwrap();
    let (path, disk) = (folder.path().join("config.yaml"), world::real::world().disk);
    let text = "server_url: https://hs.example.com\r\nlisten_addr: :8080\r\ndns: {magic_dns: false}\r\n\
                policy: {mode: Database}\r\nprefixes: {allocation: Random}\r\ncluster: {timing: WAN}\r\n";
    let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in
        [text.as_bytes().to_vec(), [b"\xef\xbb\xbf", text.as_bytes()].concat(), [b"\xff\xfe", &wide[..]].concat()]
    {
        disk.write(&path, &bytes).unwrap();
        let config = load(&path, &BTreeMap::new(), &*disk).unwrap();
        assert_eq!(config.options.timing, Timing::wan());
        assert_eq!(config.options.settings.server_url, "https://hs.example.com");
    }
    disk.write(&path, b"server_url: https://hs.example.com\n# b\xf6se\n").unwrap();
    let refused = load(&path, &BTreeMap::new(), &*disk).unwrap_err();
    let ConfigError::Unreadable { source, .. } = &refused else { panic!("{refused}") };
    assert!(source.to_string().starts_with("line 2 is not valid UTF-8"), "{source}");
    assert_eq!(problems("```\nserver_url: x\n").lines().count(), 1, "nothing but the cause");
}

/// `UPDATE=1 cargo test -p server config` writes both files anew.
#[test]
#[expect(clippy::disallowed_methods, reason = "a test reads and writes its own pages")]
fn the_sample_and_the_page_are_the_table() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for (name, text) in
        [("deploy/config/config.yaml", reference::sample()), ("docs/reference/configuration.md", reference::page())]
    {
        let path = root.join(name);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        assert_eq!(std::fs::read_to_string(&path).unwrap_or_default(), text, "UPDATE=1 writes {name} anew");
    }
}

#[test]
fn every_declared_key_is_read_and_its_default_is_a_value() {
    let base = "server_url: https://hs.example.com\ndns: {base_domain: ts.example.net}\n";
    let all = format!(
        "{base}derp: {{server: {{enabled: true}}}}\noidc: {{issuer: https://idp.example.com, client_id: hs}}\nprefixes: {{v4: \
         100.64.0.0/10, v6: fd7a:115c:a1e0::/48}}\ntls_cert_path: a\ntls_key_path: b\n"
    );
    let update = "cluster: {cert_dns: {mode: update, update_server: ns1.example.com, tsig_key_name: k, tsig_secret: \
                  QUJDQUJDQUJDQUJDQUJDQUJD}}\n";
    let read = |text: &str| read(text).unwrap_or_else(|error| panic!("{error}"));
    let files = [read(&all), read(&format!("{all}{update}")), read(ACME)];
    let asked: std::collections::BTreeSet<&str> = files.iter().flat_map(|config| config.values.keys()).collect();
    let declared: std::collections::BTreeSet<&str> = keys::KEYS.iter().map(|key| key.path).collect();
    assert_eq!(declared.difference(&asked).collect::<Vec<_>>(), Vec::<&&str>::new(), "declared and never read");

    let options = read(base).options;
    assert_eq!((options.space, options.snapshot_every), (raft::SpaceLimits::default(), 10_000));
    assert_eq!(options.derp.every, crate::options::DerpMapOptions::default().every);
    let settings = options.settings;
    let own = |settings: &state_machine::Settings| (settings.server_url.clone(), settings.base_domain.clone());
    assert_eq!(own(&settings), ("https://hs.example.com".to_owned(), "ts.example.net".to_owned()));
    let bare = state_machine::Settings { server_url: String::new(), base_domain: String::new(), ..settings };
    assert_eq!(bare, state_machine::Settings::default());
}

#[test]
fn what_waits_for_a_restart_is_named() {
    let old = GOOD.replace("  timing: wan\n", "  timing: wan\n  auto_remove_after: 24h\n");
    let running = read(&old).unwrap();
    let waits = |from: &str, to: &str| {
        assert!(old.contains(from), "{from}");
        running.values.needs_restart(&read(&old.replace(from, to)).unwrap())
    };
    assert_eq!(waits("timing: wan", "timing: lan"), ["cluster.timing"]);
    assert_eq!(waits("data_dir: data", "data_dir: other"), ["cluster.data_dir"]);
    // Another spelling, another file of the same certificate and what the cluster shares are no reason.
    for (from, to) in [("24h", "1d"), ("cert.pem", "new.pem"), ("180d", "90d"), ("ts.example.net.", "other.net")] {
        assert_eq!(waits(from, to), Vec::<&str>::new(), "{from}");
    }
    assert_eq!(waits("tls_cert_path: cert.pem\ntls_key_path: key.pem\n", ""), ["tls_cert_path", "tls_key_path"]);
    assert_eq!(waits("    enabled: true\n", "    enabled: true\n    ipv4: 10.0.0.2\n"), ["derp.server.ipv4"]);
    // Clients are told the relay's name once, at the start.
    assert_eq!(waits("https://hs.example.com", "https://new.example.com"), ["cluster.derp_host_name"]);
    let secret = "oidc: {issuer: https://idp.example.com, client_id: hs, client_secret: hidden-1}\n";
    let one = read(&format!("{old}{secret}")).unwrap();
    let two = read(&format!("{old}{}", secret.replace("hidden-1", "hidden-2"))).unwrap();
    assert_eq!(one.values.needs_restart(&two), ["oidc.client_secret"]);
    assert!(!format!("{:?}", one.values).contains("hidden"));
}

/// What files said before there was a table.
#[test]
fn empty_values_and_unused_keys_mean_what_they_always_did() {
    let base = "server_url: https://hs.example.com\ndns: {base_domain: ts.example.net}\n";
    let with = |more: &str| read(&format!("{base}{more}")).unwrap_or_else(|error| panic!("{more}: {error}"));
    let prefixes = |more: &str| {
        let settings = with(more).options.settings;
        (settings.prefix_v4.is_some(), settings.prefix_v6.is_some())
    };
    assert_eq!(prefixes("prefixes: {v4: '', v6: 'fd7a:115c:a1e0::/48'}\n"), (false, true));
    assert_eq!(prefixes("prefixes: {v4: 100.64.0.0/10}\n"), (true, false));
    assert_eq!(prefixes("prefixes: {allocation: Random}\n"), (true, true));
    with("derp: {auto_update_enabled: false, update_frequency: never}\n");
    with("oidc: {issuer: https://idp.example.com, client_id: hs, pkce: {enabled: false, method: none}}\n");
    let odd = with("log: {format: xml}\n");
    assert!(
        odd.log.format == LogFormat::Text && odd.warnings.iter().any(|one| one.text.contains("neither text nor json"))
    );
    assert_eq!(with("log: {format: JSON}\n").log.format, LogFormat::Json);
    let as_released = with("log: {format: json}\ndatabase: {type: sqlite}\n");
    assert_eq!(as_released.log.format, LogFormat::Json);
    assert!(as_released.warnings.iter().any(|one| one.text.contains("log.json_style: headscale")));
    let old = "log: {format: json}\nephemeral_node_inactivity_timeout: 30m\n";
    for text in [old, &migrate::migrate(old).unwrap().text] {
        assert_eq!(with(text).log.format, LogFormat::HeadscaleJson, "{text}");
    }
    let secret =
        "cluster: {cert_dns: {mode: update, update_server: ns1.example.com, tsig_key_name: k, tsig_secret: ''}}\n";
    assert!(problems(&format!("{base}{secret}")).contains("tsig_secret_path: missing"));
}

#[test]
fn named_files_are_read_as_saved_or_refused_with_cause_and_line() {
    let (folder, disk) = (tempfile::tempdir().unwrap(), world::real::world().disk);
    let with = |keys: &str, bytes: &[u8]| {
        disk.write(&folder.path().join("named"), bytes).unwrap();
        let text = format!("server_url: https://hs.example.com\ndns: {{base_domain: ts.example.net}}\n{keys}\n");
        parse(&text, &folder.path().join("c.yaml"), &BTreeMap::new(), &*disk).map_err(|error| error.to_string())
    };
    let map = "derp: {paths: [named]}";
    let tsig = "cluster: {cert_dns: {mode: Update, update_server: ns, tsig_key_name: k, tsig_secret_path: named}}";
    let key = format!("key \"secret\" {{\r\n\talgorithm HMAC-SHA256;\r\n\tsecret \"{}\";\r\n}};\r\n", "QUJD".repeat(8));
    let wide: Vec<u8> = format!("\u{feff}{key}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(with(tsig, &wide).unwrap().options.cert_dns.update.unwrap().secret.0, b"ABC".repeat(8));
    for (keys, bytes, message) in [
        (map, &b"regions:\n  1: {regionname: \xb1\xb1}\n"[..], "cannot read named: line 2 is not valid UTF-8"),
        (map, "regions:\n\u{a0} 1: {}\n".as_bytes(), "named:2: this is a no-break space"),
        (map, b"regions:\n\t1: {}\n", "named:2: is indented with a tab"),
        (map, b"```yaml\nregions: {}\n```\n", "named:1: ``` is Markdown"),
        (tsig, key.replace("256", "512").as_bytes(), "only hmac-sha256"),
        (tsig, b"```\nQUJD\n```\n", "line 1: ``` is Markdown"),
    ] {
        let refused = with(keys, bytes).expect_err(message);
        assert!(refused.contains(message), "{refused}");
    }
}

#[test]
fn unknown_keys_below_oidc_are_noted_and_do_not_stop_a_start() {
    let file = |more: &str| format!("{ACME}oidc:\n  issuer: https://idp.example.com\n  client_id: hs\n{more}\n");
    for (more, name, advice) in [
        ("  allowed_group: [dev]", "oidc.allowed_group", "did you mean oidc.allowed_groups?"),
        ("  console: {admins: [a@example.com]}", "oidc.console.admins", "did you mean oidc.console.admin?"),
        ("  something_else_entirely:", "oidc.something_else_entirely", "remove it"),
        ("allowed_users: [a@example.com]", "allowed_users", "did you mean oidc.allowed_users?"),
    ] {
        let config = read(&file(more)).unwrap();
        let text = config.misspelled[0].to_string();
        assert!(text.starts_with(&format!("c.yaml:8: unknown key {name}: ")) && text.ends_with(advice), "{text}");
        assert_eq!(config.options.oidc.unwrap().misspelled, [name]);
    }
    for more in
        ["  domain_map: {'.*': a}", "  enabled: true", "  expiry: 1d", "  extra_params: {any: thing}", "unknown: 1"]
    {
        assert!(read(&file(more)).unwrap().misspelled.is_empty(), "{more}");
    }
    assert_eq!(read(&format!("{ACME}oidc: {{isuer: https://idp.example.com}}")).unwrap().misspelled.len(), 1);

    let names = ["HEADSCALE_OIDC_ALLOWED_GROUP", "HEADSCALE_OIDC_ALLOWED_USERS", "HEADSCALE_OIDC_PORT"];
    let env = names.map(|name| (name.to_owned(), "x".to_owned())).into();
    let config = from_text(&file(""), "c.yaml", Path::new("/"), &env, &|_| None).unwrap();
    assert!(config.misspelled[0].text.ends_with("did you mean HEADSCALE_OIDC_ALLOWED_GROUPS?"));
    assert_eq!(config.options.oidc.unwrap().misspelled, names[..1]);
}
