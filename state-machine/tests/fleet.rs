//! Connected nodes over time: regional routers, updates of clients, and the names of containers.

use std::collections::BTreeSet;

use ipnet::IpNet;
use state_machine::*;
use tailcfg::{MachineKey, NodeKey};

const SUBNET: &str = "10.0.0.0/24";
const OLD: &str = "1.100.0-t1";
const NEW: &str = "1.106.5-t2";

struct Tailnet {
    state: State,
    now: Timestamp,
}

fn subnet() -> IpNet {
    SUBNET.parse().unwrap()
}

impl Tailnet {
    /// With the keys `a…` and `b…`, both for ephemeral nodes of one user, and `c…` for lasting ones.
    fn new(level: u32, settings: Settings) -> Tailnet {
        let mut tailnet = Tailnet { state: State::default(), now: Timestamp(1_767_225_600_000) };
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: level, ..Member::default() };
        tailnet.apply(Command::Found { cluster_id: "c".into(), member, settings, secrets: vec![] });
        let users = vec![User { id: UserId(1), name: "ann".into(), ..User::default() }];
        tailnet.apply(Command::Import { batch: ImportedRows { users, ..ImportedRows::default() } });
        for letter in ["a", "b", "c"] {
            let (prefix, user, ephemeral) = (letter.repeat(12), Some(UserId(1)), letter != "c");
            let key =
                PreAuthKey { prefix, user, ephemeral, reusable: true, secret_sha256: [1; 32], ..Default::default() };
            tailnet.apply(Command::CreatePreAuthKey { key });
        }
        tailnet
    }

    fn try_apply(&mut self, command: Command) -> CommandResult {
        let revision = Revision(self.state.revision().0 + 1);
        let result = self.state.apply(ApplyContext { at: self.now, revision }, command);
        self.state.check();
        result
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.try_apply(command).unwrap()
    }

    fn wait(&mut self, secs: u64) {
        self.now = self.now.after(std::time::Duration::from_secs(secs));
        self.apply(Command::Elapse);
    }

    fn register(&mut self, key: &str, hostname: &str) -> u64 {
        let mut bytes = [1; 32];
        bytes[..8].copy_from_slice(&self.state.revision().0.to_be_bytes());
        let (machine_key, node_key) = (MachineKey(bytes), NodeKey(bytes));
        let client = ClientRegistration { machine_key, node_key, hostname: hostname.into(), ..Default::default() };
        match self.apply(Command::RegisterWithKey { client, prefix: key.repeat(12), secret_sha256: [1; 32] }) {
            Outcome::Registered(node) => node.0,
            other => panic!("{other:?}"),
        }
    }

    fn join(&mut self, key: &str, hostname: &str) -> u64 {
        let node = self.register(key, hostname);
        self.stream(node, true);
        node
    }

    fn stream(&mut self, node: u64, here: bool) {
        let changes = vec![PresenceChange { node: NodeId(node), session: SessionId(1), here }];
        self.apply(Command::Presence { member: MemberId(1), changes });
    }

    fn report(&mut self, node: u64, report: NodeReport) {
        let (node, node_key) = (NodeId(node), self.node(node).node_key);
        self.apply(Command::Report { reports: vec![NodeReport { node, node_key, ..report }] });
    }

    fn set_client(&mut self, node: u64, version: &str, allows_update: bool, is_router: bool) {
        let hostinfo = Hostinfo {
            raw: format!(r#"{{"AllowsUpdate":{allows_update}}}"#).into(),
            ipn_version: version.into(),
            routable_ips: is_router.then(subnet).into_iter().collect(),
            ..Hostinfo::default()
        };
        let routes = hostinfo.routable_ips.clone();
        self.report(node, NodeReport { hostinfo: Some(hostinfo), ..NodeReport::default() });
        self.apply(Command::ApproveRoutes { node: NodeId(node), routes });
    }

    fn set_region(&mut self, node: u64, region: u32) {
        self.report(node, NodeReport { home_derp: Some(region), ..NodeReport::default() });
    }

    fn probe(&mut self, node: u64, responds: bool) {
        self.apply(Command::RouterHealth { node: NodeId(node), session: Some(SessionId(1)), responds });
    }

    fn node(&self, node: u64) -> &Node {
        self.state.node(NodeId(node)).unwrap()
    }

    fn names<const N: usize>(&self, nodes: [u64; N]) -> [&str; N] {
        nodes.map(|node| self.node(node).given_name.as_str())
    }

    /// The router for the regions 1, 2 and 3.
    fn routers(&self) -> [u64; 3] {
        let regional = self.state.regional_routers().get(&subnet());
        [1, 2, 3].map(|region| {
            regional.and_then(|it| it.get(&region)).map_or(self.state.primaries()[&subnet()], |it| it[0]).0
        })
    }

    /// Asks all nodes whose turn it is.
    fn start_updates(&mut self) -> Vec<u64> {
        let mut asked = Vec::new();
        while let Some(node) = self.state.next_client_update(self.now) {
            assert_eq!(
                self.apply(Command::BeginClientUpdate { node, is_automatic: true }),
                Outcome::Changed(self.now.0)
            );
            self.apply(Command::FinishClientUpdate { node, requested_at: self.now, answer: UpdateAnswer::Started });
            asked.push(node.0);
        }
        asked
    }

    fn update_state(&self, node: u64) -> UpdateState {
        self.state.update_state(self.node(node), self.now)
    }
}

