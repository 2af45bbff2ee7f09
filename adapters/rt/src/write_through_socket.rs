//! A connection that any part of this process can write to at once, while a task reads from it.
//!
//! A leader's accepts must be on their way before the leader waits for its own disk, on the same
//! thread. So a writer uses the socket itself, and leaves to the task only what the kernel does not
//! accept.

use crate::backlog::Charge;
use crate::net::{Exchange, Stream};
use crate::{clock, lock};
use bytes::BytesMut;
use std::future::poll_fn;
use std::io;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

/// The largest output buffer that a connection keeps when all is written.
const KEPT_BYTES_MAX: usize = 32 << 10;

/// The state that both ends share.
struct DuplexState {
    stream: Stream,
    output: BytesMut,
    limits: OutputLimits,
    /// Counts the output that the kernel has not accepted.
    charge: Charge,
    /// How many bytes were added to the output since [`WriteEnd::wait_until_overdue`] last looked.
    added_bytes: usize,
    /// Wakes the reading task when it must also write, or end.
    task: Waker,
    /// Whether [`WriteEnd::wait_drained`] returns once the output is empty.
    was_congested: bool,
    /// Why the connection is broken, if it is.
    broken: Option<io::ErrorKind>,
}

/// The writing end. Each writer has a clone.
#[derive(Clone)]
pub struct WriteEnd(Arc<Mutex<DuplexState>>);

/// The reading end. If it is dropped, the connection ends for the writers too.
pub struct ReadEnd(Arc<Mutex<DuplexState>>);

/// Limits for bytes that the kernel has not accepted yet.
#[derive(Clone, Copy, Debug)]
pub struct OutputLimits {
    /// With more bytes than this, nothing can be added.
    pub output_bytes_max: usize,
    /// With more bytes than this, nothing is read from the other side until it reads its answers.
    /// There must be no such limit between two sides that both send more than answers, since they
    /// would wait for each other forever.
    pub pause_read_bytes: Option<usize>,
}

/// Splits a connection into its two ends.
pub fn split(stream: Stream, limits: OutputLimits) -> (WriteEnd, ReadEnd) {
    let shared = Arc::new(Mutex::new(DuplexState {
        stream,
        output: BytesMut::new(),
        limits,
        charge: Charge::default(),
        added_bytes: 0,
        task: Waker::noop().clone(),
        was_congested: false,
        broken: None,
    }));
    (WriteEnd(Arc::clone(&shared)), ReadEnd(shared))
}

impl WriteEnd {
    /// Lets `charge` count the output that the kernel has not accepted.
    pub fn count_output(&self, charge: Charge) {
        lock(&self.0).charge = charge;
    }

    /// Returns when some output has waited for the kernel for a whole `interval`, which it checks once
    /// in each.
    pub async fn wait_until_overdue(&self, interval: Duration) {
        loop {
            lock(&self.0).added_bytes = 0;
            clock::sleep(interval).await;
            let shared = lock(&self.0);
            if shared.output.len() > shared.added_bytes {
                return;
            }
        }
    }

    /// Lets `write` add bytes to the output. Returns false, without a call to `write`, if the
    /// connection is broken or its output is full.
    pub fn try_write(&self, write: impl FnOnce(&mut BytesMut)) -> bool {
        let mut shared = lock(&self.0);
        if shared.broken.is_some() || shared.output.len() > shared.limits.output_bytes_max {
            return false;
        }
        let before = shared.output.len();
        write(&mut shared.output);
        shared.note_output_since(before);
        true
    }

    /// Gives the output to the kernel, in a single write if the kernel accepts all of it.
    pub fn flush(&self) {
        let mut shared = lock(&self.0);
        if shared.output.is_empty() || shared.broken.is_some() {
            return;
        }
        let mut context = Context::from_waker(Waker::noop());
        let written = shared.poll_write(&mut context);
        shared.free_large_buffer();
        shared.update_charge();
        if !matches!(written, Poll::Ready(Ok(()))) || shared.was_congested {
            // The task polls the socket again with its own waker, or sees that the connection is
            // broken or drained.
            shared.task.wake_by_ref();
        }
    }

    /// Whether more than `bytes` wait for the kernel. If so, [`Self::wait_drained`] will return.
    pub fn is_congested(&self, bytes: usize) -> bool {
        let mut shared = lock(&self.0);
        let is_congested = shared.output.len() > bytes;
        shared.was_congested |= is_congested;
        is_congested
    }

    /// Returns when the kernel has accepted all output after a congestion. The reading task must
    /// await it together with [`ReadEnd::read`], which writes. The future may be dropped at any time.
    pub async fn wait_drained(&self) {
        poll_fn(|_| {
            let mut shared = lock(&self.0);
            if !shared.is_output_drained() {
                return Poll::Pending;
            }
            shared.was_congested = false;
            Poll::Ready(())
        })
        .await;
    }

    /// Closes the connection as soon as the reading task runs.
    pub fn close(&self) {
        let mut shared = lock(&self.0);
        shared
            .broken
            .get_or_insert(io::ErrorKind::ConnectionAborted);
        shared.task.wake_by_ref();
    }
}

