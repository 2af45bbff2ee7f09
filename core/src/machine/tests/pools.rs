//! Claims for one or several locks of a pool.

use super::handover::with_owner;
use super::tag_edits::edit_taints;
use super::taints::wait_for;
use super::*;
use alloc::string::{String, ToString};

const NONE: RetryIdentity = RetryIdentity::None;
const POOL: [&str; 3] = ["d/1", "d/2", "d/3"];

pub(super) fn any_of(names: &[&str], count: u8) -> Operation {
    let locks = LockSet::alike(names.iter().map(|it| path(it)), Exclusive).unwrap();
    Operation::Acquire(Acquire {
        any: Some(0),
        wait_ms: 60_000,
        count: (count != 1).then_some(count),
        ..Acquire::of(locks, LEASE)
    })
}

pub(super) fn found_by(search: Option<u64>, mut operation: Operation) -> Operation {
    if let Operation::Acquire(claim) = &mut operation {
        claim.search_hash = search;
    }
    operation
}

fn names_of(grant: &Granted) -> Vec<String> {
    grant.parts.iter().map(|it| it.key.to_string()).collect()
}

#[test]
fn a_claim_with_a_count_holds_back_free_locks_until_it_gets_all() {
    let mut world = World::new();
    let first = world.granted(NONE, any_of(&POOL, 2));
    assert_eq!(names_of(&first), ["d/1", "d/2"]);
    let ticket = world.queued(NONE, any_of(&POOL, 2)).0;
    let later = world.queued(NONE, wait_for("d/3")).0;
    world.restart();
    assert_eq!(
        world.offers_after(release("d/1", first.fence)),
        [ticket, later]
    );
    let answer = world
        .execute_with_events(NONE, Operation::Confirm { ticket })
        .0;
    assert!(matches!(answer, Answer::Granted(grant) if names_of(&grant) == ["d/1", "d/2"]));
}

#[test]
fn with_too_few_untainted_locks_a_claim_is_refused_or_set_aside() {
    let mut world = World::new();
    let holder = world.granted(NONE, any_of(&POOL, 2)).fence;
    let ticket = world.queued(NONE, any_of(&POOL, 2)).0;
    for name in ["d/1", "d/2"] {
        world.offers_after(edit_taints(path(name), "broken=yes", &[]));
    }
    assert!(matches!(
        world.refusal_of(any_of(&POOL, 2)),
        Refusal::Tainted { .. }
    ));
    let single = world.granted(NONE, any_of(&POOL, 1)).fence;
    assert_eq!(world.offers_after(release("d/3", single)), []);
    assert_eq!(world.offers_after(release("d/1", holder)), []);
    assert_eq!(
        world.offers_after(edit_taints(path("d/2"), "", &["broken"])),
        [ticket]
    );
}

#[test]
fn an_owner_books_one_lock_of_a_pool_after_the_other() {
    let mut world = World::new();
    let book = || with_owner("ann", any_of(&POOL, 1));
    for name in POOL {
        assert_eq!(names_of(&world.granted(NONE, book())), [name]);
    }
    assert!(matches!(world.refusal_of(book()), Refusal::Owned { .. }));
}

#[test]
fn a_retry_may_name_other_locks_but_no_other_search_or_count() {
    let mut world = World::new();
    let reused = Answer::Refused(Refusal::RequestIdReused);
    // An attempt below level 5 has no search.
    for (id, search) in [(1, None), (2, Some(7))] {
        let first = world.granted(key(id), found_by(search, any_of(&POOL, 1)));
        let retry = found_by(Some(7), any_of(&["d/8", "d/9"], 1));
        assert_eq!(world.granted(key(id), retry).fence, first.fence);
    }
    assert_eq!(
        world.execute(key(2), found_by(Some(8), any_of(&POOL, 1))),
        reused
    );
    assert_eq!(
        world.execute(key(2), found_by(Some(7), any_of(&POOL, 2))),
        reused
    );
}
