//! Limits and their overrides, and the search for those that apply to a claim.
//!
//! Groups form a trie, with one step for each pair in the order of names. The overrides of a limit
//! have a trie of their own. A search follows only the steps that the claim's pairs allow, so its
//! cost does not depend on the number of limits. A node is known by the hash of its path alone: a
//! collision costs a needless step, and changes no result.

use super::per_zone::PerZone;
use crate::ids::ZoneId;
use crate::limits::CLAIM_LIMITS_MAX;
use crate::machine::answer::{Refusal, Table};
use crate::machine::audit::{Checked, must};
use crate::machine::index::{Hasher, Index};
use crate::machine::limit::Limit;
use crate::machine::named::NamedTable;
use crate::machine::table::Ref;
use crate::pairs::RawPair;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

/// The limits and overrides of all zones.
#[derive(Debug, Default)]
pub(in crate::machine) struct Rules {
    table: NamedTable<Limit>,
    /// The limits by the path of their group.
    by_path: Index<Limit>,
    /// The hashes of the nodes with further steps, each with the number of limits below it.
    inner: HashTable<(u64, u32)>,
    /// The slots of the overrides of each limit that has some, by the slot of the limit.
    overrides: BTreeMap<u32, BTreeSet<u32>>,
    counts: PerZone,
}

tables!(Rules in rules: NamedTable<Limit> { Limit in table });

/// Begins the path of a trie: that of the overrides of a limit, or that of all limits. No name of a
/// pair begins with the byte ff.
fn begin(path: &mut Vec<u8>, overridden: Option<&str>) {
    path.clear();
    if let Some(limit) = overridden {
        path.push(0xff);
        path.extend_from_slice(limit.as_bytes());
        path.push(0);
    }
}

/// The hashes of the nodes that lead to a limit, and that of its own node.
fn nodes(hasher: Hasher, limit: &Limit) -> (Vec<u64>, u64) {
    let (mut path, mut before) = (Vec::new(), Vec::new());
    begin(&mut path, limit.overrides());
    for pair in limit.group.raw() {
        before.push(hasher.hash(limit.zone, &path));
        pair.write(&mut path);
    }
    (before, hasher.hash(limit.zone, &path))
}

/// A search in one trie.
struct GroupSearch<'a, 'r> {
    zone: ZoneId,
    overridden: Option<&'r str>,
    path: &'a mut Vec<u8>,
    /// Where the pairs begin in `path`.
    root: usize,
    found: &'a mut Vec<(&'r Limit, bool)>,
}

impl Rules {
    pub(crate) fn new(hasher: Hasher) -> Self {
        Self {
            table: NamedTable::new(hasher),
            ..Self::default()
        }
    }

    /// The number of limits and overrides of a zone.
    pub(crate) fn count_in(&self, zone: ZoneId) -> usize {
        self.counts.of(zone)
    }

    fn is_inner(&self, hash: u64) -> bool {
        self.inner.find(hash, |(node, _)| *node == hash).is_some()
    }

    /// Whether a limit has overrides.
    pub(crate) fn has_overrides(&self, limit: &Limit) -> bool {
        let at = self.table.named(limit.zone, &limit.name);
        at.is_some_and(|at| self.overrides.contains_key(&at.raw()))
    }

    /// The slot of the limit that an override belongs to.
    fn slot_of_overridden(&self, limit: &Limit) -> Option<u32> {
        self.table
            .named(limit.zone, limit.overrides()?)
            .map(Ref::raw)
    }

    fn at_node(&self, hash: u64, of: (ZoneId, Option<&str>, &[u8])) -> Option<&Limit> {
        let found = self.by_path.find(hash, |at| {
            let limit = self.table.at(at);
            (
                limit.zone,
                limit.overrides(),
                limit.group.as_key().as_bytes(),
            ) == of
        });
        found.map(|at| self.table.at(at))
    }

    /// The limit with the same group, or the override of the same limit with the same group.
    pub(crate) fn with_group_of(&self, limit: &Limit) -> Option<&Limit> {
        let (_, hash) = nodes(self.hasher(), limit);
        let group = limit.group.as_key().as_bytes();
        self.at_node(hash, (limit.zone, limit.overrides(), group))
    }

    /// The limits and overrides that apply to a claim with these pairs, each with whether overrides
    /// replace it. Overrides follow their limit.
    pub(crate) fn applying(
        &self,
        zone: ZoneId,
        pairs: &[u8],
    ) -> Result<Vec<(&Limit, bool)>, Refusal> {
        let mut found = Vec::new();
        if self.counts.of(zone) > 0 {
            let pairs: Vec<RawPair<'_>> = RawPair::all(pairs).collect();
            let mut path = Vec::with_capacity(128);
            self.search((zone, None), &pairs, &mut path, &mut found);
            for (limit, _) in core::mem::take(&mut found) {
                let own = found.len();
                found.push((limit, false));
                self.search((zone, Some(&limit.name)), &pairs, &mut path, &mut found);
                if let Some([(_, is_replaced), _, ..]) = found.get_mut(own..) {
                    *is_replaced = true;
                }
            }
        }
        let what = Table::Applying;
        let are_few = found.len() <= CLAIM_LIMITS_MAX;
        are_few.then_some(found).ok_or(Refusal::Quota { what })
    }

