//! Fetches decided entries that this server missed, and sends them to peers that missed them.

use super::durable_state::Record;
use super::message::Message;
use super::{Effect, Replica};
use crate::base::ids::{Ballot, NodeId, Slot};
use crate::base::limits::PING_INTERVAL;
use crate::base::time::HostTime;
use crate::entry::Entry;
use alloc::vec::Vec;
use core::time::Duration;

/// How long the log is behind before this server asks a peer. Usually the missing entries are
/// already on their way.
const CATCH_UP_DELAY: Duration = PING_INTERVAL;

#[derive(Clone, Debug, Default)]
pub(super) struct CatchUp {
    /// The highest slot that a server reported as decided, and that server.
    known: Slot,
    source: Option<NodeId>,
    /// A server that is no peer in the known configuration, and last reported more decided slots
    /// than this one has.
    unknown_peer: Option<NodeId>,
    /// How far the log was decided at the last check, and since when.
    decided: Slot,
    since: HostTime,
}

impl CatchUp {
    pub(super) fn new(now: HostTime) -> Self {
        Self {
            since: now,
            ..Self::default()
        }
    }

    pub(super) fn on_peer_decided(&mut self, from: NodeId, decided: Slot) {
        if decided > self.known {
            self.known = decided;
            self.source = Some(from);
        }
    }
}

impl Replica {
    pub(super) fn tick_catchup(&mut self, out: &mut Vec<Effect>) {
        let decided = self.log.decided();
        if self.is_awaiting_snapshot() || !self.can_learn_entries() {
            self.catchup.since = self.now;
        }
        if decided != self.catchup.decided || self.catchup.known <= decided {
            self.catchup.decided = decided;
            self.catchup.since = self.now;
        } else if self.now.since(self.catchup.since) >= CATCH_UP_DELAY {
            self.catchup.since = self.now;
            self.request_catch_up(out);
        }
    }

    /// Whether entries can be learned. They are also written to the log, so a server whose disk is
    /// full or hangs takes none. Otherwise they would pile up in memory.
    fn can_learn_entries(&self) -> bool {
        !self.is_disk_full() && !self.disk.is_hanging(self.now)
    }

    /// Whether entries are decided that this server cannot learn, because of its disk.
    pub(super) fn is_catch_up_blocked_by_disk(&self) -> bool {
        self.catchup.known > self.log.decided() && !self.can_learn_entries()
    }

    pub(super) fn catchup_wake_at(&self) -> Option<HostTime> {
        let is_behind = self.catchup.known > self.log.decided() && !self.is_awaiting_snapshot();
        is_behind.then(|| self.catchup.since.plus(CATCH_UP_DELAY))
    }

    /// Asks a server that has more. It picks another one each time, since the first may be gone.
    fn request_catch_up(&mut self, out: &mut Vec<Effect>) {
        let from = self.log.decided().next();
        let known = self.catchup.source.take();
        let others = || self.config.peers().chain(self.catchup.unknown_peer);
        let count = u64::try_from(others().count()).unwrap_or(u64::MAX);
        let turn = self.rng.next().checked_rem(count);
        let index = turn.and_then(|index| usize::try_from(index).ok());
        let any_peer = others().nth(index.unwrap_or_default());
        if let Some(to) = known.or(any_peer) {
            out.push(Effect::send(to, Message::CatchUp { from }));
        }
    }

    pub(super) fn on_catch_up_request(&mut self, from: NodeId, first: Slot, out: &mut Vec<Effect>) {
        if first > self.log.decided() || first == Slot::new(0) {
            return;
        }
        self.pin_log_for_peer(from, first);
        let peer = from;
        out.push(Effect::Load { peer, from: first });
    }

    /// Decided entries from `first` on that are still in memory, as many as fit one message.
    pub fn decided_entries_from(&self, first: Slot) -> Vec<Entry> {
        self.log
            .decided_entries_from(first, self.bounds.batch_bytes)
    }

