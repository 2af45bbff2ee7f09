//! The format of a snapshot's file. It is frozen: `snapshot_file/tests.rs` holds golden bytes.
//!
//! ```text
//! header   0 "TNRSNAP" and a zero  8 bytes |  8 version u32 | 12 crc of bytes 16..48  u32
//!         16 cluster 16 bytes | 32 slot u64 | 40 zeros u64
//! piece    0 crc of the rest u32 | 4 "CHNK" or "DONE" | 8 number u32 | 12 payload bytes u32 | 16 payload
//! ```
//! A file is a header, a piece `CHNK` for each chunk, numbered from 0, and one last piece `DONE`.
//! The number of `DONE` is the number of chunks, and its payload is the snapshot's hash u64 and the
//! length of the whole file u64. All numbers are little-endian. The checksum of a piece starts from
//! that of the header, so that a piece of another snapshot is never taken for one of this.
//!
//! The content of the chunks belongs to `machine`, and so does the hash over them. The file names
//! the hash, and restoring a machine from the file compares it.

use super::damage::{WrongField, check_field_equals};
use super::shared_fields::extend_crc;
use super::slices::{clamped_slice, to_u32, to_u64, to_usize};
use crate::base::ids::{ClusterId, Slot, SnapshotId};
use alloc::vec::Vec;
use bytes::{Buf, BufMut};

/// The length of the header.
pub const HEADER_BYTES: usize = 48;
/// The length of a piece before its payload.
pub const PIECE_HEAD_BYTES: usize = 16;
/// The maximum size of a chunk. A reader never allocates more, whatever a file says.
pub const CHUNK_BYTES_MAX: usize = 1 << 20;

const MAGIC: [u8; 8] = *b"TNRSNAP\0";
const VERSION: u32 = 1;
const CHUNK: u32 = u32::from_le_bytes(*b"CHNK");
const DONE: u32 = u32::from_le_bytes(*b"DONE");
const DONE_BYTES: usize = 16;
/// The length of the last piece of a file.
pub const END_BYTES: usize = PIECE_HEAD_BYTES + DONE_BYTES;
/// Every slot is below this, so there is always a next one.
const SLOTS_BELOW: u64 = 1 << 63;

/// Damage in a snapshot's file.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("snapshot {id}, byte {offset}: {problem}")]
pub struct SnapshotDamage {
    /// The snapshot, as the file's name states it.
    pub id: SnapshotId,
    /// The offset of the damage in the file.
    pub offset: u64,
    /// The kind of damage.
    pub problem: SnapshotProblem,
}

/// A kind of damage in a snapshot's file.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum SnapshotProblem {
    /// The file is not a snapshot.
    #[error("it does not begin with TNRSNAP")]
    Magic,
    /// A later version of Tenure wrote the file.
    #[error("snapshot version {found}; this server supports 1")]
    Version {
        /// The version that the file names.
        found: u32,
    },
    /// A checksum is wrong.
    #[error("a checksum is {found:08x}, and {expected:08x} was computed")]
    Crc {
        /// The computed checksum.
        expected: u32,
        /// The stored checksum.
        found: u32,
    },
    /// The snapshot belongs to another cluster.
    #[error("it belongs to cluster {found}, not to {expected}")]
    OtherCluster {
        /// The server's cluster.
        expected: ClusterId,
        /// The cluster that the file names.
        found: ClusterId,
    },
    /// A field has a wrong value.
    #[error(transparent)]
    Field(#[from] WrongField),
    /// A piece is neither a chunk nor the end.
    #[error("a piece of kind {found:08x} does not exist")]
    Piece {
        /// The kind that the piece names.
        found: u32,
    },
    /// The file ends too early, or a piece is longer than the rest of the file or than the limit.
    #[error("{needed} bytes are needed, and only {available} are left")]
    Length {
        /// The bytes that are needed.
        needed: u64,
        /// The bytes left in the file, or the maximum size of a chunk.
        available: u64,
    },
}

/// The position of a chunk's piece in the file.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct FileRange {
    /// The offset of the piece.
    pub offset: u64,
    /// The length of the piece, including its head.
    pub bytes: usize,
}

/// The positions of all chunks in a file. It takes 16 bytes for each chunk.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ChunkIndex {
    /// The snapshot in the file.
    pub id: SnapshotId,
    seed: u32,
    ranges: Vec<FileRange>,
}

impl ChunkIndex {
    /// The number of chunks.
    pub fn chunk_count(&self) -> u32 {
        to_u32(self.ranges.len())
    }

    /// The position of a chunk. `None` if there is no such chunk.
    pub fn chunk_range(&self, index: u32) -> Option<FileRange> {
        self.ranges.get(to_usize(index)).copied()
    }

