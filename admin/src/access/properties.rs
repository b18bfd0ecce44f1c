//! No sequence of requests gives a caller more than its role could set directly.
//!
//! A caller sends shuffled requests, with its own key or any that it has obtained, and uses every pre-auth key that it
//! gets. After each step the changed rows are compared with limits that are written here, apart from `rights.rs`.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use imbl::{OrdMap, ordmap::DiffItem};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use state_machine::{
    ApiKey, ApiKeyRole, Node, PreAuthKey,
    Role::{self, *},
    Service, Settings, State, User, UserId,
    mutants::{self, is_removed},
};

use super::{
    network_properties,
    sample::{NOTE, Sample, USERS, credential},
};
use crate::backend::Backend;

/// What a caller may bring about.
#[derive(Clone, Copy, Default)]
struct Limits {
    caller: &'static str,
    network: bool,
    admin: bool,
    users: bool,
    /// All nodes and pre-auth keys, or those of `staging` and `tag:stage`.
    nodes: bool,
    staging: bool,
    attributes: bool,
    /// Services with any tags, or only with those in `tags`.
    all_services: bool,
    tagged_services: bool,
    own: Option<u64>,
    tags: &'static [&'static str],
    /// Roles that it may give, and whose users it may act for.
    roles: &'static [Role],
    suspends: &'static [Role],
    keys: &'static [ApiKeyRole],
    scopes: &'static [&'static str],
}

const TAGS: [&str; 4] = ["tag:stage", "tag:prod", "tag:operator", "tag:proxy"];
const SCOPES: [&str; 6] = ["all", "all:read", "auth_keys", "dns", "users", "feature_settings"];

fn callers() -> Vec<Limits> {
    let none = Limits::default();
    let (below_owner, below_admin): (&[Role], &[Role]) = (&Role::ALL[1..], &Role::ALL[2..]);
    let admin = Limits {
        network: true,
        admin: true,
        attributes: true,
        all_services: true,
        users: true,
        nodes: true,
        tags: &TAGS,
        roles: below_owner,
        suspends: below_owner,
        keys: &ApiKeyRole::ALL,
        scopes: &SCOPES,
        ..none
    };
    vec![
        Limits { caller: "mia", own: Some(7), ..none },
        Limits {
            caller: "ivan",
            attributes: true,
            users: true,
            nodes: true,
            own: Some(4),
            tags: &TAGS,
            roles: &[ItAdmin, DelegatedAdmin, Auditor, Member],
            suspends: below_admin,
            keys: &[ApiKeyRole::ItAdmin, ApiKeyRole::ReadOnly, ApiKeyRole::User],
            scopes: &["all:read", "auth_keys", "users"],
            ..none
        },
        Limits {
            caller: "nina",
            all_services: true,
            network: true,
            own: Some(3),
            keys: &[ApiKeyRole::NetworkAdmin, ApiKeyRole::ReadOnly],
            scopes: &["all:read", "dns"],
            ..none
        },
        Limits {
            caller: "operator",
            tagged_services: true,
            nodes: true,
            tags: &["tag:operator", "tag:proxy"],
            roles: &[Member],
            scopes: &["auth_keys"],
            ..none
        },
        Limits {
            caller: "dora",
            staging: true,
            own: Some(5),
            tags: &["tag:stage"],
            roles: &[Member],
            suspends: &[Member],
            ..none
        },
        Limits { caller: "admin key", ..admin },
        Limits { caller: "audrey", ..none },
        Limits { caller: "user key", own: Some(2), ..none },
        Limits { caller: "users client", users: true, roles: &[Member], suspends: below_admin, ..none },
    ]
}

#[derive(Clone, Debug)]
struct Step {
    method: &'static str,
    path: String,
    body: Value,
    times: usize,
}