    fn search<'r>(
        &'r self,
        (zone, overridden): (ZoneId, Option<&'r str>),
        pairs: &[RawPair<'_>],
        path: &mut Vec<u8>,
        found: &mut Vec<(&'r Limit, bool)>,
    ) {
        begin(path, overridden);
        if self.is_inner(self.hasher().hash(zone, path)) {
            let mut search = GroupSearch {
                zone,
                overridden,
                root: path.len(),
                path,
                found,
            };
            self.step(&mut search, pairs);
        }
    }

    /// Tries each of `pairs` as the next step, with any value and with its own.
    fn step<'r>(&'r self, search: &mut GroupSearch<'_, 'r>, mut pairs: &[RawPair<'_>]) {
        let len = search.path.len();
        while let [pair, later @ ..] = pairs
            && search.found.len() <= CLAIM_LIMITS_MAX
        {
            let own = Some(*pair).filter(|pair| *pair != pair.any());
            for step in core::iter::once(pair.any()).chain(own) {
                step.write(search.path);
                let hash = self.hasher().hash(search.zone, search.path);
                let group = search.path.get(search.root..).unwrap_or_default();
                let limit = self.at_node(hash, (search.zone, search.overridden, group));
                search.found.extend(limit.map(|limit| (limit, false)));
                if self.is_inner(hash) {
                    self.step(search, later);
                }
                search.path.truncate(len);
            }
            pairs = later;
        }
    }

    /// Adds a limit whose group is not in use, or sets the maximum of the one with its name.
    pub(crate) fn put(&mut self, limit: Limit) {
        if let Some(at) = self.table.named(limit.zone, &limit.name) {
            self.table.at_mut(at).max = limit.max;
        } else {
            let at = self.table.insert(limit);
            self.enlist(at);
        }
    }

    fn enlist(&mut self, at: Ref<Limit>) {
        if let Some(limit) = self.slot_of_overridden(self.table.at(at)) {
            self.overrides.entry(limit).or_default().insert(at.raw());
        }
        let (table, hasher) = (&self.table, self.table.hasher());
        let (before, own) = nodes(hasher, table.at(at));
        self.by_path
            .insert(own, at, |at| nodes(hasher, table.at(at)).1);
        for hash in before {
            let node = self.inner.entry(hash, |node| node.0 == hash, |node| node.0);
            node.or_insert((hash, 0)).get_mut().1 += 1;
        }
        self.counts.add(table.at(at).zone, 1);
    }

    /// Removes an override, or a limit with its overrides. Returns the number of those.
    pub(crate) fn remove(&mut self, at: Ref<Limit>) -> usize {
        let overrides = self.overrides.remove(&at.raw()).unwrap_or_default();
        let all = overrides.iter().filter_map(|slot| Ref::from_raw(*slot));
        all.chain([at]).for_each(|at| self.take(at));
        overrides.len()
    }

    fn take(&mut self, at: Ref<Limit>) {
        let limit = self.table.remove(at);
        if let Some(slot) = self.slot_of_overridden(&limit)
            && let Some(others) = self.overrides.get_mut(&slot)
        {
            others.remove(&at.raw());
            if others.is_empty() {
                self.overrides.remove(&slot);
            }
        }
        let (before, own) = nodes(self.hasher(), &limit);
        self.by_path.remove(own, at);
        for hash in before {
            let node = self.inner.entry(hash, |node| node.0 == hash, |node| node.0);
            let Entry::Occupied(mut node) = node else {
                panic!("the nodes that lead to a limit are counted");
            };
            node.get_mut().1 -= 1;
            if node.get().1 == 0 {
                node.remove();
            }
        }
        self.counts.subtract(limit.zone, 1);
    }

    /// Builds the indexes, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> Checked {
        must(self.table.rebuild_index(), "a limit is found by its name")?;
        let all: Vec<Ref<Limit>> = self.table.iter().map(|(at, _)| at).collect();
        for at in all {
            let limit = self.table.at(at);
            let is_unique = self.with_group_of(limit).is_none();
            must(is_unique, "no two limits have the same group")?;
            let mut overridden = limit.overrides().into_iter();
            let has_limit = overridden.all(|name| self.table.named(limit.zone, name).is_some());
            must(has_limit, "an override has a limit")?;
            self.enlist(at);
        }
        Ok(())
    }

    /// Checks indexes and counts.
    pub(crate) fn audit(&self) -> Checked {
        let all = || self.table.iter().map(|(_, limit)| limit);
        let zones = all().map(|limit| (limit.zone, 1));
        must(self.counts.counts(zones), "zones count their limits")?;
        let is_found = |limit: &Limit| {
            self.with_group_of(limit)
                .is_some_and(|it| it.name == limit.name)
        };
        let are_found = all().all(is_found) && self.by_path.len() == self.table.len();
        must(are_found, "a limit is found by its group")?;
        let listed: usize = self.overrides.values().map(BTreeSet::len).sum();
        let are_listed = listed == all().filter_map(Limit::overrides).count();
        must(are_listed, "a limit knows its overrides")?;
        let steps: usize = all().map(|limit| limit.group.raw().count()).sum();
        let counted: u32 = self.inner.iter().map(|(_, count)| count).sum();
        let are_counted = usize::try_from(counted) == Ok(steps);
        must(are_counted, "the nodes that lead to a limit are counted")?;
        must(
            self.table.is_sound(|_| false),
            "a limit is found by its name",
        )
    }
}
