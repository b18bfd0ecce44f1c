//! Bodies of requests, and of answers: a few bytes, or the frames of a map stream.

use std::{
    convert::Infallible,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, header};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use limits::{
    Limits, Source,
    body::{BodyError, BodyLimit, Meter},
};
use state_machine::codes::{self, ErrorCode};
use tokio::sync::mpsc;

use super::wire::{EncodedFrame, WRITE_BYTES_MAX};

/// The body of an answer inside Noise or on the client port.
pub enum Body {
    /// All of it; `None` once sent.
    Whole(Option<Bytes>),
    /// Whatever the session says, until it drops its end.
    Frames { sending: EncodedFrame, next: mpsc::Receiver<EncodedFrame> },
}

impl Body {
    /// The body of a map stream.
    pub fn frames(next: mpsc::Receiver<EncodedFrame>) -> Body {
        Body::Frames { sending: EncodedFrame::default(), next }
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let next = match self.get_mut() {
            Body::Whole(bytes) => bytes.take(),
            Body::Frames { sending, next } => {
                if sending.remaining() == 0 {
                    let Some(frame) = ready!(next.poll_recv(cx)) else { return Poll::Ready(None) };
                    *sending = frame;
                }
                Some(sending.take(WRITE_BYTES_MAX))
            }
        };
        Poll::Ready(next.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Body::Whole(None))
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Body::Whole(bytes) => SizeHint::with_exact(bytes.as_ref().map_or(0, Bytes::len) as u64),
            Body::Frames { .. } => SizeHint::default(),
        }
    }
}

impl From<Bytes> for Body {
    fn from(bytes: Bytes) -> Body {
        Body::Whole((!bytes.is_empty()).then_some(bytes))
    }
}

/// An answer of the control server.
pub type ControlResponse = Response<Body>;

/// An error response: its text and its HSR code; clients show at most 200 characters of it.
pub fn error_response(
    status: StatusCode,
    code: &'static ErrorCode,
    message: impl std::fmt::Display,
) -> ControlResponse {
    text(status, format!("{message} [{code}]"))
}

/// A short text response that is not an error.
pub fn text(status: StatusCode, text: impl Into<String>) -> ControlResponse {
    with_type(status, "text/plain; charset=utf-8", text.into().into())
}

/// No body at all.
pub fn empty(status: StatusCode) -> ControlResponse {
    let mut answer = Response::new(Body::Whole(None));
    *answer.status_mut() = status;
    answer
}

/// A JSON document.
pub fn json(value: &impl serde::Serialize) -> ControlResponse {
    match serde_json::to_vec(value) {
        Ok(bytes) => with_type(StatusCode::OK, "application/json", bytes.into()),
        Err(_) => error_response(StatusCode::INTERNAL_SERVER_ERROR, &codes::INTERNAL, "cannot serialize the response"),
    }
}

/// Bytes of a given type.
pub fn with_type(status: StatusCode, content_type: &'static str, bytes: Bytes) -> ControlResponse {
    let mut answer = Response::new(Body::from(bytes));
    *answer.status_mut() = status;
    answer.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static(content_type));
    answer
}

pub fn retry_after(mut answer: ControlResponse, secs: u64) -> ControlResponse {
    answer.headers_mut().insert(header::RETRY_AFTER, secs.into());
    answer
}

/// A whole request within the limits, or the answer that refuses it. It counts for its source while the meter is kept.
pub(crate) async fn read<B: HttpBody<Data = Bytes> + Unpin>(
    limits: &Arc<Limits>,
    source: Source,
    limit: BodyLimit,
    request: Request<B>,
) -> Result<(Request<Bytes>, Meter), ControlResponse> {
    let (head, body) = request.into_parts();
    let meter = Meter::open(limits, source, limit, &head).map_err(unread)?;
    let body = limits::body::read(meter.wrap(body), limit.bytes).await.map_err(unread)?;
    Ok((Request::from_parts(head, body), meter))
}

fn unread(error: BodyError) -> ControlResponse {
    match error {
        BodyError::TooLarge(_) => error_response(StatusCode::PAYLOAD_TOO_LARGE, &codes::TOO_LARGE, error),
        BodyError::TimedOut(_) => error_response(StatusCode::REQUEST_TIMEOUT, &codes::CLIENT_UNREADABLE, error),
        BodyError::Busy => retry_after(error_response(StatusCode::TOO_MANY_REQUESTS, &codes::THROTTLED, error), 2),
        BodyError::Incomplete => error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, error),
    }
}

/// The body of a request that `h2` has accepted.
pub(super) struct Http2Body(pub h2::RecvStream);

impl HttpBody for Http2Body {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let stream = &mut self.get_mut().0;
        let chunk = ready!(stream.poll_data(cx));
        Poll::Ready(chunk.map(|chunk| {
            let chunk = chunk?;
            stream.flow_control().release_capacity(chunk.len()).map(|()| Frame::data(chunk))
        }))
    }
}

/// The answer to a request that wants a WebSocket with this protocol on it.
pub(crate) fn web_socket(asked: &HeaderMap, protocol: &str) -> Option<ControlResponse> {
    let headers = derp::web_socket::accepts(|name| asked.get(name)?.to_str().ok(), protocol)?;
    let mut answer = empty(StatusCode::SWITCHING_PROTOCOLS);
    for (name, value) in headers {
        let name = HeaderName::try_from(name).expect("one of our values");
        answer
            .headers_mut()
            .insert(name, HeaderValue::try_from(value).expect("words and base64 are valid header values"));
    }
    Some(answer)
}
