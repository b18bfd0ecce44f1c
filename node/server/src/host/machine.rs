//! Host name and addresses of this machine.

use std::{
    net::{IpAddr, Ipv4Addr},
    path::Path,
    time::Duration,
};

use ipnet::IpNet;
use world::{Disk, World};

use crate::options::{EmbeddedRelayOptions, Options};

/// The kernel's table of IPv4 routes, as this very process may read it in any sandbox.
const ROUTES: &str = "/proc/self/net/route";

/// Interfaces that other members cannot reach: container networks, and tunnels.
const INTERNAL_INTERFACES: [&str; 17] = [
    "br-",
    "cali",
    "cilium",
    "cni",
    "docker",
    "flannel",
    "kube",
    "lo",
    "lxc",
    "lxd",
    "podman",
    "tailscale",
    "tap",
    "tun",
    "veth",
    "virbr",
    "wg",
];

/// One address of the machine and the network it lies in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InterfaceAddress {
    pub interface: String,
    pub network: IpNet,
}

impl InterfaceAddress {
    fn ip(&self) -> IpAddr {
        self.network.addr()
    }
}

/// A look at this machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalHost {
    pub host_name: String,
    /// Under which others may reach it.
    pub addresses: Vec<InterfaceAddress>,
    /// The interface of the default route.
    pub way_out: Option<String>,
}

impl LocalHost {
    /// Asks the kernel.
    pub fn look(disk: &dyn Disk) -> LocalHost {
        let host_name = nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok()).unwrap_or_default();
        let routes = disk.read(Path::new(ROUTES)).ok().flatten().unwrap_or_default();
        LocalHost {
            host_name,
            addresses: addresses(),
            way_out: default_route_interface(&String::from_utf8_lossy(&routes)),
        }
    }

    /// The host name without its domain, when a member can be called so.
    pub fn label(&self) -> Result<String, String> {
        let label = self.host_name.split('.').next().unwrap_or_default().to_lowercase();
        match is_label(&label) && label != "localhost" {
            true => Ok(label),
            false => Err(format!(
                "the host name {:?} is not a valid member name: use letters, digits and hyphens",
                self.host_name
            )),
        }
    }

    /// Whether the machine has this address.
    pub fn has(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || self.addresses.iter().any(|address| address.ip() == ip)
    }

    /// The best guess at the address other members dial.
    pub fn address(&self) -> IpAddr {
        let outwards = |address: &&InterfaceAddress| self.way_out.as_ref() == Some(&address.interface);
        let best = self.addresses.iter().find(outwards).or_else(|| self.addresses.first());
        best.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), InterfaceAddress::ip)
    }

    /// The address other members dial, when there is no doubt. `toward`: one of them.
    pub fn certain_address(&self, toward: Option<IpAddr>) -> Result<IpAddr, String> {
        if let Some(toward) = toward
            && let Some(near) = self.addresses.iter().find(|address| address.network.contains(&toward))
        {
            return Ok(near.ip());
        }
        match self.addresses.as_slice() {
            [] | [_] => Ok(self.address()),
            _ if toward.is_some() && self.way_out.is_some() => Ok(self.address()),
            several => {
                let named: Vec<String> =
                    several.iter().map(|address| format!("{} ({})", address.ip(), address.interface)).collect();
                Err(format!("this host has several addresses: {}", named.join(", ")))
            }
        }
    }
}

/// How long a start waits for DNS.
const DNS_WITHIN: Duration = Duration::from_secs(2);

/// The name in the certificate of the relay, where the cluster fetches one for clients and the relay shows it too.
fn fetched_relay_name(options: &Options) -> Option<&str> {
    let acme = options
        .client_acme
        .as_ref()
        .filter(|acme| acme.request.directory != crate::certificates::acme::MANUAL_CERTIFICATE)?;
    options.relay.as_ref().filter(|relay| relay.tls.is_none()).map(|_| acme.request.name.as_str())
}

/// Clients expect the relay's host name in its certificate. Where the fetched one has another name, that one is given
/// out, with the addresses of the relay's own, so that nobody asks DNS and finds another member.
pub async fn with_certificate_name(options: Options, world: &World) -> Options {
    let Some((relay, name)) = options.relay.as_ref().zip(fetched_relay_name(&options)) else { return options };
    if relay.host_name == name {
        return options;
    }
    let known = tokio::time::timeout(DNS_WITHIN, world.net.resolve(&relay.host_name)).await;
    let known = known.ok().and_then(Result::ok).unwrap_or_default();
    let or_none = |given: &str, found: Option<&IpAddr>| match given {
        "" => found.map_or_else(|| "none".to_owned(), IpAddr::to_string),
        given => given.to_owned(),
    };
    let ipv4 = or_none(&relay.ipv4, known.iter().find(|ip| ip.is_ipv4()));
    let ipv6 = or_none(&relay.ipv6, known.iter().find(|ip| ip.is_ipv6()));
    if ipv4 == "none" && ipv6 == "none" {
        tracing::warn!(
            host = relay.host_name,
            certificate = name,
            "clients cannot verify this relay: its host name is not in the certificate and cannot be resolved; add it to \
             DNS, or set derp.server.ipv4, and restart"
        );
        return options;
    }
    let relay = Some(EmbeddedRelayOptions { host_name: name.to_owned(), ipv4, ipv6, ..relay.clone() });
    Options { relay, ..options }
}

/// A DNS label.
pub fn is_label(text: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    !text.is_empty() && text.len() <= 63 && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}

/// All addresses at which other machines may reach this one.
pub fn all_addresses() -> Vec<IpAddr> {
    interface_addresses().iter().map(InterfaceAddress::ip).collect()
}

