//! The fields of rows that the audit log contains. Written by hand for each kind of object: everything else stays out,
//! so hashes, keys and sealed secrets cannot get into the log.
//!
//! Users, nodes and keys are taken apart without `..`, so that a new field does not compile until it is decided whether
//! the log has it. Entries are replicated, so a further field in the log needs a feature level.

use std::{collections::BTreeSet, fmt::Display};

use sha2::{Digest, Sha256};

use super::json::Json;
use crate::{AttributeValue, model::*};

/// Names and values of fields; `null`: not worth an entry.
pub type FieldList = Vec<(&'static str, Json)>;

/// An object in the audit log.
pub trait AuditFields {
    /// Whether its removal is logged. Objects that expire are not: the log has the entry that set the expiry.
    const NOTIFIED_WHEN_GONE: bool = true;

    fn facts(&self) -> FieldList;
}

fn text(text: &str) -> Json {
    if text.is_empty() { Json::Null } else { Json::Text(text.to_owned()) }
}

fn shown(value: Option<impl Display>) -> Json {
    value.map_or(Json::Null, |value| Json::Text(value.to_string()))
}

fn flag(flag: bool) -> Json {
    if flag { Json::Flag(true) } else { Json::Null }
}

fn list<T: Display>(items: impl IntoIterator<Item = T>) -> Json {
    let items: Vec<Json> = items.into_iter().map(|item| Json::Text(item.to_string())).collect();
    if items.is_empty() { Json::Null } else { Json::List(items) }
}

fn number(number: impl Into<u64>) -> Json {
    Json::Number(number.into())
}

/// Enough to see that a value changed.
fn short_hash(value: impl AsRef<[u8]>) -> String {
    Sha256::digest(value).iter().take(4).map(|byte| format!("{byte:02x}")).collect()
}

pub fn of_lock(state: &crate::State) -> FieldList {
    let keys = state.lock().into_iter().flat_map(|chain| &chain.authority().keys);
    vec![
        ("allowed", flag(state.is_lock_allowed())),
        ("head", shown(state.lock().map(|chain| chain.head()))),
        ("trusted_keys", list(keys.map(|key| key.public.for_people()))),
        ("disabled_locks", number(state.tables.disabled_locks.len() as u64)),
    ]
}

impl AuditFields for User {
    fn facts(&self) -> FieldList {
        #[rustfmt::skip]
        let User {
            name, display_name, email, provider_id, groups, ranges, role, delegation, suspended,
            // The entry has them as its object and its time.
            id: _, created_at: _,
            // They only qualify the fields above.
            provider: _, role_from_provider: _, suspended_by_delegate: _, renamed: _,
            // It grants nothing.
            profile_pic_url: _,
        } = self;
        vec![
            ("name", text(name)),
            ("display_name", text(display_name)),
            ("email", text(email)),
            ("provider_id", text(provider_id)),
            ("groups", list(groups)),
            ("ranges", list(ranges)),
            ("role", shown(Some(*role).filter(|role| !role.is_member()))),
            ("manages_users", list(&delegation.users)),
            ("manages_tags", list(&delegation.tags)),
            ("role_tags", list(&delegation.role_tags)),
            ("suspended", flag(*suspended)),
        ]
    }
}

impl AuditFields for Node {
    fn facts(&self) -> FieldList {
        #[rustfmt::skip]
        let Node {
            given_name, hostname, user, tags, ipv4, ipv6, expiry, approved_routes, ephemeral, machine_key, node_key,
            pre_auth_key, register_method, unapproved, note, locked_out,
            // The entry has them as its object and its time.
            id: _, created_at: _,
            // Logged as the signer, and as objects of their own.
            key_signature: _, attributes: _,
            // They only qualify the fields above, or follow from the user.
            renamed: _, expiry_disabled: _, claimed_tags: _, withdrawn_routes: _, auto_approved: _, origin: _,
            suspended: _,
            // The client reports them by itself.
            disco_key: _, nl_key: _, hostinfo: _, endpoints: _, home_derp: _, capability_version: _, debug_flags: _,
            health: _, offered: _, login_url: _, lock_head: _,
        } = self;
        vec![
            ("name", text(given_name)),
            ("hostname", text(hostname)),
            ("user", shown(*user)),
            ("tags", list(tags)),
            ("addresses", list(ipv4.map(|ip| ip.to_string()).into_iter().chain(ipv6.map(|ip| ip.to_string())))),
            ("expires", shown(*expiry)),
            ("approved_routes", list(approved_routes)),
            ("ephemeral", flag(*ephemeral)),
            // Public keys. An auditor first asks for the machine and the key with which a node was registered.
            ("machine_key", text(&machine_key.to_string())),
            ("node_key", text(&node_key.to_string())),
            ("pre_auth_key", shown(*pre_auth_key)),
            ("registered_by", text(method(*register_method))),
            ("waits_for_approval", flag(*unapproved)),
            ("note", text(note)),
            ("signed_by", shown(self.signature().map(|signature| signature.signer.for_people()))),
            ("locked_out", flag(*locked_out)),
        ]
    }
}

impl AuditFields for CustomAttribute {
    /// The value keeps its type: postures tell `7` from `"7"`.
    fn facts(&self) -> FieldList {
        let value = match &self.value {
            AttributeValue::Bool(flag) => Json::Flag(*flag),
            AttributeValue::Number(number) => Json::Signed(*number),
            AttributeValue::Text(text) => Json::Text(text.clone()),
        };
        vec![("value", value), ("expires", shown(self.expiry)), ("comment", text(&self.comment))]
    }
}

impl AuditFields for Service {
    /// The values of annotations are long, and may be anything.
    fn facts(&self) -> FieldList {
        let annotations = self.annotations.iter().map(|(name, value)| format!("{name} {}", short_hash(value)));
        vec![
            ("name", text(&self.name)),
            ("display_name", text(&self.display_name)),
            ("addresses", list(self.addresses())),
            ("ports", list(&self.ports)),
            ("tags", list(&self.tags)),
            ("comment", text(&self.comment)),
            ("annotations", list(annotations)),
            ("approved_hosts", list(&self.approved_hosts)),
        ]
    }
}

impl AuditFields for ServicePlacement {
    /// The hosts of the viewers that have been online longest, which are those that rebalancing moves.
    fn facts(&self) -> FieldList {
        let oldest = self.cohorts.iter().take(1).flat_map(|cohort| cohort.hosts.keys());
        vec![("hosts", list(oldest)), ("client_groups", number(self.cohorts.len() as u64))]
    }
}

fn method(method: RegisterMethod) -> &'static str {
    match method {
        RegisterMethod::Cli => "cli",
        RegisterMethod::AuthKey => "auth key",
        RegisterMethod::Oidc => "oidc",
    }
}

