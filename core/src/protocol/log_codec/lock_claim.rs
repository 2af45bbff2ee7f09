//! Encodes and decodes claims. They have several formats: one of the first two for a claim that only
//! names its locks, and later ones for claims with more options.

use super::CodecError;
use super::field::{FieldReader, LogField, write_count};
use crate::protocol::command::{Acquire, Lifetime};
use crate::protocol::lock_set::LockSet;
use crate::protocol::tags::Tags;
use alloc::vec::Vec;

/// The locks, the life of the grant, the holder and the wait.
const PLAIN: u16 = 10;
/// The values of `PLAIN`, for a re-entrant claim.
const REENTRANT: u16 = 12;
/// The values of `PLAIN`, whether the claim is re-entrant, and a lock delay.
const DELAYED: u16 = 17;
/// The values of `DELAYED`, and a priority.
const PRIORITIZED: u16 = 19;
/// The values of `PLAIN`, and a list of options. Each has a number before its value.
const OPTIONS: u16 = 22;

pub(super) fn write_claim(acquire: &Acquire, to: &mut Vec<u8>) -> u16 {
    acquire.parts.write_to(to);
    acquire.life.write_to(to);
    acquire.holder.write_to(to);
    acquire.wait_ms.write_to(to);
    if !acquire.tolerates.is_empty() || acquire.any.is_some() || acquire.parts.has_extras() {
        write_options(acquire, to);
        return OPTIONS;
    }
    if acquire.priority == 0 && acquire.delay_ms == 0 {
        return if acquire.reentrant { REENTRANT } else { PLAIN };
    }
    acquire.reentrant.write_to(to);
    acquire.delay_ms.write_to(to);
    if acquire.priority == 0 {
        return DELAYED;
    }
    acquire.priority.write_to(to);
    PRIORITIZED
}

fn write_options(acquire: &Acquire, to: &mut Vec<u8>) {
    let Acquire {
        reentrant,
        delay_ms,
        priority,
        tolerates,
        any,
        ..
    } = acquire;
    let is_set = [
        *reentrant,
        *delay_ms > 0,
        *priority > 0,
        !tolerates.is_empty(),
        any.is_some(),
        acquire.parts.value().is_some(),
        acquire.parts.owner().is_some(),
        acquire.parts.explicit_count().is_some(),
        acquire.parts.search_hash().is_some(),
    ];
    write_count(is_set.iter().filter(|is_set| **is_set).count(), to);
    if *reentrant {
        0_u8.write_to(to);
    }
    if *delay_ms > 0 {
        1_u8.write_to(to);
        delay_ms.write_to(to);
    }
    if *priority > 0 {
        2_u8.write_to(to);
        priority.write_to(to);
    }
    if !tolerates.is_empty() {
        3_u8.write_to(to);
        tolerates.write_to(to);
    }
    if let Some(from) = any {
        4_u8.write_to(to);
        from.write_to(to);
    }
    if let Some(value) = acquire.parts.value() {
        5_u8.write_to(to);
        value.write_to(to);
    }
    if let Some(owner) = acquire.parts.owner() {
        6_u8.write_to(to);
        owner.write_to(to);
    }
    if let Some(count) = acquire.parts.explicit_count() {
        7_u8.write_to(to);
        count.write_to(to);
    }
    if let Some(hash) = acquire.parts.search_hash() {
        8_u8.write_to(to);
        hash.write_to(to);
    }
}

const fn is_claim_format(number: u16) -> bool {
    matches!(number, PLAIN | REENTRANT | DELAYED | PRIORITIZED | OPTIONS)
}

/// The number of locks, with which each format of a claim begins.
pub(super) fn read_lock_count(number: u16, mut from: FieldReader<'_>) -> Option<u64> {
    is_claim_format(number).then(|| u64::read_from(&mut from).ok())?
}

pub(super) fn read_claim(number: u16, from: &mut FieldReader<'_>) -> Result<Acquire, CodecError> {
    if !is_claim_format(number) {
        return Err(CodecError::Number { number });
    }
    let (parts, life) = (LockSet::read_from(from)?, Lifetime::read_from(from)?);
    let mut acquire = Acquire {
        holder: LogField::read_from(from)?,
        wait_ms: LogField::read_from(from)?,
        reentrant: number == REENTRANT,
        ..Acquire::of(parts, life)
    };
    if matches!(number, DELAYED | PRIORITIZED) {
        acquire.reentrant = LogField::read_from(from)?;
        acquire.delay_ms = LogField::read_from(from)?;
    }
    if number == PRIORITIZED {
        acquire.priority = LogField::read_from(from)?;
    }
    if number == OPTIONS {
        for _ in 0..u64::read_from(from)? {
            match u8::read_from(from)? {
                0 => acquire.reentrant = true,
                1 => acquire.delay_ms = LogField::read_from(from)?,
                2 => acquire.priority = LogField::read_from(from)?,
                3 => acquire.tolerates = Tags::read_from(from)?,
                4 => acquire.any = Some(LogField::read_from(from)?),
                5 => acquire.parts = acquire.parts.with_value(Some(LogField::read_from(from)?)),
                6 => acquire.parts = acquire.parts.with_owner(Some(LogField::read_from(from)?)),
                7 => acquire.parts = acquire.parts.with_count(Some(LogField::read_from(from)?)),
                8 => {
                    acquire.parts = acquire
                        .parts
                        .with_search_hash(Some(LogField::read_from(from)?))
                }
                _ => return Err(CodecError::Body { number }),
            }
        }
    }
    Ok(acquire)
}
