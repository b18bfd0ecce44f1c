//! Random tailnets and policies, the same for the same seed. Few names and prefixes, so that rules and routes meet.

use serde_json::{Value, json};
use state_machine::{AttributeValue, Command, NodeId};

use super::tailnet::{EXIT, Tailnet, prefixes};

const TAGS: [&str; 3] = ["tag:a", "tag:b", "tag:web"];
const ROUTES: [&str; 7] =
    ["10.1.0.0/16", "10.1.0.0/16", "10.1.2.0/24", "10.1.2.0/28", "10.2.0.0/16", "203.0.113.0/24", "fd00:1::/64"];
const PEOPLE: [&str; 5] = ["u1@", "u2@", "u3@example.com", "group:dev", "autogroup:member"];
const SERVICE_NAMES: [&str; 3] = ["svc:web", "svc:db", "svc:undefined"];
const POSTURES: [&str; 2] = ["posture:linux", "posture:managed"];
const NETS: [&str; 16] = [
    "10.0.0.0/8",
    "10.1.0.0/16",
    "10.1.2.0/24",
    "10.1.2.3",
    "10.2.0.0/17",
    "203.0.113.0/24",
    "8.8.8.0/24",
    "fd00:1::/64",
    "2001:db8::/32",
    "100.64.0.2",
    "100.64.1.1",
    "100.64.0.0/30",
    "fd7a:115c:a1e0::3",
    "ipset:holed",
    "ipset:mixed",
    "ipset:out",
];

/// An address on each side of every border that routes and rules draw outside the tailnet.
pub const OUTSIDE: [&str; 13] = [
    "10.1.2.3",
    "10.1.2.9",
    "10.1.2.200",
    "10.1.9.9",
    "10.2.0.1",
    "10.2.200.1",
    "203.0.113.5",
    "8.8.8.8",
    "1.1.1.1",
    "fd00:1::5",
    "fd00:9::5",
    "2001:db8::1",
    "2606:4700::1",
];

/// Protocol and port; 1 stands for the ICMP of both families.
pub const SERVICES: [(u8, u16); 9] =
    [(6, 22), (6, 85), (6, 443), (6, 5000), (17, 53), (17, 443), (132, 443), (47, 0), (1, 0)];

/// `guest` is named by no rule.
pub const LOCAL_USERS: [&str; 4] = ["root", "ubuntu", "u1", "guest"];

