use policy::{AttributeValue, PostureAttributes, PostureFailure, check_attribute};

use super::*;

fn attributes(hostinfo: &Value, custom: Value) -> PostureAttributes {
    PostureAttributes::new(&hostinfo.to_string(), serde_json::from_value(custom).unwrap())
}

/// Of all nodes, only Alice's first is managed.
fn with_attributes() -> Tailnet {
    let mut tailnet = tailnet();
    change(&mut tailnet, ALICE, |node| node.posture = attributes(&json!({}), json!({"custom:managed": true})));
    tailnet
}

fn managed(mut sections: Value) -> Value {
    sections["postures"] = json!({"posture:managed": ["custom:managed == true"]});
    sections["defaultSrcPosture"] = json!(["posture:managed"]);
    sections
}

fn with_condition(condition: &str) -> Value {
    json!({"postures": {"posture:a": [condition]}, "defaultSrcPosture": ["posture:a"], "grants": []})
}

#[test]
fn attributes_follow_from_the_hostinfo() {
    let hostinfo = json!({"OS": "macOS", "OSVersion": "15.1", "IPNVersion": "1.99.4-t12-g34", "StateEncrypted": true});
    assert_eq!(
        json!(attributes(&hostinfo, json!({"custom:a": 1})).all()),
        json!({
            "custom:a": 1, "node:os": "macos", "node:osVersion": "15.1", "node:tsAutoUpdate": false,
            "node:tsReleaseTrack": "unstable", "node:tsStateEncrypted": true, "node:tsVersion": "1.99.4",
        })
    );
    let wrong_types = json!({"OS": "linux", "OSVersion": 7, "IPNVersion": "x".repeat(300), "StateEncrypted": null});
    assert_eq!(json!(attributes(&wrong_types, json!({})).all()), json!({"node:os": "linux"}));
    assert_eq!(PostureAttributes::new("{", Default::default()), PostureAttributes::default());
}

#[test]
fn custom_attributes_are_bounded() {
    let text = |text: &str| AttributeValue::Text(text.to_owned());
    assert_eq!(check_attribute("custom:jit_prod-1", &text("a b")), Ok(()));
    for name in ["managed", "node:os", "custom:", "custom:a b", &format!("custom:{}", "a".repeat(122))] {
        assert!(check_attribute(name, &text("a")).is_err(), "{name}");
    }
    for value in [text("a\n"), text(&"a".repeat(257)), AttributeValue::Number(i64::MIN)] {
        assert!(check_attribute("custom:a", &value).is_err(), "{value}");
    }
}

#[test]
fn conditions_compare_attributes() {
    let hostinfo = json!({"OS": "macOS", "OSVersion": "13.4.0", "IPNVersion": "1.102.5-t1", "AllowsUpdate": true});
    let node = attributes(&hostinfo, json!({"custom:score": 80, "custom:tier": "prod", "custom:flag": "true"}));
    let met = [
        "node:os == 'macos'",
        " node:os=='macOS' ",
        "node:os != \"linux\"",
        "node:os IN ['linux', 'macos',]",
        "node:os not  in['linux']",
        "node:tsAutoUpdate",
        "node:tsAutoUpdate == 'true'",
        "node:tsReleaseTrack == 'stable'",
        "node:tsVersion > '1.98'",
        "node:tsVersion >= '1.102.5'",
        "node:tsVersion <= '1.102.05'",
        "node:tsVersion < '1.99999999999999999999999'",
        "node:osVersion > '13.4'",
        "node:osVersion < '13.4.0é'",
        "custom:score >= 80",
        "custom:score > -1",
        "custom:score IN [90, 80, 70]",
        "custom:tier IS SET",
        "custom:tier NOT IN []",
        "custom:none NOT SET",
    ];
    let failed = [
        "node:os IN ['linux']",
        "node:os IN []",
        "node:os NOT IN ['ios', 'macos']",
        "node:tsVersion < '1.102.5'",
        "node:tsStateEncrypted != true",
        "custom:score > 80",
        "custom:score == '80'",
        "custom:tier == 'Prod'",
        "custom:tier > 1",
        "custom:tier NOT SET",
        "custom:flag",
        "custom:flag != false",
        "custom:none != 'prod'",
        "custom:none NOT IN ['prod']",
        "custom:none IS SET",
    ];
    for condition in met.into_iter().chain(failed) {
        let [(_, failure)] = &parse(&with_condition(condition)).postures_of(&node)[..] else { panic!("{condition}") };
        assert_eq!(failure.is_none(), met.contains(&condition), "{condition}");
        assert_warnings(&with_condition(condition), &[]);
    }
}

