//! Services in Tailscale's API.

use api::{
    Empty,
    services::{ServiceApproval, ServiceDefinition},
    types::WithWarnings,
};
use axum::{Extension, Json as Reply, http::HeaderMap};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{Command, HostApproval, Node, Service, ServiceSpec, State};

use super::{addresses, find};
use crate::{
    caller::Caller,
    context::Api,
    etag::{self, Etag},
    nodes,
    policy_warnings::new_policy_warnings,
    request::{Path, Query, RequiredJson, Shared},
    status::ApiError,
};

/// The definitions of all services.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServiceList {
    vip_services: Vec<ServiceDefinition>,
}

fn view(service: &Service) -> ServiceDefinition {
    ServiceDefinition {
        name: service.name.clone(),
        display_name: service.display_name.clone(),
        addrs: addresses(service),
        comment: service.comment.clone(),
        annotations: service.annotations.clone(),
        ports: service.ports.clone(),
        tags: service.tags.clone(),
    }
}

/// `GET services`. The Kubernetes operator checks its credentials with this list, so it works at every feature level.
pub(super) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<ServiceList>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(ServiceList { vip_services: state.services().values().map(|service| view(service)).collect() }))
}

/// `GET services/{name}`.
pub(super) async fn one(
    Shared(api): Shared<Api>,
    Path((_, name)): Path<(String, String)>,
    query: Query,
) -> Result<(Etag, Reply<ServiceDefinition>), ApiError> {
    reply(&*api.read(&query).await?, &name)
}

fn reply(state: &State, name: &str) -> Result<(Etag, Reply<ServiceDefinition>), ApiError> {
    Ok((etag::of(state.service_version(name)), Reply(view(find(state, name)?))))
}

/// `PUT services/{name}`.
pub(super) async fn put(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((_, name)): Path<(String, String)>,
    headers: HeaderMap,
    RequiredJson(request): RequiredJson<ServiceDefinition>,
) -> Result<(Etag, Reply<ServiceDefinition>), ApiError> {
    if !request.name.is_empty() && request.name != name {
        return Err(ApiError::invalid(format!(
            "the name in the body is not {name:?}, and a service cannot be renamed; create a service with the new \
             name, then delete this one"
        )));
    }
    let ServiceDefinition { name: _, display_name, addrs, comment, annotations, ports, tags } = request;
    let (ipv4, ipv6) = nodes::parse_addresses("service", &addrs)?;
    let service = ServiceSpec { name: name.clone(), display_name, ipv4, ipv6, ports, tags, comment, annotations };
    let (required, state) = (etag::required(&headers)?, api.current().await?);
    // Tools that reconcile send the same definition again and again, and each proposal is an entry of the log.
    if required.is_none()
        && caller.may_skip_log()
        && state.service(&name).is_some_and(|current| is_unchanged(current, &service))
    {
        return reply(&state, &name);
    }
    api.ask(&caller, Command::PutService { service, seed: api.seed() }, required).await??;
    reply(&api.written(), &name)
}

fn is_unchanged(current: &Service, wanted: &ServiceSpec) -> bool {
    current.spec()
        == ServiceSpec { ipv4: wanted.ipv4.or(current.ipv4), ipv6: wanted.ipv6.or(current.ipv6), ..wanted.clone() }
}

/// `DELETE services/{name}`.
pub(super) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((_, name)): Path<(String, String)>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let before = api.current().await?;
    api.propose(&caller, Command::DeleteService { name }).await?;
    Ok(Reply(WithWarnings { reply: Empty {}, warnings: new_policy_warnings(&before, &api.written()) }))
}

/// The devices that offer a service or are approved for it.
#[derive(Serialize, JsonSchema)]
pub(super) struct ServiceDeviceList {
    hosts: Vec<ServiceDevice>,
}

/// A device that offers a service or is approved for it.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ServiceDevice {
    #[serde(rename = "stableNodeID")]
    stable_node_id: String,
    /// The same as `stableNodeID`.
    node_id: String,
    #[schemars(extend("enum" = ["not-approved", "approved:auto", "approved:manual"]))]
    approval_level: &'static str,
    /// `ready` if the device offers all ports of the service.
    #[schemars(extend("enum" = ["ready", "not-configured"]))]
    configured: &'static str,
}

/// `GET services/{name}/devices`.
pub(super) async fn hosts(
    Shared(api): Shared<Api>,
    Path((_, name)): Path<(String, String)>,
    query: Query,
) -> Result<Reply<ServiceDeviceList>, ApiError> {
    let state = api.read(&query).await?;
    let hosts = state.service_hosts(&find(&state, &name)?.name).into_iter().map(|host| ServiceDevice {
        stable_node_id: host.node.to_string(),
        node_id: host.node.to_string(),
        approval_level: match host.approval {
            HostApproval::NotApproved => "not-approved",
            HostApproval::Auto => "approved:auto",
            HostApproval::Manual => "approved:manual",
        },
        configured: if host.configured { "ready" } else { "not-configured" },
    });
    Ok(Reply(ServiceDeviceList { hosts: hosts.collect() }))
}

/// `GET services/{name}/device/{id}/approved`.
pub(super) async fn approval(
    Shared(api): Shared<Api>,
    Path((_, name, device)): Path<(String, String, String)>,
    query: Query,
) -> Result<Reply<ServiceApproval>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(approval_of(&state, find(&state, &name)?, nodes::find(&state, &device)?)))
}

/// Whether the device is approved manually. Withdrawing that approval fails if the policy still approves the device.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ApproveHostRequest {
    approved: bool,
}

/// `POST services/{name}/device/{id}/approved`.
pub(super) async fn approve(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((_, name, device)): Path<(String, String, String)>,
    RequiredJson(ApproveHostRequest { approved }): RequiredJson<ApproveHostRequest>,
) -> Result<Reply<ServiceApproval>, ApiError> {
    let mut state = api.current().await?;
    let node = nodes::find(&state, &device)?.id;
    if find(&state, &name)?.approved_hosts.contains(&node) != approved || !caller.may_skip_log() {
        api.propose(&caller, Command::SetServiceApproval { name: name.clone(), node, approved }).await?;
        state = api.written();
    }
    let approval = approval_of(&state, find(&state, &name)?, nodes::find(&state, &node.to_string())?);
    if approval.approved && !approved {
        return Err(ApiError::invalid(
            "the device has no manual approval now, but autoApprovers.services in the policy still approves it; change \
             the policy or its tags",
        ));
    }
    Ok(Reply(approval))
}

fn approval_of(state: &State, service: &Service, node: &Node) -> ServiceApproval {
    let approval = state.host_approval(service, node);
    ServiceApproval { approved: approval != HostApproval::NotApproved, auto_approved: approval == HostApproval::Auto }
}
