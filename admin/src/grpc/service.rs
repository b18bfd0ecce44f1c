//! `headscale.v1.HeadscaleService`: each method hands over to the function that serves REST.

use api::{
    Empty,
    types::{self, WithWarnings},
};
use axum::{Extension, Json as Reply};
use tonic::{Request, Response, Status};

use super::{
    proto::{self, headscale_service_server::HeadscaleService},
    wire::{moment, read_moment},
};
use crate::{
    caller::Caller,
    context::Api,
    keys::{api_keys, pre_auth_keys},
    logins::v1 as logins,
    nodes::{pages::NodeListQuery, v1 as nodes},
    policies::v1 as policy,
    readiness,
    request::{Json, Path, Query, Shared},
    users::v1 as users,
};

/// The service of one member.
pub struct Service(pub Api);

type Answer<T> = Result<Response<T>, Status>;

impl Service {
    /// The API as the caller may read it, the caller, and the message.
    fn open<T>(&self, request: Request<T>) -> Result<(Shared<Api>, Extension<Caller>, T), Status> {
        let caller = request.extensions().get::<Caller>().cloned();
        let caller =
            caller.ok_or_else(|| Status::internal("internal error: the request has no authenticated caller"))?;
        Ok((Shared(self.0.seen_by(&caller)), Extension(caller), request.into_inner()))
    }
}

/// REST's paths hold texts.
fn path(id: u64) -> Path<String> {
    Path(id.to_string())
}

/// Protobuf uses 0 for absent values.
fn text(id: u64) -> String {
    if id == 0 { String::new() } else { id.to_string() }
}

/// The same for texts, which are empty.
fn given(text: &str) -> Option<String> {
    Some(text.trim().to_owned()).filter(|text| !text.is_empty())
}

fn user(reply: types::OneUser) -> Option<proto::User> {
    Some(reply.user.into())
}

fn node(reply: types::OneNode) -> Option<proto::Node> {
    Some(reply.node.into())
}

