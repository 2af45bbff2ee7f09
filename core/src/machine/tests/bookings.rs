//! Detached claims, and what happens to them while they wait.

use super::device_dispatch::{NONE, any_phones, changed, phones, rule};
use super::tag_edits::edit_taints;
use super::taints::wait_for;
use super::*;
use crate::base::limits::WAIT_MS_MAX;
use crate::config::{Access, Change, KeyHash};

const DAY_MS: u64 = 24 * 3_600_000;

/// Bob's claim for `d/1`, by its name or as a phone.
pub(super) fn booking(is_for_pool: bool) -> Operation {
    let claim = if is_for_pool {
        any_phones(&["d/1"], 1)
    } else {
        lease("d/1")
    };
    changed(claim, |it| {
        it.owner = Some("bob".into());
        it.wait_ms = WAIT_MS_MAX;
        it.detached = true;
    })
}

pub(super) fn cancel(is_for_pool: bool) -> Operation {
    Operation::CancelBooking {
        owner: "bob".into(),
        key: (!is_for_pool).then(|| path("d/1")),
        pool: phones().filter(|_| is_for_pool),
    }
}

pub(super) fn api_key(ttl_ms: u64) -> Change {
    Change::ApiKey {
        user: "ann".into(),
        hash: KeyHash::of(ttl_ms.to_le_bytes()),
        ttl_ms,
        is_only: true,
        right: None,
    }
}

fn access(access: Access) -> Change {
    Change::Access {
        name: "default".into(),
        access,
    }
}

/// Runs a test for both kinds of bookings. It gets the release for which the booking waits.
fn with_waiting_booking(test: impl Fn(&mut World, Operation, bool)) {
    for is_for_pool in [false, true] {
        let mut world = World::with_phones(&["d/1"], &["d/*"]);
        world.machine.limits.expiry_batch = 1;
        world.configure(api_key(DAY_MS));
        let fence = world.take_for_a_month("d/1");
        assert!(matches!(
            world.execute(key(1), booking(is_for_pool)),
            Answer::BookingQueued { position: 1, .. }
        ));
        test(&mut world, release("d/1", fence), is_for_pool);
    }
}

fn only_grant(events: &[Event]) -> Granted {
    match events {
        [
            Event::Ended {
                answer: Answer::Granted(grant),
                ..
            },
        ] => grant.clone(),
        _ => panic!("{events:?}"),
    }
}

#[test]
fn it_outlives_its_server_and_its_api_key_and_its_ttl_begins_at_the_grant() {
    with_waiting_booking(|world, release, is_for_pool| {
        world.boot += 1;
        assert_eq!(world.advance(20 * DAY_MS), []);
        assert_eq!(world.configure(api_key(2 * DAY_MS)), []);
        world.queued(NONE, acquire("d/1", Exclusive, LEASE, 1000));
        assert_eq!(world.configure(access(Access::Draining)), []);
        let grant = only_grant(&world.settle_after(release));
        assert_eq!(grant.remaining_ms, Some(10_000));
        assert_eq!(
            world.granted(key(1), booking(is_for_pool)).fence,
            grant.fence
        );
    });
}

#[test]
fn an_owner_waits_once_and_cancels_the_wait_or_its_grant_but_nothing_else() {
    with_waiting_booking(|world, release, is_for_pool| {
        assert_eq!(
            world.refusal_of(booking(is_for_pool)),
            Refusal::Owned { by: Vec::new() }
        );
        world.principal = "amy";
        assert_eq!(world.settle_after(cancel(is_for_pool)), []);
        world.principal = "ann";
        assert_eq!(world.settle_after(cancel(!is_for_pool)), []);
        assert!(matches!(
            world.execute_with_events(NONE, cancel(is_for_pool)).0,
            Answer::Cancelled { .. }
        ));
        world.settle_after(booking(is_for_pool));
        only_grant(&world.settle_after(release));
        assert!(matches!(
            world.execute(NONE, cancel(is_for_pool)),
            Answer::Released { already: false, .. }
        ));
        world.granted(
            NONE,
            changed(booking(is_for_pool), |it| it.detached = false),
        );
        assert!(matches!(
            world.execute(NONE, cancel(is_for_pool)),
            Answer::Released { already: true, .. }
        ));
    });
}

#[test]
fn a_frozen_zone_or_a_taint_only_sets_it_aside() {
    with_waiting_booking(|world, release, _| {
        assert_eq!(world.configure(access(Access::Frozen)), []);
        assert_eq!(world.settle_after(release), []);
        only_grant(&world.configure(access(Access::Open)));
    });
    for tainted in [path("d/1"), Key::for_path_prefix("d/").unwrap()] {
        with_waiting_booking(|world, release, _| {
            assert_eq!(
                world.settle_after(edit_taints(tainted.clone(), "freeze=audit", &[])),
                []
            );
            assert_eq!(world.settle_after(release), []);
            only_grant(&world.settle_after(edit_taints(tainted.clone(), "", &["freeze"])));
        });
    }
}

