use policy::PolicyService;

use super::*;

const WEB: &str = "100.64.9.1";

fn with_service() -> Tailnet {
    let mut tailnet = tailnet();
    let web =
        PolicyService { name: "svc:web".into(), tags: vec!["tag:prod".into()], ipv4: WEB.parse().ok(), ipv6: None };
    tailnet.services.insert(web.name.clone(), Arc::new(web));
    change(&mut tailnet, SERVER, |server| server.hosts = vec!["svc:web".into()]);
    tailnet
}

fn services(compiled: &CompiledPolicy, node: u64) -> Vec<String> {
    compiled.services_of_class(compiled.class_of(node).unwrap()).iter().map(|service| service.name.clone()).collect()
}

#[test]
fn a_service_and_its_host_are_different_destinations() {
    for (destination, opens_service, opens_host) in [
        ("svc:web", true, false),
        ("tag:prod", true, false),
        (WEB, true, false),
        ("100.64.9.0/24", true, false),
        ("*", true, true),
        ("100.64.0.0/10", true, true),
        ("tag:server", false, true),
        ("autogroup:tagged", false, true),
        ("100.64.0.3", false, true),
        ("svc:other", false, false),
    ] {
        let compiled = compile(&json!({"grants": [grant("alice@", destination)]}), &with_service());
        assert_eq!(passes(&compiled, SERVER, &address(ALICE), (WEB, 443)), opens_service, "{destination}");
        assert_eq!(passes(&compiled, SERVER, &address(ALICE), (&address(SERVER), 443)), opens_host, "{destination}");
        assert_eq!(services(&compiled, ALICE) == ["svc:web"], opens_service, "{destination}");
        assert_eq!(compiled.sees(ALICE, SERVER), opens_service || opens_host, "{destination}");
        assert!(services(&compiled, BOB).is_empty() && !compiled.sees(BOB, SERVER), "{destination}");
    }
    assert_eq!(services(&CompiledPolicy::unset(with_service()), BOB), ["svc:web"]);
    assert!(CompiledPolicy::unset(with_service()).services_of_class(u32::MAX).is_empty());
}

#[test]
fn a_route_does_not_lead_to_a_service() {
    let mut tailnet = with_service();
    advertise(&mut tailnet, &["10.0.0.0/24", "100.64.9.1/32"]);
    for destination in ["*", "100.64.9.0/24"] {
        let rule = json!({"src": ["alice@"], "dst": [destination], "ip": ["*"], "via": ["tag:server"]});
        let compiled = compile(&json!({"grants": [rule]}), &tailnet);
        assert!(passes(&compiled, SERVER, &address(ALICE), ("100.64.9.2", 443)), "{destination}");
        assert!(!passes(&compiled, SERVER, &address(ALICE), (WEB, 443)) && services(&compiled, ALICE).is_empty());
    }
    assert_eq!(CompiledPolicy::unset(tailnet).routes(ALICE, SERVER), ["10.0.0.0/24".parse().unwrap()]);
}

#[test]
fn a_host_does_not_get_the_tags_of_its_service() {
    let compiled = compile(&json!({"grants": [grant("tag:prod", "bob@")]}), &with_service());
    assert!(!compiled.sees(SERVER, BOB) && compiled.filter(BOB).is_empty());
    assert!(!compiled.why(WEB.parse().unwrap(), address(BOB).parse().unwrap(), None, None).allowed);
}

#[test]
fn capabilities_apply_at_the_address_of_the_service() {
    let rule = json!({"src": ["alice@"], "dst": ["svc:web"], "app": {"example.com/cap/edit": [{}]}});
    let compiled = compile(&json!({"grants": [rule]}), &with_service());
    assert_eq!(capabilities(&compiled, SERVER, &address(ALICE), WEB), ["example.com/cap/edit"]);
    assert!(capabilities(&compiled, SERVER, &address(ALICE), &address(SERVER)).is_empty());
    assert!(services(&compiled, ALICE).is_empty());
}

