use futures::FutureExt;
use state_machine::*;
use tailcfg::{DiscoKey, MachineKey, NodeKey};
use tokio::time::sleep;

use super::{
    timing::{FIRST_MAPS_WAIT_MAX, GAP, NEW_NODE_WAIT_MAX},
    *,
};
use crate::control::{
    first_maps::{Priority, Ticket},
    serves_others,
};

/// Rounds over a tailnet whose nodes 1 and 2 are connected, and see each other.
struct Fixture {
    state: State,
    newest: watch::Sender<Atlas>,
    first_maps: FirstMaps,
    /// Keeps all other first maps waiting.
    under_way: Ticket,
    rounds: Rounds,
}

impl Fixture {
    async fn new() -> Fixture {
        let (newest, first_maps) = (watch::Sender::new(Atlas::draw(&Arc::default())), FirstMaps::new(1));
        let under_way = first_maps.enter(NodeId(99), Priority::Ordinary);
        let (rounds, task) = Rounds::start(newest.subscribe(), first_maps.clone());
        tokio::spawn(task);
        let mut fixture = Fixture { state: State::default(), newest, first_maps, under_way, rounds };
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
        fixture.apply(Command::Found {
            cluster_id: "c".into(),
            member,
            settings: Settings::default(),
            secrets: vec![],
        });
        fixture.create_user("ann");
        let key = PreAuthKey { prefix: "k".repeat(12), user: Some(UserId(1)), reusable: true, ..PreAuthKey::default() };
        fixture.apply(Command::CreatePreAuthKey { key });
        for node in [1, 2] {
            fixture.register(node);
            fixture.connect(node);
        }
        sleep(Duration::from_secs(10)).await;
        fixture
    }

    fn apply(&mut self, command: Command) {
        let context = ApplyContext { at: Timestamp(1), revision: Revision(self.state.revision().0 + 1) };
        self.state.apply(context, command).unwrap();
        self.newest.send_modify(|atlas| *atlas = atlas.redraw(&Arc::new(self.state.clone())));
    }

    fn create_user(&mut self, name: &str) {
        let (display_name, email, profile_pic_url) = Default::default();
        self.apply(Command::CreateUser { name: name.into(), display_name, email, profile_pic_url });
    }

    fn register(&mut self, node: u8) {
        let (machine_key, node_key, hostname) = (MachineKey([node; 32]), NodeKey([node; 32]), format!("n{node}"));
        let client = ClientRegistration { machine_key, node_key, hostname, ..ClientRegistration::default() };
        self.apply(Command::RegisterWithKey { client, prefix: "k".repeat(12), secret_sha256: [0; 32] });
    }

    fn report(&mut self, node: u8, report: NodeReport) {
        let report = NodeReport { node: NodeId(node.into()), node_key: NodeKey([node; 32]), ..report };
        self.apply(Command::Report { reports: vec![report] });
    }

    fn choose_relay(&mut self, node: u8) {
        self.report(node, NodeReport { home_derp: Some(901), ..NodeReport::default() });
    }

    fn connect(&mut self, node: u8) {
        self.report(node, NodeReport { disco_key: Some(DiscoKey([node; 32])), ..NodeReport::default() });
        let change = PresenceChange { node: NodeId(node.into()), session: SessionId(1), here: true };
        self.apply(Command::Presence { member: MemberId(1), changes: vec![change] });
    }

    /// A stream of node 1 that is up to date.
    fn stream(&self, session: u64) -> Subscription {
        let stream = self.rounds.subscribe(NodeId(1), SessionId(session), self.rounds.latest());
        assert!(is_woken(&stream) && stream.advance().is_some());
        stream
    }
}

fn is_woken(stream: &Subscription) -> bool {
    stream.woken().now_or_never().is_some()
}

/// How long the stream waits for its next round.
async fn next_round(stream: &Subscription) -> Duration {
    let begun = Instant::now();
    assert!(stream.woken().await);
    let waited = begun.elapsed();
    stream.advance().unwrap();
    sleep(GAP * 2).await;
    waited
}

