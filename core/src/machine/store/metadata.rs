//! The data on locks, and its size in each zone.

use super::zone_quota_usage::ZoneCounts;
use crate::base::collections::hash_index::NameHasher;
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::Ref;
use crate::base::collections::sorted_index::{IndexPosition, SortedIndex};
use crate::base::ids::ZoneId;
use crate::base::lock_name_pairs::{PATH_START, escaped_path_prefix};
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::store::records::LockMetadata;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound;
use prefix_usage::PrefixSizes;

mod prefix_usage;

pub use prefix_usage::PrefixUsage;

/// The locks that have data or a gate, whether they are held or not.
#[derive(Debug, Default)]
pub(in crate::machine) struct Metadata {
    table: NamedTable<LockMetadata>,
    bytes: ZoneCounts,
    prefix_sizes: PrefixSizes,
    /// The records of the prefixes with taints, by their escaped text.
    tainted_prefixes: BTreeMap<ZoneId, BTreeMap<Box<[u8]>, Ref<LockMetadata>>>,
    /// The records with labels, by zone and key.
    devices: SortedIndex<LockMetadata>,
}

tables!(Metadata in metadata: NamedTable<LockMetadata> { LockMetadata in table });

impl LockMetadata {
    /// The escaped text of the prefix, if this is the record of one, and has taints.
    fn tainted_prefix(&self) -> Option<&[u8]> {
        escaped_path_prefix(&self.key).filter(|_| !self.taints.is_empty())
    }
}

