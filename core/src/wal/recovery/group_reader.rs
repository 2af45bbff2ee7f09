//! Reads one group, or decides why it cannot be read.

use super::TailVerdict;
use crate::base::ids::{Lsn, SegmentNo, Slot};
use crate::wal::damage::{DamageKind, LogDamage, check_field_equals};
use crate::wal::group_seal::{Seal, SealEntry};
use crate::wal::record::{
    ALIGN, CheckedRecord, HEAD_BYTES, RecordKind, read_header_at, read_record_at,
};
use crate::wal::slices::{clamped_slice, is_all_zero, nonzero_data_end, to_u64};
use crate::wal::{ATOM_BYTES, SECTOR_BYTES};
use alloc::vec::Vec;

/// A segment that is being read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment<'a> {
    pub(super) number: SegmentNo,
    pub(super) bytes: &'a [u8],
    pub(super) first_lsn: Lsn,
    pub(super) seed: u32,
}

impl Segment<'_> {
    pub(super) fn lsn(&self, offset: usize) -> Lsn {
        Lsn::new(self.first_lsn.get() + to_u64(offset))
    }

    pub(super) fn damage_at(
        &self,
        offset: usize,
        slot: Option<Slot>,
        problem: DamageKind,
    ) -> LogDamage {
        LogDamage {
            segment: self.number,
            offset: to_u64(offset),
            slot,
            problem,
        }
    }
}

/// The beginning of a group, and the chained checksum before its first record.
#[derive(Clone, Copy, Debug)]
pub(super) struct GroupStart {
    /// The first byte of the group. That is the segment's header if the group opens the segment.
    pub(super) at: usize,
    /// The first byte of the group's first record.
    pub(super) records: usize,
    pub(super) chain: u32,
}

/// A group whose checksums are all right.
#[derive(Debug)]
pub(super) struct IntactGroup<'a> {
    pub(super) records: Vec<(usize, CheckedRecord<'a>)>,
    pub(super) seal: Seal,
    pub(super) end: usize,
    pub(super) chain: u32,
}

/// The first record of a group that cannot be read.
#[derive(Debug)]
pub(super) struct BrokenGroup {
    pub(super) at: usize,
    pub(super) problem: DamageKind,
}

/// Reads a group's records up to their seal.
pub(super) fn read_group<'a>(
    segment: &Segment<'a>,
    start: GroupStart,
) -> Result<IntactGroup<'a>, BrokenGroup> {
    let mut records = Vec::new();
    let mut at = start.records;
    let mut chain = start.chain;
    loop {
        let broken = |problem| BrokenGroup { at, problem };
        let found = read_record_at(segment.bytes, at, segment.first_lsn, segment.seed, chain)
            .and_then(|found| check_record_in_group(found, at - start.at))
            .map_err(broken)?;
        chain = found.head.chain;
        let end = at + found.head.record_bytes();
        match found.head.kind {
            RecordKind::Accepted | RecordKind::Decided | RecordKind::DecidedHint => {
                records.push((at, found))
            }
            RecordKind::Pad => {}
            RecordKind::Seal => {
                let seal = Seal::decode(found.payload).map_err(broken)?;
                check_seal_matches(segment, start, &records, &seal, end).map_err(broken)?;
                return Ok(IntactGroup {
                    records,
                    seal,
                    end,
                    chain,
                });
            }
        }
        at = end;
    }
}

fn check_record_in_group(
    found: CheckedRecord<'_>,
    back: usize,
) -> Result<CheckedRecord<'_>, DamageKind> {
    check_field_equals("the replication group", 0, found.head.group.get().into())?;
    let field = "the way back to the group's start";
    check_field_equals(field, to_u64(back), found.head.group_offset.into())?;
    Ok(found)
}

