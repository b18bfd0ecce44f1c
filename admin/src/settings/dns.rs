//! Name servers and search domains: settings all members share.
//!
//! A reload or a restart applies only what was edited in that member's file.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use axum::{Extension, Json as Reply, http::HeaderMap};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use state_machine::{Command, Settings, State};

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Query, RequiredJson, Shared, agent},
    signature::Written,
    status::ApiError,
};

type Split = BTreeMap<String, Vec<String>>;

/// Changes the current settings, with retries on concurrent changes.
pub(super) async fn change(
    api: &Api,
    caller: &Caller,
    edit: impl Fn(&mut Settings) -> Result<(), ApiError>,
) -> Result<Settings, ApiError> {
    let compute = |state: &State| {
        let seen = (**state.settings()).clone();
        let mut settings = seen.clone();
        edit(&mut settings)?;
        // Local names win over the servers' only while there are servers.
        settings.override_local_dns &= !settings.nameservers.is_empty();
        forget_gone(&mut settings);
        Ok((Command::ReplaceSettings { seen: Box::new(seen), settings: Box::new(settings) }, None))
    };
    api.propose_computed(caller, compute).await?;
    Ok((**api.written().settings()).clone())
}

/// Keeps the exit node setting of the servers that remain.
fn forget_gone(settings: &mut Settings) {
    let Settings { nameservers, split_dns, with_exit_node, .. } = settings;
    with_exit_node.retain(|suffix, beside| {
        let servers = if suffix.is_empty() { Some(&*nameservers) } else { split_dns.get(suffix) };
        beside.retain(|server| servers.is_some_and(|servers| servers.contains(server)));
        !beside.is_empty()
    });
}

fn server(text: &str) -> Result<String, ApiError> {
    let text = text.trim();
    match text.parse::<IpAddr>().is_ok() || text.starts_with("https://") {
        true => Ok(text.to_owned()),
        false => Err(ApiError::invalid(format!("{text:?} is not a name server: use an IP address or an https:// URL"))),
    }
}

fn servers(texts: &[String]) -> Result<Vec<String>, ApiError> {
    texts.iter().map(|text| server(text)).collect()
}

pub(super) fn domain(text: &str) -> Result<String, ApiError> {
    let name = text.trim().trim_matches('.').to_ascii_lowercase();
    let fits = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    match name.len() <= 253 && name.split('.').all(fits) {
        true => Ok(name),
        false => Err(ApiError::invalid(format!("{text:?} is not a domain; use a name such as corp.example.com"))),
    }
}

fn split_of(request: &BTreeMap<String, Option<Vec<String>>>) -> Result<Split, ApiError> {
    let mut split = Split::new();
    for (name, servers_of) in request {
        if let Some(list) = servers_of.as_deref().filter(|list| !list.is_empty())
            && split.insert(domain(name)?, servers(list)?).is_some()
        {
            return Err(ApiError::invalid(format!("{name:?} is given twice, in different spellings; keep one")));
        }
    }
    Ok(split)
}

/// Name servers.
#[derive(Deserialize, Serialize, JsonSchema)]
pub struct Nameservers {
    dns: Vec<String>,
    /// In a request it must be the current value; `dns/preferences` changes it.
    #[serde(rename = "magicDNS", default, skip_serializing_if = "Option::is_none")]
    magic_dns: Option<bool>,
}

fn nameservers_reply(settings: &Settings) -> Reply<Nameservers> {
    Reply(Nameservers { dns: settings.nameservers.clone(), magic_dns: Some(settings.magic_dns) })
}

/// `GET dns/nameservers`. Tailscale's Go library fails on a field that is no list, so its programs get no `magicDNS`;
/// scripts may rely on that field.
pub async fn nameservers(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    query: Query,
) -> Result<Reply<Nameservers>, ApiError> {
    let Reply(all) = nameservers_reply(api.read(&query).await?.settings());
    Ok(Reply(Nameservers { magic_dns: all.magic_dns.filter(|_| !agent::is_go_library(&headers)), ..all }))
}

