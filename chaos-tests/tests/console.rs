//! The web console: its own checks, and every screen in a real browser on three members.
//!
//! Runs where npm is, the browser's part where Chromium is, and says elsewhere that it skips.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output},
};

use chaos_tests::{programs, skip::skip};

#[test]
fn the_console_is_sound_and_walked() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../admin/console");
    if !npm(&folder, &["--version"]).is_some_and(|output| output.status.success()) {
        return skip("the_console_is_sound_and_walked", "npm is not installed");
    }
    // What the lock file names, once.
    if !folder.join("node_modules/.package-lock.json").exists() {
        let fetched = npm(&folder, &["ci", "--no-audit", "--no-fund", "--loglevel=error"]);
        if !fetched.is_some_and(|output| output.status.success()) {
            return skip("the_console_is_sound_and_walked", "`npm ci` fails in admin/console");
        }
    }
    for words in [["test", "--silent"], ["run", "check"], ["run", "lint"]] {
        succeeds(&folder, &words);
    }
    dist_is_current(&folder);
    let chromium = std::env::var_os("CHROMIUM").map_or_else(|| PathBuf::from("/usr/bin/chromium"), PathBuf::from);
    if !chromium.exists() {
        return skip("the_console_is_sound_and_walked", "Chromium is not installed; no screen was opened");
    }
    succeeds(&folder, &["run", "walk"]);
}

/// The program embeds `dist`, so sources that were changed and not built would be tested nowhere.
fn dist_is_current(folder: &Path) {
    let built = tempfile::tempdir().unwrap();
    succeeds(folder, &["run", "build", "--", "--outDir", built.path().to_str().unwrap()]);
    let compared = Command::new("diff").arg("-rq").arg(folder.join("dist")).arg(built.path()).output().unwrap();
    let differences = String::from_utf8_lossy(&compared.stdout);
    assert!(compared.status.success(), "admin/console/dist is stale; run there: npm run build\n{differences}");
}

/// None: there is no such program.
fn npm(folder: &Path, words: &[&str]) -> Option<Output> {
    let mut npm = Command::new("npm");
    npm.args(words).current_dir(folder).env("HSRAFT_BIN", programs::hsraft().unwrap()).output().ok()
}

fn succeeds(folder: &Path, words: &[&str]) {
    let output = npm(folder, words).expect("npm was there a moment ago");
    let (actual, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "npm {}:\n{actual}\n{errors}", words.join(" "));
}
