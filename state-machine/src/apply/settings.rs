//! Settings that all members share.

use std::collections::BTreeMap;

use super::{Feature, check_text, invalid, not_found};
use crate::{
    Reason, allocate, dns_names,
    model::*,
    names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// So that the longest node name, a dot and the domain are a valid DNS name (RFC 1035: 253 visible bytes).
const BASE_DOMAIN_BYTES_MAX: usize = 253 - names::LABEL_BYTES_MAX - 1;

const LIST_MAX: usize = 4_096;
const OPTIONS_MAX: usize = 128;
const OPTION_BYTES_MAX: usize = 4_096;

impl State {
    /// Changes the settings if they are still those that the author has read.
    pub(super) fn replace_settings(&mut self, seen: &Settings, settings: Settings) -> CommandResult {
        if **self.settings() != *seen {
            return Err(Refusal::Changed { what: ObjectKind::Settings });
        }
        self.apply_settings(settings)
    }

    pub(super) fn record_file_settings(&mut self, id: MemberId, file_hashes: BTreeMap<String, u64>) -> CommandResult {
        let member = self.member(id).cloned().ok_or_else(|| not_found(ObjectKind::Member, id))?;
        if file_hashes.len() > LIST_MAX {
            return Err(invalid(ObjectKind::Settings, reason::too_many_settings(LIST_MAX)));
        }
        if member.file_hashes == file_hashes {
            return Ok(Outcome::Unchanged);
        }
        self.put_member(Member { file_hashes, ..(*member).clone() });
        Ok(Outcome::Done)
    }

    pub(super) fn apply_settings(&mut self, settings: Settings) -> CommandResult {
        if **self.settings() == settings {
            return Ok(Outcome::Unchanged);
        }
        check_settings(&settings, self.feature_level())?;
        dns_names::configured_labels(&settings).try_for_each(|label| self.check_not_a_service(&label))?;
        self.put_settings(settings);
        Ok(Outcome::Done)
    }
}

pub(super) fn check_settings(settings: &Settings, level: u32) -> Result<(), Refusal> {
    let refuse = |why: Reason| Err(invalid(ObjectKind::Settings, why));
    if settings.prefix_v4.is_none() && settings.prefix_v6.is_none() {
        return refuse(reason::prefix_missing());
    }
    if let Some(prefix) = settings.prefix_v4 {
        let whole: ipnet::Ipv4Net = allocate::CGNAT.parse().expect("a prefix");
        if !whole.contains(&prefix) {
            return refuse(reason::prefix_v4_outside(prefix, whole));
        }
        if prefix.prefix_len() > 30 || prefix != prefix.trunc() {
            return refuse(reason::prefix_v4_length(prefix, whole));
        }
    }
    if let Some(prefix) = settings.prefix_v6 {
        let whole: ipnet::Ipv6Net = allocate::ULA.parse().expect("a prefix");
        if !whole.contains(&prefix) {
            return refuse(reason::prefix_v6_outside(prefix, whole));
        }
        if prefix.prefix_len() > 126 || prefix != prefix.trunc() {
            return refuse(reason::prefix_v6_length(prefix, whole));
        }
    }
    if !settings.base_domain.is_empty() {
        let takes_underscores = level >= Feature::UnderscoresInBaseDomain.level();
        // An underscore is then allowed wherever a letter is.
        if !(takes_underscores && names::check_domain(&settings.base_domain.replace('_', "u")).is_ok()) {
            names::check_domain(&settings.base_domain)
                .map_err(|why| invalid(ObjectKind::Settings, reason::in_base_domain().because(why)))?;
        }
        if settings.base_domain.len() > BASE_DOMAIN_BYTES_MAX {
            return refuse(reason::base_domain_too_long(BASE_DOMAIN_BYTES_MAX));
        }
    }
    if !settings.node_certificates.is_off() {
        let longest = BASE_DOMAIN_BYTES_MAX - TextRecord::PREFIX.len();
        if settings.base_domain.is_empty() || settings.base_domain.len() > longest {
            return refuse(reason::base_domain_for_certificates(longest));
        }
    }
    check_text(ObjectKind::Settings, "server_url", &settings.server_url, 512)?;
    // Pages make links of these.
    for (key, link) in
        [("policy.external_link", &settings.policy_external_link), ("clients.download_url", &settings.download_url)]
    {
        check_text(ObjectKind::Settings, key, link, 512)?;
        if !link.is_empty() && !["https://", "http://"].iter().any(|scheme| link.starts_with(scheme)) {
            return refuse(reason::link_syntax(key));
        }
    }
    check_text(ObjectKind::Settings, "node.tagged_name_pattern", &settings.tagged_name_pattern, 512)?;
    if settings.options.len() > OPTIONS_MAX {
        return refuse(reason::too_many_settings(OPTIONS_MAX));
    }
    for (key, value) in &settings.options {
        check_text(ObjectKind::Settings, "key", key, 64)?;
        match value {
            StoredOption::Text(text) => check_text(ObjectKind::Settings, key, text, OPTION_BYTES_MAX)?,
            StoredOption::Sealed(secret) if secret.nonce.len() + secret.ciphertext.len() > OPTION_BYTES_MAX => {
                return refuse(reason::secret_too_long(key, OPTION_BYTES_MAX));
            }
            StoredOption::Sealed(_) => {}
        }
    }
    let lists = [
        ("dns.nameservers.global", settings.nameservers.len()),
        ("dns.nameservers.split", settings.split_dns.len()),
        ("dns.search_domains", settings.search_domains.len()),
        ("dns.extra_records", settings.extra_records.len()),
        ("dns.extra_records (CNAME)", settings.dns_aliases.len()),
        ("dns.nameservers", settings.with_exit_node.values().map(|servers| servers.len() + 1).sum()),
    ];
    if let Some((name, length)) = lists.into_iter().find(|(_, length)| *length > LIST_MAX) {
        return refuse(reason::list_too_long(name, length, LIST_MAX));
    }
    let split = settings.split_dns.iter().flat_map(|(suffix, resolvers)| std::iter::once(suffix).chain(resolvers));
    let beside = settings.with_exit_node.iter().flat_map(|(suffix, servers)| std::iter::once(suffix).chain(servers));
    let records = settings.extra_records.iter().map(|record| &record.name);
    for text in settings.nameservers.iter().chain(&settings.search_domains).chain(split).chain(beside).chain(records) {
        check_text(ObjectKind::Settings, "dns entry", text, 512)?;
    }
    if let Some(rules) = &settings.oidc {
        let allowed =
            [&rules.allowed_domains, &rules.allowed_groups, &rules.allowed_users, &rules.scope].into_iter().flatten();
        let allowed = allowed.chain([&rules.username_claim, &rules.groups_claim]);
        for text in allowed.chain(rules.roles().into_iter().flat_map(|(_, people)| people)) {
            check_text(ObjectKind::Settings, "oidc entry", text, 512)?;
        }
    }
    for version in [&settings.latest_client, &settings.secure_client] {
        check_text(ObjectKind::Settings, "auto_update version", version, 64)?;
    }
    for name in settings.dns_aliases.iter().flat_map(|(name, target)| [name, target]) {
        check_text(ObjectKind::Settings, "dns entry", name, 253)?;
        if name.split('.').any(str::is_empty)
            || name.contains(|c: char| !c.is_ascii_graphic() || c.is_ascii_uppercase())
        {
            return refuse(reason::alias_syntax(name));
        }
    }
    for record in &settings.extra_records {
        let fits = match record.kind.as_str() {
            "A" => record.value.is_ipv4(),
            "AAAA" => record.value.is_ipv6(),
            _ => false,
        };
        if !fits {
            return refuse(reason::record_type(&record.name, &record.kind, record.value));
        }
    }
    Ok(())
}
