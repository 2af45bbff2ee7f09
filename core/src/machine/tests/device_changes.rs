//! What a change of one device costs, and how long other pools wait for a pass.

use super::bookings::booking;
use super::device_dispatch::{NONE, any_phones, changed, label, rule};
use super::tag_edits::edit_taints;
use super::*;
use crate::base::hash::hash64;
use crate::base::limits::{CLAIM_KEYS_MAX, LEASE_MS_MAX, WAIT_MS_MAX};
use crate::base::test_case_counts::is_full_size;
use crate::config::{Change, Verb};
use crate::protocol::answer::Table;
use crate::protocol::pool::Pool;
use crate::protocol::selector::Selector;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString as _};
use core::ops::Bound::{Included, Unbounded};

fn device(number: usize) -> String {
    format!("d/{number:05}")
}

fn in_pool(labels: &str, claim: Operation) -> Operation {
    let pool = Pool::with_labels(Selector::parse(labels).unwrap());
    changed(claim, |it| it.pool = pool.map(Box::new))
}

fn without_waiting(claim: Operation) -> Operation {
    changed(claim, |it| it.wait_ms = 0)
}

impl World {
    /// Devices with the labels of their numbers, all taken. Returns their fencing tokens.
    pub(super) fn with_taken_devices(
        count: usize,
        labels: impl Fn(usize) -> String,
    ) -> (Self, Vec<Fence>) {
        let mut world = Self::with_phones(&[], &["*"]);
        world.audits = false;
        let fences = Vec::from_iter((0..count).map(|number| {
            world.execute(NONE, label(&device(number), &labels(number)));
            world.granted(NONE, lease(&device(number))).fence
        }));
        (world, fences)
    }

    /// A waiting claim for devices that follow a random one, like those that a search finds.
    pub(super) fn search_and_claim(&self, labels: &str, count: u8, seed: u64) -> Operation {
        let zone = ZoneId::default();
        let selector = Selector::parse(labels).unwrap();
        let metadata = &self.machine.metadata;
        let random = hash64(&seed.to_le_bytes());
        let start = &*metadata
            .sample_device(Devices::All, zone, &[], random)
            .unwrap()
            .key;
        let after = metadata.devices_from(Devices::All, zone, Included(start));
        let before = metadata
            .devices_from(Devices::All, zone, Unbounded)
            .take_while(|it| *it.key < *start);
        let found = after
            .chain(before)
            .filter(|it| selector.matches(&it.labels))
            .take(CLAIM_KEYS_MAX);
        let names = Vec::from_iter(found.map(|it| Key::copied(&it.key).to_string()));
        in_pool(
            labels,
            any_phones(&Vec::from_iter(names.iter().map(String::as_str)), count),
        )
    }

    /// Applies a command and the work that it leaves.
    pub(super) fn finish(&mut self, operation: Operation) -> Vec<Event> {
        let mut events = self.execute_with_events(NONE, operation).1;
        while self.machine.unfinished_work().next().is_some() {
            events.extend(self.advance(0));
        }
        events
    }

    fn count_visits(&mut self, action: impl FnOnce(&mut Self)) -> u64 {
        let before = self.machine.total_record_visits();
        action(self);
        self.machine.total_record_visits() - before
    }
}

