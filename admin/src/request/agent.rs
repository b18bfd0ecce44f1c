//! Programs that need an answer in another shape than the one that scripts were written against.

use axum::http::{HeaderMap, header};

/// How consoles for Headscale are told that a key does not expire: they read `null` as 1970, or refuse it.
pub const NEVER: state_machine::Timestamp = state_machine::Timestamp(32_503_680_000_000);

fn is_named(headers: &HeaderMap, names: &[&str]) -> bool {
    let agent =
        headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default().to_lowercase();
    names.iter().any(|name| agent.contains(name))
}

/// Programs that use Tailscale's Go library.
pub fn is_go_library(headers: &HeaderMap) -> bool {
    is_named(headers, &["tailscale", "tscli"])
}

/// Tailscale's provider for Terraform.
pub fn is_terraform(headers: &HeaderMap) -> bool {
    is_go_library(headers) && is_named(headers, &["terraform"])
}

/// Headplane, or a page in a browser. hsraft's own console sends no `Referer`.
pub fn is_headscale_console(headers: &HeaderMap) -> bool {
    headers.contains_key(header::REFERER) || is_named(headers, &["headplane"])
}
