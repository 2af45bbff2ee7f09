//! Promises and accepts: Paxos Made Simple, §2.2, phases 1b and 2b.
//!
//! The superblock alone holds the promise. It is durable there before any record of its ballot is
//! written (rule 3), so no durable record carries a higher ballot.

use super::durable_state::Record;
use super::log::{MemoryLog, OpenSlot};
use super::message::{AcceptedReport, Message};
use super::promise_quorum::PromisePart;
use super::{DurabilityBarrier, Effect, Replica, Role};
use crate::base::ids::{Ballot, Epoch, NodeId, RecordNo, Slot};
use crate::base::limits::RANK_DELAY;
use crate::base::time::HostTime;
use crate::config::Membership;
use crate::entry::Entry;
use alloc::vec::Vec;

pub(super) mod deferral;
pub(super) mod deferred_sync;
pub(super) mod durable_slot;
pub(super) mod serial_load;

/// How many slots may be decided before the log gets a hint of it. A restart reads at most this
/// many decided slots as undecided. A hint in every record would cost 8 bytes a slot. The log also
/// gets a hint before an acknowledgement that relies on decided slots, and after a change of rights.
/// After a received snapshot a hint counts only together with that snapshot.
pub(super) const HINT_SLOTS: u64 = 256;

/// Size of the first part of a promise. On a link of 1 Mbit/s it arrives within the 150 ms that
/// voters wait. Each later part may be half as long again, since the candidate waits twice as long
/// for it.
const FIRST_PART_BYTES: usize = 16 << 10;

/// The part of a promise that was sent last.
#[derive(Clone, Copy, Debug)]
struct SentPromisePart {
    ballot: Ballot,
    first: Slot,
    bytes_max: usize,
}

/// The fields of an `Accept` message without its entries.
#[derive(Clone, Copy, Debug)]
pub(super) struct AcceptHeader {
    pub(super) ballot: Ballot,
    pub(super) base: Slot,
    pub(super) first: Slot,
    pub(super) commit: Slot,
}

/// The slot up to which the log is accepted under one ballot, without a gap above its base.
#[derive(Clone, Copy, Debug, Default)]
struct AcceptFrontier {
    ballot: Ballot,
    base: Slot,
    upto: Slot,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Acceptor {
    promised: Ballot,
    durable: Ballot,
    frontier: AcceptFrontier,
    /// The last record that an `Accepted` message may rely on.
    record: RecordNo,
    /// The highest ballot of this epoch that this server heard of. A new ballot must be above it.
    seen: Ballot,
    epoch: Epoch,
    nacked: Option<(Slot, HostTime)>,
    last_part: Option<SentPromisePart>,
    /// The slot of the last `DecidedHint` written since the start.
    hinted: Slot,
}

impl Acceptor {
    pub(super) fn new(promised: Ballot, epoch: Epoch) -> Self {
        Self {
            epoch,
            promised,
            durable: promised,
            seen: promised,
            ..Self::default()
        }
    }

    pub(super) const fn promised(&self) -> Ballot {
        self.promised
    }

    pub(super) fn highest_seen_ballot(&self) -> Ballot {
        self.seen.max(self.promised)
    }

    /// Remembers a ballot that a new one must exceed. Ballots of later epochs are ignored.
    pub(super) fn observe_ballot(&mut self, ballot: Ballot) {
        if ballot.epoch <= self.epoch {
            self.seen = self.seen.max(ballot);
        }
    }

    pub(super) const fn set_epoch(&mut self, epoch: Epoch) {
        self.epoch = epoch;
    }

    pub(super) fn on_record_appended(&mut self, record: RecordNo) {
        self.record = self.record.max(record);
    }

    /// Whether a superblock write is under way; the next one waits for it (rule 4).
    pub(super) fn is_writing_superblock(&self) -> bool {
        self.durable != self.promised
    }

    /// The maximum size of the part of a promise that begins at `first`. A part that is requested
    /// again keeps its size.
    fn next_promise_part_size(&mut self, ballot: Ballot, first: Slot) -> usize {
        let before = self.last_part.filter(|part| part.ballot == ballot);
        let bytes_max = before.map_or(FIRST_PART_BYTES, |part| {
            let is_next = first > part.first;
            let more = if is_next { part.bytes_max / 2 } else { 0 };
            part.bytes_max.saturating_add(more)
        });
        self.last_part = Some(SentPromisePart {
            ballot,
            first,
            bytes_max,
        });
        bytes_max
    }

