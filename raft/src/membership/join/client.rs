//! The joining side: fetches the shared configuration, and joins.

use std::time::Duration;

use bytes::Bytes;
use state_machine::{
    Member,
    codes::{self, ErrorCode},
    steps_without_rolling_upgrade,
};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::transport::Endpoint;
use world::{Backoff, BoxStream, World};

use crate::{
    encoding::{Blob, decode, encode},
    interface::error::StartError,
    membership::{
        join::{
            JoinRefusal, JoinRequest, JoinResponse, SHARED_CONFIG_REQUEST, SharedConfig, SharedConfigRequest,
            TokenSecret,
        },
        token::JoinCredential,
    },
    pki::{self, JoinerTls},
    transport::{
        MESSAGE_BYTES_MAX,
        proto::{Frame, peers_client::PeersClient},
    },
};

/// Pause between two rounds over all addresses.
const PAUSE: Duration = Duration::from_secs(1);

/// Timeout of one attempt.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Requests it from these addresses, one after the other. `on_retry` receives the reason of each failed attempt.
pub async fn fetch_shared_config(
    addresses: &[String],
    token: &str,
    within: Duration,
    world: &World,
    on_retry: impl Fn(&str),
) -> Result<SharedConfig, StartError> {
    let token = JoinCredential::read(token)?;
    let deadline = Instant::now() + within;
    loop {
        let mut why = String::new();
        for address in addresses {
            match timeout(FETCH_TIMEOUT, fetch_from(address, &token, world)).await {
                Ok(Ok(shared_config)) => return Ok(shared_config),
                Ok(Err(JoinError::Final(error))) => return Err(error),
                Ok(Err(JoinError::Retry(error) | JoinError::StillAlive(error))) => why = format!("{address}: {error}"),
                Err(_) => why = format!("{address}: no response within {} s", FETCH_TIMEOUT.as_secs()),
            }
            on_retry(&why);
        }
        if Instant::now() + PAUSE > deadline {
            return Err(StartError::Unreachable(why));
        }
        sleep(PAUSE).await;
    }
}

async fn fetch_from(address: &str, token: &JoinCredential, world: &World) -> Result<SharedConfig, JoinError> {
    let called = call(address, token, world).await?;
    let question = encode(&SharedConfigRequest {
        token_asked_with: token.id.clone(),
        clock_ms: world.clock.now_ms(),
        credential: TokenSecret::of(token),
    });
    let answer = called.ask(SHARED_CONFIG_REQUEST, question).await?;
    Ok(decode::<Result<SharedConfig, JoinRefusal>>(&answer).map_err(JoinError::again)??)
}

/// How long a joiner waits for the member it replaces to become silent: the required silence plus the time until all
/// members know of it.
const SILENT_WITHIN: Duration = Duration::from_secs(15);

/// Interval between two checks of that.
const SILENCE_ASKED_EVERY: Duration = Duration::from_secs(1);

/// Timeout of one attempt.
const ATTEMPT: Duration = Duration::from_secs(15);

fn split_code(text: &str) -> (String, Option<&'static ErrorCode>) {
    let parts = text.strip_suffix(']').and_then(|text| text.rsplit_once(" ["));
    match parts.and_then(|(why, code)| Some((why, ErrorCode::find(code)?))) {
        Some((why, code)) => (why.to_owned(), Some(code)),
        None => (text.to_owned(), None),
    }
}

/// Asks one address after the other until one admits this member. Returns also the CA certificate that it presented.
pub async fn ask(
    addresses: &[String],
    token: &JoinCredential,
    key: &[u8],
    member: &Member,
    replaces: &str,
    within: Duration,
    world: &World,
) -> Result<(JoinResponse, Vec<u8>), StartError> {
    if addresses.is_empty() {
        return Err(StartError::InvalidOption("no member address to join".into()));
    }
    let deadline = Instant::now() + within;
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(3));
    // Since when the member to be replaced has been reported alive.
    let mut living: Option<Instant> = None;
    loop {
        let mut why = String::new();
        let mut answers = None;
        for address in addresses {
            match timeout(ATTEMPT, ask_one(address, token, key, member, replaces, world)).await {
                Ok(Ok(joined)) => return Ok(joined),
                Ok(Err(JoinError::Final(error))) => return Err(error),
                Ok(Err(JoinError::Retry(error))) => why = format!("{address}: {error}"),
                Ok(Err(JoinError::StillAlive(error))) => {
                    answers = Some(error);
                    break;
                }
                Err(_) => why = format!("{address}: no response within {ATTEMPT:?}"),
            }
            tracing::info!(why, "join failed; retrying");
        }
        if let Some(why) = answers {
            let since = *living.get_or_insert_with(Instant::now);
            let left = (since + SILENT_WITHIN).min(deadline).saturating_duration_since(Instant::now());
            if left < SILENCE_ASKED_EVERY {
                return Err(StartError::Refused { why, code: &codes::REPLACES_LIVING });
            }
            let waited_secs = since.elapsed().as_secs();
            tracing::info!(
                why,
                waited_secs,
                left_secs = left.as_secs(),
                "waiting until {replaces} is confirmed to be down"
            );
            sleep(SILENCE_ASKED_EVERY).await;
            continue;
        }
        let pause = backoff.next_pause();
        if Instant::now() + pause > deadline {
            return Err(StartError::Unreachable(why));
        }
        sleep(pause).await;
    }
}

