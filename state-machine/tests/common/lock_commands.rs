//! Random commands of tailnet lock that mostly fit the state. The tests of maps and the simulation use them too.

use state_machine::{
    tailnet_lock::{Change, UpdateHash, testing::*},
    *,
};
use tailcfg::NodeKey;

/// `below` returns a random number below its argument. With `renews`, nodes also change their keys.
pub fn next(state: &State, renews: bool, mut below: impl FnMut(u64) -> u64) -> Command {
    let row = state.nodes().values().nth(below(state.nodes().len().max(1) as u64) as usize);
    let Some(row) = row.filter(|_| state.is_lock_allowed() && below(30) > 0) else {
        return Command::AllowLock { allowed: !state.is_lock_allowed() };
    };
    let (node, signers, rotation) = (row.id, [0, 1, 2, 3].map(Signer::new), Signer::new(9));
    let sign = |signer: &Signer, node: &Node| signer.sign_node(Some(node.node_key), Some(rotation.public())).encode();
    let Some(chain) = state.lock() else {
        let is_admin = |node: &Node| {
            !node.is_tagged()
                && node
                    .user
                    .and_then(|id| state.user(id))
                    .is_some_and(|it| matches!(it.role, Role::Owner | Role::Admin))
        };
        let admin = state.nodes().values().find(|node| is_admin(node) && state.active_node(node.id).is_ok());
        return match admin.map(|admin| admin.id) {
            None => Command::SetUserRole {
                user: row.user.unwrap_or_default(),
                role: Role::Admin,
                delegation: Delegation::default(),
            },
            Some(node) if state.lock_initiator().is_some_and(|it| it.id == node) => {
                let signed = state.nodes().values().filter(|_| below(6) > 0);
                Command::EnableLock { node, signatures: signed.map(|node| sign(&signers[0], node)).collect() }
            }
            Some(node) => Command::BeginLock { node, genesis: signers[0].genesis(below(1 << 30), &[&signers[1]]) },
        };
    };
    let any = &signers[below(4) as usize];
    let trusted = Vec::from_iter(signers.iter().filter(|signer| chain.authority().trusts(&signer.public())));
    let signer = if below(8) == 0 { any } else { trusted[below(trusted.len() as u64) as usize] };
    let change = match chain.authority().trusts(&any.public()) {
        true => Change::RemoveKey(any.public()),
        false => Change::AddKey(any.trusted()),
    };
    match (below(20), row.signature(), row.pre_auth_key.and_then(|id| state.pre_auth_key(id))) {
        (0, ..) => Command::ResetLock,
        (1, ..) => Command::DisableLock { node, head: chain.head(), secret: SECRET.into(), value: secret_value() },
        (2..6, ..) => {
            Command::UpdateLock { node, updates: vec![update(Some(chain.head()), change, &[signer])], at_head: true }
        }
        (6..8, ..) => {
            let parent = chain.updates().nth(below(chain.updates().len() as u64) as usize).map(|it| UpdateHash::of(it));
            Command::UpdateLock { node, updates: vec![update(parent, change, &trusted)], at_head: false }
        }
        (8..11, ..) => {
            let lock_head = Some(chain.head().to_string());
            Command::Report {
                reports: vec![NodeReport { node, node_key: row.node_key, lock_head, ..NodeReport::default() }],
            }
        }
        (11..15, Some(signature), Some(key)) if renews => {
            let node_key = NodeKey(UpdateHash::of(&row.node_key.0).0);
            let key_signature = rotation.rotate(signature, node_key).encode();
            let client = ClientRegistration {
                machine_key: row.machine_key,
                node_key,
                old_node_key: row.node_key,
                key_signature,
                hostname: row.hostname.clone(),
                hostinfo: row.hostinfo.clone(),
                capability_version: row.capability_version,
                ..ClientRegistration::default()
            };
            Command::RegisterWithKey { client, prefix: key.prefix.clone(), secret_sha256: key.secret_sha256 }
        }
        _ => Command::SignNode {
            node,
            signature: sign(signer, state.nodes().values().find(|it| it.locked_out).unwrap_or(row)),
        },
    }
}