#[test]
fn tests_need_neither_the_service_nor_a_host() {
    let acls = json!([{"action": "accept", "src": ["alice@"], "dst": ["svc:web:443"]}]);
    let test =
        json!({"src": "alice@", "accept": ["svc:web:443"], "deny": ["svc:web:80", "svc:db:443", "tag:server:443"]});
    let policy = parse(&json!({"acls": acls, "tests": [test]}));
    assert_eq!((policy.check(&tailnet()), policy.check(&with_service())), (Ok(()), Ok(())));
    assert_eq!(policy.check_alone(), Ok(vec![]));
    assert_refused(&json!({"acls": acls, "tests": [{"src": "alice@", "deny": ["*:443"]}]}), "is allowed");

    let by_tag =
        json!({"grants": [grant("alice@", "tag:prod")], "tests": [{"src": "alice@", "accept": ["svc:web:443"]}]});
    assert_eq!(parse(&by_tag).check(&with_service()), Ok(()));
    assert_eq!(parse(&by_tag).check_alone(), Ok(vec!["tests[0]".to_owned()]));
    assert_refused(&by_tag, "the service is not defined");
}

#[test]
fn an_undefined_service_is_reported() {
    let policy = parse(&json!({"grants": [grant("*", "svc:web"), grant("*", "svc:wbe"), grant("*", WEB)]}));
    let absent: Vec<String> = policy.absent(&with_service()).iter().map(ToString::to_string).collect();
    assert_eq!(absent, ["line 1: svc:wbe matches nothing: no service has this name (hsraft services create)"]);
    assert!(parse(&json!({"grants": [grant("*", "svc:web")]})).checks_need_nodes());
}

#[test]
fn hosts_are_approved_by_the_name_or_a_tag_of_the_service() {
    let tailnet = with_service();
    for (key, approver, is_approved) in [
        ("svc:web", "tag:server", true),
        ("tag:prod", "tag:server", true),
        ("svc:web", "autogroup:tagged", true),
        ("svc:web", "tag:prod", false),
        ("svc:db", "tag:server", false),
        ("tag:server", "tag:server", false),
        ("svc:web", "alice@", false),
    ] {
        let policy = parse(&json!({"autoApprovers": {"services": {key: [approver]}}}));
        let approves = |node| policy.approves_service_host(&tailnet.services["svc:web"], &tailnet.nodes[&node]);
        assert_eq!((approves(SERVER), approves(ALICE)), (is_approved, false), "{key} {approver}");
    }
    assert_warnings(&json!({"autoApprovers": {"services": {"svc:web": ["alice@"]}}}), &["only tagged nodes can host"]);
}

#[test]
fn a_service_is_only_a_destination() {
    let ssh = json!({"action": "accept", "src": ["alice@"], "dst": ["svc:web"], "users": ["root"]});
    let via = json!({"src": ["*"], "dst": ["svc:web"], "ip": ["*"], "via": ["tag:server"]});
    for (sections, expected) in [
        (json!({"grants": [grant("svc:web", "*")]}), "a service opens no connections"),
        (json!({"ssh": [ssh]}), "SSH rules do not support services"),
        (json!({"grants": [via]}), "via cannot be used with the service svc:web"),
        (json!({"nodeAttrs": [{"target": ["svc:web"]}]}), "not valid as a target"),
        (json!({"autoApprovers": {"exitNode": ["svc:web"]}}), "is not allowed here"),
        (json!({"autoApprovers": {"services": {"web": []}}}), "expected a service or a tag"),
        (json!({"autoApprovers": {"services": {"tag:none": []}}}), "tag not found"),
        (json!({"autoApprovers": {"services": {"svc:web": ["*"]}}}), "is not allowed here"),
        (json!({"tests": [{"src": "svc:web", "deny": ["bob@:22"]}]}), "a service cannot be a source"),
        (json!({"grants": [grant("*", "svc:Web")]}), "lowercase letters, digits and hyphens"),
        (json!({"grants": [grant("*", "svc:")]}), "must not be empty"),
        (json!({"grants": [grant("*", "svc:web-")]}), "start or end with a hyphen"),
        (json!({"grants": [grant("*", &format!("svc:{}", "a".repeat(64)))]}), "at most 63 characters"),
    ] {
        assert_refused(&sections, expected);
    }
}
