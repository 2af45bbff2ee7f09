//! API keys end by the time of day, although agreed time has stood still.

use super::signed_keys::{last_failure, set_clock};
use super::*;
use crate::config::Unauthenticated;
use crate::node::output::QueryResult;

const YEAR_SECS: u32 = 365 * 86_400;

fn is_accepted(world: &mut World, user: &str) -> bool {
    matches!(
        request_as(world, user, ClientRequest::Me),
        Reply::Read(_, QueryResult::Me(_))
    )
}

#[test]
fn a_key_and_its_waits_end_at_its_deadline_until_it_is_extended() {
    let mut world = world();
    set_clock(&mut world, 0);
    add_user(&mut world, "ci", right(Verb::Lock, "*", None));
    granted(&mut world, "", acquire("a", 0));
    world.principal = key_of("ci");
    let waits = world.submit(1, RetryIdentity::None, acquire("a", 60_000));
    set_clock(&mut world, YEAR_SECS - 5);
    assert!(is_accepted(&mut world, "ci"));
    set_clock(&mut world, YEAR_SECS + 5);
    assert!(!is_accepted(&mut world, "ci"));
    assert!(matches!(
        last_failure(&world, waits),
        Some(Failure::Unauthenticated(Unauthenticated::Expired { .. }))
    ));
    assert!(is_accepted(&mut world, "lock"), "it has no deadline");
    configure(
        &mut world,
        Change::SetApiKey {
            user: "ci".into(),
            hash: KeyHash::of("ci"),
            ttl_ms: YEAR_MS,
        },
    );
    assert!(is_accepted(&mut world, "ci"));
    set_clock(&mut world, 2 * YEAR_SECS + 10);
    assert!(!is_accepted(&mut world, "ci"));
}
