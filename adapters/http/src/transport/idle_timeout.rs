//! Notices when a connection is idle. Hyper's own timeout sets a timer for each request, and covers
//! neither the first bytes nor HTTP/2.
//!
//! A request only leaves a note. It wakes no task and moves no timer.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, lock};

/// The open requests of one connection.
#[derive(Default)]
pub(crate) struct OpenRequests(Arc<Mutex<ConnectionActivity>>);

#[derive(Clone, Copy, Default)]
struct ConnectionActivity {
    open: usize,
    /// When a request last ended, or a part of an answer was sent.
    last_at: Option<HostTime>,
}

/// Counts as an open request until it ends or is dropped.
pub(crate) struct OpenRequest {
    activity: Arc<Mutex<ConnectionActivity>>,
    is_open: bool,
}

impl OpenRequests {
    pub(crate) fn begin_request(&self) -> OpenRequest {
        lock(&self.0).open += 1;
        let activity = Arc::clone(&self.0);
        let is_open = true;
        OpenRequest { activity, is_open }
    }

    pub(crate) fn count(&self) -> usize {
        lock(&self.0).open
    }

    pub(crate) fn has_seen_request(&self) -> bool {
        let ConnectionActivity { open, last_at } = *lock(&self.0);
        open > 0 || last_at.is_some()
    }

    /// Returns when no request has been open for `timeout`, counted from this call at the earliest.
    pub(crate) async fn wait_until_idle(&self, timeout: Duration) {
        let mut since = clock::now();
        loop {
            clock::sleep_until(since.plus(timeout)).await;
            let ConnectionActivity { open, last_at } = *lock(&self.0);
            since = match last_at {
                _ if open > 0 => clock::now(),
                Some(end) if end > since => end,
                _ => return,
            };
        }
    }
}

impl OpenRequest {
    pub(crate) fn end(&mut self) {
        if std::mem::take(&mut self.is_open) {
            self.reset_idle_timer();
            lock(&self.activity).open -= 1;
        }
    }

    /// Starts the timeout of the connection anew.
    pub(crate) fn reset_idle_timer(&self) {
        lock(&self.activity).last_at = Some(clock::now());
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use super::OpenRequests;
    use std::time::Duration;
    use tenure_rt::{block_on, clock, select};

    #[test]
    fn each_part_of_an_answer_starts_the_timeout_anew() {
        let timeout = Duration::from_millis(50);
        let checked = block_on(async {
            let requests = OpenRequests::default();
            let mut open = requests.begin_request();
            open.end();
            let send_part = async {
                clock::sleep(timeout / 2).await;
                let sent = clock::now();
                open.reset_idle_timer();
                sent
            };
            let mut idle = Box::pin(requests.wait_until_idle(timeout));
            let sent = select! { biased;
                sent = send_part => sent,
                () = &mut idle => panic!("the timeout is longer"),
            };
            idle.await;
            assert!(clock::now().since(sent) >= timeout);
        });
        checked.expect("the runtime starts");
    }

    #[test]
    fn the_timeout_counts_from_the_end_of_the_last_request() {
        let timeout = Duration::from_millis(100);
        let checked = block_on(async {
            let requests = OpenRequests::default();
            let open = requests.begin_request();
            let mut idle = Box::pin(requests.wait_until_idle(timeout));
            assert!(clock::timeout(timeout * 3 / 2, &mut idle).await.is_none());
            let end = clock::now();
            drop(open);
            idle.await;
            assert!(clock::now().since(end) >= timeout);
        });
        checked.expect("the runtime starts");
    }
}