fn with_routers(route_selection: RouteSelection) -> Tailnet {
    let mut tailnet = Tailnet::new(FEATURE_LEVEL, Settings { route_selection, ..Settings::default() });
    for region in [1, 2, 2] {
        let node = tailnet.join("c", "router");
        tailnet.set_region(node, region);
        tailnet.set_client(node, OLD, true, true);
    }
    tailnet
}

#[test]
fn each_region_uses_its_own_router_and_falls_back_to_another() {
    let mut tailnet = with_routers(RouteSelection::RegionalRoutingFailover);
    assert_eq!(tailnet.routers(), [1, 2, 1]);
    for (node, responds, expected) in [
        (2, false, [1, 3, 1]),
        (2, true, [1, 3, 1]),
        (1, false, [2, 3, 2]),
        (3, false, [2, 2, 2]),
        (1, true, [1, 2, 2]),
    ] {
        tailnet.probe(node, responds);
        assert_eq!(tailnet.routers(), expected, "{node} {responds}");
    }
}

#[test]
fn a_flapping_home_region_and_a_new_stream_move_no_route() {
    let mut tailnet = with_routers(RouteSelection::RegionalRoutingFailover);
    tailnet.wait(60);
    for region in [1, 3, 2, 1] {
        tailnet.set_region(2, region);
        tailnet.stream(2, false);
        assert_eq!(tailnet.routers(), [1, 2, 1]);
        tailnet.stream(2, true);
        assert_eq!((tailnet.routers(), tailnet.state.affinity(NodeId(2)).region), ([1, 2, 1], 2));
    }
}

#[test]
fn regional_routing_follows_its_setting() {
    let mut tailnet = with_routers(RouteSelection::default());
    assert!(tailnet.state.regional_routers().is_empty());
    let regional = Settings { route_selection: RouteSelection::RegionalRoutingFailover, ..Settings::default() };
    for (settings, expected) in [(regional, [1, 2, 1]), (Settings::default(), [1, 1, 1])] {
        tailnet.apply(Command::ApplySettings { settings });
        assert_eq!(tailnet.routers(), expected);
    }
}

fn announcing() -> Settings {
    Settings { secure_client: "1.106.5".into(), ..Settings::default() }
}

#[test]
fn a_few_outdated_clients_are_updated_at_a_time() {
    let mut tailnet = Tailnet::new(FEATURE_LEVEL, announcing());
    for number in 1..=9 {
        let node = tailnet.join(if number == 9 { "a" } else { "c" }, "web");
        tailnet.set_client(node, if number == 6 { NEW } else { OLD }, number != 7, false);
    }
    tailnet.stream(8, false);
    assert_eq!(tailnet.start_updates(), [1, 2, 3]);
    let late = Command::BeginClientUpdate { node: NodeId(4), is_automatic: true };
    assert_eq!(tailnet.apply(late), Outcome::Unchanged, "a leader with an old view");
    tailnet.set_client(2, NEW, true, false);
    assert_eq!(tailnet.start_updates(), [4]);
    tailnet.wait(15 * 60);
    assert_eq!(tailnet.start_updates(), [5]);
    use UpdateState::*;
    assert_eq!([1, 2, 5, 7].map(|node| tailnet.update_state(node)), [Failed, Updated, Updating, NotRequested]);
    tailnet.wait(6 * 3_600);
    assert_eq!(tailnet.start_updates(), [1, 3, 4]);
}

#[test]
fn routers_of_one_prefix_are_never_updated_together() {
    let mut tailnet = with_routers(RouteSelection::default());
    let laptop = tailnet.join("c", "laptop");
    tailnet.set_client(laptop, OLD, true, false);
    assert_eq!(tailnet.start_updates(), [0; 0], "no version is announced");
    tailnet.apply(Command::ApplySettings { settings: announcing() });
    assert_eq!(tailnet.start_updates(), [laptop, 1]);
    let by_hand = Command::BeginClientUpdate { node: NodeId(2), is_automatic: false };
    assert!(tailnet.try_apply(by_hand).unwrap_err().to_string().contains("router stands in for router-1"));

    // The update has broken it.
    tailnet.stream(1, false);
    tailnet.wait(3_600);
    assert_eq!(tailnet.start_updates(), [0; 0]);
    tailnet.stream(1, true);
    tailnet.set_client(1, NEW, true, true);
    assert_eq!(tailnet.start_updates(), [2]);
}

