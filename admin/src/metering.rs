//! Puts every request of the API under the memory budget of its source.

use std::{
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use axum::{
    Router,
    body::{Body, HttpBody},
    extract::{ConnectInfo, Request},
    middleware::{self, Next},
    response::IntoResponse,
};
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use limits::{
    Limits, Source,
    body::{BodyLimit, Meter},
};

use crate::status::ApiError;

/// Counts every request of a router for its address, until it has authenticated.
pub fn metered(router: Router, limits: Arc<Limits>) -> Router {
    router.layer(middleware::from_fn(move |request: Request, next: Next| {
        let limits = limits.clone();
        async move {
            let (mut head, body) = request.into_parts();
            let from = head.extensions.get::<ConnectInfo<SocketAddr>>().map(|info| info.0.ip());
            let meter = match Meter::open(&limits, Source::address(from), BodyLimit::STRANGER, &head) {
                Ok(meter) => meter,
                Err(error) => return ApiError::from(error).into_response(),
            };
            head.extensions.insert(meter.clone());
            let response = next.run(Request::from_parts(head, Body::new(meter.wrap(body)))).await;
            // A caller that does not read its response keeps the stream.
            response.map(|body| Body::new(Response { body, _meter: meter }))
        }
    }))
}

struct Response {
    body: Body,
    _meter: Meter,
}

impl HttpBody for Response {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.get_mut().body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
