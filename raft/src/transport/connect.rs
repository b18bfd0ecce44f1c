//! Opens a connection to a member, at whichever of its possible addresses it answers.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use rustls_pki_types::ServerName;
use serde::{Deserialize, Serialize};
use state_machine::MemberId;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_rustls::{TlsConnector, client::TlsStream};
use world::BoxStream;

use crate::{
    pki::{HELLO_PROTOCOL, member_name},
    transport::{
        Dialer, EXPORTER_LABEL,
        address_book::{Hint, split_address},
        fault_stream::{StreamPeer, stallable},
        hello,
        link::{Lane, connection_id},
        meter::{Meter, metered},
    },
};

/// A further attempt begins beside one that is still open after this time: TCP would wait longer and longer, and miss the
/// end of a partition.
const ATTEMPT_EVERY: Duration = Duration::from_secs(1);
const ATTEMPTS: u32 = 4;
/// After this time the next address is tried as well (RFC 8305, section 8).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// The steps of opening a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DialStep {
    Dns,
    Tls,
    /// The host accepted the connection, and then said nothing.
    Response,
    #[default]
    #[serde(other)]
    Tcp,
}

/// Why a member could not be reached at an address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(default)]
#[error("{} {address}: {error}", match .step {
    DialStep::Dns => "DNS lookup of",
    DialStep::Tcp => "TCP connection to",
    DialStep::Tls | DialStep::Response => "TLS handshake with",
})]
pub struct DialFailure {
    pub step: DialStep,
    pub address: String,
    pub error: String,
}

/// Spaces the dials to a member that refuses them. Heartbeats, appends and probes would each dial on their own.
pub struct DialBackoff {
    failure: DialFailure,
    failing_since: Instant,
    dialled_at: Instant,
}

impl DialBackoff {
    fn note_failure(backoff: &mut Option<DialBackoff>, failure: &DialFailure, now: Instant) {
        let (failing_since, dialled_at) = backoff.as_ref().map_or((now, now), |it| (it.failing_since, it.dialled_at));
        *backoff = Some(DialBackoff { failure: failure.clone(), failing_since, dialled_at });
    }

    /// Counts a dial, or returns the last failure if it is too early for one.
    fn begin(&mut self, now: Instant) -> Result<(), DialFailure> {
        if now - self.dialled_at < ((now - self.failing_since) / 4).min(ATTEMPT_EVERY) {
            return Err(self.failure.clone());
        }
        self.dialled_at = now;
        Ok(())
    }
}

/// An authenticated connection.
pub struct Connected {
    stream: TlsStream<BoxStream>,
    meter: Arc<Meter>,
    pub address: SocketAddr,
    round_trip: Duration,
}

/// How far the attempts at one address have come, as the failure that it is if nothing more happens.
struct Progress(Mutex<DialFailure>);

impl Progress {
    fn new(address: &str) -> Progress {
        Progress(Mutex::new(DialFailure { address: address.into(), ..DialFailure::default() }))
    }

    fn set(&self, step: DialStep, error: &str) {
        let mut failure = self.0.lock().expect("no panic while locked");
        (failure.step, failure.error) = (step, error.into());
    }

    async fn step<T>(&self, step: DialStep, work: impl Future<Output = io::Result<T>>) -> Option<T> {
        self.set(if step == DialStep::Tls { DialStep::Response } else { step }, "no response");
        work.await.inspect_err(|error| self.set(step, &error.to_string())).ok()
    }

    fn failure(&self) -> DialFailure {
        self.0.lock().expect("no panic while locked").clone()
    }
}

impl Dialer {
    /// A connection for a lane. Only a failure at the advertised address is kept: the others were guesses.
    pub(super) async fn dial(&self, to: MemberId, lane: Lane) -> io::Result<TlsStream<BoxStream>> {
        let begun = self.links.with(to, |link| link.backoff.as_mut().map(|backoff| backoff.begin(Instant::now())));
        begun.transpose().map_err(io::Error::other)?;
        let advertised = self.book.advertised(to).unwrap_or_default();
        let (advertised, progress, ignored) = (&advertised, &Progress::new(&advertised), &Progress::new(""));
        let attempt = || {
            first_success(self.book.candidates(to), move |address| async move {
                self.attempt(to, &address, if address == *advertised { progress } else { ignored }).await
            })
        };
        let Some(Connected { stream, meter, address, round_trip }) = repeated(attempt).await else {
            let failure = progress.failure();
            tracing::debug!(member = %to, %failure, "could not connect");
            self.links.with(to, |link| {
                DialBackoff::note_failure(&mut link.backoff, &failure, Instant::now());
                link.failure = Some(failure.clone());
            });
            return Err(io::Error::other(failure));
        };
        self.book.add_hint(to, Hint::Worked, &address.to_string());
        let exporter = stream.get_ref().1.export_keying_material([0; 32], EXPORTER_LABEL, None);
        let id = connection_id(&exporter.map_err(io::Error::other)?);
        self.links.with(to, |link| link.connected(lane, id, meter, round_trip));
        Ok(stream)
    }

