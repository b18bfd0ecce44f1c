//! Pre-auth keys, API keys, invitations, OAuth clients and federated identities.

pub(crate) mod api_keys;
pub(crate) mod appended_attributes;
mod invitations;
mod new_keys;
pub(crate) mod pre_auth_keys;
mod v2;

use state_machine::access::Scope::{ApiKeys, AuthKeys, OauthClients};

use crate::{
    permission::{read, write},
    route::{Route, routes},
};

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/preauthkey" => pre_auth_keys::list_rest, read(AuthKeys).own(), "ListPreAuthKeys", "List pre-auth keys, with their secrets masked";
    POST "/api/v1/preauthkey" => pre_auth_keys::create_rest, write(AuthKeys).own(), "CreatePreAuthKey", "Create a pre-auth key; it is shown only once";
    POST "/api/v1/preauthkey/expire" => pre_auth_keys::expire, write(AuthKeys).own(), "ExpirePreAuthKey", "Expire a pre-auth key now";
    POST "/api/v1/preauthkey/prune" => pre_auth_keys::prune, write(AuthKeys), "PrunePreAuthKeys", "Delete the one-use pre-auth keys that are used or expired and have no node";
    DELETE "/api/v1/preauthkey" => pre_auth_keys::delete, write(AuthKeys).own(), "DeletePreAuthKey", "Delete a pre-auth key";
    GET "/api/v1/apikey" => api_keys::list_rest, read(ApiKeys), "ListApiKeys", "List API keys, without their secrets";
    POST "/api/v1/apikey" => api_keys::create, write(ApiKeys), "CreateApiKey", "Create an API key; it is shown only once";
    POST "/api/v1/apikey/expire" => api_keys::expire, write(ApiKeys), "ExpireApiKey", "Expire an API key now, by prefix or id";
    DELETE "/api/v1/apikey/{prefix}" => api_keys::delete, write(ApiKeys), "DeleteApiKey", "Delete an API key by prefix, or by id if the prefix is -";
    GET "/api/v1/cluster/invitations" => invitations::list, read(ApiKeys), "ListInvitations", "List invitations, without their links";
    POST "/api/v1/cluster/invitations" => invitations::create, write(ApiKeys), "CreateInvitation", "Create a link that signs a user in once; it is shown only once";
    DELETE "/api/v1/cluster/invitations/{id}" => invitations::revoke, write(ApiKeys), "RevokeInvitation", "Revoke an invitation, or end the session that it has opened";
    GET "/api/v2/tailnet/{tailnet}/keys" => v2::list, read(AuthKeys).or(OauthClients).or(ApiKeys).delegated(), "V2ListKeys", "List the auth keys, OAuth clients, federated identities and API keys that the caller's scopes allow";
    POST "/api/v2/tailnet/{tailnet}/keys" => v2::create, write(AuthKeys).or(OauthClients).or(ApiKeys).delegated(), "V2CreateKey", "Create an auth key, an OAuth client or a federated identity, as keyType says";
    GET "/api/v2/tailnet/{tailnet}/keys/{keyId}" => v2::one, read(AuthKeys).or(OauthClients).or(ApiKeys).delegated(), "V2GetKey", "Show a key, without its secret";
    PUT "/api/v2/tailnet/{tailnet}/keys/{keyId}" => v2::change, write(AuthKeys).or(OauthClients).or(ApiKeys), "V2ChangeKey", "Update a federated identity, or an OAuth client without changing its secret";
    DELETE "/api/v2/tailnet/{tailnet}/keys/{keyId}" => v2::delete, write(AuthKeys).or(OauthClients).or(ApiKeys).delegated(), "V2DeleteKey", "Delete a key";
};
