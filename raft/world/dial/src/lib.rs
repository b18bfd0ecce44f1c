//! Connections to names with several addresses: the next one is tried while the one before has not answered (RFC 8305).
#![expect(clippy::disallowed_methods, reason = "this is the real network, for `world` and for the command line")]

use std::{io, net::SocketAddr, time::Duration};

use tokio::{net::TcpStream, task::JoinSet, time::timeout};

/// After this time the next address is tried as well (RFC 8305, section 8).
const NEXT_AFTER: Duration = Duration::from_millis(250);

/// Connects to `host:port`.
pub async fn connect(host_port: &str) -> io::Result<TcpStream> {
    race(resolve(host_port).await?).await
}

/// The addresses of `host:port`, in the order in which to try them.
pub async fn resolve(host_port: &str) -> io::Result<Vec<SocketAddr>> {
    Ok(alternating(tokio::net::lookup_host(host_port).await?.collect()))
}

/// The families take turns, so that one that leads nowhere costs little.
fn alternating(found: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let first = found.first().is_some_and(SocketAddr::is_ipv6);
    let (ahead, behind): (Vec<_>, Vec<_>) = found.into_iter().partition(|address| address.is_ipv6() == first);
    let (mut ahead, mut behind) = (ahead.into_iter(), behind.into_iter());
    let mut turns = Vec::new();
    loop {
        let pair = (ahead.next(), behind.next());
        if pair == (None, None) {
            return turns;
        }
        turns.extend(pair.0.into_iter().chain(pair.1));
    }
}

/// The first connection that succeeds.
pub async fn race(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut waiting = addresses.into_iter();
    let (mut attempts, mut failed) = (JoinSet::new(), None);
    loop {
        if let Some(address) = waiting.next() {
            attempts.spawn(TcpStream::connect(address));
        }
        let ended = match waiting.len() {
            0 => attempts.join_next().await,
            _ => match timeout(NEXT_AFTER, attempts.join_next()).await {
                Ok(ended) => ended,
                Err(_) => continue,
            },
        };
        match ended {
            Some(Ok(Ok(stream))) => return Ok(stream),
            Some(Ok(Err(error))) => _ = failed.get_or_insert(error),
            Some(Err(error)) => _ = failed.get_or_insert(io::Error::other(error)),
            None => return Err(failed.unwrap_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no address"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_take_turns() {
        let read = |list: &[&str]| list.iter().map(|text| text.parse().unwrap()).collect::<Vec<SocketAddr>>();
        let found = read(&["[2001:db8::1]:1", "[2001:db8::2]:1", "192.0.2.1:1"]);
        assert_eq!(alternating(found), read(&["[2001:db8::1]:1", "192.0.2.1:1", "[2001:db8::2]:1"]));
        assert_eq!(alternating(Vec::new()), Vec::new());
    }

    #[tokio::test]
    async fn the_first_address_that_answers_wins() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let good = listener.local_addr().unwrap();
        // Nobody listens at port 1 of this machine.
        let stream = race(vec!["127.0.0.1:1".parse().unwrap(), good]).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), good);
        let refused = race(vec!["127.0.0.1:1".parse().unwrap()]).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(race(Vec::new()).await.unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
