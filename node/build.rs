//! Tells a release which commit it is made of.

use std::process::Command;

/// `hsraft version` reads these. A program made for trying things out does not know its commit: it would be compiled again
/// after each one. Who builds without a repository names them in the environment.
fn main() {
    println!("cargo:rerun-if-env-changed=HSRAFT_COMMIT");
    if std::env::var_os("HSRAFT_COMMIT").is_some() || std::env::var("PROFILE").is_ok_and(|profile| profile != "release")
    {
        return;
    }
    let git = |words: &[&str]| {
        let output = Command::new("git").args(words).output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
    };
    if let Some(actual) = git(&["log", "-1", "--format=%h %cI"])
        && let Some((commit, date)) = actual.split_once(' ')
    {
        println!("cargo:rustc-env=HSRAFT_COMMIT={commit}");
        println!("cargo:rustc-env=HSRAFT_COMMIT_DATE={date}");
    }
    if let Some(moves) = git(&["rev-parse", "--git-path", "logs/HEAD"]) {
        println!("cargo:rerun-if-changed={moves}");
    }
}
