//! How the settings and the policy take access away.

use serde_json::Value;

use crate::{State, model::*};

/// False only if the later policy certainly allows all that the earlier one does: it has the same text but for further
/// rules, members of groups and tag owners.
pub(super) fn policy_may_be_narrower(earlier: &State, later: &State) -> bool {
    let document = |state: &State| policy::hujson::parse(&state.policy()?.text).ok();
    let (old, new) = match (document(earlier), document(later)) {
        (Some(Value::Object(old)), Some(Value::Object(new))) => (old, new),
        (None, Some(Value::Object(new))) if earlier.policy().is_none() => (Default::default(), new),
        _ => return earlier.policy().map(|it| &it.text) != later.policy().map(|it| &it.text),
    };
    let restricts = |state: &State| state.policy_in_force().is_some_and(policy::Policy::restricts);
    let is_kept = |section: &String| {
        let [old, new] = [&old, &new].map(|document| document.get(section).unwrap_or(&Value::Null));
        match section.to_ascii_lowercase().as_str() {
            "tests" | "sshtests" => true,
            "acls" | "grants" | "groups" | "tagowners" => is_part_of(old, new),
            _ => old == new,
        }
    };
    (restricts(later) && !restricts(earlier)) || !old.keys().chain(new.keys()).all(is_kept)
}

fn is_part_of(old: &Value, new: &Value) -> bool {
    match (old, new) {
        (Value::Null, _) => true,
        (Value::Array(old), Value::Array(new)) => {
            let new = std::collections::BTreeSet::from_iter(new.iter().map(Value::to_string));
            old.iter().all(|item| new.contains(&item.to_string()))
        }
        (Value::Object(old), _) => old.iter().all(|(name, list)| is_part_of(list, &new[name])),
        _ => old == new,
    }
}

/// The earlier settings with the restrictions of the later ones, and the keys that this changes.
pub(super) fn narrowed(old: &Settings, new: &Settings) -> (Settings, Vec<&'static str>) {
    // No wildcard, so that a new setting does not compile until it is decided whether it can take access away.
    #[rustfmt::skip]
    let Settings {
        node_approval, node_expiry_secs, taildrop, node_certificates, oidc, options: _, download_url: _, tagged_name_pattern: _,
        prefix_v4: _, prefix_v6: _, allocation: _, server_url: _, base_domain: _, magic_dns: _, override_local_dns: _,
        nameservers: _, split_dns: _, search_domains: _, extra_records: _, dns_aliases: _, ephemeral_inactivity_secs: _,
        presence_grace_secs: _, member_loss_grace_secs: _, randomize_client_port: _, logtail: _, dial_plan: _,
        derp_last_resort: _, audit_rows: _, audit_retention_secs: _, auto_update: _, latest_client: _, secure_client: _,
        with_exit_node: _, derp_overrides: _, route_selection: _, policy_managed_externally: _, policy_external_link: _,
    } = new;
    let (mut settings, mut keys) = (old.clone(), Vec::new());
    let expiry = [old.node_expiry_secs, *node_expiry_secs].into_iter().filter(|secs| *secs > 0).min();
    let certificates = if node_certificates.is_off() { *node_certificates } else { old.node_certificates };
    set(&mut keys, "node.approval", &mut settings.node_approval, old.node_approval || *node_approval);
    set(&mut keys, "node.expiry", &mut settings.node_expiry_secs, expiry.unwrap_or(0));
    set(&mut keys, "taildrop.enabled", &mut settings.taildrop, old.taildrop && *taildrop);
    set(&mut keys, "cluster.cert_dns.mode", &mut settings.node_certificates, certificates);
    // The earlier provider, or its secret, may have been replaced because it was not to be trusted.
    if old.provider_options() != new.provider_options() {
        keys.push(StoredOption::ISSUER);
        settings.options.retain(|key, _| !key.starts_with("oidc."));
        settings.options.extend(new.provider_options().into_iter().map(|(key, value)| (key.clone(), value.clone())));
    }
    match (&mut settings.oidc, oidc) {
        (Some(rules), Some(new)) => narrow_sign_in(rules, new, &mut keys),
        // Until the cluster stores rules, those of each member's file count.
        (rules @ None, Some(_)) => set(&mut keys, "oidc", rules, oidc.clone()),
        (_, None) => {}
    }
    (settings, keys)
}