/// The visits for twenty of each: reports, changes of the pool, taints, new claims, new classes, and releases.
fn costs(device_count: usize, claim_count: u64) -> [u64; 6] {
    let (mut world, fences) =
        World::with_taken_devices(device_count, |it| format!("kind=phone,model={}", it % 2));
    let model = |seed: u64| format!("kind=phone and model={}", seed % 2);
    for seed in 0..claim_count {
        world.finish(world.search_and_claim(&model(seed), 1, seed));
    }
    let mut measure = |action: &dyn Fn(&mut World, usize)| {
        let numbers = (0..device_count).step_by(device_count / 20 - 1).take(20);
        world.count_visits(|world| numbers.for_each(|it| action(world, it)))
    };
    let claim_and_cancel = |world: &mut World, labels: &str, seed: usize| {
        let ticket = world
            .queued(NONE, world.search_and_claim(labels, 1, seed as u64))
            .0;
        world.finish(Operation::Cancel { ticket });
    };
    [
        measure(&|world, it| _ = world.finish(label(&device(it), "battery=80"))),
        measure(&|world, it| {
            world.finish(label(&device(it), "kind=tablet"));
            world.finish(label(&device(it), "kind=phone"));
        }),
        measure(&|world, it| {
            world.finish(edit_taints(path(&device(it)), "broken=yes", &[]));
            world.finish(edit_taints(path(&device(it)), "", &["broken"]));
        }),
        measure(&|world, it| claim_and_cancel(world, &model(0), it)),
        measure(&|world, it| claim_and_cancel(world, "kind=phone", it)),
        measure(&|world, it| {
            world.finish(world.search_and_claim(&model(it as u64), 1, it as u64));
            let events = world.finish(release(&device(it), fences[it]));
            assert!(matches!(events[..], [Event::Offered { .. }]), "{events:?}");
        }),
    ]
}

#[test]
fn no_change_or_claim_grows_with_the_pool_or_its_claims() {
    let scale = if is_full_size() { 100 } else { 10 };
    let small = costs(200, 10);
    let large = costs(200 * scale, 10 * scale as u64);
    assert!(
        small
            .iter()
            .zip(large)
            .all(|(small, large)| large <= 2 * small),
        "{small:?} {large:?}"
    );
}

#[test]
fn a_change_that_matches_no_waiting_claim_leaves_no_work() {
    let (mut world, _) = World::with_taken_devices(100, |_| "kind=phone".into());
    for seed in 0..50 {
        world.finish(world.search_and_claim("kind=phone", 1, seed));
    }
    let changes = [
        label(&device(7), "battery=80"),
        label("staging", "env=staging"),
        edit_taints(path("staging"), "broken=yes", &[]),
    ];
    for change in changes {
        world.execute(NONE, change);
        assert_eq!(world.machine.unfinished_work().count(), 0);
    }
}

/// Three free tablets, and a claim for four that is set aside. Passes over the phones take many entries.
fn with_claim_set_aside() -> World {
    let (mut world, _) = World::with_taken_devices(100, |_| "kind=phone".into());
    let tablets = ["t/1", "t/2", "t/3", "t/4"];
    for name in tablets {
        world.execute(NONE, label(name, "kind=tablet"));
    }
    world.take_for_a_month("t/1");
    world.finish(in_pool("kind=tablet", any_phones(&tablets, 4)));
    world.finish(world.search_and_claim("kind=phone", 1, 0));
    world.machine.limits.expiry_batch = 4;
    world
}

#[test]
fn work_for_one_pool_delays_no_answer_in_another() {
    let mut world = with_claim_set_aside();
    world.execute(NONE, label("staging", "env=staging"));
    world.take_for_a_month("staging");
    world.execute(NONE, world.search_and_claim("kind=phone", 1, 1));
    world.execute(
        NONE,
        in_pool("kind=phone and os=99", any_phones(&["d/00001"], 1)),
    );
    world.execute(NONE, label(&device(2), "kind=watch"));
    let refusal = world.refusal_of(without_waiting(in_pool(
        "env=staging",
        any_phones(&["staging"], 1),
    )));
    assert!(matches!(refusal, Refusal::Held { .. }), "{refusal:?}");
    world.granted(
        NONE,
        without_waiting(in_pool("kind=tablet", any_phones(&["t/2"], 1))),
    );
    assert!(world.machine.is_sweeping(ZoneId::default()));
}

