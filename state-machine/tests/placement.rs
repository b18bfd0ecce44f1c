//! Properties of the choice of a service's host, in tailnets with many viewers.

#[path = "common/generator.rs"]
#[allow(dead_code, reason = "shared with laws.rs")]
mod generator;

use std::collections::{BTreeMap, BTreeSet};

use generator::TestRng;
use state_machine::*;
use tailcfg::{MachineKey, NodeKey};
use test_support::check_seeds;

const SERVICE: &str = "svc:web";
const APPROVES: &str =
    r#"{"tagOwners": {"tag:web": [], "tag:x": []}, "autoApprovers": {"services": {"svc:web": ["tag:web"]}}}"#;
const APPROVES_NOBODY: &str = r#"{"tagOwners": {"tag:web": [], "tag:x": []}}"#;

struct Tailnet {
    state: State,
    now: u64,
}

impl Tailnet {
    /// Nodes `1..=nodes`, all offline, in the regions 1 and 2 by turns.
    fn at_level(level: u32, nodes: u64) -> Tailnet {
        let mut tailnet = Tailnet { state: State::default(), now: 1_767_225_600_000 };
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: level, ..Member::default() };
        tailnet.apply(Command::Found {
            cluster_id: "c".into(),
            member,
            settings: Settings::default(),
            secrets: vec![],
        });
        let node = |id: u64| {
            let mut key = [1; 32];
            key[..8].copy_from_slice(&id.to_be_bytes());
            Node {
                id: NodeId(id),
                machine_key: MachineKey(key),
                node_key: NodeKey(key),
                ipv4: Some((0x6440_0000 + id as u32).into()),
                given_name: format!("n{id}"),
                tags: ["tag:web".to_owned()].into(),
                home_derp: 1 + (id % 2) as u32,
                ..Node::default()
            }
        };
        let batch = ImportedRows { nodes: (1..=nodes).map(node).collect(), ..ImportedRows::default() };
        tailnet.apply(Command::Import { batch });
        tailnet
    }

    fn new(nodes: u64) -> Tailnet {
        let mut tailnet = Tailnet::at_level(FEATURE_LEVEL, nodes);
        tailnet.apply(define(&["tcp:80"]));
        tailnet.apply(set_policy(APPROVES));
        tailnet
    }

    fn try_apply(&mut self, command: Command) -> CommandResult {
        let revision = Revision(self.state.revision().0 + 1);
        self.state.apply(ApplyContext { at: Timestamp(self.now), revision }, command)
    }

    fn apply(&mut self, command: Command) {
        self.try_apply(command).unwrap();
    }

    fn member(&self) -> MemberId {
        self.state.active_members().next().unwrap().id
    }

    fn streams(&self, nodes: impl IntoIterator<Item = u64>, here: bool) -> Command {
        let change = |node| PresenceChange { node: NodeId(node), session: SessionId(1), here };
        Command::Presence { member: self.member(), changes: nodes.into_iter().map(change).collect() }
    }

    fn connect(&mut self, nodes: impl IntoIterator<Item = u64>) {
        self.apply(self.streams(nodes, true));
    }

    fn report(&self, node: u64, report: NodeReport) -> Command {
        let node_key = self.state.node(NodeId(node)).map(|node| node.node_key).unwrap_or_default();
        Command::Report { reports: vec![NodeReport { node: NodeId(node), node_key, ..report }] }
    }

    fn offer(&self, node: u64, port: &str, active: bool) -> Command {
        let hash = format!("{port}{active}");
        let hostinfo = Hostinfo { raw: format!("{{\"ServicesHash\":\"{hash}\"}}").into(), ..Hostinfo::default() };
        let services = [(SERVICE.to_owned(), OfferedService { ports: vec![port.into()], active })].into();
        let services = Some(OfferedServices { hash, services, omitted: 0 });
        self.report(node, NodeReport { hostinfo: Some(hostinfo), services, ..NodeReport::default() })
    }

    fn serve(&mut self, host: u64) {
        self.connect([host]);
        self.apply(self.offer(host, "tcp:80", true));
    }

    /// Each online viewer with its host.
    fn routes(&self) -> BTreeMap<NodeId, NodeId> {
        self.state.online().filter_map(|viewer| Some((viewer, self.state.host_for(SERVICE, viewer)?))).collect()
    }

    fn viewers_by_host(&self) -> BTreeMap<u64, usize> {
        let mut counts = BTreeMap::new();
        self.routes().values().for_each(|host| *counts.entry(host.0).or_default() += 1);
        counts
    }

    fn cohorts(&self) -> usize {
        self.state.placements().get(SERVICE).map_or(0, |placement| placement.cohort_starts().count())
    }

    /// A host that stops serving within this command, even if it serves again at its end.
    fn host_interrupted_by(&self, command: &Command) -> Option<NodeId> {
        match command {
            // Other tags end a manual approval before the policy can approve the host.
            Command::SetNodeTags { node, tags } => {
                let is_manual = self.state.service(SERVICE)?.approved_hosts.contains(node);
                (is_manual && self.state.node(*node)?.tags != *tags).then_some(*node)
            }
            // The old expiry takes effect first.
            Command::SetNodeExpiry { node, .. } => {
                self.state.node(*node)?.is_expired(Timestamp(self.now)).then_some(*node)
            }
            // An unresponsive host recovers with its new stream, after the first of the batch has taken over.
            Command::Presence { changes, .. } => changes
                .get(1)
                .map(|it| it.node)
                .filter(|node| self.state.presence(*node).is_some_and(|it| it.unresponsive)),
            _ => None,
        }
    }

    /// From the rows alone.
    fn eligible_hosts(&self) -> BTreeSet<NodeId> {
        let (state, Some(service)) = (&self.state, self.state.service(SERVICE)) else { return BTreeSet::new() };
        let by_policy = state.policy().is_some_and(|policy| &*policy.text == APPROVES);
        let is_eligible = |node: &Node| {
            let offer = node.offered.services.get(SERVICE);
            offer.is_some_and(|offer| offer.active && offer.ports == service.ports)
                && (service.approved_hosts.contains(&node.id) || (by_policy && node.tags.contains("tag:web")))
                && !node.unapproved
                && state.is_online(node.id)
        };
        state.nodes().values().filter(|node| is_eligible(node)).map(|node| node.id).collect()
    }

    /// The nodes that should serve.
    fn able_hosts(&self) -> BTreeSet<NodeId> {
        let (failing, responding): (BTreeSet<_>, _) =
            self.eligible_hosts().into_iter().partition(|id| self.state.presences()[id].unresponsive);
        if responding.is_empty() { failing } else { responding }
    }

    /// Nodes 1 to 6 offer the service now and then. Every kind of event that can concern a host occurs.
    fn random_command(&self, rng: &mut TestRng) -> Command {
        let (host, any, mostly) = (1 + rng.below(6), 1 + rng.below(40), rng.below(5) > 0);
        let (node, name) = (NodeId(host), SERVICE.to_owned());
        let rarely = rng.below(6) == 0;
        match rng.below(40) {
            0..=6 => self.streams([any, 1 + rng.below(40)], true),
            7..=10 => self.streams([host, any], true),
            11..=13 => self.streams([if mostly { any } else { host }], false),
            14..=16 => Command::Elapse,
            17..=22 => self.offer(host, if rarely { "tcp:81" } else { "tcp:80" }, mostly),
            23..=25 => {
                let session = self.state.presence(node).and_then(|presence| presence.session).map(|it| it.id);
                Command::RouterHealth { node, session, responds: rng.below(2) == 0 }
            }
            26..=28 => {
                let home_derp = Some(1 + rng.below(3) as u32);
                self.report(if mostly { any } else { host }, NodeReport { home_derp, ..NodeReport::default() })
            }
            29 => Command::SetServiceApproval { name, node, approved: mostly },
            30 => Command::SetNodeTags { node, tags: [if mostly { "tag:web" } else { "tag:x" }.to_owned()].into() },
            31 => Command::SetNodeApproval { node, approved: mostly },
            32 => Command::SetNodeExpiry { node, expiry: (!mostly).then_some(Timestamp(self.now + 5_000)) },
            33 => set_policy(if mostly { APPROVES } else { APPROVES_NOBODY }),
            34..=35 => define(&[if rarely { "tcp:81" } else { "tcp:80" }]),
            36 if rarely => Command::DeleteService { name },
            37 if rarely => Command::DeleteNode { node },
            38 if rarely => Command::MemberSilence { member: self.member(), silent: mostly },
            39 if rarely => {
                let id = MemberId(self.state.revision().0 + 1);
                let member = Member { id, name: format!("hs{id}"), feature_level: FEATURE_LEVEL, ..Member::default() };
                Command::Refound { cluster_id: id.to_string(), member, secrets: vec![] }
            }
            _ => self.streams([host], true),
        }
    }
}

