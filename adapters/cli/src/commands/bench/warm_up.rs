//! The end of the default warm-up of new servers.
//!
//! A server fills segments with zeros before it needs them. While each is twice as large as the one
//! before, it writes several times as many zeros as log, and its syncs wait behind them.

use std::cell::OnceCell;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::wal::SEGMENT_BYTES;

/// A light load would take minutes to reach a segment of the full size.
const LONGEST: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct WarmUp {
    deadline: OnceCell<HostTime>,
}

impl WarmUp {
    /// The first call starts the time limit.
    pub(super) fn is_over(&self, now: HostTime, shortest_log_bytes: u64) -> bool {
        let deadline = *self.deadline.get_or_init(|| now.plus(LONGEST));
        // All smaller segments together are about as large as one of the full size.
        shortest_log_bytes >= SEGMENT_BYTES || now >= deadline
    }
}

#[cfg(test)]
mod tests {
    use super::{HostTime, LONGEST, SEGMENT_BYTES, WarmUp};
    use tenure_core::base::ids::SegmentNo;
    use tenure_core::wal::SegmentSizes;

    #[test]
    fn it_lasts_until_the_segments_have_their_full_size() {
        let sizes =
            (1..).map(|number| SegmentSizes::default().segment_bytes(SegmentNo::new(number)));
        let smaller: u64 = sizes.take_while(|size| *size < SEGMENT_BYTES).sum();
        let warm_up = WarmUp::default();
        assert!(!warm_up.is_over(HostTime::ZERO, smaller));
        assert!(warm_up.is_over(HostTime::ZERO, smaller + SEGMENT_BYTES / 8));
    }

    #[test]
    fn it_has_a_time_limit() {
        let (warm_up, begin) = (WarmUp::default(), HostTime::ZERO.plus(LONGEST));
        assert!(!warm_up.is_over(begin, 0));
        assert!(!warm_up.is_over(begin.plus(LONGEST / 2), 0));
        assert!(warm_up.is_over(begin.plus(LONGEST), 0));
    }
}
