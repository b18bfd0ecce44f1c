//! Metrics of the cluster's health, of its services and of the links to the other members: the same figures as
//! `hsraft status`.

use std::time::Duration;

use prometheus::{GaugeVec, IntGauge, Opts};
use raft::Cluster;
use state_machine::{CheckState, MemberId, NodeId, Timestamp, availability::SILENT_AFTER};

use crate::observe::Register;

pub struct ClusterMetrics {
    can_commit: IntGauge,
    healthy: IntGauge,
    failures_tolerated: IntGauge,
    findings: GaugeVec,
    leader: IntGauge,
    is_leader: IntGauge,
    voters_silent: IntGauge,
    users_suspended: IntGauge,
    pools_nearly_full: IntGauge,
    services: IntGauge,
    service_hosts: GaugeVec,
    relay_hosts: GaugeVec,
    offboarding: GaugeVec,
    round_trip: GaugeVec,
    throughput: GaugeVec,
    silence: GaugeVec,
}

impl ClusterMetrics {
    pub fn new(registry: &impl Register) -> Result<ClusterMetrics, prometheus::Error> {
        let gauge = |name: &str, help: &str| {
            let metric = IntGauge::new(name, help)?;
            registry.register(Box::new(metric.clone())).map(|()| metric)
        };
        let gauges = |name: &str, help: &str, label: &str| {
            let metric = GaugeVec::new(Opts::new(name, help), &[label])?;
            registry.register(Box::new(metric.clone())).map(|()| metric)
        };
        let per_member = |name: &str, help: &str| gauges(name, help, "to");
        let help = "Number of findings that hsraft status on this member shows, by code and severity.";
        let findings = GaugeVec::new(Opts::new("hsraft_findings", help), &["code", "severity"])?;
        registry.register(Box::new(findings.clone()))?;
        Ok(ClusterMetrics {
            findings,
            can_commit: gauge(
                "hsraft_cluster_can_commit",
                "1 if a write submitted to this member can be committed, otherwise 0.",
            )?,
            healthy: gauge(
                "hsraft_cluster_healthy",
                "1 if hsraft status on this member reports the cluster as healthy, otherwise 0.",
            )?,
            failures_tolerated: gauge(
                "hsraft_cluster_failures_tolerated",
                "Number of additional voters that can fail without loss of quorum. -1 if there is no quorum or the \
                 number is unknown.",
            )?,
            leader: gauge("hsraft_raft_leader", "Member ID of the current leader. 0 if this member has no quorum.")?,
            is_leader: gauge("hsraft_raft_is_leader", "1 if this member is the leader and has a quorum, otherwise 0.")?,
            voters_silent: gauge(
                "hsraft_raft_voters_silent",
                "Number of voters that have not responded to this member for five seconds. Always 0 on a follower that \
                 has a quorum.",
            )?,
            users_suspended: gauge("hsraft_users_suspended", "Number of suspended users.")?,
            pools_nearly_full: gauge(
                "hsraft_address_pools_nearly_full",
                "Number of prefixes, user ranges and policy pools with at most a tenth of their addresses free.",
            )?,
            services: gauge("hsraft_services", "Number of defined services.")?,
            service_hosts: gauges(
                "hsraft_service_hosts_serving",
                "Number of hosts that serve a service and are not known to have failed. 0 if the service is \
                 unavailable.",
                "name",
            )?,
            relay_hosts: gauges(
                "hsraft_relay_host_up",
                "0 if a relay host fails its probes or gets no updates from any member, otherwise 1.",
                "name",
            )?,
            offboarding: gauges(
                "hsraft_offboarding_users",
                "Number of users who are not suspended, by the result of their check with the identity provider.",
                "state",
            )?,
            round_trip: per_member(
                "hsraft_member_round_trip_seconds",
                "Round-trip time from this member to another member.",
            )?,
            throughput: per_member(
                "hsraft_member_throughput_bytes_per_second",
                "Throughput from this member to another member, measured during the last large transfer or test.",
            )?,
            silence: per_member(
                "hsraft_member_silence_seconds",
                "Time since another member last responded to this member.",
            )?,
        })
    }

    /// Called for each scrape.
    pub fn update(&self, cluster: &Cluster, now: Timestamp) {
        let (state, view) = (cluster.latest(), health::RaftView::of(cluster));
        let verdict = health::verdict(&state, &view);
        self.findings.reset();
        for finding in verdict.findings.iter().chain(&verdict.warnings).chain(&health::tailnet::all(&state, &view)) {
            let more = finding.argument("more").parse::<f64>().unwrap_or_default();
            self.findings.with_label_values(&[&finding.code, finding.severity.name()]).add(1.0 + more);
        }
        self.can_commit.set(verdict.can_commit().into());
        self.healthy.set(verdict.is_healthy().into());
        self.failures_tolerated.set(verdict.can_lose.map_or(-1, |count| count as i64));
        let (status, links) = (cluster.status(), &view.links);
        // Raft remembers the last leader, also when that has long been down or cut off.
        let leader = status.leader.filter(|_| verdict.can_commit());
        self.leader.set(leader.map_or(0, |leader| leader.0 as i64));
        self.is_leader.set((leader == Some(status.me)).into());
        let is_silent = |voter: &&MemberId| match leader {
            _ if **voter == status.me => false,
            Some(leader) => leader == status.me && !status.heard_within(**voter, SILENT_AFTER),
            None => links.get(*voter).is_none_or(|link| Duration::from_millis(link.silent_ms) >= SILENT_AFTER),
        };
        self.voters_silent.set(status.voters.iter().filter(is_silent).count() as i64);
        self.users_suspended.set(state.users().values().filter(|user| user.suspended).count() as i64);
        self.pools_nearly_full.set(state.nearly_full_pools().len() as i64);
        for metric in [&self.service_hosts, &self.relay_hosts, &self.round_trip, &self.throughput, &self.silence] {
            metric.reset();
        }
        for host in state.relay_hosts().values().filter(|host| host.joined.is_some()) {
            self.relay_hosts.with_label_values(&[&host.name]).set(f64::from(!host.down));
        }
        for check in CheckState::ALL {
            self.offboarding
                .with_label_values(&[check.name()])
                .set(state.users_in_check_state(check, now).count() as f64);
        }
        self.services.set(state.services().len() as i64);
        for name in state.services().keys() {
            // When all hosts fail their probes, they keep their clients for lack of a better one.
            let hosts = state.placements().get(name).map(|placement| placement.serving()).unwrap_or_default();
            let is_well = |host: &&NodeId| state.presence(**host).is_some_and(|it| it.online && !it.unresponsive);
            self.service_hosts.with_label_values(&[name]).set(hosts.iter().filter(is_well).count() as f64);
        }
        for (member, link) in state.active_members().filter_map(|member| Some((member, links.get(&member.id)?))) {
            let set = |metric: &GaugeVec, value: Option<u64>, unit: f64| {
                value.inspect(|value| metric.with_label_values(&[&member.name]).set(*value as f64 / unit));
            };
            set(&self.round_trip, link.round_trip_us, 1e6);
            set(&self.throughput, link.bits_per_second, 8.0);
            set(&self.silence, Some(link.silent_ms), 1e3);
        }
    }
}
