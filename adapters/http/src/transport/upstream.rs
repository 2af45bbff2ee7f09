//! The connections to other groups that belong to the connection of one client.
//!
//! They end with it, so the owner of a zone notices when the client is gone. They use HTTP/2, whose
//! pings show that the owner is alive while a claim waits. The owner also recognizes them by that
//! version, so a server's own requests must use HTTP/1.1.

use crate::transport::body::{Body, Request};
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tenure_core::base::ids::ServerGroupId;
use tenure_core::base::time::HostTime;
use tenure_core::config::Config;
use tenure_host::GroupDialer;
use tenure_rt::backlog::Charge;
use tenure_rt::hyper_executor::Executor;
use tenure_rt::net::Stream;
use tenure_rt::sync::OnceCell;
use tenure_rt::{clock, lock, spawn};

/// The maximum number of concurrent requests on one connection of HTTP/2. It is the same as for
/// native clients.
pub(crate) const STREAMS_MAX: u32 = 64;
/// After this time of silence the owner gets a ping, and has as long to answer it.
const PING_AFTER: Duration = Duration::from_secs(2);
/// How much of an answer the owner may send before the client reads it. The rest stays there. A full
/// page fits, so it takes one round trip.
pub(crate) const ANSWER_WINDOW_BYTES: u32 = 1 << 20;
/// The same for a stream of events. It has no length, so all of its window counts when it stalls.
pub(crate) const EVENTS_WINDOW_BYTES: u32 = 64 << 10;

/// How long a change may wait to be written, after its age was measured.
const WRITE_DELAY_MAX: Duration = Duration::from_secs(2);

/// Where a connection leads, and the window of each of its streams.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Route {
    pub(crate) group: ServerGroupId,
    pub(crate) window_bytes: u32,
}

/// At most one connection for each route.
#[derive(Clone, Default)]
pub(crate) struct Upstreams(Arc<Mutex<BTreeMap<Route, Arc<Attempt>>>>);

/// The result of connecting, which all requests share that arrive meanwhile.
type Attempt = OnceCell<Result<Upstream, Arc<io::Error>>>;

/// The connection to a group.
#[derive(Clone)]
pub(crate) struct Upstream {
    sender: SendRequest<Body>,
    write_by: WriteDeadline,
}

/// When the next write must happen, if a change waits for it.
type WriteDeadline = Arc<Mutex<Option<HostTime>>>;

/// A socket that breaks instead of writing a change late. Other tasks write a request than the one that
/// has measured its age, and this process may be paused between them.
struct TimelySocket {
    stream: TokioIo<Stream>,
    write_by: WriteDeadline,
}

impl Upstream {
    async fn connect(dialer: &GroupDialer, config: &Config, route: Route) -> io::Result<Self> {
        let write_by = WriteDeadline::default();
        let begin = |stream: Stream| async {
            let mut builder = Builder::new(Executor);
            builder
                .initial_stream_window_size(route.window_bytes)
                // Room for all streams, so that an unread answer holds up no other.
                .initial_connection_window_size(STREAMS_MAX * route.window_bytes)
                .timer(TokioTimer::new())
                .keep_alive_interval(PING_AFTER)
                .keep_alive_timeout(PING_AFTER);
            let socket = TimelySocket {
                stream: TokioIo::new(stream),
                write_by: Arc::clone(&write_by),
            };
            builder.handshake(socket).await.map_err(io::Error::other)
        };
        let connected = dialer.connect(config, route.group, |member| &member.http, begin);
        let ((sender, connection), permit) = connected.await?;
        // The requests report its errors.
        drop(spawn(async move { drop((connection.await, permit)) }));
        Ok(Self { sender, write_by })
    }

    /// Sends a request whose age has just been measured.
    #[expect(clippy::result_large_err, reason = "hyper's error returns the request")]
    pub(crate) async fn send(
        mut self,
        request: Request,
    ) -> Result<http::Response<Incoming>, TrySendError<Request>> {
        if !request.method().is_safe() {
            lock(&self.write_by).get_or_insert(clock::now().plus(WRITE_DELAY_MAX));
        }
        self.sender.try_send_request(request).await
    }
}

impl Read for TimelySocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl Write for TimelySocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if lock(&self.write_by).is_some_and(|due| due < clock::now()) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes));
        *lock(&self.write_by) = None;
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl Upstreams {
    /// The connection to a group. It is made if there is none. If another request makes it, `charge`
    /// counts this one meanwhile.
    pub(crate) async fn connect(
        &self,
        dialer: &GroupDialer,
        config: &Config,
        route: Route,
        charge: impl FnOnce() -> Charge,
    ) -> Result<Upstream, Arc<io::Error>> {
        let is_usable = |attempt: &Arc<Attempt>| match attempt.get() {
            Some(connected) => connected
                .as_ref()
                .is_ok_and(|connection| !connection.sender.is_closed()),
            None => true,
        };
        let known = lock(&self.0).get(&route).cloned().filter(is_usable);
        let _waiting = known
            .as_ref()
            .filter(|cell| !cell.initialized())
            .map(|_| charge());
        let attempt = known.unwrap_or_default();
        lock(&self.0).insert(route, Arc::clone(&attempt));
        let connect = async || Ok(Box::pin(Upstream::connect(dialer, config, route)).await?);
        attempt.get_or_init(connect).await.clone()
    }

    /// Lets the next request try another server of the group. Open requests go on.
    pub(crate) fn forget(&self, group: ServerGroupId) {
        lock(&self.0).retain(|route, _| route.group != group);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tenure_rt::net::Listener;

    #[test]
    fn a_change_is_written_in_time_or_never() {
        let ran = tenure_rt::block_on(async {
            let listener = Listener::bind(([127, 0, 0, 1], 0).into()).await?;
            let mut socket = TimelySocket {
                stream: TokioIo::new(Stream::connect(listener.local_addr()?).await?),
                write_by: WriteDeadline::default(),
            };
            for (due, is_written) in [(HostTime::MAX, true), (HostTime::ZERO, false)] {
                lock(&socket.write_by).get_or_insert(due);
                let written = poll_fn(|context| Pin::new(&mut socket).poll_write(context, b"a"));
                assert_eq!(written.await.is_ok(), is_written);
            }
            io::Result::Ok(())
        });
        ran.expect("the runtime starts").expect("loopback works");
    }
}
