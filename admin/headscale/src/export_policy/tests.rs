//! Single policies. `admin` has the property test, which compares the maps before and after an export.

use state_machine::{FEATURE_LEVEL, Node, NodeId, Role, Service, User, UserId};

use super::*;

/// The administrator Ann, bob, a user who only calls herself by Ann's address, a server, and a service.
fn tailnet() -> ExportedTailnet {
    let user = |id, name: &str, email: &str| User {
        id: UserId(id),
        name: name.into(),
        email: email.into(),
        ..User::default()
    };
    let mut tailnet = ExportedTailnet { feature_level: FEATURE_LEVEL, ..ExportedTailnet::default() };
    tailnet.rows.users = vec![
        User { role: Role::Admin, ..user(1, "Ann", "ann@example.com") },
        User { groups: ["dev".to_owned()].into(), ..user(2, "bob", "bob@example.com") },
        User { provider_id: "https://idp/3".into(), ..user(3, "ann@example.com", "") },
    ];
    tailnet.rows.nodes = vec![Node { id: NodeId(1), tags: ["tag:a".to_owned()].into(), ..Node::default() }];
    let ipv4 = Some([100, 64, 0, 9].into());
    tailnet.services = vec![Service { name: "svc:web".into(), ipv4, ..Service::default() }];
    tailnet
}

fn exported(mut policy: Value) -> (Value, Vec<String>) {
    if policy["tagOwners"].is_null() {
        policy["tagOwners"] = json!({"tag:a": [], "tag:b": [], "tag:conn": []});
    }
    Policy::parse(&policy.to_string()).unwrap();
    let ExportedPolicy { text, notes, .. } = convert(&policy.to_string(), &tailnet()).unwrap();
    assert_eq!(convert(&text, &tailnet()).unwrap().text, text, "nothing is left to do");
    (policy::hujson::parse(&text).unwrap(), notes)
}

#[test]
fn a_rule_under_a_posture_becomes_a_comment_and_the_rest_stays() {
    let text = r#"// Who is who.
{
  "postures": {"posture:new": ["node:os == 'linux'"]},
  "grants": [
    {"src": ["bob@"], "dst": ["10.0.0.1"], "ip": ["22"],
     "srcPosture": ["posture:new"]},
    {"src": ["bob@"], "dst": ["svc:web", "10.0.0.2"], "ip": ["443"]},
    {"src": ["bob@"], "dst": ["10.0.0.3"], "ip": ["443"]}, // The wiki.
  ],
}"#;
    let expected = r#"// Who is who.
{
  // "postures": {"posture:new": ["node:os == 'linux'"]},
  "grants": [
    // {"src": ["bob@"], "dst": ["10.0.0.1"], "ip": ["22"],
    //  "srcPosture": ["posture:new"]},
    // {"src": ["bob@"], "dst": ["svc:web", "10.0.0.2"], "ip": ["443"]},
    {"dst":["10.0.0.2"],"ip":["443"],"src":["bob@"]},
    {"src": ["bob@"], "dst": ["10.0.0.3"], "ip": ["443"]}, // The wiki.
  ],
}"#;
    let exported = convert(text, &tailnet()).unwrap();
    assert_eq!(exported.text, expected);
    let notes = [
        "policy: postures is not exported: Headscale has no device postures (posture:new)",
        "policy: grants[0] is not exported: it requires a device posture, which Headscale cannot check",
        "policy: grants[1] is changed: Headscale has no services (svc:web)",
    ];
    assert_eq!(exported.notes, notes);
}

#[test]
fn a_default_posture_leaves_a_policy_that_allows_nothing() {
    let mut policy = json!({"postures": {"posture:a": ["custom:a == 1"]}, "defaultSrcPosture": ["posture:a"]});
    assert_eq!(exported(policy.clone()).0["acls"], json!([]));
    policy["acls"] = json!([{"action": "accept", "src": ["*"], "dst": ["*:*"]}]);
    policy["tests"] = json!([{"src": "bob@", "srcPostureAttrs": {"custom:a": 1}, "accept": ["tag:a:22"]}]);
    let (new, notes) = exported(policy);
    assert_eq!((&new["acls"], &new["tests"], &new["defaultSrcPosture"]), (&json!([]), &json!([]), &Value::Null));
    assert!(notes.last().unwrap().starts_with("the exported policy allows no connections"), "{notes:?}");
}