#[tokio::test(start_paused = true)]
async fn a_stream_sleeps_through_rounds_that_do_not_concern_it() {
    let mut fixture = Fixture::new().await;
    let stream = fixture.stream(1);
    fixture.create_user("bob");
    sleep(GAP * 2).await;
    assert!(!is_woken(&stream));
    assert_eq!(stream.advance().unwrap().0.revision(), fixture.state.revision(), "it keeps no old atlas");

    stream.wake_at_next_round();
    fixture.create_user("eve");
    assert_eq!(next_round(&stream).await, Duration::ZERO);

    // No map changes, but the session must learn that it was replaced.
    let change = PresenceChange { node: NodeId(1), session: SessionId(2), here: true };
    fixture.apply(Command::Presence { member: MemberId(1), changes: vec![change] });
    assert_eq!(next_round(&stream).await, Duration::ZERO);

    drop(fixture);
    assert!(!stream.woken().await, "the member has stopped");
}

#[tokio::test(start_paused = true)]
async fn revocations_do_not_wait_for_first_maps_and_other_changes_not_for_ever() {
    let mut fixture = Fixture::new().await;
    let stream = fixture.stream(1);
    let _waiting = fixture.first_maps.enter(NodeId(2), Priority::Ordinary);
    fixture.choose_relay(2);
    assert_eq!(next_round(&stream).await, FIRST_MAPS_WAIT_MAX);
    let text = r#"{"acls": [{"action": "accept", "src": ["*"], "dst": ["*:22"]}]}"#;
    for revocation in
        [Command::SetPolicy { text: text.into(), author: "test".into() }, Command::DeleteNode { node: NodeId(2) }]
    {
        fixture.apply(revocation);
        assert_eq!(next_round(&stream).await, Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_node_is_announced_once_when_it_can_be_reached() {
    let mut fixture = Fixture::new().await;
    let streams: Vec<_> = (0..1000).map(|session| fixture.stream(session)).collect();
    for step in [Fixture::register, Fixture::connect] {
        step(&mut fixture, 3);
        sleep(NEW_NODE_WAIT_MAX / 2).await;
        assert!(!is_woken(&streams[0]));
    }
    fixture.choose_relay(3);
    assert_eq!(next_round(&streams[0]).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_new_node_that_does_not_connect_delays_nothing_for_long() {
    let mut fixture = Fixture::new().await;
    let stream = fixture.stream(1);
    fixture.register(3);
    let waited = next_round(&stream).await;
    assert!(waited >= NEW_NODE_WAIT_MAX && waited < NEW_NODE_WAIT_MAX + GAP, "{waited:?}");

    fixture.register(4);
    sleep(GAP).await;
    fixture.choose_relay(2);
    assert_eq!(next_round(&stream).await, Duration::ZERO, "a change of another node does not wait");
}

#[tokio::test(start_paused = true)]
async fn other_endpoints_are_batched_unless_peers_cannot_learn_them_from_the_node() {
    let mut fixture = Fixture::new().await;
    let streams: Vec<_> = (0..1000).map(|session| fixture.stream(session)).collect();
    let roam = |fixture: &mut Fixture, node, port| {
        let endpoints = Some(vec![Endpoint { addr: ([192, 0, 2, 1], port).into(), kind: 1 }]);
        fixture.report(node, NodeReport { endpoints, ..NodeReport::default() });
    };
    for port in 1..=2 {
        roam(&mut fixture, 1, port);
        assert_eq!(next_round(&streams[0]).await, Duration::ZERO, "it has no relay");
    }
    fixture.choose_relay(2);
    assert_eq!(next_round(&streams[0]).await, Duration::ZERO);
    roam(&mut fixture, 2, 1);
    assert_eq!(next_round(&streams[0]).await, Duration::ZERO, "its first endpoints");
    roam(&mut fixture, 2, 2);
    assert_eq!(next_round(&streams[0]).await, Duration::from_secs(1) - GAP * 2);

    roam(&mut fixture, 2, 3);
    sleep(GAP).await;
    assert!(!is_woken(&streams[0]));
    assert!(fixture.rounds.has_sent(NodeId(1), SessionId(0), fixture.state.revision()), "a diagnosis does not wait");
    fixture.report(2, NodeReport { disco_key: Some(DiscoKey([9; 32])), ..NodeReport::default() });
    assert!(!fixture.rounds.has_sent(NodeId(1), SessionId(0), fixture.state.revision()));
    assert_eq!(next_round(&streams[0]).await, Duration::ZERO, "any other change takes them along");
}

#[tokio::test(start_paused = true)]
async fn clients_that_missed_a_revocation_get_their_first_maps_before_others() {
    let mut fixture = Fixture::new().await;
    for node in 3..=6 {
        fixture.register(node);
        fixture.connect(node);
    }
    let allow = |fixture: &mut Fixture, nodes: &[u64]| {
        let ports = nodes.iter().map(|node| format!("{}:80", fixture.state.node(NodeId(*node)).unwrap().ipv4.unwrap()));
        let ports: Vec<_> = ports.chain(["*:22".into()]).collect();
        let text = serde_json::json!({"acls": [{"action": "accept", "src": ["*"], "dst": ports}]}).to_string();
        fixture.apply(Command::SetPolicy { text: text.into(), author: "test".into() });
    };
    allow(&mut fixture, &[3, 4]);
    sleep(Duration::from_secs(1)).await;
    let maps = fixture.first_maps.clone();
    let [first, second, third] = [1, 2, 3].map(|node| maps.enter(NodeId(node), Priority::Ordinary));
    allow(&mut fixture, &[]);
    sleep(Duration::from_secs(1)).await;
    // It concerns everybody.
    fixture.apply(Command::DeleteNode { node: NodeId(6) });
    sleep(Duration::from_secs(1)).await;
    let (late, router) = (maps.enter(NodeId(4), Priority::Ordinary), maps.enter(NodeId(5), Priority::Router));
    drop(fixture.under_way);
    for (place, mut ticket) in [router, third, late, first, second].into_iter().enumerate() {
        assert!(ticket.turn().now_or_never().is_some(), "place {place}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_tagged_node_with_services_counts_as_a_host_before_they_are_known() {
    let mut fixture = Fixture::new().await;
    let text = r#"{"tagOwners": {"tag:web": []}}"#;
    fixture.apply(Command::SetPolicy { text: text.to_owned().into(), author: "test".into() });
    fixture.register(3);
    for node in [2, 3] {
        fixture.apply(Command::SetNodeTags { node: NodeId(node), tags: ["tag:web".into()].into() });
    }
    for node in [1, 2] {
        let hostinfo = Hostinfo { raw: r#"{"ServicesHash":"ab"}"#.into(), ..Hostinfo::default() };
        fixture.report(node, NodeReport { hostinfo: Some(hostinfo), ..NodeReport::default() });
    }
    assert_eq!([1, 2, 3].map(|node| serves_others(&fixture.state, NodeId(node))), [false, true, false]);
}

#[tokio::test(start_paused = true)]
async fn in_a_failover_a_revocation_does_not_wait_for_the_end_of_the_previous_round() {
    let mut fixture = Fixture::new().await;
    let streams = Vec::from_iter((0..8 * URGENT_STREAMS_PER_TURN as u64).map(|session| fixture.stream(session)));
    let _waiting = fixture.first_maps.enter(NodeId(2), Priority::Ordinary);
    let allow = |fixture: &mut Fixture, port: u16| {
        let text = format!(r#"{{"acls": [{{"action": "accept", "src": ["*"], "dst": ["*:{port}"]}}]}}"#);
        fixture.apply(Command::SetPolicy { text: text.into(), author: "test".into() });
        fixture.state.revision()
    };
    let (first, last) = (&streams[0], &streams[streams.len() - 1]);
    let earlier = allow(&mut fixture, 22);
    assert!(first.woken().await && !is_woken(last), "the round is under way");
    assert_eq!(first.advance().unwrap().1.revision(), earlier);

    let later = allow(&mut fixture, 80);
    assert!(last.woken().await);
    assert_eq!(fixture.rounds.latest().revision(), later, "first maps have it");
    let (known, latest) = last.advance().unwrap();
    assert!(latest.revision() == later && fixture.rounds.may_have_revoked_after(&known));

    assert!(first.woken().await, "the next round serves those that came before");
    assert_eq!(first.advance().unwrap().1.revision(), later);
    sleep(GAP * 2).await;
    assert!(!is_woken(last));
}
