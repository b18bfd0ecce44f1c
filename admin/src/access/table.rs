//! The golden table of role by route: `tests/permissions.txt`; `UPDATE=1` rewrites it.

use std::path::Path;

use api::files;
use serde_json::json;

use super::{
    middleware::{Interface, admit},
    sample::{Sample, USERS},
};
use crate::grpc;

const OTHERS: [&str; 2] = ["user key", "operator"];

/// Every row is a real request: a route that bypasses the check is open in all columns.
#[tokio::test]
async fn roles_by_route() {
    let sample = Sample::new().await;
    let callers: Vec<&str> = USERS[..7].iter().map(|(name, _)| *name).chain(OTHERS).collect();
    let mut table =
        "# Who may use a route. A limited role gets only its own objects there, and each change is checked again.\n\
                     # O owner, A admin, N network-admin, I it-admin, D delegated-admin, R auditor, M member,\n\
                     # u API key of role user, c OAuth client with auth_keys, devices:core, oauth_keys and services\n"
            .to_owned();
    for route in crate::route_tables::all() {
        let path = route.path;
        for (caller, mark) in callers.iter().zip("OANIDRMuc".chars()) {
            table.push(if passes(&sample, caller, route.method, path).await { mark } else { '-' });
        }
        table += &format!("  {:6} {path}\n", route.method);
        let request = axum::http::Request::builder().method(route.method).uri(path.replace(['{', '}'], ""));
        assert_eq!(sample.fork().send("no key", request, "{}".into()).await.0, 401, "{path}");
    }
    let proto = include_str!("../../proto/headscale/v1/headscale.proto");
    let api = sample.cluster.api(false);
    for method in proto.split("rpc ").skip(1).map(|rest| rest.split('(').next().unwrap().trim()) {
        for (caller, mark) in callers.iter().zip("OANIDRMuc".chars()) {
            let need = grpc::permission_of_method(method);
            let admitted = admit(&api, Interface::Grpc, &sample.keys[caller], None, need).await;
            table.push(if admitted.is_ok() { mark } else { '-' });
        }
        table += &format!("  gRPC   {method}\n");
    }
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/permissions.txt");
    if std::env::var_os("UPDATE").is_some() {
        files::write(&file, &table).unwrap();
    }
    let golden = files::read(&file).unwrap().unwrap_or_default();
    let new: Vec<&str> = table.lines().filter(|line| !golden.lines().any(|known| known == *line)).collect();
    assert!(golden == table, "permissions changed; review them, then run with UPDATE=1:\n{}", new.join("\n"));
}

/// Whether a request gets past the check of its route. The middleware refuses its `Idempotency-Key` right after that,
/// so that no handler changes anything.
async fn passes(sample: &Sample, caller: &str, method: &str, path: &str) -> bool {
    let path = format!("{}?after=unreadable", path.replace(['{', '}'], ""));
    let request = axum::http::Request::builder().method(method).uri(path).header("idempotency-key", "not valid");
    let (status, reply) = sample.send(caller, request, json!({}).to_string().into()).await;
    assert_ne!(status, 401, "{reply}");
    status != 403
}
