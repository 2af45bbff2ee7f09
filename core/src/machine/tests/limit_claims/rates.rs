//! Limits with a period.

use super::*;

const NONE: RetryIdentity = RetryIdentity::None;

pub(in crate::machine::tests) fn set_rate(name: &str, max: u32, period_ms: u64) -> Operation {
    Operation::SetRateLimit {
        name: name.into(),
        group: Group::from_text("repo").unwrap(),
        max: Some(max),
        period_ms,
    }
}

#[test]
fn a_grant_counts_for_the_period_whatever_its_lifetime() {
    let mut world = World::new();
    world.execute(NONE, set_rate("calls", 2, 30_000));
    let released = world.granted(NONE, job(WEB));
    world.execute(NONE, release_grant(&released));
    world.advance(1000);
    let mut forever = claim_of(WEB, 1, &[], 0);
    forever.life = Lifetime::Static;
    world.granted(NONE, Operation::Acquire(forever));
    world.granted(NONE, job(API));
    world.restart();
    world.advance(28_999);
    let refusal = world.refusal_of(job(WEB));
    assert_eq!(refusal.retry_after_ms(), Some(2));
    let text = r#"limit calls allows 2 for {repo="web"}; in use: 2"#;
    assert_eq!(refusal.to_string(), text);
    world.advance(1);
    world.granted(NONE, job(WEB));
    world.advance(1000);
    world.granted(NONE, job(WEB));
    assert_eq!(world.stopped_by(job(WEB)).used, 2);
}

#[test]
fn a_claim_spends_no_rate_while_it_waits_for_another_limit() {
    let mut world = World::new();
    world.execute(NONE, set_rate("calls", 2, 30_000));
    world.set_limit("running", "repo", 1);
    let first = world.granted(NONE, job(WEB));
    assert_eq!(world.refusal_of(job(WEB)).retry_after_ms(), None);
    let second = world.queued(NONE, waiting_job(WEB)).0;
    assert_eq!(world.limit_view("calls").used, 1);
    world.execute_with_events(NONE, release_grant(&first));
    let second = world.confirmed(second);
    world.execute(NONE, release_grant(&second));
    assert_eq!(world.stopped_by(job(WEB)).limit(), "calls");
    let third = world.queued(NONE, waiting_job(WEB)).0;
    assert_eq!(offers(&world.advance(30_000)), [third]);
}

#[test]
fn a_retry_and_an_adoption_do_not_count_again() {
    let mut world = World::new();
    world.execute(NONE, set_rate("calls", 5, 30_000));
    let grant = world.granted(key(1), job(WEB));
    world.granted(key(1), job(WEB));
    let adopt = Operation::Adopt {
        key: grant.key().clone(),
        fence: grant.fence,
    };
    world.granted(key(2), adopt);
    assert_eq!(world.limit_view("calls").used, 1);
}

#[test]
fn limits_share_a_group_only_with_different_periods_which_overrides_inherit() {
    let mut world = World::new();
    world.execute(NONE, set_rate("minute", 1, 60_000));
    let same = world.refusal_of(set_rate("again", 1, 60_000));
    assert!(matches!(same, Refusal::GroupInUse { .. }));
    let changed = world.refusal_of(set_rate("minute", 1, 1000));
    assert_eq!(changed, Refusal::OtherGroup);
    for period_ms in [0, limits::RATE_PERIOD_MS_MAX + 1] {
        let refusal = world.refusal_of(set_rate("bad", 1, period_ms));
        assert!(matches!(refusal, Refusal::Invalid { .. }));
    }
    world.execute(NONE, set_rate("hour", 9, 3_600_000));
    world.set_limit("minute", "repo", 2);
    world.set_limit("minute/web", WEB, 3);
    world.restart();
    for name in ["minute", "minute/web"] {
        assert_eq!(world.limit_view(name).period_ms, Some(60_000));
    }
}

#[test]
fn a_refusal_names_the_full_rate_whose_permit_returns_last() {
    for periods in [[1000, 9000], [9000, 1000]] {
        let mut world = World::new();
        world.set_limit("a", "repo", 1);
        world.execute(NONE, set_rate("b", 1, periods[0]));
        world.execute(NONE, set_rate("c", 1, periods[1]));
        world.execute(NONE, set_rate("with-room", 2, 60_000));
        world.granted(NONE, job(WEB));
        assert_eq!(world.refusal_of(job(WEB)).retry_after_ms(), Some(9001));
    }
}

#[test]
fn only_a_looser_override_admits_more_claims_within_the_period() {
    let mut world = World::new();
    world.execute(NONE, set_rate("calls", 2, 30_000));
    world.granted(NONE, job(WEB));
    world.granted(NONE, job(WEB));
    world.set_limit("calls/web", WEB, 1);
    assert_eq!(world.stopped_by(job(WEB)).max, 2);
    world.advance(30_000);
    world.granted(NONE, job(WEB));
    assert_eq!(world.stopped_by(job(WEB)).max, 1);
    world.set_limit("calls/web", WEB, 3);
    world.granted(NONE, job(WEB));
    world.granted(NONE, job(WEB));
}
