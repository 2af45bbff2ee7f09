//! Counts the use of limits over all values, in slices.
//!
//! The pairs of a key are sorted by name. So the counters of a limit are neighbours in the order of
//! keys, unless a name in its group sorts before `_limit`.

use super::{Limit, LimitView};
use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, ZoneId};
use crate::base::lock_name_pairs::RawPair;
use crate::machine::store::records::Lock;
use crate::machine::{Machine, ReadBudget};
use crate::protocol::key::{
    KeyKind, LIMIT_NAME, PAIR_PREFIX, QUEUE_NAME, encode_path_prefix, reserved_pair_text,
};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound::{self, Excluded, Included};
use core::task::{Poll, ready};

/// How often a key is read to find the limits that apply to it, roughly.
const APPLYING_PASSES: usize = 16;

/// Some limits, and the locks that are still to be counted for them.
#[derive(Debug)]
pub(crate) struct LimitUsageScan {
    zone: ZoneId,
    views: Vec<LimitView>,
    /// The position of each limit in `views`.
    positions: BTreeMap<String, usize>,
    /// The limit whose uncounted grants are searched too.
    named_limit: Option<String>,
    /// Ranges of keys, each without its end.
    ranges: Vec<(Bound<Vec<u8>>, Vec<u8>)>,
    /// The lock at which the last slice ended, if that was among its holders.
    unfinished: Option<(Vec<u8>, HolderScan)>,
}

/// How far the holders of one lock were counted.
#[derive(Debug, Default)]
struct HolderScan {
    /// The grant after which to continue. If it ends, the search begins again.
    visited: Fence,
    /// The highest grant that was counted.
    counted: Fence,
    uncounted: u64,
}

/// The first bytes after all keys that begin with `prefix`, whose last byte is below ff.
fn prefix_upper_bound(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    end.last_mut().into_iter().for_each(|last| *last += 1);
    end
}

impl LimitUsageScan {
    /// Begins to count for limits whose views are unused.
    pub(crate) fn new(zone: ZoneId, mut views: Vec<LimitView>, named: Option<&str>) -> Self {
        let named = views
            .iter_mut()
            .find(|view| Some(&*view.name) == named && view.period_ms.is_none());
        let named = named.map(|view| {
            view.uncounted = Some(0);
            view.name.clone()
        });
        // Paths and pairs that are locked by themselves have nothing to do with limits.
        let pairs = PAIR_PREFIX.as_bytes();
        let paths = encode_path_prefix("");
        let mut ranges = Vec::from([(Vec::new(), pairs.to_vec())]);
        if named.is_some() {
            ranges.push((prefix_upper_bound(pairs), paths.to_vec()));
            ranges.push((
                prefix_upper_bound(&paths),
                prefix_upper_bound(QUEUE_NAME.as_bytes()),
            ));
        } else {
            ranges.push((prefix_upper_bound(pairs), LIMIT_NAME.into()));
            ranges.extend(views.iter().map(|view| {
                let mut prefix = Vec::new();
                RawPair::from_text(LIMIT_NAME, view.name.as_bytes()).encode(&mut prefix);
                let end = prefix_upper_bound(&prefix);
                (prefix, end)
            }));
        }
        let ranges = ranges.into_iter().filter(|_| !views.is_empty());
        let ranges = ranges.map(|(first, end)| (Included(first), end)).collect();
        let positions = views.iter().map(|view| view.name.clone()).zip(0..);
        Self {
            zone,
            positions: positions.collect(),
            views,
            named_limit: named,
            ranges,
            unfinished: None,
        }
    }

    /// Continues to count, and returns the limits at the end.
    pub(crate) fn resume(
        &mut self,
        machine: &Machine,
        budget: &mut ReadBudget,
    ) -> Poll<Vec<LimitView>> {
        let named = self.named_limit.as_ref();
        let named = named.and_then(|name| machine.limit_store.get(self.zone, name));
        while let Some((from, end)) = self.ranges.pop() {
            budget.charge_record();
            let from = from.as_ref().map(Vec::as_slice);
            for (at, lock) in machine.locks.iter_from(self.zone, from) {
                if *lock.key >= *end {
                    break;
                }
                budget.charge_record();
                budget.charge_byte_scans(&lock.key, 2);
                match (KeyKind::of(&lock.key), named) {
                    (KeyKind::Counter, _) => {
                        let view = self.limit_view_mut(reserved_pair_text(&lock.key, LIMIT_NAME));
                        view.into_iter()
                            .for_each(|view| machine.add_counter_usage(view, at));
                    }
                    (KeyKind::Limited | KeyKind::Channel, Some(limit)) => {
                        let own = self.unfinished.take().filter(|(key, _)| **key == *lock.key);
                        let mut holders = own.map(|(_, holders)| holders).unwrap_or_default();
                        if holders.resume(machine, limit, at, budget).is_pending() {
                            self.unfinished = Some((lock.key.to_vec(), holders));
                            self.ranges.push((Included(lock.key.to_vec()), end));
                            return Poll::Pending;
                        }
                        if let Some(view) = self.limit_view_mut(&limit.name) {
                            view.uncounted = view.uncounted.map(|sum| sum + holders.uncounted);
                        }
                    }
                    (KeyKind::Limited | KeyKind::Channel, None)
                    | (KeyKind::Plain | KeyKind::Workers, _) => {}
                }
                if budget.yield_if_exhausted().is_pending() {
                    self.ranges.push((Excluded(lock.key.to_vec()), end));
                    return Poll::Pending;
                }
            }
            if !self.ranges.is_empty() {
                ready!(budget.yield_if_exhausted());
            }
        }
        Poll::Ready(core::mem::take(&mut self.views))
    }

    fn limit_view_mut(&mut self, limit: &str) -> Option<&mut LimitView> {
        self.views.get_mut(*self.positions.get(limit)?)
    }
}

impl HolderScan {
    /// Continues to count the holders of the pairs of a claim that a limit would count today, and does
    /// not.
    fn resume(
        &mut self,
        machine: &Machine,
        limit: &Limit,
        at: Ref<Lock>,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        let pairs = machine.locks.at(at);
        let grants = &machine.grants;
        if !limit.group.applies_to(&pairs.key) {
            return Poll::Ready(());
        }
        budget.charge_byte_scans(&pairs.key, APPLYING_PASSES);
        let applying = machine
            .limit_store
            .find_applicable(limit.zone, &pairs.key, machine.level);
        let mut counting = applying
            .iter()
            .flatten()
            .filter(|applied| !applied.is_replaced);
        let Some(own) = counting.find(|applied| applied.limit.name == limit.name) else {
            return Poll::Ready(());
        };
        let counter = machine.locks.find(limit.zone, own.counter.as_bytes());
        for (grant, hold) in grants.holders_after(at, pairs, self.visited) {
            budget.charge_record();
            if grant.fence > self.counted && machine.is_grant_alive(grant) && !grant.is_lost() {
                let permits = counter.and_then(|lock| grants.packed_mode_of(hold.grant, lock));
                self.uncounted += u64::from(permits.is_none());
            }
            (self.visited, self.counted) = (grant.fence, self.counted.max(grant.fence));
            ready!(budget.yield_if_exhausted());
        }
        Poll::Ready(())
    }
}
