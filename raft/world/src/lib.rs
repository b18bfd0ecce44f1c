//! Everything outside the program: clock, randomness, network, disk.
//!
//! Production and simulation run the same code and differ only in the [`World`] they are given. Nothing else in the
//! workspace opens a socket or a file, reads the clock or generates random numbers; `clippy.toml` enforces that.
//! Waiting uses `tokio::time`, which the simulation controls.
//!
//! [`real`] is the only file that opens anything.

mod backoff;
pub mod pem;
pub mod real;

use std::{
    fmt,
    future::Future,
    io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    pin::Pin,
    sync::{Arc, Mutex},
    time::Duration,
};

pub use ::failpoint::{self, failpoint};
pub use backoff::Backoff;
use tokio::io::{AsyncRead, AsyncWrite};

/// A future behind a trait object.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The environment of one member. Cheap to clone.
#[derive(Clone)]
pub struct World {
    pub clock: Arc<dyn Clock>,
    pub entropy: Entropy,
    pub net: Arc<dyn Net>,
    pub disk: Arc<dyn Disk>,
}

/// The time of day. Only for stamps and certificates; never for measuring spans (use `tokio::time::Instant`).
pub trait Clock: Send + Sync {
    /// Milliseconds since 1970-01-01T00:00:00Z.
    fn now_ms(&self) -> u64;
}

/// Where randomness comes from: the operating system, or the seed of a simulation.
#[derive(Clone)]
pub struct Entropy(Arc<Mutex<Source>>);

type Source = dyn FnMut(&mut [u8]) + Send;

impl Entropy {
    /// Wraps a source that fills the whole slice with random bytes.
    pub fn new(source: impl FnMut(&mut [u8]) + Send + 'static) -> Entropy {
        Entropy(Arc::new(Mutex::new(source)))
    }

    /// `N` random bytes.
    pub fn bytes<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.fill(&mut bytes);
        bytes
    }

    /// Fills `bytes`.
    pub fn fill(&self, bytes: &mut [u8]) {
        let mut source = self.0.lock().expect("an entropy source does not panic");
        (*source)(bytes);
    }

    /// A random number.
    pub fn u64(&self) -> u64 {
        u64::from_le_bytes(self.bytes())
    }

    /// A random number in `0..bound`; the bias is below `bound / 2^64`. Zero when `bound` is zero.
    pub fn below(&self, bound: u64) -> u64 {
        ((u128::from(self.u64()) * u128::from(bound)) >> 64) as u64
    }

    /// A random span in `0..=span`, for spreading work out.
    pub fn jitter(&self, span: Duration) -> Duration {
        Duration::from_nanos(self.below(span.as_nanos() as u64 + 1))
    }
}

impl fmt::Debug for Entropy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Entropy")
    }
}

/// A byte stream between two hosts. `Sync` because openraft requires it.
pub trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

/// A boxed [`Stream`].
pub type BoxStream = Box<dyn Stream>;

/// The network.
pub trait Net: Send + Sync {
    /// Listens for TCP streams on `addr` (port 0: any free port).
    fn listen<'a>(&'a self, addr: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn Listener>>>;
    /// The same for clients, many of them phones: no keep-alive probes that would wake them.
    fn listen_for_clients<'a>(&'a self, addr: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.listen(addr)
    }
    /// Connects to `host:port`; `host` is a name or an address literal (IPv6 in brackets).
    fn connect<'a>(&'a self, host_port: &'a str) -> BoxFuture<'a, io::Result<BoxStream>>;
    /// Listens on a unix socket with this file mode; a stale socket is replaced. Callers have no address.
    fn listen_unix<'a>(&'a self, path: &'a Path, mode: u32) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        let _ = (path, mode);
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }
    /// Sends one datagram to a unix socket; a path that begins with `@` is an abstract name.
    fn send_unix(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let _ = (path, bytes);
        Err(io::ErrorKind::Unsupported.into())
    }
    /// The addresses of a name, in the resolver's order. A world without a resolver knows literals only.
    fn resolve<'a>(&'a self, host: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        let literal = host.trim_start_matches('[').trim_end_matches(']').parse().map(|address| vec![address]);
        Box::pin(async move { literal.map_err(|_| io::ErrorKind::Unsupported.into()) })
    }
    /// Opens a UDP socket on `addr`.
    fn udp<'a>(&'a self, addr: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn DatagramSocket>>>;
}

