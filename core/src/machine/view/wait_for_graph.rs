//! Shows which claims wait for which others, for people who want to find the cause of a wait.
//!
//! The whole list is made at one position of the log. If each lock were read separately, the
//! answers could show a cycle that never existed.

use super::sessions::WaitingView;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{SessionId, TicketId, ZoneId};
use crate::base::limits::{BLOCKERS_SHOWN_MAX, BLOCKERS_SOUGHT_MAX};
use crate::base::time::ClusterTime;
use crate::config::{Access, TrustRuleId};
use crate::machine::Machine;
use crate::machine::lock::grant::{ClaimedLock, millis_rounded_down};
use crate::machine::store::records::{Lock, QueueEntry, Ticket};
use crate::protocol::answer::LimitFull;
use crate::protocol::history_record::Claim;
use crate::protocol::key::{Key, LIMIT_NAME, is_limit_counter, reserved_pair_text};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use bytes::Bytes;

/// A waiting claim and what it waits for.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct BlockedView {
    /// The waiting claim.
    pub claim: WaitingView,
    /// The session that waits, if any.
    pub session: Option<SessionId>,
    /// The claims that block it; at most `BLOCKERS_SHOWN_MAX`. Empty while its locks are offered to
    /// it.
    pub by: Vec<BlockerView>,
    /// The limit for which it waits, if any.
    pub limit: Option<LimitFull>,
    /// The user who made the claim. Empty if there is none.
    pub user: Bytes,
    /// How many of its locks it takes, if it is a claim for any.
    pub count: Option<usize>,
    /// The candidates that taints keep from a claim for any.
    pub tainted_locks: Vec<Key>,
    /// The owner that the claim named. Empty if there is none.
    pub owner: Bytes,
    /// Whether it is a booking, which waits without a client.
    pub is_detached: bool,
    /// The rule by which the user of a booking has signed in.
    pub trust_rule: Option<TrustRuleId>,
    /// The labels of its pool, as a selector.
    pub labels: Option<String>,
    /// How long its grant would last without a renewal.
    pub lifetime_ms: Option<u64>,
    /// The time until its wait ends.
    pub wait_remaining_ms: u64,
    /// The time until a booking begins, if the holders and the bookings before it keep their full time.
    pub earliest_start_ms: Option<u64>,
    /// Why all others go first, apart from taints.
    pub set_aside: Option<SetAsideReason>,
    /// The free devices that it keeps idle until it has enough.
    pub kept_locks: Vec<Key>,
    /// The name of an earlier claim that keeps one of its locks idle in that way.
    pub kept_for: Option<Bytes>,
    /// The queue entries and terms of pools that were read for the position and `earliest_start_ms`.
    pub(crate) entries_read: usize,
}

/// Why a claim lets all others go first.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum SetAsideReason {
    /// It cannot reach its count before a long lease ends.
    LongLease,
    /// Too few devices have its labels.
    TooFewDevices,
    /// It is a booking in a frozen zone.
    FrozenZone,
}

/// A claim that keeps another one from a lock, because it holds the lock or will get it first.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct BlockerView {
    /// The lock's key.
    pub key: Key,
    /// The name of its holder or client, for people.
    pub holder: Bytes,
    /// The user who made the claim. Empty if the client did not authenticate.
    pub user: Bytes,
    /// The owner of a grant. Empty if there is none.
    pub owner: Bytes,
    /// The session of the blocking claim, if any.
    pub session: Option<SessionId>,
    /// The grant that holds the lock. If the lock is free, the ticket just before the waiting one.
    pub claim: Claim,
}

impl Machine {
    /// Returns a waiting claim and the claims that block it, with times counted from `now`.
    pub(crate) fn blocked_view(
        &self,
        zone: ZoneId,
        id: TicketId,
        now: ClusterTime,
    ) -> Option<BlockedView> {
        let ticket = self.tickets.get(zone, &id)?;
        let wait_end = ticket
            .presence
            .as_ref()
            .map_or(ticket.deadline, |presence| presence.until);
        let kept = self
            .claimed_locks(ticket)
            .filter_map(|claimed| Some((claimed.lock, self.keeper_of(claimed.lock)?)));
        let (own, others): (Vec<_>, Vec<_>) = kept.partition(|(_, keeper)| keeper.id == id);
        Some(BlockedView {
            claim: self.waiting_view(zone, id, now)?,
            session: self.ticket_session_id(ticket),
            by: self.ticket_blockers(ticket),
            limit: self.blocking_limit(ticket),
            user: Bytes::copy_from_slice(self.waiter_user_name(ticket)),
            count: ticket
                .began_as_any_of_claim()
                .then(|| ticket.wanted_count()),
            tainted_locks: self.tainted_candidates(ticket),
            owner: Bytes::copy_from_slice(ticket.owner_name()),
            is_detached: ticket.is_detached(),
            trust_rule: ticket.trust_rule(),
            labels: ticket.pool_class().map(|class| class.pool.to_string()),
            lifetime_ms: ticket.lifetime_ms(),
            wait_remaining_ms: millis_rounded_down(wait_end.since(now)),
            earliest_start_ms: self.booking_start_ms(ticket, now),
            set_aside: self.set_aside_reason(ticket).filter(|reason| {
                *reason != SetAsideReason::TooFewDevices || !self.follows_active_claim(ticket)
            }),
            kept_locks: own
                .iter()
                .map(|(at, _)| Key::copied(&self.locks.at(*at).key))
                .collect(),
            kept_for: others
                .first()
                .map(|(_, keeper)| Bytes::copy_from_slice(self.waiter_name(keeper))),
            entries_read: self.booking_start_cost(ticket).unwrap_or(0) + self.pool_term_count(zone),
        })
    }

