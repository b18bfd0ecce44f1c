//! The frames that follow from single changes.

mod common;

use std::{collections::BTreeSet, time::Duration};

use common::{Tailnet, endpoint, hostinfo, relay};
use netmap::{Atlas, Delta, FrameTime, delta, full_map};
use serde_json::{Value, json};
use state_machine::*;

struct Fixture {
    tailnet: Tailnet,
    atlas: Atlas,
    ann: NodeId,
    bob: NodeId,
    key: String,
}

fn fixture() -> Fixture {
    room_in(Tailnet::new(1))
}

fn room_in(mut tailnet: Tailnet) -> Fixture {
    let user = tailnet.user("ann");
    let key = tailnet.key(Some(user), &[], false);
    let (ann, bob) = (tailnet.join(&key, "ann"), tailnet.join(&key, "bob"));
    let atlas = Atlas::draw(&tailnet.latest());
    Fixture { tailnet, atlas, ann, bob, key }
}

impl Fixture {
    /// Updates the atlas, and returns the frame for each of the two nodes.
    fn received(&mut self) -> (Value, Value) {
        let latest = self.atlas.redraw(&self.tailnet.latest());
        let actual =
            [self.ann, self.bob].map(|viewer| frame(delta(&self.atlas, &latest, viewer, &self.tailnet.moment())));
        self.atlas = latest;
        let [ann, bob] = actual;
        (ann, bob)
    }
}

/// The frame without its time; null for no frame.
fn frame(delta: Delta) -> Value {
    match delta {
        Delta::Nothing => Value::Null,
        Delta::NodeDeleted => json!("gone"),
        Delta::Frame(frame) => {
            let bytes = frame.to_json();
            netmap::frame_rules::check(&bytes).unwrap();
            let mut frame: Value = serde_json::from_slice(&bytes).unwrap();
            frame.as_object_mut().unwrap().remove("ControlTime").expect("every frame has its time");
            frame
        }
    }
}

#[test]
fn a_patch_where_a_patch_is_enough() {
    let mut fixture = fixture();
    let bob = fixture.bob;
    fixture.tailnet.report(bob, |report| report.endpoints = Some(vec![endpoint(77, 5)]));
    let expected = json!({"PeersChangedPatch": [{"NodeID": bob.0, "Endpoints": ["203.0.0.77:5"]}]});
    assert_eq!(fixture.received(), (expected, Value::Null), "bob knows where bob is");

    fixture.tailnet.report(bob, |report| report.endpoints = Some(vec![]));
    assert_eq!(fixture.received().0, json!({"PeersChangedPatch": [{"NodeID": bob.0, "Endpoints": []}]}));

    fixture.tailnet.presence(bob, 5, true);
    assert_eq!(fixture.received().0, json!({"PeersChangedPatch": [{"NodeID": bob.0, "Online": true}]}));
    fixture.tailnet.presence(bob, 5, false);
    assert_eq!(fixture.received(), (Value::Null, Value::Null), "the grace hides a short absence");
    let gone_at = fixture.tailnet.now;
    fixture.tailnet.wait(Duration::from_secs(11));
    let expected = json!({"PeersChangedPatch": [{"NodeID": bob.0, "Online": false, "LastSeen": gone_at.to_string()}]});
    assert_eq!(fixture.received().0, expected);

    let expiry = fixture.tailnet.now.after(Duration::from_secs(60));
    fixture.tailnet.must(Command::SetNodeExpiry { node: bob, expiry: Some(expiry) });
    let (ann, own) = fixture.received();
    assert_eq!(ann, json!({"PeersChangedPatch": [{"NodeID": bob.0, "KeyExpiry": expiry.to_string()}]}));
    assert_eq!(own["Node"]["KeyExpiry"], json!(expiry.to_string()));
}

