//! Clients that know only the JSON of their maps and what they advertise.
//!
//! Written after Tailscale's client (`wgengine/filter`, `ipn/ipnlocal`, `net/routemanager`, `ssh/tailssh`), packet by
//! packet. It shares no code with what it checks.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    ops::RangeInclusive,
    sync::{Arc, LazyLock},
};

use ipnet::IpNet;
use netmap::{Atlas, FrameTime};
use serde_json::{Value, json};
use state_machine::State;

use super::tailnet::prefixes;

static TAILNET: LazyLock<[IpNet; 2]> =
    LazyLock::new(|| ["100.64.0.0/10", "fd7a:115c:a1e0::/48"].map(|net| net.parse().unwrap()));
static NOT_FORWARDED: LazyLock<BTreeSet<IpNet>> =
    LazyLock::new(|| prefixes(&["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"]));

/// A node and a source address of it, and a node and a destination address.
#[derive(Clone, Copy, Debug)]
pub struct Path {
    pub sender: u64,
    pub from: IpAddr,
    pub receiver: u64,
    pub to: IpAddr,
}

pub struct Clients(pub BTreeMap<u64, Client>);

pub struct Client {
    pub map: Value,
    addresses: Vec<IpNet>,
    advertised: BTreeSet<IpNet>,
    /// The addresses of the services that it hosts.
    hosted: Vec<IpAddr>,
    /// The `AllowedIPs` of the peers that have not expired.
    pub peers: BTreeMap<u64, Vec<IpNet>>,
    filter: Vec<Match>,
}

struct Match {
    sources: Vec<RangeInclusive<IpAddr>>,
    protocols: Vec<u64>,
    destinations: Vec<(RangeInclusive<IpAddr>, RangeInclusive<u64>)>,
    grants: Vec<(Vec<IpNet>, Value)>,
}

pub fn is_tailnet(address: IpAddr) -> bool {
    TAILNET.iter().any(|net| net.contains(&address))
}

pub fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub fn nets(value: &Value) -> Vec<IpNet> {
    list(value).map(|net| net.as_str().unwrap().parse().unwrap()).collect()
}

/// `*`, an address, a prefix or `first-last`.
pub fn span(word: &str) -> RangeInclusive<IpAddr> {
    match (word, word.split_once('-'), word.parse::<IpNet>()) {
        ("*", ..) => IpAddr::from([0_u8; 4])..=IpAddr::from([u8::MAX; 16]),
        (_, Some((first, last)), _) => first.parse().unwrap()..=last.parse().unwrap(),
        (.., Ok(net)) => net.network()..=net.broadcast(),
        _ => word.parse().unwrap()..=word.parse().unwrap(),
    }
}

impl Clients {
    pub fn of(state: &State) -> Clients {
        let atlas = Atlas::draw(&Arc::new(state.clone()));
        let clients = state.nodes().values().map(|node| {
            let frame = netmap::full_map(&atlas, node.id, &FrameTime { control_time: state.now() }).unwrap();
            (node.id.0, Client::of(serde_json::from_slice(&frame).unwrap(), node.hostinfo.routable_ips.clone()))
        });
        Clients(clients.collect())
    }

    /// Whether packets get as far as the receiver's filter. Either end selects the other as its exit node if it can.
    pub fn connect(&self, path: Path) -> bool {
        let (sender, receiver) = (&self.0[&path.sender], &self.0[&path.receiver]);
        (!is_tailnet(path.from) || sender.addresses.iter().any(|own| own.contains(&path.from)))
            && sender.leads(path.to, path.receiver)
            && receiver.leads(path.from, path.sender)
            && receiver.is_local(path.to)
    }

    /// Tells for a protocol and a port whether packets arrive.
    pub fn deliver(&self, path: Path) -> impl Fn((u8, u16)) -> bool {
        let (connects, accepts) = (self.connect(path), self.accept(path));
        move |traffic| connects && accepts(traffic)
    }

    /// The same by the receiver's filter alone.
    pub fn accept(&self, path: Path) -> impl Fn((u8, u16)) -> bool {
        let rules: Vec<&Match> = self.matches(path).collect();
        move |(protocol, port)| {
            rules.iter().any(|rule| {
                let mut ports = rule.destinations.iter().filter(|(to, _)| to.contains(&path.to)).map(|(_, it)| it);
                let is_meant = rule.protocols.contains(&protocol.into());
                match protocol {
                    1 => ports.next().is_some(),
                    6 | 17 | 132 => is_meant && ports.any(|ports| ports.contains(&port.into())),
                    _ => is_meant && ports.any(|ports| *ports == (0..=65_535)),
                }
            })
        }
    }

