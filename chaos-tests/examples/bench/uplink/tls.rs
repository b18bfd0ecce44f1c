//! TLS on the client port, with a certificate that is made for the run.

use std::{io, net::SocketAddr, sync::Arc};

use anyhow::{Context, Result};
use chaos_tests::torture::process_cluster::ProcessCluster;
use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;
use world::{BoxFuture, BoxStream, DatagramSocket, Listener, Net};

/// A network whose connections have TLS.
#[derive(Clone)]
pub struct TlsNet {
    plain: Arc<dyn Net>,
    connector: TlsConnector,
}

/// Changes the configuration of members that do not run yet, and the network by which the cluster calls them.
pub fn enable(cluster: &mut ProcessCluster) -> Result<TlsNet> {
    let hosts: Vec<String> = cluster.members.iter().map(|member| member.place.host.clone()).collect();
    let (made, disk) = (rcgen::generate_simple_self_signed(hosts)?, &cluster.world.disk);
    let [certificate, key] = ["tls.crt", "tls.key"].map(|name| cluster.root().join(name));
    disk.write(&certificate, made.cert.pem().as_bytes())?;
    disk.write(&key, made.signing_key.serialize_pem().as_bytes())?;
    for file in cluster.members.iter().map(|member| member.folder.join("config.yaml")) {
        let text = String::from_utf8(disk.read(&file)?.context("a member has a configuration")?)?;
        let text =
            format!("tls_cert_path: {certificate:?}\ntls_key_path: {key:?}\n{}", text.replace("http://", "https://"));
        disk.write(&file, text.as_bytes())?;
    }
    let mut roots = rustls::RootCertStore::empty();
    roots.add(made.cert.der().clone())?;
    let config = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let mut config = config.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth();
    config.resumption = rustls::client::Resumption::disabled();
    let net = TlsNet { plain: cluster.world.net.clone(), connector: Arc::new(config).into() };
    cluster.world.net = Arc::new(net.clone());
    Ok(net)
}

impl TlsNet {
    pub async fn secure(&self, stream: BoxStream, host_port: &str) -> io::Result<BoxStream> {
        let address: SocketAddr = host_port.parse().map_err(io::Error::other)?;
        Ok(Box::new(self.connector.connect(ServerName::from(address.ip()), stream).await?))
    }
}

impl Net for TlsNet {
    fn listen<'a>(&'a self, address: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.plain.listen(address)
    }

    fn connect<'a>(&'a self, host_port: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move { self.secure(self.plain.connect(host_port).await?, host_port).await })
    }

    fn udp<'a>(&'a self, address: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn DatagramSocket>>> {
        self.plain.udp(address)
    }
}
