//! Chooses the locks of a pool that a claim names, since a claim has room for only 64.
//!
//! Free locks come first, then taken and tainted ones, which may become free while the claim waits.
//! The search ends when it has enough, and looks for free devices only among the untaken ones. So its cost grows
//! with the locks of other pools that it passes, and not with its own. It begins at a random lock, or simultaneous
//! claims would all name the same.

use super::lock_view::bare_lock_view;
use super::{
    LockView, MetadataView, Page, QueryProgress, QueryReader, Selector,
    matches_prefix_and_selector, selector_term_count, selects_only_devices,
};
use crate::base::hash::hash64_seeded;
use crate::base::ids::{Fence, Version};
use crate::base::limits::CLAIM_KEYS_MAX;
use crate::config::PermittedLocks;
use crate::machine::{Devices, ReadBudget, StoredLock};
use crate::protocol::key::Key;
use crate::protocol::lock_set::fitting_keys;
use crate::protocol::tags::Tags;
use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use bytes::Bytes;
use core::mem::take;
use core::ops::Bound::{Excluded, Included};
use core::task::{Poll, ready};

/// How many random records are tried as the start. If none is of the pool, the search starts at its
/// first lock.
const SAMPLES_MAX: u32 = 256;

/// A search for the locks of a pool. Each row of its answer has only a key, and the taints that keep the
/// claim out, if any.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct PoolSearch {
    /// The canonical bytes with which the keys begin.
    pub prefix: Bytes,
    /// A condition on the keys.
    pub selector: Option<Selector>,
    /// A condition on the labels.
    pub labels: Option<Selector>,
    /// The taints that the claim tolerates.
    pub tolerates: Tags,
    /// Whether the claim takes the first free lock by name. Half of the answer is then for those.
    pub prefers_first: bool,
    /// For a round robin: "first" counts from the lock after this one.
    pub after: Option<Key>,
    /// A random number.
    pub seed: u64,
}

/// How much a lock is worth to the claim, the best first.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Rank {
    FirstFree,
    Free,
    Taken,
    Tainted,
    /// Named only if there is no other, so that the refusal tells which permission is missing.
    Forbidden,
}

#[derive(Debug, Eq, Ord, PartialEq, PartialOrd)]
struct Candidate {
    rank: Rank,
    /// Orders the locks of one rank.
    order: u64,
    key: Key,
}

#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
enum Stage {
    /// From `after` on.
    #[default]
    Rotation,
    /// From the first lock on, for `prefers_first`.
    Head,
    ChooseStart,
    AfterStart,
    /// From the end of the head up to the start.
    BeforeStart,
}

/// How far the search of a pool has come.
#[derive(Debug, Default)]
pub(super) struct PoolScan {
    stage: Stage,
    /// Whether the stages are repeated for taken devices, since too few were free.
    seeks_taken: bool,
    /// The last key that the stage has visited.
    visited: Option<Vec<u8>>,
    rotation_end: Option<Vec<u8>>,
    head_end: Option<Vec<u8>>,
    start: Option<Vec<u8>>,
    sample_count: u32,
    free_count: usize,
    best: BTreeSet<Candidate>,
}

struct PoolReader<'a> {
    reader: QueryReader<'a>,
    search: &'a PoolSearch,
    lockable: &'a PermittedLocks<'a>,
    only_devices: bool,
}