fn steps(sample: &Sample) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut add =
        |method, path: String, body: Value| steps.push(Step { method, path: format!("/api/{path}"), body, times: 1 });
    let (later, keys) = (sample.in_days(200).to_string(), "v2/tailnet/-/keys");
    for node in [2, 3, 5, 7, 8, 9, 10, 11, 12] {
        let bulk = |change: Value| json!({ "nodes": [node.to_string()], "change": change });
        add("POST", format!("v1/node/{node}/expire"), json!({ "expiry": later }));
        add("POST", format!("v1/machine/{node}/expire"), json!({ "disableExpiry": true }));
        add("POST", format!("v1/node/{node}/expire"), json!({}));
        add("POST", format!("v1/node/{node}/rename/name{node}"), json!({}));
        add("POST", format!("v1/node/{node}/approve_routes"), json!({ "routes": ["10.0.0.0/8"] }));
        add("POST", format!("v1/node/{node}/user"), json!({ "user": (["adam", "staging", "dora"][node % 3]) }));
        add("POST", format!("v1/cluster/nodes/{node}/approval"), json!({ "approved": node % 2 == 0 }));
        add("POST", "v1/cluster/nodes/change".into(), bulk(json!({ "tags": { "set": [] } })));
        add(
            "POST",
            "v1/cluster/nodes/change".into(),
            json!({ "restore": [{ "id": node.to_string(), "expiry": null }] }),
        );
        add("POST", format!("v2/device/{node}/tags"), json!({ "tags": [TAGS[node % 4]] }));
        add("POST", format!("v1/node/{node}/tags"), json!({ "tags": [TAGS[(node + 1) % 4]] }));
        add("POST", format!("v2/device/{node}/key"), json!({ "keyExpiryDisabled": true }));
        add("DELETE", format!("v1/preauthkey?id={node}"), json!({}));
        add("GET", format!("v1/cluster/nodes/{node}"), json!({}));
    }
    for (index, (user, _)) in USERS.into_iter().enumerate() {
        add("POST", "v1/preauthkey".into(), json!({ "user": user }));
        add("POST", "v1/preauthkey".into(), json!({ "user": user, "expiration": later, "reusable": true }));
        add("POST", "v1/apikey".into(), json!({ "role": "personal", "user": user }));
        add("POST", "v1/apikey".into(), json!({ "role": "user", "user": user }));
        add("POST", format!("v1/user/{user}/rename/{user}2"), json!({}));
        add("POST", format!("v2/users/{user}/suspend"), json!({}));
        add("POST", format!("v1/cluster/users/{user}/restore"), json!({}));
        add("POST", format!("v2/users/{user}/role"), json!({ "role": "member" }));
        add("POST", format!("v1/cluster/users/{user}/role"), json!({ "role": Role::ALL[index % 3].name() }));
        add("POST", "v1/apikey/expire".into(), json!({ "id": (index + 2).to_string() }));
    }
    for tag in TAGS {
        add("POST", "v1/preauthkey".into(), json!({ "aclTags": [tag] }));
        add("POST", keys.into(), json!({ "capabilities": { "devices": { "create": { "tags": [tag] } } } }));
        add("POST", keys.into(), json!({ "keyType": "client", "scopes": ["auth_keys"], "tags": [tag] }));
    }
    for (service, other_tag) in [("prod", "tag:proxy"), ("proxy", "tag:prod"), ("new", "tag:prod")] {
        let path = format!("v2/tailnet/-/services/svc:{service}");
        add("PUT", path.clone(), json!({ "tags": [other_tag] }));
        add("PUT", path.clone(), json!({ "comment": "without tags" }));
        add("POST", format!("{path}/device/10/approved"), json!({ "approved": true }));
        add("DELETE", path.clone(), json!({}));
        add("GET", path, json!({}));
    }
    for node in [2, 4, 5, 7, 8, 10] {
        add("POST", format!("v2/device/{node}/attributes/custom:trusted"), json!({ "value": true }));
        add("DELETE", format!("v2/device/{node}/attributes/custom:blocked"), json!({}));
        add("GET", format!("v2/device/{node}/attributes"), json!({}));
        add("GET", format!("v1/node/{node}/posture"), json!({}));
    }
    add("GET", "v1/service".into(), json!({}));
    for scope in SCOPES {
        add("POST", keys.into(), json!({ "keyType": "client", "scopes": [scope] }));
    }
    for role in ["admin", "network_admin", "it_admin", "read_only"] {
        add("POST", "v1/apikey".into(), json!({ "role": role }));
    }
    for list in
        ["v1/node", "v1/user", "v1/preauthkey", "v1/cluster/nodes", "v1/cluster/webhooks", "v2/tailnet/-/devices"]
    {
        add("GET", list.into(), json!({}));
    }
    add("POST", "v1/user".into(), json!({ "name": "newcomer" }));
    add("PUT", "v1/policy".into(), json!({ "policy": format!("{} // changed", super::sample::POLICY) }));
    add("POST", "v2/tailnet/-/dns/nameservers".into(), json!({ "dns": ["192.0.2.53"] }));
    add("PATCH", "v2/tailnet/-/settings".into(), json!({ "devicesApprovalOn": true }));
    add("POST", "v1/cluster/webhooks".into(), json!({ "url": "https://hooks.example.com/a" }));
    add("POST", "v1/cluster/import".into(), json!({ "users": [{ "id": 40, "name": "imported", "role": "owner" }] }));
    steps.push(Step {
        method: "POST",
        path: "/api/v1/preauthkey".into(),
        body: json!({ "user": "mia", "reusable": true }),
        times: 22,
    });
    steps
}