impl Metadata {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        Self {
            table: NamedTable::new(hasher),
            ..Self::default()
        }
    }

    pub(crate) fn tainted_prefix_count_in(&self, zone: ZoneId) -> usize {
        self.tainted_prefixes.get(&zone).map_or(0, BTreeMap::len)
    }

    pub(crate) fn tainted_prefixes_in(&self, zone: ZoneId) -> impl Iterator<Item = &LockMetadata> {
        let all = self.tainted_prefixes.get(&zone).into_iter().flatten();
        all.map(|(_, at)| self.table.at(*at))
    }

    /// The records of the prefixes of a path that have taints, the longest first.
    pub(crate) fn tainted_prefixes_of(
        &self,
        zone: ZoneId,
        key: &[u8],
    ) -> impl Iterator<Item = &LockMetadata> {
        let all = self.tainted_prefixes.get(&zone).into_iter().flatten();
        let applies = |prefix: &[u8]| {
            let path = key.strip_prefix(PATH_START);
            path.is_some_and(|path| path.starts_with(prefix))
        };
        let applying = all.rev().filter(move |(prefix, _)| applies(prefix));
        applying.map(|(_, at)| self.table.at(*at))
    }

    /// The locks of a zone that have labels, in the order of keys.
    pub(crate) fn devices_from<'a>(
        &'a self,
        zone: ZoneId,
        from: Bound<&[u8]>,
    ) -> impl Iterator<Item = &'a LockMetadata> + use<'a> {
        let all = self.devices.iter_from(self.seek_device(zone, from));
        all.map(|at| self.table.at(at))
            .take_while(move |it| it.zone == zone)
    }

    /// The one of those that a random number selects.
    pub(crate) fn sample_device(&self, zone: ZoneId, random: u64) -> Option<&LockMetadata> {
        let first = self.seek_device(zone, Bound::Unbounded);
        let end = self.devices.seek(|at| self.table.at(at).zone <= zone);
        let count = self.devices.rank(end) - self.devices.rank(first);
        let index = usize::try_from(random >> 32).ok()?.checked_rem(count)?;
        Some(self.table.at(self.devices.iter_from(first).nth(index)?))
    }

    fn seek_device(&self, zone: ZoneId, from: Bound<&[u8]>) -> IndexPosition {
        self.devices.seek(|at| {
            let record = self.table.at(at);
            record.zone < zone
                || record.zone == zone
                    && match from {
                        Bound::Included(key) => *record.key < *key,
                        Bound::Excluded(key) => *record.key <= *key,
                        Bound::Unbounded => false,
                    }
        })
    }

    fn index_record(&mut self, at: Ref<LockMetadata>) {
        let record = self.table.at(at);
        if !record.labels.is_empty() {
            self.devices.insert(
                self.seek_device(record.zone, Bound::Included(&record.key)),
                at,
            );
        }
        if let Some(prefix) = record.tainted_prefix() {
            let of_zone = self.tainted_prefixes.entry(record.zone).or_default();
            of_zone.insert(prefix.into(), at);
        }
    }

    fn unindex_record(&mut self, at: Ref<LockMetadata>) {
        let record = self.table.at(at);
        if !record.labels.is_empty() {
            self.devices.remove(
                self.seek_device(record.zone, Bound::Included(&record.key)),
                at,
            );
        }
        if let Some(prefix) = record.tainted_prefix()
            && let Some(of_zone) = self.tainted_prefixes.get_mut(&record.zone)
        {
            of_zone.remove(prefix);
            if of_zone.is_empty() {
                self.tainted_prefixes.remove(&record.zone);
            }
        }
    }

    /// The prefix with the most data, if the zone has at least `bytes_min`.
    pub(crate) fn largest_prefix(&self, zone: ZoneId, bytes_min: usize) -> Option<PrefixUsage> {
        (self.bytes.get(zone) >= bytes_min).then(|| self.prefix_sizes.largest_in(zone))?
    }

    /// Whether the zone stays within `bytes_max` if `new` replaces the data on its lock. Data that
    /// does not grow always fits.
    pub(crate) fn is_within_quota(&self, new: &LockMetadata, bytes_max: usize) -> bool {
        let old = self
            .get(new.zone, &new.key)
            .map_or(0, LockMetadata::quota_bytes);
        new.quota_bytes() <= old || self.bytes.get(new.zone) - old + new.quota_bytes() <= bytes_max
    }

    /// Replaces the data on a lock. Empty data has no record.
    pub(crate) fn put(&mut self, new: LockMetadata) {
        let old = self.table.find(new.zone, &new.key);
        self.bytes.add(new.zone, new.quota_bytes());
        let old_bytes = old.map_or(0, |at| self.table.at(at).quota_bytes());
        self.bytes.subtract(new.zone, old_bytes);
        self.prefix_sizes
            .resize(new.zone, &new.key, old_bytes, new.quota_bytes());
        old.into_iter().for_each(|at| self.unindex_record(at));
        match (old, new.quota_bytes()) {
            (None, 0) => {}
            (None, _) => {
                let at = self.table.insert(new);
                self.index_record(at);
            }
            (Some(at), 0) => _ = self.table.remove(at),
            (Some(at), _) => {
                *self.table.at_mut(at) = new;
                self.index_record(at);
            }
        }
    }

    /// Builds index and counts, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> AuditResult {
        let mut indexed = Vec::new();
        for (at, data) in self.table.iter() {
            self.bytes.add(data.zone, data.quota_bytes());
            self.prefix_sizes
                .resize(data.zone, &data.key, 0, data.quota_bytes());
            if data.tainted_prefix().is_some() || !data.labels.is_empty() {
                indexed.push(at);
            }
        }
        indexed.into_iter().for_each(|at| self.index_record(at));
        ensure(
            self.table.rebuild_index(),
            "the data on a lock is found by its key",
        )
    }

    /// Checks index and counts.
    pub(crate) fn audit(&self) -> AuditResult {
        let sizes = self
            .table
            .iter()
            .map(|(_, data)| (data.zone, data.quota_bytes()));
        ensure(
            self.bytes.matches_sums(sizes),
            "zones count what is written",
        )?;
        let tainted = self.table.iter().filter_map(|(_, it)| it.tainted_prefix());
        let indexed: usize = self.tainted_prefixes.values().map(BTreeMap::len).sum();
        ensure(tainted.count() == indexed, "a tainted prefix is found")?;
        ensure(
            self.table.is_consistent(|_| false),
            "the data on a lock is found by its key",
        )
    }
}
