//! The frames between servers.
//!
//! ```text
//!  0        4        8    9    10     12       16            24      32     40            48    56
//! | length | CRC-32 |ver |kind| 0    | group  | cluster hash| epoch | from | incarnation | boot | head
//!   u32      u32     u8   u8   u16    u32      u64           u64     u64    u64           u64
//! ```
//! All numbers are little-endian. `length` counts the bytes after the CRC, and the CRC covers the
//! same bytes. The head is postcard. After it follow the raw bytes of entries and commands, whose
//! lengths the head lists. So an entry is never encoded again: it is written as it is, and decoding
//! returns slices of the frame. The layout of the first 56 bytes is frozen.
//!
//! In the frame of a hello, `group` is the highest level that the sender knows. The programs of
//! levels 1 and 2 send zero there and do not read it, whereas they refuse any addition to the head.

use crate::base::ids::{Boot, ClusterId, Epoch, GroupId, Incarnation, NodeId};
use crate::base::limits::FRAME_BYTES_MAX;
use crate::config::bootstrap;
use crate::entry::EntryError;
use crate::replica::message::Message;
use alloc::vec::Vec;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Serialize, de::DeserializeOwned};

mod codec;
mod hello;

pub use hello::{Hello, HelloRefusal, PeerHandshake, bootstrap_header};

/// The version of the frames that this server writes and reads.
pub const VERSION: u8 = 1;
/// The length of the fixed header, before the postcard head.
pub const HEADER_BYTES: usize = 56;
/// The length and the CRC at the start of a frame, which `length` does not count.
const PREFIX_BYTES: usize = 8;

const KIND_HELLO: u8 = 0;
const KIND_REFUSED: u8 = 1;
const KIND_MESSAGE: u8 = 2;
const KIND_BOOTSTRAP: u8 = 3;

/// The sender of a frame, and the log that it is about. Every frame has it, so that a frame of
/// another server or log is never accepted.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct FrameHeader {
    /// The replication group that the message is for.
    pub group: GroupId,
    /// The [`cluster_hash`] of the sender's cluster.
    pub cluster: u64,
    /// The epoch that the sender is in.
    pub epoch: Epoch,
    /// The sending server.
    pub from: NodeId,
    /// The sender's data directory.
    pub incarnation: Incarnation,
    /// The sender's start.
    pub boot: Boot,
}

/// A hash of the cluster's id, short enough for every frame. The hello proves the whole id.
pub fn cluster_hash(cluster: ClusterId) -> u64 {
    crate::base::hash::hash64(&cluster.0)
}

/// The content of a frame.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum FrameBody {
    /// The first frame of each side.
    Hello(Hello),
    /// The last frame to a peer that is refused. The connection is closed after it.
    Refused(HelloRefusal),
    /// Any frame after the hellos.
    Message(Message),
    /// Instead of a hello, a question or an answer between servers that are to found a cluster. The
    /// connection is closed after them.
    Bootstrap(bootstrap::BootstrapMessage),
}

/// A decoded frame.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Frame {
    /// The sender of the frame.
    pub header: FrameHeader,
    /// The content of the frame.
    pub body: FrameBody,
}

/// An encoded frame: the head, followed by the parts in order.
#[derive(Clone, Debug)]
pub struct EncodedFrame {
    /// The fixed header and the postcard head.
    pub head: Bytes,
    /// Entries and commands, whose memory is shared with their other users.
    pub parts: Vec<Bytes>,
}

impl EncodedFrame {
    /// The length of the whole frame.
    pub fn len(&self) -> usize {
        self.head.len() + self.parts.iter().map(Bytes::len).sum::<usize>()
    }

    /// Always false, since a frame has a header.
    pub const fn is_empty(&self) -> bool {
        false
    }

    /// The pieces of the frame, for a vectored write.
    pub fn chunks(&self) -> impl Iterator<Item = &Bytes> {
        core::iter::once(&self.head).chain(&self.parts)
    }

    /// The whole frame in one piece, as a copy.
    pub fn to_bytes(&self) -> Bytes {
        let mut whole = BytesMut::with_capacity(self.len());
        for chunk in self.chunks() {
            whole.put_slice(chunk);
        }
        whole.freeze()
    }
}

