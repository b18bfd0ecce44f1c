//! What a policy may expand to.

use std::{net::Ipv4Addr, sync::Arc};

use policy::{CompiledPolicy, Policy, PolicyNode, PolicyUser, Tailnet, budget::PolicySize};
use serde_json::{Value, json};

fn prefixes(count: u32) -> Vec<String> {
    (0..count).map(|number| format!("{}/24", Ipv4Addr::from((11 << 24) + (number << 9)))).collect()
}

fn list(count: usize, item: impl Fn(usize) -> Value) -> Vec<Value> {
    (0..count).map(item).collect()
}

/// Nodes of one user; the first has these routes.
fn tailnet(nodes: u64, routes: &[&str]) -> Tailnet {
    let mut tailnet = Tailnet::default();
    tailnet.users.insert(1, Arc::new(PolicyUser { id: 1, name: "ann".into(), ..PolicyUser::default() }));
    for id in 1..=nodes {
        let routes = routes.iter().filter(|_| id == 1).map(|route| route.parse().unwrap()).collect();
        let ipv4 = Some(Ipv4Addr::from((100 << 24) + (64 << 16) + id as u32));
        tailnet.nodes.insert(id, Arc::new(PolicyNode { id, user: Some(1), ipv4, routes, ..PolicyNode::default() }));
    }
    tailnet
}

fn size(policy: &Value, tailnet: Tailnet) -> Result<PolicySize, String> {
    let parsed = Policy::parse(&policy.to_string()).map_err(|error| error.to_string())?;
    parsed.policy.check_size(tailnet).map_err(|error| error.to_string())
}

fn country(grants: usize) -> Value {
    let grant = |number| json!({"src": ["*"], "dst": ["ipset:country"], "ip": [format!("{}", number + 1)]});
    json!({"ipsets": {"ipset:country": prefixes(9_000)}, "grants": list(grants, grant)})
}

#[test]
fn a_large_set_in_many_rules_is_stored_once() {
    let [few, many] = [1, 1_500].map(|grants| size(&country(grants), tailnet(10, &[])).unwrap().policy.bytes);
    assert!(many < few + (4 << 20) && many < 10 << 20, "{few} {many}");
}

#[test]
fn each_product_of_two_lists_is_refused_with_its_rule() {
    let set = json!({"ipset:big": prefixes(9_000)});
    let ports = list(9_000, |number| format!("{}", 2 * number + 1).into());
    let text = "x".repeat(100_000);
    let protocols = list(250, |number| format!("{}:*", number + 1).into());
    let products = [
        ("grants[0]", json!({"ipsets": set, "grants": [{"src": ["*"], "dst": ["ipset:big"], "ip": ports}]})),
        ("grants[0]", json!({"grants": [{"src": ["*"], "dst": prefixes(9_000), "ip": ports}]})),
        ("grants[0]", json!({"ipsets": set, "grants": [{"src": ["ipset:big"], "dst": ["*"], "ip": protocols}]})),
        ("grants[", country(1_500)),
        (
            "grants[",
            json!({"ipsets": set, "grants": list(500, |number| {
                json!({"src": ["ipset:big", format!("10.0.0.{}", number % 250)], "dst": ["*"], "app": {"a.example/b": [{"n": number}]}})
            })}),
        ),
        (
            "acls[",
            json!({"ipsets": set, "acls": list(3_000, |number| {
                json!({"action": "accept", "src": ["*"], "dst": [format!("ipset:big:{}", number + 1)]})
            })}),
        ),
    ];
    for (number, (rule, policy)) in products.iter().enumerate() {
        let refusal = size(policy, tailnet(10, &["11.0.0.0/8"])).expect_err(&format!("product {number}"));
        assert!(refusal.contains(rule) && refusal.contains("MiB"), "product {number}: {refusal}");
    }
    let attributes = json!({"nodeAttrs": [{"target": ["*"], "app": {"a.example/b": [{"text": text}]}}]});
    assert!(size(&attributes, tailnet(1_000, &[])).is_ok(), "nodes share their attributes");
}

#[test]
fn a_node_whose_map_grows_too_large_later_gets_the_first_rules_only() {
    let policy = Policy::parse(&country(1_500).to_string()).unwrap().policy;
    let compiled = CompiledPolicy::compile(&policy, tailnet(10, &["11.0.0.0/8"]));
    let limited = Vec::from_iter(compiled.nodes_with_omitted_rules());
    let [(1, first_omitted)] = limited[..] else { panic!("{limited:?}") };
    let kept = compiled.filter_by_rule(1).into_iter().filter(|(_, rules)| !rules.is_empty()).count();
    assert_eq!(compiled.rule_name(first_omitted), format!("grants[{kept}]"));

    let smaller = Policy::parse(&country(kept).to_string()).unwrap().policy;
    assert!(
        kept > 0 && compiled.filter(1) == CompiledPolicy::compile(&smaller, tailnet(10, &["11.0.0.0/8"])).filter(1)
    );
}

#[test]
fn a_stored_policy_beyond_the_budget_opens() {
    let sets = (0..25).map(|number| {
        (
            format!("ipset:s{number}"),
            json!(
                ["0.0.0.0/0", "::/0"]
                    .into_iter()
                    .map(String::from)
                    .chain((0..80).map(|host| format!("remove {host:x}{number:02x}::1")))
                    .collect::<Vec<_>>()
            ),
        )
    });
    let text = json!({"ipsets": serde_json::Map::from_iter(sets)}).to_string();
    assert!(Policy::parse(&text).unwrap_err().to_string().contains("prefixes"));
    assert!(Policy::parse_stored(&text).is_ok());
}