pub struct Generator(u64);

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    /// xorshift64*
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) as usize % limit
    }

    pub fn one_in(&mut self, cases: usize) -> bool {
        self.below(cases) == 0
    }

    pub fn one<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }

    fn some<T>(&mut self, most: usize, mut make: impl FnMut(&mut Generator) -> T) -> Vec<T> {
        (0..=self.below(most)).map(|_| make(self)).collect()
    }

    /// Without a policy.
    pub fn tailnet(&mut self) -> Tailnet {
        let mut tailnet = Tailnet::new();
        let users = ["u1", "u2", "u3"].map(|name| tailnet.user(name));
        tailnet.define("svc:web", 1, &["tcp:443"], &["tag:web"]);
        tailnet.define("svc:db", 2, &[], &[]);
        for number in 1..=4 + self.below(6) {
            let tags = if self.one_in(2) { self.some(2, |it| it.one(&TAGS)) } else { Vec::new() };
            let is_router = self.below(6) < if tags.is_empty() { 1 } else { 4 };
            let mut routes = if is_router { self.some(2, |it| it.one(&ROUTES)) } else { Vec::new() };
            if is_router && self.one_in(3) {
                routes.truncate(self.below(3));
                routes.extend(EXIT);
            }
            let user = Some(self.one(&users)).filter(|_| tags.is_empty());
            let node = tailnet.register(&format!("n{number}"), user, &tags, &routes);
            if !self.one_in(8) {
                tailnet.connect(node);
            }
            routes.retain(|_| !self.one_in(7));
            tailnet.must(Command::ApproveRoutes { node, routes: prefixes(&routes) });
            tailnet.describe(node, json!({"OS": self.one(&["linux", "linux", "windows"])}));
            if self.one_in(2) {
                tailnet.set_attribute(node, "custom:managed", AttributeValue::Bool(true), None);
            }
            if !tags.is_empty() {
                self.add_offers(&mut tailnet, node);
            }
            match self.below(25) {
                0 => tailnet.expire(node),
                1 => _ = tailnet.must(Command::SetNodeApproval { node, approved: false }),
                _ => {}
            }
        }
        if self.one_in(8) {
            tailnet.must(Command::SuspendUser { user: users[2] });
        }
        tailnet
    }

    fn add_offers(&mut self, tailnet: &mut Tailnet, node: NodeId) {
        if self.one_in(2) {
            tailnet.advertise_connector(node);
        }
        if self.one_in(3) {
            return;
        }
        let offers = self.some(3, |it| (it.one(&SERVICE_NAMES), it.one(&["*", "*", "tcp:443"]), !it.one_in(6)));
        tailnet.offer(node, &offers);
        for name in ["svc:web", "svc:db"].into_iter().filter(|_| self.one_in(2)) {
            tailnet.must(Command::SetServiceApproval { name: name.into(), node, approved: true });
        }
    }

    pub fn policy(&mut self) -> Value {
        let mut policy = json!({
            "groups": {"group:dev": ["u1@", "u2@"]},
            "tagOwners": {"tag:a": [], "tag:b": [], "tag:web": [], "tag:unused": []},
            "ipsets": {
                "ipset:holed": ["add 10.1.0.0/16", "remove 10.1.2.0/24"],
                "ipset:out": ["add autogroup:internet", "remove 8.8.8.0/24"],
                // Matches two nodes, each with another family.
                "ipset:mixed": ["100.64.0.1", "fd7a:115c:a1e0::2"],
            },
            "postures": {"posture:linux": ["node:os == 'linux'"], "posture:managed": ["custom:managed == true"]},
            "acls": [], "grants": [], "ssh": [], "nodeAttrs": [],
        });
        for _ in 0..2 + self.below(7) {
            self.add_entry(&mut policy);
        }
        policy
    }

    /// A small edit, as people make them: large ones hide a missed difference behind others.
    pub fn edited(&mut self, policy: &Value) -> Value {
        let mut policy = policy.clone();
        let section = self.one(&["acls", "grants", "grants", "ssh"]);
        let rules = policy[section].as_array_mut().unwrap();
        if rules.is_empty() || self.one_in(3) {
            self.add_entry(&mut policy);
            return policy;
        }
        let at = self.below(rules.len());
        match (section, self.below(5)) {
            (_, 0) => _ = rules.remove(at),
            ("acls" | "grants", 4) => rules[at]["srcPosture"] = json!([self.one(&POSTURES)]),
            ("acls", _) => rules[at]["dst"] = json!(["autogroup:member:*", "autogroup:tagged:*"]),
            ("ssh", _) => rules[at] = self.ssh_rule(),
            (_, 1) if !rules[at]["dst"].to_string().contains("svc:") => {
                rules[at]["via"] = json!(self.some(2, |it| it.one(&TAGS)))
            }
            (_, 2) => rules[at]["ip"] = self.traffic(),
            _ => rules[at]["dst"] = json!([self.one(&NETS)]),
        }
        policy
    }

    fn add_entry(&mut self, policy: &mut Value) {
        let (section, mut entry) = match self.below(27) {
            0 => ("acls", json!({"action": "accept", "src": ["*"], "dst": [self.one(&["*:*", "*:22"])]})),
            1..=3 => ("acls", self.acl()),
            4..=10 => ("grants", self.grant()),
            11..=13 => {
                let port = json!({"src": ["*"], "dst": ["autogroup:member", "autogroup:tagged"], "ip": ["tcp:22"]});
                policy["grants"].as_array_mut().unwrap().extend(self.one_in(2).then_some(port));
                ("ssh", self.ssh_rule())
            }
            14 => {
                let target = self.one(&["*", "tag:a", "u1@", "autogroup:member"]);
                ("nodeAttrs", json!({"target": [target], "attr": [self.one(&["disable-ipv4", "custom:x"])]}))
            }
            15 | 16 => {
                let (subnets, via) = ([self.one(&ROUTES), "10.1.0.0/16"], [self.one(&TAGS)]);
                ("grants", json!({"src": [self.one(&PEOPLE)], "dst": subnets, "ip": self.traffic(), "via": via}))
            }
            // Shows the exit nodes without giving their routes.
            17 => ("grants", json!({"src": ["autogroup:member"], "dst": ["8.8.8.0/24"], "ip": ["*"]})),
            18 | 19 => {
                policy["autoApprovers"]["routes"] = json!({"10.0.0.0/8": TAGS});
                policy["autoApprovers"]["exitNode"] = json!([self.one(&TAGS)]);
                return;
            }
            20 => {
                policy["autoApprovers"]["services"] = json!({self.one(&["svc:db", "tag:web"]): TAGS});
                return;
            }
            21..=23 => {
                let (source, service) = (self.one(&["*", "u1@", "autogroup:member"]), self.one(&SERVICE_NAMES));
                ("grants", json!({"src": [source], "dst": [service], "ip": self.traffic()}))
            }
            24 | 25 => {
                let browse = json!({"src": [self.one(&PEOPLE)], "dst": ["autogroup:internet"], "ip": self.traffic()});
                policy["grants"].as_array_mut().unwrap().push(browse);
                let name = format!("app{}", policy["nodeAttrs"].as_array().unwrap().len());
                let app = json!({"name": name, "connectors": [self.one(&TAGS)], "domains": ["*.example.com"]});
                ("nodeAttrs", json!({"target": ["*"], "app": {"tailscale.com/app-connectors": [app]}}))
            }
            _ if self.one_in(3) => {
                policy["defaultSrcPosture"] = json!([self.one(&POSTURES)]);
                return;
            }
            _ => {
                let taildrop = json!({"https://tailscale.com/cap/file-send": []});
                ("grants", json!({"src": [self.one(&PEOPLE)], "dst": [self.one(&PEOPLE)], "app": taildrop}))
            }
        };
        if matches!(section, "acls" | "grants") && self.one_in(6) {
            entry["srcPosture"] = json!(self.some(2, |it| it.one(&POSTURES)));
        }
        policy[section].as_array_mut().unwrap().push(entry);
    }

    fn ends(&mut self) -> (Vec<&'static str>, Vec<&'static str>) {
        let mut targets = self.some(2, |it| match it.below(10) {
            0 => "*",
            1 | 2 => "autogroup:internet",
            3 => it.one(&PEOPLE),
            4 => it.one(&TAGS),
            _ => it.one(&NETS),
        });
        if self.one_in(8) {
            targets.push("autogroup:self");
            return (self.some(2, |it| it.one(&PEOPLE)), targets);
        }
        let sources = self.some(2, |it| match it.below(10) {
            0 | 1 => it.one(&["*", "*", "autogroup:danger-all", "autogroup:tagged"]),
            2 | 3 => it.one(&TAGS),
            4..=6 => it.one(&PEOPLE),
            _ => it.one(&NETS),
        });
        (sources, targets)
    }

    fn acl(&mut self) -> Value {
        let (sources, targets) = self.ends();
        let protocol = self.one(&["", "", "tcp", "udp", "icmp", "gre"]);
        let ports = if matches!(protocol, "icmp" | "gre") { &["*"][..] } else { &["*", "22", "53,443", "80-90"] };
        let targets: Vec<String> = targets.iter().map(|target| format!("{target}:{}", self.one(ports))).collect();
        json!({"action": "accept", "proto": protocol, "src": sources, "dst": targets})
    }

    fn traffic(&mut self) -> Value {
        json!(self.some(2, |it| it.one(&["*", "*", "22", "tcp:443", "udp:53", "icmp:*", "80-90", "sctp:443"])))
    }

    fn grant(&mut self) -> Value {
        let (sources, targets) = self.ends();
        let mut grant = json!({"src": sources, "dst": targets, "ip": self.traffic()});
        if self.one_in(3) {
            grant["via"] = json!(self.some(2, |it| it.one(&TAGS)));
        } else if self.one_in(3) && !targets.contains(&"autogroup:internet") {
            let name = self.one(&["example.com/cap/x", "tailscale.com/cap/drive"]);
            grant["app"] = json!({name: [{"level": self.below(2)}]});
        }
        grant
    }

    fn ssh_rule(&mut self) -> Value {
        let users = self.some(2, |it| it.one(&["root", "autogroup:nonroot", "ubuntu", "localpart:*@example.com"]));
        let mut rule = json!({
            "action": self.one(&["accept", "accept", "check"]),
            "src": [self.one(&PEOPLE)],
            "dst": [self.one(&["autogroup:self", "autogroup:tagged", "tag:a"])],
            "users": users,
        });
        if self.one_in(4) {
            rule["recorder"] = json!([self.one(&["tag:web", "tag:unused"])]);
            rule["enforceRecorder"] = json!(self.one_in(2));
        }
        if self.one_in(5) {
            rule["acceptEnv"] = json!(["LANG"]);
        }
        rule
    }
}
