//! One connection: its version of HTTP, and its limits.
//!
//! A client selects HTTP/2 by its first bytes, also with TLS. There is no `Upgrade: h2c`, since RFC
//! 9113 has removed it.

use crate::api::router::Router;
use crate::transport::body::Body;
use crate::transport::connection_info::Source;
use crate::transport::disconnect::{RequestCounter, SharedSocket};
use crate::transport::idle_timeout::OpenRequests;
use crate::transport::list_request_limit::ListConcurrencyLimit;
use crate::transport::upstream::Upstreams;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Frame, Incoming};
use hyper::service::service_fn;
use hyper::{Method, Request, Version};
use hyper_util::server::conn::auto;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;
use tenure_rt::hyper_executor::Executor;
use tenure_rt::net::Stream;
use tenure_rt::select;
use tenure_rt::tls::AuthenticatedUser;

/// How long a connection may have no open request. A request is open once its head has arrived.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a connection that has had no request may take to close. Hyper would wait for the rest of
/// a first head.
const UNUSED_CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The least time for the answer to a ping.
const PING_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// The maximum size of a connection's buffer, and of a head. For a longer head hyper itself
/// answers, without a document.
const BUFFER_BYTES_MAX: u32 = 64 << 10;
/// The maximum number of concurrent requests on one connection of HTTP/2. It is the same as for
/// native clients.
pub(crate) const STREAMS_MAX: u32 = 64;

/// The limits of every connection. A client of HTTP/2 that has stopped reading answers no ping, and is
/// disconnected after `timeout`.
pub(crate) fn connection_builder(timeout: Duration) -> auto::Builder<Executor> {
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
        .timer(Executor)
        .keep_alive_interval(timeout / 3)
        .keep_alive_timeout(PING_TIMEOUT_MIN.max(timeout - timeout / 3))
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(BUFFER_BYTES_MAX)
        .initial_stream_window_size(BUFFER_BYTES_MAX)
        .initial_connection_window_size(BUFFER_BYTES_MAX)
        .max_send_buf_size(BUFFER_BYTES_MAX as usize);
    bound
}

/// Serves a connection until its client disconnects, or has sent no request for `timeout`. Returns
/// false if the client did not speak HTTP.
///
/// The first bytes show the version of HTTP.
pub(crate) async fn serve_connection(
    mut stream: Stream,
    from: SocketAddr,
    router: Router,
    mut timeout: Duration,
) -> bool {
    let open = OpenRequests::default();
    let close_monitor = stream.close_monitor();
    let (waits, mut waiting) = RequestCounter::new();
    let caller = stream.peer_identity().clone();
    if caller.user() == AuthenticatedUser::Root {
        let from = from.ip();
        tracing::info!(target: "audit", user = "root", %from, "an operator with the token key connected");
    }
    let (page_limit, upstreams) = (ListConcurrencyLimit::new(), Upstreams::default());
    let service = service_fn(|request: Request<Incoming>| {
        let is_http2 = request.version() >= Version::HTTP_2;
        // A claim that searches for its locks must not keep a place while it waits.
        let is_limited = is_http2 && request.method() == Method::GET;
        let permit = is_limited.then(|| page_limit.new_unacquired_permit());
        let source = Source::new(caller.clone(), Some(from.ip()))
            // With HTTP/2 hyper always continues to read.
            .with_wait_counter((!is_http2).then(|| waits.clone()))
            .with_close_monitor(close_monitor.clone())
            .with_list_permit(permit.clone())
            .with_upstreams(upstreams.clone());
        let (router, request) = (router.clone(), request.map(Body::new));
        let mut open = open.begin_request();
        let hold_permit = move |body| match permit {
            Some(permit) => permit.hold_until_sent(body),
            None => body,
        };
        async move {
            let answer = router.serve(request, source).await;
            // A stream may be silent, and stays open until its body is dropped. Other answers must be read,
            // or a client that has stopped would keep them in memory forever.
            if answer.body().size_hint().exact().is_some() {
                open.end();
            }
            let answer = answer.map(hold_permit);
            let on_frame = move |_: &Frame<_>| open.reset_idle_timer();
            Ok::<_, Infallible>(answer.map(|body| body.inspect_frame(on_frame)))
        }
    });
    let bound = connection_builder(timeout);
    let socket = SharedSocket::new(stream);
    let mut served = pin!(bound.serve_connection(socket.clone(), service));
    // An HTTP/2 client is first asked to close the connection, so that a request which is on its
    // way is still served.
    for _ in 0..2 {
        select! { biased;
            served = served.as_mut() => {
                let Err(error) = served else {
                    return true;
                };
                tracing::debug!(%from, %error, "an HTTP connection ended");
                let error = error.downcast_ref::<hyper::Error>();
                return !error.is_some_and(hyper::Error::is_parse);
            }
            () = socket.wait_for_disconnect(&mut waiting) => {
                tracing::debug!(%from, "a client disconnected while it waited for a lock");
                return true;
            }
            () = open.wait_until_idle(timeout) => served.as_mut().graceful_shutdown(),
        }
        if !open.has_seen_request() {
            timeout = timeout.min(UNUSED_CLOSE_TIMEOUT);
        }
    }
    true
}