#[test]
fn a_whole_node_where_a_patch_cannot_say_it() {
    let mut fixture = fixture();
    let bob = fixture.bob;
    fixture.tailnet.must(Command::RenameNode { node: bob, name: "robert".into() });
    let (ann, own) = fixture.received();
    assert_eq!(ann["PeersChanged"][0]["Name"], json!("robert.tail.example.net."));
    assert_eq!(own["Node"]["Name"], json!("robert.tail.example.net."));
    assert!(own.get("PeersChanged").is_none());

    let expiry = fixture.tailnet.now.after(Duration::from_secs(60));
    fixture.tailnet.must(Command::SetNodeExpiry { node: bob, expiry: Some(expiry) });
    fixture.received();
    fixture.tailnet.wait(Duration::from_secs(61));
    let (ann, own) = fixture.received();
    assert_eq!(ann["PeersChanged"][0]["Expired"], json!(true));
    assert_eq!(own["Node"]["Expired"], json!(true));
    fixture.tailnet.must(Command::SetNodeExpiry { node: bob, expiry: None });
    let (ann, _) = fixture.received();
    assert!(ann["PeersChanged"][0].get("Expired").is_none() && ann["PeersChanged"][0].get("KeyExpiry").is_none());

    fixture.tailnet.report(bob, |report| report.hostinfo = Some(hostinfo("bob", &["10.0.0.0/8"])));
    let (ann, own) = fixture.received();
    assert_eq!(ann, Value::Null, "what bob would like to serve is no business of its peers");
    assert!(own.get("Node").is_none(), "bob said it");
    let advice = &own["DisplayMessages"]["routes-not-approved"];
    let command = format!("hsraft nodes approve-routes --identifier {} --routes 10.0.0.0/8", bob.0);
    assert!(advice["Text"].as_str().unwrap().ends_with(&command), "{own}");
    fixture.tailnet.must(Command::ApproveRoutes { node: bob, routes: BTreeSet::from(["10.0.0.0/8".parse().unwrap()]) });
    let (ann, own) = fixture.received();
    assert_eq!(ann, Value::Null, "nobody serves the route while its node is away");
    assert_eq!(own["Node"]["AllowedIPs"][0], json!("10.0.0.0/8"), "the node may serve it");
    assert!(own["Node"].get("PrimaryRoutes").is_none());
    assert_eq!(own["DisplayMessages"], json!({"*": null}));
    fixture.tailnet.presence(bob, 5, true);
    let (ann, own) = fixture.received();
    assert_eq!(ann["PeersChanged"][0]["PrimaryRoutes"], json!(["10.0.0.0/8"]));
    assert_eq!(own["Node"]["PrimaryRoutes"], json!(["10.0.0.0/8"]));
}

#[test]
fn a_machine_hears_that_it_lacks_the_tags_it_asks_for() {
    let mut fixture = fixture();
    let bob = fixture.bob;
    let asks = |tags: &[&str]| {
        let request_tags = tags.iter().map(ToString::to_string).collect();
        state_machine::Hostinfo { request_tags, ..hostinfo("bob", &[]) }
    };
    fixture.tailnet.report(bob, |report| report.hostinfo = Some(asks(&["tag:web"])));
    let (_, own) = fixture.received();
    let advice = own["DisplayMessages"]["tags-not-given"]["Text"].as_str().unwrap();
    assert!(advice.contains("--force-reauth") && advice.contains(&format!("--identifier {} ", bob.0)), "{own}");
    fixture.tailnet.report(bob, |report| report.hostinfo = Some(asks(&[])));
    assert_eq!(fixture.received().1["DisplayMessages"], json!({"*": null}));
}

/// What administrators write down and what the client reports about its machine is not part of the nodes in maps.
#[test]
fn notes_and_reported_problems_send_no_nodes() {
    let mut fixture = room_in(Tailnet::new(2));
    let bob = fixture.bob;
    fixture.tailnet.must(Command::SetNodeNote { node: bob, note: "printer, 2nd floor".into() });
    assert_eq!(fixture.received(), (Value::Null, Value::Null));
    fixture.tailnet.report(bob, |report| report.health = Some([("dns".to_owned(), "no DNS".to_owned())].into()));
    assert_eq!(fixture.received(), (Value::Null, Value::Null));
    fixture.tailnet.report(bob, |report| report.debug_flags = Some(["warn-x".to_owned()].into()));
    let (ann, own) = fixture.received();
    assert!(ann == Value::Null && own.get("Node").is_none(), "{ann} {own}");
}

#[test]
fn nodes_come_and_go() {
    let mut fixture = fixture();
    let eve = fixture.tailnet.user("eve");
    let key = fixture.tailnet.key(Some(eve), &[], false);
    let new = fixture.tailnet.join(&key, "eve");
    let (ann, bob) = fixture.received();
    assert_eq!(ann, bob, "both are told the same");
    assert_eq!(ann["PeersChanged"][0]["ID"], json!(new.0));
    assert_eq!(ann["UserProfiles"], json!([{"ID": eve.0, "LoginName": "eve", "DisplayName": "eve"}]));
    let again = fixture.tailnet.join(&fixture.key.clone(), "third");
    assert!(fixture.received().0.get("UserProfiles").is_none(), "known owners are not introduced again");
    fixture.tailnet.must(Command::DeleteNode { node: again });
    fixture.tailnet.must(Command::DeleteNode { node: fixture.bob });
    assert_eq!(fixture.received(), (json!({"PeersRemoved": [fixture.bob.0, again.0]}), json!("gone")));
}

