//! Lets a drill that runs on one member call the others without creating an API key.
//!
//! Only the Unix socket gives a token out, and it opens only the routes of drills. It is stored nowhere, so it ends with its
//! lifetime or with the sealing key.

use std::{net::IpAddr, time::Duration};

use api::secrets::DRILL_TOKEN;
use ring::hmac;
use state_machine::{Role, Timestamp, access::Rights};

use crate::{caller::Caller, context::Api};

const LIFETIME: Duration = Duration::from_secs(4 * 3600);

pub fn issue(api: &Api) -> String {
    let end = api.now().after(LIFETIME).0.to_string();
    format!("{DRILL_TOKEN}{end}-{}", hex::encode(hmac::sign(&key(api), end.as_bytes())))
}

pub fn caller(api: &Api, token: &str, from: Option<IpAddr>) -> Option<Caller> {
    let (end, mac) = token.strip_prefix(DRILL_TOKEN)?.split_once('-')?;
    hmac::verify(&key(api), end.as_bytes(), &hex::decode(mac).ok()?).ok()?;
    let by = from.map_or_else(|| "cli".to_owned(), |from| format!("cli from {from}"));
    (api.now() < Timestamp(end.parse().ok()?)).then(|| Caller::new(by, None, Rights::of_role(Role::Admin)))
}

fn key(api: &Api) -> hmac::Key {
    let root = hmac::Key::new(hmac::HMAC_SHA256, &api.backend.token_key());
    hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&root, b"hsraft drill 1").as_ref())
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn a_drill_token_opens_only_the_routes_of_drills() {
        let (sample, none) = (crate::access::sample::Sample::new().await, || serde_json::Value::Null);
        let reply = sample.done("GET", "/api/v1/cluster/drill?token=true", none()).await;
        let token = reply["token"].as_str().unwrap();
        for (token, path, expected) in [
            (token, "cluster/drill", 200),
            (token, "cluster/drill?token=true", 403),
            (token, "cluster/backup", 401),
            (token, "user", 401),
            (&token.replacen('-', "-9", 1), "cluster/drill", 401),
        ] {
            assert_eq!(sample.ask(token, "GET", &format!("/api/v1/{path}"), none()).await.0, expected, "{path}");
        }
    }
}
