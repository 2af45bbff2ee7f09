//! Notices when a client disconnects while it waits for a lock, or holds one with `ttl=connection`.
//!
//! While a request has no answer, hyper reads no further than the next request, and does not see
//! the end of the connection after that. A client that has disconnected must not get or keep a lock, so
//! this module reads the connection meanwhile.

use crate::transport::unstarted_requests::ReadTurns;
use bytes::BytesMut;
use hyper::rt::{Read, ReadBuf, ReadBufCursor, Write};
use hyper_util::rt::TokioIo;
use std::future::{pending, poll_fn};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::net::Stream;
use tenure_rt::sync::watch;
use tenure_rt::{clock, lock, select};

/// The maximum number of bytes that a client may send after a request that waits. If it sends more,
/// the connection is closed.
const AHEAD_BYTES_MAX: usize = 64 << 10;
/// The most bytes that are joined for one write.
const WRITE_BYTES_MAX: usize = 64 << 10;
/// How long a client may go on sending after its last answer, and how long it may pause meanwhile.
const LINGER_TIMEOUT: Duration = Duration::from_secs(10);
const LINGER_PAUSE_MAX: Duration = Duration::from_secs(1);

/// A connection that both hyper and the check for disconnected clients can read.
#[derive(Clone)]
pub(crate) struct SharedSocket(Arc<Mutex<ReadAheadStream>>);

struct ReadAheadStream {
    stream: TokioIo<Stream>,
    /// Bytes that were read by the check, and not yet by hyper.
    ahead: BytesMut,
    /// `None` for a connection that runs one request at a time.
    turns: Option<ReadTurns>,
}

impl SharedSocket {
    pub(crate) fn new(stream: Stream, turns: Option<ReadTurns>) -> Self {
        Self(Arc::new(Mutex::new(ReadAheadStream {
            stream: TokioIo::new(stream),
            ahead: BytesMut::new(),
            turns,
        })))
    }

    /// `None` while there are clones.
    pub(crate) fn into_stream(self) -> Option<Stream> {
        Some(
            Arc::into_inner(self.0)?
                .into_inner()
                .ok()?
                .stream
                .into_inner(),
        )
    }

    /// See [`ReadTurns::delayed_arrival`].
    pub(crate) fn delayed_arrival(&self) -> Option<HostTime> {
        lock(&self.0).turns.as_ref()?.delayed_arrival()
    }

    /// Lets all further reads go on at once.
    pub(crate) fn end_read_turns(&self) {
        lock(&self.0).turns = None;
    }

    /// Reads and drops what the client still sends, such as a refused body. A socket that is closed with
    /// unread bytes is reset, and the client may lose its answer (RFC 9112, 9.6).
    pub(crate) async fn linger(&self) {
        let discard = |context: &mut Context<'_>| {
            let mut buffer = [0; 16 << 10];
            let mut read = ReadBuf::new(&mut buffer);
            let polled = Pin::new(&mut lock(&self.0).stream).poll_read(context, read.unfilled());
            polled.map(|result| result.is_ok() && !read.filled().is_empty())
        };
        let discard_all = async {
            while clock::timeout(LINGER_PAUSE_MAX, poll_fn(discard)).await == Some(true) {}
        };
        clock::timeout(LINGER_TIMEOUT, discard_all).await;
    }

    /// Returns when the client has disconnected while one of its requests was `waiting`.
    pub(crate) async fn wait_for_disconnect(&self, waiting: &mut watch::Receiver<usize>) {
        loop {
            if waiting.wait_for(|count| *count > 0).await.is_err() {
                return pending().await; // the connection is about to end
            }
            select! { biased;
                () = poll_fn(|context| lock(&self.0).poll_eof(context)) => return,
                _ = waiting.wait_for(|count| *count == 0) => {}
            }
        }
    }
}

impl ReadAheadStream {
    /// Reads ahead until the end of the connection.
    fn poll_eof(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while self.ahead.len() < AHEAD_BYTES_MAX {
            let mut buffer = [0; 1024];
            let mut read = ReadBuf::new(&mut buffer);
            let polled = Pin::new(&mut self.stream).poll_read(context, read.unfilled());
            if ready!(polled).is_err() || read.filled().is_empty() {
                break;
            }
            self.ahead.extend_from_slice(read.filled());
        }
        Poll::Ready(())
    }
}

impl Read for SharedSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        mut buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let socket = &mut *lock(&self.0);
        if socket.ahead.is_empty() {
            let stream = Pin::new(&mut socket.stream);
            return match &mut socket.turns {
                Some(turns) => {
                    turns.poll_read(context, |context| stream.poll_read(context, buffer))
                }
                None => stream.poll_read(context, buffer),
            };
        }
        let count = socket.ahead.len().min(buffer.remaining());
        buffer.put_slice(&socket.ahead.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl Write for SharedSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut lock(&self.0).stream).poll_write(context, bytes)
    }

    /// Otherwise hyper copies each answer into a buffer, which it keeps until the connection ends.
    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Joins the parts, so that a head and its body leave in one packet, and one record of TLS.
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let len: usize = parts.iter().map(|part| part.len()).sum();
        let mut joined = Vec::with_capacity(len.min(WRITE_BYTES_MAX));
        for part in parts {
            let remaining = WRITE_BYTES_MAX - joined.len();
            joined.extend_from_slice(&part[..part.len().min(remaining)]);
        }
        self.poll_write(context, &joined)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).stream).poll_shutdown(context)
    }
}

/// A counter for requests on one connection.
#[derive(Clone)]
pub(crate) struct RequestCounter(watch::Sender<usize>);

impl RequestCounter {
    /// A counter at zero, and the receiver of its values.
    pub(crate) fn new() -> (Self, watch::Receiver<usize>) {
        let (count, counted) = watch::channel(0);
        (Self(count), counted)
    }

    /// Counts one more until the result is dropped.
    pub(crate) fn increment(&self) -> CountGuard {
        self.0.send_modify(|count| *count += 1);
        CountGuard(self.clone())
    }

    /// Returns when it is not zero.
    pub(crate) async fn wait_for_any(&self) {
        drop(self.0.subscribe().wait_for(|count| *count > 0).await);
    }
}

/// Counts as one until it is dropped.
pub(crate) struct CountGuard(RequestCounter);

impl Drop for CountGuard {
    fn drop(&mut self) {
        self.0.0.send_modify(|count| *count -= 1);
    }
}
