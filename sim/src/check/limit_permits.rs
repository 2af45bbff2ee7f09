//! The permits of limits, counted from the log by simple rules of the checkers' own. A grant is
//! counted until the log ends it, and other checkers see to it that its holder has stopped relying on
//! it by then. A rate counts a grant for its period instead.
//!
//! The log does not tell whether a claim was served before or after a change of limits in the same
//! entry. Then only what holds in both cases is checked. The limits at the time of an offer do not count,
//! except below level 4: there a limit that is added after the offer does not count the grant.

use super::Violations;
use super::lock_holders::LockChecker;
use crate::run::coverage::{Mark, Marks};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, TicketId, ZoneId};
use tenure_core::base::limits::PERMITS_MAX;
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::{Answer, Event, Grant, LimitFull};
use tenure_core::protocol::command::Acquire;
use tenure_core::protocol::key::{Key, KeyKind, Value};
use tenure_core::query::{Group, LimitView};

/// Longer than the period of any simulated rate, with the grace period after a change of leader.
const RATE_MEMORY: Duration = Duration::from_secs(4);

#[derive(Clone, Debug)]
struct Rule {
    /// The group, for an override together with that of its limit.
    pairs: Vec<(String, Option<Value>)>,
    max: u32,
    /// How long a grant counts, if the limit is a rate.
    period: Option<Duration>,
}

impl Rule {
    /// A rate stays in force beside an override that is at least as strict, and adds no names.
    fn replaces(&self, limit: &Self) -> bool {
        let is_new = |name: &String| limit.pairs.iter().all(|(known, _)| known != name);
        limit.period.is_none()
            || self.max > limit.max
            || self.pairs.iter().any(|(name, _)| is_new(name))
    }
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
    let is_replaced = |name: &str| {
        all.iter()
            .any(|(it, _)| parent_limit(it) == Some(name) && rules[it].replaces(&rules[name]))
    };
    let counting = all.iter().filter(|(name, _)| !is_replaced(name));
    counting.cloned().collect()
}

/// The limit that the override with this name belongs to.
fn parent_limit(name: &str) -> Option<&str> {
    name.split_once('/').map(|(limit, _)| limit)
}

/// A grant for limits or for an item.
#[derive(Clone, Debug)]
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
    /// For each waiting claim that has had an offer, the version with which the entry of the last one began.
    offer_versions: BTreeMap<TicketId, usize>,
    counted: BTreeMap<(ZoneId, Fence), CountedGrant>,
    /// The grants that a rate may still count, whether they have ended or not.
    recent: Vec<CountedGrant>,
    /// All grants that were ever counted.
    known: BTreeSet<(ZoneId, Fence)>,
}

impl Default for LimitChecker {
    fn default() -> Self {
        Self {
            versions: vec![Rules::new()],
            entry_version: 0,
            offer_versions: BTreeMap::new(),
            counted: BTreeMap::new(),
            recent: Vec::new(),
            known: BTreeSet::new(),
        }
    }
}

impl LimitChecker {
    fn current_limits(&self) -> &Rules {
        &self.versions[self.versions.len() - 1]
    }

