//! Restores a machine from the chunks of a snapshot.
//!
//! The bytes are not trusted: everything is checked before it is used, and memory is only allocated
//! for data that was received. A record takes at most the memory of its group of 64 slots.
//!
//! A witness reads only what comes first, up to the numbers of applied commands. Of the rest it only
//! checks the hash in the snapshot's id.

use super::primitives::{ReadResult, SnapshotReadError, StateReader};
use super::sections::{Section, TableSection};
use super::{global_state, hash_chunk};
use crate::base::collections::record_table::GROUP;
use crate::base::hash::StreamHasher;
use crate::base::ids::{Seed, Slot, SnapshotId};
use crate::machine::integrity::audit::Violation;
use crate::machine::snapshot::versions;
use crate::machine::view::lock_events::ZoneEventLogs;
use crate::machine::{Limits, Machine, StateScope, len_to_u64};
use alloc::vec::Vec;

/// Why a snapshot is rejected.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum RestoreError {
    /// This program does not know the version.
    #[error("the snapshot has version {found}; this program supports {expected}")]
    Version {
        /// The version of the snapshot.
        found: u16,
        /// The newest known version.
        expected: u16,
    },
    /// Some bytes are not valid.
    #[error("at byte {offset} of the snapshot: expected {expected}, found {found}")]
    Bad {
        /// The position of the bytes, counted over all chunks.
        offset: u64,
        /// What was expected there.
        expected: &'static str,
        /// The value there, or a number that shows what is wrong.
        found: u64,
    },
    /// The last chunk was read, but the content is not complete.
    #[error("the snapshot ends at byte {offset}, before its end")]
    Ends {
        /// Where the content ends.
        offset: u64,
    },
    /// The content is of another log slot than the snapshot's id says.
    #[error("the snapshot is of slot {found}, not of slot {expected}")]
    Slot {
        /// The slot in the content.
        found: Slot,
        /// The slot in the id.
        expected: Slot,
    },
    /// The hash does not match: a chunk is wrong, or belongs to another snapshot.
    #[error("the snapshot's bytes have the hash {found:016x}; its name says {expected:016x}")]
    Hash {
        /// The hash of the bytes.
        found: u64,
        /// The hash in the id.
        expected: u64,
    },
    /// The records contradict each other.
    #[error("the snapshot contradicts itself: {0}")]
    Broken(#[from] Violation),
}

/// Reads a snapshot, chunk by chunk.
#[derive(Debug)]
pub struct SnapshotRestorer {
    id: SnapshotId,
    machine: Machine,
    hash: StreamHasher,
    /// The start of a record that continues in the next chunk.
    carry: Vec<u8>,
    /// The version of the content; zero until it has been read.
    version: u16,
    /// The number of bytes in complete records so far.
    consumed: u64,
    section: Section,
    /// The number of records or groups that are left in the section. `None` until their count has
    /// been read.
    remaining: Option<u32>,
    /// The group that is being read. `mask` has the slots that are left in it.
    group: usize,
    mask: u64,
    error: Option<RestoreError>,
}

impl SnapshotRestorer {
    /// Starts to read the snapshot `id` into a machine with these limits and this seed.
    pub fn new(id: SnapshotId, limits: Limits, seed: Seed) -> Self {
        Self {
            id,
            machine: Machine::with_limits_and_seed(limits, seed),
            hash: StreamHasher::new(),
            carry: Vec::new(),
            version: 0,
            consumed: 0,
            section: Section::Globals,
            remaining: None,
            group: 0,
            mask: 0,
            error: None,
        }
    }

    /// Sets which parts of the state the machine keeps.
    #[must_use]
    pub fn with_scope(mut self, scope: StateScope) -> Self {
        assert!(!self.has_begun(), "a machine keeps the same from the first");
        self.machine.scope = scope;
        self
    }

    /// Whether any chunk has been read.
    pub const fn has_begun(&self) -> bool {
        self.consumed > 0 || !self.carry.is_empty() || self.error.is_some()
    }

    /// Reads the next chunk. After an error, every further call returns the same error.
    pub fn read_chunk(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        if let Some(fault) = &self.error {
            return Err(fault.clone());
        }
        hash_chunk(&mut self.hash, bytes);
        if self.can_skip_remaining_content() {
            self.consumed = self.consumed.saturating_add(len_to_u64(bytes.len()));
            return Ok(());
        }
        let mut carry = core::mem::take(&mut self.carry);
        carry.extend_from_slice(bytes);
        let mut reader = StateReader::new(&carry, self.version);
        let read = self.read_records(&mut reader);
        let whole = reader.offset();
        self.version = reader.version;
        if let Err(error) = read {
            self.error = Some(error.clone());
            return Err(error);
        }
        self.consumed = self.consumed.saturating_add(len_to_u64(whole));
        carry.drain(..whole);
        if self.can_skip_remaining_content() {
            carry = Vec::new();
        }
        self.carry = carry;
        Ok(())
    }

