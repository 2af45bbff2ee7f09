//! Compares values as versions: 9 < 13 = 13.0 < 13.2 < 13.10.

use crate::base::hash::hash64_seeded;
use crate::base::lock_name_pairs::{RawPair, value_width};
use crate::protocol::key::Value;
use alloc::boxed::Box;
use core::cmp::Ordering;
use core::iter;

/// Longer text is not a version, so that a comparison costs little.
const VERSION_BYTES_MAX: usize = 64;

/// Decimal numbers of up to 64 bits, separated by dots.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct Version(Box<[u64]>);

impl Version {
    pub(super) fn parse(text: &str) -> Option<Self> {
        parse_numbers(text).map(|numbers| Self(numbers.collect()))
    }

    /// Equal versions have the same hash.
    pub(super) fn hash_seeded(&self, seed: u64) -> u64 {
        let numbers = self.0.iter().rev().skip_while(|number| **number == 0);
        numbers.fold(seed, |hash, number| {
            hash64_seeded(hash, &number.to_le_bytes())
        })
    }

    /// How the value of a pair compares with this version. `None` unless it is an integer, or the
    /// text of a version.
    pub(super) fn order_of(&self, found: RawPair<'_>) -> Option<Ordering> {
        if value_width(found.tag).is_none() {
            return parse_numbers(found.as_text()).map(|numbers| self.order_of_numbers(numbers));
        }
        let integer: i128 = match found.decode() {
            Value::U8(number) => number.into(),
            Value::U16(number) => number.into(),
            Value::U32(number) => number.into(),
            Value::U64(number) => number.into(),
            Value::I8(number) => number.into(),
            Value::I16(number) => number.into(),
            Value::I32(number) => number.into(),
            Value::I64(number) => number.into(),
            Value::F32(_) | Value::F64(_) | Value::String(_) | Value::Bytes(_) => return None,
        };
        let order = |number| self.order_of_numbers(iter::once(number));
        Some(u64::try_from(integer).map_or(Ordering::Less, order))
    }

    /// A missing number counts as zero.
    fn order_of_numbers(&self, mut found: impl Iterator<Item = u64>) -> Ordering {
        let mut orders = self.0.iter().map(|own| found.next().unwrap_or(0).cmp(own));
        let difference = orders.find(|order| order.is_ne());
        difference.unwrap_or_else(|| found.max().unwrap_or(0).cmp(&0))
    }
}

fn parse_numbers(text: &str) -> Option<impl Iterator<Item = u64>> {
    let numbers = text.split('.').map(str::parse::<u64>);
    // `str::parse` accepts a plus sign.
    let is_plain = text.len() <= VERSION_BYTES_MAX && !text.contains('+');
    (is_plain && numbers.clone().all(|number| number.is_ok())).then(|| numbers.flatten())
}
