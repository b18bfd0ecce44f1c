//! `webhooks`: URLs that are notified of changes.

use std::path::PathBuf;

use api::{
    client::escape,
    cluster::{NewWebhook, Tried, WebhookInfo, WebhookList as List},
    problem::Problem,
};
use clap::Subcommand;
use serde_json::{Value, json};
use state_machine::Webhook;

use super::{
    context::CommandContext,
    table::{Table, moment, span},
};

/// What can be done with them.
#[derive(Debug, Subcommand)]
pub enum WebhookCommand {
    /// List webhooks
    #[command(alias = "ls", after_help = "Example:\n  hsraft cluster webhooks list")]
    List,
    /// Create a webhook; its signing secret is shown only once
    #[command(
        after_help = "Example:\n  hsraft cluster webhooks create https://hooks.example.com/tailnet --events nodeCreated,nodeNeedsApproval\n  hsraft cluster webhooks create https://chat.example.com/robot --format dingtalk --secret-file robot.txt --events all"
    )]
    Create {
        /// URL that receives the events
        url: String,
        /// Events to send: all, default (nodeCreated, nodeNeedsApproval, nodeApproved, nodeDeleted, policyUpdate,
        /// userCreated, userDeleted), nodeOffline, nodeOnline, nodeKeyExpiringInSevenDays, nodeKeyExpiringInOneDay,
        /// nodeKeyExpired, nodeNeedsSignature, nodeSigned, userSuspended, userRestored, userRoleUpdated, findingStarted, findingResolved
        #[arg(long, value_delimiter = ',')]
        events: Vec<String>,
        /// Send text messages to a chat service instead of signed JSON
        #[arg(long, value_parser = ["json", "slack", "wecom", "dingtalk", "feishu"])]
        format: Option<String>,
        /// File with the signing secret of a DingTalk or Feishu bot; - reads standard input
        #[arg(long, value_name = "FILE")]
        secret_file: Option<PathBuf>,
        /// Language of the messages
        #[arg(long, value_parser = ["en", "zh"])]
        language: Option<String>,
        /// Send the events of a node only if it has one of these tags
        #[arg(long, value_delimiter = ',')]
        tags: Vec<String>,
        /// Send nodeOffline only after a node has been offline for this long, and nodeOnline only after that
        #[arg(long, value_name = "DURATION", value_parser = super::duration::parse)]
        min_offline: Option<std::time::Duration>,
        /// Lowest severity of the findings to send [default: warning]
        #[arg(long, value_parser = ["warning", "outage", "degraded", "critical"])]
        min_severity: Option<String>,
    },
    /// Send a test event from this member and show the response
    #[command(after_help = "Example:\n  hsraft cluster webhooks test 0a1b2c3d")]
    Test {
        /// Id of the webhook, as shown by `webhooks list`
        id: String,
    },
    /// Delete a webhook
    #[command(alias = "del", after_help = "Example:\n  hsraft cluster webhooks delete 0a1b2c3d")]
    Delete {
        /// Id of the webhook, as shown by `webhooks list`
        id: String,
    },
}

pub async fn run(word: WebhookCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        WebhookCommand::List => {
            let reply: List = ctx.client.get("/api/v1/cluster/webhooks").await?;
            ctx.output.show_native(&reply.webhooks, || {
                let mut table = Table::new(["ID", "URL", "Events", "Behind", "Created", "Format"]);
                for row in &reply.webhooks {
                    table.row([
                        row.id.clone(),
                        row.url.clone(),
                        describe_events(&row.events) + &describe_filters(row),
                        row.behind.to_string(),
                        moment(row.created_at).unwrap_or_default(),
                        row.format.to_string(),
                    ]);
                }
                table.render()
            })
        }
        WebhookCommand::Create { url, events, format, secret_file, language, tags, min_offline, min_severity } => {
            // What is left out gets the server's default.
            let mut request = json!({ "url": url, "events": events });
            for (name, value) in [
                ("format", format.map(Value::from)),
                ("language", language.map(Value::from)),
                ("tags", Some(tags).filter(|tags| !tags.is_empty()).map(Value::from)),
                ("minOfflineSecs", min_offline.map(|span| span.as_secs().into())),
                ("minSeverity", min_severity.map(Value::from)),
            ] {
                value.into_iter().for_each(|value| request[name] = value);
            }
            if let Some(file) = secret_file {
                request["secret"] = super::policy::read(&file)?.trim().into();
            }
            let new: NewWebhook = ctx.client.post("/api/v1/cluster/webhooks", request).await?;
            let id = &new.id;
            ctx.output.show_native(&new, || match new.secret.as_str() {
                "" if events.is_empty() => format!(
                    "Webhook {id} created, without events for findings, offline nodes and expiring keys (--events all includes \
                     them). Test it with: hsraft cluster webhooks test {id}\n"
                ),
                "" => format!("Webhook {id} created. Test it with: hsraft cluster webhooks test {id}\n"),
                secret => format!("Webhook {id} created. Its secret, shown only once:\n{secret}\n"),
            })
        }
        WebhookCommand::Test { id } => {
            let path = format!("/api/v1/cluster/webhooks/{}/test", escape(&id));
            let tried: Tried = ctx.client.post(&path, json!({})).await?;
            ctx.output
                .show_native(&tried, || format!("Webhook {id} received the test event: status {}\n", tried.status))
        }
        WebhookCommand::Delete { id } => {
            ctx.client.delete::<Value>(&format!("/api/v1/cluster/webhooks/{}", escape(&id))).await?;
            ctx.output.done("Webhook deleted")
        }
    }
}

fn describe_events(events: &[String]) -> String {
    match events {
        [] => "default".into(),
        _ if events.iter().map(String::as_str).eq(Webhook::all_events()) => "all".into(),
        _ => events.join(", "),
    }
}

fn describe_filters(row: &WebhookInfo) -> String {
    let filters = [
        (!row.tags.is_empty()).then(|| row.tags.join(", ")),
        (row.min_offline_secs > 0).then(|| format!("offline for {}", span(row.min_offline_secs * 1000))),
        (row.min_severity != Default::default()).then(|| format!("from {}", row.min_severity.name())),
        (!row.language.is_english()).then(|| "in Chinese".to_owned()),
    ];
    let filters = Vec::from_iter(filters.into_iter().flatten());
    if filters.is_empty() { String::new() } else { format!(" ({})", filters.join("; ")) }
}
