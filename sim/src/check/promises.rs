//! Compares what one server promised with what its disk remembers.
//!
//! Each part of a promise is compared with the sender's disk image, and not with other parts. What
//! a server reported before it was durable may be lost in a crash, and then two correct promises
//! differ.

use super::Violations;
use super::chosen_values::VoteChecker;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Ballot, Boot, Slot};
use tenure_core::entry::Entry;
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::replica::message::AcceptedReport;

/// A part of a promise: the slots from `first` on, and before `next`.
#[derive(Clone, Copy, Debug)]
pub struct PromisePart<'a> {
    /// The promised ballot.
    pub ballot: Ballot,
    /// The first slot of this part, above all decided slots.
    pub first: Slot,
    /// The first slot after this part; none if this is the last part.
    pub next: Option<Slot>,
    /// The values that the server accepted in these slots.
    pub reports: &'a [AcceptedReport],
}

/// The promises and the disk image of one server.
#[derive(Debug, Default)]
pub struct PromiseChecker {
    boot: Boot,
    /// The highest ballot that the server told another one it promised.
    sent: Ballot,
    /// The highest ballot on the image of its superblock.
    durable: Ballot,
    /// The entry of each slot on its disk image, at the highest ballot; without a ballot if it is
    /// decided.
    image: BTreeMap<Slot, (Option<Ballot>, u64)>,
    /// The newest snapshot that its disk image holds under its name.
    snapshot: Slot,
    /// The last ballot that the server led under. A new leader learns from a quorum of promises
    /// which values were not chosen, and forgets them.
    led_ballot: Ballot,
    /// The last slot that it knew to be decided from its disk at its last start.
    recovered: Slot,
    /// Whether it lost its disk.
    is_lost: bool,
    /// The last slot that it knew to be decided in this start.
    decided: Slot,
}

impl PromiseChecker {
    /// This promise is durable in the superblock.
    pub fn on_promise_durable(&mut self, server: usize, ballot: Ballot, errors: &mut Violations) {
        errors.check(ballot >= self.durable, "promises never go back", || {
            format!(
                "server {}: {} then {ballot} on the image",
                server + 1,
                self.durable
            )
        });
        self.durable = ballot;
    }

    /// The server tells a candidate, or by an acknowledgement a leader, that it promised `ballot`.
    pub fn on_promise_sent(&mut self, server: usize, ballot: Ballot, errors: &mut Violations) {
        self.sent = self.sent.max(ballot);
        errors.check(
            ballot <= self.durable,
            "a promise waits for the disk",
            || {
                format!(
                    "server {} spoke of {ballot}, its superblock's image has {}",
                    server + 1,
                    self.durable
                )
            },
        );
    }

    /// The server proposes under `ballot`.
    pub fn on_leading(&mut self, ballot: Ballot) {
        self.led_ballot = self.led_ballot.max(ballot);
    }

    /// The server tells a candidate what it accepted. All that it reports about one ballot, in
    /// whatever parts, starts and repetitions, must agree with its disk image, which only grows,
    /// and with what was proposed. So the reports also agree with each other.
    pub fn on_promise_part_sent(
        &self,
        server: usize,
        part: &PromisePart<'_>,
        votes: &VoteChecker,
        errors: &mut Violations,
    ) {
        let number = server + 1;
        for report in part.reports {
            // Entries that are known to be decided are reported under the promised ballot.
            let slot = report.slot;
            let ballot = report.ballot;
            let hash = report.entry.hash();
            let is_true = votes.is_proposed(slot, ballot, hash)
                || (ballot == part.ballot && votes.is_chosen(slot, hash));
            errors.check(is_true, "a promise tells what was proposed", || {
                format!("server {number} reports slot {slot} under {ballot}")
            });
            // Entries of an earlier epoch above its stop-sign are void (rule 28).
            let is_of_it = ballot.epoch == part.ballot.epoch;
            errors.check(is_of_it, "a promise tells of its own epoch", || {
                let of = part.ballot;
                format!("server {number} reports slot {slot} under {ballot} to {of}")
            });
        }
        let end = part.next.unwrap_or(Slot::new(u64::MAX)).max(part.first);
        // The server may have accepted or learned entries under this ballot while the promise
        // waited for the disk.
        let counts = |held: &Ballot| {
            *held >= self.led_ballot && *held < part.ballot && held.epoch == part.ballot.epoch
        };
        for (slot, (held, hash)) in self.image.range(part.first..end) {
            let Some(held) = held.filter(counts) else {
                continue;
            };
            let reported = part.reports.iter().find(|report| report.slot == *slot);
            let is_reported = reported
                .is_some_and(|reported| reported.ballot > held || reported.entry.hash() == *hash);
            errors.check(is_reported, "a promise tells what is on the disk", || {
                let reported = reported.map(|reported| reported.ballot);
                format!(
                    "server {number} holds slot {slot} under {held}, and tells {reported:?} of it"
                )
            });
        }
    }

