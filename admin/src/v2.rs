//! `/api/v2`: what programs written for Tailscale's own API use of it, its Terraform provider among them.
//!
//! A cluster has one tailnet, so the name in the path is ignored: `-` and any other mean it. Objects have Tailscale's
//! field names; unsupported features return 501 and are listed in `UNSUPPORTED`.
//!
//! | file | holds |
//! |---|---|
//! | `oauth.rs` | client credentials for a token that any member takes |
//! | `keys.rs`, `devices.rs`, `acl.rs`, `dns.rs`, `settings.rs`, `users.rs` | a resource each |

mod acl;
mod devices;
mod dns;
mod keys;
pub(crate) mod oauth;
mod settings;
#[cfg(test)]
mod tests;
mod users;

use axum::{
    Router,
    http::{Method, StatusCode, Uri},
    middleware,
    response::{IntoResponse, Response},
};
use serde_json::json;

use crate::{
    Api,
    access::{
        self,
        Scope::{
            ApiKeys, AuthKeys, DeviceAttributes, Devices, Dns, OauthClients, Policy, Routes, Services, Settings, Users,
        },
        read, write,
    },
    openapi::{NONE, Operation, REPLY},
    route::{self, Route, routes},
    status::ApiError,
};

/// Resources of Tailscale's that a cluster has not.
const UNSUPPORTED: &[&str] = &[
    "aws-external-id",
    "contacts",
    "device-invites",
    "logging",
    "posture",
    "services",
    "user-invites",
    "vip-services",
    "webhooks",
];

/// Needs no scope: its caller has no token yet.
const TOKEN: &[Route<()>] = routes! { "/api/v2":
    POST "/oauth/token" => oauth::token, (), "CreateAccessToken", "Exchange client credentials for a token valid for an hour (form fields: client_id, client_secret, scope)", &[], &[], REPLY;
};

