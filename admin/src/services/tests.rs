//! Requests as Tailscale's Go library, Kubernetes operator and Terraform provider send them.

use serde_json::{Value, json};
use state_machine::{Command, MemberId, NodeId, PresenceChange, SessionId};

use super::with_changed_hosts;
use crate::{access::sample::Sample, backend::Backend};

const LIST: &str = "/api/v2/tailnet/-/vip-services";
const WEB: &str = "/api/v2/tailnet/-/vip-services/svc:web";
/// The same service by the other path.
const WEB_DOCUMENTED: &str = "/api/v2/tailnet/-/services/svc%3Aweb";

async fn get(sample: &Sample, path: &str) -> Value {
    sample.done("GET", path, json!({})).await
}

async fn refusal(sample: &Sample, who: &str, method: &str, path: &str, body: Value, status: u16) -> String {
    let (found, reply) = sample.ask(who, method, path, body).await;
    assert_eq!(found, status, "{method} {path}: {reply}");
    reply["message"].as_str().unwrap().to_owned()
}

fn connect(sample: &Sample, nodes: impl IntoIterator<Item = u64>) {
    let changes = nodes.into_iter().map(|id| PresenceChange { node: NodeId(id), session: SessionId(id), here: true });
    sample.cluster.apply(Command::Presence { member: MemberId(1), changes: changes.collect() }).unwrap();
}