/// IPv6 counts where there is nothing else.
fn addresses() -> Vec<InterfaceAddress> {
    let (four, six): (Vec<InterfaceAddress>, Vec<InterfaceAddress>) =
        interface_addresses().into_iter().partition(|address| address.ip().is_ipv4());
    if four.is_empty() { six } else { four }
}

/// Of interfaces that are up and lead to other machines.
fn interface_addresses() -> Vec<InterfaceAddress> {
    use nix::net::if_::InterfaceFlags;
    let Ok(all) = nix::ifaddrs::getifaddrs() else { return Vec::new() };
    let usable = all.filter(|one| {
        one.flags.contains(InterfaceFlags::IFF_UP)
            && !one.flags.contains(InterfaceFlags::IFF_LOOPBACK)
            && !INTERNAL_INTERFACES.iter().any(|prefix| one.interface_name.starts_with(prefix))
    });
    usable
        .filter_map(|one| {
            let (ip, mask) = (address_of(one.address.as_ref()?)?, address_of(one.netmask.as_ref()?)?);
            let network = IpNet::with_netmask(ip, mask).ok()?;
            (!is_link_local(ip)).then_some(InterfaceAddress { interface: one.interface_name, network })
        })
        .collect()
}

fn address_of(storage: &nix::sys::socket::SockaddrStorage) -> Option<IpAddr> {
    let four = storage.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
    four.or_else(|| storage.as_sockaddr_in6().map(|address| IpAddr::V6(address.ip())))
}

fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(four) => four.is_link_local(),
        IpAddr::V6(six) => six.is_unicast_link_local(),
    }
}

/// The interface of the first route to everywhere: `eth0 00000000 0100000A 0003 …`.
fn default_route_interface(routes: &str) -> Option<String> {
    let rows = routes.lines().skip(1).map(|row| row.split_whitespace().collect::<Vec<&str>>());
    let out = rows.filter(|row| row.get(1) == Some(&"00000000") && row.get(7) == Some(&"00000000"));
    let metric = |row: &Vec<&str>| row.get(6).and_then(|metric| metric.parse::<u64>().ok());
    out.min_by_key(metric).map(|row| row[0].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(host_name: &str, addresses: &[(&str, &str)], way_out: Option<&str>) -> LocalHost {
        let address = |(interface, network): &(&str, &str)| InterfaceAddress {
            interface: (*interface).to_owned(),
            network: network.parse().unwrap(),
        };
        let addresses = addresses.iter().map(address).collect();
        LocalHost { host_name: host_name.to_owned(), addresses, way_out: way_out.map(str::to_owned) }
    }

    #[tokio::test]
    async fn a_relay_is_called_as_its_certificate() {
        let text = "server_url: https://hs.example.com\nlisten_addr: :443\ndns: {magic_dns: false}\n\
                    tls_letsencrypt_hostname: hs.example.com\nderp: {server: {enabled: true}}\n\
                    cluster: {client_url: 'https://localhost'}\n";
        let read = |text: &str| {
            crate::config::from_text(text, "c", Path::new("/"), &Default::default(), &|_| None).unwrap().options
        };
        let relay = with_certificate_name(read(text), &world::real::world()).await.relay.unwrap();
        assert_eq!(relay.host_name, "hs.example.com");
        assert!(relay.ipv4 == "127.0.0.1" || relay.ipv6 == "::1", "{relay:?}");
        // With a certificate of its own it keeps its name.
        let own = format!("{text}  ").replace("localhost'", "localhost', derp_tls_cert_path: a, derp_tls_key_path: b");
        assert_eq!(
            with_certificate_name(read(&own), &world::real::world()).await.relay.unwrap().host_name,
            "localhost"
        );
    }

    #[test]
    fn a_member_is_called_as_its_machine() {
        assert_eq!(machine("HS1.example.com", &[], None).label().unwrap(), "hs1");
        for name in ["", "my_host", "-a", "localhost", "böse", &"a".repeat(64)] {
            let why = machine(name, &[], None).label().unwrap_err();
            assert!(why.contains("is not a valid member name"), "{why}");
        }
    }

    #[test]
    fn one_address_is_certain_and_several_are_a_question() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let alone = machine("a", &[("eth0", "10.77.0.1/24")], None);
        assert_eq!(alone.certain_address(None), Ok(ip("10.77.0.1")));
        let two = machine("a", &[("eth0", "203.0.113.5/24"), ("eth1", "10.0.0.1/24")], Some("eth0"));
        let why = two.certain_address(None).unwrap_err();
        assert!(why.contains("203.0.113.5 (eth0), 10.0.0.1 (eth1)"), "{why}");
        // Whoever joins is in the network of the member it calls, or goes out by the default route.
        assert_eq!(two.certain_address(Some(ip("10.0.0.2"))), Ok(ip("10.0.0.1")));
        assert_eq!(two.certain_address(Some(ip("198.51.100.1"))), Ok(ip("203.0.113.5")));
        assert_eq!(two.address(), ip("203.0.113.5"));
        assert_eq!(machine("a", &[], None).address(), ip("127.0.0.1"));
        assert!(two.has(ip("10.0.0.1")) && two.has(ip("127.0.0.1")) && !two.has(ip("10.0.0.9")));
    }

    #[test]
    fn the_way_out_is_the_default_route() {
        let table = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
                     eth1\t00000000\t0100000A\t0003\t0\t0\t200\t00000000\t0\t0\t0\n\
                     eth0\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0\n\
                     eth1\t0000000A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n";
        assert_eq!(default_route_interface(table).as_deref(), Some("eth0"));
        assert_eq!(default_route_interface(""), None);
    }
}
