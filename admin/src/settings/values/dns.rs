//! The settings that span several stored fields: name servers and extra records.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use state_machine::Settings;

use super::{Entries, Selection, whole};

pub fn global(settings: &Settings) -> Entries {
    whole(servers(settings, "", &settings.nameservers))
}

pub fn copy_global(to: &mut Settings, from: &Settings, is_meant: Selection<'_>) {
    if is_meant("") {
        to.nameservers.clone_from(&from.nameservers);
        copy(&mut to.with_exit_node, &from.with_exit_node, &str::is_empty);
    }
}

pub fn split(settings: &Settings) -> Entries {
    settings.split_dns.iter().map(|(suffix, list)| (suffix.clone(), servers(settings, suffix, list))).collect()
}

pub fn copy_split(to: &mut Settings, from: &Settings, is_meant: Selection<'_>) {
    copy(&mut to.split_dns, &from.split_dns, is_meant);
    copy(&mut to.with_exit_node, &from.with_exit_node, &|suffix| !suffix.is_empty() && is_meant(suffix));
}

/// The order of the records is no edit.
pub fn records(settings: &Settings) -> Entries {
    let addresses = settings.extra_records.iter().map(|it| (&it.name, it.kind.as_str(), it.value.to_string()));
    let aliases = settings.dns_aliases.iter().map(|(name, target)| (name, "CNAME", target.clone()));
    let mut by_name = BTreeMap::<String, Vec<Value>>::new();
    for (name, kind, value) in BTreeSet::from_iter(addresses.chain(aliases)) {
        by_name.entry(name.clone()).or_default().push(json!({ "name": name, "type": kind, "value": value }));
    }
    by_name.into_iter().map(|(name, records)| (name, records.into())).collect()
}

pub fn copy_records(to: &mut Settings, from: &Settings, is_meant: Selection<'_>) {
    to.extra_records.retain(|record| !is_meant(&record.name));
    to.extra_records.extend(from.extra_records.iter().filter(|record| is_meant(&record.name)).cloned());
    copy(&mut to.dns_aliases, &from.dns_aliases, is_meant);
}

fn servers(settings: &Settings, suffix: &str, list: &[String]) -> Value {
    let server = |address: &String| match settings.is_asked_with_exit_node(suffix, address) {
        true => json!({ "address": address, "use_with_exit_node": true }),
        false => json!(address),
    };
    list.iter().map(server).collect()
}

fn copy<T: Clone>(to: &mut BTreeMap<String, T>, from: &BTreeMap<String, T>, is_meant: Selection<'_>) {
    to.retain(|name, _| !is_meant(name));
    to.extend(from.iter().filter(|(name, _)| is_meant(name)).map(|(name, value)| (name.clone(), value.clone())));
}
