//! `oauth-clients`: programs that fetch tokens for Tailscale's API.

use api::{client::escape, problem::Problem, types::KeyCreator};
use clap::Subcommand;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{context::CommandContext, table::Table};

/// What can be done with OAuth clients.
#[derive(Debug, Subcommand)]
pub enum OauthClientCommand {
    /// Create an OAuth client; its secret is shown only once
    #[command(aliases = ["c", "new"], after_help = "Example:\n  hsraft oauth-clients create --scope auth_keys --scope devices:core:read --tag tag:k8s")]
    Create {
        /// Scopes: all, auth_keys, devices:core, devices:routes, dns, feature_settings, oauth_keys, policy_file,
        /// services, users; append :read for read-only access
        #[arg(short, long = "scope", required = true, value_delimiter = ',')]
        scopes: Vec<String>,
        /// Tags for the auth keys that the client creates
        #[arg(short, long = "tag", value_delimiter = ',')]
        tags: Vec<String>,
        /// Description of the client's purpose
        #[arg(short, long, default_value = "")]
        description: String,
    },
    /// List OAuth clients
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft oauth-clients list")]
    List,
    /// Delete an OAuth client and its tokens
    #[command(aliases = ["remove", "del"], after_help = "Example:\n  hsraft oauth-clients delete --id abcdefghijkl")]
    Delete {
        /// Id of the client, as shown by `oauth-clients list`
        #[arg(short, long)]
        id: String,
    },
}

/// An OAuth client as `/api/v2` returns it.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
struct Client {
    id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    key: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    auth_key: String,
    key_type: String,
    description: String,
    scopes: Vec<String>,
    tags: Vec<String>,
    created: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    created_by: Option<KeyCreator>,
}

/// Several.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Clients {
    keys: Vec<Client>,
}

pub(super) const PATH: &str = "/api/v2/tailnet/-/keys";

pub async fn run(word: OauthClientCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        OauthClientCommand::Create { scopes, tags, description } => {
            let request = json!({ "keyType": "client", "scopes": scopes, "tags": tags, "description": description });
            let made: Client = ctx.client.post(PATH, request).await?;
            ctx.output.show_native(&made, || {
                let mut text = format!("client id: {}\nclient secret: {}\n", made.id, made.key);
                if !made.auth_key.is_empty() {
                    text += &format!("as an auth key, with --advertise-tags: {}\n", made.auth_key);
                }
                text
            })
        }
        OauthClientCommand::List => {
            let mut clients = ctx.client.get::<Clients>(&format!("{PATH}?all=true")).await?.keys;
            clients.retain(|client| client.key_type == "client");
            ctx.output.show_native(&clients, || {
                let mut table = Table::new(["ID", "Description", "Scopes", "Tags", "Created", "Created by"]);
                for client in &clients {
                    let created = client.created.get(..19).unwrap_or(&client.created).replace('T', " ");
                    let (scopes, tags) = (client.scopes.join(" "), client.tags.join(" "));
                    let creator = client.created_by.as_ref().map(ToString::to_string).unwrap_or_default();
                    table.row([client.id.clone(), client.description.clone(), scopes, tags, created, creator]);
                }
                table.render()
            })
        }
        OauthClientCommand::Delete { id } => {
            let path = format!("{PATH}/{}", escape(&id));
            ctx.output.warn(&ctx.client.delete::<api::types::WithWarnings<api::Empty>>(&path).await?.warnings);
            ctx.output.done("OAuth client deleted")
        }
    }
}
