//! Encodes and decodes the notices in the log by which servers agree on a level.

use super::field::{FieldReader, LogField};
use crate::base::ids::{Boot, NodeId};
use bytes::Bytes;

/// No zone number begins with these bytes. The first release takes a notice for a command without a
/// valid header, and ignores it.
pub(super) const NOTICE: [u8; 5] = [0xff; 5];

/// Encodes `notice` for a log entry.
pub fn encode_level_notice(notice: LevelNotice) -> Bytes {
    let mut encoded = NOTICE.to_vec();
    match notice {
        LevelNotice::Supports { node, boot, level } => {
            0_u8.write_to(&mut encoded);
            node.write_to(&mut encoded);
            boot.write_to(&mut encoded);
            level.write_to(&mut encoded);
        }
        LevelNotice::Raise { level } => {
            1_u8.write_to(&mut encoded);
            level.write_to(&mut encoded);
        }
        LevelNotice::Store { level } => {
            2_u8.write_to(&mut encoded);
            level.write_to(&mut encoded);
        }
        LevelNotice::Stored { node, level } => {
            3_u8.write_to(&mut encoded);
            node.write_to(&mut encoded);
            level.write_to(&mut encoded);
        }
    }
    encoded.into()
}

/// Decodes the bytes that [`encode_level_notice`] wrote. `None` if they are anything else.
pub fn decode_level_notice(command: &[u8]) -> Option<LevelNotice> {
    let body = Bytes::copy_from_slice(command.strip_prefix(&NOTICE)?);
    let mut from = FieldReader::new(&body, &body);
    let notice = match u8::read_from(&mut from).ok()? {
        0 => LevelNotice::Supports {
            node: LogField::read_from(&mut from).ok()?,
            boot: LogField::read_from(&mut from).ok()?,
            level: LogField::read_from(&mut from).ok()?,
        },
        1 => LevelNotice::Raise {
            level: LogField::read_from(&mut from).ok()?,
        },
        2 => LevelNotice::Store {
            level: LogField::read_from(&mut from).ok()?,
        },
        3 => LevelNotice::Stored {
            node: LogField::read_from(&mut from).ok()?,
            level: LogField::read_from(&mut from).ok()?,
        },
        _ => return None,
    };
    from.expect_end().ok().map(|()| notice)
}

/// A note in the log about levels. It has no answer, and is repeated until the machine shows its
/// effect.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum LevelNotice {
    /// A server reports that it knows all levels up to this number.
    Supports {
        /// The server.
        node: NodeId,
        /// The server's start. The next one may have an older version.
        boot: Boot,
        /// The number of the highest level, which may be unknown to this program.
        level: u16,
    },
    /// The leader asks all servers to store this level.
    Store {
        /// The number of the level.
        level: u16,
    },
    /// A server reports that its superblock has this level.
    Stored {
        /// The server.
        node: NodeId,
        /// The number of the level.
        level: u16,
    },
    /// The leader raises the level. It applies to all later entries.
    Raise {
        /// The number of the new level.
        level: u16,
    },
}