    /// Whether the member answers at this `host:port`. If so, later connections try it too.
    pub async fn try_address(&self, to: MemberId, address: &str) -> Result<(), DialFailure> {
        let progress = Progress::new(address);
        let connected = repeated(|| self.attempt(to, address, &progress)).await.ok_or_else(|| progress.failure())?;
        self.book.add_hint(to, Hint::Worked, &connected.address.to_string());
        Ok(())
    }

    /// The IP addresses of a `host:port`.
    pub async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }
        let (host, port) = split_address(address).ok_or_else(|| io::Error::other("it is not host:port"))?;
        let hosts = timeout(ATTEMPT_EVERY * ATTEMPTS, self.net.resolve(host)).await??;
        Ok(hosts.into_iter().map(|host| SocketAddr::new(host, port)).collect())
    }

    async fn attempt(&self, to: MemberId, address: &str, progress: &Progress) -> Option<Connected> {
        let addresses = progress.step(DialStep::Dns, self.resolve(address)).await?;
        first_success(addresses, |address| self.handshake(to, address, progress)).await
    }

    async fn handshake(&self, to: MemberId, address: SocketAddr, progress: &Progress) -> Option<Connected> {
        let begun = Instant::now();
        let stream = progress.step(DialStep::Tcp, self.net.connect(&address.to_string())).await?;
        let (stream, meter) = metered(stallable(stream, &self.drills, StreamPeer::known(to)));
        let secured = async {
            let name = ServerName::try_from(member_name(to, &self.cluster_id)).map_err(io::Error::other)?;
            let mut stream = TlsConnector::from(self.tls.client()).connect(name, stream).await?;
            // One for TCP and one for TLS.
            let round_trip = begun.elapsed() / 2;
            if stream.get_ref().1.alpn_protocol() != Some(HELLO_PROTOCOL) {
                return Err(self.greeter.refuse_older(to));
            }
            hello::greet(self, &mut stream, to, address).await?;
            self.greeter.has_connected.store(true, Ordering::SeqCst);
            Ok(Connected { stream, meter, address, round_trip })
        };
        progress.step(DialStep::Tls, secured).await
    }
}

/// The result of the first of several overlapping attempts that ends.
async fn repeated<T, F: Future<Output = Option<T>>>(attempt: impl Fn() -> F) -> Option<T> {
    let mut attempts = FuturesUnordered::new();
    for _ in 0..ATTEMPTS {
        attempts.push(attempt());
        tokio::select! { biased;
            Some(result) = attempts.next() => return result,
            () = sleep(ATTEMPT_EVERY) => {}
        }
    }
    None
}

/// Tries the next address when one has failed or is slow.
async fn first_success<A, T, F: Future<Output = Option<T>>>(addresses: Vec<A>, attempt: impl Fn(A) -> F) -> Option<T> {
    let mut attempts = FuturesUnordered::new();
    for address in addresses {
        attempts.push(attempt(address));
        if let Ok(Some(Some(success))) = timeout_at(Instant::now() + NEXT_ADDRESS_AFTER, attempts.next()).await {
            return Some(success);
        }
    }
    loop {
        if let Some(success) = attempts.next().await? {
            return Some(success);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::transport::link::Links;

    /// An attempt that ends after so many milliseconds with that result.
    async fn attempt((ms, result): (u64, Option<char>)) -> Option<char> {
        sleep(Duration::from_millis(ms)).await;
        result
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_delays_the_next_briefly_and_a_refusing_one_not_at_all() {
        for (addresses, expected) in [
            (vec![(200, Some('a')), (10, Some('b'))], (200, Some('a'))),
            (vec![(60_000, None), (10, Some('b'))], (260, Some('b'))),
            (vec![(10, None), (10, Some('b'))], (20, Some('b'))),
            (vec![(900, Some('a')), (10, None)], (900, Some('a'))),
            (vec![(10, None), (10, None)], (20, None)),
            (vec![], (0, None)),
        ] {
            let began = Instant::now();
            let result = first_success(addresses, attempt).await;
            assert_eq!((began.elapsed().as_millis(), result), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_that_hangs_does_not_hide_the_end_of_a_partition() {
        let (began, next) = (Instant::now(), Cell::new((60_000, None)));
        assert_eq!(repeated(|| attempt(next.replace((0, Some('a'))))).await, Some('a'));
        assert_eq!(began.elapsed(), ATTEMPT_EVERY);
        assert_eq!(repeated(|| attempt((60_000, Some('a')))).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_refuses_is_soon_dialled_once_a_second_and_at_once_when_it_calls() {
        let (links, to) = (Links::default(), MemberId(2));
        let dials_in = async |seconds: u64| {
            let mut dials = 0;
            for _ in 0..seconds * 20 {
                links.with(to, |link| {
                    if link.backoff.as_mut().is_none_or(|backoff| backoff.begin(Instant::now()).is_ok()) {
                        DialBackoff::note_failure(&mut link.backoff, &DialFailure::default(), Instant::now());
                        dials += 1;
                    }
                });
                sleep(Duration::from_millis(50)).await;
            }
            dials
        };
        let first = dials_in(5).await;
        assert!((10..20).contains(&first), "{first}");
        assert_eq!(dials_in(60).await, 60);
        links.accepted(to, 1, Arc::default());
        assert_eq!(dials_in(5).await, first);
    }
}