    /// Promises `ballot`, which closes every lower one. The promise is durable once the host has
    /// done [`Effect::Promise`].
    pub(super) fn promise(&mut self, ballot: Ballot, out: &mut Vec<Effect>) {
        assert!(ballot > self.promised, "promises only grow");
        assert!(
            !self.is_writing_superblock(),
            "one superblock write at a time"
        );
        self.promised = ballot;
        let membership = None;
        out.push(Effect::Promise { ballot, membership });
    }

    /// Closes every ballot of the epochs before `next`.
    pub(super) fn begin_epoch(&mut self, next: &Membership, out: &mut Vec<Effect>) {
        let ballot = Ballot::epoch_floor(next.epoch());
        assert!(ballot > self.promised, "epochs go forward");
        assert!(
            !self.is_writing_superblock(),
            "one superblock write at a time"
        );
        self.promised = ballot;
        let membership = Some(next.clone());
        out.push(Effect::Promise { ballot, membership });
    }

    pub(super) fn audit(&self, log: &MemoryLog) -> Result<(), &'static str> {
        if self.durable > self.promised {
            return Err("a promise is durable that was not made");
        }
        if log
            .open_slots()
            .any(|(_, open)| open.ballot > Some(self.durable))
        {
            return Err("something is accepted above the durable promise");
        }
        Ok(())
    }
}

impl Replica {
    /// Handles the host's report that the superblock with this promise is durable.
    pub fn on_promise_durable(&mut self, now: HostTime, ballot: Ballot, out: &mut Vec<Effect>) {
        self.now = self.now.max(now);
        assert!(
            ballot == self.acceptor.promised,
            "the promise that was asked for is durable"
        );
        self.acceptor.durable = ballot;
        if self.epoch_change.is_beginning() {
            return self.on_epoch_durable(out);
        }
        if let Role::Preparing(preparing) = &self.role
            && preparing.ballot() == ballot
        {
            if !self.is_between_epochs() {
                self.begin_prepare_phase(out);
            }
        } else if ballot.node != self.config.me() {
            self.election.delay_candidacy_after_promise(self.now);
            // The ballot's leader may have sent accepts before they could be written here.
            self.send_nack(ballot.node, ballot, self.log.decided().next(), out);
        }
    }

    pub(super) fn on_prepare(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        first: Option<Slot>,
        goes_on: bool,
        out: &mut Vec<Effect>,
    ) {
        // A message of a later epoch starts catching up, never a promise (rule 28).
        let is_ours = ballot.node == from && ballot.epoch == self.config.epoch();
        if !is_ours || self.is_between_epochs() || !self.config.is_voter(self.config.me()) {
            return;
        }
        self.acceptor.observe_ballot(ballot);
        if ballot < self.acceptor.promised {
            return self.send_nack(from, ballot, self.log.decided().next(), out);
        }
        let is_new = ballot > self.acceptor.promised;
        if self.acceptor.is_writing_superblock() {
            return; // it asks again (rule 4), or is answered when the promise is durable
        }
        if is_new {
            self.acceptor.promise(ballot, out);
            self.become_follower(out);
        }
        if is_new || goes_on {
            self.election.delay_candidacy_after_promise(self.now);
            if matches!(self.role, Role::Polling(_)) {
                self.become_follower(out);
            }
        }
        if let Some(first) = first {
            let bytes_max = self.acceptor.next_promise_part_size(ballot, first);
            let bytes_max = bytes_max.min(self.bounds.batch_bytes);
            let message = self
                .build_promise_part(first, bytes_max)
                .into_message(ballot);
            out.push(Effect::Send {
                to: from,
                message,
                until: DurabilityBarrier::Promise(ballot),
            });
        }
    }

    /// Builds a part of a promise (phase 1b) that begins at slot `from` and fits a frame. The
    /// candidate then asks for the next part. Each part covers all slots of its range, so it stays
    /// valid if slots are decided between two parts. Decided slots are not reported (rule 2).
    pub(super) fn build_promise_part(&self, from: Slot, bytes_max: usize) -> PromisePart {
        let first = from.max(self.log.decided().next());
        let mut reports = Vec::new();
        let mut bytes = 0;
        let mut next = None;
        for (slot, open) in self.log.open_slots_from(first) {
            bytes += open.entry.bytes().len();
            if bytes > bytes_max && !reports.is_empty() {
                next = Some(slot);
                break;
            }
            // A decided entry outranks anything else that was accepted for its slot.
            let ballot = open.ballot.unwrap_or(self.acceptor.promised);
            reports.push(AcceptedReport {
                slot,
                ballot,
                entry: open.entry.clone(),
            });
        }
        PromisePart {
            first,
            next,
            decided: self.log.decided(),
            observed: self.election.reportable_time(),
            started: self.log.latest_leader_start(),
            reports,
        }
    }

