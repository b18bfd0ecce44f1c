//! Restarts and reloads take over edits of the file, and undo nothing else.

use node::{Options, Server};
use state_machine::{Command, Settings};

use crate::common::within;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_and_reload_keep_what_the_api_has_set() {
    let folder = tempfile::tempdir().unwrap();
    let file = |node_expiry_secs| {
        let mut options = Options::new("hs1", folder.path());
        options.settings.node_expiry_secs = node_expiry_secs;
        options
    };
    let server = Server::start(file(0), world::real::world()).await.unwrap();
    let by_api = Settings {
        node_approval: true,
        node_expiry_secs: 30 * 86_400,
        ..(**server.cluster().latest().settings()).clone()
    };
    let command = Command::ApplySettings { settings: by_api.clone() };
    server.cluster().propose("api", command).await.unwrap().answer.unwrap();
    within(server.drain()).await;

    // The file is untouched, then edited while the member is down.
    for (in_file, in_force) in [(0, 30 * 86_400), (3_600, 3_600)] {
        let server = Server::start(file(in_file), world::real::world()).await.unwrap();
        assert_eq!(**server.cluster().latest().settings(), by_api);
        let request = api::settings::ReloadRequest { overwrite: vec!["all".into()], ..Default::default() };
        let report = server.reload(&file(in_file), &request).await.unwrap();
        assert!(report.warnings.iter().any(|kept| kept.starts_with("node.approval")), "{report:?}");
        assert_eq!(**server.cluster().latest().settings(), Settings { node_expiry_secs: in_force, ..by_api.clone() });
        within(server.drain()).await;
    }
}
