//! The files of the console, as `admin/console` built them.

use std::io::Write;

use axum::{
    body::{Body, Bytes},
    http::{HeaderMap, HeaderValue, Uri, header},
    response::{IntoResponse, Response},
};
use flate2::{Compression, write::GzEncoder};

use crate::{console_files::ConsoleFile, context::Api, request::Shared, status::ApiError};

/// Smaller files do not become smaller.
const COMPRESS_FROM: usize = 1_024;

/// Without inline scripts and styles, and without anything from elsewhere. A page may ask every member.
fn security_policy(origins: impl IntoIterator<Item = String>) -> HeaderValue {
    let origins: String = origins.into_iter().map(|origin| format!(" {origin}")).collect();
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'{origins}; \
         worker-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'; trusted-types svelte-trusted-html hsraft-worker"
    );
    HeaderValue::from_str(&policy).expect("origins are plain words")
}

/// `GET /console/…`: open to everybody, because nothing in them is secret.
pub(super) async fn show(Shared(api): Shared<Api>, uri: Uri, headers: HeaderMap) -> Response {
    let name = match uri.path().trim_start_matches("/console/") {
        "" => "index.html",
        name => name,
    };
    let mut answer = match api.options.console.0.iter().find(|file| file.name == name) {
        Some(file) => respond(file, crate::polled::accepts_gzip(&headers)),
        None => ApiError::not_found(format!("no such file: {}", uri.path())).into_response(),
    };
    let guards = [
        (header::CONTENT_SECURITY_POLICY, security_policy(crate::origins::origins(&api.backend.latest()))),
        (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    ];
    answer.headers_mut().extend(guards);
    answer
}

/// `GET /favicon.ico`, which browsers ask for on pages that name no icon.
pub(super) async fn icon(shared: Shared<Api>, headers: HeaderMap) -> Response {
    show(shared, Uri::from_static("/console/icon.svg"), headers).await
}

fn respond(file: &ConsoleFile, as_gzip: bool) -> Response {
    let ConsoleFile { name, content, .. } = *file;
    // The name of an asset has the hash of its content.
    let lifetime = if name.starts_with("assets/") { "public, max-age=31536000, immutable" } else { "no-cache" };
    let headers = [
        (header::CONTENT_TYPE, media_type(name)),
        (header::CACHE_CONTROL, lifetime),
        (header::VARY, "Accept-Encoding"),
    ];
    match as_gzip && content.len() >= COMPRESS_FROM {
        true => (headers, [(header::CONTENT_ENCODING, "gzip")], Body::from(compressed(file))).into_response(),
        false => (headers, Body::from(Bytes::from_static(content))).into_response(),
    }
}

fn compressed(file: &ConsoleFile) -> Bytes {
    let compress = || {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        let written = encoder.write_all(file.content).and_then(|()| encoder.finish());
        Bytes::from(written.expect("a vector takes every byte"))
    };
    file.gzip.get_or_init(compress).clone()
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("png") => "image/png",
        Some("svg") => "image/svg+xml",
        _ => "application/octet-stream",
    }
}
