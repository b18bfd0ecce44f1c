//! Long answers that consoles ask for every few seconds: compressed, and not sent again while they are the same.

use std::{
    io::{self, Write},
    marker::PhantomData,
};

use axum::{
    body::Body,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use flate2::{Compression, write::GzEncoder};
use futures::{StreamExt, stream};
use schemars::JsonSchema;
use sha2::{Digest, Sha256};

use crate::signature::{Output, Signature};

/// A reply of type `T` with an ETag, or 304.
pub(crate) struct Polled<T>(Response, PhantomData<T>);

impl<T> IntoResponse for Polled<T> {
    fn into_response(self) -> Response {
        self.0
    }
}

impl<T: JsonSchema> Output for Polled<T> {
    fn describe(signature: &mut Signature<'_>) {
        signature.reply::<T>(StatusCode::OK, "application/json");
        signature.response(StatusCode::NOT_MODIFIED);
    }
}

/// `version` differs whenever what `write` answers does.
pub(crate) fn answer<T>(request: &HeaderMap, version: &str, write: impl FnOnce() -> Response) -> Polled<T> {
    let tag = format!("\"{}\"", hex::encode(&Sha256::digest(version)[..12]));
    let known = request.get(header::IF_NONE_MATCH).and_then(|tags| tags.to_str().ok()).unwrap_or_default();
    let answer = match (known.contains(&tag), accepts_gzip(request)) {
        (true, _) => StatusCode::NOT_MODIFIED.into_response(),
        (false, true) => ([(header::CONTENT_ENCODING, "gzip")], write().map(compress)).into_response(),
        (false, false) => write(),
    };
    let caching = [(header::CACHE_CONTROL, "private, no-cache"), (header::VARY, "Accept-Encoding")];
    // Weak, because both encodings have it.
    Polled(([(header::ETAG, format!("W/{tag}"))], caching, answer).into_response(), PhantomData)
}

pub(crate) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    accepted.split(',').any(|one| {
        let (name, weight) = one.split_once(';').unwrap_or((one, ""));
        name.trim().eq_ignore_ascii_case("gzip") && !matches!(weight.trim(), "q=0" | "q=0.0")
    })
}

/// Piece by piece, so that the whole is never in memory.
fn compress(body: Body) -> Body {
    let start = Some((body.into_data_stream(), GzEncoder::new(Vec::new(), Compression::fast())));
    Body::from_stream(stream::try_unfold(start, |rest| async move {
        let Some((mut pieces, mut encoder)) = rest else { return io::Result::Ok(None) };
        let Some(piece) = pieces.next().await else { return Ok(Some((encoder.finish()?, None))) };
        encoder.write_all(&piece.map_err(io::Error::other)?)?;
        let written = std::mem::take(encoder.get_mut());
        Ok(Some((written, Some((pieces, encoder)))))
    }))
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn a_list_is_compressed_and_sent_once() {
        let piece = "node,".repeat(9_000);
        let list = || Body::from_stream(stream::iter(vec![piece.clone(); 3]).map(io::Result::Ok)).into_response();
        let mut request = HeaderMap::new();
        assert!(!answer::<()>(&request, "1", list).0.headers().contains_key(header::CONTENT_ENCODING));
        request.insert(header::ACCEPT_ENCODING, "br, gzip".parse().unwrap());
        let (head, body) = answer::<()>(&request, "1", list).0.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        assert!(body.len() < piece.len() / 10);
        assert_eq!(io::read_to_string(flate2::read::GzDecoder::new(&body[..])).unwrap(), piece.repeat(3));
        request.insert(header::IF_NONE_MATCH, head.headers[header::ETAG].clone());
        assert_eq!(answer::<()>(&request, "1", list).0.status(), StatusCode::NOT_MODIFIED);
        assert_eq!(answer::<()>(&request, "2", list).0.status(), StatusCode::OK);
    }
}
