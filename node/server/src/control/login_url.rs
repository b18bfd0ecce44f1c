//! Which of the server's URLs a node uses. A client keeps its URL until somebody logs it in again.

use std::time::Duration;

use state_machine::{Feature, Node, findings};
use url::Url;

use super::Control;

const CHECK_EVERY: Duration = Duration::from_secs(10);

/// The known URL with this authority, unless the node already has it. Requests inside Noise do not show the scheme.
pub fn changed(control: &Control, node: &Node, authority: &str) -> Option<String> {
    let state = control.cluster.latest();
    let is_meant = |url: &&String| has_authority(url, authority);
    if !state.has(Feature::ExtraUrls) || is_meant(&&node.login_url) {
        return None;
    }
    [&state.settings().server_url].into_iter().chain(&control.urls).find(is_meant).cloned()
}

fn has_authority(url: &str, authority: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    Url::parse(&format!("{}://{authority}", url.scheme())).is_ok_and(|named| named.origin() == url.origin())
}

/// Warns in `hsraft status` of nodes whose URL this member is not configured for.
pub async fn report_unserved(cluster: raft::Cluster, urls: Vec<String>) {
    loop {
        let state = cluster.latest();
        // A member that was started before the server's URL changed may well serve the new one.
        let served = [urls.as_slice(), std::slice::from_ref(&state.settings().server_url)].concat();
        let counts = api::urls::UrlList::counts(&state);
        drop(state);
        let found = counts.unserved(&served).map(|it| findings::login_url_not_served(&it.url, it.nodes));
        cluster.report_findings(findings::login_url_not_served::CODE, found);
        tokio::time::sleep(CHECK_EVERY).await;
    }
}
