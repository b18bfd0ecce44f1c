//! What a restore does to nodes that enforce tailnet lock: they keep their own copy of it.

use state_machine::{Node, State, counted};

const WAY_BACK: &str = "until you run tailscale lock disable SECRET on an administrator's node";

/// `later` is the last state of the old cluster, if that is known.
pub fn warning(restored: &State, later: Option<&State>) -> Option<String> {
    let text = match (restored.lock(), later.map(|later| (later, later.lock()))) {
        (None, None) => format!("if tailnet lock was enabled after this backup, nodes lose all peers {WAY_BACK}"),
        (Some(_), None) => {
            "tailnet lock is enabled: nodes that were signed or renewed their key after this backup must \
                            be signed again, and later changes of the trusted keys return from the clients"
                .to_owned()
        }
        (None, Some((later, None))) if later.nodes().values().all(|node| node.lock_head.is_none()) => return None,
        (Some(_), Some((_, None))) => format!(
            "tailnet lock was disabled after that time. The restore enables it again, with a secret that all nodes may \
             know, {WAY_BACK}"
        ),
        (Some(old), Some((later, Some(new)))) if old.authority().id == new.authority().id => {
            let stays_signed = |node: &Node| node.signature().is_some_and(|it| new.authority().trusts(&it.signer));
            let signed = later.nodes().values().filter(|node| !node.locked_out);
            let lost = signed.filter(|node| !restored.node_by_key(&node.node_key).is_some_and(|old| stays_signed(old)));
            let lost = format!("the restore loses the signatures of {}", counted(lost.count(), "node"));
            match old.head() == new.head() {
                true => format!("tailnet lock is enabled, and {lost}"),
                false => format!(
                    "the trusted keys of tailnet lock were changed after that time. The first client that connects \
                     brings those changes back, but {lost}"
                ),
            }
        }
        _ => {
            format!("tailnet lock was enabled after that time, so the nodes that enforce it lose all peers {WAY_BACK}")
        }
    };
    Some(format!("{text}; see docs/tailnet/lock.md"))
}
