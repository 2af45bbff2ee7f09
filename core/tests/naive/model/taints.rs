//! Taints on locks and on prefixes, and what a change of them does to the claims that wait.

use super::claims::reported_or_first;
use super::machine_choices::MachineChoices;
use super::{Nanos, Ticket, Zone, ids};
use core::mem::take;
use tenure_core::base::ids::TicketId;
use tenure_core::base::limits::TAINTED_PREFIXES_MAX;
use tenure_core::machine::{Limits, TaintedPrefix};
use tenure_core::protocol::answer::{Answer, Event, Refusal};
use tenure_core::protocol::command::{Operation, Write};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::protocol::tags::Tags;

/// What an operation writes. The taints of a prefix are written on a lock that stands for it.
pub(crate) fn write_of(operation: &Operation) -> Option<Write> {
    match operation {
        Operation::Write(write) => Some(write.clone()),
        Operation::TaintPrefix { prefix, taints } => Some(Write {
            taints: Some(taints.clone()),
            ..Write::on(prefix.clone())
        }),
        _ => None,
    }
}

/// Whether the taints that are written on `tainted` apply to a lock.
pub(crate) fn taints_apply(tainted: &Key, lock: &Key) -> bool {
    let is_below = |prefix: String| lock.path().is_some_and(|path| path.starts_with(&prefix));
    tainted == lock || tainted.path_prefix().is_some_and(is_below)
}

pub(crate) fn tolerates_all(tolerated: &Tags, taints: &Tags) -> bool {
    let tolerated = tolerated.pairs();
    taints.pairs().iter().all(|it| tolerated.contains(it))
}

impl Zone {
    /// The refusals by the taints of a lock and of its prefixes.
    pub(super) fn taint_refusals(&self, tolerated: &Tags, key: &Key) -> Vec<Answer> {
        let all = self.lock_metadata.iter();
        all.filter(|(of, view)| !tolerates_all(tolerated, &view.taints) && taints_apply(of, key))
            .map(|(_, view)| view.taints.clone())
            .map(|taints| Answer::Refused(Refusal::Tainted { taints }))
            .collect()
    }

    /// The refusals by the taints of the locks that a claim waits for.
    pub(super) fn taint_refusals_of(&self, ticket: &Ticket) -> Vec<Answer> {
        let Some(tolerated) = &ticket.tolerates else {
            return Vec::new();
        };
        let parts = ticket.parts.iter();
        parts
            .flat_map(|part| self.taint_refusals(tolerated, &part.key))
            .collect()
    }

    fn tainted_prefixes(&self) -> impl Iterator<Item = TaintedPrefix> {
        let all = self.lock_metadata.iter();
        let tainted = all.filter(|(_, view)| !view.taints.is_empty());
        tainted.filter_map(|(key, view)| {
            Some(TaintedPrefix {
                prefix: key.path_prefix()?,
                taints: view.taints.clone(),
            })
        })
    }

    pub(super) fn has_too_many_prefixes_after(&self, write: &Write) -> bool {
        let has_taints = write.taints.as_ref().is_some_and(|it| !it.is_empty());
        let Some(prefix) = write.key.path_prefix().filter(|_| has_taints) else {
            return false;
        };
        let others = self.tainted_prefixes().filter(|it| it.prefix != prefix);
        others.count() >= TAINTED_PREFIXES_MAX
    }

    pub(super) fn longest_tainted_prefix(&self, key: &Key) -> Option<TaintedPrefix> {
        let path = key.path()?;
        self.tainted_prefixes()
            .filter(|it| path.starts_with(&it.prefix))
            .max_by_key(|it| it.prefix.len())
    }

    /// Applies the taints to all waiting claims, in the order of their IDs, before any is served.
    pub(super) fn review_taints(
        &mut self,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) {
        let mut all = ids(self.tickets.iter(), |ticket| ticket.id);
        all.sort_unstable();
        for id in all {
            let refusals = self.named_taint_refusals(self.ticket(id));
            if let Some(answer) = reported_or_first(&refusals, seen.end_of(id)) {
                self.end_ticket(id, answer, now, emitted);
                continue;
            }
            self.apply_taints(id, now, limits);
            self.refuse_deadlocked(now, limits, seen, emitted);
            self.end_wait_if_over(id, now, seen, emitted);
        }
    }

    /// Withdraws an offer of a tainted lock, without an event. Blocks a claim that cannot avoid the
    /// tainted locks, and gives it its old turn again when it can.
    pub(super) fn apply_taints(&mut self, id: TicketId, now: Nanos, limits: &Limits) {
        if self.ticket(id).any.is_some() {
            self.wait_for_untainted_locks(id, limits);
        }
        let is_tainted = !self.taint_refusals_of(self.ticket(id)).is_empty();
        let ticket = self.ticket_mut(id);
        if ticket.offered && is_tainted {
            return self.requeue(id, now, limits);
        }
        let returns = ticket.is_blocked && !is_tainted;
        ticket.is_blocked = is_tainted;
        if returns && self.is_searched_on_return(self.ticket(id)) {
            self.avoid_deadlock(id, now, limits);
        }
    }

    /// Lets a claim for any lock join the queues of its untainted locks and leave the others. If fewer
    /// than its count are untainted, it leaves none.
    fn wait_for_untainted_locks(&mut self, id: TicketId, limits: &Limits) {
        let Some(tolerated) = self.ticket(id).tolerates.clone() else {
            return;
        };
        let is_open = |zone: &Self, key: &Key| zone.taint_refusals(&tolerated, key).is_empty();
        let mut skipped = take(&mut self.ticket_mut(id).skipped);
        let repaired = skipped.extract_if(.., |it| is_open(self, &it.key));
        let repaired: Vec<Part> = repaired.collect();
        self.join_queues(id, repaired, limits);
        let mut tainted = Vec::from_iter(self.ticket(id).parts.iter().cloned());
        let open = tainted.extract_if(.., |it| is_open(self, &it.key));
        let open = LockSet::new(open.collect());
        let ticket = self.ticket_mut(id);
        if let Ok(open) = open
            && open.count() >= ticket.wanted()
        {
            ticket.parts = open;
            skipped.extend(tainted);
            skipped.sort_by(|one, other| one.key.cmp(&other.key));
        }
        ticket.skipped = skipped;
    }

    /// Whether a claim whose taints are gone is searched for a deadlock: if its session has anything else,
    /// or if it goes ahead of a claim that could be served. One that was passed over is searched when its
    /// client is back.
    fn is_searched_on_return(&self, ticket: &Ticket) -> bool {
        let is_own = |session| ticket.session.is_some() && session == ticket.session;
        let is_overtaken = |other: &Ticket| {
            let mut parts = ticket.parts.iter();
            !other.is_set_aside()
                && ticket.queue_key() < other.queue_key()
                && parts.any(|part| other.parts.of(&part.key).is_some())
        };
        let holds = self.grants.iter().any(|grant| is_own(grant.session));
        let mut others = self.tickets.iter().filter(|other| other.id != ticket.id);
        !ticket.callers.are_away
            && (holds || others.any(|other| is_own(other.session) || is_overtaken(other)))
    }
}
