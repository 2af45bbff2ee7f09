//! Reads and writes numbers and strings, little endian. The reader checks everything: an error says
//! at which byte it expected what. It copies only bytes that exist.

use crate::base::collections::record_table::Ref;
use crate::base::ids::{Boot, NodeId};
use crate::base::time::ClusterTime;
use crate::machine::len_to_u64;
use crate::protocol::command::CommandId;
use alloc::vec::Vec;

/// Why something could not be read.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) enum SnapshotReadError {
    /// The bytes end too early. More may follow.
    Truncated,
    Invalid {
        offset: usize,
        expected: &'static str,
        found: u64,
    },
    UnknownVersion {
        found: u16,
    },
}

pub(in crate::machine) type ReadResult<T> = Result<T, SnapshotReadError>;

/// Defines a method of the writer and of the reader for each type of number, with the type's name.
macro_rules! numbers {
    ($($type:ident)+) => {$(
        impl StateWriter<'_> {
            pub(super) fn $type(&mut self, number: $type) {
                self.0.extend_from_slice(&number.to_le_bytes());
            }
        }

        impl StateReader<'_> {
            pub(super) fn $type(&mut self) -> ReadResult<$type> {
                self.array().map($type::from_le_bytes)
            }
        }
    )+};
}

numbers!(u8 u16 u32 u64 u128);

/// Appends to a buffer.
#[derive(Debug)]
pub(in crate::machine) struct StateWriter<'a>(pub(super) &'a mut Vec<u8>);

impl StateWriter<'_> {
    pub(super) fn bool(&mut self, yes: bool) {
        self.u8(u8::from(yes));
    }

    pub(super) fn optional_u64(&mut self, number: Option<u64>) {
        self.bool(number.is_some());
        self.u64(number.unwrap_or_default());
    }

    pub(super) fn stamp(&mut self, stamp: ClusterTime) {
        self.u64(stamp.as_nanos());
    }

    pub(super) fn command_id(&mut self, id: CommandId) {
        self.u64(id.node.get());
        self.u64(id.boot.get());
        self.u64(id.seq);
    }

    pub(super) fn list_len(&mut self, count: usize) {
        let Ok(count) = u32::try_from(count) else {
            panic!("a table holds fewer than 2^32 records: its limits say so");
        };
        self.u32(count);
    }

    pub(super) fn record_ref<T>(&mut self, at: Ref<T>) {
        self.u32(at.raw());
    }

    pub(super) fn optional_ref<T>(&mut self, at: Option<Ref<T>>) {
        self.u32(at.map_or(0, Ref::raw));
    }

    /// Writes a string that its limits keep below 256 bytes.
    pub(super) fn short_string(&mut self, bytes: &[u8]) {
        let Ok(len) = u8::try_from(bytes.len()) else {
            panic!("names of holders are shorter than 256 bytes");
        };
        self.u8(len);
        self.0.extend_from_slice(bytes);
    }

    /// Writes a string that its limits keep below 4 GiB.
    pub(super) fn long_string(&mut self, bytes: &[u8]) {
        self.list_len(bytes.len());
        self.0.extend_from_slice(bytes);
    }

    /// Writes a string that its limits keep below 64 KiB.
    pub(super) fn string(&mut self, bytes: &[u8]) {
        let Ok(len) = u16::try_from(bytes.len()) else {
            panic!("keys and identifiers are shorter than 64 KiB");
        };
        self.u16(len);
        self.0.extend_from_slice(bytes);
    }
}

/// Reads from the front of a slice.
#[derive(Debug)]
pub(in crate::machine) struct StateReader<'a> {
    bytes: &'a [u8],
    offset: usize,
    /// The version of the content; zero until it has been read.
    pub(super) version: u16,
}

impl<'a> StateReader<'a> {
    pub(super) const fn new(bytes: &'a [u8], version: u16) -> Self {
        Self {
            bytes,
            offset: 0,
            version,
        }
    }

    /// The number of bytes that were read.
    pub(super) const fn offset(&self) -> usize {
        self.offset
    }

    /// The number of bytes that are left.
    pub(super) const fn remaining(&self) -> usize {
        self.bytes.len() - self.offset
    }

    /// Goes back to the position `at`.
    pub(super) fn rewind_to(&mut self, at: usize) {
        assert!(at <= self.offset, "only what was taken is given back");
        self.offset = at;
    }

    /// Skips the byte that announces an optional field, and returns whether it was there. Snapshots have
    /// that field from the version `since` on.
    pub(super) fn skip_marker(&mut self, marker: u8, since: u16) -> ReadResult<bool> {
        let next = self
            .bytes
            .get(self.offset)
            .ok_or(SnapshotReadError::Truncated)?;
        let is_present = *next == marker && self.version >= since;
        self.offset += usize::from(is_present);
        Ok(is_present)
    }

