//! Single cases, with the texts that people see.

use api::policy::AccessExplanation;
use serde_json::{Value, json};
use state_machine::{Command, NodeId, UserId};

use super::{
    super::{impact, network::Network, reach, why},
    tailnet::{EXIT, Tailnet},
};

const LAPTOP: NodeId = NodeId(1);

/// `laptop` of ann, `router` for 10.1.0.0/16, and the exit node `exit`.
fn office() -> Tailnet {
    let mut tailnet = Tailnet::new();
    let ann = tailnet.user("ann");
    tailnet.join("laptop", Some(ann), &[], &[]);
    tailnet.join("router", None, &["tag:a"], &["10.1.0.0/16"]);
    tailnet.join("exit", None, &["tag:exit"], &EXIT);
    tailnet
}

/// With 10,000 more nodes of 1,000 users.
fn large_office() -> Tailnet {
    let mut tailnet = office();
    let users: Vec<UserId> = (0..1000).map(|number| tailnet.user(&format!("u{number}"))).collect();
    for number in 0..10_000 {
        tailnet.register(&format!("n{number}"), Some(users[number % users.len()]), &[], &[]);
    }
    tailnet
}

fn policy(grants: Value) -> Value {
    json!({"tagOwners": {"tag:a": [], "tag:b": [], "tag:exit": []}, "grants": grants})
}

/// Lets ann reach these destinations.
fn to(destinations: &[&str], ip: &str) -> Value {
    policy(json!([{"src": ["ann@"], "dst": destinations, "ip": [ip]}]))
}

/// A line for each change.
pub fn changes(tailnet: &Tailnet, policy: &Value) -> Vec<String> {
    let changes = impact::of(&tailnet.state, &policy.to_string()).unwrap().changes.into_iter().map(|change| {
        let (gains, loses) =
            (change.gains.iter().map(|it| format!("+{it}")), change.loses.iter().map(|it| format!("-{it}")));
        let (sources, destinations) = (change.sources.names.join(" "), change.destinations.names.join(" "));
        let what = gains.chain(loses).collect::<Vec<_>>().join(", ");
        format!("{} {sources} → {destinations}: {what}", change.from).trim().to_owned()
    });
    changes.collect()
}

pub fn ask(tailnet: &Tailnet, source: &str, target: &str) -> AccessExplanation {
    why::answer(&tailnet.state, &Network::of(&tailnet.state), source, target, None).unwrap()
}

#[test]
fn all_nodes_instead_of_the_wildcard_lose_the_subnet_and_the_internet() {
    let acl = |dst: &[&str]| json!({"acls": [{"action": "accept", "src": ["*"], "dst": dst}]});
    let only_nodes = acl(&["autogroup:member:*", "autogroup:tagged:*"]);
    let mut tailnet = office();
    let from_no_policy = changes(&tailnet, &only_nodes);
    tailnet.set_policy(&acl(&["*:*"]));
    let lost = [
        "laptop router → exit: -internet *",
        "exit laptop → router: -10.1.0.0/16 *",
        "10.1.0.0/16 router → exit: -internet *",
    ];
    assert_eq!(changes(&tailnet, &only_nodes), lost);
    assert_eq!(from_no_policy[..3], lost);
    assert!(ask(&tailnet, "laptop", "10.1.2.3:80").allowed);
    tailnet.set_policy(&only_nodes);
    assert!(!ask(&tailnet, "laptop", "10.1.2.3:80").allowed);
}

#[test]
fn the_internet_is_one_destination() {
    let mut tailnet = office();
    tailnet.set_policy(&policy(json!([])));
    let browse = to(&["autogroup:internet"], "tcp:443");
    assert_eq!(changes(&tailnet, &browse), ["laptop → exit: +internet tcp:443"]);
    tailnet.set_policy(&browse);
    let reach = serde_json::to_value(reach::of(&tailnet.state, LAPTOP)).unwrap();
    assert_eq!(
        reach["to"],
        json!([{"nodes": {"count": 1, "names": ["exit"], "sets": [0]}, "what": ["internet tcp:443"]}])
    );
    assert_eq!(ask(&tailnet, "laptop", "1.1.1.1:443").through, ["exit"]);
}

