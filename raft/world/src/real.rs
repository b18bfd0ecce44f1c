//! The real machine. The only file of the workspace that opens anything.
#![expect(clippy::disallowed_methods, reason = "the only file that may call these functions")]

use std::{
    fs,
    io::{self, Write},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs},
    os::unix::{
        ffi::OsStrExt,
        fs::{DirBuilderExt, FileExt, OpenOptionsExt, PermissionsExt},
    },
    path::Path,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use crate::{BoxFuture, BoxStream, Clock, DatagramSocket, Disk, Entropy, Listener, Net, SyncMode, World};
use permission::{Access, explain, explain_port};

#[cfg(target_os = "linux")]
mod bounded_backoff;
#[cfg(target_os = "linux")]
mod wildcard_udp;
pub use permission;

/// The environment of production.
pub fn world() -> World {
    World { clock: Arc::new(RealClock), entropy: entropy(), net: net(KeepAlivePolicy::OURS), disk: Arc::new(RealDisk) }
}

/// The network, with this keep-alive policy on every socket.
pub fn net(silent_peer: KeepAlivePolicy) -> Arc<dyn Net> {
    Arc::new(RealNet { silent_peer })
}

/// Random numbers from the operating system.
pub fn entropy() -> Entropy {
    Entropy::new(|bytes| getrandom::fill(bytes).expect("the operating system gives random bytes"))
}

/// The addresses of a host, for what is read before there is a runtime. Blocks the calling thread.
pub fn addresses_of(host: &str) -> Vec<IpAddr> {
    (host, 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect()
}

struct RealClock;

impl Clock for RealClock {
    fn now_ms(&self) -> u64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        since.as_millis() as u64
    }
}

/// How a socket detects a silent peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAlivePolicy {
    /// Idle time before the first keep-alive probe.
    pub idle: Duration,
    /// Between two probes.
    pub interval: Duration,
    /// The connection closes after this many unanswered probes.
    pub probes: u32,
    /// The connection also closes when sent data is unacknowledged for this long; none: after the kernel's
    /// retransmissions (a quarter of an hour).
    pub unanswered: Option<Duration>,
}

impl KeepAlivePolicy {
    /// For members: one that vanished is detected in about 30 s, well before Tailscale clients' watchdog of 120 s.
    pub const OURS: KeepAlivePolicy = KeepAlivePolicy {
        idle: Duration::from_secs(15),
        interval: Duration::from_secs(5),
        probes: 3,
        unanswered: Some(Duration::from_secs(30)),
    };

    /// For clients. Probes wake a phone's modem (`cmd/derper` uses the same interval) and are not needed: each client
    /// receives something about once a minute, and unacknowledged data closes the connection. That takes as long as
    /// `tailscaled` waits for a frame, because a phone without signal would miss the reset and wait that long anyway.
    pub const CLIENTS: KeepAlivePolicy = KeepAlivePolicy {
        idle: Duration::from_secs(600),
        interval: Duration::from_secs(30),
        probes: 3,
        unanswered: Some(Duration::from_secs(120)),
    };

    /// Of `tailscaled` on a desktop or a server: it dials with `net.Dialer{KeepAlive: 30 s}` (`net/netknob`), and Go adds
    /// its defaults, an interval of 15 s and nine probes. That is 165 s, so its watchdog of 120 s is first. Phones send
    /// no probes at all.
    pub const TAILSCALED: KeepAlivePolicy = KeepAlivePolicy {
        idle: Duration::from_secs(30),
        interval: Duration::from_secs(15),
        probes: 9,
        unanswered: None,
    };

    fn tune(self, stream: &tokio::net::TcpStream) -> io::Result<()> {
        // Without TCP_NODELAY delayed acknowledgements outlast the deadlines of Raft's calls.
        stream.set_nodelay(true)?;
        let socket = socket2::SockRef::from(stream);
        let keep_alive =
            socket2::TcpKeepalive::new().with_time(self.idle).with_interval(self.interval).with_retries(self.probes);
        socket.set_tcp_keepalive(&keep_alive)?;
        #[cfg(target_os = "linux")]
        socket.set_tcp_user_timeout(self.unanswered)?;
        Ok(())
    }
}

struct RealNet {
    silent_peer: KeepAlivePolicy,
}