/// Every path that needs a key or a token.
pub(crate) const ROUTES: &[Route] = routes! { "/api/v2":
    GET "/tailnet/{tailnet}/keys" => keys::list, read(AuthKeys).or(OauthClients).or(ApiKeys).delegated(), "V2ListKeys", "List auth keys, OAuth clients and API keys, as far as the scopes allow", &[("all", "boolean")], &[], REPLY;
    POST "/tailnet/{tailnet}/keys" => keys::create, write(AuthKeys).or(OauthClients).or(ApiKeys).delegated(), "V2CreateKey", "Create an auth key, or with keyType client an OAuth client", &[], &[("keyType", "string"), ("capabilities", "object"), ("expirySeconds", "integer"), ("description", "string"), ("scopes", "string[]"), ("tags", "string[]")], REPLY;
    GET "/tailnet/{tailnet}/keys/{keyId}" => keys::one, read(AuthKeys).or(OauthClients).or(ApiKeys).delegated(), "V2GetKey", "Show a key, without its secret", &[], &[], REPLY;
    PUT "/tailnet/{tailnet}/keys/{keyId}" => keys::change, write(AuthKeys).or(OauthClients).or(ApiKeys), "V2ChangeKey", "Change an OAuth client; its secret stays", &[], &[("description", "string"), ("scopes", "string[]"), ("tags", "string[]")], REPLY;
    DELETE "/tailnet/{tailnet}/keys/{keyId}" => keys::delete, write(AuthKeys).or(OauthClients).or(ApiKeys).delegated(), "V2DeleteKey", "Delete a key", &[], &[], NONE;
    GET "/tailnet/{tailnet}/devices" => devices::list, read(Devices).delegated(), "V2ListDevices", "List devices; any field can be a filter", &[("fields", "string"), ("tags", "string"), ("hostname", "string")], &[], REPLY;
    GET "/device/{deviceId}" => devices::one, read(Devices).delegated(), "V2GetDevice", "Show a device", &[("fields", "string")], &[], REPLY;
    DELETE "/device/{deviceId}" => devices::delete, write(Devices).delegated(), "V2DeleteDevice", "Delete a device", &[], &[], NONE;
    POST "/device/{deviceId}/authorized" => devices::authorize, write(Devices).delegated(), "V2AuthorizeDevice", "Approve a device", &[], &[("authorized", "boolean")], NONE;
    POST "/device/{deviceId}/ip" => devices::set_address, write(Devices), "V2SetDeviceAddress", "Set the address of a device", &[], &[("ipv4", "string")], NONE;
    POST "/device/{deviceId}/name" => devices::rename, write(Devices).delegated(), "V2RenameDevice", "Rename a device", &[], &[("name", "string")], NONE;
    POST "/device/{deviceId}/tags" => devices::set_tags, write(Devices).delegated(), "V2TagDevice", "Set the tags of a device", &[], &[("tags", "string[]")], NONE;
    POST "/device/{deviceId}/key" => devices::set_key, write(Devices).delegated(), "V2SetDeviceKey", "Set whether the key of a device expires", &[], &[("keyExpiryDisabled", "boolean")], NONE;
    POST "/device/{deviceId}/expire" => devices::expire, write(Devices).delegated(), "V2ExpireDevice", "Expire the key of a device now", &[], &[], NONE;
    GET "/device/{deviceId}/routes" => devices::routes, read(Routes).delegated(), "V2GetDeviceRoutes", "List the advertised and enabled routes of a device", &[], &[], REPLY;
    POST "/device/{deviceId}/routes" => devices::set_routes, write(Routes), "V2SetDeviceRoutes", "Set the enabled routes of a device", &[], &[("routes", "string[]")], REPLY;
    GET "/device/{deviceId}/attributes" => devices::attributes, read(DeviceAttributes).or(Devices).delegated(), "V2GetDeviceAttributes", "List the attributes of a device", &[], &[], REPLY;
    GET "/tailnet/{tailnet}/acl" => acl::show, read(Policy), "V2GetPolicy", "Show the policy, with an ETag; application/hujson returns the original text", &[], &[], REPLY;
    POST "/tailnet/{tailnet}/acl" => acl::set, write(Policy), "V2SetPolicy", "Set the policy (the body itself); If-Match protects against concurrent changes", &[], &[("acls", "object[]")], REPLY;
    POST "/tailnet/{tailnet}/acl/validate" => acl::validate, read(Policy), "V2ValidatePolicy", "Validate a policy, or run a list of tests", &[], &[("acls", "object[]")], REPLY;
    GET "/tailnet/{tailnet}/dns/nameservers" => dns::nameservers, read(Dns), "V2GetNameservers", "List the name servers", &[], &[], REPLY;
    POST "/tailnet/{tailnet}/dns/nameservers" => dns::set_nameservers, write(Dns), "V2SetNameservers", "Set the name servers", &[], &[("dns", "string[]")], REPLY;
    GET "/tailnet/{tailnet}/dns/searchpaths" => dns::search_paths, read(Dns), "V2GetSearchPaths", "List the search domains", &[], &[], REPLY;
    POST "/tailnet/{tailnet}/dns/searchpaths" => dns::set_search_paths, write(Dns), "V2SetSearchPaths", "Set the search domains", &[], &[("searchPaths", "string[]")], REPLY;
    GET "/tailnet/{tailnet}/dns/split-dns" => dns::split, read(Dns), "V2GetSplitDns", "List the split DNS domains and their name servers", &[], &[], REPLY;
    PUT "/tailnet/{tailnet}/dns/split-dns" => dns::set_split, write(Dns), "V2SetSplitDns", "Replace all split DNS domains", &[], &[("corp.example.com", "string[]")], REPLY;
    PATCH "/tailnet/{tailnet}/dns/split-dns" => dns::change_split, write(Dns), "V2ChangeSplitDns", "Change some split DNS domains; null removes one", &[], &[("corp.example.com", "string[]")], REPLY;
    GET "/tailnet/{tailnet}/dns/preferences" => dns::preferences, read(Dns), "V2GetDnsPreferences", "Show whether MagicDNS is enabled", &[], &[], REPLY;
    POST "/tailnet/{tailnet}/dns/preferences" => dns::set_preferences, write(Dns), "V2SetDnsPreferences", "Enable or disable MagicDNS", &[], &[("magicDNS", "boolean")], REPLY;
    GET "/tailnet/{tailnet}/dns/configuration" => dns::configuration, read(Dns), "V2GetDns", "Show the whole DNS configuration", &[], &[], REPLY;
    POST "/tailnet/{tailnet}/dns/configuration" => dns::set_configuration, write(Dns), "V2SetDns", "Replace the whole DNS configuration", &[], &[("nameservers", "object[]"), ("splitDNS", "object"), ("searchPaths", "string[]"), ("preferences", "object")], REPLY;
    GET "/tailnet/{tailnet}/settings" => settings::show, read(Settings), "V2GetSettings", "Show the settings of the tailnet", &[], &[], REPLY;
    PATCH "/tailnet/{tailnet}/settings" => settings::change, write(Settings), "V2ChangeSettings", "Change settings, as far as a cluster has them", &[], &[("devicesKeyDurationDays", "integer")], REPLY;
    GET "/tailnet/{tailnet}/users" => users::list, read(Users).delegated(), "V2ListUsers", "List users", &[("type", "string"), ("role", "string")], &[], REPLY;
    GET "/users/{userId}" => users::one, read(Users).delegated(), "V2GetUser", "Show a user", &[], &[], REPLY;
    POST "/users/{userId}/role" => users::set_role, write(Users), "V2SetUserRole", "Set the role of a user", &[], &[("role", "string")], NONE;
    POST "/users/{userId}/suspend" => users::suspend, write(Users).delegated(), "V2SuspendUser", "Suspend a user", &[], &[], NONE;
    POST "/users/{userId}/restore" => users::restore, write(Users).delegated(), "V2RestoreUser", "Restore a suspended user", &[], &[], NONE;
    GET "/tailnet/{tailnet}/vip-services" => no_services, read(Services), "V2ListServices", "List services: none, since they are not supported", &[], &[], REPLY;
};

