//! The body of another group's answer. This server owns it until its last byte.

use super::Context;
use crate::transport::body::Body;
use crate::transport::hold_until_sent::guarded_body;
use crate::transport::upstream::{ANSWER_WINDOW_BYTES, EVENTS_WINDOW_BYTES};
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as HttpBody, Frame, Incoming};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Duration;
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, select, spawn};

/// If the client takes no part of a stream for this long, the owner may have filled the window.
const STALLED_AFTER: Duration = Duration::from_millis(100);

type Part = io::Result<Frame<Bytes>>;

/// The parts that [`Context::relay_stream`] has read.
struct RelayedStream(mpsc::Receiver<Part>);

impl Context {
    /// The owner's body for the client. What the owner has sent ahead counts in the backlog, and a stream
    /// ends with the client's certificate.
    pub(super) fn forwarded_body(&self, body: Incoming) -> Body {
        if let Some(length) = body.size_hint().exact() {
            let ahead = usize::try_from(length)
                .unwrap_or(usize::MAX)
                .min(ANSWER_WINDOW_BYTES as usize);
            return guarded_body(Body::new(body), Arc::new(self.head.source.charge(ahead)));
        }
        // Hyper polls a body only while the client reads, so a task of its own must watch the certificate.
        let (parts, relayed) = mpsc::channel(1);
        let context = self.clone();
        drop(spawn(async move {
            let certificate = context.client_certificate();
            select! { biased;
                () = parts.closed() => {}
                _ = certificate.wait_until_invalid() => {}
                () = context.relay_stream(body, &parts) => {}
            }
        }));
        Body::new(RelayedStream(relayed))
    }

    async fn relay_stream(&self, mut body: Incoming, parts: &mpsc::Sender<Part>) {
        while let Some(part) = body.frame().await {
            let is_stalled = clock::timeout(STALLED_AFTER, parts.reserve())
                .await
                .is_none();
            // The lines of a lock are too few to fill more than this.
            let window = EVENTS_WINDOW_BYTES as usize;
            let _window = is_stalled.then(|| self.head.source.charge(window));
            let is_last = part.is_err();
            if parts.send(part.map_err(io::Error::other)).await.is_err() || is_last {
                return;
            }
        }
    }
}

impl HttpBody for RelayedStream {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut task::Context<'_>) -> Poll<Option<Part>> {
        self.0.poll_recv(context)
    }
}
