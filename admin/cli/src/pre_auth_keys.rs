//! `preauthkeys`: keys that let nodes in without a person.

use std::time::Duration;

use api::{
    Empty,
    client::escape,
    cluster::ClusterStatus,
    problem::Problem,
    types::{OnePreAuthKey, PreAuthKey, PreAuthKeys as KeyList, WithWarnings},
};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use state_machine::codes;

use super::{
    context::CommandContext,
    duration,
    table::{Table, lines, moment},
};

/// What can be done with pre-auth keys.
#[derive(Debug, Subcommand)]
pub enum PreAuthKeyCommand {
    /// Create a pre-auth key; it is shown only once
    #[command(aliases = ["c", "new"], after_help = "Example:\n  hsraft preauthkeys create --user alice --reusable --expiration 24h")]
    Create {
        /// Owner of the nodes: id or name; an unknown name creates the user
        #[arg(short, long, alias = "namespace", short_alias = 'n', default_value = "", hide_default_value = true)]
        user: String,
        /// Allow the key to register more than one node
        #[arg(long)]
        reusable: bool,
        /// Delete the key's nodes soon after they disconnect
        #[arg(long)]
        ephemeral: bool,
        /// Lifetime of the key, such as 30m, 24h or 90d
        #[arg(short, long, alias = "expiry", default_value = "1h", value_parser = duration::parse)]
        expiration: Duration,
        /// Tags for the nodes that the key registers
        #[arg(long, value_delimiter = ',')]
        tags: Vec<String>,
        /// Description of the key's purpose
        #[arg(short, long, default_value = "", hide_default_value = true)]
        description: String,
        /// Require approval for the key's nodes if node.approval is enabled
        #[arg(long)]
        needs_approval: bool,
    },
    /// List pre-auth keys
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft preauthkeys list")]
    List {
        /// Show only keys of this user
        #[arg(short, long, alias = "namespace", short_alias = 'n')]
        user: Option<String>,
    },
    /// Expire a pre-auth key now
    #[command(aliases = ["revoke", "exp", "e"], after_help = "Example:\n  hsraft preauthkeys expire --id 3")]
    Expire(PreAuthKeySelector),
    /// Delete a pre-auth key
    #[command(aliases = ["del", "rm", "d"], after_help = "Example:\n  hsraft preauthkeys delete --id 3")]
    Delete(PreAuthKeySelector),
    /// Delete the one-use keys that are used or expired and have no node
    #[command(after_help = "Example:\n  hsraft preauthkeys prune")]
    Prune,
}

/// Which key.
#[derive(Args, Debug)]
pub struct PreAuthKeySelector {
    /// Id of the key
    #[arg(short, long)]
    id: Option<u64>,
    /// The key itself (syntax of Headscale before 0.28)
    #[arg(hide = true)]
    key: Option<String>,
    /// Ignored; accepted for compatibility
    #[arg(short, long, hide = true)]
    user: Option<String>,
}

