//! Every complete policy in the manual is valid and passes its own tests.

use std::{fs, process::Command};

use super::page;

const USERS: &str = r#"[{"id": 1, "name": "alice"}, {"id": 2, "name": "bob"}]"#;

fn check(policy: &str) -> Result<(), String> {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in [("policy.hujson", policy), ("users.json", USERS), ("nodes.json", "[]")] {
        fs::write(directory.path().join(name), text).unwrap();
    }
    let mut command = Command::new(chaos_tests::programs::hsraft().unwrap());
    command.args(["policy", "check", "--offline", "policy.hujson", "--users", "users.json", "--nodes", "nodes.json"]);
    let output = command.current_dir(&directory).output().unwrap();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

#[test]
fn policies_in_pages_are_valid() {
    let mut checked = 0;
    for page in page::pages() {
        for block in page.blocks.iter().filter(|block| block.language == "hujson") {
            assert_eq!(check(&block.text), Ok(()), "{}:\n{}", page.name(), block.text);
            checked += 1;
        }
    }
    assert!(checked >= 8, "only {checked} policies were found");
}

#[test]
fn a_policy_whose_test_fails_is_reported() {
    let policy = |verdict: &str| {
        let grants =
            r#""tagOwners": {"tag:web": []}, "grants": [{"src": ["alice@"], "dst": ["tag:web"], "ip": ["443"]}]"#;
        format!(r#"{{{grants}, "tests": [{{"src": "alice@", "{verdict}": ["tag:web:443"]}}]}}"#)
    };
    assert_eq!(check(&policy("accept")), Ok(()));
    assert!(check(&policy("deny")).is_err());
}
