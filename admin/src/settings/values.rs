//! The stored settings under the keys, and in the notation, of the configuration file.
//!
//! An *entry* is what changes as a whole: a setting, or one name in the extra records or in split DNS.

mod dns;

use std::collections::{BTreeMap, BTreeSet};

use api::settings::SettingChange;
use serde_json::{Value, json};
use state_machine::{NodeCertificateMode, Settings};

pub const RECORDS: &str = "dns.extra_records";
pub const SPLIT_DNS: &str = "dns.nameservers.split";
pub const DERP_PATHS: &str = "derp.paths";
pub const DERP_OVERRIDES: &str = "derp.paths[with derp.urls]";

/// Values by name, such as `node.expiry` or `dns.extra_records[wiki]`.
pub type Entries = BTreeMap<String, Value>;

/// Selects entries, or the parts of one setting, by name.
pub type Selection<'a> = &'a dyn Fn(&str) -> bool;

pub struct Setting {
    pub key: &'static str,
    /// Its name in the audit log.
    pub field: &'static str,
    /// The only part of a plain value has an empty name.
    parts: fn(&Settings) -> Entries,
    /// From the second settings to the first.
    copy: fn(&mut Settings, &Settings, Selection<'_>),
}

macro_rules! setting {
    ($key:literal, $field:ident $(, $show:ident)?) => {
        Setting {
            key: $key,
            field: stringify!($field),
            parts: |it| whole(json!($($show)?(&it.$field))),
            copy: |to, from, is_meant| _ = is_meant("").then(|| to.$field.clone_from(&from.$field)),
        }
    };
}

macro_rules! rule {
    ($key:literal, $rule:ident, $field:literal $(, $show:ident)?) => {
        Setting {
            key: $key,
            field: $field,
            parts: |it| it.oidc.as_ref().map(|rules| whole(json!($($show)?(&rules.$rule)))).unwrap_or_default(),
            copy: |to, from, is_meant| {
                if let Some(rules) = from.oidc.as_ref().filter(|_| is_meant("")) {
                    to.oidc.get_or_insert_default().$rule.clone_from(&rules.$rule);
                }
            },
        }
    };
}

pub const SETTINGS: &[Setting] = &[
    setting!("server_url", server_url),
    setting!("prefixes.v4", prefix_v4),
    setting!("prefixes.v6", prefix_v6),
    setting!("prefixes.allocation", allocation),
    setting!("node.approval", node_approval),
    setting!("node.routes.selection", route_selection),
    setting!("node.expiry", node_expiry_secs, duration),
    setting!("node.ephemeral.inactivity_timeout", ephemeral_inactivity_secs, duration),
    setting!("node.tagged_name_pattern", tagged_name_pattern),
    setting!("clients.download_url", download_url),
    setting!("policy.managed_externally", policy_managed_externally),
    setting!("policy.external_link", policy_external_link),
    setting!("dns.magic_dns", magic_dns),
    setting!("dns.base_domain", base_domain),
    setting!("dns.override_local_dns", override_local_dns),
    setting!("dns.search_domains", search_domains),
    Setting { key: "dns.nameservers.global", field: "nameservers", parts: dns::global, copy: dns::copy_global },
    Setting { key: SPLIT_DNS, field: "split_dns", parts: dns::split, copy: dns::copy_split },
    Setting { key: RECORDS, field: "extra_records", parts: dns::records, copy: dns::copy_records },
    rule!("oidc.scope", scope, "oidc_scope"),
    rule!("oidc.email_verified_required", email_verified_required, "oidc_email_verified_required"),
    rule!("oidc.use_expiry_from_token", use_expiry_from_token, "oidc_use_expiry_from_token"),
    rule!("oidc.offboarding.enabled", offboarding, "oidc_offboarding"),
    rule!("oidc.offboarding.interval", offboarding_interval, "oidc_offboarding_interval_secs", interval),
    rule!("oidc.allowed_domains", allowed_domains, "oidc_allowed_domains"),
    rule!("oidc.allowed_groups", allowed_groups, "oidc_allowed_groups"),
    rule!("oidc.allowed_users", allowed_users, "oidc_allowed_users"),
    rule!("oidc.username_claim", username_claim, "oidc_username_claim"),
    rule!("oidc.groups_claim", groups_claim, "oidc_groups_claim"),
    rule!("oidc.console.owner", owner, "oidc_roles"),
    rule!("oidc.console.admin", admin, "oidc_roles"),
    rule!("oidc.console.network_admin", network_admin, "oidc_roles"),
    rule!("oidc.console.it_admin", it_admin, "oidc_roles"),
    rule!("oidc.console.read_only", auditor, "oidc_roles"),
    rule!("oidc.console.user", member, "oidc_roles"),
    setting!("logtail.enabled", logtail),
    setting!("taildrop.enabled", taildrop),
    setting!("auto_update.enabled", auto_update),
    setting!("auto_update.latest_version", latest_client),
    setting!("auto_update.secure_version", secure_client),
    setting!("randomize_client_port", randomize_client_port),
    setting!("presence.grace", presence_grace_secs, duration),
    setting!("presence.member_loss_grace", member_loss_grace_secs, duration),
    setting!("cluster.audit_rows", audit_rows),
    setting!("cluster.audit_retention", audit_retention_secs, duration),
    setting!("derp.server.last_resort", derp_last_resort),
    setting!("cluster.dial_plan", dial_plan),
    setting!("cluster.cert_dns.mode", node_certificates, certificate_mode),
    Setting {
        key: DERP_OVERRIDES,
        field: "derp_overrides",
        parts: |it| it.derp_overrides.as_ref().map(|regions| whole(json!(regions))).unwrap_or_default(),
        copy: |to, from, is_meant| _ = is_meant("").then(|| to.derp_overrides.clone_from(&from.derp_overrides)),
    },
];

impl Setting {
    /// None if the cluster does not use this setting.
    pub fn value(&self, settings: &Settings) -> Option<Value> {
        let mut parts = (self.parts)(settings);
        match self.key {
            RECORDS => Some(parts.values().filter_map(Value::as_array).flatten().cloned().collect()),
            SPLIT_DNS => Some(parts.into_iter().collect()),
            _ => parts.remove(""),
        }
    }

