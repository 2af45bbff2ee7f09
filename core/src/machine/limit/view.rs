//! Limits, and their use, as queries show them.

use super::Limit;
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::base::limits::HOLDERS_SHOWN_MAX;
use crate::machine::Machine;
use crate::machine::store::records::Lock;
use crate::protocol::answer::{Blocker, Refusal};
use crate::protocol::key::Key;
use crate::protocol::limit_group_pattern::Group;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::ops::Bound;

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
    /// How long a grant counts, in milliseconds, if the limit is a rate.
    pub period_ms: Option<u64>,
    /// The permits in use.
    pub used: u64,
    /// The claims that wait for permits.
    pub waiting: u64,
    /// The grants that the limit does not count, because they are older than it. It is only known if
    /// the query names this limit, and that is no rate.
    pub uncounted: Option<u64>,
    /// Whether overrides count instead of this limit, for the pairs that the query names.
    pub is_replaced: bool,
    /// The first holders of permits, for the pairs that the query names.
    pub holders: Vec<Blocker>,
}

impl LimitView {
    /// The key after which the next page of a list begins.
    pub fn cursor(&self) -> Key {
        Key::for_limit_counter(&self.name, self.group.raw_pairs())
    }

    /// A limit whose use is not counted yet.
    pub(crate) fn with_zero_usage(limit: &Limit) -> Self {
        Self {
            name: limit.name.to_string(),
            group: limit.group.clone(),
            max: limit.max,
            period_ms: limit.period_ms,
            used: 0,
            waiting: 0,
            uncounted: None,
            is_replaced: false,
            holders: Vec::new(),
        }
    }
}

impl Machine {
    /// The limits and overrides of a zone from a name on, in order.
    pub(crate) fn limits_from<'a>(
        &'a self,
        zone: ZoneId,
        from: Bound<&str>,
    ) -> impl Iterator<Item = &'a Limit> + use<'a> {
        self.limit_store
            .iter_from(zone, from)
            .map(|(_, limit)| limit)
    }

    /// The limit or override with this name.
    pub(crate) fn find_limit(&self, zone: ZoneId, name: &str) -> Option<&Limit> {
        self.limit_store.get(zone, name)
    }

    /// The limits that apply to a claim with these pairs, each before its overrides.
    pub(crate) fn applicable_limit_views(
        &self,
        zone: ZoneId,
        pairs: &Key,
    ) -> Result<Vec<LimitView>, Refusal> {
        let applying = self
            .limit_store
            .find_applicable(zone, pairs.as_bytes(), self.level)?
            .into_iter();
        let views = applying.map(|applied| {
            let mut view = LimitView::with_zero_usage(applied.limit);
            view.is_replaced = applied.is_replaced;
            if let Some(at) = self.locks.find(zone, applied.counter.as_bytes()) {
                self.add_counter_usage(&mut view, at);
                let holders = self.grants.holders(self.locks.at(at));
                let holders = holders.filter(|(grant, _)| self.is_grant_alive(grant));
                let blockers =
                    holders.map(|(grant, hold)| self.hold_as_blocker(grant, hold, self.stamp));
                view.holders = blockers.take(HOLDERS_SHOWN_MAX / 4).collect();
            }
            view
        });
        Ok(views.collect())
    }

    pub(super) fn add_counter_usage(&self, view: &mut LimitView, counter: Ref<Lock>) {
        view.used += self.locks.permits_taken(counter);
        view.waiting += u64::from(self.wait_queue_len(self.locks.at(counter)));
    }
}
