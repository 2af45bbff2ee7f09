//! The values in requests and answers, and the registers that carry them.
//!
//! `messages!` defines a format for both directions at once: the command that ends a message, the
//! variant of an enum, and its fields with their registers, in the order in which they are written.
//! The variant is a pattern when a message is written, and an expression when it is read. `fields!`
//! does the same for the structs in the rows of an answer.
//!
//! | notation | the register |
//! |---|---|
//! | `field:REGISTER` | is always written |
//! | `field:[REGISTER]` | is left out if the field has its default value |
//! | `field:{REGISTER or VALUE}` | is always written; if a message lacks it, the field has this value |
//! | `field:{REGISTER unless FLAG}` | is needed unless the flag is 1, so that a forgotten register is an error |
//! | `field:(REGISTER)` | was set before, by `requests::put_request` |
//! | `REGISTER` | is 1, by which the client confirms what it asks for |

use super::stream_registers::{RegisterError, Registers, bad_value, missing_register};
use super::{opcodes as n, put_execute, put_fixed, put_int, put_text, truncate_text};
use crate::base::ids::{
    ClusterId, Fence, ItemId, NodeId, RequestId, RequestSeq, SessionId, Slot, TicketId, Version,
    ZoneId,
};
use crate::base::time::ClusterTime;
use crate::base::token::{Bound, PublicKey, Signature, Token};
use crate::node::input::Proof;
use crate::protocol::answer::TakenGrant;
use crate::protocol::command::{Cause, Lifetime, Mode};
use crate::protocol::key::{Key, PATH_START};
use crate::protocol::lock_set::LockSet;
use crate::protocol::tags::Tags;
use crate::query::{Order, Selector};
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use bytes::{BufMut, Bytes};

/// A value in one register, or in several that belong together.
pub(super) trait Field: Sized {
    fn put<B: BufMut>(&self, out: &mut B, register: u16);

    /// The value, or `None` if its register is not set.
    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError>;

    fn get(from: &Registers, register: u16) -> Result<Self, RegisterError> {
        Self::get_optional(from, register)?.ok_or(missing_register(register))
    }
}

/// A struct whose fields have registers of their own.
pub(super) trait Fields: Sized {
    fn put_fields<B: BufMut>(&self, out: &mut B);
    fn get_fields(from: &Registers) -> Result<Self, RegisterError>;
}

/// Writes a row for each of `rows`, which the command `end` ends.
pub(super) fn put_rows<B: BufMut>(out: &mut B, rows: &[impl Fields], end: u16) {
    for row in rows {
        row.put_fields(out);
        put_execute(out, end);
    }
}

macro_rules! put_field {
    ($out:ident, $field:ident : ($register:ident)) => {
        let _ = $field;
    };
    ($out:ident, $field:ident : [$register:ident]) => {
        if !$crate::protocol::is_default($field) {
            $crate::wire::client::fields::Field::put($field, $out, n::$register);
        }
    };
    ($out:ident, $field:ident : { $register:ident or $value:expr }) => {
        put_field!($out, $field: $register);
    };
    ($out:ident, $field:ident : { $register:ident unless $flag:ident }) => {
        put_field!($out, $field: $register);
        $crate::wire::client::put_flag($out, n::$flag, $field.is_none());
    };
    ($out:ident, $field:ident : $register:ident) => {
        $crate::wire::client::fields::Field::put($field, $out, n::$register);
    };
    ($out:ident, $register:ident) => {
        $crate::wire::client::put_flag($out, n::$register, true);
    };
}

macro_rules! get_field {
    ($from:ident, $field:ident : ($register:ident)) => {
        get_field!($from, $field: $register);
    };
    ($from:ident, $field:ident : [$register:ident]) => {
        get_field!($from, $field: { $register or Default::default() });
    };
    ($from:ident, $field:ident : { $register:ident or $value:expr }) => {
        let $field = $crate::wire::client::fields::Field::get_optional($from, n::$register)?;
        let $field = $field.unwrap_or($value);
    };
    ($from:ident, $field:ident : { $register:ident unless $flag:ident }) => {
        let get = || $crate::wire::client::fields::Field::get($from, n::$register);
        let $field = (!$from.flag(n::$flag)?).then(get).transpose()?;
    };
    ($from:ident, $field:ident : $register:ident) => {
        let $field = $crate::wire::client::fields::Field::get($from, n::$register)?;
    };
    ($from:ident, $register:ident) => {
        $from.check_confirmation_flag(n::$register)?;
    };
}

