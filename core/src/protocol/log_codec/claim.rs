//! Encodes and decodes claims. They have several formats: one of the first two for a claim that only
//! names its locks, and later ones for claims with more options.

use super::CodecError;
use super::field::{FieldReader, LogField, put_count};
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
const URGENT: u16 = 19;
/// The values of `PLAIN`, and a list of options. Each has a number before its value.
const OPTIONS: u16 = 22;

pub(super) fn put(acquire: &Acquire, to: &mut Vec<u8>) -> u16 {
    acquire.parts.put(to);
    acquire.life.put(to);
    acquire.holder.put(to);
    acquire.wait_ms.put(to);
    if !acquire.tolerates.is_empty() || acquire.any.is_some() || acquire.parts.value().is_some() {
        put_options(acquire, to);
        return OPTIONS;
    }
    if acquire.priority == 0 && acquire.delay_ms == 0 {
        return if acquire.reentrant { REENTRANT } else { PLAIN };
    }
    acquire.reentrant.put(to);
    acquire.delay_ms.put(to);
    if acquire.priority == 0 {
        return DELAYED;
    }
    acquire.priority.put(to);
    URGENT
}

fn put_options(acquire: &Acquire, to: &mut Vec<u8>) {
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
    ];
    put_count(is_set.iter().filter(|is_set| **is_set).count(), to);
    if *reentrant {
        0_u8.put(to);
    }
    if *delay_ms > 0 {
        1_u8.put(to);
        delay_ms.put(to);
    }
    if *priority > 0 {
        2_u8.put(to);
        priority.put(to);
    }
    if !tolerates.is_empty() {
        3_u8.put(to);
        tolerates.put(to);
    }
    if let Some(from) = any {
        4_u8.put(to);
        from.put(to);
    }
    if let Some(value) = acquire.parts.value() {
        5_u8.put(to);
        value.put(to);
    }
}

const fn is_claim(number: u16) -> bool {
    matches!(number, PLAIN | REENTRANT | DELAYED | URGENT | OPTIONS)
}

/// The number of locks, with which each format of a claim begins.
pub(super) fn count(number: u16, mut from: FieldReader<'_>) -> Option<u64> {
    is_claim(number).then(|| u64::take(&mut from).ok())?
}

pub(super) fn take(number: u16, from: &mut FieldReader<'_>) -> Result<Acquire, CodecError> {
    if !is_claim(number) {
        return Err(CodecError::Number { number });
    }
    let (parts, life) = (LockSet::take(from)?, Lifetime::take(from)?);
    let mut acquire = Acquire {
        holder: LogField::take(from)?,
        wait_ms: LogField::take(from)?,
        reentrant: number == REENTRANT,
        ..Acquire::of(parts, life)
    };
    if matches!(number, DELAYED | URGENT) {
        acquire.reentrant = LogField::take(from)?;
        acquire.delay_ms = LogField::take(from)?;
    }
    if number == URGENT {
        acquire.priority = LogField::take(from)?;
    }
    if number == OPTIONS {
        for _ in 0..u64::take(from)? {
            match u8::take(from)? {
                0 => acquire.reentrant = true,
                1 => acquire.delay_ms = LogField::take(from)?,
                2 => acquire.priority = LogField::take(from)?,
                3 => acquire.tolerates = Tags::take(from)?,
                4 => acquire.any = Some(LogField::take(from)?),
                5 => acquire.parts = acquire.parts.with_value(Some(LogField::take(from)?)),
                _ => return Err(CodecError::Body { number }),
            }
        }
    }
    Ok(acquire)
}
