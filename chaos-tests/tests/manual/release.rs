//! The version, the chart and the changelog agree, so that a tag can be released.

use std::process::{Command, Output};

use super::page::root;

fn notes(tag: &str) -> Output {
    Command::new(root().join("deploy/release/notes.sh")).arg(tag).output().unwrap()
}

#[test]
fn the_current_version_has_release_notes() {
    let output = notes(concat!("v", env!("CARGO_PKG_VERSION")));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let notes = String::from_utf8(output.stdout).unwrap();
    assert!(notes.contains("\n### ") && !notes.contains("\n## "), "exactly one section: {notes}");
}

#[test]
fn a_tag_of_another_version_is_refused() {
    let output = notes("v0.1.0");
    assert!(!output.status.success() && output.stdout.is_empty());
    assert!(String::from_utf8_lossy(&output.stderr).contains("but Cargo.toml has version"));
}
