//! `ETag` and `If-Match` for services and OAuth clients, which a `PUT` replaces as a whole.

use axum::http::{HeaderMap, HeaderName, header};
use state_machine::Version;

use crate::status::ApiError;

pub type Etag = [(HeaderName, String); 1];

pub fn of(version: Version) -> Etag {
    [(header::ETAG, format!("\"{version}\""))]
}

/// A proxy that compresses a reply marks its ETag as weak.
pub fn bare(header: &str) -> &str {
    header.trim_start_matches("W/").trim_matches('"')
}

/// The version that the object must have.
pub fn required(headers: &HeaderMap) -> Result<Option<Version>, ApiError> {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let version = match (text(header::IF_MATCH), text(header::IF_NONE_MATCH)) {
        (None, None) => return Ok(None),
        (None, Some("*")) => Some(Version::ABSENT),
        (Some(tag), None) => u64::from_str_radix(bare(tag), 16).ok().map(Version),
        _ => None,
    };
    version
        .map(Some)
        .ok_or_else(|| ApiError::invalid("send either If-Match with one ETag of this object, or If-None-Match: *"))
}
