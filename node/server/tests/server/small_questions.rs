//! What clients ask beside registrations and maps, in the words of their commands, and pages in a browser.

use futures::{SinkExt, StreamExt};
use http::StatusCode;
use node::control::noise;
use serde_json::{Value, json};
use state_machine::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_tungstenite::{
    WebSocketStream, client_async,
    tungstenite::{Message, client::IntoClientRequest},
};
use world::BoxStream;

use crate::common::{Connection, Machine, Member, VERSION, within};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_person_hears_what_to_do_and_an_operator_what_is_wrong() {
    let member = Member::start().await;
    let key = member.auth_key().await;
    let (ann, bob) = (Machine::new(1, "laptop"), Machine::new(2, "phone"));
    let mut connection = ann.dial(&member).await;
    ann.enter(&mut connection, &key).await;

    let question = json!({"Feature": "serve", "NodeKey": ann.node_key.to_string()});
    let (status, answer) = connection.post("/machine/feature/query", &question).await;
    let answer: Value = serde_json::from_str(&answer).unwrap();
    assert_eq!((status, &answer["Complete"], &answer["ShouldWait"]), (StatusCode::OK, &json!(false), &json!(false)));
    assert!(answer["Text"].as_str().unwrap().contains("--http=80"), "{answer}");
    let mut unauthenticated_from = bob.dial(&member).await;
    assert_eq!(unauthenticated_from.post("/machine/feature/query", &question).await.0, StatusCode::NOT_FOUND);
    for path in ["/machine/id-token", "/machine/webclient/init/1/to/2"] {
        let (status, text) = connection.post(path, &json!({})).await;
        assert_eq!(status, StatusCode::NOT_IMPLEMENTED, "{path}");
        assert!(text.contains(';') && !text.contains("not implemented"), "{path}: {text}");
    }

    // What a machine cannot do is kept where people look.
    let flags = [("DebugFlags", json!(["warn-ip-forwarding-off"]))];
    assert_eq!(connection.update(&ann, &flags).await.0, StatusCode::OK);
    let reported =
        r#"{"Warnings":{"dns-read-os-config-failed":{"Title":"DNS","Text":"cannot read the system's DNS"}}}"#;
    let answer = format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{reported}");
    for (who, status) in [(&mut unauthenticated_from, StatusCode::NOT_FOUND), (&mut connection, StatusCode::NO_CONTENT)]
    {
        assert_eq!(who.send("/machine/c2n/1/health/7", answer.clone().into()).await.0, status);
    }
    let state = member.server.cluster().latest();
    let node = state.node(NodeId(1)).unwrap();
    assert!(node.debug_flags.contains("warn-ip-forwarding-off"));
    assert_eq!(node.health["dns-read-os-config-failed"], "cannot read the system's DNS");
}

async fn web_socket(member: &Member, path: &str, protocol: &'static str) -> WebSocketStream<BoxStream> {
    let addr = member.server.client_addr().to_string();
    let stream = member.world.net.connect(&addr).await.unwrap();
    let mut request = format!("ws://{addr}{path}").into_client_request().unwrap();
    request.headers_mut().insert("sec-websocket-protocol", http::HeaderValue::from_static(protocol));
    within(client_async(request, stream)).await.unwrap().0
}

/// What Tailscale's client does in a browser: the first message in the URL, all others in a WebSocket. Speaks the usual
/// upgrade on the other side.
async fn browser(member: &Member) -> tokio::io::DuplexStream {
    let (ours, mut theirs) = tokio::io::duplex(64 << 10);
    let addr = member.server.client_addr();
    let net = member.world.net.clone();
    tokio::spawn(async move {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(theirs.read_u8().await.unwrap());
        }
        let head = String::from_utf8(head).unwrap();
        let first = head.lines().find_map(|line| line.strip_prefix("X-Tailscale-Handshake: ")).unwrap().to_owned();
        let query: String =
            url::form_urlencoded::Serializer::new(String::new()).append_pair("X-Tailscale-Handshake", &first).finish();
        let mut request = format!("ws://{addr}/ts2021?{query}").into_client_request().unwrap();
        request.headers_mut().insert("sec-websocket-protocol", http::HeaderValue::from_static(noise::PROTOCOL));
        let stream = net.connect(&addr.to_string()).await.unwrap();
        let (mut socket, _) = client_async(request, stream).await.unwrap();
        theirs.write_all(b"HTTP/1.1 101 Switching Protocols\r\n\r\n").await.unwrap();
        let mut bytes = vec![0; 16 << 10];
        loop {
            tokio::select! {
                read = theirs.read(&mut bytes) => match read {
                    Ok(length) if length > 0 => {
                        socket.send(Message::Binary(bytes[..length].to_vec().into())).await.unwrap();
                    }
                    _ => return,
                },
                heard = socket.next() => match heard {
                    Some(Ok(message)) => theirs.write_all(&message.into_data()).await.unwrap(),
                    _ => return,
                },
            }
        }
    });
    ours
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_in_a_browser_are_served() {
    let member = Member::start_with(|options| {
        options.relay = Some(node::options::EmbeddedRelayOptions {
            listen: None,
            stun_listen: None,
            tls: None,
            key_path: options.data_dir.join("derp.key"),
            verify_clients: true,
            advertise: true,
            region_code: String::new(),
            region_name: String::new(),
            host_name: "127.0.0.1".to_owned(),
            ipv4: "127.0.0.1".to_owned(),
            ipv6: "none".to_owned(),
            port: None,
            stun_port: None,
            insecure_for_tests: true,
        });
    })
    .await;
    let key = member.auth_key().await;
    let ann = Machine::new(1, "page");
    let stream = browser(&member).await;
    let server = member.server.noise_key();
    let stream = noise::connect(stream, "x", &ann.private, &server, VERSION, &member.world.entropy);
    let (requests, driver) = within(h2::client::handshake(within(stream).await.unwrap())).await.unwrap();
    let mut connection = Connection { requests, driver: tokio::spawn(async move { drop(driver.await) }), agent: "" };
    ann.enter(&mut connection, &key).await;
    let mut maps = connection.stream(&ann, "").await;
    assert_eq!(maps.next().await.unwrap()["Node"]["Name"], json!("page.example.ts.net."));

    let mut relay = web_socket(&member, "/derp", "derp").await;
    let first = within(relay.next()).await.unwrap().unwrap().into_data();
    assert_eq!(&first[5..13], "DERP🔑".as_bytes());
    let readable = member.get("/key?v=130").await.to_lowercase();
    assert!(readable.contains("access-control-allow-origin: *"), "a page reads the key as well");
}
