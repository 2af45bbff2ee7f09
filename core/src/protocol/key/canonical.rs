//! Writes and reads the canonical form of keys.

use super::reserved_pairs::{COUNT_NAME, is_standalone_name};
use super::{KeyError, PAIR_PREFIX, PATH_NAME, Value};
use crate::base::limits::{KEY_BYTES_MAX, KEY_PAIRS_MAX, NAME_BYTES_MAX, VALUE_BYTES_MAX};
use crate::base::lock_name_pairs::{BYTES, RawPair, STRING, find_zero_byte, value_width};
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::BufMut;

const U8: u8 = 1;
const U16: u8 = 2;
const U32: u8 = 3;
const U64: u8 = 4;
const I8: u8 = 5;
const I16: u8 = 6;
const I32: u8 = 7;
const I64: u8 = 8;
const F32: u8 = 9;
const F64: u8 = 10;

pub(crate) use crate::base::lock_name_pairs::PATH_START;

const SIGN_32: u32 = 1 << 31;
const SIGN_64: u64 = 1 << 63;

/// Writes one pair, after checking it.
pub(super) fn write_pair(out: &mut Vec<u8>, name: &str, value: &Value) -> Result<(), KeyError> {
    if name.is_empty() {
        return Err(KeyError::NameEmpty);
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(KeyError::NameTooLong { len: name.len() });
    }
    write_escaped(out, name.as_bytes());
    out.push(0);
    match value {
        Value::U8(number) => write_fixed_value(out, U8, &number.to_be_bytes()),
        Value::U16(number) => write_fixed_value(out, U16, &number.to_be_bytes()),
        Value::U32(number) => write_fixed_value(out, U32, &number.to_be_bytes()),
        Value::U64(number) => write_fixed_value(out, U64, &number.to_be_bytes()),
        Value::I8(number) => write_fixed_value(out, I8, &(number ^ i8::MIN).to_be_bytes()),
        Value::I16(number) => write_fixed_value(out, I16, &(number ^ i16::MIN).to_be_bytes()),
        Value::I32(number) => write_fixed_value(out, I32, &(number ^ i32::MIN).to_be_bytes()),
        Value::I64(number) => write_fixed_value(out, I64, &(number ^ i64::MIN).to_be_bytes()),
        Value::F32(number) => write_fixed_value(out, F32, &f32_to_sortable(*number)?.to_be_bytes()),
        Value::F64(number) => write_fixed_value(out, F64, &f64_to_sortable(*number)?.to_be_bytes()),
        Value::String(text) => write_bytes_value(out, STRING, text.as_bytes())?,
        Value::Bytes(bytes) => write_bytes_value(out, BYTES, bytes)?,
    }
    Ok(())
}

/// The bytes of the key of a path that has no zero.
pub(super) const fn encoded_path_len(path: &str) -> usize {
    PATH_START.len() + path.len() + 1
}

/// Writes the one pair of a path, after checking it.
pub(super) fn write_path(out: &mut impl BufMut, path: &str) -> Result<(), KeyError> {
    if path.is_empty() {
        return Err(KeyError::Empty);
    }
    if path.len() > NAME_BYTES_MAX {
        return Err(KeyError::NameTooLong { len: path.len() });
    }
    out.put_slice(PATH_START);
    write_escaped(out, path.as_bytes());
    out.put_u8(0);
    Ok(())
}

/// The path in a key that was checked before, if it is one.
pub(super) fn decode_path(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let escaped = bytes.strip_prefix(PATH_START)?.strip_suffix(&[0])?;
    match core::str::from_utf8(escaped) {
        Ok(path) => Some(Cow::Borrowed(path)),
        // The escape of a zero is not UTF-8.
        Err(_) => Some(Cow::Owned(lossy_string(&unescape(escaped)))),
    }
}

fn write_fixed_value(out: &mut Vec<u8>, tag: u8, value: &[u8]) {
    out.push(tag);
    out.extend_from_slice(value);
}

fn write_bytes_value(out: &mut Vec<u8>, tag: u8, value: &[u8]) -> Result<(), KeyError> {
    if value.len() > VALUE_BYTES_MAX {
        return Err(KeyError::ValueTooLong { len: value.len() });
    }
    out.push(tag);
    write_escaped(out, value);
    out.push(0);
    Ok(())
}

/// Writes `bytes` with each zero as `00 ff`.
pub(super) fn write_escaped(out: &mut impl BufMut, mut bytes: &[u8]) {
    while let Some((piece, rest)) =
        find_zero_byte(bytes).and_then(|at| bytes.split_at_checked(at + 1))
    {
        out.put_slice(piece);
        out.put_u8(0xff);
        bytes = rest;
    }
    out.put_slice(bytes);
}

