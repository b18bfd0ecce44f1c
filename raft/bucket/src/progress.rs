//! Requests that end when they stop making progress, not after a fixed time: 5 MB take 40 s at 1 Mbit/s.

use std::{io, time::Duration};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use object_store::client::{HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody};
use tokio::{sync::watch, time::timeout};

use crate::s3::CONNECT_WITHIN;

/// A request fails when nothing moves for this long.
const STALL: Duration = Duration::from_secs(30);
/// Uploads are handed to the connection in such pieces; a smaller one needs no watching.
const PIECE_BYTES: usize = 64 << 10;
/// The connection's buffers hide the progress of up to so many bytes at the end, which get time for this rate.
const BUFFERED_BYTES_MAX: usize = 4 << 20;
const BUFFERED_BYTES_PER_SECOND: usize = 16 << 10;

fn stalled() -> HttpError {
    let why = format!("timed out: no progress for {} s", STALL.as_secs());
    HttpError::new(HttpErrorKind::Timeout, io::Error::new(io::ErrorKind::TimedOut, why))
}

/// `is_direct`: `client` takes no proxy.
pub async fn execute(client: &HttpClient, request: HttpRequest, is_direct: bool) -> Result<HttpResponse, HttpError> {
    let response = match request.body().content_length() > PIECE_BYTES {
        true => upload(request, is_direct).await?,
        false => timeout(STALL, client.execute(request)).await.map_err(|_| stalled())??,
    };
    Ok(response.map(|body| body_of(until_stalled(body.into_data_stream()))))
}

fn body_of(pieces: impl Stream<Item = Result<Bytes, HttpError>> + Send + Sync + 'static) -> HttpResponseBody {
    HttpResponseBody::new(StreamBody::new(pieces.map_ok(Frame::data)))
}

fn until_stalled(
    pieces: impl Stream<Item = Result<Bytes, HttpError>> + Unpin,
) -> impl Stream<Item = Result<Bytes, HttpError>> {
    stream::try_unfold(pieces, |mut pieces| async move {
        let piece = timeout(STALL, pieces.next()).await.map_err(|_| stalled())?.transpose()?;
        Ok(piece.map(|piece| (piece, pieces)))
    })
}

/// With a client of its own: the library's does not tell how much it has sent.
async fn upload(request: HttpRequest, is_direct: bool) -> Result<HttpResponse, HttpError> {
    let (head, body) = request.into_parts();
    let client = crate::tls::client_builder()
        .map_err(failed)?
        .user_agent(concat!("hsraft/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_WITHIN)
        .redirect(reqwest::redirect::Policy::none())
        .http1_only();
    let client = if is_direct { client.no_proxy() } else { client }.build().map_err(failed)?;
    let (pieces, left) = in_pieces(body.collect().await?.to_bytes());
    let body = reqwest::Body::wrap_stream(pieces.map(Ok::<_, io::Error>));
    let sent = client.request(head.method, head.uri.to_string()).headers(head.headers).body(body).send();
    let response: http::Response<reqwest::Body> = while_sending(sent, left).await?.map_err(failed)?.into();
    Ok(response.map(|body| HttpResponseBody::new(body.map_err(failed))))
}

fn failed(error: reqwest::Error) -> HttpError {
    let kind = if error.is_connect() { HttpErrorKind::Connect } else { HttpErrorKind::Interrupted };
    HttpError::new(kind, error.without_url())
}

/// The pieces, and how many bytes have not been taken yet.
fn in_pieces(mut bytes: Bytes) -> (impl Stream<Item = Bytes>, watch::Receiver<usize>) {
    let (taken, left) = watch::channel(bytes.len());
    let pieces = std::iter::from_fn(move || {
        let piece = Some(bytes.split_to(bytes.len().min(PIECE_BYTES))).filter(|piece| !piece.is_empty())?;
        taken.send_replace(bytes.len());
        Some(piece)
    });
    (stream::iter(pieces), left)
}

async fn while_sending<T>(response: impl Future<Output = T>, mut left: watch::Receiver<usize>) -> Result<T, HttpError> {
    let buffered = left.borrow().min(BUFFERED_BYTES_MAX);
    let stall = async {
        while *left.borrow_and_update() > 0 {
            match timeout(STALL, left.changed()).await {
                Ok(Ok(())) => {}
                // The server has stopped reading, and may be about to say why.
                Ok(Err(_)) => break,
                Err(_) => return,
            }
        }
        tokio::time::sleep(STALL + Duration::from_secs((buffered / BUFFERED_BYTES_PER_SECOND) as u64)).await;
    };
    tokio::select! { biased;
        response = response => Ok(response),
        () = stall => Err(stalled()),
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::{Instant, sleep};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Uploads 80 pieces, one a second, to a server that stops after so many; whether it succeeds, and when it ends.
    async fn upload_until(stops_after: usize, answers: bool) -> (bool, u64) {
        let ((pieces, left), start) = (in_pieces(vec![0; 80 * PIECE_BYTES].into()), Instant::now());
        let server = async {
            let mut pieces = std::pin::pin!(pieces);
            for _ in 0..stops_after {
                sleep(SECOND).await;
                pieces.next().await.unwrap();
            }
            if !answers {
                pending::<()>().await;
            }
        };
        (while_sending(server, left).await.is_ok(), start.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn slow_upload_finishes_and_a_stalled_one_fails() {
        assert_eq!(upload_until(80, true).await, (true, 80));
        assert_eq!(upload_until(50, false).await, (false, 80));
        assert_eq!(upload_until(80, false).await, (false, 80 + 30 + 256));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_download_goes_on_until_it_stalls() {
        let slow = stream::iter(0..100).then(|_| sleep(SECOND)).map(|()| Ok(Bytes::from_static(b"x")));
        let received: Vec<_> = until_stalled(slow.chain(stream::pending()).boxed()).collect().await;
        assert!(received.len() == 101 && received[99].is_ok() && received[100].is_err());
    }
}
