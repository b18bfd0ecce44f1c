//! Nodes, which Tailscale's API calls devices.

use std::collections::{BTreeMap, BTreeSet};

use api::{Empty, types::Time};
use axum::{Extension, Json as Reply, extract::FromRequestParts, http::request::Parts};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use state_machine::{Command, Node, NodeId, State};

use crate::{
    caller::Caller,
    context::Api,
    nodes,
    request::{Json, Path, Query, Shared, StrictJson},
    signature::{Input, Signature},
    status::ApiError,
    users::login_name,
};

/// How Tailscale writes "never".
const NEVER: &str = "0001-01-01T00:00:00Z";

/// How long a node key lives from now when it shall end again and no `node.expiry` is set: 180 days, as Tailscale's.
const KEY_LIFE_SECS: u64 = 180 * 24 * 3600;

/// A device in the tailnet.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Device {
    addresses: Vec<String>,
    /// The device's name, including the base domain.
    name: String,
    id: String,
    node_id: String,
    authorized: bool,
    user: String,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    tags: BTreeSet<String>,
    key_expiry_disabled: bool,
    blocks_incoming_connections: bool,
    client_version: String,
    #[schemars(with = "Time")]
    created: String,
    /// When the key expires. A date in the year 1 means never.
    #[schemars(with = "Time")]
    expires: String,
    hostname: String,
    is_ephemeral: bool,
    is_external: bool,
    connected_to_control: bool,
    /// When the device was last connected. Omitted for online devices in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_seen: Option<String>,
    machine_key: String,
    node_key: String,
    os: String,
    tailnet_lock_error: &'static str,
    tailnet_lock_key: String,
    /// Whether the settings announce a newer version of the client.
    update_available: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    ssh_enabled: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    advertised_routes: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    enabled_routes: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_connectivity: Option<ClientConnectivity>,
}

/// How peers can reach a device.
#[derive(Debug, Serialize, JsonSchema)]
struct ClientConnectivity {
    endpoints: Vec<String>,
    /// The id of the home DERP region. Empty if there is none.
    derp: String,
}

fn view(state: &State, node: &Node, all: bool) -> Device {
    let online = state.is_online(node.id);
    let user = match node.is_tagged() {
        true => "tagged-devices".to_owned(),
        false => node.user.and_then(|id| state.user(id)).map(|user| login_name(user)).unwrap_or_default(),
    };
    let domain = &state.settings().base_domain;
    let (v4, v6) = (node.ipv4.map(|ip| ip.to_string()), node.ipv6.map(|ip| ip.to_string()));
    Device {
        addresses: v4.into_iter().chain(v6).collect(),
        name: if domain.is_empty() { node.given_name.clone() } else { format!("{}.{domain}", node.given_name) },
        id: node.id.to_string(),
        node_id: node.id.to_string(),
        authorized: !node.unapproved,
        user,
        tags: node.tags.clone(),
        key_expiry_disabled: node.expiry.is_none(),
        blocks_incoming_connections: hostinfo(node)["ShieldsUp"] == true,
        client_version: node.hostinfo.ipn_version.clone(),
        created: node.created_at.to_string(),
        expires: node.expiry.map_or_else(|| NEVER.to_owned(), |at| at.to_string()),
        hostname: node.hostname.clone(),
        is_ephemeral: node.ephemeral,
        is_external: false,
        connected_to_control: online,
        last_seen: state.presence(node.id).and_then(|it| it.last_seen).filter(|_| !online).map(|at| at.to_string()),
        machine_key: node.machine_key.to_string(),
        node_key: node.node_key.to_string(),
        os: node.hostinfo.os.clone(),
        tailnet_lock_error: if node.locked_out { "no trusted key has signed the node key" } else { "" },
        tailnet_lock_key: if node.nl_key.is_zero() { String::new() } else { node.nl_key.for_people() },
        update_available: state.is_outdated(node),
        ssh_enabled: all.then_some(node.hostinfo.ssh_server),
        advertised_routes: all.then(|| node.hostinfo.routable_ips.iter().map(ToString::to_string).collect()),
        enabled_routes: all.then(|| node.approved_routes.iter().map(ToString::to_string).collect()),
        client_connectivity: all.then(|| {
            let endpoints: Vec<String> = node.endpoints.iter().map(|endpoint| endpoint.addr.to_string()).collect();
            let derp = if node.home_derp == 0 { String::new() } else { node.home_derp.to_string() };
            ClientConnectivity { endpoints, derp }
        }),
    }
}

