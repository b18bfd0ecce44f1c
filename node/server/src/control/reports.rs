//! Batches what clients report into few commands.
//!
//! A client's update is answered with 200 once it is committed, so that it never needs to be told twice. While one
//! command is under way the next batch gathers.

use std::{collections::BTreeSet, time::Duration};

use api::terminal::{clean_line, is_control};
use raft::Cluster;
use state_machine::{Command, Node, NodeReport};
use tailcfg::{MapRequest, only_omits_slightly_more};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

use crate::observe::Metrics;

/// Reports in one command.
const BATCH_MAX: usize = 512;
/// Bytes in one command, about: a client may fill 64 KiB, and the log takes no command of any size.
const BYTES_MAX: usize = 1 << 20;
/// Reports that may wait. Whoever comes later waits outside: the bound is back-pressure.
const QUEUE_MAX: usize = 4096;
/// What is kept of `MapRequest.DebugFlags`; a client has three.
const FLAGS_MAX: usize = 32;
const FLAG_BYTES_MAX: usize = 128;
/// Between two commands, so that a thousand clients with one report each make ten commands and not a thousand.
const GAP: Duration = Duration::from_millis(5);

/// The report was not committed; the client will retry.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("the cluster cannot accept reports right now; try again")]
pub struct ReportNotCommitted;

/// Where reports are handed in. Cheap to clone.
#[derive(Clone)]
pub struct Reports {
    queue: mpsc::Sender<PendingReport>,
}

struct PendingReport {
    report: NodeReport,
    done: oneshot::Sender<Result<(), ReportNotCommitted>>,
}

impl Reports {
    /// Starts the batcher; it ends when the last handle is dropped.
    pub fn start(cluster: Cluster, by: String, metrics: Metrics) -> (Reports, impl Future<Output = ()>) {
        let (queue, waiting) = mpsc::channel(QUEUE_MAX);
        (Reports { queue }, batch(cluster, by, metrics, waiting))
    }

    /// Returns once the report is committed and this member has applied it.
    pub(super) async fn submit(&self, report: NodeReport) -> Result<(), ReportNotCommitted> {
        let (done, answer) = oneshot::channel();
        self.queue.send(PendingReport { report, done }).await.map_err(|_| ReportNotCommitted)?;
        answer.await.unwrap_or(Err(ReportNotCommitted))
    }
}

async fn batch(cluster: Cluster, by: String, metrics: Metrics, mut waiting: mpsc::Receiver<PendingReport>) {
    let (mut batch, mut is_failing) = (Vec::new(), false);
    while waiting.recv_many(&mut batch, BATCH_MAX).await > 0 {
        // A client that hung up will send a newer report: the old one must not come after it.
        let mut rest = batch.drain(..).filter(|one| !one.done.is_closed()).peekable();
        while rest.peek().is_some() {
            let mut bytes = 0;
            let (mut reports, mut done) = (Vec::new(), Vec::new());
            while let Some(one) = rest.next_if(|one| reports.is_empty() || bytes + weight(&one.report) <= BYTES_MAX) {
                bytes += weight(&one.report);
                reports.push(one.report);
                done.push(one.done);
            }
            metrics.report_batch.observe(reports.len() as f64);
            let result = match cluster.propose(&by, Command::Report { reports }).await {
                Ok(_) => Ok(()),
                Err(error) => {
                    if !is_failing {
                        tracing::warn!(%error, reports = done.len(), "cannot record client reports; clients will send \
                                                                      them again");
                    }
                    Err(ReportNotCommitted)
                }
            };
            is_failing = result.is_err();
            for one in done {
                // The client may have hung up meanwhile.
                let _ = one.send(result);
            }
        }
        tokio::time::sleep(GAP).await;
    }
}

/// About how many bytes a report takes in the log.
pub fn weight(report: &NodeReport) -> usize {
    let hostinfo = report.hostinfo.as_ref().map_or(0, |hostinfo| hostinfo.raw.len() + 64 * hostinfo.routable_ips.len());
    let remarks = report.debug_flags.iter().flatten().map(String::len).sum::<usize>()
        + report.health.iter().flatten().map(|(name, text)| name.len() + text.len()).sum::<usize>();
    let offers = report.services.iter().flat_map(|offered| &offered.services);
    let services: usize = offers.map(|(name, offer)| 32 + name.len() + 20 * offer.ports.len()).sum();
    256 + hostinfo + remarks + services + report.endpoints.as_ref().map_or(0, |endpoints| 32 * endpoints.len())
}