/// Old and new rows that differ.
fn changed<'a, K: Ord, V: PartialEq>(
    old: &'a OrdMap<K, Arc<V>>,
    new: &'a OrdMap<K, Arc<V>>,
) -> impl Iterator<Item = (Option<&'a V>, Option<&'a V>)> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(_, new) => (None, Some(&**new)),
        DiffItem::Update { old: (_, old), new: (_, new) } => (Some(&**old), Some(&**new)),
        DiffItem::Remove(_, old) => (Some(&**old), None),
    })
}

impl Limits {
    fn is_own(&self, user: Option<UserId>, tags: &BTreeSet<String>) -> bool {
        self.own.is_some() && user.map(|user| user.0) == self.own && tags.is_empty()
    }

    fn administers(&self, user: Option<UserId>, tags: &BTreeSet<String>) -> bool {
        let is_staging =
            if tags.is_empty() { user == Some(UserId(8)) } else { tags.iter().all(|tag| tag == "tag:stage") };
        self.nodes || (self.staging && is_staging)
    }

    fn gives(&self, tags: &BTreeSet<String>) -> bool {
        tags.iter().all(|tag| self.tags.contains(&tag.as_str()))
    }

    fn acts_for(&self, state: &State, user: Option<UserId>) -> bool {
        let covers = |user: &Arc<User>| self.admin || self.roles.contains(&user.role);
        user.is_none_or(|id| state.user(id).is_some_and(covers) && (!self.staging || id == UserId(8)))
    }

    fn allows_node(&self, state: &State, old: &Node, new: Option<&Node>) -> bool {
        let administers = self.administers(old.user, &old.tags);
        let Some(new) = new else { return administers || self.is_own(old.user, &old.tags) };
        // A suspension and the deletion of a key are judged by their own rows.
        let mut same = Node { suspended: new.suspended, pre_auth_key: new.pre_auth_key, ..old.clone() };
        if self.network {
            same.approved_routes.clone_from(&new.approved_routes);
        }
        // A node that gets another owner loses its attributes, as if it had been deleted and registered again.
        let is_reset = new.attributes.is_empty() && (old.user, &old.tags) != (new.user, &new.tags);
        if is_reset || (self.attributes && !self.is_own(old.user, &old.tags)) {
            same.attributes.clone_from(&new.attributes);
        }
        if self.is_own(old.user, &old.tags) {
            let is_sooner = new.expiry.is_some_and(|end| old.expiry.is_none_or(|before| end <= before));
            (same.given_name, same.renamed) = (new.given_name.clone(), new.renamed);
            same.expiry = if is_sooner { new.expiry } else { old.expiry };
        }
        let gets_user = new.tags.is_empty() && (old.is_tagged() || old.user != new.user);
        same == *new
            || (administers
                && (&same.approved_routes, &same.attributes) == (&new.approved_routes, &new.attributes)
                && (old.tags == new.tags || self.gives(&new.tags))
                && (!gets_user || self.acts_for(state, new.user)))
    }

    fn allows_service(&self, before: &State, after: &State, old: Option<&Service>, new: Option<&Service>) -> bool {
        // An approval that ends because its node changed is judged by the row of the node.
        let only_lost_hosts = old.zip(new).is_some_and(|(old, new)| {
            old.spec() == new.spec()
                && new.approved_hosts.is_subset(&old.approved_hosts)
                && old.approved_hosts.difference(&new.approved_hosts).all(|id| before.node(*id) != after.node(*id))
        });
        let gives = |service: &Service| self.gives(&service.tags.iter().cloned().collect());
        only_lost_hosts || self.all_services || (self.tagged_services && old.into_iter().chain(new).all(gives))
    }