    /// Names and values; a name without values has an empty one.
    pub fn capabilities(&self, path: Path) -> BTreeSet<(String, String)> {
        if self.connect(path) { self.grants(path) } else { BTreeSet::new() }
    }

    /// The same by the receiver's filter alone.
    pub fn grants(&self, path: Path) -> BTreeSet<(String, String)> {
        let grants = self.matches(path).flat_map(|rule| &rule.grants);
        let mut found = BTreeSet::new();
        for (_, capabilities) in grants.filter(|(to, _)| to.iter().any(|net| net.contains(&path.to))) {
            for (name, values) in capabilities.as_object().unwrap() {
                found.extend(list(values).map(|value| (name.clone(), value.to_string())));
                found.extend(list(values).next().is_none().then(|| (name.clone(), String::new())));
            }
        }
        found
    }

    /// The action and the accepted environment, unless the login is refused.
    pub fn login(&self, path: Path, user: &str) -> Option<Value> {
        if !self.deliver(path)((6, 22)) {
            return None;
        }
        let from = path.from.to_string();
        let rule = list(&self.0[&path.receiver].map["SSHPolicy"]["rules"]).find(|rule| {
            let local = rule["sshUsers"].get(user).unwrap_or(&rule["sshUsers"]["*"]).as_str().unwrap_or_default();
            list(&rule["principals"]).any(|principal| principal["nodeIP"] == from)
                && (rule["action"]["reject"] == true || !(local.is_empty() || (local == "=" && user == "root")))
        })?;
        (rule["action"]["reject"] != true).then(|| json!([rule["action"], rule["acceptEnv"]]))
    }

    fn matches(&self, path: Path) -> impl Iterator<Item = &Match> {
        self.0[&path.receiver]
            .filter
            .iter()
            .filter(move |rule| rule.sources.iter().any(|from| from.contains(&path.from)))
    }
}

impl Client {
    fn of(map: Value, advertised: BTreeSet<IpNet>) -> Client {
        let peers = list(&map["Peers"]).filter(|peer| peer["Expired"] != true);
        // Without `AllowedIPs`, clients use the addresses.
        let allowed = |peer: &Value| nets(peer.get("AllowedIPs").unwrap_or(&peer["Addresses"]));
        let peers = peers.map(|peer| (peer["ID"].as_u64().unwrap(), allowed(peer))).collect();
        let filter = map["PacketFilters"].as_object().unwrap().values().flat_map(list).map(|rule| {
            let destination = |it: &Value| {
                let port = |end: &str| it["Ports"][end].as_u64().unwrap_or_default();
                (span(it["IP"].as_str().unwrap()), port("First")..=port("Last"))
            };
            Match {
                sources: list(&rule["SrcIPs"]).map(|word| span(word.as_str().unwrap())).collect(),
                protocols: match rule.get("IPProto") {
                    Some(protocols) => list(protocols).map(|protocol| protocol.as_u64().unwrap()).collect(),
                    None => vec![6, 17, 1, 58],
                },
                destinations: list(&rule["DstPorts"]).map(destination).collect(),
                grants: list(&rule["CapGrant"]).map(|it| (nets(&it["Dsts"]), it["CapMap"].clone())).collect(),
            }
        });
        let filter = filter.collect();
        let hosted = map["Node"]["CapMap"]["service-host"][0].as_object().into_iter().flat_map(|it| it.values());
        let hosted = hosted.flat_map(list).map(|address| address.as_str().unwrap().parse().unwrap()).collect();
        Client { addresses: nets(&map["Node"]["Addresses"]), hosted, advertised, peers, filter, map }
    }

    /// The longest prefix wins. Exit nodes are not used for addresses of the tailnet.
    fn leads(&self, address: IpAddr, peer: u64) -> bool {
        let longest = |nets: &Vec<IpNet>| nets.iter().filter(|net| net.contains(&address)).map(IpNet::prefix_len).max();
        let Some(length) = self.peers.get(&peer).and_then(longest) else { return false };
        (length > 0 || !is_tailnet(address)) && self.peers.values().all(|nets| longest(nets) <= Some(length))
    }

    fn is_local(&self, address: IpAddr) -> bool {
        let is_forwarded = !is_tailnet(address) && !NOT_FORWARDED.iter().any(|net| net.contains(&address));
        let mut around = self.addresses.iter().chain(&self.advertised).filter(|net| net.contains(&address));
        self.hosted.contains(&address) || around.any(|net| net.prefix_len() > 0 || is_forwarded)
    }
}
