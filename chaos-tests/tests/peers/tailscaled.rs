//! The real `tailscaled`, in the version that `chaos-tests/tailscale` pins: daemons log in and reach each other.
//!
//! Each test runs in a network namespace of its own, with its members, so that no daemon can reach the Internet.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use chaos_tests::{
    lab_cluster::LabCluster,
    programs::{self, TailscalePrograms},
    skip::skip,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use tokio::{
    process::{Child, Command},
    time::Instant,
};

use crate::trio;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_daemons_ping_each_other() {
    let Some(TailscalePrograms { daemon, cli }) = isolate("two_daemons_ping_each_other") else { return };
    let cluster = start(3).await;
    let one = Daemon::log_in(&cluster, &daemon, &cli, "daemon-one", 0).await;
    let two = Daemon::log_in(&cluster, &daemon, &cli, "daemon-two", 1).await;
    one.ping(&two.address().await).await;
    two.ping(&one.address().await).await;
}

/// A port that is not allowed is closed, an allowed one open, and when the policy changes it is the other way round.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_daemons_obey_the_policy() {
    let Some(TailscalePrograms { daemon, cli }) = isolate("two_daemons_obey_the_policy") else { return };
    let cluster = start(1).await;
    let (first, second) = (greeter(&cluster).await, greeter(&cluster).await);
    allow(&cluster, first).await;
    let one = Daemon::log_in(&cluster, &daemon, &cli, "daemon-one", 0).await;
    let two = Daemon::log_in(&cluster, &daemon, &cli, "daemon-two", 0).await;
    let address = two.address().await;

    let deadline = Instant::now() + Duration::from_secs(90);
    while !one.is_greeted(&address, first, Duration::from_secs(5)).await {
        assert!(Instant::now() < deadline, "an allowed port is dead; logs:\n{}", cluster.logs());
    }
    assert!(!one.is_greeted(&address, second, Duration::from_secs(3)).await, "a port that is not allowed lives");

    allow(&cluster, second).await;
    let changed = Instant::now();
    while !one.is_greeted(&address, second, Duration::from_secs(1)).await {
        assert!(changed.elapsed() < Duration::from_secs(20), "the new policy does not arrive");
    }
    println!("tailscaled: a port that the new policy allows lives {:?} after the change", changed.elapsed());
    assert!(!one.is_greeted(&address, first, Duration::from_secs(3)).await, "a port that is no longer allowed lives");
}

/// A guest does not get the rules for `autogroup:admin`. A suspension takes all access, also if the leader dies next.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn role_and_suspension_decide_about_access() {
    let Some(TailscalePrograms { daemon, cli }) = isolate("role_and_suspension_decide_about_access") else { return };
    let mut cluster = start(3).await;
    let port = greeter(&cluster).await;
    set_policy(&cluster, r#"{"acls": [{"action": "accept", "src": ["autogroup:admin"], "dst": ["*:*"]}]}"#).await;
    let leader = cluster.leader().await.unwrap();
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let server = Daemon::log_in(&cluster, &daemon, &cli, "server", one).await;
    let key = cluster.ask_by_command(one, &["preauthkeys", "create", "--user", "guest"]).await.unwrap();
    let url = format!("http://{}", cluster.members[other].address());
    let guest = Daemon::log_in_at(&daemon, &cli, "laptop", &url, key.trim(), &[]).await;
    let address = server.address().await;
    let becomes = async |is_open: bool| {
        let deadline = Instant::now() + Duration::from_secs(90);
        while guest.is_greeted(&address, port, Duration::from_secs(3)).await != is_open {
            assert!(Instant::now() < deadline, "the port does not become open: {is_open}");
        }
    };
    assert!(!guest.is_greeted(&address, port, Duration::from_secs(3)).await, "a guest is an administrator");
    cluster.ask_by_command(one, &["users", "set-role", "guest", "admin"]).await.unwrap();
    becomes(true).await;

    cluster.ask_by_command(leader, &["users", "suspend", "guest"]).await.unwrap();
    cluster.kill(leader).await.unwrap();
    let killed = Instant::now();
    while server.until_it_works(&["status"]).await.contains("laptop") {
        assert!(killed.elapsed() < Duration::from_secs(60), "the node stays in its peer's map");
    }
    println!("tailscaled: a suspended user's node is gone {:?} after the leader was killed", killed.elapsed());
    assert!(!guest.is_greeted(&address, port, Duration::from_secs(3)).await, "a suspended user has access");

    cluster.ask(one, http::Method::POST, "/api/v1/cluster/users/guest/restore", None).await.unwrap();
    becomes(true).await;
}