    fn entry_name(&self, part: &str) -> String {
        if part.is_empty() { self.key.to_owned() } else { format!("{}[{part}]", self.key) }
    }
}

/// The configuration key of an entry.
pub fn key_of(name: &str) -> &str {
    name.split_once('[').map_or(name, |(key, _)| key)
}

pub fn entries(settings: &Settings) -> Entries {
    let named =
        |it: &'static Setting| (it.parts)(settings).into_iter().map(|(part, value)| (it.entry_name(&part), value));
    SETTINGS.iter().flat_map(named).collect()
}

/// With the stored options, which no file changes.
pub fn all_entries(settings: &Settings) -> Entries {
    let options = settings.options.iter().map(|(key, value)| (key.clone(), json!(value.to_string())));
    entries(settings).into_iter().chain(options).collect()
}

/// The first settings, with some entries of the second.
pub fn merged(settings: &Settings, from: &Settings, is_meant: Selection<'_>) -> Settings {
    let mut merged = settings.clone();
    SETTINGS.iter().for_each(|it| (it.copy)(&mut merged, from, &|part| is_meant(&it.entry_name(part))));
    // Clients would have no resolver at all.
    merged.override_local_dns &= !merged.nameservers.is_empty();
    merged
}

pub fn changes(before: &Entries, after: &Entries) -> Vec<SettingChange> {
    let names =
        BTreeSet::from_iter(before.keys().chain(after.keys()).filter(|name| before.get(*name) != after.get(*name)));
    let of = |entries: &Entries, name| entries.get(name).cloned().unwrap_or_default();
    names
        .into_iter()
        .map(|name| SettingChange { key: name.clone(), before: of(before, name), after: of(after, name) })
        .collect()
}

fn whole(value: Value) -> Entries {
    [(String::new(), value)].into()
}

fn duration(secs: &u64) -> String {
    let unit =
        [(86_400, 'd'), (3_600, 'h'), (60, 'm')].into_iter().find(|(size, _)| *secs > 0 && secs.is_multiple_of(*size));
    let (size, unit) = unit.unwrap_or((1, 's'));
    format!("{}{unit}", secs / size)
}

fn interval(interval: &state_machine::CheckInterval) -> String {
    duration(&interval.0)
}

fn certificate_mode(mode: &NodeCertificateMode) -> &'static str {
    match mode {
        NodeCertificateMode::Off => "off",
        NodeCertificateMode::Answered => "answer",
        NodeCertificateMode::Updated => "update",
    }
}
