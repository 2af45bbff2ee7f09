//! Shows the state and outputs of a server to the checkers, after each of its rounds.

use super::{Phase, World};
use crate::check::Checkers;
use crate::check::promises::PromisePart;
use crate::run::coverage::{Mark, Marks};
use crate::server::{Server, index_of, node_id};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, Boot, Slot};
use tenure_core::config::{Membership, Seat};
use tenure_core::entry::Entry;
use tenure_core::node::Node;
use tenure_core::node::output::{OperatorEvent, Output, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_core::replica::durable_state::Record;
use tenure_core::replica::message::Message;

/// After the faults a leader decides everything within this time, unless its disk is full.
const DELAYS: Duration = Duration::from_secs(4);

impl World {
    /// Shows the state and outputs of a server to the checkers.
    pub(super) fn check_round(&mut self, index: usize, outputs: &[Output], audit: bool) {
        let server = &self.servers[index];
        if audit && let Some(process) = server.process_ref() {
            self.checkers.audit_node(index, &process.node);
            self.checkers.check_no_orphan_files(server);
            self.check_waiters_are_served();
        }
        let server = &self.servers[index];
        self.checkers
            .observe_round(server, outputs, &mut self.marks);
        if let Some(process) = server.process_ref() {
            let open = &mut self.checkers.open_requests;
            let errors = &mut self.checkers.errors;
            open.on_round(
                process,
                server.clock.clone().read(self.now),
                outputs,
                errors,
            );
        }
        self.check_commit_latency(index);
    }

    /// Checks that a healthy leader decides in time. During faults there is no limit.
    fn check_commit_latency(&mut self, index: usize) {
        let healed_at = self.plan.safety + self.plan.extra_recovery_time();
        let healed = self.now.saturating_sub(healed_at);
        let Some(process) = self.servers[index].process_ref() else {
            return;
        };
        let is_whole = self.phase != Phase::Safety && self.healthy.contains(&index);
        if !is_whole || u128::from(healed) < DELAYS.as_nanos() {
            return;
        }
        let delays = process.commit_wait_time();
        let errors = &mut self.checkers.errors;
        errors.check(delays < DELAYS, "a leader decides what it accepts", || {
            format!("server {} lets something wait for {delays:?}", index + 1)
        });
    }
}

/// The slot of an entry that is to be appended to the log.
const fn appended_slot(output: &Output) -> Option<Slot> {
    match output {
        Output::Append {
            record: Record::Accepted { slot, .. } | Record::Decided { slot, .. },
            ..
        } => Some(*slot),
        _ => None,
    }
}

impl Checkers {
    fn audit_node(&mut self, index: usize, node: &Node) {
        if let Err(violation) = node.audit() {
            let detail = format!("server {}: {violation}", index + 1);
            self.errors.record("a server's own invariants", detail);
        }
        for load in node.queue_usage() {
            let errors = &mut self.errors;
            errors.check(
                load.used <= load.limit,
                "what a server holds has a bound",
                || format!("server {}: {load:?}", index + 1),
            );
        }
    }

    /// Checks that a running server needs each file on its disk.
    pub fn check_no_orphan_files(&mut self, server: &Server) {
        let orphan = server
            .disk
            .files()
            .find(|file| !server.is_file_in_use(*file));
        self.errors
            .check(orphan.is_none(), "each file is there for something", || {
                format!("server {}: file {orphan:?}", server.index + 1)
            });
    }

    /// Shows the state of a server after a round, and its outputs, to the checkers.
    pub fn observe_round(&mut self, server: &Server, outputs: &[Output], marks: &mut Marks) {
        let Some(process) = server.process_ref() else {
            return;
        };
        let index = server.index;
        let view = process.node.view();
        let errors = &mut self.errors;
        self.votes.on_decided(index, view.decided, errors);
        self.promises[index].on_decided(index, view.decided, errors);
        self.replay
            .check_server_machine(index, view.machine, errors);
        for output in outputs {
            self.observe_output(index, process.boot, output);
            if process.is_full
                && let Some(slot) = appended_slot(output)
            {
                let detail = format!("server {}, slot {slot}", index + 1);
                self.errors
                    .record("a full disk is asked for nothing", detail);
            }
            // A snapshot from a peer is checked when it is installed.
            if let Output::SnapshotDone { id, .. } = output
                && !process.snapshots.is_receiving_from_peer()
            {
                // On reaching level 2, each server makes a snapshot at a slot of its own.
                let is_unplanned =
                    process.snapshots.is_late || self.replay.first_level() <= Level::IN_TIME;
                self.replay
                    .snapshots
                    .on_completed(index, *id, is_unplanned, &mut self.errors);
            }
            if let Output::Event(OperatorEvent::Installed { id }) = output {
                marks.hit(Mark::Installed);
                self.on_snapshot_installed(index, *id, view.machine, marks);
            }
            if let Output::Send { message, .. } = output {
                marks.hit_if(matches!(message, Message::Nack { .. }), Mark::Nacked);
                let outranked = matches!(message, Message::Outranked { .. });
                marks.hit_if(outranked, Mark::Outranked);
                let caught_up =
                    matches!(message, Message::Decided { entries, .. } if !entries.is_empty());
                marks.hit_if(caught_up, Mark::CaughtUp);
            }
        }
    }
}

impl Checkers {
    fn observe_output(&mut self, index: usize, boot: Boot, output: &Output) {
        match output {
            Output::Send { message, .. } => self.observe_message(index, boot, message),
            Output::Append {
                record:
                    Record::Accepted {
                        ballot,
                        base,
                        slot,
                        entry,
                    },
                ..
            } if ballot.node == node_id(index) => {
                self.votes
                    .check_ballot_base(*ballot, *base, &mut self.errors);
                self.observe_proposal(index, boot, *ballot, *slot, entry);
            }
            Output::Reply {
                tag,
                reply: Reply::Decided {
                    answer, item, slot, ..
                },
            } => {
                if !matches!(answer, Answer::Queued { .. } | Answer::Offered { .. }) {
                    self.replay.not_applied.on_answered(*tag);
                }
                self.replay
                    .on_reply(node_id(index), boot, *slot, answer, &mut self.errors);
                if let Answer::Granted(grant) = answer {
                    let items = &mut self.replay.items;
                    items.on_reply(*slot, grant, item.as_deref(), &mut self.errors);
                }
            }
            Output::Reply {
                tag,
                reply: Reply::Failed(failure),
            } => {
                let callers = &mut self.replay.not_applied;
                callers.on_failed(*tag, failure, &mut self.errors);
                self.replay
                    .refusals
                    .on_failed(*tag, failure, &mut self.errors);
            }
            Output::Truncate { upto, .. } => {
                self.promises[index].on_truncate(index, *upto, &mut self.errors);
                self.usage[index].on_truncate(*upto);
            }
            Output::Promise {
                membership: Some(next),
                ..
            } => self.observe_epoch(index, next),
            Output::Append { .. }
            | Output::Reply { .. }
            | Output::Promise { .. }
            | Output::Load { .. }
            | Output::SnapshotChunk { .. }
            | Output::SnapshotAbandoned
            | Output::SnapshotDone { .. }
            | Output::LoadChunk { .. }
            | Output::StoreLevel { .. }
            | Output::History(_)
            | Output::Retire(_)
            | Output::Configured { .. }
            | Output::Event(_)
            | Output::Halt { .. } => {}
        }
    }

    fn observe_proposal(
        &mut self,
        index: usize,
        boot: Boot,
        ballot: Ballot,
        slot: Slot,
        entry: &Entry,
    ) {
        if let Some(next) = entry.next_membership()
            && !self.votes.record_stop_sign(&next)
        {
            self.observe_stop_sign(slot, &next);
        }
        self.votes.on_leading(index, boot, ballot, &mut self.errors);
        self.promises[index].on_leading(ballot);
        self.votes.on_propose(ballot, slot, entry, &mut self.errors);
        let times = &mut self.replay.entry_times;
        times.on_proposed(slot, entry, self.errors.now);
        self.replay
            .check_stamp_not_ahead(entry.stamp(), &mut self.errors);
    }

    /// A new stop-sign was proposed. Checks that a majority of the next voters has everything below
    /// it, or the next epoch would begin without its past (rule 29).
    fn observe_stop_sign(&mut self, slot: Slot, next: &Membership) {
        let Some(last) = slot.get().checked_sub(1) else {
            return;
        };
        let has_all = |seat: &&Seat| {
            let promises = self.promises.get(index_of(seat.node));
            promises.is_some_and(|promises| {
                promises.has_all_chosen_on_disk(Slot::new(last), &self.votes)
            })
        };
        let ready = next.seats().iter().filter(has_all).count();
        let is_ready = ready >= next.quorum();
        self.errors
            .check(is_ready, "the next voters have the past", || {
                format!("{ready} of {next:?} have all below the stop-sign at {slot}")
            });
    }

    /// A server records that an epoch began, and may vote in it from then on. Checks that
    /// everything up to the stop-sign is durable there (rule 29).
    fn observe_epoch(&mut self, index: usize, next: &Membership) {
        let has_all = self.promises[index].has_all_chosen_on_disk(next.base(), &self.votes);
        let property = "an epoch begins when its past is durable";
        self.errors.check(has_all, property, || {
            format!("server {}, of slot {}", index + 1, next.base())
        });
    }

    fn observe_promise(&mut self, index: usize, message: &Message) {
        let Message::Promise {
            ballot,
            first,
            next,
            decided,
            reports,
            ..
        } = message
        else {
            return;
        };
        let promises = &mut self.promises[index];
        let errors = &mut self.errors;
        promises.on_promise_sent(index, *ballot, errors);
        let part = PromisePart {
            ballot: *ballot,
            first: (*first).max(decided.next()),
            next: *next,
            reports,
        };
        promises.on_promise_part_sent(index, &part, &self.votes, errors);
    }

    fn observe_message(&mut self, index: usize, boot: Boot, message: &Message) {
        match message {
            Message::Ping { config_version, .. } => {
                self.replay
                    .check_config_version(index, *config_version, &mut self.errors)
            }
            Message::Prepare { ballot, .. } => {
                self.votes
                    .on_leading(index, boot, *ballot, &mut self.errors);
                self.promises[index].on_promise_sent(index, *ballot, &mut self.errors);
            }
            Message::Promise { .. } => self.observe_promise(index, message),
            Message::Accept {
                ballot,
                base,
                first,
                entries,
                commit,
            } => {
                self.votes
                    .check_ballot_base(*ballot, *base, &mut self.errors);
                self.votes.on_decided(index, *commit, &mut self.errors);
                let mut slot = *first;
                for entry in entries {
                    self.observe_proposal(index, boot, *ballot, slot, entry);
                    slot = slot.next();
                }
            }
            Message::Accepted { ballot, upto } => {
                let base = self.votes.ballot_base(*ballot);
                let promises = &mut self.promises[index];
                promises.on_accepted_sent(
                    index,
                    *ballot,
                    base,
                    *upto,
                    &self.votes,
                    &mut self.errors,
                );
            }
            Message::Decided { first, entries, .. } => {
                let mut slot = *first;
                for entry in entries {
                    self.votes.on_decided_entry(slot, entry, &mut self.errors);
                    slot = slot.next();
                }
            }
            Message::Pong { .. }
            | Message::PreVote { .. }
            | Message::PreVoteReply { .. }
            | Message::Nack { .. }
            | Message::CatchUp { .. }
            | Message::SnapshotOffer { .. }
            | Message::SnapshotGet { .. }
            | Message::SnapshotNeeded { .. }
            | Message::SnapshotChunk { .. }
            | Message::ReadIndex { .. }
            | Message::ReadAt { .. }
            | Message::Forward { .. }
            | Message::HandOver { .. }
            | Message::TakeOver { .. }
            | Message::Outranked { .. }
            | Message::Refuse { .. } => {}
        }
    }
}
