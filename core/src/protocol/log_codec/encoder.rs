//! Encodes commands into reused buffers.

use super::field::{LogField, put_bytes};
use super::{CHECKED, CHECKED_UP_TO, FOLLOWING, VALID, encode_body};
use crate::protocol::command::{Command, Validity};
use alloc::vec::Vec;
use bytes::{Bytes, BytesMut};

/// The size of the allocation that consecutive commands share. It lives as long as any of them.
const CHUNK_BYTES: usize = 2048;

/// Encodes one command after another, most of them without an allocation.
#[derive(Debug, Default)]
pub struct Encoder {
    /// The body of what is written to `outer`.
    inner: Vec<u8>,
    outer: Vec<u8>,
    chunk: BytesMut,
}

/// Encodes a single command, as [`Encoder::encode`] does.
pub fn encode(command: &Command) -> Bytes {
    let mut encoder = Encoder::default();
    encoder.write(command);
    encoder.outer.into()
}

impl Encoder {
    /// Encodes `command`. It does not check the limits, which [`Command::check`] does.
    pub fn encode(&mut self, command: &Command) -> Bytes {
        self.write(command);
        if self.chunk.capacity() < self.outer.len() {
            self.chunk = BytesMut::with_capacity(CHUNK_BYTES.max(self.outer.len()));
        }
        self.chunk.extend_from_slice(&self.outer);
        self.chunk.split().freeze()
    }

    fn write(&mut self, command: &Command) {
        let Self { inner, outer, .. } = self;
        inner.clear();
        let mut number = encode_body(&command.operation, inner);
        if command.validity != Validity::ALWAYS {
            outer.clear();
            let envelope = put_validity(&command.validity, outer);
            number.put(outer);
            put_bytes(inner, outer);
            number = envelope;
            core::mem::swap(inner, outer);
        }
        outer.clear();
        command.zone.put(outer);
        command.principal.put(outer);
        command.client.put(outer);
        command.command_id.put(outer);
        number.put(outer);
        put_bytes(inner, outer);
    }
}

/// Begins an envelope, and returns the number of its format.
fn put_validity(validity: &Validity, to: &mut Vec<u8>) -> u16 {
    validity.until.put(to);
    validity.follows.put(to);
    match (validity.renewal, validity.checked_fence, validity.checked) {
        (Some(renewal), _, checked) => {
            renewal.put(to);
            checked.put(to);
            FOLLOWING
        }
        (None, Some(fence), checked) => {
            checked.put(to);
            fence.put(to);
            CHECKED_UP_TO
        }
        (None, None, Some(checked)) => {
            checked.put(to);
            CHECKED
        }
        (None, None, None) => VALID,
    }
}
