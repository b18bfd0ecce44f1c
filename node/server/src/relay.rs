//! The embedded DERP relay: sockets, certificate, and admission.

pub mod address;
pub mod bootstrap_dns;
pub mod derp_map;
pub mod member_probes;
mod mesh;
pub mod pin;
pub mod probes;

use std::{io, sync::Arc, time::Duration};

use raft::Cluster;
use state_machine::RelayInfo;
use tailcfg::NodeKey;
use tokio::{runtime::Handle, sync::watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use world::{DatagramSocket, Listener, World};

use crate::{
    certificates::{self_signed::SelfSignedStore, tls},
    net::accept,
    options,
    process::keys,
};

/// Between two looks at who is still admitted.
const RECHECK_GAP: Duration = Duration::from_millis(100);

/// A relay whose ports are known, but which serves nobody yet: the cluster is told of it before it starts.
pub struct PreparedRelay {
    options: options::EmbeddedRelayOptions,
    private_key: derp::PrivateKey,
    certificate: Option<derp::Certificate>,
    listener: Option<Box<dyn Listener>>,
    stun: Option<Box<dyn DatagramSocket>>,
    facts: RelayInfo,
    self_signed: Option<SelfSignedStore>,
    runtime: Option<Handle>,
}

/// Opens the ports and reads key and certificate. `fetched`: the cluster fetches one for clients, and this stands for it
/// until it is there.
pub async fn prepare(
    options: &options::EmbeddedRelayOptions,
    name: &str,
    client_port: u16,
    fetched: Option<&derp::SelfSigned>,
    runtime: Option<Handle>,
    world: &World,
) -> io::Result<PreparedRelay> {
    let private_key = keys::private_key_file(&options.key_path, &*world.disk, &world.entropy)?;
    let certificate = certificate(options, fetched, world)?;
    let (listen, stun_listen, net) = (options.listen, options.stun_listen, world.net.clone());
    // Sockets belong to the runtime they are opened on, and these to the relay's.
    let open = async move {
        let listener = match listen {
            Some(addr) => Some(net.listen_for_clients(addr).await.map_err(|error| at("relay", addr, error))?),
            None => None,
        };
        let stun = match stun_listen {
            Some(addr) => Some(net.udp(addr).await.map_err(|error| at("STUN", addr, error))?),
            None => None,
        };
        io::Result::Ok((listener, stun))
    };
    let (listener, stun) = match &runtime {
        Some(runtime) => runtime.spawn(open).await.map_err(io::Error::other)??,
        None => open.await?,
    };
    let derp_port = match (options.port, &listener) {
        (Some(port), _) => port,
        (None, Some(listener)) => listener.local_addr()?.port(),
        (None, None) => client_port,
    };
    let stun_port = match (options.stun_port, &stun) {
        (Some(port), _) => port,
        (None, Some(stun)) => i32::from(stun.local_addr()?.port()),
        (None, None) => -1,
    };
    let or_name = |text: &str| if text.is_empty() { name.to_owned() } else { text.to_owned() };
    let facts = RelayInfo {
        region_code: or_name(&options.region_code),
        region_name: or_name(&options.region_name),
        host_name: options.host_name.clone(),
        ipv4: options.ipv4.clone(),
        ipv6: options.ipv6.clone(),
        derp_port,
        stun_port,
        can_port_80: false,
        insecure_for_tests: options.insecure_for_tests,
        pin: None,
    };
    let private_key = derp::PrivateKey::from_bytes(*private_key);
    Ok(PreparedRelay {
        options: options.clone(),
        private_key,
        certificate,
        listener,
        stun,
        facts,
        self_signed: None,
        runtime,
    })
}

fn at(what: &str, addr: std::net::SocketAddr, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot listen on {addr} for the {what}: {error}"))
}

fn certificate(
    options: &options::EmbeddedRelayOptions,
    fetched: Option<&derp::SelfSigned>,
    world: &World,
) -> io::Result<Option<derp::Certificate>> {
    let invalid = |error: derp::CertificateError| io::Error::new(io::ErrorKind::InvalidData, error);
    match &options.tls {
        Some(files) => {
            let (chain, key) = tls::files(files, &*world.disk)?;
            derp::Certificate::from_pem(&chain, &key).map(Some).map_err(invalid)
        }
        None if fetched.is_some() => fetched.map(derp::SelfSigned::certificate).transpose().map_err(invalid),
        None if options.listen.is_some() => {
            let made = derp::SelfSigned::new(std::slice::from_ref(&options.host_name), &*world.clock);
            made.and_then(|made| made.certificate()).map(Some).map_err(invalid)
        }
        None => Ok(None),
    }
}

impl PreparedRelay {
    /// The same relay of a member that clients find, or do not find, at port 80.
    pub fn at_port_80(mut self, can_port_80: bool) -> PreparedRelay {
        self.facts.can_port_80 = can_port_80;
        self
    }

    /// The same with the self-signed certificate in this folder.
    pub fn self_signed(mut self, folder: &std::path::Path, world: &World) -> io::Result<PreparedRelay> {
        let newest = self.self_signed.insert(SelfSignedStore::open(folder, self.facts.own_host(), world)?).served(None);
        (self.certificate, self.facts.pin) = (Some(newest.load()?), Some(newest.pin));
        Ok(self)
    }

    /// What other members put into the DERP map; `None` when it shall not be there.
    pub fn facts(&self) -> Option<RelayInfo> {
        self.options.advertise.then(|| self.facts.clone())
    }

    /// Where it listens by itself.
    pub fn local_addr(&self) -> Option<std::net::SocketAddr> {
        self.listener.as_ref().and_then(|listener| listener.local_addr().ok())
    }

    /// Serves until `stop`; connections are drained by the handle.
    pub fn start(self, cluster: Cluster, world: &World, tasks: &TaskTracker, stop: &CancellationToken) -> derp::Relay {
        let runtime = self.runtime.clone().unwrap_or_else(Handle::current);
        let mut options = derp::RelayOptions::new(self.private_key);
        options.certificate = self.certificate;
        let (found, resolved) = watch::channel(Vec::new());
        options.bootstrap_dns = {
            let cluster = cluster.clone();
            Box::new(move || bootstrap_dns::known_names(&cluster.latest(), &resolved.borrow()))
        };
        let (looked_up, stopped) = (bootstrap_dns::resolve(cluster.clone(), world.net.clone(), found), stop.clone());
        tasks.spawn(async move {
            stopped.run_until_cancelled(looked_up).await;
        });
        options.runtime = self.runtime;
        let verify = self.options.verify_clients;
        let admission = {
            let cluster = cluster.clone();
            move |key: &NodeKey| !verify || cluster.latest().admits_to_relays(key)
        };
        let relay = derp::Relay::start(options, Arc::new(admission), world);
        if let Some(listener) = self.listener {
            let (relay, served) = (relay.clone(), tasks.clone());
            let accepted = accept(listener, "the relay", stop.clone(), move |stream, from| {
                let relay = relay.clone();
                served.spawn(async move { relay.serve_tls(stream, from).await });
            });
            tasks.spawn_on(accepted, &runtime);
        }
        if let Some(stun) = self.stun {
            let (relay, stop) = (relay.clone(), stop.clone());
            let answers = async move {
                stop.run_until_cancelled(relay.serve_stun(stun)).await;
            };
            tasks.spawn_on(answers, &runtime);
        }
        tasks.spawn(stop.clone().run_until_cancelled_owned(mesh::run(cluster.clone(), relay.clone())));
        if let Some(store) = self.self_signed {
            tasks.spawn(stop.clone().run_until_cancelled_owned(pin::run(
                cluster.clone(),
                relay.clone(),
                store,
                world.clone(),
            )));
        }
        if verify {
            let (relay, stop) = (relay.clone(), stop.clone());
            tasks.spawn(async move {
                stop.run_until_cancelled(recheck(cluster, relay)).await;
            });
        }
        relay
    }
}

/// Lets the relay ask again whenever nodes have changed or expired.
async fn recheck(cluster: Cluster, relay: derp::Relay) {
    let mut states = cluster.watch();
    let mut known = states.borrow_and_update().clone();
    while states.changed().await.is_ok() {
        let latest = states.borrow_and_update().clone();
        if !latest.nodes().ptr_eq(known.nodes()) || !latest.expired().ptr_eq(known.expired()) {
            relay.recheck();
            tokio::time::sleep(RECHECK_GAP).await;
        }
        known = latest;
    }
}
