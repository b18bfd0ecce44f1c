//! Logs changes of the cluster for operators, one line each: a node logged in, a key was created, the policy changed, a
//! member became a voter.
//!
//! The source is the audit log, the same at every member and without secrets. Only the leader logs, so that three
//! journals do not repeat each other; a line may be missing when a leader crashed in that moment, and `hsraft cluster audit
//! tail` has them all.

use std::{collections::BTreeSet, time::Duration};

use raft::{Cluster, RaftStatus};
use serde_json::Value;
use state_machine::{MemberId, State, UserId, counted};
use tokio::time::Instant;

/// Lines of one [`PERIOD`]; an import, or a thousand nodes that come at once, must not fill the journal.
const LINES_MAX: usize = 20;
const PERIOD: Duration = Duration::from_secs(1);
/// Of one name that people chose.
const NAME_MAX: usize = 80;

/// Runs as long as the member does; logs while it leads.
pub async fn run(cluster: Cluster) {
    let (mut states, mut statuses) = (cluster.watch(), cluster.watch_status());
    let newest = |state: &State| state.audit_log().get_max().map_or(0, |(number, _)| *number);
    let (mut logged_until, mut voters, mut led) = (newest(&states.borrow()), voters(&statuses.borrow()), false);
    let mut lines = RateLimitedLog { since: Instant::now(), logged: 0, suppressed: 0 };
    loop {
        let (state, status) = (states.borrow_and_update().clone(), statuses.borrow_and_update().clone());
        let (leads, last) = (cluster.is_leader(), newest(&state));
        let votes = if status.joint { voters.clone() } else { self::voters(&status) };
        lines.rest(Instant::now());
        if leads {
            if !led {
                tracing::info!(term = status.term, "{} is the leader", name_of(&state, cluster.me()));
            }
            describe_rows(&state, logged_until).for_each(|(by, line)| lines.log(&by, &line));
            describe_votes(&state, &voters, &votes, &status).iter().for_each(|line| tracing::info!("{line}"));
        }
        (logged_until, voters, led) = (last, votes, leads);
        tokio::select! { biased;
            changed = states.changed() => if changed.is_err() { return },
            // Once a second at least.
            changed = statuses.changed() => if changed.is_err() { return },
        }
    }
}

/// So many lines and no more.
struct RateLimitedLog {
    since: Instant,
    logged: usize,
    suppressed: usize,
}

impl RateLimitedLog {
    fn log(&mut self, by: &str, line: &str) {
        match self.logged < LINES_MAX {
            true => tracing::info!(by, "{line}"),
            false => self.suppressed += 1,
        }
        self.logged += 1;
    }

    fn rest(&mut self, now: Instant) {
        if now.saturating_duration_since(self.since) < PERIOD {
            return;
        }
        if self.suppressed > 0 {
            tracing::info!("{}; list all of them: hsraft cluster audit tail", counted(self.suppressed, "more change"));
        }
        *self = RateLimitedLog { since: now, logged: 0, suppressed: 0 };
    }
}

fn voters(status: &RaftStatus) -> BTreeSet<MemberId> {
    status.voters.iter().copied().collect()
}

fn name_of(state: &State, id: MemberId) -> String {
    state.member(id).map_or_else(|| format!("member {id}"), |member| clean(&member.name))
}

fn describe_votes(
    state: &State,
    before: &BTreeSet<MemberId>,
    now: &BTreeSet<MemberId>,
    status: &RaftStatus,
) -> Vec<String> {
    let (voters, all) = (now.len(), now.len() + status.learners.len());
    let log = |id: &MemberId, what: &str| format!("{} {what} ({voters} of {all})", name_of(state, *id));
    let come = now.difference(before).map(|id| log(id, "became a voter"));
    come.chain(before.difference(now).map(|id| log(id, "is no longer a voter"))).collect()
}

/// Who, and what, for all rows after `logged_until`.
fn describe_rows(state: &State, logged_until: u64) -> impl Iterator<Item = (String, String)> {
    let rows = state.audit_log().range(logged_until + 1..);
    rows.filter_map(|(_, row)| serde_json::from_str::<Value>(&row.text).ok()).flat_map(|row| {
        let by = clean(row["by"].as_str().unwrap_or_default());
        let changes = row["changes"].as_array().cloned().unwrap_or_default();
        let lines: Vec<String> = changes.iter().filter_map(|change| describe_change(state, change)).collect();
        lines.into_iter().map(move |line| (by.clone(), line))
    })
}