#[test]
fn without_an_announced_version_clients_follow_the_newest_stable_one() {
    let mut tailnet = Tailnet::new(FEATURE_LEVEL, Settings { auto_update: Some(true), ..Settings::default() });
    for (version, asked) in [(OLD, vec![]), ("1.107.9", vec![]), (NEW, vec![1])] {
        let node = tailnet.join("c", "web");
        tailnet.set_client(node, version, true, false);
        assert_eq!(tailnet.start_updates(), asked);
    }
}

#[test]
fn one_owner_among_several_cannot_make_the_others_update() {
    let mut tailnet = Tailnet::new(FEATURE_LEVEL, Settings { auto_update: Some(true), ..Settings::default() });
    for letter in ["d", "e"] {
        let (prefix, tags) = (letter.repeat(12), [format!("tag:{letter}")].into());
        let key = PreAuthKey { prefix, tags, reusable: true, secret_sha256: [1; 32], ..PreAuthKey::default() };
        tailnet.apply(Command::CreatePreAuthKey { key });
    }
    for (key, version, asked) in
        [("c", OLD, vec![]), ("d", "1.998.0", vec![]), ("d", "1.998.0", vec![]), ("e", NEW, vec![1])]
    {
        let node = tailnet.join(key, "web");
        tailnet.set_client(node, version, true, false);
        assert_eq!(tailnet.start_updates(), asked, "{key}");
    }
}

#[test]
fn a_restarted_container_gets_its_name_back_and_a_stranger_does_not() {
    for (level, expected) in [(FEATURE_LEVEL, ["app-2", "app-1", "app"]), (8, ["app", "app-1", "app-2"])] {
        let mut tailnet = Tailnet::new(level, Settings::default());
        let killed = tailnet.join("a", "app");
        tailnet.stream(killed, false);
        let (stranger, successor) = (tailnet.join("b", "app"), tailnet.join("a", "app"));
        tailnet.wait(60);
        assert_eq!(tailnet.names([killed, stranger, successor]), expected);
    }
}

#[test]
fn a_name_passes_on_when_its_node_turns_out_to_be_gone() {
    for end in ["vanishes", "logs out", "is deleted"] {
        let mut tailnet = Tailnet::new(FEATURE_LEVEL, Settings::default());
        let old = tailnet.join("a", "app");
        tailnet.wait(3_600);
        let new = tailnet.join("a", "app");
        tailnet.wait(60);
        assert_eq!(tailnet.names([old, new]), ["app", "app-1"], "it is still connected");
        let (machine_key, node_key) = (tailnet.node(old).machine_key, tailnet.node(old).node_key);
        match end {
            "vanishes" => tailnet.stream(old, false),
            "logs out" => _ = tailnet.apply(Command::Logout { machine_key, node_key }),
            _ => _ = tailnet.apply(Command::DeleteNode { node: NodeId(old) }),
        }
        tailnet.wait(10);
        assert_eq!(tailnet.names([new]), ["app"], "{end}");
    }
}

#[test]
fn replicas_and_lasting_nodes_keep_their_names() {
    for key in ["a", "c"] {
        let mut tailnet = Tailnet::new(FEATURE_LEVEL, Settings::default());
        let nodes = [(); 3].map(|()| tailnet.register(key, "app"));
        nodes.into_iter().for_each(|node| tailnet.stream(node, true));
        tailnet.wait(3_600);
        tailnet.stream(nodes[1], false);
        tailnet.wait(60);
        assert_eq!(tailnet.names(nodes), ["app", "app-1", "app-2"]);
        let new = tailnet.join(key, "app");
        assert_eq!(tailnet.names([new]), [if key == "a" { "app-1" } else { "app-3" }]);
        assert_eq!(BTreeSet::from(tailnet.names([nodes[0], nodes[1], nodes[2], new])).len(), 4);
    }
}

#[test]
fn a_connected_node_is_seen_now() {
    let mut tailnet = Tailnet::new(FEATURE_LEVEL, Settings::default());
    let node = tailnet.join("c", "web");
    let later = tailnet.now.after(std::time::Duration::from_secs(86_400));
    assert_eq!(tailnet.state.last_seen(NodeId(node), later), Some(later));
    tailnet.stream(node, false);
    assert_eq!(tailnet.state.last_seen(NodeId(node), later), Some(tailnet.now));
}
