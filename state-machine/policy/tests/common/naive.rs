//! The reference implementation: evaluates a policy directly from its JSON, node by node and pair by pair. No classes;
//! it shares only the types of the tailnet with the compiler. Slow on purpose.
//!
//! Reads the policies from `rng.rs`: valid ones in the current spelling, with one address or prefix per host.
#![allow(dead_code, reason = "each test uses its own part")]

#[path = "naive_extensions.rs"]
mod extensions;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use ipnet::IpNet;
use policy::{PolicyNode, PolicyUser, Tailnet};
use serde_json::{Value, json};

const FILE_SEND: &str = "https://tailscale.com/cap/file-send";

pub struct Naive<'a> {
    /// `None`: no policy is set.
    pub policy: Option<&'a Value>,
    pub tailnet: &'a Tailnet,
}

/// A grant or an ACL in a common form.
struct Rule<'a> {
    src: Vec<&'a str>,
    /// Alias, and the ports of an ACL.
    dst: Vec<(&'a str, Option<&'a str>)>,
    /// Protocol and ports.
    ip: Vec<(Option<u8>, Vec<&'a str>)>,
    app: BTreeMap<String, Value>,
    via: Vec<&'a str>,
    postures: Vec<&'a str>,
}

fn words<'a>(value: &'a Value, field: &str) -> Vec<&'a str> {
    value[field].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

fn protocol(name: &str) -> Option<u8> {
    match name {
        "tcp" => Some(6),
        "udp" => Some(17),
        "icmp" => Some(1),
        _ => None,
    }
}

fn touches(a: &IpNet, b: &IpNet) -> bool {
    a.contains(&b.network()) || b.contains(&a.network())
}

fn is_exit(route: &IpNet) -> bool {
    route.prefix_len() == 0
}

/// Only the parts of the internet that the generator uses.
fn is_public(net: &IpNet) -> bool {
    ["8.0.0.0/8", "2001:db8::/32"].iter().any(|known| touches(&known.parse().unwrap(), net))
}

