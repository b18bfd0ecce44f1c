//! Tells `hsraft status` and the log about clients and callers that are limited, or cannot use their maps.

use std::{sync::Arc, time::Duration};

use admin::limits::Source;
use raft::ClientNotice;

use super::Control;

const CHECK_EVERY: Duration = Duration::from_secs(2);
/// Of each kind. The notices travel with the member's reports to all other members.
const NOTICES_MAX: usize = 4;

pub async fn run(control: Arc<Control>) {
    let mut reported = Vec::new();
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let found = notices(&control);
        for notice in found.iter().filter(|notice| !reported.contains(*notice)) {
            match notice {
                ClientNotice::Throttled { source, activity } => {
                    tracing::warn!("{source} exceeds the limit for {activity}")
                }
                ClientNotice::Reconnects { node } => tracing::warn!(%node, "a client reconnects after every first map"),
                ClientNotice::RulesOmitted { node, rule, nodes } => {
                    tracing::warn!(%node, rule, nodes, "rules are left out of maps that would be too large");
                }
                ClientNotice::Unknown => {}
            }
        }
        control.cluster.report_client_notices(found.clone());
        reported = found;
    }
}

fn notices(control: &Control) -> Vec<ClientNotice> {
    let atlas = control.atlas.borrow().clone();
    let mut excesses = control.callers.throttle.excesses();
    // An attacker has any number of machine keys, so the addresses come first.
    excesses.sort_by_key(|(_, source)| matches!(source, Source::Machine(_)));
    let throttled = excesses.into_iter().take(NOTICES_MAX).map(|(activity, source)| ClientNotice::Throttled {
        source: source.describe(atlas.state()).to_string(),
        activity: activity.rate().what.to_owned(),
    });
    let reconnecting = control.streams.reconnecting().into_iter().take(NOTICES_MAX);
    let mut limited = atlas.compiled_policy().nodes_with_omitted_rules();
    let omitted = limited.next().map(|(node, rule)| ClientNotice::RulesOmitted {
        node: state_machine::NodeId(node),
        rule: atlas.compiled_policy().rule_name(rule),
        nodes: 1 + limited.count(),
    });
    let mut all =
        Vec::from_iter(throttled.chain(reconnecting.map(|node| ClientNotice::Reconnects { node })).chain(omitted));
    all.sort();
    all
}
