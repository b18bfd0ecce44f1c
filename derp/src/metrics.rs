//! Metrics of the relay, under the names that dashboards for Tailscale's own relay use.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry, core::Collector};

/// All of the relay's numbers.
pub struct Metrics {
    pub accepts: IntCounter,
    pub current_connections: IntGauge,
    pub current_home_connections: IntGauge,
    pub current_notideal_connections: IntGauge,
    pub clients_total: IntGauge,
    pub clients_local: IntGauge,
    pub current_dup_client_keys: IntGauge,
    pub current_dup_client_conns: IntGauge,
    pub total_dup_client_conns: IntCounter,
    pub watchers: IntGauge,
    pub bytes_received: IntCounter,
    pub bytes_sent: IntCounter,
    pub packets_received: IntCounter,
    pub packets_received_kind: IntCounterVec,
    pub packets_sent: IntCounter,
    pub packets_dropped: IntCounterVec,
    pub bytes_dropped: IntCounterVec,
    pub packets_forwarded_in: IntCounter,
    pub unknown_frames: IntCounter,
    pub home_moves_in: IntCounter,
    pub home_moves_out: IntCounter,
    pub got_ping: IntCounter,
    pub sent_pong: IntCounter,
    pub peer_gone_disconnected_frames: IntCounter,
    pub peer_gone_not_here_frames: IntCounter,
    pub sclient_write_timeouts: IntCounter,
    pub refused: IntCounterVec,
    pub ended: IntCounterVec,
    pub requests: IntCounterVec,
    pub stun_requests: IntCounterVec,
    pub stun_addrfamily: IntCounterVec,
}

impl Metrics {
    /// All at zero.
    pub fn new() -> Metrics {
        let dropped = ["reason", "kind"];
        Metrics {
            accepts: counter("derp_accepts", "Number of requests to open a DERP connection."),
            current_connections: gauge(
                "derp_current_connections",
                "Number of open DERP connections that completed the handshake.",
            ),
            current_home_connections: gauge(
                "derp_current_home_connections",
                "Number of connected clients that use this relay as their home relay.",
            ),
            current_notideal_connections: gauge(
                "derp_current_notideal_connections",
                "Number of connected clients that would prefer another relay in the region.",
            ),
            clients_total: gauge(
                "derp_clients_total",
                "Number of client keys known to this relay, whether connected locally or through the mesh.",
            ),
            clients_local: gauge("derp_clients_local", "Number of client keys connected to this relay."),
            current_dup_client_keys: gauge(
                "derp_current_dup_client_keys",
                "Number of client keys that have more than one connection.",
            ),
            current_dup_client_conns: gauge(
                "derp_current_dup_client_conns",
                "Number of open connections whose client key has more than one connection.",
            ),
            total_dup_client_conns: counter(
                "derp_total_dup_client_conns",
                "Number of connections opened with a client key that was already connected.",
            ),
            watchers: gauge(
                "derp_watchers",
                "Number of connections that subscribe to client connect and disconnect events.",
            ),
            bytes_received: counter("derp_bytes_received", "Bytes of packet data received from clients."),
            bytes_sent: counter("derp_bytes_sent", "Bytes written to client connections, including frame headers."),
            packets_received: counter("derp_packets_received", "Number of packets received from clients."),
            packets_received_kind: labelled(
                "derp_packets_received_kind",
                "Number of packets received from clients, by kind: disco (path discovery) or other.",
                &["kind"],
            ),
            packets_sent: counter("derp_packets_sent", "Number of packets written to client connections."),
            packets_dropped: labelled(
                "derp_packets_dropped",
                "Number of dropped packets, by reason and kind.",
                &dropped,
            ),
            bytes_dropped: labelled("derp_bytes_dropped", "Bytes of dropped packets, by reason and kind.", &dropped),
            packets_forwarded_in: counter(
                "derp_packets_forwarded_in",
                "Number of packets forwarded to this relay by other relays in the mesh.",
            ),
            unknown_frames: counter(
                "derp_unknown_frames",
                "Number of frames that were skipped because their type is unknown.",
            ),
            home_moves_in: counter(
                "derp_home_moves_in",
                "Number of times an already connected client made this relay its home relay.",
            ),
            home_moves_out: counter(
                "derp_home_moves_out",
                "Number of times a connected client switched its home from this relay to another.",
            ),
            got_ping: counter("derp_got_ping", "Number of pings received from clients."),
            sent_pong: counter("derp_sent_pong", "Number of pings answered."),
            peer_gone_disconnected_frames: counter(
                "derp_peer_gone_disconnected_frames",
                "Number of notifications sent to clients that a peer has disconnected.",
            ),
            peer_gone_not_here_frames: counter(
                "derp_peer_gone_not_here_frames",
                "Number of notifications sent to clients that a peer is not connected to this relay.",
            ),
            sclient_write_timeouts: counter(
                "derp_sclient_write_timeouts",
                "Number of clients disconnected because a write to them timed out.",
            ),
            refused: labelled(
                "derp_refused",
                "Number of connections refused before or during the handshake, by reason.",
                &["reason"],
            ),
            ended: labelled("derp_ended", "Number of established connections that ended, by reason.", &["reason"]),
            requests: labelled(
                "derp_http_requests",
                "Number of HTTP requests other than DERP connection upgrades, by path.",
                &["path"],
            ),
            stun_requests: labelled(
                "stun_requests",
                "Number of packets received on the STUN socket, by result.",
                &["disposition"],
            ),
            stun_addrfamily: labelled(
                "stun_addrfamily",
                "Number of STUN requests answered, by address family.",
                &["family"],
            ),
        }
    }

