//! The format of a command in the log.
//!
//! ```text
//! command = zone  principal  client  id  number  body
//! client  = 0 | 1 request-id | 2 session seq done-through
//! id      = node  boot  seq
//! ```
//! The body is a byte string. Its number tells which values it has, as `protocol/schema.rs` and the table
//! `formats!` list them. `field` has the encoding of each kind of value. Released formats never change:
//! `protocol/log_codec/tests.rs` holds golden bytes. A command that needs more values gets a further row.

use super::command::{
    Command, CommandId, Configure, Convert, Force, Kill, Operation, RetryIdentity,
    UndeliveredGrant, Validity, Write,
};
use super::key::KeyError;
use super::lock_set::PartsError;
use super::schema::schema;
use crate::base::ids::{Fence, ZoneId};
use alloc::vec::Vec;
use bytes::Bytes;
use field::{FieldReader, LogField};

mod encoder;
mod field;
mod leader_start;
mod level_notice;
mod lock_claim;
mod time_notice;

pub use encoder::{Encoder, encode};
pub(crate) use leader_start::decode_raw_leader_start;
pub use leader_start::{decode_leader_start, encode_leader_start};
pub use level_notice::{LevelNotice, decode_level_notice, encode_level_notice};
pub use time_notice::{decode_time_notice, encode_time_notice};

/// Why bytes are not a valid command.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum CodecError {
    /// The header cannot be decoded, so the server to answer is unknown.
    #[error("the header of the command cannot be read")]
    Header,
    /// Bytes follow the end of the command.
    #[error("{extra} bytes after the end of the command")]
    Trailing {
        /// The number of extra bytes.
        extra: usize,
    },
    /// This version does not know the command's number.
    #[error("command number {number} does not exist")]
    Number {
        /// The unknown number.
        number: u16,
    },
    /// The body does not have the format of its number.
    #[error("the body of command {number} cannot be read")]
    Body {
        /// The number of the command.
        number: u16,
    },
    /// A key is not valid.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The keys do not form a valid claim.
    #[error(transparent)]
    Parts(#[from] PartsError),
    /// A value is out of bounds, as [`Command::check`] found.
    #[error("{0}")]
    Invalid(&'static str),
}

impl CodecError {
    /// The text for a refusal.
    pub const fn message(&self) -> &'static str {
        match self {
            Self::Header => "the header cannot be read",
            Self::Trailing { .. } => "there are bytes after its end",
            Self::Number { .. } => "its number does not exist",
            Self::Body { .. } => "its body cannot be read",
            Self::Key(_) => "its key is not canonical",
            Self::Parts(PartsError::Empty) => "it claims no lock",
            Self::Parts(PartsError::Twice) => "it claims a lock twice",
            Self::Parts(PartsError::TooMany { .. }) => "it claims too many locks",
            Self::Parts(PartsError::TooLong { .. }) => {
                "the names of its locks are too long in total"
            }
            Self::Invalid(reason) => reason,
        }
    }
}

const RELEASE: u16 = 2;
const RELEASE_ALL: u16 = 13;
const RENEW: u16 = 3;
const KEEP_ALIVE: u16 = 7;
const CONFIGURE: u16 = 9;
/// An envelope around any other command that limits when it may take effect.
const VALID: u16 = 26;
/// The same envelope for a command of a user, with the configuration that allowed it.
const CHECKED: u16 = 29;
/// The same envelope for a renewal that names its predecessor.
const FOLLOWING: u16 = 38;
/// The same envelope for the kill of a session, with the fence up to which it was checked.
const CHECKED_UP_TO: u16 = 39;
const ENVELOPES: [u16; 4] = [VALID, CHECKED, FOLLOWING, CHECKED_UP_TO];

/// Defines how operations are encoded and decoded. Each row has the number of a format, the
/// operations that it is for, and their values in the order of the body. The operations are a
/// pattern when they are encoded, and an expression when they are decoded.
///
/// Number 1 is taken: the first release reads it as a claim, in a form that no release writes.
macro_rules! formats {
    ($({ $([$($number:tt)?] $operation:ident $shape:tt = $fields:tt;)+ })+) => {
        /// Encodes an operation, and returns the number of its format.
        pub(crate) fn encode_body(operation: &Operation, to: &mut Vec<u8>) -> u16 {
            match operation {
                $($($(Operation::$operation $shape => {
                    values!(put to $fields);
                    $number
                })?)+)+
                Operation::Acquire(acquire) => lock_claim::write_claim(acquire, to),
            }
        }

        fn decode_body(number: u16, from: &mut FieldReader<'_>) -> Result<Operation, CodecError> {
            Ok(match number {
                $($($($number => {
                    values!(take from $fields);
                    Operation::$operation $shape
                })?)+)+
                _ => Operation::Acquire(lock_claim::read_claim(number, from)?),
            })
        }
    };
}

macro_rules! values {
    (put $to:ident ($($field:ident)+)) => { $($field.write_to($to);)+ };
    (take $from:ident ($($field:ident)+)) => { $(let $field = LogField::read_from($from)?;)+ };
}

