use super::*;

fn app() -> Value {
    json!({"name": "git", "connectors": ["tag:server"], "domains": ["*.Example.org"], "routes": ["192.0.2.0/24"]})
}

fn policy_with(app: &Value, grants: &[Value]) -> Value {
    json!({
        "nodeAttrs": [{"target": ["*"], "app": {"tailscale.com/app-connectors": [app]}}],
        "autoApprovers": {"routes": {"8.0.0.0/8": ["tag:server"]}},
        "grants": grants,
    })
}

fn with_connector(routes: &[&str]) -> Tailnet {
    let mut tailnet = tailnet();
    change(&mut tailnet, SERVER, |server| server.app_connector = true);
    advertise(&mut tailnet, routes);
    tailnet
}

fn connectors(compiled: &CompiledPolicy, node: u64) -> Vec<u64> {
    compiled.apps_of_class(compiled.class_of(node).unwrap()).iter().flat_map(|(_, nodes)| nodes.clone()).collect()
}

fn routes(compiled: &CompiledPolicy, node: u64) -> Vec<String> {
    compiled.routes(node, SERVER).iter().map(ToString::to_string).collect()
}

#[test]
fn the_internet_includes_the_public_routes_of_a_connector() {
    let policy = policy_with(&app(), &[grant("alice@", "autogroup:internet")]);
    let compiled = compile(&policy, &with_connector(&["8.8.8.8/32", "10.0.0.1/32", "192.0.2.0/24"]));
    assert_eq!((connectors(&compiled, ALICE), connectors(&compiled, BOB)), (vec![SERVER], vec![]));
    assert_eq!(routes(&compiled, ALICE), ["8.8.8.8/32", "192.0.2.0/24"]);
    assert!(routes(&compiled, BOB).is_empty() && compiled.sees(ALICE, SERVER) && !compiled.sees(BOB, SERVER));
    for (to, is_open) in
        [(("0.0.0.0", 53), true), (("8.8.8.8", 443), true), (("8.8.8.8", 53), false), (("10.0.0.1", 443), false)]
    {
        assert_eq!(passes(&compiled, SERVER, &address(ALICE), to), is_open, "{to:?}");
        assert!(!passes(&compiled, SERVER, &address(BOB), to), "{to:?}");
    }
    assert_eq!(parse(&policy).connector_apps()[0].domains, ["*.example.org"]);
    assert_warnings(&policy, &[]);
}

#[test]
fn a_connector_cannot_learn_the_address_of_a_node() {
    let compiled =
        compile(&policy_with(&app(), &[grant("alice@", "*")]), &with_connector(&["8.8.8.8/32", "100.64.0.2/32"]));
    assert_eq!(routes(&compiled, ALICE), ["8.8.8.8/32"]);
}

#[test]
fn icmp_alone_does_not_open_the_resolver() {
    let policy = policy_with(&app(), &[json!({"src": ["alice@"], "dst": ["*"], "ip": ["icmp:*"]})]);
    let compiled = compile(&policy, &with_connector(&[]));
    assert!(connectors(&compiled, ALICE).is_empty() && !passes(&compiled, SERVER, &address(ALICE), ("0.0.0.0", 53)));
    assert_warnings(&policy, &["no rule lets nodes use tag:server"]);
}

#[test]
fn a_private_app_needs_no_access_to_the_internet() {
    let dns = json!({"src": ["alice@"], "dst": ["tag:server"], "ip": ["udp:53"]});
    let policy = policy_with(&app(), &[dns, grant("alice@", "10.0.0.0/8"), grant("bob@", "tag:server")]);
    let compiled = compile(&policy, &with_connector(&["8.8.8.8/32", "10.0.0.1/32"]));
    assert_eq!((connectors(&compiled, ALICE), connectors(&compiled, BOB)), (vec![SERVER], vec![]));
    assert_eq!(routes(&compiled, ALICE), ["10.0.0.1/32"]);
    assert!(passes(&compiled, SERVER, &address(ALICE), ("0.0.0.0", 53)));
    assert!(passes(&compiled, SERVER, &address(ALICE), ("10.0.0.1", 443)));
    assert_warnings(&policy, &[]);
}

