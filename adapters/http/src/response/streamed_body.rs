//! Answers that continue: after the first part more lines follow, until the server ends the answer
//! or the client disconnects.

use crate::transport::body::{Body, Response};
use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use hyper::body::{Body as HttpBody, Frame};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tenure_rt::sync::mpsc;

/// The first part of the body, and the lines that follow. It is dropped with the connection, or
/// with its stream.
struct StreamedBody {
    first: Option<Body>,
    more: mpsc::Receiver<Bytes>,
}

/// Asks proxies such as nginx not to buffer the answer.
const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Extends an answer by the lines that are sent to `more`.
pub(crate) fn with_streamed_body(mut answer: Response, more: mpsc::Receiver<Bytes>) -> Response {
    let headers = answer.headers_mut();
    headers.insert(ACCEL_BUFFERING, HeaderValue::from_static("no"));
    answer.map(|first| {
        let first = Some(first);
        Body::new(StreamedBody { first, more })
    })
}

impl HttpBody for StreamedBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if let Some(first) = &mut self.first {
            if let Some(frame) = ready!(Pin::new(first).poll_frame(cx)) {
                return Poll::Ready(Some(frame));
            }
            self.first = None;
        }
        let line = ready!(self.more.poll_recv(cx));
        Poll::Ready(line.map(|line| Ok(Frame::data(line))))
    }
}
