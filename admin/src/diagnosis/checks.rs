//! The checks of a connection, in order. The first that fails ends them.

use std::net::IpAddr;

use api::diagnosis::{ConnectionCheck, ConnectionDiagnosis, ConnectionFinding, FindingStatus};
use futures::future::join_all;
use reachability::{Connection, Path};
use state_machine::{Node, State};

use super::{
    clients::{Answer, ClientReport, Clients, PingKind, Pong, Refusals},
    findings::*,
};
use crate::named::region_name;

/// Clients use services without `--accept-routes` from 1.94 on, which has the capability version of 1.92.
const SERVICES_WITHOUT_ROUTES: u16 = 94;
/// Warnings and refusals of one client.
const LISTED_MAX: usize = 10;

pub(super) async fn run(
    state: &State,
    connection: &Connection<'_>,
    clients: &Clients,
    reads_policy: bool,
) -> ConnectionDiagnosis {
    use ConnectionCheck::*;
    let mut checks = Checks { state, connection, reads_policy, findings: Vec::new() };
    checks.run(clients).await;
    let mut findings = checks.findings;
    for check in [Policy, Map, Settings, Route, Ping, Refusals] {
        if findings.last().is_some_and(|last| last.check < check) {
            findings.push(ConnectionFinding { check, ..SKIPPED.at(connection.source) });
        }
    }
    let first = |status, check: Option<_>| {
        findings.iter().position(|it| it.status == status && check.is_none_or(|check| it.check == check))
    };
    let conclusion = first(FindingStatus::Failed, None)
        .or(findings
            .iter()
            .position(|it| it.check == Refusals && it.status == FindingStatus::Warning && !it.remedy.is_empty()))
        .or(first(FindingStatus::Warning, Some(Ping)))
        .or(first(FindingStatus::Ok, Some(Ping)))
        .or(first(FindingStatus::NotChecked, None));
    ConnectionDiagnosis { conclusion: conclusion.unwrap_or_default(), findings, policy: None }
}

struct Checks<'a> {
    state: &'a State,
    connection: &'a Connection<'a>,
    reads_policy: bool,
    findings: Vec<ConnectionFinding>,
}

