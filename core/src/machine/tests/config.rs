//! The shared configuration is part of the machine's state.

use super::convert::convert;
use super::*;
use crate::base::ids::{ChangeId, ClusterId};
use crate::config::{
    Access, Change, ChangeConflict, ConfigVersion, Enforcement, Member, Policy, Quota, SharedConfig,
};
use crate::protocol::answer;
use crate::protocol::command::Configure;

fn genesis() -> SharedConfig {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    SharedConfig::genesis(ClusterId([7; 16]), [1, 2, 3].map(member).into()).unwrap()
}

pub(super) fn world() -> World {
    let mut world = World::new();
    world.machine = Machine::new().with_genesis(genesis());
    world
}

fn configure(expect: ConfigVersion, change: Change) -> Operation {
    Operation::Configure(Configure {
        expect: expect.change,
        by: "bob".into(),
        change,
    })
}

fn policy(members_min: u8) -> Change {
    Change::Policy(Policy {
        members_min,
        ..Policy::default()
    })
}

fn quota(name: &str, quota: Quota) -> Change {
    Change::Zone {
        name: name.into(),
        quota,
    }
}

pub(super) fn apply_change(world: &mut World, change: Change) -> ConfigVersion {
    let expect = world.machine.shared_config().version();
    match world.execute(RetryIdentity::None, configure(expect, change)) {
        Answer::Configured { config_version } => config_version,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_change_is_named_by_its_slot_and_names_its_author() {
    let mut world = world();
    let config_version = apply_change(&mut world, policy(2));
    assert_eq!(config_version, world.machine.shared_config().version());
    assert_eq!(config_version.change.get(), world.machine.applied().get());
    assert_eq!(world.machine.shared_config().policy().members_min, 2);
    let past = world.machine.shared_config().history().next().unwrap();
    // The authenticated user counts more than the name in the request.
    assert_eq!(past.by, "ann");
    assert_eq!(past.stamp, world.machine.stamp());
}

#[test]
fn a_change_based_on_an_old_version_is_refused_with_the_current_one() {
    let mut world = world();
    let seen = world.machine.shared_config().version();
    let now = apply_change(&mut world, policy(2));
    let late = world.execute(RetryIdentity::None, configure(seen, policy(3)));
    assert_eq!(late, Answer::Refused(Refusal::ConfigMoved { now }));
    assert_eq!(world.machine.shared_config().policy().members_min, 2);
}

#[test]
fn of_two_in_one_entry_the_first_wins() {
    let mut world = world();
    let seen = world.machine.shared_config().version();
    let next = ConfigVersion {
        change: ChangeId::new(world.machine.applied().next().get()),
        hash: 0,
    };
    let none = RetryIdentity::None;
    let events = world.batch(&[
        (none, configure(seen, policy(1))),
        (none, configure(seen, policy(2))),
        // A guess of the next change's number does not help.
        (none, configure(next, policy(3))),
    ]);
    let now = world.machine.shared_config().version();
    let answers = events.iter().map(|event| match event {
        Event::Answered { answer, .. } => answer.clone(),
        other => panic!("{other:?}"),
    });
    let moved = Answer::Refused(Refusal::ConfigMoved { now });
    let expected = [
        Answer::Configured {
            config_version: now,
        },
        moved.clone(),
        moved,
    ];
    assert_eq!(answers.collect::<Vec<_>>(), expected);
    assert_eq!(world.machine.shared_config().policy().members_min, 1);
}

#[test]
fn what_makes_no_sense_changes_nothing() {
    let mut world = world();
    let before = world.machine.shared_config().clone();
    let answer = world.execute(RetryIdentity::None, configure(before.version(), policy(4)));
    let conflict = ChangeConflict::MembersMin;
    assert_eq!(
        answer,
        Answer::Refused(Refusal::ConfigUnfit { why: conflict })
    );
    assert_eq!(*world.machine.shared_config(), before);
}

#[test]
fn a_retry_is_told_what_the_first_try_made() {
    let mut world = world();
    let seen = world.machine.shared_config().version();
    let first = world.execute(RetryIdentity::None, configure(seen, policy(2)));
    let now = apply_change(&mut world, policy(1));
    assert_eq!(
        world.execute(RetryIdentity::None, configure(seen, policy(2))),
        first
    );
    assert_eq!(world.machine.shared_config().policy().members_min, 1);
    let moved = Answer::Refused(Refusal::ConfigMoved { now });
    let other = world.execute(RetryIdentity::None, configure(seen, policy(3)));
    assert_eq!(other, moved, "another change is no retry");
    // A client that knows the change in between, and asks for the same again, wants a new change.
    assert_ne!(
        world.execute(RetryIdentity::None, configure(now, policy(2))),
        first
    );
}

/// A late copy of a change that was made gets its answer. A late change that was not made is
/// refused.
#[test]
fn a_change_that_comes_late_is_not_made() {
    let mut world = world();
    let seen = world.machine.shared_config().version();
    let first = apply_change(&mut world, policy(2));
    world.advance(1000);
    let late = Validity {
        until: ClusterTime::ZERO,
        ..Validity::ALWAYS
    };
    let again = world.execute_with_validity(late, RetryIdentity::None, configure(seen, policy(2)));
    assert_eq!(
        again,
        Answer::Configured {
            config_version: first
        }
    );
    let next = world.execute_with_validity(late, RetryIdentity::None, configure(first, policy(1)));
    assert_eq!(next, Answer::Refused(Refusal::Outdated));
    assert_eq!(world.machine.shared_config().version(), first);
}

#[test]
fn another_ones_equal_change_is_not_this_ones() {
    let mut world = world();
    let seen = world.machine.shared_config().version();
    let now = apply_change(&mut world, policy(2));
    world.principal = "eve";
    let answer = world.execute(RetryIdentity::None, configure(seen, policy(2)));
    assert_eq!(answer, Answer::Refused(Refusal::ConfigMoved { now }));
}

#[test]
fn what_followed_a_forgotten_change_is_not_known_any_more() {
    let mut world = world();
    let seen = world.machine.shared_config().version();
    for _ in 0..=limits::CONFIG_HISTORY_MAX {
        apply_change(&mut world, policy(2));
    }
    let now = world.machine.shared_config().version();
    let answer = world.execute(RetryIdentity::None, configure(seen, policy(2)));
    assert_eq!(answer, Answer::Refused(Refusal::ConfigMoved { now }));
}

#[test]
fn a_change_needs_no_room_among_the_locks() {
    let mut world = World::with_limits(Limits {
        zones: 0,
        answers: 0,
        ..Limits::default()
    });
    let limits = world.machine.limits;
    world.machine = Machine::with_limits(limits).with_genesis(genesis());
    let seen = world.machine.shared_config().version();
    let key = RetryIdentity::Key(RequestId::new(7));
    let config_version = match world.execute(key, configure(seen, policy(2))) {
        Answer::Configured { config_version } => config_version,
        other => panic!("{other:?}"),
    };
    let gone = RetryIdentity::Session {
        id: SessionId::new(77),
        seq: RequestSeq::new(1),
        done_through: RequestSeq::new(0),
    };
    let again = world.execute(gone, configure(seen, policy(2)));
    assert_eq!(again, Answer::Configured { config_version });
}

#[test]
fn a_zone_has_no_more_than_its_quota() {
    let mut world = world();
    let few = Quota {
        locks: Some(2),
        tickets: Some(1),
        sessions: Some(1),
    };
    apply_change(&mut world, quota("small", few));
    world.zone = 1;
    world.granted(RetryIdentity::None, lease("a"));
    let wait = || acquire("a", Exclusive, Lifetime::Lease { ttl_ms: 1000 }, 1000);
    world.queued(RetryIdentity::None, wait());
    let full = |table| Answer::Refused(Refusal::Quota { what: table });
    assert_eq!(
        world.execute(RetryIdentity::None, lease("b")),
        full(answer::Table::Locks)
    );
    world.session(9000, "");
    let open = Operation::OpenSession {
        ttl_ms: 9000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    assert_eq!(
        world.execute(RetryIdentity::None, open),
        full(answer::Table::Sessions)
    );
    // Other zones keep their limits.
    world.zone = 0;
    world.granted(RetryIdentity::None, lease("b"));
    apply_change(
        &mut world,
        quota(
            "small",
            Quota {
                locks: Some(9),
                ..few
            },
        ),
    );
    world.zone = 1;
    assert_eq!(
        world.execute(RetryIdentity::None, wait()),
        full(answer::Table::Tickets)
    );
    world.granted(RetryIdentity::None, lease("b"));
}

fn set_access(world: &mut World, access: Access) {
    let name = "default".into();
    apply_change(world, Change::Access { name, access });
}

#[test]
fn a_draining_zone_begins_nothing_new_and_serves_its_waiters() {
    let mut world = world();
    let session = world.session(60_000, "");
    let claim = reentrant(acquire("a", Exclusive, Lifetime::Session, 0));
    let fence = world.granted(numbered(session, 1, 0), claim.clone()).fence;
    let waits = || acquire("a", Exclusive, Lifetime::Lease { ttl_ms: 60_000 }, 50_000);
    let (ticket, _) = world.queued(RetryIdentity::None, waits());
    set_access(&mut world, Access::Draining);
    let refused = Answer::Refused(Refusal::ZoneClosed);
    assert_eq!(world.execute(RetryIdentity::None, lease("free")), refused);
    assert_eq!(world.execute(RetryIdentity::None, waits()), refused);
    let open = Operation::OpenSession {
        ttl_ms: 9000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    assert_eq!(world.execute(RetryIdentity::None, open), refused);
    // Sessions keep what they hold, and may enter it again.
    let entered = world.granted(numbered(session, 2, 1), claim);
    assert_eq!((entered.fence, entered.entered), (fence, 2));
    world.execute(numbered(session, 3, 2), release("a", fence));
    let (_, events) = world.execute_with_events(numbered(session, 4, 3), release("a", fence));
    assert_eq!(events, [Event::Offered { ticket }]);
    set_access(&mut world, Access::Open);
    world.granted(RetryIdentity::None, lease("free"));
}

#[test]
fn a_frozen_zone_grants_nothing() {
    let mut world = world();
    let fence = world
        .granted(RetryIdentity::None, acquire("a", Shared, LEASE, 0))
        .fence;
    let (ticket, _) = world.queued(key(1), acquire("a", Exclusive, LEASE, 50_000));
    set_access(&mut world, Access::Frozen);
    let refused = Answer::Refused(Refusal::ZoneClosed);
    let more = convert(fence, &[("a", Exclusive)], 0);
    assert_eq!(world.execute(RetryIdentity::None, more), refused);
    let handed = world.execute(RetryIdentity::None, transfer("a", fence, ticket));
    assert_eq!(handed, refused);
    world.execute(RetryIdentity::None, renew("a", fence, None));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", fence));
    assert_eq!(ended_tickets(&events), [(ticket, refused)]);
}

#[test]
fn two_configurations_have_two_digests() {
    let [mut one, mut other] = [world(), world()];
    assert_eq!(one.machine.state_hash(), other.machine.state_hash());
    apply_change(&mut one, policy(1));
    apply_change(&mut other, policy(2));
    assert_ne!(one.machine.digest(), other.machine.digest());
    let without_cluster = Machine::new();
    let in_cluster = Machine::new().with_genesis(genesis());
    assert_ne!(without_cluster.state_hash(), in_cluster.state_hash());
}

#[test]
fn a_snapshot_holds_the_configuration_and_what_was_answered() {
    let mut world = world();
    let none = RetryIdentity::None;
    let seen = world.machine.shared_config().version();
    let made = world.execute(none, configure(seen, policy(2)));
    let late = world.execute(none, configure(seen, policy(3)));
    let now = world.machine.shared_config().version();
    let written = snapshots::WrittenSnapshot::from_machine(&mut world.machine);
    let restored = written.restored(Limits::default(), 7);
    let full = world.machine.state_hash();
    world.machine = restored.unwrap();
    assert_eq!(world.machine.state_hash(), full);
    assert_eq!(world.machine.shared_config().version(), now);
    assert_eq!(world.machine.shared_config().history().count(), 1);
    assert_eq!(world.execute(none, configure(seen, policy(2))), made);
    assert_eq!(world.execute(none, configure(seen, policy(3))), late);
}

/// Servers of the first release cannot read this change. All servers refuse it as long as one of
/// them may be in the cluster.
#[test]
fn users_wait_until_all_servers_know_them() {
    for (level, is_made) in [(Level::FIRST, false), (Level::IN_TIME, true)] {
        let mut world = world();
        apply_change(&mut world, policy(1));
        world.machine.level = level;
        let seen = world.machine.shared_config().version();
        let warn = Change::Enforce(Enforcement::Warn);
        let answer = world.execute(RetryIdentity::None, configure(seen, warn));
        match answer {
            Answer::Configured { .. } => assert!(is_made),
            Answer::Refused(Refusal::Invalid { .. }) => assert!(!is_made),
            other => panic!("{other:?}"),
        }
        assert_eq!(world.machine.shared_config().version() != seen, is_made);
    }
}

/// Two claims wait at a server that is removed. They were passed over while it hung, or their turn
/// has not come. A shared claim behind them gets the lock as soon as they no longer need it.
#[test]
fn claims_whose_server_left_the_cluster_end() {
    for was_offered in [false, true] {
        let mut world = world();
        world.start(Fence::new(1 << 20));
        let shared = |ttl_ms| acquire("a", Shared, Lifetime::Lease { ttl_ms }, 600_000);
        let held = world.granted(RetryIdentity::None, shared(600_000)).fence;
        world.node = 3;
        let wait = || acquire("a", Exclusive, LEASE, 600_000);
        let (named, _) = world.queued(key(1), wait());
        let (nameless, _) = world.queued(RetryIdentity::None, wait());
        world.node = 1;
        if was_offered {
            world.execute_with_events(RetryIdentity::None, release("a", held));
            world.advance(limits::ANSWER_MS);
            world.granted(RetryIdentity::None, shared(600_000));
        }
        let node = NodeId::new(3);
        apply_change(&mut world, Change::Remove { node });
        assert_eq!(
            world.inspect("a").waiters.len(),
            2,
            "the server still votes"
        );
        let next = world.machine.shared_config();
        let next = next.next_membership(world.machine.applied().next(), |_| true);
        let events = world.apply_entry(EntryKind::Stop, &[next.unwrap().encode()]);
        let cancelled = Answer::Refused(Refusal::Cancelled);
        assert_eq!(ended_tickets(&events), [(nameless, cancelled.clone())]);
        world.granted(RetryIdentity::None, shared(600_000));
        let retention_ms = u64::try_from(limits::POSITION_RETENTION.as_millis()).unwrap();
        assert_eq!(world.advance(retention_ms - 1), []);
        assert_eq!(ended_tickets(&world.advance(1)), [(named, cancelled)]);
    }
}

/// The client chooses the version that it expects, and can guess the next one.
#[test]
fn a_change_that_older_rights_allowed_is_not_made() {
    let mut world = world();
    let checked = Some(world.machine.shared_config().version().change);
    let guessed = apply_change(&mut world, Change::Enforce(Enforcement::Warn));
    let validity = Validity {
        checked_config: checked,
        ..Validity::ALWAYS
    };
    let answer =
        world.execute_with_validity(validity, RetryIdentity::None, configure(guessed, policy(2)));
    assert_eq!(answer, Answer::Refused(Refusal::Outdated));
}
