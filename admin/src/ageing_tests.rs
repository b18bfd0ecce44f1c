//! A cluster after many jobs, a restore, or a rotation.

use std::time::Duration;

use serde_json::{Value, json};
use state_machine::*;

use crate::{access::sample::Sample, backend::Backend};

const DAY: Duration = Duration::from_secs(86_400);

async fn with_short_log() -> Sample {
    let sample = Sample::new().await;
    let settings = Settings { audit_rows: 10, ..Settings::clone(sample.cluster.latest().settings()) };
    sample.cluster.apply(Command::ApplySettings { settings }).unwrap();
    sample
}

/// Returns the address that its node had.
async fn run_job(sample: &Sample, machine: u8) -> String {
    let key =
        sample.done_by("admin key", "POST", "/api/v1/preauthkey", json!({ "user": "mia", "ephemeral": true })).await;
    let Ok(Outcome::Registered(id)) = sample.log_in(machine, key["preAuthKey"]["key"].as_str().unwrap()) else {
        panic!("{key}")
    };
    let node = sample.cluster.latest().nodes()[&id].clone();
    sample.cluster.apply(Command::Logout { machine_key: node.machine_key, node_key: node.node_key }).unwrap();
    node.ipv4.unwrap().to_string()
}

async fn get(sample: &Sample, path: &str) -> Value {
    sample.done("GET", &format!("/api/v1/{path}"), json!({})).await
}

#[tokio::test]
async fn jobs_displace_no_change_by_a_person_and_leave_no_key() {
    let sample = with_short_log().await;
    let keys = sample.cluster.latest().pre_auth_keys().len();
    for machine in 100..140 {
        run_job(&sample, machine).await;
    }
    for (days, policies) in [(365, 1), (2, 0)] {
        sample.cluster.advance(DAY * days);
        sample.cluster.apply(Command::Elapse).unwrap();
        sample.done("POST", "/api/v1/user", json!({ "name": format!("after{days}") })).await;
        assert_eq!(get(&sample, "cluster/audit?object=policy").await["rows"].as_array().unwrap().len(), policies);
    }
    assert_eq!(sample.cluster.latest().pre_auth_keys().len(), keys);
}

fn finalize(sample: &Sample) {
    let member =
        Member { feature_level: FEATURE_LEVEL, ..Member::clone(&sample.cluster.latest().members()[&MemberId(1)]) };
    sample.cluster.apply(Command::AnnounceMember { member }).unwrap();
    sample.cluster.apply(Command::RaiseFeatureLevel { level: FEATURE_LEVEL, at_once: true }).unwrap();
}

#[tokio::test]
async fn spent_keys_of_a_release_are_listed_in_pages_until_they_are_pruned() {
    let sample = Sample::at_level(7).await;
    run_job(&sample, 100).await;
    finalize(&sample);
    sample.cluster.advance(DAY);
    sample.cluster.apply(Command::Elapse).unwrap();
    assert_eq!(get(&sample, "preauthkey?limit=12").await["next"], "12");
    let last = get(&sample, "preauthkey?limit=1&after=12").await;
    assert_eq!((&last["preAuthKeys"][0]["id"], &last["next"]), (&json!("13"), &Value::Null));
    assert_eq!(sample.done("POST", "/api/v1/preauthkey/prune", json!({})).await["deleted"], 1);
}

#[tokio::test]
async fn an_entry_has_only_the_differences_of_a_long_list() {
    let sample = Sample::new().await;
    let record = |number: u32| json!({ "name": format!("h{number}.example.com"), "value": "10.0.0.1" });
    for change in
        [json!({ "add": Vec::from_iter((0..500).map(record)) }), json!({ "add": [record(500)], "remove": [record(7)] })]
    {
        sample.done("PATCH", "/api/v1/cluster/dns/records", change).await;
    }
    let expected = json!([{
        "object": "settings", "id": "", "partial": ["extra_records"],
        "before": { "extra_records": ["h7.example.com A 10.0.0.1"] },
        "after": { "extra_records": ["h500.example.com A 10.0.0.1"] },
    }]);
    assert_eq!(get(&sample, "cluster/audit?limit=1").await["rows"][0]["record"]["changes"], expected);
}

