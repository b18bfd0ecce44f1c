//! A TCP stream that retransmits every few seconds, so that a client gets its data soon after a gap in its signal.
//!
//! The kernel doubles the pause after each attempt: after a gap of 40 s, the next one comes at about 70 s. Only Linux
//! 6.15 has an option that limits the pause. But since 4.19, no pause reaches beyond `TCP_USER_TIMEOUT`. So while data is
//! unacknowledged, that timeout is kept a few seconds ahead, until it has reached the real limit.

use std::{
    io::{self, IoSlice},
    os::fd::AsRawFd,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::{Context, Poll},
    time::Duration,
};

use nix::libc;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    sync::mpsc,
    time::{Instant, sleep},
};

/// Until then, the kernel's own pauses are short enough.
const FIRST_CHECK: Duration = Duration::from_secs(3);
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The longest pause. If no check runs for this long while the client is silent, the kernel ends the connection.
const AHEAD: Duration = Duration::from_secs(5);

/// One task checks all sockets of a listener. A timer in each would wake every connection again after each map update.
#[derive(Clone)]
pub(super) struct Checker(mpsc::UnboundedSender<CheckedSocket>);

/// With the time of its first check. Until then the checker does not touch the socket's memory, which is rarely in a cache.
type CheckedSocket = (Instant, Weak<Mutex<Socket>>);

pub(super) struct BoundedBackoff {
    socket: Arc<Mutex<Socket>>,
    checker: Checker,
}

struct Socket {
    stream: TcpStream,
    limit: Duration,
    /// Present exactly while the checker has the socket, so that an idle connection costs nothing.
    unacknowledged: Option<Unacknowledged>,
}

struct Unacknowledged {
    /// No unacknowledged data is older. The kernel counts from its first retransmission, which is later.
    since: Instant,
    /// What is queued if nothing was acknowledged since the last check.
    written: usize,
    /// When that check was, and how much of `written` came after it.
    last_check: (Instant, usize),
    is_shortened: bool,
}

impl Checker {
    /// The task ends with the listener and its last connection.
    pub(super) fn start() -> Checker {
        let (checker, mut arrivals) = mpsc::unbounded_channel::<CheckedSocket>();
        tokio::spawn(async move {
            while let Some(first) = arrivals.recv().await {
                let mut sockets = vec![first];
                while !sockets.is_empty() {
                    sleep(CHECK_EVERY).await;
                    sockets.extend(std::iter::from_fn(|| arrivals.try_recv().ok()));
                    let now = Instant::now();
                    sockets.retain(|(first_check, socket)| {
                        now < *first_check || socket.upgrade().is_some_and(|socket| lock(&socket).check(now))
                    });
                }
            }
        });
        Checker(checker)
    }

    /// `limit` is the timeout that the socket has.
    pub(super) fn watch(&self, stream: TcpStream, limit: Duration) -> BoundedBackoff {
        let socket = Arc::new(Mutex::new(Socket { stream, limit, unacknowledged: None }));
        BoundedBackoff { socket, checker: self.clone() }
    }
}

impl BoundedBackoff {
    fn track(&self, write: impl FnOnce(Pin<&mut TcpStream>) -> Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let mut socket = lock(&self.socket);
        let result = write(Pin::new(&mut socket.stream));
        if let Poll::Ready(Ok(bytes @ 1..)) = result {
            let pending = socket.unacknowledged.get_or_insert_with(|| {
                let now = Instant::now();
                // This fails only when the runtime shuts down.
                let _ = self.checker.0.send((now + FIRST_CHECK, Arc::downgrade(&self.socket)));
                Unacknowledged { since: now, written: 0, last_check: (now, 0), is_shortened: false }
            });
            pending.written = pending.written.saturating_add(bytes);
            pending.last_check.1 = pending.last_check.1.saturating_add(bytes);
        }
        result
    }
}

