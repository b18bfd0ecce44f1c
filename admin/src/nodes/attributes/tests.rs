use serde_json::{Value, json};
use state_machine::NodeId;

use crate::{
    access::sample::{Sample, credential},
    backend::Backend,
};

fn path(node: u64, name: &str) -> String {
    format!("/api/v2/device/{node}/attributes/{name}")
}

async fn list(sample: &Sample, who: &str, node: u64) -> Value {
    sample.done_by(who, "GET", &format!("/api/v2/device/{node}/attributes"), json!({})).await
}

#[tokio::test]
async fn values_keep_their_types_and_the_zero_time_of_go_means_never() {
    let sample = Sample::new().await;
    sample.cluster.offer(NodeId(10), &[]).unwrap();
    let (never, tomorrow) = ("0001-01-01T00:00:00Z", sample.in_days(1).to_string());
    let values = [
        ("custom:flag", json!(true), never),
        ("custom:text", json!("7"), never),
        ("custom:score", json!(-7), &tomorrow),
    ];
    for (name, value, expiry) in values {
        let request = json!({ "value": value, "expiry": expiry, "comment": "" });
        sample.done("POST", &path(10, &name.replace(':', "%3A")), request.clone()).await;
        let revision = sample.cluster.latest().revision();
        sample.done("POST", &path(10, name), request).await;
        assert_eq!(sample.cluster.latest().revision(), revision, "a repeated request adds no log entry");
        assert_eq!(list(&sample, "", 10).await["attributes"][name], value);
    }
    let reply = list(&sample, "", 10).await;
    assert_eq!(reply["expiries"], json!({ "custom:score": tomorrow }));
    assert_eq!([&reply["attributes"]["node:os"], &reply["attributes"]["node:tsVersion"]], ["linux", "1.102.5"]);
    sample.done("DELETE", &path(10, "custom:score"), json!({})).await;
    assert_eq!(list(&sample, "", 10).await["expiries"], json!({}));
    assert_eq!(sample.ask("", "DELETE", &path(10, "custom:score"), json!({})).await.0, 404);
}

#[tokio::test]
async fn a_node_that_has_reported_nothing_has_the_attributes_of_earlier_releases() {
    let reply = list(&Sample::new().await, "", 1).await;
    assert_eq!([&reply["attributes"]["node:os"], &reply["attributes"]["node:tsVersion"]], ["", ""]);
}

#[tokio::test]
async fn an_invalid_attribute_is_refused_with_the_reason() {
    let sample = Sample::new().await;
    for (name, body, reason) in [
        ("node:os", json!({ "value": "linux" }), "custom:"),
        ("managed", json!({ "value": true }), "custom:"),
        ("custom:a", json!({}), "value"),
        ("custom:a", json!({ "value": null }), "whole number"),
        ("custom:a", json!({ "value": 1.5 }), "whole number"),
        ("custom:a", json!({ "value": u64::MAX }), "whole number"),
        ("custom:a", json!({ "value": ["a"] }), "whole number"),
        ("custom:a", json!({ "value": 1, "expiry": "tomorrow" }), "RFC 3339"),
        ("custom:a", json!({ "value": 1, "expiry": "2020-01-01T00:00:00Z" }), "past"),
        ("custom:a", json!({ "value": 1, "expiry": "1969-01-01T00:00:00Z" }), "past"),
        ("custom:a", json!({ "value": 1, "expires": "2099-01-01T00:00:00Z" }), "unknown field"),
    ] {
        let (status, reply) = sample.ask("", "POST", &path(10, name), body.clone()).await;
        assert!(status == 400 && reply["message"].as_str().unwrap().contains(reason), "{name} {body}: {reply}");
    }
    assert!(sample.cluster.latest().node(NodeId(10)).unwrap().attributes.is_empty());
}

#[tokio::test]
async fn no_role_changes_the_attributes_of_its_own_node() {
    let sample = Sample::new().await;
    for (user, own) in [("olga", 1), ("adam", 2), ("nina", 3), ("ivan", 4), ("dora", 5), ("audrey", 6), ("mia", 7)] {
        sample.done("POST", &path(own, "custom:blocked"), json!({ "value": true })).await;
        assert_eq!(sample.ask(user, "POST", &path(own, "custom:trusted"), json!({ "value": true })).await.0, 403);
        assert_eq!(sample.ask(user, "DELETE", &path(own, "custom:blocked"), json!({})).await.0, 403);
        let (status, _) = sample.ask(user, "POST", &path(8, &format!("custom:{user}")), json!({ "value": 1 })).await;
        assert_eq!(status == 200, ["olga", "adam", "ivan"].contains(&user), "{user}: {status}");
    }
}

#[tokio::test]
async fn custom_attributes_are_shown_only_to_callers_with_their_scope() {
    let sample = Sample::new().await;
    for node in [5, 8] {
        let request = json!({ "value": true, "expiry": sample.in_days(1).to_string() });
        sample.done("POST", &path(node, "custom:blocked"), request).await;
    }
    let request = json!({ "keyType": "client", "scopes": ["devices:posture_attributes:read"] });
    let reader = credential(&sample.done("POST", "/api/v2/tailnet/-/keys", request).await).unwrap();
    let callers =
        [("audrey", 8, true), (&reader, 8, true), ("operator", 8, false), ("dora", 8, false), ("dora", 5, false)];
    for (who, node, is_shown) in callers {
        assert_eq!(list(&sample, who, node).await.to_string().contains("custom:blocked"), is_shown, "{who} {node}");
    }
    assert_eq!(sample.ask("dora", "GET", "/api/v1/node/8/posture", json!({})).await.0, 403);
}

#[tokio::test]
async fn the_audit_history_of_a_node_includes_its_attributes() {
    let sample = Sample::new().await;
    for node in [1, 10] {
        sample.done("POST", &path(node, "custom:oncall"), json!({ "value": true })).await;
    }
    let page = sample.done("GET", "/api/v1/cluster/audit?object=node&id=1&limit=1&names=true", json!({})).await;
    assert_eq!(page["rows"][0]["record"]["changes"][0]["id"], "1/custom:oncall");
    assert_eq!(page["names"]["node"], json!({ "1": "machine1" }));
}
