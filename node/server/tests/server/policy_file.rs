//! `policy.mode: file`: the founder's file goes into the log, others are compared with it, and nobody else sets it.

use state_machine::Command;

use crate::common::{Member, within};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_is_taken_over_once_and_compared_ever_after() {
    let text = "// ours\n{\"acls\": []}";
    let member = Member::start_with(|options| options.policy = Some(text.to_owned())).await;
    let mut states = member.server.cluster().watch();
    let state = within(states.wait_for(|state| state.policy().is_some())).await.unwrap().clone();
    assert_eq!((&*state.policy().unwrap().text, &*state.policy().unwrap().author), (text, "file of hs1"));
    assert_eq!(member.metric("hsraft_policy_file_differs"), 0.0);

    // Whoever sets another one (a member without a file) makes the file stale, and that is told.
    member.done(Command::SetPolicy { text: "{}".into(), author: "somebody".to_owned() }).await;
    member.metric_reaches("hsraft_policy_file_differs", 1.0).await;
    // A reload with the untouched file does not undo that, and an edit does so only on request.
    let output = reload(&member, text, &[]).await;
    assert!(output.warnings[0].contains("--overwrite policy.path"), "{output:?}");
    assert_eq!(&*member.server.cluster().latest().policy().unwrap().text, "{}");
    let text = "// edited\n{\"acls\": []}";
    let output = reload(&member, text, &[]).await;
    assert!(output.changes.is_empty() && output.not_applied[0].contains("changed elsewhere"), "{output:?}");
    assert_eq!(reload(&member, text, &["policy.path"]).await.changes[0].key, "policy.path");
    assert_eq!(&*member.server.cluster().latest().policy().unwrap().text, text);
    within(async {
        while member.metric("hsraft_policy_file_differs") > 0.0 {
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
    })
    .await;

    // A file that means nothing is refused, and the one in force stays.
    let output = reload(&member, "{\"acls\": [{\"action\": \"deny\", \"src\": [], \"dst\": []}]}", &[]).await;
    assert!(
        output.not_applied.iter().any(|refused| refused.contains("action=\"deny\" is not supported")),
        "{output:?}"
    );
    assert_eq!(&*member.server.cluster().latest().policy().unwrap().text, text);

    // So is one that the cluster refuses.
    let output = reload(&member, FAILING, &[]).await;
    assert!(output.not_applied.iter().any(|refused| refused.contains("test(s) failed")), "{output:?}");
    assert_eq!(&*member.server.cluster().latest().policy().unwrap().text, text);
    member.metric_reaches("hsraft_policy_file_differs", 1.0).await;
    member.server.drain().await;
}

/// Its own test fails.
const FAILING: &str = r#"{"acls": [], "tests": [{"src": "100.64.0.1", "accept": ["100.64.0.2:22"]}]}"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_does_not_serve_without_its_policy() {
    let (folder, world) = (tempfile::tempdir().unwrap(), world::real::world());
    let options = |text: &str| node::Options {
        policy: Some(text.to_owned()),
        timing: raft::Timing::cautious(),
        metrics_listen: Some("127.0.0.1:0".parse().unwrap()),
        ..node::Options::new("hs1", folder.path())
    };
    let refused = node::Server::start(options(FAILING), world.clone()).await.err().expect("refused");
    assert_eq!((refused.exit_code(), refused.code().number), (2, 1012));
    let output = refused.to_string();
    assert!(output.contains("test(s) failed") && output.contains("does not serve"), "{output}");

    let server = within(node::Server::start(options("{\"acls\": []}"), world)).await.unwrap();
    assert_eq!(&*server.cluster().latest().policy().expect("before it serves").text, "{\"acls\": []}");
    server.drain().await;
}

async fn reload(member: &Member, text: &str, overwrite: &[&str]) -> api::settings::SettingsReport {
    let settings = (**member.server.cluster().latest().settings()).clone();
    let options = node::Options { policy: Some(text.to_owned()), settings, ..node::Options::new("hs1", "/nowhere") };
    let overwrite = overwrite.iter().map(|key| (*key).to_owned()).collect();
    member.server.reload(&options, &api::settings::ReloadRequest { overwrite, ..Default::default() }).await.unwrap()
}
