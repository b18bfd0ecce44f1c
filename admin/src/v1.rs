//! REST v1: Headscale's resources under `/api/v1`, one a file.
//!
//! Each file has `view` functions from State to the wire and handlers of a few lines: read the request, propose a
//! command, show what this member has applied.

pub(crate) mod api_keys;
pub(crate) mod health;
pub(crate) mod legacy;
pub(crate) mod logins;
pub(crate) mod nodes;
pub(crate) mod policy;
pub(crate) mod polled;
pub(crate) mod pre_auth_keys;
pub(crate) mod users;
pub mod warnings;

use crate::{
    access::{
        ANY_KEY,
        Scope::{ApiKeys, AuthKeys, Devices, Policy, Routes, Users},
        read, write,
    },
    openapi::{Fields, NONE},
    route::{Route, routes},
};

const USER: (&str, &str) = ("user", "User");
const NODE: (&str, &str) = ("node", "Node");
const TAGS: Fields = &[("tags", "string[]")];
const USER_AND_KEY: Fields = &[("user", "string"), ("key", "string")];

/// Every path below `/api/v1` that Headscale has.
pub(crate) const ROUTES: &[Route] = routes! {
    GET "/user" => users::list, read(Users).own(), "ListUsers", "Users, or those with this name, email or id", &[("name", "string"), ("email", "string"), ("id", "string")], &[], ("users", "User[]");
    POST "/user" => users::create, write(Users), "CreateUser", "Make a user", &[], &[("name", "string"), ("displayName", "string"), ("email", "string"), ("pictureUrl", "string")], USER;
    POST "/user/{oldId}/rename/{newName}" => users::rename, write(Users), "RenameUser", "Give a user another name", &[], &[], USER;
    DELETE "/user/{id}" => users::delete, write(Users), "DeleteUser", "Delete a user that has no nodes", &[], &[], NONE;
    GET "/preauthkey" => pre_auth_keys::list_rest, read(AuthKeys).own(), "ListPreAuthKeys", "Pre-auth keys, masked", &[("user", "string")], &[], ("preAuthKeys", "PreAuthKey[]");
    POST "/preauthkey" => pre_auth_keys::create_rest, write(AuthKeys).own(), "CreatePreAuthKey", "Make a pre-auth key; it is shown this once", &[], &[("user", "string"), ("reusable", "boolean"), ("ephemeral", "boolean"), ("expiration", "moment"), ("aclTags", "string[]"), ("description", "string"), ("preauthorized", "boolean")], ("preAuthKey", "PreAuthKey");
    POST "/preauthkey/expire" => pre_auth_keys::expire, write(AuthKeys).own(), "ExpirePreAuthKey", "End a pre-auth key now", &[], &[("id", "id")], NONE;
    DELETE "/preauthkey" => pre_auth_keys::delete, write(AuthKeys).own(), "DeletePreAuthKey", "Delete a pre-auth key", &[("id", "string")], &[], NONE;
    GET "/node" => nodes::list, read(Devices).own(), "ListNodes", "Nodes, or those of one user; with limit a page, whose next is where the following one begins", &[("user", "string"), ("search", "string"), ("limit", "count"), ("after", "integer")], &[], ("nodes", "Node[]");
    GET "/node/{nodeId}" => nodes::one, read(Devices).own(), "GetNode", "One node, by id or name", &[], &[], NODE;
    DELETE "/node/{nodeId}" => nodes::delete, write(Devices).own(), "DeleteNode", "Delete a node", &[], &[], NONE;
    POST "/node/{nodeId}/tags" => nodes::set_tags, write(Devices).delegated(), "SetTags", "Give a node to tags, replacing those it has", &[], TAGS, NODE;
    POST "/node/{nodeId}/approve_routes" => nodes::approve_routes, write(Routes), "SetApprovedRoutes", "Approve routes, replacing those approved", &[], &[("routes", "string[]")], NODE;
    POST "/node/{nodeId}/expire" => nodes::expire, write(Devices).own(), "ExpireNode", "End a node's key: now, at a moment, or never", &[("expiry", "string"), ("disableExpiry", "boolean")], &[("expiry", "moment"), ("disableExpiry", "boolean")], NODE;
    POST "/node/{nodeId}/rename/{newName}" => nodes::rename, write(Devices).own(), "RenameNode", "Give a node another name", &[], &[], NODE;
    POST "/node/{nodeId}/note" => nodes::set_note, write(Devices).delegated(), "SetNodeNote", "Set the note of a node; an empty one removes it", &[], &[("note", "string")], NODE;
    POST "/node/{nodeId}/user" => nodes::move_to_user, write(Devices).delegated(), "MoveNode", "Give a node to another user", &[("user", "string")], &[("user", "string")], NODE;
    POST "/node/register" => logins::register_by_key, write(Devices).delegated(), "RegisterNode", "Let in a node that waits", &[("user", "string"), ("key", "string")], USER_AND_KEY, NODE;
    POST "/node/backfillips" => nodes::backfill, write(Devices), "BackfillNodeIPs", "Give addresses to nodes that lack one", &[("confirmed", "boolean")], &[], ("changes", "string[]");
    POST "/debug/node" => logins::create_debug_node, write(Devices), "DebugCreateNode", "A login under this key, as if a client had begun it", &[], &[("user", "string"), ("key", "string"), ("name", "string"), ("routes", "string[]")], NODE;
    POST "/auth/register" => logins::register, write(Devices).delegated(), "AuthRegister", "Let in a node that waits", &[], &[("user", "string"), ("authId", "string")], NODE;
    POST "/auth/approve" => logins::approve, write(Devices), "AuthApprove", "Say yes to a request that needs no owner", &[], &[("authId", "string")], NONE;
    POST "/auth/reject" => logins::reject, write(Devices), "AuthReject", "Turn a waiting request away", &[], &[("authId", "string")], NONE;
    GET "/apikey" => api_keys::list, read(ApiKeys), "ListApiKeys", "API keys, without their secrets", &[], &[], ("apiKeys", "ApiKey[]");
    POST "/apikey" => api_keys::create, write(ApiKeys), "CreateApiKey", "Make an API key; it is shown this once", &[], &[("expiration", "moment"), ("role", "string"), ("user", "string"), ("description", "string")], ("apiKey", "string");
    POST "/apikey/expire" => api_keys::expire, write(ApiKeys), "ExpireApiKey", "End an API key now: by prefix or by id", &[], &[("prefix", "string"), ("id", "id")], NONE;
    DELETE "/apikey/{prefix}" => api_keys::delete, write(ApiKeys), "DeleteApiKey", "Delete an API key: by prefix, or by id with the prefix -", &[("id", "string")], &[], NONE;
    GET "/policy" => policy::latest, read(Policy), "GetPolicy", "The policy in force", &[], &[], (".", "Policy");
    PUT "/policy" => policy::set, write(Policy), "SetPolicy", "Put another policy in force", &[], &[("policy", "string")], (".", "Policy");
    // Read-only, but expensive.
    POST "/policy/check" => policy::check, read(Policy), "CheckPolicy", "Whether this policy would be taken", &[], &[("policy", "string")], NONE;
    GET "/policy/history" => policy::history, read(Policy), "PolicyHistory", "Policies that were in force, newest first", &[("text", "boolean")], &[], ("history", "object[]");
    GET "/health" => health::database, ANY_KEY, "Health", "Whether this member can read current state", &[], &[], ("databaseConnectivity", "boolean");
    GET "/user/{id}" => legacy::user, read(Users).delegated();
};

/// An outcome that does not belong to the command; only a mistake of ours can bring it.
pub(crate) fn unexpected_outcome(outcome: state_machine::Outcome) -> crate::status::ApiError {
    crate::status::ApiError::internal(format!("the state machine returned an unexpected outcome: {outcome:?}"))
}
