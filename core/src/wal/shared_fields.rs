//! The fields that several formats have: checksums, ballots and the identity of a log.

use super::LogIdentity;
use crate::base::hash::hash64;
use crate::base::ids::{Ballot, ClusterId, Epoch, Incarnation, NodeId, Round};
use bytes::{Buf, BufMut};
use crc32fast::Hasher;

/// The CRC-32 of `parts` in a row, continued from the checksum `before`.
pub(super) fn extend_crc(before: u32, parts: &[&[u8]]) -> u32 {
    let mut hasher = Hasher::new_with_initial(before);
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}

/// Fills the first eight bytes with the hash of the others.
pub(super) fn put_checksum(bytes: &mut [u8]) {
    if let Some((check, rest)) = bytes.split_first_chunk_mut() {
        *check = hash64(rest).to_le_bytes();
    }
}

pub(super) fn put_ballot(to: &mut impl BufMut, ballot: Ballot) {
    to.put_u64_le(ballot.epoch.get());
    to.put_u64_le(ballot.round.get());
    to.put_u64_le(ballot.node.get());
}

pub(super) fn get_ballot(from: &mut &[u8]) -> Ballot {
    Ballot {
        epoch: Epoch::new(from.get_u64_le()),
        round: Round::new(from.get_u64_le()),
        node: NodeId::new(from.get_u64_le()),
    }
}

pub(super) fn put_identity(to: &mut impl BufMut, identity: &LogIdentity) {
    to.put_slice(&identity.cluster.0);
    to.put_u64_le(identity.node.get());
    to.put_u64_le(identity.incarnation.get());
}

pub(super) fn get_identity(from: &mut &[u8]) -> LogIdentity {
    LogIdentity {
        cluster: ClusterId(from.get_u128().to_be_bytes()),
        node: NodeId::new(from.get_u64_le()),
        incarnation: Incarnation::new(from.get_u64_le()),
    }
}
