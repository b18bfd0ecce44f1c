//! Rewrites a policy so that Headscale 0.29 loads it, and allows nothing that it does not allow here.
//!
//! A rule with a condition that Headscale cannot check is left out as a whole. What Headscale only spells otherwise is
//! translated. Comments and untouched entries stay as they are written.

mod selectors;
mod ssh;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::{
    policy::convert::{Converted, Part, field, is_key, parse_net},
    transfer::ExportedTailnet,
};
use ipnet::IpNet;
use policy::{DISABLE_IPV4, FLOW_LOGS, FUNNEL, Policy, Ranges, Tailnet};
use serde_json::{Map, Value, json};

use self::selectors::{Place, Selectors};

/// The sections that Headscale 0.29 knows. It does not start with any other.
const SECTIONS: [&str; 11] = [
    "groups",
    "hosts",
    "tagOwners",
    "acls",
    "grants",
    "nodeAttrs",
    "autoApprovers",
    "ssh",
    "tests",
    "sshTests",
    "randomizeClientPort",
];

/// What it accepts under `tailscale.com/cap/`.
const CAPABILITIES: [&str; 5] = ["drive", "kubernetes", "relay", "tsidp", "webui"];

/// A policy for Headscale.
pub(crate) struct ExportedPolicy {
    pub text: String,
    /// What was left out or changed, a sentence each.
    pub notes: Vec<String>,
    /// Nodes with routes that must lose their approval, because Headscale counts them to `autogroup:internet`.
    pub public_routes: BTreeSet<(u64, IpNet)>,
}

/// `Err` is a fault of this module: the result would be no policy.
pub(crate) fn convert(text: &str, tailnet: &ExportedTailnet) -> Result<ExportedPolicy, String> {
    let Ok(policy) = Policy::parse_stored(text) else {
        let note = "this version cannot read the policy, so it is exported as one that allows nothing";
        let (text, notes) = (r#"{"acls": []}"#.to_owned(), vec![note.to_owned()]);
        return Ok(ExportedPolicy { text, notes, public_routes: BTreeSet::new() });
    };
    let document = policy::hujson::parse(text).map_err(|error| error.to_string())?;
    let selectors = Selectors::new(&policy, &document, tailnet);
    let public_routes = public_routes(&document, &selectors.tailnet);
    let mut export = Export {
        behind_exits: behind_exits(&selectors.tailnet, &public_routes),
        policy: &policy,
        has_default_posture: !words(&document, "defaultSrcPosture").is_empty(),
        omitted_ssh_rules: ssh::omitted_rules(&document, &selectors),
        public_routes,
        tag_owners: BTreeMap::new(),
        selectors: &selectors,
        reasons: BTreeSet::new(),
        notes: Vec::new(),
    };
    let mut converted = Converted::read(text)?;
    converted.rewrite_sections(|part| export.noting(part, Export::section))?;
    converted.rewrite_entries(|part| export.noting(part, Export::entry))?;
    if field(&document, "disableIPv4") == true {
        converted.prepend_entry("nodeAttrs", &json!({"target": ["*"], "attr": [DISABLE_IPV4]}))?;
    }
    let mut notes = export.notes;
    if export.has_default_posture {
        converted.deny_without_rules()?;
        notes.push(
            "the exported policy allows no connections, because defaultSrcPosture restricts every rule; write rules \
             that hold without a posture before you start Headscale"
                .to_owned(),
        );
    }
    let exported = Policy::parse_stored(&converted.text).map_err(|error| error.to_string())?;
    if !notes.is_empty() && exported.run_tests(&selectors.tailnet).is_err() {
        let is_tests = |part: &Part| part.is_in("tests") || part.is_in("sshTests");
        converted.rewrite_sections(|part| (!is_tests(part)).then(|| part.value.clone()))?;
        notes.push("the policy's tests are not exported: some of them fail without what was left out".to_owned());
    }
    Ok(ExportedPolicy { text: converted.text, notes, public_routes: export.public_routes })
}

/// Here a rule for `autogroup:internet` opens exit nodes. In Headscale it also opens the public subnets of any router.
fn public_routes(document: &Value, tailnet: &Tailnet) -> BTreeSet<(u64, IpNet)> {
    let rules = ["acls", "grants"].into_iter().flat_map(|name| field(document, name).as_array()).flatten();
    let kept = rules.filter(|rule| words(rule, "via").is_empty() && words(rule, "srcPosture").is_empty());
    let mut targets = kept.flat_map(|rule| [words(rule, "dst"), words(rule, "ports")].concat());
    if !targets.any(|target| target.trim().starts_with("autogroup:internet")) {
        return BTreeSet::new();
    }
    let (internet, routers) = (policy::internet(), tailnet.nodes.values().filter(|node| !node.is_exit()));
    let routes = routers.flat_map(|node| node.routes.iter().map(|route| (node.id, *route)));
    routes.filter(|(_, route)| !Ranges::of(&[*route]).both(&internet).is_empty()).collect()
}

/// The public addresses that only exit nodes lead to. Headscale offers exit nodes to every source of a rule that names
/// such an address, where hsraft requires `autogroup:internet`.
fn behind_exits(tailnet: &Tailnet, public_routes: &BTreeSet<(u64, IpNet)>) -> Ranges {
    if !tailnet.nodes.values().any(|node| node.is_exit()) {
        return Ranges::default();
    }
    let routers = tailnet.nodes.values().filter(|node| !node.app_connector);
    let routes = routers.flat_map(|node| node.routes.iter().map(|route| (node.id, *route)));
    let subnets = routes.filter(|it| it.1.prefix_len() > 0 && !public_routes.contains(it)).map(|(_, route)| route);
    policy::internet().without(&Ranges::of(&subnets.collect::<Vec<_>>()))
}

/// The strings of a field that is a list.
fn words<'a>(object: &'a Value, name: &str) -> Vec<&'a str> {
    strings(field(object, name))
}

