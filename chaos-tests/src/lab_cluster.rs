//! Real processes: members started by `hsraft lab`, with real sockets, disks and `kill -9`.

pub mod api;
pub mod forwarder;
mod ports;

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tokio::process::Command;

use crate::programs;
pub use ports::free_ports;

/// Ports a laboratory takes: ten for each member.
const PORTS_PER_MEMBER: u16 = 10;
/// Time limit of one command; `lab up` waits for a healthy cluster.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Three members (or another number) in a temporary folder; removed when dropped.
pub struct LabCluster {
    program: PathBuf,
    folder: tempfile::TempDir,
    members: usize,
}

/// Result of one command.
pub struct CommandOutput {
    pub code: i32,
    pub printed: String,
    pub complaint: String,
}

impl LabCluster {
    /// Starts `members` members and waits until they are one healthy cluster.
    pub async fn up(members: usize) -> Result<LabCluster> {
        let world = world::real::world();
        let folder = tempfile::Builder::new().prefix("hsraft-fleet-").tempdir()?;
        let base_port = free_ports(&world, PORTS_PER_MEMBER * members as u16).await?;
        let cluster = LabCluster { program: programs::hsraft()?, folder, members };
        let (dir, members, port) = (cluster.dir(), members.to_string(), base_port.to_string());
        let up = ["lab", "up", "--members", &members, "--dir", &dir, "--base-port", &port];
        let started = cluster.run(&up).await;
        started.with_context(|| format!("the cluster did not start; logs:\n{}", cluster.logs()))?;
        Ok(cluster)
    }

    /// The last lines of every member's log.
    pub fn logs(&self) -> String {
        let mut text = String::new();
        for index in 1..=self.members {
            let path = self.folder.path().join(format!("hs{index}/hsraft.log"));
            text.push_str(&format!("--- hs{index}\n{}\n", last_lines(&read_text(&path))));
        }
        text
    }

    /// Runs a command, whatever its exit code.
    pub async fn execute(&self, words: &[&str]) -> Result<CommandOutput> {
        let mut command = Command::new(&self.program);
        command.args(words).stdin(Stdio::null()).kill_on_drop(true);
        let output = tokio::time::timeout(TIMEOUT * 2, command.output())
            .await
            .with_context(|| format!("hsraft {} takes too long", words.join(" ")))??;
        Ok(CommandOutput {
            code: output.status.code().context("it was killed")?,
            printed: String::from_utf8_lossy(&output.stdout).into_owned(),
            complaint: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }

    /// Runs a command that must succeed; returns its output.
    pub async fn run(&self, words: &[&str]) -> Result<String> {
        let CommandOutput { code, printed, complaint } = self.execute(words).await?;
        ensure!(code == 0, "hsraft {} ended with {code}: {complaint}", words.join(" "));
        Ok(printed)
    }

    /// The laboratory's folder.
    pub fn dir(&self) -> String {
        self.folder.path().display().to_string()
    }
}

impl Drop for LabCluster {
    fn drop(&mut self) {
        // Members outlive the command that started them, so they must be taken down by name of their folder.
        let mut down = std::process::Command::new(&self.program);
        down.args(["lab", "down", "--dir", &self.dir()]).stdin(Stdio::null()).stdout(Stdio::null());
        let _ = down.stderr(Stdio::null()).status();
    }
}

/// The key in what `apikeys create` printed: a text, or an object with one.
pub fn parse_api_key(printed: &str) -> Result<String> {
    let value: serde_json::Value = serde_json::from_str(printed.trim()).unwrap_or_else(|_| json!(printed.trim()));
    let key = value.as_str().or(value["apiKey"].as_str()).or(value["key"].as_str());
    Ok(key.with_context(|| format!("no API key in {printed:?}"))?.to_string())
}

/// A file as text; nothing when it cannot be read.
pub fn read_text(path: &Path) -> String {
    let bytes = world::real::world().disk.read(path).ok().flatten().unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The end of a log.
pub fn last_lines(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(25)..].join("\n")
}

/// A process's resident memory in megabytes.
pub fn resident_mb(pid: u32) -> Option<f64> {
    let status = read_text(Path::new(&format!("/proc/{pid}/status")));
    let line = status.lines().find(|line| line.starts_with("VmRSS:"))?;
    let kilobytes: f64 = line.split_whitespace().nth(1)?.parse().ok()?;
    Some(kilobytes / 1024.0)
}

/// Processor time of this process so far, in seconds.
pub fn cpu_secs() -> Option<f64> {
    let stat = read_text(Path::new("/proc/self/stat"));
    // The name in brackets may hold anything; the fields after it are numbers (proc(5): utime and stime are 14 and 15).
    let mut fields = stat.rsplit(')').next()?.split_whitespace().skip(11);
    let (user, system): (f64, f64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some((user + system) / 100.0)
}