fn hostinfo(node: &Node) -> Value {
    serde_json::from_str(&node.hostinfo.raw).unwrap_or_default()
}

/// Whether a device has a value.
type DeviceTest = fn(&Device, &str) -> bool;

/// The filters of a list, by the name of their parameter.
const FILTERS: [(&str, DeviceTest); 12] = [
    ("addresses", |device, value| device.addresses.iter().any(|address| address == value)),
    ("authorized", |device, value| value.parse() == Ok(device.authorized)),
    ("connectedToControl", |device, value| value.parse() == Ok(device.connected_to_control)),
    ("hostname", |device, value| device.hostname == value),
    ("id", |device, value| device.id == value),
    ("isEphemeral", |device, value| value.parse() == Ok(device.is_ephemeral)),
    ("keyExpiryDisabled", |device, value| value.parse() == Ok(device.key_expiry_disabled)),
    ("name", |device, value| device.name == value || device.name.split('.').next() == Some(value)),
    ("nodeId", |device, value| device.id == value),
    ("os", |device, value| device.os.eq_ignore_ascii_case(value)),
    ("tags", |device, value| device.tags.contains(value)),
    ("user", |device, value| device.user == value),
];

/// The filters of a request. A device must fit each, with one of its values.
pub struct DeviceFilters(BTreeMap<&'static str, (DeviceTest, Vec<String>)>);

impl<S: Sync> FromRequestParts<S> for DeviceFilters {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let mut filters = BTreeMap::new();
        let pairs = url::form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
        for (name, value) in pairs.filter(|(name, _)| name != "fields" && name != "consistency") {
            let (name, test) = FILTERS.into_iter().find(|(known, _)| *known == name).ok_or_else(|| {
                let known = FILTERS.map(|(name, _)| name).join(", ");
                ApiError::invalid(format!("no such filter: {name:?}; the valid filters are {known}"))
            })?;
            filters.entry(name).or_insert((test, Vec::new())).1.push(value.into_owned());
        }
        Ok(DeviceFilters(filters))
    }
}

impl Input for DeviceFilters {
    fn describe(signature: &mut Signature<'_>) {
        for (name, _) in FILTERS {
            let description = "Return only devices that have one of these values in the field of the same name.";
            let schema = json!({ "type": "array", "items": { "type": "string" }, "description": description });
            signature.parameter(name, schema, false);
        }
    }
}

/// Selects the fields to return for a device.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DeviceQuery {
    /// `all` adds routes, SSH and connectivity.
    fields: String,
}

/// A list of devices.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "DeviceList")]
pub struct Devices {
    devices: Vec<Device>,
}

/// `GET devices`.
pub async fn list(
    Shared(api): Shared<Api>,
    query: Query<DeviceQuery>,
    DeviceFilters(filters): DeviceFilters,
) -> Result<Reply<Devices>, ApiError> {
    let state = api.read(&query).await?;
    let fits = |device: &Device| filters.values().all(|(has, values)| values.iter().any(|value| has(device, value)));
    let devices = state.nodes().values().map(|node| view(&state, node, query.fields == "all"));
    Ok(Reply(Devices { devices: devices.filter(fits).collect() }))
}

/// `GET device/{id}?fields=all`.
pub async fn one(
    Shared(api): Shared<Api>,
    Path(id): Path<String>,
    query: Query<DeviceQuery>,
) -> Result<Reply<Device>, ApiError> {
    let state = api.read(&query).await?;
    let node = nodes::find(&state, &id)?;
    Ok(Reply(view(&state, node, query.fields == "all")))
}

async fn change(
    api: &Api,
    caller: &Caller,
    id: &str,
    command: impl FnOnce(NodeId) -> Command,
) -> Result<Reply<Empty>, ApiError> {
    let node = nodes::find(&*api.current().await?, id)?.id;
    api.propose(caller, command(node)).await?;
    Ok(Reply(Empty {}))
}

/// `DELETE device/{id}`.
pub async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<Empty>, ApiError> {
    change(&api, &caller, &id, |node| Command::DeleteNode { node }).await
}

/// Whether the device is authorized.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AuthorizeDeviceRequest {
    authorized: bool,
}

/// `POST device/{id}/authorized`.
pub async fn authorize(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<AuthorizeDeviceRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let approved = request.authorized;
    // A provider says at every apply what is so already.
    if nodes::find(&*api.current().await?, &id)?.unapproved != approved && caller.may_skip_log() {
        return Ok(Reply(Empty {}));
    }
    change(&api, &caller, &id, |node| Command::SetNodeApproval { node, approved }).await
}