fn strings(list: &Value) -> Vec<&str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

/// An entry of a section that is a list.
struct Entry(Map<String, Value>);

impl Entry {
    /// Without the fields that are comments.
    fn of(value: &Value) -> Entry {
        let fields = value.as_object().into_iter().flatten().filter(|(key, _)| !key.starts_with('#'));
        Entry(fields.map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    fn remove(&mut self, name: &str) {
        self.0.retain(|key, _| !is_key(key, name));
    }

    /// Keeps the spelling of the key, and adds no empty list, so that an entry that needs no change stays equal.
    fn set(&mut self, name: &str, value: impl Into<Value>) {
        let value = value.into();
        let is_empty = value.as_array().is_some_and(Vec::is_empty);
        match self.0.iter_mut().find(|(key, _)| is_key(key, name)) {
            Some((_, old)) if old.is_null() && is_empty => {}
            Some((_, old)) => *old = value,
            None if is_empty => {}
            None => _ = self.0.insert(name.to_owned(), value),
        }
    }
}

struct Export<'a> {
    policy: &'a Policy,
    selectors: &'a Selectors<'a>,
    has_default_posture: bool,
    /// By index, with the reason.
    omitted_ssh_rules: BTreeMap<usize, String>,
    public_routes: BTreeSet<(u64, IpNet)>,
    behind_exits: Ranges,
    /// The tags that own each tag so far.
    tag_owners: BTreeMap<String, Vec<String>>,
    /// Why the current part changes its meaning.
    reasons: BTreeSet<String>,
    notes: Vec<String>,
}

impl Export<'_> {
    fn noting(&mut self, part: &Part, convert: impl Fn(&mut Self, &Part) -> Option<Value>) -> Option<Value> {
        let new = convert(self, part);
        let reasons = Vec::from_iter(std::mem::take(&mut self.reasons)).join("; ");
        if !reasons.is_empty() {
            let what = if new.is_some() { "changed" } else { "not exported" };
            self.notes.push(format!("policy: {} is {what}: {reasons}", part.place));
        }
        new
    }

    fn omit(&mut self, reason: impl Into<String>) -> Option<Value> {
        self.reasons = BTreeSet::from([reason.into()]);
        None
    }

