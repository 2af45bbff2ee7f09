//! Encodes and decodes claims.

use super::fields::Field;
use super::stream_registers::{RegisterError, Registers, bad_value, missing_register};
use super::{opcodes as n, put_fixed};
use crate::base::ids::SessionId;
use crate::base::limits::{SHORT_WAIT_MS_MAX, TTL_MS_DEFAULT, WAIT_MS_MAX};
use crate::base::token::{Bound, PrivateKey, PublicKey};
use crate::node::input::{ClientRequest, claim_signing_text};
use crate::protocol::command::{Acquire, Lifetime, claim_options};
use crate::protocol::is_default;
use crate::protocol::lock_set::LockSet;
use alloc::boxed::Box;
use bytes::BufMut;

macro_rules! define_option_codec {
    ($($(#[$doc:meta])* $name:ident: $type:ty, since: $since:tt, log: $log:tt, native: [$($register:ident)?], hash: $hash:tt;)*) => {
        /// Writes the options whose registers are `selected`.
        fn put_options<B: BufMut>(out: &mut B, claim: &Acquire, selected: impl Fn(u16) -> bool) {
            $($(if selected(n::$register) && !is_default(&claim.$name) {
                claim.$name.put(out, n::$register);
            })?)*
        }

        fn read_options(registers: &Registers, claim: &mut Acquire) -> Result<(), RegisterError> {
            $($(claim.$name = Field::get_optional(registers, n::$register)?.unwrap_or_default();)?)*
            Ok(())
        }
    };
}

claim_options!(define_option_codec);

fn read_lifetime(registers: &Registers) -> Result<Lifetime, RegisterError> {
    let session = Option::<SessionId>::get(registers, n::SESSION_ID)?;
    if session.is_some() && registers.int(n::REQUEST_SEQ).is_none() {
        return Err(missing_register(n::REQUEST_SEQ));
    }
    let ttl_ms = registers.int(n::TTL_MS);
    let lease = Lifetime::Lease {
        ttl_ms: ttl_ms.unwrap_or(TTL_MS_DEFAULT),
    };
    Ok(match registers.int(n::LIFE) {
        Some(0) => lease,
        None if session.is_none() || ttl_ms.is_some() => lease,
        Some(1) => ttl_ms.map_or(Lifetime::Static, |ms| Lifetime::Fixed { ms }),
        None | Some(2) if session.is_some() => Lifetime::Session,
        None | Some(2) => return Err(missing_register(n::SESSION_ID)),
        Some(_) => return Err(bad_value(n::LIFE, "no such life")),
    })
}

pub(super) fn read_acquire(registers: &Registers, execute: u16) -> Result<Acquire, RegisterError> {
    let life = read_lifetime(registers)?;
    let wait_ms = registers.int(n::LOCK_WAIT_TIMEOUT_MS);
    let wait_ms = match execute {
        n::SET_LOCK_WAIT => wait_ms.unwrap_or(SHORT_WAIT_MS_MAX),
        n::SET_DETACHED_LOCK => wait_ms.unwrap_or(WAIT_MS_MAX),
        n::SET_OWNED_LOCK | n::SET_COUNTED_LOCKS | n::SET_LIMITED_LOCK => wait_ms.unwrap_or(0),
        _ if wait_ms.is_some_and(|wait_ms| wait_ms > 0) => {
            let reason = "SET_LOCK does not wait; SET_LOCK_WAIT does";
            return Err(bad_value(n::LOCK_WAIT_TIMEOUT_MS, reason));
        }
        _ => 0,
    };
    let mut claim = Acquire::of(LockSet::get(registers, n::ADD_KEY)?, life);
    claim.wait_ms = wait_ms;
    claim.detached = execute == n::SET_DETACHED_LOCK;
    claim.holder = Field::get(registers, n::HOLDER)?;
    read_options(registers, &mut claim)?;
    if execute == n::SET_OWNED_LOCK {
        claim.owner.get_or_insert_default(); // a text that is not set is empty
    }
    check_command_suits(&claim, execute)?;
    if claim.owner.is_some() && PublicKey::get_optional(registers, n::UNLOCK_PUBLIC_KEY)?.is_some()
    {
        let reason = "an owner would bypass the signature of this key";
        return Err(bad_value(n::UNLOCK_PUBLIC_KEY, reason));
    }
    Ok(claim)
}

/// A claim with an owner, a count or required limits has its own command, since earlier servers would skip the register.
fn check_command_suits(claim: &Acquire, execute: u16) -> Result<(), RegisterError> {
    if claim.required_limits.is_some() != (execute == n::SET_LIMITED_LOCK) {
        Err(bad_value(
            n::REQUIRED_LIMITS,
            "it goes with SET_LIMITED_LOCK",
        ))
    } else if claim.detached || claim.required_limits.is_some() {
        Ok(())
    } else if execute == n::SET_COUNTED_LOCKS {
        claim.count.map(drop).ok_or(missing_register(n::LOCK_COUNT))
    } else if claim.count.is_some() {
        let reason = "only SET_COUNTED_LOCKS takes a count";
        Err(bad_value(n::LOCK_COUNT, reason))
    } else if claim.owner.is_some() && execute != n::SET_OWNED_LOCK {
        Err(bad_value(n::OWNER, "only SET_OWNED_LOCK takes an owner"))
    } else {
        Ok(())
    }
}

/// Servers take the registers in any order. This one is that of the golden vectors.
pub(super) fn put_acquire<B: BufMut>(out: &mut B, claim: &Acquire) -> u16 {
    let is_last = |register| matches!(register, n::OWNER | n::LOCK_COUNT);
    let holder = &claim.holder;
    let wait_ms = &claim.wait_ms;
    claim.parts.put(out, n::ADD_KEY);
    put_options(out, claim, |register| register == n::VALUE);
    claim.life.put(out, n::LIFE);
    put_field!(out, holder: [HOLDER]);
    put_options(out, claim, |register| {
        register != n::VALUE && !is_last(register)
    });
    put_field!(out, wait_ms: [LOCK_WAIT_TIMEOUT_MS]);
    put_options(out, claim, is_last);
    match claim.owner {
        _ if claim.detached => n::SET_DETACHED_LOCK,
        _ if claim.required_limits.is_some() => n::SET_LIMITED_LOCK,
        _ if claim.count.is_some() => n::SET_COUNTED_LOCKS,
        Some(_) => n::SET_OWNED_LOCK,
        None if *wait_ms == 0 => n::SET_LOCK,
        None => n::SET_LOCK_WAIT,
    }
}

pub(super) fn read_claim_signature(
    registers: &Registers,
    request: &ClientRequest,
) -> Result<Option<Box<Bound>>, RegisterError> {
    let is_claim = matches!(request.inner(), ClientRequest::Acquire(_));
    if !is_claim || registers.text(n::UNLOCK_SIGNATURE).is_none() {
        return Ok(None);
    }
    Field::get(registers, n::UNLOCK_PUBLIC_KEY).map(Some)
}

/// Writes the signature of a claim. Writes nothing for another request.
pub(super) fn put_claim_signature<B: BufMut>(
    out: &mut B,
    request: &ClientRequest,
    by: &PrivateKey,
) {
    if let ClientRequest::Acquire(claim) = request {
        let text = claim_signing_text(&claim.parts, &by.public());
        put_fixed(out, n::UNLOCK_SIGNATURE, &by.sign_bytes(text.as_bytes()).0);
    }
}
