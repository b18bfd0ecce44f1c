//! Whether a control server already answers at a URL.

use std::time::Duration;

use api::client::{Client, RemoteMember, Target, Trust};
use serde::Deserialize;

const ANSWER_WITHIN: Duration = Duration::from_secs(3);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServerKey {
    public_key: String,
}

/// The key is public and nothing is sent, so any certificate will do.
pub async fn noise_key_at(url: &str) -> Option<String> {
    let remote = RemoteMember { url: url.parse().ok()?, api_key: String::new(), trust: Trust::AnyCertificate };
    let client = Client::new(Target::Remote(remote), ANSWER_WITHIN);
    let answer = tokio::time::timeout(ANSWER_WITHIN, client.get::<ServerKey>("/key?v=133")).await;
    Some(answer.ok()?.ok()?.public_key)
}
