//! The registers of a stream. Commands with a parameter set them, and a command without one uses
//! them.

use super::fields::Field;
use super::{Command, Param, opcodes as n};
use crate::base::ids::RequestId;
use crate::base::limits::{CLAIM_KEYS_MAX, KEY_BYTES_MAX};
use crate::protocol::command::Mode;
use crate::protocol::key::Key;
use crate::protocol::lock_set::{LockSet, Part, PartsError};
use crate::wire::codes::{self, Code};
use alloc::vec::Vec;
use bytes::{Bytes, BytesMut};

/// Registers that keep their value after a command executes.
const PERSISTENT_REGISTERS: &[u16] = &[
    n::ZONE,
    n::ON_BEHALF_OF,
    n::CLIENT_NAME,
    n::LOCATION_DOMAIN,
    n::SESSION_ID,
];

/// Registers that describe one key of a claim and its mode.
const PER_KEY_REGISTERS: &[u16] = &[
    n::LOCK_NAME,
    n::KEY_VALUES,
    n::LOCK_MODE,
    n::PERMITS,
    n::CAPACITY,
];

/// Why the registers do not suit a command.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct RegisterError {
    /// The error code.
    pub code: Code,
    /// The number of the register or command.
    pub number: u16,
    /// The problem, for people.
    pub reason: &'static str,
}

impl RegisterError {
    pub(super) const fn new(code: Code, number: u16, reason: &'static str) -> Self {
        Self {
            code,
            number,
            reason,
        }
    }
}

#[derive(Clone, Debug)]
enum RegisterValue {
    Int(u64),
    Bytes16([u8; 16]),
    Bytes32([u8; 32]),
    Text(Bytes),
    /// The lock in `LOCK_NAME`. `None` if that is no valid path.
    Path(Option<Key>),
}

/// The registers of one stream.
#[derive(Clone, Debug, Default)]
pub(super) struct Registers {
    // A request sets about ten registers. A linear search is faster than a map for so few.
    set: Vec<(u16, RegisterValue)>,
    /// Has the [`register_bit`] each of these. Most registers that a request reads are not set.
    filter: u128,
    /// The first problem of the request that is being built. The request must not be executed
    /// without the part that could not be read.
    error: Option<RegisterError>,
    /// The keys that `ADD_KEY` added to the claim.
    parts: Vec<Part>,
    /// The memory of the last path.
    path_buffer: BytesMut,
}

const fn register_bit(number: u16) -> u128 {
    1 << (number % 128)
}

impl Registers {
    /// Sets a register. A later value replaces an earlier one.
    pub(super) fn set(&mut self, command: Command<'_>) {
        let value = match command.param {
            Param::Int(value) => RegisterValue::Int(value),
            Param::Text(text) if command.number == n::LOCK_NAME => {
                let key = |path| Key::from_path_in_buffer(path, &mut self.path_buffer).ok();
                RegisterValue::Path(core::str::from_utf8(text).ok().and_then(key))
            }
            Param::Text(text) => RegisterValue::Text(Bytes::copy_from_slice(text)),
            Param::Fixed(bytes) => match (bytes.try_into(), bytes.try_into()) {
                (Ok(bytes), _) => RegisterValue::Bytes16(bytes),
                (_, Ok(bytes)) => RegisterValue::Bytes32(bytes),
                // 64 bytes: only one register has this length, and few requests set it.
                (Err(_), Err(_)) => RegisterValue::Text(Bytes::copy_from_slice(bytes)),
            },
            Param::Nothing => return,
        };
        if self.filter_contains(command.number)
            && let Some((_, old)) = self.set.iter_mut().find(|(of, _)| *of == command.number)
        {
            *old = value;
        } else {
            self.filter |= register_bit(command.number);
            self.set.push((command.number, value));
            assert!(
                self.set.len() <= n::ALL.len(),
                "only known registers are set, each once"
            );
        }
    }

    /// About how much memory the values take.
    pub(super) fn memory_bytes(&self) -> usize {
        let text_bytes = |(_, value): &(u16, RegisterValue)| match value {
            RegisterValue::Text(text) => text.len(),
            RegisterValue::Path(key) => key.as_ref().map_or(0, |key| key.as_bytes().len()),
            RegisterValue::Int(_) | RegisterValue::Bytes16(_) | RegisterValue::Bytes32(_) => 0,
        };
        let keys = self.parts.iter().map(|part| part.key.as_bytes().len());
        size_of_val(self.set.as_slice())
            + size_of_val(self.parts.as_slice())
            + self.set.iter().map(text_bytes).chain(keys).sum::<usize>()
    }

