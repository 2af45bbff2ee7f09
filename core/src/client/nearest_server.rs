//! Moves the client to a server that answers clearly faster than its own.
//!
//! The caller measures all servers from time to time ([`LatencyProbe`]). A client whose caller does not
//! measure stays with its server until that fails.
//!
//! A move closes one connection and makes another. So it waits for a moment in which no request is
//! open, and in which the session and every grant would outlast a move that fails.
//!
//! A client whose connection is forwarded moves to a server of the group that owns its zone. That move does
//! not wait for requests that can be repeated: a client that is never idle is the one that should leave the
//! forwarder.

use super::link::{LinkPhase, Target};
use super::{CONNECT_TIMEOUT, Client, LatencyProbe};
use crate::base::time::HostTime;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

/// The longest pause before the first measurement, and before the one that confirms a nearer
/// server. A program that ends within half of it measures nothing.
const EARLY_MEASURE_PAUSE_MAX: Duration = Duration::from_secs(10);
/// A nearer server saves at least this time, so that clients stay spread over one site's servers.
const GAIN_MIN: Duration = Duration::from_millis(2);
/// A nearer server saves at least one part in so many of the round trip.
const GAIN_PARTS: u32 = 5;
/// In how many measurements in a row a server must be nearer. Each recent move doubles this.
const WINS_MIN: u32 = 2;
/// The most recent moves that count.
const MOVES_MAX: u32 = 5;
/// How long a move may take before the client returns.
const MOVE_TIMEOUT: Duration = CONNECT_TIMEOUT;
/// How long the session and each grant must last for a move to begin.
const SLACK: Duration = MOVE_TIMEOUT.saturating_mul(4);
/// How often the client looks through its grants while they keep it from moving.
const MOVE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What the client knows about the distance of its servers.
#[derive(Debug, Default)]
pub(super) struct NearestServer {
    /// For each address, in how many measurements in a row it was nearer than the client's own. It
    /// has no zeros.
    wins: BTreeMap<String, u32>,
    has_measured: bool,
    /// The number of recent moves. Each measurement that finds no nearer server takes one off.
    recent_moves: u32,
    /// The configured address to move to.
    target: Option<String>,
    poll_at: HostTime,
    /// The server that the client left, until a majority has served it at the new one.
    previous: Option<Target>,
    /// When the client returns, unless the new server is ready for requests by then.
    return_at: Option<HostTime>,
}

impl NearestServer {
    pub(super) fn confirm_move(&mut self) {
        self.previous = None;
    }

    /// The server to go back to, if the connection that has ended was a move that failed.
    pub(super) const fn take_server_left(&mut self) -> Option<Target> {
        self.previous.take()
    }

    /// Forgets the comparisons with a server whose connection has ended.
    pub(super) fn forget_comparisons(&mut self) {
        self.wins.clear();
        self.target = None;
        self.return_at = None;
    }

    /// Compares the round trips of all servers with `own`, that of the client's server.
    fn compare_round_trips(&mut self, own: Option<Duration>, all: &BTreeMap<String, Duration>) {
        let is_nearer = |other: Duration| {
            own.is_some_and(|own| own.saturating_sub(other) >= GAIN_MIN.max(own / GAIN_PARTS))
        };
        let nearer = all.iter().filter(|(_, other)| is_nearer(**other));
        let wins = nearer.map(|(address, _)| {
            let before = self.wins.get(address).copied().unwrap_or(0);
            (address.clone(), before.saturating_add(1))
        });
        self.wins = wins.collect();
        self.has_measured = true;
        let wins = self.wins.iter();
        let proved = wins.filter(|(_, wins)| **wins >= WINS_MIN << self.recent_moves);
        let nearest = proved.min_by_key(|(address, _)| all.get(*address));
        self.target = nearest.map(|(address, _)| address.clone());
        if self.wins.is_empty() {
            self.recent_moves = self.recent_moves.saturating_sub(1);
        }
    }
}

impl Client {
    /// How long the caller waits before it measures all servers: at most `longest`, and a random
    /// time, so that clients do not measure together. `None` while there is only one server.
    pub fn pause_before_measuring(&mut self, longest: Duration) -> Option<Duration> {
        let is_early = !self.nearest.has_measured || self.nearest.wins.values().max() == Some(&1);
        let longest = match is_early {
            true => longest.min(EARLY_MEASURE_PAUSE_MAX),
            false => longest,
        };
        let has_choice = self.configured.count() > 1 || self.link.target().group.is_some();
        has_choice.then(|| self.jitter(longest))
    }

    /// The configured addresses, and the one that the client uses.
    pub fn addresses_to_measure(&self) -> Vec<String> {
        let own = Some(&self.link.target().address).filter(|own| !self.configured.has_address(own));
        self.configured.addresses().chain(own).cloned().collect()
    }

    /// Begins the measurement of one server, for [`super::Input::Measured`].
    pub fn new_probe(&self) -> LatencyProbe {
        LatencyProbe::new(&self.settings, self.cluster)
    }

    pub(super) fn on_round_trips_measured(&mut self, mut round_trips: BTreeMap<String, Duration>) {
        let own = round_trips.get(&self.link.target().address).copied();
        round_trips.retain(|address, _| self.configured.has_address(address));
        self.nearest.compare_round_trips(own, &round_trips);
    }

    /// Begins a move if this is the moment for it, and gives up one that takes too long.
    pub(super) fn tick_server_move(&mut self) {
        if self.link.phase != LinkPhase::Ready {
            return match self.nearest.return_at {
                Some(at) if self.now >= at => self.drop_link(),
                Some(at) => self.schedule_wake(at),
                None => {}
            };
        }
        self.nearest.return_at = None;
        if self.now < self.nearest.poll_at {
            return;
        }
        let nearer = self
            .nearest
            .target
            .as_deref()
            .filter(|_| self.pending.is_empty());
        let Some(target) = self
            .found_owner()
            .or_else(|| nearer.map(Target::configured))
        else {
            return;
        };
        let is_waiting = self.pending.values().any(|pending| pending.is_queued);
        if is_waiting || !self.can_skip_renewals_until(self.now.plus(SLACK)) {
            self.nearest.poll_at = self.now.plus(MOVE_POLL_INTERVAL);
            return;
        }
        let left = self.link.target().clone();
        self.switch_to_server(target);
        self.nearest.previous = Some(left);
        self.nearest.return_at = Some(self.now.plus(MOVE_TIMEOUT));
        self.nearest.recent_moves = MOVES_MAX.min(self.nearest.recent_moves + 1);
    }

    /// Whether the session and all grants last until `end` without a renewal.
    fn can_skip_renewals_until(&self, end: HostTime) -> bool {
        let session = self.session.open.iter().map(|open| open.valid_until());
        let grants = self
            .grants
            .values()
            .filter_map(|hold| self.grant_valid_until(hold));
        session.chain(grants).all(|until| until >= end)
    }
}
