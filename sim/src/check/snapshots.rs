//! Compares snapshots of servers with those that the checkers make of the chosen log (rule 5).

use super::Violations;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Slot, SnapshotId};
use tenure_core::machine::snapshot::SnapshotSlice;
use tenure_core::machine::{Machine, StateScope};

/// The expected snapshot of each slot.
#[derive(Debug, Default)]
pub struct SnapshotChecker {
    /// The expected snapshots, with the hash of the state of the checkers' machine. None for a
    /// snapshot that was made late.
    expected: BTreeMap<Slot, (SnapshotId, Option<u64>)>,
}

impl SnapshotChecker {
    /// A snapshot is due by the checkers' machine.
    pub fn record_expected_snapshot(&mut self, machine: &mut Machine) {
        machine.begin_snapshot();
        loop {
            match machine.write_snapshot_slice(usize::MAX) {
                Some(SnapshotSlice::Done { id, .. }) => {
                    self.expected
                        .insert(id.slot, (id, Some(machine.state_hash())));
                    return;
                }
                Some(SnapshotSlice::More | SnapshotSlice::Chunk { .. }) => {}
                None => return,
            }
        }
    }

    /// A server finished or received a snapshot. If an attempt was given up, the next one may be at
    /// any slot, and equals all others of that slot.
    pub fn on_completed(
        &mut self,
        server: usize,
        id: SnapshotId,
        is_unplanned: bool,
        errors: &mut Violations,
    ) {
        if is_unplanned {
            self.expected.entry(id.slot).or_insert((id, None));
        }
        let known = self.expected.get(&id.slot).map(|(known, _)| *known);
        errors.check(known == Some(id), "equal logs give equal snapshots", || {
            format!("server {} has {id}, it should be {known:?}", server + 1)
        });
    }

    /// A server installed a snapshot.
    pub fn on_installed(
        &mut self,
        server: usize,
        id: SnapshotId,
        machine: &Machine,
        errors: &mut Violations,
    ) {
        self.on_completed(server, id, false, errors);
        let known = self.expected.get(&id.slot).and_then(|(_, hash)| *hash);
        let is_same = machine.applied() != id.slot
            || machine.scope() == StateScope::Witness
            || known.is_none_or(|known| known == machine.state_hash());
        errors.check(
            is_same,
            "an installed machine equals a replayed one",
            || format!("server {} from {id}", server + 1),
        );
    }
}
