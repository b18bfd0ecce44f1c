//! What the policy defines, as it applies to the current users and nodes.

use std::collections::BTreeMap;

use axum::Json as Reply;
use ipnet::IpNet;
use limits::offload::SHORT;
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::State;

use crate::{
    context::Api,
    request::{Query, Shared},
    status::ApiError,
};

/// The groups, address pools and apps of the current policy.
#[derive(Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PolicyOverview {
    /// The groups of each user who is in any, by the user's id.
    groups_of_users: BTreeMap<String, Vec<String>>,
    pools: Vec<AddressPool>,
    apps: Vec<AppOverview>,
}

/// An `ipPool` of `nodeAttrs`.
#[derive(Serialize, JsonSchema)]
struct AddressPool {
    targets: Vec<String>,
    ranges: Vec<IpNet>,
}

/// An app of app connectors.
#[derive(Serialize, JsonSchema)]
struct AppOverview {
    name: String,
    domains: Vec<String>,
    connectors: Vec<AppConnectorNode>,
}

/// A connector of an app.
#[derive(Serialize, JsonSchema)]
struct AppConnectorNode {
    id: String,
    name: String,
    online: bool,
}

pub(crate) async fn show(Shared(api): Shared<Api>, query: Query) -> Result<Reply<PolicyOverview>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(SHORT.run(|| of(&state)).await))
}

fn of(state: &State) -> PolicyOverview {
    let mut overview = PolicyOverview::default();
    let Some(policy) = state.policy_in_force() else { return overview };
    for (group, users) in policy.group_members(&state.inventory_of_users()) {
        users.iter().for_each(|user| overview.groups_of_users.entry(user.to_string()).or_default().push(group.clone()));
    }
    overview.pools.extend(policy.pools_by_target().map(|(targets, all)| AddressPool { targets, ranges: all.to_vec() }));
    let offering = state.nodes().values().filter(|node| node.is_tagged() && node.hostinfo.is_app_connector());
    let offering = Vec::from_iter(offering.filter_map(|node| Some((node, state.in_inventory(node)?))));
    for app in policy.connector_apps() {
        let connectors = offering.iter().filter(|(_, facts)| app.has_connector(facts)).map(|(node, _)| {
            let online = state.is_online(node.id) && !state.is_expired(node.id);
            AppConnectorNode { id: node.id.to_string(), name: node.given_name.clone(), online }
        });
        overview.apps.push(AppOverview {
            name: app.name.clone(),
            domains: app.domains.clone(),
            connectors: connectors.collect(),
        });
    }
    overview
}
