use serde_json::{Value, json};
use test_support::check_seeds;

use super::*;
use crate::{read, release::Release};

const NOW: Timestamp = Timestamp(1_800_000_000_000);

/// A database with these users, numbered from 1.
fn database(release: Release, users: &[&str], policy: Value) -> HeadscaleDatabase {
    let user = |(id, name): (i64, &&str)| read::User { id, name: (*name).to_owned(), ..read::User::default() };
    let users = (1..).zip(users).map(user).collect();
    HeadscaleDatabase { release, users, policy: Some(policy.to_string()), ..HeadscaleDatabase::default() }
}

fn add<'a>(
    to: &'a mut HeadscaleDatabase,
    name: &str,
    user: i64,
    forced: &[&str],
    asked: &[&str],
) -> &'a mut read::Node {
    let id = to.nodes.len() as i64 + 1;
    to.nodes.push(read::Node {
        id,
        machine_key: format!("mkey:{id:064x}"),
        node_key: format!("nodekey:{id:064x}"),
        ipv4: format!("100.64.0.{id}"),
        ipv6: format!("fd7a:115c:a1e0::{id:x}"),
        hostname: name.to_owned(),
        given_name: name.to_owned(),
        user_id: Some(user),
        tags: json!(forced).to_string(),
        host_info: json!({ "RequestTags": asked }).to_string(),
        ..read::Node::default()
    });
    to.nodes.last_mut().unwrap()
}

fn acl(src: &[&str], dst: &[&str]) -> Value {
    json!({ "action": "accept", "src": src, "dst": dst })
}

fn planned(database: HeadscaleDatabase) -> ImportPlan {
    plan(database, &ImportOptions { policy: HeadscalePolicy::Database, now: NOW, ..ImportOptions::default() }).unwrap()
}

fn changes(plan: &ImportPlan) -> Vec<String> {
    assert!(plan.access.compared);
    plan.access.changes.iter().map(ToString::to_string).collect()
}

fn tags(plan: &ImportPlan, node: usize) -> Vec<&str> {
    plan.converted.rows.nodes[node].tags.iter().map(String::as_str).collect()
}

fn new_policy(plan: &ImportPlan) -> Value {
    policy::hujson::parse(plan.converted.policy.as_ref().unwrap()).unwrap()
}

/// Ann has a PC, and a server that advertises her tag.
fn advertised(release: Release, ann: &str) -> HeadscaleDatabase {
    let acls = [acl(&[ann], &[&format!("{ann}:22"), "tag:web:443"])];
    let mut database = database(release, &["ann", "bob"], json!({"tagOwners": {"tag:web": [ann]}, "acls": acls}));
    add(&mut database, "pc", 1, &[], &[]);
    add(&mut database, "web", 1, &[], &["tag:web"]);
    database
}

#[test]
fn an_advertised_tag_is_kept() {
    let plan = planned(advertised(Release::V23, "ann"));
    assert_eq!(tags(&plan, 1), ["tag:web"]);
    assert_eq!(changes(&plan), [""; 0]);
    assert_eq!(new_policy(&plan)["acls"][0]["dst"], json!(["ann@:22", "tag:web:443"]));
}

#[test]
fn access_as_the_users_node_is_named_or_kept_on_request() {
    let plan = planned(advertised(Release::V26, "ann@"));
    assert_eq!(tags(&plan, 1), ["tag:web"]);
    let mut lost = changes(&plan);
    lost.sort();
    assert_eq!(
        lost,
        [
            "narrower: acls[0]: pc can no longer reach web (tcp,udp:22)",
            "narrower: acls[0]: web can no longer reach pc (tcp,udp:22)"
        ]
    );
    assert_eq!(
        (&*plan.access.causes[0].nodes, &*plan.access.causes[0].users),
        (&["web".into()][..], &["ann".into()][..])
    );
    plan.access.check_not_wider().unwrap();

    let options = ImportOptions { keeps_user_access: true, now: NOW, ..ImportOptions::default() };
    assert_eq!(changes(&super::plan(advertised(Release::V26, "ann@"), &options).unwrap()), [""; 0]);
}

#[test]
fn later_releases_ignore_advertised_tags_and_their_policy_stays() {
    let database = advertised(Release::V29, "ann@");
    let text = database.policy.clone();
    let plan = planned(database);
    assert!(tags(&plan, 1).is_empty() && changes(&plan).is_empty());
    assert_eq!(plan.converted.policy, text);
}

