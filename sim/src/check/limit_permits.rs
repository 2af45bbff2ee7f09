//! The permits of limits, counted from the log by simple rules of the checkers' own. A grant is
//! counted until the log ends it, and other checkers see to it that its holder has stopped relying on
//! it by then.
//!
//! The log does not tell whether a claim was served before or after a change of limits in the same
//! entry, or between its offer and its grant. Then only what holds in both cases is checked.

use super::Violations;
use super::lock_holders::LockChecker;
use crate::run::coverage::{Mark, Marks};
use std::collections::BTreeMap;
use tenure_core::base::ids::{Fence, TicketId, ZoneId};
use tenure_core::base::limits::PERMITS_MAX;
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::{Answer, Event, Grant, LimitFull};
use tenure_core::protocol::key::{Key, KeyKind, Value};
use tenure_core::query::{Group, LimitView};

#[derive(Clone, Debug)]
struct Rule {
    /// The group, for an override together with that of its limit.
    pairs: Vec<(String, Option<Value>)>,
    max: u32,
}

/// The limits and overrides by their names.
type Rules = BTreeMap<String, Rule>;

/// The name of a limit, and one combination of values.
type Counter = (String, Vec<Value>);

/// The counters in which a claim or channel with these pairs counts.
fn counters_for(rules: &Rules, pairs: &[(String, Value)]) -> Vec<Counter> {
    let value_of = |(name, required): &(String, Option<Value>)| {
        let (_, value) = pairs.iter().find(|(own, _)| own == name)?;
        let fits = required.as_ref().is_none_or(|required| required == value);
        fits.then(|| value.clone())
    };
    let applying = rules.iter().filter_map(|(name, rule)| {
        let values: Option<Vec<Value>> = rule.pairs.iter().map(value_of).collect();
        Some((name.clone(), values?))
    });
    let all: Vec<Counter> = applying.collect();
    let is_replaced = |name: &str| all.iter().any(|(it, _)| parent_limit(it) == Some(name));
    let counting = all.iter().filter(|(name, _)| !is_replaced(name));
    counting.cloned().collect()
}

/// The limit that the override with this name belongs to.
fn parent_limit(name: &str) -> Option<&str> {
    name.split_once('/').map(|(limit, _)| limit)
}

/// A grant for limits or for an item.
#[derive(Debug)]
struct CountedGrant {
    key: Key,
    permits: u64,
    counters: Vec<Counter>,
    since: ClusterTime,
}

/// The limits, and the grants that they count.
#[derive(Debug)]
pub struct LimitChecker {
    /// The rules at first, and after each change.
    versions: Vec<Rules>,
    /// The version with which the present entry began.
    entry_version: usize,
    /// The earliest version by which each offer may have been made.
    offers: BTreeMap<TicketId, usize>,
    counted: BTreeMap<(ZoneId, Fence), CountedGrant>,
}

impl Default for LimitChecker {
    fn default() -> Self {
        Self {
            versions: vec![Rules::new()],
            entry_version: 0,
            offers: BTreeMap::new(),
            counted: BTreeMap::new(),
        }
    }
}

impl LimitChecker {
    fn current_limits(&self) -> &Rules {
        &self.versions[self.versions.len() - 1]
    }

    /// A limit or an override was added, or got another maximum.
    pub fn on_limit_set(&mut self, name: &str, group: &Group, max: Option<u32>) {
        let mut rules = self.current_limits().clone();
        let limit = parent_limit(name).and_then(|limit| rules.get(limit));
        let mut pairs = limit.map(|limit| limit.pairs.clone()).unwrap_or_default();
        pairs.extend(group.pairs());
        let max = max.unwrap_or(PERMITS_MAX);
        rules.insert(name.to_owned(), Rule { pairs, max });
        self.versions.push(rules);
    }

    /// An override was removed, or a limit with its overrides.
    pub fn on_limit_removed(&mut self, name: &str) {
        let mut rules = self.current_limits().clone();
        rules.retain(|other, _| other != name && parent_limit(other) != Some(name));
        self.versions.push(rules);
    }

    /// Whether there is a limit or an override with this name.
    pub fn has_limit(&self, name: &str) -> bool {
        self.current_limits().contains_key(name)
    }

    /// Whether the limit of a refusal counts a claim with this key, and has the maximum that it tells.
    pub fn is_valid_refusal(&self, full: &LimitFull, key: &Key) -> bool {
        let rules = self.current_limits();
        let mut counters = counters_for(rules, &key.pairs()).into_iter();
        counters.any(|(name, _)| name == full.limit() && rules[&name].max == full.max)
    }