    /// Returns the machine after the last chunk. [`Machine::audit_restored`] finds no error in it.
    pub fn finish(self) -> Result<Machine, RestoreError> {
        if let Some(fault) = self.error {
            return Err(fault);
        }
        if !self.section.is_end() && !self.can_skip_remaining_content() {
            let offset = self.consumed.saturating_add(len_to_u64(self.carry.len()));
            return Err(RestoreError::Ends { offset });
        }
        let expected = self.id.hash;
        let found = self.hash.digest();
        if found != expected {
            return Err(RestoreError::Hash { found, expected });
        }
        let expected = self.id.slot;
        let found = self.machine.applied;
        if found != expected {
            return Err(RestoreError::Slot { found, expected });
        }
        let mut machine = self.machine;
        if machine.scope == StateScope::Witness {
            machine.digest = 0;
            machine.zones.clear();
        }
        machine.event_logs = ZoneEventLogs::starting_at(machine.applied);
        machine.rebuild_derived_data()?;
        machine.audit_stored_state()?;
        Ok(machine)
    }

    fn can_skip_remaining_content(&self) -> bool {
        let is_read = match self.section {
            Section::Globals | Section::Zones | Section::AppliedCommands => false,
            Section::DeferredWork | Section::Table(..) | Section::End => true,
        };
        is_read && self.machine.scope == StateScope::Witness
    }

    /// Reads all records that are complete.
    fn read_records(&mut self, from: &mut StateReader<'_>) -> Result<(), RestoreError> {
        loop {
            let start = from.offset();
            match self.read_next_element(from) {
                Ok(()) if self.can_skip_remaining_content() => {
                    from.skip_rest();
                    return Ok(());
                }
                Ok(()) if !self.section.is_end() => {}
                Ok(()) if from.remaining() == 0 => return Ok(()),
                Ok(()) => {
                    let left = len_to_u64(from.remaining());
                    return Err(self.invalid_content_error(from.offset(), "the end", left));
                }
                Err(SnapshotReadError::Truncated) => {
                    from.rewind_to(start);
                    return Ok(());
                }
                Err(SnapshotReadError::Invalid {
                    offset: at,
                    expected,
                    found,
                }) => return Err(self.invalid_content_error(at, expected, found)),
                Err(SnapshotReadError::UnknownVersion { found }) => {
                    let expected = versions::VERSION;
                    return Err(RestoreError::Version { found, expected });
                }
            }
        }
    }

    fn invalid_content_error(&self, at: usize, expected: &'static str, found: u64) -> RestoreError {
        RestoreError::Bad {
            offset: self.consumed.saturating_add(len_to_u64(at)),
            expected,
            found,
        }
    }

    /// Reads one item: the count of a section, the mask of a group, or a record.
    fn read_next_element(&mut self, from: &mut StateReader<'_>) -> ReadResult<()> {
        match self.section {
            Section::Globals => {
                global_state::read_version_and_globals(from, &mut self.machine)?;
                self.section = self.section.next(from.version);
                Ok(())
            }
            Section::Zones => self.read_list_element(from, global_state::read_zone),
            Section::AppliedCommands => {
                self.read_list_element(from, global_state::read_applied_commands)
            }
            Section::DeferredWork => self.read_list_element(from, global_state::read_deferred_task),
            Section::Table(table, _) => self.read_record(from, table),
            Section::End => Ok(()),
        }
    }

    fn read_list_element(
        &mut self,
        from: &mut StateReader<'_>,
        take: fn(&mut StateReader<'_>, &mut Machine) -> ReadResult<()>,
    ) -> ReadResult<()> {
        let Some(left) = self.remaining_or_read_count(from)? else {
            return Ok(());
        };
        take(from, &mut self.machine)?;
        self.remaining = Some(left);
        Ok(())
    }

    fn read_record(&mut self, from: &mut StateReader<'_>, table: &TableSection) -> ReadResult<()> {
        if self.mask == 0 {
            return self.read_group_mask(from);
        }
        let slot = self.group * GROUP + usize::try_from(self.mask.trailing_zeros()).unwrap_or(0);
        (table.read_record)(&mut self.machine, from, slot)?;
        self.mask &= self.mask - 1;
        if self.mask == 0 {
            self.group += 1;
        }
        Ok(())
    }

    /// Reads the mask of the next group. The last group is never empty.
    fn read_group_mask(&mut self, from: &mut StateReader<'_>) -> ReadResult<()> {
        let Some(left) = self.remaining_or_read_count(from)? else {
            self.group = 0;
            return Ok(());
        };
        let mask = from.u64()?;
        if mask == 0 && left == 0 {
            return from.invalid_value_error(8, "a record in the last group", 0);
        }
        if mask == 0 {
            self.group += 1;
        }
        self.mask = mask;
        self.remaining = Some(left);
        Ok(())
    }

    /// Returns how many items follow the next one. `None` if it read the count instead, or if the
    /// section has ended.
    fn remaining_or_read_count(&mut self, from: &mut StateReader<'_>) -> ReadResult<Option<u32>> {
        match self.remaining {
            None => self.remaining = Some(from.u32()?),
            Some(0) => {
                self.remaining = None;
                self.section = self.section.next(from.version);
            }
            Some(left) => return Ok(Some(left - 1)),
        }
        Ok(None)
    }
}