#[test]
fn a_claim_waits_for_only_one_of_a_series_of_whole_passes() {
    let mut world = with_claim_set_aside();
    let is_granted = (0..300).any(|round| {
        let other = rule("bob", "x/*", 0);
        let change = if round % 2 == 0 {
            Change::Allow(other)
        } else {
            Change::Disallow(other)
        };
        world.execute(NONE, world.config_command(change));
        let claim = without_waiting(in_pool("kind=tablet", any_phones(&["t/2"], 1)));
        matches!(world.execute(NONE, claim), Answer::Granted(_))
    });
    assert!(is_granted && world.machine.is_sweeping(ZoneId::default()));
    world.restart();
}

#[test]
fn a_count_idles_no_device_behind_a_booking_that_arrived_before_it() {
    for (is_earlier, is_extended) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
        let fences = ["d/1", "d/2"].map(|it| world.granted(NONE, lease(it)).fence);
        let long = changed(booking(true), |it| {
            it.life = Lifetime::Lease {
                ttl_ms: if is_extended { 60_000 } else { LEASE_MS_MAX },
            };
            it.priority = 1;
        });
        let mut claims = [long, any_phones(&["d/1", "d/2"], 2)];
        if !is_earlier {
            claims.reverse();
        }
        for claim in claims {
            world.ms += 1;
            world.settle_after(claim);
        }
        world.ms += 1;
        world.settle_after(release("d/1", fences[0]));
        if is_extended {
            let fence = world.inspect("d/1").holders[0].fence;
            world.settle_after(renew("d/1", fence, Some(LEASE_MS_MAX)));
        }
        world.settle_after(release("d/2", fences[1]));
        let is_granted = matches!(world.execute(NONE, lease("d/2")), Answer::Granted(_));
        assert_eq!(is_granted, is_earlier);
    }
}

#[test]
fn beyond_the_limit_of_classes_a_claim_gets_only_a_matching_device() {
    let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
    world.machine.limits.selectors = 1;
    let fence = world.take_for_a_month("d/1");
    world.take_for_a_month("d/2");
    world.queued(NONE, in_pool("kind=tablet", any_phones(&["d/2"], 1)));
    let ticket = world.queued(NONE, any_phones(&["d/1"], 1)).0;
    let what = Table::Selectors;
    assert_eq!(world.refusal_of(booking(true)), Refusal::Quota { what });
    world.settle_after(label("d/1", "kind=watch"));
    assert_eq!(world.settle_after(release("d/1", fence)), []);
    assert_eq!(
        world.settle_after(label("d/1", "kind=phone")),
        [Event::Offered { ticket }]
    );
}

#[test]
fn a_claim_beyond_the_limit_of_classes_gets_any_device_once_there_is_room() {
    let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
    world.machine.limits.selectors = 1;
    world.take_for_a_month("d/1");
    let fence = world.take_for_a_month("d/2");
    let other = world
        .queued(NONE, in_pool("kind=tablet", any_phones(&["d/1"], 1)))
        .0;
    let ticket = world.queued(NONE, any_phones(&["d/1"], 1)).0;
    assert_eq!(world.finish(release("d/2", fence)), []);
    assert_eq!(
        world.offers_after(Operation::Cancel { ticket: other }),
        [ticket]
    );
}

#[test]
fn jobs_whose_candidates_are_all_forbidden_wait_for_other_devices_and_stay_visible() {
    for is_tainted in [false, true] {
        let mut world = World::with_phones(&["d/1", "e/1"], &["d/*", "e/*"]);
        let fences = ["d/1", "e/1"].map(|name| world.take_for_a_month(name));
        let jobs = [(); 2].map(|()| world.queued(NONE, any_phones(&["d/1"], 1)).0);
        if is_tainted {
            world.settle_after(edit_taints(path("e/1"), "broken=yes", &[]));
        }
        assert_eq!(world.configure(Change::Disallow(rule("a*", "d/*", 0))), []);
        let zone = ZoneId::default();
        let rights = world.machine.shared_config().rights();
        let visible = rights.permitted_locks("ann", Verb::Read, Some(zone));
        assert!(
            jobs.iter()
                .all(|job| !world.machine.names_hidden_lock(zone, *job, &visible))
        );
        world.settle_after(edit_taints(path("e/1"), "", &["broken"]));
        assert_eq!(world.settle_after(release("d/1", fences[0])), []);
        assert_eq!(world.offers_after(release("e/1", fences[1])), jobs[..1]);
    }
}

