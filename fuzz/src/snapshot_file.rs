//! The file of a snapshot: reading accepts exactly what would be written.

use crate::memory_limit;
use tenure_core::base::ids::{ClusterId, Slot, SnapshotId};
use tenure_core::wal::snapshot_file::{
    CHUNK_BYTES_MAX, HEADER_BYTES, SnapshotDamage, SnapshotEncoder, SnapshotReader,
};

const CLUSTER: ClusterId = ClusterId(*b"0123456789abcdef");

/// Reads `bytes` as a file with the name that its header states, so that it is not refused for its
/// name.
pub fn snapshot_file(bytes: &[u8]) {
    let number = |at: Option<usize>| {
        let field = at.and_then(|at| bytes.get(at..at + 8));
        field.map_or(0, |field| {
            u64::from_le_bytes(field.try_into().expect("eight bytes"))
        })
    };
    let id = SnapshotId {
        slot: Slot::new(number(Some(HEADER_BYTES - 16))),
        hash: number(bytes.len().checked_sub(16)),
    };
    // An empty chunk has 16 bytes. It costs an entry in the list of chunks, and here a vector.
    let read = memory_limit::with_memory_limit(bytes.len(), 10, || read_chunks(id, bytes));
    let Ok(chunks) = read else {
        return;
    };
    let (mut encoder, mut again) = SnapshotEncoder::begin(CLUSTER, id.slot);
    for chunk in &chunks {
        again.extend_from_slice(&encoder.add_chunk(chunk));
        again.extend_from_slice(chunk);
    }
    let (end, contents) = encoder.finish(id.hash);
    again.extend_from_slice(&end);
    assert_eq!(again, bytes, "what is read would be written the same");
    for (index, chunk) in (0..).zip(&chunks) {
        let field = contents.chunk_range(index).expect("each chunk has a place");
        let at = usize::try_from(field.offset).expect("it is in memory");
        let payload = contents.checked_payload(index, &bytes[at..at + field.bytes]);
        assert_eq!(payload, Ok(&chunk[..]), "each chunk is found alone");
    }
}

fn read_chunks(id: SnapshotId, bytes: &[u8]) -> Result<Vec<Vec<u8>>, SnapshotDamage> {
    let len = u64::try_from(bytes.len()).expect("a length fits 64 bits");
    let mut reader = SnapshotReader::new(CLUSTER, id, len);
    let mut chunks = Vec::new();
    let mut at = 0;
    while !reader.is_done() {
        let needed = reader.bytes_needed()?;
        assert!(
            needed <= CHUNK_BYTES_MAX && needed <= bytes.len() - at,
            "no more is wanted than a chunk, nor than there is"
        );
        let chunk = reader.feed(&bytes[at..at + needed])?;
        chunks.extend(chunk.map(Vec::from));
        at += needed;
    }
    let contents = reader.finish();
    assert_eq!(usize::try_from(contents.chunk_count()), Ok(chunks.len()));
    Ok(chunks)
}