/// Why bytes are not a valid frame. Nothing after them can be read, so the connection is closed.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum FrameError {
    /// The frame is longer than any frame or shorter than a header. This is found before memory is
    /// allocated for it.
    #[error("the frame has {found} bytes, but must have {min} to {max}")]
    Length {
        /// The length that the frame states.
        found: u32,
        /// The smallest valid length.
        min: usize,
        /// The largest valid length.
        max: usize,
    },
    /// The checksum is wrong, so the bytes were changed on the way.
    #[error("frame CRC {found:#010x}, its bytes have {expected:#010x}")]
    Crc {
        /// The computed checksum.
        expected: u32,
        /// The checksum that the frame states.
        found: u32,
    },
    /// Another version wrote the frame.
    #[error("frame version {found}; this server supports {VERSION}")]
    Version {
        /// The version that the frame states.
        found: u8,
    },
    /// The frame is of an unknown kind.
    #[error("peer frame kind {found} does not exist")]
    Kind {
        /// The number of the unknown kind.
        found: u8,
    },
    /// Reserved bytes are not zero, or this server would have encoded the head differently.
    #[error("the frame is not canonical at byte {offset}")]
    NotCanonical {
        /// The offset of the problem.
        offset: usize,
    },
    /// The postcard head cannot be decoded.
    #[error("the head of the frame, at byte {HEADER_BYTES}, is not readable")]
    Head,
    /// The parts are longer or shorter than the head states.
    #[error("the parts should end at byte {expected}, the frame ends at byte {found}")]
    Parts {
        /// The offset at which the parts should end.
        expected: usize,
        /// The offset at which the frame ends.
        found: usize,
    },
    /// A part is not a valid entry.
    #[error("the entry at byte {offset}: {error}")]
    Entry {
        /// The offset of the entry.
        offset: usize,
        /// The problem with the entry.
        error: EntryError,
    },
    /// The frame's header differs from the hello of this connection.
    #[error("the frame's sender is not the one that said hello: {expected:?}, found {found:?}")]
    Sender {
        /// The header that the hello announced.
        expected: FrameHeader,
        /// The header of the frame.
        found: FrameHeader,
    },
}

/// Encodes one frame.
///
/// Panics if it is larger than [`FRAME_BYTES_MAX`]. The code that makes a message limits its size.
pub fn encode(header: &FrameHeader, body: &FrameBody) -> EncodedFrame {
    match body {
        FrameBody::Hello(hello) => {
            let group = GroupId::new(hello.level);
            build_frame(
                &FrameHeader { group, ..*header },
                KIND_HELLO,
                hello,
                Vec::new(),
            )
        }
        FrameBody::Refused(refusal) => build_frame(header, KIND_REFUSED, refusal, Vec::new()),
        FrameBody::Message(message) => encode_message(header, message),
        FrameBody::Bootstrap(message) => build_frame(header, KIND_BOOTSTRAP, message, Vec::new()),
    }
}

/// Encodes one message. Its entries are shared instead of copied. Panics like [`encode`].
pub fn encode_message(header: &FrameHeader, message: &Message) -> EncodedFrame {
    let mut parts = codec::FrameWriter::default();
    let head = codec::MessageHead::of(message, &mut parts);
    build_frame(header, KIND_MESSAGE, &head, parts.0)
}

/// Takes the next frame from the front of `buffer`. `None` if it is not complete.
///
/// The frame is copied to its own memory. Its entries stay in the node's window, and would
/// otherwise keep the whole read buffer alive.
pub fn decode(buffer: &mut BytesMut) -> Result<Option<Frame>, FrameError> {
    let whole = peek_frame_len(buffer)?.filter(|bytes| *bytes <= buffer.len());
    let frame = whole.map(|bytes| parse(&Bytes::copy_from_slice(&buffer.split_to(bytes))));
    frame.transpose()
}

/// The length of the frame at the front of `buffer`, including the prefix. `None` if the length
/// field is not complete. The length is checked against the limits, so a reader may reserve this
/// much memory.
pub fn peek_frame_len(buffer: &[u8]) -> Result<Option<usize>, FrameError> {
    let Some(length) = buffer.first_chunk::<4>() else {
        return Ok(None);
    };
    let found = u32::from_le_bytes(*length);
    let min = HEADER_BYTES - PREFIX_BYTES;
    let max = FRAME_BYTES_MAX - PREFIX_BYTES;
    match usize::try_from(found) {
        Ok(length) if (min..=max).contains(&length) => Ok(Some(length + PREFIX_BYTES)),
        _ => Err(FrameError::Length { found, min, max }),
    }
}

