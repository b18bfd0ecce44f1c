//! For tests that use a port after its listener has closed, when the kernel could give it to another test.

use std::net::SocketAddr;

/// A reserved loopback port. It is bound without listening, so a member can listen on it; otherwise it refuses.
pub struct HeldPort(tokio::net::TcpSocket);

impl HeldPort {
    pub fn taken() -> HeldPort {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        HeldPort(socket)
    }

    pub fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap()
    }
}
