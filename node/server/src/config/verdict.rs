//! Whether a member starts with a configuration that was read. `configtest` and `serve` both ask here.
//!
//! Nothing is created and no configured port is opened, so a running member does not disturb the verdict.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use api::problem::{Problem, exit};
use state_machine::{
    Timestamp,
    codes::{self, ErrorCode},
};
use url::Url;
use world::{Disk, World};

use super::{Config, ConfigProblem};
use crate::{
    certificates::tls::ServedCertificate,
    host::preflight,
    options::{Options, TlsFiles},
    process::keys,
};

/// `sockaddr_un` on Linux, without the final zero.
const SOCKET_PATH_BYTES_MAX: usize = 107;

/// A port that a member opens.
pub struct Port {
    pub key: &'static str,
    /// Whom it serves.
    pub what: &'static str,
    pub address: SocketAddr,
    pub is_udp: bool,
}

/// All ports of a member.
pub fn ports(options: &Options) -> Vec<Port> {
    let relay = options.relay.as_ref();
    let challenges = options.challenge_port();
    let all = [
        ("listen_addr", "clients", Some(options.client_listen), false),
        ("cluster.peer_listen_addr", "other members", Some(options.peer_listen), false),
        ("tls_letsencrypt_listen", "ACME challenges", challenges, false),
        ("grpc_listen_addr", "gRPC", options.grpc_listen, false),
        ("metrics_listen_addr", "metrics", options.metrics_listen, false),
        ("cluster.derp_listen_addr", "the relay", relay.and_then(|relay| relay.listen), false),
        ("derp.server.stun_listen_addr", "STUN", relay.and_then(|relay| relay.stun_listen), true),
        ("cluster.cert_dns.listen_addr", "DNS", options.cert_dns.listen, false),
        ("cluster.cert_dns.listen_addr", "DNS", options.cert_dns.listen, true),
    ];
    all.into_iter()
        .chain(options.extra_ports().into_iter().map(|it| ("cluster.extra_urls", "clients", Some(it), false)))
        .filter_map(|(key, what, address, is_udp)| Some(Port { key, what, address: address?, is_udp }))
        .collect()
}

/// Further warnings, or why the member does not start.
pub async fn judge(config: &Config, world: &World) -> Result<Vec<ConfigProblem>, Problem> {
    if let Some(why) = &config.not_for_founding {
        return Err(Problem::of(why.code, why.to_string()).exiting(exit::USAGE));
    }
    let (options, disk) = (&config.options, &*world.disk);
    let refuse = |code: &'static ErrorCode| {
        move |(key, why): Refusal| Problem::of(code, config.places.problem(key, &why).to_string())
    };
    check_ports(options, world).await.map_err(refuse(&codes::START_PLACE))?;
    check_folders(options, disk).map_err(refuse(&codes::START_PLACE))?;
    check_relay_key(options, disk).map_err(refuse(&codes::START_RELAY))?;
    let mut warnings = Vec::from_iter(check_certificates(options, world).map_err(refuse(&codes::START_CERTIFICATE))?);
    if !raft::has_identity(disk, &options.data_dir) {
        preflight::free_space(options, world)
            .and_then(|()| raft::check_sealing_key(disk, &options.data_dir, options.sealing_key.as_deref()))
            .map_err(|error| {
                Problem::of(error.code(), crate::certificates::acme::error_chain(&error)).exiting(error.exit_code())
            })?;
    }
    warnings.extend(no_relay(options));
    Ok(warnings.into_iter().map(|(key, why)| config.places.problem(key, &why)).collect())
}

