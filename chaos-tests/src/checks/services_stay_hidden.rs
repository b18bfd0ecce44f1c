//! A device without a grant learns nothing about a service, and one with a grant ends up with a route to it.
//!
//! The frames that devices receive are searched for the service's name and addresses, in any field. Who may know is
//! taken from the workload's own table ([`services::access`]), not from the policy compiler.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use state_machine::{NodeId, State};

use super::{Checker, Observation, policy_is_obeyed::DELIVERY_LAG_MAX};
use crate::workload::{
    device::DeviceState,
    owner_of,
    services::{self, ServiceAccess},
};

#[derive(Default)]
pub struct ServicesStayHidden {
    /// Every address that a service of the name has had. The simulation never uses one twice.
    addresses: BTreeMap<&'static str, BTreeSet<IpAddr>>,
    /// When some member last had the attribute on a node.
    on_call_at: BTreeMap<NodeId, Duration>,
    /// By member, the last row of its audit log that was read.
    audit_read: BTreeMap<u64, u64>,
    /// By device, the last frame that was searched.
    searched: BTreeMap<u64, u64>,
}

impl ServicesStayHidden {
    fn follow(&mut self, member: u64, state: &State, sight: &Observation<'_>) {
        for name in services::NAMES {
            self.addresses.entry(name).or_default().extend(state.service(name).iter().flat_map(|it| it.addresses()));
        }
        // The audit log also shows an attribute that came and went between two observations.
        let newest = state.audit_log().get_max().map_or(0, |(number, _)| *number);
        let read = self.audit_read.insert(member, newest).unwrap_or(newest);
        for node in sight.devices.values().filter_map(|device| device.node) {
            let id = format!("\"{node}/{}\"", services::ON_CALL);
            if is_on_call(state, node) || state.audit_log().range(read + 1..).any(|(_, row)| row.text.contains(&id)) {
                self.on_call_at.insert(node, sight.at);
            }
        }
    }

    /// The name or address by which a text reveals a service to a device. A tagged device offers every service, so
    /// a warning may repeat the name that it has sent itself; the DNS name is still a secret.
    fn revealed(&self, service: &str, device: u64, text: &str) -> Option<String> {
        let addresses = self.addresses.get(service).into_iter().flatten();
        let quoted = addresses.flat_map(|address| [format!("\"{address}\""), format!("\"{address}/")]);
        let text = if owner_of(device).is_none() { &text.replace(service, "") } else { text };
        // Base64 can contain any word.
        let parts = text.split(r#""KeySignature":""#).enumerate();
        let text = String::from_iter(
            parts.map(|(at, part)| if at == 0 { part } else { part.trim_start_matches(|c| c != '"') }),
        );
        quoted.chain([service.trim_start_matches("svc:").to_owned()]).find(|word| text.contains(word))
    }

    fn search_frames(&mut self, number: u64, device: &DeviceState, at: Duration) -> Result<(), String> {
        let newest = device.received.back().map_or(0, |(count, _)| *count);
        let searched = self.searched.insert(number, newest).unwrap_or_default();
        let on_call_at = device.node.and_then(|node| self.on_call_at.get(&node));
        let was_on_call = on_call_at.is_some_and(|last| at <= *last + DELIVERY_LAG_MAX);
        let is_hidden = |service: &&str| match services::access(number, service) {
            ServiceAccess::Never => true,
            ServiceAccess::OnCall => !was_on_call,
            ServiceAccess::Viewer | ServiceAccess::Host => false,
        };
        for (_, frame) in device.received.iter().filter(|(count, _)| *count > searched) {
            for service in services::NAMES.into_iter().filter(is_hidden) {
                if let Some(word) = self.revealed(service, number, frame) {
                    return Err(format!("device {number} has no grant for {service}, and received {word}"));
                }
            }
        }
        Ok(())
    }

    /// When all is quiet, a viewer's map follows the one policy in force exactly.
    fn check_last_map(&self, number: u64, device: &DeviceState, state: &State) -> Result<(), String> {
        let (Some(node), Some(policy)) = (device.node, state.policy()) else { return Ok(()) };
        let map = device.mirror.picture().to_string();
        for (name, service) in services::NAMES.into_iter().filter_map(|name| Some((name, state.service(name)?))) {
            let is_granted = match services::access(number, name) {
                ServiceAccess::Host => continue,
                ServiceAccess::Never => false,
                ServiceAccess::Viewer => services::has_grants(&policy.text),
                ServiceAccess::OnCall => services::has_grants(&policy.text) && is_on_call(state, node),
            };
            let word = self.revealed(name, number, &map);
            if word.is_some() != is_granted {
                return Err(format!("device {number} knows {word:?} of {name}; its grant is {is_granted}"));
            }
            let expected = state.host_for(name, node).filter(|_| is_granted).map(|host| host.0);
            if let Some(address) = service.addresses().find(|address| device.mirror.host_of(*address) != expected) {
                let host = device.mirror.host_of(address);
                return Err(format!("device {number} routes {name} to node {host:?} instead of {expected:?}"));
            }
        }
        Ok(())
    }
}

fn is_on_call(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| node.attributes.contains_key(services::ON_CALL))
}