#[test]
fn selectors_that_headscale_lacks_or_reads_otherwise_are_translated() {
    let (new, _) = exported(json!({
        "groups": {"group:dev": ["oidc:dev", "user:*@example.com", "nobody@"]},
        "tagOwners": {"tag:a": ["autogroup:admin", "tag:b"], "tag:b": ["tag:a", "autogroup:tagged"]},
        "hosts": {"web": "100.64.0.9", "wiki": "10.0.0.1"},
        "ipsets": {"ipset:lan": ["10.1.0.0/23", "remove 10.1.1.0/24", "host:web", "fd00::1"]},
        "acls": [{"users": ["ann@example.com", "BOB@"], "ports": ["ipset:lan:22, 80", "host:wiki:22,*", "web:443"]}],
        "grants": [{"src": ["*"], "dst": ["100.64.0.9"], "ip": ["*"]}, {"src": ["*"], "dst": ["*"], "ip": ["DCCP:*"]}],
        "nodeAttrs": [{"target": ["group:dev"], "attr": ["funnel", "drive:share"], "ipPool": ["100.70.0.0/16"]}],
        "disableIPv4": true,
    }));
    assert_eq!(new["groups"]["group:dev"], json!(["bob@", "Ann@", "bob@", "nobody@"]));
    assert_eq!(new["tagOwners"], json!({"tag:a": ["Ann@", "tag:b"], "tag:b": []}));
    let targets = ["10.1.0.0/24:22,80", "fd00::1:22,80", "wiki:*"];
    assert_eq!(new["acls"], json!([{"action": "accept", "src": ["Ann@", "bob@"], "dst": targets}]));
    assert_eq!(new["grants"], json!([{"src": ["*"], "dst": ["*"], "ip": ["33:*"]}]));
    let attributes =
        json!([{"target": ["*"], "attr": ["disable-ipv4"]}, {"target": ["Ann@", "bob@"], "attr": ["drive:share"]}]);
    assert_eq!((&new["nodeAttrs"], &new["ipsets"]), (&attributes, &Value::Null));
}

#[test]
fn connectors_lose_the_approval_of_every_route() {
    let app = json!({"name": "git", "connectors": ["tag:conn"], "domains": ["example.com"]});
    let (new, notes) = exported(json!({
        "nodeAttrs": [{"target": ["*"], "app": {"tailscale.com/app-connectors": [app]}}],
        "autoApprovers": {
            "routes": {"0.0.0.0/0": ["tag:conn", "tag:a"], "192.0.2.0/24": ["tag:conn"]},
            "services": {"svc:web": ["tag:a"]},
        },
    }));
    assert_eq!(new["autoApprovers"], json!({"routes": {"0.0.0.0/0": ["tag:a"], "192.0.2.0/24": ["tag:conn"]}}));
    assert!(notes.contains(&"policy: nodeAttrs[0] is not exported: Headscale has no app connectors (git)".to_owned()));
}

#[test]
fn a_later_ssh_rule_does_not_take_over_logins_that_had_to_be_recorded() {
    let rule = |dst, user| json!({"action": "accept", "src": ["autogroup:member"], "dst": [dst], "users": [user]});
    let mut recorded = rule("tag:a", "root");
    (recorded["recorder"], recorded["enforceRecorder"]) = (json!(["tag:a"]), json!(true));
    let unrelated = [rule("tag:a", "autogroup:nonroot"), rule("autogroup:self", "root")];
    let (new, notes) =
        exported(json!({"ssh": [recorded, rule("autogroup:tagged", "root"), unrelated[0], unrelated[1]]}));
    assert_eq!(new["ssh"], json!(unrelated));
    assert_eq!(notes[1], "policy: ssh[1] is not exported: it would allow logins that ssh[0] restricts");
}

#[test]
fn tests_stay_only_while_they_pass() {
    let mut policy = json!({
        "grants": [{"src": ["bob@"], "dst": ["svc:web", "tag:a"], "ip": ["443"]}],
        "tests": [{"src": "bob@", "accept": ["svc:web:443", "tag:a:443"]}, {"src": "bob@", "proto": "icmp", "deny": ["tag:b:0"]}],
    });
    assert_eq!(exported(policy.clone()).0["tests"], json!([{"src": "bob@", "accept": ["tag:a:443"]}]));
    policy["postures"] = json!({"posture:a": ["custom:a NOT SET"]});
    policy["grants"][0]["srcPosture"] = json!(["posture:a"]);
    let (new, notes) = exported(policy);
    assert!(new["tests"].is_null() && notes.last().unwrap().starts_with("the policy's tests are not exported"));
}
