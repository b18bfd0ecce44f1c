//! Converts Headscale's rows to ours. Databases that have lived through many releases contain errors; each correction
//! and each skipped row is listed as a sentence.

mod keys;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    str::FromStr,
};

use ipnet::IpNet;
use state_machine::{
    Endpoint, Hostinfo, ImportedRows, Node, NodeId, Origin, PreAuthKeyId, RegisterMethod, Timestamp, User, UserId,
};
use tailcfg::{DiscoKey, MachineKey, NodeKey, from_client_json};

use super::read::{self, HeadscaleDatabase};

/// The converted database.
#[derive(Debug, Default, PartialEq)]
pub struct ConvertedDatabase {
    /// What the last server that opened the database was.
    pub version: Option<String>,
    pub rows: ImportedRows,
    pub policy: Option<String>,
    /// A sentence for every correction.
    pub repairs: Vec<String>,
    /// What was not understood, and is left out.
    pub unknown: Vec<String>,
}

/// Makes rows of ours, each for itself; what depends on the policy is left to [`crate::plan`].
pub fn repaired(mut database: HeadscaleDatabase) -> ConvertedDatabase {
    // Rows are looked up by bisection, and of two with one name the older keeps it.
    database.users.sort_by_key(|user| user.id);
    database.pre_auth_keys.sort_by_key(|key| key.id);
    let policy = database.policy.filter(|text| !text.trim().is_empty());
    let mut made = ConvertedDatabase {
        version: database.version,
        policy,
        unknown: database.unknown,
        ..ConvertedDatabase::default()
    };
    users(&mut made, database.users);
    keys::pre_auth_keys(&mut made, database.pre_auth_keys, &database.nodes);
    keys::api_keys(&mut made, database.api_keys);
    keys::oauth_clients(&mut made, database.oauth_clients);
    let mut enabled: BTreeMap<i64, BTreeSet<String>> = BTreeMap::new();
    for (node, prefix) in database.routes {
        enabled.entry(node).or_default().insert(prefix);
    }
    nodes(&mut made, database.nodes, &enabled);
    made
}

impl ConvertedDatabase {
    fn record(&mut self, repair: String) {
        self.repairs.push(repair);
    }

    fn has_user(&self, id: UserId) -> bool {
        self.rows.users.binary_search_by_key(&id, |user| user.id).is_ok()
    }

    fn known_user(&self, id: Option<i64>) -> Option<UserId> {
        id.and_then(|id| u64::try_from(id).ok()).map(UserId).filter(|id| self.has_user(*id))
    }

    /// So that offboarding lists what a person has created.
    fn origin(&self, creator: Option<i64>) -> Origin {
        Origin { users: self.known_user(creator).into_iter().collect(), ..Origin::default() }
    }
}

fn users(made: &mut ConvertedDatabase, users: Vec<read::User>) {
    let mut names = BTreeSet::new();
    for user in users {
        let id = user.id;
        if !user.deleted_at.is_empty() {
            made.record(format!("user {id} ({}) was deleted and is skipped", user.name));
            continue;
        }
        let Ok(number) = u64::try_from(id) else { continue };
        let fallbacks = [&user.name, &user.email, &user.display_name].map(|text| plain(text, 240));
        let wanted = fallbacks.into_iter().find(|text| !text.is_empty()).unwrap_or_else(|| format!("user-{id}"));
        if user.name != wanted {
            made.record(format!("user {id} has no usable name and is renamed to {wanted:?}"));
        }
        // A policy compares names without case.
        let name = free(&wanted, |name| !names.contains(&policy::name_key(name)));
        if name != wanted {
            made.record(format!("user {id} has the same name as another user ({wanted:?}) and is renamed to {name:?}"));
        }
        names.insert(policy::name_key(&name));
        let is_url = user.profile_pic_url.starts_with("https://") || user.profile_pic_url.starts_with("http://");
        if !user.profile_pic_url.is_empty() && !is_url {
            made.record(format!("the picture of user {id} is not a URL and is skipped"));
        }
        made.rows.users.push(User {
            id: UserId(number),
            name,
            display_name: plain(&user.display_name, 255),
            email: plain(&user.email, 255),
            provider: if user.provider_identifier.is_empty() { "cli".into() } else { "oidc".into() },
            // Releases before 0.24 wrote the slash twice.
            provider_id: single_slashes(&user.provider_identifier),
            profile_pic_url: if is_url { plain(&user.profile_pic_url, 2_048) } else { String::new() },
            created_at: moment(&user.created_at).unwrap_or_default(),
            ..User::default()
        });
    }
}