impl Checks<'_> {
    async fn run(&mut self, clients: &Clients) -> Option<()> {
        let (state, &Connection { source, receiver, path, address, .. }) = (self.state, self.connection);
        let nodes = Vec::from_iter([source].into_iter().chain(receiver));
        self.add(nodes.iter().map(|node| registration(state, node)))?;
        self.add([self.policy()])?;
        self.add(nodes.iter().filter(|node| !state.is_online(node.id)).map(|node| OFFLINE.at(node)))?;
        let reports = join_all(nodes.iter().map(|node| clients.report(node.id, state.revision()))).await;
        self.add(nodes.iter().zip(&reports).map(|(node, report)| map(node, report)))?;
        self.add(Vec::from_iter(nodes.iter().zip(&reports).flat_map(|(node, report)| self.settings(node, report))))?;
        self.add(self.missing_route())?;

        let receiver = receiver?;
        let own = addresses(receiver).find(|own| address.is_none_or(|it| it.is_ipv4() == own.is_ipv4()));
        let own = own.or(addresses(receiver).next());
        let host = address.filter(|_| path != Path::Service);
        let (disco, tunnel, icmp, refusals) = futures::join!(
            clients.ping(source.id, PingKind::Disco, own),
            clients.ping(source.id, PingKind::Tsmp, own),
            clients.ping(source.id, PingKind::Icmp, host),
            clients.refusals(receiver.id)
        );
        let icmp = icmp.filter(|pong| pong.err.is_empty());
        self.add([self.route(receiver, &reports[1], icmp.is_some())])?;
        let silent = host.filter(|_| icmp.is_none());
        let path = self.path(receiver, disco, icmp.or(tunnel));
        let silent =
            silent.filter(|_| path.status != FindingStatus::Failed).map(|host| HOST_SILENT.with(receiver, host));
        self.add(silent.into_iter().chain([path]))?;
        self.add([PORT_UNTESTED.at(receiver)])?;
        self.add(self.refusals(receiver, refusals.value()))
    }

    /// `None` after a failure.
    fn add(&mut self, findings: impl IntoIterator<Item = ConnectionFinding>) -> Option<()> {
        self.findings.extend(findings);
        self.findings.iter().all(|finding| finding.status != FindingStatus::Failed).then_some(())
    }

    fn policy(&self) -> ConnectionFinding {
        let Connection { source, policy, .. } = self.connection;
        let missing_only = |parts: &[&str]| {
            policy.rules.iter().find(|rule| rule.misses.iter().all(|part| parts.contains(&part.as_str())))
        };
        let (mut finding, rule) = match (missing_only(&["route", "host", "via"]), missing_only(&["posture"])) {
            (Some(rule), _) => (ALLOWED.at(source), rule),
            (None, Some(rule)) => (POSTURE_FAILED.at(source), rule),
            (None, None) => return NO_RULE.at(source),
        };
        if self.reads_policy && rule.line > 0 {
            finding.detail.clone_from(&rule.rule);
            finding.text += &format!(" ({}, line {})", rule.rule, rule.line);
        }
        finding
    }

    fn settings(&self, node: &Node, report: &ClientReport) -> Vec<ConnectionFinding> {
        let Connection { source, receiver, path, policy, .. } = self.connection;
        let needs_routes = matches!(path, Path::Subnet(_) | Path::App)
            || (*path == Path::Service && minor_version(node).is_some_and(|minor| minor < SERVICES_WITHOUT_ROUTES));
        let setting = match report.preferences.value() {
            None => SETTINGS_UNKNOWN.at(node),
            Some(it) if node.id != source.id => if it.shields_up { SHIELDS_UP } else { SETTINGS_OK }.at(node),
            Some(it) if needs_routes && !it.route_all => ROUTES_NOT_ACCEPTED.at(node),
            Some(it) if *path == Path::App && !it.accepts_dns => DNS_NOT_ACCEPTED.at(node),
            Some(_)
                if *path == Path::ExitNode
                    && receiver.is_none()
                    && let Some(exit) = policy.through.first() =>
            {
                EXIT_NODE_NOT_SELECTED.with(node, exit)
            }
            Some(_) => SETTINGS_OK.at(node),
        };
        let warnings = report.health.value().into_iter().flat_map(|health| health.warnings.iter().flatten());
        let warnings = warnings
            .filter(|(name, it)| it.impacts_connectivity && *name != FORWARDING && !name.starts_with("control-health"));
        [setting]
            .into_iter()
            .chain(warnings.take(LISTED_MAX).map(|(_, it)| CLIENT_WARNING.with(node, &it.text)))
            .collect()
    }

    fn missing_route(&self) -> Option<ConnectionFinding> {
        let Connection { source, receiver, path, policy, .. } = self.connection;
        (!policy.allowed).then(|| match (path, receiver) {
            (Path::Subnet(route), Some(router)) if !router.approved_routes.contains(route) => {
                ROUTE_NOT_APPROVED.with(router, route)
            }
            (Path::Service | Path::App, _) => NOT_SERVED.with(source, &policy.destination.name),
            _ => NO_ROUTE.with(source, &policy.destination.address),
        })
    }

    fn route(&self, receiver: &Node, report: &ClientReport, host_answers: bool) -> ConnectionFinding {
        let warnings = report.health.value().and_then(|health| health.warnings.as_ref());
        let is_off = warnings.is_some_and(|all| all.contains_key(FORWARDING))
            || receiver.debug_flags.contains(&format!("warn-{FORWARDING}"));
        let destination = &self.connection.policy.destination;
        match self.connection.path {
            Path::Node => NO_ROUTE_NEEDED.at(receiver),
            Path::Service => ROUTED.with(receiver, &destination.name),
            // Clients also warn if only the other address family is not forwarded.
            _ if is_off && !host_answers => FORWARDING_OFF.at(receiver),
            Path::Subnet(route) => ROUTED.with(receiver, route),
            Path::App => ROUTED.with(receiver, &destination.name),
            Path::ExitNode | Path::None => ROUTED.with(receiver, &destination.address),
        }
    }

    fn path(&self, receiver: &Node, disco: Option<Pong>, tunnel: Option<Pong>) -> ConnectionFinding {
        let latency = |pong: &Pong| format!("{:.1} ms", pong.latency_seconds * 1000.0);
        match (disco.filter(|pong| pong.err.is_empty()), tunnel) {
            (_, Some(pong)) if !pong.err.is_empty() => PING_REFUSED.with(self.connection.source, pong.err),
            (None, None) => NO_PATH.at(receiver),
            (Some(_), None) => NO_TUNNEL.at(receiver),
            (None, Some(pong)) => ANSWERED.with(receiver, latency(&pong)),
            (Some(pong), Some(_)) => {
                let (finding, path) = match pong.region {
                    0 if pong.peer_relay.is_empty() => (DIRECT, pong.endpoint.clone()),
                    0 => (PEER_RELAYED, pong.peer_relay.clone()),
                    region => (RELAYED, format!("DERP {region} {}", region_name(self.state, region))),
                };
                finding.with(receiver, format!("{}, {}", path.trim_end(), latency(&pong)))
            }
        }
    }

    fn refusals(&self, receiver: &Node, refusals: Option<&Refusals>) -> Vec<ConnectionFinding> {
        let Some(refusals) = refusals.filter(|it| it.enabled) else { return vec![REFUSALS_UNKNOWN.at(receiver)] };
        let flows = refusals.incoming.iter().flatten().rev();
        let flows = flows.filter(|flow| addresses(self.connection.source).any(|own| own == flow.src.ip()));
        let found = Vec::from_iter(flows.take(LISTED_MAX).map(|flow| {
            let is_asked =
                Some(flow.dst.ip()) == self.connection.address && Some(flow.dst.port()) == self.connection.policy.port;
            // The earlier checks have ruled out the other reasons.
            let finding = if is_asked && flow.reason == "host-firewall" { HOST_FIREWALL } else { REFUSED };
            finding.with(
                receiver,
                format!("{} × {} ({}), {}", flow.count, flow.dst, flow.reason, without_fraction(&flow.last)),
            )
        }));
        if found.is_empty() { vec![NO_REFUSALS.at(receiver)] } else { found }
    }
}

