//! The reference implementation of postures, services and app connectors.

use std::{collections::BTreeSet, net::IpAddr};

use ipnet::IpNet;
use policy::{AttributeValue, PolicyNode, PolicyService, PostureFailure, Ranges};
use serde_json::Value;

use super::{Naive, Rule, is_exit, is_public, spell, words};

impl<'a> Naive<'a> {
    /// The postures of a grant, an ACL or an SSH rule.
    pub(super) fn postures_of(&self, rule: &'a Value) -> Vec<&'a str> {
        let own = words(rule, "srcPosture");
        if own.is_empty() { words(self.policy.unwrap(), "defaultSrcPosture") } else { own }
    }

    fn failure(&self, name: &str, node: &PolicyNode) -> Option<PostureFailure> {
        let postures = &self.policy.unwrap()["postures"];
        let all = [words(postures, name), words(&postures[name], "assertions")].concat();
        let conditions: Vec<String> = all.into_iter().filter(|text| !holds(text, node)).map(str::to_owned).collect();
        let message = postures[name]["onFailure"]["endUserMessage"].as_str().map(str::to_owned);
        (!conditions.is_empty()).then(|| PostureFailure { posture: name.to_owned(), conditions, message })
    }

    pub(super) fn meets(&self, postures: &[&str], node: &PolicyNode) -> bool {
        postures.is_empty() || postures.iter().any(|name| self.failure(name, node).is_none())
    }

    /// The postures that keep the node out of a rule whose sources name it, sorted by name.
    pub fn posture_failures(&self, node: &PolicyNode) -> Vec<PostureFailure> {
        let Some(policy) = self.policy else { return Vec::new() };
        let rules = ["grants", "acls", "ssh"].into_iter().filter_map(|section| policy[section].as_array()).flatten();
        let naming = rules.filter(|rule| words(rule, "src").iter().any(|word| self.means(word, node)));
        let unmet = naming.map(|rule| self.postures_of(rule)).filter(|postures| !self.meets(postures, node));
        let names: BTreeSet<&str> = unmet.flatten().collect();
        let is_shown = |name: &&str| policy["postures"][name]["onFailure"]["showAlerts"] != serde_json::json!([]);
        names.into_iter().filter(is_shown).filter_map(|name| self.failure(name, node)).collect()
    }

    /// The sources of a rule with postures, as in packet filters.
    pub(super) fn listed_under_posture(&self, rule: &Rule) -> BTreeSet<String> {
        let (mut list, mut nets) = (BTreeSet::new(), Vec::new());
        for word in &rule.src {
            for node in self.nodes().filter(|node| self.means(word, node) && self.meets(&rule.postures, node)) {
                let is_meant = |address: &IpAddr| self.literal(word).is_none_or(|net| net.contains(address));
                list.extend(node.addresses().filter(is_meant).map(|address| address.to_string()));
            }
            match *word {
                "*" => nets.extend(self.nodes().flat_map(|node| self.subnets(node))),
                "autogroup:danger-all" => nets.extend(["0.0.0.0/0", "::/0"].map(|net| net.parse::<IpNet>().unwrap())),
                word => nets.extend(self.literal(word)),
            }
        }
        let ranges = |words: &[&str]| Ranges::of_words(&words.iter().map(ToString::to_string).collect::<Vec<_>>());
        let of_nodes = ranges(&["100.64.0.0/10", "fd7a:115c:a1e0::/48"]).without(&ranges(&["fd7a:115c:a1e0:b1a::/64"]));
        list.extend(Ranges::of(&nets).without(&of_nodes).prefixes().iter().map(spell));
        list
    }

    fn nodes(&self) -> impl Iterator<Item = &'a PolicyNode> {
        self.tailnet.nodes.values().map(|node| &**node)
    }

    /// The addresses of a service that a destination names.
    fn named_addresses(&self, word: &str, service: &PolicyService) -> Vec<IpAddr> {
        let is_named = word == "*" || word == service.name || service.tags.iter().any(|tag| tag == word);
        let is_inside = |address: &IpAddr| self.literal(word).is_some_and(|net| net.contains(address));
        service.addresses().filter(|address| is_named || is_inside(address)).collect()
    }

    /// The same for all services of a host.
    pub(super) fn hosted_addresses(&self, word: &str, host: &PolicyNode) -> Vec<IpAddr> {
        let services = host.hosts.iter().filter_map(|name| self.tailnet.services.get(name));
        services.flat_map(|service| self.named_addresses(word, service)).collect()
    }

    /// A destination in the filter of a node, without the addresses of its services.
    pub(super) fn without_services(&self, word: String, host: &PolicyNode) -> Vec<String> {
        let all = Ranges::of_words(std::slice::from_ref(&word));
        let hosted: Vec<IpNet> = self.hosted_addresses("*", host).into_iter().map(IpNet::from).collect();
        let rest = all.without(&Ranges::of(&hosted));
        if rest == all { vec![word] } else { rest.prefixes().iter().map(spell).collect() }
    }

    /// Whether a route would take the address of a service or, through a connector, one of the tailnet's own.
    pub(super) fn takes_an_address(&self, router: &PolicyNode, route: &IpNet) -> bool {
        let is_inside =
            ["100.64.0.0/10", "fd7a:115c:a1e0::/48"].iter().any(|net| net.parse::<IpNet>().unwrap().contains(route));
        let mut of_services = self.tailnet.services.values().flat_map(|service| service.addresses());
        (is_inside && self.is_app_route(router, route)) || of_services.any(|address| IpNet::from(address) == *route)
    }

