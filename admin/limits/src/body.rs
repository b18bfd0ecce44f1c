//! Reads request bodies within a size, a deadline and the budget of their source.
//!
//! Every body is wrapped before a handler sees it, so a reader that knows nothing of these limits, such as that of
//! gRPC, is bound by them too.

use std::{
    pin::{Pin, pin},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use http::request::Parts;
use http_body::{Body as HttpBody, Frame, SizeHint};
use http_body_util::BodyExt;
use tokio::time::{Instant, Sleep};

use super::{Limits, Source, memory::Lease, throttle::Activity};

/// A policy has up to 1 MiB, and JSON writes each of its quotes and line ends with two bytes.
pub const POLICY_BODY_BYTES_MAX: usize = 3 << 20;

/// The size and the time that a body may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BodyLimit {
    pub bytes: usize,
    pub time: Duration,
}

impl BodyLimit {
    /// Without a credential. The longest such body has an ID token with many groups.
    pub const STRANGER: BodyLimit = BodyLimit { bytes: 80 << 10, time: Duration::from_secs(10) };
    /// With one: a policy as JSON, in a frame of gRPC, over a slow link. Most routes take less.
    pub const AUTHENTICATED: BodyLimit = BodyLimit { bytes: POLICY_BODY_BYTES_MAX + 5, time: Duration::from_secs(120) };
}

/// What a request takes beside its head and body: its task and the state of its stream.
const REQUEST_BYTES: usize = 6 << 10;

/// Why a request was not read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    #[error("the request body is larger than {0} bytes")]
    TooLarge(usize),
    #[error("the request body did not arrive within {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error("too many requests of this caller are under way; try again")]
    Busy,
    #[error("the request body is incomplete")]
    Incomplete,
}

/// The account of one request. Its bytes count until the last clone is dropped.
#[derive(Clone)]
pub struct Meter(Arc<Mutex<Account>>);

struct Account {
    limits: Arc<Limits>,
    lease: Lease,
    limit: BodyLimit,
    began: Instant,
    read: usize,
}

impl Meter {
    /// Counts the head of a request.
    pub fn open(limits: &Arc<Limits>, source: Source, limit: BodyLimit, head: &Parts) -> Result<Meter, BodyError> {
        let fields: usize = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 64).sum();
        let target = head.uri.path_and_query().map_or(0, |target| target.as_str().len());
        let mut account =
            Account { limits: limits.clone(), lease: limits.lease(source), limit, began: Instant::now(), read: 0 };
        account.take(REQUEST_BYTES + fields + target)?;
        Ok(Meter(Arc::new(Mutex::new(account))))
    }

    /// From now on the request counts for its credential.
    pub fn authenticate(&self, source: Source) -> Result<(), BodyError> {
        let mut account = self.account();
        let lease = account.limits.lease(source);
        let bytes = std::mem::replace(&mut account.lease, lease).bytes;
        account.limit = BodyLimit::AUTHENTICATED;
        account.take(bytes)
    }

    /// The body under the limits of this account.
    pub fn wrap<B: HttpBody<Data = Bytes> + Unpin>(&self, body: B) -> Metered<B> {
        Metered { body, meter: self.clone(), deadline: None }
    }

    fn account(&self) -> MutexGuard<'_, Account> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Account {
    fn take(&mut self, bytes: usize) -> Result<(), BodyError> {
        self.lease.grow(bytes).map_err(|is_cause| {
            if is_cause {
                self.limits.throttle.note_excess(Activity::OpenRequests, self.lease.source);
            }
            BodyError::Busy
        })
    }

    fn count(&mut self, bytes: usize) -> Result<(), BodyError> {
        self.read += bytes;
        if self.read > self.limit.bytes {
            return Err(BodyError::TooLarge(self.limit.bytes));
        }
        // A buffer grows by doubling, and what is parsed from it is kept beside it.
        self.take(2 * bytes)
    }
}

/// A body that fails with a [`BodyError`] at its limits.
pub struct Metered<B> {
    body: B,
    meter: Meter,
    /// Set when the body first has to be waited for.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl<B: HttpBody<Data = Bytes> + Unpin> HttpBody for Metered<B> {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let Metered { body, meter, deadline } = self.get_mut();
        let polled = Pin::new(body).poll_frame(context);
        let mut account = meter.account();
        match polled {
            Poll::Ready(frame) => Poll::Ready(frame.map(|frame| {
                let frame = frame.map_err(|_| BodyError::Incomplete)?;
                account.count(frame.data_ref().map_or(0, Bytes::len)).map(|()| frame)
            })),
            Poll::Pending => {
                let time = account.limit.time;
                let deadline = deadline.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(account.began + time)));
                deadline.as_mut().poll(context).map(|()| {
                    account.limits.throttle.try_pass(Activity::OpenRequests, account.lease.source).ok();
                    Some(Err(BodyError::TimedOut(time)))
                })
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A whole body, for a route that takes at most so many bytes.
pub async fn read<B: HttpBody<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>>>(
    body: B,
    bytes_max: usize,
) -> Result<Bytes, BodyError> {
    // Copied, because each frame would keep the whole buffer of the connection that it arrived in.
    let (mut body, mut all) = (pin!(body), Vec::new());
    while let Some(frame) = body.frame().await {
        let data = frame.map_err(|error| cause_of(&*error.into()))?.into_data().unwrap_or_default();
        if all.len() + data.len() > bytes_max {
            return Err(BodyError::TooLarge(bytes_max));
        }
        all.extend_from_slice(&data);
    }
    Ok(all.into())
}

fn cause_of(error: &(dyn std::error::Error + 'static)) -> BodyError {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    causes.find_map(|error| error.downcast_ref().cloned()).unwrap_or(BodyError::Incomplete)
}
