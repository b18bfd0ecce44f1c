//! `apikeys`: keys for programs.

use std::time::Duration;

use api::{
    Empty,
    client::escape,
    problem::Problem,
    types::{ApiKey, ApiKeys as KeyList, OneApiKey, WithWarnings},
};
use clap::{Args, Subcommand};
use serde_json::json;

use super::{
    context::CommandContext,
    duration,
    table::{Table, moment},
};

/// What can be done with API keys.
#[derive(Debug, Subcommand)]
pub enum ApiKeyCommand {
    /// Create an API key; it is shown only once
    #[command(aliases = ["c", "new"], after_help = "Example:\n  hsraft apikeys create --expiration 30d --read-only")]
    Create {
        /// Lifetime of the key
        #[arg(short, long, default_value = "90d", value_parser = duration::parse)]
        expiration: Duration,
        /// Create a read-only key
        #[arg(long)]
        read_only: bool,
        /// Restrict the key to the nodes and pre-auth keys of this user: name or id
        #[arg(long, conflicts_with = "read_only")]
        user: Option<String>,
        /// Role of the key; a personal key always has the current role of --user
        #[arg(long, conflicts_with = "read_only", value_parser = ["admin", "network-admin", "it-admin", "auditor", "personal"])]
        role: Option<String>,
        /// Description of the key's purpose
        #[arg(short, long, default_value = "", hide_default_value = true)]
        description: String,
    },
    /// List API keys
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft apikeys list")]
    List,
    /// Expire an API key now
    #[command(aliases = ["revoke", "exp", "e"], after_help = "Example:\n  hsraft apikeys expire --prefix abcdefghijkl")]
    Expire(ApiKeySelector),
    /// Delete an API key
    #[command(aliases = ["remove", "del"], after_help = "Example:\n  hsraft apikeys delete --id 2")]
    Delete(ApiKeySelector),
}

/// Which key: one of the two.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub struct ApiKeySelector {
    /// Prefix of the key, as shown by `apikeys list`
    #[arg(short, long)]
    prefix: Option<String>,
    /// Id of the key
    #[arg(short, long)]
    id: Option<u64>,
}

pub async fn run(word: ApiKeyCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        ApiKeyCommand::Create { expiration, read_only, user, role, description } => {
            let implied = match (&user, read_only) {
                (Some(_), _) => "user",
                (None, true) => "read_only",
                (None, false) => "admin",
            };
            let user = user.unwrap_or_default();
            let request = json!({
                "expiration": ctx.now.after(expiration).to_string(),
                "role": role.as_deref().unwrap_or(implied),
                "user": user,
                "description": description,
            });
            let reply: OneApiKey = ctx.client.post("/api/v1/apikey", request).await?;
            ctx.output.text(&reply.api_key)
        }
        ApiKeyCommand::List => {
            let reply: KeyList = ctx.client.get("/api/v1/apikey").await?;
            ctx.output.show(&reply.api_keys, || table(&reply.api_keys).render())
        }
        ApiKeyCommand::Expire(which) => {
            let request = match (which.id, which.prefix) {
                (Some(id), _) => json!({ "id": id.to_string() }),
                (None, prefix) => json!({ "prefix": prefix.unwrap_or_default() }),
            };
            ctx.output.warn(&ctx.client.post::<WithWarnings<Empty>>("/api/v1/apikey/expire", request).await?.warnings);
            ctx.output.done("Key expired")
        }
        ApiKeyCommand::Delete(which) => {
            let path = match (which.id, which.prefix) {
                (Some(id), _) => format!("/api/v1/apikey/-?id={id}"),
                (None, prefix) => format!("/api/v1/apikey/{}", escape(&prefix.unwrap_or_default())),
            };
            ctx.output.warn(&ctx.client.delete::<WithWarnings<Empty>>(&path).await?.warnings);
            ctx.output.done("Key deleted")
        }
    }
}

fn table(keys: &[ApiKey]) -> Table {
    let mut table = Table::new(["ID", "Prefix", "Expiration", "Created", "Role", "User", "Created by", "Description"]);
    for key in keys {
        let expiration = moment(key.expiration).unwrap_or_else(|| "-".into());
        table.row([
            key.id.to_string(),
            format!("{}-***", key.prefix),
            expiration,
            moment(key.created_at).unwrap_or_default(),
            if key.scopes.is_empty() { key.role.clone() } else { format!("{} ({})", key.role, key.scopes.join(" ")) },
            key.user.clone().unwrap_or_default(),
            key.created_by.as_ref().map(ToString::to_string).unwrap_or_default(),
            key.description.clone(),
        ]);
    }
    table
}
