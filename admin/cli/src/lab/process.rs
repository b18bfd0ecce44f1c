//! Members as processes: start detached, find again, signal.

use std::{
    ffi::OsString,
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use api::{files, problem::Problem};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::Instant;

use state_machine::codes;

use super::layout::MemberLayout;

/// Variables that would override every member's configuration alike.
const OVERRIDES: [&str; 2] = ["HSRAFT_", "HEADSCALE_"];

/// How a member is started.
pub enum StartMode {
    /// Founds a cluster, or continues.
    Serve,
    /// Joins the member at this address.
    Join { address: String, token: String },
    /// Joins in place of a lost member.
    Replace { address: String, token: String, name: String },
    /// No member, but the load balancer.
    Balance,
}

/// Starts a member in a session of its own, so that it outlives this command and its terminal.
pub fn start(place: &MemberLayout, begin: StartMode) -> Result<Child, Problem> {
    let failed = |what: &str, error: std::io::Error| {
        Problem::of(&codes::LAB_START, format!("cannot start {}: {what}: {error}", place.name))
    };
    let log = files::append(&place.log).map_err(|error| failed("its log", error))?;
    let errors = log.try_clone().map_err(|error| failed("its log", error))?;
    let program = std::env::current_exe().map_err(|error| failed("the path of this binary", error))?;
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| OVERRIDES.iter().any(|prefix| name.starts_with(prefix))) {
            command.env_remove(name);
        }
    }
    command.args(["lab", "detach", "--"]);
    let is_member = !matches!(begin, StartMode::Balance);
    match begin {
        StartMode::Balance => command.args(["lab", "balance", "--dir", ".."]),
        StartMode::Serve => command.arg("serve"),
        // In the environment, because all users can read the arguments of a process.
        StartMode::Join { address, token } => command.args(["join", &address]).env("HSRAFT_JOIN_TOKEN", token),
        StartMode::Replace { address, token, name } => {
            command.args(["join", &address, "--replace", &name]).env("HSRAFT_JOIN_TOKEN", token)
        }
    };
    if is_member {
        command.arg("--config").arg(&place.config);
    }
    command.current_dir(&place.folder).stdin(Stdio::null()).stdout(log).stderr(errors);
    let child = command.spawn().map_err(|error| failed("its process", error))?;
    files::write(&place.pid, &child.id().to_string()).map_err(|error| failed("its pid file", error))?;
    Ok(child)
}

/// Starts another process that starts the member after a while, unless it runs by then: the caller may be gone.
pub fn start_later(place: &MemberLayout, dir: &Path, after: Duration) -> Result<(), Problem> {
    let failed = |error: std::io::Error| {
        Problem::of(&codes::LAB_START, format!("cannot check the process of {}: {error}", place.name))
    };
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.args(["lab", "detach", "--", "lab", "revive", &place.name, "--after", &format!("{}s", after.as_secs())]);
    command.arg("--dir").arg(dir).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn().map(drop).map_err(failed)
}

/// `lab detach -- ARGS`: leaves the terminal's session and becomes `hsraft ARGS`. Returns only on failure.
pub fn detach(words: &[OsString]) -> Problem {
    if let Err(error) = rustix::process::setsid() {
        return Problem::of(&codes::LAB_START, format!("cannot start a new session: {error}"));
    }
    match std::env::current_exe() {
        Ok(program) => {
            Problem::of(&codes::LAB_START, format!("cannot start: {}", Command::new(program).args(words).exec()))
        }
        Err(error) => Problem::of(&codes::LAB_START, format!("cannot find the path of this binary: {error}")),
    }
}

/// The process of a member, if it runs. A pid that was given to another process meanwhile does not count.
pub fn running(place: &MemberLayout) -> Option<Pid> {
    let pid = files::read(&place.pid).ok().flatten()?.trim().parse::<i32>().ok()?;
    let process = Path::new("/proc").join(pid.to_string());
    // Arguments cannot be read while a process is in `execve`, which a member is twice at its start. Its working
    // directory can, but only by its own user.
    let directory = process.join("cwd").canonicalize().ok();
    let is_in_folder = directory.is_some() && directory == place.folder.canonicalize().ok();
    let arguments = files::read(&process.join("cmdline")).ok().flatten().unwrap_or_default();
    Pid::from_raw(pid).filter(|_| is_in_folder || arguments.split('\0').any(|word| Path::new(word) == place.config))
}

/// Whether a member was started and not taken down since: one that was killed leaves its pid behind.
pub fn is_expected(place: &MemberLayout) -> bool {
    files::read(&place.pid).is_ok_and(|pid| pid.is_some())
}

/// `kill -9`, as a machine that loses power.
pub fn kill(place: &MemberLayout) -> Result<bool, Problem> {
    signal(place, Signal::KILL)
}

/// Terminates a member; returns whether it was running.
pub fn terminate(place: &MemberLayout) -> Result<bool, Problem> {
    signal(place, Signal::TERM)
}

fn signal(place: &MemberLayout, signal: Signal) -> Result<bool, Problem> {
    let Some(pid) = running(place) else { return Ok(false) };
    match kill_process(pid, signal) {
        Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(true),
        Err(error) => {
            Err(Problem::of(&codes::LAB_SIGNAL, format!("cannot signal {} (process {pid}): {error}", place.name)))
        }
    }
}

/// Waits until a member's process has ended; false when it has not in time.
pub async fn ended(place: &MemberLayout, within: Duration) -> bool {
    let deadline = Instant::now() + within;
    while running(place).is_some() {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::{super::layout::Layout, *};

    #[tokio::test]
    async fn a_member_runs_through_every_exec_until_it_is_a_zombie() {
        let dir = tempfile::tempdir().unwrap();
        let place = Layout { dir: dir.path().into(), base_port: 8080 }.place(0);
        files::create_dir_all(&place.folder).unwrap();
        files::write(&place.config, "exec sh \"$0\"\n").unwrap();
        let mut child = Command::new("sh").arg(&place.config).current_dir(&place.folder).spawn().unwrap();
        files::write(&place.pid, &child.id().to_string()).unwrap();
        let missed = (0..5000).filter(|_| running(&place).is_none()).count();
        child.kill().unwrap();
        assert!(ended(&place, Duration::from_secs(60)).await);
        child.wait().unwrap();
        assert_eq!(missed, 0);

        files::write(&place.pid, &std::process::id().to_string()).unwrap();
        assert!(running(&place).is_none(), "another process got the pid");
    }
}
