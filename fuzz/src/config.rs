//! What a server reads about its cluster: from its data directory, and from the member that lets it
//! join.

use crate::memory_limit;
use tenure_core::base::hash::hash64;
use tenure_core::config::bootstrap::BootstrapRecord;
use tenure_core::config::{Membership, SharedConfig};

/// The memory limit, as a multiple of the input. The worst case is a change in the history, which
/// may have two bytes.
const MEMORY_FACTOR: u64 = 512;

/// Reads `bytes` as a configuration, as the voters of an epoch, and as the record of a founding.
pub fn config(bytes: &[u8]) {
    let shared =
        memory_limit::with_memory_limit(bytes.len(), MEMORY_FACTOR, || SharedConfig::parse(bytes));
    if let Ok(shared) = shared {
        assert_eq!(SharedConfig::parse(&shared.encode()).as_ref(), Ok(&shared));
        check_membership(&shared.membership());
    }
    let membership =
        memory_limit::with_memory_limit(bytes.len(), MEMORY_FACTOR, || Membership::parse(bytes));
    if let Ok(membership) = membership {
        check_membership(&membership);
    }
    if let Some((_, rest)) = bytes.split_first_chunk::<8>() {
        let right = [&hash64(rest).to_le_bytes()[..], rest].concat();
        if let Ok(record) = BootstrapRecord::parse(&right) {
            assert_eq!(record.encode(), right, "one record has one form");
        }
    }
}

fn check_membership(membership: &Membership) {
    let seats = membership.seats().len();
    assert!(membership.quorum() <= seats, "a majority can be reached");
    let again = Membership::parse(&membership.encode());
    assert_eq!(again.as_ref(), Ok(membership), "written and read back");
}