    fn section(&mut self, part: &Part) -> Option<Value> {
        if SECTIONS.iter().any(|name| part.is_in(name)) {
            return Some(part.value.clone());
        }
        let names = Vec::from_iter(part.value.as_object().into_iter().flatten().map(|(name, _)| name.as_str()));
        if part.is_in("postures") && !names.is_empty() {
            return self.omit(format!("Headscale has no device postures ({})", names.join(", ")));
        }
        // The others have no effect, or are translated where they are used.
        None
    }

    fn entry(&mut self, part: &Part) -> Option<Value> {
        match &part.value {
            _ if part.key.starts_with('#') && !part.is_in("hosts") => None,
            Value::Null if part.is_in("groups") => Some(json!([])),
            members if part.is_in("groups") => Some(self.select(strings(members), Place::GroupMember).into()),
            Value::Array(_) if part.is_in("tagOwners") => Some(self.owners_of_tag(part.key, &part.value).into()),
            rule if part.is_in("acls") || part.is_in("grants") => self.rule(rule, part.is_in("acls")),
            rule if part.is_in("ssh") => self.ssh_rule(rule, part.index?),
            entry if part.is_in("nodeAttrs") => self.node_attributes(entry),
            approvers if part.is_in("autoApprovers") => self.approvers(part.key, approvers),
            test if part.is_in("tests") => self.test(test),
            test if part.is_in("sshTests") => self.ssh_test(test),
            other => Some(other.clone()),
        }
    }

    fn select(&mut self, words: Vec<&str>, place: Place) -> Vec<String> {
        words.into_iter().flat_map(|word| self.selectors.translate(word, place, &mut self.reasons)).collect()
    }

    /// The destinations of an ACL or a grant.
    fn select_targets(&mut self, words: Vec<&str>) -> Vec<String> {
        let mut targets = Vec::new();
        for target in self.select(words, Place::Rule) {
            let net = self.selectors.net(&target).filter(|net| net.prefix_len() > 0);
            match net.map(|net| Ranges::of(&[net])).filter(|net| !net.both(&self.behind_exits).is_empty()) {
                Some(net) => {
                    self.reasons.insert(format!("Headscale would offer exit nodes for {target}"));
                    targets.extend(net.without(&self.behind_exits).prefixes().iter().map(ToString::to_string));
                }
                None => targets.push(target),
            }
        }
        targets
    }

    /// The same for `SELECTOR:PORTS`.
    fn select_with_ports(&mut self, words: Vec<&str>) -> Vec<String> {
        let mut selected = Vec::new();
        for word in words {
            let (written, ports) = word.trim().rsplit_once(':').unwrap_or((word, ""));
            let selector = written.replace(['[', ']'], "");
            for new in self.select_targets(vec![&selector]) {
                selected.push(format!("{}:{}", if new == selector { written } else { &new }, port_list(ports)));
            }
        }
        selected
    }

    fn owners_of_tag(&mut self, tag: &str, owners: &Value) -> Vec<String> {
        let mut owners = self.select(strings(owners), Place::Owner);
        owners.retain(|owner| {
            let (mut open, mut seen) = (vec![owner], BTreeSet::new());
            while let Some(next) = open.pop() {
                if seen.insert(next.as_str()) {
                    open.extend(self.tag_owners.get(next).into_iter().flatten());
                }
            }
            let is_cycle = seen.contains(tag);
            self.reasons.extend(is_cycle.then(|| format!("Headscale rejects the cycle of owners through {owner}")));
            !is_cycle
        });
        self.tag_owners.insert(tag.to_owned(), owners.iter().filter(|it| it.starts_with("tag:")).cloned().collect());
        owners
    }