    /// The payload of chunk `index`, from the `bytes` that were read at its position. Fails if they
    /// were damaged since the file was written or opened.
    pub fn checked_payload<'b>(
        &self,
        index: u32,
        bytes: &'b [u8],
    ) -> Result<&'b [u8], SnapshotDamage> {
        let offset = self.chunk_range(index).map_or(0, |range| range.offset);
        let damage = |problem| SnapshotDamage {
            id: self.id,
            offset,
            problem,
        };
        let head = PieceHeader::decode(bytes).map_err(damage)?;
        head.check_number("the chunk's number", index)
            .map_err(damage)?;
        let payload = bytes.get(PIECE_HEAD_BYTES..).unwrap_or_default();
        head.check_crc(self.seed, payload).map_err(damage)?;
        Ok(payload)
    }
}

/// The head of a piece.
#[derive(Clone, Copy, Debug)]
struct PieceHeader {
    crc: u32,
    kind: u32,
    number: u32,
    len: u32,
}

impl PieceHeader {
    fn new(kind: u32, number: u32, seed: u32, payload: &[u8]) -> Self {
        let head = Self {
            crc: 0,
            kind,
            number,
            len: to_u32(payload.len()),
        };
        Self {
            crc: head.compute_crc(seed, payload),
            ..head
        }
    }

    fn encode(self) -> [u8; PIECE_HEAD_BYTES] {
        let mut bytes = [0; PIECE_HEAD_BYTES];
        let mut to = bytes.as_mut_slice();
        to.put_u32_le(self.crc);
        to.put_u32_le(self.kind);
        to.put_u32_le(self.number);
        to.put_u32_le(self.len);
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Self, SnapshotProblem> {
        let Some(mut from) = bytes.get(..PIECE_HEAD_BYTES) else {
            return Err(SnapshotProblem::Length {
                needed: to_u64(PIECE_HEAD_BYTES),
                available: to_u64(bytes.len()),
            });
        };
        Ok(Self {
            crc: from.get_u32_le(),
            kind: from.get_u32_le(),
            number: from.get_u32_le(),
            len: from.get_u32_le(),
        })
    }

    fn check_number(self, field: &'static str, expected: u32) -> Result<(), SnapshotProblem> {
        Ok(check_field_equals(
            field,
            expected.into(),
            self.number.into(),
        )?)
    }

    fn check_crc(self, seed: u32, payload: &[u8]) -> Result<(), SnapshotProblem> {
        let expected = self.compute_crc(seed, payload);
        if self.crc == expected {
            return Ok(());
        }
        Err(SnapshotProblem::Crc {
            expected,
            found: self.crc,
        })
    }

    fn compute_crc(self, seed: u32, payload: &[u8]) -> u32 {
        extend_crc(
            seed,
            &[clamped_slice(&self.encode(), 4, PIECE_HEAD_BYTES), payload],
        )
    }
}

/// Encodes a snapshot's file, one piece after another.
#[derive(Debug)]
pub struct SnapshotEncoder {
    slot: Slot,
    seed: u32,
    offset: u64,
    ranges: Vec<FileRange>,
}

impl SnapshotEncoder {
    /// Starts the file of a snapshot of `slot`, and returns the file's header.
    pub fn begin(cluster: ClusterId, slot: Slot) -> (Self, Vec<u8>) {
        let body = encode_header_body(cluster, slot);
        let seed = crc32fast::hash(&body);
        let mut header = Vec::with_capacity(HEADER_BYTES);
        header.put_slice(&MAGIC);
        header.put_u32_le(VERSION);
        header.put_u32_le(seed);
        header.extend_from_slice(&body);
        assert!(header.len() == HEADER_BYTES, "a header has 48 bytes");
        let encoder = Self {
            slot,
            seed,
            offset: to_u64(HEADER_BYTES),
            ranges: Vec::new(),
        };
        (encoder, header)
    }

    /// The slot of the snapshot.
    pub const fn slot(&self) -> Slot {
        self.slot
    }

    /// The number of the next chunk.
    pub fn next_chunk_number(&self) -> u32 {
        to_u32(self.ranges.len())
    }

    /// Adds the next chunk, and returns the bytes to write before its payload.
    pub fn add_chunk(&mut self, payload: &[u8]) -> [u8; PIECE_HEAD_BYTES] {
        assert!(
            payload.len() <= CHUNK_BYTES_MAX,
            "a chunk is not longer than a reader believes"
        );
        let head = PieceHeader::new(CHUNK, self.next_chunk_number(), self.seed, payload);
        let bytes = PIECE_HEAD_BYTES + payload.len();
        self.ranges.push(FileRange {
            offset: self.offset,
            bytes,
        });
        self.offset += to_u64(bytes);
        head.encode()
    }

