//! For random tailnets, policies and subjects, the listed access is exactly what clients allow with their maps.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use api::policy::{
    Access, AccessKind, NodeGroup, PlaceKind,
    review::{AccessEntry, NodeSet},
};
use ipnet::IpNet;
use serde_json::{Value, json};
use state_machine::{NodeId, State};
use test_support::{check_seeds, seeds};

use super::{
    super::{
        coverage,
        labels::{Labels, group_members},
        matrix,
        network::Network,
        review,
    },
    agreement::{Case, has, implies, names},
    clients::{Clients, Path, is_tailnet, list},
    generator::{Generator, LOCAL_USERS, SERVICES},
    services::receiver,
    tailnet::Tailnet,
};

const OWNERS: [&str; 6] = ["u1@", "u2@", "group:dev", "tag:a", "tag:web", "autogroup:member"];
const OTHERS: [&str; 6] = ["n1", "n3", "svc:web", "10.1.2.0/24", "10.0.0.0/8", "fd00:1::5/128"];

#[test]
fn reviews_equal_what_the_maps_allow() {
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    check_seeds(40, |seed| {
        let mut generator = Generator::new(seed);
        let case = Case::new(seed, &mut generator);
        let state = &case.tailnets[1].state;
        let policy = serde_json::from_str(&state.policy().unwrap().text).unwrap();
        let mut oracle = Oracle { case: &case, state, clients: &case.clients[1], policy, seen: &mut seen };
        for subject in ["*", generator.one(&OWNERS), generator.one(&OTHERS)] {
            let review = review::of(state, subject).unwrap();
            oracle.check(&review.inbound, &review.sets, ["*", subject]);
            match subject {
                "*" if !review.inbound.is_empty() => {
                    oracle.check_rule(&review.inbound[generator.below(review.inbound.len())])
                }
                "*" => {}
                _ => oracle.check(&review.outbound, &review.sets, [subject, "*"]),
            }
        }
        for change in &case.impact.changes {
            oracle.check_sets(&change.sources, &case.impact.sets);
            oracle.check_sets(&change.destinations, &case.impact.sets);
        }
        oracle.check_matrix();
        oracle.check_coverage(generator.one(&OWNERS), generator.one(&OWNERS), generator.one(&SERVICES[..6]));
        seen.len() == 9 && seen.values().all(|count| *count > 0)
    });
    assert!(seen.len() == 9 && seen.values().all(|count| *count > 0), "{seen:?}");
}

struct Oracle<'a> {
    case: &'a Case,
    state: &'a State,
    clients: &'a Clients,
    policy: Value,
    seen: &'a mut BTreeMap<&'static str, usize>,
}

impl<'a> Oracle<'a> {
    fn count(&mut self, what: &'static str, happened: bool) {
        *self.seen.entry(what).or_default() += usize::from(happened);
    }