impl<'a> Naive<'a> {
    fn rules(&self) -> Vec<Rule<'a>> {
        let all = |ports| Rule {
            src: vec![if self.policy.is_some() { "*" } else { "autogroup:danger-all" }],
            dst: vec![("*", None)],
            ip: vec![(None, vec![ports])],
            app: BTreeMap::new(),
            via: vec![],
            postures: vec![],
        };
        let Some(policy) = self.policy else { return vec![all("*")] };
        if policy.get("acls").is_none() && policy.get("grants").is_none() {
            return vec![all("*")];
        }
        let mut rules = Vec::new();
        for grant in policy["grants"].as_array().into_iter().flatten() {
            let mut ip: Vec<(Option<u8>, Vec<&str>)> = Vec::new();
            for word in words(grant, "ip") {
                let (name, ports) = word.rsplit_once(':').unwrap_or(("", word));
                match ip.iter_mut().find(|(known, _)| *known == protocol(name)) {
                    Some((_, known)) => known.push(ports),
                    None => ip.push((protocol(name), vec![ports])),
                }
            }
            let app = grant["app"].as_object().into_iter().flatten().map(|(name, value)| {
                let is_taildrop = name.contains("tailscale.com/cap/file-");
                (if is_taildrop { FILE_SEND.to_owned() } else { name.clone() }, value.clone())
            });
            let dst = words(grant, "dst").into_iter().map(|word| (word, None)).collect();
            rules.push(Rule {
                src: words(grant, "src"),
                dst,
                ip,
                app: app.collect(),
                via: words(grant, "via"),
                postures: self.postures_of(grant),
            });
        }
        for acl in policy["acls"].as_array().into_iter().flatten() {
            let dst = words(acl, "dst").into_iter().map(|word| word.rsplit_once(':').unwrap());
            let dst = dst.map(|(word, ports)| (word, Some(ports))).collect();
            let ip = vec![(acl["proto"].as_str().and_then(protocol), vec![])];
            rules.push(Rule {
                src: words(acl, "src"),
                dst,
                ip,
                app: BTreeMap::new(),
                via: vec![],
                postures: self.postures_of(acl),
            });
        }
        rules
    }

    fn literal(&self, word: &str) -> Option<IpNet> {
        let host = self.policy.and_then(|policy| policy["hosts"][word].as_str());
        let text = host.unwrap_or(word);
        text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
    }

    fn user(&self, node: &PolicyNode) -> Option<&'a PolicyUser> {
        node.user.filter(|_| node.tags.is_empty()).and_then(|user| self.tailnet.users.get(&user)).map(|user| &**user)
    }

    fn is_user(&self, word: &str, user: &PolicyUser) -> bool {
        match word.strip_suffix('@') {
            _ if user.taken_names.contains(word.trim_end_matches('@')) => false,
            Some(name) => user.name == name,
            None => user.email == word || user.name == word,
        }
    }

    /// Whether an alias matches the node by its owner or by an address.
    fn means(&self, word: &str, node: &PolicyNode) -> bool {
        if word == "*" || word == "autogroup:danger-all" {
            return true;
        }
        if let Some(net) = self.literal(word) {
            return node.addresses().any(|address| net.contains(&address));
        }
        let user = self.user(node);
        match word {
            "autogroup:member" => node.tags.is_empty(),
            "autogroup:tagged" => !node.tags.is_empty(),
            "autogroup:internet" | "autogroup:self" => false,
            _ if word.starts_with("tag:") => node.tags.iter().any(|tag| tag == word),
            _ if word.starts_with("group:") => {
                let members = self.policy.map(|policy| words(&policy["groups"], word)).unwrap_or_default();
                user.is_some_and(|user| members.iter().any(|member| self.is_user(member, user)))
            }
            _ => user.is_some_and(|user| self.is_user(word, user)),
        }
    }

    fn is_source(&self, rule: &Rule, node: &PolicyNode) -> bool {
        self.is_named(rule, node) && self.meets(&rule.postures, node)
    }

    fn is_named(&self, rule: &Rule, node: &PolicyNode) -> bool {
        rule.src.iter().any(|word| self.means(word, node))
    }

    /// Whether the sources of a rule contain a part of a subnet.
    fn holds(&self, rule: &Rule, subnet: &IpNet) -> bool {
        !is_exit(subnet)
            && rule.src.iter().any(|word| match self.literal(word) {
                Some(net) => touches(&net, subnet),
                None => *word == "*" || *word == "autogroup:danger-all",
            })
    }

    /// Whether a rule covers a part of a route.
    fn leads(&self, rule: &Rule, router: &PolicyNode, route: &IpNet) -> bool {
        rule.dst.iter().any(|(word, _)| match (self.literal(word), *word) {
            (Some(net), _) if is_exit(route) => is_exit(&net),
            (Some(net), _) => touches(&net, route),
            (None, "*") => true,
            (None, "autogroup:internet") => is_exit(route) || (is_public(route) && self.is_connector(router)),
            _ => false,
        })
    }

    fn comes_in(&self, rule: &Rule, node: &PolicyNode) -> bool {
        self.is_source(rule, node) || self.subnets(node).iter().any(|route| self.holds(rule, route))
    }

    fn goes_out(&self, rule: &Rule, node: &PolicyNode) -> bool {
        if !rule.via.is_empty() {
            let tagged = node.tags.iter().any(|tag| rule.via.contains(&tag.as_str()));
            let will_learn =
                self.is_connector(node) && rule.dst.iter().any(|(word, _)| ["*", "autogroup:internet"].contains(word));
            return tagged && (will_learn || node.routes.iter().any(|route| self.leads(rule, node, route)));
        }
        if rule.dst.iter().any(|(word, _)| !self.hosted_addresses(word, node).is_empty()) {
            return true;
        }
        rule.dst.iter().any(|(word, _)| match (self.literal(word), *word) {
            (_, "autogroup:internet") => node.routes.iter().any(is_exit) || self.is_connector(node),
            (Some(net), _) => {
                self.means(word, node)
                    || node
                        .routes
                        .iter()
                        .any(|route| if is_exit(route) { is_public(&net) } else { touches(&net, route) })
            }
            _ => self.means(word, node),
        })
    }

    fn same_user(&self, a: &PolicyNode, b: &PolicyNode) -> bool {
        a.tags.is_empty() && b.tags.is_empty() && a.user.is_some() && a.user == b.user
    }

    pub fn sees(&self, viewer: &PolicyNode, peer: &PolicyNode) -> bool {
        let reaches = |from: &PolicyNode, to: &PolicyNode| {
            self.rules().iter().any(|rule| {
                let own = rule.dst.iter().any(|(word, _)| *word == "autogroup:self");
                (self.comes_in(rule, from) && self.goes_out(rule, to))
                    || (own && self.same_user(from, to) && self.is_source(rule, from))
            })
        };
        viewer.id != peer.id && (reaches(viewer, peer) || reaches(peer, viewer))
    }

    pub fn routes(&self, viewer: &PolicyNode, region: u32, router: &PolicyNode) -> Vec<IpNet> {
        let rules = self.rules();
        let offered = router.routes.iter().filter(|route| {
            let is_app_route = self.is_app_route(router, route);
            let plain = rules.iter().filter(|rule| rule.via.is_empty()).any(|rule| {
                (self.comes_in(rule, viewer) && self.leads(rule, router, route))
                    || (!is_app_route && self.holds(rule, route) && self.goes_out(rule, viewer))
            });
            let plain = plain || (!is_app_route && self.subnets(viewer).contains(route));
            let steering = rules
                .iter()
                .filter(|rule| !rule.via.is_empty() && self.comes_in(rule, viewer) && self.leads(rule, router, route));
            let tags: BTreeSet<&str> = steering.flat_map(|rule| rule.via.iter().copied()).collect();
            let steered = |node: &PolicyNode| {
                node.routes.contains(route)
                    && self.is_app_route(node, route) == is_app_route
                    && node.tags.iter().any(|tag| tags.contains(tag.as_str()))
            };
            if is_exit(route) {
                return plain || steered(router);
            }
            let primary = self.tailnet.primaries.get(*route).copied();
            let near = self.tailnet.regional_routers.get(&(region, **route)).cloned().unwrap_or_default();
            if plain {
                return near.first().copied().or(primary) == Some(router.id);
            }
            let candidates: Vec<&PolicyNode> =
                self.tailnet.nodes.values().map(|node| &**node).filter(|node| steered(node)).collect();
            let lasting = candidates.iter().find(|node| Some(node.id) == primary);
            let online = candidates.iter().find(|node| node.online);
            let near = near.iter().find_map(|id| candidates.iter().find(|node| node.id == *id));
            near.or(lasting).or(online).or(candidates.first()).is_some_and(|node| node.id == router.id)
        });
        offered.filter(|route| !self.takes_an_address(router, route)).copied().collect()
    }

    /// A list of sources as in packet filters.
    fn listed(&self, words: &[&str], keep: impl Fn(&PolicyNode) -> bool) -> BTreeSet<String> {
        let mut list = BTreeSet::new();
        for word in words {
            if *word == "autogroup:danger-all" {
                return BTreeSet::from(["*".to_owned()]);
            }
            if *word == "*" {
                let tailnet = ["100.64.0.0-100.115.91.255", "100.115.94.0-100.127.255.255", "fd7a:115c:a1e0::/48"];
                list.extend(tailnet.map(str::to_owned));
                let routes = self.tailnet.nodes.values().flat_map(|node| self.subnets(node));
                list.extend(routes.map(|route| spell(&route)));
            } else if let Some(net) = self.literal(word) {
                list.insert(spell(&net));
            } else {
                for node in self.tailnet.nodes.values().filter(|node| self.means(word, node) && keep(node)) {
                    list.extend(node.addresses().map(|address| address.to_string()));
                }
            }
        }
        list
    }

    fn own_list(&self, user: u64, keep: impl Fn(&PolicyNode) -> bool) -> BTreeSet<String> {
        let own = self.tailnet.nodes.values().filter(|node| node.tags.is_empty() && node.user == Some(user));
        let sources = own.filter(|node| keep(node));
        sources.flat_map(|node| node.addresses()).map(|address| address.to_string()).collect()
    }

    /// Rules as `{"src", "dst", "proto"}` or `{"src", "dsts", "caps"}`, with sorted lists.
    pub fn filter(&self, node: &PolicyNode) -> Vec<Value> {
        let mut list: Vec<NaiveRule> = Vec::new();
        for rule in self.rules() {
            let autogroup = |(word, ports): &(&str, Option<&str>)| ports.is_some() && word.starts_with("autogroup:");
            let own_first =
                rule.dst.first().is_some_and(|(word, _)| *word == "autogroup:self") && rule.dst.iter().all(autogroup);
            if own_first {
                self.own_rules(&rule, node, &mut list);
            }
            self.other_rules(&rule, node, &mut list);
            if !own_first {
                self.own_rules(&rule, node, &mut list);
            }
        }
        list.into_iter().filter_map(NaiveRule::finish).collect()
    }

    /// The rules for all targets except `autogroup:self`.
    fn other_rules(&self, rule: &Rule, node: &PolicyNode, list: &mut Vec<NaiveRule>) {
        let own: Vec<String> = node.addresses().map(|address| address.to_string()).collect();
        let sources =
            if rule.postures.is_empty() { self.listed(&rule.src, |_| true) } else { self.listed_under_posture(rule) };
        let routed = |net: &IpNet| {
            node.routes.iter().any(|route| if is_exit(route) { is_public(net) } else { touches(net, route) })
        };
        let through = rule.via.is_empty() || self.goes_out(rule, node);
        let only_own = !rule.dst.is_empty() && rule.dst.iter().all(|(word, _)| *word == "autogroup:self");
        for (protocol, ports) in &rule.ip {
            let mut targets = Vec::new();
            for (word, own_ports) in rule.dst.iter().filter(|_| through) {
                let ports: Vec<&str> = own_ports.map_or(ports.clone(), |ports| ports.split(',').collect());
                let mut ips: Vec<String> = match (self.literal(word), *word) {
                    (Some(net), _) => {
                        let mine = rule.via.is_empty() && self.means(word, node);
                        (mine || routed(&net)).then(|| spell(&net)).into_iter().collect()
                    }
                    (None, "*") => vec!["*".into()],
                    (None, "autogroup:internet") if node.routes.iter().any(is_exit) || self.is_connector(node) => {
                        vec!["internet".into()]
                    }
                    _ if rule.via.is_empty() && self.means(word, node) => own.clone(),
                    _ => vec![],
                };
                if rule.via.is_empty() && *word != "*" {
                    ips.extend(self.hosted_addresses(word, node).iter().map(ToString::to_string));
                }
                if !rule.via.is_empty() {
                    ips = ips.into_iter().flat_map(|ip| self.without_services(ip, node)).collect();
                }
                targets.extend(ips.iter().flat_map(|ip| ports.iter().map(move |ports| format!("{ip}:{ports}"))));
            }
            // Such rules have no position in filters that they do not concern.
            if !targets.is_empty() || (rule.via.is_empty() && !only_own) {
                join(list, &sources, *protocol, targets);
            }
        }
        let probes = ["0.0.0.0:53", "2000:::53"].map(str::to_owned);
        let has_probes = |known: &NaiveRule| matches!(known, NaiveRule::Network(src, _, dst) if *src == sources && dst.contains(&probes[0]));
        if self.resolves_for(rule, node) && !list.iter().any(has_probes) {
            join(list, &sources, Some(6), probes.into());
        }
        if !rule.app.is_empty() && rule.via.is_empty() {
            let inside = |net: &IpNet| node.addresses().filter(|ip| net.contains(ip)).map(IpNet::from).collect();
            let nets = |words: &[&str], routes: bool| -> Vec<IpNet> {
                let of = |word: &&str| match self.literal(word) {
                    Some(net) => {
                        let mut nets: Vec<IpNet> = inside(&net);
                        let subnet = node.routes.iter().any(|route| !is_exit(route) && touches(route, &net));
                        nets.extend(Some(net).filter(|_| routes && subnet));
                        nets
                    }
                    None if self.means(word, node) => node.addresses().map(IpNet::from).collect(),
                    None => vec![],
                };
                words.iter().flat_map(of).collect()
            };
            let targets: Vec<&str> = rule.dst.iter().map(|(word, _)| *word).collect();
            // Also for sources that match no node yet.
            let hosted = targets.iter().flat_map(|word| self.hosted_addresses(word, node)).map(IpNet::from);
            grant(list, &sources, hosted.chain(nets(&targets, true)).collect(), rule.app.clone());
            let back = self.listed(&targets, |_| true);
            if !back.is_empty() && self.meets(&rule.postures, node) {
                counterparts(list, rule, &back, &nets(&rule.src, false));
            }
        }
    }

    /// The rules for `autogroup:self`.
    fn own_rules(&self, rule: &Rule, node: &PolicyNode, list: &mut Vec<NaiveRule>) {
        let own: Vec<String> = node.addresses().map(|address| address.to_string()).collect();
        let Some(user) = node.user.filter(|_| node.tags.is_empty()) else { return };
        let own_targets = rule.dst.iter().filter(|(word, _)| *word == "autogroup:self");
        if own_targets.clone().next().is_none() {
            return;
        }
        let sources = self.own_list(user, |own| self.is_source(rule, own));
        for (protocol, ports) in &rule.ip {
            let ports =
                own_targets.clone().flat_map(|(_, own)| own.map_or(ports.clone(), |own| own.split(',').collect()));
            let targets: Vec<String> =
                ports.flat_map(|ports| own.iter().map(move |ip| format!("{ip}:{ports}"))).collect();
            let targets = if self.is_named(rule, node) { targets } else { vec![] };
            join(list, &sources, *protocol, targets);
        }
        if !rule.app.is_empty() && rule.via.is_empty() && self.is_named(rule, node) && !sources.is_empty() {
            let mine: Vec<IpNet> = node.addresses().map(IpNet::from).collect();
            grant(list, &sources, mine.clone(), rule.app.clone());
            if self.is_source(rule, node) {
                counterparts(list, rule, &self.own_list(user, |own| self.is_named(rule, own)), &mine);
            }
        }
    }

    pub fn attributes(&self, node: &PolicyNode) -> BTreeSet<String> {
        let entries = self.policy.and_then(|policy| policy["nodeAttrs"].as_array()).into_iter().flatten();
        let given = entries.filter(|entry| words(entry, "target").iter().any(|word| self.means(word, node)));
        let names = |entry: &'a Value| {
            let apps = entry["app"].as_object().into_iter().flatten().map(|(name, _)| name.as_str());
            words(entry, "attr").into_iter().chain(apps)
        };
        given.flat_map(names).map(str::to_owned).collect()
    }

    /// Rules as `{"from", "users", "check"}`.
    pub fn ssh(&self, node: &PolicyNode) -> Vec<Value> {
        let mut rules = Vec::new();
        for rule in self.policy.and_then(|policy| policy["ssh"].as_array()).into_iter().flatten() {
            let sources: Vec<&PolicyNode> = self
                .tailnet
                .nodes
                .values()
                .map(|node| &**node)
                .filter(|source| words(rule, "src").iter().any(|word| self.means(word, source)))
                .filter(|source| self.meets(&self.postures_of(rule), source))
                .collect();
            let names = words(rule, "users");
            let local: Vec<&str> = names.iter().filter_map(|name| name.strip_prefix("localpart:*@")).collect();
            let targets = words(rule, "dst");
            let others: Vec<&&str> = targets.iter().filter(|word| **word != "autogroup:self").collect();
            let mut users = BTreeMap::from([("root", "")]);
            for name in names.iter().filter(|name| !name.starts_with("localpart:")) {
                if *name == "autogroup:nonroot" {
                    users.insert("*", "=")
                } else {
                    users.insert(name, name)
                };
            }
            let mut add = |from: Vec<&PolicyNode>, user: Option<&PolicyUser>| {
                if from.is_empty() {
                    return;
                }
                let from: BTreeSet<String> =
                    from.iter().flat_map(|node| node.addresses()).map(|ip| ip.to_string()).collect();
                let check = rule["action"] == "check";
                rules.push(json!({"from": from, "users": users, "check": check}));
                let mail = user.and_then(|user| user.email.split_once('@'));
                if let Some((name, _)) = mail.filter(|(_, domain)| local.contains(domain)) {
                    rules.push(json!({"from": from, "users": {name: name}, "check": check}));
                }
            };
            let of_user = |user: u64| -> Vec<&PolicyNode> {
                sources.iter().copied().filter(|source| source.tags.is_empty() && source.user == Some(user)).collect()
            };
            let tagged =
                || -> Vec<&PolicyNode> { sources.iter().copied().filter(|source| !source.tags.is_empty()).collect() };
            let own_user = node.user.filter(|_| node.tags.is_empty());
            if let Some(user) = own_user.filter(|_| targets.contains(&"autogroup:self")) {
                add(of_user(user), self.user(node));
            }
            if others.iter().any(|word| self.means(word, node)) {
                if local.is_empty() {
                    add(sources.clone(), None);
                } else {
                    for (id, user) in &self.tailnet.users {
                        add(of_user(*id), Some(user));
                    }
                    add(tagged(), None);
                }
            } else if !local.is_empty() && !others.is_empty() && sources.iter().any(|source| source.id == node.id) {
                match own_user {
                    Some(user) => add(of_user(user), self.user(node)),
                    None => add(tagged(), None),
                }
            }
        }
        rules.sort_by_key(|rule| rule["check"] != true);
        rules
    }
}