#[tokio::test]
async fn a_freed_address_is_reused_last_and_a_full_pool_is_reported() {
    let sample = Sample::new().await;
    sample.done("POST", "/api/v1/cluster/users/mia/ranges", json!({ "ranges": ["100.70.0.0/30", "100.71.0.1"] })).await;
    for (machine, expected) in (100..).zip(["70.0.1", "70.0.2", "70.0.3", "71.0.1", "70.0.1", "70.0.2"]) {
        assert_eq!(run_job(&sample, machine).await, format!("100.{expected}"));
    }
    let key = sample.done("POST", "/api/v1/preauthkey", json!({ "user": "mia", "reusable": true })).await;
    for machine in 200..204 {
        assert!(!get(&sample, "cluster/status").await.to_string().contains("nearly full"));
        sample.log_in(machine, key["preAuthKey"]["key"].as_str().unwrap()).unwrap();
    }
    assert!(get(&sample, "cluster/status").await.to_string().contains("100.71.0.1/32 is nearly full (0 free)"));
}

#[tokio::test]
async fn sessions_survive_an_upgrade_but_not_a_rotation() {
    let sample = Sample::at_level(SERVING_LEVEL).await;
    let open = async || sample.done_by("adam", "POST", "/api/v1/cluster/session", json!({})).await["token"].take();
    let status = async |token: &Value| sample.ask(token.as_str().unwrap(), "GET", "/api/v1/user", json!({})).await.0;
    let old = open().await;
    finalize(&sample);
    let new = open().await;
    assert_eq!([status(&old).await, status(&new).await], [200; 2]);
    let state = sample.cluster.latest();
    let secrets = vec![("recovery".to_owned(), sample.cluster.seal("recovery", b"new").unwrap())];
    sample
        .cluster
        .apply(Command::ResealSecrets { seen: state.secrets_fingerprint(), secrets, dropped: Vec::new() })
        .unwrap();
    assert_eq!([status(&old).await, status(&new).await, status(&open().await).await], [401, 401, 200]);
}

#[tokio::test]
async fn repeating_the_revocations_leaves_none_to_undo() {
    let earlier = Sample::new().await;
    earlier.done("POST", "/api/v1/preauthkey", json!({ "user": "mia" })).await;
    earlier.done("POST", "/api/v1/node/10/approve_routes", json!({ "routes": ["10.0.0.0/8"] })).await;
    let later = earlier.fork();
    let revocations = [
        ("DELETE", "apikey/-?id=10", json!({})),
        ("POST", "apikey/expire", json!({ "id": "11" })),
        ("POST", "preauthkey/expire", json!({ "id": "13" })),
        ("POST", "cluster/users/mia/suspend", json!({})),
        ("POST", "cluster/users/adam/role", json!({ "role": "auditor" })),
        ("DELETE", "node/1", json!({})),
        ("POST", "node/2/expire", json!({})),
        ("POST", "cluster/nodes/3/approval", json!({ "approved": false })),
        ("POST", "node/10/approve_routes", json!({ "routes": [] })),
    ];
    for (method, path, body) in
        revocations.iter().chain([&("POST", "cluster/users/stranger/role", json!({ "role": "admin" }))])
    {
        later.done(method, &format!("/api/v1/{path}"), body.clone()).await;
    }
    let found = earlier.cluster.latest().revocations_in(&later.cluster.latest());
    assert_eq!(found.len(), revocations.len(), "{found:?}");
    let end = later.cluster.latest();
    let kept = earlier.cluster.latest().keep_revocations(&end, |_| true, end.now());
    kept.commands.into_iter().for_each(|command| _ = earlier.cluster.apply(command).unwrap());
    assert_eq!(earlier.cluster.latest().revocations_in(&later.cluster.latest()), []);
    assert_eq!(earlier.cluster.latest().user_by_name("stranger").unwrap().role, Role::Member);
}