impl Net for RealNet {
    fn listen<'a>(&'a self, addr: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move { listen(addr, self.silent_peer) })
    }

    fn listen_for_clients<'a>(&'a self, addr: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move { listen(addr, KeepAlivePolicy::CLIENTS) })
    }

    fn connect<'a>(&'a self, host_port: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move {
            let stream = dial::connect(host_port).await?;
            self.silent_peer.tune(&stream)?;
            Ok(Box::new(stream) as BoxStream)
        })
    }

    fn listen_unix<'a>(&'a self, path: &'a Path, mode: u32) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            // A socket that accepts connections is in use; any other is stale.
            let denied = |error| explain(error, path, Access::Write);
            match std::os::unix::net::UnixStream::connect(path) {
                Ok(_) => return Err(io::ErrorKind::AddrInUse.into()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(_) => fs::remove_file(path).map_err(denied)?,
            }
            let listener = tokio::net::UnixListener::bind(path).map_err(denied)?;
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).map_err(denied)?;
            Ok(Box::new(RealUnixListener(listener)) as Box<dyn Listener>)
        })
    }

    fn send_unix(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let socket = std::os::unix::net::UnixDatagram::unbound()?;
        #[cfg(target_os = "linux")]
        if let Some(name) = path.as_os_str().as_bytes().strip_prefix(b"@") {
            use std::os::{linux::net::SocketAddrExt, unix::net::SocketAddr};
            return socket.send_to_addr(bytes, &SocketAddr::from_abstract_name(name)?).map(drop);
        }
        socket.send_to(bytes, path).map(drop)
    }

    fn resolve<'a>(&'a self, host: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        Box::pin(async move {
            let host = host.trim_start_matches('[').trim_end_matches(']');
            let found = tokio::net::lookup_host((host, 0)).await?;
            let mut addresses = Vec::new();
            for address in found.map(|address| address.ip()) {
                if !addresses.contains(&address) {
                    addresses.push(address);
                }
            }
            Ok(addresses)
        })
    }

    fn udp<'a>(&'a self, addr: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn DatagramSocket>>> {
        Box::pin(async move {
            let (socket, addr) = bind(addr, socket2::Type::DGRAM)?;
            let socket = tokio::net::UdpSocket::from_std(socket.into())?;
            let socket = RealDatagrams { socket, both: addr.is_ipv6() };
            #[cfg(target_os = "linux")]
            if addr.ip().is_unspecified() {
                return Ok(Box::new(wildcard_udp::WildcardSocket::new(socket)?) as Box<dyn DatagramSocket>);
            }
            Ok(Box::new(socket) as Box<dyn DatagramSocket>)
        })
    }
}

fn listen(addr: SocketAddr, silent_peer: KeepAlivePolicy) -> io::Result<Box<dyn Listener>> {
    let (socket, _) = bind(addr, socket2::Type::STREAM).map_err(|error| explain_port(error, addr.port()))?;
    socket.listen(4096)?;
    let listener = tokio::net::TcpListener::from_std(socket.into())?;
    Ok(Box::new(RealListener {
        listener,
        silent_peer,
        #[cfg(target_os = "linux")]
        checker: bounded_backoff::Checker::start(),
    }))
}

/// A bound socket, and its address. As in Go, `0.0.0.0` and `[::]` both take callers of both families, and of IPv4 on a
/// machine without IPv6.
fn bind(addr: SocketAddr, kind: socket2::Type) -> io::Result<(socket2::Socket, SocketAddr)> {
    if !addr.ip().is_unspecified() {
        return bind_exactly(addr, kind);
    }
    let failure = match bind_exactly((Ipv6Addr::UNSPECIFIED, addr.port()).into(), kind) {
        Ok(bound) => return Ok(bound),
        Err(error) => error,
    };
    let is_taken = failure.kind() == io::ErrorKind::AddrInUse;
    if is_taken && addr.is_ipv6() {
        return Err(failure);
    }
    let bound = bind_exactly((Ipv4Addr::UNSPECIFIED, addr.port()).into(), kind)?;
    if is_taken {
        tracing::warn!(port = addr.port(), "another socket uses this port for IPv6; listening on IPv4 only");
    }
    Ok(bound)
}