impl Checker for ServicesStayHidden {
    fn name(&self) -> &'static str {
        "services stay hidden"
    }

    fn watch(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        sight.states.iter().for_each(|(member, state)| self.follow(*member, state, sight));
        sight.devices.iter().try_for_each(|(number, device)| self.search_frames(*number, device, sight.at))
    }

    fn end(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        self.watch(sight)?;
        let Some(state) = sight.states.values().next() else { return Ok(()) };
        let mut running = sight.devices.iter().filter(|(_, device)| !device.off);
        running.try_for_each(|(number, device)| self.check_last_map(*number, device, state))
    }
}

#[cfg(test)]
mod tests {
    use state_machine::{AttributeValue, Command, CustomAttribute};

    use super::*;
    use crate::checks::fixture::{Fixture, apply, create_service, create_user, founded_state, register};

    const ALONE: u64 = 101;
    const EAST: u64 = 102;

    /// One device, which is node 1, and `svc:vault` at 100.64.0.2.
    fn stage_with(device: u64) -> (Fixture, State) {
        let (mut stage, mut state) = (Fixture::default(), founded_state());
        let user = create_user(&mut state, "anna");
        let node = register(&mut state, user, 1);
        create_service(&mut state, "svc:vault");
        stage.devices.insert(device, DeviceState { node: Some(node), ..DeviceState::default() });
        stage.show(1, &state);
        (stage, state)
    }

    #[test]
    fn a_name_or_an_address_in_any_field_is_noticed() {
        for (frame, is_leak) in [
            (r#"{"DNSConfig":{"ExtraRecords":[{"Name":"vault.tail.example"}]}}"#, true),
            (r#"{"PeersChanged":[{"AllowedIPs":["100.64.0.2/32"]}]}"#, true),
            (r#"{"Unknown":"fd7a:115c:a1e0::2"}"#, true),
            (r#"{"PeersChanged":[{"AllowedIPs":["100.64.0.20/32"]}]}"#, false),
        ] {
            let (mut stage, _) = stage_with(ALONE);
            stage.devices.get_mut(&ALONE).unwrap().keep_frame(frame.as_bytes());
            assert_eq!(ServicesStayHidden::default().watch(&stage.sight()).is_err(), is_leak, "{frame}");
        }
    }

    #[test]
    fn access_long_after_the_end_of_an_attribute_is_noticed() {
        let ((mut stage, mut state), mut check) = (stage_with(EAST), ServicesStayHidden::default());
        check.watch(&stage.sight()).unwrap();
        let (node, name) = (NodeId(1), services::ON_CALL.to_owned());
        let attribute = CustomAttribute { value: AttributeValue::Bool(true), expiry: None, comment: String::new() };
        apply(&mut state, Command::SetNodeAttribute { node, name: name.clone(), attribute });
        let mut receive_at = |secs, state: &State| {
            stage.at = Duration::from_secs(secs);
            stage.show(1, state);
            stage.devices.get_mut(&EAST).unwrap().keep_frame(b"svc:vault");
            check.watch(&stage.sight())
        };
        receive_at(100, &state).unwrap();
        apply(&mut state, Command::DeleteNodeAttribute { node, name });
        receive_at(110, &state).unwrap();
        assert!(receive_at(130, &state).unwrap_err().contains("has no grant for svc:vault"));
    }
}