#[tokio::test]
async fn the_operator_reads_back_what_it_wrote_and_a_repeated_write_adds_no_log_entry() {
    let sample = Sample::new().await;
    for path in [WEB, "/api/v2/tailnet/-/vip-services/web", "/api/v2/tailnet/-/vip-services/svc:Not%20a%2Fname"] {
        for method in ["GET", "DELETE"] {
            refusal(&sample, "operator", method, path, json!({}), 404).await;
        }
    }
    let mut definition = json!({
        "name": "svc:web",
        "displayName": "Web shop",
        "comment": "managed by the operator",
        "annotations": { "tailscale.com/owner-references": r#"{"ownerRefs":[{"operatorID":"12"}]}"# },
        "ports": ["tcp:80", "tcp:443"],
        "tags": ["tag:proxy", "tag:operator"],
    });
    let created = sample.done_by("operator", "PUT", WEB, definition.clone()).await;
    let revision = sample.cluster.latest().revision();
    assert_eq!(sample.done_by("operator", "PUT", WEB, definition.clone()).await, created);
    assert_eq!(sample.done_by("operator", "PUT", WEB_DOCUMENTED, created.clone()).await, created);
    assert_eq!(sample.cluster.latest().revision(), revision);

    let addresses: Vec<std::net::IpAddr> = serde_json::from_value(created["addrs"].clone()).unwrap();
    assert!(addresses[0].is_ipv4() && addresses[1].is_ipv6(), "{addresses:?}");
    definition["addrs"] = created["addrs"].clone();
    assert_eq!(get(&sample, WEB_DOCUMENTED).await, definition);
    assert_eq!(get(&sample, LIST).await, json!({ "vipServices": [definition] }));
    sample.done_by("operator", "DELETE", WEB, json!({})).await;
    assert_eq!(get(&sample, "/api/v2/tailnet/-/services").await, json!({ "vipServices": [] }));
}

#[tokio::test]
async fn a_change_of_any_field_is_written() {
    let sample = Sample::new().await;
    let mut definition = sample.done("PUT", WEB, json!({ "ports": null, "tags": null, "addrs": null })).await;
    let changes = [
        ("displayName", json!("Web")),
        ("comment", json!("shop")),
        ("annotations", json!({ "a": "b" })),
        ("ports", json!(["do-not-validate"])),
        ("tags", json!(["tag:prod", "tag:stage"])),
        ("tags", json!(["tag:stage", "tag:prod"])),
        ("addrs", json!(["100.99.0.1", definition["addrs"][1]])),
        ("addrs", json!(["100.99.0.1", "fd7a:115c:a1e0::99"])),
    ];
    for (field, value) in changes {
        definition[field] = value;
        assert_eq!(sample.done("PUT", WEB, definition.clone()).await, definition, "{field}");
    }
}

#[tokio::test]
async fn an_address_that_is_left_out_is_allocated_or_kept() {
    let sample = Sample::new().await;
    let first = sample.done("PUT", WEB, json!({ "addrs": ["100.99.0.1"] })).await["addrs"].clone();
    assert_eq!((&first[0], first[1].is_string()), (&json!("100.99.0.1"), true));
    let second = sample.done("PUT", WEB, json!({ "addrs": ["100.99.0.2"] })).await;
    assert_eq!(second["addrs"], json!(["100.99.0.2", first[1]]));
}

#[tokio::test]
async fn nodes_and_services_cannot_take_each_others_names_and_addresses() {
    let sample = Sample::new().await;
    sample.done("PUT", WEB, json!({ "addrs": ["100.99.0.1"] })).await;
    let of_node = get(&sample, "/api/v2/device/1").await["addresses"].clone();
    refusal(&sample, "", "PUT", WEB, json!({ "addrs": of_node }), 409).await;
    refusal(&sample, "", "PUT", &format!("{LIST}/svc:machine1"), json!({}), 409).await;
    refusal(&sample, "", "POST", "/api/v2/device/1/name", json!({ "name": "web" }), 409).await;
    let why = refusal(&sample, "", "POST", "/api/v2/device/1/ip", json!({ "ipv4": "100.99.0.1" }), 409).await;
    assert!(why.contains("svc:web"), "{why}");
}

#[tokio::test]
async fn an_invalid_definition_is_refused_with_the_reason() {
    let sample = Sample::new().await;
    for (body, reason) in [
        (json!({ "name": "svc:shop" }), "cannot be renamed"),
        (json!({ "addrs": ["100.99.0.1", "100.99.0.2"] }), "only one IPv4"),
        (json!({ "addrs": ["100.99.0"] }), "not an IP address"),
        (json!({ "addrs": ["192.0.2.1"] }), "192.0.2.1"),
        (json!({ "ports": ["tcp:70000"] }), "70000"),
        (json!({ "tags": ["prod"] }), "prod"),
        (json!({ "hosts": [] }), "unknown field \"hosts\""),
        (json!([]), "must be an object"),
    ] {
        let why = refusal(&sample, "", "PUT", WEB, body, 400).await;
        assert!(why.contains(reason), "{why}");
    }
    let why = refusal(&sample, "", "PUT", &format!("{LIST}/web"), json!({}), 400).await;
    assert!(why.contains("svc:"), "{why}");
    assert!(sample.cluster.latest().services().is_empty());
}

#[tokio::test]
async fn a_client_with_tags_cannot_use_other_tags_or_change_services_that_have_them() {
    let sample = Sample::new().await;
    let why = refusal(&sample, "operator", "PUT", WEB, json!({ "tags": ["tag:proxy", "tag:prod"] }), 400).await;
    assert_eq!(why, "requested tags [tag:prod] are invalid or not permitted");
    sample.done_by("nina", "PUT", WEB, json!({ "tags": ["tag:prod"] })).await;
    for (method, path, body) in [
        ("PUT", WEB.to_owned(), json!({ "tags": ["tag:proxy"] })),
        ("DELETE", WEB.to_owned(), json!({})),
        ("POST", format!("{WEB_DOCUMENTED}/device/10/approved"), json!({ "approved": true })),
    ] {
        let why = refusal(&sample, "operator", method, &path, body, 403).await;
        assert!(why.starts_with("svc:web has the tags [tag:prod]"), "{why}");
    }
}

#[tokio::test]
async fn a_manual_approval_is_independent_of_the_policy() {
    let sample = Sample::new().await;
    let policy = json!({
        "tagOwners": { "tag:stage": [], "tag:prod": [] },
        "autoApprovers": { "services": { "svc:web": ["tag:prod"] } },
    });
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy.to_string() })).await;
    sample.done("PUT", WEB, json!({ "ports": ["tcp:80"] })).await;
    let path = |node: u64| format!("{WEB_DOCUMENTED}/device/{node}/approved");
    let answer = |approved: bool, automatically: bool| json!({ "approved": approved, "autoApproved": automatically });
    assert_eq!(
        (get(&sample, &path(10)).await, get(&sample, &path(11)).await),
        (answer(false, false), answer(true, true))
    );
    assert_eq!(sample.done("POST", &path(10), json!({ "approved": true })).await, answer(true, false));
    refusal(&sample, "", "POST", &path(11), json!({ "approved": false }), 400).await;
    refusal(&sample, "", "POST", &path(10), json!({}), 400).await;
    refusal(&sample, "", "GET", &path(99), json!({}), 404).await;

    for (node, offer) in [(10, "svc:web=tcp:81"), (11, "svc:web=tcp:80"), (12, "svc:web=tcp:80")] {
        sample.cluster.offer(NodeId(node), &[offer]).unwrap();
    }
    let host = |id: &str, level: &str, configured: &str| json!({ "stableNodeID": id, "nodeId": id, "approvalLevel": level, "configured": configured });
    let hosts = [
        host("10", "approved:manual", "not-configured"),
        host("11", "approved:auto", "ready"),
        host("12", "not-approved", "ready"),
    ];
    assert_eq!(get(&sample, &format!("{WEB_DOCUMENTED}/devices")).await, json!({ "hosts": hosts }));
}