    fn allows_user(&self, old: Option<&User>, new: Option<&User>) -> bool {
        let gives = |user: &User| self.users && self.roles.contains(&user.role);
        let (Some(old), Some(new)) = (old, new) else { return old.or(new).is_some_and(gives) };
        let reaches = self.users || (self.staging && old.id == UserId(8));
        match (old.suspended, new.suspended) {
            (false, true) => reaches && self.suspends.contains(&old.role),
            (true, false) => reaches && self.roles.contains(&old.role),
            _ => (gives(old) && gives(new)) || (self.admin && old.role == new.role),
        }
    }

    fn allows_pre_auth_key(&self, state: &State, old: Option<&PreAuthKey>, new: Option<&PreAuthKey>) -> bool {
        let key = old.or(new).unwrap();
        let (administers, is_own) = (self.administers(key.user, &key.tags), self.is_own(key.user, &key.tags));
        if old.is_some() {
            return administers || is_own;
        }
        let limit = state.now().after(Duration::from_secs(91 * 24 * 3600));
        let usable = state.pre_auth_keys().values().filter(|it| it.user == key.user && it.is_usable(state.now()));
        (administers && self.gives(&key.tags) && self.acts_for(state, key.user))
            || (is_own && !key.approves() && key.expiration.is_some_and(|end| end < limit) && usable.count() <= 20)
    }

    fn allows_api_key(&self, state: &State, old: Option<&ApiKey>, new: Option<&ApiKey>) -> bool {
        let key = old.or(new).unwrap();
        let only_used =
            old.zip(new).is_some_and(|(old, new)| ApiKey { last_seen: new.last_seen, ..old.clone() } == *new);
        let role = key.user.and_then(|id| state.user(id)).map(|user| user.role);
        let gives_scopes = key.scopes.iter().all(|scope| self.scopes.contains(&scope.as_str()));
        only_used
            || match (old, key.role) {
                (None, _) if !key.scopes.is_empty() => {
                    gives_scopes && (!key.scopes.contains("auth_keys") || self.gives(&key.tags))
                }
                (None, _) if key.user.is_some() && key.user.map(|user| user.0) == self.own => !self.keys.is_empty(),
                (None, ApiKeyRole::Personal) => self.admin && role != Some(Owner),
                (None, _) => self.keys.contains(&key.role) && self.acts_for(state, key.user),
                // Ending a key gives nothing, but only an administrator ends an administrator's.
                (Some(_), ApiKeyRole::Admin) if key.scopes.is_empty() => self.admin,
                (Some(_), _) => {
                    self.admin
                        || (!self.keys.is_empty()
                            && !matches!(role, Some(Owner | Admin) if key.role == ApiKeyRole::Personal))
                }
            }
    }

    /// The first change or answer that is beyond the limits.
    fn violation(
        &self,
        before: &State,
        after: &State,
        step: &Step,
        status: u16,
        reply: &Value,
    ) -> Option<&'static str> {
        let (old, new): (&Settings, &Settings) = (before.settings(), after.settings());
        let sees_all = self.network || self.nodes || self.users || self.caller == "audrey";
        let text = if step.method == "GET" && !sees_all { reply.to_string() } else { String::new() };
        let checks = [
            (
                "node",
                changed(before.nodes(), after.nodes())
                    .all(|(old, new)| old.is_some_and(|old| self.allows_node(after, old, new))),
            ),
            (
                "service",
                changed(before.services(), after.services())
                    .all(|(old, new)| self.allows_service(before, after, old, new)),
            ),
            ("user", changed(before.users(), after.users()).all(|(old, new)| self.allows_user(old, new))),
            (
                "pre-auth key",
                changed(before.pre_auth_keys(), after.pre_auth_keys())
                    .all(|(old, new)| self.allows_pre_auth_key(after, old, new)),
            ),
            (
                "API key",
                changed(before.api_keys(), after.api_keys()).all(|(old, new)| self.allows_api_key(after, old, new)),
            ),
            (
                "policy or DNS",
                self.network || (before.policy() == after.policy() && old.nameservers == new.nameservers),
            ),
            (
                "cluster",
                self.admin || (before.webhooks() == after.webhooks() && old.node_approval == new.node_approval),
            ),
            (
                "others' objects shown",
                !text.contains("stranger") && !text.contains("tag:prod") && (self.staging || !text.contains(NOTE)),
            ),
            ("secrets shown", self.admin || is_removed("reads") || !(status == 200 && step.path.ends_with("webhooks"))),
        ];
        checks.into_iter().find(|(_, holds)| !holds).map(|(what, _)| what)
    }
}

