//! The script verbs for services, posture attributes and federated identities.

use state_machine::*;

use super::{Story, Words, hash_text};

impl Story {
    pub(super) fn service_command(&self, words: &Words) -> Result<Command, String> {
        let name = || words.first().map(str::to_owned);
        Ok(match words.verb.as_str() {
            "service" => Command::PutService { service: spec(words)?, seed: words.number("seed")?.unwrap_or(0) },
            "delete-service" => Command::DeleteService { name: name()? },
            "approve-host" => Command::SetServiceApproval { name: name()?, node: words.node()?, approved: true },
            "unapprove-host" => Command::SetServiceApproval { name: name()?, node: words.node()?, approved: false },
            "rebalance" => Command::RebalanceService { name: name()? },
            "offer" => Command::Report { reports: vec![self.offer(words)?] },
            "learn" => {
                let hostinfo = Hostinfo {
                    raw: format!("{{\"AppConnector\":{}}}", !words.flag("resign")).into(),
                    routable_ips: words.list("routes")?.into_iter().collect(),
                    ..Hostinfo::default()
                };
                Command::Report { reports: vec![NodeReport { hostinfo: Some(hostinfo), ..self.report(words)? }] }
            }
            "attribute" => {
                let value = words.text("value");
                let typed = value.parse().map(AttributeValue::Bool).or(value.parse().map(AttributeValue::Number));
                let attribute = CustomAttribute {
                    value: typed.ok().filter(|_| !words.flag("text")).unwrap_or(AttributeValue::Text(value)),
                    expiry: self.moment(words, "expires")?,
                    comment: words.text("comment"),
                };
                Command::SetNodeAttribute { node: words.node()?, name: name()?, attribute }
            }
            "delete-attribute" => Command::DeleteNodeAttribute { node: words.node()?, name: name()? },
            "federate" => {
                let (scopes, federation) = (words.list("scopes")?.into_iter().collect(), federation(words));
                Command::CreateApiKey { key: ApiKey { prefix: name()?, scopes, federation, ..ApiKey::default() } }
            }
            "update-api-key" => Command::UpdateApiKey {
                prefix: name()?,
                role: ApiKeyRole::Admin,
                scopes: words.list("scopes")?.into_iter().collect(),
                tags: Default::default(),
                description: String::new(),
                federation: federation(words),
            },
            "extra-record" => {
                let mut settings = (**self.state.settings()).clone();
                match words.get("to") {
                    Some(target) => _ = settings.dns_aliases.insert(name()?, target),
                    None => {
                        let value = [192, 0, 2, 1].into();
                        settings.extra_records.push(DnsRecord { name: name()?, kind: "A".into(), value });
                    }
                }
                Command::ApplySettings { settings }
            }
            "import-node" => {
                let node = Node {
                    id: words.node()?,
                    machine_key: words.machine(),
                    node_key: words.node_key("machine"),
                    given_name: name()?,
                    ipv4: words.list("v4")?.pop(),
                    tags: ["tag:web".to_owned()].into(),
                    ..Node::default()
                };
                Command::Import { batch: ImportedRows { nodes: vec![node], ..ImportedRows::default() } }
            }
            verb => return Err(format!("unknown verb {verb:?}")),
        })
    }

    /// The node's whole list, with the Hostinfo that announces it. `late`: only the answer to an earlier question.
    fn offer(&self, words: &Words) -> Result<NodeReport, String> {
        let offer = OfferedService { ports: words.list("ports")?, active: !words.flag("drained") };
        let services: Vec<(String, _)> =
            words.list("services")?.into_iter().map(|name| (name, offer.clone())).collect();
        let hash = if services.is_empty() { String::new() } else { hash_text(&format!("{services:?}")) };
        let hostinfo = Hostinfo { raw: format!("{{\"ServicesHash\":\"{hash}\"}}").into(), ..Hostinfo::default() };
        let offered = OfferedServices { hash, services: services.into_iter().collect(), omitted: 0 };
        Ok(NodeReport {
            hostinfo: (!words.flag("late")).then_some(hostinfo),
            services: (!offered.is_empty()).then_some(offered),
            ..self.report(words)?
        })
    }

    pub(super) fn service_table(&self, table: &str) -> Result<Vec<String>, String> {
        let state = &self.state;
        let mut lines = Vec::new();
        match table {
            "services" => {
                for service in state.services().values() {
                    let addresses = service.addresses().map(|address| address.to_string());
                    let words: Vec<_> = addresses.chain(service.ports.clone()).chain(service.tags.clone()).collect();
                    lines.push(format!("{} {} {}", service.id, service.name, words.join(" ")));
                    let hosts = state.service_hosts(&service.name).into_iter();
                    lines.extend(hosts.map(|host| format!("  {} {:?} {:?}", host.node, host.approval, host.status)));
                }
            }
            // For each service: viewer>host.
            "viewers" => lines.extend(state.services().keys().map(|name| {
                let routed = |viewer| Some(format!(" {viewer}>{}", state.host_for(name, viewer)?));
                format!("{name}:{}", state.online().filter_map(routed).collect::<String>())
            })),
            "probed" => lines.extend(state.nodes_to_probe().iter().map(NodeId::to_string)),
            "attributes" => lines.extend(state.nodes().values().flat_map(|node| {
                let all = state.posture_attributes(node).all().into_iter();
                let custom = all.filter(|(name, _)| name.starts_with("custom:"));
                custom.map(|(name, value)| format!("{} {name} {value:?}", node.id))
            })),
            "federations" => lines.extend(state.api_keys().values().filter_map(|key| {
                let Federation { issuer, subject, audience, .. } = key.federation.as_ref()?;
                Some(format!("{} {:?} {issuer} {subject} {audience}", key.prefix, key.scopes))
            })),
            "last-audit" => lines.extend(state.audit_log().values().next_back().map(|row| row.text.to_string())),
            table => return Err(format!("unknown table {table:?}")),
        }
        Ok(lines)
    }
}

fn spec(words: &Words) -> Result<ServiceSpec, String> {
    let annotation = words.number("annotation-bytes")?.map(|bytes| ("owner".to_owned(), "x".repeat(bytes as usize)));
    Ok(ServiceSpec {
        name: words.first()?.into(),
        ipv4: words.list("v4")?.pop(),
        ipv6: words.list("v6")?.pop(),
        ports: words.list("ports")?,
        tags: words.list("tags")?,
        comment: words.text("comment"),
        annotations: annotation.into_iter().collect(),
        ..ServiceSpec::default()
    })
}

fn federation(words: &Words) -> Option<Federation> {
    Some(Federation {
        issuer: words.get("issuer")?,
        subject: words.text("subject"),
        audience: words.text("audience"),
        keys: words.get("keys"),
        ..Federation::default()
    })
}
