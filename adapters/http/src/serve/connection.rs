//! One connection: its version of HTTP, and its limits.
//!
//! A client selects HTTP/2 by its first bytes, also with TLS. There is no `Upgrade: h2c`, since RFC
//! 9113 has removed it.

use crate::api::router::Router;
use crate::api::tunnel;
use crate::transport::body::Body;
use crate::transport::connection_info::Source;
use crate::transport::disconnect::{RequestCounter, SharedSocket};
use crate::transport::hold_until_sent::guarded_body;
use crate::transport::holder_pings::ping_holders;
use crate::transport::idle_timeout::OpenRequests;
use crate::transport::list_request_limit::ListConcurrencyLimit;
use crate::transport::unread_body::UnreadBody;
use crate::transport::unsent_answers::{CountedBody, UnsentAnswers};
use crate::transport::unstarted_requests::UnstartedRequests;
use crate::transport::upstream::{STREAMS_MAX, Upstreams};
use hyper::body::{Body as _, Incoming};
use hyper::header::{CONNECTION, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode, Version};
use hyper_util::server::conn::auto;
use std::convert::Infallible;
use std::error::Error;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_rt::backlog::{Backlog, SlowClient};
use tenure_rt::close_monitor::CloseMonitor;
use tenure_rt::hyper_executor::Executor;
use tenure_rt::net::Stream;
use tenure_rt::select;
use tenure_rt::sync::{Notify, watch};
use tenure_rt::tls::{AuthenticatedUser, PeerIdentity};

/// How long a connection may have no open request. A request is open once its head has arrived. Each
/// part of an answer must be read within this time too, and its connection is closed within twice that.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a connection that has had no request may take to close. Hyper would wait for the rest of
/// a first head.
const UNUSED_CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum size of a connection's buffer, and of a head. For a longer head hyper itself
/// answers, without a document.
const BUFFER_BYTES_MAX: u32 = 64 << 10;

/// The statuses of a request that another server may be able to serve.
const CANNOT_SERVE: [StatusCode; 2] = [
    StatusCode::INTERNAL_SERVER_ERROR,
    StatusCode::SERVICE_UNAVAILABLE,
];
const CLOSE: HeaderValue = HeaderValue::from_static("close");

/// The limits of every connection.
pub(crate) fn connection_builder() -> auto::Builder<Executor> {
    let mut bound = auto::Builder::new(Executor);
    // A client that closes its end while it waits is gone. Hyper then drops the future of the
    // answer, unless half-closed connections are allowed. If more bytes follow the request, hyper
    // does not see the end, but `SharedSocket` does.
    bound
        .http1()
        .max_buf_size(BUFFER_BYTES_MAX as usize)
        .half_close(false);
    bound
        .http2()
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(BUFFER_BYTES_MAX)
        .initial_stream_window_size(BUFFER_BYTES_MAX)
        .initial_connection_window_size(BUFFER_BYTES_MAX)
        .max_send_buf_size(BUFFER_BYTES_MAX as usize);
    bound
}

/// What the requests of one connection share.
struct Connection {
    socket: SharedSocket,
    close_monitor: CloseMonitor,
    router: Router,
    caller: PeerIdentity,
    from: SocketAddr,
    backlog: Backlog,
    open: OpenRequests,
    /// The requests of HTTP/1 that wait for a lock, or hold one with `ttl=connection`, or are attached to one.
    waits: RequestCounter,
    /// The open answers to `ttl=connection`, also forwarded ones.
    http2_locks: RequestCounter,
    lists: ListConcurrencyLimit,
    upstreams: Upstreams,
    unsent: UnsentAnswers,
    unstarted: UnstartedRequests,
    /// Notified when this server could not serve a request of HTTP/2.
    failed: Arc<Notify>,
    /// Whether an answer has made it a tunnel.
    is_upgraded: Arc<AtomicBool>,
}

