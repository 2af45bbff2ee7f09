//! Limits the connections of clients and servers that have not identified themselves. When there
//! are too many, the oldest is closed. So silent ones cannot keep out a server.

use std::collections::VecDeque;
use tenure_rt::select;
use tenure_rt::sync::oneshot;

const UNIDENTIFIED_MAX: usize = 32;

/// All such connections. The channels carry no message: a dropped sender closes the connection.
#[derive(Debug, Default)]
pub(crate) struct UnidentifiedConnections(VecDeque<oneshot::Sender<()>>);

/// The place of one connection.
pub(crate) struct UnidentifiedPermit(oneshot::Receiver<()>);

impl UnidentifiedConnections {
    /// A place for a new connection, and whether an older one lost its place for it.
    pub(crate) fn admit(&mut self) -> (UnidentifiedPermit, bool) {
        // Connections that have identified themselves no longer need a place.
        self.0.retain(|channel| !channel.is_closed());
        let is_full = self.0.len() >= UNIDENTIFIED_MAX;
        if is_full {
            self.0.pop_front();
        }
        let (keeps, channel) = oneshot::channel();
        self.0.push_back(keeps);
        (UnidentifiedPermit(channel), is_full)
    }
}

impl UnidentifiedPermit {
    /// Waits until the other side identifies itself. Returns none if the connection has lost its
    /// place by then.
    pub(crate) async fn wait_for_hello<T>(self, hello: impl Future<Output = T>) -> Option<T> {
        select! { biased;
            received = hello => Some(received),
            _ = self.0 => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{UNIDENTIFIED_MAX, UnidentifiedConnections};
    use std::future::{pending, ready};
    use tenure_rt::block_on;

    #[test]
    fn the_connection_that_is_silent_longest_makes_room() {
        let results = block_on(async {
            let mut unidentified = UnidentifiedConnections::default();
            let (first, was_full) = unidentified.admit();
            assert!(!was_full);
            let others: Vec<_> = (1..UNIDENTIFIED_MAX)
                .map(|_| unidentified.admit())
                .collect();
            assert!(others.iter().all(|(_, was_full)| !was_full));
            let (last, was_full) = unidentified.admit();
            assert!(was_full);
            assert_eq!(first.wait_for_hello(pending::<()>()).await, None);
            assert_eq!(last.wait_for_hello(ready(7)).await, Some(7));
            assert!(
                !unidentified.admit().1,
                "the authenticated client made room"
            );
        });
        results.expect("there is a runtime");
    }
}