#[test]
fn a_grant_to_the_internet_does_not_open_a_public_subnet_of_a_router() {
    let mut tailnet = Tailnet::new();
    let ann = tailnet.user("ann");
    tailnet.join("laptop", Some(ann), &[], &[]);
    tailnet.join("router", None, &["tag:a"], &["203.0.113.0/24"]);
    tailnet.set_policy(&to(&["autogroup:internet"], "*"));
    let answer = ask(&tailnet, "laptop", "203.0.113.5:443");
    assert!(!answer.allowed);
    assert_eq!(answer.rules[0].misses, ["route"]);
    let notes = [
        "router serves 203.0.113.0/24, but the source does not receive that route",
        "no exit node is available to the source; autogroup:internet applies only to exit nodes",
    ];
    assert_eq!(answer.notes, notes);
}

#[test]
fn a_narrower_rule_loses_the_rest_of_the_subnet() {
    let mut tailnet = office();
    tailnet.set_policy(&to(&["10.0.0.0/8"], "443"));
    assert_eq!(changes(&tailnet, &to(&["10.1.0.0/17"], "443")), ["laptop → router: -10.1.128.0/17 443"]);
    assert_eq!(changes(&tailnet, &to(&["10.1.0.0/16"], "443")), [""; 0]);
}

#[test]
fn via_moves_a_subnet_to_another_router_or_adds_a_standby() {
    let via = |tags: &[&str]| policy(json!([{"src": ["ann@"], "dst": ["10.1.0.0/16"], "ip": ["*"], "via": tags}]));
    let mut tailnet = office();
    tailnet.join("spare", None, &["tag:b"], &["10.1.0.0/16"]);
    tailnet.set_policy(&via(&["tag:a"]));
    let moved = ["laptop → router: -10.1.0.0/16 *", "laptop → spare: +10.1.0.0/16 *"];
    assert_eq!(changes(&tailnet, &via(&["tag:b"])), moved);
    assert_eq!(changes(&tailnet, &via(&["tag:a", "tag:b"])), ["laptop → spare: +10.1.0.0/16 * (standby)"]);
}

#[test]
fn an_ipset_that_matches_two_nodes_by_different_families_tells_them_apart() {
    let mut tailnet = office();
    let bob = tailnet.user("bob");
    tailnet.join("desk", Some(bob), &[], &[]);
    tailnet.set_policy(&policy(json!([])));
    let mut policy = policy(json!([{"src": ["ipset:two"], "dst": ["tag:a"], "ip": ["80"]}]));
    policy["ipsets"] = json!({"ipset:two": ["100.64.0.1", "fd7a:115c:a1e0::4"]});
    assert_eq!(changes(&tailnet, &policy), ["desk → router: +IPv6 80", "laptop → router: +IPv4 80"]);
}

#[test]
fn routes_that_the_policy_approves_are_compared_too() {
    let mut tailnet = office();
    let shop = tailnet.register("shop", None, &["tag:b"], &["10.2.0.0/16"]);
    tailnet.connect(shop);
    let mut policy = to(&["10.0.0.0/8"], "22");
    tailnet.set_policy(&policy);
    policy["autoApprovers"] = json!({"routes": {"10.0.0.0/8": ["tag:b"]}});
    assert_eq!(
        changes(&tailnet, &policy),
        ["shop → : +approved route to 10.2.0.0/16", "laptop → shop: +10.2.0.0/16 22"]
    );
}

#[test]
fn a_login_needs_its_port_and_the_first_rule_decides() {
    let rule = |action, user| json!({"action": action, "src": ["ann@"], "dst": ["tag:a"], "users": [user]});
    let with_ssh = |port, rules: Value| {
        let mut policy = to(&["tag:a"], port);
        policy["ssh"] = rules;
        policy
    };
    let anybody = rule("accept", "autogroup:nonroot");
    let mut tailnet = office();
    tailnet.set_policy(&with_ssh("80", json!([anybody])));
    let open = with_ssh("22", json!([anybody]));
    assert_eq!(changes(&tailnet, &open), ["laptop → router: +22, +ssh as any user but root, -80"]);
    tailnet.set_policy(&open);
    let checked = with_ssh("22", json!([anybody, rule("check", "ubuntu")]));
    assert_eq!(changes(&tailnet, &checked), ["laptop → router: +ssh after a check as ubuntu, -ssh as ubuntu"]);
}

#[test]
fn why_finds_the_family_that_arrives() {
    let mut tailnet = office();
    let mut policy = to(&["tag:a"], "*");
    policy["nodeAttrs"] = json!([{"target": ["tag:a"], "attr": ["disable-ipv4"]}]);
    tailnet.set_policy(&policy);
    let answer = ask(&tailnet, "laptop", "router:80");
    assert_eq!((answer.allowed, answer.destination.address.as_str()), (true, "fd7a:115c:a1e0::2"));
    let answer = ask(&tailnet, "laptop", "100.64.0.2:80");
    assert!(!answer.allowed);
    assert_eq!(answer.notes, ["disable-ipv4 in nodeAttrs prevents IPv4 traffic between the two"]);
}