/// SSH check mode: the connection is held until somebody approves it at another member; the next one is not held.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shell_waits_for_a_person() {
    let Some(TailscalePrograms { daemon, cli }) = isolate("a_shell_waits_for_a_person") else { return };
    let Some(ssh) = find_ssh() else { return skip("a_shell_waits_for_a_person", "ssh is not installed") };
    let cluster = start(3).await;
    let policy = r#"{
        "acls": [{"action": "accept", "src": ["*"], "dst": ["*:*"]}],
        "ssh": [{"action": "check", "checkPeriod": "1h", "src": ["autogroup:member"], "dst": ["autogroup:self"],
            "users": ["root", "autogroup:nonroot"]}],
    }"#;
    set_policy(&cluster, policy).await;
    let one = Daemon::log_in(&cluster, &daemon, &cli, "daemon-one", 0).await;
    let two = Daemon::log_in_with(&cluster, &daemon, &cli, "daemon-two", 1, &["--ssh"]).await;
    let address = two.address().await;
    // The path is there, whatever SSH makes of it.
    one.ping(&address).await;

    let shell = |words: &'static str| {
        let proxy = format!("ProxyCommand={} --socket={} nc %h %p", cli.display(), one.socket);
        let mut ssh = Command::new(&ssh);
        ssh.args(["-T", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", &proxy]);
        // The user who runs the test may log in as himself.
        let user = std::env::var("USER").unwrap_or_else(|_| "root".to_owned());
        ssh.args(["-F", "/dev/null", "-l", &user, &address, words]).stdin(Stdio::null()).kill_on_drop(true);
        ssh
    };
    let held = shell("echo let-in").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The question shows up at another member than the one that holds the connection, and is answered there.
    let deadline = Instant::now() + Duration::from_secs(60);
    let id = loop {
        let printed = cluster.ask_by_command(2, &["ssh", "list", "-o", "json"]).await.unwrap();
        let checks: serde_json::Value = serde_json::from_str(&printed).unwrap();
        let waiting = checks.as_array().into_iter().flatten().find(|check| check["state"] == "waiting");
        if let Some(check) = waiting {
            assert_eq!((&check["source"], &check["destination"]), (&"daemon-one".into(), &"daemon-two".into()));
            break check["id"].as_str().unwrap().to_owned();
        }
        assert!(Instant::now() < deadline, "nobody asks; logs:\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    cluster.ask_by_command(2, &["ssh", "approve", &id]).await.unwrap();
    let ended =
        tokio::time::timeout(Duration::from_secs(60), held.wait_with_output()).await.expect("it goes on").unwrap();
    let actual = String::from_utf8_lossy(&ended.stderr).into_owned();
    assert!(String::from_utf8_lossy(&ended.stdout).contains("let-in"), "{actual}");
    assert!(actual.contains(&format!("hsraft ssh approve {id}")), "the connecting person is told what to do: {actual}");

    let again = tokio::time::timeout(Duration::from_secs(60), shell("echo at-once").output()).await;
    let again = again.expect("the approval is remembered").unwrap();
    assert!(String::from_utf8_lossy(&again.stdout).contains("at-once"), "{}", String::from_utf8_lossy(&again.stderr));
}

/// The only address the daemon was given stops answering; the dial plan leads it to another member. Without the plan,
/// only the dead address is left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_dial_plan_survives_a_dead_address() {
    let Some(TailscalePrograms { daemon, cli }) = isolate("the_dial_plan_survives_a_dead_address") else { return };
    let mut trio = trio::Trio::up(None).await;
    let settings = (**trio.anybody().cluster().latest().settings()).clone();
    let with_plan = |dial_plan| state_machine::Command::ApplySettings {
        settings: state_machine::Settings { dial_plan, ..settings.clone() },
    };
    trio.done(with_plan(true)).await;
    let mut states = trio.anybody().cluster().watch();
    let received = states.wait_for(|state| state.members().values().all(|member| !member.addresses.is_empty()));
    tokio::time::timeout(trio::TIMEOUT, received).await.expect("all members tell where they are").unwrap();

    let name = "daemon-planned";
    let url = format!("http://127.0.0.1:{}", trio.client_port);
    let _daemon = Daemon::log_in_at(&daemon, &cli, name, &url, &trio.auth_key, &[]).await;
    assert_eq!(trio.serving(name, None).await, 0, "it begins at the address it was told");

    let stopped = Instant::now();
    trio.stop(0).await;
    let second = trio.serving(name, Some(0)).await;
    println!("tailscaled: at {} {:?} after the one address it was told died", trio::address(second), stopped.elapsed());

    trio.done(with_plan(false)).await;
    // Two of three are left, and after this one; it still takes streams, and knows of none.
    let third = 3 - second;
    tokio::time::sleep(Duration::from_secs(2)).await;
    trio.stop(second).await;
    tokio::time::sleep(Duration::from_secs(8)).await;
    assert_eq!(trio.sessions(third), 0.0, "a plan that was taken back is not followed");
    trio.end().await;
}

/// The line that `lab up` prints, with the drill for an isolated member and the loss of every member in turn.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_of_the_lab_survives_any_member() {
    let Some(TailscalePrograms { daemon, cli }) = isolate("a_client_of_the_lab_survives_any_member") else { return };
    let lab = LabCluster::up(3).await.unwrap();
    let dir = lab.dir();
    let json = async |words: &[&str]| -> serde_json::Value {
        let output = lab.execute(&[words, &["-o", "json"]].concat()).await.unwrap();
        serde_json::from_str(&output.printed).unwrap_or_else(|error| panic!("{error}: {}", output.complaint))
    };
    let holder = async |but: &str| {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let status = json(&["lab", "status", "--dir", &dir]).await;
            let mut members = status["cluster"]["members"].as_array().into_iter().flatten();
            if let Some(member) = members.find(|member| member["nodes"] == 1 && member["name"] != but) {
                return member["name"].as_str().unwrap().to_owned();
            }
            assert!(Instant::now() < deadline, "the client has no stream: {status:#}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let status = json(&["lab", "status", "--dir", &dir]).await;
    let line: Vec<&str> = status["tailscale_up"].as_str().unwrap().split(' ').collect();
    let ["tailscale", "up", "--login-server", url, "--auth-key", key] = line[..] else { panic!("{line:?}") };
    let _daemon = Daemon::log_in_at(&daemon, &cli, "laptop", url, key, &[]).await;

    let isolated = holder("").await;
    let report = json(&["drill", "run", "isolated-member", "--lab", &dir, "--steady", "1s", "--yes"]).await;
    let figures = &report["measured"]["figures"];
    if report["verdict"] != "ABORTED" {
        assert_eq!((&figures["clients"]["max"], &figures["clients_left"]["max"]), (&1.into(), &0.into()), "{report:#}");
        holder(&isolated).await;
    }
    println!("tailscaled: left an isolated member after {} ms", figures["clients_back"]["max"]);

    for member in ["hs1", "hs2", "hs3"] {
        lab.run(&["lab", "kill", member, "--dir", &dir]).await.unwrap();
        holder(member).await;
        lab.run(&["lab", "up", "--dir", &dir]).await.unwrap();
    }
}

async fn start(members: usize) -> ProcessCluster {
    ProcessCluster::up(ClusterPlan { members, ..ClusterPlan::three() }, ClusterNetwork::Loopback).await.unwrap()
}

const GREETING: &str = "hello from behind the daemon";

/// Writes a greeting to every connection on a local port, to which a daemon without an interface forwards.
async fn greeter(cluster: &ProcessCluster) -> u16 {
    use tokio::io::AsyncWriteExt;
    let mut listener = cluster.world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.write_all(GREETING.as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    });
    port
}

async fn allow(cluster: &ProcessCluster, port: u16) {
    let policy = format!("{{\"acls\": [{{\"action\": \"accept\", \"src\": [\"*\"], \"dst\": [\"*:{port}\"]}}]}}");
    set_policy(cluster, &policy).await;
}

async fn set_policy(cluster: &ProcessCluster, policy: &str) {
    let body = serde_json::json!({ "policy": policy });
    let set = cluster.api(0).call(http::Method::PUT, "/api/v1/policy", Some(&body), Duration::from_secs(30)).await;
    set.unwrap();
}

/// A running `tailscaled` without a network interface; killed when dropped.
struct Daemon {
    cli: PathBuf,
    socket: String,
    _child: Child,
    _folder: tempfile::TempDir,
}

impl Daemon {
    async fn log_in(cluster: &ProcessCluster, daemon: &Path, cli: &Path, name: &str, member: usize) -> Daemon {
        Daemon::log_in_with(cluster, daemon, cli, name, member, &[]).await
    }

    async fn log_in_with(
        cluster: &ProcessCluster,
        daemon: &Path,
        cli: &Path,
        name: &str,
        member: usize,
        more: &[&str],
    ) -> Daemon {
        let url = format!("http://{}", cluster.members[member].address());
        Daemon::log_in_at(daemon, cli, name, &url, &cluster.auth_key, more).await
    }

    async fn log_in_at(daemon: &Path, cli: &Path, name: &str, url: &str, auth_key: &str, more: &[&str]) -> Daemon {
        let folder = tempfile::Builder::new().prefix("ts-").tempdir().unwrap();
        let socket = folder.path().join("sock").display().to_string();
        let child = Command::new(daemon)
            .args(["--tun=userspace-networking", "--port=0", "--no-logs-no-support"])
            .arg(format!("--statedir={}", folder.path().display()))
            .arg(format!("--socket={socket}"))
            // The namespace has only a loopback interface; the client would wait for another.
            .env("TS_ASSUME_NETWORK_UP_FOR_TEST", "1")
            .env("TS_NO_LOGS_NO_SUPPORT", "true")
            .env("TS_PANIC_IF_HIT_MAIN_CONTROL", "1")
            .env("TS_DISABLE_PORTMAPPER", "1")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let daemon = Daemon { cli: cli.to_path_buf(), socket, _child: child, _folder: folder };
        let up = [
            "up",
            &format!("--login-server={url}"),
            &format!("--authkey={auth_key}"),
            &format!("--hostname={name}"),
            "--timeout=60s",
            "--accept-dns=false",
        ]
        .map(String::from);
        let words: Vec<&str> = up.iter().map(String::as_str).chain(more.iter().copied()).collect();
        daemon.until_it_works(&words).await;
        daemon
    }

    async fn address(&self) -> String {
        self.until_it_works(&["ip", "-4"]).await.trim().to_string()
    }

    /// Whether a greeting arrives from the other daemon's port within this time.
    async fn is_greeted(&self, address: &str, port: u16, within: Duration) -> bool {
        let mut nc = Command::new(&self.cli);
        nc.arg(format!("--socket={}", self.socket)).args(["nc", address, &port.to_string()]);
        // Its input stays open: it ends when the other side does.
        let mut child =
            nc.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        let mut stdout = child.stdout.take().unwrap();
        let mut greeting = vec![0; GREETING.len()];
        let read = tokio::io::AsyncReadExt::read_exact(&mut stdout, &mut greeting);
        matches!(tokio::time::timeout(within, read).await, Ok(Ok(_))) && greeting == GREETING.as_bytes()
    }

    async fn ping(&self, address: &str) {
        let pong = self.until_it_works(&["ping", "--c=5", "--until-direct=false", "--timeout=5s", address]).await;
        assert!(pong.contains("pong"), "{pong}");
    }

    /// The daemon needs a moment before its socket answers, and a new peer a moment to show up.
    async fn until_it_works(&self, words: &[&str]) -> String {
        let deadline = Instant::now() + Duration::from_secs(90);
        loop {
            let output =
                Command::new(&self.cli).arg(format!("--socket={}", self.socket)).args(words).output().await.unwrap();
            if output.status.success() {
                return String::from_utf8_lossy(&output.stdout).into_owned();
            }
            let complaint = String::from_utf8_lossy(&output.stderr);
            assert!(Instant::now() < deadline, "tailscale {words:?}: {complaint}");
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }
}

/// Set for the run of a test that is inside its namespace.
const ISOLATED: &str = "HSRAFT_TEST_ISOLATED";

/// Runs this program again, with only `test`, in a network namespace that has nothing but a loopback interface.
///
/// Inside the namespace it returns the client's programs. Outside it returns `None`, once the test has passed inside.
fn isolate(test: &str) -> Option<TailscalePrograms> {
    let programs = programs::tailscale().unwrap();
    if std::env::var_os(ISOLATED).is_some() {
        return Some(programs);
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tailscale/isolate.sh");
    let probe = std::process::Command::new(&script).arg("true").output().unwrap();
    if !probe.status.success() {
        skip(test, &format!("cannot create a network namespace: {}", String::from_utf8_lossy(&probe.stderr)));
        return None;
    }
    let output = std::process::Command::new(&script)
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &format!("tailscaled::{test}"), "--nocapture"])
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

fn find_ssh() -> Option<PathBuf> {
    if let Some(named) = std::env::var_os("SSH_CLIENT_PROGRAM") {
        return Some(PathBuf::from(named));
    }
    std::env::split_paths(&std::env::var_os("PATH")?).map(|folder| folder.join("ssh")).find(|file| file.is_file())
}
