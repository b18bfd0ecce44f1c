//! What an administrator has defined survives a backup, and an export to Headscale names it.

use serde_json::Value;

use super::{members::json, *};

pub(super) const LOGIN: &str = "hskey-authreq-aaaaaaaaaaaaaaaaaaaaaaaa";

pub(super) async fn run(member: &Process, line: &str) -> String {
    member.word(&line.split(' ').collect::<Vec<_>>()).await.unwrap_or_else(|error| panic!("{line}: {error}"))
}

async fn definitions(member: &Process) -> [Value; 2] {
    [json(member, &["services", "show", "svc:web"]).await, json(member, &["oauth-clients", "federated", "list"]).await]
}

/// Waits until the member has removed the attribute that expires.
async fn attributes_after_expiry(member: &Process) -> String {
    let expired = async {
        loop {
            let attributes = run(member, "nodes attributes list web1 -o json").await;
            if !attributes.contains("custom:brief") {
                return attributes;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, expired).await.expect("the attribute expires")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_attributes_and_federated_identities_are_restored() {
    let config = format!("{BASE}dns: {{base_domain: example.net}}\npolicy: {{mode: database}}\n");
    let mut member = Process::start(tempfile::tempdir().unwrap(), &config, serve).await;
    member.wait_for_log(&["serving", "client_addr"]).await;
    let restored = tempfile::tempdir().unwrap();
    let path = |name: &str| restored.path().join(name).display().to_string();
    fs::write(path("policy"), r#"{"tagOwners": {"tag:web": []}}"#).unwrap();
    fs::write(path("key"), run(&member, "key recovery create --force").await).unwrap();
    for line in [
        &format!("policy set --file {}", path("policy")),
        "users create alice",
        &format!("debug create-node --user alice --name web1 --key {LOGIN}"),
        &format!("nodes register --user alice --key {LOGIN}"),
        "nodes tag --identifier 1 --tags tag:web --force",
        "services create svc:web --port tcp:443 --tag tag:web --comment shop",
        "services approve svc:web web1",
        "oauth-clients federated create --issuer https://127.0.0.1:9 --subject ci:* --scope auth_keys --tag tag:web",
        "nodes attributes set web1 custom:kept 7 --expiration 1h --comment incident",
        "nodes attributes set web1 custom:brief true --expiration 5s",
        &format!("backup save {}", path("backup")),
    ] {
        run(&member, line).await;
    }
    let (defined, attributes) = (definitions(&member).await, attributes_after_expiry(&member).await);
    assert!(defined[0].to_string().contains("manual") && defined[1].to_string().contains("ci:*"), "{defined:?}");
    assert!(attributes.contains("custom:kept") && attributes.contains("incident"), "{attributes}");
    assert_eq!(json(&member, &["backup", "inspect", &path("backup")]).await["services"], 1);
    member.child.kill().await.unwrap();

    let restore = format!("--data-dir {} --name hs1 --recovery-key-file {}", path("data"), path("key"));
    run(&member, &format!("backup restore {} {restore}", path("backup"))).await;
    let export = format!("migrate export --to headscale --db {}", path("headscale.sqlite"));
    let mut member = Process::start(restored, &config, serve).await;
    member.wait_for_log(&["serving", "client_addr"]).await;
    assert_eq!(attributes_after_expiry(&member).await, attributes);
    assert_eq!(definitions(&member).await, defined);

    let notes = run(&member, &export).await;
    for left_out in
        ["service svc:web is not exported, nor are its host approvals (web1)", "(custom:kept)", "subject ci:*"]
    {
        assert!(notes.contains(left_out), "{notes}");
    }
}
