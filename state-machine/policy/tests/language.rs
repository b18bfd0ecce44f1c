//! What the language accepts and refuses, with the messages of the hosted control plane, positions and hints.

use policy::{CheckPeriod, CompiledPolicy, Policy, PolicyEdition, PolicyNode, PolicyUser, Tailnet, UserRole};

fn tailnet() -> Tailnet {
    let mut tailnet = Tailnet::default();
    for (id, name, email) in [(1, "ann", "ann@example.com"), (2, "bob", "bob@example.org"), (3, "carl", "")] {
        let role = if id == 1 { UserRole::Owner } else { UserRole::Member };
        let user = PolicyUser { id, name: name.into(), email: email.into(), role, ..PolicyUser::default() };
        tailnet.users.insert(id, user.into());
    }
    for (id, user, tags) in
        [(1, Some(1), vec![]), (2, Some(2), vec![]), (3, None, vec!["tag:web"]), (4, Some(1), vec![])]
    {
        let tags = tags.into_iter().map(str::to_owned).collect();
        let ipv4 = Some(std::net::Ipv4Addr::new(100, 64, 0, id as u8));
        let node = PolicyNode { id, user, tags, ipv4, online: true, ..PolicyNode::default() };
        tailnet.nodes.insert(id, node.into());
    }
    tailnet
}

fn complaint(text: &str) -> String {
    match Policy::parse(text).and_then(|parsed| parsed.policy.check(&tailnet())) {
        Ok(()) => panic!("taken: {text}"),
        Err(rejection) => rejection.to_string(),
    }
}

