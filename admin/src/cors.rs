//! CORS: which web pages may call the API from a browser (`http.cors.allowed_origins`).
//!
//! None unless listed, and those of the console, which asks every member. Keys are sent in a header that the page sets
//! itself, so no cookies are involved.

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};

use crate::{context::Api, request::Shared};

/// CORS headers that are added to replies.
const HEADERS: [(HeaderName, HeaderValue); 3] = [
    (header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, POST, PUT, PATCH, DELETE, OPTIONS")),
    (
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        HeaderValue::from_static("accept, authorization, content-type, idempotency-key, if-match, if-none-match"),
    ),
    (header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600")),
];

/// What pages may read of an answer's head.
const EXPOSED: HeaderValue = HeaderValue::from_static("etag, retry-after, x-hsraft-stale");

/// Answers a browser's question beforehand, and marks answers for pages that may read them.
pub(crate) async fn check(Shared(api): Shared<Api>, request: Request, next: Next) -> Response {
    let origin = request.headers().get(header::ORIGIN).filter(|origin| is_allowed(&api, origin)).cloned();
    let is_asked_before =
        request.method() == Method::OPTIONS && request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
    let Some(origin) = origin else { return next.run(request).await };
    let mut answer = match is_asked_before {
        true => StatusCode::NO_CONTENT.into_response(),
        false => next.run(request).await,
    };
    mark(answer.headers_mut(), origin, is_asked_before);
    answer
}

fn is_allowed(api: &Api, origin: &HeaderValue) -> bool {
    let allowed = api.options.member_options.current().allowed_origins;
    allowed.iter().any(|name| name == "*" || name.trim_end_matches('/').as_bytes() == origin.as_bytes())
        || crate::origins::origins(&api.backend.latest()).iter().any(|name| name.as_bytes() == origin.as_bytes())
}

fn mark(headers: &mut HeaderMap, origin: HeaderValue, is_asked_before: bool) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.append(header::VARY, HeaderValue::from_static("Origin"));
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED);
    if is_asked_before {
        headers.extend(HEADERS.map(|(name, value)| (Some(name), value)));
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use tower::ServiceExt;

    use crate::fake_cluster::FakeCluster;

    async fn ask(method: &str, origin: &str) -> (u16, Vec<(String, String)>) {
        let request = axum::http::Request::builder()
            .method(method)
            .uri("/api/v1/user")
            .header("origin", origin)
            .header("access-control-request-method", "POST")
            .body(Body::empty())
            .unwrap();
        let answer = FakeCluster::new().router(false).oneshot(request).await.unwrap();
        let reply = answer.headers().iter().filter(|(name, _)| name.as_str().starts_with("access-control"));
        let reply = reply.map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()));
        (answer.status().as_u16(), reply.collect())
    }

    #[tokio::test]
    async fn only_pages_from_the_list_may_ask() {
        let (status, reply) = ask("OPTIONS", "https://ui.example.com").await;
        assert_eq!(status, 204);
        assert!(reply.contains(&("access-control-allow-origin".into(), "https://ui.example.com".into())), "{reply:?}");
        assert!(reply.iter().any(|(name, value)| name.ends_with("allow-headers") && value.contains("authorization")));
        // The page may read that its key was refused.
        let (status, reply) = ask("GET", "https://ui.example.com").await;
        assert_eq!((status, reply.len()), (401, 2));
        for origin in ["https://hs1.example.com", "https://hs.example.com"] {
            assert_eq!(ask("OPTIONS", origin).await.0, 204, "the console asks every member: {origin}");
        }
        for origin in ["https://evil.example.com", "https://ui.example.com.evil.org", "null"] {
            let (status, reply) = ask("GET", origin).await;
            assert_eq!((status, reply), (401, vec![]), "{origin}");
            assert_eq!(ask("OPTIONS", origin).await.1, vec![], "{origin}");
        }
    }
}