impl AuditFields for PreAuthKey {
    fn facts(&self) -> FieldList {
        #[rustfmt::skip]
        let PreAuthKey {
            prefix, user, reusable, ephemeral, used, tags, description, expiration, creator,
            // The entry has them as its object and its time.
            id: _, created_at: _,
            // Secrets.
            secret_sha256: _, bcrypt: _,
            // They follow from who created the key, and how.
            not_preauthorized: _, self_service: _, origin: _,
            // They only say when the row is removed.
            removable: _, spent_at: _,
        } = self;
        vec![
            ("prefix", text(prefix)),
            ("user", shown(*user)),
            ("reusable", flag(*reusable)),
            ("ephemeral", flag(*ephemeral)),
            ("used", flag(*used)),
            ("tags", list(tags)),
            ("description", text(description)),
            ("expires", shown(*expiration)),
            ("created_by_user", shown(creator.as_ref().and_then(|creator| creator.user))),
        ]
    }
}

impl AuditFields for ApiKey {
    fn facts(&self) -> FieldList {
        #[rustfmt::skip]
        let ApiKey {
            prefix, role, user, creator, scopes, tags, description, expiration, invitation, federation,
            // The entry has them as its object and its time.
            id: _, created_at: _,
            // Secrets.
            secret_sha256: _, bcrypt: _,
            // It follows from who created the key.
            origin: _,
            // It changes with use.
            last_seen: _,
        } = self;
        let federation = federation.as_ref();
        let claims = federation.into_iter().flat_map(|it| &it.claims).map(|(name, rule)| format!("{name}={rule}"));
        vec![
            ("prefix", text(prefix)),
            ("role", text(&role.name().replace('_', "-"))),
            ("user", shown(*user)),
            ("created_by_user", shown(creator.as_ref().and_then(|creator| creator.user))),
            ("scopes", list(scopes)),
            ("tags", list(tags)),
            ("description", text(description)),
            ("expires", shown(*expiration)),
            ("invitation", shown(invitation.map(Invitation::name))),
            ("issuer", shown(federation.map(|it| &it.issuer))),
            ("subject", shown(federation.map(|it| &it.subject))),
            ("audience", shown(federation.map(|it| &it.audience))),
            ("claims", list(claims)),
            ("issuer_keys", shown(federation.and_then(|it| it.keys.as_ref()).map(short_hash))),
        ]
    }
}