#[tonic::async_trait]
impl HeadscaleService for Service {
    async fn create_user(&self, request: Request<proto::CreateUserRequest>) -> Answer<proto::CreateUserResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = users::CreateUserRequest {
            name: call.name,
            display_name: call.display_name,
            email: call.email,
            picture_url: call.picture_url,
        };
        let Reply(WithWarnings { reply, .. }) = users::create(api, caller, Json(body)).await?;
        Ok(Response::new(proto::CreateUserResponse { user: user(reply) }))
    }

    async fn rename_user(&self, request: Request<proto::RenameUserRequest>) -> Answer<proto::RenameUserResponse> {
        let (api, caller, call) = self.open(request)?;
        let Reply(WithWarnings { reply, .. }) =
            users::rename(api, caller, Path((call.old_id.to_string(), call.new_name))).await?;
        Ok(Response::new(proto::RenameUserResponse { user: user(reply) }))
    }

    async fn delete_user(&self, request: Request<proto::DeleteUserRequest>) -> Answer<proto::DeleteUserResponse> {
        let (api, caller, call) = self.open(request)?;
        let Reply(_) = users::delete(api, caller, path(call.id)).await?;
        Ok(Response::new(proto::DeleteUserResponse {}))
    }

    async fn list_users(&self, request: Request<proto::ListUsersRequest>) -> Answer<proto::ListUsersResponse> {
        let (api, _, call) = self.open(request)?;
        let query = Query::of(users::UserFilter {
            name: given(&call.name),
            email: given(&call.email),
            id: call.id,
            ..Default::default()
        });
        let Reply(reply) = users::list(api, query).await?;
        Ok(Response::new(proto::ListUsersResponse { users: reply.users.into_iter().map(Into::into).collect() }))
    }

    async fn create_pre_auth_key(
        &self,
        request: Request<proto::CreatePreAuthKeyRequest>,
    ) -> Answer<proto::CreatePreAuthKeyResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = pre_auth_keys::CreatePreAuthKeyRequest {
            user: text(call.user),
            reusable: call.reusable,
            ephemeral: call.ephemeral,
            expiration: read_moment(call.expiration),
            acl_tags: call.acl_tags,
            ..pre_auth_keys::CreatePreAuthKeyRequest::default()
        };
        let Reply(reply) = pre_auth_keys::create(api, caller, Json(body)).await?;
        Ok(Response::new(proto::CreatePreAuthKeyResponse { pre_auth_key: Some(reply.reply.pre_auth_key.into()) }))
    }

    async fn expire_pre_auth_key(
        &self,
        request: Request<proto::ExpirePreAuthKeyRequest>,
    ) -> Answer<proto::ExpirePreAuthKeyResponse> {
        let (api, caller, call) = self.open(request)?;
        let which = pre_auth_keys::SelectPreAuthKeyRequest { id: call.id.to_string(), key: String::new() };
        let Reply(_) = pre_auth_keys::expire(api, caller, Query::default(), Json(which)).await?;
        Ok(Response::new(proto::ExpirePreAuthKeyResponse {}))
    }

    async fn delete_pre_auth_key(
        &self,
        request: Request<proto::DeletePreAuthKeyRequest>,
    ) -> Answer<proto::DeletePreAuthKeyResponse> {
        let (api, caller, call) = self.open(request)?;
        let which = pre_auth_keys::SelectPreAuthKeyRequest { id: call.id.to_string(), key: String::new() };
        let Reply(_) = pre_auth_keys::delete(api, caller, Query::default(), Json(which)).await?;
        Ok(Response::new(proto::DeletePreAuthKeyResponse {}))
    }

    async fn list_pre_auth_keys(
        &self,
        request: Request<proto::ListPreAuthKeysRequest>,
    ) -> Answer<proto::ListPreAuthKeysResponse> {
        let (api, ..) = self.open(request)?;
        let Reply(reply) = pre_auth_keys::list(api, Query::default()).await?;
        let pre_auth_keys = reply.pre_auth_keys.into_iter().map(Into::into).collect();
        Ok(Response::new(proto::ListPreAuthKeysResponse { pre_auth_keys }))
    }

    async fn debug_create_node(
        &self,
        request: Request<proto::DebugCreateNodeRequest>,
    ) -> Answer<proto::DebugCreateNodeResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = logins::DebugNodeRequest { user: call.user, key: call.key, name: call.name, routes: call.routes };
        let Reply(reply) = logins::create_debug_node(api, caller, Json(body)).await?;
        Ok(Response::new(proto::DebugCreateNodeResponse { node: node(reply) }))
    }

    async fn get_node(&self, request: Request<proto::GetNodeRequest>) -> Answer<proto::GetNodeResponse> {
        let (api, _, call) = self.open(request)?;
        let Reply(reply) = nodes::one(api, path(call.node_id), Query::default()).await?;
        Ok(Response::new(proto::GetNodeResponse { node: node(reply) }))
    }

    async fn set_tags(&self, request: Request<proto::SetTagsRequest>) -> Answer<proto::SetTagsResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = nodes::SetTagsRequest { tags: call.tags.into_iter().collect() };
        let Reply(WithWarnings { reply, .. }) = nodes::set_tags(api, caller, path(call.node_id), Json(body)).await?;
        Ok(Response::new(proto::SetTagsResponse { node: node(reply) }))
    }

    async fn set_approved_routes(
        &self,
        request: Request<proto::SetApprovedRoutesRequest>,
    ) -> Answer<proto::SetApprovedRoutesResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = nodes::ApproveRoutesRequest { routes: call.routes };
        let Reply(reply) = nodes::approve_routes(api, caller, path(call.node_id), Json(body)).await?;
        Ok(Response::new(proto::SetApprovedRoutesResponse { node: node(reply) }))
    }

    async fn register_node(&self, request: Request<proto::RegisterNodeRequest>) -> Answer<proto::RegisterNodeResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = logins::LoginRequest { user: call.user, key: call.key, ..logins::LoginRequest::default() };
        let Reply(reply) = logins::register_by_key(api, caller, Query::default(), Json(body)).await?;
        Ok(Response::new(proto::RegisterNodeResponse { node: node(reply) }))
    }

    async fn delete_node(&self, request: Request<proto::DeleteNodeRequest>) -> Answer<proto::DeleteNodeResponse> {
        let (api, caller, call) = self.open(request)?;
        let Reply(_) = nodes::delete(api, caller, path(call.node_id)).await?;
        Ok(Response::new(proto::DeleteNodeResponse {}))
    }

    async fn expire_node(&self, request: Request<proto::ExpireNodeRequest>) -> Answer<proto::ExpireNodeResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = nodes::ExpireNodeRequest { expiry: read_moment(call.expiry), disable_expiry: call.disable_expiry };
        let reply = nodes::expire(api, caller, path(call.node_id), Query::default(), Json(body)).await?;
        Ok(Response::new(proto::ExpireNodeResponse { node: node(reply.0) }))
    }

    async fn rename_node(&self, request: Request<proto::RenameNodeRequest>) -> Answer<proto::RenameNodeResponse> {
        let (api, caller, call) = self.open(request)?;
        let Reply(reply) = nodes::rename(api, caller, Path((call.node_id.to_string(), call.new_name))).await?;
        Ok(Response::new(proto::RenameNodeResponse { node: node(reply) }))
    }

    async fn list_nodes(&self, request: Request<proto::ListNodesRequest>) -> Answer<proto::ListNodesResponse> {
        let (api, _, call) = self.open(request)?;
        let nodes =
            nodes::list_all(&api, &Query::of(NodeListQuery { user: given(&call.user), ..NodeListQuery::default() }))
                .await?;
        Ok(Response::new(proto::ListNodesResponse { nodes: nodes.into_iter().map(Into::into).collect() }))
    }

    async fn backfill_node_i_ps(
        &self,
        request: Request<proto::BackfillNodeIPsRequest>,
    ) -> Answer<proto::BackfillNodeIPsResponse> {
        let (api, caller, call) = self.open(request)?;
        let query = Query::of(nodes::BackfillQuery { confirmed: call.confirmed });
        let Reply(reply) = nodes::backfill(api, caller, query).await?;
        Ok(Response::new(proto::BackfillNodeIPsResponse { changes: reply.changes }))
    }

    async fn auth_register(&self, request: Request<proto::AuthRegisterRequest>) -> Answer<proto::AuthRegisterResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = logins::LoginRequest { user: call.user, auth_id: call.auth_id, ..logins::LoginRequest::default() };
        let Reply(reply) = logins::register(api, caller, Json(body)).await?;
        Ok(Response::new(proto::AuthRegisterResponse { node: node(reply) }))
    }

    async fn auth_approve(&self, request: Request<proto::AuthApproveRequest>) -> Answer<proto::AuthApproveResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = logins::LoginRequest { auth_id: call.auth_id, ..logins::LoginRequest::default() };
        let Reply(Empty {}) = logins::approve(api, caller, Json(body)).await?;
        Ok(Response::new(proto::AuthApproveResponse {}))
    }

    async fn auth_reject(&self, request: Request<proto::AuthRejectRequest>) -> Answer<proto::AuthRejectResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = logins::LoginRequest { auth_id: call.auth_id, ..logins::LoginRequest::default() };
        let Reply(Empty {}) = logins::reject(api, caller, Json(body)).await?;
        Ok(Response::new(proto::AuthRejectResponse {}))
    }

    async fn create_api_key(
        &self,
        request: Request<proto::CreateApiKeyRequest>,
    ) -> Answer<proto::CreateApiKeyResponse> {
        let (api, caller, call) = self.open(request)?;
        let body = api_keys::CreateApiKeyRequest {
            expiration: read_moment(call.expiration),
            ..api_keys::CreateApiKeyRequest::default()
        };
        let Reply(reply) = api_keys::create(api, caller, Json(body)).await?;
        Ok(Response::new(proto::CreateApiKeyResponse { api_key: reply.api_key }))
    }

    async fn expire_api_key(
        &self,
        request: Request<proto::ExpireApiKeyRequest>,
    ) -> Answer<proto::ExpireApiKeyResponse> {
        let (api, caller, call) = self.open(request)?;
        let which = api_keys::SelectApiKeyRequest { prefix: call.prefix, id: text(call.id) };
        let Reply(_) = api_keys::expire(api, caller, Json(which)).await?;
        Ok(Response::new(proto::ExpireApiKeyResponse {}))
    }

    async fn list_api_keys(&self, request: Request<proto::ListApiKeysRequest>) -> Answer<proto::ListApiKeysResponse> {
        let (api, ..) = self.open(request)?;
        let Reply(reply) = api_keys::list(api, Query::default()).await?;
        Ok(Response::new(proto::ListApiKeysResponse { api_keys: reply.api_keys.into_iter().map(Into::into).collect() }))
    }

    async fn delete_api_key(
        &self,
        request: Request<proto::DeleteApiKeyRequest>,
    ) -> Answer<proto::DeleteApiKeyResponse> {
        let (api, Extension(caller), call) = self.open(request)?;
        let which = api_keys::SelectApiKeyRequest { prefix: call.prefix, id: text(call.id) };
        let Reply(_) = api_keys::remove(&api, &caller, &which).await?;
        Ok(Response::new(proto::DeleteApiKeyResponse {}))
    }

    async fn get_policy(&self, request: Request<proto::GetPolicyRequest>) -> Answer<proto::GetPolicyResponse> {
        let (api, ..) = self.open(request)?;
        let Reply(reply) = policy::latest(api, Query::default()).await?;
        Ok(Response::new(proto::GetPolicyResponse { policy: reply.policy, updated_at: moment(reply.updated_at) }))
    }

    async fn set_policy(&self, request: Request<proto::SetPolicyRequest>) -> Answer<proto::SetPolicyResponse> {
        let (api, caller, call) = self.open(request)?;
        let Reply(WithWarnings { reply, .. }) =
            policy::set(api, caller, Json(policy::SetPolicyRequest { policy: call.policy, etag: None })).await?;
        Ok(Response::new(proto::SetPolicyResponse { policy: reply.policy, updated_at: moment(reply.updated_at) }))
    }

    async fn check_policy(&self, request: Request<proto::CheckPolicyRequest>) -> Answer<proto::CheckPolicyResponse> {
        let (api, _, call) = self.open(request)?;
        let Reply(_) = policy::check(api, Json(policy::SetPolicyRequest { policy: call.policy, etag: None })).await?;
        Ok(Response::new(proto::CheckPolicyResponse {}))
    }

    async fn health(&self, request: Request<proto::HealthRequest>) -> Answer<proto::HealthResponse> {
        let (api, ..) = self.open(request)?;
        let Reply(reply) = readiness::database(api).await;
        Ok(Response::new(proto::HealthResponse { database_connectivity: reply.database_connectivity }))
    }
}
