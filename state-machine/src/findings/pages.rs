//! The section of the manual that belongs to each kind of finding.

use super::{FindingKind, Topic};

/// Where it differs from that of the topic: a section, and the beginnings of the codes. The first match counts.
const SECTIONS: &[(&str, &[&str])] = &[
    ("incidents/troubleshooting.md#the-cluster-has-no-quorum", &["no_quorum", "quorum_", "no_leader", "addresses_may"]),
    ("incidents/troubleshooting.md#state-hashes-differ", &["states_differ", "different_state"]),
    (
        "incidents/troubleshooting.md#a-member-is-quarantined",
        &["old_copy", "member_copy_", "integrity_", "disk_failed"],
    ),
    ("incidents/troubleshooting.md#a-disk-is-full", &["disk_full", "no_writable_member"]),
    ("incidents/troubleshooting.md#writes-are-slow", &["slow_transfer", "member_stalled"]),
    ("incidents/troubleshooting.md#a-member-does-not-start", &["member_crashing"]),
    ("incidents/troubleshooting.md#cluster-time-is-ahead", &["cluster_time_"]),
    ("incidents/alerts.md#hsraftleaderflaps", &["frequent_elections"]),
    ("incidents/alerts.md#hsraftmemberlags", &["member_lagging", "member_stale", "learner_catching_up"]),
    ("incidents/disaster-recovery.md#skip-an-entry-that-ends-the-members", &["entry_failed"]),
    ("incidents/disaster-recovery.md#rehearse-a-recovery", &["rehearsal"]),
    ("cluster/membership.md#drain-a-member-for-maintenance", &["member_drained"]),
    ("cluster/backups.md#create-a-recovery-key", &["no_recovery_key", "recovery_key_"]),
    ("cluster/backups.md#configure-backups", &["no_backups"]),
    ("cluster/key-rotation.md", &["ca_rotation_", "restored_with_"]),
    ("cluster/audit-log.md", &["audit_log_"]),
    ("cluster/server-url.md", &["login_url_", "old_url_"]),
    ("cluster/upgrades.md", &["upgrade_"]),
    ("cluster/load-balancers.md", &["proxy_", "member_address_unknown"]),
    ("concepts/high-availability.md#when-a-members-host-fails", &["delivery_"]),
    ("get-started/without-a-domain.md", &["port_443_", "server_url_is_", "self_signed_"]),
    ("reference/limits.md", &["source_throttled", "rules_omitted", "report_omitted"]),
    ("reference/webhooks.md", &["webhook_"]),
    ("tailnet/https-certificates.md", &["dns_update_", "dns_propagation_"]),
    ("tailnet/dns.md", &["dns_", "extra_records_"]),
    ("tailnet/nodes.md#addresses", &["address_"]),
    ("tailnet/nodes.md#cloned-nodes", &["node_duplicated"]),
    ("tailnet/oidc.md#offboard-users-automatically", &["offboarding_", "offline_access_"]),
    ("tailnet/oidc.md#link-and-merge-users", &["duplicate_user"]),
    ("tailnet/workload-identity.md", &["token_issuer_", "federated_"]),
    ("tailnet/services.md", &["service_", "host_", "offers_"]),
    ("tailnet/app-connectors.md", &["app_", "connector_"]),
    ("tailnet/routes.md", &["route", "no_exit_node", "forwarding_"]),
    ("tailnet/lock.md", &["lock", "no_signing_", "one_signing_"]),
];

impl FindingKind {
    /// The path of a page below `docs/`, perhaps with a section.
    pub fn section(&self) -> &'static str {
        let own = SECTIONS.iter().find(|(_, codes)| codes.iter().any(|code| self.code.starts_with(code)));
        own.map_or_else(|| self.topic.section(), |(section, _)| section)
    }
}

impl Topic {
    fn section(self) -> &'static str {
        match self {
            Topic::Members => "incidents/troubleshooting.md#a-member-is-down",
            Topic::Clock => "incidents/alerts.md#hsraftclockoff",
            Topic::Certificates => "cluster/tls.md",
            Topic::Backups => "cluster/backups.md#verify-backups",
            Topic::Configuration => "cluster/configuration.md",
            Topic::Clients => "tailnet/clients.md#troubleshooting",
            Topic::Relays => "cluster/derp.md",
            Topic::Policy => "tailnet/policy.md",
            Topic::Users => "tailnet/oidc.md#troubleshooting",
            Topic::Nodes => "tailnet/nodes.md",
            Topic::Events => "cluster/monitoring.md#see-what-happened",
        }
    }
}

#[test]
fn every_beginning_selects_a_finding() {
    for (section, codes) in SECTIONS {
        for code in *codes {
            let mut kinds = FindingKind::all();
            assert!(kinds.any(|kind| kind.code.starts_with(code) && kind.section() == *section), "{code}");
        }
    }
}