    /// The server tells a leader that it accepted all slots in (base, upto] under `ballot`.
    pub fn on_accepted_sent(
        &mut self,
        server: usize,
        ballot: Ballot,
        base: Slot,
        upto: Slot,
        votes: &VoteChecker,
        errors: &mut Violations,
    ) {
        self.on_promise_sent(server, ballot, errors);
        let mut slot = base.max(self.decided).next();
        while slot <= upto {
            // An entry that is known to be decided counts as accepted under any ballot (rule 2).
            let decided = self
                .image
                .get(&slot)
                .is_some_and(|(held, _)| held.is_none());
            errors.check(
                decided || votes.has_vote(server, ballot, slot),
                "an acceptance waits for the disk",
                || {
                    format!(
                        "server {} accepted {upto} under {ballot}, slot {slot} is not on its image",
                        server + 1
                    )
                },
            );
            slot = slot.next();
        }
    }

    /// The server knows that all slots up to here are decided.
    pub fn on_decided(&mut self, server: usize, decided: Slot, errors: &mut Violations) {
        errors.check(decided >= self.decided, "decided never goes back", || {
            format!("server {}: {} then {decided}", server + 1, self.decided)
        });
        self.decided = decided;
    }

    /// A whole snapshot is on the disk image.
    pub fn on_snapshot_durable(&mut self, slot: Slot) {
        self.snapshot = self.snapshot.max(slot);
    }

    /// The server lost its disk. Its earlier promises still count.
    pub fn on_disk_lost(&mut self) {
        *self = Self {
            is_lost: true,
            ..Self::default()
        };
    }

    /// Whether the disk image has an entry for this slot, or a snapshot above it.
    pub fn has_slot_on_disk(&self, slot: Slot) -> bool {
        slot <= self.snapshot.max(self.recovered) || self.image.contains_key(&slot)
    }

    /// Whether the disk image has all that is chosen up to here, or may have had it before the disk
    /// was lost.
    pub fn has_all_chosen_on_disk(&self, upto: Slot, votes: &VoteChecker) -> bool {
        if self.is_lost {
            return true;
        }
        let mut slot = self.snapshot.max(self.recovered).next();
        while slot <= upto {
            let held = self.image.get(&slot);
            if !held.is_some_and(|(_, hash)| votes.is_chosen(slot, *hash)) {
                return false;
            }
            slot = slot.next();
        }
        true
    }

    /// The server discards its log up to here (rule 5).
    pub fn on_truncate(&self, server: usize, upto: Slot, errors: &mut Violations) {
        errors.check(
            upto <= self.snapshot,
            "only what a durable snapshot covers is discarded",
            || {
                format!(
                    "server {} truncates to {upto}, its image has a snapshot of {}",
                    server + 1,
                    self.snapshot
                )
            },
        );
    }

    /// A record became durable on the disk image.
    pub fn on_record_durable(&mut self, slot: Slot, ballot: Option<Ballot>, entry: &Entry) {
        let held = self.image.entry(slot).or_insert((ballot, entry.hash()));
        let outranks = match (ballot, held.0) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(new), Some(old)) => new > old,
        };
        if outranks {
            *held = (ballot, entry.hash());
        }
    }

    /// The server starts with this recovered state.
    pub fn on_recovered(
        &mut self,
        server: usize,
        recovered: &RecoveredState,
        votes: &VoteChecker,
        errors: &mut Violations,
    ) {
        let name = server + 1;
        errors.check(
            recovered.boot > self.boot,
            "each start has its own number",
            || format!("server {name}: boot {} after {}", recovered.boot, self.boot),
        );
        errors.check(
            recovered.promised >= self.durable.max(self.sent),
            "promises never go back",
            || {
                format!(
                    "server {name} recovered {}, promised {}",
                    recovered.promised,
                    self.durable.max(self.sent)
                )
            },
        );
        votes.on_decided(server, recovered.decided, errors);
        errors.check(
            recovered.decided >= self.snapshot,
            "recovery never forgets",
            || {
                format!(
                    "server {name} recovered {}, its image had a snapshot of {}",
                    recovered.decided, self.snapshot
                )
            },
        );
        let found: BTreeMap<Slot, _> = recovered
            .accepted
            .iter()
            .map(|held| (held.slot, (held.ballot, held.entry.hash())))
            .collect();
        for (slot, (ballot, hash)) in self.image.range(recovered.decided.next()..) {
            let is_recovered = found.get(slot).is_some_and(|(found_ballot, found_hash)| {
                match (found_ballot, ballot) {
                    (None, _) => true,
                    (Some(_), None) => found_hash == hash,
                    (Some(new), Some(old)) => new > old || (new == old && found_hash == hash),
                }
            });
            errors.check(is_recovered, "recovery never forgets", || {
                format!("server {name} forgot slot {slot} under {ballot:?}")
            });
        }
        self.boot = recovered.boot;
        self.durable = recovered.promised;
        self.decided = recovered.decided;
        self.recovered = recovered.decided;
    }
}