/// A code of `health/warnings.go`.
const FORWARDING: &str = "ip-forwarding-off";

fn minor_version(node: &Node) -> Option<u16> {
    node.hostinfo.ipn_version.strip_prefix("1.")?.split('.').next()?.parse().ok()
}

fn without_fraction(time: &str) -> String {
    let (seconds, rest) = time.split_once('.').unwrap_or((time, ""));
    format!("{seconds}{}", rest.trim_start_matches(|c: char| c.is_ascii_digit()))
}

fn addresses(node: &Node) -> impl Iterator<Item = IpAddr> {
    node.ipv4.map(IpAddr::V4).into_iter().chain(node.ipv6.map(IpAddr::V6))
}

fn registration(state: &State, node: &Node) -> ConnectionFinding {
    match node {
        Node { suspended: true, user: Some(user), .. } => USER_SUSPENDED.with(node, user),
        _ if state.is_expired(node.id) => KEY_EXPIRED.at(node),
        Node { unapproved: true, .. } => NOT_APPROVED.at(node),
        Node { locked_out: true, .. } => LOCKED_OUT.with(node, node.sign_command()),
        Node { lock_head: Some(_), .. } if state.lock().is_none() => UNKNOWN_LOCK.at(node),
        _ => REGISTERED.at(node),
    }
}

fn map(node: &Node, report: &ClientReport) -> ConnectionFinding {
    match report {
        ClientReport { has_map: true, .. } => MAP_CURRENT.at(node),
        ClientReport { preferences: Answer::Silent, .. } => UNRESPONSIVE.at(node),
        _ => MAP_DELAYED.at(node),
    }
}