    /// A limit or an override was added, or got another maximum.
    pub fn on_limit_set(
        &mut self,
        name: &str,
        group: &Group,
        max: Option<u32>,
        period_ms: Option<u64>,
    ) {
        let mut rules = self.current_limits().clone();
        let limit = parent_limit(name).and_then(|limit| rules.get(limit));
        let mut pairs = limit.map(|limit| limit.pairs.clone()).unwrap_or_default();
        pairs.extend(group.pairs());
        let max = max.unwrap_or(PERMITS_MAX);
        let inherited = limit.and_then(|limit| limit.period);
        let period = period_ms.map(Duration::from_millis).or(inherited);
        rules.insert(name.to_owned(), Rule { pairs, max, period });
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

    /// The first limit that a claim requires, and that counts it neither itself nor by an override.
    pub fn find_unmet_limit<'a>(&self, claim: &'a Acquire) -> Option<&'a str> {
        let pairs = claim.parts.indirect()?.key.pairs();
        claim.required_limit_names().find(|name| {
            let counters = counters_for(self.current_limits(), &pairs);
            counters
                .iter()
                .all(|(it, _)| it != name && parent_limit(it) != Some(name))
        })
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
        events: &[Event],
        stamp: ClusterTime,
        level: Level,
        locks: &LockChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        self.counted
            .retain(|(zone, fence), it| locks.is_blocking(*zone, *fence, &it.key));
        self.recent.retain(|it| stamp.since(it.since) < RATE_MEMORY);
        let mut new = Vec::new();
        for event in events {
            let mut first_version = self.entry_version;
            if let Event::Offered { ticket } = event {
                self.offer_versions.insert(*ticket, self.entry_version);
            } else if let Event::Ended { ticket, .. } = event
                && let Some(offer_version) = self.offer_versions.remove(ticket)
                && level < Level::VERSION_0_3
            {
                first_version = offer_version;
            }
            if let Event::Answered { answer, .. } | Event::Ended { answer, .. } = event
                && let Answer::Granted(grant) = answer
                && let Some(counted) = self.count_grant(grant, stamp, first_version)
            {
                if locks.is_blocking(grant.zone, grant.fence, &counted.key) {
                    self.counted
                        .insert((grant.zone, grant.fence), counted.clone());
                }
                self.recent.push(counted.clone());
                // Below level 4 an offer stands even if a limit is lowered before its confirmation.
                if level >= Level::VERSION_0_3 || matches!(event, Event::Answered { .. }) {
                    new.push(((grant.zone, grant.fence), counted.counters));
                }
            }
        }
        for (grant_id, counters) in new {
            for counter in &counters {
                let has_override = counters
                    .iter()
                    .any(|(it, _)| parent_limit(it) == Some(&counter.0));
                marks.hit_if(has_override, Mark::RateBesideOverride);
                match self.current_limits()[&counter.0].period {
                    Some(period) => self.check_rate(counter, period, stamp, errors, marks),
                    None if self.counted.contains_key(&grant_id) => {
                        self.check_counter(counter, errors, marks)
                    }
                    None => {}
                }
            }
        }
        self.entry_version = self.versions.len() - 1;
    }

    /// An adopted grant keeps its permits, and no limit counts it again.
    pub fn on_adopted(&mut self, zone: ZoneId, old: Fence, new: Fence) {
        if let Some(counted) = self.counted.remove(&(zone, old)) {
            self.counted.insert((zone, new), counted);
            self.known.insert((zone, new));
        }
    }

    /// A new grant, with the counters that it has by all versions from `first_version` on. `None` if
    /// limits do not concern it, or if it is counted already.
    fn count_grant(
        &mut self,
        grant: &Grant,
        since: ClusterTime,
        first_version: usize,
    ) -> Option<CountedGrant> {
        let mut keys = grant.parts.iter().map(|part| &part.key);
        let key = keys.find(|key| key.kind() != KeyKind::Plain)?;
        if !self.known.insert((grant.zone, grant.fence)) {
            return None;
        }
        let pairs = key.pairs();
        let permits = pairs.iter().find_map(|(name, value)| match value {
            Value::U32(permits) if name == "_limits" => Some(u64::from(*permits)),
            _ => None,
        });
        let mut common = counters_for(self.current_limits(), &pairs);
        for rules in &self.versions[first_version..] {
            let then = counters_for(rules, &pairs);
            common.retain(|counter| then.contains(counter));
        }
        Some(CountedGrant {
            key: key.clone(),
            permits: permits.unwrap_or(1),
            counters: common,
            since,
        })
    }

    /// The highest maximum that a counter had in this entry.
    fn highest_maximum(&self, counter: &Counter) -> u64 {
        let versions = self.versions[self.entry_version..].iter();
        u64::from(versions.map(|it| it[&counter.0].max).max().unwrap_or(0))
    }

    fn check_counter(&self, counter: &Counter, errors: &mut Violations, marks: &mut Marks) {
        let users = self.counted.iter();
        let users = users.filter(|(_, it)| it.counters.contains(counter));
        let used: u64 = users.clone().map(|(_, it)| it.permits).sum();
        let max = self.highest_maximum(counter);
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

    /// Checks the period that ends at `now`.
    fn check_rate(
        &self,
        counter: &Counter,
        period: Duration,
        now: ClusterTime,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let counts =
            |it: &&CountedGrant| it.counters.contains(counter) && now.since(it.since) < period;
        let users: Vec<&CountedGrant> = self.recent.iter().filter(counts).collect();
        let used: u64 = users.iter().map(|it| it.permits).sum();
        let max = self.highest_maximum(counter);
        errors.check(used <= max, "no rate is exceeded", || {
            format!("{counter:?} allows {max} in {period:?}, and counts {users:?}")
        });
        marks.hit_if(used == max, Mark::RateFilled);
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
        let recent: u64 = self.recent.iter().map(|it| it.permits).sum();
        for limit in limits {
            let rule = self.current_limits().get(&limit.name);
            let is_rate = rule.is_some_and(|it| it.period.is_some());
            let most = if is_rate { recent } else { held };
            errors.check(limit.used <= most, "no permit is lost", || {
                format!("{limit:?} beside {:?}", self.counted)
            });
        }
        marks.hit_if(!limits.is_empty() && held == 0, Mark::AllPermitsFree);
    }
}
