mod single_stream;

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use http::Response;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use super::{
    super::body::Body,
    link::{AFTER_REGISTRATION, HEARD, UNUSED},
    *,
};

/// The slowest there is.
const KEEP_ALIVE: Duration = Duration::from_secs(59);
/// Two minutes without `presence.grace`.
const NOTICED: Duration = Duration::from_secs(110);
const GO: &str = "Go-http-client/2.0";
const PING: u8 = 6;
const GOAWAY: u8 = 7;

/// A server whose map streams send keep-alives, and a client of it.
struct Pair {
    link: ClientLink,
    served: JoinHandle<Result<(), ConnectionError>>,
    requests: SendRequest<Bytes>,
    /// The server's pings and GOAWAYs.
    seen: mpsc::UnboundedReceiver<(u8, Instant)>,
    /// Aborted, the client is frozen.
    reading: JoinHandle<io::Result<()>>,
}

impl Pair {
    async fn open(may_redial: bool) -> Pair {
        let link = ClientLink::new(may_redial);
        let (at_server, from_server) = tokio::io::duplex(1 << 16);
        let (at_client, from_client) = tokio::io::duplex(1 << 16);
        let shared = link.clone();
        let served = tokio::spawn(async move {
            let answer = |request| answer(request, shared.clone());
            serve(at_server, &shared, &ServerLimits::default(), STREAMS_MAX, answer, std::future::pending()).await
        });
        let (server_says, mut to_server) = tokio::io::split(from_server);
        let (mut client_says, to_client) = tokio::io::split(from_client);
        let (noted, seen) = mpsc::unbounded_channel();
        let reading = tokio::spawn(pass_on(server_says, to_client, noted));
        tokio::spawn(async move { tokio::io::copy(&mut client_says, &mut to_server).await });
        let (requests, connection) = h2::client::handshake(at_client).await.unwrap();
        tokio::spawn(connection);
        Pair { link, served, requests, seen, reading }
    }

    fn ask(&mut self, path: &str, agent: &str) -> ResponseFuture {
        let request = Request::get(format!("http://member{path}")).header(header::USER_AGENT, agent);
        self.requests.send_request(request.body(()).unwrap(), true).unwrap().0
    }

    /// How long after now the first GOAWAY comes; none: not within an hour.
    async fn goaway_after(&mut self) -> Option<Duration> {
        let start = Instant::now();
        loop {
            match tokio::time::timeout_at(start + Duration::from_secs(3600), self.seen.recv()).await {
                Ok(Some((GOAWAY, at))) => return Some(at.saturating_duration_since(start)),
                Ok(Some(_)) => {}
                _ => return None,
            }
        }
    }
}

async fn answer(request: Request<RecvStream>, link: ClientLink) -> ControlResponse {
    if request.uri().path() != "/stream" {
        return Response::new(Body::Whole(None));
    }
    let (frames, body) = mpsc::channel(1);
    tokio::spawn(async move {
        while let Ok(permit) = frames.reserve().await {
            link.sending_frame();
            permit.send(Bytes::from_static(b"frame").into());
            sleep(KEEP_ALIVE).await;
        }
    });
    Response::new(Body::frames(body))
}

