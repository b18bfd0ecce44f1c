//! Probes the other members' client port and relay, and takes a relay that nobody reaches out of the map.
//!
//! A firewall can block these while Raft works. Results travel in the health reports, and one member that reaches a port
//! outweighs all that do not. A port that was never reached has no result: it may be open only to clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use futures::future::join_all;
use raft::{Cluster, PortProbe, PublicPort};
use state_machine::{Command, Member, MemberId, State, mutants};
use tokio::time::{Instant, sleep};
use url::Url;
use world::World;

use super::probes::{IN_A_ROW, Target};

const PROBE_EVERY: Duration = Duration::from_secs(5);
/// The other probes of a port that works only connect: a TLS handshake is 6 KB, and traffic between clouds costs money.
const REQUEST_EVERY: Duration = Duration::from_secs(60);
/// While a result is about to change.
const CONFIRM_EVERY: Duration = Duration::from_secs(1);
/// A relay that nobody has found to be down for this long is put back, also if nobody has reached it.
const UNKNOWN_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
struct History {
    /// None until the target was reached.
    result: Option<Result<(), String>>,
    /// Probes in a row with another result.
    contrary: u32,
    probed_at: Option<Instant>,
    requested_at: Option<Instant>,
}

impl History {
    fn is_due(&self) -> bool {
        self.contrary > 0 || self.probed_at.is_none_or(|at| at.elapsed() >= PROBE_EVERY)
    }

    /// Whether the next probe must send a request. `is_doubted`: another member has found that the port fails.
    fn needs_request(&self, is_doubted: bool) -> bool {
        let works = self.result == Some(Ok(())) && self.contrary == 0 && !is_doubted;
        !works || self.requested_at.is_none_or(|at| at.elapsed() >= REQUEST_EVERY)
    }

    /// The last probes of a member that dies fail. They say nothing about the process that next has its address, so
    /// one success then suffices.
    fn pause(&mut self) {
        self.requested_at = None;
        self.contrary = if matches!(self.result, Some(Err(_))) { IN_A_ROW - 1 } else { 0 };
    }

    fn note(&mut self, result: Result<(), String>) {
        self.probed_at = Some(Instant::now());
        let is_contrary = self.result.as_ref().is_some_and(|known| known.is_ok() != result.is_ok());
        self.contrary = if is_contrary { (self.contrary + 1) % IN_A_ROW } else { 0 };
        if self.contrary == 0 && (self.result.is_some() || result.is_ok()) {
            self.result = Some(result);
        }
    }
}

/// Runs on every member.
pub async fn probe(cluster: Cluster, world: World) {
    let mut histories: BTreeMap<Target, History> = BTreeMap::new();
    while !mutants::is_active("client-port-not-probed") {
        sleep(CONFIRM_EVERY).await;
        let state = cluster.latest();
        let others = state.active_members().filter(|member| member.id != cluster.me());
        let mut ports: Vec<_> = others.flat_map(|member| targets(&state, member)).collect();
        histories.retain(|known, _| ports.iter().any(|(.., target)| target == known));
        // A member that is down, or has closed its port itself, is reported as that.
        let is_open =
            |id| cluster.report_of(id).is_some_and(|report| report.client_port_closed.is_none_or(|why| why.is_empty()));
        ports.retain(|(member, ..)| is_open(*member) && cluster.quorum().can_commit());
        for (member, port, target) in &ports {
            // It was reached before this member started.
            let is_down = *port == PublicPort::Relay && state.member(*member).is_some_and(|member| member.relay_down);
            let result = is_down.then(|| Err(String::new()));
            histories.entry(target.clone()).or_insert_with(|| History { result, ..History::default() });
        }
        let reports = Vec::from_iter(state.active_members().filter_map(|member| cluster.report_of(member.id)));
        let failures = reports.iter().flat_map(|report| &report.port_probes).filter(|probe| probe.failure.is_some());
        let doubted = BTreeSet::from_iter(failures.map(|probe| probe.member));
        let probes = histories.iter_mut().map(async |(target, history): (&Target, &mut History)| {
            match ports.iter().find(|(.., probed)| probed == target) {
                None => history.pause(),
                Some(_) if !history.is_due() => {}
                Some((member, ..)) if history.needs_request(doubted.contains(member)) => {
                    history.requested_at = Some(Instant::now());
                    history.note(target.probe(&world).await);
                }
                Some(_) => history.note(target.connect(&world).await),
            }
        });
        join_all(probes.collect::<Vec<_>>()).await;
        let results = ports.into_iter().filter_map(|(member, port, target)| {
            Some(PortProbe { member, port, failure: histories[&target].result.clone()?.err() })
        });
        cluster.report_port_probes(results.collect());
    }
}

