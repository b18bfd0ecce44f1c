//! The metrics of a member.

pub mod cluster;
pub mod nodes;
#[cfg(test)]
mod reference;
pub mod requests;

use prometheus::{
    Gauge, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
    TextEncoder, core::Collector,
};
use state_machine::{MemberState, State};

/// What the client side of a member counts. Cheap to clone.
#[derive(Clone)]
pub struct Metrics {
    /// Connections that were accepted on the client port.
    pub connections: IntCounter,
    /// Open connections on the client port.
    pub connections_open: IntGauge,
    /// 1 while the client port takes connections.
    pub client_port_open: IntGauge,
    /// Connections refused by a limit, by reason.
    pub connections_refused: IntCounterVec,
    /// Noise handshakes, by how they ended.
    pub handshakes: IntCounterVec,
    /// Noise connections that ended by a broken record or a protocol error.
    pub connections_broken: IntCounter,
    /// Requests inside Noise, by path and status.
    pub requests: IntCounterVec,
    /// Answers to registrations, by result.
    pub registrations: IntCounterVec,
    /// Round trips to their home relays, as clients report them.
    pub derp_latency_seconds: Histogram,
    /// Open map streams.
    pub sessions: IntGauge,
    /// Those of them that have no map yet.
    pub first_maps_waiting: IntGauge,
    /// How long packets wait on the way to clients; measured only while first maps wait.
    pub uplink_delay_seconds: Gauge,
    /// Map streams that were ended because other members have fewer.
    pub clients_rebalanced: IntCounter,
    /// Map streams that ended, by reason.
    pub sessions_ended: IntCounterVec,
    /// Times the client port was closed for lack of a quorum.
    pub clients_sent_away: IntCounter,
    /// Pings that a subnet router did not answer in time.
    pub router_probes_failed: IntCounter,
    /// 1 for each node that runs on several machines.
    pub node_duplicated: IntGaugeVec,
    /// Whether an external DERP region is in the map; at the leader.
    pub derp_external_up: IntGaugeVec,
    /// Map frames, by type.
    pub frames: IntCounterVec,
    /// Bytes of map frames, by type, as they went out.
    pub frame_bytes: IntCounterVec,
    /// Seconds it took to draw a full map.
    pub full_map_seconds: Histogram,
    /// Seconds it took to redraw the atlas.
    pub redraw_seconds: Histogram,
    /// Reports of clients per command.
    pub report_batch: Histogram,
    /// Stream changes per command.
    pub presence_batch: Histogram,
    /// 1 while this member's policy file says something else than what is in force.
    pub policy_file_differs: IntGauge,
    pub unapplied_edits: IntGauge,
    /// Requests to webhooks, by whether the receiver took them.
    pub webhook_requests: IntCounterVec,
    /// Webhooks whose last request failed; at the leader.
    pub webhooks_failing: IntGauge,
    /// Until the certificate shown to clients ends.
    pub client_certificate_left: IntGauge,
    pub client_certificate_lifetime: IntGauge,
    /// Requests to receivers of webhooks that were not taken.
    pub webhook_failures: IntCounter,
    /// Answers of the member's DNS port, by what was said.
    pub cert_dns_answers: IntCounterVec,
    /// Updates the operator's DNS server did not take.
    pub cert_dns_failures: IntCounter,
    /// Tasks that panicked and went on, by task.
    pub task_panics: IntCounterVec,
    /// Requests of people and their programs, by method, path and status.
    pub api_requests: IntCounterVec,
    /// Seconds until their answers began, by method and path.
    pub api_seconds: HistogramVec,
    tailnet: TailnetGauges,
}

/// What the tailnet is made of; counted when somebody looks.
#[derive(Clone)]
struct TailnetGauges {
    users: IntGauge,
    nodes: IntGauge,
    online: IntGauge,
    expired: IntGauge,
    routes: IntGauge,
    silent: IntGauge,
    orders_failing: IntGauge,
    level: IntGauge,
}

/// Where metrics are registered. The manual's list is collected through this too, because a [`Registry`] hides a labelled
/// metric until it has a series.
pub trait Register {
    fn register(&self, collector: Box<dyn Collector>) -> Result<(), prometheus::Error>;
}

