//! Checks the records that were read, before they are put into their tables.

use super::lock_records::SnapshotRecord;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, Version, ZoneId};
use crate::machine::Machine;
use crate::machine::store::TableRecord;
use crate::machine::store::holders_by_mode::{HolderCounts, PackedMode};
use crate::machine::store::records::{
    Grant, Hold, KeyedRequest, Lock, LockMetadata, QueueEntry, Session, Ticket, User, WaitQueue,
};
use crate::protocol::tags::Tags;

/// The result of a check. The error says what was expected.
pub(super) type ValidationResult = Result<(), &'static str>;

/// A record of a table: what it requires, and how it is added.
pub(super) trait Restorable: SnapshotRecord + TableRecord {
    /// Checks that all records it refers to exist.
    fn check_references(&self, machine: &Machine) -> ValidationResult;

    /// Links the record, if the check of later ones depends on that. `rebuild_derived_data` does the rest.
    fn link(_: &mut Machine, _: Ref<Self>) {}
}

pub(super) fn ensure(is_there: bool, expected: &'static str) -> ValidationResult {
    if is_there { Ok(()) } else { Err(expected) }
}

pub(super) fn check_zone_exists(machine: &Machine, zone: ZoneId) -> ValidationResult {
    ensure(machine.zones.contains_key(&zone), "a zone that is listed")
}

fn check_ref_exists<T: TableRecord>(
    machine: &Machine,
    at: Option<Ref<T>>,
    expected: &'static str,
) -> ValidationResult {
    let is_there = at.is_none_or(|at| T::table(machine).try_at(at).is_some());
    ensure(is_there, expected)
}

impl Restorable for HolderCounts {
    fn check_references(&self, _: &Machine) -> ValidationResult {
        Ok(())
    }
}

impl Restorable for LockMetadata {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)?;
        let is_blank = self.is_blank();
        let has_version = self.version > Version::default();
        ensure(is_blank != has_version, "a version of what is written")?;
        let taints = Tags::from_canonical(&self.taints);
        ensure(
            taints.tolerate(&self.refusing_taints),
            "refusing taints among the taints",
        )?;
        let has_gate = self.gate > Fence::default();
        ensure(has_gate || !is_blank, "something written, or a gate")?;
        let highest = machine.zones.get(&self.zone).map(|zone| zone.fence);
        ensure(
            Some(self.gate.max(self.fence)) <= highest,
            "a fence that was given",
        )
    }
}

/// Whether the lock can be shared in this way. `counted` means that the share is counted in the
/// lock's holder counts.
fn check_sharing(
    machine: &Machine,
    lock: Ref<Lock>,
    packed_mode: PackedMode,
    counted: bool,
) -> ValidationResult {
    let lock = machine.locks.try_at(lock);
    let fits = match lock.and_then(|lock| machine.locks.holder_counts(lock)) {
        None => {
            packed_mode.permits().is_none() && (!counted || packed_mode == PackedMode::EXCLUSIVE)
        }
        Some(HolderCounts::Modes(_)) => packed_mode.permits().is_none(),
        Some(HolderCounts::Permits { .. }) => packed_mode.permits().is_some(),
    };
    ensure(fits, "a share as the lock's are")
}

impl Restorable for Lock {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_ref_exists(machine, self.counts, "an existing count of holders")?;
        check_zone_exists(machine, self.zone)
    }
}

impl Restorable for WaitQueue {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        let lock = machine.locks.try_at(self.lock);
        ensure(
            lock.is_some_and(|lock| lock.queue.is_none()),
            "an existing lock without another queue",
        )
    }

    fn link(machine: &mut Machine, at: Ref<Self>) {
        machine.queues.attach_to_lock(at, &mut machine.locks);
    }
}

impl Restorable for Session {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)?;
        let connections = self.connections.as_ref();
        ensure(
            connections.is_none_or(|connections| connections.deadline() == self.deadline),
            "a deadline as its servers hold it up",
        )
    }
}

impl Restorable for KeyedRequest {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)
    }
}

impl Restorable for User {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)
    }
}

impl Restorable for Grant {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)?;
        check_ref_exists(machine, self.session(), "an existing session")?;
        check_ref_exists(machine, self.user, "an existing user")?;
        check_ref_exists(machine, self.request, "an existing request")
    }
}

impl Restorable for Hold {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_ref_exists(machine, Some(self.grant), "an existing grant")?;
        check_ref_exists(machine, Some(self.lock), "an existing lock")?;
        check_sharing(machine, self.lock, self.packed_mode, true)
    }
}

impl Restorable for QueueEntry {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        let ticket = machine.tickets.try_at(self.ticket);
        ensure(ticket.is_some(), "an existing ticket")?;
        let lock = machine.queues.try_at(self.queue).map(|queue| queue.lock);
        let lock = lock.ok_or("an existing queue")?;
        let offered = ticket.is_some_and(|ticket| ticket.offered);
        check_sharing(machine, lock, self.packed_mode, offered)
    }
}

impl Restorable for Ticket {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)?;
        check_ref_exists(machine, self.session(), "an existing session")?;
        check_ref_exists(machine, self.user(), "an existing user")?;
        check_ref_exists(machine, self.converted_grant(), "an existing grant")?;
        check_ref_exists(machine, self.keyed_request(), "an existing request")
    }
}