    /// The names of the services that a node may connect to.
    pub fn services(&self, viewer: &PolicyNode) -> Vec<String> {
        let mut rules = self.rules();
        rules.retain(|rule| rule.via.is_empty() && !rule.ip.is_empty() && self.comes_in(rule, viewer));
        let targets = || rules.iter().flat_map(|rule| &rule.dst);
        let services = self.tailnet.services.values();
        let open =
            services.filter(|service| targets().any(|(word, _)| !self.named_addresses(word, service).is_empty()));
        open.map(|service| service.name.clone()).collect()
    }

    /// Each app with the targets of its entry.
    fn all_apps(&self) -> impl Iterator<Item = (&'a Value, Vec<&'a str>)> {
        let entries = self.policy.and_then(|policy| policy["nodeAttrs"].as_array()).into_iter().flatten();
        entries.flat_map(|entry| {
            let apps = entry["app"]["tailscale.com/app-connectors"].as_array().into_iter().flatten();
            apps.map(|app| (app, words(entry, "target")))
        })
    }

    fn connects(&self, (app, targets): &(&Value, Vec<&str>), node: &PolicyNode) -> bool {
        let is_one = |words: &[&str]| words.iter().any(|word| self.means(word, node));
        node.app_connector && !node.tags.is_empty() && is_one(&words(app, "connectors")) && is_one(targets)
    }

    pub fn is_connector(&self, node: &PolicyNode) -> bool {
        node.app_connector && self.all_apps().any(|app| self.connects(&app, node))
    }

    pub(super) fn is_app_route(&self, node: &PolicyNode, route: &IpNet) -> bool {
        let is_single = route.prefix_len() == route.max_prefix_len();
        !is_exit(route) && (is_single || is_public(route)) && self.is_connector(node)
    }

    /// The routes of a node that can be sources.
    pub(super) fn subnets(&self, node: &PolicyNode) -> Vec<IpNet> {
        node.routes.iter().filter(|route| !is_exit(route) && !self.is_app_route(node, route)).copied().collect()
    }

    /// Whether a node answers the DNS queries of a rule's sources.
    pub(super) fn resolves_for(&self, rule: &Rule, node: &PolicyNode) -> bool {
        let has_dns = |list: &str| list.split(',').any(|ports| ports == "*" || ports == "53");
        let opens = |(word, own_ports): &(&str, Option<&str>)| match *word {
            "*" | "autogroup:internet" => {
                rule.ip.iter().any(|(protocol, _)| *protocol != Some(1))
                    && (rule.via.is_empty() || rule.via.iter().any(|tag| self.means(tag, node)))
            }
            word => {
                let mut traffic = rule.ip.iter().filter(|(protocol, _)| *protocol != Some(1));
                rule.via.is_empty()
                    && self.means(word, node)
                    && traffic.any(|(_, ports)| ports.iter().copied().chain(*own_ports).any(has_dns))
            }
        };
        self.is_connector(node) && rule.dst.iter().any(opens)
    }

    /// The names of the apps that a node may use, each with its connectors.
    pub fn apps(&self, viewer: &PolicyNode) -> Vec<(String, Vec<u64>)> {
        let mut rules = self.rules();
        rules.retain(|rule| self.is_source(rule, viewer) && !self.is_connector(viewer));
        let apps = self.all_apps().map(|app| {
            let connectors = self.nodes().filter(|node| self.connects(&app, node));
            let open = connectors.filter(|node| rules.iter().any(|rule| self.resolves_for(rule, node)));
            (app.0["name"].as_str().unwrap().to_owned(), open.map(|node| node.id).collect::<Vec<u64>>())
        });
        apps.filter(|(_, connectors)| !connectors.is_empty()).collect()
    }
}

/// Evaluates a condition with single spaces between its parts, and versions that consist of numbers.
fn holds(condition: &str, node: &PolicyNode) -> bool {
    let (name, test) = condition.split_once(' ').unwrap();
    let Some(value) = node.posture.get(name) else { return test == "NOT SET" };
    if test.ends_with(" SET") {
        return test == "IS SET";
    }
    let (operator, wanted) = test.strip_prefix("NOT ").unwrap_or(test).split_once(' ').unwrap();
    let wanted = format!("[{}]", wanted.trim_matches(['[', ']']).replace('\'', "\""));
    let wanted: Vec<AttributeValue> = serde_json::from_str(&wanted).unwrap();
    let numbers =
        |value: &AttributeValue| value.to_string().split('.').map(|part| part.parse().unwrap()).collect::<Vec<i64>>();
    std::mem::discriminant(&value) == std::mem::discriminant(&wanted[0])
        && match operator {
            "==" | "IN" => wanted.contains(&value) != test.starts_with("NOT "),
            "!=" => value != wanted[0],
            "<" => numbers(&value) < numbers(&wanted[0]),
            "<=" => numbers(&value) <= numbers(&wanted[0]),
            ">" => numbers(&value) > numbers(&wanted[0]),
            ">=" => numbers(&value) >= numbers(&wanted[0]),
            other => panic!("unknown operator {other}"),
        }
}
