//! Single cases about services, app connectors, postures and Taildrop, with the texts that people see.

use serde_json::{Value, json};
use state_machine::{AttributeValue, NodeId, Timestamp};

use super::{
    super::{network::Network, reach, why},
    examples::{ask, changes},
    tailnet::{Tailnet, prefixes},
};

const LAPTOP: NodeId = NodeId(1);
const WEB1: NodeId = NodeId(2);

fn policy(grants: Value) -> Value {
    json!({
        "tagOwners": {"tag:web": [], "tag:conn": []},
        "postures": {"posture:oncall": ["custom:oncall == true", "node:os == 'linux'"]},
        "autoApprovers": {"services": {"svc:web": ["tag:web"]}, "routes": {"0.0.0.0/0": ["tag:conn"]}},
        "grants": grants,
    })
}

fn to(destination: &str) -> Value {
    policy(json!([{"src": ["ann@"], "dst": [destination], "ip": ["tcp:80", "tcp:443"]}]))
}

/// `laptop` of ann, `web1` with `tag:web`, and `desk` of bob.
fn office() -> Tailnet {
    let mut tailnet = Tailnet::new();
    let [ann, bob] = ["ann", "bob"].map(|name| tailnet.user(name));
    tailnet.join("laptop", Some(ann), &[], &[]);
    tailnet.join("web1", None, &["tag:web"], &[]);
    tailnet.join("desk", Some(bob), &[], &[]);
    tailnet
}

fn node_warnings(tailnet: &Tailnet, node: NodeId) -> String {
    health::nodes::warnings(&tailnet.state, tailnet.state.node(node).unwrap()).join("\n")
}

#[test]
fn why_and_the_warnings_name_each_step_that_a_service_lacks() {
    let mut tailnet = office();
    let mut unapproved = to("svc:web");
    unapproved["autoApprovers"] = json!({});
    tailnet.set_policy(&unapproved);
    let refusal = |tailnet: &Tailnet, target| {
        let answer = ask(tailnet, "laptop", target);
        assert!(!answer.allowed && answer.rules.iter().all(|rule| rule.misses == ["host"]), "{answer:?}");
        answer.notes.join("\n")
    };
    tailnet.offer(WEB1, &[("svc:web", "tcp:80", true)]);
    assert_eq!(
        refusal(&tailnet, "svc:web"),
        "svc:web is not defined; run: hsraft services create svc:web\nweb1 offers it"
    );
    assert!(node_warnings(&tailnet, WEB1).starts_with("it offers svc:web, which is not defined"));

    tailnet.define("svc:web", 1, &["tcp:443"], &[]);
    assert!(refusal(&tailnet, "svc:web:443").starts_with("no host serves svc:web\nweb1 is not approved"));
    assert!(node_warnings(&tailnet, WEB1).starts_with("it gets no traffic for svc:web, because it is not approved"));
    assert_eq!(health::tailnet::unserved_services(&tailnet.state).count(), 1);
    let own_view = tailnet.state.subset([], tailnet.state.node(WEB1).cloned(), []);
    assert_eq!(health::nodes::warnings(&own_view, own_view.node(WEB1).unwrap()), [""; 0]);

    tailnet.set_policy(&to("svc:web"));
    assert!(refusal(&tailnet, "svc:web:443").contains("web1 offers tcp:80, but the service requires tcp:443"));
    tailnet.offer(WEB1, &[("svc:web", "tcp:443", false)]);
    assert!(refusal(&tailnet, "svc:web:443").contains("web1 is drained"));
    tailnet.offer(WEB1, &[("svc:web", "tcp:443", true)]);
    assert_eq!(refusal(&tailnet, "svc:web:80"), "web1 offers only tcp:443 for svc:web");
    assert_eq!(
        (node_warnings(&tailnet, WEB1), health::tailnet::unserved_services(&tailnet.state).count()),
        (String::new(), 0)
    );

    for target in ["svc:web:443", "web:443", "web.tail.example.net:443", "100.64.1.1:443"] {
        let answer = ask(&tailnet, "laptop", target);
        assert!(answer.allowed && answer.destination.name == "svc:web" && answer.through == ["web1"], "{answer:?}");
    }
    let answer = ask(&tailnet, "desk", "svc:web:443");
    assert_eq!(answer.rules[0].misses, ["source"]);
    assert_eq!(answer.notes, ["desk has no access to svc:web, so it gets neither its name nor its route"]);
    let from_service = why::answer(&tailnet.state, &Network::of(&tailnet.state), "svc:web", "laptop", None);
    assert!(from_service.unwrap_err().contains("never a source"));
}

