//! What Headscale accepts, and what is said about entries without effect.

use policy::{CompiledPolicy, Policy, PolicyEdition, PolicyNode, PolicyUser, Tailnet, TailnetSettings};

/// Ann's laptop, an exit node with `tag:exit`, and Bob's laptop.
fn tailnet() -> Tailnet {
    let mut tailnet = Tailnet::default();
    for (id, name) in [(1, "ann"), (2, "bob")] {
        tailnet.users.insert(id, PolicyUser { id, name: name.into(), ..PolicyUser::default() }.into());
    }
    for (id, user) in [(1, Some(1)), (2, None), (3, Some(2))] {
        let mut node = PolicyNode { id, user, ipv4: Some([100, 64, 0, id as u8].into()), ..PolicyNode::default() };
        if user.is_none() {
            node.tags = vec!["tag:exit".into()];
            node.routes = ["0.0.0.0/0", "::/0"].map(|route| route.parse().unwrap()).into();
        }
        tailnet.nodes.insert(id, node.into());
    }
    tailnet
}

fn check(edition: PolicyEdition, sections: &str) -> Result<(), String> {
    let parsed = Policy::parse_as(edition, &format!("{{{sections}}}"));
    parsed.and_then(|parsed| parsed.policy.check(&tailnet())).map_err(|error| error.to_string())
}

fn warnings(sections: &str) -> Vec<String> {
    Policy::parse(&format!("{{{sections}}}")).unwrap().warnings.into_iter().map(|warning| warning.message).collect()
}