schema! { log [formats!] {{
    [RELEASE] Release { key, fence, all: false } = (key fence);
    [RELEASE_ALL] Release { key, fence, all: true } = (key fence);
    [14] Convert(Convert { fence, parts, wait_ms }) = (fence parts wait_ms);
    [5] Confirm { ticket } = (ticket);
    [49] ExtendOffer { ticket } = (ticket);
    [42] ExpireOffer { ticket, until } = (ticket until);
    [27] CallerLeft { ticket, last, returns } = (ticket last returns);
    [28] Unheard(UndeliveredGrant { fence, session, request }) = (fence session request);
    [6] OpenSession { ttl_ms, identifier, threads: false, grace_ms: None } = (ttl_ms identifier);
    [30] OpenSession { ttl_ms, identifier, threads: true, grace_ms: None } = (ttl_ms identifier);
    [23] OpenSession { ttl_ms, identifier, threads, grace_ms: Some(grace_ms) }
        = (ttl_ms identifier threads grace_ms);
    [24] Detach { session } = (session);
    [21] Write(Write { key, fence, expect, value, labels, taints })
        = (key fence expect value labels taints);
    [40] ReportFailure { key, fence, exit_status, reason } = (key fence exit_status reason);
    [15] Force(Force { key, fence, after_ms: None, cause }) = (key fence cause);
    [18] Force(Force { key, fence, after_ms: Some(after_ms), cause }) = (key fence cause after_ms);
    [16] Kill(Kill { session, cause }) = (session cause);
    [CONFIGURE] Configure(Configure { expect, by, change }) = (expect by change);
}}}

/// A command whose body is not decoded.
#[derive(Clone, Debug)]
pub struct CommandHeader<'a> {
    /// The tenant.
    pub zone: ZoneId,
    /// The authenticated user.
    principal: &'a [u8],
    /// How the log recognizes a retry of the request.
    pub client: RetryIdentity,
    /// The identifier of the command, with the server that took the request.
    pub command_id: CommandId,
    /// When the command may take effect.
    pub validity: Validity,
    number: u16,
    body: FieldReader<'a>,
}

/// Decodes a command and checks every limit. The result shares the bytes of `command`, so data that
/// is kept for long must be copied.
pub fn decode(command: &Bytes) -> Result<Command, CodecError> {
    decode_header(command)?.decode()
}

/// Decodes only the header, which is enough to know the server that waits for an answer.
pub fn decode_header(command: &Bytes) -> Result<CommandHeader<'_>, CodecError> {
    decode_header_in_entry(command, command)
}

/// Like [`decode_header`], for a command that is a part of `entry`.
pub(crate) fn decode_header_in_entry<'a>(
    entry: &'a Bytes,
    command: &'a [u8],
) -> Result<CommandHeader<'a>, CodecError> {
    let from = &mut FieldReader::new(entry, command);
    let zone = LogField::read_from(from)?;
    let principal = from.read_bytes()?;
    let client = LogField::read_from(from)?;
    let command_id = LogField::read_from(from)?;
    let number = u16::read_from(from)?;
    let body = from.read_nested()?;
    from.expect_end()?;
    let (validity, number, body) = if ENVELOPES.contains(&number)
        && let Ok((validity, number, body)) = decode_validity(number, body)
        && !ENVELOPES.contains(&number)
    {
        (validity, number, body)
    } else {
        (Validity::ALWAYS, number, body)
    };
    Ok(CommandHeader {
        zone,
        principal,
        client,
        command_id,
        validity,
        number,
        body: body.with_format(number),
    })
}

fn decode_validity(
    number: u16,
    mut from: FieldReader<'_>,
) -> Result<(Validity, u16, FieldReader<'_>), CodecError> {
    let validity = Validity {
        until: LogField::read_from(&mut from)?,
        follows: LogField::read_from(&mut from)?,
        renewal: (number == FOLLOWING)
            .then(|| LogField::read_from(&mut from))
            .transpose()?,
        checked_config: match number {
            FOLLOWING | CHECKED_UP_TO => LogField::read_from(&mut from)?,
            CHECKED => Some(LogField::read_from(&mut from)?),
            _ => None,
        },
        checked_fence: (number == CHECKED_UP_TO)
            .then(|| LogField::read_from(&mut from))
            .transpose()?,
    };
    let command = (
        validity,
        LogField::read_from(&mut from)?,
        from.read_nested()?,
    );
    from.expect_end()?;
    Ok(command)
}

impl CommandHeader<'_> {
    /// Decodes the body and checks every limit.
    pub fn decode(&self) -> Result<Command, CodecError> {
        let mut from = self.body;
        let operation = decode_body(self.number, &mut from)?;
        from.expect_end()?;
        let command = Command {
            zone: self.zone,
            principal: from.shared_slice(self.principal),
            client: self.client,
            command_id: self.command_id,
            validity: self.validity,
            operation,
        };
        command.check().map_err(CodecError::Invalid)?;
        Ok(command)
    }

    /// How many locks the command claims, if it is a claim. The body is not checked.
    pub(crate) fn claimed_key_count(&self) -> Option<u64> {
        lock_claim::read_lock_count(self.number, self.body)
    }

    /// The grant that the command releases, if it is a release. The body is not checked.
    pub(crate) fn released_fence(&self) -> Option<Fence> {
        let mut from = matches!(self.number, RELEASE | RELEASE_ALL).then_some(self.body)?;
        from.read_bytes()
            .and_then(|_key| Fence::read_from(&mut from))
            .ok()
    }

    /// Whether the command changes the shared configuration. It then concerns no lock.
    pub const fn is_configure(&self) -> bool {
        self.number == CONFIGURE
    }

    /// Whether the command is a renewal or a keep-alive. An entry applies these before all others
    /// (rule 22).
    pub const fn is_renewal(&self) -> bool {
        matches!(self.number, RENEW | KEEP_ALIVE)
    }
}

#[cfg(test)]
pub(crate) mod tests;
