//! What is chosen, by the votes on the disk images, and what follows from it.
//!
//! A value is chosen when a majority has durably accepted it under one ballot (Paxos Made Simple,
//! §2.2). What the servers regard as decided is compared with this, and never used to compute it.

use super::Violations;
use crate::server::index_of;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Ballot, Boot, Epoch, Slot};
use tenure_core::config::{Membership, Role, Seat};
use tenure_core::entry::Entry;

#[derive(Clone, Debug)]
struct Vote {
    ballot: Ballot,
    hash: u64,
    voters: u16,
}

#[derive(Clone, Debug)]
struct Proposed {
    hash: u64,
}

/// A value that a majority has accepted.
#[derive(Clone, Debug)]
pub struct Chosen {
    /// The first ballot under which a majority accepted the value.
    pub ballot: Ballot,
    /// The chosen entry.
    pub entry: Entry,
}

/// All proposals and votes, as seen from outside.
#[derive(Debug)]
pub struct VoteChecker {
    /// The voters of each epoch: the first ones, and those in chosen stop-signs.
    epochs: BTreeMap<Epoch, Membership>,
    /// The slot of each epoch's chosen stop-sign.
    stops: BTreeMap<Epoch, Slot>,
    proposed: BTreeMap<(Slot, Ballot), Proposed>,
    votes: BTreeMap<Slot, Vec<Vote>>,
    chosen: BTreeMap<Slot, Chosen>,
    contiguous: Slot,
    leaders: BTreeMap<Ballot, (usize, Boot)>,
    bases: BTreeMap<Ballot, Slot>,
    reproposed: u64,
    /// The memberships in proposed stop-signs.
    stop_signs: Vec<Membership>,
}

impl VoteChecker {
    /// The state before the first vote.
    pub fn new(first: Membership) -> Self {
        Self {
            epochs: BTreeMap::from([(first.epoch(), first)]),
            stops: BTreeMap::new(),
            proposed: BTreeMap::new(),
            votes: BTreeMap::new(),
            chosen: BTreeMap::new(),
            contiguous: Slot::new(0),
            leaders: BTreeMap::new(),
            bases: BTreeMap::new(),
            reproposed: 0,
            stop_signs: Vec::new(),
        }
    }

    /// Every slot up to here is chosen.
    pub const fn chosen_through(&self) -> Slot {
        self.contiguous
    }

    /// What is chosen for a slot.
    pub fn chosen_value(&self, slot: Slot) -> Option<&Chosen> {
        self.chosen.get(&slot)
    }

    /// How often a leader proposed the value of an earlier ballot again.
    pub const fn reproposal_count(&self) -> u64 {
        self.reproposed
    }

    /// `server`, started for the `boot`-th time, acts as the owner of `ballot`.
    pub fn on_leading(
        &mut self,
        server: usize,
        boot: Boot,
        ballot: Ballot,
        errors: &mut Violations,
    ) {
        errors.check(
            ballot.node.get() == server as u64 + 1,
            "a ballot is used by its owner alone",
            || format!("server {} used {ballot}", server + 1),
        );
        let seats = self.epochs.get(&ballot.epoch);
        let role = seats.and_then(|seats| seats.role(ballot.node));
        errors.check(role == Some(Role::Voter), "only a full voter leads", || {
            format!("server {} used {ballot} as {role:?}", server + 1)
        });
        let owner = *self.leaders.entry(ballot).or_insert((server, boot));
        errors.check(
            owner == (server, boot),
            "a ballot is never used by two starts",
            || format!("{ballot} by boot {} and by boot {boot}", owner.1),
        );
    }

    /// The owner of `ballot` proposes only above `base` under it. Everything up to `base` must be
    /// chosen.
    pub fn check_ballot_base(&mut self, ballot: Ballot, base: Slot, errors: &mut Violations) {
        let known = *self.bases.entry(ballot).or_insert(base);
        errors.check(known == base, "a ballot has one base", || {
            format!("{ballot}: {known} and {base}")
        });
        errors.check(base <= self.contiguous, "a base is decided", || {
            format!(
                "{ballot} begins after {base}, chosen is only {}",
                self.contiguous
            )
        });
    }