impl QueryReader<'_> {
    /// Continues the search of a pool, for a user who may take the locks of `lockable`.
    pub(crate) fn poll_pool(
        self,
        search: &PoolSearch,
        lockable: &PermittedLocks<'_>,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<Page> {
        let pool = PoolReader {
            reader: self,
            search,
            lockable,
            only_devices: selects_only_devices(search.labels.as_ref()),
        };
        let scan = &mut progress.pool;
        let wanted = usize::from(search.prefers_first) * CLAIM_KEYS_MAX / 2;
        if scan.stage == Stage::Rotation {
            if let Some(after) = &search.after {
                scan.visited
                    .get_or_insert_with(|| after.as_bytes().to_vec());
                ready!(pool.collect_until_free(scan, wanted, budget));
            }
            scan.rotation_end = scan.visited.take();
            scan.stage = Stage::Head;
        }
        if scan.stage == Stage::Head {
            ready!(pool.collect_until_free(scan, wanted, budget));
            scan.head_end.clone_from(&scan.visited);
            scan.stage = Stage::ChooseStart;
        }
        ready!(pool.collect_from_random_start(scan, budget));
        if pool.only_devices && !scan.seeks_taken && scan.free_count < CLAIM_KEYS_MAX {
            *scan = PoolScan {
                stage: Stage::ChooseStart,
                seeks_taken: true,
                best: take(&mut scan.best),
                ..PoolScan::default()
            };
            ready!(pool.collect_from_random_start(scan, budget));
        }
        Poll::Ready(pool.build_page(&scan.best, budget))
    }
}

