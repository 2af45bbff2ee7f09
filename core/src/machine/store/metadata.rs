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
    untaken_devices: SortedIndex<LockMetadata>,
}

/// Which of the locks with labels a search visits.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Devices {
    All,
    /// Those without an exclusive holder. In a busy pool they are few.
    Untaken,
}

tables!(Metadata in metadata: NamedTable<LockMetadata> { LockMetadata in table });

impl LockMetadata {
    pub(in crate::machine) const fn is_device(&self) -> bool {
        !self.labels.is_empty()
    }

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

    pub(crate) const fn has_devices(&self) -> bool {
        !self.devices.is_empty()
    }

    const fn device_index(&self, which: Devices) -> &SortedIndex<LockMetadata> {
        match which {
            Devices::All => &self.devices,
            Devices::Untaken => &self.untaken_devices,
        }
    }

    /// The locks of a zone that have labels, in the order of keys.
    pub(crate) fn devices_from<'a>(
        &'a self,
        which: Devices,
        zone: ZoneId,
        from: Bound<&[u8]>,
    ) -> impl Iterator<Item = &'a LockMetadata> + use<'a> {
        let all = self
            .device_index(which)
            .iter_from(self.seek_device(which, zone, from));
        all.map(|at| self.table.at(at))
            .take_while(move |metadata| metadata.zone == zone)
    }

    /// The one of those with a prefix that a random number selects.
    pub(crate) fn sample_device(
        &self,
        which: Devices,
        zone: ZoneId,
        prefix: &[u8],
        random: u64,
    ) -> Option<&LockMetadata> {
        let index = self.device_index(which);
        let first = self.seek_device(which, zone, Bound::Included(prefix));
        let end = index.seek(|at| {
            let record = self.table.at(at);
            (
                record.zone,
                record.key.get(..prefix.len()).unwrap_or(&record.key),
            ) <= (zone, prefix)
        });
        let count = index.rank(end) - index.rank(first);
        let offset = usize::try_from(random >> 32).ok()?.checked_rem(count)?;
        Some(self.table.at(index.iter_from(first).nth(offset)?))
    }

    fn seek_device(&self, which: Devices, zone: ZoneId, from: Bound<&[u8]>) -> IndexPosition {
        self.device_index(which).seek(|at| {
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

    /// Must be called when a lock gets or loses an exclusive holder, or gets its first label.
    pub(crate) fn set_taken(&mut self, zone: ZoneId, key: &[u8], is_taken: bool) {
        let found = self.has_devices().then(|| self.table.find(zone, key));
        let Some(at) = found.flatten().filter(|at| self.table.at(*at).is_device()) else {
            return;
        };
        let position = self.seek_device(Devices::Untaken, zone, Bound::Included(key));
        let is_listed = self.untaken_devices.iter_from(position).next() == Some(at);
        if is_listed && is_taken {
            self.untaken_devices.remove(position, at);
        } else if !is_listed && !is_taken {
            self.untaken_devices.insert(position, at);
        }
    }

    fn index_record(&mut self, at: Ref<LockMetadata>) {
        let record = self.table.at(at);
        if record.is_device() {
            let position =
                self.seek_device(Devices::All, record.zone, Bound::Included(&record.key));
            self.devices.insert(position, at);
        }
        if let Some(prefix) = record.tainted_prefix() {
            let of_zone = self.tainted_prefixes.entry(record.zone).or_default();
            of_zone.insert(prefix.into(), at);
        }
    }

    fn unindex_record(&mut self, at: Ref<LockMetadata>) {
        let record = self.table.at(at);
        if record.is_device() {
            let position =
                self.seek_device(Devices::All, record.zone, Bound::Included(&record.key));
            self.devices.remove(position, at);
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
        if !new.is_device() {
            self.set_taken(new.zone, &new.key, true);
        }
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
            if data.tainted_prefix().is_some() || data.is_device() {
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
        let tainted = self
            .table
            .iter()
            .filter_map(|(_, metadata)| metadata.tainted_prefix());
        let indexed: usize = self.tainted_prefixes.values().map(BTreeMap::len).sum();
        ensure(tainted.count() == indexed, "a tainted prefix is found")?;
        ensure(
            self.table.is_consistent(|_| false),
            "the data on a lock is found by its key",
        )
    }
}