fn nodes(made: &mut ConvertedDatabase, nodes: Vec<read::Node>, enabled: &BTreeMap<i64, BTreeSet<String>>) {
    let (mut names, mut keys, mut addresses) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    let mut spent: BTreeSet<PreAuthKeyId> = BTreeSet::new();
    for node in nodes {
        let called = if node.given_name.is_empty() { node.hostname.clone() } else { node.given_name.clone() };
        let label = format!("node {} ({called})", node.id);
        if !node.deleted_at.is_empty() {
            made.record(format!("{label} was deleted and is skipped"));
            continue;
        }
        let Ok(number) = u64::try_from(node.id) else { continue };
        let (Ok(machine_key), Ok(node_key)) =
            (node.machine_key.parse::<MachineKey>(), node.node_key.parse::<NodeKey>())
        else {
            made.record(format!("{label} has no usable keys and is skipped; it will register again"));
            continue;
        };
        if !keys.insert(node_key) {
            made.record(format!("{label} has the same key as another node and is skipped"));
            continue;
        }
        let Some((user, tags)) = owner_of(made, &label, &node) else { continue };
        let ipv4 = claim_address::<Ipv4Addr>(made, &label, &node.ipv4, &mut addresses);
        let ipv6 = claim_address::<Ipv6Addr>(made, &label, &node.ipv6, &mut addresses);
        if ipv4.is_none() && ipv6.is_none() {
            made.record(format!("{label} has no address and is skipped; it will register again"));
            continue;
        }
        if node.given_name != dns_label(&called) {
            made.record(format!("{label} has no usable name and is renamed to {:?}", dns_label(&called)));
        }
        let given_name = claim_name(made, &label, &dns_label(&called), &mut names);
        let (pre_auth_key, ephemeral) = key_of(made, &label, &node, &mut spent);
        let hostinfo = hostinfo(&node.host_info).unwrap_or_else(|_| {
            made.record(format!("{label} has host information that cannot be read; the node will send it again"));
            tailcfg::Hostinfo::default()
        });
        for omission in tailcfg::Omission::all_in(hostinfo.raw.as_str()) {
            made.record(format!("the host information of {label} is too large: {omission}"));
        }
        let approved_routes = routes_of(made, &label, &node, enabled);
        let automatic = both_exits(routes(&node.auto_approved_routes).0);
        if let Some(seen) = moment(&node.last_seen) {
            made.rows.last_seen.insert(NodeId(number), seen);
        }
        let row = Node {
            id: NodeId(number),
            machine_key,
            node_key,
            disco_key: node.disco_key.parse::<DiscoKey>().unwrap_or_default(),
            ipv4,
            ipv6,
            // Some releases stored a host name of their own making. The client's next report must not change the name.
            renamed: [&node.hostname, &hostinfo.hostname]
                .iter()
                .any(|name| !name.is_empty() && dns_label(name) != given_name),
            hostname: plain(&node.hostname, 255),
            given_name,
            user,
            expiry: moment(&node.expiry),
            expiry_disabled: node.expiry_disabled && tags.is_empty(),
            tags,
            register_method: match node.register_method.as_str() {
                "authkey" => RegisterMethod::AuthKey,
                "oidc" => RegisterMethod::Oidc,
                _ => RegisterMethod::Cli,
            },
            pre_auth_key,
            ephemeral: node.ephemeral.unwrap_or(ephemeral),
            origin: made.origin(node.created_by),
            created_at: moment(&node.created_at).unwrap_or_default(),
            endpoints: endpoints(&node.endpoints),
            home_derp: hostinfo.preferred_derp.unwrap_or(0),
            hostinfo: stored_hostinfo(hostinfo),
            // No policy of the cluster has approved them, so no rollback ends them.
            auto_approved: automatic.intersection(&approved_routes).map(|route| (*route, 0)).collect(),
            approved_routes,
            ..Node::default()
        };
        made.rows.nodes.push(row);
    }
}

/// The user and the tags of a node; none: it is skipped.
fn owner_of(
    made: &mut ConvertedDatabase,
    label: &str,
    node: &read::Node,
) -> Option<(Option<UserId>, BTreeSet<String>)> {
    let Some((tags, wrong)) = tags(&node.tags) else {
        // Without its tags it would be its user's, with other rights.
        let tags = shown(&node.tags);
        made.record(format!("{label} has tags that cannot be read ({tags}) and is skipped; register it again"));
        return None;
    };
    if !wrong.is_empty() && tags.is_empty() {
        made.record(format!("{label} has no valid tag ({}) and is skipped; register it again", wrong.join(", ")));
        return None;
    }
    if !wrong.is_empty() {
        made.record(format!("{label} loses invalid tags: {}", wrong.join(", ")));
    }
    let user = node.user_id.and_then(|id| u64::try_from(id).ok()).map(UserId);
    let known = user.filter(|id| made.has_user(*id));
    if known.is_none() && tags.is_empty() {
        made.record(format!("{label} has no owner and is skipped"));
        return None;
    }
    if user.is_some() && known.is_none() {
        made.record(format!("{label} loses its user, who does not exist"));
    }
    Some((known, tags))
}

