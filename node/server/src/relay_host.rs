//! A host that runs only a DERP and STUN region. `control/relay_hosts.rs` is the members' side.

mod call;
mod follower;
mod ports;

use std::{
    io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use api::{problem::Problem, relays::RelayToken};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use state_machine::{RelayReport, codes};
use tailcfg::{MachineKey, NodeKey};
use tokio::{sync::watch, task::JoinSet};
use tokio_util::sync::CancellationToken;
use world::World;

use crate::{
    certificates::self_signed::{PinnedCertificate, SelfSignedStore},
    control::relay_hosts::protocol::*,
    process::keys,
};
use call::Caller;
use follower::{Follower, Known};
pub use ports::Ports;

const REGISTRATION_FILE: &str = "relay.json";
const KEY_FILE: &str = "host.key";
const KNOWN_FILE: &str = "admitted.json";

/// What `join` stores.
#[derive(Serialize, Deserialize)]
pub struct Registration {
    pub name: String,
    url: String,
    cluster_key: MachineKey,
    /// Recognizes a repeated command.
    #[serde(with = "hex")]
    token_sha256: [u8; 32],
    pub address: SocketAddr,
    ports: Ports,
}

pub struct JoinOptions {
    pub url: String,
    pub token: RelayToken,
    /// None: the address from which this host reaches the member.
    pub advertise: Option<IpAddr>,
    pub ports: Ports,
    pub folder: PathBuf,
}

/// Registers this host. Meanwhile it serves its ports, so that the member can check them, but admits nobody.
pub fn join(options: JoinOptions, world: &World) -> BoxFuture<'_, Result<Registration, Problem>> {
    Box::pin(async move {
        let JoinOptions { url, token, advertise, mut ports, folder } = options;
        let (caller, member) =
            (caller(&folder, MachineKey(token.cluster_key), world)?, MemberAddress { url: url.clone(), ip: None });
        let ask = async |endpoint| {
            let request = JoinRequest { secret: token.secret, endpoint };
            call::parse::<JoinReply>(&caller.call(&member, JOIN, &request).await?.next().await?)
        };
        let JoinReply { name, source } = ask(None).await?;
        let (ip, token_sha256) = (advertise.unwrap_or(source).to_canonical(), token.sha256());
        let is_same = |it: &Registration| {
            (it.token_sha256, it.address, it.ports.stun.port(), it.ports.metrics)
                == (token_sha256, (ip, ports.derp.port()).into(), ports.stun.port(), ports.metrics)
        };
        if let Some(known) = registration(&folder, world).ok().filter(is_same) {
            return Ok(known);
        }
        let _lock = world.disk.lock(&folder).map_err(unusable(&folder))?;
        let mut store = SelfSignedStore::open(&folder, &ip.to_string(), world).map_err(unusable(&folder))?;
        let certificate = store.renew(&ip.to_string(), None, world).map_err(unusable(&folder))?;
        let relay = start_relay(&caller, certificate, |_: &NodeKey| false).map_err(unusable(&folder))?;
        let mut tasks = ports.open(&relay, world).await?;
        let address = SocketAddr::new(ip, ports.derp.port());
        let joined = ask(Some((address, ports.stun.port(), report_of(certificate)))).await;
        tasks.shutdown().await;
        joined?;
        let registration =
            Registration { name, url, cluster_key: MachineKey(token.cluster_key), token_sha256, address, ports };
        let text = serde_json::to_vec_pretty(&registration).expect("plain values become JSON");
        // The list may be that of another cluster.
        world.disk.remove(&folder.join(KNOWN_FILE)).map_err(unusable(&folder))?;
        world.disk.write(&folder.join(REGISTRATION_FILE), &text).map_err(unusable(&folder))?;
        Ok(registration)
    })
}