/// Defines how an enum is written and read, as the module describes it. What has no row is written
/// by the arms after `put`, and read by those after `get`.
macro_rules! messages {
    (
        $({ $($number:ident $variant:ident $shape:tt = $($field:ident $(: $register:tt)?)*;)* })+
        $enum:ident: $put:ident($out:ident), $get:ident($from:ident, $end:ident);
        put { $($put_others:tt)* }
        get { $($get_others:tt)* }
    ) => {
        /// Writes the registers of a message, and returns the command that ends it.
        fn $put<B: bytes::BufMut>($out: &mut B, message: &$enum) -> u16 {
            match message {
                $($($enum::$variant $shape => {
                    $(put_field!($out, $field $(: $register)?);)*
                    n::$number
                })*)+
                $($put_others)*
            }
        }

        /// Reads the message that the command `end` ends.
        fn $get($from: &Registers, $end: u16) -> Result<$enum, RegisterError> {
            Ok(match $end {
                $($(n::$number => {
                    $(get_field!($from, $field $(: $register)?);)*
                    $enum::$variant $shape
                })*)+
                $($get_others)*
            })
        }
    };
}

/// Defines which registers the fields of a struct have.
macro_rules! fields {
    ($struct:ident { $($field:ident: $register:tt)* }) => {
        impl $crate::wire::client::fields::Fields for $struct {
            fn put_fields<B: bytes::BufMut>(&self, out: &mut B) {
                let Self { $($field),* } = self;
                $(put_field!(out, $field: $register);)*
            }

            fn get_fields(from: &Registers) -> Result<Self, RegisterError> {
                $(get_field!(from, $field: $register);)*
                Ok(Self { $($field),* })
            }
        }
    };
}

/// Integers are written as large as their register allows.
macro_rules! integers {
    ($($type:ty: $value:ident => $number:expr, $number_read:ident => $read:expr;)*) => {
        $(impl Field for $type {
            fn put<B: BufMut>(&self, out: &mut B, register: u16) {
                let $value = *self;
                put_int(out, register, u64::min($number, register_max(register)));
            }

            fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
                Ok(from.int(register).map(|$number_read| $read))
            }
        })*
    };
}

integers! {
    usize: value => u64::try_from(value).unwrap_or(u64::MAX), number => Self::try_from(number).unwrap_or(Self::MAX);
    u8: value => value.into(), number => Self::try_from(number).unwrap_or(Self::MAX);
    u16: value => value.into(), number => Self::try_from(number).unwrap_or(Self::MAX);
    u32: value => value.into(), number => Self::try_from(number).unwrap_or(Self::MAX);
    u64: value => value, number => number;
    Fence: value => value.get(), number => Self::new(number);
    ItemId: value => value.get(), number => Self::new(number);
    NodeId: value => value.get(), number => Self::new(number);
    RequestSeq: value => value.get(), number => Self::new(number);
    Slot: value => value.get(), number => Self::new(number);
    ClusterTime: value => value.as_nanos(), number => Self::from_nanos(number);
    TicketId: value => value.get(), number => Self::new(number);
    Version: value => value.get(), number => Self::new(number);
}

/// The largest integer that fits the register.
const fn register_max(register: u16) -> u64 {
    match register >> 12 {
        0 => 0xff,
        1 => 0xffff,
        2 => 0xffff_ffff,
        _ => u64::MAX,
    }
}

impl Field for bool {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_int(out, register, (*self).into());
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        from.flag(register).map(Some)
    }
}

/// An optional value is not written if it is missing.
impl<T: Field> Field for Option<T> {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        if let Some(value) = self {
            value.put(out, register);
        }
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        T::get_optional(from, register).map(Some)
    }
}

impl Field for Bytes {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_text(out, register, truncate_text(register, self));
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        Ok(from.text(register).cloned())
    }

    /// A text that is not set is empty.
    fn get(from: &Registers, register: u16) -> Result<Self, RegisterError> {
        Ok(from.text(register).cloned().unwrap_or_default())
    }
}

/// A text that is too long is cut, perhaps inside a character.
impl Field for String {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_text(out, register, truncate_text(register, self.as_bytes()));
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let text = from.text(register);
        Ok(text.map(|text| Self::from_utf8_lossy(text).into_owned()))
    }
}

impl Field for Selector {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        self.to_string().put(out, register);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        parse_text_register(from, register, Self::parse)
    }
}

impl Field for Order {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        if !self.is_of_keys() {
            self.to_string().put(out, register);
        }
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        parse_text_register(from, register, Self::parse)
    }
}

