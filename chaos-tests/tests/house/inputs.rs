//! Request bodies have one reader, and what clients ask for has one way into the log.

use std::collections::BTreeSet;

use super::{alerts::root, read, sources};

/// The files in these folders whose production code contains one of the texts.
pub fn files_with(folders: &[&str], texts: &[&str]) -> BTreeSet<String> {
    let names = sources(&root(), folders).into_iter().filter_map(|file| {
        let (source, name) = (read(file.to_str()?), file.strip_prefix(root()).ok()?.to_str()?);
        let production = source.split("#[cfg(test)]\nmod tests {").next()?;
        let code = String::from_iter(production.split_whitespace());
        (!name.contains("test") && !name.ends_with("sample.rs") && texts.iter().any(|text| code.contains(text)))
            .then(|| name.to_owned())
    });
    names.collect()
}

#[test]
fn only_the_metered_reader_reads_request_bodies() {
    let readers = [
        "to_bytes(request",
        "to_bytes(body",
        "Limited::new",
        "body.collect()",
        "body().collect()",
        ".frame().await",
        ".data().await",
        "poll_data(",
        ":Bytes)->Response",
        ":String)->Response",
        "axum::Form",
        "extract::Json",
    ];
    let expected = [
        "admin/limits/src/body.rs",
        // Passes the frames of Noise connections to that reader.
        "node/server/src/control/body.rs",
        // Responses to this member's own requests.
        "node/server/src/certificates/acme.rs",
        "node/server/src/net/fetch.rs",
        // A separate command for trials.
        "node/server/src/login/mockoidc.rs",
    ];
    assert_eq!(
        files_with(&["admin/src", "admin/limits/src", "node/server/src"], &readers),
        expected.map(String::from).into()
    );
}

#[test]
fn what_clients_ask_for_passes_the_throttle() {
    let expected = [
        "control/proposals.rs",
        // They merge what `proposals.rs` has let pass: reports and map streams.
        "control/presence.rs",
        "control/reports.rs",
        // Tasks of the member, at their own pace.
        "control/router_probes.rs",
        "login/offboarding.rs",
    ];
    let folders = ["control", "listen", "login", "net"].map(|folder| format!("node/server/src/{folder}"));
    let found = files_with(&folders.each_ref().map(String::as_str), &["cluster.propose(", "reports.submit("]);
    assert_eq!(found, expected.map(|file| format!("node/server/src/{file}")).into());
}

#[test]
fn what_api_callers_ask_for_passes_the_throttle() {
    let found = files_with(&["admin/src"], &["backend.propose(", "backend.propose_as("]);
    let expected = [
        "consistency.rs",
        // Once for each key, or at the member's own pace.
        "auth.rs",
        "console/session.rs",
        "federation/spent_keys.rs",
        // Once after a command that has passed.
        "nodes/updates.rs",
    ];
    assert_eq!(found, expected.map(|file| format!("admin/src/{file}")).into());
}