#[test]
fn wider_access_stops_the_import() {
    let policy = json!({"tagOwners": {"tag:web": ["ann"]}, "acls": [acl(&["bob"], &["ann:22"])]});
    let mut database = database(Release::V23, &["ann", "bob"], policy);
    add(&mut database, "pc", 1, &[], &[]);
    add(&mut database, "laptop", 2, &[], &[]);
    add(&mut database, "pretender", 2, &[], &["tag:web"]);
    let plan = planned(database);
    assert!(tags(&plan, 2).is_empty());
    assert_eq!(changes(&plan), ["wider: acls[0]: pretender can now reach pc (tcp,udp:22)"]);
    assert_eq!(plan.access.check_not_wider().unwrap_err().code().number, 9209);
}

#[test]
fn groups_and_hosts_of_the_first_engine_keep_their_nodes() {
    let policy = json!({
        "groups": {"group:ops": ["Ann@example.com"]},
        "hosts": {"nas": "100.64.0.3"},
        "acls": [acl(&["group:ops"], &["nas:445", "tag:db_eu:5432"])],
    });
    let mut database = database(Release::V23, &["ann", "bob"], policy);
    add(&mut database, "pc", 1, &[], &[]);
    add(&mut database, "db", 1, &["tag:db_eu"], &[]);
    add(&mut database, "nas", 2, &[], &[]);
    let plan = planned(database);
    assert_eq!(tags(&plan, 1), ["tag:db_eu"]);
    assert_eq!(changes(&plan), [""; 0]);
    assert_eq!(new_policy(&plan)["groups"]["group:ops"], json!(["ann@"]));
    assert_eq!(new_policy(&plan)["acls"][0]["src"], json!(["group:ops", "100.64.0.2", "fd7a:115c:a1e0::2"]));
}

#[test]
fn what_an_old_release_did_not_read_allows_nothing() {
    let mut ssh = json!({"action": "accept", "src": [], "dst": [], "users": ["root"], "acceptEnv": ["*"]});
    let grants = json!([{"src": ["*"], "dst": ["*"], "ip": ["*"]}]);
    let mut database = database(Release::V26, &["ann"], json!({"grants": grants, "ssh": [ssh]}));
    add(&mut database, "a", 1, &[], &[]);
    add(&mut database, "b", 1, &[], &[]);
    let plan = planned(database);
    ssh.as_object_mut().unwrap().remove("acceptEnv");
    assert_eq!(new_policy(&plan), json!({"acls": [], "ssh": [ssh]}));
    assert_eq!(changes(&plan), [""; 0]);
}

#[test]
fn names_keep_their_users() {
    let policy = json!({"acls": [acl(&["ann@"], &["bob@:80"]), acl(&["BOB@"], &["Ann@:81"])]});
    let mut database = database(Release::V29, &["Ann", "ann", "bob"], policy);
    for (user, name) in (1..).zip(["upper", "lower", "bobs"]) {
        add(&mut database, name, user, &[], &[]);
    }
    let plan = planned(database);
    assert_eq!(new_policy(&plan)["acls"][0]["src"], json!(["ann-1@"]));
    assert_eq!(changes(&plan), ["wider: acls[1]: bobs can now reach upper (tcp,udp:81)"]);
    assert!(
        plan.access.warnings[0].starts_with("\"BOB@\" in the policy matched no user"),
        "{:?}",
        plan.access.warnings
    );
}

