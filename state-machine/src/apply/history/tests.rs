use std::time::Duration;

use crate::{findings::*, *};

const START: Timestamp = Timestamp(1_800_000_000_000);

fn at(secs: u64) -> Timestamp {
    START.after(Duration::from_secs(secs))
}

fn apply(state: &mut State, secs: u64, command: Command) -> CommandResult {
    let result = state.apply(ApplyContext { at: at(secs), revision: Revision(state.revision().0 + 1) }, command);
    state.check();
    result
}

/// With the server 1, the laptop 2, and this webhook.
fn tailnet(webhook: Webhook) -> State {
    let mut state = State::default();
    let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
    let node = |id: u8, tags: &[&str]| Node {
        id: NodeId(id.into()),
        machine_key: tailcfg::MachineKey([id; 32]),
        node_key: tailcfg::NodeKey([id; 32]),
        given_name: format!("node-{id}"),
        ipv4: Some([100, 64, 0, id].into()),
        user: tags.is_empty().then_some(UserId(1)),
        tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
        ..Node::default()
    };
    let users = vec![User { id: UserId(1), name: "ann".into(), ..User::default() }];
    let batch = ImportedRows { users, nodes: vec![node(1, &["tag:prod"]), node(2, &[])], ..Default::default() };
    let events = Webhook::all_events().into_iter().map(str::to_owned).collect();
    let webhook = Webhook { id: "0a1b2c3d".into(), url: "https://hooks.example/x".into(), events, ..webhook };
    for command in [
        Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] },
        Command::Import { batch },
        Command::CreateWebhook { webhook, secret: SealedSecret { key_id: 1, nonce: vec![], ciphertext: vec![] } },
    ] {
        apply(&mut state, 0, command).unwrap();
    }
    state
}

fn record(state: &mut State, now: u64, finding: Finding, began: u64, ended: Option<u64>) -> CommandResult {
    let incidents = vec![Incident { finding, began: at(began), ended: ended.map(at) }];
    apply(state, now, Command::RecordIncidents { incidents })
}

fn events(state: &State) -> Vec<(&'static str, u64)> {
    state.node_events().values().map(|event| (event.kind.name(), event.node.0)).collect()
}

#[test]
fn an_incident_begins_and_ends_once_however_often_it_is_reported() {
    let (mut state, down) = (tailnet(Webhook::default()), member_unreachable("hs2", 9, ""));
    for (now, began, ended, is_news) in
        [(20, 10, None, true), (21, 12, None, false), (130, 10, Some(110), true), (131, 10, Some(120), false)]
    {
        let outcome = record(&mut state, now, down.clone(), began, ended).unwrap();
        assert_eq!(outcome != Outcome::Unchanged, is_news, "at {now}");
    }
    record(&mut state, 140, leader("hs1"), 0, None).unwrap();
    let incidents = &state.finding_history()["member_unreachable hs2"].incidents;
    assert_eq!(*incidents, [Incident { finding: down, began: at(10), ended: Some(at(110)) }]);
    assert_eq!(events(&state), [("findingStarted", 0), ("findingResolved", 0)]);
}

#[test]
fn neither_a_flapping_cause_nor_many_subjects_displace_the_members() {
    let mut state = tailnet(Webhook { min_severity: Some(Severity::Degraded), ..Webhook::default() });
    record(&mut state, 2, disk_full("hs2", 1), 1, Some(2)).unwrap();
    for round in 3..400 {
        record(&mut state, round, source_throttled(round, "new logins"), round, Some(round)).unwrap();
        record(&mut state, round, no_relay(), round, Some(round)).unwrap();
    }
    assert_eq!(state.finding_history().len(), FindingHistory::ROWS_MAX);
    assert_eq!(state.finding_history()["no_relay "].incidents.len(), FindingHistory::INCIDENTS_MAX);
    assert!(state.finding_history().contains_key("disk_full hs2"));
    assert_eq!(events(&state), [("findingResolved", 0)]);
}

#[test]
fn a_member_cannot_store_what_it_likes() {
    let mut state = tailnet(Webhook::default());
    for subject in ["x".repeat(1_000), "two\nlines".into()] {
        assert!(record(&mut state, 1, Finding { subject, ..no_relay() }, 0, None).is_err());
    }
    record(&mut state, 5, no_relay(), 900, Some(800)).unwrap();
    let incident = &state.finding_history()["no_relay "].incidents[0];
    assert_eq!((incident.began, incident.ended), (at(5), Some(at(5))));
}

/// Both nodes are offline for 60 s from 10 s on, and for 600 s from 100 s on.
fn after_two_outages(webhook: Webhook) -> State {
    let mut state = tailnet(webhook);
    for (secs, here) in [(1, true), (10, false), (70, true), (100, false), (700, true)] {
        while let Some((due, _)) = state.next_deadline().filter(|(due, _)| *due <= at(secs)) {
            apply(&mut state, due.since(START).as_secs(), Command::Elapse).unwrap();
        }
        let changes = [1, 2].map(|node| PresenceChange { node: NodeId(node), session: SessionId(1), here }).into();
        apply(&mut state, secs, Command::Presence { member: MemberId(1), changes }).unwrap();
    }
    state
}

#[test]
fn a_webhook_hears_only_of_long_outages_of_its_tags() {
    let (tags, [offline, online]) = (|| ["tag:prod".to_owned()].into(), ["nodeOffline", "nodeOnline"]);
    let both = after_two_outages(Webhook { tags: tags(), min_offline_secs: 300, ..Webhook::default() });
    assert_eq!(events(&both), [(offline, 1), (online, 1)]);
    let long = after_two_outages(Webhook { min_offline_secs: 300, ..Webhook::default() });
    assert_eq!(events(&long), [(offline, 1), (offline, 2), (online, 1), (online, 2)]);
    let tagged = after_two_outages(Webhook { tags: tags(), ..Webhook::default() });
    assert_eq!(events(&tagged), [online, offline, online, offline, online].map(|kind| (kind, 1)));
}

#[test]
fn only_the_outages_of_tagged_nodes_are_kept() {
    let mut state = after_two_outages(Webhook::default());
    assert_eq!(Vec::from_iter(state.node_outages().keys()), [&NodeId(1)]);
    assert_eq!(state.node_outages()[&NodeId(1)].times, [(at(10), Some(at(70))), (at(100), Some(at(700)))]);
    apply(&mut state, 800, Command::DeleteNode { node: NodeId(1) }).unwrap();
    assert!(state.node_outages().is_empty());
}
