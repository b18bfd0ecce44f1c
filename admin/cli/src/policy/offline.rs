//! `policy check --offline`: checks a policy without a server, for review pipelines.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::Path,
    sync::Arc,
};

use ::policy::{Policy, PolicyError, PolicyNode, PolicyService, PolicyUser, Tailnet, UnmatchedKind};
use api::types;
use ipnet::IpNet;
use serde::{Deserialize, de::DeserializeOwned};
use state_machine::{Role, codes};

use super::{CheckArgs, Output, PolicySize, Problem, read, size_text};

/// Says whether the text is a policy, and in one line what was not looked at.
pub fn check(args: &CheckArgs, output: &Output) -> Result<(), Problem> {
    let text = read(args.file()?)?;
    let rejected = |rejection: PolicyError| Problem::of(&codes::POLICY_REJECTED, rejection.to_string());
    let parsed = Policy::parse(&text).map_err(rejected)?;
    output.warn(&parsed.warnings.iter().map(ToString::to_string).collect::<Vec<_>>());
    match (&args.users, &args.nodes) {
        (Some(users), Some(nodes)) => {
            let mut tailnet = tailnet(rows(users)?, rows(nodes)?);
            let services: Option<ServiceList> = args.services.as_deref().map(rows).transpose()?;
            for row in services.into_iter().flat_map(|list| list.services) {
                let (ipv4, ipv6) = by_family(&row.addresses);
                let service = PolicyService { name: row.name.clone(), tags: row.tags, ipv4, ipv6 };
                tailnet.services.insert(row.name, Arc::new(service));
            }
            let size = parsed.policy.check_size(tailnet.clone()).map_err(rejected)?;
            output.notice(&size_text(&PolicySize::of(size, |id| Some(format!("node {id}")))));
            parsed.policy.check(&tailnet).map_err(rejected)?;
            let mut absent = parsed.policy.absent(&tailnet);
            // The lists do not contain groups of the identity provider.
            absent.retain(|name| !matches!(name.kind, UnmatchedKind::Tag | UnmatchedKind::Directory));
            absent.retain(|name| name.kind != UnmatchedKind::Service || args.services.is_some());
            output.warn(&absent.iter().map(ToString::to_string).collect::<Vec<_>>());
        }
        _ => {
            let open = parsed.policy.check_alone().map_err(rejected)?;
            let tests = if open.is_empty() { String::new() } else { format!(", and {}", open.join(", ")) };
            output.notice(&format!(
                "not checked without a server: the size of the maps, whether the users and email domains in the policy \
                 exist{tests}"
            ));
        }
    }
    output.done("Policy is valid")
}

/// One of the lists of `-o json`.
fn rows<T: DeserializeOwned>(file: &Path) -> Result<T, Problem> {
    let unfit = |error: serde_json::Error| {
        let message = format!(
            "{} is not the JSON output of hsraft users list, nodes list or services list: {error}",
            file.display()
        );
        Problem::of(&codes::FILE_UNREADABLE, message)
    };
    serde_json::from_str(&read(file)?).map_err(unfit)
}

/// A row of `users list -o json`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct UserRow {
    #[serde(with = "types::Id")]
    id: u64,
    name: String,
    email: String,
    #[serde(alias = "providerId")]
    provider_id: String,
    role: Role,
}

/// A row of `nodes list -o json`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeRow {
    #[serde(with = "types::Id")]
    id: u64,
    #[serde(alias = "ipAddresses")]
    ip_addresses: Vec<IpAddr>,
    user: Option<UserRow>,
    tags: Vec<String>,
    #[serde(alias = "approvedRoutes")]
    approved_routes: Vec<IpNet>,
    #[serde(alias = "availableRoutes")]
    available_routes: Vec<IpNet>,
}

/// The output of `services list -o json`.
#[derive(Deserialize)]
struct ServiceList {
    services: Vec<ServiceRow>,
}

#[derive(Deserialize)]
struct ServiceRow {
    name: String,
    #[serde(default)]
    addresses: Vec<IpAddr>,
    #[serde(default)]
    tags: Vec<String>,
}

fn by_family(addresses: &[IpAddr]) -> (Option<Ipv4Addr>, Option<Ipv6Addr>) {
    let ipv4 = addresses.iter().find_map(|address| if let IpAddr::V4(ip) = address { Some(*ip) } else { None });
    let ipv6 = addresses.iter().find_map(|address| if let IpAddr::V6(ip) = address { Some(*ip) } else { None });
    (ipv4, ipv6)
}

fn tailnet(users: Vec<UserRow>, nodes: Vec<NodeRow>) -> Tailnet {
    let mut tailnet = Tailnet::default();
    for UserRow { id, name, email, provider_id, role } in users {
        let role = role.in_policy();
        tailnet.users.insert(id, Arc::new(PolicyUser { id, name, email, provider_id, role, ..PolicyUser::default() }));
    }
    tailnet.resolve_shared_names();
    for mut row in nodes {
        row.tags.sort();
        let user = row.user.filter(|_| row.tags.is_empty()).map(|user| user.id);
        let routes = row.approved_routes.iter().filter(|route| row.available_routes.contains(route)).copied().collect();
        let (ipv4, ipv6) = by_family(&row.ip_addresses);
        let node =
            PolicyNode { id: row.id, user, tags: row.tags, ipv4, ipv6, routes, online: true, ..PolicyNode::default() };
        tailnet.nodes.insert(row.id, Arc::new(node));
    }
    tailnet
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_a_user_with_a_role_is_in_autogroup_admin() {
        let text = r#"{"acls": [{"action": "accept", "src": ["autogroup:admin"], "dst": ["192.0.2.1:22"]}],
            "tests": [{"src": "ann@", "accept": ["192.0.2.1:22"]}]}"#;
        for (role, passes) in [("member", false), ("auditor", false), ("admin", true)] {
            let user = json!({"id": "1", "name": "ann", "role": role});
            let nodes = json!([{"id": "1", "ipAddresses": ["100.64.0.1"], "user": user}]);
            let tailnet = tailnet(from_value(json!([user])).unwrap(), from_value(nodes).unwrap());
            assert_eq!(Policy::parse(text).unwrap().policy.check(&tailnet).is_ok(), passes, "{role}");
        }
    }
}