/// `POST dns/nameservers`.
pub async fn set_nameservers(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    RequiredJson(request): RequiredJson<Nameservers>,
) -> Result<Reply<Nameservers>, ApiError> {
    let list = servers(&request.dns)?;
    Ok(nameservers_reply(
        &change(&api, &caller, |settings| {
            if request.magic_dns.is_some_and(|wanted| wanted != settings.magic_dns) {
                return Err(ApiError::invalid("magicDNS cannot be changed here; omit it, and use dns/preferences"));
            }
            settings.nameservers = list.clone();
            Ok(())
        })
        .await?,
    ))
}

/// Search domains.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SearchPaths {
    search_paths: Vec<String>,
}

/// `GET dns/searchpaths`.
pub async fn search_paths(Shared(api): Shared<Api>, query: Query) -> Result<Reply<SearchPaths>, ApiError> {
    Ok(Reply(SearchPaths { search_paths: api.read(&query).await?.settings().search_domains.clone() }))
}

/// `POST dns/searchpaths`.
pub async fn set_search_paths(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    RequiredJson(request): RequiredJson<SearchPaths>,
) -> Result<Reply<SearchPaths>, ApiError> {
    let list = request.search_paths.iter().map(|name| domain(name)).collect::<Result<Vec<_>, _>>()?;
    let settings = change(&api, &caller, |settings| {
        settings.search_domains = list.clone();
        Ok(())
    })
    .await?;
    Ok(Reply(SearchPaths { search_paths: settings.search_domains }))
}

/// `GET dns/split-dns`.
pub async fn split(Shared(api): Shared<Api>, query: Query) -> Result<Reply<Split>, ApiError> {
    Ok(Reply(api.read(&query).await?.settings().split_dns.clone()))
}

/// `PUT dns/split-dns`: all of it.
pub async fn set_split(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    RequiredJson(request): RequiredJson<BTreeMap<String, Option<Vec<String>>>>,
) -> Result<Reply<Split>, ApiError> {
    let all = split_of(&request)?;
    Ok(Reply(
        change(&api, &caller, |settings| {
            settings.split_dns = all.clone();
            Ok(())
        })
        .await?
        .split_dns,
    ))
}

/// `PATCH dns/split-dns`: changes these domains; one without servers is removed.
pub async fn change_split(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<BTreeMap<String, Option<Vec<String>>>>,
) -> Result<Reply<Split>, ApiError> {
    let some = split_of(&request)?;
    let named = request.keys().map(|name| domain(name)).collect::<Result<Vec<_>, _>>()?;
    let edit = |settings: &mut Settings| {
        settings.split_dns.retain(|name, _| !named.contains(name));
        settings.split_dns.extend(some.clone());
        Ok(())
    };
    Ok(Reply(change(&api, &caller, edit).await?.split_dns))
}

/// Whether MagicDNS is enabled.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "MagicDnsPreference")]
pub struct Preferences {
    #[serde(rename = "magicDNS")]
    magic_dns: bool,
}

/// `GET dns/preferences`.
pub async fn preferences(Shared(api): Shared<Api>, query: Query) -> Result<Reply<Preferences>, ApiError> {
    Ok(Reply(Preferences { magic_dns: api.read(&query).await?.settings().magic_dns }))
}

/// `POST dns/preferences`.
pub async fn set_preferences(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    RequiredJson(request): RequiredJson<Preferences>,
) -> Result<Reply<Preferences>, ApiError> {
    let settings = change(&api, &caller, |settings| {
        settings.magic_dns = request.magic_dns;
        Ok(())
    })
    .await?;
    Ok(Reply(Preferences { magic_dns: settings.magic_dns }))
}

/// A name server.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
struct Resolver {
    address: String,
    /// Whether the name server is also used while a node uses an exit node.
    use_with_exit_node: bool,
}

