//! A network of namespaces with limited uplinks and distance.
//!
//! ```text
//! member ── gateway (tbf) ──┬── this process, with the clients
//! member ── gateway (tbf) ──┴── delay.py
//! ```
//!
//! The limit is one hop away, as in a cloud: on the member's own interface the kernel would hold its sockets back. Only
//! packets to members are delayed, those of clients by a whole round trip: they are few, and the maps need not pass a script.

use std::{ffi::OsString, process::Stdio};

use anyhow::{Context, Result, ensure};
use chaos_tests::torture::cluster_network::MemberAddress;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
};

const DELAY_SCRIPT: &str = include_str!("../../../network/delay.py");
/// Set in the process that runs in the namespaces.
const NAMESPACES_VARIABLE: &str = "HSRAFT_TORTURE_INSIDE";
const CLIENTS: &str = "10.79.0.1";

pub fn has_own_network() -> bool {
    std::env::var_os(NAMESPACES_VARIABLE).is_some()
}

/// Runs this program with these arguments in namespaces that end with it. That needs no privileges where the kernel lets
/// users make a user namespace.
pub fn run_in_own_network(arguments: impl IntoIterator<Item = OsString>) -> Result<()> {
    // The names of namespaces are files below /run.
    let begin = r#"PATH=$PATH:/usr/sbin:/sbin; mount -t tmpfs tmpfs /run && ip link set lo up && exec "$0" "$@""#;
    let user = r#"[ "$(id -u)" = 0 ] || set -- --map-root-user "$@"; exec unshare "$@""#;
    let mut command = std::process::Command::new("sh");
    command.args(["-c", user, "sh", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command.args(["sh", "-c", begin]).arg(std::env::current_exe()?).args(arguments).env(NAMESPACES_VARIABLE, "1");
    let hint = "it needs unshare, ip, tc, python3 and /dev/net/tun, and either root or user namespaces";
    ensure!(command.status()?.success(), "the benchmark failed; if it did not start, {hint}");
    Ok(())
}

pub struct Network {
    members: usize,
    delay: Child,
    delay_output: Lines<BufReader<ChildStdout>>,
}

impl Network {
    pub async fn new(members: usize) -> Result<Network> {
        let mut command = Command::new("python3");
        command.args(["-c", DELAY_SCRIPT, "delay"]).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut delay = command.spawn().context("cannot run python3")?;
        let mut delay_output = BufReader::new(delay.stdout.take().context("it is piped")?).lines();
        delay_output.next_line().await?.context("delay.py cannot create a TUN device")?;
        shell(&format!(
            "cd /proc/sys/net/ipv4; echo 1 > ip_forward; echo 1 > conf/all/accept_local
             for device in all default delay; do echo 0 > conf/$device/rp_filter; done
             ip link set delay txqueuelen 10000 up; ip address add {CLIENTS}/32 dev delay
             ip route add 10.78.0.0/16 dev delay src {CLIENTS}; ip rule add iif delay lookup 100"
        ))
        .await?;
        for at in 0..members {
            // Cubic is the default of Ubuntu and Rocky, whatever this machine uses.
            shell(&format!(
                "ip netns add member{at}; ip netns add gateway{at}
                 ip link add link{at} type veth peer name uplink netns gateway{at}
                 ip address add 10.77.{at}.1/24 dev link{at}; ip link set link{at} up
                 ip route add 10.78.{at}.0/24 via 10.77.{at}.2 table 100
                 g='ip -n gateway{at}'; m='ip -n member{at}'
                 $g link add inside type veth peer name eth0 netns member{at}
                 $g address add 10.77.{at}.2/24 dev uplink; $g address add 10.78.{at}.1/24 dev inside
                 $g link set uplink up; $g link set inside up; $g route add default via 10.77.{at}.1
                 ip netns exec gateway{at} sh -c 'echo 1 > /proc/sys/net/ipv4/ip_forward'
                 $m address add {}/24 dev eth0; $m link set lo up; $m link set eth0 up
                 $m route add default via 10.78.{at}.1 congctl cubic",
                host(at)
            ))
            .await?;
        }
        Ok(Network { members, delay, delay_output })
    }

    pub fn places(&self) -> Vec<MemberAddress> {
        let place = |at| MemberAddress { namespace: Some(format!("member{at}")), ..MemberAddress::at(host(at), 8080) };
        (0..self.members).map(place).collect()
    }

    /// No distance and no limits.
    pub async fn reset(&mut self) -> Result<()> {
        self.set_queues("pfifo").await?;
        self.set_round_trip(0).await
    }

    pub async fn set_round_trip(&mut self, millis: u32) -> Result<()> {
        let secs = f64::from(millis) / 1e3;
        let to_member = |to| {
            let from_members = (0..self.members).map(move |from| json!([host(from), host(to), secs / 2.0]));
            from_members.chain([json!([CLIENTS, host(to), secs])])
        };
        let delays: Value = (0..self.members).flat_map(to_member).collect();
        self.delay.stdin.as_mut().context("it is piped")?.write_all(format!("{delays}\n").as_bytes()).await?;
        self.delay_output.next_line().await?.context("delay.py has ended").map(drop)
    }

    /// Also sets the counters of [`Network::sent`] to zero.
    pub async fn limit_uplinks(&self, mbit: u32, queue_ms: u32) -> Result<()> {
        // Packets pass in groups of 2 ms, as a network card's offloading makes them. One by one, they and their
        // acknowledgements would take most of a core.
        let packets = (mbit / 6).clamp(2, 40);
        for at in 0..self.members {
            shell(&format!("ip netns exec member{at} sh -c 'echo {packets} > /proc/sys/net/ipv4/tcp_min_tso_segs'"))
                .await?;
        }
        let burst = (packets + 2) * 1600;
        self.set_queues(&format!("tbf rate {mbit}mbit burst {burst} latency {queue_ms}ms")).await
    }

    /// Bytes with all headers; the average of these members' uplinks.
    pub async fn sent(&self, members: &[usize]) -> Result<f64> {
        let mut sum = 0.0;
        for at in members {
            let queues: Value =
                serde_json::from_str(&shell(&format!("tc -n gateway{at} -s -j qdisc show dev uplink")).await?)?;
            sum += queues[0]["bytes"].as_f64().context("tc shows no bytes")?;
        }
        Ok(sum / members.len() as f64)
    }

    async fn set_queues(&self, queue: &str) -> Result<()> {
        for at in 0..self.members {
            shell(&format!("tc -n gateway{at} qdisc replace dev uplink root {queue}")).await?;
        }
        Ok(())
    }
}

fn host(member: usize) -> String {
    format!("10.78.{member}.2")
}

async fn shell(script: &str) -> Result<String> {
    let output = Command::new("sh").args(["-ec", script]).output().await?;
    ensure!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