#[test]
fn a_new_claim_that_names_a_forbidden_device_is_checked_again() {
    let mut world = World::with_phones(&["d/1", "e/1"], &["e/*"]);
    assert_eq!(
        world.refusal_of(any_phones(&["d/1", "e/1"], 1)),
        Refusal::Outdated
    );
}

#[test]
fn a_claim_lacks_devices_only_if_the_first_of_its_class_does() {
    let mut world = World::with_phones(&["d/1"], &["*"]);
    for name in ["d/1", "d/2"] {
        world.take_for_a_month(name);
    }
    world.queued(NONE, any_phones(&["d/1"], 1));
    let second = world.queued(NONE, any_phones(&["d/1"], 1)).0;
    for (name, labels, is_set_aside) in [("d/1", "kind=watch", true), ("d/2", "kind=phone", false)]
    {
        world.settle_after(label(name, labels));
        let view = world
            .machine
            .blocked_view(ZoneId::default(), second, world.machine.stamp());
        assert_eq!(view.unwrap().set_aside.is_some(), is_set_aside);
    }
}

#[test]
fn a_job_skips_the_devices_for_which_it_has_lost_the_permission() {
    let mut world = World::with_phones(&["d/1", "e/1"], &["d/*", "e/*"]);
    let fences = ["d/1", "e/1"].map(|it| world.take_for_a_month(it));
    let job = world.queued(NONE, any_phones(&["d/1", "e/1"], 1)).0;
    let for_both = world.queued(NONE, any_phones(&["d/1", "e/1"], 2)).0;
    let ended = ended_tickets(&world.configure(Change::Disallow(rule("a*", "d/*", 0))));
    assert!(matches!(ended[..], [(ticket, Answer::Refused(_))] if ticket == for_both));
    assert_eq!(world.settle_after(release("d/1", fences[0])), []);
    assert_eq!(world.offers_after(release("e/1", fences[1])), [job]);
}

/// The claims before it make the review reach the job after the sweep has passed its usable device.
#[test]
fn a_job_that_exchanges_lost_devices_finds_its_usable_one_again() {
    let mut world = World::with_phones(&["a/1", "a/2", "m/1", "x/1"], &["a/*", "m/*", "x/*"]);
    for name in ["a/1", "a/2", "a/other", "x/1"] {
        world.take_for_a_month(name);
    }
    world.granted(NONE, lease("m/1"));
    let earlier = (NONE, acquire("a/other", Exclusive, LEASE, WAIT_MS_MAX));
    world.batch_unaudited(&alloc::vec![earlier; 1000]);
    let job = world.queued(NONE, any_phones(&["m/1", "x/1"], 2)).0;
    assert_eq!(world.configure(Change::Disallow(rule("a*", "x/*", 0))), []);
    let machine = &world.machine;
    let job = machine.tickets.find(ZoneId::default(), &job).unwrap();
    let mut candidates = machine.requested_lock_keys(machine.tickets.at(job));
    assert!(candidates.any(|key| key == path("m/1").as_bytes()));
}

#[test]
fn a_taint_reaches_a_queue_that_is_too_long_to_select() {
    let mut world = World::with_phones(&["d/1"], &["*"]);
    world.take_for_a_month("d/1");
    let count = lock::taint_review::SELECTED_CLAIMS_MAX + 2;
    let claim = (NONE, acquire("d/1", Exclusive, LEASE, WAIT_MS_MAX));
    world.batch_unaudited(&alloc::vec![claim; count]);
    world.audits = false;
    let events = world.finish(edit_taints(path("d/1"), "broken=yes", &[]));
    assert_eq!(ended_tickets(&events).len(), count);
}
