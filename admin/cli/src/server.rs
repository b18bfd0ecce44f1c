//! `version` and `health`.

use super::{Format, Output, context::CommandContext};
use api::{
    problem::{Problem, exit},
    types::Health,
    version,
};
use state_machine::codes::{self, ErrorCode};

/// Which program this is.
pub async fn version(output: &Output) -> Result<i32, Problem> {
    let version = version::this();
    let human = || {
        format!(
            "hsraft {} (compatible with headscale {})\ncommit: {}\nbuild time: {}\nbuilt for: {} {}\n",
            version.hsraft,
            version.version.split('+').next().unwrap_or_default(),
            version.commit,
            version.build_time,
            version.go.os,
            version.go.arch,
        )
    };
    // Headscale prints these names unchanged.
    match output.format {
        Format::Human => output.write(&human())?,
        _ => output.as_is(&version)?,
    }
    Ok(exit::OK)
}

/// Whether the member can read certainly current state.
pub async fn health(ctx: &CommandContext) -> Result<i32, Problem> {
    let health: Health = ctx.client.get("/api/v1/health").await?;
    ctx.output.show_native(&health, || "\n".into())?;
    match health.database_connectivity {
        true => Ok(exit::OK),
        false => Err(Problem::of(&codes::NO_QUORUM, "checking health: the member has no quorum; see: hsraft status")
            .exiting(exit::FAILED)),
    }
}

/// What a code means.
pub fn explain(code: Option<&str>, output: &Output) -> Result<(), Problem> {
    let chosen: Vec<&ErrorCode> = match code {
        None => codes::ALL.to_vec(),
        Some(text) => vec![ErrorCode::find(text).ok_or_else(|| {
            Problem::of(
                &codes::CODE_UNKNOWN,
                format!("{text:?} is not an error code; codes look like HSR-2001, and hsraft explain lists them all"),
            )
        })?],
    };
    let facts: Vec<serde_json::Value> = chosen
        .iter()
        .map(|code| serde_json::json!({ "code": code.to_string(), "what": code.what, "why": code.why, "next": code.next }))
        .collect();
    output.show_native(&facts, || {
        let lines = chosen.iter().map(|code| output.language.explain(code));
        lines.collect::<Vec<_>>().join("\n")
    })
}