/// The relay first. Both are often the same target.
fn targets(state: &State, member: &Member) -> Vec<(MemberId, PublicPort, Target)> {
    let relay = member.relay.as_ref().map(|it| Target::of_relay(&it.host_name, [&it.ipv4, &it.ipv6], it.derp_port));
    // The name that all members share leads to any of them.
    let relay = relay.map(|mut relay| {
        if relay.addresses.iter().any(|address| address.parse::<SocketAddr>().is_ok()) {
            relay.addresses.retain(|address| address.parse::<SocketAddr>().is_ok());
        }
        relay
    });
    let ports = [(PublicPort::Relay, relay), (PublicPort::Client, client_port(state, member))];
    ports.into_iter().filter_map(|(port, target)| Some((member.id, port, target?))).collect()
}

fn client_port(state: &State, member: &Member) -> Option<Target> {
    let has_own_url = !member.client_url.is_empty();
    let url = Url::parse(if has_own_url { &member.client_url } else { &state.settings().server_url }).ok()?;
    let (name, port) = (url.host_str()?, url.port_or_known_default()?);
    let host = if has_own_url { name } else { member.peer_address.rsplit_once(':')?.0 };
    let addresses = match member.addresses.is_empty() {
        true => vec![format!("{host}:{port}")],
        false => member.addresses.iter().map(|ip| SocketAddr::new(*ip, port).to_string()).collect(),
    };
    Some(Target { name: name.to_owned(), addresses, uses_tls: url.scheme() == "https" })
}

/// Acts on the leader.
pub async fn withdraw_relays(cluster: Cluster, by: String) {
    let mut unknown_since = BTreeMap::new();
    loop {
        sleep(CONFIRM_EVERY).await;
        let state = cluster.latest();
        if !cluster.is_leader() {
            unknown_since.clear();
            continue;
        }
        let health = cluster.cluster_health();
        for member in state.active_members() {
            let responds = match health.public_port(member.id, PublicPort::Relay) {
                Some(result) => result.is_ok(),
                None if unknown_since.entry(member.id).or_insert_with(Instant::now).elapsed() >= UNKNOWN_MAX => true,
                None => continue,
            };
            unknown_since.remove(&member.id);
            if responds == member.relay_down {
                match cluster.propose(&by, Command::RelayHealth { member: member.id, responds }).await {
                    // It stays out of the map for another reason.
                    Ok(_) if responds && (member.silent || member.draining) => {}
                    Ok(_) if responds => tracing::info!("the relay of {} is in the DERP map again", member.name),
                    Ok(_) => {
                        tracing::warn!("no member reaches the relay of {}; removed it from the DERP map", member.name)
                    }
                    Err(error) => tracing::debug!(%error, "cannot record the result of a relay probe"),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_pause_a_failure_stands_only_if_the_next_probe_fails_too() {
        let result = |is_ok| if is_ok { Ok(()) } else { Err("refused".to_owned()) };
        for (before, next, expected) in [(false, true, true), (false, false, false), (true, false, true)] {
            let mut history = History {
                result: Some(result(before)),
                contrary: 1,
                probed_at: Some(Instant::now()),
                requested_at: None,
            };
            history.pause();
            assert!(before || history.is_due());
            history.note(result(next));
            assert_eq!(history.result, Some(result(expected)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_port_that_works_goes_without_a_request_and_only_for_a_minute() {
        let mut history = History { requested_at: Some(Instant::now()), ..History::default() };
        assert!(history.needs_request(false));
        history.note(Ok(()));
        assert_eq!([false, true].map(|is_doubted| history.needs_request(is_doubted)), [false, true]);
        history.note(Err("refused".into()));
        assert!(history.needs_request(false));
        history.note(Ok(()));
        assert!(!history.needs_request(false));
        tokio::time::advance(REQUEST_EVERY).await;
        assert!(history.needs_request(false));
    }

    #[test]
    fn a_result_needs_one_success_and_changes_after_three_probes() {
        let mut history = History::default();
        let results = "---+--+---++-+++".chars().map(|probe| {
            history.note(if probe == '+' { Ok(()) } else { Err("refused".into()) });
            history.result.as_ref().map_or('?', |result| if result.is_ok() { '+' } else { '-' })
        });
        assert_eq!(results.collect::<String>(), "???++++++------+");
    }
}
