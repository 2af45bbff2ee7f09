//! Limits: rules that allow a number of claims at once for each combination of values.
//!
//! A limit has no count of its own. For each combination of values it is a lock with permits, its
//! *counter*, and a claim gets permits of all of its counters like any other locks
//! (`execute/indirect_claims.rs`). So permits expire, survive restarts and are counted by the code
//! for locks, and a grant stays counted where it was if the rules change.

use super::lock::grant::ClaimedLock;
use super::store::ReopenScope;
use super::store::records::{Lock, Ticket};
use super::store::wait_queue_order::QueueKey;
use super::{Machine, len_to_u64};
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::hash::hash64;
use crate::base::ids::ZoneId;
use crate::base::limits::PERMITS_MAX;
use crate::base::lock_name_pairs::RawPair;
use crate::protocol::answer::{Answer, LimitFull, Refusal, Table as QuotaTable};
use crate::protocol::command::{Acquire, Command, Mode};
use crate::protocol::key::{Key, KeyKind, LIMIT_NAME, reserved_pair_text};
use crate::protocol::limit_group_pattern::Group;
use crate::protocol::lock_set::Part;
use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;

mod rate;
mod recheck_after_change;
mod usage;
mod view;

pub(super) use recheck_after_change::{LimitReview, LimitReviews};
pub(crate) use usage::LimitUsageScan;
pub use view::LimitView;

/// A limit, or an override of one.
#[derive(Clone, Debug)]
pub(crate) struct Limit {
    pub(super) zone: ZoneId,
    /// `LIMIT`, or `LIMIT/OVERRIDE`.
    pub(crate) name: Box<str>,
    /// The group of an override includes that of its limit.
    pub(super) group: Group,
    /// `None` counts without a bound.
    pub(super) max: Option<u32>,
    /// How long a grant counts, if the limit is a rate. An override has the period of its limit.
    pub(super) period_ms: Option<u64>,
}

impl Limit {
    /// The bytes by which a name is sorted. Overrides follow their limit, although `/` sorts after
    /// `-` and `.`.
    pub(crate) fn name_sort_key(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().map(|byte| if byte == b'/' { 0 } else { byte })
    }

    /// The name of the limit that this one overrides, if any.
    pub(crate) fn overridden_name(&self) -> Option<&str> {
        self.name.split_once('/').map(|(limit, _)| limit)
    }

    /// The number of permits of each of its counters.
    pub(super) fn capacity(&self) -> u32 {
        self.max.unwrap_or(PERMITS_MAX)
    }

    /// The key by which lists select and sort the limit: its group and its name.
    pub(crate) fn listing_sort_key(&self) -> Key {
        Key::for_limit_counter(&self.name, self.group.raw_pairs())
    }

    pub(crate) const fn group(&self) -> &Group {
        &self.group
    }
}

/// How many counters with waiting channels are compared with an override that names only some values.
const COMPARED_COUNTERS_MAX: usize = 256;

/// The hash of a limit's name. Its overrides have the same.
pub(super) fn limit_name_hash(name: &str) -> u64 {
    let (limit, _) = name.split_once('/').unwrap_or((name, ""));
    hash64(limit.as_bytes())
}

/// That hash for the limit of a counter.
pub(super) fn counter_limit_hash(counter: &[u8]) -> u64 {
    limit_name_hash(reserved_pair_text(counter, LIMIT_NAME))
}

impl Limit {
    /// The counter of this limit in which all claims of `group` count, if that gives all of its values.
    fn sole_counter_for(&self, group: &Group) -> Option<Key> {
        let pairs = group.as_key().as_bytes();
        let found = self
            .group
            .raw_pairs()
            .map(|wanted| RawPair::find(pairs, wanted.name));
        let concrete = found.map(|pair| pair.filter(|pair| *pair != pair.to_wildcard()));
        let values: Vec<RawPair<'_>> = concrete.collect::<Option<_>>()?;
        Some(Key::for_limit_counter(&self.name, values.into_iter()))
    }

    /// Whether this override may apply to claims that count in a counter.
    fn may_apply_at(&self, counter: &Key) -> bool {
        let mut values = self
            .group
            .raw_pairs()
            .filter(|pair| *pair != pair.to_wildcard());
        values.all(|own| RawPair::find(counter.as_bytes(), own.name).is_none_or(|pair| pair == own))
    }
}

