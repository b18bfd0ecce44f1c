//! What two members tell each other on every new connection, after TLS and before any call.
//!
//! A copy of a member's data is consistent in itself and has a valid certificate, so only the others can expose it. Each end
//! says what it remembers of the other, and each then judges itself: that way the memory is always older than the log with
//! which it is compared. A copy says so and stops, before it has voted or answered an append.
//!
//! 1. The caller sends a [`Hello`].
//! 2. The other member sends a [`Hello`] and its verdict on itself.
//! 3. The caller sends its verdict on itself, followed by HTTP/2.

use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use state_machine::{LogHistory, MemberId, State, mutants};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::watch,
    time::Instant,
};
use world::Stream;

use crate::{
    encoding::{PeerMethod, decode, encode},
    interface::fatal::{Abandoned, Fatal, FatalSignal},
    transport::{
        self, Dialer,
        address_book::{Hint, split_address},
        link::{Link, ProbeResponse},
    },
};

/// How long a second process is reported after it has stopped itself.
const DUPLICATE_REPORTED_FOR: Duration = Duration::from_secs(3600);

/// A member that refuses connections is dialled once a second, so one that still runs is met again within this time.
const OLDER_MEMBER_KNOWN_FOR: Duration = Duration::from_secs(3);

/// What a member knows of another one's data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RememberedProgress {
    /// Its latest start.
    pub incarnation: u64,
    /// A committed log index that it has on disk.
    pub has: u64,
    /// From a leader: its term, and the last index that the member has acknowledged. Only a later leader can truncate that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<(u64, u64)>,
}

/// A copy of a member that has stopped itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoppedCopy {
    /// The address of its machine.
    pub host: String,
    /// The member itself was running elsewhere.
    pub is_duplicate: bool,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Hello {
    process: u64,
    /// Where the sender listens.
    address: String,
    /// Of the receiver.
    remembered: RememberedProgress,
    /// Another process answers as the receiver.
    is_duplicate: bool,
    /// What the sender has applied.
    history: LogHistory,
    /// The feature level at which the sender serves, or will. 0.4.0 sends none.
    serving_level: u32,
}

/// This member's side of the exchange.
pub struct Greeter {
    /// A random number for this run of the program.
    pub process: u64,
    pub incarnation: u64,
    pub address: watch::Sender<String>,
    pub latest: watch::Receiver<Arc<State>>,
    /// The term of the stored vote, and the last log index.
    pub own_log: Box<dyn Fn() -> (u64, u64) + Send + Sync>,
    /// Set once the member runs.
    pub memory: OnceLock<Box<dyn Fn(MemberId) -> RememberedProgress + Send + Sync>>,
    /// Until then, no other member can know of this start.
    pub has_connected: AtomicBool,
    /// Set as soon as this member knows that it is a copy; `stop` follows when it has said so.
    pub exposed: OnceLock<Fatal>,
    /// Ends acknowledgements, and writes the report of a member whose log is abandoned.
    pub report: Box<dyn Fn(&Fatal) + Send + Sync>,
    pub stop: FatalSignal,
    pub copies: Mutex<BTreeMap<MemberId, (Instant, StoppedCopy)>>,
    /// The lowest feature level at which this program serves.
    pub serving_level: u32,
    /// When each member was last found to run a version that serves below that level.
    pub older_members: Mutex<BTreeMap<MemberId, Instant>>,
}

/// Why a state was continued from an old copy, given the history that `witness` has.
pub fn forked(state: &State, witness: &str, history: &LogHistory) -> Option<Fatal> {
    let fork = state.log_history().fork_from(history).filter(|fork| fork.is_copy)?;
    let why = format!(
        "this member has continued from an old copy of its data: {witness} has other acknowledged entries from log \
         index {} on",
        fork.index
    );
    (!mutants::is_active("fork-not-noticed")).then_some(Fatal::Forked(Abandoned { why, lost_from: Some(fork.index) }))
}

impl Greeter {
    /// Stops this member, which must not start again. The report comes first, because the process may end at once.
    pub fn abandon(&self, why: Fatal) {
        if self.stop.get().is_none() {
            (self.report)(&why);
            self.stop.report(why);
        }
    }

