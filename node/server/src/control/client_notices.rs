//! Tells `hsraft status` and the log about clients and callers that are refused, limited, or cannot use their maps.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use limits::{Limits, Source};
use netmap::Atlas;
use raft::Cluster;
use state_machine::{Finding, FindingHistory, NodeId, findings};
use tokio::{sync::watch, time::Instant};

use crate::control::streams::OpenStreams;

const CHECK_EVERY: Duration = Duration::from_secs(2);
/// Of each kind. The findings travel with the member's reports to all other members.
const NOTICES_MAX: usize = 4;
/// A client that is refused tries again within half a minute.
const REFUSAL_SHOWN_FOR: Duration = Duration::from_secs(120);

/// The latest refusal of each kind. Anybody can cause one, so none of them affects the verdict.
#[derive(Default)]
pub struct RefusedClients(Mutex<BTreeMap<String, (Instant, Finding)>>);

impl RefusedClients {
    pub fn note(&self, finding: Finding) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(finding.code.clone(), (Instant::now(), finding));
    }

    fn recent(&self) -> Vec<Finding> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.values().filter(|(at, _)| at.elapsed() < REFUSAL_SHOWN_FOR).map(|(_, finding)| finding.clone()).collect()
    }
}

/// Where the notices come from.
pub struct Sources {
    pub atlas: watch::Receiver<Atlas>,
    pub callers: Arc<Limits>,
    pub streams: Arc<OpenStreams>,
    pub refused_clients: Arc<RefusedClients>,
}

pub async fn run(cluster: Cluster, name: String, sources: Sources) {
    let mut reported = Vec::new();
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let found = notices(&sources);
        for finding in found.iter().filter(|finding| !reported.contains(&FindingHistory::key(finding))) {
            tracing::warn!(code = finding.code, "{}", finding.clone().with("members", &name));
        }
        reported = found.iter().map(FindingHistory::key).collect();
        cluster.report_findings("clients", found);
    }
}

fn notices(sources: &Sources) -> Vec<Finding> {
    let atlas = sources.atlas.borrow().clone();
    let name = |id: NodeId| atlas.state().node(id).map(|node| node.given_name.clone());
    let mut excesses = sources.callers.throttle.excesses();
    // An attacker has any number of machine keys, so the addresses come first.
    excesses.sort_by_key(|(_, source)| matches!(source, Source::Machine(_)));
    let throttled = excesses.into_iter().take(NOTICES_MAX);
    let throttled = throttled
        .map(|(activity, source)| findings::source_throttled(source.describe(atlas.state()), activity.rate().what));
    let reconnecting = sources.streams.reconnecting().into_iter().take(NOTICES_MAX);
    let reconnecting = reconnecting.filter_map(|id| Some(findings::node_reconnects(name(id)?, id)));
    let mut limited = atlas.compiled_policy().nodes_with_omitted_rules();
    let omitted = limited.next().and_then(|(id, rule)| {
        let others =
            Some(limited.count()).filter(|count| *count > 0).map(|count| count.to_string()).unwrap_or_default();
        Some(findings::rules_omitted(name(NodeId(id))?, id, atlas.compiled_policy().rule_name(rule), others))
    });
    let mut all = Vec::from_iter(throttled.chain(reconnecting).chain(omitted).chain(sources.refused_clients.recent()));
    all.sort();
    all
}

#[cfg(test)]
#[test]
fn every_activity_has_a_translation() {
    for activity in limits::throttle::Activity::ALL {
        let chinese = findings::translate_term(activity.rate().what).unwrap_or_default();
        assert!(
            !chinese.is_empty() && !chinese.contains(|c: char| c.is_ascii_lowercase()) || chinese.contains("lock"),
            "{activity:?}"
        );
    }
}