/// A rule to which others are merged.
enum NaiveRule {
    Network(BTreeSet<String>, Option<u8>, Vec<String>),
    Grant(BTreeSet<String>, BTreeSet<String>, BTreeMap<String, Value>),
}

impl NaiveRule {
    fn finish(self) -> Option<Value> {
        match self {
            NaiveRule::Network(src, proto, mut dst) => {
                dst.sort();
                (!dst.is_empty()).then(|| json!({"src": src, "dst": dst, "proto": proto}))
            }
            NaiveRule::Grant(src, dsts, caps) => Some(json!({"src": src, "dsts": dsts, "caps": caps})),
        }
    }
}

/// Rules with equal sources and protocol are merged, at the position of the first one, even if that one does not apply.
fn join(list: &mut Vec<NaiveRule>, sources: &BTreeSet<String>, protocol: Option<u8>, targets: Vec<String>) {
    if sources.is_empty() {
        return;
    }
    let known = list.iter_mut().find_map(|rule| match rule {
        NaiveRule::Network(known, proto, dst) if known == sources && *proto == protocol => Some(dst),
        _ => None,
    });
    match known {
        Some(known) => known.extend(targets),
        None => list.push(NaiveRule::Network(sources.clone(), protocol, targets)),
    }
}

fn grant(list: &mut Vec<NaiveRule>, sources: &BTreeSet<String>, targets: Vec<IpNet>, caps: BTreeMap<String, Value>) {
    if !targets.is_empty() {
        list.push(NaiveRule::Grant(sources.clone(), targets.iter().map(ToString::to_string).collect(), caps));
    }
}

fn counterparts(list: &mut Vec<NaiveRule>, rule: &Rule, back: &BTreeSet<String>, mine: &[IpNet]) {
    for (name, other) in [("drive", "drive-sharer"), ("relay", "relay-target")] {
        if rule.app.contains_key(&format!("tailscale.com/cap/{name}")) {
            grant(list, back, mine.to_vec(), BTreeMap::from([(format!("tailscale.com/cap/{other}"), json!([]))]));
        }
    }
    if rule.app.contains_key(FILE_SEND) {
        let name = "https://tailscale.com/cap/file-sharing-target".to_owned();
        grant(list, back, mine.to_vec(), BTreeMap::from([(name, json!([]))]));
    }
}

fn spell(net: &IpNet) -> String {
    if net.prefix_len() == net.max_prefix_len() { net.addr().to_string() } else { net.to_string() }
}
