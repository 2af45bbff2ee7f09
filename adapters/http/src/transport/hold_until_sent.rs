//! Keeps a guard until an answer is written to the socket. Hyper drops a body as soon as it has
//! queued its bytes, so the bytes themselves have the guard.

use crate::transport::body::Body;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

struct Guarded<T, G> {
    inner: T,
    guard: G,
}

/// The same bytes, which drop `guard` when they are dropped.
pub(crate) fn guarded_bytes(inner: Bytes, guard: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Guarded { inner, guard })
}

/// The same body, each part of which has a clone of `guard`.
pub(crate) fn guarded_body(inner: Body, guard: impl Clone + Send + Unpin + 'static) -> Body {
    Body::new(Guarded { inner, guard })
}

impl<G> AsRef<[u8]> for Guarded<Bytes, G> {
    fn as_ref(&self) -> &[u8] {
        &self.inner
    }
}

impl<G: Clone + Send + Unpin + 'static> HttpBody for Guarded<Body, G> {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let frame = Pin::new(&mut self.inner).poll_frame(context);
        frame.map_ok(|frame| frame.map_data(|bytes| guarded_bytes(bytes, self.guard.clone())))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}
