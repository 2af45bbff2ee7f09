//! The header of a backup, and the marker of a log's end.

use tenure_core::base::hash::hash64;
use tenure_core::wal::backup_header::{BackupHeader, HEADER_BYTES};
use tenure_core::wal::end_marker::EndMarker;

/// Where the checksum of a header begins, and where the part that it covers begins.
const CHECKSUM_AT: usize = 12;
const BODY_AT: usize = 16;
/// The same for a copy of the end marker, and where that part ends.
const MARKER_BODY_AT: usize = 8;
const MARKER_BODY_END: usize = 48;

/// Reads `bytes` as both, unchanged and with a checksum that fits.
pub fn backup(bytes: &[u8]) {
    is_accepted(bytes);
    let mut header = bytes.to_vec();
    if let Some(body) = bytes.get(BODY_AT..HEADER_BYTES) {
        header[CHECKSUM_AT..BODY_AT].copy_from_slice(&crc32fast::hash(body).to_le_bytes());
        is_accepted(&header);
    }
    let mut marker = bytes.to_vec();
    if let Some(body) = bytes.get(MARKER_BODY_AT..MARKER_BODY_END) {
        marker[..MARKER_BODY_AT].copy_from_slice(&hash64(body).to_le_bytes());
        is_accepted(&marker);
    }
}

pub(crate) fn is_accepted(bytes: &[u8]) -> bool {
    let header = BackupHeader::decode(bytes).ok();
    if let Some(header) = header {
        assert_eq!(header.encode(), bytes[..HEADER_BYTES], "it has one form");
    }
    let marker = EndMarker::decode(bytes);
    if let Some(marker) = &marker {
        let again = EndMarker::decode(&marker.encode().repeat(2));
        assert_eq!(again.as_ref(), Some(marker), "written and read back");
    }
    header.is_some() || marker.is_some()
}