    /// Sends decided entries to `peer`, which asked for them.
    pub fn send_decided(
        &self,
        peer: NodeId,
        first: Slot,
        entries: Vec<Entry>,
        out: &mut Vec<Effect>,
    ) {
        let message = Message::Decided {
            first,
            entries,
            decided: self.log.decided(),
        };
        out.push(Effect::send(peer, message));
    }

    pub(super) fn on_decided_entries(
        &mut self,
        from: NodeId,
        first: Slot,
        entries: Vec<Entry>,
        decided: Slot,
        out: &mut Vec<Effect>,
    ) {
        self.catchup.on_peer_decided(from, decided);
        if !self.can_learn_entries() {
            return; // the sender repeats it on request
        }
        let before = self.log.decided();
        let mut slot = first;
        for entry in entries {
            if slot == self.log.decided().next() {
                if slot > self.commit_slot() && self.is_leader() {
                    // Another leader decided this entry, so this one was replaced. If it went on,
                    // it would send that value under a ballot that proposed a different one.
                    self.become_follower(out);
                }
                self.learn_decided(slot, entry, out);
            }
            slot = slot.next();
        }
        self.end_epoch_on_stop_sign();
        if self.log.decided() > before {
            self.send_accepted_after_catch_up(out);
            if self.catchup.known > self.log.decided() {
                let next = self.log.decided().next();
                out.push(Effect::send(from, Message::CatchUp { from: next }));
            }
        }
    }

    /// Handles a message of a server that is no peer in the known configuration. A change that this
    /// server missed may have made it a member, and after a long absence it may be the only server
    /// left to learn that change from. So this server takes decided entries and snapshots from it,
    /// and nothing else.
    pub(super) fn on_unknown_peer_message(
        &mut self,
        from: NodeId,
        message: Message,
        out: &mut Vec<Effect>,
    ) {
        if !self.config.may_have_joined(from) {
            return;
        }
        match message {
            Message::Ping { decided, .. } => {
                self.catchup.on_peer_decided(from, decided);
                let has_more = decided > self.log.decided();
                self.catchup.unknown_peer = has_more.then_some(from);
            }
            Message::Decided { .. }
            | Message::SnapshotOffer { .. }
            | Message::SnapshotChunk { .. } => self.dispatch_message(from, message, out),
            Message::Pong { .. }
            | Message::PreVote { .. }
            | Message::PreVoteReply { .. }
            | Message::Prepare { .. }
            | Message::Promise { .. }
            | Message::Accept { .. }
            | Message::Accepted { .. }
            | Message::Nack { .. }
            | Message::CatchUp { .. }
            | Message::SnapshotGet { .. }
            | Message::SnapshotNeeded { .. }
            | Message::ReadIndex { .. }
            | Message::ReadAt { .. }
            | Message::Forward { .. }
            | Message::Refuse { .. }
            | Message::HandOver { .. }
            | Message::TakeOver { .. }
            | Message::Outranked { .. } => {}
        }
    }

    /// Records a decided entry as decided, never as accepted, because its ballot is not known (rule
    /// 11). Writes nothing if the log already holds this value.
    fn learn_decided(&mut self, slot: Slot, entry: Entry, out: &mut Vec<Effect>) {
        self.election.on_entry_decided(entry.stamp());
        let open = self.log.open_slot(slot);
        if open.is_none_or(|open| open.entry.hash() != entry.hash()) {
            let entry = entry.clone();
            let record = self.append_record(Record::Decided { slot, entry }, out);
            self.acceptor.on_record_appended(record);
        }
        self.log.decide_next(entry);
        self.log.advance_decided();
    }

    /// Decides the entries up to `commit` that were accepted under `ballot`.
    pub(super) fn decide_upto(&mut self, commit: Slot, ballot: Ballot) {
        self.log.decide_upto(commit, ballot);
        self.end_epoch_on_stop_sign();
    }
}