fn narrow_sign_in(rules: &mut SignInRules, new: &SignInRules, keys: &mut Vec<&'static str>) {
    #[rustfmt::skip]
    let SignInRules {
        allowed_domains, allowed_groups, allowed_users, email_verified_required, scope, username_claim, groups_claim,
        use_expiry_from_token, offboarding, offboarding_interval, owner, admin, network_admin, it_admin, auditor, member,
    } = new;
    let in_both = |old: &[String], new: &[String]| Vec::from_iter(old.iter().filter(|it| new.contains(it)).cloned());
    for (key, old, new) in [
        ("oidc.allowed_domains", &mut rules.allowed_domains, allowed_domains),
        ("oidc.allowed_groups", &mut rules.allowed_groups, allowed_groups),
        ("oidc.allowed_users", &mut rules.allowed_users, allowed_users),
    ] {
        // An empty list allows everybody.
        if !new.is_empty() {
            set(keys, key, old, Some(in_both(old, new)).filter(|both| !both.is_empty()).unwrap_or_else(|| new.clone()));
        }
    }
    for (key, old, new) in [
        ("oidc.console.owner", &mut rules.owner, owner),
        ("oidc.console.admin", &mut rules.admin, admin),
        ("oidc.console.network_admin", &mut rules.network_admin, network_admin),
        ("oidc.console.it_admin", &mut rules.it_admin, it_admin),
        ("oidc.console.read_only", &mut rules.auditor, auditor),
    ] {
        set(keys, key, old, in_both(old, new));
    }
    let is_anybody = |list: &[String]| list.iter().any(|it| it == "*");
    if !is_anybody(member) {
        let both = if is_anybody(&rules.member) { member.clone() } else { in_both(&rules.member, member) };
        set(keys, "oidc.console.user", &mut rules.member, both);
    }
    for (key, old, new) in [
        ("oidc.email_verified_required", &mut rules.email_verified_required, email_verified_required),
        ("oidc.use_expiry_from_token", &mut rules.use_expiry_from_token, use_expiry_from_token),
        ("oidc.offboarding.enabled", &mut rules.offboarding, offboarding),
    ] {
        set(keys, key, old, *old || *new);
    }
    if offboarding_interval.0 < rules.offboarding_interval.0 {
        set(keys, "oidc.offboarding.interval", &mut rules.offboarding_interval, *offboarding_interval);
    }
    // They decide what the lists are compared with.
    set(keys, "oidc.scope", &mut rules.scope, scope.clone());
    set(keys, "oidc.username_claim", &mut rules.username_claim, username_claim.clone());
    set(keys, "oidc.groups_claim", &mut rules.groups_claim, groups_claim.clone());
}

fn set<T: PartialEq>(keys: &mut Vec<&'static str>, key: &'static str, field: &mut T, value: T) {
    if *field != value {
        keys.push(key);
        *field = value;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ApplyContext, Command, FEATURE_LEVEL};

    fn with_policy(text: Option<&str>) -> State {
        let member = Member { id: MemberId(1), name: "hs1".into(), feature_level: FEATURE_LEVEL, ..Member::default() };
        let found =
            Command::Found { cluster_id: "c".into(), member, settings: Settings::default(), secrets: Vec::new() };
        let policy = text.map(|text| Command::SetPolicy { text: text.into(), author: "test".into() });
        let mut state = State::default();
        for command in [found].into_iter().chain(policy) {
            state.apply(ApplyContext { at: Timestamp(1), revision: Revision(1) }, command).unwrap();
        }
        state
    }

    #[test]
    fn a_policy_is_a_revocation_unless_it_only_adds() {
        let policy = |group: &str, ports: &[u16], more: &str| {
            let rule = |port| format!(r#"{{"action": "accept", "src": ["group:a"], "dst": ["*:{port}"]}},"#);
            format!(
                r#"{{"groups": {{"group:a": [{group}]}}, "acls": [{}], {more}}}"#,
                String::from_iter(ports.iter().map(rule))
            )
        };
        let earlier = policy(r#""ann@""#, &[22, 80], "");
        for (later, is_narrower) in [
            (policy(r#""bob@", "ann@""#, &[443, 80, 22], "// more\n"), false),
            ("{}".to_owned(), true),
            (policy(r#""bob@""#, &[22, 80], ""), true),
            (policy(r#""ann@""#, &[22, 443], ""), true),
            (
                policy(
                    r#""ann@""#,
                    &[22, 80],
                    r#""postures": {"posture:a": ["node:os == 'linux'"]}, "defaultSrcPosture": ["posture:a"]"#,
                ),
                true,
            ),
        ] {
            assert_eq!(
                policy_may_be_narrower(&with_policy(Some(&earlier)), &with_policy(Some(&later))),
                is_narrower,
                "{later}"
            );
        }
        assert!(policy_may_be_narrower(&with_policy(None), &with_policy(Some(&earlier))));
        assert!(!policy_may_be_narrower(&with_policy(None), &with_policy(None)));
    }

    #[test]
    fn sign_in_rules_keep_what_was_removed_and_not_what_was_added() {
        let list = |names: &[&str]| Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
        let settings = |allowed: &[&str], admin: &[&str], member: &[&str]| {
            let (allowed_users, admin, member) = (list(allowed), list(admin), list(member));
            Settings {
                oidc: Some(SignInRules { allowed_users, admin, member, ..SignInRules::default() }),
                ..Settings::default()
            }
        };
        let (old, new) = (settings(&[], &["ann", "eve"], &["*"]), settings(&["ann", "bob"], &["ann", "bob"], &["bob"]));
        let keys = vec!["oidc.allowed_users", "oidc.console.admin", "oidc.console.user"];
        assert_eq!(narrowed(&old, &new), (settings(&["ann", "bob"], &["ann"], &["bob"]), keys));
        let (old, new) = (settings(&["eve"], &[], &[]), settings(&["ann"], &[], &[]));
        assert_eq!(narrowed(&old, &new).0, new, "an empty list would allow everybody");
    }
}
