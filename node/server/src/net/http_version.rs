//! Tells HTTP/1.1 from HTTP/2 by the first three bytes.
//!
//! Tailscale's clients, relays and browsers speak HTTP/1.1 here; callers of gRPC begin HTTP/2 with its preface (RFC 9113,
//! 3.4) and without asking.

use std::{io, time::Duration};

use derp::http::RewindStream;
use futures::FutureExt;
use tokio::io::AsyncReadExt;
use world::BoxStream;

/// How every HTTP/2 connection begins, and no request of HTTP/1.1.
const PREFACE: &[u8; 3] = b"PRI";
/// More than a ClientHello with a post-quantum key share.
const HELLO_BYTES: usize = 4096;

/// What a caller speaks.
pub enum HttpStream {
    Http1(BoxStream),
    Http2(BoxStream),
}

/// For a port that serves both TLS and plain HTTP: whether the first byte is that of a TLS handshake record.
pub async fn detect_tls(mut stream: BoxStream, time_limit: Duration) -> io::Result<(BoxStream, bool)> {
    let first = tokio::time::timeout(time_limit, stream.read_u8()).await??;
    Ok((Box::new(RewindStream::new(vec![first], stream)), first == 22))
}

/// None if the caller has closed the connection already. A TLS handshake with it would only cost CPU time.
pub fn unless_closed(mut stream: BoxStream) -> Option<BoxStream> {
    let mut early = Vec::with_capacity(HELLO_BYTES);
    while early.len() < HELLO_BYTES
        && let Some(read) = stream.read_buf(&mut early).now_or_never()
    {
        read.ok().filter(|count| *count > 0)?;
    }
    Some(Box::new(RewindStream::new(early, stream)))
}

/// Reads the first bytes, within this time.
pub async fn detect(mut stream: BoxStream, time_limit: Duration) -> io::Result<HttpStream> {
    let mut first = [0; PREFACE.len()];
    let mut count = 0;
    let listen = async {
        while count < first.len() && first[..count] == PREFACE[..count] {
            match stream.read(&mut first[count..]).await? {
                0 => return Ok(()),
                read => count += read,
            }
        }
        Ok::<(), io::Error>(())
    };
    match tokio::time::timeout(time_limit, listen).await {
        Ok(heard) => heard?,
        Err(_) => return Err(io::ErrorKind::TimedOut.into()),
    }
    let stream = Box::new(RewindStream::new(first[..count].to_vec(), stream));
    Ok(if first == *PREFACE { HttpStream::Http2(stream) } else { HttpStream::Http1(stream) })
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    async fn detected(pieces: &[&[u8]]) -> (bool, Vec<u8>) {
        let (mut ours, theirs) = tokio::io::duplex(64);
        let speak = async {
            for piece in pieces {
                ours.write_all(piece).await.unwrap();
                tokio::task::yield_now().await;
            }
            drop(ours);
        };
        let listen = async {
            let (is_http2, mut stream) = match detect(Box::new(theirs), Duration::from_secs(5)).await.unwrap() {
                HttpStream::Http1(stream) => (false, stream),
                HttpStream::Http2(stream) => (true, stream),
            };
            let mut all = Vec::new();
            stream.read_to_end(&mut all).await.unwrap();
            (is_http2, all)
        };
        tokio::join!(speak, listen).1
    }

    #[tokio::test]
    async fn every_byte_is_read_again() {
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        assert_eq!(detected(&[preface]).await, (true, preface.to_vec()));
        assert_eq!(detected(&[b"P", b"R", b"I * HTTP"]).await, (true, b"PRI * HTTP".to_vec()));
        for text in ["GET / HTTP/1.1", "POST /ts2021", "PROPFIND /", "PR", ""] {
            assert_eq!(detected(&[text.as_bytes()]).await, (false, text.as_bytes().to_vec()), "{text}");
        }
    }

    #[tokio::test]
    async fn a_caller_that_has_left_is_noticed_and_others_lose_no_byte() {
        for (sent, has_left) in [(0, false), (1500, false), (3 * HELLO_BYTES, false), (0, true), (1500, true)] {
            let (mut ours, theirs) = tokio::io::duplex(1 << 16);
            ours.write_all(&vec![7; sent]).await.unwrap();
            let ours = (!has_left).then_some(ours);
            let stream = unless_closed(Box::new(theirs));
            assert_eq!(stream.is_none(), has_left, "after {sent} bytes");
            drop(ours);
            if let Some(mut stream) = stream {
                assert_eq!(stream.read_to_end(&mut Vec::new()).await.unwrap(), sent);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silence_ends() {
        let (_ours, theirs) = tokio::io::duplex(64);
        let silent = detect(Box::new(theirs), Duration::from_secs(5)).await;
        assert_eq!(silent.err().unwrap().kind(), io::ErrorKind::TimedOut);
    }
}
