//! `dns`: the settings below `dns`, and the extra records.

use std::{collections::BTreeMap, net::IpAddr};

use api::{
    problem::{Problem, exit},
    settings::SettingList,
};
use clap::Subcommand;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use state_machine::codes;

use crate::{
    CommandContext,
    settings::{self, Preview, SettingsCommand},
    table::Table,
};

const RECORDS: &str = "/api/v1/cluster/dns/records";
const PREFIX: &str = "dns.";

/// What can be done with DNS.
#[derive(Debug, Subcommand)]
pub enum DnsCommand {
    /// Show the DNS settings and the extra records
    #[command(aliases = ["list", "ls"], after_help = "Example:\n  hsraft dns show")]
    Show,
    /// Change a DNS setting
    #[command(
        after_help = "Examples:\n  hsraft dns set nameservers.global '[10.0.0.53]'\n  hsraft dns set base_domain ts.example.com --dry-run"
    )]
    Set {
        /// Configuration key below dns, such as nameservers.global
        key: String,
        /// New value, as in the configuration file; an empty value removes the key
        value: String,
        #[command(flatten)]
        preview: Preview,
    },
    /// Add an address record, or an alias for a node or another record
    #[command(after_help = "Examples:\n  hsraft dns add grafana 100.64.0.10\n  hsraft dns add postgres db1")]
    Add {
        /// Name of the record or alias
        name: String,
        /// IP address, or the name that the alias points to
        target: String,
    },
    /// Remove the records or the alias with a name
    #[command(aliases = ["rm", "delete"], after_help = "Example:\n  hsraft dns remove grafana")]
    Remove {
        /// Name of the record or alias
        name: String,
        /// Remove only the record with this address
        #[arg(value_name = "ADDRESS")]
        value: Option<IpAddr>,
    },
}

#[derive(Deserialize, Serialize)]
struct Record {
    name: String,
    value: IpAddr,
}

#[derive(Deserialize, Serialize)]
struct Records {
    records: Vec<Record>,
    #[serde(default)]
    aliases: BTreeMap<String, String>,
}

pub async fn run(command: DnsCommand, ctx: &CommandContext) -> Result<i32, Problem> {
    let (change, message) = match command {
        DnsCommand::Show => return show(ctx).await.map(|()| exit::OK),
        DnsCommand::Set { key, value, preview } => {
            let key = format!("{PREFIX}{}", key.strip_prefix(PREFIX).unwrap_or(&key));
            return settings::run(SettingsCommand::Set { key, value, more: Vec::new(), preview }, ctx).await;
        }
        DnsCommand::Add { name, target } => addition(name, &target)?,
        DnsCommand::Remove { name, value } => removal(ctx.client.get(RECORDS).await?, &name, value)?,
    };
    ctx.client.patch::<Records>(RECORDS, change).await?;
    ctx.output.done(message).map(|()| exit::OK)
}

async fn show(ctx: &CommandContext) -> Result<(), Problem> {
    let list: SettingList = ctx.client.get(settings::PATH).await?;
    let shown = list.settings.into_iter().filter_map(|it| Some((it.key.strip_prefix(PREFIX)?.to_owned(), it.value)));
    let values: BTreeMap<String, Value> = shown.filter(|(key, _)| key != "extra_records").collect();
    let Records { records, aliases } = ctx.client.get(RECORDS).await?;
    ctx.output.show_native(&json!({ "settings": values, "records": records, "aliases": aliases }), || {
        let mut keys = Table::new(["Key", "Value"]);
        for (key, value) in &values {
            keys.row([key.clone(), settings::text(value)]);
        }
        let mut names = Table::new(["Name", "Type", "Value"]);
        for Record { name, value } in &records {
            names.row([name.clone(), if value.is_ipv4() { "A" } else { "AAAA" }.into(), value.to_string()]);
        }
        for (name, target) in &aliases {
            names.row([name.clone(), "CNAME".into(), target.clone()]);
        }
        format!("{}\n{}", keys.render(), names.render())
    })
}

fn addition(name: String, target: &str) -> Result<(Value, &'static str), Problem> {
    match target.parse() {
        Ok(value) => Ok((json!({ "add": [Record { name, value }] }), "Record added")),
        // A mistyped address must not become an alias.
        Err(_) if target.contains(':') || (target.contains('.') && !target.contains(char::is_alphabetic)) => {
            let why = format!("{target:?} is not an IP address; give an address such as 100.64.0.7, or a name");
            Err(Problem::of(&codes::USAGE, why).exiting(exit::USAGE))
        }
        Err(_) => Ok((json!({ "aliases": { name: target } }), "Alias added")),
    }
}

fn removal(current: Records, name: &str, address: Option<IpAddr>) -> Result<(Value, &'static str), Problem> {
    let is_named = |other: &str| other.trim_end_matches('.').eq_ignore_ascii_case(name.trim_end_matches('.'));
    let mut records = current.records;
    records.retain(|it| is_named(&it.name) && address.is_none_or(|address| address == it.value));
    match current.aliases.into_keys().find(|alias| is_named(alias) && address.is_none()) {
        _ if !records.is_empty() => Ok((json!({ "remove": records }), "Record removed")),
        Some(alias) => Ok((json!({ "aliases": { alias: null } }), "Alias removed")),
        None => Err(Problem::of(&codes::NOT_FOUND, format!("no such record or alias: {name}; see: hsraft dns show"))),
    }
}
