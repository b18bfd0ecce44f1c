//! A member that shuts down answers the API requests that have reached it.

use std::{
    io::{Read, Write},
    net::TcpStream,
    os::unix::net::UnixStream,
};

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};

use crate::{
    common::{Member, within},
    grpc::{ALICE, call},
};

/// Sends a request without yielding to the runtime, so the connection is still in the accept queue on return.
fn post(mut stream: impl Read + Write + Send + 'static, path: &str, headers: &str, body: &str) -> Box<dyn Read + Send> {
    let head = format!("POST {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n{headers}\r\n", body.len());
    stream.write_all(format!("{head}content-type: application/json\r\n\r\n{body}").as_bytes()).unwrap();
    Box::new(stream)
}

async fn response(stream: Box<dyn Read + Send>) -> std::io::Result<String> {
    within(tokio::task::spawn_blocking(|| std::io::read_to_string(stream))).await.unwrap()
}

/// One member for each listener: a connection to another one would delay the shutdown and hide a fault.
#[tokio::test]
async fn a_write_in_the_accept_queue_is_answered_on_every_listener() {
    for listener in ["client port", "gRPC port", "admin socket"] {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("s");
        let member = Member::start_with_api_listeners(&socket).await;
        let local = || UnixStream::connect(&socket).unwrap();
        let created = response(post(local(), "/api/v1/apikey", "connection: close", "{}")).await.unwrap();
        let key = created.split('"').find(|word| word.starts_with("hskey-api-")).expect(&created);

        let (path, header, body) = ("/api/v1/user", format!("authorization: Bearer {key}"), r#"{"name":"alice"}"#);
        let sent = match listener {
            "client port" => post(TcpStream::connect(member.server.client_addr()).unwrap(), path, &header, body),
            "gRPC port" => post(TcpStream::connect(member.server.grpc_addr().unwrap()).unwrap(), path, &header, body),
            _ => post(local(), path, &header, body),
        };
        within(member.server.drain()).await;

        let answer = response(sent).await.expect(listener);
        assert!(answer.starts_with("HTTP/1.1 200") && answer.contains(r#""name":"alice""#), "{listener}: {answer}");
        assert!(answer.contains("connection: close"), "{listener}: {answer}");
    }
}

#[tokio::test]
async fn a_grpc_write_in_the_accept_queue_is_answered() {
    for is_grpc_port in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("s");
        let member = Member::start_with_api_listeners(&socket).await;
        let (_, _, key) = call(tokio::net::UnixStream::connect(&socket).await.unwrap(), "CreateApiKey", "", b"").await;
        let key = String::from_utf8(key[7..].to_vec()).unwrap();

        // The whole request is collected first, and then sent without yielding.
        let (client, mut wire) = tokio::io::duplex(4096);
        let answer = tokio::spawn(async move { call(client, "CreateUser", &key, ALICE).await });
        let mut request = Vec::new();
        while !request.ends_with(ALICE) {
            request.push(within(wire.read_u8()).await.unwrap());
        }
        let port = if is_grpc_port { member.server.grpc_addr().unwrap() } else { member.server.client_addr() };
        let mut stream = TcpStream::connect(port).unwrap();
        stream.write_all(&request).unwrap();
        stream.set_nonblocking(true).unwrap();
        let mut stream = tokio::net::TcpStream::from_std(stream).unwrap();
        tokio::spawn(async move { tokio::io::copy_bidirectional(&mut wire, &mut stream).await });
        within(member.server.drain()).await;

        let (code, message, _) = within(answer).await.unwrap();
        assert_eq!(code, "0", "gRPC port: {is_grpc_port}: {message}");
    }
}

/// Otherwise its next connection could arrive just when the port closes, and be reset with the request in it.
#[tokio::test]
async fn a_caller_is_told_to_close_its_connection_only_when_the_port_is_closed() {
    let folder = tempfile::tempdir().unwrap();
    let member = Member::start_with_api_listeners(&folder.path().join("s")).await;
    let address = member.server.client_addr();
    let mut stream = tokio::io::BufReader::new(world::real::world().net.connect(&address.to_string()).await.unwrap());
    let mut is_told_to_close = async || {
        stream.write_all(b"HEAD /key HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.unwrap(), 0, "closed without an answer");
        }
        head.contains("connection: close")
    };
    assert!(!is_told_to_close().await);
    let caller = async {
        while !is_told_to_close().await {}
        assert_eq!(TcpStream::connect(address).unwrap_err().kind(), std::io::ErrorKind::ConnectionRefused);
    };
    within(async { tokio::join!(member.server.drain(), caller) }).await;
}