    fn name(&self, node: u64) -> &'a String {
        &self.case.node(node).given_name
    }

    fn means(&self, name: &str, node: u64) -> bool {
        let row = self.case.node(node);
        let user = row.user.filter(|_| !row.is_tagged()).map(|user| format!("u{user}@"));
        name == "*"
            || name == row.given_name
            || name.split('+').all(|tag| row.tags.contains(tag))
            || user.is_some_and(|user| name.starts_with(&user) || name == "autogroup:member")
            || list(&self.policy["groups"][name]).any(|member| self.means(member.as_str().unwrap(), node))
    }

    fn includes(&self, name: &str, node: u64, address: IpAddr) -> bool {
        self.means(name, node) || name.parse::<IpNet>().is_ok_and(|subnet| subnet.contains(&address))
    }

    fn live(&self, name: &str) -> Vec<u64> {
        let nodes = self.state.nodes().values().filter(|it| !it.is_excluded() && !self.state.is_expired(it.id));
        nodes.map(|node| node.id.0).filter(|node| self.means(name, *node)).collect()
    }

    fn pairs(&self, from: &str, to: &str) -> Vec<(u64, u64)> {
        let all = self.live(from).into_iter().flat_map(|from| self.live(to).into_iter().map(move |to| (from, to)));
        all.filter(|(from, to)| from != to).collect()
    }

    fn own_paths(&self, pair: (u64, u64)) -> impl Iterator<Item = Path> + use<'a> {
        let paths = self.case.paths.iter().copied();
        paths.filter(move |it| (it.sender, it.receiver) == pair && is_tailnet(it.from) && is_tailnet(it.to))
    }

    fn delivers(&self, pair: (u64, u64), traffic: (u8, u16)) -> bool {
        self.own_paths(pair).any(|path| self.clients.deliver(path)(traffic))
    }

    fn listed<'e>(&self, entries: &'e [AccessEntry], path: Path, to: &String, kind: AccessKind) -> Vec<&'e Access> {
        let entries = entries.iter().filter(|it| {
            it.sources.names.contains(self.name(path.sender))
                && it.destinations.names.contains(to)
                && has(&it.from, path.from)
        });
        entries.flat_map(|it| &it.access).filter(|it| it.kind == kind && !it.standby).collect()
    }

    fn check_traffic(
        &self,
        entries: &[AccessEntry],
        path: Path,
        to: &String,
        arrives: impl Fn((u8, u16)) -> bool,
    ) -> bool {
        let listed = self.listed(entries, path, to, AccessKind::Traffic);
        for traffic in SERVICES {
            let is_right = match arrives(traffic) {
                true => listed.iter().any(|access| implies(access, path.to, traffic)),
                false => !listed.iter().any(|access| names(access, path.to, traffic)),
            };
            assert!(is_right, "{to} {path:?} {traffic:?}: {listed:?}\n{}", self.case.story());
        }
        SERVICES.into_iter().any(arrives)
    }

    fn check(&mut self, entries: &[AccessEntry], sets: &[NodeSet], [from, to]: [&str; 2]) {
        for &path in &self.case.paths {
            let is_asked = self.includes(from, path.sender, path.from) && self.includes(to, path.receiver, path.to);
            let (name, deliver) = (self.name(path.receiver), self.clients.deliver(path));
            let arrives = self.check_traffic(entries, path, name, |traffic| is_asked && deliver(traffic));
            self.count("to a subnet", arrives && to.contains('/'));
            self.count("from a subnet", arrives && from.contains('/'));
            let apps = self.listed(entries, path, name, AccessKind::App).into_iter().filter(|it| has(&it.to, path.to));
            let apps = BTreeSet::from_iter(apps.map(|it| (it.name.clone(), it.value.clone())));
            let granted = if is_asked { self.clients.capabilities(path) } else { BTreeSet::new() };
            assert_eq!(apps, granted, "{path:?}\n{}", self.case.story());
            self.count("a capability", !apps.is_empty());
        }
        for (service, path) in self.case.service_paths() {
            let is_named =
                to == "*" || to == service || self.state.service(&service).unwrap().tags.iter().any(|it| it == to);
            let is_asked = is_named && self.includes(from, path.sender, path.from);
            // A host delivers its own connections without a map.
            if !self.state.placements().get(&service).is_some_and(|it| it.serving().contains(&NodeId(path.sender))) {
                let arrives = self.check_traffic(entries, path, &service, |it| {
                    is_asked && receiver(self.clients, path, it).is_some()
                });
                self.count("a service", arrives);
            }
        }
        for (pair, user) in self.pairs(from, to).into_iter().flat_map(|pair| LOCAL_USERS.map(|user| (pair, user))) {
            let login = self.own_paths(pair).find_map(|path| self.clients.login(path, user));
            let is_meant = |it: &&Access| {
                it.name == user || (it.name == "*" && user != "root" && !it.except.iter().any(|it| it == user))
            };
            let listed = self.listed(entries, self.own_paths(pair).next().unwrap(), self.name(pair.1), AccessKind::Ssh);
            let checks = Vec::from_iter(listed.into_iter().filter(is_meant).map(|it| it.check));
            assert_eq!(checks, Vec::from_iter(login.map(|it| it[0]["accept"] != true)), "{}", self.case.story());
            self.count("a login", !checks.is_empty());
        }
        for entry in entries {
            self.check_sets(&entry.sources, sets);
            self.check_sets(&entry.destinations, sets);
            self.count("a posture", !entry.postures.is_empty());
        }
    }

    /// The sets have exactly the nodes, and their names are true.
    fn check_sets(&self, group: &NodeGroup, sets: &[NodeSet]) {
        let mut listed = BTreeSet::new();
        for set in group.sets_in(sets) {
            listed.extend(set.nodes.iter().chain(set.name.starts_with("svc:").then_some(&set.name)));
            let meant = Vec::from_iter(self.live(&set.name).into_iter().map(|node| self.name(node)));
            assert!(
                set.nodes.iter().all(|node| meant.contains(&node)) && set.total == meant.len(),
                "{set:?}\n{}",
                self.case.story()
            );
        }
        assert!(group.except.iter().flat_map(|at| &sets[*at].nodes).all(|node| listed.remove(node)));
        assert_eq!(listed, group.names.iter().collect());
    }

    /// The named rule alone allows the traffic.
    fn check_rule(&mut self, entry: &AccessEntry) {
        let Some((section @ ("acls" | "grants"), index)) = entry.rule.trim_end_matches(']').split_once('[') else {
            return;
        };
        let (mut policy, mut tailnet) = (self.policy.clone(), self.case.tailnets[1].clone());
        (policy["acls"], policy["grants"]) = (json!([]), json!([]));
        policy[section] = json!([self.policy[section][index.parse::<usize>().unwrap()]]);
        tailnet.set_policy(&policy);
        let clients = Clients::of(&tailnet.state);
        for (&path, traffic) in self.case.paths.iter().flat_map(|path| SERVICES.map(|traffic| (path, traffic))) {
            let listed = self.listed(std::slice::from_ref(entry), path, self.name(path.receiver), AccessKind::Traffic);
            if entry.from.kind == PlaceKind::Node && listed.iter().any(|access| names(access, path.to, traffic)) {
                assert!(clients.accept(path)(traffic), "{entry:?}\n{}", self.case.story());
                self.count("one rule", true);
            }
        }
    }

    fn check_matrix(&mut self) {
        let matrix = matrix::of(self.state).unwrap();
        for (source, destination) in (0..matrix.names.len()).flat_map(|a| (0..matrix.names.len()).map(move |b| (a, b)))
        {
            let cell = matrix.cells.iter().find(|it| (it.source, it.destination) == (source, destination));
            let (cell, pairs) =
                (cell.cloned().unwrap_or_default(), self.pairs(&matrix.names[source], &matrix.names[destination]));
            for traffic @ (protocol, port) in [(6, 22), (17, 443)] {
                let allows = |at: &usize| matrix.access[*at].allows(&policy::protocol_name(protocol), Some(port));
                let (all, some) = (cell.all.iter().any(allows), cell.some.iter().any(allows));
                let arriving = pairs.iter().filter(|pair| self.delivers(**pair, traffic)).count();
                assert!(
                    (all || some) == (arriving > 0) && (!all || arriving == pairs.len()),
                    "{cell:?}\n{}",
                    self.case.story()
                );
                self.count("a partial cell", some && !all);
            }
        }
    }

    fn check_coverage(&mut self, from: &str, to: &str, traffic: (u8, u16)) {
        let pairs = self.pairs(from, to);
        if pairs.is_empty() {
            return;
        }
        let answer =
            coverage::explain(self.state, from, &format!("{to}:{}", traffic.1), Some(&traffic.0.to_string())).unwrap();
        let coverage = answer.coverage.unwrap();
        for pair in &pairs {
            let lists = |it: &AccessEntry| {
                it.sources.names.contains(self.name(pair.0)) && it.destinations.names.contains(self.name(pair.1))
            };
            let arrives = self.delivers(*pair, traffic);
            assert_eq!(
                [&coverage.allowed, &coverage.denied].map(|it| it.iter().any(lists)),
                [arrives, !arrives],
                "{}",
                self.case.story()
            );
        }
        if [from, to].contains(&"group:dev") {
            assert_eq!(
                answer.allowed,
                pairs.iter().all(|pair| self.delivers(*pair, traffic)),
                "{from} {to} {traffic:?}\n{}",
                self.case.story()
            );
        }
        self.count("a mixed answer", !coverage.allowed.is_empty() && !coverage.denied.is_empty());
    }
}

