//! Random policies and tailnets, the same for the same seed.
#![allow(dead_code, reason = "each test uses its own part")]

use std::sync::Arc;

use policy::{AttributeValue, PolicyNode, PolicyService, PolicyUser, PostureAttributes, Tailnet, UserRole};
use serde_json::{Map, Value, json};

pub struct TestRng(u64);

const TAGS: [&str; 4] = ["tag:web", "tag:db", "tag:router", "tag:exit"];
const ROUTES: [&str; 5] = ["10.1.0.0/16", "10.1.2.0/24", "10.2.0.0/16", "192.168.1.0/24", "fd00:1::/64"];
/// The last is never defined.
pub const SERVICES: [&str; 3] = ["svc:db", "svc:web", "svc:gone"];
const APP_ROUTES: [&str; 6] =
    ["100.64.1.1/32", "8.8.8.8/32", "8.8.4.4/32", "8.8.0.0/16", "10.1.2.3/32", "2001:db8::1/128"];
const POSTURES: [&str; 3] = ["posture:a", "posture:b", "posture:c"];
const CONDITIONS: [&str; 13] = [
    "node:os == 'linux'",
    "node:os != 'windows'",
    "node:os IN ['macos', 'linux']",
    "node:os NOT IN ['macos']",
    "node:tsVersion >= '1.98'",
    "node:tsVersion < '1.100.0'",
    "node:tsReleaseTrack == 'stable'",
    "custom:managed == true",
    "custom:managed != false",
    "custom:managed IS SET",
    "custom:managed NOT SET",
    "custom:score > 50",
    "custom:score <= 50",
];