fn bind_exactly(addr: SocketAddr, kind: socket2::Type) -> io::Result<(socket2::Socket, SocketAddr)> {
    let socket = socket2::Socket::new(socket2::Domain::for_address(addr), kind, None)?;
    if addr.ip() == Ipv6Addr::UNSPECIFIED {
        socket.set_only_v6(false)?;
    }
    // A restarted member must be able to bind its port while old connections are in TIME_WAIT.
    socket.set_reuse_address(kind == socket2::Type::STREAM)?;
    socket.set_nonblocking(true)?;
    socket.bind(&addr.into())?;
    Ok((socket, addr))
}

/// IPv4 callers of a dual-stack socket have mapped addresses.
fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

struct RealListener {
    listener: tokio::net::TcpListener,
    silent_peer: KeepAlivePolicy,
    #[cfg(target_os = "linux")]
    checker: bounded_backoff::Checker,
}

impl Listener for RealListener {
    fn accept<'a>(&'a mut self) -> BoxFuture<'a, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.listener.accept().await?;
            // A client that disconnected at once has no socket left to configure; the reader will notice.
            if let Err(error) = self.silent_peer.tune(&stream) {
                tracing::debug!(%from, %error, "could not tune an accepted socket");
            }
            #[cfg(target_os = "linux")]
            if let Some(limit) = self.silent_peer.unanswered.filter(|_| self.silent_peer == KeepAlivePolicy::CLIENTS) {
                return Ok((Box::new(self.checker.watch(stream, limit)) as BoxStream, canonical(from)));
            }
            Ok((Box::new(stream) as BoxStream, canonical(from)))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

struct RealUnixListener(tokio::net::UnixListener);

impl Listener for RealUnixListener {
    fn accept<'a>(&'a mut self) -> BoxFuture<'a, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, _) = self.0.accept().await?;
            Ok((Box::new(stream) as BoxStream, UNSPECIFIED_ADDR))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(UNSPECIFIED_ADDR)
    }
}

/// The address of callers without one.
const UNSPECIFIED_ADDR: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

struct RealDatagrams {
    socket: tokio::net::UdpSocket,
    /// Whether it is a dual-stack socket; IPv4 addresses are mapped then.
    both: bool,
}

impl DatagramSocket for RealDatagrams {
    fn recv_from<'a>(&'a self, buffer: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        Box::pin(async move {
            let (length, from) = self.socket.recv_from(buffer).await?;
            Ok((length, canonical(from)))
        })
    }

    fn send_to<'a>(&'a self, bytes: &'a [u8], to: SocketAddr) -> BoxFuture<'a, io::Result<usize>> {
        let to = match to.ip() {
            IpAddr::V4(v4) if self.both => SocketAddr::from((v4.to_ipv6_mapped(), to.port())),
            _ => to,
        };
        Box::pin(self.socket.send_to(bytes, to))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

struct RealDisk;

/// Deletes the probe file of a measurement.
struct RemoveOnDrop<'a>(&'a Path);

impl Drop for RemoveOnDrop<'_> {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(self.0) {
            tracing::debug!(path = %self.0.display(), %error, "cannot delete the probe file");
        }
    }
}