    /// Tells `status` of a copy that stops itself.
    pub fn note_copy(&self, member: MemberId, address: SocketAddr, is_duplicate: bool) {
        let host = address.ip().to_canonical().to_string();
        let copy = StoppedCopy { host: host.clone(), is_duplicate };
        let known = self.copies.lock().expect("no panic while locked").insert(member, (Instant::now(), copy.clone()));
        if known.is_none_or(|(_, known)| known != copy) {
            tracing::warn!(%member, host, "a copy of another member's data directory was started, and stops itself");
        }
    }

    /// The copies of other members that this one has met.
    pub fn stopped_copies(&self) -> BTreeMap<u64, StoppedCopy> {
        let mut copies = self.copies.lock().expect("no panic while locked");
        copies.retain(|_, (at, copy)| !copy.is_duplicate || at.elapsed() < DUPLICATE_REPORTED_FOR);
        copies.iter().map(|(member, (_, copy))| (member.0, copy.clone())).collect()
    }

    /// Why this member is an old copy, given what another remembers. `is_unannounced`: nobody was told of this start.
    pub fn contradiction(&self, name: &str, remembered: &RememberedProgress, is_unannounced: bool) -> Option<String> {
        let (term, last) = (self.own_log)();
        let last = last.max(self.latest.borrow().revision().0);
        let acknowledged = remembered.acknowledged.filter(|(led, _)| term <= *led).map(|(_, index)| index);
        let (had, start) = (remembered.has.max(acknowledged.unwrap_or_default()), remembered.incarnation);
        let evidence = if is_unannounced && start >= self.incarnation {
            format!("has seen start {start} of this member, but the directory records only {}", self.incarnation - 1)
        } else if had > last {
            format!("knows that this member had log entry {had}, but its log ends at {last}")
        } else {
            return None;
        };
        let why = format!("the data directory was restored from an old copy: {name} {evidence}");
        (!mutants::is_active("rollback-not-noticed")).then_some(why)
    }

    fn hello(&self, to: MemberId) -> Hello {
        let incarnation = self.latest.borrow().member(to).map_or(0, |member| member.incarnation);
        let remembered = self.memory.get().map(|memory| memory(to)).unwrap_or_default();
        let remembered = RememberedProgress { incarnation, ..remembered };
        let (address, history) = (self.address.borrow().clone(), self.latest.borrow().log_history());
        let serving_level = self.serving_level.max(self.latest.borrow().feature_level());
        Hello { process: self.process, address, remembered, is_duplicate: false, history, serving_level }
    }

    /// Below its serving level this member must not follow a version that serves there, nor help it to a quorum. At or above
    /// that level, such a version cannot be a member, and one that only lags is welcome.
    fn check_level(&self, member: MemberId, theirs: &Hello) -> io::Result<()> {
        // 0.4.0 records terms only at its own level.
        let is_current = theirs.serving_level >= self.serving_level || theirs.history.has_terms();
        if is_current || self.latest.borrow().feature_level() >= self.serving_level {
            self.older_members.lock().expect("no panic while locked").remove(&member);
            return Ok(());
        }
        Err(self.refuse_older(member))
    }

    /// Notes that a member runs a version with which this one cannot work.
    pub fn refuse_older(&self, member: MemberId) -> io::Error {
        self.older_members.lock().expect("no panic while locked").insert(member, Instant::now());
        io::Error::other("it runs an earlier version of hsraft")
    }

    /// The members that run such a version now.
    pub fn running_older_members(&self) -> Vec<MemberId> {
        let met = self.older_members.lock().expect("no panic while locked");
        met.iter().filter(|(_, at)| at.elapsed() < OLDER_MEMBER_KNOWN_FOR).map(|(member, _)| *member).collect()
    }

    /// Judges this member by the other's hello, and sends the verdict after `before`.
    async fn send_verdict(
        &self,
        stream: &mut impl Stream,
        to: MemberId,
        theirs: &Hello,
        before: Vec<u8>,
    ) -> io::Result<()> {
        let name = self.latest.borrow().member(to).map_or_else(|| format!("member {to}"), |member| member.name.clone());
        let why = match theirs.is_duplicate {
            true => Some(format!(
                "the data directory is a copy: {name} is connected to another process of this member (if that \
                 one is to stay, only set this data aside)"
            )),
            false => self.contradiction(&name, &theirs.remembered, !self.has_connected.load(Ordering::SeqCst)),
        };
        let why = forked(&self.latest.borrow(), &name, &theirs.history).or(why.map(Fatal::Quarantined));
        let why = why.filter(|_| !mutants::is_active("copy-checked-only-at-start"));
        let exposed = why.map(|why| self.exposed.get_or_init(|| why)).or(self.exposed.get());
        let sent = send(stream, [before, frame(&exposed.is_some())].concat()).await;
        let Some(why) = exposed else { return sent };
        self.abandon(why.clone());
        Err(io::Error::other(why.clone()))
    }