/// Accepts TCP streams.
pub trait Listener: Send {
    fn accept<'a>(&'a mut self) -> BoxFuture<'a, io::Result<(BoxStream, SocketAddr)>>;
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

/// A UDP socket.
pub trait DatagramSocket: Send + Sync {
    fn recv_from<'a>(&'a self, buffer: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>>;
    /// An answer to the last datagram leaves from the address at which that one arrived.
    fn send_to<'a>(&'a self, bytes: &'a [u8], to: SocketAddr) -> BoxFuture<'a, io::Result<usize>>;
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

/// The disk: small files written as a whole, and the surroundings of one RocksDB.
///
/// Every write is atomic and durable when it returns: temporary file, sync, rename, sync of the folder.
pub trait Disk: Send + Sync {
    /// The whole file; `None` when there is none.
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>>;
    /// Replaces the file. Files are readable by their owner only (mode 0600).
    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()>;
    /// Overwrites a small file (512 bytes at most) in place without a sync. It survives a crash of the process; after a
    /// power loss an older version, or none, may be found, but never a partial one.
    fn note(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.write(path, bytes)
    }
    /// The file's length; `None` when there is none.
    fn size(&self, path: &Path) -> io::Result<Option<u64>> {
        Ok(self.read(path)?.map(|bytes| bytes.len() as u64))
    }
    /// Creates or replaces a file of this size with allocated disk blocks; its content is undefined.
    fn allocate(&self, path: &Path, bytes: u64) -> io::Result<()> {
        let _ = (path, bytes);
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Removes the file; no error when there is none.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Removes a folder with everything in it; no error when there is none.
    fn remove_folder(&self, folder: &Path) -> io::Result<()> {
        let _ = folder;
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Moves a file or folder within its file system; durable when it returns.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let _ = (from, to);
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Names in a folder, sorted; empty when there is no such folder.
    fn list(&self, folder: &Path) -> io::Result<Vec<String>>;
    /// Makes a folder and its parents (mode 0700).
    fn create_dir_all(&self, folder: &Path) -> io::Result<()>;
    /// Locks the folder for this process until the guard is dropped.
    fn lock(&self, folder: &Path) -> io::Result<Box<dyn Send + Sync>>;
    /// Free bytes for unprivileged processes on the file system of `folder`; `None` where that is unknown.
    fn free_bytes(&self, folder: &Path) -> io::Result<Option<u64>> {
        let _ = folder;
        Ok(None)
    }
    /// Durations of up to `count` syncs of a small append below `folder`, within this total time; at least one. Empty
    /// without a real disk. Blocks the calling thread.
    fn time_syncs(&self, folder: &Path, count: usize, within: Duration) -> io::Result<Vec<Duration>> {
        let _ = (folder, count, within);
        Ok(Vec::new())
    }
    /// The RocksDB `Env` databases are opened in; `None` is the machine's own.
    fn database_env(&self) -> Option<rocksdb::Env>;
    /// The folder a database lives in, as RocksDB should see it.
    fn database_path(&self, path: &Path) -> PathBuf {
        path.to_path_buf()
    }
    /// How a write-ahead log becomes durable.
    fn syncing(&self) -> SyncMode;
}

/// Object storage outside the member's folder, with slashes in names: another folder, or a bucket. Used for backups.
///
/// Objects are written once and never changed. Error texts are shown to operators and contain no secrets.
pub trait ObjectStorage: Send + Sync {
    /// Display name: `/backup/hsraft`, `s3://bucket/prefix`.
    fn name(&self) -> &str;
    /// Names of all objects in the folder `under` and below (all when it is empty), sorted.
    fn list<'a>(&'a self, under: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>>;
    /// The whole object; `None` when there is none.
    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>>;
    /// Writes an object; durable when it returns.
    fn put<'a>(&'a self, name: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, io::Result<()>>;
    /// Removes an object; no error when there is none.
    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Removes many objects, in as few requests as the storage allows.
    fn remove_all<'a>(&'a self, names: &'a [String]) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            for name in names {
                self.remove(name).await?;
            }
            Ok(())
        })
    }
}

/// How syncs are executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncMode {
    /// A thread of its own calls sync and wakes all waiters: real disks.
    Thread,
    /// A task sleeps between `min` and `max` of simulated time and then syncs: simulated disks.
    Simulated { min: Duration, max: Duration },
}