    /// The claim for a pool that keeps a free device until it has enough.
    pub(super) fn keeper_of(&self, at: Ref<Lock>) -> Option<&Ticket> {
        let lock = Some(self.locks.at(at)).filter(|lock| lock.holders.is_none())?;
        let (first, _) = self.waiters_of_lock(lock).next()?;
        (!first.offered && self.pool_claim_as_blocker(at).is_some()).then_some(first)
    }

    /// Whether a claim is set aside until its pool has enough devices.
    pub(super) fn lacks_other_devices(&self, ticket: &Ticket) -> bool {
        use SetAsideReason::{LongLease, TooFewDevices};
        matches!(
            self.set_aside_reason(ticket),
            Some(LongLease | TooFewDevices)
        )
    }

    /// Only the first claim of a class is shown new devices. So it alone tells whether the pool has too few.
    fn follows_active_claim(&self, ticket: &Ticket) -> bool {
        let class = ticket.dispatched_class();
        let members = class.and_then(|class| self.tickets.classes().members(ticket.zone, class));
        let first = members.and_then(|members| members.first());
        first.is_some_and(|at| !self.tickets.at(at).lacks_usable_locks())
    }

    fn set_aside_reason(&self, ticket: &Ticket) -> Option<SetAsideReason> {
        let mut usable = self
            .requested_lock_keys(ticket)
            .filter(|key| !self.is_lock_excluded(ticket, key));
        if !ticket.lacks_usable_locks() {
            None
        } else if ticket.is_detached() && self.shared.access(ticket.zone) == Access::Frozen {
            Some(SetAsideReason::FrozenZone)
        } else if ticket.pool_class()?.count > 1 && usable.nth(ticket.wanted_count() - 1).is_some()
        {
            Some(SetAsideReason::LongLease)
        } else {
            (!self.waits_for_taint(ticket)).then_some(SetAsideReason::TooFewDevices)
        }
    }

    fn blocking_limit(&self, ticket: &Ticket) -> Option<LimitFull> {
        if ticket.offered || ticket.lacks_usable_locks() {
            return None;
        }
        let at = self.claimed_locks(ticket).next()?.lock;
        let key = Some(&self.locks.at(at).key).filter(|key| is_limit_counter(key))?;
        let limit = self.find_limit(ticket.zone, reserved_pair_text(key, LIMIT_NAME))?;
        Some(LimitFull {
            counter: Key::copied(key),
            max: limit.capacity(),
            used: self.locks.permits_taken(at),
        })
    }

    fn ticket_blockers(&self, ticket: &Ticket) -> Vec<BlockerView> {
        if ticket.offered {
            return Vec::new();
        }
        let reason = self.set_aside_reason(ticket);
        let entries = self.queues.entries_of(ticket).filter(|(_, entry)| {
            reason.is_none_or(|reason| {
                let lock = self.locks.at(self.queues.at(entry.queue).lock);
                reason == SetAsideReason::LongLease && self.has_long_lease(ticket, &lock.key)
            })
        });
        let by = entries.flat_map(|(at, entry)| self.queue_entry_blockers(ticket, at, entry));
        by.take(BLOCKERS_SHOWN_MAX).collect()
    }

    /// The claims that keep this one from one of its locks.
    fn queue_entry_blockers(
        &self,
        ticket: &Ticket,
        at: Ref<QueueEntry>,
        entry: &QueueEntry,
    ) -> Vec<BlockerView> {
        let claimed = ClaimedLock {
            lock: self.queues.at(entry.queue).lock,
            packed_mode: entry.packed_mode,
            held_mode: entry.held_mode,
        };
        if self.can_take_lock_now(ticket.queue_key(), claimed) {
            return Vec::new();
        }
        let lock = self.locks.at(claimed.lock);
        let holders = self.grants.holders(lock).take(BLOCKERS_SOUGHT_MAX);
        let others = holders.filter(|(grant, hold)| {
            Some(hold.grant) != ticket.converted_grant() && self.is_grant_alive(grant)
        });
        let others = others.map(|(grant, _)| BlockerView {
            key: Key::copied(&lock.key),
            holder: Bytes::copy_from_slice(self.holder_name(grant)),
            user: Bytes::copy_from_slice(self.user_name(grant.user)),
            owner: Bytes::copy_from_slice(grant.owner_name()),
            session: grant.session().map(|at| self.sessions.at(at).id),
            claim: Claim::Grant(grant.fence),
        });
        let mut by: Vec<_> = others.take(BLOCKERS_SHOWN_MAX).collect();
        if by.is_empty() {
            // The lock is free, but the claim before this one also waits for other locks.
            let next = self.queues.previous_entry(at);
            by.extend(next.map(|next| {
                let next = self.ticket_of_queue_entry(next);
                BlockerView {
                    key: Key::copied(&lock.key),
                    holder: Bytes::copy_from_slice(self.waiter_name(next)),
                    user: Bytes::copy_from_slice(self.waiter_user_name(next)),
                    owner: Bytes::new(),
                    session: self.ticket_session_id(next),
                    claim: Claim::Ticket(next.id),
                }
            }));
        }
        by
    }

    /// The user of a waiting claim. Empty if there is none.
    pub(super) fn waiter_user_name(&self, ticket: &Ticket) -> &[u8] {
        self.user_of_claim(ticket).map_or(&[], |user| &user.name)
    }

    fn ticket_session_id(&self, ticket: &Ticket) -> Option<SessionId> {
        ticket.session().map(|at| self.sessions.at(at).id)
    }
}
