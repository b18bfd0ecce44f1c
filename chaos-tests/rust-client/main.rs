//! A device of Tailscale's Rust client, which a test controls through standard input and output.
//!
//! Its arguments are the server's URL, a host name, a pre-auth key, and the UDP ports to listen on. It ends with its input.
//!
//! | input | output |
//! |---|---|
//! | | the device's address, once it has logged in |
//! | `send ADDRESS:PORT TEXT` | at the receiver: `received PORT SOURCE TEXT` |
//! | `find NAME` | `found NAME`, if the map has that peer |

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail};
use tailscale::{Config, Device};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    time::timeout,
};

/// The test repeats a request that has no effect.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [server, name, key, ports @ ..] = &arguments[..] else { bail!("usage: rust-client URL NAME KEY PORT...") };
    // The client's dependencies bring two providers, and leave the choice to the process.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let config = Config {
        control_server_url: server.parse()?,
        requested_hostname: Some(name.clone()),
        client_name: Some("hsraft fleet test".into()),
        ..Config::default()
    };
    let device = Device::new(&config, Some(key.clone())).await?;
    let address = device.ipv4_addr().await?;

    let mut sender = None;
    for port in ports {
        let port: u16 = port.parse()?;
        let socket = Arc::new(device.udp_bind(SocketAddr::from((address, port))).await?);
        sender.get_or_insert(socket.clone());
        // A task for each socket: a receive that is cancelled swallows the next datagram.
        tokio::spawn(async move {
            while let Ok((from, bytes)) = socket.recv_from_bytes().await {
                println!("received {port} {} {}", from.ip(), String::from_utf8_lossy(&bytes));
            }
        });
    }
    let sender = sender.context("name at least one port")?;
    println!("{address}");

    let mut requests = BufReader::new(tokio::io::stdin()).lines();
    while let Some(request) = requests.next_line().await? {
        match request.split(' ').collect::<Vec<_>>()[..] {
            ["send", to, text] => _ = timeout(REQUEST_TIMEOUT, sender.send_to(to.parse()?, text.as_bytes())).await,
            ["find", peer] => {
                if let Ok(Ok(Some(_))) = timeout(REQUEST_TIMEOUT, device.peer_by_name(peer)).await {
                    println!("found {peer}");
                }
            }
            _ => bail!("unknown request: {request}"),
        }
    }
    Ok(())
}
