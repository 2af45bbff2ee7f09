//! Tells a client that has closed its connection from a connection that was reset or has timed out.
//!
//! A firewall that has forgotten a connection resets only the end that sends next. So after a reset
//! the client may believe that it is still connected.

use crate::{clock, lock};
use std::io;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;
use tenure_core::base::time::HostTime;

/// A client of HTTP/2 cancels a stream by a frame. If a stream ends this soon after a read, and its
/// connection goes on, that frame is the cause.
const CANCEL_WITHIN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
enum ConnectionState {
    Open {
        read_at: HostTime,
    },
    ClosedByClient,
    /// It has failed, this server has closed it, or there is no connection.
    #[default]
    Lost,
}

/// Shows how a connection has ended.
#[derive(Clone, Debug, Default)]
pub struct CloseMonitor(Arc<Mutex<ConnectionState>>);

impl CloseMonitor {
    /// Whether a close would be noticed.
    #[must_use]
    pub fn is_watching(&self) -> bool {
        !matches!(*lock(&self.0), ConnectionState::Lost)
    }

    /// Whether the client has closed the whole connection.
    #[must_use]
    pub fn is_closed_by_client(&self) -> bool {
        matches!(*lock(&self.0), ConnectionState::ClosedByClient)
    }

    /// Whether the client itself has ended an answer that hyper has just dropped.
    #[must_use]
    pub fn has_client_hung_up(&self) -> bool {
        match *lock(&self.0) {
            ConnectionState::Open { read_at } => clock::now().since(read_at) < CANCEL_WITHIN,
            ConnectionState::ClosedByClient => true,
            ConnectionState::Lost => false,
        }
    }
}

/// The stream's end of a [`CloseMonitor`]. The first end of the connection counts: after an error, Linux
/// reports the end of the data to the next read.
#[derive(Debug)]
pub(crate) struct CloseReporter(CloseMonitor);

impl CloseReporter {
    pub(crate) fn new() -> Self {
        let read_at = clock::now();
        Self(CloseMonitor(Arc::new(Mutex::new(ConnectionState::Open {
            read_at,
        }))))
    }

    pub(crate) fn monitor(&self) -> CloseMonitor {
        self.0.clone()
    }

    pub(crate) fn on_read(&self, polled: &Poll<io::Result<()>>, has_data: bool) {
        self.change_if_open(match polled {
            Poll::Pending => return,
            Poll::Ready(Ok(())) if has_data => ConnectionState::Open {
                read_at: clock::now(),
            },
            Poll::Ready(Ok(())) => ConnectionState::ClosedByClient,
            // The system has closed the socket of a process that did not end its TLS session.
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                ConnectionState::ClosedByClient
            }
            Poll::Ready(Err(_)) => ConnectionState::Lost,
        });
    }

    pub(crate) fn on_write<T>(&self, polled: &Poll<io::Result<T>>) {
        if matches!(polled, Poll::Ready(Err(_))) {
            self.change_if_open(ConnectionState::Lost);
        }
    }

    fn change_if_open(&self, next: ConnectionState) {
        let mut state = lock(&self.0.0);
        if matches!(*state, ConnectionState::Open { .. }) {
            *state = next;
        }
    }
}

impl Drop for CloseReporter {
    fn drop(&mut self) {
        self.change_if_open(ConnectionState::Lost);
    }
}