#[test]
fn a_condition_that_cannot_be_read_is_refused() {
    for (condition, expected) in [
        ("", "expected the name of an attribute"),
        ("os == 'linux'", "expected the name of an attribute"),
        ("node:OS == 'linux'", "unknown attribute \"node:OS\": use one of node:os,"),
        ("node:os", "expected one of =="),
        ("node:os = 'linux'", "expected one of =="),
        ("node:os == linux", "in single quotes"),
        ("node:os == 'linux", "no closing quote"),
        ("node:os == 'linux' || true", "unexpected text after the condition"),
        ("node:os IN 'linux'", "expected a list"),
        ("node:os IN ['linux' 'ios']", "expected a list"),
        ("node:os IN ['linux',", "expected an integer"),
        ("node:os > 'linux'", "compares only numbers"),
        ("node:tsVersion >= 1.98", "in single quotes"),
        ("node:osVersion >= 14", "put 14 in quotes"),
        ("node:tsVersion >= 'v1.98'", "starts with a digit"),
        ("node:tsAutoUpdate == 'yes'", "is true or false"),
        ("custom:a IN [1, '2']", "one type"),
        ("custom:a > 99999999999999999999", "expected an integer"),
        ("custom:a == '\u{1b}'", "control characters"),
    ] {
        assert_refused(&with_condition(condition), expected);
    }
}