/// None: the text is no address, or an earlier node has it.
fn claim_address<T: FromStr + Into<IpAddr> + Copy>(
    made: &mut ConvertedDatabase,
    label: &str,
    text: &str,
    taken: &mut BTreeSet<IpAddr>,
) -> Option<T> {
    let address: T = text.trim().parse().ok()?;
    if !taken.insert(address.into()) {
        made.record(format!("{label} has the same address as another node and loses it: {text}"));
        return None;
    }
    Some(address)
}

fn claim_name(made: &mut ConvertedDatabase, label: &str, wanted: &str, taken: &mut BTreeSet<String>) -> String {
    let name = free(wanted, |name| !taken.contains(name));
    if name != wanted {
        made.record(format!("{label} has the same name as another node and is renamed to {name:?}"));
    }
    taken.insert(name.clone());
    name
}

/// The approved routes, from the node's column and from the table of older releases.
fn routes_of(
    made: &mut ConvertedDatabase,
    label: &str,
    node: &read::Node,
    enabled: &BTreeMap<i64, BTreeSet<String>>,
) -> BTreeSet<IpNet> {
    let (mut routes, unread) = routes(&node.approved_routes);
    if !unread.is_empty() {
        let unread = unread.join(", ");
        made.record(format!("{label} loses approved routes that cannot be read ({unread}); approve them again"));
    }
    routes.extend(enabled.get(&node.id).into_iter().flatten().filter_map(|text| text.parse::<IpNet>().ok()));
    both_exits(routes)
}

fn stored_hostinfo(hostinfo: tailcfg::Hostinfo) -> Hostinfo {
    Hostinfo {
        raw: hostinfo.raw.as_str().into(),
        routable_ips: hostinfo.routable_ips,
        request_tags: hostinfo.request_tags,
        os: plain(&hostinfo.os, 255),
        ipn_version: plain(&hostinfo.ipn_version, 255),
        ssh_server: hostinfo.ssh_server,
    }
}

/// The host information that the client reported.
fn hostinfo(json: &str) -> Result<tailcfg::Hostinfo, tailcfg::DecodeError> {
    let message = format!("{{\"Hostinfo\":{}}}", if json.is_empty() { "null" } else { json });
    let request: tailcfg::RegisterRequest = from_client_json(message.as_bytes())?;
    Ok(request.hostinfo.unwrap_or_default())
}

/// The key that let a node in, when it is known and can have let it in, and whether it made the node ephemeral.
fn key_of(
    made: &mut ConvertedDatabase,
    label: &str,
    node: &read::Node,
    spent: &mut BTreeSet<PreAuthKeyId>,
) -> (Option<PreAuthKeyId>, bool) {
    let Some(number) = node.auth_key_id.and_then(|id| u64::try_from(id).ok()) else { return (None, false) };
    let id = PreAuthKeyId(number);
    let keys = &made.rows.pre_auth_keys;
    let Some(key) = keys.binary_search_by_key(&id, |key| key.id).ok().map(|at| &keys[at]) else {
        made.record(format!(
            "{label} was registered with pre-auth key {number}, which no longer exists; the reference is \
                          removed"
        ));
        return (None, false);
    };
    let (ephemeral, reusable) = (key.ephemeral, key.reusable);
    if !spent.insert(id) && !reusable {
        made.record(format!(
            "{label} was registered with pre-auth key {number}, which another node used; the reference \
                          is removed"
        ));
        return (None, ephemeral);
    }
    (Some(id), ephemeral)
}

/// A timestamp as Go's database layer writes it. Everything before 1970 (mostly the year 1) is none.
pub fn moment(text: &str) -> Option<Timestamp> {
    let text = text.split(" m=").next().unwrap_or_default().trim().trim_end_matches(" UTC");
    let text = text.replacen(' ', "T", 1).replace(' ', "");
    // Postgres leaves the minutes out.
    let text = text.strip_suffix("+00").map(|text| format!("{text}Z")).unwrap_or(text);
    let read = |text: &str| Timestamp::parse(text).filter(|moment| moment.0 > 0);
    // SQLite takes a date alone for its midnight, and keeps it as it was written.
    read(&text).or_else(|| read(&format!("{text}Z"))).or_else(|| read(&format!("{text}T00:00:00Z")))
}

