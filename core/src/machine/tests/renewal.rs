//! A promised end moves earlier only by a renewal that names the last one.

use super::*;
use crate::protocol::log_codec::{self, LevelNotice};

impl World {
    /// Renews lock `a`. Returns the answer's number and kept end, and the time that is left.
    fn renew_after(
        &mut self,
        fence: Fence,
        ttl_ms: Option<u64>,
        renewal: Option<u32>,
    ) -> (Option<u32>, Option<u64>, u64) {
        let validity = Validity {
            renewal,
            ..Validity::ALWAYS
        };
        let answer =
            self.execute_with_validity(validity, RetryIdentity::None, renew("a", fence, ttl_ms));
        let Answer::Renewed {
            renewal,
            remaining_ms,
            ..
        } = answer
        else {
            panic!("{answer:?}");
        };
        (renewal, remaining_ms, self.time_left())
    }

    fn time_left(&self) -> u64 {
        self.inspect("a").holders[0].remaining_ms.unwrap()
    }
}

#[test]
fn a_renewal_that_names_the_last_one_shortens_the_lease() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let shortened = world.renew_after(fence, Some(5_000), Some(0));
    assert_eq!(shortened, (Some(1), None, 5_000));
    let shortened = world.renew_after(fence, Some(500), Some(1));
    assert_eq!(shortened, (Some(2), None, 500));
}

#[test]
fn any_other_shorter_ttl_counts_for_later_renewals() {
    for follows in [None, Some(0), Some(2)] {
        let mut world = World::new();
        let fence = world.granted(RetryIdentity::None, lease("a")).fence;
        world.renew_after(fence, Some(60_000), None);
        let late = world.renew_after(fence, Some(1_000), follows);
        assert_eq!(late, (Some(2), Some(60_000), 60_000));
        let without_ttl = world.renew_after(fence, None, Some(2));
        assert_eq!(without_ttl, (Some(3), Some(60_000), 60_000));
        world.ms += 59_500;
        assert_eq!(world.renew_after(fence, None, None), (Some(4), None, 1_000));
    }
}

/// A renewal promises its ttl even if the lease's end does not change.
#[test]
fn a_renewal_that_keeps_the_end_still_outdates_a_delayed_one() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    world.renew_after(fence, Some(8_000), None);
    assert_eq!(world.renew_after(fence, Some(500), Some(0)).2, 10_000);
}

#[test]
fn a_lease_from_before_the_rise_of_the_level_cannot_be_named_by_its_grant() {
    let mut world = World::at_level(Level::IN_TIME, Limits::default());
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    assert_eq!(
        world.renew_after(fence, Some(60_000), None),
        (None, None, 60_000)
    );
    let level = Level::SENDER_TIME.get();
    world.apply_entry(
        EntryKind::Batch,
        &[log_codec::encode_level_notice(LevelNotice::Raise { level })],
    );
    let late = world.renew_after(fence, Some(500), Some(0));
    assert_eq!(late, (Some(1), Some(60_000), 60_000));
}

#[test]
fn at_the_second_level_a_renewal_shortens_the_end_that_it_names() {
    let mut world = World::at_level(Level::IN_TIME, Limits::default());
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let end = world.machine.stamp().plus(Duration::from_secs(10));
    for (follows, left) in [(ClusterTime::ZERO, 10_000), (end, 500)] {
        let validity = Validity {
            follows: Some(follows),
            ..Validity::ALWAYS
        };
        world.execute_with_validity(validity, RetryIdentity::None, renew("a", fence, Some(500)));
        assert_eq!(world.time_left(), left);
    }
}

#[test]
fn the_named_renewal_has_a_format_of_its_own_in_the_log() {
    let mut world = World::new();
    for (checked, envelope) in [(None, "261409000200"), (Some(7), "26150900020107")] {
        let validity = Validity {
            until: ClusterTime::from_nanos(9),
            follows: None,
            renewal: Some(2),
            checked_config: checked.map(crate::base::ids::ChangeId::new),
            checked_fence: None,
        };
        let operation = renew("a", Fence::new(3), Some(500));
        let bytes = world.encode(validity, RetryIdentity::None, operation);
        let hex: std::string::String = bytes.iter().map(|b| std::format!("{b:02x}")).collect();
        assert!(hex.contains(envelope), "{hex}");
        assert_eq!(log_codec::decode(&bytes).unwrap().validity, validity);
    }
}
