//! The native protocol: a stream of commands between a client and a server.
//!
//! A command is a 16-bit number, big-endian. Its top bits tell the parameter that follows, so a
//! reader can skip a command that it does not know:
//! ```text
//! 0 000  1-byte integer      0 100  16 bytes      1 000  string, 1-byte length
//! 0 001  2-byte integer      0 101  32 bytes      1 001  string, 2-byte length
//! 0 010  4-byte integer      0 110  64 bytes      1 010  string, 4-byte length
//! 0 011  8-byte integer      0 111  nothing       1 011  string, 8-byte length
//!                                                 1 1xx  nothing
//! ```
//! So a new register breaks no older reader. A command with a parameter sets a register. A command
//! without one executes with the registers that are set. [`ServerConnection`] is the server's half of a
//! connection, and [`ClientConnection`] the client's.

use bytes::BufMut;

pub mod opcodes;

#[macro_use]
mod fields;

mod answers;
mod client_connection;
mod client_login;
mod forwarding;
mod limits_and_queues;
mod lock_claim;
mod lock_events;
mod lock_metadata;
mod lock_views;
mod member_lists;
mod requests;
mod server_connection;
mod session_access;
mod session_contents;
mod stream_registers;

pub use client_connection::{
    AnswerError, ClientConnection, Explained, ReadPoint, Rejection, Response, ServerMessage,
    ServerRow,
};
pub use forwarding::{CommandRelay, Handover, read_forwarded_for};
pub use member_lists::MemberList;
pub use server_connection::{IncomingRequest, ServerConnection};
pub use stream_registers::RegisterError;

/// The version of this protocol.
pub const VERSION: u16 = 1;
/// The number of streams of one connection.
pub const STREAMS_MAX: u32 = 64;
/// The most requests of one connection that wait for their answers. More are refused as `busy`.
pub const REQUESTS_MAX: usize = 4096;
/// The most sessions that one connection may prove.
pub const SESSIONS_MAX: usize = 64;
/// The maximum size of an answer that a client reads.
pub const ANSWER_BYTES_MAX: usize = 16 << 20;

/// Why a stream of commands cannot be read any further. The server reports it and closes the
/// connection.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum StreamError {
    /// A string is longer than its command allows. This is found before memory is allocated for it.
    #[error("command {command:#06x} has a string of {found} bytes; at most {max} are allowed")]
    TooLong {
        /// The number of the command.
        command: u16,
        /// The length that the string states.
        found: u64,
        /// The longest allowed string.
        max: usize,
    },
    /// The number of a stream is too high.
    #[error("stream {found}; a connection has the streams 0 to 63")]
    BadStream {
        /// The number that was read.
        found: u32,
    },
}

/// The parameter of a command.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Param<'a> {
    /// An integer of 1, 2, 4 or 8 bytes.
    Int(u64),
    /// 16, 32 or 64 bytes.
    Fixed(&'a [u8]),
    /// A string.
    Text(&'a [u8]),
    /// No parameter: the command executes.
    Nothing,
}

/// A command of the stream.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Command<'a> {
    /// The command's number.
    pub number: u16,
    /// The command's parameter.
    pub param: Param<'a>,
}

/// Reads the command at the front of `bytes`, and returns it with its length. `None` if it is not
/// complete.
pub fn parse_next_command(bytes: &[u8]) -> Result<Option<(Command<'_>, usize)>, StreamError> {
    let Some((number, rest)) = bytes.split_first_chunk::<2>() else {
        return Ok(None);
    };
    let number = u16::from_be_bytes(*number);
    let class = number >> 12;
    let head = rest.get(..1 << class);
    let param = match class {
        0..=3 => head.map(|digits| (Param::Int(read_uint(digits)), digits.len())),
        4..=6 => head.map(|fixed| (Param::Fixed(fixed), fixed.len())),
        8..=11 => parse_text_param(number, rest)?,
        _ => Some((Param::Nothing, 0)),
    };
    Ok(param.map(|(param, len)| (Command { number, param }, 2 + len)))
}

/// Reads the string of `command`, and returns it with its size in the stream.
fn parse_text_param(command: u16, rest: &[u8]) -> Result<Option<(Param<'_>, usize)>, StreamError> {
    let width = 1_usize << ((command >> 12) & 3);
    let Some((digits, rest)) = rest.split_at_checked(width) else {
        return Ok(None);
    };
    let found = read_uint(digits);
    let max = opcodes::text_bytes_max(command);
    let len = usize::try_from(found).ok().filter(|len| *len <= max);
    let len = len.ok_or(StreamError::TooLong {
        command,
        found,
        max,
    })?;
    Ok(rest.get(..len).map(|text| (Param::Text(text), width + len)))
}

/// Reads an integer of at most eight bytes, big-endian.
fn read_uint(digits: &[u8]) -> u64 {
    let shift = |value: u64, digit: &u8| (value << 8) | u64::from(*digit);
    digits.iter().fold(0, shift)
}

/// Writes a command with an integer, whose width the command's number tells.
fn put_int<B: BufMut>(out: &mut B, number: u16, value: u64) {
    let width = 1_usize << (number >> 12);
    assert!(number >> 12 < 4, "the command has an integer");
    let fits = width == 8 || value >> (8 * width) == 0;
    assert!(fits, "the integer fits the command");
    // One call of `put_slice` costs more than building its bytes.
    let command = u128::from(number) << 112 | u128::from(value) << (112 - 8 * width);
    out.put_slice(command.to_be_bytes().split_at(2 + width).0);
}

/// Writes a command with the integer 1 if `flag` is set, and nothing otherwise.
fn put_flag<B: BufMut>(out: &mut B, number: u16, flag: bool) {
    if flag {
        put_int(out, number, 1);
    }
}

/// Writes a command with 16, 32 or 64 bytes.
fn put_fixed<B: BufMut>(out: &mut B, number: u16, bytes: &[u8]) {
    let width = 1_usize << (number >> 12);
    assert!(
        bytes.len() == width,
        "the bytes are as many as the command has"
    );
    out.put_u16(number);
    out.put_slice(bytes);
}

/// Writes a command with a string.
fn put_text<B: BufMut>(out: &mut B, number: u16, text: &[u8]) {
    assert!(number & 0xc000 == 0x8000, "the command has a string");
    assert!(
        text.len() <= opcodes::text_bytes_max(number),
        "the string is in its cap"
    );
    out.put_u16(number);
    let len = u64::try_from(text.len()).unwrap_or(u64::MAX);
    out.put_uint(len, 1_usize << ((number >> 12) & 3));
    out.put_slice(text);
}

/// Writes a command that executes.
fn put_execute<B: BufMut>(out: &mut B, number: u16) {
    let class = number >> 12;
    assert!(class == 7 || class >= 12, "the command has no parameter");
    out.put_u16(number);
}

/// The beginning of `text` that fits the command's string.
fn truncate_text(number: u16, text: &[u8]) -> &[u8] {
    text.get(..opcodes::text_bytes_max(number)).unwrap_or(text)
}

#[cfg(test)]
mod tests;