#[test]
fn pages_are_sent_when_they_change() {
    let mut fixture = fixture();
    let settings = |fixture: &Fixture| (**fixture.tailnet.state.settings()).clone();
    let with = Settings { nameservers: vec!["1.1.1.1".into()], ..settings(&fixture) };
    fixture.tailnet.must(Command::ApplySettings { settings: with });
    let (ann, bob) = fixture.received();
    assert_eq!(ann, bob);
    assert_eq!(ann.as_object().unwrap().keys().collect::<Vec<_>>(), ["DNSConfig"]);

    let without = Settings { taildrop: false, ..settings(&fixture) };
    fixture.tailnet.must(Command::ApplySettings { settings: without });
    let (ann, _) = fixture.received();
    assert_eq!(ann.as_object().unwrap().keys().collect::<Vec<_>>(), ["Node"]);
    assert!(ann["Node"]["CapMap"].get("https://tailscale.com/cap/file-sharing").is_none());

    let member = Member { version: "2".into(), ..(**fixture.tailnet.state.member(MemberId(1)).unwrap()).clone() };
    fixture.tailnet.must(Command::AnnounceMember { member: member.clone() });
    assert_eq!(fixture.received(), (Value::Null, Value::Null), "a member's version is nobody's business");
    fixture.tailnet.must(Command::AnnounceMember { member: Member { relay: Some(relay("other")), ..member } });
    let (ann, _) = fixture.received();
    assert_eq!(ann["DERPMap"]["Regions"]["901"]["Nodes"][0]["HostName"], json!("other.example.com"));

    let user = fixture.tailnet.state.user_by_name("ann").unwrap().id;
    fixture.tailnet.must(Command::RenameUser { user, name: "anna".into() });
    assert_eq!(
        fixture.received().0,
        json!({"UserProfiles": [{"ID": user.0, "LoginName": "anna", "DisplayName": "anna"}]})
    );
}

#[test]
fn the_relay_of_a_silent_member_leaves_its_region() {
    let mut fixture = fixture();
    // Each region has the relay of its member first, and then that of the next one as a backup.
    let relays = |frame: &Value| {
        ["901", "902"].map(|region| {
            let nodes = frame["DERPMap"]["Regions"][region]["Nodes"].as_array().unwrap().iter();
            Vec::from_iter(nodes.map(|node| node["HostName"].as_str().unwrap().split('.').next().unwrap())).join(" ")
        })
    };
    let (both, only_first) = (["relay1 relay2", "relay2 relay1"], ["relay1 relay2", "relay1"]);
    let now = fixture.tailnet.now;
    let token = JoinToken {
        id: "t".into(),
        secret_sha256: [0; 32],
        name: String::new(),
        role: MemberRole::Voter,
        created_at: now,
        expires_at: now.after(Duration::from_secs(60)),
        used_by: None,
        ..JoinToken::default()
    };
    fixture.tailnet.must(Command::CreateJoinToken { token });
    let member = Member {
        name: "hs2".into(),
        relay: Some(relay("relay2")),
        feature_level: state_machine::FEATURE_LEVEL,
        ..Member::default()
    };
    let Outcome::Member(second) =
        fixture.tailnet.must(Command::AdmitMember { token: "t".into(), member, replaces: String::new() })
    else {
        panic!("a member was admitted")
    };
    let (ann, bob) = fixture.received();
    assert_eq!(relays(&ann), both);
    assert_eq!(ann, bob);

    fixture.tailnet.must(Command::MemberSilence { member: second, silent: true });
    assert_eq!(relays(&fixture.received().0), only_first);
    fixture.tailnet.must(Command::MemberSilence { member: MemberId(1), silent: true });
    assert_eq!(relays(&fixture.received().0), both, "all silent: nothing better is known");
    fixture.tailnet.must(Command::MemberSilence { member: MemberId(1), silent: false });
    assert_eq!(relays(&fixture.received().0), only_first);
    fixture.tailnet.must(Command::MemberSilence { member: second, silent: false });
    assert_eq!(relays(&fixture.received().0), both);
}

/// Candidates as `address after seconds`.
fn candidates(frame: &Value) -> Vec<String> {
    let candidates = frame["ControlDialPlan"]["Candidates"].as_array().unwrap_or_else(|| panic!("no plan: {frame}"));
    let actual = |one: &Value| format!("{} {}", one["IP"].as_str().unwrap(), one["DialStartDelaySec"]);
    candidates.iter().map(actual).collect()
}