impl Disk for RealDisk {
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        match fs::read(path) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(explain(error, path, Access::Read)),
        }
    }

    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let mut name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_os_string();
        name.push(".tmp");
        let temporary = folder.join(name);
        let opened = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&temporary);
        let mut file = opened.map_err(|error| explain(error, path, Access::Write))?;
        crate::failpoint!("disk.write.before", Err);
        if let Err(error) = file.write_all(bytes) {
            // Probably the disk is full, and a partial file would use up the rest.
            let _ = fs::remove_file(&temporary);
            return Err(error);
        }
        crate::failpoint!("disk.sync.before", Err);
        file.sync_all()?;
        drop(file);
        crate::failpoint!("disk.rename.before", Err);
        fs::rename(&temporary, path)?;
        crate::failpoint!("disk.rename.after", Err);
        fs::File::open(folder)?.sync_all()
    }

    fn note(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        // One sector: a disk writes it whole or not at all.
        assert!(bytes.len() <= 512, "a note fits into one sector");
        let opened = fs::OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path);
        opened.map_err(|error| explain(error, path, Access::Write))?.write_all_at(bytes, 0)
    }

    fn size(&self, path: &Path) -> io::Result<Option<u64>> {
        match fs::metadata(path) {
            Ok(facts) => Ok(Some(facts.len())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(explain(error, path, Access::Read)),
        }
    }

    fn allocate(&self, path: &Path, bytes: u64) -> io::Result<()> {
        let opened = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path);
        let file = opened.map_err(|error| explain(error, path, Access::Write))?;
        let allocated = rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes);
        match allocated {
            Ok(()) => {}
            // File systems without fallocate get real data.
            Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => {
                let piece = vec![0xa5; 1 << 20];
                let mut at = 0;
                while at < bytes {
                    let length = piece.len().min((bytes - at) as usize);
                    file.write_all_at(&piece[..length], at)?;
                    at += length as u64;
                }
            }
            Err(error) => {
                // A partial reserve would be taken for a complete one.
                drop(file);
                fs::remove_file(path)?;
                return Err(error.into());
            }
        }
        file.sync_all()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(explain(error, path, Access::Write)),
            _ => Ok(()),
        }
    }

    fn remove_folder(&self, folder: &Path) -> io::Result<()> {
        match fs::remove_dir_all(folder) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(explain(error, folder, Access::Write)),
            _ => Ok(()),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        crate::failpoint!("disk.folder_rename.before", Err);
        fs::rename(from, to).map_err(|error| explain(error, to, Access::Write))?;
        let mut folders = [to, from].into_iter().filter_map(Path::parent).filter(|it| !it.as_os_str().is_empty());
        folders.try_for_each(|folder| fs::File::open(folder)?.sync_all())
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<String>> {
        let entries = match fs::read_dir(folder) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(explain(error, folder, Access::Read)),
        };
        let mut names = Vec::new();
        for entry in entries {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    fn create_dir_all(&self, folder: &Path) -> io::Result<()> {
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(folder);
        made.map_err(|error| explain(error, folder, Access::MakeFolder))
    }

    fn lock(&self, folder: &Path) -> io::Result<Box<dyn Send + Sync>> {
        let path = folder.join("LOCK.hsraft");
        let opened = fs::OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&path);
        let file = opened.map_err(|error| explain(error, &path, Access::Write))?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(file)),
            Err(fs::TryLockError::WouldBlock) => Err(io::Error::new(
                io::ErrorKind::AddrInUse,
                format!("another process is using {}; stop it first", folder.display()),
            )),
            Err(fs::TryLockError::Error(error)) => Err(error),
        }
    }

    fn free_bytes(&self, folder: &Path) -> io::Result<Option<u64>> {
        let stat = rustix::fs::statvfs(folder)?;
        Ok(Some(stat.f_bavail.saturating_mul(stat.f_frsize)))
    }

    fn time_syncs(&self, folder: &Path, count: usize, within: Duration) -> io::Result<Vec<Duration>> {
        let path = folder.join("sync.probe");
        let _gone = RemoveOnDrop(&path);
        let opened = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
        let mut file = opened.map_err(|error| explain(error, &path, Access::Write))?;
        let (begun, block) = (Instant::now(), [0x5a; 4096]);
        let mut spans = Vec::with_capacity(count);
        while spans.len() < count && (begun.elapsed() < within || spans.is_empty()) {
            let before = Instant::now();
            file.write_all(&block)?;
            file.sync_data()?;
            spans.push(before.elapsed());
        }
        Ok(spans)
    }

    fn database_env(&self) -> Option<rocksdb::Env> {
        None
    }

    fn syncing(&self) -> SyncMode {
        SyncMode::Thread
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_ipv4_wildcard_takes_callers_of_every_family_that_the_machine_has() {
        let net = world().net;
        let wildcard = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let (mut tcp, udp) = (net.listen(wildcard).await.unwrap(), net.udp(wildcard).await.unwrap());
        for ip in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
            let client = match net.udp((ip, 0).into()).await {
                Err(_) if ip.is_ipv6() => continue,
                client => client.unwrap(),
            };
            client.send_to(b"?", (ip, udp.local_addr().unwrap().port()).into()).await.unwrap();
            let _stream =
                net.connect(&SocketAddr::new(ip, tcp.local_addr().unwrap().port()).to_string()).await.unwrap();
            assert_eq!(tcp.accept().await.unwrap().1.ip(), ip);
            assert_eq!(udp.recv_from(&mut [0; 8]).await.unwrap().1.ip(), ip);
        }
    }
}
