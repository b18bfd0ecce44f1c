//! How long questions about a large policy take through the API, and whether they delay the leader's other work.
//!
//! The policy has 200 groups, 100 tags, 20 subnets, 20 services, a posture, SSH rules and `autogroup:self`, which makes
//! each user a class of its own. Two nodes in five have a role tag and one of four environment tags.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chaos_tests::{
    client::{Connection, Identity},
    harness::api::ApiClient,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use http::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::table::{ResultTable, number, percentile, tail, time};

const TIMEOUT: Duration = Duration::from_secs(120);
const GROUPS: usize = 200;
const TAGS: usize = 100;
const SUBNETS: usize = 20;

/// What to measure.
#[derive(clap::Args)]
pub struct Arguments {
    #[arg(long, default_value_t = 10_000)]
    nodes: usize,
    #[arg(long, default_value_t = 1000)]
    users: usize,
    #[arg(long, default_value_t = 1000)]
    rules: usize,
    /// Rounds of each question.
    #[arg(long, default_value_t = 7)]
    rounds: usize,
}

pub async fn run(arguments: Arguments) -> Result<ResultTable> {
    let mut table = ResultTable::default();
    table.begin_run(format!("{} nodes", number(arguments.nodes as f64)));
    let mut cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await?;
    let policy = policy(&arguments);
    fill(&cluster, &arguments, &policy).await?;
    let leader = cluster.leader().await?;
    let changed = |path: &str, value: Value| {
        let mut draft = policy.clone();
        *draft.pointer_mut(path).expect("the policy has it") = value;
        draft.to_string()
    };
    let one_port = changed("/grants/5/ip", json!(["22"]));
    let subjects = [
        ("Access of a node", "n1000"),
        ("Access of a user", "u7"),
        ("Access of a group", "group:g0"),
        ("Access of a tag that most rules concern", "tag:env0"),
        ("Access to a service", "svc:s3"),
        ("Access to a subnet", "10.4.0.0/16"),
        ("All access", "*"),
    ];
    let mut questions = Vec::from_iter(subjects.map(|(what, subject)| ("access", what, json!({ "subject": subject }))));
    let edit = json!({"edit": {"section": "groups", "action": "update", "name": "g1", "add": ["u0"]}});
    questions.extend([
        ("access", "Access of a tag, in a draft", json!({ "subject": "tag:t5", "policy": one_port })),
        ("matrix", "Matrix", json!({})),
        ("edit", "Edit of a group", edit),
        ("impact", "Impact of changing a port", json!({ "policy": one_port })),
        ("impact", "Impact of changing a group", json!({ "policy": changed("/groups/group:g0", json!(["u1@"])) })),
        (
            "impact",
            "Impact of opening a port between all nodes",
            json!({ "policy": changed("/grants/1/dst", json!(["*"])) }),
        ),
        ("impact", "Impact of removing all grants", json!({ "policy": changed("/grants", json!([])) })),
    ]);
    for (question, what, body) in &questions {
        let (mut api, mut millis) = (cluster.api(leader), Vec::new());
        for _ in 0..arguments.rounds {
            let begun = Instant::now();
            ask(&mut api, question, body).await?;
            millis.push(begun.elapsed().as_secs_f64() * 1e3);
        }
        table.record(&format!("{what} (ms)"), percentile(&mut millis, 0.5), time(10.0));
    }

    let term =
        async || cluster.status(leader).await.and_then(|status| status["summary"]["term"].as_u64()).context("no term");
    let before = term().await?;
    table.record("A change reaches a client, median (ms)", changes(&cluster, leader, "idle").await?, tail(2.0));
    let load = try_join_all((0..4).map(async |caller| {
        let mut api = cluster.api(leader);
        for (question, _, body) in questions.iter().cycle().skip(caller * 3) {
            ask(&mut api, question, body).await?;
        }
        anyhow::Ok(())
    }));
    tokio::select! { biased;
        millis = changes(&cluster, leader, "busy") => table.record("The same while four callers ask (ms)", millis?, tail(5.0)),
        failed = load => drop(failed?),
    }
    table.record("Elections meanwhile", (term().await? - before) as f64, tail(0.0));
    Ok(table)
}

async fn ask(api: &mut ApiClient, question: &str, body: &Value) -> Result<()> {
    let reply = api.send(Method::POST, &format!("/api/v1/cluster/policy/{question}"), &[], Some(body), TIMEOUT).await?;
    ensure!(reply.status().is_success(), "{question}: {:?}", reply.body());
    Ok(())
}

/// Renames a connected node again and again. Returns the median time until its map has the name, in milliseconds.
async fn changes(cluster: &ProcessCluster, leader: usize, when: &str) -> Result<f64> {
    let identity = Identity::new(&cluster.world.entropy, &format!("{when}-0"));
    let server = cluster.members[leader].address();
    let connection = Connection::open_registered(&cluster.world, &server, &identity, &cluster.auth_key).await?;
    let (mut stream, mut api) = (connection.stream(&identity, true).await?, cluster.api(leader));
    stream.next().await?;
    let mut maps = Vec::new();
    for round in 0..25 {
        sleep(Duration::from_millis(400)).await;
        let (begun, name) = (Instant::now(), format!("{when}-{}", round + 1));
        api.post(&format!("/api/v1/node/{when}-{round}/rename/{name}"), &json!({}), TIMEOUT).await?;
        while !String::from_utf8_lossy(&stream.next().await?).contains(&name) {}
        maps.push(begun.elapsed().as_secs_f64() * 1e3);
    }
    Ok(percentile(&mut maps, 0.5))
}

