//! What clients report while they are connected.

use crate::{command::NodeReport, model::*, outcome::CommandResult, state::State};

use super::{changed, check_text, register::check_hostinfo};
use crate::outcome::ObjectKind;

/// More than a machine has interfaces.
const ENDPOINTS_MAX: usize = 256;
/// Clients know about forty kinds of warnings.
const HEALTH_WARNINGS_MAX: usize = 64;

impl State {
    /// Parts that are too large are ignored: the server limits them, and a report must not make its batch fail.
    pub(super) fn take_reports(&mut self, reports: Vec<NodeReport>) -> CommandResult {
        let mut count = 0;
        for report in reports {
            let Some(node) = self.node(report.node).cloned() else { continue };
            if node.node_key != report.node_key {
                continue;
            }
            let mut next = (*node).clone();
            let advertises = report.hostinfo.is_some();
            self.take_report(&mut next, report);
            if advertises {
                next = self.with_approvals(next);
            }
            if next != *node {
                let region = next.home_derp;
                self.put_node(next);
                if region != node.home_derp {
                    self.settle_region(node.id, region);
                }
                count += 1;
            }
        }
        changed(count)
    }

    fn take_report(&self, node: &mut Node, report: NodeReport) {
        if let Some(disco_key) = report.disco_key.filter(|key| !key.is_zero()) {
            node.disco_key = disco_key;
        }
        if let Some(hostinfo) = report.hostinfo.filter(|hostinfo| check_hostinfo(hostinfo).is_ok()) {
            node.hostinfo = hostinfo;
        }
        let hostname = report.hostname.filter(|name| !name.is_empty());
        if let Some(name) = hostname.filter(|name| check_text(ObjectKind::Node, "host name", name, 255).is_ok()) {
            self.take_hostname(node, name);
        }
        if let Some(endpoints) = report.endpoints.filter(|endpoints| endpoints.len() <= ENDPOINTS_MAX) {
            node.endpoints = endpoints;
        }
        // A home region can only be replaced, not removed: clients cannot be told otherwise.
        if let Some(region) = report.home_derp.filter(|region| *region != 0) {
            node.home_derp = region;
        }
        if let Some(version) = report.capability_version.filter(|version| *version != 0) {
            node.capability_version = version;
        }
        if let Some(flags) = report.debug_flags.filter(|flags| flags.len() <= HEALTH_WARNINGS_MAX) {
            node.debug_flags = flags;
        }
        if let Some(health) = report.health.filter(|health| health.len() <= HEALTH_WARNINGS_MAX) {
            node.health = health;
        }
        if let Some(url) = report.login_url.filter(|url| check_text(ObjectKind::Node, "login URL", url, 512).is_ok()) {
            node.login_url = url;
        }
        if let Some(head) = report.lock_head {
            node.lock_head = head.parse().ok();
        }
        node.nl_key = report.nl_key.unwrap_or(node.nl_key);
        if let Some(offered) = report.services {
            // Answers may overtake each other: an earlier list does not replace the current one.
            let (offered, hash) = (offered.bounded(), node.hostinfo.services_hash());
            if offered.is_for(&hash) || !node.offered.is_for(&hash) {
                node.offered = offered;
            }
        }
    }
}
