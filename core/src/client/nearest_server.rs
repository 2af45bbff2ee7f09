//! Moves the client to a server that answers clearly faster than its own.
//!
//! The caller measures all servers from time to time ([`LatencyProbe`]). A client whose caller does not
//! measure stays with its server until that fails.
//!
//! A move closes one connection and makes another. So it waits for a moment in which no request is
//! open, and in which the session and every grant would outlast a move that fails.
//!
//! A client whose connection is forwarded moves to a server of the group that owns its zone. It learns only
//! one, so addresses that stop working delay a failover by one attempt at most. That move does not wait for
//! requests that can be repeated: a client that is never idle is the one that should leave the forwarder.

use super::link::LinkPhase;
use super::{CONNECT_TIMEOUT, Client, LatencyProbe};
use crate::base::ids::ClusterId;
use crate::base::time::HostTime;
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
    /// The cluster of the client's server.
    cluster: Option<ClusterId>,
    /// For each server, in how many measurements in a row it was nearer than the client's own.
    /// Empty before the first measurement.
    wins: Vec<u32>,
    /// The number of recent moves. Each measurement that finds no nearer server takes one off.
    recent_moves: u32,
    /// The server to move to.
    target: Option<usize>,
    poll_at: HostTime,
    /// The server that the client left, until a majority has served it at the new one.
    previous: Option<usize>,
    /// When the client returns, unless the new server is ready for requests by then.
    return_at: Option<HostTime>,
    /// The index of the owner's server, if the client has learned one.
    owner: Option<usize>,
    /// The ID of the group that was last named as the owner.
    owner_group: Option<ClusterId>,
    /// Whether the client has yet to move there.
    is_owner_new: bool,
}

impl NearestServer {
    pub(super) const fn set_cluster(&mut self, cluster: ClusterId) {
        self.cluster = Some(cluster);
    }

    /// Whether the client may use a server of `group`. A learned address must lead to the owner, and not to a
    /// restored copy of it, which has the same cluster.
    pub(super) fn accepts_group(&self, server: usize, group: Option<ClusterId>) -> bool {
        self.owner != Some(server) || group == self.owner_group
    }

    pub(super) const fn confirm_move(&mut self) {
        self.previous = None;
    }

    /// Forgets the comparisons with a server whose connection has ended. Returns the server to go
    /// back to, if that connection was a move that failed.
    pub(super) fn on_link_down(&mut self) -> Option<usize> {
        self.wins.fill(0);
        (self.target, self.return_at, self.is_owner_new) = (None, None, false);
        self.previous.take()
    }

    /// Compares the round trips of all servers with `own`, that of the client's server.
    fn compare_round_trips(&mut self, own: Option<Duration>, round_trips: &[Option<Duration>]) {
        let is_nearer = |(own, other): (Duration, Duration)| {
            own.saturating_sub(other) >= GAIN_MIN.max(own / GAIN_PARTS)
        };
        self.wins.resize(round_trips.len(), 0);
        for (wins, other) in self.wins.iter_mut().zip(round_trips) {
            *wins = match own.zip(*other).is_some_and(is_nearer) {
                true => wins.saturating_add(1),
                false => 0,
            };
        }
        let all = self.wins.iter().zip(round_trips).enumerate();
        let proved = all.filter(|(_, (wins, _))| **wins >= WINS_MIN << self.recent_moves);
        let nearest = proved.min_by_key(|(_, (_, round_trip))| **round_trip);
        self.target = nearest.map(|(server, _)| server);
        if self.wins.iter().all(|wins| *wins == 0) {
            self.recent_moves = self.recent_moves.saturating_sub(1);
        }
    }
}

impl Client {
    /// How long the caller waits before it measures all servers: at most `longest`, and a random
    /// time, so that clients do not measure together. `None` if there is only one server.
    pub fn pause_before_measuring(&mut self, longest: Duration) -> Option<Duration> {
        let wins = self.nearest.wins.iter().max();
        let longest = match wins.is_none_or(|wins| *wins == 1) {
            true => longest.min(EARLY_MEASURE_PAUSE_MAX),
            false => longest,
        };
        (self.settings.servers > 1).then(|| self.jitter(longest))
    }

    /// Begins the measurement of one server, for [`super::Input::Measured`].
    pub fn new_probe(&self) -> LatencyProbe {
        LatencyProbe::new(&self.settings, self.nearest.cluster)
    }

    /// The addresses of the group that owns the zone, once after each connection that is forwarded there.
    /// Each has a probe, which gets a result only at a server of that group.
    pub fn take_owner_addresses(&mut self) -> Option<Vec<(String, LatencyProbe)>> {
        let addresses = self.connection.take_owner_addresses()?.into_iter();
        let group = self.connection.group()?;
        (self.nearest.owner_group, self.nearest.is_owner_new) = (Some(group), false);
        Some(
            addresses
                .map(|it| (it, self.new_probe().in_group(group)))
                .collect(),
        )
    }

    pub(super) fn on_owner_reached(&mut self) {
        let owner = *self.nearest.owner.get_or_insert(self.settings.servers);
        (self.settings.servers, self.nearest.is_owner_new) = (owner + 1, true);
    }

    pub(super) fn on_round_trips_measured(&mut self, round_trips: &[Option<Duration>]) {
        assert!(
            round_trips.len() == self.settings.servers,
            "each server is measured"
        );
        let own = round_trips.get(self.link.server_index()).copied().flatten();
        self.nearest.compare_round_trips(own, round_trips);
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
        let owner = self.nearest.owner.filter(|_| self.nearest.is_owner_new);
        let nearer = self.nearest.target.filter(|_| self.pending.is_empty());
        let Some(target) = owner
            .or(nearer)
            .filter(|_| self.now >= self.nearest.poll_at)
        else {
            return;
        };
        let is_waiting = self.pending.values().any(|it| it.is_queued);
        if is_waiting || !self.can_skip_renewals_until(self.now.plus(SLACK)) {
            self.nearest.poll_at = self.now.plus(MOVE_POLL_INTERVAL);
            return;
        }
        let left = self.link.server_index();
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
