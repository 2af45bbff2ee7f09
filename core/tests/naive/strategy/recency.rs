//! How recent the knowledge is with which a server sends a command.

use proptest::prelude::*;

/// Which state of a lease, or which request for a claim, a command names.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Recency {
    Latest,
    Previous,
    /// One that never existed.
    Impossible,
    /// The command names none.
    Unknown,
}

pub(super) fn known_lease() -> impl Strategy<Value = Recency> {
    (0u8..8).prop_map(|draw| match draw {
        0 => Recency::Impossible,
        1 => Recency::Previous,
        2 | 3 => Recency::Unknown,
        _ => Recency::Latest,
    })
}

pub(super) fn known_request() -> impl Strategy<Value = Recency> {
    (0u8..8).prop_map(|draw| match draw {
        0 => Recency::Unknown,
        1 => Recency::Previous,
        _ => Recency::Latest,
    })
}
