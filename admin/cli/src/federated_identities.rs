//! `federated-identities`: workloads that present an OIDC token of their platform instead of a secret.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use api::{
    Empty,
    client::escape,
    problem::Problem,
    types::{KeyCreator, WithWarnings},
};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use state_machine::codes;

use super::{context::CommandContext, oauth_clients::PATH, table::Table};

/// What can be done with federated identities.
#[derive(Debug, Subcommand)]
pub enum FederatedIdentityCommand {
    /// Create a federated identity
    #[command(
        aliases = ["c", "new"],
        mut_arg("issuer", |arg| arg.required(true)),
        mut_arg("subject", |arg| arg.required(true)),
        mut_arg("scopes", |arg| arg.required(true)),
        after_help = "Example:\n  hsraft oauth-clients federated create --issuer https://token.actions.githubusercontent.com --subject 'repo:acme/app:*' --scope auth_keys --tag tag:ci"
    )]
    Create(IdentityOptions),
    /// List federated identities
    #[command(aliases = ["ls", "show"], after_help = "Example:\n  hsraft oauth-clients federated list")]
    List,
    /// Change a federated identity; each flag replaces the previous value or list
    #[command(after_help = "Example:\n  hsraft oauth-clients federated update --id abcdefghijkl --jwks keys.json")]
    Update {
        /// Client id, as shown by `federated list`
        #[arg(short, long)]
        id: String,
        #[command(flatten)]
        options: IdentityOptions,
        /// Remove all claim rules
        #[arg(long, conflicts_with = "claims")]
        no_claims: bool,
        /// Remove the stored public keys, and fetch them from the issuer instead
        #[arg(long, conflicts_with = "jwks")]
        no_jwks: bool,
    },
    /// Delete a federated identity and its access tokens
    #[command(aliases = ["remove", "del"], after_help = "Example:\n  hsraft oauth-clients federated delete --id abcdefghijkl")]
    Delete {
        /// Client id, as shown by `federated list`
        #[arg(short, long)]
        id: String,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct IdentityOptions {
    /// Issuer of the tokens, exactly as in their iss claim
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// Pattern for the sub claim; * matches any characters
    #[arg(long, value_name = "PATTERN")]
    subject: Option<String>,
    /// Required value of the aud claim; a new identity gets a unique one by default
    #[arg(long)]
    audience: Option<String>,
    /// Pattern for another claim; can be repeated
    #[arg(long = "claim", value_name = "NAME=PATTERN", value_parser = claim_rule)]
    claims: Vec<(String, String)>,
    /// File with the public keys (a JWK set) of an issuer that the members cannot reach; - for standard input
    #[arg(long, value_name = "FILE")]
    jwks: Option<PathBuf>,
    /// Scopes, as for OAuth clients; auth_keys lets a workload join the tailnet
    #[arg(short, long = "scope", value_delimiter = ',')]
    scopes: Vec<String>,
    /// Tags that the workload can give to its nodes
    #[arg(short, long = "tag", value_delimiter = ',')]
    tags: Vec<String>,
    /// Description of the identity's purpose
    #[arg(short, long)]
    description: Option<String>,
}

fn claim_rule(text: &str) -> Result<(String, String), &'static str> {
    let (name, pattern) = text.split_once('=').ok_or("write NAME=PATTERN, such as ref=refs/heads/main")?;
    Ok((name.to_owned(), pattern.to_owned()))
}

/// A federated identity as `/api/v2` returns it.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
struct Identity {
    id: String,
    key_type: String,
    description: String,
    issuer: String,
    subject: String,
    audience: String,
    custom_claim_rules: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    jwks: String,
    scopes: Vec<String>,
    tags: Vec<String>,
    invalid: bool,
    created: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    created_by: Option<KeyCreator>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Identities {
    keys: Vec<Identity>,
}

const KEY_TYPE: &str = "federated";

pub async fn run(word: FederatedIdentityCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        FederatedIdentityCommand::Create(options) => {
            let jwks = options.jwks.as_deref().map(read_keys).transpose()?;
            let made: Identity = ctx.client.post(PATH, request(options, jwks, Identity::default())?).await?;
            warn_if_wide(ctx, &made);
            ctx.output.show_native(&made, || format!("client id: {}\naudience: {}\n", made.id, made.audience))
        }
        FederatedIdentityCommand::List => {
            let mut identities = ctx.client.get::<Identities>(&format!("{PATH}?all=true")).await?.keys;
            identities.retain(|identity| identity.key_type == KEY_TYPE);
            ctx.output.show_native(&identities, || table(&identities).render())
        }
        FederatedIdentityCommand::Update { id, options, no_claims, no_jwks } => {
            if options == IdentityOptions::default() && !no_claims && !no_jwks {
                return Err(Problem::of(
                    &codes::USAGE,
                    "nothing to change; see: hsraft oauth-clients federated update --help",
                ));
            }
            let (path, _) = find(ctx, &id).await?;
            // Standard input can be read only once.
            let jwks = options.jwks.as_deref().map(read_keys).transpose()?;
            let edit = |mut known: Identity| {
                if no_claims {
                    known.custom_claim_rules.clear();
                }
                if no_jwks {
                    known.jwks.clear();
                }
                request(options.clone(), jwks.clone(), known)
            };
            let changed = ctx.client.update(&path, edit).await?;
            warn_if_wide(ctx, &changed);
            ctx.output.show_native(&changed, || "Federated identity updated\n".to_owned())
        }
        FederatedIdentityCommand::Delete { id } => {
            let (path, _) = find(ctx, &id).await?;
            ctx.output.warn(&ctx.client.delete::<WithWarnings<Empty>>(&path).await?.warnings);
            ctx.output.done("Federated identity deleted")
        }
    }
}

