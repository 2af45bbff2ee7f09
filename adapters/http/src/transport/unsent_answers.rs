//! Counts the parts of answers that hyper has queued, and has not written to the socket.

use crate::transport::body::{Body, Response};
use crate::transport::idle_timeout::{OpenRequest, OpenRequests};
use bytes::{Buf, Bytes};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::backlog::{Backlog, SlowClient};
use tenure_rt::{clock, lock, select};

/// About how much memory the task of a request takes, besides the bytes of its head or answer.
pub(crate) const REQUEST_OVERHEAD_BYTES: usize = 8 << 10;
/// The same with its handler, or with the task that feeds its stream.
const OPEN_REQUEST_BYTES: usize = 24 << 10;
/// The same for a later part of an answer, which brings no new task.
const PART_OVERHEAD_BYTES: usize = 512;
/// A client that keeps up takes more bytes within this time, also if it is far away.
const STALLED_AFTER: Duration = Duration::from_secs(2);

/// Marks a response whose body all requests share, so that its length does not count.
#[derive(Clone, Copy)]
pub(crate) struct SharedBody;

/// The unsent answers of one connection.
#[derive(Clone, Default)]
pub(crate) struct UnsentAnswers(Arc<Mutex<UnsentBytes>>);

#[derive(Default)]
struct UnsentBytes {
    /// How often the deadline was checked.
    checks: u64,
    /// What was queued before the last check.
    old: usize,
    /// What was queued since.
    new: usize,
    /// When the client last took bytes of a part.
    taken_at: Option<HostTime>,
    /// The task of the connection.
    task: Option<Waker>,
}

/// The body of an answer, as hyper gets it.
pub(crate) struct CountedBody {
    body: Body,
    is_shared: bool,
    has_begun: bool,
    request: OpenRequest,
    unsent: UnsentAnswers,
}

/// A part of an answer. Hyper drops it when it is written.
pub(crate) struct UnsentPart {
    bytes: Bytes,
    counted_bytes: usize,
    checks: u64,
    unsent: UnsentAnswers,
}

impl UnsentAnswers {
    /// Counts the parts of the answer to `request`. Each starts the idle timeout anew.
    pub(crate) fn count(
        self,
        answer: Response,
        request: OpenRequest,
    ) -> http::Response<CountedBody> {
        let is_shared = answer.extensions().get::<SharedBody>().is_some();
        answer.map(|body| CountedBody {
            body,
            is_shared,
            has_begun: false,
            request,
            unsent: self,
        })
    }

    /// Returns when the connection must be closed: its backlog is evicted, or a part has stayed unsent
    /// for a whole `interval`. The task of the connection must poll this after hyper, so that only
    /// what the client has not taken counts in `backlog`.
    pub(crate) async fn wait_until_too_slow(
        &self,
        backlog: &Backlog,
        open: &OpenRequests,
        interval: Duration,
    ) -> SlowClient {
        select! { biased;
            never = self.update_charge(backlog, open) => match never {},
            slow = backlog.wait_until_evicted() => slow,
            () = self.wait_until_overdue(interval) => SlowClient::Overdue,
        }
    }

    /// Counts the unsent parts. If the client has stalled with any, its `open` requests count too.
    async fn update_charge(&self, backlog: &Backlog, open: &OpenRequests) -> Infallible {
        let mut charge = backlog.charge(0);
        let mut stall = pin!(clock::sleep_until(HostTime::MAX));
        poll_fn(|context| {
            let mut unsent = lock(&self.0);
            unsent.task.get_or_insert_with(|| context.waker().clone());
            let mut bytes = unsent.old + unsent.new;
            let is_stalled = |taken_at: HostTime| {
                stall.set(clock::sleep_until(taken_at.plus(STALLED_AFTER)));
                stall.as_mut().poll(context).is_ready()
            };
            if bytes > 0 && unsent.taken_at.is_none_or(is_stalled) {
                bytes += open.count() * OPEN_REQUEST_BYTES;
            }
            charge.resize(bytes);
            Poll::Pending
        })
        .await
    }

    async fn wait_until_overdue(&self, interval: Duration) {
        loop {
            clock::sleep(interval).await;
            let mut unsent = lock(&self.0);
            if unsent.old > 0 {
                return;
            }
            unsent.old = std::mem::take(&mut unsent.new);
            unsent.checks += 1;
        }
    }
}

impl CountedBody {
    fn count_part(&mut self, bytes: Bytes) -> UnsentPart {
        self.request.reset_idle_timer();
        let overhead = match self.has_begun {
            true => PART_OVERHEAD_BYTES,
            false => REQUEST_OVERHEAD_BYTES,
        };
        let counted_bytes = overhead + if self.is_shared { 0 } else { bytes.len() };
        let mut unsent = lock(&self.unsent.0);
        unsent.new += counted_bytes;
        // The head wakes the connection. A later part does not, if HTTP/2 has no window for it.
        if std::mem::replace(&mut self.has_begun, true) {
            unsent.task.iter().for_each(Waker::wake_by_ref);
        }
        UnsentPart {
            bytes,
            counted_bytes,
            checks: unsent.checks,
            unsent: self.unsent.clone(),
        }
    }
}

impl HttpBody for CountedBody {
    type Data = UnsentPart;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<UnsentPart>>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        frame.map_ok(|frame| frame.map_data(|bytes| self.count_part(bytes)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Buf for UnsentPart {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        lock(&self.unsent.0).taken_at = Some(clock::now());
    }
}

impl Drop for UnsentPart {
    fn drop(&mut self) {
        let mut unsent = lock(&self.unsent.0);
        match unsent.checks == self.checks {
            true => unsent.new -= self.counted_bytes,
            false => unsent.old -= self.counted_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_rt::backlog::{BACKLOG_BYTES_MAX, BacklogLimit};

    #[test]
    fn open_requests_count_only_while_the_client_takes_nothing() {
        let ran = tenure_rt::block_on(async {
            for is_reading in [false, true] {
                let open = OpenRequests::default();
                let too_many = 0..=BACKLOG_BYTES_MAX / OPEN_REQUEST_BYTES;
                let _requests = Vec::from_iter(too_many.map(|_| open.begin_request()));
                let unsent = UnsentAnswers::default();
                let answer = Response::new(Body::empty());
                let mut answer = unsent.clone().count(answer, open.begin_request());
                let mut part = answer.body_mut().count_part(Bytes::from_static(b"page"));
                if is_reading {
                    part.advance(1);
                }
                let backlog = BacklogLimit::default().new_backlog();
                let interval = Duration::from_secs(20);
                let mut slow = pin!(unsent.wait_until_too_slow(&backlog, &open, interval));
                let first = poll_fn(|context| Poll::Ready(slow.as_mut().poll(context))).await;
                assert_eq!(first.is_pending(), is_reading);
                if is_reading {
                    let evicted = clock::timeout(interval / 2, slow).await;
                    assert_eq!(evicted, Some(SlowClient::Evicted));
                }
            }
        });
        ran.expect("the runtime starts");
    }

    #[test]
    fn the_task_of_a_stream_does_not_count_with_each_event() {
        let ran = tenure_rt::block_on(async {
            let request = OpenRequests::default().begin_request();
            let mut answer = UnsentAnswers::default().count(Response::new(Body::empty()), request);
            let mut count_event = || answer.body_mut().count_part("event".into()).counted_bytes;
            assert!(count_event() > REQUEST_OVERHEAD_BYTES);
            assert!(count_event() < REQUEST_OVERHEAD_BYTES);
        });
        ran.expect("the runtime starts");
    }
}