#[test]
fn it_ends_with_its_user_or_its_last_permission() {
    for change in [
        Change::RemoveUser("ann".into()),
        Change::Disallow(rule("a*", "d/*", 0)),
    ] {
        with_waiting_booking(|world, release, _| {
            assert!(matches!(
                ended_tickets(&world.configure(change.clone()))[..],
                [(_, Answer::Refused(_))]
            ));
            assert_eq!(world.settle_after(release), []);
        });
    }
}

/// A later change extends the pass over the waiting claims to those that were made meanwhile.
#[test]
fn it_is_not_ended_by_an_earlier_removal_of_its_user() {
    for level in [Level::VERSION_0_5, Level::LATEST] {
        let mut world = World::with_phones_at(level, &["d/1"], &["d/*", "e/*"]);
        world.configure(api_key(DAY_MS));
        world.take_for_a_month("d/1");
        for _ in 0..20 {
            world.queued(NONE, wait_for("d/1"));
        }
        world.machine.limits.expiry_batch = 1;
        for change in [Change::RemoveUser("ann".into()), api_key(2 * DAY_MS)] {
            world.execute_with_events(NONE, world.config_command(change));
        }
        let Answer::BookingQueued { ticket, .. } = world.execute(key(1), booking(false)) else {
            panic!("the device is taken");
        };
        world.restart();
        assert!(world.machine.recheck.is_some());
        world.configure(Change::Disallow(rule("a*", "e/*", 0)));
        let view = world.machine.ticket_view(ZoneId::default(), ticket);
        assert_eq!(view.is_some(), level == Level::LATEST, "{level:?}");
    }
}

#[test]
fn it_skips_the_devices_for_which_it_has_lost_the_permission() {
    let mut world = World::with_phones(&["d/1", "e/1"], &["d/*", "e/*"]);
    let fences = ["d/1", "e/1"].map(|it| world.take_for_a_month(it));
    world.settle_after(booking(true));
    assert_eq!(world.configure(Change::Disallow(rule("a*", "d/*", 0))), []);
    assert_eq!(world.settle_after(release("d/1", fences[0])), []);
    assert_eq!(
        *only_grant(&world.settle_after(release("e/1", fences[1]))).key(),
        path("e/1")
    );
}

#[test]
fn it_needs_an_owner_an_end_a_wait_and_one_target() {
    let faults: [fn(&mut Acquire); 4] = [
        |it| it.owner = None,
        |it| it.life = Lifetime::Static,
        |it| it.wait_ms = 0,
        |it| it.pool = None,
    ];
    for fault in faults {
        assert!(matches!(
            World::new().refusal_of(changed(booking(true), fault)),
            Refusal::Invalid { .. }
        ));
    }
}

#[test]
fn its_position_counts_earlier_claims_for_a_pool_whether_or_not_they_name_its_device() {
    for candidate in ["d/1", "d/2"] {
        let mut world = World::with_phones(&["d/1", "d/2"], &["d/*"]);
        world.take_for_a_month("d/1");
        world.take_for_a_month("d/2");
        world.queued(NONE, any_phones(&[candidate], 1));
        world.queued(NONE, acquire("d/1", Exclusive, LEASE, 1000));
        let Answer::BookingQueued { ticket, .. } = world.execute(key(1), booking(false)) else {
            panic!("the device is taken");
        };
        world.queued(NONE, any_phones(&[candidate], 1));
        let view = world
            .machine
            .blocked_view(ZoneId::new(0), ticket, world.machine.stamp())
            .unwrap();
        assert_eq!(view.claim.position, 3);
        assert_eq!(view.earliest_start_ms.is_some(), candidate == "d/1");
    }
}

#[test]
fn its_start_is_unknown_while_a_job_keeps_its_device_idle() {
    let mut world = World::with_phones(&["d/1", "d/2"], &["d/*"]);
    world.granted(NONE, lease("d/2"));
    world.settle_after(any_phones(&["d/1", "d/2"], 2));
    let Answer::BookingQueued { ticket, .. } = world.execute(key(1), booking(false)) else {
        panic!("the device is kept");
    };
    let view = world
        .machine
        .blocked_view(ZoneId::new(0), ticket, world.machine.stamp())
        .unwrap();
    assert_eq!(view.earliest_start_ms, None);
}

#[test]
fn it_needs_the_old_token_key_only_if_a_client_has_got_its_token() {
    let old_tokens = |world: &World| {
        let machine = &world.machine;
        let mut count = OldTokenCount::new(machine.applied(), machine.stamp());
        core::iter::repeat_with(|| count.resume(machine))
            .flatten()
            .next()
    };
    with_waiting_booking(|world, release, is_for_pool| {
        only_grant(&world.settle_after(release));
        assert_eq!(old_tokens(world), Some(0));
        world.granted(key(1), booking(is_for_pool));
        assert_eq!(old_tokens(world), Some(1), "a retry gets the token");
        world.settle_after(cancel(is_for_pool));
        world.granted(key(2), booking(is_for_pool));
        assert_eq!(old_tokens(world), Some(1), "the lock was free");
    });
}
