//! Encodes and decodes the data on a lock: the request that writes it, and its part of a lock's
//! state.

use super::fields::{Field, Fields};
use super::opcodes as n;
use super::stream_registers::{RegisterError, Registers, missing_register};
use crate::base::ids::Fence;
use crate::node::input::{ClientRequest, Proof};
use crate::protocol::command::Write;
use crate::protocol::pool::Pool;
use crate::protocol::tag_edit::TagEdit;
use crate::query::{HeldBy, MetadataView, PoolSearch};
use alloc::boxed::Box;
use bytes::BufMut;

fields! {
    MetadataView {
        version: CARD_VERSION
        fence: { FENCE or Fence::default() }
        gate: [GATE]
        value: [VALUE]
        labels: [LABELS]
        taints: [TAINTS]
    }
}

fields! {
    TagEdit {
        key: LOCK_NAME
        is_of_taints: [OF_TAINTS]
        set: [NEW_TAGS]
        removed: [OLD_TAGS]
    }
}

impl Field for TagEdit {
    fn put<B: BufMut>(&self, out: &mut B, _: u16) {
        self.put_fields(out);
    }

    fn get_optional(from: &Registers, _: u16) -> Result<Option<Self>, RegisterError> {
        Self::get_fields(from).map(Some)
    }
}

fields! {
    PoolSearch {
        prefix: [KEY_PREFIX]
        selector: SELECTOR
        labels: LABEL_SELECTOR
        tolerates: [POOL_TOLERATES]
        prefers_first: [POOL_FIRST]
        after: KEY_AFTER
        seed: POOL_SEED
    }
}

fields! {
    HeldBy {
        owner: HELD_BY_OWNER
        user: HELD_BY_USER
    }
}

fields! {
    Pool {
        prefix: [KEY_PREFIX]
        selector: SELECTOR
        labels: POOL_LABELS
    }
}

impl Field for Box<Pool> {
    fn put<B: BufMut>(&self, out: &mut B, _: u16) {
        self.put_fields(out);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let is_set = from.text(register).is_some();
        is_set
            .then(|| Pool::get_fields(from).map(Self::new))
            .transpose()
    }
}

/// A lock has data if it has a version.
impl Field for MetadataView {
    fn put<B: BufMut>(&self, out: &mut B, _: u16) {
        self.put_fields(out);
    }

    fn get_optional(from: &Registers, register: u16) -> Result<Option<Self>, RegisterError> {
        let is_set = from.int(register).is_some();
        is_set.then(|| Self::get_fields(from)).transpose()
    }
}

/// Reads a `WRITE` request. With a token, the grant that it proves writes the data.
pub(super) fn read_write_request(registers: &Registers) -> Result<ClientRequest, RegisterError> {
    let proof = match registers.bytes32(n::UNLOCK_TOKEN) {
        None if registers.int(n::FENCE).is_some() => return Err(missing_register(n::UNLOCK_TOKEN)),
        None => None,
        Some(_) => Some(Field::get(registers, n::UNLOCK_TOKEN)?),
    };
    let write = Box::new(Write {
        key: Field::get(registers, n::LOCK_NAME)?,
        fence: None,
        expect: Field::get(registers, n::CARD_VERSION)?,
        value: Field::get(registers, n::VALUE)?,
        labels: Field::get(registers, n::LABELS)?,
        taints: Field::get(registers, n::TAINTS)?,
    });
    Ok(ClientRequest::Write { write, proof })
}

pub(super) fn put_write_request<B: BufMut>(
    out: &mut B,
    write: &Write,
    proof: Option<&Proof>,
) -> u16 {
    write.key.put(out, n::LOCK_NAME);
    if let Some(proof) = proof {
        proof.fence.put(out, n::FENCE);
        proof.token.put(out, n::UNLOCK_TOKEN);
        proof.bound.put(out, n::UNLOCK_PUBLIC_KEY);
    }
    write.expect.put(out, n::CARD_VERSION);
    write.value.put(out, n::VALUE);
    write.labels.put(out, n::LABELS);
    write.taints.put(out, n::TAINTS);
    n::WRITE
}
