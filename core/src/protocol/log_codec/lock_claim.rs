//! Encodes and decodes claims. They have several formats: one of the first two for a claim that only
//! names its locks, and later ones for claims with more options.

use super::CodecError;
use super::field::{FieldReader, LogField, write_count};
use crate::config::TrustRuleId;
use crate::protocol::command::{Acquire, Lifetime, claim_options};
use crate::protocol::is_default;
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
/// The earlier formats can hold the options with lower numbers.
const FIRST_LISTED_OPTION: u8 = 3;

/// The value of an option, after its number has shown that it is set.
trait LogOption: LogField {
    fn write_value(&self, to: &mut Vec<u8>) {
        self.write_to(to);
    }

    fn read_value(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Self::read_from(from)
    }
}

impl LogOption for u8 {}
impl LogOption for u64 {}
impl LogOption for Tags {}

impl LogOption for bool {
    fn write_value(&self, _: &mut Vec<u8>) {}

    fn read_value(_: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Ok(true)
    }
}

impl<T: LogField> LogOption for Option<T> {
    fn write_value(&self, to: &mut Vec<u8>) {
        self.iter().for_each(|value| value.write_to(to));
    }

    fn read_value(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        T::read_from(from).map(Some)
    }
}

impl LogField for TrustRuleId {
    fn write_to(&self, to: &mut Vec<u8>) {
        u32::from_be_bytes(self.0).write_to(to);
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        u32::read_from(from).map(|number| Self(number.to_be_bytes()))
    }
}

macro_rules! define_option_codec {
    ($($(#[$doc:meta])* $name:ident: $type:ty, since: $since:tt, log: $log:tt, native: $native:tt, hash: $hash:tt;)*) => {
        fn option_numbers(claim: &Acquire) -> impl Iterator<Item = u8> {
            [$((!is_default(&claim.$name)).then_some($log)),*].into_iter().flatten()
        }

        fn write_options(claim: &Acquire, to: &mut Vec<u8>) {
            $(if !is_default(&claim.$name) {
                to.push($log);
                claim.$name.write_value(to);
            })*
        }

        fn read_option(claim: &mut Acquire, from: &mut FieldReader<'_>) -> Result<(), CodecError> {
            match u8::read_from(from)? {
                $($log => claim.$name = LogOption::read_value(from)?,)*
                _ => return Err(CodecError::Body { number: OPTIONS }),
            }
            Ok(())
        }
    };
}

claim_options!(define_option_codec);

pub(super) fn write_claim(acquire: &Acquire, to: &mut Vec<u8>) -> u16 {
    acquire.parts.write_to(to);
    acquire.life.write_to(to);
    acquire.holder.write_to(to);
    acquire.wait_ms.write_to(to);
    if option_numbers(acquire).any(|number| number >= FIRST_LISTED_OPTION) {
        write_count(option_numbers(acquire).count(), to);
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
    let parts = LockSet::read_from(from)?;
    let life = Lifetime::read_from(from)?;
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
            read_option(&mut acquire, from)?;
        }
    }
    Ok(acquire)
}