    /// Everything, for a registry.
    pub fn collectors(&self) -> Vec<Box<dyn Collector>> {
        macro_rules! boxed {
            ($($name:ident)*) => { vec![$(Box::new(self.$name.clone()) as Box<dyn Collector>),*] };
        }
        boxed![
            accepts current_connections current_home_connections current_notideal_connections clients_total
            clients_local current_dup_client_keys current_dup_client_conns total_dup_client_conns watchers
            bytes_received bytes_sent packets_received packets_received_kind packets_sent packets_dropped
            bytes_dropped packets_forwarded_in unknown_frames home_moves_in home_moves_out got_ping sent_pong
            peer_gone_disconnected_frames peer_gone_not_here_frames sclient_write_timeouts refused ended requests
            stun_requests stun_addrfamily
        ]
    }

    /// Registers everything.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        self.collectors().into_iter().try_for_each(|collector| registry.register(collector))
    }

    /// Counts packets that were not delivered.
    pub(crate) fn dropped(&self, reason: &str, kind: &str, packets: u64, bytes: u64) {
        self.packets_dropped.with_label_values(&[reason, kind]).inc_by(packets);
        self.bytes_dropped.with_label_values(&[reason, kind]).inc_by(bytes);
    }
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics::new()
    }
}

const VALID: &str = "the names and labels in this file are valid";

fn counter(name: &str, help: &str) -> IntCounter {
    IntCounter::new(name, help).expect(VALID)
}

fn gauge(name: &str, help: &str) -> IntGauge {
    IntGauge::new(name, help).expect(VALID)
}

fn labelled(name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    IntCounterVec::new(Opts::new(name, help), labels).expect(VALID)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_can_be_registered_together() {
        let metrics = Metrics::new();
        let registry = Registry::new();
        metrics.register(&registry).unwrap();
        metrics.dropped("queue_head", "other", 2, 100);
        metrics.accepts.inc();
        let names: Vec<String> = registry.gather().iter().map(|family| family.name().to_owned()).collect();
        assert!(names.contains(&"derp_packets_dropped".to_owned()) && names.contains(&"derp_accepts".to_owned()));
    }
}
