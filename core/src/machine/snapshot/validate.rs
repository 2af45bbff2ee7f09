//! Checks the records that were read, before they are put into their tables.

use super::records::SnapshotRecord;
use crate::base::ids::{Fence, Version, ZoneId};
use crate::collections::table::Ref;
use crate::machine::Machine;
use crate::machine::store::TableRecord;
use crate::machine::store::holder_counts::{HolderCounts, PackedMode};
use crate::machine::store::records::{
    Grant, Hold, KeyedRequest, Lock, LockMetadata, QueueEntry, Session, Ticket, User, WaitQueue,
};

/// The result of a check. The error says what was expected.
pub(super) type ValidationResult = Result<(), &'static str>;

/// A record of a table: what it requires, and how it is added.
pub(super) trait Restorable: SnapshotRecord + TableRecord {
    /// Checks that all records it refers to exist.
    fn check(&self, machine: &Machine) -> ValidationResult;

    /// Links the record, if the check of later ones depends on that. `rebuild` does the rest.
    fn enlist(_: &mut Machine, _: Ref<Self>) {}
}

pub(super) fn there(is_there: bool, expected: &'static str) -> ValidationResult {
    if is_there { Ok(()) } else { Err(expected) }
}

pub(super) fn has_zone(machine: &Machine, zone: ZoneId) -> ValidationResult {
    there(machine.zones.contains_key(&zone), "a zone that is listed")
}

/// Checks that a reference, if there is one, leads to a record.
fn has<T: TableRecord>(
    machine: &Machine,
    at: Option<Ref<T>>,
    expected: &'static str,
) -> ValidationResult {
    let is_there = at.is_none_or(|at| T::table(machine).peek(at).is_some());
    there(is_there, expected)
}

impl Restorable for HolderCounts {
    fn check(&self, _: &Machine) -> ValidationResult {
        Ok(())
    }
}

impl Restorable for LockMetadata {
    fn check(&self, machine: &Machine) -> ValidationResult {
        has_zone(machine, self.zone)?;
        let is_blank = self.is_blank();
        let has_version = self.version > Version::default();
        there(is_blank != has_version, "a version of what is written")?;
        let has_gate = self.gate > Fence::default();
        there(has_gate || !is_blank, "something written, or a gate")?;
        let given = machine.zones.get(&self.zone).map(|zone| zone.fence);
        there(
            Some(self.gate.max(self.fence)) <= given,
            "a fence that was given",
        )
    }
}

/// Whether the lock can be shared in this way. `counted` means that the share is counted in the
/// lock's holder counts.
fn is_shared_so(
    machine: &Machine,
    lock: Ref<Lock>,
    packed_mode: PackedMode,
    counted: bool,
) -> ValidationResult {
    let lock = machine.locks.peek(lock);
    let fits = match lock.and_then(|lock| machine.locks.counts(lock)) {
        None => {
            packed_mode.permits().is_none() && (!counted || packed_mode == PackedMode::EXCLUSIVE)
        }
        Some(HolderCounts::Modes(_)) => packed_mode.permits().is_none(),
        Some(HolderCounts::Permits { .. }) => packed_mode.permits().is_some(),
    };
    there(fits, "a share as the lock's are")
}

impl Restorable for Lock {
    fn check(&self, machine: &Machine) -> ValidationResult {
        has(machine, self.counts, "an existing count of holders")?;
        has_zone(machine, self.zone)
    }
}

impl Restorable for WaitQueue {
    fn check(&self, machine: &Machine) -> ValidationResult {
        let lock = machine.locks.peek(self.lock);
        there(
            lock.is_some_and(|lock| lock.queue.is_none()),
            "an existing lock without another queue",
        )
    }

    fn enlist(machine: &mut Machine, at: Ref<Self>) {
        machine.queues.attach(at, &mut machine.locks);
    }
}

impl Restorable for Session {
    fn check(&self, machine: &Machine) -> ValidationResult {
        has_zone(machine, self.zone)?;
        let connections = self.connections.as_ref();
        there(
            connections.is_none_or(|connections| connections.end() == self.deadline),
            "a deadline as its servers hold it up",
        )
    }
}

impl Restorable for KeyedRequest {
    fn check(&self, machine: &Machine) -> ValidationResult {
        has_zone(machine, self.zone)
    }
}

impl Restorable for User {
    fn check(&self, machine: &Machine) -> ValidationResult {
        has_zone(machine, self.zone)
    }
}

impl Restorable for Grant {
    fn check(&self, machine: &Machine) -> ValidationResult {
        has_zone(machine, self.zone)?;
        has(machine, self.session(), "an existing session")?;
        has(machine, self.user, "an existing user")?;
        has(machine, self.request, "an existing request")
    }
}

impl Restorable for Hold {
    fn check(&self, machine: &Machine) -> ValidationResult {
        has(machine, Some(self.grant), "an existing grant")?;
        has(machine, Some(self.lock), "an existing lock")?;
        is_shared_so(machine, self.lock, self.packed_mode, true)
    }
}

impl Restorable for QueueEntry {
    fn check(&self, machine: &Machine) -> ValidationResult {
        let ticket = machine.tickets.peek(self.ticket);
        there(ticket.is_some(), "an existing ticket")?;
        let lock = machine.queues.peek(self.queue).map(|queue| queue.lock);
        let lock = lock.ok_or("an existing queue")?;
        let offered = ticket.is_some_and(|ticket| ticket.offered);
        is_shared_so(machine, lock, self.packed_mode, offered)
    }
}

impl Restorable for Ticket {
    fn check(&self, machine: &Machine) -> ValidationResult {
        has_zone(machine, self.zone)?;
        has(machine, self.session(), "an existing session")?;
        has(machine, self.user(), "an existing user")?;
        has(machine, self.converts(), "an existing grant")?;
        has(machine, self.request(), "an existing request")
    }
}