#[test]
fn expired_and_suspended_nodes_have_no_access() {
    let mut tailnet = office();
    let bob = tailnet.user("bob");
    tailnet.join("desk", Some(bob), &[], &[]);
    tailnet.must(Command::SuspendUser { user: bob });
    tailnet.expire(LAPTOP);
    for (source, note) in [("laptop", "the key of laptop has expired"), ("desk", "the user of desk is suspended")] {
        let answer = ask(&tailnet, source, "router:80");
        assert!(!answer.allowed && answer.notes[0].starts_with(note), "{answer:?}");
    }
    assert_eq!(impact::of(&tailnet.state, "{}").unwrap().omitted.names, ["desk", "laptop"]);
}

#[test]
fn too_much_to_compare_is_an_error_and_not_a_partial_answer() {
    let compare = |steps| impact::within(&office().state, r#"{"acls": []}"#, steps);
    assert!(compare(500).unwrap_err().starts_with("the policies distinguish 3 groups of nodes"));
    assert!(compare(1_000_000).is_ok());
}

/// Tailscale's default policy makes each user a group of their own, and all of them peers.
#[test]
fn an_edit_among_ten_thousand_nodes_lists_only_what_it_changes() {
    let with = |grants: Value| {
        let mut policy = policy(grants);
        policy["ssh"] =
            json!([{"action": "check", "src": ["autogroup:member"], "dst": ["autogroup:self"], "users": ["root"]}]);
        policy
    };
    let members = json!({"src": ["autogroup:member"], "dst": ["autogroup:member"], "ip": ["*"]});
    let mut tailnet = large_office();
    tailnet.set_policy(&with(json!([members])));
    let edited = with(json!([members, {"src": ["ann@"], "dst": ["10.1.2.0/24"], "ip": ["443"]}]));
    assert_eq!(changes(&tailnet, &edited), ["laptop → router: +10.1.2.0/24 443"]);
}

/// The most pairs for its size: each user is a group of their own, and all of them saw each other before.
#[test]
fn ten_thousand_nodes_get_their_first_policy() {
    let tailnet = large_office();
    let policy = policy(json!([{"src": ["autogroup:member"], "dst": ["autogroup:self", "10.1.0.0/16"], "ip": ["*"]}]));
    let impact = impact::of(&tailnet.state, &policy.to_string()).unwrap();
    assert_eq!(impact.kinds, 1003);
    let mut changes = impact.changes.iter().filter(|change| change.destinations.names.contains(&"n0".to_owned()));
    let change = changes.next().unwrap();
    assert_eq!((change.sources.count, change.destinations.count), (10_003 - 10, 10));
    assert_eq!((change.sources.names.len(), change.loses.as_slice()), (20, &["*".to_owned()][..]));
}

#[test]
fn all_users_but_one_are_not_listed_one_by_one() {
    let mut tailnet = Tailnet::new();
    for number in 0..30 {
        let user = tailnet.user(&format!("u{number}"));
        for node in 0..=number / 28 {
            tailnet.register(&format!("n{number}-{node}"), Some(user), &[], &[]);
        }
    }
    let peers = json!(reach::of(&tailnet.state, LAPTOP));
    assert_eq!((&peers["from"][0]["nodes"]["except"], &peers["sets"][1]["name"]), (&json!([1]), &json!("u0@")));

    let only_own = policy(json!([{"src": ["autogroup:member"], "dst": ["autogroup:self"], "ip": ["*"]}]));
    let impact = impact::of(&tailnet.state, &only_own.to_string()).unwrap();
    let names = |sets: &[usize]| Vec::from_iter(sets.iter().map(|at| impact.sets[*at].name.as_str())).join(" ");
    let rows = impact.changes.iter().filter(|it| it.destinations.count > 0).map(|it| {
        let (from, to) = (&it.sources, it.destinations.count);
        format!("{} except [{}] ({}) → {to}", names(&from.sets), names(&from.except), from.count)
    });
    assert_eq!(Vec::from_iter(rows), ["* except [u28@] (30) → 2", "* except [u29@] (30) → 2", "* except [] (32) → 28"]);
}
