//! An operator who closes a zone for a while.

use super::event_queue::Event;
use super::{Phase, World};
use crate::Nanos;
use crate::scenario::{MS, SECOND};
use crate::workload::ZONE;
use tenure_core::config::{Access, Change};

/// How often the operator checks whether the zone is as intended.
const POLL_EVERY: Nanos = 500 * MS;
/// How long the zone is to be closed, at least and at most.
const CLOSED: (Nanos, Nanos) = (50 * MS, 2 * SECOND);

impl World {
    /// An operator closes the zone of the clients, and plans to open it again.
    pub(super) fn close_zone(&mut self) {
        let is_soft = self.nemesis.chance(500_000);
        let until = self.now + self.nemesis.log_uniform(CLOSED.0, CLOSED.1);
        if self.closed_until.replace(until).is_none() {
            self.queue.push(until, Event::Reopen);
        }
        self.request_zone_access(if is_soft {
            Access::Draining
        } else {
            Access::Frozen
        });
    }

    /// Opens the zone when its time is over. A server may die with the request or carry it out
    /// late, so the operator checks again and again until the end.
    pub(super) fn reopen_zone(&mut self) {
        self.queue.push(self.now + POLL_EVERY, Event::Reopen);
        let is_over = self.closed_until.is_some_and(|until| until <= self.now);
        let is_closed = self.checkers.replay.shared_config().access(ZONE) != Access::Open;
        if is_closed && (is_over || self.phase != Phase::Safety) {
            self.request_zone_access(Access::Open);
        }
    }

    fn request_zone_access(&mut self, access: Access) {
        let shared = self.checkers.replay.shared_config().clone();
        let server = self.server_for_operator(&shared);
        let name = "default".to_owned();
        self.request_config_change(server, &shared, Change::Access { name, access });
    }

    /// Checks at the end that the zone is open again.
    pub(super) fn check_zone_reopened(&mut self) {
        let access = self.checkers.replay.shared_config().access(ZONE);
        let is_open = access == Access::Open;
        let errors = &mut self.checkers.errors;
        errors.check(is_open, "a zone that was closed is opened again", || {
            format!("it is {} at the end", access.name())
        });
    }
}