#[test]
fn expired_and_skipped_nodes_and_the_tags_of_keys() {
    let mut database = advertised(Release::V26, "ann@");
    database.nodes[1].expiry = "2024-01-01 00:00:00".into();
    add(&mut database, "broken", 1, &[], &[]).machine_key.clear();
    add(&mut database, "runner", 2, &[], &[]).auth_key_id = Some(1);
    database.pre_auth_keys.push(read::PreAuthKey { id: 1, tags: r#"["tag:web"]"#.into(), ..Default::default() });
    let plan = planned(database);
    assert!(plan.converted.rows.nodes[1].is_expired(NOW));
    assert_eq!(tags(&plan, 2), ["tag:web"]);
    assert_eq!(changes(&plan), ["narrower: broken can no longer connect to the tailnet"]);
}

#[test]
fn routes_are_compared_and_stay_unapproved() {
    let policy = json!({
        "autoApprovers": {"routes": {"10.0.0.0/8": ["bob"]}},
        "acls": [acl(&["ann"], &["10.1.0.8/30:80"])],
    });
    let mut database = database(Release::V23, &["ann", "bob"], policy);
    add(&mut database, "pc", 1, &[], &[]);
    add(&mut database, "router", 2, &[], &[]).host_info = r#"{"RoutableIPs": ["10.1.0.0/24", "10.2.0.0/24"]}"#.into();
    database.routes.push((2, "10.1.0.0/24".into()));
    let plan = planned(database);
    assert_eq!(changes(&plan), ["wider: acls[0]: pc can now reach 10.1.0.8/30 via router (tcp,udp:80)"]);
    assert_eq!(plan.converted.rows.nodes[1].withdrawn_routes, ["10.2.0.0/24".parse().unwrap()].into());
}

#[test]
fn ssh_is_compared_by_login() {
    let rule = |action, dst, user| json!({"action": action, "src": ["ann@"], "dst": [dst], "users": [user]});
    let ssh =
        [rule("accept", "*", "root"), rule("check", "tag:web", "git"), rule("accept", "ann@", "autogroup:nonroot")];
    let mut database = database(Release::V26, &["ann", "bob"], json!({"tagOwners": {"tag:web": []}, "ssh": ssh}));
    add(&mut database, "pc", 1, &[], &[]);
    add(&mut database, "phone", 1, &[], &[]);
    add(&mut database, "laptop", 2, &[], &[]);
    add(&mut database, "web", 2, &["tag:web"], &[]);
    assert_eq!(
        changes(&planned(database)),
        [
            "wider: ssh[2]: pc, phone can now reach pc, phone (ssh as any other user, ssh as git)",
            "narrower: ssh[0]: pc, phone can no longer reach laptop (ssh as root)",
            "narrower: ssh[1]: pc, phone can no longer reach web (ssh as git without a check)",
        ]
    );
}

#[test]
fn the_policy_of_the_cluster_is_compared_where_it_stays() {
    let everything = json!({"acls": [acl(&["*"], &["*:*"])]}).to_string();
    let target = ImportTarget { policy: Some(everything), policy_from_file: true, ..ImportTarget::default() };
    let options = ImportOptions { target: Some(target), now: NOW, ..ImportOptions::default() };
    let plan = plan(advertised(Release::V29, "ann@"), &options).unwrap();
    assert_eq!(plan.converted.policy, None);
    assert_eq!(changes(&plan), ["wider: acls[0]: pc, web can now reach pc, web (tcp,udp:1-21, tcp,udp:23-65535)"]);
}

#[test]
fn failing_tests_do_not_stop_the_import() {
    let tests = json!([{"src": "ann@", "accept": ["bob@:22"]}]);
    let plan = planned(database(Release::V26, &["ann", "bob"], json!({"acls": [], "tests": tests})));
    assert_eq!(new_policy(&plan), json!({"acls": []}));
    assert!(plan.access.policy_changes[0].contains("was commented out"));
}

/// Ann and Bob have mail addresses and a node each; the third node has `tag:s`.
fn three_nodes(release: Release, policy: Value) -> HeadscaleDatabase {
    let mut database = database(release, &["ann", "bob"], policy);
    database.users.iter_mut().for_each(|user| user.email = format!("{}@example.com", user.name));
    add(&mut database, "pc", 1, &[], &[]);
    add(&mut database, "laptop", 2, &[], &[]);
    add(&mut database, "server", 2, &["tag:s"], &[]);
    database
}

#[test]
fn access_that_was_not_compared_stops_all_but_an_export() {
    let policy = json!({"acls": [acl(&["autogroup:admin"], &["bob@:22"])]});
    let refused = planned(three_nodes(Release::V26, policy.clone())).access.check_not_wider().unwrap_err();
    assert!(refused.code().number == 9209 && refused.to_string().contains("was not compared"), "{refused}");
    let from_file = ImportOptions { policy: HeadscalePolicy::File(Some(policy.to_string())), ..Default::default() };
    plan(three_nodes(Release::V29, json!({})), &from_file).unwrap().access.check_not_wider().unwrap_err();
    planned(three_nodes(Release::V29, policy)).access.check_not_wider().unwrap();

    let policy = json!({"groups": {"group:x": ["oidc:abc@"]}, "acls": [acl(&["Ann@"], &["bob@:22"])]});
    assert_eq!(
        changes(&planned(three_nodes(Release::V26, policy))),
        ["wider: acls[0]: pc can now reach laptop (tcp,udp:22)"]
    );
}

#[test]
fn local_parts_and_the_logins_of_the_cluster_are_compared() {
    let policy = |users: &[&str]| {
        let ssh = json!({"action": "accept", "src": ["autogroup:member"], "dst": ["tag:s"], "users": users});
        json!({"tagOwners": {"tag:s": []}, "acls": [], "ssh": [ssh]})
    };
    let local = "localpart:*@example.com";
    let gained = changes(&planned(three_nodes(Release::V28, policy(&[local]))));
    let expected = "wider: ssh[0]: pc, laptop can now reach server (ssh as the local part of the email address)";
    assert!(gained.iter().any(|change| change == expected), "{gained:?}");
    for users in [&[local][..], &[local, "ann"], &[local, "autogroup:nonroot"]] {
        assert_eq!(changes(&planned(three_nodes(Release::V29, policy(users)))), [""; 0], "{users:?}");
    }

    let in_force = Some(policy(&["git", "deploy"]).to_string());
    let target = Some(ImportTarget { policy: in_force, policy_from_file: true, ..ImportTarget::default() });
    let plan = plan(three_nodes(Release::V29, policy(&["git"])), &ImportOptions { target, ..Default::default() });
    assert_eq!(changes(&plan.unwrap()), ["wider: ssh[0]: pc, laptop can now reach server (ssh as deploy)"]);
}

#[test]
fn a_stored_policy_is_used_with_a_warning_or_not_at_all() {
    let planned_with = |policy| {
        plan(three_nodes(Release::V29, json!({"acls": []})), &ImportOptions { policy, ..Default::default() }).unwrap()
    };
    let unknown = planned_with(HeadscalePolicy::Unknown);
    assert!(unknown.converted.policy.is_some() && unknown.access.warnings[0].contains("policy.mode is database"));
    let no_file = planned_with(HeadscalePolicy::File(None));
    assert!(
        no_file.converted.policy.is_none() && no_file.access.warnings[0].contains("every node could reach every other")
    );
}

#[test]
fn a_name_that_gets_a_user_widens_rights_other_than_ports() {
    for (name, is_wider) in [("Ann@", true), ("user:ann@", true), ("ann@", false), ("nobody@", false)] {
        for mut policy in [
            json!({"grants": [{"src": [name], "dst": ["bob@"], "app": {"example.com/cap/admin": [{}]}}]}),
            json!({"groups": {"group:g": [name]}, "tagOwners": {"tag:s": ["group:g"]}}),
            json!({"autoApprovers": {"routes": {"10.0.0.0/8": [name]}}}),
            json!({"autoApprovers": {"exitNode": [name]}}),
            json!({"nodeAttrs": [{"target": [name], "attr": ["drive:share"]}]}),
        ] {
            policy["acls"] = json!([]);
            let access = planned(three_nodes(Release::V29, policy.clone())).access;
            let differs = access.lines().last().unwrap().contains("1 wider");
            assert_eq!([access.wider, access.check_not_wider().is_err(), differs], [is_wider; 3], "{policy}");
        }
    }
}

/// Asks both sides about every pair of nodes, one at a time.
#[test]
fn the_report_has_exactly_the_pairs_that_differ() {
    const PORTS: [u16; 3] = [22, 80, 443];
    let releases = [Release::V23, Release::V24, Release::V26, Release::V27, Release::V28, Release::V29];
    let mut differing = 0;
    check_seeds(120, |seed| {
        let mut state = seed;
        let mut below = |count: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % count
        };
        let release = releases[seed as usize % releases.len()];
        let [ann, bob] = if release < Release::V26 { ["ann", "bob"] } else { ["ann@", "bob@"] };
        let aliases = [ann, bob, "group:g", "tag:a", "tag:b", "*", "100.64.0.2", "100.64.0.4/30"];
        let mut rule = |_| {
            let dst = format!("{}:{}", aliases[below(8)], ["22", "80,443", "1-100", "*"][below(4)]);
            acl(&[aliases[below(8)]], &[&dst])
        };
        let acls: Vec<Value> = (0..4).map(&mut rule).collect();
        let policy =
            json!({"groups": {"group:g": [bob]}, "tagOwners": {"tag:a": [ann], "tag:b": ["group:g"]}, "acls": acls});
        let mut database = database(release, &["ann", "bob"], policy.clone());
        let tags: [&[&str]; 4] = [&[], &[], &["tag:a"], &["tag:b"]];
        for node in 0..8 {
            add(&mut database, &format!("n{node}"), 1 + below(2) as i64, tags[below(3)], tags[below(4)]);
        }
        let source = SourceTailnet::new(&database, Some(&policy), None, NOW);
        let plan = planned(database);
        let new = Policy::parse(plan.converted.policy.as_ref().unwrap()).unwrap().policy;
        let new = policy::CompiledPolicy::compile(&new, tailnet_of(&plan.converted.rows));
        let pairs = source.nodes.iter().flat_map(|from| source.nodes.iter().map(move |to| (from, to)));
        for (from, to) in pairs.filter(|(from, to)| from.id != to.id) {
            for (family, port) in [0, 1].into_iter().flat_map(|family| PORTS.map(|port| (family, port))) {
                let (a, b) = (from.addresses[family], to.addresses[family]);
                let before = source.policy.rules.iter().any(|rule| {
                    source.source(&rule.sources[0]).contains(a)
                        && source.destination(&rule.targets[0].0).contains(b)
                        && rule.targets[0].1.iter().any(|(_, ports)| ports.contains(port))
                });
                let after = new.why(a, b, Some(port), Some(6)).allowed;
                let has_port = |traffic: &String| {
                    let ports = traffic.strip_prefix("tcp,udp:").unwrap().replace('*', "1-65535");
                    let (first, last) = ports.split_once('-').unwrap_or((&ports, &ports));
                    (first.parse().unwrap()..=last.parse().unwrap()).contains(&port)
                };
                let named = plan.access.changes.iter().filter(|change| {
                    change.sources.contains(&from.name)
                        && change.destinations.contains(&to.name)
                        && change.only.is_none_or(|only| only == ["IPv4", "IPv6"][family])
                        && change.traffic.iter().any(has_port)
                });
                let named: BTreeSet<Direction> = named.map(|change| change.direction).collect();
                let expected = (before != after).then_some(if after { Direction::Wider } else { Direction::Narrower });
                assert_eq!(named, expected.into_iter().collect(), "seed {seed}: {a} to {b}:{port} under {policy}");
                assert!(release < Release::V28 || expected.is_none(), "seed {seed}: current releases lose nothing");
                differing += named.len();
            }
        }
        differing > 100
    });
    assert!(differing > 100, "{differing}");
}

#[test]
fn keys_that_will_act_otherwise_than_in_0_29_are_reported() {
    for (release, expected) in [(Release::V29, vec!["pre-auth key 1", "pre-auth key 3"]), (Release::V30, vec![])] {
        let mut database = advertised(release, "ann@");
        for (id, user, tags, used) in
            [(1, 1, "[]", false), (2, 2, "[]", false), (3, 1, r#"["tag:web"]"#, false), (4, 1, "[]", true)]
        {
            let (key, user_id) = (id.to_string().repeat(48), Some(user));
            database.pre_auth_keys.push(read::PreAuthKey {
                id,
                key,
                user_id,
                tags: tags.into(),
                used,
                ..Default::default()
            });
        }
        let causes = planned(database).access.causes;
        assert_eq!(Vec::from_iter(causes.iter().flat_map(|cause| &cause.keys)), expected);
    }
}

#[test]
fn in_0_30_an_address_comes_before_a_name_and_a_domain_matches() {
    for source in ["ann@x.org", "user:*@x.org"] {
        let mut database =
            database(Release::V30, &["ann@x.org", "ann", "bob"], json!({"acls": [acl(&[source], &["bob@:22"])]}));
        database.users[1].email = "ann@x.org".into();
        add(&mut database, "pc", 2, &[], &[]);
        add(&mut database, "server", 3, &[], &[]);
        assert_eq!(changes(&planned(database)), [""; 0], "{source}");
    }
}

#[test]
fn a_derp_map_in_the_policy_is_unknown_unless_it_was_moved() {
    for has_moved_derp_map in [false, true] {
        let database = database(Release::V30, &["ann"], json!({"derpMap": {"Regions": {"1": null}}, "acls": []}));
        let plan = plan(database, &ImportOptions { has_moved_derp_map, ..ImportOptions::default() }).unwrap();
        assert_eq!(new_policy(&plan), json!({"acls": []}));
        assert_eq!(check_understood(&plan.converted.unknown).is_ok(), has_moved_derp_map);
    }
}