#[test]
fn complaints_say_what_is_wrong() {
    let table = [
        (r#"{"acls":[{"action":"deny","src":["*"],"dst":["*:*"]}]}"#, r#"action="deny" is not supported"#),
        (r#"{"acls":[{"action":"accept","src":["tag:x"],"dst":["*:*"]}]}"#, r#"src=tag not found: "tag:x""#),
        (r#"{"acls":[{"action":"accept","src":["*"],"dst":["tag:x:1"]}]}"#, r#"dst="tag:x": tag not found: "tag:x""#),
        (r#"{"acls":[{"action":"accept","src":["group:x"],"dst":["*:*"]}]}"#, r#"src=group not found: "group:x""#),
        (r#"{"acls":[{"action":"accept","src":["ann"],"dst":["*:*"]}]}"#, r#"for a user write "ann@""#),
        (
            r#"{"acls":[{"action":"accept","src":["autogroup:self"],"dst":["*:*"]}]}"#,
            r#""autogroup:self" not valid on the src side of a rule"#,
        ),
        (
            r#"{"acls":[{"action":"accept","src":["*"],"dst":["autogroup:self"]}]}"#,
            r#"dst="autogroup:self": port range "self": invalid first integer"#,
        ),
        (
            r#"{"acls":[{"action":"accept","src":["*"],"dst":["*:0"]}]}"#,
            r#"port range "0": first port must be >0, or use '*' for wildcard"#,
        ),
        (
            r#"{"acls":[{"action":"accept","src":["*"],"dst":["autogroup:danger-all:*"]}]}"#,
            "cannot use autogroup:danger-all as a dst",
        ),
        (r#"{"acls":[{"action":"accept","proto":"icmp","src":["*"],"dst":["*:80"]}]}"#, "protocol icmp has no ports"),
        (
            r#"{"acls":[{"action":"accept","srcPosture":["posture:x"],"src":["*"],"dst":["*:*"]}]}"#,
            r#"srcPosture: posture not found: "posture:x""#,
        ),
        (
            r#"{"grants":[{"src":["*"],"dst":["0.0.0.0/0"],"ip":["*"]}]}"#,
            r#"dst "0.0.0.0/0": to allow all IP addresses, use "*" or "autogroup:internet""#,
        ),
        (r#"{"grants":[{"src":["*"],"dst":["*"]}]}"#, "ip and app can not both be empty"),
        (r#"{"grants":[{"src":["*"],"dst":["*"],"ip":["*"],"via":["group:x"]}]}"#, "via can only be a tag"),
        (r#"{"grants":[{"src":["*"],"dst":["*"],"ip":["*"],"via":["tag:x"]}]}"#, r#"tag "tag:x" not found"#),
        (
            r#"{"grants":[{"src":["*"],"dst":["*"],"app":{"tailscale.com/cap/x":[]}}]}"#,
            "capability name must not be in the tailscale.com domain",
        ),
        (
            r#"{"grants":[{"src":["*"],"dst":["*"],"app":{"https://example.com/cap/x":[]}}]}"#,
            "capability name must have the form {domain}/{path}",
        ),
        (r#"{"tagOwners":{"tag:1":[]}}"#, "tagOwners[\"tag:1\"]: tag names must start with a letter, after 'tag:'"),
        (r#"{"tagOwners":{"web":[]}}"#, "tags must start with 'tag:'"),
        (r#"{"hosts":{"a@b":"1.2.3.4"}}"#, "host names must not"),
        (r#"{"hosts":{"a":"example.com"}}"#, "invalid address"),
        (
            r#"{"ssh":[{"action":"accept","src":["tag:web"],"dst":["autogroup:member"],"users":["root"]}],"tagOwners":{"tag:web":[]}}"#,
            "tags in SSH source cannot access user-owned devices",
        ),
        (
            r#"{"ssh":[{"action":"accept","src":["ann@","bob@"],"dst":["bob@"],"users":["root"]}]}"#,
            "only that same user",
        ),
        (r#"{"ssh":[{"action":"accept","src":["ann@"],"dst":["*"],"users":["root"]}]}"#, "invalid dst \"*\""),
        (
            r#"{"ssh":[{"action":"check","src":["ann@"],"dst":["autogroup:self"],"users":["root"],"checkPeriod":"200h"}]}"#,
            "checkPeriod 200h0m0s is above the max (168h)",
        ),
        (
            r#"{"ssh":[{"action":"accept","src":["user:*@example.org"],"dst":["autogroup:self"],"users":["root"]}]}"#,
            "[ssh] example.org is not associated with this Tailnet",
        ),
        (
            r#"{"sshTests":[{"src":"ann@","dst":["autogroup:internet"],"accept":["root"]}]}"#,
            "SSH tests dst contains disallowed element \"autogroup:internet\"",
        ),
        (r#"{"derpMap":{}}"#, "use derp.paths in the configuration"),
        (r#"{"acls":[],"acl":[]}"#, "unknown field \"acl\" (valid fields: groups"),
        (r#"{"acls":{}}"#, "acls must be a list, not an object"),
        ("acls:\n  - action: accept\n", "hsraft policy convert"),
    ];
    for (text, expected) in table {
        let complaint = complaint(text);
        assert!(complaint.contains(expected), "{text}\n  said   {complaint}\n  wanted {expected}");
    }
}

#[test]
fn nobody_logs_in_on_other_peoples_machines() {
    for target in ["autogroup:member", "autogroup:owner", "autogroup:admin", "user:*@example.com"] {
        for source in ["autogroup:member", "bob@", "group:ops", "autogroup:owner"] {
            let text = format!(
                r#"{{"groups": {{"group:ops": ["bob@"]}}, "tagOwners": {{"tag:web": []}}, "ssh": [
                {{"action": "accept", "src": ["{source}"], "dst": ["tag:web", "{target}"], "users": ["root"]}}]}}"#
            );
            let complaint = complaint(&text);
            assert!(complaint.contains(target) && complaint.contains("autogroup:self"), "{complaint}");
            // A text stored by an older program stays in force, and this part of it has no effect.
            let stored = Policy::parse_stored(&text).unwrap();
            assert!(!stored.outdated().is_empty());
            let compiled = CompiledPolicy::compile(&stored, tailnet());
            assert!([1, 2, 4].iter().all(|node| compiled.ssh(*node).is_empty()), "{target}");
            assert!(!compiled.ssh(3).is_empty(), "{source}");
            assert_eq!(compiled.ssh_check_period(2, 1, "root"), None);
        }
    }
    assert!(Policy::parse_stored("{}").unwrap().outdated().is_empty());
    assert!(Policy::parse_stored("{").is_err());
}

#[test]
fn complaints_know_their_place() {
    let text = "{\n  // who\n  \"acls\": [\n    {\"action\": \"accept\", \"src\": [\"ü\", \"tag:gone\"], \"dst\": []},\n  ],\n}";
    assert!(complaint(text).starts_with("line 4, column 34: src=\"ü\": invalid address"), "{}", complaint(text));
}

#[test]
fn older_spellings_are_taken_with_a_warning() {
    let text = r#"{"groups": {"group:ops": ["user:ann", "bob"]}, "tagOwners": {"tag:web": ["carl"]},
        "acls": [{"action": "accept", "users": ["group:ops", "user:carl"], "ports": ["tag:web:22"]}],
        "tests": [{"src": "user:ann", "allow": ["tag:web:22"]}, {"src": "carl@", "accept": ["tag:web:22"], "deny": ["tag:web:23"]}]}"#;
    let parsed = Policy::parse(text).unwrap();
    let warnings: Vec<String> = parsed.warnings.iter().map(ToString::to_string).collect();
    assert_eq!(warnings.len(), 4, "{warnings:#?}");
    assert_eq!(warnings[0], "line 1, column 27: \"user:ann\" is an old syntax for a user: use \"ann@\"");
    parsed.policy.check(&tailnet()).unwrap();
    // Tests work before anybody has joined.
    parsed.policy.check(&Tailnet::default()).unwrap();
    let compiled = CompiledPolicy::compile(&parsed.policy, tailnet());
    assert!(compiled.sees(1, 3) && compiled.sees(2, 3) && !compiled.sees(1, 2));
}

#[test]
fn tests_of_the_policy_are_judged() {
    let with = |tests: &str| {
        complaint(&format!(
            r#"{{"hosts":{{"net":"10.0.0.0/8"}},"tagOwners":{{"tag:web":[]}},
            "acls":[{{"action":"accept","proto":"tcp","src":["ann@"],"dst":["tag:web:22","net:*"]}}],"tests":[{tests}]}}"#
        ))
    };
    assert!(
        with(r#"{"src":"bob@","accept":["tag:web:22"]}"#)
            .contains("test(s) failed: tests[0]: bob@ to tag:web:22 is not allowed, expected accept")
    );
    assert!(with(r#"{"src":"ann@","deny":["tag:web:22"]}"#).contains("is allowed, expected deny"));
    assert!(with(r#"{"src":"ann@","proto":"udp","accept":["tag:web:22"]}"#).contains("test(s) failed"));
    assert!(with(r#"{"src":"ann@","accept":["net:22"]}"#).contains("must be a single address"));
    assert!(with(r#"{"src":"ann@","accept":["tag:web:22-23"]}"#).contains("one number"));
    assert!(with(r#"{"src":"ghost@","accept":["tag:web:22"]}"#).contains("matches no user or node"));
    assert!(with(r#"{"src":"ann@"}"#).contains("neither accept nor deny"));
}

/// Texts that the second edition decides differently. All members of a cluster use the same edition.
#[test]
fn editions_differ_in_this() {
    let ssh =
        |rule: &str| format!(r#"{{"tagOwners":{{"tag:web":[]}},"ssh":[{{"src":["ann@"],"dst":["tag:web"],{rule}}}]}}"#);
    let pool = |net: &str| format!(r#"{{"nodeAttrs":[{{"target":["*"],"ipPool":["{net}"]}}]}}"#);
    let test = |grant: &str, test: &str| {
        format!(
            r#"{{"tagOwners":{{"tag:web":[]}},"grants":[{{"src":["ann@"],{grant}}}],"tests":[{{"src":"ann@",{test}}}]}}"#
        )
    };
    let user = "\"users\":[\"root\"]";
    let (taken, refused) = ("", "it is refused");
    // The text, and the results of both editions.
    let table = [
        (ssh(&format!(r#""action":" accept ",{user}"#)), "not a valid action", taken),
        (ssh(&format!(r#""action":"check","checkPeriod":"0s",{user}"#)), "must be a positive duration", taken),
        (ssh(r#""action":"accept","users":["localpart:*@"]"#), "is not associated", taken),
        (ssh(r#""action":"accept","users":["localpart:*@EXAMPLE.com"]"#), taken, "EXAMPLE.com is not associated"),
        (pool("100.100.100.0/28"), taken, "IPPool(100.100.100.0/28): network within reserved range"),
        (pool("100.96.0.0/11"), taken, "reserved range"),
        (pool("10.0.0.0/24"), taken, "outside of 100.64.0.0/10"),
        (pool("100.64.1.0/24"), taken, taken),
        (test(r#""dst":["tag:web"],"ip":["*"]"#, r#""accept":["100.64.0.3/32:22"]"#), taken, "without a prefix length"),
        (
            test(r#""dst":["tag:web"],"ip":["*"]"#, r#""proto":"icmp","accept":["tag:web:0"]"#),
            "no ports to test",
            taken,
        ),
        (test(r#""dst":["tag:web"],"ip":["*"]"#, r#""proto":"icmp","accept":["tag:web:*"]"#), refused, "write 0"),
        (test(r#""dst":["tag:web"],"ip":["*:22"]"#, r#""accept":["tag:web:22"]"#), taken, "unknown protocol \"*\""),
        (
            test(r#""dst":["tag:web"],"ip":["*"],"via":["tag:web"]"#, r#""accept":["tag:web:22"]"#),
            taken,
            "is not allowed",
        ),
        (r#"{"acls":[{"action":"accept","proto":"0","src":["*"],"dst":["*:*"]}]}"#.into(), taken, "unknown protocol"),
        (r#"{"acls":[{"action":"accept","proto":0,"src":["*"],"dst":["*:*"]}]}"#.into(), taken, "unknown protocol"),
        (
            r#"{"acls":[{"action":"accept","src":["user:*@EXAMPLE.com"],"dst":["*:*"]}]}"#.into(),
            taken,
            "EXAMPLE.com is not",
        ),
        (r#"{"groups":{"group:a":[" group:b"],"group:b":[]}}"#.into(), taken, "cannot be recursive"),
        (r#"{"ipsets":{"ipset:a":["add ipset:b"],"ipset:b":["10.0.0.0/8"]}}"#.into(), "invalid address", taken),
    ];
    for (text, first, second) in table {
        for (edition, expected) in [(PolicyEdition::First, first), (PolicyEdition::Second, second)] {
            let judged = Policy::parse_as(edition, &text).and_then(|parsed| parsed.policy.check(&tailnet()));
            let message = judged.err().map_or(String::new(), |rejection| rejection.to_string());
            let fits = match expected {
                "" => message.is_empty(),
                "it is refused" => !message.is_empty(),
                words => message.contains(words),
            };
            assert!(fits, "{edition:?} of {text}\n  said   {message}\n  wanted {expected}");
        }
    }
}

#[test]
fn names_that_mean_nobody_are_known_with_their_lines() {
    let text = r#"{
        "groups": {"group:ops": ["ann@", "gone@example.com"]},
        "hosts": {"db": "100.64.0.9", "lan": "10.0.0.1"},
        "tagOwners": {"tag:web": ["Ann@Example.com"], "tag:new": ["oidc"]},
        "acls": [{"action": "accept", "src": ["group:ops", "gone@example.com", "tag:new"],
                  "dst": ["db:22", "lan:22", "100.64.0.3:22", "100.100.100.100:53"]}]}"#;
    let absent: Vec<String> =
        Policy::parse(text).unwrap().policy.absent(&tailnet()).iter().map(ToString::to_string).collect();
    assert_eq!(
        absent,
        [
            "lines 2, 5: gone@example.com matches nothing: no user has this name or email address",
            "line 4: oidc@ matches nothing: no user has this name or email address",
            "line 5: tag:new matches nothing: no node has this tag",
            "line 6: db matches nothing: no node has this address",
        ]
    );
}

#[test]
fn without_a_tailnet_tests_are_judged_as_far_as_the_text_goes() {
    let judge = |rule: &str, tests: &str| {
        let text = format!(
            r#"{{"tagOwners": {{"tag:web": []}}, "hosts": {{"db": "100.64.0.3"}},
            "acls": [{{"action": "accept", "src": ["ann@"], "dst": ["{rule}"]}}], "tests": [{tests}]}}"#
        );
        Policy::parse(&text).unwrap().policy.check_alone().map_err(|rejection| rejection.message)
    };
    let holds = r#"{"src": "ann@", "accept": ["tag:web:22"], "deny": ["tag:web:23"]}"#;
    assert_eq!(judge("tag:web:22", holds), Ok(vec![]));
    assert!(judge("tag:web:*", holds).unwrap_err().contains("ann@ to tag:web:23 is allowed, expected deny"));
    assert!(judge("autogroup:self:22", holds).unwrap_err().contains("ann@ to tag:web:22 is not allowed"));
    // The node db may have the tag, and a node with the tag may be db.
    let by_address = r#"{"src": "ann@", "accept": ["db:22"]}"#;
    assert_eq!(judge("tag:web:22", &format!("{holds}, {by_address}")), Ok(vec!["tests[1]".to_owned()]));
    assert_eq!(judge("db:22", holds), Ok(vec!["tests[0]".to_owned()]));
}

#[test]
fn ipsets_add_and_remove() {
    let text = r#"{"hosts": {"hole": "10.1.0.0/16"}, "ipsets": {"ipset:most": ["add 10.0.0.0/8", "remove host:hole", "100.64.0.3"]},
        "acls": [{"action": "accept", "src": ["ann@"], "dst": ["ipset:most:443"]}]}"#;
    let compiled = CompiledPolicy::compile(&Policy::parse(text).unwrap().policy, tailnet());
    assert!(compiled.sees(1, 3) && !compiled.sees(1, 2));
    let verdict =
        |target: &str| compiled.why("100.64.0.1".parse().unwrap(), target.parse().unwrap(), Some(443), None).allowed;
    assert!(verdict("10.2.0.1") && !verdict("10.1.0.1") && verdict("100.64.0.3"));
}

#[test]
fn why_names_the_rule_or_what_comes_nearest() {
    let text = r#"{"tagOwners": {"tag:web": []}, "acls": [
        {"action": "accept", "src": ["bob@"], "dst": ["tag:web:80"]},
        {"action": "accept", "src": ["ann@"], "dst": ["tag:web:22"]}]}"#;
    let compiled = CompiledPolicy::compile(&Policy::parse(text).unwrap().policy, tailnet());
    let ask = |port| compiled.why("100.64.0.1".parse().unwrap(), "100.64.0.3".parse().unwrap(), Some(port), None);
    assert_eq!(ask(22).rules[0].rule, "acls[1]");
    assert!(ask(22).allowed && ask(22).rules[0].misses.is_empty());
    let near = ask(443);
    assert!(!near.allowed);
    assert_eq!((near.rules[0].rule.as_str(), near.rules[0].misses.as_slice()), ("acls[1]", &["port"][..]));
    assert_eq!(near.rules[0].shown, "ann@ → tag:web:22");
}

#[test]
fn checks_of_shells_have_their_period() {
    let text = r#"{"ssh": [
        {"action": "check", "src": ["ann@"], "dst": ["autogroup:self"], "users": ["root"], "checkPeriod": "always"},
        {"action": "check", "src": ["autogroup:member"], "dst": ["tag:web"], "users": ["autogroup:nonroot"]}],
        "tagOwners": {"tag:web": []}}"#;
    let compiled = CompiledPolicy::compile(&Policy::parse(text).unwrap().policy, tailnet());
    assert_eq!(compiled.ssh_check_period(1, 4, "root"), Some(CheckPeriod::Always));
    assert_eq!(compiled.ssh_check_period(1, 3, "www"), Some(CheckPeriod::Secs(12 * 3600)));
    assert_eq!(compiled.ssh_check_period(1, 3, "root"), None);
    assert_eq!(compiled.ssh_check_period(1, 2, "root"), None);
}

#[test]
fn who_owns_tags_and_whose_routes_are_approved() {
    let text = r#"{"groups": {"group:ops": ["ann@example.com"]}, "tagOwners": {"tag:web": ["group:ops"], "tag:sub": ["tag:web"]},
        "autoApprovers": {"routes": {"10.0.0.0/8": ["tag:web", "bob@example.org"], "0.0.0.0/0": ["tag:web"]}, "exitNode": ["carl@"]}}"#;
    let (policy, tailnet) = (Policy::parse(text).unwrap().policy, tailnet());
    let user = |id: u64| &*tailnet.users[&id];
    assert!(policy.may_own_tag(user(1), "tag:sub") && !policy.may_own_tag(user(2), "tag:web"));
    assert!(policy.has_tag("tag:web") && !policy.has_tag("tag:x"));
    let approves = |node: u64, owner: Option<u64>, route: &str| {
        policy.auto_approves(&tailnet.nodes[&node], owner.map(user), &route.parse().unwrap())
    };
    assert!(
        approves(3, None, "10.1.0.0/16") && approves(2, Some(2), "10.0.0.0/8") && !approves(1, Some(1), "10.1.0.0/16")
    );
    assert!(approves(3, None, "192.168.0.0/16"), "a prefix that covers all subnets");
    assert!(!approves(3, None, "0.0.0.0/0"), "being an exit node is a right of its own");
    assert!(approves(1, Some(3), "0.0.0.0/0") && approves(1, Some(3), "::/0"));
}

#[test]
fn sessions_that_cannot_be_recorded_get_a_warning() {
    let warnings = |rules: &str, ssh: &str| {
        let text = format!(
            r#"{{"tagOwners": {{"tag:web": [], "tag:rec": []}}, {rules}
                "ssh": [{{"action": "accept", "src": ["ann@"], "users": ["root"], {ssh}}}]}}"#
        );
        Policy::parse_as(PolicyEdition::First, &text).unwrap();
        Policy::parse(&text).unwrap().warnings.iter().map(|warning| warning.message.clone()).collect::<String>()
    };
    assert!(warnings("", r#""dst": ["tag:web"], "enforceRecorder": true"#).contains("rejects every session"));
    let enforced = r#""dst": ["tag:web"], "recorder": ["tag:rec"], "enforceRecorder": true"#;
    let grant = |src: &str, dst: &str, ip: &str| {
        format!(r#""grants": [{{"src": ["{src}"], "dst": ["{dst}"], "ip": ["{ip}"]}}],"#)
    };
    let acl = |dst: &str| format!(r#""acls": [{{"action": "accept", "src": ["tag:web"], "dst": ["{dst}"]}}],"#);
    for rules in [
        String::new(),
        grant("tag:web", "tag:rec", "tcp:80"),
        grant("*", "*", "*"),
        grant("autogroup:tagged", "100.64.0.9", "80"),
        acl("tag:rec:1-100"),
    ] {
        assert_eq!(warnings(&rules, enforced), "", "{rules}");
    }
    for rules in [
        grant("ann@", "tag:rec", "*"),
        grant("tag:web", "tag:rec", "udp:80"),
        grant("tag:web", "10.0.0.0/8", "*"),
        acl("tag:rec:443"),
    ] {
        assert_eq!(
            warnings(&rules, enforced),
            "no rule allows tag:web to reach the recorder tag:rec, so its SSH sessions are rejected: add the grant \
             {\"src\": [\"tag:web\"], \"dst\": [\"tag:rec\"], \"ip\": [\"tcp:80\"]}",
            "{rules}"
        );
    }
    let own = r#""dst": ["autogroup:self"], "recorder": ["tag:rec"]"#;
    assert!(
        warnings(&acl("tag:rec:80"), own)
            .contains("allows ann@ to reach the recorder tag:rec, so its SSH sessions are not recorded")
    );
    assert_eq!(warnings(&grant("autogroup:member", "tag:rec", "80"), own), "");
}

#[test]
fn more_routes_than_a_connector_serves_are_reported_with_an_alternative() {
    let text = |count: u32| {
        let routes =
            Vec::from_iter((0..count).map(|n| format!("{}/24", std::net::Ipv4Addr::from(0x6E00_0000 + n * 512))));
        format!(
            r#"{{"tagOwners": {{"tag:web": []}}, "nodeAttrs": [{{"target": ["*"], "app": {{
            "tailscale.com/app-connectors": [{{"name": "a", "connectors": ["tag:web"], "routes": {routes:#?}}}]}}}}]}}"#
        )
    };
    for (count, limit) in [(20_000, "domains and routes"), (50_000, "bytes")] {
        let complaint = complaint(&text(count));
        assert!(complaint.contains(limit) && complaint.contains("use an exit node"), "{complaint}");
    }
    let warnings = |count| Policy::parse(&text(count)).unwrap().warnings;
    assert_eq!(warnings(1_024), []);
    assert!(warnings(1_025)[0].message.contains("tag:web would have 1025 routes"));
}

#[test]
fn the_autogroup_of_a_limited_role_contains_only_that_role() {
    let limited = ["network-admin", "it-admin", "auditor"];
    for group in limited.into_iter().chain(["admin"]) {
        for role in limited.into_iter().chain(["admin", "owner"]) {
            let mut tailnet = tailnet();
            let user =
                PolicyUser { id: 2, name: "bob".into(), role: UserRole::named(role).unwrap(), ..PolicyUser::default() };
            tailnet.users.insert(2, user.into());
            let verdict = if role == group || (role, group) == ("owner", "admin") { "accept" } else { "deny" };
            let text = format!(
                r#"{{"tagOwners": {{"tag:web": []}}, "tests": [{{"src": "bob@", "{verdict}": ["tag:web:22"]}}],
                "grants": [{{"src": ["autogroup:{group}"], "dst": ["tag:web"], "ip": ["22"]}}]}}"#
            );
            assert_eq!(Policy::parse(&text).unwrap().policy.check(&tailnet), Ok(()), "{role} in {group}");
            assert_eq!(Policy::parse_as(PolicyEdition::Third, &text).is_ok(), group == "admin");
        }
    }
}