/// What a request says that the state does not know yet. `None`: nothing; then nothing is written.
///
/// Empty values are no news: a stream may start before the client knows its endpoints, and some clients never put
/// their home region into one.
pub fn changed_fields(node: &Node, request: &MapRequest) -> Option<NodeReport> {
    let mut report = NodeReport { node: node.id, node_key: node.node_key, ..NodeReport::default() };
    if !request.disco_key.is_zero() && request.disco_key != node.disco_key {
        report.disco_key = Some(request.disco_key);
    }
    if request.version != node.capability_version {
        report.capability_version = Some(request.version);
    }
    let endpoints: Vec<_> = request.reported_endpoints().iter().map(endpoint_from_wire).collect();
    if !endpoints.is_empty() && endpoints != node.endpoints {
        report.endpoints = Some(endpoints);
    }
    if let Some(hostinfo) = &request.hostinfo {
        // An app connector beyond the limit would otherwise cause a write for each route that is ignored.
        if *hostinfo.raw != *node.hostinfo.raw && !only_omits_slightly_more(&node.hostinfo.raw, &hostinfo.raw) {
            let hostinfo = hostinfo_from_wire(hostinfo);
            report.services = super::offered_services::infer(&node.offered, &hostinfo.services_hash());
            report.hostinfo = Some(hostinfo);
        }
        let is_name = !hostinfo.hostname.is_empty() && !hostinfo.hostname.contains(is_control);
        if is_name && hostinfo.hostname != node.hostname {
            report.hostname = Some(hostinfo.hostname.clone());
        }
        report.home_derp = hostinfo.preferred_derp.filter(|region| *region != node.home_derp);
    }
    let lock_head = request.lock_head.parse().ok();
    if lock_head != node.lock_head {
        report.lock_head = Some(lock_head.map(String::from).unwrap_or_default());
    }
    // Others tell how a client was built.
    let is_warning = |flag: &&String| flag.starts_with("warn-") && flag.len() <= FLAG_BYTES_MAX;
    let flags: BTreeSet<String> =
        request.debug_flags.iter().filter(is_warning).take(FLAGS_MAX).map(|flag| clean_line(flag)).collect();
    if flags != node.debug_flags {
        report.debug_flags = Some(flags);
    }
    let nothing = NodeReport { node: node.id, node_key: node.node_key, ..NodeReport::default() };
    (report != nothing).then_some(report)
}

fn endpoint_from_wire(endpoint: &tailcfg::ReportedEndpoint) -> state_machine::Endpoint {
    state_machine::Endpoint { addr: endpoint.addr, kind: endpoint.kind }
}

/// The state's form of what a client says of its computer.
pub fn hostinfo_from_wire(hostinfo: &tailcfg::Hostinfo) -> state_machine::Hostinfo {
    state_machine::Hostinfo {
        raw: hostinfo.raw.as_str().into(),
        routable_ips: hostinfo.routable_ips.clone(),
        request_tags: hostinfo.request_tags.clone(),
        os: clean_line(&hostinfo.os),
        ipn_version: clean_line(&hostinfo.ipn_version),
        ssh_server: hostinfo.ssh_server,
    }
}

#[cfg(test)]
mod tests {
    use tailcfg::{DiscoKey, NodeKey, from_client_json};

    use super::*;

    fn request(more: &str) -> MapRequest {
        let text = format!(
            r#"{{"Version":130,"NodeKey":"{}","DiscoKey":"{}","Stream":true{more}}}"#,
            NodeKey([1; 32]),
            DiscoKey([2; 32])
        );
        from_client_json(text.as_bytes()).unwrap()
    }

    fn node() -> Node {
        Node {
            node_key: NodeKey([1; 32]),
            disco_key: DiscoKey([2; 32]),
            capability_version: 130,
            home_derp: 901,
            endpoints: vec![state_machine::Endpoint { addr: "192.0.2.1:41641".parse().unwrap(), kind: 2 }],
            ..Node::default()
        }
    }

