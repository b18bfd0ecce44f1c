//! The member's name and address: from the file; else as before; else from the machine. So one file fits all members.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use raft::{MemberDirInfo, PEER_PORT};

use super::document::Document;
use crate::{
    host::machine::{self, LocalHost},
    options::AddressSource,
};

/// What the file need not say.
#[derive(Clone, Debug, Default)]
pub struct MachineContext {
    /// None: not determined.
    pub machine: Option<LocalHost>,
    /// Whose data folder it is.
    pub resident: Option<MemberDirInfo>,
}

/// Name, listener, and what the others dial.
pub struct MemberAddress {
    pub name: String,
    pub peer_listen: SocketAddr,
    pub peer_advertise: String,
    pub source: AddressSource,
}

/// Defaults of earlier versions; existing data folders keep them.
const LEGACY_NAME: &str = "hs1";
const LEGACY_PEER_LISTEN: &str = "127.0.0.1:50444";

pub fn read(d: &mut Document, host_name: Option<&str>, around: &MachineContext) -> MemberAddress {
    let configured_listen = d.address("cluster.peer_listen_addr");
    let configured_address = advertised_address(d);
    let mut peer_listen =
        configured_listen.unwrap_or_else(|| default_peer_listen(configured_address.as_deref(), around));
    if configured_listen.is_none() && configured_address.is_none() && around.resident.is_none() {
        avoid_other_ports(d, &mut peer_listen);
    }
    let (peer_advertise, source) = match configured_address {
        Some(address) => (address, AddressSource::Configured),
        None => address(d, peer_listen, around),
    };
    let name = name(d, host_name, around);
    // What was found without the file is no change of it.
    MemberAddress {
        name: d.noted("cluster.name", name),
        peer_listen: d.noted("cluster.peer_listen_addr", peer_listen),
        peer_advertise: d.noted("cluster.peer_advertise_addr", peer_advertise),
        source,
    }
}

/// Headscale has no port for members, so its file may use the default one for something else.
fn avoid_other_ports(d: &mut Document, listen: &mut SocketAddr) {
    let keys = ["listen_addr", "grpc_listen_addr", "metrics_listen_addr"];
    let taken: Vec<(&str, u16)> =
        keys.into_iter().filter_map(|key| Some((key, d.text(key)?.rsplit(':').next()?.parse().ok()?))).collect();
    let Some((key, usual)) = taken.iter().find(|(_, port)| *port == listen.port()) else { return };
    while taken.iter().any(|(_, port)| *port == listen.port()) {
        listen.set_port(listen.port() + 1);
    }
    let why = format!("has port {usual}, so other members connect to {}; see cluster.peer_listen_addr", listen.port());
    d.odd(key, &why);
}

fn name(d: &mut Document, host_name: Option<&str>, around: &MachineContext) -> String {
    const KEY: &str = "cluster.name";
    if let Some(name) = d.text(KEY).or_else(|| around.resident.as_ref().map(|resident| resident.name.clone())) {
        return name;
    }
    if let Some(name) = host_name.filter(|name| machine::is_label(name)) {
        return name.to_owned();
    }
    match around.machine.as_ref().map(LocalHost::label) {
        Some(Ok(label)) => label,
        Some(Err(why)) => {
            d.wrong(KEY, &format!("missing, and {why}; for example, use {KEY}: hs1"));
            String::new()
        }
        None => LEGACY_NAME.to_owned(),
    }
}

fn advertised_address(d: &mut Document) -> Option<String> {
    const KEY: &str = "cluster.peer_advertise_addr";
    let text = d.text(KEY)?;
    if port_of(&text).is_none() {
        d.wrong(KEY, &format!("{text:?} is not host:port"));
    }
    Some(text)
}

fn port_of(address: &str) -> Option<u16> {
    let (host, port) = address.rsplit_once(':')?;
    port.parse().ok().filter(|_| !host.is_empty())
}

fn default_peer_listen(configured_address: Option<&str>, around: &MachineContext) -> SocketAddr {
    let earlier = LEGACY_PEER_LISTEN.parse().expect("an address");
    let everywhere = |port| SocketAddr::from((Ipv6Addr::UNSPECIFIED, port));
    match (&around.resident, &around.machine) {
        (Some(MemberDirInfo { listen: None, .. }), _) | (None, None) => earlier,
        (Some(MemberDirInfo { listen: Some(before), .. }), _) if before.ip().is_loopback() => *before,
        // A restored member has never listened, so it chooses its port as a new one does.
        (Some(MemberDirInfo { listen: Some(before), address, .. }), _) if address.is_empty() => {
            everywhere(configured_address.and_then(port_of).unwrap_or(before.port()))
        }
        (Some(MemberDirInfo { listen: Some(before), .. }), _) => everywhere(before.port()),
        (None, Some(_)) => everywhere(configured_address.and_then(port_of).unwrap_or(PEER_PORT)),
    }
}