    /// The base of a ballot: its owner proposes only above this slot.
    pub fn ballot_base(&self, ballot: Ballot) -> Slot {
        self.bases.get(&ballot).copied().unwrap_or_default()
    }

    /// An entry was proposed. Checks that its ballot has no other value for the slot, and that it
    /// keeps what is chosen.
    pub fn on_propose(
        &mut self,
        ballot: Ballot,
        slot: Slot,
        entry: &Entry,
        errors: &mut Violations,
    ) {
        let hash = entry.hash();
        let mut first = false;
        let known = self.proposed.entry((slot, ballot)).or_insert_with(|| {
            first = true;
            Proposed { hash }
        });
        errors.check(
            known.hash == hash,
            "one value for one slot and ballot",
            || format!("slot {slot} under {ballot} was proposed twice, differently"),
        );
        if !first {
            return;
        }
        if let Some(votes) = self.votes.get(&slot)
            && votes
                .iter()
                .any(|vote| vote.hash == hash && vote.ballot < ballot)
        {
            self.reproposed += 1;
        }
        if let Some(chosen) = self.chosen.get(&slot) {
            errors.check(
                chosen.ballot > ballot || chosen.entry.hash() == hash,
                "a later ballot proposes what is chosen",
                || {
                    format!(
                        "slot {slot} was chosen under {}, and {ballot} proposed another value",
                        chosen.ballot
                    )
                },
            );
        }
    }

    /// Records a proposed stop-sign by the membership that it begins. Returns whether it was known.
    pub fn record_stop_sign(&mut self, next: &Membership) -> bool {
        let is_known = self.stop_signs.contains(next);
        if !is_known {
            self.stop_signs.push(next.clone());
        }
        is_known
    }

    /// Whether this value was proposed for this slot under this ballot.
    pub fn is_proposed(&self, slot: Slot, ballot: Ballot, hash: u64) -> bool {
        let known = self.proposed.get(&(slot, ballot));
        known.is_some_and(|known| known.hash == hash)
    }

    /// Whether this value is chosen for this slot.
    pub fn is_chosen(&self, slot: Slot, hash: u64) -> bool {
        let chosen = self.chosen_value(slot);
        chosen.is_some_and(|chosen| chosen.entry.hash() == hash)
    }

    /// The vote of `server` is durable on its disk image.
    pub fn on_vote(
        &mut self,
        server: usize,
        ballot: Ballot,
        slot: Slot,
        entry: &Entry,
        errors: &mut Violations,
    ) {
        let hash = entry.hash();
        errors.check(
            self.proposed
                .get(&(slot, ballot))
                .is_some_and(|known| known.hash == hash),
            "only a proposed value is accepted",
            || format!("server {} accepted slot {slot} under {ballot}", server + 1),
        );
        let votes = self.votes.entry(slot).or_default();
        let vote = match votes.iter_mut().find(|vote| vote.ballot == ballot) {
            Some(vote) => vote,
            None => {
                votes.push(Vote {
                    ballot,
                    hash,
                    voters: 0,
                });
                let Some(vote) = votes.last_mut() else { return };
                vote
            }
        };
        vote.voters |= 1 << server;
        let Some(membership) = self.epochs.get(&ballot.epoch) else {
            let detail = format!("server {} accepted under {ballot}", server + 1);
            return errors.record("an epoch begins with a stop-sign", detail);
        };
        let counts = |seat: &&Seat| vote.voters & (1 << index_of(seat.node)) != 0;
        if membership.seats().iter().filter(counts).count() >= membership.quorum() {
            self.record_chosen(ballot, slot, entry, errors);
        }
    }

