//! A segment with random numbers and right checksums, as a bug of the writer could leave it, but
//! not a disk. It is built from the format in the comments of `core/src/wal`, without the writer.

use super::disk_image::{DiskImage, sample_log_identity};
use super::model::LogContent;
use crate::input_choices::Choices;
use bytes::BufMut;
use crc32fast::Hasher;
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::SegmentNo;
use tenure_core::wal::SECTOR_BYTES;

const HEAD_BYTES: usize = 80;
const SEALED_BYTES: usize = 56;
const SEAL: u8 = 4;
const PAD: u8 = 5;

/// Groups of records in which any number may be wrong.
pub(super) fn check_forged_segment(choices: &mut Choices<'_>) {
    let mut image = DiskImage::fresh();
    let segment = image.segment_mut(SegmentNo::new(1));
    let mut forge = SegmentForger::new(choices, segment.len());
    while !forge.choices.is_empty() && forge.bytes.len() + 6 * SECTOR_BYTES < segment.len() {
        forge.write_group();
    }
    let len = forge.bytes.len();
    segment[..len].copy_from_slice(&forge.bytes);
    if let Ok(tail) = image.recover() {
        image.repair_tail(&tail);
        let content = LogContent::from_recovered(tail.confirm_durable().0);
        let again = image.recover().expect("what was settled is whole");
        assert_eq!(
            LogContent::from_recovered(again.confirm_durable().0),
            content,
            "and says the same"
        );
    }
}

fn checksum_seed(segment: u64) -> u32 {
    let identity = sample_log_identity();
    let mut hasher = Hasher::new();
    hasher.update(&identity.cluster.0);
    hasher.update(&identity.node.get().to_le_bytes());
    hasher.update(&identity.incarnation.get().to_le_bytes());
    hasher.update(&segment.to_le_bytes());
    hasher.finalize()
}

fn extend_crc(before: u32, parts: &[&[u8]]) -> u32 {
    let mut hasher = Hasher::new_with_initial(before);
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}

struct SegmentForger<'d, 'a> {
    choices: &'d mut Choices<'a>,
    bytes: Vec<u8>,
    chain: u32,
    groups: u64,
    /// The offset of the group's first byte, and the description of its records in the seal.
    start: usize,
    sealed: Vec<u8>,
    /// The same for the previous group, and its end.
    previous: (u64, Vec<u8>, u64, u32),
}

impl<'d, 'a> SegmentForger<'d, 'a> {
    fn new(choices: &'d mut Choices<'a>, len: usize) -> Self {
        let mut forge = Self {
            choices,
            bytes: Vec::new(),
            chain: 0,
            groups: 0,
            start: 0,
            sealed: Vec::new(),
            previous: (0, Vec::new(), 0, checksum_seed(0)),
        };
        forge.write_header(len);
        forge
    }

    /// The right number, or sometimes another one.
    fn maybe_wrong_u64(&mut self, honest: u64) -> u64 {
        match self.choices.byte() {
            strange @ 250.. => self.choices.boundary_number() ^ u64::from(strange & 1),
            _ => honest,
        }
    }

    fn maybe_wrong_u32(&mut self, honest: usize) -> u32 {
        let honest = u64::try_from(honest).expect("a length fits 64 bits");
        let [low, _] = split_u64(self.maybe_wrong_u64(honest));
        low
    }

    /// The header of the segment: two copies in one sector.
    fn write_header(&mut self, len: usize) {
        let mut body = Vec::new();
        body.put_slice(&sample_log_identity().cluster.0);
        body.put_u64_le(sample_log_identity().node.get());
        body.put_u64_le(sample_log_identity().incarnation.get());
        let len = u64::try_from(len).expect("a length fits 64 bits");
        for honest in [1, len, 0, 0] {
            let number = self.maybe_wrong_u64(honest);
            body.put_u64_le(number);
        }
        body.put_u64_le(u64::from(checksum_seed(0)));
        for honest in [0, 1, 0] {
            let number = self.maybe_wrong_u64(honest);
            body.put_u64_le(number);
        }
        for _ in 0..2 {
            let from = self.bytes.len();
            self.bytes.put_slice(b"TNRSEG\0\0");
            self.bytes.put_u32_le(1);
            self.bytes.put_u32_le(crc32fast::hash(&body));
            self.bytes.put_slice(&body);
            self.bytes.resize(from + SECTOR_BYTES / 2, 0x5a);
        }
        self.chain = extend_crc(checksum_seed(0), &[&self.bytes]);
    }