/// Whether the service that uses this folder hears from the cluster in time, for the first time since `join`.
pub async fn first_contact(folder: &Path, within: Duration, world: &World) -> bool {
    let stored = async {
        while !matches!(world.disk.read(&folder.join(KNOWN_FILE)), Ok(Some(_))) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(within, stored).await.is_ok()
}

/// A relay host whose ports are open.
pub struct RelayHostServer {
    follower: Follower,
    ports: JoinSet<()>,
    _lock: Box<dyn Send + Sync>,
}

impl RelayHostServer {
    /// Does not need the cluster.
    pub fn start<'a>(folder: &'a Path, world: &'a World) -> BoxFuture<'a, Result<RelayHostServer, Problem>> {
        Box::pin(async move {
            let mut registration = registration(folder, world)?;
            let _lock = world.disk.lock(folder).map_err(unusable(folder))?;
            let (caller, file) = (caller(folder, registration.cluster_key, world)?, folder.join(KNOWN_FILE));
            let stored = world.disk.read(&file).map_err(unusable(folder))?.and_then(|bytes| {
                serde_json::from_slice(&bytes)
                    .inspect_err(|error| tracing::warn!(%error, "{KNOWN_FILE} is damaged; ignored"))
                    .ok()
            });
            let (known, admitted) = watch::channel::<Known>(stored.unwrap_or_default());
            let name = registration.address.ip().to_string();
            let certificates = SelfSignedStore::open(folder, &name, world).map_err(unusable(folder))?;
            let certificate = certificates.served(known.borrow().cluster.pin);
            let admits = move |key: &NodeKey| admitted.borrow().admitted.contains(&KeyHash::of(key));
            let relay = start_relay(&caller, certificate, admits).map_err(unusable(folder))?;
            let ports = registration.ports.open(&relay, world).await?;
            tracing::info!(name = registration.name, address = %registration.address, "relaying");
            let follower = Follower { caller, registration, certificates, relay, known, file, unsaved_since: None };
            Ok(RelayHostServer { follower, ports, _lock })
        })
    }

    /// Until it is stopped, or the cluster deletes it.
    pub fn run(mut self, stop: CancellationToken) -> BoxFuture<'static, Result<(), Problem>> {
        Box::pin(async move {
            let _lock = self._lock;
            let result = tokio::select! { biased;
                () = stop.cancelled() => Ok(()),
                problem = self.follower.run() => Err(problem),
                _ = self.ports.join_next() => Err(Problem::of(&codes::INTERNAL, "a port is no longer served")),
            };
            self.follower.save().await;
            self.ports.shutdown().await;
            self.follower.relay.drain(Duration::from_millis(200)).await;
            result
        })
    }
}

fn registration(folder: &Path, world: &World) -> Result<Registration, Problem> {
    let file = folder.join(REGISTRATION_FILE);
    let bytes = world.disk.read(&file).map_err(unusable(folder))?;
    bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).ok_or_else(|| {
        let text = format!(
            "{} is missing or damaged; to add this host, run on a member: hsraft cluster relays create NAME",
            file.display()
        );
        Problem::of(&codes::START_NOTHING, text)
    })
}

fn caller(folder: &Path, cluster_key: MachineKey, world: &World) -> Result<Caller, Problem> {
    let private_key = keys::private_key_file(&folder.join(KEY_FILE), &*world.disk, &world.entropy);
    Ok(Caller { world: world.clone(), private_key: private_key.map_err(unusable(folder))?, cluster_key })
}

fn start_relay(
    caller: &Caller,
    certificate: &PinnedCertificate,
    admission: impl derp::Admission + 'static,
) -> io::Result<derp::Relay> {
    let key = derp::PrivateKey::from_bytes(keys::derived(&caller.private_key, "hsraft relay key 1"));
    let options = derp::RelayOptions { certificate: Some(certificate.load()?), ..derp::RelayOptions::new(key) };
    Ok(derp::Relay::start(options, Arc::new(admission), &caller.world))
}

fn report_of(certificate: &PinnedCertificate) -> RelayReport {
    RelayReport {
        version: env!("CARGO_PKG_VERSION").into(),
        pin: certificate.pin,
        certificate_expires_at: certificate.expires_at,
    }
}

fn unusable(folder: &Path) -> impl Fn(io::Error) -> Problem {
    move |error| Problem::of(&codes::START_DISK, format!("cannot use {}: {error}", folder.display()))
}