#[test]
fn the_dial_plan_names_the_members_that_are_well() {
    let mut fixture = fixture();
    let now = fixture.tailnet.now;
    let facts =
        |name: &str| Member { name: name.into(), feature_level: state_machine::FEATURE_LEVEL, ..Member::default() };
    let mut members = vec![MemberId(1)];
    for name in ["hs2", "hs3"] {
        let token = JoinToken {
            id: name.into(),
            secret_sha256: [0; 32],
            name: String::new(),
            role: MemberRole::Voter,
            created_at: now,
            expires_at: now.after(Duration::from_secs(60)),
            used_by: None,
            ..JoinToken::default()
        };
        fixture.tailnet.must(Command::CreateJoinToken { token });
        let admit = Command::AdmitMember { token: name.into(), member: facts(name), replaces: String::new() };
        let Outcome::Member(id) = fixture.tailnet.must(admit) else { panic!("a member was admitted") };
        members.push(id);
    }
    for (number, id) in members.iter().enumerate() {
        let addresses = vec![format!("192.0.2.{}", number + 1).parse().unwrap()];
        fixture.tailnet.must(Command::SetMemberAddresses { id: *id, addresses });
    }
    fixture.received();
    let settings =
        |fixture: &Fixture, dial_plan| Settings { dial_plan, ..(**fixture.tailnet.state.settings()).clone() };
    let on = settings(&fixture, true);
    fixture.tailnet.must(Command::ApplySettings { settings: on });
    let (ann, bob) = fixture.received();
    assert_eq!(
        candidates(&ann),
        ["192.0.2.3 0.0", "192.0.2.2 0.3", "192.0.2.1 1.3"],
        "the home relay's member is last"
    );
    assert_eq!(candidates(&bob), ["192.0.2.2 0.0", "192.0.2.3 0.3", "192.0.2.1 1.3"]);
    let use_external_relay = |tailnet: &mut Tailnet, node| tailnet.report(node, |report| report.home_derp = Some(910));
    [fixture.ann, fixture.bob].into_iter().for_each(|node| use_external_relay(&mut fixture.tailnet, node));
    let (ann, bob) = fixture.received();
    assert_eq!((fixture.ann, fixture.bob), (NodeId(1), NodeId(2)));
    assert_eq!(candidates(&ann), ["192.0.2.2 0.0", "192.0.2.3 0.3", "192.0.2.1 0.6"]);
    assert_eq!(candidates(&bob), ["192.0.2.3 0.0", "192.0.2.1 0.3", "192.0.2.2 0.6"], "nodes spread over the members");
    let whole: Value =
        serde_json::from_slice(&full_map(&fixture.atlas, fixture.ann, &fixture.tailnet.moment()).unwrap()).unwrap();
    assert_eq!(candidates(&whole), candidates(&ann));

    let user = fixture.tailnet.user("eve");
    let key = fixture.tailnet.key(Some(user), &[], false);
    let fourth = ["three", "four"].map(|name| fixture.tailnet.join(&key, name))[1];
    use_external_relay(&mut fixture.tailnet, fourth);
    fixture.received();
    let whole: Value =
        serde_json::from_slice(&full_map(&fixture.atlas, fourth, &fixture.tailnet.moment()).unwrap()).unwrap();
    let other_second = ["192.0.2.2 0.0", "192.0.2.1 0.3", "192.0.2.3 0.6"];
    assert_eq!(candidates(&whole), other_second, "the nodes of a failed member spread over the others");
    let state = &fixture.tailnet.state;
    assert_eq!(netmap::DialPlans::of(state).first_member(state.node(fourth).unwrap()), Some(members[1]));

    let (second, third) = (members[1], members[2]);
    fixture.tailnet.must(Command::MemberSilence { member: third, silent: true });
    assert_eq!(candidates(&fixture.received().0), ["192.0.2.2 0.0", "192.0.2.1 0.3"]);
    fixture.tailnet.must(Command::SetMemberDraining { id: second, draining: true });
    assert_eq!(candidates(&fixture.received().0), ["192.0.2.1 0.0"]);
    fixture.tailnet.must(Command::MemberSilence { member: third, silent: false });
    fixture.tailnet.must(Command::SetMemberDraining { id: second, draining: false });
    assert_eq!(candidates(&fixture.received().0), candidates(&ann));

    // Two addresses each: the second ones are tried after the first ones of all members.
    let addresses = vec!["2001:db8::2".parse().unwrap(), "192.0.2.2".parse().unwrap()];
    fixture.tailnet.must(Command::SetMemberAddresses { id: second, addresses });
    let four = ["2001:db8::2 0.0", "192.0.2.3 0.3", "192.0.2.1 0.6", "192.0.2.2 0.9"];
    assert_eq!(candidates(&fixture.received().0), four);

    let off = settings(&fixture, false);
    fixture.tailnet.must(Command::ApplySettings { settings: off });
    assert_eq!(fixture.received().0, json!({"ControlDialPlan": {"Candidates": []}}), "back to DNS");
    fixture.tailnet.must(Command::MemberSilence { member: second, silent: true });
    assert_eq!(fixture.received().0, Value::Null, "nobody's business");
}