#[test]
fn learning_a_route_changes_no_class_and_no_filter() {
    let policy = policy_with(&app(), &[grant("alice@", "autogroup:internet"), grant("*", "bob@")]);
    let first = compile(&policy, &with_connector(&[]));
    let template = |compiled: &CompiledPolicy, node| compiled.template(compiled.class_of(node).unwrap());
    let (mut compiled, mut tailnet) = (first.clone(), first.tailnet().clone());
    let learned: Vec<String> =
        (0..100).flat_map(|host| [format!("8.8.0.{host}/32"), format!("10.0.0.{host}/32")]).collect();
    for count in 1..=learned.len() {
        advertise(&mut tailnet, &learned[..count].iter().map(String::as_str).collect::<Vec<_>>());
        let next = compiled.moved(tailnet.clone(), &[SERVER]);
        assert!(!next.same_routing(&compiled));
        compiled = next;
    }
    assert!(compiled.same_numbers(&first) && compiled.classes() == first.classes());
    assert!([BOB, SERVER].iter().all(|node| Arc::ptr_eq(&template(&compiled, *node), &template(&first, *node))));
    assert_eq!((routes(&compiled, ALICE).len(), routes(&compiled, BOB).len()), (100, 0));
    assert!(!passes(&compiled, BOB, "8.8.0.1", (&address(BOB), 443)));
}

#[test]
fn only_a_tagged_node_that_offers_it_is_a_connector() {
    let mut any = app();
    any["connectors"] = json!(["*"]);
    let policy = parse(&policy_with(&any, &[]));
    let mut tailnet = tailnet();
    let fixed = "192.0.2.0/24".parse().unwrap();
    assert!(
        !policy.is_connector(&tailnet.nodes[&SERVER]) && !policy.auto_approves(&tailnet.nodes[&SERVER], None, &fixed)
    );
    [SERVER, BOB].into_iter().for_each(|node| change(&mut tailnet, node, |node| node.app_connector = true));
    let (server, bob) = (&tailnet.nodes[&SERVER], &tailnet.nodes[&BOB]);
    assert!(policy.is_connector(server) && policy.auto_approves(server, None, &fixed));
    assert!(!policy.auto_approves(server, None, &"192.0.3.0/24".parse().unwrap()));
    assert!(!policy.is_connector(bob) && !policy.auto_approves(bob, Some(&tailnet.users[&2]), &fixed));
}

#[test]
fn an_app_that_cannot_work_gets_a_warning() {
    let working = policy_with(&app(), &[grant("alice@", "autogroup:internet")]);
    let app = "/nodeAttrs/0/app/tailscale.com~1app-connectors/0";
    for (path, value, expected) in [
        ("/grants/0/dst", json!(["tag:server"]), "no rule lets nodes use tag:server"),
        ("/autoApprovers", json!({}), "each address that tag:server learns would wait for approval"),
        ("/nodeAttrs/0/target", json!(["autogroup:member"]), "the target of this entry does not include tag:server"),
        (app, json!({"connectors": ["tag:server"], "presetAppID": "github"}), "presetAppID has no effect"),
        (app, json!({"connectors": ["tag:server"]}), "neither domains nor routes"),
        (app, json!({"connectors": ["*"], "domains": ["example.org"]}), "every tagged node"),
        (app, json!({"domains": ["example.org"]}), "app \"example.org\": it has no connectors"),
    ] {
        let mut policy = working.clone();
        *policy.pointer_mut(path).unwrap() = value;
        assert_warnings(&policy, &[expected]);
    }
    let misplaced = json!({"grants": [{"src": ["*"], "dst": ["*"], "app": {"tailscale.com/app-connectors": []}}]});
    assert_warnings(&misplaced, &["move it to nodeAttrs"]);
}

#[test]
fn a_value_that_clients_cannot_use_is_refused() {
    let many: Vec<String> = (0..10_001).map(|number| format!("{number}.example.org")).collect();
    for (field, value, expected) in [
        ("domains", json!("example.org"), "domains must be a list"),
        ("domains", json!(["https://example.org"]), "invalid domain"),
        ("domains", json!(["*"]), "invalid domain"),
        ("domains", json!(["example.org."]), "invalid domain"),
        ("domains", json!(many), "at most 1000 apps with 10000 domains and routes"),
        ("routes", json!(["192.0.2.1"]), "invalid route"),
        ("routes", json!(["192.0.2.1/24"]), "invalid route"),
        ("routes", json!(["0.0.0.0/0"]), "exit routes are not allowed"),
        ("connectors", json!(["alice@"]), "must be a tag that tagOwners defines"),
        ("name", json!("a\nb"), "no control characters"),
        ("domain", json!([]), "unknown field \"domain\""),
    ] {
        let mut app = app();
        app[field] = value;
        assert_refused(&policy_with(&app, &[]), expected);
    }
}
