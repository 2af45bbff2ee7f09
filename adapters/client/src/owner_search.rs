//! Finds a server of the group that owns the client's zone, when its connection is forwarded there.
//!
//! The addresses may be unreachable from here, or mean other machines. So one counts only after it has
//! answered as a server of that group.

use crate::latency_probe::{BoxFuture, measure_round_trip};
use std::future::pending;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::client::Client;
use tenure_rt::clock;
use tenure_rt::net::Dialer;

/// The pause before a search. A program that ends earlier makes no further connection.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause doubles up to this while searches follow each other, as when each move fails.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The searches of one client.
#[derive(Default)]
pub(crate) struct OwnerSearch {
    running: Option<BoxFuture<Option<String>>>,
    /// When the last search was started, and its pause.
    last: Option<(HostTime, Duration)>,
}

impl OwnerSearch {
    /// Begins a search, in place of an earlier one, if a server has named the owner.
    pub(crate) fn start_if_forwarded(&mut self, client: &mut Client, dialer: &Dialer) {
        let Some(mut probes) = client.take_owner_addresses() else {
            return;
        };
        // The clients of a zone spread over its servers.
        let first = getrandom::u32().unwrap_or_default() as usize % probes.len().max(1);
        probes.rotate_left(first);
        let (pause, dialer) = (self.next_pause(clock::now()), dialer.clone());
        self.running = Some(Box::pin(async move {
            clock::sleep(pause).await;
            for (address, probe) in probes {
                let measured = measure_round_trip(probe, dialer.clone(), address.clone());
                if measured.await.is_some() {
                    return Some(address);
                }
            }
            None
        }));
    }

    fn next_pause(&mut self, now: HostTime) -> Duration {
        let recent = self.last.filter(|(at, _)| now.since(*at) < 2 * PAUSE_MAX);
        let pause = recent.map_or(PAUSE_MIN, |(_, pause)| PAUSE_MAX.min(2 * pause));
        self.last = Some((now, pause));
        pause
    }

    /// Waits until a search has found an address. Dropping the future loses nothing.
    pub(crate) async fn next_address(&mut self) -> String {
        if let Some(running) = &mut self.running {
            let found = running.await;
            self.running = None;
            if let Some(address) = found {
                return address;
            }
        }
        pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_while_searches_follow_each_other() {
        let (mut search, mut now) = (OwnerSearch::default(), clock::now());
        let pauses = [0, 1, 2, 4, 8, 16, 32, 60, 120].map(|seconds_later| {
            now = now.plus(Duration::from_secs(seconds_later));
            search.next_pause(now).as_secs()
        });
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60, 1]);
    }
}
