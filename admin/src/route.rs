//! Routes of REST, each declared once: the router, the check of permissions and the OpenAPI document follow.

use axum::{Router, routing::MethodRouter};

use crate::{context::Api, permission::Permission, signature::Signature};

/// Headscale's API, and ours below `/cluster`.
pub(crate) const V1: &str = "/api/v1";
/// Tailscale's API.
pub(crate) const V2: &str = "/api/v2";

/// One method at one path.
pub(crate) struct Route<P = Permission> {
    pub method: &'static str,
    /// With the names that the OpenAPI document gives its parameters.
    pub path: &'static str,
    pub permission: P,
    pub handler: fn() -> MethodRouter<Api>,
    /// Empty for a deprecated route, which is not documented.
    pub documented: &'static [Operation],
}

/// A route in the OpenAPI document.
pub(crate) struct Operation {
    pub method: &'static str,
    pub path: &'static str,
    /// The name gRPC has for it, so that generated clients are called alike.
    pub id: &'static str,
    pub summary: &'static str,
    /// Derives the parameters, the body and the replies from the types of the handler.
    pub describe: fn(&mut Signature<'_>),
}

/// A table of [`Route`]s. A row is `METHOD path => handler, permission, id, summary`.
macro_rules! routes {
    ($($method:ident $path:literal => $handler:path, $permission:expr $(, $id:literal, $summary:literal)?;)*) => {
        &[$($crate::route::Route {
            method: stringify!($method),
            path: $path,
            permission: $permission,
            handler: || axum::routing::on(axum::routing::MethodFilter::$method, $handler),
            documented: &[$($crate::route::Operation {
                method: stringify!($method),
                path: $path,
                id: $id,
                summary: $summary,
                describe: |signature| $crate::signature::Handler::describe(&$handler, signature),
            })?],
        }),*]
    };
}
pub(crate) use routes;

/// A router to be nested at `base`, with the routes that lie below it.
pub(crate) fn router<P: 'static>(base: &str, routes: impl IntoIterator<Item = &'static Route<P>>) -> Router<Api> {
    routes.into_iter().fold(Router::new(), |router, route| match route.template().strip_prefix(base) {
        Some(path) => router.route(path, (route.handler)()),
        None => router,
    })
}

impl<P> Route<P> {
    /// The path as the router has it, and with it the label `path` of the metrics.
    pub fn template(&self) -> String {
        let segments = self.path.split('/').map(|segment| match segment {
            "{prefix}" | "{tailnet}" => segment,
            "{name}" | "{newName}" => "{name}",
            _ if segment.starts_with('{') => "{id}",
            _ => segment,
        });
        segments.collect::<Vec<_>>().join("/")
    }
}