/// With more users than the other tests have, because only long lists get exceptions.
#[test]
fn sets_without_their_exceptions_are_exactly_the_nodes() {
    let mut tailnet = Tailnet::new();
    let users = Vec::from_iter((0..40).map(|number| tailnet.user(&format!("u{number}"))));
    for number in 0..90 {
        let tags = &["tag:a", "tag:b"][..if number < 70 { 0 } else { 1 + number % 2 }];
        tailnet.register(&format!("n{}", number + 1), tags.is_empty().then(|| users[number % 40]), tags, &[]);
    }
    let members = |count| Vec::from_iter((0..count).map(|number| format!("u{number}@")));
    tailnet.set_policy(&json!({"groups": {"group:few": members(3), "group:most": members(30)}, "grants": []}));
    let (state, mut shortened) = (&tailnet.state, 0);
    let network = Network::of(state);
    let mut labels = Labels::new(state, &network, group_members(state, &network)).with_exceptions();
    for seed in seeds(500) {
        let mut random = Generator::new(seed);
        let (last, odds) = (random.one(&[50, 70, 90]), random.one(&[2, 10, 40]));
        let nodes = Vec::from_iter((1..=last).filter(|_| !random.one_in(odds)));
        let group = labels.of_nodes(&nodes).unwrap();
        let [listed, excepted] = [group.sets, group.except]
            .map(|sets| BTreeSet::from_iter(sets.into_iter().flat_map(|at| labels.sets[at].nodes.clone())));
        assert_eq!(&listed - &excepted, nodes.iter().map(|id| format!("n{id}")).collect(), "seed {seed}");
        shortened += usize::from(!excepted.is_empty());
    }
    assert!(shortened >= 50, "{shortened}");
}
