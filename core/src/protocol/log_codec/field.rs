//! The values in commands, in postcard's encoding: integers are varints, and a byte string begins
//! with its length.

use super::CodecError;
use crate::base::ids::{
    Boot, ChangeId, Fence, ItemId, NodeId, RequestId, RequestSeq, SessionId, TicketId, Version,
    ZoneId,
};
use crate::base::time::ClusterTime;
use crate::config::Change;
use crate::protocol::command::{Cause, CommandId, Lifetime, Mode, RetryIdentity};
use crate::protocol::key::Key;
use crate::protocol::len_to_u64;
use crate::protocol::limit_group_pattern::Group;
use crate::protocol::lock_set::{LockSet, Part};
use crate::protocol::pool::Pool;
use crate::protocol::selector::Selector;
use crate::protocol::tag_edit::TagEdit;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Bytes from which the values of a command are taken one after the other.
#[derive(Clone, Copy, Debug)]
pub(super) struct FieldReader<'a> {
    /// The buffer that byte strings share.
    buffer: &'a Bytes,
    rest: &'a [u8],
    /// The number of the body's format. `None` in a header.
    format: Option<u16>,
}

impl<'a> FieldReader<'a> {
    /// The values in `part`, which lies in `whole`.
    pub(super) const fn new(whole: &'a Bytes, part: &'a [u8]) -> Self {
        let rest = part;
        let format = None;
        Self {
            buffer: whole,
            rest,
            format,
        }
    }

    /// The same bytes, as the body of a command with this number.
    pub(super) const fn with_format(self, number: u16) -> Self {
        let format = Some(number);
        Self { format, ..self }
    }

    /// The error for bytes that are no such value.
    fn invalid_field_error(&self) -> CodecError {
        let of_body = |number| CodecError::Body { number };
        self.format.map_or(CodecError::Header, of_body)
    }

    /// Checks that nothing follows the last value.
    pub(super) const fn expect_end(&self) -> Result<(), CodecError> {
        match self.rest.len() {
            0 => Ok(()),
            extra => Err(CodecError::Trailing { extra }),
        }
    }

    /// Takes a byte string that consists of values itself.
    pub(super) fn read_nested(&mut self) -> Result<Self, CodecError> {
        let rest = self.read_bytes()?;
        Ok(Self { rest, ..*self })
    }

    /// Takes a byte string.
    pub(super) fn read_bytes(&mut self) -> Result<&'a [u8], CodecError> {
        self.read()
    }

    /// A byte string of this source that keeps its buffer alive.
    pub(super) fn shared_slice(&self, bytes: &[u8]) -> Bytes {
        self.buffer.slice_ref(bytes)
    }

    fn read<T: Deserialize<'a>>(&mut self) -> Result<T, CodecError> {
        let read = postcard::take_from_bytes(self.rest);
        let (value, rest) = read.map_err(|_| self.invalid_field_error())?;
        self.rest = rest;
        Ok(value)
    }
}

/// A value of a command in the log.
pub(super) trait LogField: Sized {
    fn write_to(&self, to: &mut Vec<u8>);

    /// Takes the next value. Byte strings share the bytes of the command.
    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError>;
}

fn write_postcard<T: Serialize + ?Sized>(value: &T, to: &mut Vec<u8>) {
    let written = postcard::to_extend(value, to);
    assert!(written.is_ok(), "all of these values have an encoding");
}

/// Appends a length.
pub(super) fn write_count(count: usize, to: &mut Vec<u8>) {
    len_to_u64(count).write_to(to);
}

/// Appends a byte string.
pub(super) fn write_bytes(bytes: &[u8], to: &mut Vec<u8>) {
    write_count(bytes.len(), to);
    to.extend_from_slice(bytes);
}

macro_rules! plain {
    ($($type:ty)*) => {
        $(impl LogField for $type {
            fn write_to(&self, to: &mut Vec<u8>) {
                write_postcard(self, to);
            }

            fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
                from.read()
            }
        })*
    };
}

plain!(bool u8 i32 String Mode Lifetime Change);

/// Most values are integers. They are written directly, since serde would move the buffer for each.
macro_rules! varints {
    ($($type:ty)*) => {
        $(impl LogField for $type {
            fn write_to(&self, to: &mut Vec<u8>) {
                let mut rest = *self;
                while rest >= 0x80 {
                    to.push(rest.to_le_bytes()[0] | 0x80);
                    rest >>= 7;
                }
                to.push(rest.to_le_bytes()[0]);
            }

            fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
                from.read()
            }
        })*
    };
}

