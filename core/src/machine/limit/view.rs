//! Limits, and their use, as queries show them.

use super::{Group, Limit};
use crate::ids::ZoneId;
use crate::limits::HOLDERS_SHOWN_MAX;
use crate::machine::answer::{Blocker, Refusal};
use crate::machine::key::{Key, KeyKind, LIMIT_NAME, text_in};
use crate::machine::state::Lock;
use crate::machine::table::Ref;
use crate::machine::{Machine, u64_of};
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// A limit or an override, with its use. If the query names the pairs of a claim, the numbers are
/// those for the values of that claim. Otherwise they are sums over all values.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LimitView {
    /// The name of the limit, or of the override as `LIMIT/OVERRIDE`.
    pub name: String,
    /// The pairs that a claim must have.
    pub group: Group,
    /// The most permits for each combination of values. `None` counts without a bound.
    pub max: Option<u32>,
    /// The permits in use.
    pub used: u64,
    /// The claims that wait for permits.
    pub waiting: u64,
    /// The grants that the limit does not count, because they are older than it. It is only known if
    /// the query names this limit.
    pub uncounted: Option<u64>,
    /// Whether overrides count instead of this limit, for the pairs that the query names.
    pub is_replaced: bool,
    /// The first holders of permits, for the pairs that the query names.
    pub holders: Vec<Blocker>,
}

impl LimitView {
    /// The key after which the next page of a list begins.
    pub fn cursor(&self) -> Key {
        Key::counter(&self.name, self.group.raw())
    }

    fn unused(limit: &Limit) -> Self {
        Self {
            name: limit.name.to_string(),
            group: limit.group.clone(),
            max: limit.max,
            used: 0,
            waiting: 0,
            uncounted: None,
            is_replaced: false,
            holders: Vec::new(),
        }
    }
}

impl Machine {
    /// The limits and overrides of a zone, in no particular order.
    pub(crate) fn limits_in(&self, zone: ZoneId) -> impl Iterator<Item = &Limit> {
        let all = self.rules.iter().map(|(_, limit)| limit);
        all.filter(move |limit| limit.zone == zone)
    }

    /// The limits that apply to a claim with these pairs, each before its overrides.
    pub(crate) fn limits_of(&self, zone: ZoneId, pairs: &Key) -> Result<Vec<LimitView>, Refusal> {
        let applying = self.rules.applying(zone, pairs.as_bytes())?.into_iter();
        let views = applying.map(|it| {
            let mut view = LimitView::unused(it.limit);
            view.is_replaced = it.is_replaced;
            if let Some(at) = self.locks.named(zone, it.counter.as_bytes()) {
                self.add_use(&mut view, at);
                let holders = self.grants.holders(self.locks.at(at));
                let holders = holders.filter(|(grant, _)| self.is_alive(grant));
                let shown = holders.map(|(grant, hold)| self.blocker(grant, hold, self.stamp));
                view.holders = shown.take(HOLDERS_SHOWN_MAX / 4).collect();
            }
            view
        });
        Ok(views.collect())
    }

    /// These limits with their use over all values. For the one that is `named`, uncounted grants
    /// are searched too. It walks all locks.
    pub(crate) fn limit_views(&self, limits: &[&Limit], named: Option<&str>) -> Vec<LimitView> {
        let Some(zone) = limits.first().map(|limit| limit.zone) else {
            return Vec::new();
        };
        let mut views: Vec<LimitView> = limits.iter().copied().map(LimitView::unused).collect();
        let names = limits.iter().map(|limit| &*limit.name);
        let mut by_name: BTreeMap<&str, &mut LimitView> = names.zip(&mut views).collect();
        let named = limits.iter().find(|limit| Some(&*limit.name) == named);
        let mut uncounted = 0;
        for (at, lock) in self.locks.iter().filter(|(_, lock)| lock.zone == zone) {
            match KeyKind::of(&lock.key) {
                KeyKind::Counter => {
                    let view = by_name.get_mut(text_in(&lock.key, LIMIT_NAME));
                    view.into_iter().for_each(|view| self.add_use(view, at));
                }
                KeyKind::Limited | KeyKind::Channel => {
                    uncounted += named.map_or(0, |limit| self.uncounted(limit, lock));
                }
                KeyKind::Plain | KeyKind::Workers => {}
            }
        }
        if let Some(view) = named.and_then(|limit| by_name.get_mut(&*limit.name)) {
            view.uncounted = Some(u64_of(uncounted));
        }
        views
    }

    fn add_use(&self, view: &mut LimitView, counter: Ref<Lock>) {
        view.used += self.locks.permits_taken(counter);
        view.waiting += u64::from(self.queue_len(self.locks.at(counter)));
    }

    /// The holders of the pairs of a claim that a limit would count today, and does not.
    fn uncounted(&self, limit: &Limit, pairs: &Lock) -> usize {
        if !limit.group.applies_to(&pairs.key) {
            return 0;
        }
        let applying = self.rules.applying(limit.zone, &pairs.key);
        let mut counting = applying.iter().flatten().filter(|it| !it.is_replaced);
        let Some(own) = counting.find(|it| it.limit.name == limit.name) else {
            return 0;
        };
        let counter = self.locks.named(limit.zone, own.counter.as_bytes());
        let is_counted = |grant| counter.and_then(|lock| self.grants.packed_mode_of(grant, lock));
        let holders = self.grants.holders(pairs);
        let alive = holders.filter(|(grant, _)| self.is_alive(grant) && !grant.is_lost());
        let uncounted = alive.filter(|(_, hold)| is_counted(hold.grant).is_none());
        uncounted.count()
    }
}