#[tokio::test]
async fn only_online_nodes_with_access_count_as_viewers() {
    let sample = Sample::new().await;
    let policy = json!({
        "tagOwners": { "tag:stage": [], "tag:prod": [] },
        "autoApprovers": { "services": { "svc:web": ["tag:prod"] } },
        "grants": [{ "src": ["olga@", "adam@", "nina@", "tag:prod"], "dst": ["svc:web"], "ip": ["80"] }],
    });
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy.to_string() })).await;
    sample.done("PUT", WEB, json!({})).await;
    sample.cluster.offer(NodeId(11), &["svc:web=tcp:80"]).unwrap();
    connect(&sample, [1, 2, 4, 11]);
    let listed = get(&sample, "/api/v1/service").await["services"][0].clone();
    assert_eq!((&listed["hosts"][0]["status"], &listed["hosts"][0]["viewers"]), (&json!("serving"), &json!(2)));
    assert_eq!(get(&sample, "/api/v1/service/svc:web").await["service"], listed);
}

#[tokio::test]
async fn the_event_stream_names_services_whose_hosts_changed() {
    let sample = Sample::new().await;
    sample.done("PUT", WEB, json!({})).await;
    sample.done("POST", &format!("{WEB_DOCUMENTED}/device/11/approved"), json!({ "approved": true })).await;
    let changed_by = |action: &dyn Fn()| {
        let before = sample.cluster.latest();
        action();
        Vec::from_iter(with_changed_hosts(&before, &sample.cluster.latest()))
    };
    let offer = |services: &[&str]| drop(sample.cluster.offer(NodeId(11), services).unwrap());
    assert_eq!(changed_by(&|| offer(&["svc:web=tcp:80", "svc:undefined=tcp:1"])), ["svc:undefined", "svc:web"]);
    assert_eq!(changed_by(&|| connect(&sample, [11])), ["svc:web"]);
    assert_eq!(changed_by(&|| connect(&sample, [1])), [""; 0]);
    assert_eq!(changed_by(&|| offer(&["svc:web=tcp:80"])), ["svc:undefined"]);
}

#[tokio::test]
async fn an_invalid_offer_gets_into_no_advice() {
    let sample = crate::access::sample::Sample::new().await;
    sample
        .cluster
        .offer(state_machine::NodeId(7), &["svc:web;id=tcp:80", "svc:db=tcp:80;id", "svc:fine=tcp:80"])
        .unwrap();
    for path in ["service", "node", "cluster/status", "cluster/nodes/7"] {
        let reply = sample.done("GET", &format!("/api/v1/{path}"), json!({})).await.to_string();
        assert!(reply.contains("svc:fine") && !reply.contains(";id"), "{path}: {reply}");
        assert_eq!(reply.contains("the server ignores 2 of"), path != "service", "{path}: {reply}");
    }
}
