//! What offboarding reports and prevents, and when the approval of a route ends.

use serde_json::{Value, json};
use state_machine::{
    ClientRegistration, Command, FEATURE_LEVEL, Hostinfo, LoginId, Member, MemberId, NodeId, NodeReport,
};

use super::sample::{Sample, credential};
use crate::backend::Backend;

fn prefix(key: &str) -> &str {
    api::key_format::public_prefix(api::key_format::API, key)
}

async fn add_node(sample: &Sample, by: &str, machine: u8, owner: Value) -> String {
    let key = sample.done_by(by, "POST", "/api/v1/preauthkey", owner).await["preAuthKey"].take();
    sample.log_in(machine, key["key"].as_str().unwrap()).unwrap();
    format!("/api/v1/preauthkey?id={}", key["id"].as_str().unwrap())
}

#[tokio::test]
async fn a_key_names_what_came_from_it_after_the_keys_in_between_are_deleted() {
    for level in [7, FEATURE_LEVEL] {
        let sample = Sample::at_level(level).await;
        let second = credential(&sample.done_by("admin key", "POST", "/api/v1/apikey", json!({})).await).unwrap();
        let third = credential(&sample.done_by(&second, "POST", "/api/v1/apikey", json!({})).await).unwrap();
        let used = add_node(&sample, &third, 40, json!({ "aclTags": ["tag:prod"] })).await;
        let member = Member {
            feature_level: FEATURE_LEVEL,
            ..Member::clone(sample.cluster.latest().member(MemberId(1)).unwrap())
        };
        sample.cluster.apply(Command::AnnounceMember { member }).unwrap();
        sample.cluster.apply(Command::RaiseFeatureLevel { level: FEATURE_LEVEL, at_once: true }).unwrap();
        assert!(sample.done("DELETE", &used, json!({})).await.to_string().contains("machine40"));
        for key in [&second, &sample.keys["admin key"]] {
            let reply = sample.done("DELETE", &format!("/api/v1/apikey/{}", prefix(key)), json!({})).await.to_string();
            assert!(reply.contains(prefix(&third)) && reply.contains("machine40"), "{reply}");
        }
    }
}

#[tokio::test]
async fn a_suspension_lists_the_nodes_that_the_user_added_and_the_clients_that_the_user_changed() {
    let sample = Sample::new().await;
    for (machine, owner) in [(40, json!({ "user": "staging" })), (41, json!({ "aclTags": ["tag:stage"] }))] {
        sample.done_by("dora", "DELETE", &add_node(&sample, "dora", machine, owner).await, json!({})).await;
    }
    let reply = sample.done("POST", "/api/v1/cluster/users/dora/suspend", json!({})).await;
    assert_eq!(reply["taggedNodes"], json!(["machine41"]));
    assert!(reply["warnings"][0].as_str().unwrap().ends_with("can still connect: machine40"), "{reply}");

    let client = prefix(&sample.keys["users client"]);
    let wider = json!({ "scopes": ["auth_keys"], "tags": ["tag:prod"] });
    sample.done_by("ivan", "PUT", &format!("/api/v2/tailnet/-/keys/{client}"), wider).await;
    let reply = sample.done("POST", "/api/v1/cluster/users/ivan/suspend", json!({ "expireKeys": true })).await;
    assert_eq!(
        (&reply["programKeys"][0]["prefix"], &reply["programKeys"][0]["expired"]),
        (&json!(client), &json!(true))
    );
}

#[tokio::test]
async fn a_delegated_admin_restores_a_user_unless_an_administrator_has_suspended_the_user_too() {
    let sample = Sample::new().await;
    let ask =
        async |who, verb| sample.ask(who, "POST", &format!("/api/v1/cluster/users/staging/{verb}"), json!({})).await.0;
    for (suspenders, expected) in [(["dora", "dora"], 200), (["dora", "olga"], 403), (["olga", "dora"], 403)] {
        assert_eq!([ask(suspenders[0], "suspend").await, ask(suspenders[1], "suspend").await], [200; 2]);
        assert_eq!([ask("dora", "restore").await, ask("ivan", "restore").await], [expected, 200], "{suspenders:?}");
    }
}

