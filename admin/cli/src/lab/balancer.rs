//! One address for all members of a lab cluster, in place of the DNS name that a real cluster has.
//!
//! Members on one machine differ in their ports, and a client keeps the port of its login URL. So a small process
//! forwards each connection to the next member that accepts it.
#![expect(clippy::disallowed_methods, reason = "the command line is a process of its own: it has no world")]

use std::{net::Ipv4Addr, time::Duration};

use api::problem::Problem;
use state_machine::codes;
use tokio::{
    net::{TcpListener, TcpStream},
    time::{Instant, sleep},
};

use super::{layout::Layout, memory::LabState};

/// How long a connection waits while no member accepts.
const MEMBER_WITHIN: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(100);

/// Runs until the process is terminated.
pub async fn run(layout: &Layout) -> Problem {
    let port = layout.balancer().client_port;
    let listener = match TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await {
        Ok(listener) => listener,
        Err(error) => return Problem::of(&codes::LAB_START, format!("cannot listen on port {port}: {error}")),
    };
    let mut turn = 0;
    loop {
        let Ok((client, _)) = listener.accept().await else {
            sleep(RETRY).await;
            continue;
        };
        // `lab up` may have added members.
        let members = LabState::load(&layout.dir).ok().flatten().map_or(1, |memory| memory.members.len().max(1));
        turn = (turn + 1) % members;
        let ports = (0..members).map(|offset| layout.place((turn + offset) % members).client_port).collect();
        tokio::spawn(forward_to_first(client, ports));
    }
}

/// Whether something accepts connections at the balancer's port.
pub async fn accepts(layout: &Layout) -> bool {
    TcpStream::connect((Ipv4Addr::LOCALHOST, layout.balancer().client_port)).await.is_ok()
}

/// Connects a client to the first of these local ports that accepts.
pub async fn forward_to_first(mut client: TcpStream, ports: Vec<u16>) {
    let until = Instant::now() + MEMBER_WITHIN;
    while Instant::now() < until {
        for port in &ports {
            if let Ok(mut member) = TcpStream::connect((Ipv4Addr::LOCALHOST, *port)).await {
                let _ = (client.set_nodelay(true), member.set_nodelay(true));
                // A member that dies ends the copy, and so the client's connection.
                let _ = tokio::io::copy_bidirectional(&mut client, &mut member).await;
                return;
            }
        }
        sleep(RETRY).await;
    }
}
