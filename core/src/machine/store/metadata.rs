//! The data on locks, and its size in each zone.

use super::zone_quota_usage::ZoneCounts;
use crate::collections::hash_index::NameHasher;
use crate::collections::named_table::NamedTable;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::store::records::LockMetadata;

/// The locks that have data or a gate, whether they are held or not.
#[derive(Debug, Default)]
pub(in crate::machine) struct Metadata {
    table: NamedTable<LockMetadata>,
    bytes: ZoneCounts,
}

tables!(Metadata in metadata: NamedTable<LockMetadata> { LockMetadata in table });

impl Metadata {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        let (table, bytes) = (NamedTable::new(hasher), ZoneCounts::default());
        Self { table, bytes }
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
        self.bytes.subtract(
            new.zone,
            old.map_or(0, |at| self.table.at(at).quota_bytes()),
        );
        match (old, new.quota_bytes()) {
            (None, 0) => {}
            (None, _) => _ = self.table.insert(new),
            (Some(at), 0) => _ = self.table.remove(at),
            (Some(at), _) => *self.table.at_mut(at) = new,
        }
    }

    /// Builds index and counts, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> AuditResult {
        for (_, data) in self.table.iter() {
            self.bytes.add(data.zone, data.quota_bytes());
        }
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
        ensure(
            self.table.is_consistent(|_| false),
            "the data on a lock is found by its key",
        )
    }
}