impl Register for Registry {
    fn register(&self, collector: Box<dyn Collector>) -> Result<(), prometheus::Error> {
        Registry::register(self, collector)
    }
}

impl Metrics {
    /// Makes and registers all of them.
    pub fn new(registry: &impl Register) -> Result<Metrics, prometheus::Error> {
        let counter = |name: &str, help: &str| {
            let metric = IntCounter::new(name, help)?;
            registry.register(Box::new(metric.clone()))?;
            Ok::<_, prometheus::Error>(metric)
        };
        let gauge = |name: &str, help: &str| {
            let metric = IntGauge::new(name, help)?;
            registry.register(Box::new(metric.clone()))?;
            Ok::<_, prometheus::Error>(metric)
        };
        let fractional_gauge = |name: &str, help: &str| {
            let metric = Gauge::new(name, help)?;
            registry.register(Box::new(metric.clone()))?;
            Ok::<_, prometheus::Error>(metric)
        };
        let counters = |name: &str, help: &str, labels: &[&str]| {
            let metric = IntCounterVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(metric.clone()))?;
            Ok::<_, prometheus::Error>(metric)
        };
        let gauges = |name: &str, help: &str, labels: &[&str]| {
            let metric = IntGaugeVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(metric.clone()))?;
            Ok::<_, prometheus::Error>(metric)
        };
        // `rate()` misses whatever a series had counted when it first appeared.
        let counters_from_zero = |name: &str, help: &str, label: &str, values: &[&str]| {
            let metric = counters(name, help, &[label])?;
            for value in values {
                metric.with_label_values(&[*value]).reset();
            }
            Ok::<_, prometheus::Error>(metric)
        };
        let histogram = |name: &str, help: &str, start: f64| {
            let buckets = prometheus::exponential_buckets(start, 2.0, 14)?;
            let metric = Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets))?;
            registry.register(Box::new(metric.clone()))?;
            Ok::<_, prometheus::Error>(metric)
        };
        Ok(Metrics {
            connections: counter(
                "hsraft_client_connections_total",
                "Number of connections accepted on the client port.",
            )?,
            connections_open: gauge(
                "hsraft_client_connections_open",
                "Number of open connections on the client port.",
            )?,
            client_port_open: gauge(
                "hsraft_client_port_open",
                "1 if the client port is open. 0 if this member has closed it so that clients use other members.",
            )?,
            connections_refused: counters_from_zero(
                "hsraft_client_connections_refused_total",
                "Number of client connections rejected by a connection limit, by reason.",
                "reason",
                &["address", "all", "busy"],
            )?,
            handshakes: counters(
                "hsraft_noise_handshakes_total",
                "Number of Noise handshakes, by result.",
                &["result"],
            )?,
            connections_broken: counter(
                "hsraft_noise_connections_broken_total",
                "Number of Noise connections closed because of a malformed record or an HTTP/2 error.",
            )?,
            requests: counters(
                "hsraft_machine_requests_total",
                "Number of client requests received over Noise connections, by path and status.",
                &["path", "status"],
            )?,
            registrations: counters_from_zero(
                "hsraft_registrations_total",
                "Number of responses to node registration requests, by result.",
                "result",
                &["accepted", "login", "expired", "refused", "error"],
            )?,
            derp_latency_seconds: histogram(
                "hsraft_derp_latency_seconds",
                "Round-trip time from clients to their home relays, as reported in map requests.",
                0.000_5,
            )?,
            sessions: gauge("hsraft_map_sessions_open", "Number of open map streams on this member.")?,
            first_maps_waiting: gauge(
                "hsraft_first_maps_waiting",
                "Number of map streams that are waiting for their first network map.",
            )?,
            uplink_delay_seconds: fractional_gauge(
                "hsraft_uplink_delay_seconds",
                "Time that packets to clients spend in queues. It is measured while first network maps wait, and is 0 otherwise.",
            )?,
            clients_rebalanced: counter(
                "hsraft_clients_rebalanced_total",
                "Number of clients that this member disconnected because it has their home relay, or because other members have fewer.",
            )?,
            sessions_ended: counters(
                "headscale_mapresponse_ended_total",
                "Number of map streams that ended, by reason.",
                &["reason"],
            )?,
            clients_sent_away: counter(
                "hsraft_clients_sent_away_total",
                "Number of times this member briefly closed its client port because it had no quorum.",
            )?,
            router_probes_failed: counter(
                "hsraft_router_probes_failed_total",
                "Number of probes that timed out for subnet routers, service hosts and app connectors that have a standby.",
            )?,
            node_duplicated: gauges(
                "hsraft_node_duplicated",
                "1 if this member sees the node's keys in use on more than one machine.",
                &["node_id", "node"],
            )?,
            derp_external_up: gauges(
                "hsraft_derp_external_up",
                "0 if an external DERP region fails its probes and is omitted from the DERP map, otherwise 1. Reported \
                 by the leader.",
                &["region"],
            )?,
            frames: counters(
                "headscale_mapresponse_sent_total",
                "Number of map responses sent to clients, by status and type.",
                &["status", "type"],
            )?,
            frame_bytes: counters(
                "hsraft_map_frame_bytes_total",
                "Bytes of map responses sent to clients, by type.",
                &["type"],
            )?,
            full_map_seconds: histogram(
                "hsraft_map_full_seconds",
                "Time taken to compute a full network map.",
                0.000_1,
            )?,
            redraw_seconds: histogram(
                "hsraft_atlas_redraw_seconds",
                "Time taken to update the shared data from which network maps are computed.",
                0.000_05,
            )?,
            report_batch: histogram(
                "hsraft_report_batch_size",
                "Number of client reports batched into one log entry.",
                1.0,
            )?,
            presence_batch: histogram(
                "hsraft_presence_batch_size",
                "Number of map stream open and close events batched into one log entry.",
                1.0,
            )?,
            webhook_requests: counters(
                "hsraft_webhook_requests_total",
                "Number of webhook requests, by result.",
                &["result"],
            )?,
            webhooks_failing: gauge(
                "hsraft_webhooks_failing",
                "Number of webhooks whose last request failed. Reported by the leader.",
            )?,
            unapplied_edits: gauge(
                "hsraft_unapplied_edits",
                "Number of edits and errors in this member's configuration files that hsraft status lists as not applied.",
            )?,
            policy_file_differs: gauge(
                "hsraft_policy_file_differs",
                "1 if this member's policy file differs from the active policy, otherwise 0.",
            )?,
            client_certificate_lifetime: gauge(
                "hsraft_client_certificate_lifetime_seconds",
                "Total validity period of the server certificate. 0 if this member serves plain HTTP.",
            )?,
            client_certificate_left: gauge(
                "hsraft_client_certificate_seconds_left",
                "Time until the server certificate expires. 0 if it has expired, and -1 if this member serves plain \
                 HTTP.",
            )?,
            webhook_failures: counter(
                "hsraft_webhook_failures_total",
                "Number of failed webhook deliveries, which are retried.",
            )?,
            cert_dns_answers: counters(
                "hsraft_cert_dns_answers_total",
                "Number of responses from this member's DNS port, which serves challenges for tailscale cert, by \
                 result.",
                &["said"],
            )?,
            cert_dns_failures: counter(
                "hsraft_cert_dns_failures_total",
                "Number of failed DNS UPDATE requests, which are retried.",
            )?,
            task_panics: counters(
                "hsraft_task_panics_total",
                "Number of panics in background tasks, by task. The task is restarted after a panic.",
                &["task"],
            )?,
            api_requests: counters(
                "headscale_api_requests_total",
                "Number of API requests, including sign-in pages, by method, path and status.",
                &["method", "path", "status"],
            )?,
            api_seconds: {
                // Half a millisecond to eight seconds.
                let buckets = prometheus::exponential_buckets(0.000_5, 2.0, 15)?;
                let options = HistogramOpts::new(
                    "headscale_api_request_duration_seconds",
                    "Time to the first byte of an API response.",
                );
                let metric = HistogramVec::new(options.buckets(buckets), &["method", "path"])?;
                registry.register(Box::new(metric.clone()))?;
                metric
            },
            tailnet: TailnetGauges {
                users: gauge("hsraft_users", "Number of users in the tailnet.")?,
                nodes: gauge("hsraft_nodes", "Number of nodes in the tailnet.")?,
                online: gauge("headscale_connected_nodes", "Number of nodes that are online.")?,
                expired: gauge("hsraft_nodes_expired", "Number of nodes whose key has expired.")?,
                routes: gauge("hsraft_routes_served", "Number of subnet routes that a node currently serves.")?,
                silent: gauge(
                    "hsraft_members_silent",
                    "Number of members whose relays are omitted from the DERP map because the members are unreachable.",
                )?,
                orders_failing: gauge(
                    "hsraft_certificate_orders_failing",
                    "Number of server certificates whose last ACME order failed.",
                )?,
                level: gauge("hsraft_feature_level", "The feature level of the cluster.")?,
            },
        })
    }

    /// Counts the tailnet anew.
    pub fn count(&self, state: &State) {
        let TailnetGauges { users, nodes, online, expired, routes, silent, orders_failing, level } = &self.tailnet;
        let active = state.members().values().filter(|member| member.state == MemberState::Active);
        silent.set(active.filter(|member| member.silent).count() as i64);
        orders_failing.set(state.certificates().values().filter(|row| !row.error.is_empty()).count() as i64);
        level.set(i64::from(state.feature_level()));
        users.set(state.users().len() as i64);
        nodes.set(state.nodes().len() as i64);
        online.set(state.online().count() as i64);
        expired.set(state.expired().len() as i64);
        routes.set(state.primaries().len() as i64);
    }
}

