//! Files and variables as Headscale's users write them.

use super::*;

const BASE: &str = "server_url: http://hs.example.com\n";

fn with(text: &str, env: &[(&str, &str)]) -> Config {
    let env = env.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let open = |path: &Path| Some(Ok(if path.ends_with("empty") { "" } else { "{}" }.to_owned()));
    let config = from_text(&format!("{BASE}{text}"), "c.yaml", Path::new(""), &env, &open);
    config.unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn warnings(config: &Config) -> String {
    config.warnings.iter().map(|warning| format!("{warning}\n")).collect()
}

#[test]
fn every_spelling_of_a_file_gives_the_same_settings() {
    let plain = "\
dns:
  base_domain: xn--bcher-kva.example
  nameservers: {global: [1.1.1.1, '2001:db8::53'], split: {corp.example: [10.0.0.53]}}
  extra_records: [{name: wiki, type: A, value: 100.64.0.9}, {name: git, type: CNAME, value: prod-1}]
node: {ephemeral: {inactivity_timeout: 2h}}
taildrop: {enabled: false}
prefixes: {v4: 100.64.0.0/16}
";
    let expected = with(plain, &[]).options.settings;
    assert_eq!((expected.extra_records.len(), expected.dns_aliases["git"].as_str()), (1, "prod-1"));

    let loose = "\
DNS:
  <<: {Base_Domain: ' Bücher.Example.', search_domains: ''}
  nameservers.global: 1.1.1.1:53 [2001:DB8::53]
  extra_records: [{Name: Wiki., Value: 100.64.0.9}, {name: git, type: cname, value: Prod-1}]
dns.nameservers.split.Corp.Example.: 10.0.0.53
node.ephemeral.inactivity_timeout: 120m
taildrop: {enabled: 'off'}
prefixes: {v4: 100.64.0.0/16, v6: , allocation: []}
oidc: []
logtail:
";
    let config = with(loose, &[]);
    assert_eq!((warnings(&config).as_str(), &config.options.settings), ("", &expected));

    let old = "\
dns_config:
  base_domain: bücher.example
  nameservers: [1.1.1.1, '2001:db8::53']
  restricted_nameservers: {corp.example: [10.0.0.53]}
  extra_records: [{name: wiki, type: A, value: 100.64.0.9}, {name: git, type: CNAME, value: prod-1}]
ephemeral_node_inactivity_timeout: 2h
ip_prefixes: [100.64.0.0/16]
taildrop: {enabled: 0}
";
    let config = with(old, &[]);
    assert_eq!(config.options.settings, expected);
    assert_eq!(warnings(&config).matches("still honored").count(), 6, "{}", warnings(&config));

    let variables = [
        ("HEADSCALE_DNS_BASE_DOMAIN", "bücher.example"),
        ("HEADSCALE_DNS_NAMESERVERS_GLOBAL", r#"["1.1.1.1", "2001:db8::53"]"#),
        ("HEADSCALE_DNS_NAMESERVERS_SPLIT", r#"{"corp.example": ["10.0.0.53"]}"#),
        (
            "HEADSCALE_DNS_EXTRA_RECORDS",
            r#"[{"name":"wiki","value":"100.64.0.9"},{"name":"git","type":"CNAME","value":"prod-1"}]"#,
        ),
        ("HEADSCALE_EPHEMERAL_NODE_INACTIVITY_TIMEOUT", "2h"),
        ("HEADSCALE_IP_PREFIXES", "100.64.0.0/16"),
        ("HEADSCALE_TAILDROP", r#"{"enabled": false}"#),
        ("HEADSCALE_SERVER_URL", ""),
    ];
    assert_eq!(with("", &variables).options.settings, expected);
}

#[test]
fn a_new_key_wins_over_an_old_one_wherever_each_is_set() {
    let text = "dns: {base_domain: a.example}\ndns_config: {domains: [b.example]}\nnode: {expiry: 1d}\n";
    let config = with(text, &[("HEADSCALE_OIDC_EXPIRY", "2d"), ("HEADSCALE_ACL_POLICY_PATH", "acl.json")]);
    let settings = &config.options.settings;
    assert_eq!((settings.node_expiry_secs, settings.search_domains.len()), (86_400, 0));
    assert_eq!(config.options.policy.as_deref(), Some("{}"));
    for line in [
        "environment variable HEADSCALE_OIDC_EXPIRY: oidc.expiry has no effect because node.expiry is set",
        "c.yaml:3: dns_config.domains has no effect because dns.base_domain is set",
    ] {
        assert!(warnings(&config).contains(line), "{}", warnings(&config));
    }
    let refused = problems(&format!("{BASE}dns: {{magic_dns: true}}\ndns_config: {{base_domain: a.example}}\n"));
    assert!(refused.lines().next().unwrap().contains("hsraft migrate config"), "{refused}");
    let refused = problems(&format!("{BASE}dns_config: {{magic_dns: true}}\n"));
    assert!(!refused.contains("migrate"), "it would not help: {refused}");
}

#[test]
fn what_is_not_used_as_written_is_named_with_its_place() {
    for (line, warning) in [
        (
            "dns.nameservers.split:\n  a.example: [10.0.0.1]\n  '*.b.example': [10.0.0.1]",
            "5: dns.nameservers.split: \"*.b",
        ),
        ("dns.nameservers.global:\n- 1.1.1.1\n- https://doh.example/q", "5: dns.nameservers.global: \"https://doh"),
        ("dns.search_domains: [a b]", "3: dns.search_domains: \"a b\" is not a valid DNS name"),
        ("dns.nameservers: [1.1.1.1]", "3: dns.nameservers is ignored: it is a section"),
        ("DNS.Magic_DNS: false", "2: dns.magic_dns is ignored: it is also set in line 3"),
        ("prefixes.v4: 10.0.0.0/8", "3: prefixes.v4: 10.0.0.0/8 is not within 100.64.0.0/10"),
        (
            "logtail.enabled: yes",
            "3: logtail.enabled: \"yes\" is treated as true, whereas Headscale treats it as false",
        ),
        ("dns.nameservers.split: a=10.0.0.1", "3: dns.nameservers.split: is ignored"),
        ("log.level: verbose", "3: log.level: \"verbose\" is neither a level"),
        ("policy: {mode: database, path: p}", "3: policy.path: is ignored"),
        ("trusted_proxies: [0.0.0.0/0]", "3: trusted_proxies: \"0.0.0.0/0\" would allow any client"),
        ("http.cors.allowed_origins: [example.com]", "3: http.cors.allowed_origins: \"example.com\" is not an origin"),
    ] {
        let config = with(&format!("dns: {{magic_dns: false}}\n{line}\n"), &[]);
        assert_eq!(config.warnings.len(), 1, "{line}: {}", warnings(&config));
        assert!(warnings(&config).starts_with(&format!("c.yaml:{warning}")), "{line}: {}", warnings(&config));
    }
    let env = [("HEADSCALE_DNS_MAGICDNS", "canary"), ("HEADSCALE_DATABASE_POSTGRES_PASS", "canary")];
    let said = warnings(&with("dns: {magic_dns: false}\n", &env));
    assert!(
        said.contains("did you mean HEADSCALE_DNS_MAGIC_DNS?") && said.contains("database has no effect"),
        "{said}"
    );
    assert!(!said.contains("canary"), "{said}");
}

#[test]
fn a_blank_entry_of_a_restriction_does_not_lift_it() {
    let text = "dns.magic_dns: false\noidc:\n  issuer: https://idp.example\n  client_id: hs\n  allowed_groups:\n  -\n";
    assert_eq!(with(text, &[]).options.oidc.unwrap().allowed_groups, [""]);
}

#[test]
fn urls_and_addresses_are_normalised() {
    let env = [("HSRAFT_SERVER_URL", "HTTPS://HS.Example.com.:443/"), ("HSRAFT_DNS_MAGIC_DNS", "f")];
    let text = "trusted_proxies: ['[::1]', 10.0.0.7/8]\nhttp.cors.allowed_origins: ['https://UI.example:443/']\n\
                unix_socket_permission: 0o660\nderp.server: {enabled: true, ipv6: '[2001:DB8::7]'}\n";
    let options = with(text, &env).options;
    assert_eq!(options.settings.server_url, "https://hs.example.com");
    assert_eq!(options.trusted_proxies, ["::1/128", "10.0.0.0/8"].map(|text| text.parse::<IpNet>().unwrap()));
    assert_eq!((options.allowed_origins, options.unix_socket_mode), (vec!["https://ui.example".to_owned()], 0o660));
    let relay = options.relay.unwrap();
    assert_eq!((relay.host_name.as_str(), relay.ipv6.as_str()), ("hs.example.com", "2001:db8::7"));

    let provider = with("oidc: {issuer: 'https://a:canary@idp.example', client_id: hs}\n", &env).options;
    assert_eq!(provider.settings.server_url, "https://HS.Example.com.:443", "as the provider knows the callback");
    assert_eq!(provider.oidc.unwrap().issuer, "https://idp.example");
}

#[test]
fn what_apply_refuses_stops_a_new_cluster_and_only_warns_a_member() {
    let text = format!("{BASE}dns: {{magic_dns: false}}\nprefixes:\n  v4: 100.64.0.1/32\n");
    let read = |founds: bool| {
        let around = |_: &Path| MachineContext::default();
        read_text(&text, "c.yaml", Path::new(""), &BTreeMap::new(), &|_| None, &around, &|_| founds).unwrap()
    };
    let refused = read(true).not_for_founding.unwrap().to_string();
    assert!(refused.starts_with("c.yaml:4: prefixes.v4: ") && refused.contains("at most 30 bits"), "{refused}");
    let member = read(false);
    assert!(member.not_for_founding.is_none() && warnings(&member).starts_with(&refused));
}

#[test]
fn mistakes_that_remove_a_restriction_are_tolerated_only_in_files_of_headscale() {
    let of_headscale = with("dns.magic_dns: false\nnode.expiry: 180\npolicy.path: empty\ndatabase.type: sqlite\n", &[]);
    let said = warnings(&of_headscale);
    assert!(said.contains("3: node.expiry: invalid duration") && said.contains("4: policy.path: the file is empty"));
    assert!(of_headscale.not_for_founding.is_none());

    assert!(with("dns.magic_dns: false\npolicy.path: empty\n", &[]).not_for_founding.is_some());
    let text = format!("{BASE}dns.magic_dns: false\nnode.expiry: 30 days\n");
    let error = from_text(&text, "c.yaml", Path::new(""), &Default::default(), &|_| None).unwrap_err();
    assert!(error.to_string().contains("3: node.expiry"), "{error}");
}

#[test]
fn the_names_of_0_30_mean_the_same_keys() {
    let new = with("dns.magic_dns: false\ntls: {cert_path: c.pem, key_path: k.pem, acme: {hostname: ''}}\n", &[]);
    let old = with("dns.magic_dns: false\ntls_cert_path: c.pem\ntls_key_path: k.pem\n", &[]);
    assert!(new.options.client_tls.is_some() && new.options.client_tls == old.options.client_tls);
    assert_eq!(warnings(&new), warnings(&old));
    let acme = with("dns.magic_dns: false\n", &[("HEADSCALE_TLS_ACME_HOSTNAME", "hs.example.com")]);
    assert_eq!(acme.options.client_acme.unwrap().request.name, "hs.example.com");

    for (secret, expected) in [("file:secret", "{}"), ("file:empty", "file:empty")] {
        let text = format!(
            "dns.magic_dns: false\noidc: {{issuer: 'https://a.org', client_id: a, client_secret: '{secret}'}}\n"
        );
        let config = with(&text, &[]);
        assert_eq!(warnings(&config).contains("the text itself is used"), secret == expected);
        assert_eq!(config.options.oidc.unwrap().client_secret.0, expected);
    }
}

#[test]
fn unusable_keys_of_0_30_stop_a_new_cluster_and_only_warn_a_member() {
    for tls in ["{cert_path: absent, key_path: absent}", "{acme: {hostname: hs.example.com, challenge_type: DNS-01}}"] {
        let text = format!("{BASE}dns: {{magic_dns: false}}\ntls: {tls}\n");
        let read = |founds: bool| {
            let around = |_: &Path| MachineContext::default();
            read_text(&text, "c.yaml", Path::new(""), &BTreeMap::new(), &|_| None, &around, &|_| founds)
        };
        assert!(read(true).is_err(), "{tls}");
        assert!(warnings(&read(false).unwrap()).contains("is ignored, because the member could not start"), "{tls}");
    }
}