/// Free text without control characters, cut to a length.
fn plain(text: &str, bytes_max: usize) -> String {
    let mut text: String = text.trim().chars().filter(|c| !c.is_control()).collect();
    while text.len() > bytes_max {
        text.pop();
    }
    text
}

fn single_slashes(identity: &str) -> String {
    let (scheme, rest) = identity.split_once("://").unwrap_or(("", identity));
    let rest = rest.split('/').filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/");
    if scheme.is_empty() { rest } else { format!("{}://{rest}", scheme.to_ascii_lowercase()) }
}

/// A list in a column: `null`, `[]` and nothing are empty; `None`: it cannot be read.
fn list(json: &str) -> Option<Vec<String>> {
    match json.trim() {
        "" => Some(Vec::new()),
        json => serde_json::from_str::<Option<Vec<String>>>(json).ok().map(Option::unwrap_or_default),
    }
}

/// The beginning of what cannot be read.
fn shown(text: &str) -> String {
    format!("{:?}", text.chars().take(60).collect::<String>())
}

/// Tags, and what stood among them without being one; `None`: unreadable.
fn tags(json: &str) -> Option<(BTreeSet<String>, Vec<String>)> {
    let all = list(json)?;
    let (tags, wrong): (Vec<_>, Vec<_>) = all.into_iter().partition(|tag| policy::check_tag(tag).is_ok());
    Some((tags.into_iter().collect(), wrong))
}

/// Routes, and what cannot be read.
fn routes(json: &str) -> (BTreeSet<IpNet>, Vec<String>) {
    let Some(all) = list(json) else { return (BTreeSet::new(), vec![shown(json)]) };
    let (mut routes, mut unread) = (BTreeSet::new(), Vec::new());
    for text in all {
        match text.trim().parse::<IpNet>() {
            Ok(route) => _ = routes.insert(route.trunc()),
            Err(_) => unread.push(shown(&text)),
        }
    }
    (routes, unread)
}

fn both_exits(mut routes: BTreeSet<IpNet>) -> BTreeSet<IpNet> {
    routes = routes.into_iter().map(|route| route.trunc()).collect();
    if routes.iter().any(|route| route.prefix_len() == 0) {
        routes.extend(["0.0.0.0/0", "::/0"].map(|text| text.parse::<IpNet>().expect("a prefix")));
    }
    routes
}

fn endpoints(json: &str) -> Vec<Endpoint> {
    let all: Option<Vec<String>> = serde_json::from_str(json).unwrap_or_default();
    let addresses = all.unwrap_or_default().into_iter().filter_map(|text| text.parse::<SocketAddr>().ok());
    addresses.map(|addr| Endpoint { addr, kind: 0 }).take(64).collect()
}

/// Turns any text into a DNS label.
fn dns_label(text: &str) -> String {
    let dashed: String =
        text.trim().to_ascii_lowercase().chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
    let dashed = dashed.trim_matches('-');
    let cut = dashed[..dashed.len().min(63)].trim_end_matches('-');
    if cut.is_empty() { "node".into() } else { cut.into() }
}

/// The name itself, or the first free one with a number.
fn free(wanted: &str, is_free: impl Fn(&str) -> bool) -> String {
    if is_free(wanted) {
        return wanted.to_owned();
    }
    let numbered = |number: u32| {
        let suffix = format!("-{number}");
        let kept: String = wanted.chars().take(63 - suffix.len()).collect();
        format!("{}{suffix}", kept.trim_end_matches('-'))
    };
    (1..).map(numbered).find(|name| is_free(name)).expect("numbers do not run out")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_cannot_be_read_is_told_and_never_taken_for_empty() {
        for empty in ["", " ", "null", "[]"] {
            assert_eq!(tags(empty), Some((BTreeSet::new(), vec![])), "{empty:?}");
            assert_eq!(routes(empty), (BTreeSet::new(), vec![]), "{empty:?}");
        }
        for broken in ["[", "tag:web", "{}", "[1]", "[\"tag:web\""] {
            assert_eq!(tags(broken), None, "{broken:?}");
            assert_eq!(routes(broken), (BTreeSet::new(), vec![shown(broken)]), "{broken:?}");
        }
        assert_eq!(tags(r#"["tag:web","web"]"#), Some((["tag:web".into()].into(), vec!["web".into()])));
        let (good, unread) = routes(r#"["10.0.0.1/8","x"]"#);
        assert_eq!((good.len(), unread), (1, vec!["\"x\"".to_owned()]));
    }
}
