//! `relays join` and `relays serve`.

use std::{path::Path, time::Duration};

use api::{problem::Problem, relays::RelayToken};
use cli::relays::{DATA_DIR, RelayJoinArgs};
use node::{
    observe::{self, LogFormat},
    public_address,
    relay_host::{self, JoinOptions, Ports, RelayHostServer},
    service_manager::ServiceManager,
};
use state_machine::codes;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use world::World;

use crate::{heap, open_files, setup::service::SystemdService};

pub async fn join(args: RelayJoinArgs, world: &World) -> Result<(), Problem> {
    let RelayJoinArgs { url, token, advertise, listen, stun_listen, metrics_listen, data_dir } = args;
    let (token, ports) =
        (RelayToken::parse(&token)?, Ports { derp: listen, stun: stun_listen, metrics: metrics_listen });
    eprintln!("checking that this host and the cluster can reach each other");
    let joined =
        relay_host::join(JoinOptions { url, token, advertise, ports, folder: data_dir.clone() }, world).await?;
    let (name, address) = (joined.name, joined.address);
    if advertise.is_none() && public_address::is_private(address.ip()) {
        eprintln!(
            "warning: clients in other networks cannot reach {address}; to use a public address, delete this relay \
             host, and join again with --advertise"
        );
    }
    let Some(service) = SystemdService::named("hsraft-relay.service").await.filter(|_| data_dir == Path::new(DATA_DIR))
    else {
        return serve(&data_dir, world).await;
    };
    let failed = |what: &str| {
        let text = format!("{name} has joined, but its service {what}; see: journalctl -u hsraft-relay");
        Problem::of(&codes::START_SERVICE, text)
    };
    service.start_and_wait().await.map_err(|error| failed(&format!("did not start ({error})")))?;
    if !relay_host::first_contact(&data_dir, Duration::from_secs(30), world).await {
        return Err(failed("has not reached the cluster yet"));
    }
    eprintln!("{name} is relaying at {address}; to list all relay hosts, run on a member: hsraft cluster relays list");
    Ok(())
}

pub async fn serve(folder: &Path, world: &World) -> Result<(), Problem> {
    observe::start_logging("info", LogFormat::Text);
    open_files::raise_limit_for_clients();
    tokio::spawn(heap::trim_after_bursts(world.disk.clone()));
    let stop = CancellationToken::new();
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        let mut signals = signal(kind).map_err(|error| Problem::of(&codes::START_FATAL, error.to_string()))?;
        let stop = stop.clone();
        tokio::spawn(async move { signals.recv().await.inspect(|()| stop.cancel()) });
    }
    let server = RelayHostServer::start(folder, world).await?;
    ServiceManager::new(std::env::var_os("NOTIFY_SOCKET"), &world.net).ready();
    server.run(stop).await
}
