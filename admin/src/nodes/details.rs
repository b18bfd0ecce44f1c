//! `/api/v1/cluster/nodes/{id}`: all that is known of one node.

use axum::Json as Reply;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use state_machine::{Node, RegisterMethod, State, Timestamp};

use super::search::NodeRow;
use crate::{
    context::Api,
    named::region_name,
    nodes,
    request::{Path, Query, Shared},
    status::ApiError,
};

/// The response with the details of a node.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeDetailsReply {
    node: NodeDetails,
}

/// The details of a node, including the fields shown in lists.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct NodeDetails {
    #[serde(flatten)]
    row: NodeRow,
    /// The node's DNS name. Empty if there is no base domain.
    domain_name: String,
    note: String,
    os_version: String,
    model: String,
    ssh: bool,
    register_method: RegisterMethod,
    pre_auth_key_id: Option<String>,
    machine_key: String,
    node_key: String,
    /// The member that the node is connected to.
    member: Option<String>,
    relay: Option<Relay>,
    endpoints: Vec<EndpointInfo>,
    warning_texts: Vec<String>,
    /// The same with their codes and translations.
    findings: Vec<api::cluster::Finding>,
    lock: Option<api::lock::LockedNode>,
    update: api::updates::UpdateStatus,
}

/// A node's home DERP region.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "HomeRelay")]
struct Relay {
    id: u32,
    name: String,
}

/// An endpoint at which peers can reach a node directly.
#[derive(Debug, Serialize, JsonSchema)]
struct EndpointInfo {
    address: String,
    #[schemars(extend("enum" = ENDPOINT_KINDS))]
    kind: &'static str,
}

/// By `tailcfg.EndpointType`.
const ENDPOINT_KINDS: [&str; 6] = ["unknown", "local", "stun", "portmap", "stun_local_port", "explicit"];

/// `GET /cluster/nodes/{id}`.
pub(crate) async fn one(
    Shared(api): Shared<Api>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Reply<NodeDetailsReply>, ApiError> {
    let state = api.read(&query).await?;
    let node = nodes::find(&state, &id)?;
    let row = NodeRow::of(&state, node, &api.backend.raft_view().duplicated_nodes(), api.now());
    Ok(Reply(NodeDetailsReply { node: details(&state, node, row, api.now()) }))
}

fn details(state: &State, node: &Node, row: NodeRow, now: Timestamp) -> NodeDetails {
    let hostinfo: Value = serde_json::from_str(&node.hostinfo.raw).unwrap_or_default();
    let reported = |name: &str| hostinfo[name].as_str().unwrap_or_default().to_owned();
    let domain = &state.settings().base_domain;
    let session = state.presence(node.id).and_then(|presence| presence.session);
    let findings = Vec::from_iter(health::nodes::without_lock(state, node).iter().map(api::cluster::Finding::of_node));
    NodeDetails {
        row,
        domain_name: if domain.is_empty() { String::new() } else { format!("{}.{domain}", node.given_name) },
        note: node.note.clone(),
        os_version: reported("OSVersion"),
        model: reported("DeviceModel"),
        ssh: node.hostinfo.ssh_server,
        register_method: node.register_method,
        pre_auth_key_id: node.pre_auth_key.map(|id| id.to_string()),
        machine_key: node.machine_key.to_string(),
        node_key: node.node_key.to_string(),
        member: session.and_then(|session| state.member(session.member)).map(|member| member.name.clone()),
        relay: (node.home_derp != 0).then(|| Relay { id: node.home_derp, name: region_name(state, node.home_derp) }),
        endpoints: node
            .endpoints
            .iter()
            .map(|endpoint| EndpointInfo {
                address: endpoint.addr.to_string(),
                kind: ENDPOINT_KINDS.get(usize::from(endpoint.kind)).unwrap_or(&ENDPOINT_KINDS[0]),
            })
            .collect(),
        warning_texts: findings.iter().map(|finding| finding.text.clone()).collect(),
        findings,
        lock: health::lock::problem_of(state, node),
        update: api::updates::UpdateStatus::of(state, node, now),
    }
}