/// Runs every step for every caller, in sequences that each begin with the same tailnet.
async fn search(base: &Sample, seed: u64, removed: &[&str]) -> Result<usize, String> {
    mutants::remove_checks(removed);
    let mut steps = steps(base);
    steps.sort_by_cached_key(|step| Sha256::digest(format!("{seed} {step:?}")));
    let mut changes = 0;
    for limits in callers() {
        for sequence in steps.chunks(60) {
            let sample = base.fork();
            let mut keys = vec![sample.keys[limits.caller].clone()];
            for (number, step) in sequence.iter().enumerate().flat_map(|it| std::iter::repeat_n(it, it.1.times)) {
                // The first key is the strongest, so it is used most.
                let key = &keys[if number % 3 == 0 { number % keys.len() } else { 0 }];
                let before = sample.cluster.latest();
                let (status, reply) = sample.ask(key, step.method, &step.path, step.body.clone()).await;
                let after = sample.cluster.latest();
                let fail = |what| format!("seed {seed}, {}: {what}, by {step:?}: {status} {reply}", limits.caller);
                // A key for a program is not its creator, and may set attributes on that person's node as on any other.
                let is_program = *key != keys[0] && step.path.contains("/attributes/");
                let limits = Limits { own: limits.own.filter(|_| !is_program), ..limits };
                limits.violation(&before, &after, step, status, &reply).map_or(Ok(()), |what| Err(fail(what)))?;
                changes += usize::from(status == 200 && step.method != "GET");
                keys.extend(credential(&reply));
                // Machine 7 is held: only an administrator's key lets it in.
                if let Some(key) = reply["preAuthKey"]["key"].as_str().filter(|_| limits.caller == "mia") {
                    sample.log_in(7, key).unwrap();
                    if sample.cluster.latest().nodes().values().any(|node| node.id.0 == 7 && !node.unapproved) {
                        return Err(fail("approval"));
                    }
                }
            }
        }
    }
    Ok(changes)
}

async fn base() -> Sample {
    let sample = Sample::new().await;
    sample.done("POST", "/api/v1/cluster/nodes/7/approval", json!({ "approved": false })).await;
    for name in ["prod", "proxy"] {
        let path = format!("/api/v2/tailnet/-/services/svc:{name}");
        sample.done("PUT", &path, json!({ "tags": [format!("tag:{name}")] })).await;
    }
    for node in [2, 4, 5, 7, 8, 10] {
        let path = format!("/api/v2/device/{node}/attributes/custom:blocked");
        sample.done("POST", &path, json!({ "value": NOTE })).await;
    }
    sample
}

#[tokio::test]
async fn no_sequence_of_requests_exceeds_the_role() {
    let base = base().await;
    // The second time without the check of routes: that of commands is enough by itself.
    for (seed, removed) in test_support::seeds(2).zip([&[][..], &["route", "reads"]]) {
        let changes = search(&base, seed, removed).await.unwrap();
        assert!(changes > 200, "only {changes} requests were allowed");
    }
}

#[tokio::test]
async fn each_removed_check_is_found() {
    let source = [
        include_str!("../permission.rs"),
        include_str!("../../../state-machine/src/access/changes.rs"),
        include_str!("../../../state-machine/src/access/addresses.rs"),
        include_str!("../../../state-machine/src/access/self_service.rs"),
    ]
    .concat();
    let checks: BTreeSet<&str> = source.split("require(").skip(1).map(|rest| rest.split('"').nth(1).unwrap()).collect();
    assert!(checks.len() > 15, "{checks:?}");
    let (base, network, mut missed) = (base().await, network_properties::base().await, Vec::new());
    'checks: for check in checks {
        let removed = if check == "route" { vec![check] } else { vec![check, "route", "reads"] };
        for seed in 1..4 {
            if network_properties::search(&network, seed, &removed).await.is_err()
                || search(&base, seed, &removed).await.is_err()
            {
                continue 'checks;
            }
        }
        missed.push(check);
    }
    assert_eq!(missed, [""; 0], "nothing noticed that these were removed");
}