fn f32_to_sortable(number: f32) -> Result<u32, KeyError> {
    if number.is_nan() {
        return Err(KeyError::NotANumber);
    }
    let bits = if number == 0.0 { 0 } else { number.to_bits() };
    Ok(if bits & SIGN_32 == 0 {
        bits | SIGN_32
    } else {
        !bits
    })
}

fn f64_to_sortable(number: f64) -> Result<u64, KeyError> {
    if number.is_nan() {
        return Err(KeyError::NotANumber);
    }
    let bits = if number == 0.0 { 0 } else { number.to_bits() };
    Ok(if bits & SIGN_64 == 0 {
        bits | SIGN_64
    } else {
        !bits
    })
}

const fn f32_from_sortable(sortable: u32) -> f32 {
    f32::from_bits(if sortable & SIGN_32 == 0 {
        !sortable
    } else {
        sortable ^ SIGN_32
    })
}

const fn f64_from_sortable(sortable: u64) -> f64 {
    f64::from_bits(if sortable & SIGN_64 == 0 {
        !sortable
    } else {
        sortable ^ SIGN_64
    })
}

/// Checks whether `bytes` are a key in canonical form. Allocates nothing.
pub(super) fn check_canonical(bytes: &[u8]) -> Result<(), KeyError> {
    if bytes.is_empty() {
        return Err(KeyError::Empty);
    }
    if bytes.len() > KEY_BYTES_MAX {
        return Err(KeyError::TooLong { len: bytes.len() });
    }
    let mut reader = PairReader { bytes, at: 0 };
    let mut before = None;
    let mut count = 0;
    while reader.at < bytes.len() {
        let start = reader.at;
        let pair = reader.read_pair()?;
        count += usize::from(!pair.name.starts_with(b"_"));
        if count > KEY_PAIRS_MAX {
            return Err(KeyError::TooManyPairs { count });
        }
        if before >= Some(pair.name) {
            return Err(not_canonical_error(start, "a name after the one before"));
        }
        before = Some(pair.name);
        if is_standalone_name(pair.name) || pair.name == COUNT_NAME.as_bytes() {
            let whole = start == 0 && reader.at == bytes.len();
            let path = pair.name == PATH_NAME.as_bytes() && pair.tag == STRING;
            let of_pair = pair.name.strip_prefix(PAIR_PREFIX.as_bytes());
            match of_pair {
                Some([_, ..]) if whole => {}
                _ if whole && path => check_path(pair.value)?,
                _ => return Err(KeyError::Reserved),
            }
        }
    }
    Ok(())
}

fn check_path(escaped: &[u8]) -> Result<(), KeyError> {
    if escaped.is_empty() {
        return Err(KeyError::Empty);
    }
    check_name_len(escaped)
}

fn check_name_len(escaped: &[u8]) -> Result<(), KeyError> {
    unescaped_len_if_above(escaped, NAME_BYTES_MAX)
        .map_or(Ok(()), |len| Err(KeyError::NameTooLong { len }))
}

/// The pairs of a key that was checked before.
pub(super) fn decode_pairs(bytes: &[u8]) -> Vec<(String, Value)> {
    let pairs = RawPair::parse_all(bytes);
    pairs
        .map(|pair| (lossy_string(&unescape(pair.name)), pair.decode()))
        .collect()
}

struct PairReader<'a> {
    bytes: &'a [u8],
    at: usize,
}

/// The names of the types, in the order of their tags.
const TYPES: [&str; 12] = [
    "u8", "u16", "u32", "u64", "i8", "i16", "i32", "i64", "f32", "f64", "string", "bytes",
];

/// The tag of the type with this name.
pub(crate) fn type_tag(name: &str) -> Option<u8> {
    let at = TYPES.iter().position(|known| *known == name)?;
    u8::try_from(at + 1).ok()
}

