//! The SSH rules of a viewer (`tailcfg.SSHPolicy`).

use ::policy::SshRule;
use tailcfg::{SshAction, SshPolicy, SshPrincipal, SshRecordingFailure};

use crate::wire::{SharedBytes, to_bytes};

/// Where a node asks whether a connection in check mode is approved. The host means "over the control connection";
/// clients replace the names with `$`.
const CHECK: &str = "https://unused/machine/ssh/action/$SRC_NODE_ID/to/$DST_NODE_ID?local_user=$LOCAL_USER";

const NO_RECORDER: &str = "# the policy requires this session to be recorded, but no session recorder exists\r\n";

/// The first matching rule decides. Without rules SSH is denied.
pub(crate) fn page(rules: &[SshRule]) -> SharedBytes {
    to_bytes(&SshPolicy { rules: rules.iter().map(rule).collect() })
}

/// The action after a user approved the connection: as for a rule without a check.
pub fn accepted(rule: &SshRule) -> SshAction {
    action(&SshRule { check: false, ..rule.clone() })
}

fn rule(rule: &SshRule) -> tailcfg::SshRule {
    let principal =
        |address: &std::net::IpAddr| SshPrincipal { node_ip: address.to_string(), ..SshPrincipal::default() };
    tailcfg::SshRule {
        rule_expires: None,
        principals: rule.principals.iter().map(principal).collect(),
        ssh_users: rule.users.clone(),
        action: action(rule),
        accept_env: rule.accept_env.clone(),
    }
}

fn action(rule: &SshRule) -> SshAction {
    // Clients ignore the failure action of a rule without recorders (`ssh/tailssh`, `shouldRecord`).
    if rule.enforce_recorder && rule.recorders.is_empty() {
        return SshAction { reject: true, message: NO_RECORDER.to_owned(), ..SshAction::default() };
    }
    let mut action = match rule.check {
        true => SshAction { hold_and_delegate: CHECK.to_owned(), ..SshAction::default() },
        false => SshAction {
            accept: true,
            allow_agent_forwarding: true,
            allow_local_port_forwarding: true,
            allow_remote_port_forwarding: true,
            ..SshAction::default()
        },
    };
    action.recorders = rule.recorders.clone();
    action.on_recording_failure = rule.enforce_recorder.then(|| SshRecordingFailure {
        reject_session_with_message: "# the policy requires session recording, but no session recorder can be reached"
            .to_owned(),
        terminate_session_with_message:
            "# the policy requires session recording, but the connection to the recorder was lost".to_owned(),
    });
    action
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_enforced_recording_without_a_recorder_rejects() {
        for check in [false, true] {
            let enforced = SshRule {
                principals: Vec::new(),
                users: Default::default(),
                check,
                accept_env: Vec::new(),
                recorders: Vec::new(),
                enforce_recorder: true,
            };
            let rejection = SshAction { reject: true, message: NO_RECORDER.to_owned(), ..SshAction::default() };
            assert_eq!([action(&enforced), accepted(&enforced)], [rejection.clone(), rejection]);
            assert!(accepted(&SshRule { enforce_recorder: false, ..enforced.clone() }).accept);
            let recorded = accepted(&SshRule { recorders: vec![([100, 64, 0, 9], 80).into()], ..enforced });
            assert!(recorded.accept && recorded.on_recording_failure.is_some());
        }
    }
}