    fn rule(&mut self, rule: &Value, is_acl: bool) -> Option<Value> {
        if self.has_default_posture || !words(rule, "srcPosture").is_empty() {
            return self.omit("it requires a device posture, which Headscale cannot check");
        }
        let (src, dst) = ([words(rule, "src"), words(rule, "users")], [words(rule, "dst"), words(rule, "ports")]);
        let sources = self.select(src.concat(), Place::Rule);
        let targets = if is_acl { self.select_with_ports(dst.concat()) } else { self.select_targets(dst.concat()) };
        if !self.reasons.is_empty() && (sources.is_empty() || targets.is_empty()) {
            return None;
        }
        let mut entry = Entry::of(rule);
        ["srcPosture", "users", "ports", "protocol"].into_iter().for_each(|name| entry.remove(name));
        entry.set("src", sources);
        entry.set("dst", targets);
        if is_acl {
            entry.set("action", "accept");
            match [field(rule, "proto"), field(rule, "protocol")].into_iter().find(|protocol| !protocol.is_null()) {
                Some(Value::String(name)) => entry.set("proto", protocol(name)),
                Some(number) => entry.set("proto", number.to_string()),
                None => {}
            }
            return Some(entry.0.into());
        }
        let traffic = words(rule, "ip").into_iter().map(|word| match word.rsplit_once(':') {
            Some((name, ports)) if !protocol(name).is_empty() => format!("{}:{}", protocol(name), port_list(ports)),
            Some((_, ports)) => port_list(ports),
            None => port_list(word),
        });
        let traffic: Vec<String> = traffic.collect();
        // Beside `via`, capabilities have no effect here.
        let mut app =
            field(rule, "app").as_object().filter(|_| words(rule, "via").is_empty()).cloned().unwrap_or_default();
        app.retain(|name, _| {
            let is_known = name.strip_prefix("tailscale.com/cap/").is_some_and(|name| CAPABILITIES.contains(&name));
            let is_accepted = is_known || !(name.contains("://") || name.starts_with("tailscale.com/"));
            self.reasons.extend((!is_accepted).then(|| format!("Headscale cannot grant {name}")));
            is_accepted
        });
        match (app.is_empty(), traffic.is_empty()) {
            (true, true) => return None,
            (true, false) => entry.remove("app"),
            (false, _) => entry.set("app", app),
        }
        entry.set("ip", traffic);
        Some(entry.0.into())
    }

    fn ssh_rule(&mut self, rule: &Value, index: usize) -> Option<Value> {
        if let Some(reason) = self.omitted_ssh_rules.remove(&index) {
            return self.omit(reason);
        }
        let sources = self.select(words(rule, "src"), Place::Rule);
        let targets = self.select(words(rule, "dst"), Place::SshDestination);
        if sources.is_empty() || targets.is_empty() {
            return None;
        }
        if !words(rule, "recorder").is_empty() {
            self.reasons.insert("Headscale does not record sessions".to_owned());
        }
        let mut entry = Entry::of(rule);
        ["recorder", "enforceRecorder", "srcPosture"].into_iter().for_each(|name| entry.remove(name));
        entry.set("src", sources);
        entry.set("dst", targets);
        entry.set("users", Vec::from_iter(words(rule, "users").into_iter().map(str::trim)));
        entry.set("action", if ssh::is_check(rule) { "check" } else { "accept" });
        if !ssh::is_check(rule) {
            entry.remove("checkPeriod");
        }
        Some(entry.0.into())
    }

    fn node_attributes(&mut self, value: &Value) -> Option<Value> {
        let (rejected, attributes): (Vec<&str>, Vec<&str>) = words(value, "attr")
            .into_iter()
            .map(str::trim)
            .partition(|name| [FUNNEL, FLOW_LOGS, "service-host"].contains(name));
        self.reasons.extend(rejected.iter().map(|name| format!("{name} has no effect here, and does not work there")));
        for (name, apps) in field(value, "app").as_object().into_iter().flatten() {
            let apps = apps.as_array().into_iter().flatten().filter_map(|app| field(app, "name").as_str());
            self.reasons.insert(match name.as_str() {
                "tailscale.com/app-connectors" => {
                    format!("Headscale has no app connectors ({})", Vec::from_iter(apps).join(", "))
                }
                _ => format!("Headscale cannot send {name} to nodes"),
            });
        }
        if !words(value, "ipPool").is_empty() {
            self.reasons.insert("Headscale has no address pools".to_owned());
        }
        if attributes.is_empty() {
            return None;
        }
        let mut entry = Entry::of(value);
        ["app", "ipPool"].into_iter().for_each(|name| entry.remove(name));
        entry.set("target", self.select(words(value, "target"), Place::AttributeTarget));
        entry.set("attr", attributes);
        Some(entry.0.into())
    }