impl Machine {
    /// The counters of the limits that apply to a claim with these pairs, each with the permits that
    /// the claim takes and the limit's maximum.
    pub(super) fn applicable_counters(
        &self,
        zone: ZoneId,
        pairs: &[u8],
        n: u32,
    ) -> Result<Vec<Part>, Refusal> {
        let applying = self
            .limit_store
            .find_applicable(zone, pairs, self.level)?
            .into_iter();
        let counters = applying
            .filter(|applied| !applied.is_replaced)
            .map(|applied| {
                let key = applied.counter;
                let capacity = applied.limit.capacity();
                let mode = Mode::Permits { n, capacity };
                Part { key, mode }
            });
        Ok(counters.collect())
    }

    /// Refuses a claim unless each limit that it requires applies to it, itself or through an override.
    pub(super) fn check_required_limits_apply(
        &self,
        zone: ZoneId,
        claim: &Acquire,
    ) -> Result<(), Refusal> {
        if claim.required_limits.is_none() {
            return Ok(());
        }
        let pairs = claim.parts.last().key.as_bytes();
        let applying = self.limit_store.find_applicable(zone, pairs, self.level)?;
        let is_missing = |name: &&str| applying.iter().all(|applied| *applied.limit.name != **name);
        match claim.required_limit_names().find(is_missing) {
            Some(name) => Err(Refusal::LimitNotApplicable { name: name.into() }),
            None => Ok(()),
        }
    }

    /// The refusal of a claim that does not get its permits of a counter.
    pub(super) fn limit_full_refusal(
        &self,
        zone: ZoneId,
        queue_key: QueueKey,
        counter: &Part,
    ) -> Refusal {
        let lock = self.locks.find(zone, counter.key.as_bytes());
        // No holder is compatible with this mode, so all are shown.
        let claimed = lock.map(|lock| ClaimedLock::new(lock, Mode::Exclusive));
        Refusal::Limited {
            by: self.blocking_holders(queue_key, None, claimed.into_iter()),
            limit: Box::new(LimitFull {
                counter: counter.key.clone(),
                max: counter.mode.to_hash_fields().2,
                used: lock.map_or(0, |lock| self.locks.permits_taken(lock)),
            }),
        }
    }

    /// The record that a limit would have. Without `period_ms`, an existing limit keeps its period.
    pub(super) fn plan_set_limit(
        &self,
        zone: ZoneId,
        name: &str,
        group: &Group,
        max: Option<u32>,
        period_ms: Option<u64>,
    ) -> Result<Limit, Refusal> {
        let mut new = Limit {
            zone,
            name: name.into(),
            group: Group::from_key(Key::copied(group.as_key().as_bytes())),
            max,
            period_ms,
        };
        if let Some(limit) = new.overridden_name() {
            let limit = self
                .limit_store
                .get(zone, limit)
                .ok_or(Refusal::NoSuchLimit)?;
            new.group = limit.group.intersect(group).ok_or(Refusal::OtherGroup)?;
            new.period_ms = limit.period_ms;
        }
        let old = self.limit_store.get(zone, name);
        new.period_ms = old.map_or(new.period_ms, |old| old.period_ms);
        if period_ms.is_some() && period_ms != new.period_ms {
            return Err(Refusal::OtherGroup);
        }
        if let Some(old) = old {
            let is_same = old.group == new.group;
            return is_same.then_some(new).ok_or(Refusal::OtherGroup);
        }
        if let Some(other) = self.limit_store.find_same_group(&new) {
            let by = other.name.to_string();
            return Err(Refusal::GroupInUse { by });
        }
        if self.limit_store.count_in(zone) >= self.limits.rules {
            let quota = QuotaTable::Rules;
            return Err(Refusal::Quota { what: quota });
        }
        Ok(new)
    }

    /// Adds a limit or an override, or changes its maximum.
    pub(super) fn set_limit(&mut self, command: &Command, limit: Limit) -> Result<Answer, Refusal> {
        let zone = command.zone;
        let is_new = self.limit_store.find(zone, &limit.name).is_none();
        let name = limit.name.clone();
        self.reviews.check_not_under_review(zone, &name)?;
        if is_new && limit.overridden_name().is_some() {
            if !self.has_search_cache() {
                self.dequeue_overridden_claims(&limit);
            }
            self.dissolve_overridden_groups(&limit);
        } else {
            // The maxima of a rate and its overrides decide which of them count.
            let is_changed_rate = !is_new && limit.period_ms.is_some();
            let scope = match is_changed_rate && self.level >= Level::VERSION_0_4 {
                true => ReopenScope::Dissolve,
                false => ReopenScope::Limit,
            };
            self.items
                .schedule_limit_reopening(zone, &limit.name, scope);
        }
        self.limit_store.upsert(limit);
        self.record_limit_change(command);
        self.on_limit_changed(zone, &name);
        Ok(Answer::LimitSet { is_new })
    }

