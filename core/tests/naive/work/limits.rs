//! Limits, and the counters of a claim.

use tenure_core::protocol::answer::{Answer, Refusal, Table};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::query::Group;

pub(super) type Pairs = Vec<(String, Value)>;

/// More permits than all claims take together.
pub(super) const MANY: u32 = 1000;

/// Something of which there is a limited amount.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Resource {
    /// The name of a limit, and the values that it counts.
    Counter(String, Pairs),
    /// An ordinary lock, or a channel.
    Lock(Key),
}

/// What a claim takes of a resource. An exclusive claim takes all of a lock.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Need {
    pub(super) resource: Resource,
    pub(super) n: u32,
    pub(super) max: u32,
}

impl Need {
    pub(super) fn of_lock(key: &Key, is_exclusive: bool) -> Self {
        Self {
            resource: Resource::Lock(key.clone()),
            n: if is_exclusive { MANY } else { 1 },
            max: MANY,
        }
    }

    /// The name of the limit, if the resource is a counter.
    pub(super) fn limit(&self) -> Option<&str> {
        match &self.resource {
            Resource::Counter(name, _) => Some(name),
            Resource::Lock(_) => None,
        }
    }
}

struct Rule {
    name: String,
    /// Ordered by name. That of an override includes the pairs of its limit.
    group: Vec<(String, Option<Value>)>,
    max: Option<u32>,
    /// How long a grant counts, if it is a rate. An override has the period of its limit.
    period_ms: Option<u64>,
}

impl Rule {
    /// An override replaces its limit, but no rate that counts by the same names and allows as much.
    fn replaces(&self, limit: &Self) -> bool {
        let is_stricter = self.max.unwrap_or(MANY) <= limit.max.unwrap_or(MANY);
        let keeps_rate =
            limit.period_ms.is_some() && is_stricter && self.group.len() == limit.group.len();
        overridden(&self.name) == Some(&limit.name) && !keeps_rate
    }

    fn applies_to(&self, pairs: &Pairs) -> bool {
        self.group.iter().all(|(name, required)| {
            let mut named = pairs.iter().filter(|(other, _)| other == name);
            named.any(|(_, value)| required.as_ref().is_none_or(|required| required == value))
        })
    }
}

/// The limit that an override with this name replaces.
pub(super) fn overridden(name: &str) -> Option<&str> {
    name.split_once('/').map(|(limit, _)| limit)
}

pub(super) struct Rules {
    all: Vec<Rule>,
    most: usize,
}

impl Rules {
    pub(super) const fn new(most: usize) -> Self {
        let all = Vec::new();
        Self { all, most }
    }

    /// The names and maxima, ordered by name.
    pub(super) fn listed(&self) -> Vec<(&str, Option<u32>)> {
        let mut all: Vec<_> = self.all.iter().map(|it| (&*it.name, it.max)).collect();
        all.sort_unstable();
        all
    }

    /// What a claim for `n` permits with these pairs takes of the limits.
    pub(super) fn needs(&self, pairs: &Pairs, n: u32) -> Vec<Need> {
        let applying = || self.all.iter().filter(|rule| rule.applies_to(pairs));
        let counts = |rule: &&Rule| !applying().any(|it| it.replaces(rule));
        let need = |rule: &Rule| {
            let mut values = pairs.clone();
            values.retain(|(name, _)| rule.group.iter().any(|(other, _)| other == name));
            Need {
                resource: Resource::Counter(rule.name.clone(), values),
                n,
                max: rule.max.unwrap_or(MANY),
            }
        };
        applying().filter(counts).map(need).collect()
    }

    pub(super) fn period_ms(&self, name: &str) -> Option<u64> {
        self.all.iter().find(|rule| rule.name == name)?.period_ms
    }

    /// Without a period, a limit keeps the one that it has.
    pub(super) fn set(
        &mut self,
        name: &str,
        group: &Group,
        max: Option<u32>,
        requested_period_ms: Option<u64>,
    ) -> Result<Answer, Refusal> {
        let mut group = group.pairs();
        if let Some(limit) = overridden(name) {
            let limit = self.all.iter().find(|rule| rule.name == limit);
            for (name, value) in &limit.ok_or(Refusal::NoSuchLimit)?.group {
                match group.iter().find(|(other, _)| other == name) {
                    None => group.push((name.clone(), value.clone())),
                    Some((_, own)) if value.is_none() || own == value => {}
                    Some(_) => return Err(Refusal::OtherGroup),
                }
            }
            group.sort_by(|a, b| a.0.cmp(&b.0));
        }
        let limit = overridden(name).unwrap_or(name);
        let existing = self.all.iter().find(|rule| rule.name == limit);
        let period_ms = existing.map_or(requested_period_ms, |rule| rule.period_ms);
        if requested_period_ms.is_some() && requested_period_ms != period_ms {
            return Err(Refusal::OtherGroup);
        }
        if let Some(old) = self.all.iter_mut().find(|rule| rule.name == name) {
            if old.group != group {
                return Err(Refusal::OtherGroup);
            }
            old.max = max;
            return Ok(Answer::LimitSet { is_new: false });
        }
        let is_same = |it: &&Rule| {
            it.group == group
                && it.period_ms == period_ms
                && overridden(&it.name) == overridden(name)
        };
        if let Some(other) = self.all.iter().find(is_same) {
            let by = other.name.clone();
            return Err(Refusal::GroupInUse { by });
        }
        if self.all.len() == self.most {
            return Err(Refusal::Quota { what: Table::Rules });
        }
        let name = name.to_owned();
        self.all.push(Rule {
            name,
            group,
            max,
            period_ms,
        });
        Ok(Answer::LimitSet { is_new: true })
    }

    pub(super) fn remove(&mut self, name: &str) -> Result<Answer, Refusal> {
        let before = self.all.len();
        self.all
            .retain(|rule| rule.name != name && overridden(&rule.name) != Some(name));
        let overrides = (before - self.all.len()).checked_sub(1);
        let overrides = overrides.ok_or(Refusal::NoSuchLimit)? as u64;
        Ok(Answer::LimitRemoved { overrides })
    }
}
