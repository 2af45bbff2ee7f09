//! Limits and their overrides, and the search for those that apply to a claim.
//!
//! Groups form a trie, with one step for each pair in the order of names. The overrides of a limit
//! have a trie of their own. A search follows only the steps that the claim's pairs allow, so its
//! cost does not depend on the number of limits. A node is known by the hash of its path alone: a
//! collision costs a needless step, and changes no result.

use super::zone_quota_usage::ZoneCounts;
use crate::base::collections::hash_index::{HashIndex, NameHasher};
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::base::limits::CLAIM_LIMITS_MAX;
use crate::base::lock_name_pairs::RawPair;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::limit::Limit;
use crate::protocol::answer::{Refusal, Table};
use crate::protocol::key::Key;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use smallvec::SmallVec;

/// A search begins with room for so many limits, because growing costs as much as finding one.
const USUAL_LIMITS: usize = 16;

/// The limits and overrides of all zones.
#[derive(Debug, Default)]
pub(in crate::machine) struct LimitStore {
    table: NamedTable<Limit>,
    /// The limits by the path of their group.
    by_path: HashIndex<Limit>,
    /// The hashes of the nodes with further steps, each with the number of limits below it.
    inner_nodes: HashTable<(u64, u32)>,
    /// The slots of the overrides of each limit that has some, by the slot of the limit.
    overrides: BTreeMap<u32, BTreeSet<u32>>,
    counts: ZoneCounts,
    rate_count: usize,
}

tables!(LimitStore in limit_store: NamedTable<Limit> { Limit in table });

/// The path of the root of a trie: that of the overrides of a limit, or that of all limits. No name of
/// a pair begins with the byte ff.
fn trie_root_path(overridden: Option<&str>) -> Vec<u8> {
    let mut path = Vec::with_capacity(128);
    if let Some(limit) = overridden {
        path.push(0xff);
        path.extend_from_slice(limit.as_bytes());
        path.push(0);
    }
    path
}

/// The hashes of the nodes between the root and a limit, and that of its own node.
fn trie_path_hashes(hasher: NameHasher, limit: &Limit) -> (Vec<u64>, u64) {
    let mut path = trie_root_path(limit.overridden_name());
    let mut before = Vec::new();
    for pair in limit.group.raw_pairs() {
        pair.encode(&mut path);
        before.push(hasher.hash(limit.zone, &path));
    }
    let own = before.pop().unwrap_or_default();
    (before, own)
}

/// A limit or an override that applies to a claim.
pub(in crate::machine) struct ApplicableLimit<'r> {
    pub(in crate::machine) limit: &'r Limit,
    /// The key of its counter for the claim's values.
    pub(in crate::machine) counter: Key,
    /// Whether overrides count instead.
    pub(in crate::machine) is_replaced: bool,
}

