//! The order of a list: by keys, by the values of some pairs, by the length of the queue, at
//! random, or in round robin.

use crate::base::hash::hash64_seeded;
use crate::base::limits::{ORDER_NAMES_MAX, SELECTOR_BYTES_MAX};
use crate::base::lock_name_pairs::RawPair;
use crate::protocol::key::{Key, KeyTextReader, escape_name};
use crate::protocol::selector::{SelectorError, parse};
use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use core::fmt;

const ROUND_ROBIN: &str = "round-robin(";
/// Ends a key or a value in a sort key. It sorts before all that could continue them, also `00 ff`.
const END: [u8; 2] = [0, 0];

/// An order of keys. No two keys are equal in it: if the chosen order does not decide, the order of
/// keys does. `Display` writes the text that it was parsed from.
///
/// ```text
/// order = "random(" number ")"      a random order, which the number determines
///       | "round-robin(" key? ")"   the keys after this one, and then those up to it
///       | "waiting(" number? ")"    the longest queue first; the number is the length of the
///                                   queue at which the previous page ended
///       | by ( "," by )*            shard, -env
/// by    = "-"? name                 by the type and value of this pair; with "-" the greatest first
/// ```
/// Keys without the pair come last, with and without `-`. An empty text is the order of keys.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Order {
    text: Box<str>,
    by: SortBy,
}

#[derive(Clone, Debug, Eq, PartialEq)]
enum SortBy {
    Pairs(Vec<SortPair>),
    Random(u64),
    /// With the key whose turn was the last.
    RoundRobin(Key),
    /// With the length of the queue at which the previous page ended.
    QueueLength(Option<u32>),
}

impl Default for SortBy {
    fn default() -> Self {
        Self::Pairs(Vec::new())
    }
}

/// One pair to sort by.
#[derive(Clone, Debug, Eq, PartialEq)]
struct SortPair {
    /// The name in the canonical form of a key.
    name: Box<[u8]>,
    is_descending: bool,
}

impl Order {
    /// Parses the text of a user.
    ///
    /// # Errors
    ///
    /// Fails if the text is not an order, or has more than `ORDER_NAMES_MAX` names or
    /// `SELECTOR_BYTES_MAX` bytes.
    pub fn parse(text: &str) -> Result<Self, SelectorError> {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(SelectorError::TooLong { len: text.len() });
        }
        // A name has no parenthesis, unless it is in quotes.
        let text = &match text.split_once('(') {
            Some((word, rest)) if !word.contains('"') => {
                format!("{}({rest}", word.to_ascii_lowercase())
            }
            Some(_) | None => text.into(),
        };
        let by = if let Some(seed) = text.strip_prefix("random(") {
            let seed = seed.strip_suffix(')').and_then(|seed| seed.parse().ok());
            let expected = "a number from 0 to 2^64 - 1, and )";
            SortBy::Random(seed.ok_or(syntax_error("random(".len(), expected))?)
        } else if let Some(seen) = text.strip_prefix("waiting(") {
            let seen = seen.strip_suffix(')').and_then(|seen| match seen {
                "" => Some(None),
                number => number.parse().ok().map(Some),
            });
            let expected = "), or a number and )";
            SortBy::QueueLength(seen.ok_or(syntax_error("waiting(".len(), expected))?)
        } else if let Some(last) = text.strip_prefix(ROUND_ROBIN) {
            parse_round_robin(last)?
        } else if text.is_empty() {
            SortBy::default()
        } else {
            SortBy::Pairs(parse_sort_pairs(text)?)
        };
        let text = text.as_str().into();
        Ok(Self { text, by })
    }

    /// Whether this is the order of keys.
    pub fn is_of_keys(&self) -> bool {
        self.text.is_empty()
    }

    /// Whether the longest queue comes first. The keys then only decide between equal lengths.
    pub const fn is_by_queue_length(&self) -> bool {
        matches!(self.by, SortBy::QueueLength(_))
    }

    /// The length of the queue at which the previous page ended, if this order depends on it.
    pub(crate) const fn cursor_queue_len(&self) -> Option<u32> {
        match self.by {
            SortBy::QueueLength(seen) => seen,
            SortBy::Pairs(_) | SortBy::Random(_) | SortBy::RoundRobin(_) => None,
        }
    }

    /// The same order after a lock whose queue had the length `waiting`.
    pub(crate) fn with_cursor_queue_len(&self, waiting: u64) -> Self {
        if !self.is_by_queue_length() {
            return self.clone();
        }
        let seen = u32::try_from(waiting).unwrap_or(u32::MAX);
        Self {
            text: format!("waiting({seen})").into(),
            by: SortBy::QueueLength(Some(seen)),
        }
    }

    /// Bytes that sort as the lock does in this order. They do not depend on its zone.
    pub fn sort_key_of(&self, lock: &super::LockView) -> Vec<u8> {
        let mut sort_key = Vec::new();
        let waiting = u32::try_from(lock.waiting).unwrap_or(u32::MAX);
        let waiting = if self.is_by_queue_length() {
            waiting
        } else {
            0
        };
        self.write_sort_key(lock.key.as_bytes(), waiting, &mut sort_key);
        sort_key
    }

    /// How often [`Self::write_sort_key`] reads a key.
    pub(super) fn key_pass_count(&self) -> usize {
        match &self.by {
            SortBy::Pairs(names) => 1 + 2 * names.len(),
            SortBy::Random(_) | SortBy::RoundRobin(_) | SortBy::QueueLength(_) => 2,
        }
    }

    /// Appends bytes that sort in this order, for a key whose queue has the length `waiting`. Those
    /// of one key are never the beginning of those of another, so more may follow.
    pub(super) fn write_sort_key(&self, key: &[u8], waiting: u32, sort_key: &mut Vec<u8>) {
        match &self.by {
            SortBy::Pairs(names) => names
                .iter()
                .for_each(|name| name.write_sort_key(key, sort_key)),
            SortBy::Random(seed) => sort_key.extend(hash64_seeded(*seed, key).to_be_bytes()),
            SortBy::RoundRobin(last) => sort_key.push((key <= last.as_bytes()).into()),
            SortBy::QueueLength(_) => sort_key.extend((!waiting).to_be_bytes()),
        }
        sort_key.extend_from_slice(key);
        sort_key.extend(END);
    }
}

