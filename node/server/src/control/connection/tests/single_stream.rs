//! A map stream that continues without `h2`, against the client of `h2` and against frames written by hand.

use std::sync::Arc;

use tokio::io::DuplexStream;

use super::*;
use crate::control::wire::EncodedFrame;

/// A server that answers `/stream` with the frames that the test sends.
struct Server {
    link: ClientLink,
    frames: mpsc::Sender<EncodedFrame>,
    served: JoinHandle<Result<(), ConnectionError>>,
    /// Its other reference is dropped together with `h2`.
    uses_h2: Arc<()>,
}

impl Server {
    fn start(buffer_bytes: usize) -> (Server, DuplexStream) {
        let (link, (near, far), uses_h2) = (ClientLink::new(true), tokio::io::duplex(buffer_bytes), Arc::new(()));
        let (frames, body) = mpsc::channel(1);
        let (shared, body, marker) = (link.clone(), std::sync::Mutex::new(Some(body)), uses_h2.clone());
        let answer = move |request: Request<RecvStream>| {
            let _ = &marker;
            let body = body.lock().unwrap().take_if(|_| request.uri().path() == "/stream");
            async move {
                if body.is_none() {
                    sleep(HEARD).await;
                }
                Response::new(body.map_or(Bytes::from_static(b"late").into(), Body::frames))
            }
        };
        let served = tokio::spawn(async move {
            serve(near, &shared, &ServerLimits::default(), STREAMS_MAX, answer, std::future::pending()).await
        });
        (Server { link, frames, served, uses_h2 }, far)
    }

    async fn has_left_h2(&self) -> bool {
        // With a paused clock, this returns when nothing else can run.
        sleep(Duration::from_millis(1)).await;
        Arc::strong_count(&self.uses_h2) == 1
    }
}

fn get(requests: &mut SendRequest<Bytes>, path: &str) -> ResponseFuture {
    let request = Request::get(format!("http://member{path}")).header(header::USER_AGENT, GO);
    requests.send_request(request.body(()).unwrap(), true).unwrap().0
}

