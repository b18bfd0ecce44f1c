//! Delegations with role tags.

use serde_json::{Value, json};

use super::sample::Sample;

const ROLE: &str = "/api/v1/cluster/users/dora/role";

fn delegation() -> Value {
    json!({"role": "delegated-admin", "tags": ["tag:stage"], "roleTags": ["tag:web"]})
}

/// Nodes 10 and 11 are web servers of `tag:stage` and `tag:prod`.
async fn sample(mut policy: Value) -> Sample {
    let sample = Sample::new().await;
    for tag in ["tag:stage", "tag:prod", "tag:web"] {
        policy["tagOwners"][tag] = json!([]);
    }
    sample.done("PUT", "/api/v1/policy", json!({"policy": policy.to_string()})).await;
    sample.done("POST", "/api/v1/node/10/tags", json!({"tags": ["tag:stage", "tag:web"]})).await;
    sample.done("POST", "/api/v1/node/11/tags", json!({"tags": ["tag:prod", "tag:web"]})).await;
    sample.done("POST", ROLE, delegation()).await;
    sample
}

/// Whether dora can give the tags to a key, and to a node that has only `tag:stage`.
async fn assigns(sample: &Sample, tags: &[&str]) -> [bool; 2] {
    let key = sample.ask("dora", "POST", "/api/v1/preauthkey", json!({"aclTags": tags})).await;
    let node = sample.fork().ask("dora", "POST", "/api/v1/node/12/tags", json!({"tags": tags})).await;
    [key.0 == 200, node.0 == 200]
}

#[tokio::test]
async fn a_role_tag_counts_only_beside_a_managed_tag() {
    let sample = sample(json!({"grants": [{"src": ["mia@"], "dst": ["tag:web"], "ip": ["443"]}]})).await;
    assert_eq!(assigns(&sample, &["tag:stage", "tag:web"]).await, [true; 2]);
    for tags in [&["tag:web"][..], &["tag:prod", "tag:web"], &["tag:stage", "tag:prod", "tag:web"]] {
        assert_eq!(assigns(&sample, tags).await, [false; 2], "{tags:?}");
    }
    assert_eq!(sample.ask("dora", "POST", "/api/v1/node/10/tags", json!({"tags": ["tag:web"]})).await.0, 403);
    assert_eq!(sample.ask("dora", "GET", "/api/v1/node/11", json!({})).await.0, 404);
}

#[tokio::test]
async fn a_role_tag_with_rights_can_be_kept_but_not_assigned() {
    let web = json!(["tag:web"]);
    for policy in [
        json!({"grants": [{"src": web, "dst": ["tag:prod"], "ip": ["443"]}]}),
        json!({"grants": [{"src": ["*"], "dst": ["10.0.0.0/8"], "ip": ["*"], "via": web}]}),
        json!({"ssh": [{"action": "accept", "src": web, "dst": ["tag:prod"], "users": ["root"]}]}),
        json!({"tagOwners": {"tag:other": web}}),
        json!({"autoApprovers": {"exitNode": web}}),
        json!({"autoApprovers": {"routes": {"10.0.0.0/8": web}}}),
        json!({"autoApprovers": {"services": {"svc:web": web}}}),
        json!({"nodeAttrs": [{"target": web, "ipPool": ["100.65.0.0/16"]}]}),
    ] {
        let sample = sample(policy.clone()).await;
        assert_eq!(assigns(&sample, &["tag:stage", "tag:web"]).await, [false; 2], "{policy}");
        sample.done_by("dora", "POST", "/api/v1/node/10/tags", json!({"tags": ["tag:stage", "tag:web"]})).await;
        sample.done_by("dora", "DELETE", "/api/v1/node/10", json!({})).await;
    }
}