impl ReadEnd {
    /// Appends the received bytes to `input`, and meanwhile writes the remaining output. Returns 0
    /// at the end of the connection. The future may be dropped at any time, and called again.
    ///
    /// # Errors
    ///
    /// The connection is broken, or a writer has closed it.
    pub async fn read(&mut self, input: &mut BytesMut) -> io::Result<usize> {
        poll_fn(|context| {
            let mut shared = lock(&self.0);
            let was_drained = shared.is_output_drained();
            let read = shared.poll_read(context, input);
            shared.free_large_buffer();
            shared.update_charge();
            if shared.is_output_drained() && !was_drained {
                context.waker().wake_by_ref();
            }
            read
        })
        .await
    }

    /// Copies bytes between this connection and `other`, until one of them ends. `input` was read from
    /// this one, and `other_input` from the other. Nothing is read while the receiver takes nothing.
    /// After each read from this one, `pass_on` moves bytes from the input to what `other` gets.
    ///
    /// # Errors
    ///
    /// One of the connections is broken.
    pub async fn relay(
        &mut self,
        mut input: BytesMut,
        mut other: Stream,
        other_input: BytesMut,
        mut pass_on: impl FnMut(&mut BytesMut, &mut BytesMut),
    ) -> io::Result<()> {
        lock(&self.0).output.unsplit(other_input);
        let mut for_other = BytesMut::new();
        pass_on(&mut input, &mut for_other);
        poll_fn(|context| {
            let shared = &mut *lock(&self.0);
            if other.poll_write_all(context, &mut for_other)?.is_ready() {
                match poll_piece(context, &mut shared.stream, &mut input)? {
                    Poll::Ready(0) => return Poll::Ready(Ok(())),
                    Poll::Ready(_) => {
                        pass_on(&mut input, &mut for_other);
                        // At once, since it may tell the time. The next turn writes the rest.
                        let _written = other.poll_write_all(context, &mut for_other)?;
                    }
                    Poll::Pending => {}
                }
            }
            let written = shared.poll_write(context)?;
            shared.update_charge();
            ready!(written);
            if ready!(poll_piece(context, &mut other, &mut shared.output))? == 0 {
                return Poll::Ready(Ok(()));
            }
            shared.note_output_since(0);
            Poll::Pending
        })
        .await
    }
}

/// Reads one piece in a turn, so that a busy connection does not keep the thread. Returns 0 at the end.
fn poll_piece(
    context: &mut Context<'_>,
    from: &mut Stream,
    buffer: &mut BytesMut,
) -> Poll<io::Result<usize>> {
    let exchanged = ready!(from.poll_exchange(context, buffer, &mut BytesMut::new()))?;
    context.waker().wake_by_ref();
    Poll::Ready(Ok(match exchanged {
        Exchange::Read(count) => count,
        Exchange::Written | Exchange::Ended => 0,
    }))
}

impl Drop for ReadEnd {
    fn drop(&mut self) {
        let mut shared = lock(&self.0);
        shared.broken.get_or_insert(io::ErrorKind::NotConnected);
        shared.output = BytesMut::new();
        shared.update_charge();
    }
}

impl DuplexState {
    /// Notes that the output has grown from the length `before`.
    fn note_output_since(&mut self, before: usize) {
        let added = self.output.len().saturating_sub(before);
        self.added_bytes = self.added_bytes.saturating_add(added);
    }

    /// The buffer keeps its largest size until it is empty.
    fn update_charge(&mut self) {
        self.charge.resize(match self.output.is_empty() {
            true => 0,
            false => self.charge.bytes().max(self.output.capacity()),
        });
    }

    fn is_output_drained(&self) -> bool {
        self.was_congested && self.output.is_empty()
    }

    /// Otherwise each idle connection would keep the memory of its largest answer.
    fn free_large_buffer(&mut self) {
        if self.output.is_empty() && self.output.try_reclaim(KEPT_BYTES_MAX + 1) {
            self.output = BytesMut::new();
        }
    }

    fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let written = self.stream.poll_write_all(context, &mut self.output);
        if let Poll::Ready(Err(error)) = &written {
            self.broken.get_or_insert(error.kind());
        }
        written
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        input: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        self.task.clone_from(context.waker());
        if let Some(kind) = self.broken {
            // Send the remaining output if the kernel accepts it at once. It often says why the
            // connection ends.
            drop(self.stream.poll_write_all(context, &mut self.output));
            return Poll::Ready(Err(kind.into()));
        }
        let deaf_above = self.limits.pause_read_bytes.unwrap_or(usize::MAX);
        if self.output.len() > deaf_above {
            ready!(self.poll_write(context))?;
        }
        loop {
            match ready!(self.stream.poll_exchange(context, input, &mut self.output))? {
                Exchange::Written => {}
                Exchange::Read(count) => return Poll::Ready(Ok(count)),
                Exchange::Ended => return Poll::Ready(Ok(0)),
            }
        }
    }
}