    /// Makes the next command that executes on this stream fail.
    pub(super) fn set_error(&mut self, bad: RegisterError) {
        self.error.get_or_insert(bad);
    }

    /// The problem that makes the next command fail, if there is one.
    pub(super) const fn pending_error(&self) -> Option<RegisterError> {
        self.error
    }

    /// Clears the registers after a command executed, except for those that stay.
    pub(super) fn clear_transient(&mut self) {
        self.retain(|number| PERSISTENT_REGISTERS.contains(&number));
        self.error = None;
        self.parts.clear();
    }

    pub(super) fn clear(&mut self) {
        self.retain(|_| false);
        self.error = None;
        self.parts.clear();
    }

    /// Clears the registers of a row, except for the request that the answer belongs to.
    pub(super) fn clear_row(&mut self) {
        self.retain(|number| number == n::REQUEST_ID);
        self.parts.clear();
    }

    fn retain(&mut self, keep: impl Fn(u16) -> bool) {
        self.filter = 0;
        self.set.retain(|(number, _)| {
            let stays = keep(*number);
            self.filter |= if stays { register_bit(*number) } else { 0 };
            stays
        });
    }

    const fn filter_contains(&self, number: u16) -> bool {
        self.filter & register_bit(number) != 0
    }

    pub(super) fn has(&self, number: u16) -> bool {
        self.value(number).is_some()
    }

    fn value(&self, number: u16) -> Option<&RegisterValue> {
        if !self.filter_contains(number) {
            return None;
        }
        let found = self.set.iter().find(|(of, _)| *of == number);
        found.map(|(_, value)| value)
    }

    pub(super) fn int(&self, number: u16) -> Option<u64> {
        match self.value(number) {
            Some(RegisterValue::Int(value)) => Some(*value),
            // The ttl may be in seconds.
            None if number == n::TTL_MS => {
                let seconds = self.int(n::EXPIRE_SECONDS);
                seconds.map(|seconds| seconds.saturating_mul(1000))
            }
            Some(
                RegisterValue::Bytes16(_)
                | RegisterValue::Bytes32(_)
                | RegisterValue::Text(_)
                | RegisterValue::Path(_),
            )
            | None => None,
        }
    }

    pub(super) fn text(&self, number: u16) -> Option<&Bytes> {
        match self.value(number) {
            Some(RegisterValue::Text(text)) => Some(text),
            Some(
                RegisterValue::Int(_)
                | RegisterValue::Bytes16(_)
                | RegisterValue::Bytes32(_)
                | RegisterValue::Path(_),
            )
            | None => None,
        }
    }

    pub(super) fn bytes16(&self, number: u16) -> Option<[u8; 16]> {
        match self.value(number) {
            Some(RegisterValue::Bytes16(bytes)) => Some(*bytes),
            Some(
                RegisterValue::Int(_)
                | RegisterValue::Text(_)
                | RegisterValue::Bytes32(_)
                | RegisterValue::Path(_),
            )
            | None => None,
        }
    }

    pub(super) fn bytes32(&self, number: u16) -> Option<[u8; 32]> {
        match self.value(number) {
            Some(RegisterValue::Bytes32(bytes)) => Some(*bytes),
            Some(
                RegisterValue::Int(_)
                | RegisterValue::Text(_)
                | RegisterValue::Bytes16(_)
                | RegisterValue::Path(_),
            )
            | None => None,
        }
    }

    /// The value of a register that is 0 or 1. False if it is not set.
    pub(super) fn flag(&self, number: u16) -> Result<bool, RegisterError> {
        match self.int(number) {
            None | Some(0) => Ok(false),
            Some(1) => Ok(true),
            Some(_) => Err(bad_value(number, "0 or 1 was expected")),
        }
    }

    /// Checks that a register is 1. By it the client confirms that it knows the effect.
    pub(super) fn check_confirmation_flag(&self, number: u16) -> Result<(), RegisterError> {
        let reason =
            "the value must be 1: the lock is taken although its holder may still rely on it";
        let is_confirmed = self.flag(number)?.then_some(());
        is_confirmed.ok_or(bad_value(number, reason))
    }

    /// The request's identifier. Zero if the client named none.
    pub(super) fn request_id(&self) -> RequestId {
        let bytes = self.bytes16(n::REQUEST_ID).unwrap_or_default();
        RequestId::new(u128::from_be_bytes(bytes))
    }

