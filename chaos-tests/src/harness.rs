//! What tests with real processes share: a client for the API, ports, a load balancer, and files.

pub mod api;
pub mod forwarder;
mod ports;

use std::path::Path;

use anyhow::{Context, Result};
pub use ports::free_ports;
use serde_json::json;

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