impl SortPair {
    fn write_sort_key(&self, key: &[u8], sort_key: &mut Vec<u8>) {
        let Some(pair) = RawPair::find(key, &self.name) else {
            return sort_key.push(1);
        };
        sort_key.push(0);
        let first = sort_key.len();
        sort_key.push(pair.tag);
        sort_key.extend_from_slice(pair.value);
        sort_key.extend(END);
        if self.is_descending {
            sort_key
                .iter_mut()
                .skip(first)
                .for_each(|byte| *byte = !*byte);
        }
    }
}

/// Parses what follows [`ROUND_ROBIN`].
fn parse_round_robin(rest: &str) -> Result<SortBy, SelectorError> {
    let offset = ROUND_ROBIN.len();
    match rest.strip_suffix(')') {
        None => Err(syntax_error(offset + rest.len(), ")")),
        Some("") => Ok(SortBy::default()),
        Some(last) => Key::from_text(last)
            .map(SortBy::RoundRobin)
            .map_err(|error| SelectorError::Key { offset, why: error }),
    }
}

fn parse_sort_pairs(text: &str) -> Result<Vec<SortPair>, SelectorError> {
    let mut reader = KeyTextReader::new(text);
    let mut names = Vec::new();
    loop {
        reader.skip_spaces();
        let offset = reader.offset();
        let is_descending = reader.skip_if_next("-");
        let name = parse::parse_name(&mut reader)?;
        if names.len() == ORDER_NAMES_MAX {
            return Err(SelectorError::TooManyNames { offset });
        }
        names.push(SortPair {
            name: escape_name(&name).into(),
            is_descending,
        });
        reader.skip_spaces();
        if reader.rest().is_empty() {
            return Ok(names);
        }
        if !reader.skip_if_next(",") {
            return Err(syntax_error(reader.offset(), ", or the end"));
        }
    }
}

const fn syntax_error(offset: usize, expected: &'static str) -> SelectorError {
    SelectorError::Text { offset, expected }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests;