fn define(ports: &[&str]) -> Command {
    let ports = ports.iter().map(|port| port.to_string()).collect();
    Command::PutService { service: ServiceSpec { name: SERVICE.into(), ports, ..ServiceSpec::default() }, seed: 0 }
}

fn set_policy(text: &str) -> Command {
    Command::SetPolicy { text: text.into(), author: "test".into() }
}

#[test]
fn a_viewer_moves_only_if_its_own_host_stops_serving() {
    let (mut kept, mut moved, mut most_cohorts) = (0, 0, 0);
    check_seeds(30, |seed| {
        let (mut tailnet, mut rng) = (Tailnet::new(40), TestRng::new(seed));
        let mut online_since = BTreeMap::new();
        for step in 0..300 {
            tailnet.now += rng.below(3_000);
            let (before, was_able) = (tailnet.routes(), tailnet.able_hosts());
            let command = tailnet.random_command(&mut rng);
            let context = format!("seed {seed} step {step}: {command:?}");
            let settling = match &command {
                Command::Report { reports } if reports[0].home_derp.is_some() => Some(reports[0].node),
                _ => None,
            };
            let settling = settling.filter(|node| online_since.get(node).is_some_and(|at| tailnet.now < at + 10_000));
            let served = tailnet.state.placements().get(SERVICE).map(|it| it.serving()).unwrap_or_default();
            // One `Elapse` can make a host serve and then take it offline.
            let was_eligible = tailnet.eligible_hosts();
            let may_be_last = if command == Command::Elapse { &was_eligible | &served } else { served };
            let interrupted = tailnet.host_interrupted_by(&command);
            _ = tailnet.try_apply(command);
            let connected = tailnet.state.presences().iter().filter(|(_, presence)| presence.online);
            online_since = connected.map(|(id, _)| (*id, *online_since.get(id).unwrap_or(&tailnet.now))).collect();

            let (after, able) = (tailnet.routes(), tailnet.able_hosts());
            for viewer in tailnet.state.online().filter(|viewer| !able.contains(viewer)) {
                let host = after.get(&viewer);
                let is_last = |host: &NodeId| {
                    able.is_empty()
                        && may_be_last.contains(host)
                        && tailnet.state.service_host(SERVICE, *host).unwrap().status == HostStatus::Offline
                };
                assert!(
                    host.map_or(able.is_empty(), |host| able.contains(host) || is_last(host)),
                    "{context}: {viewer} has {host:?}"
                );
                match before.get(&viewer).filter(|_| settling != Some(viewer)) {
                    Some(old) if able.contains(old) && interrupted != Some(*old) => {
                        assert_eq!(host, Some(old), "{context}: {viewer} was moved");
                        kept += usize::from(able != was_able);
                    }
                    Some(_) => moved += 1,
                    None => {}
                }
            }
            most_cohorts = most_cohorts.max(tailnet.cohorts());
            if step % 10 == 0 {
                tailnet.state.check();
            }
        }
        kept > 2_000 && moved > 1_000 && most_cohorts > 3
    });
    assert!(kept > 2_000 && moved > 1_000 && most_cohorts > 3, "{kept} kept, {moved} moved, {most_cohorts} cohorts");
}

