//! The bodies of requests and responses.

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::error::Error;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

pub(crate) type Request = http::Request<Body>;
pub(crate) type Response = http::Response<Body>;

/// A body. Only one that comes in parts needs an allocation of its own.
#[derive(Debug)]
pub(crate) enum Body {
    Complete(Full<Bytes>),
    Streamed(UnsyncBoxBody<Bytes, io::Error>),
}

impl Body {
    /// A body with the parts of another one.
    pub(crate) fn new<B>(body: B) -> Self
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Error + Send + Sync,
    {
        if body.is_end_stream() {
            return Self::empty();
        }
        Self::Streamed(body.map_err(io::Error::other).boxed_unsync())
    }

    pub(crate) fn empty() -> Self {
        Self::Complete(Full::default())
    }
}

impl<T: Into<Bytes>> From<T> for Body {
    fn from(bytes: T) -> Self {
        Self::Complete(Full::new(bytes.into()))
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        match self.get_mut() {
            Self::Complete(body) => Pin::new(body)
                .poll_frame(context)
                .map_err(|never| match never {}),
            Self::Streamed(body) => Pin::new(body).poll_frame(context),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Complete(body) => body.is_end_stream(),
            Self::Streamed(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Complete(body) => body.size_hint(),
            Self::Streamed(body) => body.size_hint(),
        }
    }
}