/// A key, and what is wrong with it.
type Refusal = (&'static str, String);

async fn check_ports(options: &Options, world: &World) -> Result<(), Refusal> {
    let ports = ports(options);
    for (nth, port) in ports.iter().enumerate() {
        let (ip, number) = (port.address.ip(), port.address.port());
        let collides = |other: &&Port| {
            let overlaps = other.address.ip() == ip || other.address.ip().is_unspecified() || ip.is_unspecified();
            number != 0 && other.address.port() == number && other.is_udp == port.is_udp && overlaps
        };
        if let Some(other) = ports[..nth].iter().find(collides) {
            return Err((
                port.key,
                format!("port {number} is also used for {}; use a separate port for each", other.key),
            ));
        }
        let mut any_port = port.address;
        any_port.set_port(0);
        if let Err(error) = world.net.listen(any_port).await {
            let why = format!(
                "cannot listen on {ip} for {}: {error}; use an address of this host, or 0.0.0.0:{number} for all \
                 addresses",
                port.what
            );
            return Err((port.key, why));
        }
    }
    Ok(())
}

fn check_folders(options: &Options, disk: &dyn Disk) -> Result<(), Refusal> {
    check_folder("cluster.data_dir", &options.data_dir, disk)?;
    let Some(socket) = &options.unix_socket else { return Ok(()) };
    let refuse = |why: &str| Err(("unix_socket", format!("{} {why}", socket.display())));
    if socket.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
        return refuse(&format!(
            "exceeds the limit of {SOCKET_PATH_BYTES_MAX} bytes for a socket path; choose a shorter path"
        ));
    }
    let is_folder = disk.list(socket).is_ok() && matches!(disk.size(socket), Ok(Some(_)));
    if is_folder || options.data_dir.starts_with(socket) {
        return refuse("is a directory; specify a file in it, such as hsraft.sock");
    }
    // A start replaces what it finds at this path.
    if matches!(disk.size(socket), Ok(Some(1..))) {
        return refuse("is a regular file with data, not a socket; choose another path");
    }
    check_folder("unix_socket", &parent(socket), disk)
}

/// Whether a folder exists or could be made. Permissions are not judged: they may be another user's than the service's.
fn check_folder(key: &'static str, folder: &Path, disk: &dyn Disk) -> Result<(), Refusal> {
    match disk.list(folder) {
        Err(error) if error.kind() != io::ErrorKind::PermissionDenied => {
            Err((key, format!("{} cannot be used as a directory: {error}; choose another path", folder.display())))
        }
        _ => Ok(()),
    }
}

fn parent(file: &Path) -> PathBuf {
    file.parent().map(Path::to_owned).unwrap_or_default()
}

fn check_relay_key(options: &Options, disk: &dyn Disk) -> Result<(), Refusal> {
    let Some(relay) = &options.relay else { return Ok(()) };
    match keys::read_private_key(&relay.key_path, disk) {
        // The data folder belongs to the service, and others may check its file.
        Err(error)
            if error.kind() == io::ErrorKind::PermissionDenied && parent(&relay.key_path) == options.data_dir =>
        {
            Ok(())
        }
        read => read.map(drop).map_err(|error| ("derp.server.private_key_path", error.to_string())),
    }
}

/// A certificate that clients would reject is only a warning: a proxy in front of the member may accept it.
fn check_certificates(options: &Options, world: &World) -> Result<Option<Refusal>, Refusal> {
    let load = |key, files: &TlsFiles| {
        ServedCertificate::load(files, &*world.disk)
            .map_err(|error| (key, format!("the certificate is invalid: {error}")))
    };
    let relay = options.relay.as_ref().and_then(|relay| relay.tls.as_ref());
    if let Some(files) = relay.filter(|files| options.client_tls.as_ref() != Some(files)) {
        load("cluster.derp_tls_cert_path", files)?;
    }
    let Some(files) = &options.client_tls else { return Ok(None) };
    let certificate = load("tls_cert_path", files)?;
    let server = Url::parse(&options.settings.server_url).ok();
    let name = server.as_ref().and_then(Url::host_str).unwrap_or_default().trim_matches(['[', ']']);
    let rejected = certificate.facts().refuse(name, Timestamp(world.clock.now_ms())).err();
    Ok(rejected.map(|why| ("tls_cert_path", format!("{why}; clients that connect directly reject it"))))
}

fn no_relay(options: &Options) -> Option<Refusal> {
    let mut external = options.derp.fixed.values().flatten().flat_map(|region| &region.nodes);
    let has_relay = options.relay.as_ref().is_some_and(|relay| relay.advertise)
        || !options.derp.urls.is_empty()
        || external.any(|node| !node.stun_only);
    let why = "this file configures no DERP relay, and tailscale up does not finish without one; unless another member \
               runs a relay, enable it (with a certificate), or add a DERP map to derp.urls or derp.paths";
    (!has_relay).then(|| ("derp.server.enabled", why.to_owned()))
}