impl TestRng {
    pub fn new(seed: u64) -> TestRng {
        TestRng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    /// xorshift64*
    pub fn roll(&mut self, sides: u64) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) % sides
    }

    pub fn one<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.roll(of.len() as u64) as usize]
    }

    fn some<T: Copy>(&mut self, of: &[T], most: u64) -> Vec<T> {
        let count = 1 + self.roll(most);
        (0..count).map(|_| self.one(of)).collect()
    }

    pub fn tailnet(&mut self) -> Tailnet {
        let mut tailnet = Tailnet::default();
        for id in 1..=3 + self.roll(3) {
            tailnet.users.insert(id, Arc::new(self.user(id)));
        }
        for id in 1..=2 + self.roll(14) {
            let node = self.node(id, &tailnet);
            put(&mut tailnet, node);
        }
        tailnet
    }

    pub fn user(&mut self, id: u64) -> PolicyUser {
        let domain = self.one(&["example.com", "example.com", "example.org"]);
        let email = if self.roll(5) == 0 { String::new() } else { format!("u{id}@{domain}") };
        PolicyUser { id, name: format!("u{id}"), email, role: UserRole::Admin, ..PolicyUser::default() }
    }

    pub fn node(&mut self, id: u64, tailnet: &Tailnet) -> PolicyNode {
        let users: Vec<u64> = tailnet.users.keys().copied().collect();
        let mut tags: Vec<String> = match self.roll(5) {
            0 | 1 => self.some(&TAGS, 2).into_iter().map(str::to_owned).collect(),
            _ => vec![],
        };
        tags.sort();
        tags.dedup();
        let mut routes: Vec<ipnet::IpNet> = match self.roll(4) {
            0 => self.some(&ROUTES, 3).into_iter().map(|route| route.parse().unwrap()).collect(),
            _ => vec![],
        };
        if self.roll(8) == 0 {
            routes.extend(["0.0.0.0/0", "::/0"].map(|route| route.parse::<ipnet::IpNet>().unwrap()));
        }
        routes.sort();
        routes.dedup();
        let user = Some(self.one(&users)).filter(|_| tags.is_empty());
        let low = id as u16;
        PolicyNode {
            id,
            user,
            tags,
            ipv4: Some(std::net::Ipv4Addr::from_bits(0x6440_0000 + u32::from(low))),
            ipv6: Some(std::net::Ipv6Addr::new(0xfd7a, 0x115c, 0xa1e0, 0, 0, 0, 0, low)),
            online: routes.is_empty() || self.roll(4) > 0,
            routes,
            ..PolicyNode::default()
        }
    }

    fn source(&mut self) -> String {
        match self.roll(12) {
            0 => "*".into(),
            1 => "autogroup:member".into(),
            2 => "autogroup:tagged".into(),
            3 | 4 => self.one(&TAGS).into(),
            5 | 6 => self.one(&["group:a", "group:b", "group:none"]).into(),
            7 | 8 => self.person(),
            9 => self.one(&["office", "box", "fd7a:115c:a1e0::3"]).into(),
            10 => self.one(&["10.1.0.0/16", "100.64.0.2", "100.64.0.0/30", "192.168.1.7"]).into(),
            _ => self.one(&["autogroup:danger-all", "autogroup:member"]).into(),
        }
    }

    fn person(&mut self) -> String {
        self.one(&["u1@", "u2@", "u3@example.com", "u1@example.com", "u2@example.org", "nobody@"]).into()
    }

    fn target(&mut self) -> String {
        match self.roll(12) {
            0 => "*".into(),
            1 => "autogroup:internet".into(),
            2 => self.one(&["8.8.8.0/24", "2001:db8::1"]).into(),
            3 => self.one(&["10.0.0.0/8", "10.1.2.3", "192.168.0.0/16", "fd00:1::/64", "100.64.0.0/29"]).into(),
            _ => match self.source().as_str() {
                "autogroup:danger-all" => "autogroup:tagged".into(),
                word => word.to_owned(),
            },
        }
    }

    fn people(&mut self) -> Vec<String> {
        (0..=self.roll(2))
            .map(|_| if self.roll(2) == 0 { self.person() } else { self.one(&["group:a", "autogroup:member"]).into() })
            .collect()
    }

    fn sources(&mut self, own: bool) -> Vec<String> {
        if own {
            return self.people();
        }
        (0..=self.roll(3)).map(|_| self.source()).collect()
    }

    fn acl(&mut self) -> Value {
        let own = self.roll(6) == 0;
        let mut dst: Vec<String> = (0..=self.roll(2)).map(|_| self.target()).collect();
        match (own, self.roll(3)) {
            (false, _) => {}
            (true, 0) => {
                dst = vec!["autogroup:self".into(), self.one(&["autogroup:member", "autogroup:tagged"]).into()]
            }
            (true, 1) => dst = vec!["autogroup:self".into()],
            (true, _) => dst.push("autogroup:self".into()),
        }
        if self.roll(10) == 0 {
            dst.push(self.one(&["0.0.0.0/0", "::/0"]).into());
        }
        let proto = self.one(&["", "", "tcp", "udp", "icmp"]);
        let ports = if proto == "icmp" { &["*"][..] } else { &["*", "22", "80,443", "1000-2000"] };
        let dst: Vec<String> = dst.into_iter().map(|word| format!("{word}:{}", self.one(ports))).collect();
        let mut acl = json!({"action": "accept", "src": self.sources(own), "dst": dst});
        if !proto.is_empty() {
            acl["proto"] = json!(proto);
        }
        acl
    }

    fn grant(&mut self) -> Value {
        let own = self.roll(6) == 0;
        let mut dst: Vec<String> = (0..=self.roll(2)).map(|_| self.target()).collect();
        if own {
            dst.push("autogroup:self".into());
        }
        let app = self.roll(3) == 0 && !dst.iter().any(|word| word == "autogroup:internet");
        let mut grant = json!({"src": self.sources(own), "dst": dst});
        if !app || self.roll(2) == 0 {
            grant["ip"] = json!(self.some(&["*", "22", "tcp:443", "udp:53", "icmp:*", "80-90", "tcp:22"], 3));
        }
        if app {
            let mut caps = Map::new();
            for name in self.some(&["example.com/cap/x", "tailscale.com/cap/drive", "tailscale.com/cap/relay"], 2) {
                caps.insert(name.into(), json!([{"v": self.roll(3)}]));
            }
            grant["app"] = Value::Object(caps);
        }
        if self.roll(3) == 0 {
            grant["via"] = json!(self.some(&["tag:router", "tag:exit"], 2));
            let ways = ["10.1.0.0/16", "10.0.0.0/8", "192.168.1.0/24", "autogroup:internet"];
            let leads = self.some(&ways[..if app { 3 } else { 4 }], 2);
            grant["dst"] = json!(leads);
        }
        grant
    }

    fn shell(&mut self) -> Value {
        let users = self.some(&["root", "autogroup:nonroot", "ubuntu", "localpart:*@example.com"], 3);
        let action = self.one(&["accept", "accept", "check"]);
        let (src, dst) = match self.roll(4) {
            0 => (self.people(), vec!["autogroup:self"]),
            1 => (self.people(), vec!["autogroup:self", "tag:web"]),
            2 => (vec!["tag:web".into(), "autogroup:member".into()], vec!["tag:db", "autogroup:tagged"]),
            _ => (self.people(), self.some(&TAGS, 2)),
        };
        json!({"action": action, "src": src, "dst": dst, "users": users})
    }

    pub fn policy(&mut self) -> Value {
        let owners: Map<String, Value> = TAGS.iter().map(|tag| ((*tag).to_owned(), json!(["u1@"]))).collect();
        let mut policy = json!({
            "groups": {"group:a": ["u1@", "u2@example.com"], "group:b": ["u3@example.com", "u2@"], "group:none": []},
            "hosts": {"office": "10.1.0.0/16", "box": "100.64.0.3"},
            "tagOwners": owners,
        });
        if self.roll(4) > 0 {
            policy["acls"] = (0..self.roll(6)).map(|_| self.acl()).collect();
        }
        if self.roll(3) > 0 {
            policy["grants"] = (0..self.roll(5)).map(|_| self.grant()).collect();
        }
        if self.roll(3) > 0 {
            policy["ssh"] = (0..self.roll(4)).map(|_| self.shell()).collect();
        }
        let entry = |rng: &mut TestRng| {
            let target = rng.some(&["*", "tag:web", "autogroup:member", "group:b", "u1@", "box", "10.1.0.0/16"], 2);
            let attributes = ["drive:share", "custom:x", "nextdns:aa11", "nextdns:bb22", "nextdns:no-device-info"];
            json!({"target": target, "attr": rng.some(&attributes, 2)})
        };
        if self.roll(2) == 0 {
            policy["nodeAttrs"] = (0..self.roll(3)).map(|_| entry(self)).collect();
        }
        policy
    }

    /// A policy that also has services, postures, app connectors and Taildrop. Older editions refuse it.
    pub fn third_edition_policy(&mut self) -> Value {
        let mut policy = self.policy();
        if self.roll(4) > 0 {
            let mut grants = policy["grants"].as_array().cloned().unwrap_or_default();
            grants.extend((0..=self.roll(4)).map(|_| self.third_edition_grant()));
            policy["grants"] = json!(grants);
            let dst = format!("{}:{}", self.one(&SERVICES), self.one(&["443", "*"]));
            let acl = json!({"action": "accept", "src": self.sources(false), "dst": [dst]});
            if let Some(acls) = policy.get_mut("acls").and_then(Value::as_array_mut) {
                acls.push(acl);
            }
        }
        if self.roll(3) > 0 {
            self.add_postures(&mut policy);
        }
        let mut entries = policy["nodeAttrs"].as_array().cloned().unwrap_or_default();
        for name in ["git", "wiki"].into_iter().take(self.roll(3) as usize) {
            let connectors = self.some(&["tag:router", "tag:exit", "*"], 2);
            let app = json!({"name": name, "connectors": connectors, "domains": [format!("*.{name}.example.org")]});
            let target = self.one(&["*", "*", "autogroup:tagged", "tag:router"]);
            entries.push(json!({"target": [target], "app": {"tailscale.com/app-connectors": [app]}}));
        }
        policy["nodeAttrs"] = json!(entries);
        let key = self.one(&["svc:web", "svc:db", "tag:web"]);
        policy["autoApprovers"] = json!({"services": {key: self.some(&["tag:web", "tag:db", "autogroup:tagged"], 2)}});
        policy
    }

    fn third_edition_grant(&mut self) -> Value {
        let own = self.roll(6) == 0;
        let mut grant = json!({"src": self.sources(own)});
        let ip = self.some(&["*", "tcp:443", "udp:53"], 2);
        match self.roll(6) {
            _ if own => grant["dst"] = json!(["autogroup:self"]),
            0..=2 => grant["dst"] = json!([self.one(&SERVICES), self.one(&["svc:web", "100.64.1.0/24", "tag:db"])]),
            3 => {
                grant["dst"] = json!([self.one(&["tag:router", "autogroup:member", "8.8.8.0/24", "10.1.2.0/24", "*"])])
            }
            through => {
                let via = if through == 4 { vec![] } else { self.some(&["tag:router", "tag:exit"], 2) };
                let dst = self.one(&["autogroup:internet", "autogroup:internet", "8.8.8.0/24", "*"]);
                return json!({"src": grant["src"], "dst": [dst], "ip": ip, "via": via});
            }
        }
        let taildrop = ["tailscale.com/cap/file-send", "https://tailscale.com/cap/file-sharing-target"];
        match self.roll(4) {
            0 => grant["app"] = json!({self.one(&taildrop): [{}]}),
            1 => grant["app"] = json!({"example.com/cap/x": [{}]}),
            _ => grant["ip"] = json!(ip),
        }
        grant
    }

    fn add_postures(&mut self, policy: &mut Value) {
        for name in POSTURES {
            let conditions = self.some(&CONDITIONS, 2);
            policy["postures"][name] = match self.roll(6) {
                0 => json!({"assertions": conditions, "onFailure": {"endUserMessage": "Ask the help desk."}}),
                1 => json!({"assertions": conditions, "onFailure": {"showAlerts": []}}),
                _ => json!(conditions),
            };
        }
        if self.roll(3) == 0 {
            policy["defaultSrcPosture"] = json!(self.some(&POSTURES, 2));
        }
        for section in ["grants", "acls", "ssh"] {
            for rule in policy.get_mut(section).and_then(Value::as_array_mut).into_iter().flatten() {
                if self.roll(2) == 0 {
                    rule["srcPosture"] = json!(self.some(&POSTURES, 2));
                }
            }
        }
    }

    /// A tailnet that also has services, their hosts, connectors and attributes.
    pub fn third_edition_tailnet(&mut self) -> Tailnet {
        let mut tailnet = self.tailnet();
        for name in &SERVICES[..2] {
            tailnet.services.insert((*name).to_owned(), Arc::new(self.service(name)));
        }
        for id in 1..=tailnet.nodes.len() as u64 {
            let node = self.third_edition_node(id, &tailnet);
            put(&mut tailnet, node);
        }
        tailnet
    }

    pub fn service(&mut self, name: &str) -> PolicyService {
        let low = if name == SERVICES[0] { 1 } else { 2 };
        PolicyService {
            name: name.to_owned(),
            tags: self.some(&TAGS, 2).into_iter().skip(self.roll(2) as usize).map(str::to_owned).collect(),
            ipv4: Some([100, 64, self.one(&[1, 2]), low].into()),
            ipv6: Some(std::net::Ipv6Addr::new(0xfd7a, 0x115c, 0xa1e0, 0, 0, 0, 1, low.into())),
        }
    }

    pub fn third_edition_node(&mut self, id: u64, tailnet: &Tailnet) -> PolicyNode {
        let mut node = self.node(id, tailnet);
        if node.is_tagged() {
            node.hosts = SERVICES[..2].iter().filter(|_| self.roll(3) == 0).map(ToString::to_string).collect();
        }
        node.app_connector = self.roll(2) == 0;
        if node.app_connector {
            self.learn(&mut node);
        }
        node.posture = self.attributes();
        node
    }

    /// Changes the routes that a node has as a connector.
    pub fn learn(&mut self, node: &mut PolicyNode) {
        node.routes.retain(|route| !APP_ROUTES.contains(&route.to_string().as_str()));
        let learned = APP_ROUTES.iter().filter(|_| self.roll(3) == 0);
        node.routes.extend(learned.map(|route| route.parse::<ipnet::IpNet>().unwrap()));
        node.routes.sort();
    }

    pub fn attributes(&mut self) -> PostureAttributes {
        let os = self.one(&["linux", "linux", "macOS", "windows", ""]);
        let hostinfo = json!({"OS": os, "IPNVersion": self.one(&["1.96.4-t1", "1.98.0", "1.99.7-dev", "1.102.5", ""])});
        let managed =
            self.one(&[json!(true), json!(true), json!(false), json!("true"), Value::Null].each_ref()).clone();
        let custom = [("custom:managed", managed), ("custom:score", json!(self.one(&[9, 50, 100])))];
        let value = |(name, value): (&str, Value)| {
            Some((name.to_owned(), serde_json::from_value::<AttributeValue>(value).ok()?))
        };
        PostureAttributes::new(&hostinfo.to_string(), custom.into_iter().filter_map(value).collect())
    }
}

/// Adds a node; the lowest id is the primary of a route.
pub fn put(tailnet: &mut Tailnet, node: PolicyNode) {
    let id = node.id;
    tailnet.nodes.insert(id, Arc::new(node));
    elect(tailnet);
}

pub fn elect(tailnet: &mut Tailnet) {
    let mut primaries = imbl::OrdMap::new();
    for (id, node) in &tailnet.nodes {
        for route in node.routes.iter().filter(|route| route.prefix_len() > 0) {
            if !primaries.contains_key(route) {
                primaries.insert(*route, *id);
            }
        }
    }
    if primaries != tailnet.primaries {
        tailnet.primaries = primaries;
    }
}