    /// Reads a field that is present only after its marker, in snapshots from the version `since` on.
    pub(super) fn optional<T>(
        &mut self,
        marker: u8,
        since: u16,
        read: impl FnOnce(&mut Self) -> ReadResult<T>,
    ) -> ReadResult<Option<T>> {
        let is_present = self.skip_marker(marker, since)?;
        is_present.then(|| read(self)).transpose()
    }

    /// Skips the next string if it is empty, and returns whether it was.
    pub(super) fn skip_empty_string(&mut self) -> bool {
        let rest = self.bytes.get(self.offset..).unwrap_or_default();
        rest.starts_with(&[0, 0]) && self.u16().is_ok()
    }

    pub(super) const fn skip_rest(&mut self) {
        self.offset = self.bytes.len();
    }

    /// Reports that the last `len` bytes are not valid.
    pub(super) fn invalid_value_error<T>(
        &self,
        len: usize,
        expected: &'static str,
        found: u64,
    ) -> ReadResult<T> {
        let at = self.offset.saturating_sub(len);
        Err(SnapshotReadError::Invalid {
            offset: at,
            expected,
            found,
        })
    }

    fn slice(&mut self, len: usize) -> ReadResult<&'a [u8]> {
        let rest = self.bytes.get(self.offset..).unwrap_or_default();
        let taken = rest.get(..len).ok_or(SnapshotReadError::Truncated)?;
        self.offset += len;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> ReadResult<[u8; N]> {
        let taken = self.slice(N)?;
        taken.try_into().map_err(|_| SnapshotReadError::Truncated)
    }

    pub(super) fn bool(&mut self) -> ReadResult<bool> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            other => self.invalid_value_error(1, "0 or 1", other.into()),
        }
    }

    pub(super) fn optional_u64(&mut self) -> ReadResult<Option<u64>> {
        let is_some = self.bool()?;
        let number = self.u64()?;
        if !is_some && number != 0 {
            return self.invalid_value_error(8, "zero, for there is none", number);
        }
        Ok(is_some.then_some(number))
    }

    pub(super) fn stamp(&mut self) -> ReadResult<ClusterTime> {
        self.u64().map(ClusterTime::from_nanos)
    }

    pub(super) fn command_id(&mut self) -> ReadResult<CommandId> {
        let node = NodeId::new(self.u64()?);
        let boot = Boot::new(self.u64()?);
        self.u64().map(|seq| CommandId { node, boot, seq })
    }

    /// Reads a counter, which never reaches 2^63.
    pub(super) fn counter(&mut self) -> ReadResult<u64> {
        let number = self.u64()?;
        if number >> 63 == 0 {
            Ok(number)
        } else {
            self.invalid_value_error(8, "a counter below 2^63", number)
        }
    }

    /// Reads the number of items in a list that has at most `max`.
    pub(super) fn list_len(&mut self, max: u64, expected: &'static str) -> ReadResult<u32> {
        match self.u32()? {
            count if u64::from(count) <= max => Ok(count),
            count => self.invalid_value_error(4, expected, count.into()),
        }
    }

    /// Reads a byte, and returns the one of `all` that has it as its number.
    pub(super) fn enum_variant<T: Copy>(
        &mut self,
        all: &[T],
        number_of: fn(T) -> u8,
        expected: &'static str,
    ) -> ReadResult<T> {
        let number = self.u8()?;
        let found = all.iter().copied().find(|one| number_of(*one) == number);
        found.map_or_else(|| self.invalid_value_error(1, expected, number.into()), Ok)
    }

    pub(super) fn optional_ref<T>(&mut self) -> ReadResult<Option<Ref<T>>> {
        self.u32().map(Ref::from_raw)
    }

    pub(super) fn record_ref<T>(&mut self) -> ReadResult<Ref<T>> {
        match self.optional_ref()? {
            Some(at) => Ok(at),
            None => self.invalid_value_error(4, "the name of a record", 0),
        }
    }

    pub(super) fn short_string(&mut self, len_max: usize) -> ReadResult<&'a [u8]> {
        let len = self.u8()?;
        self.bounded_slice(len.into(), 1, len_max)
    }

    pub(super) fn string(&mut self, len_max: usize) -> ReadResult<&'a [u8]> {
        let len = self.u16()?;
        self.bounded_slice(len.into(), 2, len_max)
    }

    pub(super) fn long_string(&mut self, len_max: usize) -> ReadResult<&'a [u8]> {
        let len = self.u32()?;
        let len = usize::try_from(len).unwrap_or(usize::MAX);
        self.bounded_slice(len, 4, len_max)
    }

    fn bounded_slice(
        &mut self,
        len: usize,
        len_bytes: usize,
        len_max: usize,
    ) -> ReadResult<&'a [u8]> {
        if len > len_max {
            return self.invalid_value_error(
                len_bytes,
                "a length within its limit",
                len_to_u64(len),
            );
        }
        self.slice(len)
    }
}
