//! `/api/v1/cluster/dns/records`: extra records that MagicDNS answers (`dns.extra_records`).

use std::{collections::BTreeMap, net::IpAddr};

use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{Command, DnsRecord, Settings};

use super::dns::domain;
use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Query, Shared, StrictJson},
    status::ApiError,
};

/// An A or AAAA record, depending on the address family.
#[derive(Deserialize, Serialize, JsonSchema)]
struct ExtraRecord {
    /// A fully qualified name, such as `wiki.example.com`.
    name: String,
    /// An IPv4 or IPv6 address.
    value: String,
}

impl ExtraRecord {
    fn named(&self, name: String) -> Result<DnsRecord, ApiError> {
        let why =
            || format!("{:?} is not an IP address; a record must point to an address such as 100.64.0.7", self.value);
        let value: IpAddr = self.value.trim().parse().map_err(|_| ApiError::invalid(why()))?;
        Ok(DnsRecord { name, kind: if value.is_ipv4() { "A" } else { "AAAA" }.into(), value })
    }
}

/// A list of extra DNS records.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ExtraRecords {
    records: Vec<ExtraRecord>,
    /// The `CNAME` entries of the configuration: each name and the node or record that it points to.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(default)]
    aliases: BTreeMap<String, String>,
}

/// Records to remove and to add, in that order. Other records are kept, so concurrent changes do not overwrite each
/// other.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct ChangeRecordsRequest {
    remove: Vec<ExtraRecord>,
    add: Vec<ExtraRecord>,
    /// In place of `add` and `remove`: names, each with the node or record that it shall point to. Null removes an alias.
    aliases: BTreeMap<String, Option<String>>,
}

/// `GET /cluster/dns/records`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<ExtraRecords>, ApiError> {
    Ok(reply(api.read(&query).await?.settings()))
}

/// `PATCH /cluster/dns/records`.
pub(crate) async fn edit(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<ChangeRecordsRequest>,
) -> Result<Reply<ExtraRecords>, ApiError> {
    if !request.aliases.is_empty() {
        if !request.add.is_empty() || !request.remove.is_empty() {
            return Err(ApiError::invalid("change records and aliases in separate requests"));
        }
        api.propose_computed(&caller, |state| Ok((edit_aliases(state.settings(), &request.aliases)?, None))).await?;
        return Ok(reply(api.written().settings()));
    }
    let add = request.add.iter().map(|new| new.named(domain(&new.name)?)).collect::<Result<_, _>>()?;
    // Older versions stored names from a configuration file as written, so these are not validated.
    let remove = request.remove.iter().map(|old| old.named(old.name.trim().to_owned())).collect::<Result<_, _>>()?;
    let command = Command::EditDnsRecords { add, remove };
    api.propose(&caller, command).await?;
    Ok(reply(api.written().settings()))
}

fn edit_aliases(current: &Settings, aliases: &BTreeMap<String, Option<String>>) -> Result<Command, ApiError> {
    let mut settings = current.clone();
    for (name, target) in aliases {
        let name = domain(name)?;
        if target.is_some() && current.extra_records.iter().any(|record| record.name == name) {
            return Err(ApiError::invalid(format!("{name} has an address record; remove that first")));
        }
        match target {
            Some(target) if target.trim().parse::<IpAddr>().is_ok() => {
                return Err(ApiError::invalid(format!(
                    "an alias points to a name; for {target}, add an address record"
                )));
            }
            Some(target) => settings.dns_aliases.insert(name, domain(target)?),
            None => settings.dns_aliases.remove(&name),
        };
    }
    Ok(Command::ReplaceSettings { seen: Box::new(current.clone()), settings: Box::new(settings) })
}

fn reply(settings: &Settings) -> Reply<ExtraRecords> {
    let view = |record: &DnsRecord| ExtraRecord { name: record.name.clone(), value: record.value.to_string() };
    Reply(ExtraRecords {
        records: settings.extra_records.iter().map(view).collect(),
        aliases: settings.dns_aliases.clone(),
    })
}
