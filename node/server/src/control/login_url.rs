//! Which of the server's URLs a node uses. A client keeps its URL until somebody logs it in again.

use std::{sync::Arc, time::Duration};

use state_machine::{Feature, Node, counted};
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
pub async fn report_unserved(control: Arc<Control>) {
    loop {
        let state = control.cluster.latest();
        // A member that was started before the server's URL changed may well serve the new one.
        let served = [control.urls.as_slice(), std::slice::from_ref(&state.settings().server_url)].concat();
        let text = api::urls::UrlList::counts(&state).unserved(&served).next().map(|it| {
            format!(
                "{} is the login server of {}; add it to cluster.extra_urls, or see: hsraft urls",
                it.url,
                counted(it.nodes, "node")
            )
        });
        drop(state);
        control.cluster.report_service("an earlier server URL", text.as_deref());
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

#[test]
fn an_authority_matches_in_any_spelling() {
    assert!(has_authority("https://hs.example.com", "HS.example.com:443"));
    assert!(has_authority("http://[2001:db8::1]:8080", "[2001:db8:0::1]:8080"));
    assert!(!has_authority("http://192.0.2.1:8080", "192.0.2.1") && !has_authority("", ""));
}
