//! TLS on the client port, with a certificate that is made for the run.

use std::{io, net::SocketAddr, path::Path, sync::Arc};

use anyhow::{Context, Result};
use chaos_tests::{client::tls::ClientTls, torture::process_cluster::ProcessCluster};
use world::{BoxFuture, BoxStream, DatagramSocket, Listener, Net, World};

/// A network whose connections have TLS.
struct TlsNet {
    plain: Arc<dyn Net>,
    tls: ClientTls,
}

/// Writes `tls.crt` and `tls.key` to the folder, and gives all connections of `world` TLS.
pub fn create_certificate(world: &mut World, folder: &Path, hosts: Vec<String>) -> Result<ClientTls> {
    let made = rcgen::generate_simple_self_signed(hosts)?;
    world.disk.write(&folder.join("tls.crt"), made.cert.pem().as_bytes())?;
    world.disk.write(&folder.join("tls.key"), made.signing_key.serialize_pem().as_bytes())?;
    let tls = ClientTls::trusting(made.cert.der().clone(), None)?;
    world.net = Arc::new(TlsNet { plain: world.net.clone(), tls: tls.clone() });
    Ok(tls)
}

/// Changes the configuration of members that do not run yet, and the network by which the cluster calls them.
pub fn enable(cluster: &mut ProcessCluster) -> Result<ClientTls> {
    let (folder, disk) = (cluster.root().to_owned(), &cluster.world.disk);
    let [certificate, key] = ["tls.crt", "tls.key"].map(|name| folder.join(name));
    for file in cluster.members.iter().map(|member| member.folder.join("config.yaml")) {
        let text = String::from_utf8(disk.read(&file)?.context("a member has a configuration")?)?;
        // TLS enables gRPC, whose usual port may be taken by one of the clients.
        let added = format!("tls_cert_path: {certificate:?}\ntls_key_path: {key:?}\ngrpc_listen_addr: 127.0.0.1:0\n");
        let text = added + &text.replace("http://", "https://");
        disk.write(&file, text.as_bytes())?;
    }
    let hosts = cluster.members.iter().map(|member| member.place.host.clone()).collect();
    create_certificate(&mut cluster.world, &folder, hosts)
}

impl Net for TlsNet {
    fn listen<'a>(&'a self, address: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.plain.listen(address)
    }

    fn connect<'a>(&'a self, host_port: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move { Ok(self.tls.secure(self.plain.connect(host_port).await?, host_port).await?.1) })
    }

    fn udp<'a>(&'a self, address: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn DatagramSocket>>> {
        self.plain.udp(address)
    }
}
