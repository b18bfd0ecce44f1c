//! The version of this program, in the format that Headscale's consoles parse.

use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

/// The release of Headscale whose interfaces we offer. Consoles choose paths by it.
const COMPATIBLE_WITH: &str = "v0.29.2";

/// What `GET /version` and `hsraft version` say.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Version {
    /// `v0.29.2+hsraft.VERSION`: consoles read the part before the plus.
    pub version: String,
    pub commit: String,
    pub build_time: String,
    pub go: Toolchain,
    pub dirty: bool,
    /// Our own version.
    pub hsraft: String,
}

/// Headscale names its compiler here; readers of the field want it to exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Toolchain {
    pub version: String,
    pub os: String,
    pub arch: String,
}

/// The commit that a program was built from.
#[derive(Clone, Copy, Default)]
pub struct Commit {
    pub hash: Option<&'static str>,
    pub date: Option<&'static str>,
}

static COMMIT: OnceLock<Commit> = OnceLock::new();

/// Called first in `main`. Compiled in here, each commit would rebuild every crate that depends on this one.
pub fn set_commit(commit: Commit) {
    COMMIT.get_or_init(|| commit);
}

/// This program.
pub fn this() -> Version {
    let hsraft = env!("CARGO_PKG_VERSION");
    let commit = COMMIT.get().copied().unwrap_or_default();
    Version {
        version: format!("{COMPATIBLE_WITH}+hsraft.{hsraft}"),
        commit: commit.hash.unwrap_or("unknown").into(),
        // Headscale too calls so what is the commit's date.
        build_time: commit.date.unwrap_or("unknown").into(),
        go: Toolchain {
            version: "none (Rust)".into(),
            os: std::env::consts::OS.into(),
            arch: std::env::consts::ARCH.into(),
        },
        dirty: false,
        hsraft: hsraft.into(),
    }
}
