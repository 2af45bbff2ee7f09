//! Limits how many steps of handshakes are computed at once, and lets the newest go first.
//!
//! A client gives up after a few seconds, and connects again. If more clients wait than can be served in that
//! time, a FIFO queue serves only those that are about to give up, and the retries keep it that long.
//! With LIFO, a handshake that has begun also ends, so each one shortens the queue.

use super::{ConnectionPurpose, Port};
use crate::lock;
use crate::sync::oneshot;
use std::collections::VecDeque;
use std::future::pending;
use std::sync::Mutex;

/// How many steps of each class are computed at the same time. Each has its own thread. So they do not
/// block the thread that awaits them, and take little time from it when thousands of clients connect.
const COMPUTED_AT_ONCE: usize = 2;

/// The kind of a step. Each has a queue of its own, so that a crowd of new clients delays no other.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum HandshakeClass {
    /// The first step with a new client.
    NewClients,
    /// The first step with a client that has something to lose.
    ReturningClients,
    /// The first step with a client that measures. It gets no turn while new clients wait.
    Measurements,
    /// The later steps with all these clients.
    InProgress,
    /// Servers that connect to this one, and all outgoing connections.
    Others,
}

/// The right to compute one step.
pub(super) struct Turn {
    _permit: LifoPermit,
}

impl HandshakeClass {
    pub(super) const fn of(port: Port, purpose: ConnectionPurpose) -> Self {
        match (port, purpose) {
            (Port::Peers, _) => Self::Others,
            (_, ConnectionPurpose::Begin) => Self::NewClients,
            (_, ConnectionPurpose::Resume) => Self::ReturningClients,
            (_, ConnectionPurpose::Measure) => Self::Measurements,
        }
    }

    pub(super) const fn for_later_steps(self) -> Self {
        match self {
            Self::Others => Self::Others,
            _ => Self::InProgress,
        }
    }

    pub(super) async fn turn(self) -> Turn {
        let queues = queues_of_process();
        if self == Self::Measurements && queues[Self::NewClients as usize].has_waiters() {
            return pending().await;
        }
        let _permit = queues[self as usize].acquire().await;
        Turn { _permit }
    }
}

/// One for each class.
type Queues = [LifoSemaphore; 5];

const fn new_queues() -> Queues {
    [const { LifoSemaphore::new(COMPUTED_AT_ONCE) }; _]
}

#[cfg(not(madsim))]
fn queues_of_process() -> &'static Queues {
    static QUEUES: Queues = new_queues();
    &QUEUES
}

/// Each simulation has a thread of its own, which all its machines share.
#[cfg(madsim)]
fn queues_of_process() -> &'static Queues {
    use std::cell::RefCell;
    use std::collections::BTreeMap;
    thread_local! {
        static BY_MACHINE: RefCell<BTreeMap<madsim::task::NodeId, &'static Queues>> = RefCell::default();
    }
    BY_MACHINE.with_borrow_mut(|by_machine| {
        let queues = by_machine.entry(madsim::plugin::node());
        *queues.or_insert_with(|| Box::leak(Box::new(new_queues())))
    })
}

/// A semaphore whose permits go to the newest waiter.
struct LifoSemaphore(Mutex<WaiterStack>);

struct WaiterStack {
    free: usize,
    /// The oldest first.
    waiting: VecDeque<oneshot::Sender<LifoPermit>>,
}

/// A permit. Dropping it passes it on.
struct LifoPermit(Option<&'static LifoSemaphore>);

impl LifoSemaphore {
    const fn new(free: usize) -> Self {
        let waiting = VecDeque::new();
        Self(Mutex::new(WaiterStack { free, waiting }))
    }

    fn has_waiters(&self) -> bool {
        !lock(&self.0).waiting.is_empty()
    }

    /// Waits for a permit. The future may be dropped at any time.
    async fn acquire(&'static self) -> LifoPermit {
        let (give, receiver) = oneshot::channel();
        {
            let mut state = lock(&self.0);
            if state.free > 0 {
                state.free -= 1;
                return LifoPermit(Some(self));
            }
            // The oldest waiters time out first. Under a lasting flood no permit reaches them.
            while state
                .waiting
                .front()
                .is_some_and(|waiter| waiter.is_closed())
            {
                state.waiting.pop_front();
            }
            state.waiting.push_back(give);
        }
        receiver
            .await
            .expect("a waiter stays in the queue until it has a permit")
    }

    /// The newest waiter. If there is none, a permit becomes free.
    fn pop_newest_waiter(&self) -> Option<oneshot::Sender<LifoPermit>> {
        let mut state = lock(&self.0);
        let next = state.waiting.pop_back();
        state.free += usize::from(next.is_none());
        next
    }
}

impl Drop for LifoPermit {
    fn drop(&mut self) {
        while let Some(next) = self.0.and_then(LifoSemaphore::pop_newest_waiter) {
            match next.send(Self(self.0)) {
                Ok(()) => return,
                // This loop passes the permit on: recursion could overflow the stack.
                Err(mut unwanted) => unwanted.0 = None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{LifoPermit, LifoSemaphore, lock};
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    fn poll(waiter: &mut Pin<Box<impl Future<Output = LifoPermit>>>) -> Poll<LifoPermit> {
        waiter
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn the_newest_waiter_goes_first_and_no_permit_is_lost() {
        static TURNS: LifoSemaphore = LifoSemaphore::new(1);
        let wait = || {
            let mut waiter = Box::pin(TURNS.acquire());
            assert!(poll(&mut waiter).is_pending());
            waiter
        };
        let first = poll(&mut Box::pin(TURNS.acquire()));
        assert!(first.is_ready());
        drop([wait(), wait()]);
        let (mut old, mut new, leaves_late, leaves_early) = (wait(), wait(), wait(), wait());
        assert_eq!(lock(&TURNS.0).waiting.len(), 4);
        drop(leaves_early);
        drop(first);
        drop(leaves_late);
        let second = poll(&mut new);
        assert!(second.is_ready() && poll(&mut old).is_pending());
        drop(second);
        assert!(poll(&mut old).is_ready());
        assert_eq!(lock(&TURNS.0).free, 1);
    }
}
