//! Waiting claims.

use super::Sessions;
use super::pool_classes::PoolClasses;
use super::unqueued_claims::UnqueuedClaims;
use super::wait_queue_order::QueueKey;
use crate::base::collections::circular_list::{self, RingLinks};
use crate::base::collections::hash_index::HashIndex;
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::Ref;
use crate::base::hash::hash64;
use crate::base::ids::{TicketId, ZoneId};
use crate::machine::delivery::waiter_presence::WaiterPresence;
use crate::machine::integrity::audit::{AuditResult, Violation, ensure};
use crate::machine::lock::pool::SweepScope;
use crate::machine::store::records::{Grant, Requester, Session, Ticket};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The waiting claims of all zones, including those whose wait is over and that were not removed
/// yet.
#[derive(Debug, Default)]
pub(in crate::machine) struct Tickets {
    table: NamedTable<Ticket>,
    /// The tickets of conversions, by the grant that they convert.
    conversions: HashIndex<Ticket>,
    classes: PoolClasses,
    unqueued: UnqueuedClaims,
    /// The zones whose devices must be swept. It is empty between two entries.
    sweep_requests: BTreeMap<ZoneId, SweepScope>,
}

/// What decides which devices the first claim of a class has been shown.
#[derive(Clone, Copy, Eq, PartialEq)]
struct ClassFront {
    turn: QueueKey,
    is_blocked: bool,
}

tables!(Tickets in tickets: NamedTable<Ticket> { Ticket in table });

fn converted_grant_hash(grant: Ref<Grant>) -> u64 {
    hash64(&grant.raw().to_le_bytes())
}

/// The ring of the tickets of one session.
fn session_list_links(ticket: &mut Ticket) -> &mut RingLinks<Ticket> {
    let Requester::Session { links: beside, .. } = &mut ticket.requester else {
        panic!("only a session's tickets are in its ring")
    };
    beside
}

impl Tickets {
    /// The ticket that converts a grant, even if its wait is over.
    pub(crate) fn conversion_of(&self, grant: Ref<Grant>) -> Option<Ref<Ticket>> {
        let is_it = |at| self.table.at(at).converted_grant() == Some(grant);
        self.conversions.find(converted_grant_hash(grant), is_it)
    }

    /// The tickets of a session, oldest first.
    pub(crate) fn in_session(&self, session: &Session) -> impl Iterator<Item = &Ticket> {
        let ring =
            circular_list::iter_records(session.tickets, |at| self.table.at(at).next_in_session());
        ring.map(|at| self.table.at(at))
    }

    pub(crate) const fn classes(&self) -> &PoolClasses {
        &self.classes
    }

    pub(crate) const fn unqueued(&self) -> &UnqueuedClaims {
        &self.unqueued
    }

    pub(crate) fn request_sweep(&mut self, zone: ZoneId) {
        self.sweep_requests.entry(zone).or_default().is_whole = true;
    }

    /// Requests a sweep for the class of a claim alone.
    pub(crate) fn request_sweep_for(&mut self, at: Ref<Ticket>) {
        let ticket = self.table.at(at);
        if let Some(class) = ticket.pool_class() {
            self.sweep_requests
                .entry(ticket.zone)
                .or_default()
                .add_class(class.clone());
        }
    }

    pub(crate) fn requested_sweep(&self, zone: ZoneId) -> Option<&SweepScope> {
        self.sweep_requests.get(&zone)
    }

    pub(crate) fn take_sweep_requests(&mut self) -> BTreeMap<ZoneId, SweepScope> {
        core::mem::take(&mut self.sweep_requests)
    }

    fn class_front(&self, at: Ref<Ticket>) -> Option<ClassFront> {
        let ticket = self.table.at(at);
        let first = self.table.at(self
            .classes
            .members(ticket.zone, ticket.dispatched_class()?)?
            .first()?);
        Some(ClassFront {
            turn: first.queue_key_when_connected(),
            is_blocked: first.lacks_usable_locks(),
        })
    }

    /// Requests a sweep if the class of a ticket has a first claim that may have missed a device. One that
    /// follows an earlier claim has not: it gets the devices that the earlier one leaves.
    fn on_class_changed(&mut self, at: Ref<Ticket>, before: Option<ClassFront>) {
        let Some(front) = self.class_front(at).filter(|front| Some(*front) != before) else {
            return;
        };
        if before.is_none_or(|earlier| {
            earlier.is_blocked || front.is_blocked || front.turn < earlier.turn
        }) {
            self.request_sweep_for(at);
        }
    }