pub async fn run(word: PreAuthKeyCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        PreAuthKeyCommand::Create { user, reusable, ephemeral, expiration, tags, description, needs_approval } => {
            let request = json!({
                "user": user,
                "reusable": reusable,
                "ephemeral": ephemeral,
                "expiration": ctx.now.after(expiration).to_string(),
                "aclTags": Vec::from_iter(tags.iter().filter(|tag| !tag.is_empty())),
                "description": description,
                "preauthorized": needs_approval.then_some(false),
            });
            let made = ctx.client.post("/api/v1/preauthkey", request.clone()).await;
            let WithWarnings { reply, warnings }: WithWarnings<OnePreAuthKey> = match made {
                Err(problem) if problem.code() == &codes::NOT_FOUND && is_name(&user) => {
                    ctx.client.post::<Value>("/api/v1/user", json!({ "name": user })).await?;
                    ctx.output.notice(&format!("Created user {user}, which did not exist yet"));
                    ctx.client.post("/api/v1/preauthkey", request).await?
                }
                made => made?,
            };
            ctx.output.warn(&warnings);
            let key = &reply.pre_auth_key.key;
            // The key comes last, also with `docker exec -t`.
            if ctx.output.shows_hints() {
                print_usage(key, ctx).await;
            }
            ctx.output.show(&reply.pre_auth_key, || format!("{key}\n"))
        }
        PreAuthKeyCommand::List { user } => {
            let filter = user.map(|user| format!("?user={}", escape(&user))).unwrap_or_default();
            let reply: KeyList = ctx.client.get(&format!("/api/v1/preauthkey{filter}")).await?;
            ctx.output.show(&reply.pre_auth_keys, || table(&reply.pre_auth_keys).render())
        }
        PreAuthKeyCommand::Expire(which) => {
            let reply: WithWarnings<Empty> = ctx.client.post("/api/v1/preauthkey/expire", which.body()?).await?;
            ctx.output.warn(&reply.warnings);
            ctx.output.done("Key expired")
        }
        PreAuthKeyCommand::Prune => {
            let reply: api::types::PrunedKeys = ctx.client.post("/api/v1/preauthkey/prune", Empty {}).await?;
            ctx.output.show_native(&reply, || format!("{} deleted\n", state_machine::counted(reply.deleted, "key")))
        }
        PreAuthKeyCommand::Delete(which) => {
            let query = match which.body()? {
                Value::Object(body) => body,
                _ => unreachable!("a body is an object"),
            };
            let query: Vec<String> = query
                .iter()
                .map(|(name, value)| format!("{name}={}", escape(value.as_str().unwrap_or_default())))
                .collect();
            let reply: WithWarnings<Empty> =
                ctx.client.delete(&format!("/api/v1/preauthkey?{}", query.join("&"))).await?;
            ctx.output.warn(&reply.warnings);
            ctx.output.done("Key deleted")
        }
    }
}

/// Who is meant by a number or a mail address is there already, or comes by a login provider.
fn is_name(user: &str) -> bool {
    !user.is_empty() && !user.contains('@') && user.parse::<u64>().is_err()
}

/// The line for the machine that shall become a node; nothing for a caller who may not ask where the server is.
async fn print_usage(key: &str, ctx: &CommandContext) {
    if let Ok(status) = ctx.client.get::<ClusterStatus>("/api/v1/cluster/status").await {
        ctx.output.hint(&format!(
            "To register a machine, run this command on it:\n  tailscale up --login-server {} --auth-key {key}",
            status.server_url
        ));
    }
}

impl PreAuthKeySelector {
    fn body(&self) -> Result<Value, Problem> {
        match (self.id, &self.key) {
            (Some(id), _) => Ok(json!({ "id": id.to_string() })),
            (None, Some(key)) => Ok(json!({ "key": key })),
            (None, None) => {
                Err(Problem::of(&codes::WHICH, "no key was specified: pass --id ID; see: hsraft preauthkeys list"))
            }
        }
    }
}

fn table(keys: &[PreAuthKey]) -> Table {
    let header = [
        "ID",
        "Key/Prefix",
        "Reusable",
        "Ephemeral",
        "Used",
        "Expiration",
        "Created",
        "Owner",
        "Created by",
        "Description",
    ];
    let mut table = Table::new(header).optional(&["Created", "Created by", "Ephemeral", "Description"]);
    for key in keys {
        let owner = match &key.user {
            _ if !key.acl_tags.is_empty() => lines(&key.acl_tags),
            Some(user) => user.name.clone(),
            None => "-".into(),
        };
        table.row([
            key.id.to_string(),
            key.key.clone(),
            key.reusable.to_string(),
            key.ephemeral.to_string(),
            key.used.to_string(),
            moment(key.expiration).unwrap_or_else(|| "-".into()),
            moment(key.created_at).unwrap_or_default(),
            owner,
            key.created_by.as_ref().map(ToString::to_string).unwrap_or_default(),
            key.description.clone(),
        ]);
    }
    table
}
