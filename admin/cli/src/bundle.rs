//! `debug bundle`: collects what a support request needs into one file, without secrets.
//!
//! The API returns no secrets, but files of the operator contain some. All text passes through [`mask`].

mod mask;

use std::path::{Path, PathBuf};

use api::{files, problem::Problem};
use serde_json::Value;
use state_machine::codes;

use super::context::CommandContext;
use mask::{KnownSecrets, mask_text};

/// Endpoints to include; a failed request is included as its error.
const ENDPOINTS: &[&str] = &[
    "/version",
    "/api/v1/health",
    "/api/v1/cluster/status",
    "/api/v1/cluster/members",
    "/api/v1/cluster/upgrade",
    "/api/v1/cluster/audit?limit=200",
    "/api/v1/cluster/tokens",
    "/api/v1/cluster/ssh-checks",
    "/api/v1/user",
    "/api/v1/node",
    "/api/v1/service",
    "/api/v1/preauthkey",
    "/api/v1/apikey",
    "/api/v1/policy",
];

/// Writes the file.
pub async fn write(file: &Path, with: &[PathBuf], ctx: &CommandContext) -> Result<(), Problem> {
    let text = collect(with, ctx).await?;
    files::write(file, &text)
        .map_err(|error| Problem::of(&codes::FILE_UNWRITABLE, format!("cannot write {}: {error}", file.display())))?;
    ctx.output.done(&format!("Wrote {}; review it before you share it", file.display()))
}

async fn collect(with: &[PathBuf], ctx: &CommandContext) -> Result<String, Problem> {
    let mut text = format!("hsraft {} at {}\n", env!("CARGO_PKG_VERSION"), ctx.now);
    for path in ENDPOINTS {
        let content = match ctx.client.get::<Value>(path).await {
            Ok(value) => serde_json::to_string_pretty(&value).unwrap_or_default(),
            Err(problem) => format!("no response: {problem}"),
        };
        text += &format!("\n=== GET {path}\n{}\n", mask_text(&content));
    }
    let mut known = KnownSecrets::default();
    for file in with {
        let cannot =
            |why: String| Problem::of(&codes::FILE_UNREADABLE, format!("cannot read {}: {why}", file.display()));
        let content = files::read(file).map_err(|error| cannot(error.to_string()))?;
        let content = content.ok_or_else(|| cannot("the file does not exist".into()))?;
        text += &format!("\n=== {}\n{}\n", file.display(), known.mask_file(&content));
    }
    Ok(known.remove_from(text))
}
