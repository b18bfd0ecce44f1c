//! Which of the server's URLs a node uses. A client keeps its URL until somebody logs it in again.

use std::time::Duration;

use state_machine::{LoginId, Node, findings};
use url::Url;

use super::Control;

const CHECK_EVERY: Duration = Duration::from_secs(10);

/// The known URL with this authority, unless the node already has it. Requests inside Noise do not show the scheme.
pub fn changed(control: &Control, node: &Node, authority: &str) -> Option<String> {
    let state = control.cluster.latest();
    let is_meant = |url: &&String| has_authority(url, authority);
    if is_meant(&&node.login_url) {
        return None;
    }
    [&state.settings().server_url].into_iter().chain(&control.urls).find(is_meant).cloned()
}

/// The link that a client shows for a login. One that uses an `https` URL drops a link with `http` in silence
/// (`validPopBrowserURL`), so it gets one below its own URL. Where both URLs have the same authority, the `https` one
/// serves both kinds of client, unless browsers would reject its certificate.
pub fn link(server_url: &str, (urls, is_self_signed): (&[String], bool), authority: &str, login: &LoginId) -> String {
    let is_needed = server_url.starts_with("http://") && !(is_self_signed && has_authority(server_url, authority));
    let own = urls.iter().find(|url| is_needed && url.starts_with("https://") && has_authority(url, authority));
    own.map_or_else(|| format!("{server_url}/register/{login}"), |url| format!("{url}/to/register/{login}"))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_of_an_https_url_gets_an_https_link() {
        let urls = ["https://hs.example.com", "http://old.example.com"].map(String::from);
        for (server_url, authority, expected) in [
            ("http://203.0.113.1:8080", "hs.example.com", "https://hs.example.com/to/register/a"),
            ("http://203.0.113.1:8080", "203.0.113.1:8080", "http://203.0.113.1:8080/register/a"),
            ("http://203.0.113.1:8080", "old.example.com", "http://203.0.113.1:8080/register/a"),
            ("http://hs.example.com", "hs.example.com", "https://hs.example.com/to/register/a"),
            ("https://new.example.com", "hs.example.com", "https://new.example.com/register/a"),
        ] {
            assert_eq!(link(server_url, (&urls, false), authority, &LoginId("a".into())), expected);
        }
        let with_generated_certificate =
            link("http://hs.example.com", (&urls, true), "hs.example.com", &LoginId("a".into()));
        assert_eq!(with_generated_certificate, "http://hs.example.com/register/a");
    }
}