#[test]
fn one_gap_is_one_delta() {
    let mut fixture = fixture();
    let start = fixture.atlas.clone();
    for number in 0..10 {
        fixture.tailnet.report(fixture.bob, |report| report.endpoints = Some(vec![endpoint(number, 5)]));
        fixture.received();
    }
    let moment = FrameTime { control_time: fixture.tailnet.now };
    let actual = frame(delta(&start, &fixture.atlas, fixture.ann, &moment));
    assert_eq!(actual, json!({"PeersChangedPatch": [{"NodeID": fixture.bob.0, "Endpoints": ["203.0.0.9:5"]}]}));
    fixture.tailnet.report(fixture.bob, |report| report.endpoints = Some(vec![endpoint(9, 5)]));
    assert_eq!(fixture.received(), (Value::Null, Value::Null), "a report of nothing new says nothing");
}

#[test]
fn each_node_is_told_which_name_it_may_have_certificates_for() {
    // Even seeds use the feature level of this program.
    let mut fixture = room_in(Tailnet::new(2));
    let settings = |fixture: &Fixture| (**fixture.tailnet.state.settings()).clone();
    let on = Settings { node_certificates: NodeCertificateMode::Answered, ..settings(&fixture) };
    fixture.tailnet.must(Command::ApplySettings { settings: on });
    let (ann, bob) = fixture.received();
    assert_eq!(ann["DNSConfig"]["CertDomains"], json!(["ann.tail.example.net"]));
    assert_eq!(bob["DNSConfig"]["CertDomains"], json!(["bob.tail.example.net"]));
    assert_eq!(bob["DNSConfig"]["Proxied"], json!(true), "and all the rest with it");
    assert!(bob["Node"]["CapMap"].get("https").is_some());

    // A renamed node may have a certificate for its new name; no other node gets a frame.
    fixture.tailnet.must(Command::RenameNode { node: fixture.bob, name: "desk".into() });
    let (ann, bob) = fixture.received();
    assert!(ann.get("DNSConfig").is_none());
    assert_eq!(bob["DNSConfig"]["CertDomains"], json!(["desk.tail.example.net"]));

    let with = Settings { nameservers: vec!["1.1.1.1".into()], ..settings(&fixture) };
    fixture.tailnet.must(Command::ApplySettings { settings: with });
    let (ann, bob) = fixture.received();
    assert_eq!(ann["DNSConfig"]["CertDomains"], json!(["ann.tail.example.net"]));
    assert_eq!(bob["DNSConfig"]["FallbackResolvers"], json!([{"Addr": "1.1.1.1"}]));

    let off = Settings { node_certificates: NodeCertificateMode::Off, ..settings(&fixture) };
    fixture.tailnet.must(Command::ApplySettings { settings: off });
    let (ann, bob) = fixture.received();
    assert_eq!(ann["DNSConfig"], bob["DNSConfig"]);
    assert!(ann["DNSConfig"].get("CertDomains").is_none() && ann["Node"]["CapMap"].get("https").is_none());
    fixture.tailnet.must(Command::RenameNode { node: fixture.bob, name: "bob".into() });
    assert!(fixture.received().1.get("DNSConfig").is_none());
}

#[test]
fn a_map_for_one_and_none_for_strangers() {
    let mut tailnet = Tailnet::new(3);
    let user = tailnet.user("ann");
    let key = tailnet.key(Some(user), &[], false);
    let only = tailnet.join(&key, "only");
    let atlas = Atlas::draw(&tailnet.latest());
    assert_eq!(full_map(&atlas, NodeId(99), &tailnet.moment()), None);
    let frame: Value = serde_json::from_slice(&full_map(&atlas, only, &tailnet.moment()).unwrap()).unwrap();
    assert!(frame.get("Peers").is_none(), "an empty list is left out");
    for page in [
        "Node",
        "DERPMap",
        "DNSConfig",
        "Domain",
        "CollectServices",
        "PacketFilters",
        "UserProfiles",
        "ControlTime",
        "Debug",
        "ControlDialPlan",
    ] {
        assert!(frame.get(page).is_some(), "{page}");
    }
}

#[test]
fn new_clients_are_told_of_updates_what_somebody_decided() {
    let mut tailnet = Tailnet::new(4);
    let user = tailnet.user("ann");
    let key = tailnet.key(Some(user), &[], false);
    let only = tailnet.join(&key, "only");
    let mut received = |auto_update, version| {
        let settings = Settings { auto_update, ..(**tailnet.state.settings()).clone() };
        tailnet.must(Command::ApplySettings { settings });
        tailnet.report(only, |report| report.capability_version = Some(version));
        let map = full_map(&Atlas::draw(&tailnet.latest()), only, &tailnet.moment()).unwrap();
        let map: Value = serde_json::from_slice(&map).unwrap();
        (map["Node"]["CapMap"].get("default-auto-update").cloned(), map.get("DefaultAutoUpdate").cloned())
    };
    assert_eq!(received(None, 113), (None, None), "a client keeps for ever what it hears first");
    assert_eq!(received(Some(true), 113), (Some(json!([true])), Some(json!(true))));
    assert_eq!(received(Some(false), 131), (Some(json!([false])), None));
}