/// The address that was learned behind NAT; else the one it listens on; else the one it had, or a guess.
fn address(d: &mut Document, listen: SocketAddr, around: &MachineContext) -> (String, AddressSource) {
    if let Some(resident) = around.resident.as_ref().filter(|resident| resident.address_is_learned)
        && port_of(&resident.address) == Some(listen.port())
    {
        return (resident.address.clone(), AddressSource::Learned);
    }
    if !listen.ip().is_unspecified() {
        return (listen.to_string(), AddressSource::Configured);
    }
    let Some(machine) = &around.machine else {
        d.wrong(
            "cluster.peer_listen_addr",
            "listens on all addresses, so the address that other members connect to is unknown; set \
             cluster.peer_advertise_addr: host:port",
        );
        return (listen.to_string(), AddressSource::Configured);
    };
    let before = around.resident.as_ref().and_then(|resident| resident.address.rsplit_once(':'));
    let before: Option<IpAddr> = before.and_then(|(host, _)| host.trim_matches(['[', ']']).parse().ok());
    match before.filter(|ip| !ip.is_loopback() && machine.has(*ip)) {
        Some(ip) => (SocketAddr::new(ip, listen.port()).to_string(), AddressSource::Configured),
        None => (SocketAddr::new(machine.address(), listen.port()).to_string(), AddressSource::Guessed),
    }
}

/// Whether a member can be called so.
pub fn check_name(name: &str) -> Result<(), String> {
    match machine::is_label(name) {
        true => Ok(()),
        false => {
            Err(format!("{name:?} is not a valid member name: use lowercase letters, digits and hyphens, such as hs2"))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use state_machine::MemberId;

    use super::*;
    use crate::host::machine::InterfaceAddress;

    fn machine() -> LocalHost {
        let address = InterfaceAddress { interface: "eth0".into(), network: "10.0.0.2/24".parse().unwrap() };
        LocalHost { host_name: "HS2.example.com".into(), addresses: vec![address], way_out: None }
    }

    fn resident(listen: Option<&str>, address: &str) -> MemberDirInfo {
        let listen = listen.map(|listen| listen.parse().unwrap());
        MemberDirInfo {
            cluster_id: "x".into(),
            member: MemberId(1),
            name: "old".into(),
            listen,
            address: address.into(),
            address_is_learned: false,
        }
    }

    fn place(cluster: &str, resident: Option<MemberDirInfo>) -> (String, String, String) {
        let mut d = Document::read(&format!("cluster: {{{cluster}}}\n"), "c.yaml", &BTreeMap::new()).unwrap();
        let place = read(&mut d, None, &MachineContext { machine: Some(machine()), resident });
        assert!(d.errors.is_empty(), "{:?}", d.errors);
        (place.name, place.peer_listen.to_string(), place.peer_advertise)
    }

    fn expected(name: &str, listen: &str, address: &str) -> (String, String, String) {
        (name.into(), listen.into(), address.into())
    }

    #[test]
    fn a_file_that_is_silent_fits_every_machine() {
        assert_eq!(place("", None), expected("hs2", "[::]:7443", "10.0.0.2:7443"));
        assert_eq!(place("name: a", None).0, "a");
        assert_eq!(place("}\nlisten_addr: :7443\nlog: {", None), expected("hs2", "[::]:7444", "10.0.0.2:7444"));
        let output = place("peer_advertise_addr: 'a.example.com:9000'", None);
        assert_eq!(output, expected("hs2", "[::]:9000", "a.example.com:9000"));
        assert_eq!(place("peer_listen_addr: '0.0.0.0:9000'", None), expected("hs2", "0.0.0.0:9000", "10.0.0.2:9000"));
        assert_eq!(place("peer_listen_addr: '10.0.0.9:9000'", None).2, "10.0.0.9:9000");
    }

    #[test]
    fn a_member_stays_who_and_where_it_was() {
        // Of a program that took other defaults and wrote nothing down; and at its next start.
        let earlier = expected("old", "127.0.0.1:50444", "127.0.0.1:50444");
        assert_eq!(place("", Some(resident(None, ""))), earlier);
        assert_eq!(place("", Some(resident(Some("127.0.0.1:50444"), "127.0.0.1:50444"))), earlier);
        // Where the file once said it.
        let before = resident(Some("10.0.0.2:7001"), "10.0.0.2:7001");
        assert_eq!(place("", Some(before)), expected("old", "[::]:7001", "10.0.0.2:7001"));
        // The machine has another address now.
        let moved = resident(Some("[::]:7443"), "10.0.0.77:7443");
        assert_eq!(place("", Some(moved)), expected("old", "[::]:7443", "10.0.0.2:7443"));
    }

    #[test]
    fn a_restored_member_listens_on_the_port_that_it_advertises() {
        let restored = || Some(resident(Some("[::]:7443"), ""));
        assert_eq!(place("peer_advertise_addr: 'a.example.com:9000'", restored()).1, "[::]:9000");
        assert_eq!(place("", restored()), expected("old", "[::]:7443", "10.0.0.2:7443"));
    }

    #[test]
    fn learned_address_stays_until_another_is_configured() {
        let behind_nat = MemberDirInfo { address_is_learned: true, ..resident(Some("[::]:7443"), "203.0.113.2:7443") };
        assert_eq!(place("", Some(behind_nat.clone())).2, "203.0.113.2:7443");
        assert_eq!(place("peer_advertise_addr: '203.0.113.9:7443'", Some(behind_nat)).2, "203.0.113.9:7443");
    }
}