    pub(super) fn on_accept(
        &mut self,
        from: NodeId,
        accept: AcceptHeader,
        entries: Vec<Entry>,
        out: &mut Vec<Effect>,
    ) {
        let ballot = accept.ballot;
        if ballot.epoch > self.config.epoch() {
            self.catchup.on_peer_decided(from, accept.commit);
        }
        let is_ours = ballot.node == from && ballot.epoch == self.config.epoch();
        if !is_ours || self.is_between_epochs() {
            return;
        }
        self.acceptor.observe_ballot(ballot);
        if ballot < self.acceptor.promised {
            return self.send_nack(from, ballot, self.log.decided().next(), out);
        }
        if !self.ensure_promised(ballot, out) {
            return; // this server asks for it again once the promise is durable
        }
        self.catchup.on_peer_decided(from, accept.commit);
        if self.is_disk_full() {
            return; // as if it were lost: it comes again once there is room
        }
        self.update_accept_frontier(ballot, accept.base, out);
        let upto_before = self.acceptor.frontier.upto;
        if accept.first > upto_before.next() {
            // A full log makes room first, or it would drop the entries that it asks for.
            if !self.can_open_slot(upto_before.next()) {
                self.decide_upto(accept.commit, ballot);
            }
            return self.send_nack(from, ballot, upto_before.next(), out);
        }
        let is_empty = entries.is_empty();
        if !self.accept_entries(accept, entries, out) {
            return;
        }
        self.decide_upto(accept.commit, ballot);
        // A leader that no longer has the entries from `first` in memory sends none, and waits until it learns
        // that this server has them.
        let is_leader_outdated = accept.first <= self.acceptor.frontier.upto;
        if !is_empty || is_leader_outdated {
            self.send_accepted(out);
        }
    }

    /// Promises the ballot of an accept that this server never saw a `Prepare` for. Returns whether
    /// the promise is durable.
    fn ensure_promised(&mut self, ballot: Ballot, out: &mut Vec<Effect>) -> bool {
        if ballot > self.acceptor.promised && !self.acceptor.is_writing_superblock() {
            self.acceptor.promise(ballot, out);
            self.become_follower(out);
        }
        ballot == self.acceptor.durable
    }

    /// Starts or moves the frontier. Decided slots count as accepted at any ballot (rule 2), and so
    /// does what was recovered from the log under the same ballot.
    ///
    /// An acknowledgement may rely on decided slots, so the log must record how far it is decided.
    /// Otherwise the server would seem to have lost them after a restart.
    fn update_accept_frontier(&mut self, ballot: Ballot, base: Slot, out: &mut Vec<Effect>) {
        if self.acceptor.frontier.ballot != ballot {
            self.acceptor.frontier = AcceptFrontier {
                ballot,
                base,
                upto: base,
            };
        }
        if self.acceptor.frontier.upto < self.log.decided() {
            self.append_decided_hint(out);
        }
        let frontier = &mut self.acceptor.frontier;
        frontier.upto = frontier.upto.max(self.log.decided());
        while self.log.has_value_of_ballot(frontier.upto.next(), ballot) {
            frontier.upto = frontier.upto.next();
        }
    }

    /// Accepts the new entries in order. Returns false if the ballot has two values for a slot, or
    /// if its leader was replaced.
    fn accept_entries(
        &mut self,
        accept: AcceptHeader,
        entries: Vec<Entry>,
        out: &mut Vec<Effect>,
    ) -> bool {
        let mut slot = accept.first;
        for entry in entries {
            if !has_no_misplaced_stop_sign(accept.ballot, slot, &entry) {
                return false;
            }
            if self.conflicts_with_decided(slot, &entry) {
                // A later ballot chose another value, and this server learned it without having
                // promised that ballot. The sender no longer leads and gets no answer.
                return false;
            }
            if slot > self.acceptor.frontier.upto {
                if !self.can_open_slot(slot) {
                    break; // the leader sends it again when a lower slot is decided
                }
                self.count_entry_for_deferral(slot, accept.commit);
                self.accept_entry(accept.ballot, accept.base, slot, entry, out);
                self.acceptor.frontier.upto = slot;
            } else if self.has_conflicting_entry(accept.ballot, slot, &entry) {
                out.push(Effect::ConflictingValues {
                    slot,
                    ballot: accept.ballot,
                });
                return false;
            }
            slot = slot.next();
        }
        true
    }

    /// Whether `slot` may be open. A slot that is open already takes no more room. The first
    /// undecided slot is always taken: otherwise the entries that several leaders left open could
    /// fill the log and stop every later leader.
    fn can_open_slot(&self, slot: Slot) -> bool {
        slot == self.log.decided().next()
            || self.log.open_slot(slot).is_some()
            || self.log.open_slot_count() < 2 * self.bounds.open_slots
    }

