//! Measures compiling a policy: `cargo run --release -p policy --example policy_bench`.
//!
//! P1: 21 rules, 5 groups, 10 users, 5 tags, 40 % of the nodes tagged. P3: 1,000 rules, 200 groups, 400 users, 100 tags,
//! 40 % tagged, 20 subnet routers. A policy must be compiled before any node gets a map; templates of a class are
//! rendered when the first node of the class needs them, and are measured separately.
//!
//! P1+ and P3+ add 200 services with two hosts each, 5 postures that one node in eleven fails in part, and an app connector with
//! 1,000 routes. `report` is a node with a new version, and `learn` a router with one more route.
#![expect(clippy::disallowed_methods, reason = "a benchmark measures real time; nothing else runs in this process")]

use std::{hint::black_box, sync::Arc, time::Instant};

use policy::{CompiledPolicy, Policy, PolicyNode, PolicyService, PolicyUser, PostureAttributes, Tailnet, UserRole};
use serde_json::{Value, json};

#[derive(Clone, Copy)]
struct Shape {
    name: &'static str,
    rules: usize,
    groups: usize,
    users: u64,
    tags: usize,
    routers: u64,
    /// Whether it has services, postures and an app connector.
    extended: bool,
}

const P1: Shape = Shape { name: "P1", rules: 21, groups: 5, users: 10, tags: 5, routers: 0, extended: false };
const P3: Shape = Shape { name: "P3", rules: 1000, groups: 200, users: 400, tags: 100, routers: 20, extended: false };
const SHAPES: [Shape; 4] =
    [P1, Shape { name: "P1+", extended: true, ..P1 }, P3, Shape { name: "P3+", extended: true, ..P3 }];

const SERVICES: u64 = 200;
/// A node with `tag:t0`.
const CONNECTOR: u64 = 500;

fn main() {
    println!(
        "{:<4} {:>7} {:>8} {:>11} {:>11} {:>12} {:>12} {:>12} {:>12} {:>12} {:>12} {:>12}",
        "",
        "nodes",
        "classes",
        "parse",
        "compile",
        "join",
        "leave",
        "report",
        "learn",
        "new class",
        "write all",
        "one filter"
    );
    for shape in &SHAPES {
        for nodes in [1_000, 10_000] {
            measure(shape, nodes);
        }
    }
}

fn measure(shape: &Shape, nodes: u64) {
    let text = policy(shape).to_string();
    let tailnet = tailnet(shape, nodes);
    let parse = median(9, || _ = black_box(Policy::parse(&text)));
    let policy = Policy::parse(&text).expect("a policy").policy;
    let compile = median(15, || _ = black_box(CompiledPolicy::compile(&policy, tailnet.clone())));
    let compiled = CompiledPolicy::compile(&policy, tailnet.clone());
    let write = median(3, || write_all(&CompiledPolicy::compile(&policy, tailnet.clone()))) - compile;
    write_all(&compiled);

    let fresh = nodes + 1;
    let mut joined = tailnet.clone();
    joined.nodes.insert(fresh, Arc::new(node(shape, fresh, 1)));
    let join = median(201, || _ = black_box(compiled.moved(joined.clone(), &[fresh])));
    let with = compiled.moved(joined.clone(), &[fresh]);
    let leave = median(201, || _ = black_box(with.moved(tailnet.clone(), &[fresh])));
    let changed = |id: u64, change: &dyn Fn(&mut PolicyNode)| {
        let mut changed = tailnet.clone();
        change(Arc::make_mut(&mut changed.nodes[&id]));
        median(31, || _ = black_box(compiled.moved(changed.clone(), &[id])))
    };
    let report = changed(nodes - 1, &|node| node.posture = attributes("1.104.0"));
    let learn = changed(CONNECTOR, &|node| node.routes.push("9.0.0.1/32".parse().expect("a prefix")));
    let mut router = tailnet.clone();
    let routes = vec!["10.250.0.0/16".parse().expect("a prefix")];
    router.nodes.insert(fresh, Arc::new(PolicyNode { routes, ..node(shape, fresh, 1) }));
    let new_class = median(31, || _ = black_box(compiled.moved(router.clone(), &[fresh])));
    let filter = median(31, || _ = black_box(compiled.filter(nodes / 2)));
    println!(
        "{:<4} {nodes:>7} {:>8} {:>11} {:>11} {:>12} {:>12} {:>12} {:>12} {:>12} {:>12} {:>12}",
        shape.name,
        compiled.classes(),
        show(parse),
        show(compile),
        show(join),
        show(leave),
        show(report),
        show(learn),
        show(new_class),
        show(write),
        show(filter)
    );
}

/// Renders templates and SSH rules of all classes, with their lists of sources.
fn write_all(compiled: &CompiledPolicy) {
    for class in 0..compiled.classes() as u32 {
        black_box((compiled.template(class), compiled.ssh_of_class(class), compiled.attributes_of_class(class)));
    }
}