    /// Adds a claim without queue entries.
    pub(crate) fn insert(&mut self, ticket: Ticket, sessions: &mut Sessions) -> Ref<Ticket> {
        let converts = ticket.converted_grant();
        let at = self.table.insert(ticket);
        if let Some(grant) = converts {
            let rehash = |at| {
                self.table
                    .at(at)
                    .converted_grant()
                    .map_or(0, converted_grant_hash)
            };
            self.conversions
                .insert(converted_grant_hash(grant), at, rehash);
        }
        let front = self.class_front(at);
        self.index_ticket(at, sessions);
        self.on_class_changed(at, front);
        at
    }

    /// Starts the timer of a ticket, and adds it to its class and to the end of its session's ring.
    fn index_ticket(&mut self, at: Ref<Ticket>, sessions: &mut Sessions) {
        self.table.set_timer(at);
        self.classes.insert(at, &self.table);
        let ticket = self.table.at(at);
        self.unqueued.insert(ticket);
        if let Some(session) = ticket.session() {
            let ring = &mut sessions.at_mut(session).tickets;
            *ring = Some(circular_list::push_back(
                &mut self.table,
                *ring,
                at,
                session_list_links,
            ));
        }
    }

    /// Changes a ticket, and moves its timer to its deadline. A change of its position needs
    /// `Machine::update_and_requeue_ticket`.
    pub(crate) fn update<T>(
        &mut self,
        at: Ref<Ticket>,
        change: impl FnOnce(&mut Ticket) -> T,
    ) -> T {
        let front = self.class_front(at);
        self.classes.remove(at, &self.table);
        let ticket = self.table.at_mut(at);
        self.unqueued.remove(ticket);
        let result = change(ticket);
        self.unqueued.insert(ticket);
        self.classes.insert(at, &self.table);
        self.on_class_changed(at, front);
        self.table.set_timer(at);
        result
    }

    /// The servers that have clients of a claim.
    pub(crate) fn presence_mut(&mut self, at: Ref<Ticket>) -> &mut Option<Box<WaiterPresence>> {
        &mut self.table.at_mut(at).presence
    }

    /// Removes a ticket. Its queue entries stay.
    pub(crate) fn remove(&mut self, at: Ref<Ticket>, sessions: &mut Sessions) -> Ticket {
        let ticket = self.table.at(at);
        self.unqueued.remove(ticket);
        if let Some(grant) = ticket.converted_grant() {
            self.conversions.remove(converted_grant_hash(grant), at);
        }
        if let Some(session) = ticket.session() {
            let ring = &mut sessions.at_mut(session).tickets;
            *ring = circular_list::unlink(&mut self.table, *ring, at, session_list_links);
        }
        let front = self.class_front(at);
        self.classes.remove(at, &self.table);
        self.on_class_changed(at, front);
        self.table.remove(at)
    }

    /// Builds indexes, timers and rings, after a snapshot was read.
    pub(crate) fn rebuild(&mut self, sessions: &mut Sessions) -> AuditResult {
        ensure(
            self.table.rebuild_index(),
            "a ticket is found by its number",
        )?;
        let hash = |ticket: &Ticket| ticket.converted_grant().map(converted_grant_hash);
        let index = HashIndex::from_table(&self.table, hash, |a, b| {
            a.converted_grant() == b.converted_grant()
        });
        self.conversions = index.ok_or(Violation("a grant is converted once at a time"))?;
        let all = self.table.iter().map(|(at, ticket)| (ticket.id, at));
        let mut all: Vec<(TicketId, Ref<Ticket>)> = all.collect();
        all.sort_unstable_by_key(|(id, at)| (*id, at.raw()));
        all.into_iter()
            .for_each(|(_, at)| self.index_ticket(at, sessions));
        Ok(())
    }

    /// Checks indexes and timers.
    pub(crate) fn audit(&self) -> AuditResult {
        let all = || self.table.iter();
        let converting = || all().filter_map(|(at, ticket)| Some((at, ticket.converted_grant()?)));
        let are_found = converting().all(|(at, grant)| self.conversion_of(grant) == Some(at));
        let is_exact = converting().count() == self.conversions.len();
        ensure(are_found && is_exact, "a grant finds its conversion")?;
        let mut unqueued = UnqueuedClaims::default();
        all().for_each(|(_, ticket)| unqueued.insert(ticket));
        ensure(
            unqueued == self.unqueued,
            "a lock finds the claims outside its queue",
        )?;
        ensure(
            self.table.is_consistent(|_| true),
            "a ticket is found, and ends in time",
        )
    }
}