#[test]
fn impact_and_reach_list_a_service_with_and_without_a_host() {
    let mut tailnet = office();
    tailnet.define("svc:web", 1, &[], &[]);
    tailnet.set_policy(&policy(json!([])));
    assert_eq!(changes(&tailnet, &to("svc:web")), ["laptop → svc:web: +tcp:80,443 (standby)"]);
    tailnet.offer(WEB1, &[("svc:web", "tcp:443", true)]);
    assert_eq!(changes(&tailnet, &to("svc:web")), ["laptop → svc:web: +tcp:80,443"]);

    let mut edited = to("svc:web");
    tailnet.set_policy(&edited);
    let reach = |node| serde_json::to_value(reach::of(&tailnet.state, node)).unwrap();
    assert_eq!(reach(LAPTOP)["services"], json!([{"service": "svc:web", "host": "web1", "what": ["tcp:80,443"]}]));
    assert_eq!(reach(WEB1)["hosted"][0]["nodes"]["names"], json!(["laptop"]));
    edited["autoApprovers"] = json!({});
    assert_eq!(changes(&tailnet, &edited), ["web1 → : -hosting of svc:web", "laptop → svc:web: -tcp:80,443"]);
}

#[test]
fn a_posture_shows_its_failed_conditions_and_the_end_of_access() {
    let mut tailnet = office();
    let mut edited = to("tag:web");
    tailnet.set_policy(&edited);
    edited["grants"][0]["srcPosture"] = json!(["posture:oncall"]);
    assert_eq!(changes(&tailnet, &edited), ["laptop → web1: -tcp:80,443"]);
    tailnet.set_policy(&edited);
    tailnet.describe(LAPTOP, json!({"OS": "windows"}));
    let answer = ask(&tailnet, "laptop", "web1:443");
    assert_eq!((answer.allowed, &answer.rules[0].misses[..]), (false, &["posture".to_owned()][..]));
    let failed = json!([
        {"condition": "custom:oncall == true", "actual": null},
        {"condition": "node:os == 'linux'", "actual": "'windows'"},
    ]);
    assert_eq!(json!(answer.rules[0].postures[0].conditions), failed);

    tailnet.describe(LAPTOP, json!({"OS": "linux"}));
    let hour = |number: u64| Timestamp(1_767_225_600_000 + number * 3_600_000);
    tailnet.set_attribute(LAPTOP, "custom:other", AttributeValue::Number(1), Some(hour(1)));
    tailnet.set_attribute(LAPTOP, "custom:oncall", AttributeValue::Bool(true), Some(hour(2)));
    let answer = ask(&tailnet, "laptop", "web1:443");
    assert_eq!((answer.allowed, answer.until), (true, Some(hour(2))));
    assert_eq!(answer.notes, ["this access ends at 2026-01-01 02:00:00 UTC, with the expiry of custom:oncall"]);
    // Another rule keeps the access.
    edited["acls"] = json!([{"action": "accept", "src": ["ann@"], "dst": ["tag:web:443"]}]);
    tailnet.set_policy(&edited);
    assert_eq!(ask(&tailnet, "laptop", "web1:443").until, None);
}

