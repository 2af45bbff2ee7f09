//! The log in memory: accepted and decided entries.
//!
//! ```text
//!  1 ........... first ............. decided | decided+1 ............ last
//!  on disk only   the window: decided         open: accepted, and perhaps not chosen
//! kept for followers that lag
//! ```

use super::durable_state::RecoveredEntry;
use super::queue_usage::QueueUsage;
use crate::base::ids::{Ballot, Slot};
use crate::base::limits::{WINDOW_BYTES_MAX, WINDOW_SLOTS_MAX};
use crate::config::Membership;
use crate::entry::{Entry, EntryKind, LeadershipStart};
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

/// A value accepted for a slot above `decided`.
#[derive(Clone, Debug)]
pub(super) struct OpenSlot {
    /// The ballot. `None` if the value is known to be decided and an earlier slot is missing.
    pub(super) ballot: Option<Ballot>,
    pub(super) entry: Entry,
}

/// Limits for the decided entries that stay in memory for followers that lag a little.
#[derive(Clone, Copy, Debug)]
pub struct LogWindow {
    /// The largest number of entries.
    pub slots_max: usize,
    /// The largest total size of the entries in bytes.
    pub bytes_max: usize,
}

impl Default for LogWindow {
    fn default() -> Self {
        Self {
            slots_max: WINDOW_SLOTS_MAX,
            bytes_max: WINDOW_BYTES_MAX,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct MemoryLog {
    decided: Slot,
    bounds: LogWindow,
    window: VecDeque<Entry>,
    window_bytes: usize,
    open: BTreeMap<Slot, OpenSlot>,
    /// The last decided stop-sign, until [`Self::take_stop_sign`] takes it.
    stop: Option<Entry>,
    /// The latest leader whose `LeaderStart` was ever in this log.
    started: LeadershipStart,
}

impl MemoryLog {
    /// Creates the log from what the disk remembers. Of an epoch before that of `membership`,
    /// everything up to its stop-sign is decided, and everything above it is void (rules 28 and
    /// 29).
    pub(super) fn new(
        membership: &Membership,
        decided: Slot,
        stop_sign: Option<Entry>,
        recovered: Vec<RecoveredEntry>,
    ) -> Self {
        let mut log = Self {
            decided,
            stop: stop_sign,
            ..Self::default()
        };
        for found in recovered.into_iter().filter(|found| found.slot > decided) {
            let slot = found.slot;
            let ballot = found.ballot;
            let entry = found.entry;
            let is_old = ballot.is_some_and(|ballot| ballot.epoch < membership.epoch());
            if is_old && slot > membership.base() {
                continue;
            }
            let ballot = ballot.filter(|_| !is_old);
            log.record_leader_start(entry.leader_start_at(slot));
            log.open.insert(slot, OpenSlot { ballot, entry });
        }
        log.advance_decided();
        log
    }

    pub(super) fn set_window_limits(&mut self, bounds: LogWindow) {
        self.bounds = bounds;
        self.trim_decided_window();
    }

    /// Removes the oldest decided entries from memory when there are too many.
    fn trim_decided_window(&mut self) {
        let LogWindow {
            slots_max,
            bytes_max,
        } = self.bounds;
        while self.window.len() > slots_max || self.window_bytes > bytes_max {
            let gone = self.window.pop_front();
            self.window_bytes -= gone.map_or(0, |entry| entry.bytes().len());
        }
    }

    pub(super) const fn decided(&self) -> Slot {
        self.decided
    }

    pub(super) fn last_accepted_slot(&self) -> Slot {
        self.open
            .last_key_value()
            .map_or(self.decided, |(slot, _)| *slot)
    }

    pub(super) fn open_slot(&self, slot: Slot) -> Option<&OpenSlot> {
        self.open.get(&slot)
    }

    pub(super) fn open_slot_count(&self) -> usize {
        self.open.len()
    }

    /// The number and the bytes of decided entries in memory, with their limits.
    pub(super) fn window_usage(&self) -> (QueueUsage, QueueUsage) {
        let slots = self.window.len();
        let bytes = self.window_bytes;
        (
            QueueUsage::new("decided slots in memory", slots, self.bounds.slots_max),
            QueueUsage::new("decided bytes in memory", bytes, self.bounds.bytes_max),
        )
    }

    pub(super) fn open_slots(&self) -> impl Iterator<Item = (Slot, &OpenSlot)> {
        self.open.iter().map(|(slot, open)| (*slot, open))
    }

    pub(super) fn open_slots_from(&self, first: Slot) -> impl Iterator<Item = (Slot, &OpenSlot)> {
        self.open.range(first..).map(|(slot, open)| (*slot, open))
    }

    pub(super) fn accept(&mut self, slot: Slot, open: OpenSlot) {
        assert!(slot > self.decided, "a decided slot has its value");
        if let Some(before) = self.open.get(&slot) {
            assert!(
                before
                    .ballot
                    .is_some_and(|ballot| Some(ballot) < open.ballot)
                    || before.entry.hash() == open.entry.hash(),
                "a slot keeps its value within a ballot, and once it is decided"
            );
            assert!(
                before.ballot <= open.ballot,
                "ballots of a slot do not go back"
            );
            if before.ballot.is_none() {
                return; // its value is decided, and reported as such
            }
        }
        self.record_leader_start(open.entry.leader_start_at(slot));
        self.open.insert(slot, open);
    }

    /// The latest leader whose `LeaderStart` this server knows from a log.
    pub(super) const fn latest_leader_start(&self) -> LeadershipStart {
        self.started
    }

    /// Notes the start of a leader in this log or in one that it continues.
    pub(super) fn record_leader_start(&mut self, start: Option<LeadershipStart>) {
        self.started = self.started.max(start.unwrap_or_default());
    }

    /// Whether `slot` holds the value that the leader of `ballot` proposes for it.
    pub(super) fn has_value_of_ballot(&self, slot: Slot, ballot: Ballot) -> bool {
        self.open
            .get(&slot)
            .is_some_and(|open| open.ballot.is_none_or(|held| held == ballot))
    }

    /// Moves the decided prefix over entries that are known to be decided.
    pub(super) fn advance_decided(&mut self) {
        while let Some(open) = self.open.get(&self.decided.next())
            && open.ballot.is_none()
        {
            let entry = open.entry.clone();
            self.decide_next(entry);
        }
    }

    /// Decides the next slot with the value `entry`.
    pub(super) fn decide_next(&mut self, entry: Entry) {
        self.decided = self.decided.next();
        self.open.remove(&self.decided);
        if entry.kind() == EntryKind::Stop {
            self.stop = Some(entry.clone());
        }
        self.record_leader_start(entry.leader_start_at(self.decided));
        self.window_bytes += entry.bytes().len();
        self.window.push_back(entry);
        self.trim_decided_window();
    }

    /// Jumps to `slot`, because a snapshot covers everything up to it. What this server had
    /// accepted there no longer counts (rule 2).
    pub(super) fn skip_to_snapshot(&mut self, slot: Slot) {
        assert!(slot > self.decided, "decided never goes back");
        self.decided = slot;
        self.open = self.open.split_off(&slot.next());
        self.window.clear();
        self.window_bytes = 0;
        self.advance_decided();
    }

    /// Takes the last stop-sign that was decided since the previous call.
    pub(super) fn take_stop_sign(&mut self) -> Option<Entry> {
        self.stop.take()
    }

    /// Drops undecided entries, because the epoch is over and they can never be decided.
    pub(super) fn drop_undecided(&mut self) {
        self.open.retain(|_, open| open.ballot.is_none());
    }

    /// Drops accepted entries above `last`. A quorum of promises proved that they were not chosen.
    pub(super) fn drop_accepted_above(&mut self, last: Slot) {
        self.open
            .retain(|slot, open| *slot <= last || open.ballot.is_none());
    }

    /// Decides the entries up to `commit` that were accepted under `ballot`.
    ///
    /// A leader's commit slot covers its own proposals only. An entry accepted under an older
    /// ballot may have another value.
    pub(super) fn decide_upto(&mut self, commit: Slot, ballot: Ballot) {
        while self.decided < commit
            && self.stop.is_none()
            && self.has_value_of_ballot(self.decided.next(), ballot)
        {
            let Some(open) = self.open.remove(&self.decided.next()) else {
                return;
            };
            self.decide_next(open.entry);
        }
        self.advance_decided();
    }

    /// The first decided slot in memory.
    fn first_retained_slot(&self) -> Slot {
        let count = u64::try_from(self.window.len()).unwrap_or(u64::MAX);
        Slot::new(self.decided.get().saturating_sub(count).saturating_add(1))
    }

    pub(super) fn decided_entry(&self, slot: Slot) -> Option<&Entry> {
        let index = slot.get().checked_sub(self.first_retained_slot().get())?;
        self.window.get(usize::try_from(index).ok()?)
    }

    /// The value that this server would send for `slot` as a leader.
    pub(super) fn entry(&self, slot: Slot) -> Option<&Entry> {
        self.open
            .get(&slot)
            .map(|open| &open.entry)
            .or_else(|| self.decided_entry(slot))
    }

    /// Consecutive decided entries from `from` on, of at most `bytes_max` bytes, but at least one.
    pub(super) fn decided_entries_from(&self, from: Slot, bytes_max: usize) -> Vec<Entry> {
        let mut entries = Vec::new();
        let mut slot = from;
        let mut bytes = 0;
        while let Some(entry) = self.decided_entry(slot) {
            bytes += entry.bytes().len();
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(entry.clone());
            slot = slot.next();
        }
        entries
    }

    pub(super) fn audit(&self) -> Result<(), &'static str> {
        let first_open = self.open.first_key_value().map(|(slot, _)| *slot);
        if first_open.is_some_and(|slot| slot <= self.decided) {
            return Err("an open slot is decided");
        }
        let bytes: usize = self.window.iter().map(|entry| entry.bytes().len()).sum();
        if bytes != self.window_bytes {
            return Err("the window's bytes are miscounted");
        }
        Ok(())
    }
}
