//! The real `tailscaled` after a host has failed between the handshake and the first request, and so sent no GOAWAY.

use std::net::SocketAddr;

use chaos_tests::{
    programs::TailscalePrograms,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    sync::watch,
    task::JoinSet,
};
use world::BoxStream;

use crate::daemon::{Daemon, isolate, until};

/// More than the preface and the settings of HTTP/2, and less than an update.
const REQUEST_BYTES: usize = 400;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_poll_joins_an_unanswered_request() {
    let Some(programs) = isolate("dead_connection::no_poll_joins_an_unanswered_request") else { return };
    receives_maps_after(&programs, &[]).await;
}

/// `tailscale down` cancels the request, as the client's timeout would after two minutes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_poll_follows_a_cancelled_request() {
    let Some(programs) = isolate("dead_connection::no_poll_follows_a_cancelled_request") else { return };
    receives_maps_after(&programs, &["down", "up"]).await;
}

/// Loses a client's update and ends its stream, runs these `tailscale` commands, and expects it to learn of a new peer.
async fn receives_maps_after(programs: &TailscalePrograms, commands: &[&str]) {
    let plan = ClusterPlan { members: 1, ..ClusterPlan::three() };
    let cluster = ProcessCluster::up(plan, ClusterNetwork::Loopback).await.unwrap();
    let member = cluster.members[0].address().to_string();
    let proxy = Proxy::start(member.clone()).await;
    let daemon = Daemon::log_in(programs, "laptop", &format!("http://{}", proxy.address), &cluster.auth_key, &[]).await;
    // The requests of the login must be over, so that the next connection is that of an update.
    daemon.until_it_works(&["set", "--hostname=renamed"]).await;
    daemon.until_it_prints(&["status", "--json"], |printed| printed.contains("\"DNSName\": \"renamed.")).await;

    proxy.phase.send_replace(Phase::Armed);
    let mut updates = 0;
    until("an update is lost", async || {
        if *proxy.phase.borrow() == Phase::Failed {
            return Ok(());
        }
        updates += 1;
        daemon.run(&["set", &format!("--hostname=laptop-{updates}")]).await?;
        Err("the client has opened no connection".to_owned())
    })
    .await;
    for command in commands {
        daemon.until_it_works(&[command]).await;
    }

    let _peer = Daemon::log_in(programs, "new-peer", &format!("http://{member}"), &cluster.auth_key, &[]).await;
    daemon.until_it_prints(&["status"], |printed| printed.contains("new-peer")).await;
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Working,
    /// The next connection dies after its handshake.
    Armed,
    /// That connection is open.
    Failing,
    /// Its request was lost, and all other connections were closed. New ones work.
    Failed,
}

/// Forwards to a member. Ends when dropped.
struct Proxy {
    address: SocketAddr,
    phase: watch::Sender<Phase>,
    _task: JoinSet<()>,
}

impl Proxy {
    async fn start(member: String) -> Proxy {
        let net = world::real::world().net;
        let mut listener = net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let (address, phase) = (listener.local_addr().unwrap(), watch::Sender::new(Phase::Working));
        let (shared, mut task) = (phase.clone(), JoinSet::new());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(forward(client, net.connect(&member).await.unwrap(), shared.clone()));
            }
        });
        Proxy { address, phase, _task: task }
    }
}

async fn forward(mut client: BoxStream, mut member: BoxStream, phase: watch::Sender<Phase>) -> std::io::Result<()> {
    let mut began_in = Phase::Working;
    phase.send_modify(|phase| {
        began_in = *phase;
        if began_in == Phase::Armed {
            *phase = Phase::Failing;
        }
    });
    if began_in != Phase::Armed {
        let mut changes = phase.subscribe();
        tokio::select! { biased;
            _ = changes.wait_for(|phase| *phase == Phase::Failed), if began_in != Phase::Failed => {}
            _ = copy_bidirectional(&mut client, &mut member) => {}
        }
        return Ok(());
    }
    // The request for the upgrade contains the client's part of the handshake. The answer is all that the member sends.
    let mut upgrade = Vec::new();
    while !upgrade.ends_with(b"\r\n\r\n") {
        upgrade.push(client.read_u8().await?);
    }
    member.write_all(&upgrade).await?;
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let lost = async {
        from_client.read_exact(&mut [0; REQUEST_BYTES]).await?;
        phase.send_replace(Phase::Failed);
        tokio::io::copy(&mut from_client, &mut tokio::io::sink()).await
    };
    // Unlike `copy_bidirectional`, this does not pass on that the member has closed the connection.
    tokio::try_join!(tokio::io::copy(&mut member, &mut to_client), lost).map(drop)
}
