//! Writes, reads and refusals agree with the metadata of each lock: its version, and the
//! lowest fence that it accepts.

use super::super::Violations;
use super::LogReplay;
use crate::run::coverage::{Mark, Marks};
use std::collections::BTreeMap;
use tenure_core::base::ids::{Fence, Slot, Version, ZoneId};
use tenure_core::protocol::answer::Refusal;
use tenure_core::protocol::command::{Command, Operation, Write};
use tenure_core::protocol::key::Key;
use tenure_core::query::LockView;

/// The versions written on a lock, each with the slot of its entry.
type MetadataWrites = Vec<(Slot, Version)>;

/// All metadata and fence limits of locks.
#[derive(Debug, Default)]
pub(super) struct MetadataLedger(BTreeMap<(ZoneId, Key), MetadataWrites>, MinFences);

/// The lowest fence that each lock still accepts.
type MinFences = BTreeMap<(ZoneId, Key), Fence>;

impl MetadataLedger {
    pub(super) fn latest(&self, zone: ZoneId, key: &Key) -> Version {
        let all = self.0.get(&(zone, key.clone()));
        let last = all.and_then(|all| all.last());
        last.map_or(Version::default(), |(_, version)| *version)
    }

    pub(super) fn record(&mut self, slot: Slot, zone: ZoneId, key: &Key, version: Version) {
        let all = self.0.entry((zone, key.clone())).or_default();
        all.push((slot, version));
    }

    fn min_fence(&self, zone: ZoneId, key: &Key) -> Fence {
        let gate = self.1.get(&(zone, key.clone()));
        gate.copied().unwrap_or_default()
    }

    fn version_at(&self, slot: Slot, zone: ZoneId, key: &Key) -> Version {
        let all = self.0.get(&(zone, key.clone())).map_or(&[][..], |all| all);
        let known = all.partition_point(|(when, ..)| *when <= slot);
        known
            .checked_sub(1)
            .map_or(Version::default(), |last| all[last].1)
    }
}

impl LogReplay {
    /// A client wrote metadata on a lock.
    pub(super) fn on_metadata_written(
        &mut self,
        command: &Command,
        write: &Write,
        version: Version,
        errors: &mut Violations,
    ) {
        let zone = command.zone;
        let slot = self.applied_slot().next();
        let before = self.metadata.latest(zone, &write.key);
        let follows = write.expect.is_none_or(|expect| expect == before);
        errors.check(
            follows && version > before,
            "a write follows what its writer saw",
            || format!("{write:?} made {version} of {before}"),
        );
        let has_it = |fence| self.locks.live_grant(zone, fence).is_some();
        errors.check(
            write.fence.is_none_or(has_it),
            "only the holder writes with its token",
            || format!("{write:?}"),
        );
        errors.check(
            write.key.path_prefix().is_none(),
            "no plain write changes the taints of a prefix",
            || format!("{write:?}"),
        );
        self.metadata.record(slot, zone, &write.key, version);
    }

    /// A lock's lowest accepted fence was raised, or removed.
    pub(super) fn on_min_fence_changed(
        &mut self,
        zone: ZoneId,
        key: &Key,
        fence: Option<Fence>,
        gate: Fence,
        errors: &mut Violations,
    ) {
        let before = self.metadata.min_fence(zone, key);
        let is_right = gate == fence.unwrap_or_default() && fence.is_none_or(|_| gate >= before);
        errors.check(is_right, "no fence passes after a higher one", || {
            format!("{key}: {fence:?} made it {gate}, after {before}")
        });
        self.metadata.1.insert((zone, key.clone()), gate);
    }

    /// A claim or a write was refused because of what is written on a lock.
    pub(super) fn check_metadata_refusal(
        &mut self,
        command: &Command,
        refusal: &Refusal,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        if !self.dedup.is_first_refusal(command) {
            return;
        }
        let is_valid = match (refusal, &command.operation) {
            (Refusal::Tainted { .. }, Operation::Acquire(acquire)) => {
                marks.hit(Mark::Tainted);
                marks.hit_if(
                    self.is_stopped_by_prefix(command.zone, acquire),
                    Mark::PrefixTainted,
                );
                self.has_tainted_lock(command.zone, acquire) && !self.has_enough_candidates(command)
            }
            (Refusal::Tainted { .. }, Operation::Transfer { to, .. }) => {
                marks.hit(Mark::TransferTainted);
                self.is_ticket_tainted(*to) || self.may_have_joined_tainted_device(*to)
            }
            (Refusal::Invalid { .. }, Operation::Write(write)) => {
                marks.hit(Mark::PrefixWriteRefused);
                write.key.path_prefix().is_some()
            }
            (Refusal::VersionMoved { now }, Operation::Write(write)) => {
                marks.hit(Mark::VersionMoved);
                let last = self.metadata.latest(command.zone, &write.key);
                *now == last && write.expect.is_some_and(|expect| expect != last)
            }
            (Refusal::FenceBehind { gate }, Operation::Pass { key, fence }) => {
                marks.hit(Mark::LateAtTheGate);
                let last = self.metadata.min_fence(command.zone, key);
                *gate == last && fence.is_some_and(|fence| fence < last)
            }
            _ => false,
        };
        errors.check(is_valid, "no refusal without its reason", || {
            format!("{command:?}: {refusal:?}")
        });
    }

    /// A client read a lock at this position of the log.
    pub fn check_metadata_read(
        &self,
        slot: Slot,
        zone: ZoneId,
        view: &LockView,
        errors: &mut Violations,
    ) {
        let written = self.metadata.version_at(slot, zone, &view.key);
        let metadata = view.card.as_ref();
        let reported = metadata.map_or(Version::default(), |metadata| metadata.version);
        errors.check(
            reported == written,
            "a read tells what the log says",
            || {
                format!(
                    "{:?} at {slot}: told {metadata:?}, the log has {written}",
                    view.key
                )
            },
        );
    }
}