    /// Accepts an entry (phase 2b). The caller has checked the promise, and that no slot is missing
    /// before `slot`.
    pub(super) fn accept_entry(
        &mut self,
        ballot: Ballot,
        base: Slot,
        slot: Slot,
        entry: Entry,
        out: &mut Vec<Effect>,
    ) -> RecordNo {
        assert!(
            ballot == self.acceptor.durable,
            "the promise is durable before its first accept"
        );
        assert!(slot > base, "nothing is proposed at or below the base");
        if self.log.decided().get() >= self.acceptor.hinted.get() + HINT_SLOTS {
            self.append_decided_hint(out);
        }
        let record = Record::Accepted {
            ballot,
            base,
            slot,
            entry: entry.clone(),
        };
        let record = self.append_record(record, out);
        self.acceptor.on_record_appended(record);
        self.election.on_entry_accepted(ballot, entry.stamp());
        let ballot = Some(ballot);
        self.log.accept(slot, OpenSlot { ballot, entry });
        record
    }

    /// Records in the log how far it is decided. A restart votes from there, and acknowledgements
    /// that rely on decided slots survive it.
    fn append_decided_hint(&mut self, out: &mut Vec<Effect>) {
        let upto = self.log.decided();
        if upto > self.acceptor.hinted {
            self.acceptor.hinted = upto;
            let record = self.append_record(Record::DecidedHint { upto }, out);
            self.acceptor.on_record_appended(record);
        }
    }

    /// Makes a restart read as decided what is decided at present, unless the disk is full.
    pub fn persist_decided_slot(&mut self, out: &mut Vec<Effect>) {
        if !self.is_disk_full() {
            self.append_decided_hint(out);
        }
    }

    fn has_conflicting_entry(&self, ballot: Ballot, slot: Slot, entry: &Entry) -> bool {
        let open = self.log.open_slot(slot);
        let held = open.filter(|open| open.ballot == Some(ballot));
        held.is_some_and(|held| held.entry.hash() != entry.hash())
    }

    fn conflicts_with_decided(&self, slot: Slot, entry: &Entry) -> bool {
        let known_open = self
            .log
            .open_slot(slot)
            .filter(|open| open.ballot.is_none());
        let known = known_open
            .map(|open| &open.entry)
            .or_else(|| self.log.decided_entry(slot));
        known.is_some_and(|known| known.hash() != entry.hash())
    }

    pub(super) fn send_accepted(&mut self, out: &mut Vec<Effect>) {
        let AcceptFrontier { ballot, upto, .. } = self.acceptor.frontier;
        if ballot == self.acceptor.promised && ballot.node != self.config.me() {
            let until = DurabilityBarrier::Record(self.acceptor.record);
            let message = Message::Accepted { ballot, upto };
            out.push(Effect::Send {
                to: ballot.node,
                message,
                until,
            });
        }
    }

    /// Acknowledges again after catching up, which may have moved the frontier. The leader waits
    /// for that.
    pub(super) fn send_accepted_after_catch_up(&mut self, out: &mut Vec<Effect>) {
        let AcceptFrontier { ballot, base, .. } = self.acceptor.frontier;
        let is_ours = ballot == self.acceptor.durable && ballot != Ballot::ZERO;
        if is_ours && !self.is_between_epochs() {
            self.update_accept_frontier(ballot, base, out);
            self.send_accepted(out);
        }
    }

    /// Refuses an accept or a prepare. It sends the same refusal only once per `RANK_DELAY`, since
    /// one lost frame causes many gaps.
    fn send_nack(&mut self, to: NodeId, ballot: Ballot, missing: Slot, out: &mut Vec<Effect>) {
        let promised = self.acceptor.promised;
        let recent = self.acceptor.nacked.is_some_and(|(slot, at)| {
            slot == missing && ballot == promised && self.now.since(at) < RANK_DELAY
        });
        if !recent && to != self.config.me() {
            self.acceptor.nacked = Some((missing, self.now));
            let message = Message::Nack {
                ballot,
                promised,
                first_missing: missing,
            };
            out.push(Effect::Send {
                to,
                message,
                until: DurabilityBarrier::Promise(promised),
            });
        }
    }
}

/// Whether the entry is no stop-sign, or one that ends this ballot's epoch at this slot. Any other
/// stop-sign is a bug of its leader that no restart would repair.
fn has_no_misplaced_stop_sign(ballot: Ballot, slot: Slot, entry: &Entry) -> bool {
    let next = entry.next_membership();
    next.is_none_or(|next| next.base() == slot && next.epoch() == ballot.epoch.next())
}

#[cfg(test)]
mod tests;
