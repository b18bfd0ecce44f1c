//! Processor time and memory of server processes, from `/proc`; and which cores they run on.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::{Context, Result, ensure};
use nix::{time::ClockId, unistd::Pid};
use tokio::{process::Command, time::Instant};

/// The processes of one server or cluster.
pub struct ServerProcesses(pub Vec<u32>);

impl ServerProcesses {
    /// Seconds on a processor since the start, also of threads that have ended. A process that has ended counts nothing.
    pub fn cpu_secs(&self) -> f64 {
        let used = |pid: &u32| ClockId::pid_cpu_clock_id(Pid::from_raw(pid.cast_signed()))?.now();
        self.0.iter().flat_map(used).map(|time| Duration::from(time).as_secs_f64()).sum()
    }

    /// Resident memory; an error when a process has ended.
    pub fn memory_kb(&self) -> Result<f64> {
        let resident = |pid| number_after(Path::new(&format!("/proc/{pid}/status")), "VmRSS:");
        self.0.iter().map(|pid| resident(pid).context("the server has ended")).sum()
    }

    /// The most resident memory that any one of them has had.
    pub fn largest_peak_kb(&self) -> Result<f64> {
        let peak = |pid| number_after(Path::new(&format!("/proc/{pid}/status")), "VmHWM:");
        self.0.iter().try_fold(0f64, |most, pid| Ok(most.max(peak(pid).context("the server has ended")?)))
    }

    /// The share of a core that is used during `span`.
    pub async fn cpu_share(&self, span: Duration) -> f64 {
        let (before, begun) = (self.cpu_secs(), Instant::now());
        tokio::time::sleep(span).await;
        (self.cpu_secs() - before) / begun.elapsed().as_secs_f64()
    }
}

/// Moves this process to a core. Processes that it starts from then on run there too, and size their pools for one core.
pub async fn run_on_core(core: usize) -> Result<()> {
    let mut taskset = Command::new("taskset");
    taskset.args(["--all-tasks", "--cpu-list", "--pid", &core.to_string(), &std::process::id().to_string()]);
    let status = taskset.stdout(Stdio::null()).status().await.context("cannot run taskset; install util-linux")?;
    ensure!(status.success(), "cannot run on core {core}: the benchmark needs cores 0 and 1");
    Ok(())
}

fn number_after(file: &Path, label: &str) -> Option<f64> {
    read_text(file)?.split_once(label)?.1.split_whitespace().next()?.parse().ok()
}

pub fn read_text(file: &Path) -> Option<String> {
    String::from_utf8(world::real::world().disk.read(file).ok()??).ok()
}
