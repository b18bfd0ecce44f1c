//! Device posture with real daemons: a custom attribute opens a port until it expires.

use std::time::Duration;

use chaos_tests::programs::TailscalePrograms;

use crate::{
    daemon::{Daemon, greeter, isolate, until},
    tailnet::Tailnet,
};

const CONDITION: &str = "custom:onCall == true";
/// For a connection that the filter drops.
const PATIENCE: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn access_ends_when_the_attribute_expires() {
    let Some(programs) = isolate("posture::access_ends_when_the_attribute_expires") else { return };
    grant_temporary_access(programs, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_ends_the_access() {
    let Some(programs) = isolate("posture::the_next_leader_ends_the_access") else { return };
    grant_temporary_access(programs, true).await;
}

async fn grant_temporary_access(programs: TailscalePrograms, kills_leader: bool) {
    let (open, guarded) = (greeter().await, greeter().await);
    // The client meets the first posture with what it reports itself, so the open port proves the `node:` attributes.
    let policy = serde_json::json!({
        "tagOwners": { "tag:prod": ["alice@"] },
        "postures": {
            "posture:current": ["node:os == 'linux'", "node:tsVersion >= '1.80'"],
            "posture:on-call": [CONDITION],
        },
        "defaultSrcPosture": ["posture:current"],
        "grants": [
            { "src": ["alice@"], "dst": ["tag:prod"], "ip": [open.to_string()] },
            { "src": ["alice@"], "dst": ["tag:prod"], "ip": [guarded.to_string()], "srcPosture": ["posture:on-call"] },
        ],
    });
    let mut tailnet = Tailnet::up(programs, &policy.to_string()).await;
    let server = tailnet.join("server", "tag:prod", &[]).await;
    let laptop = tailnet.join("laptop", "alice", &[]).await;
    let address = server.address().await;
    let port_becomes = async |port: u16, is_open: bool| {
        until(&format!("port {port} is open: {is_open}"), async || {
            let actual = laptop.is_greeted(&address, port, PATIENCE).await;
            if actual == is_open { Ok(()) } else { Err(format!("open: {actual}")) }
        })
        .await;
    };
    let why = ["policy", "why", "laptop", &format!("server:{guarded}")];
    let set = ["nodes", "attributes", "set", "laptop", "custom:onCall", "true", "--expiration"];

    port_becomes(open, true).await;
    assert!(!laptop.is_greeted(&address, guarded, PATIENCE).await, "the posture is ignored");
    names_the_condition(&tailnet, &laptop, &why).await;

    tailnet.hsraft(&[&set[..], &["1h"]].concat()).await;
    port_becomes(guarded, true).await;
    tailnet.hsraft(&why).await;
    laptop.until_it_prints(&["status"], |status| !status.contains(CONDITION)).await;

    // The port is known to be open before the expiry is shortened, however slow the machine is.
    tailnet.hsraft(&[&set[..], &["8s"]].concat()).await;
    if kills_leader {
        tailnet.kill_leader().await;
    }
    names_the_condition(&tailnet, &laptop, &why).await;
    port_becomes(guarded, false).await;
    port_becomes(open, true).await;
    let attributes = tailnet.hsraft(&["nodes", "attributes", "list", "laptop", "-o", "json"]).await;
    assert!(attributes.contains("node:os") && !attributes.contains("\"custom:onCall\""), "{attributes}");
}

/// Both the person who is turned away and the administrator learn why.
async fn names_the_condition(tailnet: &Tailnet, laptop: &Daemon, why: &[&str]) {
    laptop.until_it_prints(&["status"], |status| status.contains(CONDITION)).await;
    let explanation = tailnet.try_hsraft(why).await.expect_err("the connection is not allowed");
    assert!(explanation.contains(CONDITION), "{explanation}");
}
