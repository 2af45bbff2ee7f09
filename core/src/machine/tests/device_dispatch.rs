//! What the naive model of pools lacks: permissions, quotas, transfers, renewals, and the cost.

use super::pools::any_of;
use super::taints::tags;
use super::*;
use crate::base::limits::{LEASE_MS_MAX, WAIT_MS_MAX};
use crate::config::{Change, Quota, Right, Rule, UserQuota, Verb};
use crate::protocol::command::Configure;
use crate::protocol::key::{encode_path_prefix, parse_pattern};
use crate::protocol::pool::Pool;
use crate::protocol::selector::Selector;
use crate::protocol::tag_edit::TagEdit;
use alloc::boxed::Box;
use alloc::format;
use core::num::NonZeroU32;

pub(super) const NONE: RetryIdentity = RetryIdentity::None;

pub(super) fn phones() -> Option<Box<Pool>> {
    Pool::with_labels(Selector::parse("kind=phone").unwrap()).map(Box::new)
}

pub(super) fn label(name: &str, labels: &str) -> Operation {
    Operation::EditTags {
        edit: TagEdit::labels(path(name), tags(labels)),
    }
}

pub(super) fn changed(mut operation: Operation, change: impl FnOnce(&mut Acquire)) -> Operation {
    if let Operation::Acquire(claim) = &mut operation {
        change(claim);
    }
    operation
}

pub(super) fn any_phones(candidates: &[&str], count: u8) -> Operation {
    changed(any_of(candidates, count), |it| {
        it.pool = phones();
        it.wait_ms = WAIT_MS_MAX;
    })
}

pub(super) fn rule(user: &str, locks: &str, max_locks: u32) -> Rule {
    let quota = UserQuota {
        locks: NonZeroU32::new(max_locks),
        rate: None,
    };
    let right = Right {
        verb: Verb::Lock,
        locks: parse_pattern(locks).unwrap(),
        zone: None,
        quota,
    };
    Rule {
        user: user.into(),
        right,
    }
}

impl World {
    /// A cluster with these phones, whose user may take the locks of the patterns.
    pub(super) fn with_phones(names: &[&str], patterns: &[&str]) -> Self {
        Self::with_phones_at(Level::LATEST, names, patterns)
    }

    pub(super) fn with_phones_at(level: Level, names: &[&str], patterns: &[&str]) -> Self {
        let mut world = config::world();
        world.lead(Fence::new(1 << 20), level);
        for pattern in patterns {
            world.configure(Change::Allow(rule("a*", pattern, 0)));
        }
        for name in names {
            world.execute(NONE, label(name, "kind=phone"));
        }
        world
    }

    pub(super) fn config_command(&self, change: Change) -> Operation {
        let expect = self.machine.shared_config().version().change;
        Operation::Configure(Configure {
            expect,
            by: "olga".into(),
            change,
        })
    }

    pub(super) fn configure(&mut self, change: Change) -> Vec<Event> {
        self.settle_after(self.config_command(change))
    }

    /// The events of a command and of the work that it leaves, with a restart after each entry.
    pub(super) fn settle_after(&mut self, operation: Operation) -> Vec<Event> {
        let (answer, mut events) = self.execute_with_events(NONE, operation);
        assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
        loop {
            self.restart();
            if self.machine.next_deadline() != Some(self.machine.stamp()) {
                return events;
            }
            events.extend(self.advance(0));
        }
    }

    pub(super) fn take_for_a_month(&mut self, name: &str) -> Fence {
        let fence = self
            .granted(
                NONE,
                acquire(
                    name,
                    Exclusive,
                    Lifetime::Lease {
                        ttl_ms: LEASE_MS_MAX,
                    },
                    0,
                ),
            )
            .fence;
        self.ms += 1;
        fence
    }
}

