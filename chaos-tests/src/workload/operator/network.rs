//! Approvals of routes, and relay hosts.

use std::{net::SocketAddr, time::Duration};

use state_machine::{Command, Outcome, RelayEndpoint, RelayReport};
use tailcfg::MachineKey;

use super::Operator;
use crate::{history::Subject, workload::routes_of};

const RELAY_HOSTS: [&str; 2] = ["relay-a", "relay-b"];

impl Operator {
    /// Some of those that a device advertises.
    pub(super) async fn approve_routes(&self) {
        let routers = Vec::from_iter(self.shared.devices.borrow().iter().filter_map(|(number, device)| {
            Some((device.node?, routes_of(*number))).filter(|(_, routes)| !routes.is_empty())
        }));
        let Some((node, mut routes)) = self.pick(&routers) else { return };
        routes.retain(|_| self.entropy.below(4) > 0);
        let command = Command::ApproveRoutes { node, routes: routes.iter().flat_map(|route| route.parse()).collect() };
        self.write(Subject::Routes(node), routes.join(" "), command).await;
    }

    /// No relay runs at a host's address, so members find it down some seconds after its report.
    pub(super) async fn change_relay_hosts(&self) {
        // Devices that exchange packets would choose it.
        let Some(name) = self.pick(&RELAY_HOSTS).filter(|_| !self.shared.relay_traffic) else { return };
        let state = self.cluster.latest();
        let subject = Subject::RelayHost(name.into());
        match (state.relay_hosts().get(name), self.entropy.below(4)) {
            (None, _) => {
                let token_expires_at = state.now().after(Duration::from_secs(3600));
                let command = Command::CreateRelayHost {
                    name: name.into(),
                    token_sha256: self.entropy.bytes(),
                    token_expires_at,
                };
                self.write(subject, name.into(), command).await;
            }
            (Some(_), 0) => {
                _ = self.write(subject, String::new(), Command::DeleteRelayHost { name: name.into() }).await
            }
            // Also with a token that was used.
            (Some(host), _) => self.join_relay_host(host.token_sha256).await,
        }
    }

    async fn join_relay_host(&self, token_sha256: [u8; 32]) {
        let key = MachineKey(self.entropy.bytes());
        let address = SocketAddr::new(turmoil::lookup("refusing"), 1024 + self.entropy.below(60_000) as u16);
        let endpoint = RelayEndpoint { key, address, stun_port: 3478, report: RelayReport::default() };
        if self.ask(Command::JoinRelayHost { token_sha256, endpoint }).await != Some(Ok(Outcome::Done)) {
            return;
        }
        *self.shared.history.borrow_mut().relay_tokens.entry(token_sha256).or_default() += 1;
        self.shared.count_feature("join relay host".into());
        let certificate_expires_at = self.cluster.latest().now().after(Duration::from_secs(10 * 365 * 86_400));
        let version = env!("CARGO_PKG_VERSION").into();
        let report = RelayReport { version, certificate_expires_at, ..RelayReport::default() };
        self.ask(Command::ReportRelayHost { key, report }).await;
    }
}