fn policy(shape: &Shape) -> Value {
    let group = |n: usize| format!("group:g{}", n % shape.groups);
    let tag = |n: usize| format!("tag:t{}", n % shape.tags);
    let groups = (0..shape.groups).map(|n| {
        let members = (0..8).map(|m| format!("u{}@example.com", (n * 7 + m * 13) as u64 % shape.users + 1));
        (group(n), members.collect())
    });
    let owners = (0..shape.tags).map(|n| (tag(n), json!([group(n)])));
    let rule = |n: usize| match n % 5 {
        0 => json!({"action": "accept", "src": [group(n)], "dst": [format!("{}:22,443", tag(n))]}),
        1 => json!({"action": "accept", "src": [tag(n)], "dst": [format!("{}:5432", tag(n + 1))]}),
        2 => json!({"action": "accept", "src": [group(n), tag(n * 3)], "dst": [format!("{}:80-90", tag(n * 2 + 1))]}),
        3 => {
            json!({"action": "accept", "proto": "tcp", "src": [format!("u{}@example.com", n as u64 % shape.users + 1)], "dst": [format!("{}:*", tag(n))]})
        }
        _ => json!({"action": "accept", "src": [group(n)], "dst": [format!("10.{}.0.0/16:*", n % 20)]}),
    };
    let mut policy = json!({
        "groups": Value::Object(groups.collect()),
        "tagOwners": Value::Object(owners.collect()),
        "acls": (0..shape.rules).map(rule).collect::<Vec<_>>(),
    });
    if shape.extended {
        let grant = |n: usize| {
            let services: Vec<String> = (n..SERVICES as usize).step_by(20).map(|n| format!("svc:s{n}")).collect();
            json!({"src": [group(n)], "dst": services, "ip": ["443"]})
        };
        let internet = json!({"src": ["autogroup:member"], "dst": ["autogroup:internet"], "ip": ["443"]});
        policy["grants"] = (0..20).map(grant).chain([internet]).collect();
        for n in 0..5 {
            let name = format!("posture:p{n}");
            policy["postures"][&name] = json!(["node:os IN ['linux', 'macos']", format!("node:tsVersion >= '1.9{n}'")]);
            policy["grants"][n]["srcPosture"] = json!([name]);
        }
        let app = json!({"connectors": [tag(0)], "domains": ["example.org"]});
        policy["nodeAttrs"] = json!([{"target": ["*"], "app": {"tailscale.com/app-connectors": [app]}}]);
    }
    policy
}

fn tailnet(shape: &Shape, nodes: u64) -> Tailnet {
    let mut tailnet = Tailnet::default();
    for id in 1..=shape.users {
        let (name, email) = (format!("u{id}"), format!("u{id}@example.com"));
        tailnet
            .users
            .insert(id, Arc::new(PolicyUser { id, name, email, role: UserRole::Admin, ..PolicyUser::default() }));
    }
    for id in 1..=nodes {
        let mut row = node(shape, id, id);
        if id <= shape.routers {
            row.routes = vec![format!("10.{}.0.0/16", id - 1).parse().expect("a prefix")];
            tailnet.primaries.insert(row.routes[0], id);
        }
        tailnet.nodes.insert(id, Arc::new(row));
    }
    if shape.extended {
        extend(&mut tailnet);
    }
    tailnet
}

fn extend(tailnet: &mut Tailnet) {
    for n in 0..SERVICES {
        let name = format!("svc:s{n}");
        for host in [n * 5 + 1, n * 5 + 5] {
            Arc::make_mut(&mut tailnet.nodes[&host]).hosts.push(name.clone());
        }
        let service =
            PolicyService { name: name.clone(), ipv4: Some([100, 99, 0, n as u8].into()), ..PolicyService::default() };
        tailnet.services.insert(name, Arc::new(service));
    }
    let connector = Arc::make_mut(&mut tailnet.nodes[&CONNECTOR]);
    connector.app_connector = true;
    connector.routes =
        (0..1000).map(|n| std::net::IpAddr::from([8, 0, (n / 250) as u8, (n % 250) as u8]).into()).collect();
    tailnet.primaries.extend(connector.routes.iter().map(|route| (*route, CONNECTOR)));
}

fn attributes(version: &str) -> PostureAttributes {
    PostureAttributes::new(&json!({"OS": "linux", "IPNVersion": version}).to_string(), Default::default())
}

fn node(shape: &Shape, id: u64, owner: u64) -> PolicyNode {
    let tagged = owner % 5 < 2;
    PolicyNode {
        id,
        user: Some(owner % shape.users + 1).filter(|_| !tagged),
        tags: if tagged { vec![format!("tag:t{}", owner / 5 % shape.tags as u64)] } else { vec![] },
        ipv4: Some(std::net::Ipv4Addr::from_bits(0x6440_0000 + id as u32)),
        ipv6: Some(std::net::Ipv6Addr::new(0xfd7a, 0x115c, 0xa1e0, 0, 0, 0, (id >> 16) as u16, id as u16)),
        routes: vec![],
        online: true,
        posture: attributes(if id.is_multiple_of(11) { "1.92.0" } else { "1.102.5" }),
        ..PolicyNode::default()
    }
}

/// Seconds.
fn median(rounds: usize, mut round: impl FnMut()) -> f64 {
    let mut times: Vec<f64> = (0..rounds)
        .map(|_| {
            let start = Instant::now();
            round();
            start.elapsed().as_secs_f64()
        })
        .collect();
    times.sort_by(f64::total_cmp);
    times[rounds / 2]
}

fn show(seconds: f64) -> String {
    match seconds {
        s if s < 1e-6 => format!("{:.0} ns", s * 1e9),
        s if s < 1e-3 => format!("{:.1} us", s * 1e6),
        s => format!("{:.2} ms", s * 1e3),
    }
}