varints!(u16 u32 u64 u128);

/// Identifiers are stored as their numbers. Their ranges are checked where they are used.
macro_rules! ids {
    ($($type:ident)*) => {
        $(impl LogField for $type {
            fn write_to(&self, to: &mut Vec<u8>) {
                self.get().write_to(to);
            }

            fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
                LogField::read_from(from).map(Self::new)
            }
        })*
    };
}

ids!(Boot ChangeId Fence ItemId NodeId RequestId RequestSeq SessionId TicketId Version ZoneId);

/// A struct is stored as its fields, in this order.
macro_rules! structs {
    ($($type:ident { $($field:ident),* })*) => {
        $(impl LogField for $type {
            fn write_to(&self, to: &mut Vec<u8>) {
                $(self.$field.write_to(to);)*
            }

            fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
                $(let $field = LogField::read_from(from)?;)*
                Ok(Self { $($field),* })
            }
        })*
    };
}

structs! {
    Cause { by, reason }
    Part { key, mode }
    Pool { prefix, selector, labels }
    TagEdit { key, is_of_taints, set, removed }
    CommandId { node, boot, seq }
}

impl LogField for ClusterTime {
    fn write_to(&self, to: &mut Vec<u8>) {
        self.as_nanos().write_to(to);
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        u64::read_from(from).map(Self::from_nanos)
    }
}

impl LogField for Bytes {
    fn write_to(&self, to: &mut Vec<u8>) {
        write_bytes(self, to);
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        from.read_bytes().map(|bytes| from.shared_slice(bytes))
    }
}

impl LogField for Key {
    fn write_to(&self, to: &mut Vec<u8>) {
        write_bytes(self.as_bytes(), to);
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Ok(Self::parse(LogField::read_from(from)?)?)
    }
}

impl LogField for Group {
    fn write_to(&self, to: &mut Vec<u8>) {
        self.as_key().write_to(to);
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Key::read_from(from).map(Self::from_key)
    }
}

impl LogField for Tags {
    fn write_to(&self, to: &mut Vec<u8>) {
        write_bytes(self.as_bytes(), to);
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Ok(Self::parse(LogField::read_from(from)?)?)
    }
}

impl LogField for Selector {
    fn write_to(&self, to: &mut Vec<u8>) {
        write_bytes(self.as_str().as_bytes(), to);
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Self::parse_exact(from.read()?).map_err(|_| from.invalid_field_error())
    }
}

impl<T: LogField> LogField for Box<T> {
    fn write_to(&self, to: &mut Vec<u8>) {
        T::write_to(self, to);
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        T::read_from(from).map(Self::new)
    }
}

impl<T: LogField> LogField for Option<T> {
    fn write_to(&self, to: &mut Vec<u8>) {
        self.is_some().write_to(to);
        if let Some(value) = self {
            value.write_to(to);
        }
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        let is_some = bool::read_from(from)?;
        is_some.then(|| T::read_from(from)).transpose()
    }
}

impl LogField for LockSet {
    fn write_to(&self, to: &mut Vec<u8>) {
        write_count(self.count(), to);
        self.iter().for_each(|part| part.write_to(to));
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        let count = u64::read_from(from)?;
        if count == 1 {
            return Ok(Self::one(Key::read_from(from)?, Mode::read_from(from)?));
        }
        // A part has several bytes, so the length of the command limits their number.
        let parts = (0..count).map(|_| Part::read_from(from));
        Ok(Self::new(parts.collect::<Result<_, _>>()?)?)
    }
}

impl LogField for RetryIdentity {
    fn write_to(&self, to: &mut Vec<u8>) {
        match self {
            Self::None => 0_u8.write_to(to),
            Self::Key(id) => {
                1_u8.write_to(to);
                id.write_to(to);
            }
            Self::Session {
                id,
                seq,
                done_through,
            } => {
                2_u8.write_to(to);
                id.write_to(to);
                seq.write_to(to);
                done_through.write_to(to);
            }
        }
    }

    fn read_from(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Ok(match u8::read_from(from)? {
            0 => Self::None,
            1 => Self::Key(LogField::read_from(from)?),
            2 => Self::Session {
                id: LogField::read_from(from)?,
                seq: LogField::read_from(from)?,
                done_through: LogField::read_from(from)?,
            },
            _ => return Err(from.invalid_field_error()),
        })
    }
}