#[test]
fn viewers_are_spread_over_the_hosts_of_their_region() {
    let mut tailnet = Tailnet::new(646);
    (1..=6).for_each(|host| tailnet.serve(host));
    tailnet.connect(7..=646);
    assert!(tailnet.routes().iter().all(|(viewer, host)| viewer.0 % 2 == host.0 % 2), "each has a host of its region");
    let counts = tailnet.viewers_by_host();
    assert!(counts.len() == 6 && counts.values().all(|count| (50..=180).contains(count)), "{counts:?}");

    [1, 3, 5].into_iter().for_each(|host| tailnet.apply(tailnet.offer(host, "tcp:80", false)));
    let counts = tailnet.viewers_by_host();
    assert_eq!((counts.keys().copied().collect(), counts.values().sum()), (vec![2, 4, 6], 643));
    // 64 slots of ten viewers, each given to one of three hosts: 213 on average, with a standard deviation of 38.
    assert!(counts.values().all(|count| (100..=330).contains(count)), "{counts:?}");
}

#[test]
fn a_new_host_gets_later_viewers_and_all_after_a_rebalance() {
    let mut tailnet = Tailnet::new(300);
    tailnet.serve(1);
    tailnet.connect((101..200).step_by(2));
    tailnet.serve(3);
    assert_eq!(tailnet.viewers_by_host(), [(1, 50)].into());

    let later = || (201..300).step_by(2);
    let in_first_map: Vec<_> = later().map(|viewer| tailnet.state.host_for(SERVICE, NodeId(viewer))).collect();
    tailnet.connect(later());
    assert!(later().map(|viewer| tailnet.state.host_for(SERVICE, NodeId(viewer))).eq(in_first_map));
    let before = tailnet.viewers_by_host()[&3];
    assert!((15..=35).contains(&before), "{before}");

    tailnet.apply(Command::RebalanceService { name: SERVICE.into() });
    assert!(tailnet.viewers_by_host()[&3] >= before + 15 && tailnet.cohorts() == 1);
}

