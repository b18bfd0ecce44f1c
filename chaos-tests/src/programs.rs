//! The programs that tests start: hsraft itself, the simulator, and Tailscale's clients.
//!
//! Cargo does not know that a test needs them, so a file in the target directory may be older than the source. Each is
//! therefore built on first use, unless a variable names it. `make test` builds them once and sets these variables.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::OnceLock,
};

use anyhow::{Context, Result, anyhow, ensure};

/// `hsraft`, or what HSRAFT_BIN names.
pub fn hsraft() -> Result<PathBuf> {
    static BUILT: Built = Built::new();
    named_or_built("HSRAFT_BIN", "hsraft", &BUILT)
}

/// The simulator, `cargo sim`, or what HSRAFT_TEST_SIM names.
pub fn simulator() -> Result<PathBuf> {
    static BUILT: Built = Built::new();
    named_or_built("HSRAFT_TEST_SIM", "sim", &BUILT)
}

/// A device of Tailscale's Rust client, or what HSRAFT_TEST_RUST_CLIENT names.
pub fn rust_client() -> Result<PathBuf> {
    static BUILT: Built = Built::new();
    named_or_built("HSRAFT_TEST_RUST_CLIENT", "rust-client", &BUILT)
}

/// `tailscaled` and its command line, `tailscale`.
pub struct TailscalePrograms {
    pub daemon: PathBuf,
    pub cli: PathBuf,
}

/// The programs that TAILSCALED and TAILSCALE name, or the version that `chaos-tests/tailscale` pins, built now if the
/// cache does not have it.
pub fn tailscale() -> Result<TailscalePrograms> {
    if let (Some(daemon), Some(cli)) = (std::env::var_os("TAILSCALED"), std::env::var_os("TAILSCALE")) {
        return Ok(TailscalePrograms { daemon: daemon.into(), cli: cli.into() });
    }
    build_tailscale(&[])
}

/// The oldest supported version.
pub fn oldest_tailscale() -> Result<TailscalePrograms> {
    build_tailscale(&["oldest"])
}

fn build_tailscale(arguments: &[&str]) -> Result<TailscalePrograms> {
    let folder = build("chaos-tests/tailscale/build.sh", arguments)?;
    Ok(TailscalePrograms { daemon: folder.join("tailscaled"), cli: folder.join("tailscale") })
}

type Built = OnceLock<Result<PathBuf>>;

fn named_or_built(variable: &str, program: &str, built: &Built) -> Result<PathBuf> {
    if let Some(named) = std::env::var_os(variable) {
        return Ok(named.into());
    }
    let built = built.get_or_init(|| build("deploy/build/program.sh", &[program]));
    built.as_ref().cloned().map_err(|error| anyhow!("{error:#}"))
}

/// Runs a script of the repository that builds or installs something, and returns the path that it prints.
pub fn build(script: &str, arguments: &[&str]) -> Result<PathBuf> {
    let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(script));
    let built = command.args(arguments).stderr(Stdio::inherit()).output();
    let built = built.with_context(|| format!("cannot run {script}"))?;
    ensure!(built.status.success(), "{script} {} failed; `make test` installs what it needs", arguments.join(" "));
    Ok(String::from_utf8(built.stdout)?.trim_end().into())
}
