//! Settings of the tailnet, as far as a cluster has them.

use std::borrow::Cow;

use axum::{Extension, Json as Reply};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use state_machine::{RouteSelection, Settings};

use super::dns::change as change_settings;
use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Query, Shared},
    status::ApiError,
};

const DAY_SECS: u64 = 24 * 3600;

/// Longer than anybody needs: a hundred years.
const DAYS_MAX: u64 = 36_500;

/// What can be changed here.
const KEY_DAYS: &str = "devicesKeyDurationDays";
const APPROVAL: &str = "devicesApprovalOn";
const AUTO_UPDATES: &str = "devicesAutoUpdatesOn";
const ROUTE_SELECTION: &str = "routeSelection";
const EXTERNAL_POLICY: &str = "aclsExternallyManagedOn";
const EXTERNAL_LINK: &str = "aclsExternalLink";
const REGIONAL_ROUTING: &str = "regionalRoutingOn";

/// The tailnet settings. Settings that hsraft does not support are always off.
#[derive(Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TailnetSettings {
    acls_externally_managed_on: bool,
    acls_external_link: String,
    devices_approval_on: bool,
    devices_auto_updates_on: bool,
    /// The lifetime of node keys in days. 0 means that they do not expire.
    devices_key_duration_days: u64,
    users_approval_on: bool,
    users_role_allowed_to_join_external_tailnets: &'static str,
    network_flow_logging_on: bool,
    /// The older form of `routeSelection`. A request in which they contradict each other is refused.
    regional_routing_on: bool,
    route_selection: RouteSelection,
    posture_identity_collection_on: bool,
    /// Whether HTTPS certificates are enabled, as determined by `cert_dns` in the configuration.
    https_enabled: bool,
}

fn view(settings: &Settings) -> TailnetSettings {
    TailnetSettings {
        acls_externally_managed_on: settings.policy_managed_externally,
        acls_external_link: settings.policy_external_link.clone(),
        devices_approval_on: settings.node_approval,
        devices_auto_updates_on: settings.auto_update.unwrap_or(false),
        // Less than a day must not read as never.
        devices_key_duration_days: (settings.node_expiry_secs / DAY_SECS).max(settings.node_expiry_secs.min(1)),
        users_role_allowed_to_join_external_tailnets: "none",
        regional_routing_on: !settings.route_selection.is_default(),
        route_selection: settings.route_selection,
        https_enabled: !settings.node_certificates.is_off(),
        ..TailnetSettings::default()
    }
}

/// Some fields of [`TailnetSettings`]; each may be null.
#[derive(Deserialize)]
pub struct SettingsChange(Map<String, Value>);

impl JsonSchema for SettingsChange {
    fn schema_name() -> Cow<'static, str> {
        "SettingsChange".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut properties = TailnetSettings::json_schema(generator).to_value()["properties"].take();
        for property in properties.as_object_mut().into_iter().flat_map(Map::values_mut) {
            match property.get("type").cloned() {
                Some(kind) => property["type"] = json!([kind, "null"]),
                None => *property = json!({ "anyOf": [property, { "type": "null" }] }),
            }
        }
        json_schema!({ "type": "object", "properties": properties, "additionalProperties": false })
    }
}

/// `GET settings`.
pub async fn show(Shared(api): Shared<Api>, query: Query) -> Result<Reply<TailnetSettings>, ApiError> {
    Ok(Reply(view(api.read(&query).await?.settings())))
}

/// `PATCH settings`: what is `null` or says what is so already stays; what a cluster has not cannot be turned on.
pub async fn change(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(SettingsChange(request)): Json<SettingsChange>,
) -> Result<Reply<TailnetSettings>, ApiError> {
    let current = api.current().await?.settings().clone();
    let mut wanted = Settings::clone(&current);
    edit(&mut wanted, &request)?;
    if wanted != *current || !caller.may_skip_log() {
        wanted = change_settings(&api, &caller, |settings| edit(settings, &request)).await?;
    }
    Ok(Reply(view(&wanted)))
}

fn edit(settings: &mut Settings, request: &Map<String, Value>) -> Result<(), ApiError> {
    // A script that sends back what it has read has both.
    let selection = request.get(ROUTE_SELECTION).and_then(|value| RouteSelection::deserialize(value).ok());
    let is_regional = request.get(REGIONAL_ROUTING).and_then(Value::as_bool);
    if selection.zip(is_regional).is_some_and(|(selection, is_regional)| selection.is_default() == is_regional) {
        return Err(ApiError::invalid(format!("{ROUTE_SELECTION} contradicts {REGIONAL_ROUTING}; send only one")));
    }
    let now = json!(view(settings));
    for (name, value) in request.iter().filter(|(_, value)| !value.is_null()) {
        let flag = || value.as_bool().ok_or_else(|| ApiError::invalid(format!("{name} must be true or false")));
        match now.get(name) {
            None => return Err(ApiError::invalid(format!("no such setting: {name:?}"))),
            Some(is) if is == value => {}
            Some(_) if name == KEY_DAYS => {
                let wished = value.as_u64().filter(|days| *days <= DAYS_MAX);
                let why = || {
                    ApiError::invalid(format!(
                        "{KEY_DAYS} must be a whole number up to {DAYS_MAX}; 0 means that keys do not expire"
                    ))
                };
                settings.node_expiry_secs = wished.ok_or_else(why)? * DAY_SECS;
            }
            Some(_) if name == EXTERNAL_POLICY => settings.policy_managed_externally = flag()?,
            Some(_) if name == EXTERNAL_LINK => {
                let link = value.as_str().ok_or_else(|| ApiError::invalid(format!("{name} must be a URL")))?;
                link.clone_into(&mut settings.policy_external_link);
            }
            Some(_) if name == APPROVAL => settings.node_approval = flag()?,
            Some(_) if name == AUTO_UPDATES => settings.auto_update = Some(flag()?),
            Some(_) if name == REGIONAL_ROUTING && flag()? => {
                settings.route_selection = RouteSelection::RegionalRoutingFailover;
            }
            Some(_) if name == REGIONAL_ROUTING => settings.route_selection = RouteSelection::ActivePassiveFailover,
            Some(_) if name == ROUTE_SELECTION => {
                let why = format!("{name} must be active-passive-failover or regional-routing-failover");
                settings.route_selection = RouteSelection::deserialize(value).map_err(|_| ApiError::invalid(why))?;
            }
            Some(is) => {
                let advice =
                    if name == "httpsEnabled" { "set cluster.cert_dns in the configuration" } else { "omit it" };
                let why = format!("{name} is {is} on this server and cannot be changed; {advice}");
                return Err(ApiError::not_implemented(why));
            }
        }
    }
    Ok(())
}