    /// The permits if they are set, and otherwise the mode. The default is exclusive.
    pub(super) fn mode(&self) -> Result<Mode, RegisterError> {
        let Some(permits) = self.int(n::PERMITS) else {
            if self.int(n::CAPACITY).is_some() {
                return Err(missing_register(n::PERMITS));
            }
            return Ok(match self.int(n::LOCK_MODE) {
                None | Some(0) => Mode::Exclusive,
                Some(1) => Mode::Shared,
                Some(2) => Mode::Null,
                Some(3) => Mode::ConcurrentRead,
                Some(4) => Mode::ConcurrentWrite,
                Some(5) => Mode::ProtectedWrite,
                Some(_) => return Err(bad_value(n::LOCK_MODE, "no such mode")),
            });
        };
        if self.int(n::LOCK_MODE).is_some() {
            let reason = "give a mode or permits, not both";
            return Err(bad_value(n::PERMITS, reason));
        }
        Ok(Mode::Permits {
            n: u32::try_from(permits).unwrap_or(u32::MAX),
            capacity: Field::get(self, n::CAPACITY)?,
        })
    }

    /// Adds the key and mode in the registers to the claim.
    pub(super) fn add_key_to_claim(&mut self) -> Result<(), RegisterError> {
        let key = self.lock_key()?;
        let mode = self.mode()?;
        self.parts.push(Part { key, mode });
        self.retain(|number| !PER_KEY_REGISTERS.contains(&number));
        // The limits are checked for each key, so that no more is kept than a claim may have.
        let count = self.parts.len();
        let bytes = self.parts.iter();
        let len = bytes.map(|part| part.key.as_bytes().len()).sum();
        if count > CLAIM_KEYS_MAX || len > KEY_BYTES_MAX {
            self.parts.clear();
            return Err(lock_set_error(if count > CLAIM_KEYS_MAX {
                PartsError::TooMany { count }
            } else {
                PartsError::TooLong { len }
            }));
        }
        Ok(())
    }

    /// The keys that `ADD_KEY` added.
    pub(super) fn added_keys(&self) -> Vec<Key> {
        self.parts.iter().map(|part| part.key.clone()).collect()
    }

    /// Whether `ADD_KEY` added any key.
    pub(super) const fn has_added_keys(&self) -> bool {
        !self.parts.is_empty()
    }

    /// All keys of the claim: those that `ADD_KEY` added, and the one in the registers.
    pub(super) fn lock_set(&self) -> Result<LockSet, RegisterError> {
        if self.parts.is_empty() {
            return Ok(LockSet::one(self.lock_key()?, self.mode()?));
        }
        let mut parts = self.parts.clone();
        if PER_KEY_REGISTERS.iter().any(|number| self.has(*number)) {
            let key = self.lock_key()?;
            let mode = self.mode()?;
            parts.push(Part { key, mode });
        }
        LockSet::new(parts).map_err(lock_set_error)
    }

    /// The key of the lock, from a path or from the canonical bytes of its pairs.
    pub(super) fn lock_key(&self) -> Result<Key, RegisterError> {
        match (self.value(n::LOCK_NAME), self.text(n::KEY_VALUES)) {
            (Some(RegisterValue::Path(Some(key))), None) => Ok(key.clone()),
            (Some(_), None) => {
                let reason = "a path of 1 to 1024 bytes of UTF-8 was expected";
                Err(bad_value(n::LOCK_NAME, reason))
            }
            (None, Some(pairs)) => Key::parse(pairs.clone()).map_err(|_| {
                let reason = "the canonical bytes of pairs were expected";
                bad_value(n::KEY_VALUES, reason)
            }),
            (Some(_), Some(_)) => Err(bad_value(n::KEY_VALUES, "give a name or pairs, not both")),
            (None, None) => Err(missing_register(n::LOCK_NAME)),
        }
    }

    pub(super) fn has_lock_key(&self) -> bool {
        self.has(n::LOCK_NAME) || self.has(n::KEY_VALUES)
    }
}

const fn lock_set_error(error: PartsError) -> RegisterError {
    let reason = match error {
        PartsError::Empty => "the claim names no lock",
        PartsError::Twice => "the claim names a lock twice",
        PartsError::TooMany { .. } => "a claim can name at most 64 locks",
        PartsError::TooLong { .. } => "the names of a claim's locks can have at most 16 KiB",
    };
    bad_value(n::ADD_KEY, reason)
}

pub(super) const fn missing_register(number: u16) -> RegisterError {
    RegisterError::new(codes::MISSING, number, "a register was not set")
}

pub(super) const fn bad_value(number: u16, reason: &'static str) -> RegisterError {
    RegisterError::new(codes::BAD_VALUE, number, reason)
}