#[test]
fn cohorts_and_hosts_are_bounded_without_moving_anybody() {
    let mut tailnet = Tailnet::new(400);
    let mut routes = BTreeMap::new();
    for host in 1..=300 {
        tailnet.serve(host);
        tailnet.connect(Some(300 + host).filter(|_| host <= 50));
        let now = tailnet.routes();
        assert!(routes.iter().all(|(viewer, host)| now[viewer] == *host), "host {host} moved a viewer");
        routes = now.into_iter().filter(|(viewer, _)| viewer.0 > 300).collect();
    }
    let standbys = |tailnet: &Tailnet| {
        tailnet.state.check();
        tailnet.state.service_hosts(SERVICE).iter().filter(|host| host.status == HostStatus::Standby).count()
    };
    assert_eq!((tailnet.cohorts(), standbys(&tailnet)), (32, 268));
    tailnet.apply(Command::RebalanceService { name: SERVICE.into() });
    assert_eq!((tailnet.cohorts(), standbys(&tailnet)), (1, 44));
    tailnet.apply(Command::DeleteNode { node: NodeId(1) });
    assert_eq!(standbys(&tailnet), 43);
}

#[test]
fn a_failover_writes_one_row_for_any_number_of_viewers() {
    let mut tailnet = Tailnet::new(2_000);
    (1..=3).for_each(|host| tailnet.serve(host));
    tailnet.connect(4..=2_000);
    let before = tailnet.state.clone();
    tailnet.apply(Command::RouterHealth { node: NodeId(1), session: Some(SessionId(1)), responds: false });
    assert!(!tailnet.viewers_by_host().contains_key(&1));
    assert_eq!(tailnet.state.changed_rows(&before).len(), 3, "the clock, the presence and the placement");
}

#[test]
fn nodes_that_are_online_during_the_upgrade_get_their_region() {
    let mut tailnet = Tailnet::at_level(6, 20);
    tailnet.connect(1..=20);
    assert!(tailnet.state.presences().values().all(|presence| presence.affinity.is_none()));
    let member = Member { feature_level: FEATURE_LEVEL, ..(**tailnet.state.member(MemberId(1)).unwrap()).clone() };
    tailnet.apply(Command::AnnounceMember { member });
    tailnet.apply(Command::RaiseFeatureLevel { level: FEATURE_LEVEL, at_once: true });
    tailnet.state.check();
    tailnet.apply(define(&["tcp:80"]));
    (1..=2).for_each(|host| tailnet.serve(host));
    tailnet.apply(set_policy(APPROVES));
    assert_eq!(tailnet.viewers_by_host(), [(1, 9), (2, 9)].into());
    assert!(tailnet.routes().iter().all(|(viewer, host)| viewer.0 % 2 == host.0 % 2));
}

#[test]
fn a_subset_has_no_services_and_no_attributes() {
    let mut tailnet = Tailnet::new(2);
    tailnet.serve(1);
    let attribute = CustomAttribute { value: AttributeValue::Bool(true), expiry: None, comment: String::new() };
    tailnet.apply(Command::SetNodeAttribute { node: NodeId(1), name: "custom:a".into(), attribute });
    let subset = tailnet.state.subset([], tailnet.state.nodes().values().cloned(), []);
    assert!(subset.is_subset() && !tailnet.state.is_subset());
    assert!(subset.services().is_empty() && subset.placements().is_empty() && subset.hosts().is_empty());
    assert!(subset.nodes().values().all(|node| node.attributes.is_empty()));
}

#[test]
fn a_service_keeps_its_last_host_when_that_has_lost_its_member() {
    for ends in [set_policy(APPROVES_NOBODY), define(&["tcp:81"]), Command::DeleteNode { node: NodeId(1) }] {
        let mut tailnet = Tailnet::new(2);
        tailnet.serve(1);
        tailnet.apply(Command::ForgetSessions { member: tailnet.member() });
        for (secs, is_online) in [(179, true), (2, false)] {
            tailnet.now += secs * 1000;
            tailnet.apply(Command::Elapse);
            assert_eq!(
                [tailnet.state.is_online(NodeId(1)), tailnet.state.is_service_available(SERVICE)],
                [is_online; 2]
            );
            assert_eq!(tailnet.state.host_for(SERVICE, NodeId(2)), Some(NodeId(1)));
        }
        tailnet.apply(ends);
        assert_eq!(tailnet.state.host_for(SERVICE, NodeId(2)), None);
    }
}
