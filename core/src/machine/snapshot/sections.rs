//! The sections of a snapshot, in order. Writing, reading and hashing all follow [`TABLES`].
//!
//! A table is written in *groups* of 64 slots. Each group begins with a *mask*, whose bit n is set if slot n
//! has a record. A *sweep* visits the groups one at a time, and sees the records as they were when it began,
//! even while entries are applied. `machine/snapshot.rs` describes the whole format.

use super::primitives::{ReadResult, StateReader, StateWriter};
use super::validate::Restorable;
use super::zone_selection::{Selectable, Selection};
use crate::base::collections::record_table::{GROUP, Ref, SweepKind};
use crate::machine::limit::Limit;
use crate::machine::store::holders_by_mode::HolderCounts;
use crate::machine::store::records::{
    Grant, Hold, KeyedRequest, Lock, LockMetadata, QueueEntry, Session, Ticket, User, WaitQueue,
};
use crate::machine::store::{ChannelGroup, GroupReopening, RoundRobinCursor, WorkerKinds};
use crate::machine::work_queue::Item;
use crate::machine::{Machine, len_to_u64};
use alloc::vec::Vec;

/// The tables, each with the first version of the snapshot format that has it.
pub(super) const TABLES: &[TableSection] = &[
    TableSection::new::<HolderCounts>(10),
    TableSection::new::<Lock>(10),
    TableSection::new::<WaitQueue>(10),
    TableSection::new::<Session>(10),
    TableSection::new::<KeyedRequest>(10),
    TableSection::new::<User>(11),
    TableSection::new::<Grant>(10),
    TableSection::new::<Hold>(10),
    TableSection::new::<Ticket>(10),
    TableSection::new::<QueueEntry>(10),
    TableSection::new::<LockMetadata>(10),
    TableSection::new::<Limit>(12),
    TableSection::new::<Item>(12),
    TableSection::new::<RoundRobinCursor>(12),
    TableSection::new::<ChannelGroup>(13),
    TableSection::new::<GroupReopening>(13),
    TableSection::new::<WorkerKinds>(13),
];

/// How one table is written and read.
#[derive(Debug)]
pub(super) struct TableSection {
    /// The first version of the format that has this table.
    pub(super) since: u16,
    /// Starts a sweep, and returns the number of groups.
    pub(super) begin_sweep: fn(&mut Machine, SweepKind) -> usize,
    pub(super) end_sweep: fn(&mut Machine, SweepKind),
    /// Writes the records of the next group that belong to the selected zones, and returns their mask
    /// instead of writing it. `None` at the end of the table.
    pub(super) extract_group: fn(&mut Machine, &mut Selection, &mut Vec<u8>) -> Option<u64>,
    /// Writes the next group with its mask, and returns its number of records. `None` at the end of the
    /// table.
    pub(super) write_group: fn(&mut Machine, &mut Vec<u8>) -> Option<usize>,
    /// Writes the whole table at once, without groups: its length, and each record after its reference.
    pub(super) write_table: fn(&Machine, &mut StateWriter<'_>),
    /// Reads the record for a slot, checks it, and adds it.
    pub(super) read_record: fn(&mut Machine, &mut StateReader<'_>, usize) -> ReadResult<()>,
}

impl TableSection {
    const fn new<T: Restorable + Selectable>(since: u16) -> Self {
        Self {
            since,
            begin_sweep: |machine, kind| T::table_mut(machine).begin_sweep(kind),
            end_sweep: |machine, kind| T::table_mut(machine).end_sweep(kind),
            extract_group: extract_record_group::<T>,
            write_group: write_record_group::<T>,
            write_table: write_table::<T>,
            read_record: read_record::<T>,
        }
    }
}

fn write_record_group<T: Restorable>(machine: &mut Machine, out: &mut Vec<u8>) -> Option<usize> {
    let start = out.len();
    let mut to = StateWriter(out);
    to.u64(0); // room for the mask, which is known only after the records are written
    let write = |_, record: &T| record.write_to(&mut to);
    let Some(used) = T::table_mut(machine).sweep_next_group(SweepKind::Snapshot, write) else {
        out.truncate(start);
        return None;
    };
    if let Some(mask) = out.get_mut(start..).and_then(<[u8]>::first_chunk_mut) {
        *mask = used.to_le_bytes();
    }
    usize::try_from(used.count_ones()).ok()
}

fn extract_record_group<T: Restorable + Selectable>(
    machine: &mut Machine,
    selection: &mut Selection,
    out: &mut Vec<u8>,
) -> Option<u64> {
    let mut mask = 0;
    T::table_mut(machine).sweep_next_group(SweepKind::Extract, |at, record| {
        if record.select(at, selection) {
            record.write_to(&mut StateWriter(out));
            mask |= 1 << (at.slot() % GROUP);
        }
    })?;
    Some(mask)
}

fn write_table<T: Restorable>(machine: &Machine, to: &mut StateWriter<'_>) {
    to.list_len(T::table(machine).len());
    for (at, record) in T::table(machine).iter() {
        to.record_ref(at);
        record.write_to(to);
    }
}

fn read_record<T: Restorable>(
    machine: &mut Machine,
    from: &mut StateReader<'_>,
    slot: usize,
) -> ReadResult<()> {
    let Some(at) = u32::try_from(slot + 1).ok().and_then(Ref::from_raw) else {
        return from.invalid_value_error(0, "a slot below 2^32 - 1", len_to_u64(slot));
    };
    let record = T::read_from(from, at)?;
    if let Err(expected) = record.check_references(machine) {
        return from.invalid_value_error(0, expected, at.raw().into());
    }
    T::table_mut(machine).insert_at(at, record);
    T::link(machine, at);
    Ok(())
}

/// A part of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(super) enum Section {
    Globals,
    Zones,
    AppliedCommands,
    DeferredWork,
    /// A table, and those after it.
    Table(&'static TableSection, &'static [TableSection]),
    End,
}

impl Section {
    /// The next section in a snapshot of this version. Skips the tables that the version does not have.
    pub(super) fn next(self, version: u16) -> Self {
        let tables = match self {
            Self::Globals => return Self::Zones,
            Self::Zones => return Self::AppliedCommands,
            Self::AppliedCommands => return Self::DeferredWork,
            Self::DeferredWork => TABLES,
            Self::Table(_, later) => later,
            Self::End => &[],
        };
        match tables {
            [] => Self::End,
            [table, later @ ..] if table.since <= version => Self::Table(table, later),
            [table, later @ ..] => Self::Table(table, later).next(version),
        }
    }

    pub(super) const fn is_end(self) -> bool {
        matches!(self, Self::End)
    }
}