impl Connection {
    fn answer(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<CountedBody>, Infallible>> + use<> {
        let is_http2 = request.version() >= Version::HTTP_2;
        // A claim that searches for its locks must not keep a place while it waits.
        let is_limited = is_http2 && request.method() == Method::GET;
        let permit = is_limited.then(|| self.lists.new_unacquired_permit());
        let source = Source::new(self.caller.clone(), Some(self.from.ip()))
            // With HTTP/2 hyper always continues to read.
            .with_wait_counter((!is_http2).then(|| self.waits.clone()))
            .with_close_monitor(self.close_monitor.clone(), self.from.port())
            .with_list_permit(permit.clone())
            .with_upstreams(self.upstreams.clone())
            .with_delayed_arrival(self.socket.delayed_arrival())
            .with_backlog(self.backlog.clone());
        if !is_http2 {
            self.socket.end_read_turns();
        }
        let router = self.router.clone();
        let unsent = self.unsent.clone();
        let mut open = self.open.begin_request();
        let hold_permit = move |body| match permit {
            Some(permit) => permit.hold_until_sent(body),
            None => body,
        };
        let unstarted = is_http2.then(|| self.unstarted.add());
        // The only stream that answers a `POST` is that of a lock.
        let locks = (request.method() == Method::POST).then(|| match is_http2 {
            true => self.http2_locks.clone(),
            false => self.waits.clone(),
        });
        let failed = is_http2.then(|| Arc::clone(&self.failed));
        let is_upgraded = Arc::clone(&self.is_upgraded);
        async move {
            drop(unstarted);
            let mut unread = None;
            let request = request.map(|body| match body.is_end_stream() {
                true => Body::new(body),
                false => UnreadBody::watch(body, &mut unread),
            });
            // Boxed, since the task of an HTTP/2 stream would keep this room until its body ends.
            let mut answer = Box::pin(router.serve(request, source)).await;
            match unread {
                Some(unread) if is_http2 => unread.discard(),
                // Hyper may close the connection, but does not say so (RFC 9112, section 9.6).
                Some(unread) if answer.status() >= StatusCode::BAD_REQUEST => {
                    answer
                        .headers_mut()
                        .extend(unread.has_bytes_left().then_some((CONNECTION, CLOSE)));
                }
                _ => {}
            }
            if answer.status() == StatusCode::SWITCHING_PROTOCOLS {
                is_upgraded.store(true, Ordering::Relaxed);
            }
            // A balancer chooses another server only for a new connection.
            if CANNOT_SERVE.contains(&answer.status()) {
                match failed {
                    Some(failed) => failed.notify_one(),
                    None => drop(answer.headers_mut().insert(CONNECTION, CLOSE)),
                }
            }
            // A stream may be silent, and stays open until its body is dropped.
            if answer.body().size_hint().exact().is_some() {
                open.end();
            } else if let Some(locks) = locks {
                answer = answer.map(|body| guarded_body(body, Arc::new(locks.increment())));
            }
            Ok(unsent.count(answer.map(hold_permit), open))
        }
    }

    /// Serves requests until hyper ends the connection, and returns its result. `None` if this server
    /// ends it.
    async fn run(
        &self,
        mut waiting: watch::Receiver<usize>,
        mut timeout: Duration,
    ) -> Option<Result<(), Box<dyn Error + Send + Sync>>> {
        let mut bound = connection_builder();
        ping_holders(&mut bound, self.http2_locks.clone(), timeout);
        let service = service_fn(|request| self.answer(request));
        let mut served = pin!(bound.serve_connection(self.socket.clone(), service));
        let mut too_slow = pin!(self.unsent.wait_until_too_slow(
            &self.backlog,
            &self.open,
            timeout
        ));
        // An HTTP/2 client is first asked to close the connection, so that a request which is on its
        // way is still served.
        let mut is_closing = false;
        loop {
            select! { biased;
                served = served.as_mut() => return Some(served),
                () = self.socket.wait_for_disconnect(&mut waiting) => {
                    tracing::debug!(from = %self.from, "a client disconnected while it waited for a lock or held one");
                    break;
                }
                () = self.open.wait_until_idle(timeout) => if is_closing {
                    break;
                },
                () = self.failed.notified(), if !is_closing => {}
                slow = too_slow.as_mut() => {
                    slow.log(self.from);
                    break;
                }
            }
            served.as_mut().graceful_shutdown();
            is_closing = true;
            if !self.open.has_seen_request() {
                timeout = timeout.min(UNUSED_CLOSE_TIMEOUT);
            }
        }
        None
    }
}

/// Serves a connection until its client disconnects, has sent no request for `timeout`, or is too slow.
/// Returns false if the client did not speak HTTP.
///
/// The first bytes show the version of HTTP.
pub(crate) async fn serve_connection(
    mut stream: Stream,
    from: SocketAddr,
    router: Router,
    backlog: Backlog,
    unstarted: UnstartedRequests,
    timeout: Duration,
) -> bool {
    let caller = stream.peer_identity().clone();
    if caller.user() == AuthenticatedUser::Root {
        let from = from.ip();
        tracing::info!(target: "audit", user = "root", %from, "an operator with the token key connected");
    }
    let (waits, waiting) = RequestCounter::new();
    let close_monitor = stream.close_monitor();
    let socket = SharedSocket::new(stream, Some(unstarted.clone().into_read_turns()));
    let connection = Connection {
        socket: socket.clone(),
        close_monitor,
        router,
        caller,
        from,
        backlog,
        open: OpenRequests::default(),
        waits,
        http2_locks: RequestCounter::new().0,
        lists: ListConcurrencyLimit::new(),
        upstreams: Upstreams::default(),
        unsent: UnsentAnswers::default(),
        unstarted,
        failed: Arc::default(),
        is_upgraded: Arc::default(),
    };
    let Some(served) = connection.run(waiting, timeout).await else {
        return true;
    };
    let upgraded = connection
        .is_upgraded
        .load(Ordering::Relaxed)
        .then(|| connection.router.clone());
    drop(connection);
    let Err(error) = served else {
        let Some(Router::Ready(state)) = upgraded else {
            socket.linger().await;
            return true;
        };
        // Hyper has read nothing of the tunnel, since a client waits for the answer (RFC 6455, section 4.1).
        if let Some(stream) = socket.into_stream() {
            Box::pin(tunnel::hand_over(state, stream, from)).await;
        }
        return true;
    };
    tracing::debug!(%from, %error, "an HTTP connection ended");
    let error = error.downcast_ref::<hyper::Error>();
    if error.is_some_and(hyper::Error::is_timeout) {
        SlowClient::Silent.log(from);
    }
    !error.is_some_and(hyper::Error::is_parse)
}
