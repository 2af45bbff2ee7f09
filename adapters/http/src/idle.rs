//! Notices when a connection is idle. Hyper's own timeout sets a timer for each request, and covers
//! neither the first bytes nor HTTP/2.
//!
//! A request only leaves a note. It wakes no task and moves no timer.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::time::HostTime;
use tenure_rt::{clock, lock};

/// The open requests of one connection.
#[derive(Default)]
pub(crate) struct OpenRequests(Arc<Mutex<Activity>>);

#[derive(Clone, Copy, Default)]
struct Activity {
    open: usize,
    last_end: Option<HostTime>,
}

/// Counts as an open request until it is dropped.
pub(crate) struct OpenRequest(Arc<Mutex<Activity>>);

impl OpenRequests {
    pub(crate) fn one_more(&self) -> OpenRequest {
        lock(&self.0).open += 1;
        OpenRequest(Arc::clone(&self.0))
    }

    pub(crate) fn has_had_any(&self) -> bool {
        let Activity { open, last_end } = *lock(&self.0);
        open > 0 || last_end.is_some()
    }

    /// Returns when no request has been open for `timeout`, counted from this call at the earliest.
    pub(crate) async fn none_for(&self, timeout: Duration) {
        let mut since = clock::now();
        loop {
            clock::sleep_until(since.plus(timeout)).await;
            let Activity { open, last_end } = *lock(&self.0);
            since = match last_end {
                _ if open > 0 => clock::now(),
                Some(end) if end > since => end,
                _ => return,
            };
        }
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let mut activity = lock(&self.0);
        activity.open -= 1;
        activity.last_end = Some(clock::now());
    }
}

#[cfg(test)]
mod tests {
    use super::OpenRequests;
    use std::time::Duration;
    use tenure_rt::{block_on, clock};

    #[test]
    fn the_timeout_counts_from_the_end_of_the_last_request() {
        let timeout = Duration::from_millis(100);
        let checked = block_on(async {
            let requests = OpenRequests::default();
            let open = requests.one_more();
            let mut idle = Box::pin(requests.none_for(timeout));
            assert!(clock::timeout(timeout * 3 / 2, &mut idle).await.is_none());
            let end = clock::now();
            drop(open);
            idle.await;
            assert!(clock::now().since(end) >= timeout);
        });
        checked.expect("the runtime starts");
    }
}
