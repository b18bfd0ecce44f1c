//! The library's HTTP client: over the world's network, with limits.

use std::{future::Future, path::PathBuf, pin::Pin, sync::OnceLock};

use bytes::Bytes;
use http::{HeaderValue, header};
use openidconnect::{AsyncHttpClient, HttpRequest, HttpResponse};
use world::World;

use crate::net::fetch::{self, FetchError};

/// Metadata, keys and tokens have a few kilobytes; somebody in a thousand groups has sixty.
const ANSWER_BYTES_MAX: usize = 256 << 10;

pub struct OidcHttp {
    pub world: World,
    authorities: Option<PathBuf>,
    /// Rewrites a response before the library reads it.
    adapt: fn(Vec<u8>) -> Vec<u8>,
    /// Status and body of the first response, which the library does not pass on.
    received: OnceLock<(u16, Bytes)>,
}

impl OidcHttp {
    pub fn new(world: World, authorities: Option<PathBuf>) -> OidcHttp {
        OidcHttp { world, authorities, adapt: std::convert::identity, received: OnceLock::new() }
    }

    pub fn for_one_request(&self, adapt: fn(Vec<u8>) -> Vec<u8>) -> OidcHttp {
        OidcHttp { adapt, ..OidcHttp::new(self.world.clone(), self.authorities.clone()) }
    }

    /// Status and body as they were sent; status 0 without a response.
    pub fn response(&self) -> (u16, Bytes) {
        self.received.get().cloned().unwrap_or_default()
    }
}

impl<'c> AsyncHttpClient<'c> for OidcHttp {
    type Error = FetchError;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, FetchError>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            super::rate_limit::wait_for_turn().await;
            let request = request.map(Bytes::from);
            let answer = fetch::call_api(request, ANSWER_BYTES_MAX, self.authorities.as_deref(), &self.world).await;
            if let Err(FetchError::Status(status) | FetchError::WebPage(status)) = &answer {
                self.received.get_or_init(|| (status.as_u16(), Bytes::new()));
            }
            let mut answer = answer?;
            self.received.get_or_init(|| (answer.status().as_u16(), answer.body().clone()));
            // The library refuses JSON that is sent as `text/plain`.
            if answer.body().trim_ascii_start().starts_with(b"{") {
                answer.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
            }
            Ok(answer.map(|body| (self.adapt)(body.to_vec())))
        })
    }
}
