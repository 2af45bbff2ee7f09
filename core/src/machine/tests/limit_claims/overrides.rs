//! Overrides that are added while claims wait.

use super::*;

#[test]
fn a_new_override_serves_its_claims_in_turn_although_others_wait_before_them() {
    let mut world = World::new();
    world.set_limit("per-repo", "repo", 1);
    world.granted(RetryIdentity::None, job(WEB));
    let others = [
        r#"user="ann""#,
        r#"user="bob""#,
        r#"user="bob""#,
        r#"user="bob", kind="test""#,
    ];
    let jobs = others.map(|other| waiting_job(&format!("{WEB}, {other}")));
    let tickets = jobs.map(|job| world.queued(RetryIdentity::None, job).0);

    let (_, events) = world.execute_with_events(
        RetryIdentity::None,
        set("per-repo/bob", r#"user="bob""#, Some(2)),
    );
    assert_eq!(offers(&events), tickets[1..3]);
    assert_eq!(world.limit_view("per-repo").waiting, 1);
}