#[tokio::test]
async fn an_it_admin_does_not_take_the_owners_machine_when_it_logs_in_again() {
    let sample = Sample::new().await;
    let (machine_key, node_key) = (tailcfg::MachineKey([1; 32]), tailcfg::NodeKey([99; 32]));
    let client = ClientRegistration { machine_key, node_key, ..ClientRegistration::default() };
    sample.cluster.apply(Command::BeginLogin { client, id: LoginId("again".into()) }).unwrap();
    for (who, expected) in [("ivan", 403), ("adam", 200)] {
        let request = json!({ "authId": "again", "user": "ivan" });
        assert_eq!(sample.ask(who, "POST", "/api/v1/auth/register", request).await.0, expected);
    }
}

fn report(sample: &Sample, node: u64, report: NodeReport) {
    let (node, node_key) = (NodeId(node), sample.cluster.latest().nodes()[&NodeId(node)].node_key);
    sample.cluster.apply(Command::Report { reports: vec![NodeReport { node, node_key, ..report }] }).unwrap();
}

/// Nodes 7 and 10 advertise 10.1.0.0/24, 10.2.0.0/24 and 10.3.0.0/24, and the last one is approved by hand.
async fn with_routers() -> Sample {
    let sample = Sample::new().await;
    for node in [7, 10] {
        let routable_ips = (1..=3).map(|net| format!("10.{net}.0.0/24").parse().unwrap()).collect();
        report(
            &sample,
            node,
            NodeReport { hostinfo: Some(Hostinfo { routable_ips, ..Hostinfo::default() }), ..NodeReport::default() },
        );
        sample.done("POST", &format!("/api/v1/node/{node}/approve_routes"), json!({ "routes": ["10.3.0.0/24"] })).await;
    }
    sample
}

async fn set_approvers(sample: &Sample, routes: Value) -> String {
    let policy = json!({ "tagOwners": { "tag:stage": [], "tag:prod": [] }, "autoApprovers": { "routes": routes } });
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy.to_string() })).await["warnings"].to_string()
}

fn approved(sample: &Sample, node: u64) -> String {
    Vec::from_iter(sample.cluster.latest().nodes()[&NodeId(node)].approved_routes.iter().map(ToString::to_string))
        .join(" ")
}

#[tokio::test]
async fn a_rollback_withdraws_only_what_the_undone_policies_approved() {
    let sample = with_routers().await;
    set_approvers(&sample, json!({ "10.1.0.0/16": ["mia@"] })).await;
    let warnings = set_approvers(&sample, json!({})).await;
    assert!(warnings.contains("node 7 (machine7): an earlier policy approved 10.1.0.0/24,"), "{warnings}");
    set_approvers(&sample, json!({ "10.0.0.0/8": ["autogroup:member"] })).await;
    assert_eq!(approved(&sample, 7), "10.1.0.0/24 10.2.0.0/24 10.3.0.0/24");
    let reply = sample.done("POST", "/api/v1/cluster/policy/rollback", json!({})).await;
    assert_eq!(reply["warnings"][0], "node 7 (machine7) is no longer approved for 10.2.0.0/24");
    assert_eq!(approved(&sample, 7), "10.1.0.0/24 10.3.0.0/24");

    let status = async || sample.done("GET", "/api/v1/cluster/status", json!({})).await.to_string();
    assert!(status().await.contains("an earlier policy approved"));
    sample.done("POST", "/api/v1/node/7/approve_routes", json!({ "routes": ["10.1.0.0/24"] })).await;
    assert!(!status().await.contains("an earlier policy approved"));
}