    /// A stop-sign names the voters above it. When it is chosen, it ends its epoch.
    fn on_stop_sign(
        &mut self,
        ballot: Ballot,
        slot: Slot,
        next: &Membership,
        errors: &mut Violations,
    ) {
        let stop = *self.stops.entry(ballot.epoch).or_insert(slot);
        errors.check(stop == slot, "an epoch is stopped once", || {
            format!("epoch {}: at {stop} and at {slot}", ballot.epoch)
        });
        errors.check(
            next.epoch() == ballot.epoch.next() && next.base() == slot,
            "a stop-sign begins the next epoch",
            || format!("at {slot}, in epoch {}: {next:?}", ballot.epoch),
        );
        let above = self.chosen.range(slot.next()..);
        for (other, chosen) in above {
            let later = chosen.ballot.epoch > ballot.epoch;
            errors.check(later, "nothing is chosen above a stop-sign", || {
                format!("slot {other} under {}, stopped at {slot}", chosen.ballot)
            });
        }
        let known = self
            .epochs
            .entry(next.epoch())
            .or_insert_with(|| next.clone());
        errors.check(known == next, "an epoch has one membership", || {
            format!("{known:?} and {next:?}")
        });
    }

    fn record_chosen(
        &mut self,
        ballot: Ballot,
        slot: Slot,
        entry: &Entry,
        errors: &mut Violations,
    ) {
        let hash = entry.hash();
        if let Some(chosen) = self.chosen.get_mut(&slot) {
            errors.check(chosen.entry.hash() == hash, "agreement", || {
                format!(
                    "slot {slot}: two values, under {} and {ballot}",
                    chosen.ballot
                )
            });
            chosen.ballot = chosen.ballot.min(ballot);
            return;
        }
        let later = (slot, ballot)
            ..=(
                slot,
                Ballot {
                    epoch: Epoch::new(u64::MAX),
                    ..ballot
                },
            );
        for ((_, other), proposed) in self.proposed.range(later) {
            errors.check(
                proposed.hash == hash,
                "a later ballot proposes what is chosen",
                || {
                    format!(
                        "slot {slot} is chosen under {ballot}, and {other} proposed another value"
                    )
                },
            );
        }
        if let Some(stop) = self.stops.get(&ballot.epoch) {
            errors.check(slot <= *stop, "nothing is chosen above a stop-sign", || {
                format!("slot {slot} under {ballot}, stopped at {stop}")
            });
        }
        if let Some(next) = entry.next_membership() {
            self.on_stop_sign(ballot, slot, &next, errors);
        }
        let entry = entry.clone();
        self.chosen.insert(slot, Chosen { ballot, entry });
        while self.chosen.contains_key(&self.contiguous.next()) {
            self.contiguous = self.contiguous.next();
        }
    }

    /// Whether `server` has durably accepted `slot` under `ballot`.
    pub fn has_vote(&self, server: usize, ballot: Ballot, slot: Slot) -> bool {
        self.votes.get(&slot).is_some_and(|votes| {
            votes
                .iter()
                .any(|vote| vote.ballot == ballot && vote.voters & (1 << server) != 0)
        })
    }

    /// `server` regards every slot up to `decided` as decided. Checks that they are chosen.
    pub fn on_decided(&self, server: usize, decided: Slot, errors: &mut Violations) {
        errors.check(
            decided <= self.contiguous,
            "decided only what a majority has on disk",
            || {
                format!(
                    "server {} decided {decided}, the disks' images only {}",
                    server + 1,
                    self.contiguous
                )
            },
        );
    }

    /// A server read this entry back as decided, or sends it as decided.
    pub fn on_decided_entry(&self, slot: Slot, entry: &Entry, errors: &mut Violations) {
        let same = self
            .chosen_value(slot)
            .is_some_and(|chosen| chosen.entry.hash() == entry.hash());
        errors.check(same, "agreement", || {
            format!("slot {slot} is given out as decided with a value that is not chosen")
        });
    }
}