/// A new override counts from zero. If a stricter one replaced its rate, it would admit further claims
/// within the period. After one period the rate refuses nothing that the override allows.
fn keep_rate_beside_stricter_overrides(family: &mut [ApplicableLimit<'_>]) {
    if let [rate, overrides @ ..] = family
        && rate.limit.period_ms.is_some()
    {
        let name_count = |limit: &Limit| limit.group.raw_pairs().count();
        rate.is_replaced = overrides.iter().any(|other| {
            other.limit.capacity() > rate.limit.capacity()
                || name_count(other.limit) > name_count(rate.limit)
        });
    }
}

struct TrieSearch<'a, 'r> {
    zone: ZoneId,
    overridden: Option<&'r str>,
    /// All pairs of the claim.
    pairs: &'a [u8],
    path: Vec<u8>,
    /// Where the pairs begin in `path`.
    root: usize,
    /// The pairs of the claim that allowed the steps of `path`.
    matched: Vec<RawPair<'a>>,
    found: &'a mut Vec<ApplicableLimit<'r>>,
}

impl LimitStore {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        Self {
            table: NamedTable::new(hasher),
            ..Self::default()
        }
    }

    /// The number of limits and overrides of a zone.
    pub(crate) fn count_in(&self, zone: ZoneId) -> usize {
        self.counts.get(zone)
    }

    fn is_inner_trie_node(&self, hash: u64) -> bool {
        self.inner_nodes
            .find(hash, |(node, _)| *node == hash)
            .is_some()
    }

    pub(crate) fn has_overrides(&self, limit: &Limit) -> bool {
        let at = self.table.find(limit.zone, &limit.name);
        at.is_some_and(|at| self.overrides.contains_key(&at.raw()))
    }

    /// The slot of the limit that an override belongs to.
    fn slot_of_overridden(&self, limit: &Limit) -> Option<u32> {
        self.table
            .find(limit.zone, limit.overridden_name()?)
            .map(Ref::raw)
    }

    /// The limits with this group, ordered by period.
    fn limits_at_trie_node(
        &self,
        hash: u64,
        zone: ZoneId,
        overridden: Option<&str>,
        group: &[u8],
    ) -> SmallVec<Ref<Limit>, 2> {
        let mut found = SmallVec::<Ref<Limit>, 2>::new();
        self.by_path.find(hash, |at| {
            let limit = self.table.at(at);
            let is_at_node = limit.zone == zone
                && limit.overridden_name() == overridden
                && limit.group.as_key().as_bytes() == group;
            found.extend(is_at_node.then_some(at));
            // Only periods let limits share a group.
            is_at_node && !self.has_rates()
        });
        found.sort_unstable_by_key(|at| self.table.at(*at).period_ms);
        found.dedup();
        found
    }

    /// The limit with the same group and period, or the override of the same limit with the same group.
    pub(crate) fn find_same_group(&self, limit: &Limit) -> Option<&Limit> {
        let (_, hash) = trie_path_hashes(self.hasher(), limit);
        let group = limit.group.as_key().as_bytes();
        let found = self.limits_at_trie_node(hash, limit.zone, limit.overridden_name(), group);
        let mut found = found.into_iter().map(|at| self.table.at(at));
        found.find(|other| other.period_ms == limit.period_ms)
    }

    /// Whether a limit of any zone has a period.
    pub(crate) const fn has_rates(&self) -> bool {
        self.rate_count > 0
    }

    /// The limits and overrides that apply to a claim with these pairs. Overrides follow their limit.
    pub(crate) fn find_applicable(
        &self,
        zone: ZoneId,
        pairs: &[u8],
        level: Level,
    ) -> Result<Vec<ApplicableLimit<'_>>, Refusal> {
        let mut found = Vec::new();
        if self.counts.get(zone) > 0 {
            found.reserve(USUAL_LIMITS);
            self.search_trie(zone, None, pairs, &mut found);
        }
        if level >= Level::VERSION_0_4 && self.has_rates() {
            let families = found.chunk_by_mut(|_, next| next.limit.overridden_name().is_some());
            families.for_each(keep_rate_beside_stricter_overrides);
        }
        let table = Table::Applying;
        let are_few = found.len() <= CLAIM_LIMITS_MAX;
        are_few
            .then_some(found)
            .ok_or(Refusal::Quota { what: table })
    }

    fn search_trie<'r>(
        &'r self,
        zone: ZoneId,
        overridden: Option<&'r str>,
        pairs: &[u8],
        found: &mut Vec<ApplicableLimit<'r>>,
    ) {
        let path = trie_root_path(overridden);
        let mut search = TrieSearch {
            zone,
            overridden,
            pairs,
            root: path.len(),
            path,
            matched: Vec::new(),
            found,
        };
        self.descend_trie(&mut search, pairs);
    }

    /// Tries each pair of `later` as the next step, with any value and with its own.
    fn descend_trie<'a, 'r>(&'r self, search: &mut TrieSearch<'a, 'r>, mut later: &'a [u8]) {
        let len = search.path.len();
        while let Some(pair) = RawPair::take_first(&mut later)
            && search.found.len() <= CLAIM_LIMITS_MAX
        {
            search.matched.push(pair);
            let steps = [pair.to_wildcard(), pair];
            for step in steps.iter().skip((pair == pair.to_wildcard()).into()) {
                step.encode(&mut search.path);
                let hash = self.hasher().hash(search.zone, &search.path);
                let group = search.path.get(search.root..).unwrap_or_default();
                for at in self.limits_at_trie_node(hash, search.zone, search.overridden, group) {
                    self.collect_limit_and_overrides(search, at);
                }
                if self.is_inner_trie_node(hash) {
                    self.descend_trie(search, later);
                }
                search.path.truncate(len);
            }
            search.matched.pop();
        }
    }

    /// Adds the limit that a search has reached, and those of its overrides that apply.
    fn collect_limit_and_overrides<'r>(&'r self, search: &mut TrieSearch<'_, 'r>, at: Ref<Limit>) {
        let limit = self.table.at(at);
        let own = search.found.len();
        search.found.push(ApplicableLimit {
            limit,
            counter: Key::for_limit_counter(&limit.name, search.matched.iter().copied()),
            is_replaced: false,
        });
        if self.overrides.contains_key(&at.raw()) {
            self.search_trie(search.zone, Some(&limit.name), search.pairs, search.found);
            if let Some([overridden, _, ..]) = search.found.get_mut(own..) {
                overridden.is_replaced = true;
            }
        }
    }

    /// Adds a limit whose group is not in use, or sets the maximum of the one with its name.
    pub(crate) fn upsert(&mut self, limit: Limit) {
        if let Some(at) = self.table.find(limit.zone, &limit.name) {
            self.table.at_mut(at).max = limit.max;
        } else {
            let at = self.table.insert(limit);
            self.index_limit(at);
        }
    }

    fn index_limit(&mut self, at: Ref<Limit>) {
        if let Some(limit) = self.slot_of_overridden(self.table.at(at)) {
            self.overrides.entry(limit).or_default().insert(at.raw());
        }
        let table = &self.table;
        let hasher = self.table.hasher();
        let (before, own) = trie_path_hashes(hasher, table.at(at));
        self.by_path
            .insert(own, at, |at| trie_path_hashes(hasher, table.at(at)).1);
        for hash in before {
            let node = self
                .inner_nodes
                .entry(hash, |node| node.0 == hash, |node| node.0);
            node.or_insert((hash, 0)).get_mut().1 += 1;
        }
        self.counts.add(table.at(at).zone, 1);
        self.rate_count += usize::from(table.at(at).period_ms.is_some());
    }

    /// Removes an override, or a limit with its overrides. Returns the number of those.
    pub(crate) fn remove(&mut self, at: Ref<Limit>) -> usize {
        let overrides = self.overrides.remove(&at.raw()).unwrap_or_default();
        let all = overrides.iter().filter_map(|slot| Ref::from_raw(*slot));
        all.chain([at]).for_each(|at| self.remove_one(at));
        overrides.len()
    }

    fn remove_one(&mut self, at: Ref<Limit>) {
        let limit = self.table.remove(at);
        if let Some(slot) = self.slot_of_overridden(&limit)
            && let Some(others) = self.overrides.get_mut(&slot)
        {
            others.remove(&at.raw());
            if others.is_empty() {
                self.overrides.remove(&slot);
            }
        }
        let (before, own) = trie_path_hashes(self.hasher(), &limit);
        self.by_path.remove(own, at);
        for hash in before {
            let node = self
                .inner_nodes
                .entry(hash, |node| node.0 == hash, |node| node.0);
            let Entry::Occupied(mut node) = node else {
                panic!("the nodes that lead to a limit are counted");
            };
            node.get_mut().1 -= 1;
            if node.get().1 == 0 {
                node.remove();
            }
        }
        self.counts.subtract(limit.zone, 1);
        self.rate_count -= usize::from(limit.period_ms.is_some());
    }

    /// Builds the indexes, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> AuditResult {
        ensure(self.table.rebuild_index(), "a limit is found by its name")?;
        let all: Vec<Ref<Limit>> = self.table.iter().map(|(at, _)| at).collect();
        for at in all {
            let limit = self.table.at(at);
            let is_unique = self.find_same_group(limit).is_none();
            ensure(is_unique, "no two limits have the same group")?;
            let mut overridden = limit.overridden_name().into_iter();
            let has_limit = overridden.all(|name| {
                self.table
                    .get(limit.zone, name)
                    .is_some_and(|known| known.period_ms == limit.period_ms)
            });
            ensure(has_limit, "an override has a limit")?;
            self.index_limit(at);
        }
        Ok(())
    }

    /// Checks indexes and counts.
    pub(crate) fn audit(&self) -> AuditResult {
        let all = || self.table.iter().map(|(_, limit)| limit);
        let zones = all().map(|limit| (limit.zone, 1));
        ensure(self.counts.matches_sums(zones), "zones count their limits")?;
        let is_found = |limit: &Limit| {
            self.find_same_group(limit)
                .is_some_and(|known| known.name == limit.name)
        };
        let are_found = all().all(is_found) && self.by_path.len() == self.table.len();
        ensure(are_found, "a limit is found by its group")?;
        let listed: usize = self.overrides.values().map(BTreeSet::len).sum();
        let are_listed = listed == all().filter_map(Limit::overridden_name).count();
        ensure(are_listed, "a limit knows its overrides")?;
        let steps: usize = all()
            .map(|limit| limit.group.raw_pairs().skip(1).count())
            .sum();
        let counted: u32 = self.inner_nodes.iter().map(|(_, count)| count).sum();
        let are_counted = usize::try_from(counted) == Ok(steps);
        ensure(are_counted, "the nodes that lead to a limit are counted")?;
        ensure(
            self.table.is_consistent(|_| false),
            "a limit is found by its name",
        )
    }
}
