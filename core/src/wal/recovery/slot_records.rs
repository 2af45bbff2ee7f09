//! Picks the record that counts for each slot, which is not always the last one (rule 11).

use crate::base::hash::hash64;
use crate::base::ids::{Ballot, Slot};
use crate::entry::{self, Entry, LeadershipStart};
use crate::replica::durable_state::{RecoveredEntry, RecoveredState};
use crate::wal::damage::{DamageKind, LogDamage};
use crate::wal::record::{CheckedRecord, RecordKind};
use crate::wal::slices::to_u64;
use crate::wal::slot_index::is_superseding_ballot;
use crate::wal::superblock::Superblock;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use bytes::Bytes;
use core::mem;

#[derive(Debug)]
struct SlotRecord {
    ballot: Option<Ballot>,
    hash: u64,
    payload: Bytes,
    location: LogDamage,
}

impl SlotRecord {
    fn into_entry(self) -> Result<Entry, LogDamage> {
        Entry::parse(self.payload).map_err(|error| LogDamage {
            problem: DamageKind::Entry(error),
            ..self.location
        })
    }
}

/// The record that counts for each slot above the last hint. Lower slots stay in the log or in the
/// snapshot.
#[derive(Debug, Default)]
pub(super) struct SlotRecords {
    decided: Slot,
    undecided: BTreeMap<Slot, SlotRecord>,
    /// The last stop-sign that a hint covers.
    stop_sign: Option<SlotRecord>,
    /// The latest leader whose `LeaderStart` is in the log, decided or not.
    started: LeadershipStart,
    /// The highest ballot of all accepts, decided or not. It is also the ballot of the last accept,
    /// since none is accepted below the promise.
    followed: Option<Ballot>,
    /// The size of the entries above the snapshot, in bytes.
    bytes: u64,
}

impl SlotRecords {
    /// Starts above `floor`. Every slot up to there is decided, because a snapshot covers it.
    pub(super) fn above_floor(floor: Slot) -> Self {
        Self {
            decided: floor,
            ..Self::default()
        }
    }

    /// Adds a record. `location` is its position, in case its entry proves to be damaged.
    pub(super) fn add_record(
        &mut self,
        found: &CheckedRecord<'_>,
        location: LogDamage,
    ) -> Result<(), DamageKind> {
        match found.head.kind {
            RecordKind::Accepted => {
                self.insert_if_preferred(Some(found.head.ballot), found, location)
            }
            RecordKind::Decided => self.insert_if_preferred(None, found, location),
            RecordKind::DecidedHint => self.mark_decided_upto(found.head.slot),
            RecordKind::Seal | RecordKind::Pad => Ok(()),
        }
    }

    fn insert_if_preferred(
        &mut self,
        ballot: Option<Ballot>,
        found: &CheckedRecord<'_>,
        location: LogDamage,
    ) -> Result<(), DamageKind> {
        let slot = found.head.slot;
        self.followed = self.followed.max(ballot);
        let start = entry::peek_leader_start(found.payload, slot);
        self.started = self.started.max(start.unwrap_or_default());
        if slot <= self.decided {
            return Ok(());
        }
        self.bytes += to_u64(found.payload.len());
        let hash = hash64(found.payload);
        if let Some(known) = self.undecided.get(&slot) {
            if known.ballot == ballot && known.hash != hash {
                return Err(DamageKind::TwoValues {
                    ballot: ballot.unwrap_or(Ballot::ZERO),
                    expected: known.hash,
                    found: hash,
                });
            }
            if !is_superseding_ballot(ballot, known.ballot) {
                return Ok(());
            }
        }
        let winner = SlotRecord {
            ballot,
            hash,
            payload: Bytes::copy_from_slice(found.payload),
            location,
        };
        self.undecided.insert(slot, winner);
        Ok(())
    }

    /// Notes that every slot up to `upto` was decided with the value that the log holds for it.
    fn mark_decided_upto(&mut self, upto: Slot) -> Result<(), DamageKind> {
        if upto <= self.decided {
            return Ok(());
        }
        let held = to_u64(self.undecided.range(..=upto).count());
        if held != upto.get() - self.decided.get() {
            return Err(DamageKind::SlotMissing { upto });
        }
        let above = self.undecided.split_off(&upto.next());
        let mut covered = mem::replace(&mut self.undecided, above).into_values();
        let stop_sign = covered.rfind(|record| entry::is_stop_sign(&record.payload));
        self.stop_sign = stop_sign.or(self.stop_sign.take());
        self.decided = upto;
        Ok(())
    }

    /// What the log and its superblock remember.
    pub(super) fn finish(self, superblock: &Superblock) -> Result<RecoveredState, LogDamage> {
        let mut accepted = Vec::with_capacity(self.undecided.len());
        for (slot, winner) in self.undecided {
            accepted.push(RecoveredEntry {
                slot,
                ballot: winner.ballot,
                entry: winner.into_entry()?,
            });
        }
        Ok(RecoveredState {
            boot: superblock.boot,
            promised: superblock.promised,
            membership: superblock.membership.clone(),
            decided: self.decided,
            stop_sign: self.stop_sign.map(SlotRecord::into_entry).transpose()?,
            accepted,
            started: self.started,
            followed: self.followed,
            bytes: self.bytes,
        })
    }
}