    /// Ends the file, and returns its last bytes and the positions of its chunks.
    pub fn finish(self, hash: u64) -> (Vec<u8>, ChunkIndex) {
        let mut payload = Vec::with_capacity(DONE_BYTES);
        payload.put_u64_le(hash);
        payload.put_u64_le(self.offset + to_u64(END_BYTES));
        let head = PieceHeader::new(DONE, self.next_chunk_number(), self.seed, &payload);
        let mut bytes = Vec::from(head.encode());
        bytes.extend_from_slice(&payload);
        let contents = ChunkIndex {
            id: SnapshotId {
                slot: self.slot,
                hash,
            },
            seed: self.seed,
            ranges: self.ranges,
        };
        (bytes, contents)
    }
}

fn encode_header_body(cluster: ClusterId, slot: Slot) -> Vec<u8> {
    let mut body = Vec::with_capacity(HEADER_BYTES);
    body.put_slice(&cluster.0);
    body.put_u64_le(slot.get());
    body.put_u64_le(0);
    body
}

/// The number of chunks in the file of `id`, according to its last [`END_BYTES`]. The chunks
/// themselves are not checked.
pub fn read_chunk_count(
    cluster: ClusterId,
    id: SnapshotId,
    end: &[u8],
    file_bytes: u64,
) -> Result<u32, SnapshotDamage> {
    let offset = file_bytes.saturating_sub(to_u64(END_BYTES));
    let damage = |problem| SnapshotDamage {
        id,
        offset,
        problem,
    };
    let head = PieceHeader::decode(end).map_err(damage)?;
    if head.kind != DONE {
        return Err(damage(SnapshotProblem::Piece { found: head.kind }));
    }
    let payload = end.get(PIECE_HEAD_BYTES..).unwrap_or_default();
    let seed = crc32fast::hash(&encode_header_body(cluster, id.slot));
    head.check_crc(seed, payload).map_err(damage)?;
    check_end_piece(id, file_bytes, payload).map_err(damage)?;
    Ok(head.number)
}

/// Checks what the last piece says about the whole file.
fn check_end_piece(
    id: SnapshotId,
    file_bytes: u64,
    mut payload: &[u8],
) -> Result<(), SnapshotProblem> {
    check_end_bytes(to_u64(payload.len()))?;
    check_field_equals("the hash", id.hash, payload.get_u64_le())?;
    let found = payload.get_u64_le();
    Ok(check_field_equals(
        "the length of the file",
        file_bytes,
        found,
    )?)
}

fn check_end_bytes(found: u64) -> Result<(), WrongField> {
    check_field_equals("the length of the end", to_u64(DONE_BYTES), found)
}

#[derive(Clone, Copy, Debug)]
enum ReadPhase {
    FileHeader,
    PieceHeader,
    Payload(PieceHeader),
    End,
}

/// Reads a snapshot's file from its beginning. It states how many bytes it wants next, and the
/// caller passes them, until it is done. It checks every byte, and allocates only 16 bytes for each
/// chunk read.
#[derive(Debug)]
pub struct SnapshotReader {
    cluster: ClusterId,
    id: SnapshotId,
    file_bytes: u64,
    offset: u64,
    seed: u32,
    state: ReadPhase,
    ranges: Vec<FileRange>,
}

impl SnapshotReader {
    /// Creates a reader for the file of `id`, which has `file_bytes`.
    pub fn new(cluster: ClusterId, id: SnapshotId, file_bytes: u64) -> Self {
        Self {
            cluster,
            id,
            file_bytes,
            offset: 0,
            seed: 0,
            state: ReadPhase::FileHeader,
            ranges: Vec::new(),
        }
    }

    /// Whether the file was read to its end, and nothing follows.
    pub fn is_done(&self) -> bool {
        matches!(self.state, ReadPhase::End) && self.offset == self.file_bytes
    }

    /// The number of bytes to pass to [`Self::feed`] next, at most [`CHUNK_BYTES_MAX`].
    pub fn bytes_needed(&self) -> Result<usize, SnapshotDamage> {
        let remaining = self.file_bytes.saturating_sub(self.offset);
        let needed = match self.state {
            ReadPhase::FileHeader => HEADER_BYTES,
            ReadPhase::PieceHeader => PIECE_HEAD_BYTES,
            ReadPhase::Payload(head) => to_usize(head.len),
            ReadPhase::End => {
                return Err(self.damage(SnapshotProblem::Field(WrongField {
                    field: "the length of the file",
                    expected: self.offset,
                    found: self.file_bytes,
                })));
            }
        };
        let most = remaining.min(to_u64(CHUNK_BYTES_MAX));
        if to_u64(needed) > most {
            return Err(self.damage(SnapshotProblem::Length {
                needed: to_u64(needed),
                available: most,
            }));
        }
        Ok(needed)
    }

