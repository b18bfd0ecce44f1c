//! A byte stream over WebSocket (RFC 6455), because pages in a browser can open no other. Relay and control server both
//! speak to such clients: what they would say over TCP travels in binary messages, cut anywhere.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes};
use futures::{Sink, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Error, Message,
        handshake::derive_accept_key,
        protocol::{Role, WebSocketConfig},
    },
};
use world::BoxStream;

/// More than any client puts into one message: a whole frame of DERP, and one of Noise is smaller.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// Kept for each connection, however idle.
const BUFFER_BYTES: usize = 8 << 10;

/// The headers of the 101 to a request that wants a WebSocket and offers `protocol` on it; `None` to any other. `header`
/// finds a header by its name in lower case. Pages of every origin may ask: who they are, they prove inside.
pub fn accepts<'a>(header: impl Fn(&str) -> Option<&'a str>, protocol: &str) -> Option<[(&'static str, String); 4]> {
    let is_web_socket = header("upgrade").is_some_and(|word| word.trim().eq_ignore_ascii_case("websocket"));
    let offers = header("sec-websocket-protocol").is_some_and(|list| list.split(',').any(|one| one.trim() == protocol));
    let key = header("sec-websocket-key").filter(|_| is_web_socket && offers)?;
    Some([
        ("Upgrade", "websocket".to_owned()),
        ("Connection", "Upgrade".to_owned()),
        ("Sec-WebSocket-Accept", derive_accept_key(key.trim().as_bytes())),
        ("Sec-WebSocket-Protocol", protocol.to_owned()),
    ])
}

/// The stream inside a WebSocket whose request was answered.
pub struct WebSocket {
    messages: WebSocketStream<BoxStream>,
    /// The rest of a message that was read in part.
    left: Bytes,
}

impl WebSocket {
    /// `read`: bytes that came after the request.
    pub async fn open(stream: BoxStream, read: Vec<u8>) -> WebSocket {
        let config = WebSocketConfig::default()
            .read_buffer_size(BUFFER_BYTES)
            .write_buffer_size(BUFFER_BYTES)
            .max_message_size(Some(MESSAGE_BYTES_MAX))
            .max_frame_size(Some(MESSAGE_BYTES_MAX));
        let messages = WebSocketStream::from_partially_read(stream, read, Role::Server, Some(config)).await;
        WebSocket { messages, left: Bytes::new() }
    }
}

fn failed(error: Error) -> io::Error {
    match error {
        Error::Io(error) => error,
        error => io::Error::new(io::ErrorKind::InvalidData, error),
    }
}

impl AsyncRead for WebSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        while self.left.is_empty() {
            match ready!(Pin::new(&mut self.messages).poll_next(cx)) {
                Some(Ok(Message::Binary(bytes))) => self.left = bytes,
                Some(Ok(Message::Text(_))) => {
                    return Poll::Ready(Err(io::Error::new(
                        io::ErrorKind::InvalidData,
                        "received a text message instead of a binary message",
                    )));
                }
                // Pings are answered below us.
                Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {}
                Some(Ok(Message::Close(_))) | None => return Poll::Ready(Ok(())),
                Some(Err(error)) => return Poll::Ready(Err(failed(error))),
            }
        }
        let now = self.left.len().min(buf.remaining());
        buf.put_slice(&self.left[..now]);
        self.left.advance(now);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WebSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut messages = Pin::new(&mut self.messages);
        ready!(messages.as_mut().poll_ready(cx)).map_err(failed)?;
        let now = bytes.len().min(MESSAGE_BYTES_MAX);
        messages.start_send(Message::Binary(Bytes::copy_from_slice(&bytes[..now]))).map_err(failed)?;
        Poll::Ready(Ok(now))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.messages).poll_flush(cx).map_err(failed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.messages).poll_close(cx).map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[test]
    fn who_wants_a_web_socket_says_all_of_it() {
        let asked = |headers: &'static [(&str, &str)]| {
            accepts(|name| headers.iter().find(|(found, _)| *found == name).map(|(_, value)| *value), "derp")
        };
        // The key and its answer are those of RFC 6455, section 1.3.
        let good = asked(&[
            ("upgrade", "WebSocket"),
            ("sec-websocket-protocol", "chat, derp"),
            ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
        ]);
        assert_eq!(good.unwrap()[2].1, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert!(asked(&[("upgrade", "websocket"), ("sec-websocket-key", "x")]).is_none());
        assert!(
            asked(&[("upgrade", "derp"), ("sec-websocket-protocol", "derp"), ("sec-websocket-key", "x")]).is_none()
        );
        assert!(asked(&[("upgrade", "websocket"), ("sec-websocket-protocol", "derp")]).is_none());
    }

    #[tokio::test]
    async fn bytes_are_cut_anywhere() {
        let (ours, theirs) = tokio::io::duplex(100);
        let mut server = WebSocket::open(Box::new(ours), Vec::new()).await;
        let mut client = WebSocketStream::from_raw_socket(theirs, Role::Client, None).await;
        let speak = async {
            use futures::SinkExt;
            for part in [&b"ab"[..], b"", b"cdefg"] {
                client.send(Message::Binary(Bytes::copy_from_slice(part))).await.unwrap();
            }
            use futures::StreamExt;
            let answer = client.next().await.unwrap().unwrap();
            client.close(None).await.unwrap();
            answer.into_data()
        };
        let listen = async {
            let mut heard = [0; 6];
            server.read_exact(&mut heard).await.unwrap();
            server.write_all(&heard).await.unwrap();
            server.flush().await.unwrap();
            let mut rest = Vec::new();
            server.read_to_end(&mut rest).await.unwrap();
            rest
        };
        let (answer, rest) = tokio::join!(speak, listen);
        assert_eq!((&answer[..], &rest[..]), (&b"abcdef"[..], &b"g"[..]));
    }

    #[tokio::test]
    async fn nonsense_ends_the_stream() {
        let mut server = WebSocket::open(Box::new(io::Cursor::new(Vec::new())), b"GET / HTTP/1.1\r\n".to_vec()).await;
        assert!(server.read_u8().await.is_err());
    }
}