#[tokio::test]
async fn approvals_end_with_the_owner() {
    let base = with_routers().await;
    set_approvers(&base, json!({ "10.1.0.0/16": ["mia@", "tag:stage"], "10.2.0.0/16": ["tag:prod"] })).await;
    for (node, path, body, expected) in [
        (7, "user", json!({ "user": "stranger" }), ""),
        (7, "tags", json!({ "tags": ["tag:stage"] }), "10.1.0.0/24"),
        (10, "tags", json!({ "tags": ["tag:prod"] }), "10.2.0.0/24"),
    ] {
        let sample = base.fork();
        // An IT admin may not approve routes.
        let reply = sample.done_by("ivan", "POST", &format!("/api/v1/node/{node}/{path}"), body).await;
        assert!(reply["warnings"].to_string().contains("is no longer approved for"), "{reply}");
        assert_eq!(approved(&sample, node), expected);
    }
    base.done("POST", "/api/v1/node/10/tags", json!({ "tags": ["tag:stage", "tag:prod"] })).await;
    base.done("POST", "/api/v1/node/10/tags", json!({ "tags": ["tag:prod"] })).await;
    assert_eq!(approved(&base, 10), "10.2.0.0/24 10.3.0.0/24");
}

#[tokio::test]
async fn undoing_a_change_of_owner_approves_the_routes_again_if_the_caller_may() {
    let (base, path) = (with_routers().await, "/api/v1/cluster/nodes/change");
    for (who, expected) in [("adam", "10.3.0.0/24"), ("ivan", "")] {
        let sample = base.fork();
        let reply =
            sample.done_by(who, "POST", path, json!({ "nodes": ["7"], "change": { "user": "stranger" } })).await;
        assert_eq!(approved(&sample, 7), "");
        sample.done_by(who, "POST", path, json!({ "restore": reply["before"] })).await;
        assert_eq!(approved(&sample, 7), expected);
    }
}

#[tokio::test]
async fn a_host_name_does_not_take_the_name_of_a_dns_record() {
    let sample = Sample::new().await;
    let records = ["grafana", "machine40.tail.example.net"].map(|name| json!({ "name": name, "value": "10.0.0.1" }));
    sample.done("PATCH", "/api/v1/cluster/dns/records", json!({ "add": records })).await;
    report(&sample, 7, NodeReport { hostname: Some("Grafana".into()), ..NodeReport::default() });
    add_node(&sample, "", 40, json!({ "user": "mia" })).await;
    let names = [7, 13].map(|id| sample.cluster.latest().nodes()[&NodeId(id)].given_name.clone());
    assert_eq!(names, ["grafana-1", "machine40-1"]);
}

#[tokio::test]
async fn a_connector_does_not_take_an_address_that_is_in_use() {
    let sample = with_routers().await;
    let app =
        json!({ "name": "app", "connectors": ["tag:prod"], "domains": ["*.example.com"], "routes": ["10.3.0.9/32"] });
    let policy = json!({
        "tagOwners": { "tag:stage": [], "tag:prod": [] },
        "autoApprovers": { "routes": { "0.0.0.0/0": ["tag:prod"] } },
        "nodeAttrs": [{ "target": ["*"], "app": { "tailscale.com/app-connectors": [app] } }],
    });
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy.to_string() })).await;
    let routable_ips =
        ["10.1.0.5/32", "10.3.0.5/32", "10.3.0.9/32", "192.0.2.53/32"].map(|it| it.parse().unwrap()).into();
    let hostinfo = Hostinfo { routable_ips, raw: r#"{"AppConnector":true}"#.into(), ..Hostinfo::default() };
    report(&sample, 11, NodeReport { hostinfo: Some(hostinfo), ..NodeReport::default() });
    assert_eq!(approved(&sample, 11), "10.1.0.5/32 10.3.0.9/32 192.0.2.53/32");
    assert!(
        sample
            .done("GET", "/api/v1/cluster/status", json!({}))
            .await
            .to_string()
            .contains("already uses, such as 10.3.0.5/32")
    );

    sample.done("POST", "/api/v2/tailnet/-/dns/nameservers", json!({ "dns": ["192.0.2.53"] })).await;
    for router in [7, 10] {
        sample
            .done("POST", &format!("/api/v1/node/{router}/approve_routes"), json!({ "routes": ["10.1.0.0/24"] }))
            .await;
    }
    assert_eq!(approved(&sample, 11), "10.3.0.5/32 10.3.0.9/32");
}
