//! Services, app connectors and posture attributes: helpers, and random commands.

use serde_json::json;

use super::*;

/// The last one is in no policy, but has a tag that is.
const SERVICES: [&str; 3] = ["svc:web", "svc:db", "svc:queue"];

impl Tailnet {
    pub fn define(&mut self, name: &str, ports: &[&str]) -> Arc<Service> {
        let ports = ports.iter().map(ToString::to_string).collect();
        self.must(Command::PutService {
            service: ServiceSpec { name: name.into(), ports, ..ServiceSpec::default() },
            seed: 0,
        });
        self.state.service(name).unwrap().clone()
    }

    /// A node reports the services that it has on port 443, and whether it advertises each.
    pub fn offer(&mut self, node: NodeId, offers: &[(&str, bool)]) {
        let hash = self.fresh().to_string();
        let offer = |(name, active): &(&str, bool)| {
            (name.to_string(), OfferedService { ports: vec!["tcp:443".into()], active: *active })
        };
        let services = OfferedServices { hash: hash.clone(), services: offers.iter().map(offer).collect(), omitted: 0 };
        self.report(node, |report| {
            report.hostinfo = Some(hostinfo_with("host", &[], json!({"ServicesHash": hash})));
            report.services = Some(services);
        });
    }

    /// A node with these tags that is online.
    pub fn join_tagged(&mut self, tags: &[&str], hostname: &str) -> NodeId {
        let key = self.key(None, tags, false);
        let node = self.join(&key, hostname);
        self.presence(node, node.0, true);
        node
    }

    /// Ends a node's stream, and waits until it is offline.
    pub fn disconnect(&mut self, node: NodeId) {
        let session = self.state.presence(node).unwrap().session.unwrap();
        self.presence(node, session.id.0, false);
        self.wait(Duration::from_secs(11));
    }

    pub(super) fn feature_command(&mut self, any_node: NodeId) {
        let tagged: Vec<NodeId> =
            self.state.nodes().values().filter(|node| node.is_tagged()).map(|node| node.id).take(4).collect();
        if tagged.len() < 4 {
            let tags = self.one(&[["tag:web", "tag:router"], ["tag:db", "tag:router"], ["tag:web", "tag:exit"]]);
            self.join_tagged(&tags, "host");
            return;
        }
        let node = if self.roll(6) == 0 { any_node } else { self.one(&tagged) };
        let (name, fresh) = (self.one(&SERVICES).to_owned(), self.fresh());
        match self.roll(26) {
            0..=3 => {
                let service = ServiceSpec {
                    name,
                    display_name: self.one(&["", "A \"shop\""]).into(),
                    ports: vec![self.one(&["tcp:443", "tcp:443", "tcp:443", "tcp:80", Service::ANY_HOST]).into()],
                    tags: vec![self.one(&["tag:web", "tag:db"]).into()],
                    ipv4: (self.roll(4) == 0).then(|| [100, 66, (fresh >> 8) as u8, fresh as u8].into()),
                    ..ServiceSpec::default()
                };
                let _ = self.apply(Command::PutService { service, seed: fresh });
            }
            4 if self.roll(2) == 0 => _ = self.apply(Command::DeleteService { name }),
            4 | 5 => _ = self.apply(Command::RebalanceService { name }),
            6..=9 => {
                let approved = self.roll(6) > 0;
                tagged.iter().skip(fresh as usize % 3).for_each(|node| {
                    let _ = self.apply(Command::SetServiceApproval { name: name.clone(), node: *node, approved });
                });
            }
            10..=14 => {
                let offers: Vec<_> =
                    SERVICES.map(|name| (name, self.roll(6))).into_iter().filter(|(_, roll)| *roll > 0).collect();
                self.offer(node, &offers.into_iter().map(|(name, roll)| (name, roll > 1)).collect::<Vec<_>>());
                self.presence(node, fresh, true);
            }
            15 | 16 => {
                let session = self.state.presence(node).and_then(|presence| presence.session).map(|session| session.id);
                let responds = self.roll(2) == 0;
                let _ = self.apply(Command::RouterHealth { node, session, responds });
            }
            17 if self.state.presence(node).is_some_and(|presence| presence.session.is_some()) => self.disconnect(node),
            17..=19 => {
                let routes = self.one(&[&[][..], &["8.8.8.8/32"], &["8.8.8.8/32", "2001:db8::1/128"]]);
                let ports =
                    json!([{"Proto": "peerapi4", "Port": 40_000 + fresh % 2}, {"Proto": "peerapi6", "Port": 7}]);
                let hash = self.state.node(node).unwrap().hostinfo.services_hash();
                let ports = if self.roll(6) == 0 { json!([]) } else { ports };
                let fields = json!({"AppConnector": true, "Services": ports, "ServicesHash": hash});
                self.report(node, |report| report.hostinfo = Some(hostinfo_with("connector", routes, fields)));
            }
            20 | 21 => {
                let expiry = (self.roll(2) == 0).then(|| self.now.after(Duration::from_secs(60)));
                let attribute =
                    CustomAttribute { value: AttributeValue::Bool(self.roll(4) > 0), expiry, comment: String::new() };
                let _ =
                    self.apply(Command::SetNodeAttribute { node: any_node, name: "custom:managed".into(), attribute });
            }
            22 => {
                let has_attribute = self.state.nodes().values().find(|node| !node.attributes.is_empty());
                let node = has_attribute.map_or(node, |node| node.id);
                let _ = self.apply(Command::DeleteNodeAttribute { node, name: "custom:managed".into() });
            }
            _ => {
                let mut policy = policy_rng::TestRng::new(fresh ^ self.rng).third_edition_policy();
                if self.hides_ipv4 && self.roll(3) == 0 {
                    let entry =
                        json!({"target": [self.one(&["tag:db", "autogroup:member"])], "attr": ["disable-ipv4"]});
                    policy["nodeAttrs"] =
                        policy["nodeAttrs"].as_array().into_iter().flatten().cloned().chain([entry]).collect();
                }
                self.set_policy(policy.to_string());
            }
        }
    }
}