#[tokio::test(start_paused = true)]
async fn data_arrives_whole_with_any_windows_and_buffers() {
    let all: Bytes = (0..100_000_u32).flat_map(u32::to_be_bytes).collect();
    for (buffer_bytes, window, frame_bytes) in
        [(64, 100, 16_384), (1000, 65_535, 16_384), (1 << 20, 4 << 20, 1 << 20), (30_000, 20_000, 17_000)]
    {
        let (server, stream) = Server::start(buffer_bytes);
        let mut builder = h2::client::Builder::new();
        let (mut requests, connection) =
            builder.initial_window_size(window).max_frame_size(frame_bytes).handshake(stream).await.unwrap();
        tokio::spawn(connection);
        // The first frame is under way while the connection is retired.
        server.frames.send(all.slice(..150_000).into()).await.unwrap();
        let mut body = get(&mut requests, "/stream").await.unwrap().into_body();
        let reader = tokio::spawn(async move {
            let mut read = Vec::new();
            while let Some(chunk) = body.data().await.transpose().unwrap() {
                body.flow_control().release_capacity(chunk.len()).unwrap();
                read.extend_from_slice(&chunk);
            }
            read
        });
        assert!(server.has_left_h2().await, "{buffer_bytes} {window}");
        for range in [150_000..150_001, 150_001..all.len()] {
            server.frames.send(all.slice(range).into()).await.unwrap();
            server.link.ping().await;
        }
        drop(server.frames);
        assert!(reader.await.unwrap() == all, "{buffer_bytes} {window}");
        server.served.await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn another_request_is_answered_first_and_a_cancelled_stream_ends_the_connection() {
    let (server, stream) = Server::start(1 << 16);
    let (mut requests, mut connection) = h2::client::handshake(stream).await.unwrap();
    let mut pings = connection.ping_pong().unwrap();
    tokio::spawn(connection);
    let (map, late) = (get(&mut requests, "/stream"), get(&mut requests, "/update"));
    let map = map.await.unwrap();
    assert!(!server.has_left_h2().await);
    assert_eq!(late.await.unwrap().into_body().data().await.unwrap().unwrap(), "late");
    assert!(server.has_left_h2().await);
    pings.ping(h2::Ping::opaque()).await.unwrap();
    drop(map);
    server.served.await.unwrap().unwrap();
    assert!(server.frames.is_closed());
}

/// A server that has left `h2`, and the client's end without its HTTP/2. The stream has a window of 65,535 bytes.
async fn by_hand() -> (Server, DuplexStream) {
    let (server, mut stream) = Server::start(1 << 12);
    let (at_client, mut from_client) = tokio::io::duplex(1 << 16);
    let (mut requests, connection) = h2::client::handshake(at_client).await.unwrap();
    let _map = get(&mut requests, "/stream");
    tokio::select! { biased;
        _ = connection => unreachable!(),
        _ = tokio::io::copy_bidirectional(&mut stream, &mut from_client) => unreachable!(),
        has_left = server.has_left_h2() => assert!(has_left),
    }
    (server, stream)
}

/// What the server sends until it falls silent.
async fn received(stream: &mut DuplexStream) -> Vec<frames::FrameEvent> {
    let mut bytes = Vec::new();
    let _ = timeout(Duration::from_millis(1), stream.read_to_end(&mut bytes)).await;
    let (mut scanner, mut rest) = (frames::FrameScanner::new(frames::FRAME_BYTES_DEFAULT), &bytes[..]);
    std::iter::from_fn(|| scanner.next(&mut rest).unwrap()).collect()
}

#[tokio::test(start_paused = true)]
async fn new_settings_are_acknowledged_and_obeyed_and_later_streams_are_ignored() {
    use frames::FrameEvent::Data;
    let (server, mut stream) = by_hand().await;
    stream.write_all(b"\0\0\x06\x04\0\0\0\0\0\0\x04\0\0\0\x03").await.unwrap();
    let mut acknowledgement = [0; frames::HEAD_BYTES];
    stream.read_exact(&mut acknowledgement).await.unwrap();
    assert_eq!(acknowledgement, *b"\0\0\0\x04\x01\0\0\0\0");
    server.frames.send(Bytes::from_static(b"12345").into()).await.unwrap();
    assert_eq!(received(&mut stream).await, [Data { stream: 1, bytes: 3, is_end: false }]);

    // Headers, a reset and a window update of stream 3.
    stream.write_all(b"\0\0\x01\x01\x05\0\0\0\x03\x82\0\0\x04\x03\0\0\0\0\x03\0\0\0\x08").await.unwrap();
    stream.write_all(b"\0\0\x04\x08\0\0\0\0\x03\0\0\0\x09").await.unwrap();
    assert_eq!(received(&mut stream).await, []);
    stream.write_all(b"\0\0\x04\x08\0\0\0\0\x01\0\0\0\x09").await.unwrap();
    assert_eq!(received(&mut stream).await, [Data { stream: 1, bytes: 2, is_end: false }]);
}

#[tokio::test(start_paused = true)]
async fn malformed_frames_end_the_connection() {
    for frame in
        [&b"\0\0\x04\x08\0\0\0\0\x01\x7f\xff\xff\xff"[..], b"\0\0\x01\x06\0\0\0\0\0\0", b"\x10\0\0\0\0\0\0\0\x01"]
    {
        let (server, mut stream) = by_hand().await;
        stream.write_all(frame).await.unwrap();
        assert!(server.served.await.unwrap().unwrap_err().is_broken(), "{frame:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_pings_without_reading_is_held_back_and_then_answered() {
    let (server, stream) = by_hand().await;
    let (mut reader, mut writer) = tokio::io::split(stream);
    let pings = b"\0\0\x08\x06\0\0\0\0\0pingping".repeat(10_000);
    let mut written = pin!(writer.write_all(&pings));
    assert!(timeout(HEARD, &mut written).await.is_err());
    let mut answers = vec![0; pings.len()];
    tokio::try_join!(written, reader.read_exact(&mut answers)).unwrap();
    assert!(answers == b"\0\0\x08\x06\x01\0\0\0\0pingping".repeat(10_000));

    // One that answers no ping is given up.
    let _ = timeout(HEARD, server.link.ping()).await;
    assert!(matches!(server.served.await.unwrap(), Err(ConnectionError::Silent)));
}