    /// Takes the bytes that it wanted. Returns a chunk's payload if they were one.
    pub fn feed<'b>(&mut self, bytes: &'b [u8]) -> Result<Option<&'b [u8]>, SnapshotDamage> {
        let chunk = match self.state {
            ReadPhase::FileHeader => self.read_file_header(bytes).map(|()| None),
            ReadPhase::PieceHeader => PieceHeader::decode(bytes)
                .and_then(|head| self.read_piece_header(head))
                .map(|()| None),
            ReadPhase::Payload(head) => self.read_payload(head, bytes),
            ReadPhase::End => Ok(None),
        };
        let chunk = chunk.map_err(|problem| self.damage(problem))?;
        self.offset += to_u64(bytes.len());
        Ok(chunk)
    }

    /// The positions of the chunks, once the whole file was read.
    pub fn finish(self) -> ChunkIndex {
        assert!(
            self.is_done(),
            "a file is whole when it was read to its end"
        );
        ChunkIndex {
            id: self.id,
            seed: self.seed,
            ranges: self.ranges,
        }
    }

    fn damage(&self, problem: SnapshotProblem) -> SnapshotDamage {
        let into_piece = match self.state {
            ReadPhase::Payload(_) => PIECE_HEAD_BYTES,
            ReadPhase::FileHeader | ReadPhase::PieceHeader | ReadPhase::End => 0,
        };
        SnapshotDamage {
            id: self.id,
            offset: self.offset - to_u64(into_piece),
            problem,
        }
    }

    fn read_file_header(&mut self, bytes: &[u8]) -> Result<(), SnapshotProblem> {
        let Some((mut head, mut body)) = bytes
            .split_at_checked(16)
            .filter(|(_, body)| body.len() == HEADER_BYTES - 16)
        else {
            return Err(SnapshotProblem::Length {
                needed: to_u64(HEADER_BYTES),
                available: to_u64(bytes.len()),
            });
        };
        if !head.starts_with(&MAGIC) {
            return Err(SnapshotProblem::Magic);
        }
        head.advance(MAGIC.len());
        let version = head.get_u32_le();
        let found = head.get_u32_le();
        let expected = crc32fast::hash(body);
        if found != expected {
            return Err(SnapshotProblem::Crc { expected, found });
        }
        if version != VERSION {
            return Err(SnapshotProblem::Version { found: version });
        }
        let mut cluster = [0; 16];
        body.copy_to_slice(&mut cluster);
        if ClusterId(cluster) != self.cluster {
            return Err(SnapshotProblem::OtherCluster {
                expected: self.cluster,
                found: ClusterId(cluster),
            });
        }
        let slot = body.get_u64_le();
        if slot != self.id.slot.get() || slot >= SLOTS_BELOW {
            return Err(SnapshotProblem::Field(WrongField {
                field: "the slot",
                expected: self.id.slot.get(),
                found: slot,
            }));
        }
        self.seed = found;
        self.state = ReadPhase::PieceHeader;
        Ok(())
    }

    fn read_piece_header(&mut self, head: PieceHeader) -> Result<(), SnapshotProblem> {
        let next = to_u32(self.ranges.len());
        match head.kind {
            CHUNK => head.check_number("the chunk's number", next)?,
            DONE => {
                head.check_number("the number of chunks", next)?;
                check_end_bytes(head.len.into())?;
            }
            found => return Err(SnapshotProblem::Piece { found }),
        }
        self.state = ReadPhase::Payload(head);
        Ok(())
    }

    fn read_payload<'b>(
        &mut self,
        head: PieceHeader,
        payload: &'b [u8],
    ) -> Result<Option<&'b [u8]>, SnapshotProblem> {
        head.check_crc(self.seed, payload)?;
        if head.kind == CHUNK {
            self.ranges.push(FileRange {
                offset: self.offset - to_u64(PIECE_HEAD_BYTES),
                bytes: PIECE_HEAD_BYTES + payload.len(),
            });
            self.state = ReadPhase::PieceHeader;
            return Ok(Some(payload));
        }
        check_end_piece(self.id, self.offset + to_u64(payload.len()), payload)?;
        self.state = ReadPhase::End;
        Ok(None)
    }
}

#[cfg(test)]
mod tests;