/// One change of the audit log as a sentence; `None` for changes that follow from others or are logged elsewhere.
fn describe_change(state: &State, change: &Value) -> Option<String> {
    let (before, after) = (&change["before"], &change["after"]);
    let (came, went) = (before.is_null(), after.is_null());
    let facts = if went { before } else { after };
    let (object, id) = (change["object"].as_str()?, change["id"].as_str()?);
    let fact = |name: &str| facts[name].as_str().map(clean).filter(|text| !text.is_empty());
    let user = |facts: &Value| {
        let id = facts["user"].as_str()?.parse().ok()?;
        Some(state.user(UserId(id)).map_or_else(|| format!("user {id}"), |user| clean(&user.name)))
    };
    let of = |owner: Option<String>| owner.map_or_else(String::new, |owner| format!(" of {owner}"));
    let which = match object {
        "node" => {
            let row = id.parse().ok().and_then(|id| state.node(state_machine::NodeId(id)));
            let name = row.map(|row| clean(&row.given_name)).or_else(|| fact("name")).unwrap_or_else(|| id.to_owned());
            let owner = row.and_then(|row| row.user).and_then(|id| state.user(id)).map(|user| clean(&user.name));
            format!("node {name}{}", of(owner.or_else(|| user(facts))))
        }
        "user" => {
            format!("user {}", name_or(state.user(UserId(id.parse().ok()?)).map(|user| &user.name), fact("name"), id))
        }
        "member" => name_of(state, MemberId(id.parse().ok()?)),
        "pre-auth key" => format!("pre-auth key {id}{}", of(user(facts))),
        "policy" => format!("policy {id}"),
        "api key" | "join token" | "webhook" | "relay region" => match fact("name").or_else(|| fact("prefix")) {
            Some(name) => format!("{object} {id} ({name})"),
            None => format!("{object} {id}"),
        },
        "service" => format!("service {}", clean(id)),
        "attribute" => {
            let (node, name) = id.split_once('/')?;
            let row = state.node(state_machine::NodeId(node.parse().ok()?));
            format!("attribute {} of node {}", clean(name), name_or(row.map(|row| &row.given_name), None, node))
        }
        "settings" => "the cluster's settings".to_owned(),
        "cluster" => "the cluster".to_owned(),
        // Secrets change with what they belong to; sign-ins end as a node, or where they were refused.
        _ => return None,
    };
    let changed = || {
        let names = |facts: &Value| facts.as_object().map(|facts| facts.keys().cloned().collect::<Vec<_>>());
        let names: BTreeSet<String> = [before, after].into_iter().filter_map(names).flatten().collect();
        names.into_iter().map(|name| name.replace('_', " ")).collect::<Vec<_>>().join(", ")
    };
    let waits = |facts: &Value| facts["waits_for_approval"] == true;
    let says = match object {
        "node" if came && waits(after) => "logged in and is waiting for approval".to_owned(),
        "node" if came => match fact("registered_by") {
            Some(method) => format!("logged in by {method}"),
            None => "logged in".to_owned(),
        },
        "node" if !went && waits(before) && !waits(after) => "was approved".to_owned(),
        "node" if !went && after["node_key"].is_string() => "logged in again".to_owned(),
        "policy" if came => "is now active".to_owned(),
        "cluster" if after["feature_level"].is_number() => format!("is at feature level {}", after["feature_level"]),
        "member" if came => "was admitted".to_owned(),
        "member" if after["state"] == "removed" => "was removed".to_owned(),
        "member" if after["draining"] == true => "was drained".to_owned(),
        "member" if before["draining"] == true => "was undrained".to_owned(),
        // What a member says of itself at each start.
        "member" if after["role"].is_null() => return None,
        // A node came with it, and that was told.
        "pre-auth key" | "join token" if !came && !went && (after["used"] == true || after["used_by"].is_string()) => {
            return None;
        }
        _ if came => "was created".to_owned(),
        _ if went => "was deleted".to_owned(),
        _ => format!("changed: {}", changed()),
    };
    Some(format!("{which} {says}"))
}

fn name_or(known: Option<&String>, logged: Option<String>, id: &str) -> String {
    known.map(|name| clean(name)).or(logged).unwrap_or_else(|| id.to_owned())
}