/// Decodes one whole frame. Bytes after it are an error.
pub fn parse(frame: &Bytes) -> Result<Frame, FrameError> {
    check_frame_end(peek_frame_len(frame)?.unwrap_or(HEADER_BYTES), frame.len())?;
    let (kind, mut header) = parse_header(frame)?;
    let head = frame.get(HEADER_BYTES..).unwrap_or_default();
    let body = match kind {
        KIND_HELLO => FrameBody::Hello(Hello {
            level: core::mem::replace(&mut header.group, GroupId::new(0)).get(),
            ..decode_whole_head(head)?
        }),
        KIND_REFUSED => FrameBody::Refused(decode_whole_head(head)?),
        KIND_BOOTSTRAP => FrameBody::Bootstrap(decode_whole_head(head)?),
        KIND_MESSAGE => {
            let (head, rest) = decode_canonical_head::<codec::MessageHead>(head)?;
            let mut parts = codec::FrameReader::new(frame, frame.len() - rest.len());
            let message = head.message(&mut parts)?;
            parts.finish()?;
            FrameBody::Message(message)
        }
        found => return Err(FrameError::Kind { found }),
    };
    Ok(Frame { header, body })
}

fn parse_header(frame: &[u8]) -> Result<(u8, FrameHeader), FrameError> {
    let mut head = frame;
    let _length = head.get_u32_le();
    let found = head.get_u32_le();
    let expected = crc32fast::hash(head);
    if found != expected {
        return Err(FrameError::Crc { expected, found });
    }
    let version = head.get_u8();
    let kind = head.get_u8();
    let reserved = head.get_u16_le();
    if version != VERSION {
        return Err(FrameError::Version { found: version });
    }
    if reserved != 0 {
        return Err(FrameError::NotCanonical { offset: 10 });
    }
    let header = FrameHeader {
        group: GroupId::new(head.get_u32_le()),
        cluster: head.get_u64_le(),
        epoch: Epoch::new(head.get_u64_le()),
        from: NodeId::new(head.get_u64_le()),
        incarnation: Incarnation::new(head.get_u64_le()),
        boot: Boot::new(head.get_u64_le()),
    };
    Ok((kind, header))
}

/// Decodes a postcard head, and checks that this server would encode it in the same way. Postcard
/// accepts integers with needless bytes, and a message should have only one encoding.
fn decode_canonical_head<T: DeserializeOwned + Serialize>(
    bytes: &[u8],
) -> Result<(T, &[u8]), FrameError> {
    let (head, rest) = postcard::take_from_bytes::<T>(bytes).map_err(|_| FrameError::Head)?;
    let size = postcard::serialized_size(&head).map_err(|_| FrameError::Head)?;
    if size + rest.len() != bytes.len() {
        let offset = HEADER_BYTES + size;
        return Err(FrameError::NotCanonical { offset });
    }
    Ok((head, rest))
}

fn decode_whole_head<T: DeserializeOwned + Serialize>(bytes: &[u8]) -> Result<T, FrameError> {
    let (head, rest) = decode_canonical_head(bytes)?;
    let found = HEADER_BYTES + bytes.len();
    check_frame_end(found - rest.len(), found).map(|()| head)
}

/// Checks that the frame ends where its last part does.
const fn check_frame_end(expected: usize, found: usize) -> Result<(), FrameError> {
    if expected != found {
        return Err(FrameError::Parts { expected, found });
    }
    Ok(())
}

fn build_frame<T: Serialize>(
    header: &FrameHeader,
    kind: u8,
    head: &T,
    parts: Vec<Bytes>,
) -> EncodedFrame {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + 64);
    bytes.put_u64_le(0); // length and CRC are filled in at the end
    bytes.put_u8(VERSION);
    bytes.put_u8(kind);
    bytes.put_u16_le(0);
    bytes.put_u32_le(header.group.get());
    bytes.put_u64_le(header.cluster);
    bytes.put_u64_le(header.epoch.get());
    bytes.put_u64_le(header.from.get());
    bytes.put_u64_le(header.incarnation.get());
    bytes.put_u64_le(header.boot.get());
    assert!(bytes.len() == HEADER_BYTES, "the header's layout is frozen");
    postcard::to_extend(head, &mut bytes).expect("plain numbers and lists always encode");

    let len = bytes.len() + parts.iter().map(Bytes::len).sum::<usize>();
    assert!(
        len <= FRAME_BYTES_MAX,
        "the sender of a message limits its size"
    );
    let mut crc = crc32fast::Hasher::new();
    crc.update(bytes.get(PREFIX_BYTES..).unwrap_or_default());
    for part in &parts {
        crc.update(part);
    }
    let length = u32::try_from(len - PREFIX_BYTES).unwrap_or(u32::MAX);
    let mut prefix = bytes.get_mut(..PREFIX_BYTES).unwrap_or_default();
    prefix.put_u32_le(length);
    prefix.put_u32_le(crc.finalize());
    EncodedFrame {
        head: bytes.into(),
        parts,
    }
}

#[cfg(test)]
mod tests;
