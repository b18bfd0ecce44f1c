//! The random tailnet of the property tests produces every command that can change a map.

mod common;

use std::collections::BTreeSet;

use common::Tailnet;
use state_machine::Command;

/// The commands that are not generated, by the reason why no map depends on them.
const EXEMPT: &[(&str, &[&str])] = &[
    ("begins a new log, so every member draws its first atlas and has no streams", &["refound"]),
    (
        "concerns the members among themselves",
        &["revoke_join_token", "set_member_role", "record_file_settings", "record_incidents"],
    ),
    ("concerns secrets", &["put_secret", "reseal_secrets", "confirm_recovery_key"]),
    (
        "concerns the members' certificates",
        &[
            "rotate_authority",
            "move_certificate",
            "want_certificate",
            "order_certificate",
            "issue_certificate",
            "fail_certificate",
        ],
    ),
    (
        "concerns only nodes that are not registered yet",
        &["set_user_ranges", "expire_pre_auth_key", "learn_pre_auth_key", "reject_login"],
    ),
    (
        "concerns callers of the API",
        &[
            "create_api_key",
            "update_api_key",
            "expire_api_key",
            "delete_api_key",
            "touch_api_key",
            "learn_api_key",
            "accept_invitation",
        ],
    ),
    (
        "is followed through its deltas in a test of its own",
        &["create_relay_host", "join_relay_host", "report_relay_host", "delete_relay_host"],
    ),
    (
        "changes the same rows as refresh_user and deny_user, if any",
        &["begin_user_check", "finish_user_check", "offboard_users"],
    ),
    ("only adds to the audit log", &["diagnose_connection"]),
    ("is sent outside the map", &["begin_client_update", "finish_client_update"]),
    ("concerns drills", &["drill_write", "record_drill"]),
    ("concerns webhooks", &["create_webhook", "update_webhook", "delete_webhook", "webhook_told"]),
    ("is answered in a request of its own", &["begin_ssh_check", "approve_ssh_check", "reject_ssh_check"]),
    ("concerns public DNS", &["set_text_record", "acknowledge_text_record", "forget_text_record"]),
];

#[test]
fn every_command_is_generated_or_exempt() {
    let mut generated = BTreeSet::new();
    for seed in 1..=40 {
        let mut tailnet = Tailnet::new(seed);
        (0..250).for_each(|_| tailnet.live());
        generated.extend(tailnet.accepted);
    }
    let exempt: BTreeSet<&str> = EXEMPT.iter().flat_map(|(_, names)| *names).copied().collect();
    let missing: BTreeSet<&str> = Command::names().iter().copied().filter(|name| !generated.contains(*name)).collect();
    let forgotten: Vec<_> = missing.difference(&exempt).collect();
    assert!(
        forgotten.is_empty(),
        "never accepted: {forgotten:?}; generate them in tests/common, or add them to EXEMPT"
    );
    let needless: Vec<_> = exempt.difference(&missing).collect();
    assert!(needless.is_empty(), "generated, or not commands: {needless:?}; remove them from EXEMPT");
}