#[test]
fn a_device_that_the_claim_did_not_name_needs_its_users_permission_and_quota() {
    let mut world = World::with_phones(&["d/1", "e/1"], &["d/*"]);
    world.take_for_a_month("d/1");
    let other = world.take_for_a_month("d/other");
    let ticket = world.queued(NONE, any_phones(&["d/1"], 1)).0;
    assert_eq!(world.configure(Change::Allow(rule("ann", "e/*", 2))), []);
    assert_eq!(world.offers_after(release("d/other", other)), [ticket]);
}

#[test]
fn a_new_permission_brings_a_free_device() {
    let mut world = World::with_phones(&["d/1", "e/1"], &["d/*"]);
    world.take_for_a_month("d/1");
    let ticket = world.queued(NONE, any_phones(&["d/1"], 1)).0;
    assert_eq!(
        world.configure(Change::Allow(rule("ann", "e/*", 0))),
        [Event::Offered { ticket }]
    );
}

#[test]
fn a_claim_counts_as_one_ticket_and_has_its_position_in_the_whole_pool() {
    let names = ["d/1", "d/2", "d/3", "d/4"];
    let mut world = World::with_phones(&names, &["*"]);
    world.granted(NONE, any_phones(&names, 4));
    world.configure(Change::Zone {
        name: "default".into(),
        quota: Quota {
            tickets: Some(2),
            ..Quota::default()
        },
    });
    assert_eq!(world.queued(NONE, any_phones(&names[..2], 1)).1, 1);
    assert_eq!(world.queued(NONE, any_phones(&names[2..], 1)).1, 2);
    assert!(matches!(
        world.refusal_of(any_phones(&names, 1)),
        Refusal::Quota { .. }
    ));
    assert_eq!(world.machine.zone_usage()[0].tickets, 2);
}

#[test]
fn a_device_that_has_left_the_pool_is_not_transferred() {
    let mut world = World::with_phones(&["d/1"], &["*"]);
    let fence = world.take_for_a_month("d/1");
    let ticket = world.queued(NONE, any_phones(&["d/1"], 1)).0;
    world.settle_after(label("d/1", "kind=tablet"));
    assert_eq!(
        world.refusal_of(transfer("d/1", fence, ticket)),
        Refusal::NoSuchTicket
    );
    world.settle_after(label("d/1", "kind=phone"));
    assert_eq!(world.offers_after(transfer("d/1", fence, ticket)), [ticket]);
}

#[test]
fn a_refusal_names_the_claim_that_keeps_a_device_until_an_earlier_lease_becomes_long() {
    let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
    let fence = world.granted(NONE, lease("d/1")).fence;
    world.ms += 1;
    let ticket = world
        .queued(
            NONE,
            changed(any_phones(&["d/1", "d/2"], 2), |it| {
                it.holder = "matrix".into()
            }),
        )
        .0;
    assert_eq!(
        world.refusal_of(lease("d/2")).into_holders()[0].holder,
        "matrix"
    );
    world.settle_after(renew("d/1", fence, Some(LEASE_MS_MAX)));
    let job = world.granted(NONE, lease("d/2")).fence;
    world.settle_after(release("d/2", job));
    assert_eq!(world.offers_after(transfer("d/1", fence, ticket)), [ticket]);
}

#[test]
fn readers_of_a_pool_share_a_device_that_none_of_them_named() {
    let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
    let fences = ["d/1", "d/2"].map(|it| world.take_for_a_month(it));
    let reader = || {
        changed(any_phones(&["d/1"], 1), |it| {
            it.parts = parts(&[("d/1", Shared)])
        })
    };
    let tickets = [
        world.queued(NONE, reader()).0,
        world.queued(NONE, reader()).0,
    ];
    assert_eq!(world.offers_after(release("d/2", fences[1])), tickets);
}

#[test]
fn beyond_the_limit_of_classes_a_claim_waits_for_its_candidates() {
    let mut world = World::with_phones(&["d/1"], &["*"]);
    world.machine.limits.selectors = 1;
    let fence = world.take_for_a_month("d/1");
    world.queued(NONE, any_phones(&["d/1"], 1));
    let urgent = world
        .queued(NONE, with_priority(9, any_phones(&["d/1"], 1)))
        .0;
    assert_eq!(
        world.machine.tickets.classes().count_in(ZoneId::default()),
        1
    );
    assert_eq!(world.offers_after(release("d/1", fence)), [urgent]);
}