impl AuditFields for PolicyVersion {
    const NOTIFIED_WHEN_GONE: bool = false;

    /// The text is in the history of policies; the hash identifies it.
    fn facts(&self) -> FieldList {
        let digits = Sha256::digest(self.text.as_bytes()).iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        vec![("author", text(&self.author)), ("sha256", text(&digits)), ("bytes", number(self.text.len() as u64))]
    }
}

impl AuditFields for Login {
    const NOTIFIED_WHEN_GONE: bool = false;

    /// A login that succeeds is logged with its node.
    fn facts(&self) -> FieldList {
        match &self.result {
            LoginResult::Rejected(reason) => vec![("hostname", text(&self.hostname)), ("rejected", text(reason))],
            LoginResult::Waiting | LoginResult::Registered(_) => Vec::new(),
        }
    }
}

impl AuditFields for SshCheck {
    const NOTIFIED_WHEN_GONE: bool = false;

    fn facts(&self) -> FieldList {
        let (result, by) = match &self.result {
            SshCheckResult::Waiting => return Vec::new(),
            SshCheckResult::Approved { by, .. } => ("approved", by),
            SshCheckResult::Rejected { by, .. } => ("rejected", by),
        };
        vec![
            ("source", shown(Some(self.source))),
            ("target", shown(Some(self.target))),
            ("local_user", text(&self.local_user)),
            ("result", text(result)),
            ("decided_by", text(by)),
        ]
    }
}

impl AuditFields for Member {
    fn facts(&self) -> FieldList {
        let state = match self.state {
            MemberState::Active => "active",
            MemberState::Removed => "removed",
        };
        let role = match self.role {
            MemberRole::Voter => "voter",
            MemberRole::Learner => "learner",
        };
        vec![
            ("name", text(&self.name)),
            ("state", text(state)),
            ("role", text(role)),
            ("peer_address", text(&self.peer_address)),
            ("client_url", text(&self.client_url)),
            ("version", text(&self.version)),
            ("draining", flag(self.draining)),
        ]
    }
}

impl AuditFields for JoinToken {
    fn facts(&self) -> FieldList {
        vec![("name", text(&self.name)), ("expires", shown(Some(self.expires_at))), ("used_by", shown(self.used_by))]
    }
}

impl AuditFields for SealedSecret {
    /// Only that it changed, never its value.
    fn facts(&self) -> FieldList {
        let digits = short_hash(&self.ciphertext);
        vec![("sealed_with", number(u64::from(self.key_id))), ("version", text(&digits))]
    }
}

impl AuditFields for Webhook {
    /// Webhook URLs may contain secrets, so only the host is logged.
    fn facts(&self) -> FieldList {
        let format = Some(self.format).filter(|format| !format.is_json());
        let mut facts = vec![("to", text(self.origin())), ("events", list(&self.events)), ("format", shown(format))];
        facts.extend((!self.tags.is_empty()).then(|| ("tags", list(&self.tags))));
        facts
    }
}

impl AuditFields for DerpRegion {
    fn facts(&self) -> FieldList {
        vec![
            ("code", text(&self.code)),
            ("name", text(&self.name)),
            ("hosts", list(self.nodes.iter().map(|node| &node.host_name))),
            ("no_home", flag(self.no_measure_no_home || self.avoid)),
            ("home_score", shown(self.home_score)),
        ]
    }
}

impl AuditFields for RelayHost {
    fn facts(&self) -> FieldList {
        vec![
            ("name", text(&self.name)),
            ("expires_at", shown(self.joined.is_none().then_some(self.token_expires_at))),
            ("address", shown(self.joined.as_ref().map(|it| it.address))),
        ]
    }
}

