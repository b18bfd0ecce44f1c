//! The sections of the manual that say what to do about an error code. A test finds the codes that a guide mentions.

use super::*;

const PROCEDURES: &[(&str, &[&ErrorCode])] = &[
    ("docs/cluster/audit-log.md#verify-the-log", &[&AUDIT_BROKEN, &AUDIT_GAP]),
    ("docs/cluster/backups.md#verify-backups", &[&BACKUP_BEHIND]),
    ("docs/cluster/key-rotation.md#keep-the-sealing-key-outside-the-data-directory", &[&START_LOCKED]),
    ("docs/cluster/key-rotation.md#rotate-the-ca", &[&TOKEN_OUTDATED, &ROTATION_UNDER_WAY, &START_WRONG_PIN]),
    ("docs/cluster/key-rotation.md#rotate-the-sealing-key", &[&SEALING_KEY_HELD_UP]),
    ("docs/cluster/membership.md#replace-a-failed-member", &[&REPLACES_LIVING]),
    ("docs/cluster/tls.md#renew-a-member-certificate", &[&START_REMOVED, &START_OUTDATED]),
    ("docs/cluster/upgrades.md#troubleshooting", &[&LEVEL_TOO_LOW, &PROGRAM_TOO_OLD, &UPGRADE_NOT_YET]),
    (
        "docs/cluster/upgrades.md#upgrade-from-an-earlier-release",
        &[&UPGRADE_NOT_ROLLING, &RAISE_PENDING, &ADMINS_UNCHOSEN],
    ),
    (
        "docs/get-started/first-cluster.md#troubleshooting",
        &[
            &START_TOKEN,
            &START_UNREACHABLE,
            &START_CLOCK,
            &START_PLACE,
            &START_ALREADY,
            &START_ADDRESS,
            &START_ADDRESS_UNREACHABLE,
        ],
    ),
    ("docs/get-started/migrate-from-headscale.md#import-only-the-database", &[&NOISE_KEY_OTHER, &IMPORT_OTHERS]),
    ("docs/get-started/migrate-from-headscale.md#review-access-changes", &[&IMPORT_WIDENS]),
    ("docs/get-started/migrate-from-headscale.md#what-stops-the-migration", &[&IMPORT_UNKNOWN]),
    ("docs/get-started/requirements.md#disk", &[&START_UNFIT]),
    ("docs/get-started/requirements.md#supported-clients", &[&CLIENT_TOO_OLD]),
    ("docs/incidents/disaster-recovery.md#recover-from-old-copies", &[&START_FORKED]),
    ("docs/incidents/disaster-recovery.md#skip-an-entry-that-ends-the-members", &[&ENTRY_FAILED]),
    (
        "docs/incidents/disaster-recovery.md#troubleshooting",
        &[
            &START_FOREIGN,
            &START_INTERRUPTED,
            &BACKUP_DAMAGED,
            &RECOVERY_KEY_OTHER,
            &BACKUP_UNFIT,
            &RECOVER_NOT_NEEDED,
            &RECOVER_FOLDERS,
            &RESTORE_CLUSTER_RUNS,
        ],
    ),
    ("docs/incidents/disaster-recovery.md#what-a-recovery-changes", &[&START_SUPERSEDED]),
    ("docs/incidents/troubleshooting.md#a-disk-is-full", &[&NO_SPACE]),
    ("docs/incidents/troubleshooting.md#a-member-does-not-start", &[&CALL_UNREACHABLE]),
    ("docs/incidents/troubleshooting.md#a-member-is-quarantined", &[&START_INTEGRITY]),
    ("docs/incidents/troubleshooting.md#state-hashes-differ", &[&STATES_DIFFER]),
    ("docs/incidents/troubleshooting.md#the-cluster-has-no-quorum", &[&NO_QUORUM]),
    ("docs/incidents/troubleshooting.md#writes-are-slow", &[&UNKNOWN_RESULT]),
    ("docs/tailnet/https-certificates.md#troubleshooting", &[&NAME_NOT_OWN, &TOO_MANY_RECORDS, &CERT_DNS_SILENT]),
    ("docs/tailnet/nodes.md#assign-addresses-from-a-range", &[&ADDRESSES_EXHAUSTED]),
    ("docs/tailnet/nodes.md#cloned-nodes", &[&NODE_DUPLICATED]),
    (
        "docs/tailnet/oidc.md#troubleshooting",
        &[&SIGN_IN_UNAVAILABLE, &SIGN_IN_REFUSED, &SIGN_IN_NOT_PROVED, &SIGN_IN_TOO_MANY],
    ),
    ("docs/tailnet/users-and-keys.md#limits-of-the-member-role", &[&QUOTA]),
    ("docs/tailnet/users-and-keys.md#offboard-a-user", &[&USER_SUSPENDED]),
];

impl ErrorCode {
    /// The path of the page from the repository's root, and the section.
    pub fn procedure(&self) -> Option<&'static str> {
        PROCEDURES.iter().find(|(_, codes)| codes.iter().any(|code| code.number == self.number)).map(|(path, _)| *path)
    }

    /// The text, followed by the procedure unless it names a page already.
    pub fn with_procedure(&self, text: &str) -> String {
        match self.procedure().filter(|_| !text.contains("docs/")) {
            Some(path) => format!("{text}; see {path}"),
            None => text.to_owned(),
        }
    }
}