impl<'a> PairReader<'a> {
    fn read_pair(&mut self) -> Result<RawPair<'a>, KeyError> {
        let start = self.at;
        let name = self.read_escaped(true)?;
        if name.is_empty() {
            return Err(not_canonical_error(start, "a name"));
        }
        check_name_len(name)?;
        let tag_at = self.at;
        let tag = self.read_fixed(1)?.first().copied().unwrap_or_default();
        let start = self.at;
        let value = match tag {
            F32 => self.read_float(4)?,
            F64 => self.read_float(8)?,
            STRING | BYTES => self.read_escaped(tag == STRING)?,
            _ => self.read_fixed(
                value_width(tag).ok_or(not_canonical_error(tag_at, "the tag of a type"))?,
            )?,
        };
        if unescaped_len_if_above(value, VALUE_BYTES_MAX).is_some() {
            return Err(KeyError::ValueTooLong {
                len: self.at - start,
            });
        }
        Ok(RawPair { name, tag, value })
    }

    fn read_fixed(&mut self, len: usize) -> Result<&'a [u8], KeyError> {
        let value = self
            .bytes
            .get(self.at..self.at + len)
            .ok_or(not_canonical_error(self.bytes.len(), "the rest of a pair"))?;
        self.at += len;
        Ok(value)
    }

    /// Reads a float that is neither NaN nor -0, which [`write_pair`] never writes.
    fn read_float(&mut self, len: usize) -> Result<&'a [u8], KeyError> {
        let start = self.at;
        let value = self.read_fixed(len)?;
        let sortable = read_big_endian(value);
        let (nan, minus_zero) = if len == 4 {
            let sortable = u32::try_from(sortable).unwrap_or_default();
            (f32_from_sortable(sortable).is_nan(), sortable == !SIGN_32)
        } else {
            (f64_from_sortable(sortable).is_nan(), sortable == !SIGN_64)
        };
        if nan || minus_zero {
            return Err(not_canonical_error(start, "a number other than -0"));
        }
        Ok(value)
    }

    /// Reads up to the next zero that is not escaped, and leaves that out.
    fn read_escaped(&mut self, utf8: bool) -> Result<&'a [u8], KeyError> {
        let start = self.at;
        loop {
            let rest = self.bytes.get(self.at..).unwrap_or_default();
            let len = find_zero_byte(rest).ok_or(not_canonical_error(
                self.bytes.len(),
                "the zero that ends it",
            ))?;
            // A zero is a character by itself, so the text on each side must be valid UTF-8 by
            // itself.
            let piece = rest.get(..len).unwrap_or_default();
            if utf8 && !piece.is_ascii() && core::str::from_utf8(piece).is_err() {
                return Err(not_canonical_error(self.at, "UTF-8"));
            }
            let end = self.at + len;
            if rest.get(len + 1) == Some(&0xff) {
                self.at = end + 2;
            } else {
                self.at = end + 1;
                return Ok(self.bytes.get(start..end).unwrap_or_default());
            }
        }
    }
}

impl RawPair<'_> {
    pub(crate) fn decode(self) -> Value {
        let number = read_big_endian(self.value);
        match self.tag {
            U8 => Value::U8(narrow_int(number)),
            U16 => Value::U16(narrow_int(number)),
            U32 => Value::U32(narrow_int(number)),
            U64 => Value::U64(number),
            I8 => Value::I8(narrow_int::<u8>(number).cast_signed() ^ i8::MIN),
            I16 => Value::I16(narrow_int::<u16>(number).cast_signed() ^ i16::MIN),
            I32 => Value::I32(narrow_int::<u32>(number).cast_signed() ^ i32::MIN),
            I64 => Value::I64(number.cast_signed() ^ i64::MIN),
            F32 => Value::F32(f32_from_sortable(narrow_int(number))),
            F64 => Value::F64(f64_from_sortable(number)),
            STRING => Value::String(lossy_string(&unescape(self.value))),
            _ => Value::Bytes(unescape(self.value)),
        }
    }
}

/// Reads a big-endian number of at most eight bytes.
fn read_big_endian(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .take(8)
        .fold(0, |number, byte| number << 8 | u64::from(*byte))
}

fn narrow_int<T: TryFrom<u64> + Default>(number: u64) -> T {
    T::try_from(number).unwrap_or_default()
}

/// The length of a text without its escapes, if that is above `max`.
fn unescaped_len_if_above(escaped: &[u8], max: usize) -> Option<usize> {
    let len = || escaped.len() - escaped.iter().filter(|byte| **byte == 0).count();
    (escaped.len() > max).then(len).filter(|len| *len > max)
}

fn unescape(escaped: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(escaped.len());
    let mut bytes = escaped.iter();
    while let Some(byte) = bytes.next() {
        out.push(*byte);
        if *byte == 0 {
            bytes.next();
        }
    }
    out
}

fn lossy_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

const fn not_canonical_error(offset: usize, expected: &'static str) -> KeyError {
    KeyError::NotCanonical { offset, expected }
}
