//! Invariants of limits, work queues, and the claims for them.

use super::{AuditResult, ensure};
use crate::machine::execute::indirect_claims::ResolvedLocks;
use crate::machine::store::holders_by_mode::PackedMode;
use crate::machine::store::records::Ticket;
use crate::machine::work_queue::{ChannelSearch, Item, ItemState};
use crate::machine::{LogPosition, Machine};
use crate::protocol::command::Mode;
use crate::protocol::key::{KeyKind, is_limit_counter};
use crate::protocol::worker_request::WorkerRequest;
use alloc::vec::Vec;

impl Machine {
    pub(super) fn audit_items(&self) -> AuditResult {
        for (at, item) in self.items.iter() {
            let is_past = item.id.get().max(item.turn).max(item.resumed)
                < LogPosition::first_after(self.applied).to_u64();
            ensure(is_past && item.turn > 0, "an item came by an applied slot")?;
            let channel = item.channel.as_bytes();
            let is_first = self.items.first_in_channel(item.zone, channel) == Some(at);
            let is_begun = matches!(item.state, ItemState::Taken | ItemState::Retrying);
            ensure(is_first || !is_begun, "a channel has one attempt at a time")?;
            if item.state == ItemState::Taken {
                let lock = self.locks.get(item.zone, channel).into_iter();
                let mut workers = lock.flat_map(|lock| self.grants.holders(lock));
                let has_worker = workers.any(|(grant, _)| !grant.is_lost());
                ensure(has_worker, "an item that was taken has a worker")?;
            }
        }
        Ok(())
    }

    /// Checks how the locks of limits and work queues are held and waited for.
    pub(super) fn audit_counter_and_queue_locks(&self) -> AuditResult {
        for (_, lock) in self.locks.iter() {
            let is_sound = match KeyKind::of(&lock.key) {
                KeyKind::Plain => true,
                KeyKind::Limited => self.locks.capacity(lock).is_none(),
                KeyKind::Workers => lock.holders.is_none() && lock.counts.is_none(),
                KeyKind::Counter => {
                    self.locks.capacity(lock).is_some() || !self.queues.is_held_or_awaited(lock)
                }
                KeyKind::Channel => self.grants.holders(lock).all(|(grant, hold)| {
                    let has_item = self.item_taken_by_grant(grant).is_some();
                    hold.packed_mode == PackedMode::EXCLUSIVE && has_item != grant.is_lost()
                }),
            };
            ensure(is_sound, "the lock of a limit or queue is used as one")?;
        }
        Ok(())
    }

    pub(super) fn audit_indirect_claim(&self, ticket: &Ticket) -> AuditResult {
        let Some(requested) = ticket.requested_locks() else {
            let is_plain = |key| KeyKind::of(key) == KeyKind::Plain;
            let are_plain = self.requested_lock_keys(ticket).all(is_plain);
            return ensure(are_plain, "only indirect claims wait for limits and items");
        };
        let is_sound = requested
            .indirect()
            .is_some_and(|own| match own.key.limit_permits() {
                Some(_) => own.mode == Mode::Shared && own.key.kind() == KeyKind::Limited,
                None => own.mode == Mode::Exclusive && WorkerRequest::from_key(&own.key).is_some(),
            });
        let others = requested
            .iter()
            .filter(|part| part.key.kind() != KeyKind::Plain);
        let is_plain = !ticket.is_any_of_claim() && !ticket.is_reentrant();
        let is_sound = is_sound && is_plain && others.count() == 1;
        ensure(
            is_sound,
            "an indirect claim has the pairs that find its locks",
        )?;
        let entries = self.claimed_locks(ticket);
        let entries: Vec<&[u8]> = entries
            .map(|entry| &*self.locks.at(entry.lock).key)
            .collect();
        let mut visible = entries.iter().copied().filter(|key| !is_limit_counter(key));
        let is_requested = |key: &[u8]| requested.iter().any(|part| part.key.as_bytes() == key);
        let is_ready = |channel| {
            let first = self.items.first_in_channel(ticket.zone, channel);
            first.is_some_and(|at| self.items.at(at).state == ItemState::Waiting)
        };
        let is_placed = match (ticket.offered, requested.is_for_item()) {
            (false, _) => entries.len() == 1 && visible.all(is_requested),
            (true, false) => {
                visible.clone().count() == requested.count() && visible.all(is_requested)
            }
            (true, true) => visible.next().is_some_and(is_ready) && visible.next().is_none(),
        };
        ensure(
            is_placed,
            "an indirect claim waits for one lock, or is offered all",
        )
    }

    /// Checks that searches skip the channel of an item only for a reason.
    fn audit_search_marks(&self, item: &Item) -> AuditResult {
        let zone = item.zone;
        let channel = item.channel.as_bytes();
        let kinds = self.items.worker_kinds_in(zone).iter();
        for kind in kinds.filter(|kind| kind.workers.queue() == item.channel.queue()) {
            let verdict = item.marks.verdicts.for_kind(kind.id);
            let is_right = verdict.is_none_or(|verdict| {
                verdict == self.worker_accepts_channel(zone, &kind.request, channel)
            });
            ensure(is_right, "a channel knows the workers that accept it")?;
        }
        let group = item
            .marks
            .group
            .filter(|_| !self.items.has_groups_to_reopen(zone));
        let Some(group) = group.map(|at| self.items.channel_group(at)) else {
            return Ok(());
        };
        let counters = self.applicable_counters(zone, channel, 1).ok();
        let is_own = group.blocker == item.channel
            || counters.is_none_or(|all| all.iter().any(|part| part.key == group.blocker));
        ensure(is_own, "a channel waits at one of its locks")?;
        let is_open = group.availability >= self.lock_availability(zone, &group.blocker);
        ensure(is_open, "a group is open if its lock has room")
    }

    /// Checks that no claim for limits and no worker waits for what it could have.
    pub(super) fn audit_indirect_waits(&self) -> AuditResult {
        for (_, item) in self.items.iter() {
            self.audit_search_marks(item)?;
        }
        for (_, queue) in self.queues.iter().filter(|(_, queue)| !queue.is_deferred) {
            let front = self
                .queues
                .next_to_serve(queue)
                .map(|at| self.ticket_of_queue_entry(at));
            let front = front.filter(|ticket| {
                self.is_ticket_alive(ticket)
                    && !ticket.is_set_aside()
                    && !self.awaits_taint_review(ticket)
            });
            let lock = &self.locks.at(queue.lock).key;
            let front = front.filter(|ticket| {
                !self
                    .reviews
                    .is_counter_under_review(ticket.zone, ticket.queue_key(), lock)
            });
            if let Some(ticket) = front
                && let Some(requested) = ticket.requested_locks()
            {
                let is_free = matches!(
                    self.resolve_ticket_locks(ticket, requested, &mut ChannelSearch::unlimited()),
                    Ok(ResolvedLocks::Free { .. })
                );
                ensure(!is_free, "a waiting indirect claim is blocked")?;
            }
        }
        Ok(())
    }
}
