//! Notices a request that was refused before its body was read. With HTTP/2, reads the rest.
//!
//! If such a body is dropped, hyper resets the stream after the answer. RFC 9113, 8.1, allows that,
//! but curl 7.88 then discards the answer. HTTP/1 has `SharedSocket::linger` for the same purpose.

use crate::transport::body::Body;
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tenure_rt::sync::oneshot;
use tenure_rt::{clock, spawn};

/// The stream is reset if its body takes longer, or has more bytes.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);
const DISCARD_BYTES_MAX: usize = 64 << 10;

/// Gets a body that its reader has dropped before its end.
pub(crate) struct UnreadBody(oneshot::Receiver<Incoming>);

impl UnreadBody {
    /// Returns the body for the handler, and sets `unread`.
    pub(crate) fn watch(body: Incoming, unread: &mut Option<Self>) -> Body {
        let (sender, receiver) = oneshot::channel();
        *unread = Some(Self(receiver));
        Body::new(WatchedBody(Some(Unfinished { body, sender })))
    }

    pub(crate) fn has_bytes_left(mut self) -> bool {
        self.0.try_recv().is_ok()
    }

    /// Reads and drops what is left, in the background.
    pub(crate) fn discard(mut self) {
        let Ok(mut body) = self.0.try_recv() else {
            return;
        };
        drop(spawn(clock::timeout(DISCARD_TIMEOUT, async move {
            let mut bytes = 0;
            while bytes <= DISCARD_BYTES_MAX
                && let Some(Ok(frame)) = body.frame().await
            {
                bytes += frame.data_ref().map_or(0, Bytes::len);
            }
        })));
    }
}

/// `None` after the end of the body.
struct WatchedBody(Option<Unfinished>);

struct Unfinished {
    body: Incoming,
    sender: oneshot::Sender<Incoming>,
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let Some(unfinished) = &mut self.0 else {
            return Poll::Ready(None);
        };
        let polled = Pin::new(&mut unfinished.body).poll_frame(context);
        if matches!(polled, Poll::Ready(None | Some(Err(_)))) {
            self.0 = None;
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.0
            .as_ref()
            .is_none_or(|unread| unread.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let hint = self.0.as_ref().map(|unread| unread.body.size_hint());
        hint.unwrap_or_else(|| SizeHint::with_exact(0))
    }
}

impl Drop for WatchedBody {
    fn drop(&mut self) {
        if let Some(unfinished) = self.0.take().filter(|unread| !unread.body.is_end_stream()) {
            drop(unfinished.sender.send(unfinished.body));
        }
    }
}
