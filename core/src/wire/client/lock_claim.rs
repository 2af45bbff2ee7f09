//! Encodes and decodes claims.

use super::fields::Field;
use super::stream_registers::{RegisterError, Registers, bad_value, missing_register};
use super::{opcodes as n, put_fixed};
use crate::base::ids::SessionId;
use crate::base::limits::{TTL_MS_DEFAULT, WAIT_MS_MAX};
use crate::base::token::{Bound, PrivateKey, PublicKey};
use crate::node::input::{ClientRequest, claim_signing_text};
use crate::protocol::command::{Acquire, Lifetime};
use crate::protocol::lock_set::LockSet;
use alloc::boxed::Box;
use bytes::{BufMut, Bytes};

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
        n::SET_LOCK_WAIT => wait_ms.unwrap_or(WAIT_MS_MAX),
        n::SET_OWNED_LOCK | n::SET_COUNTED_LOCKS => wait_ms.unwrap_or(0),
        _ if wait_ms.is_some_and(|wait_ms| wait_ms > 0) => {
            let reason = "SET_LOCK does not wait; SET_LOCK_WAIT does";
            return Err(bad_value(n::LOCK_WAIT_TIMEOUT_MS, reason));
        }
        _ => 0,
    };
    let parts = LockSet::get(registers, n::ADD_KEY)?.with_value(Field::get(registers, n::VALUE)?);
    let count = match execute {
        n::SET_COUNTED_LOCKS => Some(Field::get(registers, n::LOCK_COUNT)?),
        _ if registers.int(n::LOCK_COUNT).is_some() => {
            return Err(bad_value(
                n::LOCK_COUNT,
                "only SET_COUNTED_LOCKS takes a count",
            ));
        }
        _ => None,
    };
    Ok(Acquire {
        parts: parts
            .with_owner(read_owner(registers, execute)?)
            .with_count(count),
        life,
        wait_ms,
        holder: Field::get(registers, n::HOLDER)?,
        reentrant: Field::get(registers, n::REENTRANT)?,
        delay_ms: registers.int(n::LOCK_DELAY_MS).unwrap_or_default(),
        priority: Field::get_optional(registers, n::PRIORITY)?.unwrap_or_default(),
        tolerates: Field::get_optional(registers, n::TOLERATES)?.unwrap_or_default(),
        any: Field::get(registers, n::ANY)?,
    })
}

/// A claim with an owner or a count has its own command, since earlier servers would skip the register.
fn read_owner(registers: &Registers, execute: u16) -> Result<Option<Bytes>, RegisterError> {
    let is_counted_with_owner =
        execute == n::SET_COUNTED_LOCKS && registers.text(n::OWNER).is_some();
    if execute != n::SET_OWNED_LOCK && !is_counted_with_owner {
        return match registers.text(n::OWNER) {
            Some(_) => Err(bad_value(n::OWNER, "only SET_OWNED_LOCK takes an owner")),
            None => Ok(None),
        };
    }
    if Option::<PublicKey>::get(registers, n::UNLOCK_PUBLIC_KEY)?.is_some() {
        let reason = "an owner would bypass the signature of this key";
        return Err(bad_value(n::UNLOCK_PUBLIC_KEY, reason));
    }
    Field::get(registers, n::OWNER).map(Some)
}

pub(super) fn put_acquire<B: BufMut>(out: &mut B, acquire: &Acquire) -> u16 {
    let Acquire {
        parts,
        life,
        wait_ms,
        holder,
        reentrant,
        delay_ms,
        priority,
        tolerates,
        any,
    } = acquire;
    parts.put(out, n::ADD_KEY);
    parts.value().cloned().put(out, n::VALUE);
    life.put(out, n::LIFE);
    put_field!(out, holder: [HOLDER]);
    put_field!(out, reentrant: [REENTRANT]);
    put_field!(out, delay_ms: [LOCK_DELAY_MS]);
    put_field!(out, priority: [PRIORITY]);
    put_field!(out, tolerates: [TOLERATES]);
    any.put(out, n::ANY);
    put_field!(out, wait_ms: [LOCK_WAIT_TIMEOUT_MS]);
    parts.owner().cloned().put(out, n::OWNER);
    parts.explicit_count().put(out, n::LOCK_COUNT);
    match parts.owner() {
        _ if parts.explicit_count().is_some() => n::SET_COUNTED_LOCKS,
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