#[test]
fn a_tagged_node_is_its_own_user() {
    let mut tailnet = Tailnet::new(2);
    let key = tailnet.key(None, &["tag:server"], false);
    let mut fixture =
        Fixture { ann: tailnet.join(&key, "ann"), bob: NodeId(0), atlas: Atlas::draw(&tailnet.latest()), tailnet, key };
    fixture.atlas = fixture.atlas.redraw(&fixture.tailnet.latest());
    fixture.bob = fixture.tailnet.join(&fixture.key.clone(), "bob");
    let (ann, _) = fixture.received();
    let tags = json!([{"ID": netmap::TAGGED_DEVICES, "LoginName": "tagged-devices", "DisplayName": "Tagged Devices"}]);
    assert_eq!((&ann["PeersChanged"][0]["User"], &ann["UserProfiles"]), (&tags[0]["ID"], &tags));
    let map = full_map(&fixture.atlas, fixture.bob, &fixture.tailnet.moment()).unwrap();
    let map: Value = serde_json::from_slice(&map).unwrap();
    let own = &map["Node"]["User"];
    let profile = json!({"ID": own, "LoginName": "bob.tail.example.net", "DisplayName": "bob"});
    assert_ne!(own, &map["Peers"][0]["User"], "clients trust nodes of one user with more");
    assert!(map["UserProfiles"].as_array().unwrap().contains(&profile));
}

#[test]
fn signals_obey_the_contract() {
    let moment = FrameTime { control_time: Timestamp(0) };
    let ping = tailcfg::PingRequest { url: "https://unused/c2n/x".into(), types: "c2n".into(), ..Default::default() };
    netmap::frame_rules::check(&netmap::wire::ping(&ping, &moment)).unwrap();
    let candidate = tailcfg::ControlIpCandidate::new("203.0.113.7".parse().unwrap(), 0.0);
    let plan = tailcfg::ControlDialPlan { candidates: vec![candidate] };
    netmap::frame_rules::check(&netmap::wire::dial_plan(&plan, &moment)).unwrap();
    netmap::frame_rules::check(netmap::wire::keep_alive()).unwrap();
}

#[test]
fn a_policy_moves_what_it_is_about() {
    let mut fixture = fixture();
    let (ann, bob) = (fixture.ann, fixture.bob);
    let set = |fixture: &mut Fixture, text: &str| {
        fixture.tailnet.must(Command::SetPolicy { text: text.into(), author: "test".into() });
        fixture.received()
    };
    let empty = json!({"base": []});
    let (told_ann, told_bob) = set(&mut fixture, "{\"acls\": []}");
    assert_eq!(told_ann, json!({"PeersRemoved": [bob.0], "PacketFilters": empty}), "nobody reaches anybody");
    assert_eq!(told_bob, json!({"PeersRemoved": [ann.0], "PacketFilters": empty}));
    assert_eq!(set(&mut fixture, "{\"acls\": []} // as before"), (Value::Null, Value::Null), "a remark moves nothing");

    let address = format!("100.64.0.{}", bob.0);
    let rule = format!("{{\"acls\": [{{\"action\": \"accept\", \"src\": [\"ann@\"], \"dst\": [\"{address}:22\"]}}]}}");
    let (told_ann, told_bob) = set(&mut fixture, &rule);
    assert_eq!(told_ann["PeersChanged"][0]["ID"], json!(bob.0), "who may reach it, sees it");
    assert!(told_ann.get("PacketFilters").is_none(), "nobody may reach ann: {told_ann}");
    assert_eq!(told_bob["PeersChanged"][0]["ID"], json!(ann.0), "and is seen");
    let expected = json!([{"IP": address, "Ports": {"First": 22, "Last": 22}}]);
    assert_eq!(told_bob["PacketFilters"]["base"][0]["DstPorts"], expected);

    let ssh_policy = "\"ssh\": [{\"action\": \"accept\", \"src\": [\"ann@\"], \"dst\": [\"autogroup:self\"], \"users\": [\"root\"]}]";
    let (told_ann, told_bob) = set(&mut fixture, &rule.replacen('{', &format!("{{{ssh_policy}, "), 1));
    let words = |received: &Value| received.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    assert_eq!((words(&told_ann), words(&told_bob)), (vec!["SSHPolicy".to_owned()], vec!["SSHPolicy".to_owned()]));
    assert_eq!(told_bob["SSHPolicy"]["rules"][0]["sshUsers"], json!({"root": "root"}));

    let hidden = rule.replacen('{', "{\"nodeAttrs\": [{\"target\": [\"*\"], \"attr\": [\"disable-ipv4\"]}], ", 1);
    let (told_ann, _) = set(&mut fixture, &hidden);
    let six = json!([format!("fd7a:115c:a1e0::{:x}/128", ann.0)]);
    assert_eq!(told_ann["Node"]["Addresses"], six);
    assert_eq!(told_ann["Node"]["CapMap"]["disable-ipv4"], json!([]));
}