    /// An entry with these events was applied, and `locks` knows its effects.
    pub fn on_entry_applied(
        &mut self,
        (events, stamp): (&[Event], ClusterTime),
        locks: &LockChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        self.counted
            .retain(|(zone, fence), it| locks.is_blocking(*zone, *fence, &it.key));
        let grants = self.grants_with_versions(events);
        let new = grants.iter().filter(|(grant, version)| {
            locks.is_blocking(grant.zone, grant.fence, grant.key())
                && self.count_grant(grant, *version, stamp)
        });
        let new: Vec<&(&Grant, usize)> = new.collect();
        for (grant, version) in new {
            self.check_counters((grant.zone, grant.fence), *version, errors, marks);
        }
        self.entry_version = self.versions.len() - 1;
    }

    /// The grants of an entry, each with the earliest version by which it may have been made. Those
    /// of waiters are first, because the answer to a command may repeat them.
    fn grants_with_versions<'a>(&mut self, events: &'a [Event]) -> Vec<(&'a Grant, usize)> {
        let (mut waited, mut at_once) = (Vec::new(), Vec::new());
        for event in events {
            match event {
                Event::Offered { ticket } => {
                    self.offers.entry(*ticket).or_insert(self.entry_version);
                }
                Event::PassedOver { ticket } => {
                    self.offers.remove(ticket);
                }
                Event::Ended { ticket, answer } => {
                    let version = self.offers.remove(ticket).unwrap_or(self.entry_version);
                    if let Answer::Granted(grant) = answer {
                        waited.push((grant, version));
                    }
                }
                Event::Answered {
                    answer: Answer::Granted(grant),
                    ..
                } => at_once.push((grant, self.entry_version)),
                _ => {}
            }
        }
        waited.extend(at_once);
        waited
    }

    /// Counts a grant in the counters that it has by all versions from this one on. Returns false if
    /// limits do not concern it, or if it is counted already.
    fn count_grant(&mut self, grant: &Grant, version: usize, since: ClusterTime) -> bool {
        let mut keys = grant.parts.iter().map(|part| &part.key);
        let key = keys.find(|key| key.kind() != KeyKind::Plain);
        let grant_id = (grant.zone, grant.fence);
        let Some(key) = key.filter(|_| !self.counted.contains_key(&grant_id)) else {
            return false;
        };
        let pairs = key.pairs();
        let permits = pairs.iter().find_map(|(name, value)| match value {
            Value::U32(permits) if name == "_limits" => Some(u64::from(*permits)),
            _ => None,
        });
        let mut common = counters_for(self.current_limits(), &pairs);
        for rules in &self.versions[version..] {
            let then = counters_for(rules, &pairs);
            common.retain(|counter| then.contains(counter));
        }
        let counted = CountedGrant {
            key: key.clone(),
            permits: permits.unwrap_or(1),
            counters: common,
            since,
        };
        self.counted.insert(grant_id, counted);
        true
    }

    /// Checks the counters of a new grant, by their highest maxima from this version on.
    fn check_counters(
        &self,
        grant_id: (ZoneId, Fence),
        version: usize,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        for counter in &self.counted[&grant_id].counters {
            let users = self.counted.iter();
            let users = users.filter(|(_, it)| it.counters.contains(counter));
            let used: u64 = users.clone().map(|(_, it)| it.permits).sum();
            let maxima = self.versions[version..].iter().map(|it| it[&counter.0].max);
            let max = u64::from(maxima.max().unwrap_or(0));
            errors.check(used <= max, "no limit is exceeded", || {
                let users: Vec<_> = users.clone().collect();
                format!("{counter:?} allows {max}, and counts {users:?}")
            });
            let has = |kind| users.clone().any(|(_, it)| it.key.kind() == kind);
            let has_both = has(KeyKind::Limited) && has(KeyKind::Channel);
            marks.hit_if(has_both, Mark::LimitOfBoth);
            marks.hit_if(used == max, Mark::LimitFilled);
            marks.hit_if(parent_limit(&counter.0).is_some(), Mark::Overridden);
        }
    }

    /// When the oldest grant for limits or for an item was made, if there is one.
    pub fn oldest_grant_time(&self) -> Option<ClusterTime> {
        self.counted.values().map(|it| it.since).min()
    }

    /// Checks at the end of a run that only grants use permits. Offers for them are long over.
    pub fn check_final_permits(
        &self,
        limits: &[LimitView],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let held: u64 = self.counted.values().map(|it| it.permits).sum();
        for limit in limits {
            errors.check(limit.used <= held, "no permit is lost", || {
                format!("{limit:?} beside {:?}", self.counted)
            });
        }
        marks.hit_if(!limits.is_empty() && held == 0, Mark::AllPermitsFree);
    }
}
