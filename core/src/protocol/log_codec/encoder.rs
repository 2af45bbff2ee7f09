//! Encodes commands into reused buffers.

use super::field::{LogField, write_bytes};
use super::{CHECKED, CHECKED_UP_TO, FOLLOWING, VALID, encode_body};
use crate::protocol::command::{Command, Validity};
use alloc::vec::Vec;
use bytes::{Bytes, BytesMut};

/// The size of the allocation that consecutive commands share. It lives as long as any of them.
const CHUNK_BYTES: usize = 2048;

/// Encodes one command after another, most of them without an allocation.
#[derive(Debug, Default)]
pub struct Encoder {
    /// The body of what is written to `output`.
    body: Vec<u8>,
    output: Vec<u8>,
    chunk: BytesMut,
}

/// Encodes a single command, as [`Encoder::encode`] does.
pub fn encode(command: &Command) -> Bytes {
    let mut encoder = Encoder::default();
    encoder.encode_to_buffer(command);
    encoder.output.into()
}

impl Encoder {
    /// Encodes `command`. It does not check the limits, which [`Command::check`] does.
    pub fn encode(&mut self, command: &Command) -> Bytes {
        self.encode_to_buffer(command);
        if self.chunk.capacity() < self.output.len() {
            self.chunk = BytesMut::with_capacity(CHUNK_BYTES.max(self.output.len()));
        }
        self.chunk.extend_from_slice(&self.output);
        self.chunk.split().freeze()
    }

    fn encode_to_buffer(&mut self, command: &Command) {
        let Self {
            body: inner,
            output: outer,
            ..
        } = self;
        inner.clear();
        let mut number = encode_body(&command.operation, inner);
        if command.validity != Validity::ALWAYS {
            outer.clear();
            let envelope = write_validity(&command.validity, outer);
            number.write_to(outer);
            write_bytes(inner, outer);
            number = envelope;
            core::mem::swap(inner, outer);
        }
        outer.clear();
        command.zone.write_to(outer);
        command.principal.write_to(outer);
        command.client.write_to(outer);
        command.command_id.write_to(outer);
        number.write_to(outer);
        write_bytes(inner, outer);
    }
}

/// Begins an envelope, and returns the number of its format.
fn write_validity(validity: &Validity, to: &mut Vec<u8>) -> u16 {
    validity.until.write_to(to);
    validity.follows.write_to(to);
    match (
        validity.renewal,
        validity.checked_fence,
        validity.checked_config,
    ) {
        (Some(renewal), _, checked) => {
            renewal.write_to(to);
            checked.write_to(to);
            FOLLOWING
        }
        (None, Some(fence), checked) => {
            checked.write_to(to);
            fence.write_to(to);
            CHECKED_UP_TO
        }
        (None, None, Some(checked)) => {
            checked.write_to(to);
            CHECKED
        }
        (None, None, None) => VALID,
    }
}