#[test]
fn each_region_has_the_next_member_as_its_backup() {
    let mut tailnet = Tailnet::new(2);
    let user = tailnet.user("ann");
    let key = tailnet.key(Some(user), &[], false);
    let viewer = tailnet.join(&key, "laptop");
    let [second, third, fourth] = ["relay2", "relay3", "relay4"].map(|name| {
        let expires_at = tailnet.now.after(Duration::from_secs(60));
        let token = JoinToken { id: name.into(), expires_at, ..JoinToken::default() };
        tailnet.must(Command::CreateJoinToken { token });
        let feature_level = state_machine::FEATURE_LEVEL;
        let member = Member { name: name.into(), relay: Some(relay(name)), feature_level, ..Member::default() };
        match tailnet.must(Command::AdmitMember { token: name.into(), member, replaces: String::new() }) {
            Outcome::Member(id) => id,
            other => panic!("{other:?}"),
        }
    });
    // The numbers of the relays in each region.
    let regions = |tailnet: &Tailnet| -> Vec<String> {
        let map = full_map(&Atlas::draw(&tailnet.latest()), viewer, &tailnet.moment()).unwrap();
        let map: Value = serde_json::from_slice(&map).unwrap();
        let number = |node: &Value| node["HostName"].as_str().unwrap()[5..6].to_owned();
        let numbers = |region: &Value| region["Nodes"].as_array().unwrap().iter().map(number).collect();
        map["DERPMap"]["Regions"].as_object().unwrap().values().map(numbers).collect()
    };
    assert_eq!(regions(&tailnet), ["12", "23", "34", "41"]);
    assert_eq!(netmap::relay_partners(&tailnet.state, MemberId(1)), [second, third, fourth].into());
    tailnet.must(Command::SetMemberDraining { id: second, draining: true });
    assert_eq!(regions(&tailnet), ["13", "3", "34", "41"], "its port is closed, so it is no backup either");
    tailnet.must(Command::SetMemberDraining { id: second, draining: false });
    tailnet.must(Command::MemberSilence { member: second, silent: true });
    assert_eq!(regions(&tailnet), ["12", "3", "34", "41"], "only its own region changes");
    tailnet.must(Command::MemberSilence { member: third, silent: true });
    assert_eq!(regions(&tailnet), ["12", "4", "41"]);

    // The Rust client gets no backups, in deltas as in full maps.
    let regions_sent = |known: &Atlas, tailnet: &Tailnet| {
        let sent = frame(delta(known, &known.redraw(&tailnet.latest()), viewer, &tailnet.moment()));
        sent["DERPMap"]["Regions"].as_object().map(serde_json::Map::len)
    };
    let known = Atlas::draw(&tailnet.latest());
    let rust =
        Hostinfo { raw: r#"{"App":"tailscale-rs (demo)","Hostname":"laptop"}"#.into(), ..hostinfo("laptop", &[]) };
    tailnet.report(viewer, |report| report.hostinfo = Some(rust.clone()));
    assert_eq!(regions(&tailnet), ["1", "4"]);
    assert_eq!(regions_sent(&known, &tailnet), Some(2));
    let known = Atlas::draw(&tailnet.latest());
    tailnet.must(Command::MemberSilence { member: second, silent: false });
    assert_eq!(regions(&tailnet), ["1", "2", "4"]);
    assert_eq!(regions_sent(&known, &tailnet), Some(3));
}

#[test]
fn a_frame_that_takes_an_exit_node_away_makes_the_client_rebuild_its_map() {
    let exit_routes = || ["0.0.0.0/0", "::/0"].map(|route| route.parse().unwrap()).into();
    let ways: [fn(NodeId) -> Command; 3] = [
        |node| Command::DeleteNode { node },
        |node| Command::ApproveRoutes { node, routes: BTreeSet::new() },
        |_| Command::SetPolicy { text: r#"{"acls": []}"#.into(), author: "ann".into() },
    ];
    for (is_exit_node, way) in ways.into_iter().flat_map(|way| [(true, way), (false, way)]) {
        let mut fixture = fixture();
        let bob = fixture.bob;
        fixture.tailnet.report(bob, |report| report.hostinfo = Some(hostinfo("bob", &["0.0.0.0/0", "::/0"])));
        if is_exit_node {
            fixture.tailnet.must(Command::ApproveRoutes { node: bob, routes: exit_routes() });
        }
        assert!(fixture.received().0.get("Node").is_none());
        fixture.tailnet.must(way(bob));
        assert_eq!(fixture.received().0.get("Node").is_some(), is_exit_node, "{:?}", way(bob));
    }
}

#[test]
fn a_relay_host_makes_the_members_a_last_resort_for_clients_that_can_pin() {
    let mut fixture = room_in(Tailnet::new(2));
    let (ann, bob) = (fixture.ann, fixture.bob);
    let settings = Settings { derp_last_resort: true, ..(**fixture.tailnet.state.settings()).clone() };
    fixture.tailnet.must(Command::ApplySettings { settings });
    let (token_sha256, token_expires_at, key) = ([1; 32], Timestamp(u64::MAX >> 20), tailcfg::MachineKey([2; 32]));
    fixture.tailnet.must(Command::CreateRelayHost { name: "relay".into(), token_sha256, token_expires_at });
    assert_eq!(fixture.received(), (Value::Null, Value::Null));
    fixture.tailnet.report(ann, |report| report.home_derp = Some(901));
    fixture.tailnet.report(bob, |report| report.capability_version = Some(113));
    fixture.received();
    let endpoint =
        RelayEndpoint { key, address: ([192, 0, 2, 9], 443).into(), stun_port: 3478, report: RelayReport::default() };
    fixture.tailnet.must(Command::JoinRelayHost { token_sha256, endpoint });
    assert_eq!(fixture.received(), (Value::Null, Value::Null), "its service has not started");
    let report = RelayReport { version: "1".into(), ..RelayReport::default() };
    fixture.tailnet.must(Command::ReportRelayHost { key, report });
    let (new, old) = fixture.received();
    assert_eq!(old, Value::Null);
    assert_eq!(new["DERPMap"]["HomeParams"]["RegionScore"]["901"], 10_000.0);
    assert_ne!(
        new["DERPMap"]["Regions"]["901"]["NoMeasureNoHome"], true,
        "the client must measure its home to leave it"
    );

    fixture.tailnet.report(ann, |report| report.home_derp = Some(902));
    assert_eq!(fixture.received().0["DERPMap"]["Regions"]["901"]["NoMeasureNoHome"], true);
    let report = RelayReport { pin: CertificatePin([0xab; 32]), ..RelayReport::default() };
    let pin = json!(format!("sha256-raw:{}", "ab".repeat(32)));
    for (command, is_up) in [
        (Command::ReportRelayHost { key, report }, true),
        (Command::RegionHealth { region: 902, responds: false }, false),
        (Command::RegionHealth { region: 902, responds: true }, true),
        (Command::DeleteRelayHost { name: "relay".into() }, false),
    ] {
        fixture.tailnet.must(command);
        let regions = &fixture.received().0["DERPMap"]["Regions"];
        assert_eq!(regions["901"]["RegionID"], 901);
        assert_eq!(
            [regions["902"]["Nodes"][0]["CertName"] == pin, regions["901"]["NoMeasureNoHome"] == true],
            [is_up; 2]
        );
    }
}

#[test]
fn current_clients_get_the_tailnet_id_and_their_switches() {
    let mut fixture = fixture();
    fixture.tailnet.report(fixture.ann, |report| report.capability_version = Some(152));
    let (own, peer) = fixture.received();
    assert_eq!(own["Node"]["StableTailnetID"], fixture.tailnet.state.tailnet_id());
    assert!(own["Node"]["CapMap"].get("cache-network-maps").is_some() && !peer.to_string().contains("Tailnet"));

    let target = fixture.tailnet.state.node(fixture.ann).unwrap().ipv4;
    let attributes =
        json!({"target": [target], "attr": ["disable-cache-network-maps", policy::DISABLE_HYBRID_HANDSHAKES]});
    let text = json!({"grants": [{"src": ["*"], "dst": ["*"], "ip": ["*"]}], "nodeAttrs": [attributes]}).to_string();
    fixture.tailnet.must(Command::SetPolicy { text: text.into(), author: "test".into() });
    let (own, peer) = fixture.received();
    assert!(!own["Node"]["CapMap"].as_object().unwrap().contains_key("cache-network-maps"));
    for frame in [own, peer] {
        assert!(
            frame["PeersChanged"].to_string().contains(policy::DISABLE_HYBRID_HANDSHAKES),
            "both ends agree: {frame}"
        );
    }
}