    fn write_group(&mut self) {
        self.start = if self.groups == 0 {
            0
        } else {
            self.bytes.len()
        };
        for _ in 0..self.choices.below(6) {
            let kind = 1 + self.choices.byte() % 3;
            let payload = if kind == 3 {
                Vec::new()
            } else {
                self.entry_payload()
            };
            self.write_record(kind, &payload);
        }
        let seal = self.seal_payload();
        let whole = self.bytes.len() + padded_record_len(HEAD_BYTES + seal.len());
        let mut gap = whole.next_multiple_of(SECTOR_BYTES) - whole;
        if gap > 0 {
            if gap < HEAD_BYTES {
                gap += SECTOR_BYTES;
            }
            self.write_record(PAD, &vec![0x5a; gap - HEAD_BYTES]);
        }
        self.write_record(SEAL, &seal);
        let start = u64::try_from(self.start).expect("a length fits 64 bits");
        let end = u64::try_from(self.bytes.len()).expect("a length fits 64 bits");
        self.previous = (start, std::mem::take(&mut self.sealed), end, self.chain);
        self.groups += 1;
    }

    /// An entry without commands, or an invalid one.
    fn entry_payload(&mut self) -> Vec<u8> {
        let mut entry = vec![1, self.choices.byte() % 4, 0, 0];
        let count = self.maybe_wrong_u32(0);
        entry.put_u32_le(count);
        entry.put_u64_le(self.choices.boundary_number());
        entry.resize(16 - usize::from(self.choices.byte() == 255), 0);
        entry
    }

    fn write_record(&mut self, kind: u8, payload: &[u8]) {
        let at = self.bytes.len();
        let mut head = Vec::with_capacity(HEAD_BYTES);
        head.put_u32_le(0);
        head.put_slice(&[kind, 0, 1, 0]);
        let lsn = self.maybe_wrong_u64(u64::try_from(at).expect("a length fits 64 bits"));
        head.put_u64_le(lsn);
        head.put_u32_le(self.maybe_wrong_u32(payload.len()));
        head.put_u32_le(0); // the chain, when it is known
        head.put_u32_le(self.maybe_wrong_u32(0));
        head.put_u32_le(self.maybe_wrong_u32(at - self.start));
        let about = kind < SEAL;
        for honest in [1, 1, 2, 2, 0] {
            head.put_u64_le(if about {
                self.maybe_wrong_u64(honest)
            } else {
                0
            });
        }
        head.put_u64_le(if about {
            self.choices.boundary_number()
        } else {
            0
        });
        let mut body = payload.to_vec();
        body.resize(
            padded_record_len(HEAD_BYTES + payload.len()) - HEAD_BYTES,
            0,
        );
        self.chain = extend_crc(self.chain, &[&head, &body]);
        head[20..24].copy_from_slice(&self.chain.to_le_bytes());
        let crc = extend_crc(checksum_seed(1), &[&head[4..]]);
        head[..4].copy_from_slice(&crc.to_le_bytes());
        if about {
            self.sealed.put_slice(&head[28..32]); // back
            self.sealed.put_slice(&head[16..20]); // length
            self.sealed.put_slice(&[kind, 0, 0, 0]);
            self.sealed.put_slice(&head[20..24]); // chain
            self.sealed.put_slice(&head[72..80]); // slot
            self.sealed.put_slice(&head[40..64]); // ballot
            self.sealed.put_u64_le(hash64(payload));
        }
        self.bytes.put_slice(&head);
        self.bytes.put_slice(&body);
    }

    fn seal_payload(&mut self) -> Vec<u8> {
        let (before_start, before, before_end, before_chain) = self.previous.clone();
        let start = u64::try_from(self.start).expect("a length fits 64 bits");
        let mut seal = Vec::new();
        seal.put_u64_le(0);
        for honest in [1, self.groups + 1, 1, start, before_start, before_end] {
            let number = self.maybe_wrong_u64(honest);
            seal.put_u64_le(number);
        }
        seal.put_u32_le(before_chain);
        let zeros = usize::from(self.choices.byte() > 250);
        for honest in [
            self.sealed.len() / SEALED_BYTES,
            before.len() / SEALED_BYTES,
            zeros,
            0,
            0,
        ] {
            let number = self.maybe_wrong_u32(honest);
            seal.put_u32_le(number);
        }
        seal.put_slice(&self.sealed);
        for _ in 0..2 * zeros {
            let number = self.choices.boundary_number();
            seal.put_u32_le(split_u64(number)[0]);
        }
        seal.put_slice(&before);
        let check = hash64(&seal[8..]);
        seal[..8].copy_from_slice(&check.to_le_bytes());
        seal
    }
}

fn padded_record_len(len: usize) -> usize {
    len.next_multiple_of(8)
}

/// The lower and the upper half.
fn split_u64(number: u64) -> [u32; 2] {
    let bytes = number.to_le_bytes();
    let half = |from: usize| {
        let half = bytes[from..from + 4].try_into().expect("four bytes");
        u32::from_le_bytes(half)
    };
    [half(0), half(4)]
}
