//! The real `tailscaled`, in the version that `chaos-tests/tailscale` pins, and the network namespace in which it runs.
//!
//! Each test runs in a namespace of its own, with its members, so that no daemon can reach the Internet.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use chaos_tests::{
    harness,
    programs::{self, TailscalePrograms},
    torture::process_cluster::TIMEOUT,
};
use test_support::skip;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::{Child, Command},
    time::Instant,
};

/// Set for the run of a test that is inside its namespace.
const ISOLATED: &str = "HSRAFT_TEST_ISOLATED";
/// Between two checks of a condition. Most checks start a process.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// What [`greeter`] writes.
pub const GREETING: &str = "hello from behind the daemon";

/// Runs this program again, with only `test` (`module::name`), in a network namespace that has nothing but a loopback
/// interface.
///
/// Inside the namespace it returns the client's programs. Outside it returns `None`, once the test has passed inside.
pub fn isolate(test: &str) -> Option<TailscalePrograms> {
    isolate_with(test, &[])
}

/// The same with options for `isolate.sh`.
pub fn isolate_with(test: &str, options: &[&str]) -> Option<TailscalePrograms> {
    let programs = programs::tailscale().unwrap();
    if std::env::var_os(ISOLATED).is_some() {
        return Some(programs);
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tailscale/isolate.sh");
    let probe = std::process::Command::new(&script).args(options).arg("true").output().unwrap();
    if !probe.status.success() {
        skip(test, &format!("cannot create a network namespace: {}", String::from_utf8_lossy(&probe.stderr)));
        return None;
    }
    let output = std::process::Command::new(&script)
        .args(options)
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture"])
        .env(ISOLATED, "1")
        .env("TAILSCALED", programs.daemon)
        .env("TAILSCALE", programs.cli)
        .env("HSRAFT_BIN", programs::hsraft().unwrap())
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    print!("{printed}{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "the test failed in its namespace: {}", output.status);
    assert!(printed.contains("running 1 test\n"), "no test is named {test}");
    None
}

/// Repeats `check` until it returns `Ok`. If it never does, the test fails with `what` and the last error.
pub async fn until<T>(what: &str, mut check: impl AsyncFnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match check().await {
            Ok(value) => return value,
            Err(actual) => assert!(Instant::now() < deadline, "waited in vain until {what}: {actual}"),
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

/// Writes [`GREETING`] to every connection on a local port, to which a daemon without an interface forwards.
pub async fn greeter() -> u16 {
    let mut listener = world::real::world().net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.write_all(GREETING.as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    });
    port
}

/// A running `tailscaled` without a network interface; killed when dropped.
pub struct Daemon {
    pub socket: String,
    name: String,
    cli: PathBuf,
    child: Child,
    folder: tempfile::TempDir,
}

impl Daemon {
    /// Starts a daemon that is not logged in, and waits until its socket answers. `flags` are for `tailscaled`.
    pub async fn start(programs: &TailscalePrograms, name: &str, flags: &[&str]) -> Daemon {
        let folder = tempfile::Builder::new().prefix("ts-").tempdir().unwrap();
        let socket = folder.path().join("sock").display().to_string();
        let log = std::fs::OpenOptions::new().create(true).append(true).open(folder.path().join("log")).unwrap();
        let child = Command::new(&programs.daemon)
            .args(["--tun=userspace-networking", "--port=0", "--no-logs-no-support"])
            .arg(format!("--statedir={}", folder.path().display()))
            .arg(format!("--socket={socket}"))
            .args(flags)
            // The namespace has only a loopback interface; the client would wait for another.
            .env("TS_ASSUME_NETWORK_UP_FOR_TEST", "1")
            .env("TS_NO_LOGS_NO_SUPPORT", "true")
            .env("TS_PANIC_IF_HIT_MAIN_CONTROL", "1")
            .env("TS_DISABLE_PORTMAPPER", "1")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let daemon = Daemon { socket, name: name.to_owned(), cli: programs.cli.clone(), child, folder };
        daemon.until_it_works(&["status", "--json"]).await;
        daemon
    }

    /// Starts a daemon and logs it in. `more` is for `tailscale up`, and overrides `--accept-dns=false`.
    pub async fn log_in(programs: &TailscalePrograms, name: &str, url: &str, auth_key: &str, more: &[&str]) -> Daemon {
        let daemon = Daemon::start(programs, name, &[]).await;
        daemon.up(url, auth_key, more).await;
        daemon
    }

    /// `tailscale up` with an auth key.
    pub async fn up(&self, url: &str, auth_key: &str, more: &[&str]) {
        let (url, key) = (format!("--login-server={url}"), format!("--authkey={auth_key}"));
        let name = format!("--hostname={}", self.name);
        let mut words = vec!["up", &url, &key, &name, "--timeout=60s"];
        if !more.iter().any(|flag| flag.starts_with("--accept-dns")) {
            words.push("--accept-dns=false");
        }
        self.until_it_works(&[&words, more].concat()).await;
    }

    pub fn pid(&self) -> u32 {
        self.child.id().expect("the daemon runs")
    }

    /// `kill -9`; returns when the process is gone.
    pub async fn kill(&mut self) {
        self.child.kill().await.unwrap();
    }

    /// A `tailscale` command for this daemon.
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.cli);
        command.arg(format!("--socket={}", self.socket)).args(words).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Runs a `tailscale` command once: its standard output, or all that it printed if it failed.
    pub async fn run(&self, words: &[&str]) -> Result<String, String> {
        let output = tokio::time::timeout(TIMEOUT, self.command(words).output()).await;
        let output = output.map_err(|_| format!("no end within {TIMEOUT:?}"))?.unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() { Ok(printed) } else { Err(printed + &String::from_utf8_lossy(&output.stderr)) }
    }

    /// The daemon needs a moment before its socket answers, and a new peer a moment to show up.
    pub async fn until_it_works(&self, words: &[&str]) -> String {
        self.until_it_prints(words, |_| true).await
    }

    /// Repeats a command until it succeeds with output that satisfies `is_expected`.
    pub async fn until_it_prints(&self, words: &[&str], is_expected: impl Fn(&str) -> bool) -> String {
        let what = format!("`tailscale {}` on {} prints what is expected", words.join(" "), self.name);
        until(&what, async || match self.run(words).await {
            Ok(printed) if is_expected(&printed) => Ok(printed),
            Ok(printed) | Err(printed) => Err(printed),
        })
        .await
    }

    /// Its IPv4 address.
    pub async fn address(&self) -> String {
        self.until_it_works(&["ip", "-4"]).await.trim().to_string()
    }

    /// Sends `request` with `tailscale nc`, and returns what arrives until the other side closes or the time is over.
    pub async fn exchange(&self, host: &str, port: u16, request: &str, within: Duration) -> String {
        let mut nc = self.command(&["nc", host, &port.to_string()]);
        let mut child = nc.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        // Its input stays open: it ends when the other side does.
        let (mut stdin, mut stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let _ = stdin.write_all(request.as_bytes()).await;
        let mut reply = Vec::new();
        let _ = tokio::time::timeout(within, stdout.read_to_end(&mut reply)).await;
        String::from_utf8_lossy(&reply).into_owned()
    }

    /// Whether a greeting arrives from the other daemon's port within this time.
    pub async fn is_greeted(&self, address: &str, port: u16, within: Duration) -> bool {
        self.exchange(address, port, "", within).await == GREETING
    }

    pub async fn ping(&self, address: &str) {
        let pong = self.until_it_works(&["ping", "--c=5", "--until-direct=false", "--timeout=5s", address]).await;
        assert!(pong.contains("pong"), "{pong}");
    }

    /// All that the daemon has logged.
    pub fn log(&self) -> String {
        harness::read_text(&self.folder.path().join("log"))
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("--- tailscaled {}\n{}", self.name, harness::last_lines(&self.log()));
        }
    }
}