#[test]
fn neither_a_sweeps_entry_nor_a_release_grows_with_the_pool() {
    let visits = |size: usize| {
        let mut world = World::with_phones(&["d/a", "d/b"], &["*"]);
        world.machine.limits.expiry_batch = 16;
        let fences = ["d/a", "d/b"].map(|it| world.take_for_a_month(it));
        let names = (0..size).map(|it| format!("d/{it}"));
        world.batch_unaudited(&Vec::from_iter(
            names.flat_map(|it| [(NONE, label(&it, "kind=phone")), (NONE, lease(&it))]),
        ));
        world.audits = false;
        let start = world.machine.total_record_visits();
        let ticket = world.queued(NONE, any_phones(&["d/a"], 1)).0;
        let arrival = world.machine.total_record_visits() - start;
        world.settle_after(any_phones(&["d/a"], 1));
        let start = world.machine.total_record_visits();
        assert_eq!(
            world.execute_with_events(NONE, release("d/b", fences[1])).1,
            [Event::Offered { ticket }]
        );
        assert_eq!(world.machine.unfinished_work().count(), 0);
        [arrival, world.machine.total_record_visits() - start]
    };
    for (small, large) in visits(100).into_iter().zip(visits(800)) {
        assert!(large < 2 * small, "{small} {large}");
    }
}

#[test]
fn a_reader_waits_instead_of_getting_a_device_that_its_owner_shares() {
    let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
    let fence = world.take_for_a_month("d/1");
    let reader = |name| {
        changed(any_phones(&[name], 1), |it| {
            it.parts = parts(&[(name, Shared)]);
            it.owner = Some("bob".into());
        })
    };
    world.granted(NONE, reader("d/2"));
    let ticket = world.queued(NONE, reader("d/1")).0;
    world.restart();
    assert_eq!(world.offers_after(release("d/1", fence)), [ticket]);
}

#[test]
fn a_reader_gets_a_shared_device_that_its_owner_gives_away() {
    let ways: [fn(Fence) -> Operation; 3] = [
        |fence| release("d/1", fence),
        |fence| handover::adopt("d/1", fence),
        |fence| handover::release_at_least("d/1", fence, 500),
    ];
    for give_away in ways {
        let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
        let reader = |name, owner: &'static str| {
            changed(any_phones(&[name], 1), |claim| {
                claim.parts = parts(&[(name, Shared)]);
                claim.owner = Some(owner.into());
            })
        };
        world.granted(NONE, reader("d/1", "ann"));
        let fence = world.granted(NONE, reader("d/1", "bob")).fence;
        world.take_for_a_month("d/2");
        let ticket = world.queued(NONE, reader("d/2", "bob")).0;
        let events = world.settle_after(give_away(fence));
        assert!(events.contains(&Event::Offered { ticket }), "{events:?}");
    }
}

#[test]
fn a_reader_that_lacks_devices_waits_for_one_that_its_owner_gives_away() {
    let ways: [fn(Fence, TicketId) -> Operation; 3] = [
        |fence, _| handover::adopt("d/1", fence),
        |fence, writer| transfer("d/1", fence, writer),
        |fence, _| handover::release_at_least("d/1", fence, 500),
    ];
    for give_away in ways {
        let mut lab = ReaderWithoutDevices::at(Level::LATEST);
        lab.world.settle_after(give_away(lab.fence, lab.writer));
        assert!(lab.is_reader_waiting());
    }
}

#[test]
fn below_level_7_a_reader_misses_a_device_that_its_owner_transfers_until_the_level_rises() {
    let mut lab = ReaderWithoutDevices::at(Level::VERSION_0_5);
    lab.world
        .settle_after(transfer("d/1", lab.fence, lab.writer));
    assert!(!lab.is_reader_waiting());
    let level = Level::VERSION_0_6.get();
    let raise = log_codec::encode_level_notice(log_codec::LevelNotice::Raise { level });
    lab.world.machine.on_level_notice(&raise);
    lab.world.advance(0);
    assert!(lab.is_reader_waiting());
}

