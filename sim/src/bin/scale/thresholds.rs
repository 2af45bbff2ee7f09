//! Limits that don't depend on the load of the machine. The allocator counts for the whole process,
//! so there is one test.

use super::{EXPIRING, LEASE, machine_with_locks};
use tenure_core::base::limits::EXPIRY_BATCH_MAX;

/// The most heap memory that a held lock may use.
const BYTES_MAX: f64 = 500.0;

#[test]
#[ignore = "slow"]
fn locks_are_small_and_end_in_small_steps() {
    let (bytes, mut log) = machine_with_locks(EXPIRING, LEASE);
    assert!(bytes <= BYTES_MAX, "a held lock takes {bytes:.0} bytes");
    let each = EXPIRING as f64 / log.expire_all().len() as f64;
    assert!(
        each <= EXPIRY_BATCH_MAX as f64,
        "one step ends {each:.0} leases"
    );
}
