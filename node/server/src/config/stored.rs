//! The cluster's stored settings as a configuration file, so that `settings set` has the same reader as a file.

use std::collections::BTreeMap;

use admin::settings::values::{self, DERP_OVERRIDES, SETTINGS, key_of};
use serde_json::{Map, Value};
use state_machine::{Settings, StoredOption};

use super::{ConfigProblem, document::Document, keys, oidc, replicated::of_file, settings, yaml};

const OVERRIDE: &str = "dns.override_local_dns";

/// The settings with new values, and warnings. [Options](super::overlay) among the values are left to the caller.
pub fn with_values(current: &Settings, new: &BTreeMap<String, String>) -> Result<(Settings, Vec<String>), String> {
    let mut new = BTreeMap::from_iter(new.iter().map(|(key, value)| (key.to_ascii_lowercase(), value)));
    let mut current = current.clone();
    // The first provider comes with the default rules.
    if current.oidc.is_none() && new.get(StoredOption::ISSUER).is_some_and(|issuer| !issuer.trim().is_empty()) {
        current.oidc = read(&as_file(&current))?.0.oidc;
    }
    new.retain(|key, _| super::overlay::group_of(key).is_none());
    let current = &current;
    let mut file = as_file(current);
    let old = read(&file)?.1;
    // As in a file, it follows the name servers unless it was switched off.
    let follows =
        new.contains_key("dns.nameservers.global") && (current.override_local_dns || current.nameservers.is_empty());
    if follows {
        file.insert(OVERRIDE.into(), Value::Null);
    }
    for (key, value) in &new {
        let slot = file.get_mut(key).ok_or_else(|| not_a_setting(key))?;
        *slot = if value.trim().is_empty() { Value::Null } else { value.as_str().into() };
    }
    if file["prefixes.v4"].is_null() && file["prefixes.v6"].is_null() {
        return Err("a tailnet needs prefixes.v4 or prefixes.v6; set the other one first".into());
    }
    let (settings, document) = read(&file)?;
    // The API accepts some values that a file may not have; they must not block other changes.
    let added = |now: &[ConfigProblem], before: &[ConfigProblem]| {
        Vec::from_iter(now.iter().filter(|it| !before.contains(it)).map(|it| it.text.clone()))
    };
    if let Some(error) = added(&document.errors, &old.errors).into_iter().next() {
        return Err(error);
    }
    let is_meant = |name: &str| new.contains_key(key_of(name)) || (follows && name == OVERRIDE);
    Ok((values::merged(current, &settings, &is_meant), added(&document.warnings, &old.warnings)))
}

/// The text that `init` has written, with the settings of a restored cluster. `written` are those of the text.
pub fn with_restored(text: &str, written: &Settings, restored: &Settings) -> String {
    // These depend on the host, or on keys that the cluster does not store.
    let is_taken = |key: &str| !key.starts_with("oidc.") && !["server_url", "cluster.cert_dns.mode"].contains(&key);
    let (written, mut wanted) = (as_file(written), as_file(restored));
    // A prefix that is left out is off, and name servers override the local ones by default.
    let is_needed = |key: &str| key.starts_with("prefixes.v") || key == OVERRIDE;
    wanted
        .retain(|key, value| is_taken(key) && !value.is_null() && (written.get(key) != Some(value) || is_needed(key)));
    let mut file = api::yaml::parse_file(text).unwrap_or_default();
    for (key, value) in wanted {
        yaml::put(&mut file, &key, yaml_serde::to_value(value).unwrap_or_default());
    }
    let comments = text.split_inclusive('\n').take_while(|line| line.starts_with('#'));
    String::from_iter(comments) + &yaml_serde::to_string(&file).unwrap_or_default()
}

/// By dotted key.
pub fn as_file(settings: &Settings) -> Map<String, Value> {
    let keys = SETTINGS.iter().filter(|it| it.key != DERP_OVERRIDES);
    keys.filter_map(|it| Some((it.key.to_owned(), it.value(settings)?))).collect()
}

fn read(file: &Map<String, Value>) -> Result<(Settings, Document), String> {
    let mut file = file.clone();
    // The rules are read only beside a provider.
    file.extend([("oidc.issuer".into(), "https://idp.invalid".into()), ("oidc.client_id".into(), "hsraft".into())]);
    let mut document = Document::read(&Value::Object(file).to_string(), "", &BTreeMap::new()).map_err(|it| it.text)?;
    let oidc = oidc::read(&mut document, &BTreeMap::new(), &|_| None).as_ref().map(of_file);
    Ok((Settings { oidc, ..settings::read(&mut document, &|_| None) }, document))
}

fn not_a_setting(key: &str) -> String {
    let key = &key[..key.floor_char_boundary(100)];
    match (keys::find(key), keys::nearest(key)) {
        (Some(keys::KnownKey::Read(it)), _) if it.scope == keys::Scope::Cluster && key.starts_with("oidc.") => {
            format!("{key} needs an identity provider; set oidc.issuer and oidc.client_id in the same command")
        }
        (Some(keys::KnownKey::Read(it)), _) if it.change == keys::Change::Restart => {
            format!("{key} can be set only in the configuration file; edit that, then run: hsraft member restart")
        }
        (Some(_), _) => {
            format!("{key} can be set only in the configuration file; edit that, then run: hsraft settings reload")
        }
        (None, Some(nearest)) => format!("unknown key {key:?}; did you mean {nearest}?"),
        (None, None) => format!("unknown key {key:?}; see: hsraft settings list"),
    }
}