fn policy(&Arguments { users, rules, .. }: &Arguments) -> Value {
    let (group, tag) = (|n: usize| format!("group:g{}", n % GROUPS), |n: usize| format!("tag:t{}", n % TAGS));
    let user = |n: usize| format!("u{}@", n % users);
    let grant = |n: usize| match (n, n % 5, n / 5) {
        (0, ..) => json!({"src": [group(0)], "dst": ["*"], "ip": ["*"]}),
        (1, ..) => json!({"src": ["*"], "dst": [tag(0)], "ip": ["9090"]}),
        (2, ..) => json!({"src": ["autogroup:member"], "dst": ["autogroup:self"], "ip": ["*"]}),
        (3, ..) => {
            json!({"src": ["autogroup:member"], "dst": ["tag:env0"], "ip": ["443"], "srcPosture": ["posture:os"]})
        }
        (_, 0, k) => json!({"src": [group(k)], "dst": [tag(k)], "ip": ["22", "443"]}),
        (_, 1, k) => json!({"src": [tag(k)], "dst": [tag(k / 2 + 1)], "ip": ["5432"]}),
        (_, 2, k) => {
            json!({"src": [group(k), tag(k * 3)], "dst": [tag(k * 7), format!("svc:s{}", k % 20)], "ip": ["80-90"]})
        }
        (_, 3, k) => json!({"src": [user(n)], "dst": [tag(k)], "ip": ["tcp:*"]}),
        (.., k) => json!({"src": [group(k)], "dst": [format!("10.{}.0.0/16", k % SUBNETS)], "ip": ["*"]}),
    };
    let ssh = |n| json!({"action": "accept", "src": [group(n)], "dst": [tag(n)], "users": ["root", "deploy"]});
    let own = json!({"action": "check", "src": ["autogroup:member"], "dst": ["autogroup:self"], "users": ["root"]});
    let members = |n| Vec::from_iter((0..users).filter(|it| it % GROUPS == n || it / 7 % GROUPS == n).map(user));
    let tags = (0..TAGS).map(tag).chain((0..4).map(|n| format!("tag:env{n}")));
    json!({
        "groups": Value::from_iter((0..GROUPS).map(|n| (group(n), members(n)))),
        "tagOwners": Value::from_iter(tags.map(|tag| (tag, json!([])))),
        "postures": {"posture:os": ["node:os == 'linux'"]},
        "autoApprovers": {"routes": {"10.0.0.0/8": ["tag:env0"]}},
        "grants": Value::from_iter((0..rules).map(grant)),
        "ssh": Value::from_iter((0..20).map(ssh).chain([own])),
    })
}

async fn fill(cluster: &ProcessCluster, arguments: &Arguments, policy: &Value) -> Result<()> {
    let (mut api, mut keys) = (cluster.api(0), Vec::new());
    let tagged =
        (0..TAGS * 4).map(|n| json!({"aclTags": [format!("tag:t{}", n % TAGS), format!("tag:env{}", n / TAGS)]}));
    for mut key in tagged.chain((0..arguments.users).map(|n| json!({ "user": format!("u{n}") }))) {
        if let Some(name) = key.get("user") {
            api.post("/api/v1/user", &json!({ "name": name }), TIMEOUT).await?;
        }
        (key["reusable"], key["expiration"]) = (true.into(), "2100-01-01T00:00:00Z".into());
        let reply = api.post("/api/v1/preauthkey", &key, TIMEOUT).await?;
        keys.push(reply["preAuthKey"]["key"].as_str().context("no key")?.to_owned());
    }
    let register = async |n: usize| {
        let mut identity = Identity::new(&cluster.world.entropy, &format!("n{n}"));
        identity.advertised_routes.extend((n < SUBNETS).then(|| format!("10.{n}.0.0/16")));
        let key = &keys[if n >= arguments.nodes * 2 / 5 { TAGS * 4 + n % arguments.users } else { n % (TAGS * 4) }];
        Connection::open_registered(&cluster.world, &cluster.members[n % 3].address(), &identity, key).await.map(drop)
    };
    stream::iter(0..arguments.nodes).map(&register).buffer_unordered(32).try_collect::<()>().await?;
    let mut api = cluster.api(0);
    for name in (0..20).map(|n| format!("svc:s{n}")) {
        let service = json!({ "name": name, "ports": ["tcp:80"] });
        api.call(Method::PUT, &format!("/api/v2/tailnet/-/services/{name}"), Some(&service), TIMEOUT).await?;
    }
    api.call(Method::PUT, "/api/v1/policy", Some(&json!({ "policy": policy.to_string() })), TIMEOUT).await.map(drop)
}
