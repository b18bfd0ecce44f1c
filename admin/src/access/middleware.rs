//! From a request to its caller: authenticates the key, and checks it against the permission of the route.

use std::{
    future::ready,
    net::{IpAddr, SocketAddr},
    sync::LazyLock,
};

use axum::{
    body::Body,
    extract::{ConnectInfo, MatchedPath, Request},
    http::{Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use futures::StreamExt;
use limits::refused_keys::KeyKind;
use state_machine::codes;

use crate::{
    auth::{self, AuthError},
    caller::Caller,
    cluster::drills,
    context::Api,
    idempotency, oauth,
    permission::{ANY_KEY, Confirmation, Permission},
    request::{BODY_BYTES_MAX, Shared, read},
    route,
    status::ApiError,
};

/// The ways into the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interface {
    RestV1,
    RestV2,
    Grpc,
}

impl Interface {
    /// What all its paths begin with.
    fn root(self) -> &'static str {
        match self {
            Interface::RestV1 => route::V1,
            Interface::RestV2 => route::V2,
            Interface::Grpc => "/headscale.v1.HeadscaleService",
        }
    }
}

/// The caller behind a credential, if it may use the route.
pub async fn admit(
    api: &Api,
    interface: Interface,
    credential: &str,
    from: Option<IpAddr>,
    need: Permission,
) -> Result<Caller, AuthError> {
    if need.drill_token
        && let Some(caller) = drills::token::caller(api, credential, from)
    {
        return Ok(Caller { need, ..caller });
    }
    let caller = match interface == Interface::RestV2 && credential.starts_with(oauth::TOKEN) {
        true => oauth::prove(api, credential, from).await?,
        false => auth::authenticate(api, KeyKind::ApiKey, credential, from, interface.root()).await?.1,
    };
    let rights = &caller.rights;
    let is_member = rights.is_member();
    let closed = match interface {
        Interface::RestV1 | Interface::Grpc if rights.client_tags.is_some() => {
            Some("this is the secret of an OAuth client, which only /api/v2 accepts")
        }
        Interface::RestV2 if is_member => Some(oauth::NOT_FOR_MEMBERS),
        Interface::Grpc if is_member && need != ANY_KEY => {
            Some("a user's API key works only with the REST API: https://…/api/v1")
        }
        _ => None,
    };
    closed.map_or_else(|| need.admit(rights), |why| Err(ApiError::forbidden(why))).map_err(AuthError::Forbidden)?;
    Ok(Caller { need, ..caller })
}

/// The middleware of `/api/v1`.
pub async fn check_v1(Shared(api): Shared<Api>, request: Request, next: Next) -> Response {
    let credential = auth::bearer(request.headers()).unwrap_or_default().to_owned();
    run(api, Interface::RestV1, credential, request, next).await
}

/// The middleware of `/api/v2`, where a key may also be the user name of Basic.
pub async fn check_v2(Shared(api): Shared<Api>, request: Request, next: Next) -> Response {
    let bearer = auth::bearer(request.headers()).map(str::to_owned);
    let credential = bearer.or_else(|| Some(auth::basic(request.headers())?.0)).unwrap_or_default();
    run(api, Interface::RestV2, credential, request, next).await
}

async fn run(api: Api, interface: Interface, credential: String, mut request: Request, next: Next) -> Response {
    if api.options.trusted {
        return idempotency::run(&api, Caller::local(), request, next).await;
    }
    let from = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|info| info.0.ip());
    // Unknown paths return 404, but only to authenticated callers.
    let template = request.extensions().get::<MatchedPath>();
    let need = template.map_or(ANY_KEY, |path| permission_of_route(request.method().as_str(), path.as_str()));
    let caller = match admit(&api, interface, &credential, from, need).await {
        Ok(caller) => caller,
        Err(AuthError::InvalidKey) if interface == Interface::RestV1 => return unauthorized(),
        Err(AuthError::InvalidKey) => {
            return ApiError::unauthorized("API token invalid; create a key with: hsraft apikeys create")
                .into_response();
        }
        Err(AuthError::RateLimited(wait)) => return auth::too_many(wait),
        Err(AuthError::Forbidden(error)) => return error.into_response(),
    };
    if let Err(error) = caller.take_over(&request) {
        return error.into_response();
    }
    if must_confirm_first(&api, &caller, request.method())
        && let Err(error) = confirm(&api, &caller, &mut request).await
    {
        return error.into_response();
    }
    let answer = idempotency::run(&api, caller.clone(), request, next).await;
    match answer.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream") {
        true => answer.map(|events| while_permitted(api, caller, events)),
        false => answer,
    }
}

fn must_confirm_first(api: &Api, caller: &Caller, method: &Method) -> bool {
    match caller.need.confirmation {
        Confirmation::InHandler => false,
        Confirmation::First => true,
        // Any administrator may end the faults; only the caller who began the drill may continue it.
        Confirmation::FirstOutsideDrills => {
            let session = api.backend.drills().look().session;
            session.is_none_or(|(_, by, _)| {
                method != Method::DELETE && crate::caller::without_address(&by) != caller.name()
            })
        }
    }
}

/// Reads the body first, because a caller can keep a request open until it has lost its rights.
async fn confirm(api: &Api, caller: &Caller, request: &mut Request) -> Result<(), ApiError> {
    *request.body_mut() = read(std::mem::take(request.body_mut()), BODY_BYTES_MAX).await?.into();
    api.confirm_for(caller).await.map(drop)
}

/// An event stream has no end of its own, and must tell nothing more once its caller has lost the permission.
fn while_permitted(api: Api, caller: Caller, events: Body) -> Body {
    Body::from_stream(
        events
            .into_data_stream()
            .take_while(move |_| ready(caller.rights_in(&api.backend.latest(), api.now()).is_ok())),
    )
}

/// The permission of a route of REST. `path` is its whole template.
pub fn permission_of_route(method: &str, path: &str) -> Permission {
    static ROUTES: LazyLock<Vec<(&str, String, Permission)>> = LazyLock::new(|| {
        crate::route_tables::all().map(|route| (route.method, route.template(), route.permission)).collect()
    });
    let method = if method == "HEAD" { "GET" } else { method };
    // A method that the path does not have is answered as such to whoever may use another one.
    let row = ROUTES.iter().filter(|(_, at, _)| at == path).min_by_key(|(of, ..)| *of != method);
    row.map_or(Permission::UNKNOWN, |(_, _, need)| *need)
}

/// Plain text, because consoles compare the body with exactly this word; the HSR code is in a header.
fn unauthorized() -> Response {
    let challenge = [(header::WWW_AUTHENTICATE, "Bearer")];
    let code = [("hsr", codes::UNAUTHORIZED.to_string())];
    (StatusCode::UNAUTHORIZED, challenge, code, "Unauthorized").into_response()
}