    #[test]
    fn a_request_without_news_is_none() {
        assert_eq!(changed_fields(&node(), &request("")), None);
        let same = request(r#","Endpoints":["192.0.2.1:41641"],"EndpointTypes":[2]"#);
        assert_eq!(changed_fields(&node(), &same), None);
        let empty = request(r#","Endpoints":[]"#);
        assert_eq!(changed_fields(&node(), &empty), None);
    }

    #[test]
    fn what_a_client_finds_wrong_is_kept_until_it_is_right() {
        let flag = "warn-ip-forwarding-off";
        let wrong = request(&format!(r#","DebugFlags":["netstack","{flag}"]"#));
        let report = changed_fields(&node(), &wrong).unwrap();
        assert_eq!(report.debug_flags, Some(BTreeSet::from([flag.to_owned()])));
        let known = Node { debug_flags: report.debug_flags.unwrap(), ..node() };
        assert_eq!(changed_fields(&known, &wrong), None);
        assert_eq!(changed_fields(&known, &request("")).unwrap().debug_flags, Some(BTreeSet::new()));
    }

    #[test]
    fn news_hold_what_changed_and_nothing_else() {
        let moved = request(r#","Endpoints":["192.0.2.7:41641"],"EndpointTypes":[2]"#);
        let report = changed_fields(&node(), &moved).unwrap();
        assert_eq!(report.endpoints.as_ref().unwrap()[0].addr, "192.0.2.7:41641".parse().unwrap());
        assert_eq!((&report.disco_key, &report.hostinfo, report.home_derp), (&None, &None, None));

        let home = request(r#","HostInfo":{"Hostname":"a","NetInfo":{"PreferredDerp":902}}"#);
        let report = changed_fields(&node(), &home).unwrap();
        assert_eq!(report.home_derp, Some(902));
        assert_eq!(report.hostname.as_deref(), Some("a"));
        assert!(report.hostinfo.is_some());

        let mut known = node();
        known.hostinfo = report.hostinfo.clone().unwrap();
        known.hostname = "a".to_owned();
        known.home_derp = 902;
        assert_eq!(changed_fields(&known, &home), None);
        let without_net_info = request(r#","Hostinfo":{"Hostname":"a"}"#);
        assert_eq!(
            changed_fields(&known, &without_net_info),
            None,
            "a stream's silence about the home region is no news"
        );
    }

    #[test]
    fn routes_beyond_the_limit_cause_few_writes_and_displace_none() {
        let route = |nth: u32| format!("{}/32", std::net::Ipv4Addr::from(0xc612_ffff - nth));
        let (mut node, mut writes) = (node(), 0);
        for count in (1_024..1_060).chain((1_100..=10_000).step_by(100)) {
            let routes = serde_json::json!((0..count).map(route).collect::<Vec<_>>());
            if let Some(report) = changed_fields(&node, &request(&format!(r#","Hostinfo":{{"RoutableIPs":{routes}}}"#)))
            {
                (node.hostinfo, writes) = (report.hostinfo.unwrap(), writes + 1);
            }
        }
        assert!((2..=15).contains(&writes), "{writes}");
        assert_eq!(node.hostinfo.routable_ips, (0..1_024).map(|nth| route(nth).parse().unwrap()).collect());
    }

    #[test]
    fn control_characters_of_a_client_are_not_stored() {
        let odd = request(r#","DebugFlags":["warn-\u001b[2J\nx"],"Hostinfo":{"Hostname":"a\u202eb","OS":"x\u0000"}"#);
        let report = changed_fields(&node(), &odd).unwrap();
        let (debug_flags, hostinfo) = (report.debug_flags.unwrap(), report.hostinfo.unwrap());
        assert_eq!(debug_flags, BTreeSet::from(["warn-?[2J x".to_owned()]));
        assert_eq!((report.hostname, hostinfo.os.as_str()), (None, "x?"));
        assert_eq!(changed_fields(&Node { debug_flags, hostinfo, ..node() }, &odd), None);
    }
}