impl Socket {
    /// Returns whether it needs another check.
    fn check(&mut self, now: Instant) -> bool {
        if let Some(pending) = &mut self.unacknowledged {
            let queued = queued_bytes(&self.stream);
            if queued <= pending.last_check.1 {
                pending.since = pending.last_check.0;
            }
            let timeout = now - pending.since + AHEAD;
            let is_stuck = queued >= pending.written && timeout < self.limit;
            if is_stuck || pending.is_shortened {
                // This fails only for a socket that has ended, which its reader notices.
                let timeout = if is_stuck { timeout } else { self.limit };
                let _ = socket2::SockRef::from(&self.stream).set_tcp_user_timeout(Some(timeout));
            }
            (pending.is_shortened, pending.written, pending.last_check) = (is_stuck, queued, (now, 0));
            if queued == 0 {
                self.unacknowledged = None;
            }
        }
        self.unacknowledged.is_some()
    }
}

fn lock(socket: &Mutex<Socket>) -> MutexGuard<'_, Socket> {
    socket.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What the socket has taken and its peer has not acknowledged; 0 if that cannot be told.
#[allow(unsafe_code, reason = "the request writes one integer, and the descriptor is borrowed")]
fn queued_bytes(stream: &TcpStream) -> usize {
    let mut bytes: libc::c_int = 0;
    unsafe { libc::ioctl(stream.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    usize::try_from(bytes).unwrap_or(0)
}

impl AsyncRead for BoundedBackoff {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.socket).stream).poll_read(context, into)
    }
}

impl AsyncWrite for BoundedBackoff {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.track(|stream| stream.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.track(|stream| stream.poll_write_vectored(context, parts))
    }

    fn is_write_vectored(&self) -> bool {
        lock(&self.socket).stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.socket).stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.socket).stream).poll_shutdown(context)
    }
}

impl Drop for Socket {
    /// The kernel goes on sending what is left.
    fn drop(&mut self) {
        if self.unacknowledged.as_ref().is_some_and(|pending| pending.is_shortened) {
            let _ = socket2::SockRef::from(&self.stream).set_tcp_user_timeout(Some(self.limit));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        time::timeout,
    };

    use super::*;

    const LIMIT: Duration = Duration::from_secs(120);

    /// The socket's timeout after the next check.
    async fn next_timeout(stream: &mut BoundedBackoff) -> Duration {
        assert!(timeout(CHECK_EVERY, stream.read_u8()).await.is_err());
        socket2::SockRef::from(&lock(&stream.socket).stream).tcp_user_timeout().unwrap().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn the_timeout_stays_just_ahead_while_the_peer_takes_nothing() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut peer = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, _) = listener.accept().unwrap();
        accepted.set_nonblocking(true).unwrap();
        socket2::SockRef::from(&accepted).set_tcp_user_timeout(Some(LIMIT)).unwrap();
        let mut stream = Checker::start().watch(TcpStream::from_std(accepted).unwrap(), LIMIT);
        let mut written = stream.write(&[0; 65_536]).await.unwrap();
        let began = Instant::now();
        while let Ok(bytes) = timeout(Duration::from_millis(1), stream.write(&[0; 65_536])).await {
            written += bytes.unwrap();
        }

        let mut shortened = 0;
        while began.elapsed() < LIMIT {
            let current = next_timeout(&mut stream).await;
            assert!(current == LIMIT || current.abs_diff(began.elapsed() + AHEAD) <= 2 * CHECK_EVERY, "{current:?}");
            shortened += usize::from(current < LIMIT);
        }
        assert!(shortened > 90, "{shortened}");
        assert_eq!(next_timeout(&mut stream).await, LIMIT);

        peer.read_exact(&mut vec![0; written]).unwrap();
        while lock(&stream.socket).unacknowledged.is_some() {
            assert_eq!(next_timeout(&mut stream).await, LIMIT);
        }

        // The checker takes the socket up again, and does not keep it open.
        while timeout(Duration::from_millis(1), stream.write(&[0; 65_536])).await.is_ok() {}
        sleep(FIRST_CHECK + 10 * CHECK_EVERY).await;
        assert!(next_timeout(&mut stream).await < LIMIT);
        drop(stream);
        peer.read_to_end(&mut Vec::new()).unwrap();
    }
}