    async fn receive_verdict(
        &self,
        stream: &mut impl Stream,
        (member, address): (MemberId, SocketAddr),
        is_duplicate: bool,
    ) -> io::Result<()> {
        let is_copy: bool = receive(stream).await?;
        if !is_copy {
            // Somebody has put the right disk back.
            let mut copies = self.copies.lock().expect("no panic while locked");
            copies.retain(|known, (_, copy)| *known != member || copy.is_duplicate);
            return Ok(());
        }
        self.note_copy(member, address, is_duplicate);
        Err(io::Error::other("it was started from a copy of its data directory"))
    }
}

/// The caller's side.
pub async fn greet(dialer: &Dialer, stream: &mut impl Stream, to: MemberId, at: SocketAddr) -> io::Result<()> {
    let greeter = &dialer.greeter;
    send(stream, frame(&greeter.hello(to))).await?;
    let theirs: Hello = receive(stream).await?;
    greeter.check_level(to, &theirs)?;
    let is_duplicate = is_connected_to_another(dialer, to, theirs.process);
    greeter.receive_verdict(stream, (to, at), is_duplicate).await?;
    greeter.send_verdict(stream, to, &theirs, Vec::new()).await?;
    // If both really run, the second one is told so when it calls.
    if is_duplicate { Err(io::Error::other("a second process answers as this member")) } else { Ok(()) }
}

/// The side of the member that was called.
pub async fn answer(dialer: &Dialer, stream: &mut impl Stream, caller: MemberId, from: SocketAddr) -> io::Result<()> {
    let greeter = &dialer.greeter;
    let theirs: Hello = receive(stream).await?;
    greeter.check_level(caller, &theirs)?;
    let is_duplicate = another_answers(dialer, caller, theirs.process).await;
    greeter.send_verdict(stream, caller, &theirs, frame(&Hello { is_duplicate, ..greeter.hello(caller) })).await?;
    greeter.receive_verdict(stream, (caller, from), is_duplicate).await?;
    if let Some((_, port)) = split_address(&theirs.address) {
        dialer.book.add_hint(caller, Hint::Stated, &theirs.address);
        dialer.book.add_hint(caller, Hint::Seen, &SocketAddr::new(from.ip().to_canonical(), port).to_string());
    }
    Ok(())
}

fn is_connected_to_another(dialer: &Dialer, member: MemberId, process: u64) -> bool {
    dialer.links.get(member, Link::connected_process).flatten().is_some_and(|known| known != process)
}

/// A connection to a machine that lost power still looks open, so only an answer to a later call counts.
async fn another_answers(dialer: &Dialer, member: MemberId, process: u64) -> bool {
    is_connected_to_another(dialer, member, process) && !mutants::is_active("second-process-accepted") && {
        let (client, within) = (dialer.control(member), dialer.timeout(member));
        let response = transport::call::<ProbeResponse>(client, PeerMethod::Probe, Bytes::new(), within).await;
        response.is_ok_and(|response| response.member.is_some_and(|member| member.process != process))
    }
}

/// The length has 16 bits, which also bounds what the other end can make this one read.
pub fn frame(message: &impl Serialize) -> Vec<u8> {
    let bytes = encode(message);
    [&(bytes.len() as u16).to_be_bytes()[..], &bytes].concat()
}

pub async fn send(stream: &mut impl Stream, bytes: Vec<u8>) -> io::Result<()> {
    stream.write_all(&bytes).await?;
    stream.flush().await
}

pub async fn receive<T: DeserializeOwned>(stream: &mut impl Stream) -> io::Result<T> {
    let mut bytes = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut bytes).await?;
    decode(&bytes).map_err(io::Error::other)
}
