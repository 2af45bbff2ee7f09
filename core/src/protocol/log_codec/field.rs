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
use crate::protocol::limit_group::Group;
use crate::protocol::lock_set::{LockSet, Part};
use crate::protocol::tags::Tags;
use crate::protocol::u64_of;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Bytes from which the values of a command are taken one after the other.
#[derive(Clone, Copy, Debug)]
pub(super) struct FieldReader<'a> {
    /// The buffer that byte strings share.
    whole: &'a Bytes,
    rest: &'a [u8],
    /// The number of the body's format. `None` in a header.
    format: Option<u16>,
}

impl<'a> FieldReader<'a> {
    /// The values in `part`, which lies in `whole`.
    pub(super) const fn within(whole: &'a Bytes, part: &'a [u8]) -> Self {
        let (rest, format) = (part, None);
        Self {
            whole,
            rest,
            format,
        }
    }

    /// The same bytes, as the body of a command with this number.
    pub(super) const fn of_format(self, number: u16) -> Self {
        let format = Some(number);
        Self { format, ..self }
    }

    /// The error for bytes that are no such value.
    fn error(&self) -> CodecError {
        let of_body = |number| CodecError::Body { number };
        self.format.map_or(CodecError::Header, of_body)
    }

    /// Checks that nothing follows the last value.
    pub(super) const fn end(&self) -> Result<(), CodecError> {
        match self.rest.len() {
            0 => Ok(()),
            extra => Err(CodecError::Trailing { extra }),
        }
    }

    /// Takes a byte string that consists of values itself.
    pub(super) fn nested(&mut self) -> Result<Self, CodecError> {
        let rest = self.bytes()?;
        Ok(Self { rest, ..*self })
    }

    /// Takes a byte string.
    pub(super) fn bytes(&mut self) -> Result<&'a [u8], CodecError> {
        self.read()
    }

    /// A byte string of this source that keeps its buffer alive.
    pub(super) fn share(&self, bytes: &[u8]) -> Bytes {
        self.whole.slice_ref(bytes)
    }

    fn read<T: Deserialize<'a>>(&mut self) -> Result<T, CodecError> {
        let read = postcard::take_from_bytes(self.rest);
        let (value, rest) = read.map_err(|_| self.error())?;
        self.rest = rest;
        Ok(value)
    }
}

/// A value of a command in the log.
pub(super) trait LogField: Sized {
    fn put(&self, to: &mut Vec<u8>);

    /// Takes the next value. Byte strings share the bytes of the command.
    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError>;
}

fn put<T: Serialize + ?Sized>(value: &T, to: &mut Vec<u8>) {
    let Ok(longer) = postcard::to_extend(value, core::mem::take(to)) else {
        panic!("all of these values have an encoding");
    };
    *to = longer;
}

/// Appends a length.
pub(super) fn put_count(count: usize, to: &mut Vec<u8>) {
    u64_of(count).put(to);
}

/// Appends a byte string.
pub(super) fn put_bytes(bytes: &[u8], to: &mut Vec<u8>) {
    put_count(bytes.len(), to);
    to.extend_from_slice(bytes);
}

macro_rules! plain {
    ($($type:ty)*) => {
        $(impl LogField for $type {
            fn put(&self, to: &mut Vec<u8>) {
                put(self, to);
            }

            fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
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
            fn put(&self, to: &mut Vec<u8>) {
                let mut rest = *self;
                while rest >= 0x80 {
                    to.push(rest.to_le_bytes()[0] | 0x80);
                    rest >>= 7;
                }
                to.push(rest.to_le_bytes()[0]);
            }

            fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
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
            fn put(&self, to: &mut Vec<u8>) {
                self.get().put(to);
            }

            fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
                LogField::take(from).map(Self::new)
            }
        })*
    };
}

ids!(Boot ChangeId Fence ItemId NodeId RequestId RequestSeq SessionId TicketId Version ZoneId);

/// A struct is stored as its fields, in this order.
macro_rules! structs {
    ($($type:ident { $($field:ident),* })*) => {
        $(impl LogField for $type {
            fn put(&self, to: &mut Vec<u8>) {
                $(self.$field.put(to);)*
            }

            fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
                $(let $field = LogField::take(from)?;)*
                Ok(Self { $($field),* })
            }
        })*
    };
}

structs! {
    Cause { by, reason }
    Part { key, mode }
    CommandId { node, boot, seq }
}

impl LogField for ClusterTime {
    fn put(&self, to: &mut Vec<u8>) {
        self.as_nanos().put(to);
    }

    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        u64::take(from).map(Self::from_nanos)
    }
}

impl LogField for Bytes {
    fn put(&self, to: &mut Vec<u8>) {
        put_bytes(self, to);
    }

    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        from.bytes().map(|bytes| from.share(bytes))
    }
}

impl LogField for Key {
    fn put(&self, to: &mut Vec<u8>) {
        put_bytes(self.as_bytes(), to);
    }

    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Ok(Self::parse(LogField::take(from)?)?)
    }
}

impl LogField for Group {
    fn put(&self, to: &mut Vec<u8>) {
        self.as_key().put(to);
    }

    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Key::take(from).map(Self::from_key)
    }
}

impl LogField for Tags {
    fn put(&self, to: &mut Vec<u8>) {
        put_bytes(self.as_bytes(), to);
    }

    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Ok(Self::parse(LogField::take(from)?)?)
    }
}

impl<T: LogField> LogField for Option<T> {
    fn put(&self, to: &mut Vec<u8>) {
        self.is_some().put(to);
        if let Some(value) = self {
            value.put(to);
        }
    }

    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        let is_some = bool::take(from)?;
        is_some.then(|| T::take(from)).transpose()
    }
}

impl LogField for LockSet {
    fn put(&self, to: &mut Vec<u8>) {
        put_count(self.count(), to);
        self.iter().for_each(|part| part.put(to));
    }

    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        let count = u64::take(from)?;
        if count == 1 {
            return Ok(Self::one(Key::take(from)?, Mode::take(from)?));
        }
        // A part has several bytes, so the length of the command limits their number.
        let parts = (0..count).map(|_| Part::take(from));
        Ok(Self::new(parts.collect::<Result<_, _>>()?)?)
    }
}

impl LogField for RetryIdentity {
    fn put(&self, to: &mut Vec<u8>) {
        match self {
            Self::None => 0_u8.put(to),
            Self::Key(id) => {
                1_u8.put(to);
                id.put(to);
            }
            Self::Session {
                id,
                seq,
                done_through,
            } => {
                2_u8.put(to);
                id.put(to);
                seq.put(to);
                done_through.put(to);
            }
        }
    }

    fn take(from: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Ok(match u8::take(from)? {
            0 => Self::None,
            1 => Self::Key(LogField::take(from)?),
            2 => Self::Session {
                id: LogField::take(from)?,
                seq: LogField::take(from)?,
                done_through: LogField::take(from)?,
            },
            _ => return Err(from.error()),
        })
    }
}
