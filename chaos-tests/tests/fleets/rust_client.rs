//! A device of the official Rust client, with some UDP ports: a process of `chaos-tests/rust-client`.

use std::{
    net::IpAddr,
    process::Stdio,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use chaos_tests::{programs, torture::process_cluster::ProcessCluster};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
    sync::Mutex,
    time::{Instant, timeout},
};

/// How long a device may take for anything: the relay, the handshake and the map all take their turns.
pub const TIMEOUT: Duration = Duration::from_secs(60);
const REPEAT_AFTER: Duration = Duration::from_millis(100);

pub struct RustClient {
    name: String,
    address: IpAddr,
    input: Mutex<ChildStdin>,
    output: Mutex<Lines<BufReader<ChildStdout>>>,
    /// So that late datagrams are told from new ones.
    round: AtomicU64,
    _process: Child,
}

impl RustClient {
    /// Logs in at `server`, which is `host:port`.
    pub async fn log_in(cluster: &ProcessCluster, name: &str, server: &str, ports: &[u16]) -> RustClient {
        let mut command = Command::new(programs::rust_client().unwrap());
        command.args([&format!("http://{server}"), name, &cluster.auth_key]).args(ports.iter().map(u16::to_string));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap()).lines();
        let Ok(Ok(Some(address))) = timeout(TIMEOUT, output.next_line()).await else {
            panic!("{name} did not get in; logs:\n{}", cluster.logs());
        };
        RustClient {
            name: name.into(),
            address: address.parse().unwrap(),
            input: process.stdin.take().unwrap().into(),
            output: output.into(),
            round: 0.into(),
            _process: process,
        }
    }

    /// Whether one of the datagrams arrives that `other` sends to a port here for so long.
    pub async fn hears_within(&self, other: &RustClient, port: u16, span: Duration) -> bool {
        let text = format!("{}-{}", other.name, other.round.fetch_add(1, Ordering::Relaxed));
        let request = format!("send {}:{port} {text}", self.address);
        self.prints(&format!("received {port} {} {text}", other.address), other, &request, span).await
    }

    /// Waits until a datagram from `other` arrives here.
    pub async fn hears(&self, other: &RustClient, port: u16) {
        let begun = Instant::now();
        assert!(self.hears_within(other, port, TIMEOUT).await, "{} does not hear {} on {port}", self.name, other.name);
        println!("{} hears {} on port {port} after {:?}", self.name, other.name, begun.elapsed());
    }

    /// Waits until a peer of this name is in the map.
    pub async fn sees(&self, peer: &str) {
        let is_found = self.prints(&format!("found {peer}"), self, &format!("find {peer}"), TIMEOUT).await;
        assert!(is_found, "{} does not see {peer}", self.name);
    }

    /// Whether this device prints `expected` within `span`, while `asked` gets `request` again and again.
    async fn prints(&self, expected: &str, asked: &RustClient, request: &str, span: Duration) -> bool {
        let (mut input, mut output) = (asked.input.lock().await, self.output.lock().await);
        let deadline = Instant::now() + span;
        while Instant::now() < deadline {
            input.write_all(format!("{request}\n").as_bytes()).await.expect("the client runs");
            while let Ok(line) = timeout(REPEAT_AFTER, output.next_line()).await {
                if line.unwrap().expect("the client runs") == expected {
                    return true;
                }
            }
        }
        false
    }
}