/// Names that operators' dashboards and alert rules ask for, and what they are here.
const ALIASES: &[(&str, &str)] = &[
    ("derp_connections", "derp_current_connections"),
    ("derp_home_connections", "derp_current_home_connections"),
    ("derp_bytes_sent_total", "derp_bytes_sent"),
    ("derp_bytes_received_total", "derp_bytes_received"),
    // What waited for a database there waits for the log here.
    ("headscale_db_query_duration_seconds", "hsraft_raft_sync_seconds"),
    ("headscale_db_errors_total", "hsraft_raft_proposal_failures_total"),
    ("headscale_nodestore_nodes", "hsraft_nodes"),
];

/// All metrics in Prometheus' text form, some of them under two names.
pub fn render(registry: &Registry) -> String {
    let mut families = registry.gather();
    for (name, of) in ALIASES {
        if let Some(mut family) = families.iter().find(|family| family.name() == *of).cloned() {
            family.set_name((*name).to_owned());
            families.push(family);
        }
    }
    let mut text = String::new();
    if let Err(error) = TextEncoder::new().encode_utf8(&families, &mut text) {
        tracing::warn!(%error, "cannot write the metrics");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_others_know_tell_the_same() {
        let registry = Registry::new();
        let metrics = Metrics::new(&registry).unwrap();
        derp::metrics::Metrics::new().register(&registry).unwrap();
        metrics.tailnet.nodes.set(7);
        metrics.tailnet.online.set(3);
        metrics.api_requests.with_label_values(&["GET", "/api/v1/node", "200"]).inc();
        metrics.api_seconds.with_label_values(&["GET", "/api/v1/node"]).observe(0.003);
        let text = render(&registry);
        for line in [
            "headscale_connected_nodes 3",
            "headscale_nodestore_nodes 7",
            "hsraft_registrations_total{result=\"refused\"} 0",
            "derp_connections 0",
            "derp_home_connections 0",
            "derp_bytes_sent_total 0",
            "derp_bytes_received_total 0",
            "headscale_api_requests_total{method=\"GET\",path=\"/api/v1/node\",status=\"200\"} 1",
            "headscale_api_request_duration_seconds_bucket{method=\"GET\",path=\"/api/v1/node\",le=\"0.004\"} 1",
        ] {
            assert!(text.contains(&format!("\n{line}\n")), "{line}: {text}");
        }
        let mut names: Vec<&str> =
            text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).collect();
        let count = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), count, "no name twice");
    }

    #[test]
    fn metrics_have_names_and_help() {
        let registry = Registry::new();
        let metrics = Metrics::new(&registry).unwrap();
        metrics.handshakes.with_label_values(&["malformed"]).inc();
        let text = render(&registry);
        assert!(text.contains("hsraft_noise_handshakes_total{result=\"malformed\"} 1"), "{text}");
        assert!(text.contains("# HELP hsraft_map_sessions_open "), "{text}");
        assert!(Metrics::new(&registry).is_err(), "registered twice");
    }
}
