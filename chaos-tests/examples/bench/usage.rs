//! Processor time and memory of server processes, from `/proc`; and which cores they run on.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::{Context, Result, ensure};
use tokio::{process::Command, time::Instant};

/// The processes of one server or cluster.
pub struct ServerProcesses(pub Vec<u32>);

impl ServerProcesses {
    /// Seconds on a processor, of all threads that are alive.
    pub fn cpu_secs(&self) -> f64 {
        let threads = self.0.iter().flat_map(|pid| std::fs::read_dir(format!("/proc/{pid}/task"))).flatten().flatten();
        threads.filter_map(|thread| number_after(&thread.path().join("schedstat"), "")).sum::<f64>() / 1e9
    }

    /// Seconds on a processor since the start, also of threads that have ended; in steps of 10 ms.
    pub fn total_cpu_secs(&self) -> Result<f64> {
        let ticks = |pid| {
            let text = read_text(Path::new(&format!("/proc/{pid}/stat")))?;
            // `utime` and `stime` are fields 14 and 15, and the name is field 2 (proc_pid_stat(5)).
            let fields = text.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
            fields.map(|ticks| ticks.parse::<f64>().ok()).sum::<Option<f64>>()
        };
        self.0.iter().map(|pid| Ok(ticks(pid).context("the server has ended")? / 100.0)).sum()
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

fn read_text(file: &Path) -> Option<String> {
    String::from_utf8(world::real::world().disk.read(file).ok()??).ok()
}
