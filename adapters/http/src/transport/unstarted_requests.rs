//! Keeps connections from reading further requests while many wait for their first turn.
//!
//! Each request of HTTP/2 is a task, which runs behind all connections that have data. Without this limit
//! all of those would be read before a request counts in a backlog, or a closed connection frees memory.

use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use tenure_core::base::time::HostTime;
use tenure_host::ArrivalClock;

const UNSTARTED_MAX: usize = 256;

/// Counts the requests of a listener that have not run yet.
#[derive(Clone)]
pub(crate) struct UnstartedRequests {
    /// Each request has a weak reference.
    requests: Arc<()>,
    arrivals: ArrivalClock,
}

/// The reads of one connection.
pub(crate) struct ReadTurns {
    unstarted: UnstartedRequests,
    /// When the bytes may have arrived that it could not read at once.
    held_since: Option<HostTime>,
    /// The same for the bytes that it has read last.
    arrived: Option<HostTime>,
}

impl UnstartedRequests {
    pub(crate) fn new(arrivals: ArrivalClock) -> Self {
        let requests = Arc::default();
        Self { requests, arrivals }
    }

    /// Counts one more request until the result is dropped.
    pub(crate) fn add(&self) -> Weak<()> {
        Arc::downgrade(&self.requests)
    }

    pub(crate) const fn into_read_turns(self) -> ReadTurns {
        ReadTurns {
            unstarted: self,
            held_since: None,
            arrived: None,
        }
    }
}

impl ReadTurns {
    /// Reads, or lets the task of the connection run again behind the requests.
    pub(crate) fn poll_read<T>(
        &mut self,
        context: &mut Context<'_>,
        read: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        if Arc::weak_count(&self.unstarted.requests) >= UNSTARTED_MAX {
            let arrivals = &self.unstarted.arrivals;
            self.held_since
                .get_or_insert_with(|| arrivals.earliest_arrival());
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let read = read(context);
        match read {
            Poll::Ready(_) => self.arrived = self.held_since,
            Poll::Pending => self.held_since = None,
        }
        read
    }

    /// When the last bytes may have arrived, if they had to wait. That counts in the age of their requests.
    pub(crate) const fn delayed_arrival(&self) -> Option<HostTime> {
        self.arrived
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;
    use tenure_rt::{block_on, clock};

    #[test]
    fn bytes_that_wait_for_their_turn_keep_their_age() {
        let ran = block_on(async {
            let unstarted = UnstartedRequests::new(ArrivalClock::start(clock::now()));
            let requests = Vec::from_iter((0..UNSTARTED_MAX).map(|_| unstarted.add()));
            let mut turns = unstarted.into_read_turns();
            let mut read = |result: Poll<()>| {
                let read = turns.poll_read(&mut Context::from_waker(Waker::noop()), |_| result);
                read.map(|()| turns.delayed_arrival())
            };
            assert_eq!(read(Poll::Ready(())), Poll::Pending);
            let later = clock::now();
            drop(requests);
            assert!(matches!(read(Poll::Ready(())), Poll::Ready(Some(at)) if at <= later));
            assert_eq!(read(Poll::Pending), Poll::Pending);
            assert_eq!(read(Poll::Ready(())), Poll::Ready(None));
        });
        ran.expect("the runtime starts");
    }
}
