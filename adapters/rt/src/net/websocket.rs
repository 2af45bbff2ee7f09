//! A stream of bytes in the binary messages of a WebSocket (RFC 6455).

use super::Stream;
use super::sync_io::{SyncIoAdapter, to_poll};
use crate::sync::oneshot;
use bytes::{Bytes, BytesMut};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tungstenite::protocol::{Role, WebSocketConfig, WebSocketContext};
use tungstenite::{Error, Message};

const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// The library clears so many bytes before each read.
const READ_BYTES: usize = 4 << 10;

pub(crate) struct WebSocketStream {
    stream: Stream,
    protocol: WebSocketContext,
    /// The rest of the last message.
    unread: Bytes,
    /// The next message.
    unsent: BytesMut,
    /// At a server: ends the tunnel.
    closing: Option<oneshot::Receiver<()>>,
}

impl WebSocketStream {
    pub(super) fn for_client(stream: Stream) -> Self {
        Self::new(stream, Role::Client, None)
    }

    pub(super) fn for_server(stream: Stream, closing: oneshot::Receiver<()>) -> Self {
        Self::new(stream, Role::Server, Some(closing))
    }

    fn new(stream: Stream, role: Role, closing: Option<oneshot::Receiver<()>>) -> Self {
        // A message is only buffered, and leaves with a flush. The rest bounds the answers to pings.
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BYTES)
            .write_buffer_size(2 * MESSAGE_BYTES_MAX)
            .max_write_buffer_size(3 * MESSAGE_BYTES_MAX)
            .max_frame_size(Some(MESSAGE_BYTES_MAX))
            .max_message_size(Some(MESSAGE_BYTES_MAX));
        Self {
            stream,
            protocol: WebSocketContext::new(role, Some(config)),
            unread: Bytes::new(),
            unsent: BytesMut::new(),
            closing,
        }
    }
}

fn to_io_error(error: Error) -> io::Error {
    match error {
        Error::Io(error) => error,
        error => io::Error::other(error),
    }
}

impl AsyncRead for WebSocketStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.closing.as_mut().is_some_and(|closing| {
            closing.is_terminated() || Pin::new(closing).poll(context).is_ready()
        }) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        if this.unread.is_empty() {
            let read = this
                .protocol
                .read(&mut SyncIoAdapter::new(&mut this.stream, context));
            match ready!(to_poll(read.map_err(to_io_error)))? {
                Message::Binary(bytes) if !bytes.is_empty() => this.unread = bytes,
                Message::Close(_) => return Poll::Ready(Ok(())),
                Message::Text(_) => return Poll::Ready(Err(io::ErrorKind::InvalidData.into())),
                _ => {
                    context.waker().wake_by_ref(); // a flood of pings must not keep the thread
                    return Poll::Pending;
                }
            }
        }
        buffer.put_slice(
            &this
                .unread
                .split_to(this.unread.len().min(buffer.remaining())),
        );
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WebSocketStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.unsent.len() == MESSAGE_BYTES_MAX {
            ready!(self.as_mut().poll_flush(context))?;
        }
        let count = bytes.len().min(MESSAGE_BYTES_MAX - self.unsent.len());
        self.unsent.extend_from_slice(&bytes[..count]);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let mut socket = SyncIoAdapter::new(&mut this.stream, context);
        loop {
            ready!(to_poll(
                this.protocol.flush(&mut socket).map_err(to_io_error)
            ))?;
            if this.unsent.is_empty() {
                return Poll::Ready(Ok(()));
            }
            let message = Message::Binary(this.unsent.split().freeze());
            this.protocol
                .write(&mut socket, message)
                .map_err(to_io_error)?;
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