fn warn_if_wide(ctx: &CommandContext, identity: &Identity) {
    let (subject, claims) = (identity.subject.clone(), identity.custom_claim_rules.clone());
    if api::issuers::may_lack_owner(&state_machine::Federation { subject, claims, ..Default::default() }) {
        let warning =
            "the rules name no owner, so anybody who can create a project at this issuer can use the identity";
        ctx.output.warn(&[warning.to_owned()]);
    }
}

/// The identity and its path. The same route serves other kinds of keys, which these commands must not touch.
async fn find(ctx: &CommandContext, id: &str) -> Result<(String, Identity), Problem> {
    let path = format!("{PATH}/{}", escape(id));
    let known: Identity = ctx.client.get(&format!("{path}?consistency=linearizable")).await?;
    if known.key_type != KEY_TYPE {
        return Err(Problem::of(
            &codes::USAGE,
            "this id is not a federated identity's; see: hsraft oauth-clients federated list",
        ));
    }
    Ok((path, known))
}

/// The body that replaces `known` with the options applied.
fn request(options: IdentityOptions, jwks: Option<String>, known: Identity) -> Result<Value, Problem> {
    let or_known = |given: Vec<String>, known| if given.is_empty() { known } else { given };
    let mut claims = BTreeMap::new();
    for (name, pattern) in options.claims {
        if claims.insert(name.clone(), pattern).is_some() {
            return Err(Problem::of(
                &codes::USAGE,
                format!("--claim {name} is given twice; a claim can have only one pattern"),
            ));
        }
    }
    Ok(json!({
        "keyType": KEY_TYPE,
        "issuer": options.issuer.unwrap_or(known.issuer),
        "subject": options.subject.unwrap_or(known.subject),
        "audience": options.audience.unwrap_or(known.audience),
        "customClaimRules": if claims.is_empty() { known.custom_claim_rules } else { claims },
        "jwks": jwks.unwrap_or(known.jwks),
        "scopes": or_known(options.scopes, known.scopes),
        "tags": or_known(options.tags, known.tags),
        "description": options.description.unwrap_or(known.description),
    }))
}

fn read_keys(path: &Path) -> Result<String, Problem> {
    let text = if path == "-" { api::files::read_stdin().map(Some) } else { api::files::read(path) };
    let unreadable = |why: String| {
        Problem::of(&codes::FILE_UNREADABLE, format!("cannot read the public keys from {}: {why}", path.display()))
    };
    match text.map_err(|error| unreadable(error.to_string()))? {
        None => Err(unreadable("no such file".into())),
        // The API would take that for a request to remove the keys.
        Some(text) if text.trim().is_empty() => Err(unreadable("it is empty".into())),
        Some(text) => Ok(text),
    }
}

fn table(identities: &[Identity]) -> Table {
    let mut table = Table::new(["ID", "Issuer", "Subject", "Audience", "Claims", "Scopes", "Tags", "Description"]);
    for identity in identities {
        let claims = identity.custom_claim_rules.iter().map(|(name, pattern)| format!("{name}={pattern}"));
        table.row([
            format!("{}{}", identity.id, if identity.invalid { " (expired)" } else { "" }),
            format!("{}{}", identity.issuer, if identity.jwks.is_empty() { "" } else { " (stored keys)" }),
            identity.subject.clone(),
            identity.audience.clone(),
            claims.collect::<Vec<_>>().join(" "),
            identity.scopes.join(" "),
            identity.tags.join(" "),
            identity.description.clone(),
        ]);
    }
    table
}
