//! The one way in which a test says that it did not run, or ran only in part.
//!
//! A run of suites lists the skips, and `.ci/run` fails on one that `.ci/allowed-skips.txt` does not explain.

use std::{fs::OpenOptions, io::Write};

/// Reports that `test` is skipped, and `why`: what this machine lacks.
///
/// The line goes to standard error, past Cargo's capturing, and to the file that `HSRAFT_SKIPS` names.
pub fn skip(test: &str, why: &str) {
    let line = format!("{test}: {}\n", why.trim().replace('\n', "; "));
    std::io::stderr().write_all(format!("skipped: {line}").as_bytes()).expect("standard error is open");
    if let Some(path) = std::env::var_os("HSRAFT_SKIPS") {
        // One write in append mode, so that the lines of parallel tests do not mix.
        let file = OpenOptions::new().create(true).append(true).open(path);
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("HSRAFT_SKIPS names a writable file");
    }
}
