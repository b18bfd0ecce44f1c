//! No device is ever shown a peer that the policy forbids.
//!
//! Maps are on their way for a while, and a member that is cut off serves the policy it knows. So a device may show a
//! peer that the policy of some running member allowed within [`DELIVERY_LAG_MAX`]; all else is a violation. One user
//! ("alone") is in no policy at all: no device may ever see its nodes. How long a device may stay with an old policy is
//! the subject of `revocations_arrive.rs`. Hosts of services are peers by approvals and postures as well:
//! `services_stay_hidden.rs` checks what is learned through them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use imbl::OrdMap;
use netmap::Atlas;
use state_machine::{ApplyContext, Command, Node, NodeId, State};

use super::{Checker, Observation};
use crate::workload::owner_of;

/// The longest a frame can be under way: links are held for five seconds at most, and a stalled stream is ended.
pub(super) const DELIVERY_LAG_MAX: Duration = Duration::from_secs(20);

/// Remembers which device was last allowed to see which.
#[derive(Default)]
pub struct PolicyIsObeyed {
    members: BTreeMap<u64, MemberView>,
    /// When a pair was last allowed by a member that does not allow it any more.
    until: BTreeMap<(NodeId, NodeId), Duration>,
    frames: BTreeMap<u64, u64>,
}

struct MemberView {
    atlas: Atlas,
    policy: u64,
    nodes: OrdMap<NodeId, Arc<Node>>,
    devices: Vec<NodeId>,
    allowed: BTreeSet<(NodeId, NodeId)>,
}

/// The nodes of devices; what operators bring in opens no stream.
fn devices_of(state: &State) -> Vec<NodeId> {
    state.nodes().values().filter(|node| node.hostname.starts_with("device")).map(|node| node.id).collect()
}

fn allowed(atlas: &Atlas, devices: &[NodeId]) -> BTreeSet<(NodeId, NodeId)> {
    let pairs = devices.iter().flat_map(|viewer| devices.iter().map(|peer| (*viewer, *peer)));
    pairs.filter(|(viewer, peer)| atlas.compiled_policy().sees(viewer.0, peer.0)).collect()
}

impl PolicyIsObeyed {
    fn follow(&mut self, sight: &Observation<'_>) {
        let gone: Vec<u64> = self.members.keys().filter(|member| !sight.states.contains_key(member)).copied().collect();
        for member in gone {
            let known = self.members.remove(&member).expect("just listed");
            self.until.extend(known.allowed.into_iter().map(|pair| (pair, sight.at)));
        }
        for (member, state) in sight.states {
            let number = state.policy().map_or(0, |policy| policy.number);
            let before = self.members.get(member);
            if before.is_some_and(|known| known.policy == number && known.nodes.ptr_eq(state.nodes())) {
                continue;
            }
            let (nodes, devices) = (state.nodes().clone(), devices_of(state));
            // Which device sees which depends on the policy and on which there are; what else comes, goes and moves does
            // not matter.
            if let Some(known) = self.members.get_mut(member)
                && known.policy == number
                && known.devices == devices
            {
                known.nodes = nodes;
                continue;
            }
            let before = self.members.get(member);
            let atlas = before.map_or_else(|| Atlas::draw(state), |known| known.atlas.redraw(state));
            let allowed = self::allowed(&atlas, &devices);
            if let Some(known) = before {
                // Policies that were in force between two checks, applied to the devices registered meanwhile.
                for passed in known.policy..number {
                    let Some(policy) = state.policy_history().get(&passed) else { continue };
                    let mut past = State::clone(state);
                    let stamp = ApplyContext { at: past.now(), revision: past.revision() };
                    let command = Command::SetPolicy { text: policy.text.clone(), author: policy.author.clone() };
                    if past.apply(stamp, command).is_ok() {
                        let past = atlas.redraw(&Arc::new(past));
                        self.until.extend(self::allowed(&past, &devices).into_iter().map(|pair| (pair, sight.at)));
                    }
                }
                self.until.extend(known.allowed.difference(&allowed).map(|pair| (*pair, sight.at)));
            }
            self.members.insert(*member, MemberView { atlas, policy: number, nodes, devices, allowed });
        }
    }

    fn may_see(&self, pair: (NodeId, NodeId), at: Duration) -> bool {
        self.members.values().any(|known| known.allowed.contains(&pair))
            || self.until.get(&pair).is_some_and(|until| at <= *until + DELIVERY_LAG_MAX)
    }
}

impl Checker for PolicyIsObeyed {
    fn name(&self) -> &'static str {
        "the policy is obeyed"
    }

    fn watch(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        self.follow(sight);
        let owners: BTreeMap<NodeId, u64> =
            sight.devices.iter().filter_map(|(number, device)| Some((device.node?, *number))).collect();
        for (number, device) in sight.devices {
            let frames = device.mirror.frames() + device.streams;
            let Some(viewer) = device.node.filter(|_| self.frames.insert(*number, frames) != Some(frames)) else {
                continue;
            };
            for peer in device.mirror.peers().keys().map(|peer| NodeId(*peer)) {
                let Some(other) = owners.get(&peer) else { continue };
                let users = [*number, *other].map(owner_of);
                let is_by_service = users.contains(&None) && !users.contains(&Some("alone"));
                if !is_by_service && !self.may_see((viewer, peer), sight.at) {
                    return Err(format!("device {number} (node {viewer}) was shown node {peer}"));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use netmap::FrameTime;

    use super::*;
    use crate::{
        checks::fixture::{Fixture, apply, create_user, founded_state, register},
        workload::device::DeviceState,
    };

    #[test]
    fn a_map_of_a_policy_of_long_ago_is_noticed() {
        let mut state = founded_state();
        let user = create_user(&mut state, "anna");
        let (one, two) = (register(&mut state, user, 1), register(&mut state, user, 2));
        let open = r#"{"acls":[{"action":"accept","src":["*"],"dst":["*:*"]}]}"#;
        apply(&mut state, Command::SetPolicy { text: open.into(), author: "anna".into() });
        let map =
            netmap::full_map(&Atlas::draw(&Arc::new(state.clone())), one, &FrameTime { control_time: state.now() });
        let mut device = DeviceState { node: Some(one), ..DeviceState::default() };
        device.mirror.apply(&map.unwrap()).unwrap();
        assert!(device.mirror.peers().contains_key(&two.0));

        let (mut law, mut stage) = (PolicyIsObeyed::default(), Fixture::default());
        stage.devices.insert(101, device);
        stage.devices.insert(102, DeviceState { node: Some(two), ..DeviceState::default() });
        stage.show(1, &state);
        law.watch(&stage.sight()).unwrap();

        apply(&mut state, Command::SetPolicy { text: r#"{"acls":[]}"#.into(), author: "anna".into() });
        stage.show(1, &state);
        stage.at = Duration::from_secs(5);
        stage.devices.get_mut(&101).unwrap().streams += 1;
        law.watch(&stage.sight()).unwrap();
        stage.at = Duration::from_secs(30);
        stage.devices.get_mut(&101).unwrap().streams += 1;
        assert!(law.watch(&stage.sight()).unwrap_err().contains("was shown node 2"));
    }
}