/// Reads a value that is text.
fn parse_text_register<T, E>(
    from: &Registers,
    register: u16,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<Option<T>, RegisterError> {
    let Some(text) = from.text(register) else {
        return Ok(None);
    };
    let text = core::str::from_utf8(text).map_err(|_| bad_value(register, "it is not text"))?;
    let value = parse(text).map_err(|_| bad_value(register, "it cannot be read"))?;
    Ok(Some(value))
}

/// Typed pairs in canonical bytes.
impl Field for Tags {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_text(out, register, self.as_bytes());
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let tags = from.text(register).cloned().map(Self::parse).transpose();
        let reason = "the canonical bytes of pairs were expected, or none";
        tags.map_err(|_| bad_value(register, reason))
    }
}

/// The name of a lock: a path in `LOCK_NAME`, or pairs in `KEY_VALUES`. `KEY_AFTER` and
/// `LIMIT_PAIRS` have the canonical bytes of both.
impl Field for Key {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        let bytes = self.as_bytes();
        let path = bytes.strip_prefix(PATH_START);
        match path.and_then(|path| path.strip_suffix(&[0])) {
            _ if matches!(register, n::KEY_AFTER | n::LIMIT_PAIRS) => {
                put_text(out, register, bytes)
            }
            // A zero byte in a path is escaped in the canonical bytes, so such a path is sent as
            // canonical bytes.
            Some(path) if !path.contains(&0) => put_text(out, n::LOCK_NAME, path),
            Some(_) | None => put_text(out, n::KEY_VALUES, bytes),
        }
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        if !matches!(register, n::KEY_AFTER | n::LIMIT_PAIRS) {
            let is_set = from.has_lock_key();
            return is_set.then(|| from.lock_key()).transpose();
        }
        let key = from.text(register).cloned().map(Self::parse).transpose();
        let reason = "the canonical bytes of a key were expected";
        key.map_err(|_| bad_value(register, reason))
    }
}

/// The mode of a lock. Exclusive is the default and is left out.
impl Field for Mode {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        match *self {
            Self::Exclusive => {}
            Self::Shared => put_int(out, register, 1),
            Self::Null => put_int(out, register, 2),
            Self::ConcurrentRead => put_int(out, register, 3),
            Self::ConcurrentWrite => put_int(out, register, 4),
            Self::ProtectedWrite => put_int(out, register, 5),
            Self::Permits {
                n: permits,
                capacity,
            } => {
                put_int(out, n::PERMITS, permits.into());
                put_int(out, n::CAPACITY, capacity.into());
            }
        }
    }

    fn get_optional(from: &Registers, _: u16) -> Result<Option<Self>, RegisterError> {
        from.mode().map(Some)
    }
}

/// The locks of a claim. The first one comes last, so that a claim for one lock has no `ADD_KEY`.
impl Field for LockSet {
    fn put<B: BufMut>(&self, out: &mut B, _: u16) {
        for part in self.iter().skip(1) {
            part.key.put(out, n::LOCK_NAME);
            part.mode.put(out, n::LOCK_MODE);
            put_execute(out, n::ADD_KEY);
        }
        self.first().key.put(out, n::LOCK_NAME);
        self.first().mode.put(out, n::LOCK_MODE);
    }

    fn get_optional(from: &Registers, _: u16) -> Result<Option<Self>, RegisterError> {
        from.lock_set().map(Some)
    }
}

/// Locks without their modes.
impl Field for Vec<Key> {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        for key in self {
            key.put(out, n::LOCK_NAME);
            put_execute(out, register);
        }
    }

    fn get_optional(from: &Registers, _: u16) -> Result<Option<Self>, RegisterError> {
        Ok(Some(from.added_keys()))
    }
}

/// What ends a grant, with its time.
impl Field for Lifetime {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        let (number, ttl_ms) = match *self {
            Self::Lease { ttl_ms } => (0, Some(ttl_ms)),
            Self::Static => (1, None),
            Self::Fixed { ms } => (1, Some(ms)),
            Self::Session => (2, None),
        };
        put_int(out, register, number);
        ttl_ms.put(out, n::TTL_MS);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        Ok(match from.int(register) {
            Some(0) => Some(Self::Lease {
                ttl_ms: Field::get(from, n::TTL_MS)?,
            }),
            Some(1) => Some(Self::Static),
            Some(2) => Some(Self::Session),
            Some(_) => return Err(bad_value(register, "no such life")),
            None => None,
        })
    }
}

/// Answers do not name the zone, which the client knows by its name.
impl Field for ZoneId {
    fn put<B: BufMut>(&self, _: &mut B, _: u16) {}

    fn get_optional(_: &Registers, _: u16) -> Result<Option<Self>, RegisterError> {
        Ok(Some(Self::new(0)))
    }
}