/// People's text stays on its line.
fn clean(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(NAME_MAX).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use state_machine::{ClientRegistration, Command, LogEntry, Member, PreAuthKey, Revision, Settings, Timestamp};
    use tailcfg::{MachineKey, NodeKey};

    use super::*;

    #[test]
    fn people_read_who_did_what_and_no_secret() {
        let mut state = State::default();
        let member =
            |name: &str| Member { name: name.into(), feature_level: state_machine::FEATURE_LEVEL, ..Member::default() };
        let found = Member { id: MemberId(1), ..member("hs1") };
        let key = PreAuthKey {
            prefix: "p".repeat(12),
            secret_sha256: [7; 32],
            user: Some(UserId(1)),
            reusable: true,
            ..PreAuthKey::default()
        };
        let client = |node: u8| ClientRegistration {
            machine_key: MachineKey([1; 32]),
            node_key: NodeKey([node; 32]),
            hostname: "laptop".into(),
            ..ClientRegistration::default()
        };
        let login = |node| Command::RegisterWithKey {
            client: client(node),
            prefix: key.prefix.clone(),
            secret_sha256: key.secret_sha256,
        };
        let text = |text: &str| text.to_owned();
        let commands = [
            Command::Found { cluster_id: text("c"), member: found, settings: Settings::default(), secrets: vec![] },
            Command::CreateUser {
                name: text("ann"),
                display_name: text(""),
                email: text(""),
                profile_pic_url: text(""),
            },
            Command::CreatePreAuthKey { key: key.clone() },
            login(1),
            login(2),
            Command::SetPolicy { text: "{}".into(), author: text("cli") },
        ];
        let mut apply = |index: usize, command| {
            let entry =
                LogEntry { request: None, at: Timestamp(1_800_000_000_000), by: text("cli"), command, api: None };
            state.apply_entry(Revision(index as u64 + 1), &entry).unwrap();
            state.clone()
        };
        let mut lines = Vec::new();
        let delete = Command::DeleteNode { node: state_machine::NodeId(1) };
        for (index, command) in commands.into_iter().chain([delete]).enumerate() {
            let state = apply(index, command);
            lines.extend(describe_rows(&state, index as u64).map(|(by, line)| format!("{by}: {line}")));
        }
        assert_eq!(
            lines,
            [
                "cli: hs1 was admitted",
                "cli: the cluster is at feature level 10",
                "cli: user ann was created",
                "cli: pre-auth key 1 of ann was created",
                "cli: node laptop of ann logged in by auth key",
                "cli: node laptop of ann logged in again",
                "cli: policy 1 is now active",
                "cli: node laptop of ann was deleted",
            ]
        );
    }

    #[test]
    fn services_and_attributes_are_named() {
        let line = |object: &str, id: &str, before: Value, after: Value| {
            let change = json!({"object": object, "id": id, "before": before, "after": after});
            describe_change(&State::default(), &change).unwrap()
        };
        let hosts = |ids: &[&str]| json!({"approved_hosts": ids});
        assert_eq!(line("service", "svc:web", Value::Null, hosts(&[])), "service svc:web was created");
        assert_eq!(line("service", "svc:web", hosts(&[]), hosts(&["7"])), "service svc:web changed: approved hosts");
        assert_eq!(
            line("attribute", "7/custom:oncall", json!({"value": true}), Value::Null),
            "attribute custom:oncall of node 7 was deleted"
        );
    }

    #[test]
    fn a_new_voter_is_told_with_how_many_there_are() {
        let mut state = State::default();
        let member = Member {
            id: MemberId(1),
            name: "hs1".into(),
            feature_level: state_machine::FEATURE_LEVEL,
            ..Member::default()
        };
        let found = Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: vec![] };
        let entry = LogEntry { request: None, at: Timestamp(1), by: "cli".into(), command: found, api: None };
        state.apply_entry(Revision(1), &entry).unwrap();
        let (one, two) = (BTreeSet::from([MemberId(1)]), BTreeSet::from([MemberId(1), MemberId(3)]));
        let status = RaftStatus { learners: vec![MemberId(4)], ..RaftStatus::default() };
        assert_eq!(describe_votes(&state, &one, &two, &status), ["member 3 became a voter (2 of 3)"]);
        assert_eq!(
            describe_votes(&state, &two, &BTreeSet::new(), &RaftStatus::default())[0],
            "hs1 is no longer a voter (0 of 0)"
        );
    }
}