#[test]
fn the_answer_about_a_domain_holds_for_most_public_addresses() {
    let mut tailnet = office();
    let connector = tailnet.join("conn", None, &["tag:conn"], &[]);
    tailnet.advertise_connector(connector);
    let app = json!({"name": "git", "connectors": ["tag:conn"], "domains": ["*.example.com"]});
    let most = json!(["add autogroup:internet", "remove 8.8.8.0/24"]);
    for (set, allowed) in [(most, true), (json!(["add 9.0.0.0/8"]), false)] {
        let mut policy = to("ipset:out");
        let dns = json!({"src": ["ann@"], "dst": ["autogroup:internet"], "ip": ["53"]});
        policy["grants"].as_array_mut().unwrap().push(dns);
        policy["ipsets"] = json!({"ipset:out": set});
        policy["nodeAttrs"] = json!([{"target": ["tag:conn"], "app": {"tailscale.com/app-connectors": [app]}}]);
        tailnet.set_policy(&policy);
        let answer = ask(&tailnet, "laptop", "git.example.com:443");
        assert_eq!(answer.allowed, allowed, "{answer:?}");
    }
}

#[test]
fn a_domain_is_followed_through_its_connectors() {
    let mut tailnet = office();
    let connector = tailnet.join("conn", None, &["tag:conn"], &["198.51.100.7/32"]);
    let mut policy = to("autogroup:internet");
    tailnet.set_policy(&policy);
    let app = json!({"name": "git", "connectors": ["tag:conn"], "domains": ["*.example.com"]});
    let without_app = policy.clone();
    policy["nodeAttrs"] = json!([{"target": ["tag:conn"], "app": {"tailscale.com/app-connectors": [app]}}]);
    tailnet.set_policy(&policy);
    assert!(ask(&tailnet, "laptop", "git.example.com:443").notes[1].starts_with("the app has no connector"));
    assert!(health::tailnet::apps(&tailnet.state)[0].to_string().starts_with("the app git has no online connector"));

    tailnet.advertise_connector(connector);
    assert_eq!((node_warnings(&tailnet, connector), health::tailnet::apps(&tailnet.state).len()), (String::new(), 0));
    let answer = ask(&tailnet, "laptop", "git.example.com:443");
    assert!(answer.allowed && answer.apps == ["git"] && answer.through == ["conn"], "{answer:?}");
    assert_eq!(ask(&tailnet, "laptop", "git.example.com:22").rules[0].misses, ["port"]);
    let answer = ask(&tailnet, "desk", "git.example.com:443");
    assert_eq!(answer.notes[1], "no rule lets desk use a connector of the app, so it reaches git.example.com directly");
    assert_eq!(
        ask(&tailnet, "laptop", "198.51.100.7:443").notes,
        ["conn serves 198.51.100.7/32 as a connector of git"]
    );
    let other = why::answer(&tailnet.state, &Network::of(&tailnet.state), "laptop", "example.com:443", None);
    assert!(other.unwrap_err().contains("not a node, a service or a domain of an app connector"));
    let lost = changes(&tailnet, &without_app);
    for change in ["laptop → : -connectors of git *.example.com", "laptop → conn: -198.51.100.7 tcp:80,443"] {
        assert!(lost.iter().any(|it| it == change), "{lost:?}");
    }
    let mut expired = tailnet.clone();
    expired.expire(connector);
    assert_eq!(changes(&expired, &without_app), ["laptop → : -connectors of git *.example.com"]);

    tailnet.report(connector, None, |hostinfo| hostinfo.routable_ips.extend(prefixes(&["2001:db8::1/128"])));
    assert!(node_warnings(&tailnet, connector).starts_with("the app connector has 1 route without approval"));
    tailnet.set_policy(&without_app);
    assert!(node_warnings(&tailnet, connector).contains("but no app names it"));
}

#[test]
fn a_taildrop_grant_has_one_direction() {
    let mut tailnet = office();
    tailnet.set_policy(&policy(json!([])));
    let send = "https://tailscale.com/cap/file-send";
    let granted = policy(json!([{"src": ["ann@"], "dst": ["bob@"], "app": {send: []}}]));
    assert!(changes(&tailnet, &granted).contains(&format!("laptop → desk: +app {send}")));
    tailnet.set_policy(&granted);
    let answer = ask(&tailnet, "laptop", "desk");
    assert!(!answer.allowed && answer.capabilities == [send] && answer.notes[0].contains("Taildrop"), "{answer:?}");
    assert_eq!(ask(&tailnet, "desk", "laptop").notes, [""; 0]);
}