/// Whether `seal` belongs to the records that were read.
fn check_seal_matches(
    segment: &Segment<'_>,
    start: GroupStart,
    records: &[(usize, CheckedRecord<'_>)],
    seal: &Seal,
    end: usize,
) -> Result<(), DamageKind> {
    if !end.is_multiple_of(SECTOR_BYTES) {
        return Err(DamageKind::Seal("it does not end where a sector ends"));
    }
    if seal.group.start != segment.lsn(start.at) {
        return Err(DamageKind::Seal("it seals a group that begins elsewhere"));
    }
    let sealed = |(_, found): &(usize, CheckedRecord<'_>)| {
        SealEntry::from_record(&found.head, found.payload)
    };
    let read = records.iter().map(sealed);
    if !read.eq(seal.group.records.iter().copied()) {
        return Err(DamageKind::Seal("its list is not what stands before it"));
    }
    Ok(())
}

/// What is still readable in a broken group and after it.
#[derive(Debug, Default)]
struct GroupRemnants {
    /// The group's own seal, and the offset of its end.
    seal: Option<(Seal, usize)>,
    /// The next group's seal, which repeats this group's summary.
    next: Option<Seal>,
    /// Whether any part of a later group was found.
    has_later: bool,
}

/// Searches for records at every possible offset from `start` to `end`.
fn scan_remnants(segment: &Segment<'_>, start: usize, end: usize) -> GroupRemnants {
    let group = segment.lsn(start);
    let mut traces = GroupRemnants::default();
    for at in (start..end).step_by(ALIGN) {
        // This is cheaper than a checksum at every offset.
        let lsn = segment.lsn(at).get().to_le_bytes();
        if clamped_slice(segment.bytes, at + 8, at + 16) != lsn {
            continue;
        }
        let Ok(head) = read_header_at(segment.bytes, at, segment.first_lsn, segment.seed) else {
            continue;
        };
        traces.has_later |= head.group_start() > Some(group);
        if head.kind != RecordKind::Seal {
            continue;
        }
        let payload = at + HEAD_BYTES;
        let len = head.record_bytes() - HEAD_BYTES;
        let Ok(seal) = Seal::decode(clamped_slice(segment.bytes, payload, payload + len)) else {
            continue;
        };
        if seal.group.start == group {
            traces.seal = Some((seal, payload + len));
        } else if seal.previous.start == group {
            traces.next = Some(seal);
        }
    }
    traces
}

/// Decides whether a group that cannot be read was only partly stored, so that nothing depends on
/// it. Only one group at a time is unsynced. If anything follows a group, it was synced and is
/// damaged.
pub(super) fn classify_broken_group(
    segment: &Segment<'_>,
    start: GroupStart,
    broken: BrokenGroup,
) -> Result<TailVerdict, LogDamage> {
    let bytes = segment.bytes;
    let written = nonzero_data_end(bytes, start.at);
    let traces = scan_remnants(segment, start.at, written);
    let lost = if traces.has_later {
        None
    } else if is_all_zero(clamped_slice(bytes, start.at, start.at + 8)) {
        // The first eight bytes are stored last, so the group was only partly stored.
        Some(TailVerdict::Torn)
    } else if let Some((seal, end)) = &traces.seal {
        let atoms = clamped_slice(bytes, start.at, *end)
            .chunks(ATOM_BYTES)
            .enumerate();
        let torn = atoms
            .filter(|(index, _)| !seal.group.is_zero_atom_allowed(*index))
            .any(|(_, atom)| is_all_zero(atom));
        (torn && written <= *end).then_some(TailVerdict::Torn)
    } else {
        classify_unsealed_group(segment, start, broken.at, written)
    };
    lost.ok_or_else(|| {
        let slot = damaged_slot(segment, start.at, broken.at, &traces);
        segment.damage_at(broken.at, slot, broken.problem)
    })
}

/// The verdict on a last group without a readable seal. Records before `at` are whole, so zeros in
/// them are valid. After `at`, an atom of zeros was not stored: a stored one has some content,
/// unless a payload is all zero.
fn classify_unsealed_group(
    segment: &Segment<'_>,
    start: GroupStart,
    at: usize,
    written: usize,
) -> Option<TailVerdict> {
    let bytes = segment.bytes;
    if at >= written || is_all_zero(clamped_slice(bytes, at, written)) {
        return Some(if at > start.records {
            TailVerdict::Unsealed
        } else {
            TailVerdict::Torn
        });
    }
    let atom = at - at % ATOM_BYTES;
    let missing = clamped_slice(bytes, atom, written)
        .chunks(ATOM_BYTES)
        .any(is_all_zero);
    let cut = !written.is_multiple_of(SECTOR_BYTES) || at + HEAD_BYTES > written;
    let longer = read_header_at(bytes, at, segment.first_lsn, segment.seed)
        .is_ok_and(|head| at + head.record_bytes() > written);
    (missing || cut || longer).then_some(TailVerdict::Torn)
}

/// The slot of the damaged record, if a seal or the record's header still names it.
fn damaged_slot(
    segment: &Segment<'_>,
    start: usize,
    at: usize,
    traces: &GroupRemnants,
) -> Option<Slot> {
    let own = traces.seal.as_ref().map(|(seal, _)| &seal.group);
    let repeated = traces.next.as_ref().map(|seal| &seal.previous);
    if let Some(summary) = own.or(repeated) {
        return summary.slot_at_offset(at - start);
    }
    let head = read_header_at(segment.bytes, at, segment.first_lsn, segment.seed).ok()?;
    (head.slot != Slot::default()).then_some(head.slot)
}