fn acl(dst: &str) -> String {
    format!(r#""acls": [{{"action": "accept", "src": ["ann@"], "dst": ["{dst}"]}}]"#)
}

fn attributes(fields: &str) -> String {
    format!(r#""nodeAttrs": [{{"target": ["*"], {fields}}}]"#)
}

#[test]
fn the_third_edition_accepts_what_headscale_accepts() {
    let ssh = r#""ssh": [{"action": "check", "src": ["ann@"], "dst": ["autogroup:self"], "users": ["root"]}]"#;
    for sections in [
        acl("0.0.0.0/0:*"),
        acl("[::]/0:443"),
        acl("*:0-65535"),
        r#""acls": [{"src": ["*"], "dst": ["*:*"]}]"#.into(),
        r#""hosts": {"all": "0.0.0.0/0"}, "grants": [{"src": ["*"], "dst": ["all"], "ip": ["*"]}]"#.into(),
        r#""grants": [{"src": ["*"], "dst": ["*"], "ip": ["icmp:8"]}]"#.into(),
        r#""grants": [{"src": ["*"], "dst": ["*"], "app": {"billing": [{}]}}]"#.into(),
        r#""tagOwners": {"tag:k8s/prod": []}"#.into(),
        r#""tag_owners": {}, "auto-approvers": {"exit_node": []}"#.into(),
        acl("bob@:22") + r#", "tests": [{"src": "*", "accept": ["bob@:22"], "deny": ["bob@:23"]}]"#,
        acl("bob@:22") + r#", "tests": [{"src": "100.64.0.0/24", "accept": ["*:22"], "deny": ["*:23"]}]"#,
        format!(r#"{ssh}, "sshTests": [{{"src": "ann@", "dst": ["autogroup:self"], "accept": ["root"]}}]"#),
        format!(r#"{ssh}, "sshTests": [{{"src": "ann@", "dst": ["autogroup:tagged"], "deny": ["root"]}}]"#),
    ] {
        assert_eq!(check(PolicyEdition::Third, &sections), Ok(()), "{sections}");
        assert!(check(PolicyEdition::Second, &sections).is_err(), "{sections}");
    }
    for test in [
        r#""src": "*", "deny": ["bob@:22"]"#,
        r#""src": "ann@", "deny": ["*:22"]"#,
        r#""src": "10.0.0.0/8", "accept": ["*:22"]"#,
    ] {
        let refused = check(PolicyEdition::Third, &format!(r#"{}, "tests": [{{{test}}}]"#, acl("bob@:22")));
        assert!(refused.unwrap_err().contains("expected"), "{test}");
    }
}

#[test]
fn all_addresses_include_nodes_and_both_exit_routes() {
    let policy = Policy::parse(&format!("{{{}}}", acl("0.0.0.0/0:*"))).unwrap().policy;
    let compiled = CompiledPolicy::compile(&policy, tailnet());
    assert!(compiled.sees(1, 2) && compiled.sees(1, 3) && !compiled.sees(3, 2));
    assert_eq!((compiled.routes(1, 2).len(), compiled.routes(3, 2).len()), (2, 0));
}

#[test]
fn a_set_that_is_made_from_the_internet_offers_exit_nodes() {
    let (internet, hole) = ("add autogroup:internet", "remove 8.8.8.0/24");
    for (entries, is_offered) in [
        (vec![internet, hole], true),
        (vec!["ipset:all", hole], true),
        (vec!["0.0.0.0/1", hole], false),
        (vec![internet, "remove ipset:all"], false),
        (vec![internet, "remove autogroup:internet", "1.0.0.0/8"], false),
    ] {
        let sections =
            format!(r#""ipsets": {{"ipset:all": [{internet:?}], "ipset:out": {entries:?}}}, {}"#, acl("ipset:out:*"));
        assert!(check(PolicyEdition::Fourth, &sections).is_err());
        let compiled = CompiledPolicy::compile(&Policy::parse(&format!("{{{sections}}}")).unwrap().policy, tailnet());
        assert_eq!(compiled.routes(1, 2).len(), if is_offered { 2 } else { 0 }, "{entries:?}");
        let reaches = |to: &str| compiled.why([100, 64, 0, 1].into(), to.parse().unwrap(), Some(443), None).allowed;
        assert!(!is_offered || (reaches("1.1.1.1") && !reaches("8.8.8.8") && !reaches("10.0.0.1")), "{entries:?}");
    }
}

#[test]
fn errors_that_convert_corrects_name_it() {
    for sections in [
        acl("bob:22"),
        acl("tag:undefined:22"),
        r#""ssh": [{"action": "accept", "src": ["ann"], "dst": ["autogroup:self"], "users": ["root"]}]"#.into(),
        r#""ssh": [{"action": "accept", "src": ["ann@"], "dst": ["*"], "users": ["root"]}]"#.into(),
        r#""ssh": [{"action": "accept", "src": ["*"], "dst": ["autogroup:self"], "users": ["root"]}]"#.into(),
        r#""ssh": [{"action": "accept", "src": ["ann@"], "dst": ["ann@"], "users": ["*"]}]"#.into(),
        r#""tests": [{"src": "ann", "accept": ["bob@:22"]}]"#.into(),
        r#""tests": [{"src": "ann@", "accept": ["bob@:22,80"]}]"#.into(),
        r#""sshTests": [{"src": "ann@", "dst": ["bob"], "deny": ["root"]}]"#.into(),
    ] {
        assert!(check(PolicyEdition::Third, &sections).unwrap_err().contains("hsraft policy convert"), "{sections}");
    }
    assert!(Policy::parse("acls: []").unwrap_err().to_string().contains("hsraft policy convert"));
    assert!(!check(PolicyEdition::Third, &acl("bob@:ssh")).unwrap_err().contains("convert"));
}

#[test]
fn every_entry_without_effect_gets_a_warning() {
    let table = [
        (attributes(r#""attr": ["funnel"]"#), "\"funnel\" has no effect in hsraft"),
        (attributes(r#""attr": ["service-host"]"#), "approve hosts with autoApprovers.services"),
        (attributes(r#""attr": ["drive:shar"]"#), "did you mean \"drive:share\"?"),
        (attributes(r#""attr": ["Disable-IPv4 "]"#), "did you mean \"disable-ipv4\"?"),
        (attributes(r#""attr": ["file-sharing"]"#), "did you mean \"https://tailscale.com/cap/file-sharing\"?"),
        (attributes(r#""attr": ["tailscale.com/cap/something"]"#), "is unknown: it is sent"),
        (attributes(r#""attr": ["nextdns:a/b"]"#), "a profile ID must follow"),
        (attributes(r#""attr": ["nextdns:kids"]"#), "is not a valid NextDNS profile"),
        (attributes(r#""attr": ["nextdns:bb22", "nextdns:aa11"]"#), "one profile, and aa11"),
        (
            attributes(r#""app": {"tailscale.com/app-connectors": [{"routes": ["10.0.0.0/8"]}]}"#),
            "it has no connectors",
        ),
        (attributes(r#""app": {"tailscale.com/cap/drive": []}"#), "move it to a grant"),
        (r#""nodeAttrs": [{"attr": ["drive:share"]}]"#.into(), "it has no target"),
        (r#""nodeAttrs": [{"target": ["ann@"], "attr": ["suggest-exit-node"]}]"#.into(), "every approved exit node"),
        (
            attributes(r#""ipPool": ["100.65.11.0/23"]"#),
            "100.65.11.0/23 has host bits set and is treated as 100.65.10.0/23",
        ),
        (acl("10.0.1.0/23:22"), "treated as 10.0.0.0/23"),
        (r#""ipsets": {"ipset:a": ["add 10.0.1.0/23"]}"#.into(), "treated as 10.0.0.0/23"),
        (r#""autoApprovers": {"routes": {"10.0.1.0/23": ["ann@"]}}"#.into(), "treated as 10.0.0.0/23"),
    ];
    for (sections, expected) in table {
        let warnings = warnings(&sections);
        assert!(warnings.len() == 1 && warnings[0].contains(expected), "{sections}: {warnings:?}");
    }
    let working = r#""attr": ["drive:share", "nextdns:abc123", "nextdns:no-device-info", "https://example.com/cap/a"],
        "app": {"example.com/cap/b": [{}]}"#;
    assert_eq!(warnings(&attributes(working)), [""; 0]);
    let many = warnings(&attributes(&format!(r#""attr": [{}]"#, "\"unheard-of\",".repeat(300))));
    assert!(many.len() == 201 && many[200].starts_with("more warnings"));
}

#[test]
fn some_entries_depend_on_the_settings() {
    let fields = r#""attr": ["nextdns:abc123", "disable-ipv4", "https"], "ipPool": ["100.70.0.0/16"]"#;
    let policy = Policy::parse(&format!("{{{}}}", attributes(fields))).unwrap().policy;
    let lacking = TailnetSettings { prefixes: vec!["100.64.0.0/16".parse().unwrap()], ..TailnetSettings::default() };
    assert_eq!(policy.ineffective_with(&lacking).len(), 4);
    let complete = TailnetSettings {
        resolvers: vec!["https://dns.nextdns.io/aa11".into()],
        prefixes: ["100.64.0.0/10", "fd7a:115c:a1e0::/48"].map(|prefix| prefix.parse().unwrap()).into(),
        node_certificates: true,
    };
    assert_eq!(policy.ineffective_with(&complete), []);
}

#[test]
fn the_flow_log_attribute_is_refused_and_never_sent() {
    let text =
        format!("{{{}}}", attributes(r#""attr": ["https://tailscale.com/cap/data-plane-audit-logs", "drive:share"]"#));
    assert!(Policy::parse(&text).unwrap_err().to_string().contains("disconnects clients"));
    let stored = Policy::parse_stored(&text).unwrap();
    assert!(stored.outdated().iter().any(|warning| warning.message.ends_with("is not sent to any node")));
    assert_eq!(CompiledPolicy::compile(&stored, tailnet()).attributes(1).keys().collect::<Vec<_>>(), ["drive:share"]);
}

#[test]
fn public_destinations_without_a_route_get_a_warning() {
    let count = |dst: &str, subnet: &str| {
        let policy = Policy::parse(&format!("{{{}}}", acl(dst))).unwrap().policy;
        policy.rules_without_exit_node(&[subnet.parse().unwrap()]).len()
    };
    assert_eq!(count("0.0.0.0/1:*", "10.0.0.0/24"), 1);
    assert_eq!(count("8.8.8.8:53", "8.8.8.0/24"), 0);
    assert_eq!(count("192.168.0.0/16:*", "10.0.0.0/24"), 0);
    assert_eq!(count(r#"8.8.8.8:53", "autogroup:internet:443"#, "10.0.0.0/24"), 0);
}

/// Users `u0@` … with a mail address each, who own the nodes in turn; every fifth node has `tag:a`.
fn crowd(users: u64, nodes: u64) -> Tailnet {
    let mut tailnet = Tailnet::default();
    for id in 0..users {
        let (name, email) = (format!("u{id}"), format!("u{id}@example.com"));
        tailnet.users.insert(id + 1, PolicyUser { id: id + 1, name, email, ..PolicyUser::default() }.into());
    }
    for id in 1..=nodes {
        let ipv4 = Some([100, 64, (id >> 8) as u8, id as u8].into());
        let (user, tags) = if id % 5 == 0 { (None, vec!["tag:a".into()]) } else { (Some(1 + id % users), vec![]) };
        let routes = if id == 5 { vec!["10.0.0.0/24".parse().unwrap()] } else { vec![] };
        tailnet.nodes.insert(id, PolicyNode { id, user, tags, ipv4, routes, ..PolicyNode::default() }.into());
    }
    tailnet
}

/// Pair by pair these tests would exceed the limit, or not end.
#[test]
fn tests_about_everybody_run_in_a_large_tailnet() {
    let tailnet = crowd(3_000, 10_000);
    let run = |tests: &str| {
        let rules = r#""acls": [{"src": ["autogroup:member"], "dst": ["autogroup:self:80", "*:443"]}],
            "ssh": [{"action": "accept", "src": ["autogroup:member"], "dst": ["autogroup:self"], "users": ["git"]}]"#;
        Policy::parse(&format!("{{{rules}, {tests}}}")).unwrap().policy.check(&tailnet).map_err(|error| error.message)
    };
    run(r#""tests": [{"src": "*", "accept": ["*:80", "u7@:80"], "deny": ["*:22", "autogroup:tagged:80"]}],
        "sshTests": [{"src": "autogroup:member", "dst": ["autogroup:member"], "deny": ["root"]}]"#)
    .unwrap();
    for failing in [
        r#""tests": [{"src": "*", "deny": ["*:80"]}]"#,
        r#""tests": [{"src": "*", "accept": ["autogroup:member:80"]}]"#,
        r#""sshTests": [{"src": "autogroup:member", "dst": ["u2999@"], "deny": ["git"]}]"#,
        r#""sshTests": [{"src": "u1@", "dst": ["autogroup:member"], "accept": ["git"]}]"#,
    ] {
        assert!(!run(failing).unwrap_err().contains("too long"), "{failing}");
    }
}

#[test]
fn tests_that_take_too_long_are_refused() {
    let rule = |user: u64| format!(r#"{{"src": ["u{user}@"], "dst": ["u{user}@:80"]}},"#);
    let acls: String = (0..6_000).map(rule).collect();
    let text = format!(r#"{{"acls": [{acls}], "tests": [{{"src": "*", "deny": ["*:22"]}}]}}"#);
    let refused = Policy::parse(&text).unwrap().policy.check(&crowd(6_000, 6_000)).unwrap_err();
    assert!(refused.to_string().contains("tests[0]: the tests take too long"), "{refused}");
}

/// The second edition tries every pair of nodes.
#[test]
fn classes_and_pairs_give_the_same_results() {
    let mut state = test_support::first_seed();
    let mut one = |of: &[&'static str]| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        of[(state >> 33) as usize % of.len()]
    };
    let people = ["u0@", "U1@", "u3@", "group:g", "autogroup:member", "user:*@example.com"];
    let single = [&people[..], &["tag:a", "tag:none", "100.64.0.1", "100.64.0.5", "10.0.0.1", "8.8.8.8"]].concat();
    let sources = [&single[..], &["*", "100.64.0.0/30", "autogroup:tagged"]].concat();
    let targets = [&sources[..], &["autogroup:internet"]].concat();
    let tested = [&single[..], &["autogroup:self"]].concat();
    let mut passed = 0;
    for round in 0..2_000 {
        let (verdict, logins) =
            (one(&["accept", "deny"]), ["u0", "root", "autogroup:nonroot", "localpart:*@example.com"]);
        let mut rule = |src, dst: &[&'static str]| serde_json::json!({"src": [one(src)], "dst": [one(dst)], "ip": [one(&["80", "udp:80", "81"])]});
        let mut grants = [
            rule(&sources, &targets),
            rule(&sources, &targets),
            rule(&people[..5], &["autogroup:self"]),
            rule(&sources, &["10.0.0.0/24"]),
        ];
        grants[3]["via"] = serde_json::json!(["tag:a"]);
        let mut ssh = |dst| serde_json::json!({"action": "accept", "src": [one(&people[..5])], "dst": [dst], "users": [one(&logins)]});
        let mut policy = serde_json::json!({
            "groups": {"group:g": ["u0@", "u2@example.com"]},
            "tagOwners": {"tag:a": [], "tag:none": []},
            "grants": grants,
            "ssh": [ssh("tag:a"), ssh("autogroup:self")],
        });
        if round % 2 == 0 {
            policy["tests"] = serde_json::json!([{"src": one(&single), verdict: [format!("{}:80", one(&tested))]}]);
        } else {
            let dst = one(&["tag:a", "u0@", "u3@"]);
            policy["sshTests"] = serde_json::json!([{"src": one(&people), "dst": [dst], verdict: [one(&logins[..2])]}]);
        }
        let [second, third] = [PolicyEdition::Second, PolicyEdition::Third].map(|edition| {
            Policy::parse_as(edition, &policy.to_string()).unwrap().policy.check(&crowd(4, 3 + round % 9))
        });
        assert_eq!(second, third, "{policy}");
        passed += usize::from(third.is_ok());
    }
    assert!((400..1_600).contains(&passed), "{passed}");
}
