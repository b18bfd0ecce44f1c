//! The network of a simulated host: turmoil's, behind the traits of `world`.

use std::{
    future::poll_fn,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use world::{BoxFuture, BoxStream, DatagramSocket, Listener, Net};

use super::{
    edge::{self, Route},
    trace,
    wide_area::{WideArea, WideAreaStream},
};

/// How long a dial waits for an answer. Turmoil drops segments across a partition and never sends them again, so
/// without a limit a dial would outlive the partition.
const DIAL: std::time::Duration = std::time::Duration::from_secs(10);

/// Has a record for each of the first three members; those of further members are missing.
pub const SHARED_NAME: &str = "hs.example.com";

/// The network as the host named `host` sees it.
#[derive(Clone)]
pub struct SimNet {
    /// The number of the host, for the trace.
    pub host: u64,
    /// What lies between this member and the others; none: a LAN.
    pub wide_area: Option<WideArea>,
}

impl SimNet {
    /// The network to the other end and its number, if that is a distant member.
    fn distant_member(&self, stream: &turmoil::net::TcpStream) -> Option<(&WideArea, u64)> {
        let network = self.wide_area.as_ref()?;
        let name = turmoil::reverse_lookup(stream.peer_addr().ok()?.ip())?;
        Some((network, edge::machine_named(&name)?))
    }

    fn wrap(&self, stream: turmoil::net::TcpStream, route: Option<Route>) -> BoxStream {
        let distant = self.distant_member(&stream);
        let stream = TracedStream { inner: stream, host: self.host, route };
        match distant {
            Some((network, other)) => Box::new(WideAreaStream::new(stream, network.clone(), self.host, other)),
            None => Box::new(stream),
        }
    }
}

impl Net for SimNet {
    fn listen<'a>(&'a self, addr: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let inner = turmoil::net::TcpListener::bind(addr).await?;
            Ok(Box::new(SimListener { inner, net: self.clone() }) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, host_port: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async move {
            trace::event("dial", self.host, host_port.as_bytes());
            let route = Route::new(self.host, host_port);
            let connected = async {
                if route.is_some() && edge::drops_new_connections() {
                    std::future::pending::<()>().await;
                }
                poll_fn(|context| poll_open(route, context)).await;
                turmoil::net::TcpStream::connect(route.map_or_else(|| host_port.to_owned(), Route::destination)).await
            };
            let dialled = tokio::time::timeout(DIAL, connected).await;
            let stream = dialled.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
            if let Some((network, other)) = self.distant_member(&stream) {
                // TCP's handshake.
                tokio::time::sleep(network.conditions().round_trip_between(self.host, other)).await;
            }
            Ok(self.wrap(stream, route))
        })
    }

    fn resolve<'a>(&'a self, host: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        let found = match host {
            SHARED_NAME => Ok([1, 2, 3].map(edge::dns_record).into()),
            name if edge::machine_named(name).is_some() || name == "refusing" => Ok(vec![turmoil::lookup(name)]),
            literal => literal.parse().map(|ip| vec![ip]).map_err(|_| io::ErrorKind::NotFound.into()),
        };
        Box::pin(async { found })
    }

    fn udp<'a>(&'a self, addr: SocketAddr) -> BoxFuture<'a, io::Result<Box<dyn DatagramSocket>>> {
        Box::pin(async move {
            Ok(Box::new(SimDatagrams(turmoil::net::UdpSocket::bind(addr).await?)) as Box<dyn DatagramSocket>)
        })
    }
}

struct SimListener {
    inner: turmoil::net::TcpListener,
    net: SimNet,
}

impl Listener for SimListener {
    fn accept<'a>(&'a mut self) -> BoxFuture<'a, io::Result<(BoxStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.inner.accept().await?;
            trace::event("accept", self.net.host, from.to_string().as_bytes());
            Ok((self.net.wrap(stream, None), edge::translate_source(from)))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }
}

struct SimDatagrams(turmoil::net::UdpSocket);

impl DatagramSocket for SimDatagrams {
    fn recv_from<'a>(&'a self, buffer: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        Box::pin(self.0.recv_from(buffer))
    }

    fn send_to<'a>(&'a self, bytes: &'a [u8], to: SocketAddr) -> BoxFuture<'a, io::Result<usize>> {
        Box::pin(self.0.send_to(bytes, to))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// A stream whose traffic is part of the trace: how much went when, not what, because keys and nonces of TLS come from
/// the operating system.
struct TracedStream {
    inner: turmoil::net::TcpStream,
    host: u64,
    /// At the end that dialed.
    route: Option<Route>,
}

fn poll_open(route: Option<Route>, context: &Context<'_>) -> Poll<()> {
    route.map_or(Poll::Ready(()), |route| route.poll_open(context))
}

impl AsyncRead for TracedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(poll_open(self.route, cx));
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl AsyncWrite for TracedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(poll_open(self.route, cx));
        let host = self.host;
        let polled = Pin::new(&mut self.inner).poll_write(cx, bytes);
        if let Poll::Ready(Ok(written)) = &polled {
            trace::event("sent", host, &written.to_le_bytes());
        }
        polled
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
