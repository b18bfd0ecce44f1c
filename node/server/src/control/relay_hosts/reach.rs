//! Checks that clients could use a relay host, before its token is spent.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use state_machine::RelayEndpoint;
use tokio::time::timeout;

use crate::{certificates::self_signed::pin_of, control::Control};

const TLS_WITHIN: Duration = Duration::from_secs(5);
const STUN_WITHIN: Duration = Duration::from_secs(1);
const STUN_ATTEMPTS: usize = 4;

/// The error does not say what answered: whoever has a token chooses the address.
pub async fn check(control: &Control, endpoint: &RelayEndpoint) -> Result<(), String> {
    let (address, ip) = (endpoint.address, endpoint.address.ip().to_canonical());
    let is_link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    let is_local = |url: &String| url.contains("//127.") || url.contains("//localhost") || url.contains("//[::1]");
    if is_link_local
        || ip.is_unspecified()
        || ip.is_multicast()
        || (ip.is_loopback() && !control.urls.iter().any(is_local))
    {
        return Err(format!("clients cannot connect to {ip}; pass this host's public address with --advertise"));
    }
    let served_pin = async {
        let stream = control.net.connect(&address.to_string()).await.ok()?;
        let stream = api::client::unverified_tls(&ip.to_string(), stream).await.ok()?;
        Some(pin_of(stream.get_ref().1.peer_certificates()?.first()?))
    };
    if timeout(TLS_WITHIN, served_pin).await != Ok(Some(endpoint.report.pin)) {
        return Err(format!(
            "{} cannot reach this host at {address}; open TCP port {} in its firewall, or pass its public address with \
             --advertise",
            control.name,
            address.port()
        ));
    }
    // Clients choose a region by its STUN.
    for _ in 0..STUN_ATTEMPTS {
        if let Ok(Ok(())) = timeout(STUN_WITHIN, ask_stun(control, (ip, endpoint.stun_port).into())).await {
            return Ok(());
        }
    }
    Err(format!(
        "{} gets no STUN response from {ip}; open UDP port {} in this host's firewall",
        control.name, endpoint.stun_port
    ))
}

async fn ask_stun(control: &Control, server: SocketAddr) -> io::Result<()> {
    let any: IpAddr = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let (socket, transaction) = (control.net.udp((any, 0).into()).await?, control.entropy.bytes());
    socket.send_to(&derp::stun::request(&transaction), server).await?;
    let mut reply = [0; 64];
    while reply[8..20] != transaction {
        socket.recv_from(&mut reply).await?;
    }
    Ok(())
}