    /// Frees the channels that wait at a counter which a new override replaces.
    fn dissolve_overridden_groups(&mut self, by: &Limit) {
        let limit = by
            .overridden_name()
            .and_then(|name| self.limit_store.get(by.zone, name));
        let counter = limit.and_then(|limit| limit.sole_counter_for(&by.group));
        let scopes = self.scopes_of_override(by, counter.as_ref());
        if counter.is_none_or(|counter| self.items.has_group_at_lock(by.zone, counter.as_bytes())) {
            for scope in scopes {
                self.items
                    .schedule_limit_reopening(by.zone, &by.name, scope);
            }
        }
    }

    /// The groups to dissolve if an override is added or removed. The channels of other counters stay:
    /// each would cost the next search a step.
    fn scopes_of_override(&self, changed: &Limit, sole_counter: Option<&Key>) -> Vec<ReopenScope> {
        if self.level < Level::VERSION_0_3 {
            return vec![ReopenScope::Dissolve];
        }
        if let Some(counter) = sole_counter {
            return vec![ReopenScope::dissolve_at(counter)];
        }
        let blockers = || self.items.blockers_of_limit(changed.zone, &changed.name);
        if blockers().nth(COMPARED_COUNTERS_MAX).is_some() {
            return vec![ReopenScope::Dissolve];
        }
        let concerned = blockers().filter(|blocker| changed.may_apply_at(blocker));
        concerned.map(ReopenScope::dissolve_at).collect()
    }

    /// Takes the claims to which a new override applies out of the queues of its limit, by the rules of
    /// the second level. The caller must then call [`Self::serve_marked_locks`].
    fn dequeue_overridden_claims(&mut self, by: &Limit) {
        let is_of_limit = |lock: &&Lock| {
            lock.zone == by.zone
                && by.overridden_name() == Some(reserved_pair_text(&lock.key, LIMIT_NAME))
        };
        let locks = self
            .queues
            .iter()
            .map(|(_, queue)| self.locks.at(queue.lock));
        let waiting = locks
            .filter(is_of_limit)
            .flat_map(|lock| self.waiters_of_lock(lock));
        let mut visits = 0;
        let overridden = waiting.filter_map(|(ticket, entry)| {
            visits += 1;
            let pairs = ticket.requested_locks()?.indirect()?.key.as_bytes();
            (!ticket.offered && by.group.applies_to(pairs)).then_some(entry.ticket)
        });
        let overridden: Vec<Ref<Ticket>> = overridden.collect();
        self.budget.spend_search_visits(visits);
        for at in overridden {
            self.requeue_at_requested_pairs(at);
        }
    }

    pub(super) fn require_limit(&self, zone: ZoneId, name: &str) -> Result<Ref<Limit>, Refusal> {
        self.limit_store
            .find(zone, name)
            .ok_or(Refusal::NoSuchLimit)
    }

    /// Removes an override, or a limit with its overrides.
    pub(super) fn remove_limit(
        &mut self,
        command: &Command,
        name: &str,
    ) -> Result<Answer, Refusal> {
        let zone = command.zone;
        let at = self.require_limit(zone, name)?;
        self.reviews.check_not_under_review(zone, name)?;
        let limit = self.limit_store.at(at);
        let scopes = match limit.overridden_name() {
            Some(_) => {
                self.scopes_of_override(limit, limit.sole_counter_for(&limit.group).as_ref())
            }
            None => vec![ReopenScope::Dissolve],
        };
        let overrides = len_to_u64(self.limit_store.remove(at));
        self.record_limit_change(command);
        self.dissolve_groups_of_limit(zone, name, &scopes);
        self.on_limit_changed(zone, name);
        Ok(Answer::LimitRemoved { overrides })
    }

    /// Serves the queues in which claims wait because of limits, after this one has changed. At the
    /// second level, that walks all wait queues.
    fn on_limit_changed(&mut self, zone: ZoneId, name: &str) {
        if self.has_search_cache() {
            return self.begin_limit_review(zone, name);
        }
        let waits_for_limits = |at: &Ref<Lock>| {
            let lock = self.locks.at(*at);
            let kind = KeyKind::of(&lock.key);
            lock.zone == zone && matches!(kind, KeyKind::Counter | KeyKind::Workers)
        };
        let locks = self.queues.iter().map(|(_, queue)| queue.lock);
        let locks: Vec<Ref<Lock>> = locks.filter(waits_for_limits).collect();
        self.budget.spend_search_visits(self.queues.len());
        self.marked_locks.extend(locks);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
    }
}
