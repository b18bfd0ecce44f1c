//! Where the programs are that tests start: hsraft itself, Tailscale's client, and the examples of this crate.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};

/// `hsraft`: named by HSRAFT_BIN, or beside this program, or built now.
pub fn hsraft() -> Result<PathBuf> {
    match std::env::var_os("HSRAFT_BIN") {
        Some(named) => Ok(PathBuf::from(named)),
        None => find_or_build("hsraft", &["-p", "node", "--bin", "hsraft"]),
    }
}

/// The simulator, `cargo sim`.
pub fn simulator() -> Result<PathBuf> {
    find_or_build("examples/sim", &["-p", "chaos-tests", "--example", "sim"])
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
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tailscale/build.sh");
    let built = Command::new(&script).stderr(Stdio::inherit()).output();
    let built = built.with_context(|| format!("cannot run {}", script.display()))?;
    ensure!(built.status.success(), "cannot build tailscaled; `make test` installs what the build needs");
    let folder = PathBuf::from(String::from_utf8(built.stdout)?.trim_end());
    Ok(TailscalePrograms { daemon: folder.join("tailscaled"), cli: folder.join("tailscale") })
}

/// `file` is the program's path in Cargo's folder for this profile.
fn find_or_build(file: &str, what: &[&str]) -> Result<PathBuf> {
    let here = std::env::current_exe()?;
    // Tests lie in `deps` and examples in `examples`, both in that folder.
    let folder = here
        .ancestors()
        .skip(1)
        .find(|folder| !folder.ends_with("deps") && !folder.ends_with("examples"))
        .context("this program lies in no folder")?;
    let program = folder.join(file);
    if program.exists() {
        return Ok(program);
    }
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut build = Command::new(cargo);
    build.arg("build").args(what);
    if !cfg!(debug_assertions) {
        build.arg("--release");
    }
    ensure!(build.status()?.success(), "{file} could not be built; build it, or name hsraft in HSRAFT_BIN");
    Ok(program)
}