#[test]
fn sections_are_checked_and_bounded() {
    let posture = |value: Value| json!({"postures": {"posture:a": value}});
    let on_failure = |value: Value| posture(json!({"assertions": [], "onFailure": value}));
    let many: serde_json::Map<String, Value> =
        (0..501).map(|number| (format!("posture:{number}"), json!([]))).collect();
    let test =
        |attributes: Value| json!({"tests": [{"src": "bob@", "deny": ["bob@:1"], "srcPostureAttrs": attributes}]});
    for (sections, expected) in [
        (json!({"postures": {"a": []}}), "names start with \"posture:\""),
        (json!({"postures": many}), "at most 500 are allowed"),
        (posture(json!(vec!["custom:a"; 2001])), "at most 2000 conditions"),
        (posture(Value::Null), "must be a list, not null"),
        (posture(json!({})), "has no \"assertions\""),
        (on_failure(json!({"endUserMessage": "a".repeat(1001)})), "at most 1000 bytes"),
        (on_failure(json!({"showAlerts": ["mail"]})), "unknown alert \"mail\""),
        (json!({"defaultSrcPosture": ["posture:a"]}), "defaultSrcPosture: posture not found"),
        (json!({"grants": [grant("posture:a", "*")]}), "a posture belongs in the srcPosture"),
        (test(json!({"custom:a": 1.5})), "expected a string, an integer, true or false"),
        (test(json!({"node:system": "linux"})), "unknown attribute"),
    ] {
        assert_refused(&sections, expected);
    }
    let twice = Policy::parse(r#"{"postures": {"posture:a": ["custom:a"], "posture:a": []}}"#);
    assert!(twice.unwrap_err().to_string().contains("twice"));
}

#[test]
fn what_restricts_nothing_or_everything_gets_a_warning() {
    assert_warnings(&with_condition("falcon:ztaScore >= 70"), &["never set in hsraft, so no node meets"]);
    assert_warnings(&with_condition("ip:country NOT SET"), &["so every node meets"]);
    assert_warnings(&with_condition("node:os != 'darwin'"), &["no client reports \"darwin\" as node:os"]);
    assert_warnings(&json!({"postures": {"posture:a": []}}), &["posture:a has no effect"]);
    assert_warnings(&managed(json!({})), &["the policy has neither grants nor acls"]);
    let empty = json!({"grants": [{"src": ["*"], "dst": ["*"], "ip": ["*"], "srcPosture": []}]});
    assert_warnings(&managed(empty), &["defaultSrcPosture applies despite an empty srcPosture"]);
}

#[test]
fn no_range_admits_a_node_that_fails() {
    let mut tailnet = with_attributes();
    // The second route overlaps the addresses of nodes.
    advertise(&mut tailnet, &["10.0.0.0/24", "100.64.0.0/24"]);
    for (source, admits_subnet) in
        [("*", true), ("autogroup:danger-all", true), ("0.0.0.0/0", true), ("100.64.0.0/10", false), ("alice@", false)]
    {
        let compiled = compile(&managed(json!({"grants": [grant(source, "bob@")]})), &tailnet);
        for (from, is_open) in
            [("100.64.0.1", true), ("100.64.0.4", false), ("100.64.0.99", false), ("10.0.0.7", admits_subnet)]
        {
            assert_eq!(passes(&compiled, BOB, from, (&address(BOB), 443)), is_open, "{source} {from}");
            let verdict = compiled.why(from.parse().unwrap(), address(BOB).parse().unwrap(), Some(443), None);
            assert_eq!(verdict.allowed, is_open, "{source} {from}");
        }
        assert!(compiled.sees(ALICE, BOB) && !compiled.sees(ALICE_PHONE, BOB), "{source}");
    }
}

#[test]
fn a_node_that_fails_is_still_a_destination() {
    let compiled = compile(&managed(json!({"grants": [grant("alice@", "autogroup:self")]})), &with_attributes());
    assert!(passes(&compiled, ALICE_PHONE, &address(ALICE), (&address(ALICE_PHONE), 443)));
    assert!(!passes(&compiled, ALICE, &address(ALICE_PHONE), (&address(ALICE), 443)));
}

#[test]
fn one_posture_of_a_rule_is_enough_and_replaces_the_default() {
    let mut policy = managed(json!({"grants": [grant("bob@", "tag:server"), grant("bob@", "alice@")]}));
    policy["postures"]["posture:any"] = json!([]);
    policy["grants"][0]["srcPosture"] = json!(["posture:managed", "posture:any"]);
    let compiled = compile(&policy, &with_attributes());
    assert!(compiled.sees(BOB, SERVER) && !compiled.sees(BOB, ALICE));
}

#[test]
fn ssh_rules_have_postures() {
    let ssh = json!({"action": "check", "src": ["alice@"], "dst": ["tag:server"], "users": ["root"]});
    let tests = json!([
        {"src": "alice@", "dst": ["tag:server"], "srcPostureAttrs": {"custom:managed": true}, "check": ["root"]},
        {"src": "alice@", "dst": ["tag:server"], "deny": ["root"]},
    ]);
    let policy = managed(json!({"ssh": [ssh], "sshTests": tests}));
    assert_eq!(parse(&policy).check(&tailnet()), Ok(()));
    let compiled = compile(&policy, &with_attributes());
    assert_eq!(compiled.ssh(SERVER)[0].principals, [address(ALICE).parse::<IpAddr>().unwrap()]);
    assert!(compiled.ssh_check_period(ALICE, SERVER, "root").is_some());
    assert!(compiled.ssh_check_period(ALICE_PHONE, SERVER, "root").is_none());
}

#[test]
fn a_node_is_told_only_about_rules_that_name_it() {
    let mut policy = managed(json!({"grants": [grant("alice@", "tag:server")]}));
    let conditions = ["custom:managed == true", "custom:lost NOT SET"];
    policy["postures"]["posture:managed"] =
        json!({"assertions": conditions, "onFailure": {"endUserMessage": "Call IT."}});
    let compiled = compile(&policy, &with_attributes());
    let failure = [PostureFailure {
        posture: "posture:managed".into(),
        conditions: vec![conditions[0].into()],
        message: Some("Call IT.".into()),
    }];
    assert_eq!(compiled.posture_failures(ALICE_PHONE), failure);
    assert!(compiled.posture_failures(ALICE).is_empty() && compiled.posture_failures(BOB).is_empty());

    policy["postures"]["posture:managed"]["onFailure"]["showAlerts"] = json!(["badge-in-console"]);
    let compiled = compile(&policy, &with_attributes());
    assert!(compiled.posture_failures(ALICE_PHONE).is_empty());
    let verdict =
        compiled.why(address(ALICE_PHONE).parse().unwrap(), address(SERVER).parse().unwrap(), Some(443), None);
    assert!(!verdict.allowed && verdict.rules[0].misses == ["posture"] && verdict.rules[0].posture_failures == failure);
}

#[test]
fn tests_use_only_the_attributes_that_they_give() {
    let policy = |test: Value| managed(json!({"grants": [grant("*", "tag:server")], "tests": [test]}));
    for test in [
        json!({"src": "bob@", "srcPostureAttrs": {"custom:managed": true}, "accept": ["tag:server:443"]}),
        json!({"src": "100.64.0.1", "srcPostureAttrs": {"custom:managed": false}, "deny": ["tag:server:443"]}),
        json!({"src": "alice@", "deny": ["tag:server:443"]}),
        json!({"src": "*", "deny": ["tag:server:443"]}),
    ] {
        assert_eq!(parse(&policy(test)).check(&with_attributes()), Ok(()));
    }
    let without = policy(json!({"src": "alice@", "accept": ["tag:server:443"]}));
    assert_refused(&without, "srcPostureAttrs do not meet the posture");
}

#[test]
fn a_posture_that_can_disable_recording_or_a_check_causes_a_warning() {
    let warnings = |posture: &str| {
        let ssh = |action, posture| json!({"action": action, "src": ["autogroup:member"], "dst": ["tag:server"], "users": ["root"], "recorder": ["tag:recorder"], "srcPosture": [posture]});
        let text = json!({
            "tagOwners": {"tag:server": [], "tag:recorder": []},
            "postures": {"posture:managed": ["custom:managed == true"], "posture:any": []},
            "grants": [{"src": ["tag:server"], "dst": ["tag:recorder"], "ip": ["80"], "srcPosture": [posture]}],
            "ssh": [ssh("check", posture), ssh("accept", "posture:any")],
        });
        let all = format!("{:?}", Policy::parse(&text.to_string()).unwrap().warnings);
        ["sessions are not recorded", "may log in without a check"].map(|warning| all.contains(warning))
    };
    assert_eq!([warnings("posture:managed"), warnings("posture:any")], [[true; 2], [false; 2]]);
}
