//! Encodes and decodes frames with the real codec, and sometimes damages them.

use super::World;
use crate::run::coverage::Mark;
use crate::server::{CLUSTER, first_incarnation, node_id};
use bytes::{Bytes, BytesMut};
use tenure_core::base::ids::{Boot, Epoch, Incarnation, NodeId};
use tenure_core::replica::message::Message;
use tenure_core::wire::peer::{
    Frame, FrameBody, FrameError, FrameHeader, Hello, VERSION, decode, encode_message,
};

/// The handshake by which a server knows the other end of a connection.
fn hello_message(from: usize, to: usize, boot: Boot) -> Hello {
    Hello {
        version: VERSION,
        cluster: CLUSTER,
        node: node_id(from),
        to: node_id(to),
        incarnation: first_incarnation(from),
        boot,
        epoch: Epoch::new(1),
        config_version: tenure_core::config::ConfigVersion::default(),
        level: 0,
    }
}

fn decode_frame(bytes: &[u8]) -> Result<Option<Frame>, FrameError> {
    decode(&mut BytesMut::from(bytes))
}

impl World {
    /// The message as the receiver decodes it; none if it was damaged and refused.
    pub(super) fn encode_and_decode(
        &mut self,
        from: usize,
        to: usize,
        boot: Boot,
        message: Message,
    ) -> Option<Message> {
        let hello = hello_message(from, to, boot);
        let header = hello.header();
        let bytes = encode_message(&header, &message).to_bytes();
        if self.wire.chance(self.plan.net.spoil_ppm) && self.phase == super::Phase::Safety {
            self.check_bad_frame_refused(&hello, &bytes, &message);
            return None;
        }
        if let Ok(Some(frame)) = decode_frame(&bytes)
            && hello.check_header(&frame.header).is_ok()
            && let FrameBody::Message(decoded) = frame.body
            && decoded == message
        {
            return Some(decoded);
        }
        let detail = format!("{message:?}");
        self.checkers
            .errors
            .record("the wire carries what was said", detail);
        Some(message)
    }

    /// Damages a frame, or sends one that does not belong to this connection. The receiver must
    /// refuse both.
    fn check_bad_frame_refused(&mut self, hello: &Hello, bytes: &Bytes, message: &Message) {
        let (spoiled, fault) = if self.wire.chance(500_000) {
            (self.corrupt_bytes(bytes), Mark::Garbage)
        } else {
            let header = self.with_wrong_identity(hello.header());
            let foreign = encode_message(&header, message).to_bytes();
            (foreign.to_vec(), Mark::ForeignFrame)
        };
        self.marks.hit(fault);
        // An incomplete frame only waits for more bytes, which do not come.
        let is_accepted = match decode_frame(&spoiled) {
            Ok(Some(frame)) => hello.check_header(&frame.header).is_ok(),
            Ok(None) | Err(_) => false,
        };
        self.checkers
            .errors
            .check(!is_accepted, "a spoiled frame is refused", || {
                format!("{fault:?} of {message:?}")
            });
    }

    /// A frame with a flipped bit, a part of a frame, a part followed by a whole frame, a wrong
    /// length, or random bytes.
    fn corrupt_bytes(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut spoiled = bytes.to_vec();
        let offset = self.wire.index(spoiled.len());
        match self.wire.below(5) {
            0 => spoiled[offset] ^= 1 << self.wire.below(8),
            1 => spoiled.truncate(offset),
            2 => {
                spoiled.truncate(offset);
                spoiled.extend_from_slice(bytes);
            }
            3 => {
                let length = self.wire.log_uniform(1, u64::from(u32::MAX)) as u32;
                let same = spoiled[..4] == length.to_le_bytes();
                spoiled[..4].copy_from_slice(&length.wrapping_add(same.into()).to_le_bytes());
            }
            _ => spoiled
                .iter_mut()
                .for_each(|byte| *byte = self.wire.next_u64() as u8),
        }
        if spoiled.starts_with(bytes) {
            spoiled.clear(); // with nothing before it, the frame would be valid
        }
        spoiled
    }

    /// A header with another cluster, epoch or server, an earlier data directory, or an earlier
    /// start.
    fn with_wrong_identity(&mut self, mut header: FrameHeader) -> FrameHeader {
        match self.wire.below(5) {
            0 => header.cluster ^= 1,
            1 => header.epoch = Epoch::new(header.epoch.get() + 1),
            2 => header.from = NodeId::new(header.from.get() + 1),
            3 => header.incarnation = Incarnation::new(header.incarnation.get() + 1),
            _ => header.boot = Boot::new(header.boot.get().wrapping_sub(1)),
        }
        header
    }
}