impl PoolReader<'_> {
    fn collect_from_random_start(&self, scan: &mut PoolScan, budget: &mut ReadBudget) -> Poll<()> {
        if scan.stage == Stage::ChooseStart {
            scan.start = ready!(self.choose_start(scan, budget)).max(scan.head_end.clone());
            scan.visited.clone_from(&scan.start);
            scan.stage = Stage::AfterStart;
        }
        if scan.stage == Stage::AfterStart {
            ready!(self.collect_until_free(scan, CLAIM_KEYS_MAX, budget));
            scan.visited = scan.head_end.take();
            scan.stage = Stage::BeforeStart;
        }
        self.collect_until_free(scan, CLAIM_KEYS_MAX, budget)
    }

    fn searched_devices(&self, scan: &PoolScan) -> Option<Devices> {
        let which = if scan.seeks_taken {
            Devices::All
        } else {
            Devices::Untaken
        };
        self.only_devices.then_some(which)
    }

    fn choose_start(&self, scan: &mut PoolScan, budget: &mut ReadBudget) -> Poll<Option<Vec<u8>>> {
        while scan.sample_count < SAMPLES_MAX {
            scan.sample_count += 1;
            budget.charge_record();
            let random = hash64_seeded(self.search.seed, &scan.sample_count.to_le_bytes());
            let QueryReader { machine, zone, .. } = self.reader;
            let sample = match self.searched_devices(scan) {
                Some(which) => machine.sample_device(which, zone, &self.search.prefix, random),
                None => machine.sample_stored_lock(zone, random),
            };
            // After a long run of other locks, most searches would find the same ones.
            let wanted = if scan.seeks_taken {
                Rank::Taken
            } else {
                Rank::Free
            };
            let is_worth_ranking = |lock: &StoredLock<'_>| scan.seeks_taken || lock.is_idle();
            if let Some(lock) = sample
                .filter(|lock| is_worth_ranking(lock) && self.rank(lock, budget) == Some(wanted))
            {
                return Poll::Ready(Some(lock.key().to_vec()));
            }
            ready!(budget.yield_if_exhausted());
        }
        Poll::Ready(None)
    }

    /// Visits the locks of a stage, until the search has this many free ones.
    fn collect_until_free(
        &self,
        scan: &mut PoolScan,
        wanted: usize,
        budget: &mut ReadBudget,
    ) -> Poll<()> {
        let prefix: &[u8] = &self.search.prefix;
        let from = scan.visited.as_deref().map_or(Included(prefix), Excluded);
        for lock in self.reader.machine.stored_locks_from(
            self.reader.zone,
            from,
            self.searched_devices(scan),
        ) {
            let has_wrapped =
                scan.stage == Stage::BeforeStart && Some(lock.key()) > scan.start.as_deref();
            if scan.has_enough(wanted) || has_wrapped || !lock.key().starts_with(prefix) {
                break;
            }
            budget.charge_record();
            let rank = self.rank(&lock, budget);
            if rank != Some(Rank::Free) {
                budget.charge_skipped_record();
            }
            let is_known = Some(lock.key()) <= scan.rotation_end.as_deref()
                && Some(lock.key()) > self.search.after.as_ref().map(Key::as_bytes);
            if let Some(rank) = rank.filter(|_| !is_known) {
                scan.add(rank, lock.key(), self.search.seed);
            }
            lock.key().clone_into(scan.visited.get_or_insert_default());
            ready!(budget.yield_if_exhausted());
        }
        Poll::Ready(())
    }

    /// `None` if the lock is not of the pool.
    fn rank(&self, lock: &StoredLock<'_>, budget: &mut ReadBudget) -> Option<Rank> {
        let key = lock.key();
        let selector = self.search.selector.as_ref();
        let labels = self.search.labels.as_ref();
        budget.charge_byte_scans(
            key,
            selector_term_count(selector) + self.lockable.pattern_count(),
        );
        budget.charge_byte_scans(lock.labels(), selector_term_count(labels));
        budget.charge_byte_scans(lock.taints(), self.search.tolerates.as_bytes().len() / 4);
        let is_of_pool = self.reader.is_lock_visible(key, budget)
            && key.starts_with(&self.search.prefix)
            && matches_prefix_and_selector(key, &self.search.prefix, selector)
            && labels.is_none_or(|labels| labels.matches(lock.labels()))
            && lock.has_claims_or_metadata();
        is_of_pool.then(|| {
            if !self.lockable.contains(key) {
                Rank::Forbidden
            } else if self.untolerated_taints(key).is_some() {
                Rank::Tainted
            } else if lock.is_idle() {
                Rank::Free
            } else {
                Rank::Taken
            }
        })
    }

    fn untolerated_taints(&self, key: &[u8]) -> Option<Tags> {
        let machine = self.reader.machine;
        machine.untolerated_taints(self.reader.zone, key, &self.search.tolerates)
    }

    fn build_page(&self, best: &BTreeSet<Candidate>, budget: &mut ReadBudget) -> Page {
        let is_forbidden = |candidate: &Candidate| candidate.rank == Rank::Forbidden;
        let has_no_other = best.first().is_some_and(is_forbidden);
        let named = best
            .iter()
            .filter(|candidate| has_no_other || !is_forbidden(candidate));
        let rows = fitting_keys(named.map(|candidate| candidate.key.clone()))
            .into_iter()
            .map(|key| {
                budget.charge_row(key.as_bytes().len());
                let card = self
                    .untolerated_taints(key.as_bytes())
                    .map(|taints| MetadataView {
                        version: Version::default(),
                        value: Bytes::new(),
                        fence: Fence::default(),
                        gate: Fence::default(),
                        labels: Tags::NONE,
                        taints,
                    });
                LockView {
                    card,
                    ..bare_lock_view(key)
                }
            });
        Page {
            locks: rows.collect(),
            more: false,
        }
    }
}

impl PoolScan {
    fn has_enough(&self, wanted: usize) -> bool {
        let is_usable = |worst: &Candidate| worst.rank <= Rank::Taken;
        self.free_count >= wanted
            || self.seeks_taken
                && self.best.len() == wanted
                && self.best.last().is_some_and(is_usable)
    }

    fn add(&mut self, mut rank: Rank, key: &[u8], seed: u64) {
        if self.seeks_taken
            && self
                .best
                .iter()
                .any(|candidate| candidate.key.as_bytes() == key)
        {
            return;
        }
        let mut order = hash64_seeded(seed, key);
        self.free_count += usize::from(rank == Rank::Free);
        if rank == Rank::Free && matches!(self.stage, Stage::Rotation | Stage::Head) {
            rank = Rank::FirstFree;
            order = u64::from(self.stage == Stage::Head);
        }
        if self.best.len() == CLAIM_KEYS_MAX {
            if self
                .best
                .last()
                .is_some_and(|worst| (worst.rank, worst.order) < (rank, order))
            {
                return;
            }
            self.best.pop_last();
        }
        let key = Key::copied(key);
        self.best.insert(Candidate { rank, order, key });
    }
}
