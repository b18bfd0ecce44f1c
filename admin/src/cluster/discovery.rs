//! `/api/v1/cluster/prometheus`: what there is to scrape, in the form of Prometheus' `http_sd_configs`.
//!
//! Labels begin with `__meta_`, so that nothing of them stays unless a rule takes it over.

use std::{collections::BTreeMap, net::SocketAddr};

use axum::Json as Reply;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{MemberRole, MemberState};

use crate::{
    context::Api,
    request::{Query, Shared},
    status::ApiError,
    users,
};

/// A Prometheus scrape target and its labels.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ScrapeTarget {
    targets: Vec<String>,
    labels: BTreeMap<&'static str, String>,
}

/// Selects the nodes to list as targets.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct NodeTargetsQuery {
    /// The port to scrape. The default is 9100.
    #[schemars(range(min = 1))]
    port: Option<u16>,
    /// List only the nodes of this user (name or id).
    user: Option<String>,
    tag: Option<String>,
    online: Option<bool>,
}

/// Options for listing members as targets.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct MemberTargetsQuery {
    /// The port to scrape. The default is 9090.
    #[schemars(range(min = 1))]
    port: Option<u16>,
}

fn port(given: Option<u16>, usual: u16) -> Result<u16, ApiError> {
    if given == Some(0) { Err(ApiError::invalid("0 is not a valid port")) } else { Ok(given.unwrap_or(usual)) }
}

/// `GET /prometheus/nodes`: each node by its address in the tailnet.
pub(crate) async fn nodes(
    Shared(api): Shared<Api>,
    query: Query<NodeTargetsQuery>,
) -> Result<Reply<Vec<ScrapeTarget>>, ApiError> {
    let (state, port) = (api.read(&query).await?, port(query.port, 9100)?);
    let owner = query.user.as_ref().map(|text| users::find(&state, text)).transpose()?.map(|user| user.id);
    let mut targets = Vec::new();
    for node in state.nodes().values() {
        let is_online = state.is_online(node.id);
        let mine = owner.is_none() || (!node.is_tagged() && node.user == owner);
        let tagged = query.tag.as_ref().is_none_or(|tag| node.tags.contains(tag));
        if !mine || !tagged || query.online.is_some_and(|wanted| wanted != is_online) {
            continue;
        }
        let address = node.ipv4.map(Into::into).or(node.ipv6.map(Into::into));
        let Some(address) = address else { continue };
        let user = match node.is_tagged() {
            true => users::tagged_devices().name,
            false => node.user.and_then(|id| state.user(id)).map(|user| users::view(user).name).unwrap_or_default(),
        };
        // Commas at both ends, as Prometheus' own discoveries have it: a rule can look for `,tag:web,`.
        let tags = match node.tags.is_empty() {
            true => String::new(),
            false => format!(",{},", node.tags.iter().cloned().collect::<Vec<_>>().join(",")),
        };
        targets.push(ScrapeTarget {
            targets: vec![SocketAddr::new(address, port).to_string()],
            labels: BTreeMap::from([
                ("__meta_hsraft_node_id", node.id.to_string()),
                ("__meta_hsraft_node_name", node.given_name.clone()),
                ("__meta_hsraft_node_hostname", node.hostname.clone()),
                ("__meta_hsraft_node_online", is_online.to_string()),
                ("__meta_hsraft_node_os", node.hostinfo.os.clone()),
                ("__meta_hsraft_node_tags", tags),
                ("__meta_hsraft_node_user", user),
            ]),
        });
    }
    Ok(Reply(targets))
}

/// `GET /prometheus/members`: each member by the host other members dial.
pub(crate) async fn members(
    Shared(api): Shared<Api>,
    query: Query<MemberTargetsQuery>,
) -> Result<Reply<Vec<ScrapeTarget>>, ApiError> {
    let (state, port) = (api.read(&query).await?, port(query.port, 9090)?);
    let active = state.members().values().filter(|member| member.state == MemberState::Active);
    let target = |member: &state_machine::Member| {
        let host = member.peer_address.rsplit_once(':').map_or(member.peer_address.as_str(), |(host, _)| host);
        let role = match member.role {
            MemberRole::Voter => "voter",
            MemberRole::Learner => "learner",
        };
        ScrapeTarget {
            targets: vec![format!("{host}:{port}")],
            labels: BTreeMap::from([
                ("__meta_hsraft_member_id", member.id.to_string()),
                ("__meta_hsraft_member_name", member.name.clone()),
                ("__meta_hsraft_member_role", role.to_owned()),
                ("__meta_hsraft_member_version", member.version.clone()),
            ]),
        }
    };
    Ok(Reply(active.map(|member| target(member)).collect()))
}