/// The complete DNS configuration.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DnsConfiguration {
    nameservers: Vec<Resolver>,
    #[serde(rename = "splitDNS")]
    split_dns: BTreeMap<String, Vec<Resolver>>,
    search_paths: Vec<String>,
    preferences: DnsPreferences,
}

/// The new DNS configuration. `null` is accepted for empty fields.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SetDnsRequest {
    nameservers: Option<Vec<Resolver>>,
    #[serde(rename = "splitDNS")]
    split_dns: Option<BTreeMap<String, Option<Vec<Resolver>>>>,
    search_paths: Option<Vec<String>>,
    preferences: Option<DnsPreferences>,
}

/// The DNS preferences.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
struct DnsPreferences {
    #[serde(rename = "overrideLocalDNS")]
    override_local_dns: bool,
    #[serde(rename = "magicDNS")]
    magic_dns: bool,
}

fn whole(settings: &Settings) -> Reply<DnsConfiguration> {
    let resolvers = |suffix: &str, list: &[String]| -> Vec<Resolver> {
        let resolver = |address: &String| Resolver {
            address: address.clone(),
            use_with_exit_node: settings.is_asked_with_exit_node(suffix, address),
        };
        list.iter().map(resolver).collect()
    };
    Reply(DnsConfiguration {
        nameservers: resolvers("", &settings.nameservers),
        split_dns: settings.split_dns.iter().map(|(name, list)| (name.clone(), resolvers(name, list))).collect(),
        search_paths: settings.search_domains.clone(),
        preferences: DnsPreferences { override_local_dns: settings.override_local_dns, magic_dns: settings.magic_dns },
    })
}

/// `GET dns/configuration`.
pub async fn configuration(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    query: Query,
) -> Result<Written<Reply<DnsConfiguration>>, ApiError> {
    let all = whole(api.read(&query).await?.settings());
    if !agent::is_terraform(&headers) {
        return Ok(Written::by(all));
    }
    // As Tailscale answers: without empty lists.
    let Value::Object(mut fields) = json!(all.0) else { unreachable!("it is a struct") };
    fields.retain(|_, value| *value != json!([]) && *value != json!({}));
    Ok(Written::by(Reply(fields)))
}

/// `POST dns/configuration`: all of it; what is left out becomes empty.
pub async fn set_configuration(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    RequiredJson(request): RequiredJson<SetDnsRequest>,
) -> Result<Reply<DnsConfiguration>, ApiError> {
    let (global, split) = (request.nameservers.unwrap_or_default(), request.split_dns.unwrap_or_default());
    let mut with_exit_node: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut note = |suffix: &str, list: &[Resolver]| -> Result<(), ApiError> {
        for one in list.iter().filter(|one| one.use_with_exit_node) {
            with_exit_node.entry(suffix.to_owned()).or_default().insert(server(&one.address)?);
        }
        Ok(())
    };
    note("", &global)?;
    for (name, list) in &split {
        note(&domain(name)?, list.as_deref().unwrap_or_default())?;
    }
    let addresses = |list: Vec<Resolver>| list.into_iter().map(|one| one.address).collect::<Vec<_>>();
    let list = servers(&addresses(global))?;
    let split = split_of(&split.into_iter().map(|(name, list)| (name, list.map(addresses))).collect())?;
    let search = request.search_paths.unwrap_or_default();
    let search = search.iter().map(|name| domain(name)).collect::<Result<Vec<_>, _>>()?;
    let DnsPreferences { override_local_dns, magic_dns } = request.preferences.unwrap_or_default();
    if override_local_dns && list.is_empty() {
        return Err(ApiError::invalid("overrideLocalDNS needs at least one name server"));
    }
    let edit = |settings: &mut Settings| {
        settings.nameservers = list.clone();
        settings.split_dns = split.clone();
        settings.search_domains = search.clone();
        settings.override_local_dns = override_local_dns;
        settings.magic_dns = magic_dns;
        settings.with_exit_node = with_exit_node.clone();
        Ok(())
    };
    Ok(whole(&change(&api, &caller, edit).await?))
}