/// A number of 0 stands for no session.
impl Field for SessionId {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_fixed(out, register, &self.get().to_be_bytes());
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let id = from.bytes16(register).map_or(0, u128::from_be_bytes);
        Ok((id != 0).then_some(Self::new(id)))
    }
}

impl Field for RequestId {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_fixed(out, register, &self.get().to_be_bytes());
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let bytes = from.bytes16(register);
        Ok(bytes.map(u128::from_be_bytes).map(Self::new))
    }
}

impl Field for ClusterId {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_fixed(out, register, &self.0);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        Ok(from.bytes16(register).map(Self))
    }
}

impl Field for Token {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_fixed(out, register, &self.0);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        Ok(from.bytes32(register).map(Self))
    }
}

/// The key that a claim names, or that a token is bound to.
impl Field for PublicKey {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        put_fixed(out, register, &self.0);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let key = from.bytes32(register).map(Self);
        if key.is_some_and(|key| !key.is_sound()) {
            let reason = "this proves nothing: it is not an Ed25519 key";
            return Err(bad_value(register, reason));
        }
        Ok(key)
    }
}

/// The client's public key, with its signature of the request.
impl Field for Box<Bound> {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        self.key.put(out, register);
        if let Some(signature) = &self.signature {
            put_fixed(out, n::UNLOCK_SIGNATURE, &signature.0);
        }
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let signature = from.text(n::UNLOCK_SIGNATURE);
        let signature = signature.and_then(|bytes| bytes.as_ref().try_into().ok());
        let signature = signature.map(Signature);
        let key = PublicKey::get_optional(from, register)?;
        Ok(key.map(|key| Self::new(Bound { key, signature })))
    }
}

/// A grant, and the proof that the client has it.
impl Field for Proof {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        self.key.put(out, n::LOCK_NAME);
        self.fence.put(out, n::FENCE);
        self.token.put(out, register);
        self.bound.put(out, n::UNLOCK_PUBLIC_KEY);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        Ok(Some(Self {
            key: Field::get(from, n::LOCK_NAME)?,
            fence: Field::get(from, n::FENCE)?,
            session: Field::get(from, n::SESSION_ID)?,
            token: Field::get(from, register)?,
            bound: Field::get(from, n::UNLOCK_PUBLIC_KEY)?,
        }))
    }
}

/// The operator's name, and the reason.
impl Field for Cause {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        for (register, text) in [(n::TAKEN_BY, &self.by), (register, &self.reason)] {
            if !text.is_empty() {
                text.put(out, register);
            }
        }
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let cause = Self::get(from, register)?;
        Ok((!cause.reason.is_empty()).then_some(cause))
    }

    fn get(from: &Registers, register: u16) -> Result<Self, RegisterError> {
        let text =
            |register| parse_text_register(from, register, |text| Ok::<_, ()>(text.to_string()));
        Ok(Self {
            by: text(n::TAKEN_BY)?.unwrap_or_default(),
            reason: text(register)?.unwrap_or_default(),
        })
    }
}

/// The grants that operators took from a session or want back, and how long it keeps them. Usually
/// there are none.
impl Field for Vec<TakenGrant> {
    fn put<B: BufMut>(&self, out: &mut B, register: u16) {
        let all =
            |number: fn(&TakenGrant) -> u64| self.iter().map(number).flat_map(u64::to_be_bytes);
        let fences: Vec<u8> = all(|taken| taken.fence.get()).collect();
        put_text(out, register, &fences);
        if self.iter().any(|taken| taken.remaining_ms > 0) {
            let left: Vec<u8> = all(|taken| taken.remaining_ms).collect();
            put_text(out, n::TAKEN_LEFT_MS, &left);
        }
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let fences = read_u64_list(from, register)?.into_iter().map(Fence::new);
        let left = read_u64_list(from, n::TAKEN_LEFT_MS)?.into_iter();
        let taken = fences.zip(left.chain(core::iter::repeat(0)));
        let taken = taken.map(|(fence, remaining_ms)| TakenGrant {
            fence,
            remaining_ms,
        });
        Ok(Some(taken.collect()))
    }
}

fn read_u64_list(from: &Registers, register: u16) -> Result<Vec<u64>, RegisterError> {
    let bytes = from.text(register).cloned().unwrap_or_default();
    let (numbers, rest) = bytes.as_chunks();
    if !rest.is_empty() {
        let reason = "numbers of 8 bytes were expected";
        return Err(bad_value(register, reason));
    }
    let numbers = numbers.iter();
    Ok(numbers.map(|bytes| u64::from_be_bytes(*bytes)).collect())
}