/// For the OpenAPI document.
pub(crate) fn operations() -> impl Iterator<Item = &'static Operation> {
    TOKEN.iter().flat_map(|route| route.documented).chain(ROUTES.iter().flat_map(|route| route.documented))
}

/// Every path below `/api/v2`.
pub(crate) fn router(api: &Api) -> Router<Api> {
    route::router(ROUTES)
        .fallback(unknown_path)
        .method_not_allowed_fallback(unknown_method)
        .layer(middleware::from_fn_with_state(api.clone(), access::middleware::check_v2))
        .merge(route::router(TOKEN))
        .layer(middleware::map_response(as_tailscale_error))
}

/// Tailscale's Kubernetes operator checks its credentials with this list.
async fn no_services() -> axum::Json<serde_json::Value> {
    axum::Json(json!({ "vipServices": [] }))
}

async fn unknown_path(uri: Uri) -> ApiError {
    let path = uri.path();
    match path.split('/').any(|part| UNSUPPORTED.contains(&part)) {
        true => ApiError::not_implemented(format!("{path}: not supported by this server")),
        false => ApiError::not_found(format!("no such path: {path}")),
    }
}

/// With a body, which programs show to people.
async fn unknown_method(method: Method, uri: Uri) -> ApiError {
    ApiError::not_implemented(format!("{method} {}: not supported by this server", uri.path()))
}

/// Refusals as programs for Tailscale's API read them: `message`, `data` and `status`.
async fn as_tailscale_error(mut response: Response) -> Response {
    let Some(error) = response.extensions_mut().remove::<ApiError>() else { return response };
    let body = json!({
        "message": error.message(),
        "data": [],
        "status": response.status().as_u16(),
        "hsr": error.hsr().to_string(),
    });
    let mut reply = (response.status(), axum::Json(body)).into_response();
    for (name, value) in response.headers() {
        if !reply.headers().contains_key(name) && name != axum::http::header::CONTENT_LENGTH {
            reply.headers_mut().insert(name, value.clone());
        }
    }
    reply
}

/// An empty reply.
fn done() -> Response {
    (StatusCode::OK, axum::Json(json!({}))).into_response()
}
