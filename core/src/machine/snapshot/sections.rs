//! The sections of a snapshot, in order. Writing, reading and hashing all follow [`TABLES`].

use super::primitives::{ReadResult, StateReader, StateWriter};
use super::validate::Restorable;
use crate::collections::table::Ref;
use crate::machine::limit::Limit;
use crate::machine::store::holder_counts::HolderCounts;
use crate::machine::store::records::{
    Grant, Hold, KeyedRequest, Lock, LockMetadata, QueueEntry, Session, Ticket, User, WaitQueue,
};
use crate::machine::store::{ChannelGroup, Reopening, RoundRobinCursor, WorkerKinds};
use crate::machine::work_queue::Item;
use crate::machine::{Machine, u64_of};
use alloc::vec::Vec;

/// The tables, each with the first version of the content that has it.
pub(super) const TABLES: &[TableSection] = &[
    TableSection::of::<HolderCounts>(10),
    TableSection::of::<Lock>(10),
    TableSection::of::<WaitQueue>(10),
    TableSection::of::<Session>(10),
    TableSection::of::<KeyedRequest>(10),
    TableSection::of::<User>(11),
    TableSection::of::<Grant>(10),
    TableSection::of::<Hold>(10),
    TableSection::of::<Ticket>(10),
    TableSection::of::<QueueEntry>(10),
    TableSection::of::<LockMetadata>(10),
    TableSection::of::<Limit>(12),
    TableSection::of::<Item>(12),
    TableSection::of::<RoundRobinCursor>(12),
    TableSection::of::<ChannelGroup>(13),
    TableSection::of::<Reopening>(13),
    TableSection::of::<WorkerKinds>(13),
];

/// How one table is written and read.
#[derive(Debug)]
pub(super) struct TableSection {
    pub(super) since: u16,
    /// Starts a sweep, and returns the number of groups.
    pub(super) open: fn(&mut Machine) -> usize,
    /// Writes one group and returns its number of records. `None` at the end of the table.
    pub(super) sweep: fn(&mut Machine, &mut Vec<u8>) -> Option<usize>,
    /// Writes the whole table at once.
    pub(super) put: fn(&Machine, &mut StateWriter<'_>),
    /// Reads the record for a slot, checks it, and adds it.
    pub(super) take: fn(&mut Machine, &mut StateReader<'_>, usize) -> ReadResult<()>,
}

impl TableSection {
    const fn of<T: Restorable>(since: u16) -> Self {
        Self {
            since,
            open: |machine| T::table_mut(machine).open(),
            sweep: sweep::<T>,
            put: put::<T>,
            take: take::<T>,
        }
    }
}

fn sweep<T: Restorable>(machine: &mut Machine, out: &mut Vec<u8>) -> Option<usize> {
    let start = out.len();
    let mut to = StateWriter(out);
    to.u64(0);
    let Some(used) = T::table_mut(machine).sweep(|record| record.put(&mut to)) else {
        out.truncate(start);
        return None;
    };
    if let Some(mask) = out.get_mut(start..).and_then(<[u8]>::first_chunk_mut) {
        *mask = used.to_le_bytes();
    }
    usize::try_from(used.count_ones()).ok()
}

fn put<T: Restorable>(machine: &Machine, to: &mut StateWriter<'_>) {
    to.count(T::table(machine).len());
    for (at, record) in T::table(machine).iter() {
        to.name(at);
        record.put(to);
    }
}

fn take<T: Restorable>(
    machine: &mut Machine,
    from: &mut StateReader<'_>,
    slot: usize,
) -> ReadResult<()> {
    let Some(at) = u32::try_from(slot + 1).ok().and_then(Ref::from_raw) else {
        return from.bad(0, "a slot below 2^32 - 1", u64_of(slot));
    };
    let record = T::take(from, at)?;
    if let Err(expected) = record.check(machine) {
        return from.bad(0, expected, at.raw().into());
    }
    T::table_mut(machine).place(at, record);
    T::enlist(machine, at);
    Ok(())
}

/// A part of the content.
#[derive(Clone, Copy, Debug)]
pub(super) enum Section {
    Numbers,
    Zones,
    AppliedCommands,
    Work,
    /// A table, and those after it.
    Table(&'static TableSection, &'static [TableSection]),
    End,
}

impl Section {
    /// The next section in a content of this version.
    pub(super) fn next(self, version: u16) -> Self {
        let tables = match self {
            Self::Numbers => return Self::Zones,
            Self::Zones => return Self::AppliedCommands,
            Self::AppliedCommands => return Self::Work,
            Self::Work => TABLES,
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