/// Why one address did not admit this member.
pub enum JoinError {
    Final(StartError),
    Retry(String),
    /// The member to be replaced answered recently.
    StillAlive(String),
}

impl JoinError {
    pub fn again(error: impl ToString) -> JoinError {
        JoinError::Retry(error.to_string())
    }
}

const EARLIER_TOKEN_ADVICE: &str = "token create [HSR-1101]";

impl From<JoinRefusal> for JoinError {
    fn from(refused: JoinRefusal) -> JoinError {
        match refused {
            // 0.3.0 and older take every token of this version for an unknown one. Only their advice tells them apart.
            JoinRefusal::Token(why) if why.ends_with(&format!("hsraft {EARLIER_TOKEN_ADVICE}")) => {
                let why = format!("the cluster runs an earlier version; {}", steps_without_rolling_upgrade());
                JoinError::Final(StartError::Refused { why, code: &codes::UPGRADE_NOT_ROLLING })
            }
            JoinRefusal::Token(why) => {
                let (why, code) = split_code(&why);
                JoinError::Final(StartError::Token { why, code: code.unwrap_or(&codes::START_TOKEN) })
            }
            JoinRefusal::Member(why) => match split_code(&why) {
                (why, Some(code)) if *code == codes::REPLACES_LIVING => JoinError::StillAlive(why),
                (why, code) => {
                    JoinError::Final(StartError::Refused { why, code: code.unwrap_or(&codes::START_REFUSED) })
                }
            },
            JoinRefusal::Clock { behind_ms } => JoinError::Final(StartError::Clock(behind_ms)),
            JoinRefusal::Later(why) => JoinError::Retry(why),
        }
    }
}

/// A connection to a member of the token's cluster, without a client certificate.
pub struct JoinConnection {
    stream: TlsStream<BoxStream>,
    /// The CA certificate the server presented.
    pub authority: Vec<u8>,
}

impl JoinConnection {
    /// Sends one request and returns the response.
    pub async fn ask(self, kind: u32, request: Vec<u8>) -> Result<Bytes, JoinError> {
        let mut once = Some(hyper_util::rt::TokioIo::new(self.stream));
        let connector = tower::service_fn(move |_: hyper::Uri| {
            let stream = once.take().ok_or_else(|| std::io::Error::other("connection closed"));
            async move { stream }
        });
        let channel = Endpoint::from_static("http://join.hsraft").connect_with_connector(connector).await;
        let mut client =
            PeersClient::new(channel.map_err(JoinError::again)?).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let answer = client.join(Frame::new(kind, request)).await;
        Ok(answer.map_err(|status| JoinError::again(status.message()))?.into_inner().data)
    }
}

/// Connects to a member. Nothing is sent unless the server's CA matches the token's pin.
pub async fn call(address: &str, token: &JoinCredential, world: &World) -> Result<JoinConnection, JoinError> {
    let wrong = |error: pki::PkiError| JoinError::Final(StartError::engine(error));
    let tls = JoinerTls::new(token.pin, &token.cluster_id, world.clock.clone()).map_err(wrong)?;
    let stream = world.net.connect(address).await.map_err(JoinError::again)?;
    let name = format!("join.{}.hsraft", token.cluster_id).try_into().map_err(JoinError::again)?;
    let stream = match TlsConnector::from(tls.client.clone()).connect(name, stream).await {
        Ok(stream) => stream,
        Err(_) if tls.wrong_pin() => return Err(JoinError::Final(StartError::WrongPin(address.into()))),
        Err(error) => return Err(JoinError::again(error)),
    };
    let authority = tls.authority().ok_or_else(|| JoinError::again("the server sent no CA certificate"))?;
    Ok(JoinConnection { stream, authority })
}

async fn ask_one(
    address: &str,
    token: &JoinCredential,
    key: &[u8],
    member: &Member,
    replaces: &str,
    world: &World,
) -> Result<(JoinResponse, Vec<u8>), JoinError> {
    let called = call(address, token, world).await?;
    let public_key = pki::public_key(key).map_err(|error| JoinError::Final(StartError::engine(error)))?;
    let member = encode(member);
    let request = encode(&JoinRequest {
        token: token.id.clone(),
        public_key: Blob(public_key.into()),
        member: Blob(member.into()),
        clock_ms: world.clock.now_ms(),
        credential: TokenSecret::of(token),
        replaces: replaces.into(),
        takes_successor: true,
    });
    let authority = called.authority.clone();
    let answer = called.ask(0, request).await?;
    let admitted = decode::<Result<JoinResponse, JoinRefusal>>(&answer).map_err(JoinError::again)??;
    Ok((admitted, authority))
}
