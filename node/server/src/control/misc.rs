//! The rest of `/machine/…`: short answers.
//!
//! Requests for unsupported features get an error that says what to do instead: clients show the text.

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use serde_json::json;
use state_machine::{Node, Settings, codes};
use tailcfg::{
    ClientMessage, HealthChangeRequest, NodeKey, QueryFeatureRequest, QueryFeatureResponse, from_client_json,
};

use super::{
    Control, NoisePeer,
    body::{ControlResponse, empty, error_response, json as json_answer},
    c2n,
};

/// What is asked for and not done here, by the beginning of its path, with what to do instead. Clients cut longer texts.
const UNSUPPORTED: [(&str, &str); 5] = [
    (
        "/machine/id-token",
        "this server does not issue identity tokens; authenticate to the other service with that service's own \
         credentials",
    ),
    (
        "/machine/webclient/",
        "this server does not support sign-in to a node's web interface, which stays read-only; use `tailscale set` on \
         the node",
    ),
    (
        "/machine/set-device-attr",
        "a node cannot set its own posture attributes; an administrator sets them with `hsraft nodes attributes set`",
    ),
    (
        "/machine/audit-log",
        "this server does not store client audit logs; `hsraft cluster audit` shows changes made on the server",
    ),
    ("/machine/c2n", "responses must be sent to the address that the request came from"),
];

/// Answers what is neither a registration nor a map request.
pub async fn answer(control: &Arc<Control>, peer: NoisePeer, path: &str, request: Request<Bytes>) -> ControlResponse {
    match (request.method().clone(), path) {
        (Method::GET, "/machine/whoami") => {
            let nodes: Vec<_> = control
                .cluster
                .latest()
                .nodes_of_machine(&peer.machine_key)
                .iter()
                .map(|node| json!({"ID": node.id.0, "Name": node.given_name}))
                .collect();
            json_answer(&json!({"MachineKey": peer.machine_key, "Version": peer.version, "Nodes": nodes}))
        }
        // Clients up to 1.88 send their health by themselves; newer ones are asked.
        (Method::POST, "/machine/update-health") => {
            match of_node::<HealthChangeRequest>(control, &peer, request, |reported| reported.node_key).await {
                Ok(_) => empty(StatusCode::NO_CONTENT),
                Err(answer) => answer,
            }
        }
        (Method::POST, "/machine/feature/query") => {
            match of_node::<QueryFeatureRequest>(control, &peer, request, |asked| asked.node_key).await {
                Ok((asked, _)) => json_answer(&feature(&asked.feature, control.cluster.latest().settings())),
                Err(answer) => answer,
            }
        }
        (Method::POST, path) if path.starts_with("/machine/c2n/") => c2n::answered(control, peer, path, request).await,
        (_, path) => match instead_of(path) {
            Some(instead) => error_response(StatusCode::NOT_IMPLEMENTED, &codes::NOT_SERVED, instead),
            None => error_response(StatusCode::NOT_FOUND, &codes::NOT_SERVED, "no such path"),
        },
    }
}

fn instead_of(path: &str) -> Option<&'static str> {
    UNSUPPORTED.iter().find(|(begins, _)| path.starts_with(begins)).map(|(_, instead)| *instead)
}

/// A message of a node, and the node: its machine key must be that of the connection.
async fn of_node<T: ClientMessage>(
    control: &Control,
    peer: &NoisePeer,
    request: Request<Bytes>,
    key: impl Fn(&T) -> NodeKey,
) -> Result<(T, Arc<Node>), ControlResponse> {
    let body = request.into_body();
    let reported: T = from_client_json(&body).map_err(|error| {
        error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, format!("malformed request: {error}"))
    })?;
    let key = key(&reported);
    let state = control.state_with(|state| state.node_by_key(&key).is_some()).await;
    match state.node_by_key(&key) {
        Some(node) if node.machine_key == peer.machine_key => Ok((reported, node.clone())),
        _ => Err(error_response(StatusCode::NOT_FOUND, &codes::NOT_FOUND, "node not found")),
    }
}

/// What `tailscale serve` and `tailscale funnel` print when a node lacks the capability for it.
fn feature(name: &str, settings: &Settings) -> QueryFeatureResponse {
    let text = match name {
        "serve" if !settings.node_certificates.is_off() => {
            return QueryFeatureResponse { complete: true, ..QueryFeatureResponse::default() };
        }
        "serve" => {
            "HTTPS requires a certificate, but certificates are not enabled for this tailnet. An administrator can \
             enable them with cluster.cert_dns in the server's configuration. Until then, serve over HTTP: tailscale \
             serve --http=80 TARGET"
        }
        "funnel" => {
            "This server does not support Funnel. To publish a service on the internet, run a reverse proxy on a \
             machine with a public address, and point it to this machine's Tailscale name."
        }
        _ => "This server does not support the feature. If the client is newer than the server, upgrade the server.",
    };
    QueryFeatureResponse { text: text.to_owned(), ..QueryFeatureResponse::default() }
}

#[cfg(test)]
mod tests {
    use state_machine::NodeCertificateMode;

    use super::*;

    #[test]
    fn a_person_is_told_what_to_do() {
        let mut settings = Settings::default();
        let reported = feature("serve", &settings);
        assert!(!reported.complete && !reported.should_wait && reported.text.contains("tailscale serve --http=80"));
        settings.node_certificates = NodeCertificateMode::Answered;
        assert!(feature("serve", &settings).complete);
        assert!(feature("funnel", &settings).text.contains("reverse proxy"));
        // Clients cut what is longer, and the code comes last.
        for (path, instead) in UNSUPPORTED {
            assert!(instead.len() + " [HSR-1403]".len() <= 200, "{path}: {}", instead.len());
        }
    }
}
