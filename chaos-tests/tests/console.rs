//! The web console: its own checks, and every screen in a real browser on three members.
//!
//! Runs where npm is, the browser's part where Chromium is, and says elsewhere that it skips.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use chaos_tests::programs;
use test_support::skip;

#[test]
fn console_unit_tests_pass() {
    let Some(mut npm) = npm("console_unit_tests_pass") else { return };
    succeeds(npm.args(["test", "--silent"]));
}

#[test]
fn console_types_are_correct() {
    let Some(mut npm) = npm("console_types_are_correct") else { return };
    succeeds(npm.args(["run", "check"]));
}

#[test]
fn console_lints_pass() {
    let Some(mut npm) = npm("console_lints_pass") else { return };
    succeeds(npm.args(["run", "lint"]));
}

/// The program embeds `dist`, so sources that were changed and not built would be tested nowhere.
#[test]
fn console_dist_is_current() {
    let Some(mut npm) = npm("console_dist_is_current") else { return };
    let built = tempfile::tempdir().unwrap();
    succeeds(npm.args(["run", "build", "--", "--outDir"]).arg(built.path()));
    let compared = Command::new("diff").arg("-rq").arg(folder().join("dist")).arg(built.path()).output().unwrap();
    let differences = String::from_utf8_lossy(&compared.stdout);
    assert!(compared.status.success(), "admin/console/dist is stale; run there: npm run build\n{differences}");
}

#[test]
fn console_works_in_a_browser() {
    let Some(mut npm) = npm_with_browser("console_works_in_a_browser") else { return };
    succeeds(npm.args(["run", "walk"]));
}

#[test]
fn console_works_in_a_browser_with_a_real_client() {
    let test = "console_works_in_a_browser_with_a_real_client";
    let Some(mut npm) = npm_with_browser(test) else { return };
    let mut probe = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tailscale/isolate.sh"));
    if !probe.args(["--interface", "true"]).status().unwrap().success() {
        return skip(test, "cannot create a network namespace");
    }
    let client = programs::tailscale().unwrap();
    succeeds(npm.args(["run", "clients"]).env("TAILSCALED", client.daemon).env("TAILSCALE", client.cli));
}

fn npm_with_browser(test: &str) -> Option<Command> {
    let mut npm = npm(test)?;
    let chromium = std::env::var_os("CHROMIUM").map_or_else(|| PathBuf::from("/usr/bin/chromium"), PathBuf::from);
    if !chromium.exists() {
        skip(test, "Chromium is not installed");
        return None;
    }
    npm.env("HSRAFT_BIN", programs::hsraft().unwrap());
    Some(npm)
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../admin/console")
}

/// npm, with the packages of the lock file. None, and `test` is skipped, without a Node.js that can run them.
fn npm(test: &str) -> Option<Command> {
    let version = |program| -> Option<Vec<u32>> {
        let printed = String::from_utf8(Command::new(program).arg("--version").output().ok()?.stdout).ok()?;
        Some(printed.split(['v', '.']).filter_map(|number| number.parse().ok()).collect())
    };
    if version("npm").is_none() || version("node") < Some(vec![20, 19]) {
        skip(test, "needs npm and Node.js 20.19 or later");
        return None;
    }
    // Tests run at the same time, and a changed lock file must not be tested with the old packages.
    let install = "cmp -s package-lock.json node_modules/.installed || \
                   { npm ci --no-audit --no-fund --loglevel=error && cp package-lock.json node_modules/.installed; }";
    succeeds(Command::new("flock").args([".", "sh", "-c", install]));
    Some(Command::new("npm"))
}

fn succeeds(command: &mut Command) {
    let output = command.current_dir(folder()).output().unwrap();
    let (actual, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{command:?}:\n{actual}\n{errors}");
}