async fn pass_on(
    mut server: impl AsyncRead + Unpin,
    mut client: impl AsyncWrite + Unpin,
    noted: mpsc::UnboundedSender<(u8, Instant)>,
) -> io::Result<()> {
    loop {
        let mut frame = vec![0; 9];
        server.read_exact(&mut frame).await?;
        let (length, kind, flags) = (u32::from_be_bytes([0, frame[0], frame[1], frame[2]]), frame[3], frame[4]);
        frame.resize(9 + length as usize, 0);
        server.read_exact(&mut frame[9..]).await?;
        if matches!(kind, PING | GOAWAY) && flags & 1 == 0 {
            let _ = noted.send((kind, Instant::now()));
        }
        client.write_all(&frame).await?;
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_is_pinged_beside_keep_alives_and_noticed_when_it_is_frozen() {
    let mut pair = Pair::open(false).await;
    let mut map = pair.ask("/stream", GO).await.unwrap().into_body();
    map.data().await.unwrap().unwrap();
    for _ in 0..10 {
        map.data().await.unwrap().unwrap();
        let keep_alive_at = Instant::now();
        assert_eq!(pair.seen.recv().await, Some((PING, keep_alive_at)), "a ping beside each keep-alive");
        sleep(Duration::from_secs(1)).await;
        assert!(pair.seen.is_empty(), "and no other");
    }
    assert!(!pair.served.is_finished(), "a client that answers stays");

    // The latest moment there is: heard so shortly before a keep-alive that only the next one asks.
    sleep(KEEP_ALIVE - HEARD).await;
    pair.ask("/machine/update", GO).await.unwrap();
    pair.reading.abort();
    let frozen = Instant::now();
    pair.link.until_silent(true).await;
    assert!(frozen.elapsed() > KEEP_ALIVE && frozen.elapsed() < NOTICED, "{:?}", frozen.elapsed());
    let noticed = Instant::now();
    assert!(matches!(pair.served.await.unwrap(), Err(ConnectionError::Silent)));
    assert_eq!(noticed.elapsed().as_secs(), 90, "the connection stays until the client has given up");
}

#[tokio::test(start_paused = true)]
async fn a_stream_outlives_the_goaway_and_can_be_probed() {
    let mut pair = Pair::open(true).await;
    let mut map = pair.ask("/stream", GO).await.unwrap().into_body();
    assert_eq!(pair.goaway_after().await, Some(Duration::ZERO));
    for _ in 0..5 {
        assert_eq!(map.data().await.unwrap().unwrap(), "frame");
        timeout(HEARD, pair.link.ping()).await.unwrap();
    }
    assert!(pair.requests.clone().ready().await.is_err(), "the next request needs another connection");
    pair.reading.abort();
    assert!(timeout(HEARD, pair.link.ping()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_revocation_is_unconfirmed_until_the_client_answers() {
    let mut pair = Pair::open(true).await;
    let _map = pair.ask("/stream", GO).await.unwrap();
    let lacks = |link: &ClientLink| [5, 6].map(|revision| link.may_lack(state_machine::Revision(revision)));
    pair.link.confirm_changes_after(state_machine::Revision(5));
    assert_eq!(lacks(&pair.link), [false, true]);
    pair.link.ping().await;
    assert_eq!(lacks(&pair.link), [false, false]);
    pair.reading.abort();
    pair.link.confirm_changes_after(state_machine::Revision(5));
    assert!(timeout(Duration::from_millis(100), pair.link.ping()).await.is_err());
    assert_eq!(lacks(&pair.link), [false, true], "although it was heard a moment ago");
}

#[test]
fn only_a_client_that_dials_again_is_limited_to_one_stream() {
    assert_eq!(streams_max(true, true, 130), 1);
    for (may_redial, is_go, version) in [(false, true, 152), (true, false, 152), (true, true, 125)] {
        assert_eq!(streams_max(may_redial, is_go, version), STREAMS_MAX, "{may_redial} {is_go} {version}");
    }
}

#[tokio::test(start_paused = true)]
async fn every_connection_of_a_client_that_can_redial_is_retired() {
    for (may_redial, request, expected) in [
        (true, Some(("/machine/map", GO)), Some(Duration::ZERO)),
        (true, Some(("/machine/c2n/1/health/0", GO)), Some(Duration::ZERO)),
        (true, Some(("/machine/register", GO)), Some(AFTER_REGISTRATION)),
        (true, None, Some(UNUSED)),
        (true, Some(("/machine/register", "")), None),
        (true, Some(("/machine/map", "")), None),
        (false, Some(("/machine/map", GO)), None),
        (false, None, None),
    ] {
        let mut pair = Pair::open(may_redial).await;
        if let Some((path, agent)) = request {
            pair.ask(path, agent).await.unwrap();
        }
        assert_eq!(pair.goaway_after().await, expected, "{may_redial} {request:?}");
    }
}