    fn approvers(&mut self, key: &str, value: &Value) -> Option<Value> {
        if is_key(key, "services") {
            return self.omit("Headscale has no services");
        }
        let Some(routes) = value.as_object() else {
            return Some(if value.is_null() { Value::Null } else { self.select(strings(value), Place::Owner).into() });
        };
        let mut exported: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (prefix, approvers) in routes {
            let (net, mut approvers) = (parse_net(prefix.trim())?, strings(approvers));
            // There the approval would let a connector attract traffic for any network, as a plain subnet router.
            approvers.retain(|approver| {
                let is_for_apps = net.prefix_len() == 0 && self.is_connector_tag(approver.trim());
                self.reasons
                    .extend(is_for_apps.then(|| format!("{approver} is approved for {net} as an app connector")));
                !is_for_apps
            });
            let mut withheld = self.public_routes.iter().filter(|(_, route)| net.contains(route));
            if let Some((_, route)) = withheld.find(|_| !approvers.is_empty()) {
                self.reasons.insert(format!("{net} would approve {route} again"));
                continue;
            }
            exported.entry(net.to_string()).or_default().extend(self.select(approvers, Place::Owner));
        }
        Some(json!(exported))
    }

    fn is_connector_tag(&self, approver: &str) -> bool {
        let mut connectors = self.policy.connector_apps().iter().flat_map(|app| &app.connectors);
        connectors.any(|connector| connector == "*" || connector == approver)
    }

    fn test(&mut self, test: &Value) -> Option<Value> {
        let name = field(test, "proto").as_str().map(protocol).unwrap_or_default();
        if !["", "tcp", "udp", "sctp"].contains(&name.as_str()) {
            return self.omit("Headscale tests only TCP, UDP and SCTP");
        }
        let mut entry = self.test_with_source(test)?;
        let [accept, deny] = [[words(test, "accept"), words(test, "allow")].concat(), words(test, "deny")].map(|all| {
            let mut targets = self.select_with_ports(all);
            targets.retain(|target| self.selectors.is_testable(target));
            targets
        });
        if accept.is_empty() && deny.is_empty() {
            return None;
        }
        entry.remove("allow");
        entry.set("accept", accept);
        entry.set("deny", deny);
        Some(entry.0.into())
    }

    fn ssh_test(&mut self, test: &Value) -> Option<Value> {
        let mut entry = self.test_with_source(test)?;
        let targets = self.select(words(test, "dst"), Place::Rule);
        entry.set("dst", Some(targets).filter(|targets| !targets.is_empty())?);
        Some(entry.0.into())
    }

    fn test_with_source(&mut self, test: &Value) -> Option<Entry> {
        if !field(test, "srcPostureAttrs").is_null() {
            self.omit("Headscale has no device postures");
            return None;
        }
        let written = field(test, "src").as_str().or(field(test, "user").as_str()).unwrap_or_default();
        let Ok([source]) = <[String; 1]>::try_from(self.select(vec![written], Place::Rule)) else {
            self.omit(format!("Headscale has no single selector for {written}"));
            return None;
        };
        let mut entry = Entry::of(test);
        ["user", "srcPostureAttrs"].into_iter().for_each(|name| entry.remove(name));
        entry.set("src", source);
        Some(entry)
    }
}

/// Headscale lacks two of our names, and reads names in grants only in lower case.
fn protocol(name: &str) -> String {
    match name.trim().to_lowercase().as_str() {
        "dccp" => "33".to_owned(),
        "icmpv6" => "ipv6-icmp".to_owned(),
        "*" | "0" => String::new(),
        name => name.to_owned(),
    }
}

/// Headscale takes no spaces, and `*` only alone.
fn port_list(ports: &str) -> String {
    let ports: String = ports.split_whitespace().collect();
    if ports.split(',').any(|part| part == "*") { "*".to_owned() } else { ports }
}
