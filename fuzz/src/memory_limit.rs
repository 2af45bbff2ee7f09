//! Limits for the memory that a target may use.

use allocation_counter::measure;

/// The memory that any input may use.
const BASE_BYTES: u64 = 64 << 10;

/// Runs `work` on `len` bytes of input. At any time it may hold at most 64 KiB plus `times` the
/// input.
pub(crate) fn with_memory_limit<T>(len: usize, times: u64, work: impl FnOnce() -> T) -> T {
    let mut done = None;
    let cost = measure(|| done = Some(work()));
    let len = u64::try_from(len).expect("a length fits 64 bits");
    let allowed = BASE_BYTES + times * len;
    assert!(
        cost.bytes_max <= allowed,
        "{} bytes were held at once for {len} bytes of input; {allowed} are allowed",
        cost.bytes_max
    );
    done.expect("the work was done")
}

#[cfg(test)]
mod tests {
    use super::with_memory_limit;

    #[test]
    #[should_panic(expected = "bytes were held at once")]
    fn memory_beyond_the_limit_is_seen() {
        with_memory_limit(10, 4, || drop(vec![0_u8; 70_000]));
    }

    #[test]
    fn memory_in_the_limit_is_allowed() {
        assert_eq!(
            with_memory_limit(10_000, 4, || vec![0_u8; 70_000].len()),
            70_000
        );
    }
}
