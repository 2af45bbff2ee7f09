//! A machine that is restored in the middle of unfinished work (rule 42) goes on like the original.
//!
//! Servers seldom install a snapshot of such a slot, so the checkers make and restore their own. Equal
//! hashes of the state do not suffice, because they cover only what a snapshot contains.

use super::super::Violations;
use crate::run::coverage::{Mark, Marks};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use tenure_core::base::ids::{Seed, Slot};
use tenure_core::entry::Entry;
use tenure_core::machine::snapshot::{RestoreError, SnapshotRestorer};
use tenure_core::machine::{Limits, Machine, UnfinishedWork};

/// How many entries a restored machine applies.
const ENTRIES: u64 = 8;
/// The most restores for each kind of work in a run. Each one walks the whole state.
const RESTORES_MAX: usize = 8;

const PROPERTY: &str = "a restored machine finishes the work that was left";

#[derive(Debug)]
struct RestoredMachine {
    machine: Machine,
    slot: Slot,
}

/// At most one restored machine for each kind of work.
#[derive(Debug, Default)]
pub(super) struct RestoredMachines {
    running: BTreeMap<UnfinishedWork, RestoredMachine>,
    restores: BTreeMap<UnfinishedWork, usize>,
}

impl RestoredMachines {
    /// Applies the entry that `original` has applied last, and compares the results.
    pub(super) fn apply(&mut self, entry: &Entry, original: &Machine, errors: &mut Violations) {
        let slot = original.applied();
        self.running.retain(|work, restored| {
            let machine = &mut restored.machine;
            machine.apply(slot, entry, &mut Vec::new());
            let is_last = slot.get() >= restored.slot.get() + ENTRIES;
            let is_same = machine.digest() == original.digest()
                && machine.next_deadline() == original.next_deadline()
                && (!is_last || machine.state_hash() == original.state_hash());
            errors.check(is_same, PROPERTY, || {
                format!("{work:?} at slot {}: differs at slot {slot}", restored.slot)
            });
            !is_last
        });
    }

    /// Restores a snapshot of `original` for each kind of work that it has left.
    pub(super) fn add_if_unfinished(
        &mut self,
        original: &mut Machine,
        limits: Limits,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let slot = original.applied();
        for work in BTreeSet::from_iter(original.unfinished_work()) {
            let restores = self.restores.entry(work).or_default();
            if *restores == RESTORES_MAX || self.running.contains_key(&work) {
                continue;
            }
            *restores += 1;
            marks.hit(match work {
                UnfinishedWork::Queue => Mark::RestoredInQueue,
                UnfinishedWork::Session => Mark::RestoredInSessionEnd,
                UnfinishedWork::LimitReview => Mark::RestoredInReview,
                UnfinishedWork::TaintReview => Mark::RestoredInTaintReview,
                UnfinishedWork::DeviceSweep => Mark::RestoredInSweep,
                UnfinishedWork::ClaimRecheck => Mark::RestoredInRecheck,
            });
            match write_and_restore(original, limits) {
                Ok(machine) => {
                    self.running.insert(work, RestoredMachine { machine, slot });
                }
                Err(error) => errors.record(PROPERTY, format!("{work:?} at slot {slot}: {error}")),
            }
        }
    }
}

fn write_and_restore(machine: &mut Machine, limits: Limits) -> Result<Machine, RestoreError> {
    let mut chunks = Vec::new();
    let Ok((id, _)) = machine.write_snapshot(|_, chunk| {
        chunks.push(chunk.to_vec());
        Ok::<_, Infallible>(())
    });
    let mut restorer = SnapshotRestorer::new(id, limits, Seed::new(1));
    chunks
        .iter()
        .try_for_each(|chunk| restorer.read_chunk(chunk))?;
    restorer.finish()
}
