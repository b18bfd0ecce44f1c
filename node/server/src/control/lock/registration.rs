//! What tailnet lock adds to a registration.

use std::sync::Arc;

use state_machine::{NodeReport, Refusal, State};
use tailcfg::{Blob, MachineKey, NodeKey, RegisterRequest};

use crate::control::Control;

/// The signature that the client must pass on from this key to its next one; empty if it cannot.
pub fn to_renew(state: &State, machine: MachineKey, key: &NodeKey, request: &RegisterRequest) -> Blob {
    let node =
        state.node_by_key(key).filter(|node| node.machine_key == machine && !node.locked_out && !node.is_rust_client());
    let node = node.filter(|node| node.signature().is_some_and(|it| it.rotation_key == Some(request.nl_key)));
    node.map(|node| node.key_signature.clone()).unwrap_or_default()
}

/// The valid signature that a request brings. Without the lock, or for a node that is signed, it is not needed.
pub fn signature(state: &State, machine: MachineKey, request: &RegisterRequest) -> Result<Blob, Refusal> {
    let (known, signature) = (state.node_by_key(&request.node_key), &request.node_key_signature);
    if signature.is_empty() || state.lock().is_none() || known.is_some_and(|node| !node.locked_out) {
        return Ok(Blob::default());
    }
    match state.check_signature(&machine, &request.node_key, signature) {
        Ok(_) => Ok(signature.clone()),
        // Containers present the same auth key at every start. The node is shown as locked out.
        Err(_) if known.is_some() => Ok(Blob::default()),
        Err(refusal) => Err(refusal),
    }
}

/// An imported node tells its rotation key only here. The answer does not wait, because it needs no quorum.
pub fn learn_rotation_key(control: &Arc<Control>, state: &State, machine: MachineKey, request: &RegisterRequest) {
    let node = state.node_by_key(&request.node_key).filter(|node| node.machine_key == machine);
    if let Some(node) = node.filter(|node| node.nl_key != request.nl_key && !request.nl_key.is_zero()) {
        let report = NodeReport {
            node: node.id,
            node_key: node.node_key,
            nl_key: Some(request.nl_key),
            ..NodeReport::default()
        };
        let reporting = control.clone();
        let reported = async move { reporting.report(report).await };
        control.tasks.spawn(control.drain.clone().run_until_cancelled_owned(reported));
    }
}
