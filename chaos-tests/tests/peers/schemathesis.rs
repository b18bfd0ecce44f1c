//! The API against its OpenAPI document; `chaos-tests/openapi` has the checks.

use std::{path::Path, process::Command};

use chaos_tests::programs;
use test_support::skip;

#[test]
fn replies_match_the_openapi_document() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let probe = Command::new(folder.join("tailscale/isolate.sh")).arg("true").output().unwrap();
    if !probe.status.success() {
        let why = format!("cannot create a network namespace: {}", String::from_utf8_lossy(&probe.stderr));
        return skip("replies_match_the_openapi_document", &why);
    }
    let mut run = Command::new(folder.join("openapi/run.sh"));
    run.arg(programs::hsraft().unwrap()).args(["--seed", &test_support::first_seed().to_string()]);
    // After the example calls, a few random requests for each operation. The night sends all kinds, and many.
    run.args(["--phases", "fuzzing", "--max-examples", "2"]);
    let output = run.output().unwrap();
    let (printed, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{printed}\n{errors}");
}
