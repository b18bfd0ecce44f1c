//! The status of a lab cluster: its processes, and the cluster status from the first member that replies.

use api::cluster::{ClusterStatus, ClusterVerdict};
use serde::Serialize;

use super::{client, layout::Layout, memory::LabState, process};
use crate::lab::layout::MemberLayout;

/// The status of a lab cluster, as text and JSON.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LabReport {
    pub dir: String,
    pub members: Vec<LabMemberStatus>,
    pub login_servers: Vec<String>,
    /// The load balancer, which reaches any member that runs; a member's own URL if it does not run.
    pub login_server: String,
    pub user: String,
    pub auth_key: String,
    /// The address of the console, and the API key to sign in with.
    pub console: String,
    pub api_key: String,
    /// The whole line that brings a device in.
    pub tailscale_up: String,
    /// Absent when no member answers.
    pub cluster: Option<ClusterStatus>,
}

/// One member's process.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LabMemberStatus {
    pub name: String,
    pub running: bool,
    pub pid: Option<i32>,
    pub url: String,
    pub socket: String,
    pub config: String,
    pub data: String,
    pub log: String,
    pub peer_address: String,
    pub metrics_url: String,
    pub derp_port: u16,
    pub stun_port: u16,
}

/// Looks.
pub async fn report(layout: &Layout, memory: &LabState) -> LabReport {
    let places: Vec<MemberLayout> = (0..memory.members.len()).map(|index| layout.place(index)).collect();
    let mut cluster: Option<ClusterStatus> = None;
    for place in places.iter().filter(|place| process::running(place).is_some()) {
        let Ok(status) = client(place).get::<ClusterStatus>("/api/v1/cluster/status").await else { continue };
        // The leader knows most; anybody with a quorum knows more than one without.
        let leads = status.leader.as_deref() == Some(status.me.as_str());
        let better = cluster.as_ref().is_none_or(|known| known.verdict == ClusterVerdict::NoQuorum);
        if better || (leads && status.verdict != ClusterVerdict::NoQuorum) {
            cluster = Some(status);
        }
    }
    let login_servers: Vec<String> = places.iter().map(|place| place.url.clone()).collect();
    let first = login_servers.first().map_or("", String::as_str);
    let balancer = layout.balancer();
    let login_server = if process::running(&balancer).is_some() { balancer.url } else { first.to_owned() };
    LabReport {
        dir: layout.dir.display().to_string(),
        tailscale_up: format!("tailscale up --login-server {login_server} --auth-key {}", memory.auth_key),
        console: format!("{first}/console/"),
        login_servers,
        login_server,
        user: memory.user.clone(),
        auth_key: memory.auth_key.clone(),
        api_key: memory.api_key.clone(),
        members: places.iter().map(member).collect(),
        cluster,
    }
}

fn member(place: &MemberLayout) -> LabMemberStatus {
    let pid = process::running(place);
    LabMemberStatus {
        name: place.name.clone(),
        running: pid.is_some(),
        pid: pid.map(|pid| pid.as_raw_nonzero().get()),
        url: place.url.clone(),
        socket: place.socket.display().to_string(),
        config: place.config.display().to_string(),
        data: place.data.display().to_string(),
        log: place.log.display().to_string(),
        peer_address: format!("127.0.0.1:{}", place.peer_port),
        metrics_url: format!("http://127.0.0.1:{}/metrics", place.metrics_port),
        derp_port: place.derp_port,
        stun_port: place.stun_port,
    }
}
