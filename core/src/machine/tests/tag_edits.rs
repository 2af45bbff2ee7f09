//! Labels and taints that are set and removed by name.

use super::pools::any_of;
use super::taints::{slow_reviews, tags, taint, tolerating, wait_for};
use super::*;
use crate::protocol::answer::Table;
use crate::protocol::tag_edit::TagEdit;
use alloc::format;

const NONE: RetryIdentity = RetryIdentity::None;

pub(super) fn edit_taints(key: Key, set: &str, removed: &[&str]) -> Operation {
    Operation::EditTags {
        edit: TagEdit::taints(key, tags(set)).removing(removed).unwrap(),
    }
}

fn refused_tickets(events: &[Event]) -> Vec<TicketId> {
    let ended = ended_tickets(events).into_iter();
    let tainted = ended.filter(|it| matches!(it.1, Answer::Refused(Refusal::Tainted { .. })));
    tainted.map(|it| it.0).collect()
}

#[test]
fn an_edit_changes_only_its_names_and_a_retry_gets_the_first_answer() {
    for edit in [TagEdit::labels, TagEdit::taints] {
        let mut world = World::new();
        world.execute(
            NONE,
            Operation::EditTags {
                edit: edit(path("d"), tags("a=x,b=x,c=x")),
            },
        );
        let change = edit(path("d"), tags("b=y,d=y")).removing(&["c", "absent"]);
        let change = Operation::EditTags {
            edit: change.unwrap(),
        };
        let first = world.execute(key(1), change.clone());
        let Answer::TagsEdited { old, new, .. } = &first else {
            panic!("{first:?}");
        };
        assert_eq!(*old, tags("a=x,b=x,c=x"));
        assert_eq!(*new, tags("a=x,b=y,d=y"));
        world.restart();
        assert_eq!(world.execute(key(1), change), first);
    }
}

#[test]
fn a_set_that_would_grow_too_large_stays_as_it_is() {
    let mut world = World::new();
    let long = |name| edit_taints(path("d"), &format!("{name}={}", "x".repeat(600)), &[]);
    world.execute(NONE, long("a"));
    let what = Table::Tags;
    assert_eq!(
        world.execute(key(1), long("b")),
        Answer::Refused(Refusal::Quota { what })
    );
    world.restart();
    assert_eq!(world.inspect("d").card.unwrap().taints.pairs().len(), 1);
}

#[test]
fn a_taint_refuses_named_claims_that_wait_or_have_an_offer_and_no_others() {
    for target in [path("d/1"), Key::for_path_prefix("d/").unwrap()] {
        let mut world = World::new();
        let holder = world.granted(NONE, lease("d/1")).fence;
        let named = [1, 2].map(|_| world.queued(NONE, wait_for("d/1")).0);
        world.queued(NONE, any_of(&["d/1"], 1));
        world.queued(NONE, tolerating("freeze=audit", wait_for("d/1")));
        assert_eq!(world.offers_after(release("d/1", holder)), [named[0]]);
        let freeze = edit_taints(target, "freeze=audit", &[]);
        assert_eq!(
            refused_tickets(&world.execute_with_events(NONE, freeze).1),
            named
        );
        assert_eq!(world.inspect("d/1").waiting, 2);
    }
}

#[test]
fn a_written_taint_refuses_its_waiters_once_it_is_set_by_name() {
    let mut world = World::new();
    world.granted(NONE, lease("d"));
    let waiting = world.queued(NONE, wait_for("d")).0;
    world.offers_after(taint(path("d"), "freeze=audit"));
    let again = edit_taints(path("d"), "freeze=audit", &[]);
    assert_eq!(
        refused_tickets(&world.execute_with_events(NONE, again).1),
        [waiting]
    );
    world.offers_after(taint(path("d"), ""));
    assert_eq!(world.inspect("d").card, None);
}

#[test]
fn many_waiters_are_refused_in_slices_also_across_snapshots() {
    let (mut world, claims) = slow_reviews();
    let freeze = edit_taints(Key::for_path_prefix("d/").unwrap(), "freeze=audit", &[]);
    let mut refused = refused_tickets(&world.execute_with_events(NONE, freeze).1);
    assert!(refused.len() < 5);
    while !world.machine.taint_reviews.is_empty() {
        world.restart();
        refused.extend(refused_tickets(&world.advance(0)));
    }
    assert_eq!(refused, Vec::from_iter(claims.iter().map(|it| it.1)));
}
