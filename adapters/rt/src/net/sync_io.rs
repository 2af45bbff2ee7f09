//! The blocking form of a socket, for the libraries of TLS and WebSocket.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Adapts a socket for a library that supports only blocking ones. It never blocks, and wakes the
/// task later.
pub(crate) struct SyncIoAdapter<'s, 'c, 'w, S> {
    socket: &'s mut S,
    context: &'c mut Context<'w>,
}

impl<'s, 'c, 'w, S> SyncIoAdapter<'s, 'c, 'w, S> {
    pub(crate) const fn new(socket: &'s mut S, context: &'c mut Context<'w>) -> Self {
        Self { socket, context }
    }
}

/// Converts an operation that would block into one that is pending.
pub(crate) fn to_poll<T>(done: io::Result<T>) -> Poll<io::Result<T>> {
    match done {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
        done => Poll::Ready(done),
    }
}

fn from_poll<T>(done: Poll<io::Result<T>>) -> io::Result<T> {
    match done {
        Poll::Ready(done) => done,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

impl<S: AsyncRead + Unpin> io::Read for SyncIoAdapter<'_, '_, '_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut buffer = ReadBuf::new(buffer);
        let read = Pin::new(&mut *self.socket).poll_read(self.context, &mut buffer);
        from_poll(read).map(|()| buffer.filled().len())
    }
}

impl<S: AsyncWrite + Unpin> io::Write for SyncIoAdapter<'_, '_, '_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        from_poll(Pin::new(&mut *self.socket).poll_write(self.context, bytes))
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        from_poll(Pin::new(&mut *self.socket).poll_write_vectored(self.context, slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        from_poll(Pin::new(&mut *self.socket).poll_flush(self.context))
    }
}