/// Bob holds the only phone, `d/1`. A writer waits for it, and a reader of Bob's waits for any phone.
struct ReaderWithoutDevices {
    world: World,
    fence: Fence,
    writer: TicketId,
    reader: TicketId,
}

impl ReaderWithoutDevices {
    fn at(level: Level) -> Self {
        let mut world = World::with_phones_at(level, &["d/1", "d/2"], &["*"]);
        let as_bob = |claim| changed(claim, |claim| claim.owner = Some("bob".into()));
        let fence = world.granted(NONE, as_bob(lease("d/1"))).fence;
        let writer = world
            .queued(NONE, acquire("d/1", Exclusive, LEASE, WAIT_MS_MAX))
            .0;
        world.take_for_a_month("d/2");
        let reader = changed(any_phones(&["d/2"], 1), |claim| {
            claim.parts = parts(&[("d/2", Shared)])
        });
        let reader = world.queued(NONE, as_bob(reader)).0;
        world.settle_after(label("d/2", "kind=tablet"));
        let lab = Self {
            world,
            fence,
            writer,
            reader,
        };
        assert!(!lab.is_reader_waiting());
        lab
    }

    fn is_reader_waiting(&self) -> bool {
        let waiters = self.world.inspect("d/1").waiters;
        waiters.iter().any(|waiter| waiter.ticket == self.reader)
    }
}

#[test]
fn an_owner_beyond_its_users_quota_is_told_of_the_quota() {
    let mut world = World::with_phones(&["d/1", "d/2"], &[]);
    world.configure(Change::Allow(rule("ann", "d/*", 1)));
    let book = || {
        changed(any_phones(&["d/1", "d/2"], 1), |it| {
            it.owner = Some("bob".into())
        })
    };
    world.granted(NONE, book());
    assert!(matches!(world.refusal_of(book()), Refusal::UserFull(_)));
}

#[test]
fn a_device_whose_only_waiter_takes_another_goes_to_the_next_claim() {
    let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
    let fence = world.granted(NONE, any_phones(&["d/1", "d/2"], 2)).fence;
    let first = changed(any_phones(&["d/1", "d/2"], 1), |it| it.any = Some(1));
    let tickets = [first, any_phones(&["d/2"], 1)].map(|it| world.queued(NONE, it).0);
    assert_eq!(world.offers_after(release("d/1", fence)), tickets);
}

/// In one class, the first claim would hold back the other from devices that only the other can use.
#[test]
fn claims_that_differ_in_any_term_have_different_classes() {
    let differences: [fn(&mut Acquire); 9] = [
        |_| {},
        |it| it.tolerates = tags("broken=yes"),
        |it| it.priority = 1,
        |it| it.count = Some(2),
        |it| it.parts = parts(&[("d/1", Shared), ("d/2", Shared)]),
        |it| {
            it.parts = parts(&[("d/1", Shared), ("d/2", Shared)]);
            it.owner = Some("bob".into());
        },
        |it| it.pool.as_mut().unwrap().prefix = encode_path_prefix("d/"),
        |it| it.pool.as_mut().unwrap().selector = Selector::parse("_path = any").ok(),
        |it| it.pool.as_mut().unwrap().labels = Selector::parse("kind = any").unwrap(),
    ];
    let mut world = World::with_phones(&["d/1", "d/2"], &["*"]);
    world.granted(NONE, any_phones(&["d/1", "d/2"], 2));
    for user in ["ann", "amy"] {
        world.principal = user;
        for difference in differences {
            world.queued(NONE, changed(any_phones(&["d/1", "d/2"], 1), difference));
        }
    }
    world.restart();
    let count = world.machine.tickets.classes().count_in(ZoneId::default());
    assert_eq!(count, 2 * differences.len());
}