impl AuditFields for Settings {
    fn facts(&self) -> FieldList {
        let records: BTreeSet<String> = self
            .extra_records
            .iter()
            .map(|record| format!("{} {} {}", record.name, record.kind, record.value))
            .chain(self.dns_aliases.iter().map(|(name, target)| format!("{name} CNAME {target}")))
            .collect();
        let split = self.split_dns.iter().map(|(suffix, servers)| format!("{suffix}: {}", servers.join(" ")));
        let beside = self.with_exit_node.iter().flat_map(|(suffix, servers)| {
            servers.iter().map(move |server| match suffix.is_empty() {
                true => server.clone(),
                false => format!("{suffix}: {server}"),
            })
        });
        let roles = self.oidc.iter().flat_map(SignInRules::roles);
        let allocation = match self.allocation {
            AddressAllocation::Sequential => "sequential",
            AddressAllocation::Random => "random",
        };
        let certificates = match self.node_certificates {
            NodeCertificateMode::Off => "off",
            NodeCertificateMode::Answered => "answered",
            NodeCertificateMode::Updated => "updated",
        };
        vec![
            ("prefix_v4", shown(self.prefix_v4)),
            ("prefix_v6", shown(self.prefix_v6)),
            ("allocation", text(allocation)),
            ("server_url", text(&self.server_url)),
            ("base_domain", text(&self.base_domain)),
            ("magic_dns", flag(self.magic_dns)),
            ("override_local_dns", flag(self.override_local_dns)),
            ("nameservers", list(&self.nameservers)),
            ("split_dns", list(split)),
            ("search_domains", list(&self.search_domains)),
            ("extra_records", list(&records)),
            ("node_expiry_secs", number(self.node_expiry_secs)),
            ("ephemeral_inactivity_secs", number(self.ephemeral_inactivity_secs)),
            ("presence_grace_secs", number(self.presence_grace_secs)),
            ("member_loss_grace_secs", number(self.member_loss_grace_secs)),
            ("randomize_client_port", flag(self.randomize_client_port)),
            ("logtail", flag(self.logtail)),
            ("taildrop", flag(self.taildrop)),
            ("dial_plan", flag(self.dial_plan)),
            ("derp_last_resort", flag(self.derp_last_resort)),
            ("audit_rows", number(self.audit_rows)),
            (
                "audit_retention_secs",
                shown(Some(self.audit_retention_secs).filter(|secs| !is_default_audit_retention(secs))),
            ),
            ("node_approval", flag(self.node_approval)),
            ("route_selection", shown((!self.route_selection.is_default()).then_some("regional-routing-failover"))),
            ("policy_managed_externally", flag(self.policy_managed_externally)),
            ("policy_external_link", text(&self.policy_external_link)),
            ("download_url", text(&self.download_url)),
            ("tagged_name_pattern", text(&self.tagged_name_pattern)),
            ("options", list(self.options.iter().map(|(key, value)| format!("{key}={value}")))),
            ("node_certificates", text(certificates)),
            ("auto_update", shown(self.auto_update)),
            ("latest_client", text(&self.latest_client)),
            ("secure_client", text(&self.secure_client)),
            ("with_exit_node", list(beside)),
            ("derp_overrides", shown(self.derp_overrides.as_ref().map(crate::Version::of))),
            ("oidc_allowed_domains", list(self.oidc.iter().flat_map(|rules| &rules.allowed_domains))),
            ("oidc_allowed_groups", list(self.oidc.iter().flat_map(|rules| &rules.allowed_groups))),
            ("oidc_allowed_users", list(self.oidc.iter().flat_map(|rules| &rules.allowed_users))),
            ("oidc_email_verified_required", flag(self.oidc.iter().any(|rules| rules.email_verified_required))),
            ("oidc_scope", list(self.oidc.iter().flat_map(|rules| &rules.scope))),
            ("oidc_username_claim", shown(self.oidc.as_ref().map(|rules| &rules.username_claim))),
            ("oidc_groups_claim", shown(self.oidc.as_ref().map(|rules| &rules.groups_claim))),
            ("oidc_use_expiry_from_token", flag(self.oidc.iter().any(|rules| rules.use_expiry_from_token))),
            ("oidc_offboarding", flag(self.oidc.iter().any(|rules| rules.offboarding))),
            (
                "oidc_offboarding_interval_secs",
                shown(
                    self.oidc.iter().map(|rules| rules.offboarding_interval).find(|it| !it.is_default()).map(|it| it.0),
                ),
            ),
            (
                "oidc_roles",
                list(roles.flat_map(|(role, people)| people.iter().map(move |who| format!("{role}: {who}")))),
            ),
        ]
    }
}