/// The new tailnet address of the device.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SetAddressRequest {
    ipv4: String,
}

/// `POST device/{id}/ip`.
pub async fn set_address(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<SetAddressRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let ipv4 = request.ipv4.trim().parse();
    let ipv4 = ipv4.map_err(|_| ApiError::invalid(format!("{:?} is not an IPv4 address", request.ipv4)))?;
    change(&api, &caller, &id, |node| Command::SetNodeAddresses { node, ipv4: Some(ipv4), ipv6: None }).await
}

/// The new name, with or without the base domain.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RenameDeviceRequest {
    name: String,
}

/// `POST device/{id}/name`.
pub async fn rename(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<RenameDeviceRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let state = api.current().await?;
    let wished = request.name.trim().trim_end_matches('.');
    let name = wished.strip_suffix(&format!(".{}", state.settings().base_domain)).unwrap_or(wished).to_owned();
    // A provider sends the name again at every apply. The first time, that stops it from following the host name.
    let node = nodes::find(&state, &id)?;
    if node.given_name == name && node.renamed && caller.may_skip_log() {
        return Ok(Reply(Empty {}));
    }
    change(&api, &caller, &id, |node| Command::RenameNode { node, name }).await
}

/// The complete list of tags for the device.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SetDeviceTagsRequest {
    tags: Option<BTreeSet<String>>,
}

/// `POST device/{id}/tags`.
pub async fn set_tags(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<SetDeviceTagsRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let tags = request.tags.unwrap_or_default();
    let state = api.current().await?;
    let node = nodes::find(&state, &id)?;
    if tags == node.tags && caller.may_skip_log() {
        return Ok(Reply(Empty {}));
    }
    // Its user's access could be more than that of its tags.
    if tags.is_empty() && node.is_tagged() {
        return Err(ApiError::invalid(
            "a tagged device cannot lose all tags; give it another tag, delete it, or log in again on it as a user. To \
             keep its tags when Terraform no longer manages them, run: terraform state rm",
        ));
    }
    change(&api, &caller, &id, |node| Command::SetNodeTags { node, tags }).await
}

/// Whether the device's key expires.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SetDeviceKeyRequest {
    key_expiry_disabled: bool,
}

/// `POST device/{id}/key`.
pub async fn set_key(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<SetDeviceKeyRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let state = api.current().await?;
    let current = nodes::find(&state, &id)?.expiry;
    if current.is_some() && !request.key_expiry_disabled && caller.may_skip_log() {
        return Ok(Reply(Empty {}));
    }
    let life = match state.settings().node_expiry_secs {
        0 => KEY_LIFE_SECS,
        secs => secs,
    };
    let expiry = (!request.key_expiry_disabled)
        .then(|| current.unwrap_or(api.now().after(std::time::Duration::from_secs(life))));
    change(&api, &caller, &id, |node| Command::SetNodeExpiry { node, expiry }).await
}

/// `POST device/{id}/expire`: now.
pub async fn expire(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<Empty>, ApiError> {
    let expiry = Some(api.now());
    change(&api, &caller, &id, |node| Command::SetNodeExpiry { node, expiry }).await
}

/// The routes of a device.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeviceRoutes {
    advertised_routes: Vec<String>,
    enabled_routes: Vec<String>,
}

fn reported(node: &Node) -> DeviceRoutes {
    let texts = |routes: &BTreeSet<ipnet::IpNet>| routes.iter().map(ToString::to_string).collect::<Vec<_>>();
    DeviceRoutes { advertised_routes: texts(&node.hostinfo.routable_ips), enabled_routes: texts(&node.approved_routes) }
}

/// `GET device/{id}/routes`.
pub async fn routes(
    Shared(api): Shared<Api>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Reply<DeviceRoutes>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(reported(nodes::find(&state, &id)?)))
}

/// The complete list of enabled routes for the device.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SetDeviceRoutesRequest {
    routes: Option<Vec<String>>,
}

/// `POST device/{id}/routes`.
pub async fn set_routes(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<SetDeviceRoutesRequest>,
) -> Result<Reply<DeviceRoutes>, ApiError> {
    let routes = nodes::parse_routes(&request.routes.unwrap_or_default())?;
    let Reply(Empty {}) = change(&api, &caller, &id, |node| Command::ApproveRoutes { node, routes }).await?;
    let state = api.written();
    Ok(Reply(reported(nodes::find(&state, &id)?)))
}
