//! gRPC: the operations of REST v1 for Headscale's own command line up to 0.29.
//!
//! Each method passes its request to the function that serves REST and converts the reply, so that both always agree.
//! The path decides: callers that use HTTP/2 with prior knowledge reach REST and gRPC on one socket.
//!
//! | module | holds |
//! |---|---|
//! | [`service`] | `headscale.v1.HeadscaleService`, a method a few lines |
//! | [`wire`] | REST's objects as protobuf messages |
//! | [`health`] | `grpc.health.v1.Health` |

mod health;
mod service;
#[cfg(test)]
mod tests;
mod wire;

use std::net::{IpAddr, SocketAddr};

use axum::{
    Router,
    extract::{ConnectInfo, Request},
    http::header,
    middleware::{self, Next},
    response::Response,
};
use state_machine::codes;
use tonic::{Code, Status};

use crate::{
    access::middleware::{Interface, admit},
    auth::AuthError,
    caller::Caller,
    context::Api,
    permission::Permission,
    request::{POLICY_BODY_BYTES_MAX, Shared},
};

/// Generated from `proto/headscale/v1/headscale.proto`.
#[allow(clippy::all, missing_docs)]
pub(crate) mod proto {
    tonic::include_proto!("headscale.v1");
}

/// The compiled proto file, for callers that ask what there is.
const DESCRIPTION: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/headscale.bin"));

/// Every gRPC path. Reflection is offered only where no key is required: on the unix socket.
pub(crate) fn routes(api: &Api) -> Router<Api> {
    let service = proto::headscale_service_server::HeadscaleServiceServer::new(service::Service(api.clone()))
        .max_decoding_message_size(POLICY_BODY_BYTES_MAX);
    let routes = Router::new()
        .route_service("/headscale.v1.HeadscaleService/{method}", service)
        .layer(middleware::from_fn_with_state(api.clone(), check))
        // Probes have no key; they learn no more than from /health.
        .route_service("/grpc.health.v1.Health/{method}", health::service(api.clone()));
    if !api.options.trusted {
        return routes;
    }
    let reflection =
        || tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(DESCRIPTION);
    let fits = "the description was compiled with this program";
    routes
        .route_service("/grpc.reflection.v1.ServerReflection/{method}", reflection().build_v1().expect(fits))
        .route_service("/grpc.reflection.v1alpha.ServerReflection/{method}", reflection().build_v1alpha().expect(fits))
}

/// Whether a request is gRPC.
pub(crate) fn is_meant(headers: &axum::http::HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    kind.is_some_and(|kind| kind.starts_with("application/grpc"))
}

/// The gRPC reply for unknown paths.
pub(crate) fn unknown_method(path: &str) -> Response {
    Status::unimplemented(format!("no such method: {path}")).into_http()
}

/// Lets a call through when its key is good, and names its caller.
async fn check(Shared(api): Shared<Api>, mut request: Request, next: Next) -> Response {
    let caller = match api.options.trusted {
        true => Ok(Caller::local()),
        false => authorize_call(&api, &CallMetadata::of(&request)).await,
    };
    match caller.and_then(|caller| Ok(caller.take_over(&request).map(|()| caller)?)) {
        Ok(caller) => {
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(status) => status.into_http(),
    }
}

/// What a request says of its caller.
struct CallMetadata {
    authorization: Option<String>,
    path: String,
    from: Option<IpAddr>,
}

impl CallMetadata {
    fn of(request: &Request) -> CallMetadata {
        let authorization = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        CallMetadata {
            authorization: authorization.map(str::to_owned),
            path: request.uri().path().to_owned(),
            from: request.extensions().get::<ConnectInfo<SocketAddr>>().map(|info| info.0.ip()),
        }
    }
}

async fn authorize_call(api: &Api, call: &CallMetadata) -> Result<Caller, Status> {
    let Some(authorization) = &call.authorization else {
        return Err(coded(Status::unauthenticated("authorization token not supplied"), &codes::UNAUTHORIZED));
    };
    let Some(key) = authorization.strip_prefix("Bearer ") else {
        let status = Status::unauthenticated("missing \"Bearer \" prefix in the authorization metadata");
        return Err(coded(status, &codes::UNAUTHORIZED));
    };
    let method = call.path.rsplit('/').next().unwrap_or_default();
    admit(api, Interface::Grpc, key.trim(), call.from, permission_of_method(method)).await.map_err(
        |denied| match denied {
            AuthError::InvalidKey => coded(Status::unauthenticated("invalid token"), &codes::UNAUTHORIZED),
            AuthError::RateLimited(wait) => coded(
                Status::resource_exhausted(format!("too many failed attempts; try again in {} s", wait.as_secs() + 1)),
                &codes::TOO_OFTEN,
            ),
            AuthError::Forbidden(error) => error.into(),
        },
    )
}

/// A method has the permission of the route of REST that has its name.
pub(crate) fn permission_of_method(name: &str) -> Permission {
    let route =
        crate::route_tables::current().find(|route| route.documented.iter().any(|operation| operation.id == name));
    route.map_or(Permission::UNKNOWN, |route| route.permission)
}

/// The same table as for REST: its codes are gRPC's; ours travels beside them.
impl From<crate::status::ApiError> for Status {
    fn from(error: crate::status::ApiError) -> Status {
        coded(Status::new(Code::from(error.code() as i32), error.message()), error.hsr())
    }
}

/// The code of the table as metadata, where Headscale's clients do not look.
fn coded(mut status: Status, code: &state_machine::codes::ErrorCode) -> Status {
    if let Ok(value) = code.to_string().parse() {
        status.metadata_mut().insert("hsr", value);
    }
    status
}
