//! A cluster that is restored from a backup gives out no number that the old one gave.

use super::config::apply_change;
use super::snapshots::{WrittenSnapshot, one_of_each::one_of_each_at};
use super::workload::limits;
use super::workload::{Workload, entries};
use super::*;
use crate::base::ids::ClusterId;
use crate::config::{Access, Change, Member, Policy, SharedConfig};
use proptest::prelude::*;

const FOUNDED: u64 = 1_800_000_000;
const DAY: u64 = 86_400;

fn genesis(cluster: u8) -> SharedConfig {
    let member = Member {
        node: NodeId::new(1),
        role: Role::Voter,
        next: None,
        peer: "a:7602".into(),
        client: "a:7601".into(),
        http: "a:7600".into(),
        location: "".into(),
    };
    SharedConfig::genesis(ClusterId([cluster; 16]), [member].into()).unwrap()
}

fn times(taken: u64, now: u64) -> RestoreTimes {
    let [taken, now] = [taken, now].map(Duration::from_secs);
    let freeze = Duration::ZERO;
    RestoreTimes { taken, now, freeze }
}

/// The successor of `machine`, as its first server reads it from its disk.
fn successor(machine: Machine, times: RestoreTimes) -> Machine {
    let limits = machine.limits;
    let mut successor = machine.into_restored_cluster(&genesis(2), times).unwrap();
    assert_eq!(successor.audit(), Ok(()));
    WrittenSnapshot::from_machine(&mut successor)
        .restored(limits, 1)
        .unwrap()
}

/// A new cluster from a backup of `old`, after the first entry of its leader.
fn restored(old: &mut World, times: RestoreTimes) -> World {
    let backup = WrittenSnapshot::from_machine(&mut old.machine).restored(Limits::default(), 1);
    let mut new = World::new();
    (new.machine, new.ms) = (successor(backup.unwrap(), times), old.ms);
    new.start(Fence::new(1));
    new
}

/// A cluster whose first fence follows this time of day.
fn founded_at(seconds: u64) -> World {
    let mut world = World::without_leader(Limits::default());
    world.start(Fence::new(seconds << 20));
    world
}

#[test]
fn leases_and_static_locks_stay_and_sessions_and_waiting_claims_end() {
    let mut old = founded_at(FOUNDED);
    let leased = old.granted(RetryIdentity::None, lease("leased"));
    let static_grant = old.granted(
        RetryIdentity::None,
        acquire("static", Exclusive, Lifetime::Static, 0),
    );
    let session = old.session(60_000, "web-1");
    let mine = acquire("mine", Exclusive, Lifetime::Session, 0);
    old.granted(numbered(session, 1, 0), mine);
    // The end of the first session frees the lock for which the second one waits.
    let other = old.session(60_000, "web-2");
    let wait = acquire("mine", Exclusive, Lifetime::Static, 60_000);
    old.queued(numbered(other, 1, 0), wait);

    let mut new = restored(&mut old, times(FOUNDED, FOUNDED + DAY));
    assert_eq!(new.inspect("leased").holders[0].fence, leased.fence);
    assert_eq!(new.inspect("static").holders[0].fence, static_grant.fence);
    assert_eq!(new.inspect("mine").holders, []);
    let gone = Answer::Refused(Refusal::SessionGone);
    assert_eq!(
        new.execute(RetryIdentity::None, Operation::KeepAlive { session }),
        gone
    );
    let renewed = new.execute(RetryIdentity::None, renew("leased", leased.fence, None));
    assert!(matches!(renewed, Answer::Renewed { .. }), "{renewed:?}");
}

#[test]
fn fences_and_sessions_lie_above_those_of_the_old_cluster_and_of_an_earlier_restore() {
    let mut old = founded_at(FOUNDED);
    old.granted(RetryIdentity::None, lease("before"));
    let mut first = restored(&mut old, times(FOUNDED, FOUNDED + 1));
    let mut second = restored(&mut old, times(FOUNDED, FOUNDED + 2));
    let mut highest = (Fence::default(), SessionId::new(0));
    for world in [&mut old, &mut first, &mut second] {
        // The zone 1 is new in each of them.
        for (zone, name) in [(0, "a"), (0, "b"), (1, "c")] {
            world.zone = zone;
            let fence = world.granted(RetryIdentity::None, lease(name)).fence;
            let session = world.session(60_000, name);
            assert!(session > highest.1);
            assert!(fence > highest.0 || zone == 1 && fence > world.machine.fence_floor);
            highest = (fence.max(highest.0), session);
        }
    }
    assert!(second.machine.fence_floor > first.machine.highest_granted_fence());
}

/// The first server of each cluster has the same number, and numbers its commands alike.
#[test]
fn a_claim_that_is_repeated_with_an_old_command_id_leaves_snapshots_readable() {
    let claim = || acquire("static", Exclusive, Lifetime::Static, 0);
    let mut old = founded_at(FOUNDED);
    let fence = old.granted(key(1), claim()).fence;
    let mut new = restored(&mut old, times(FOUNDED, FOUNDED));
    assert_eq!(new.granted(key(1), claim()).fence, fence);
    assert_eq!(new.seq, old.seq);
    WrittenSnapshot::from_machine(&mut new.machine)
        .restored(Limits::default(), 1)
        .unwrap();
}

#[test]
fn an_older_backup_lies_above_the_restore_of_a_newer_one() {
    let mut old = founded_at(FOUNDED);
    let older = WrittenSnapshot::from_machine(&mut old.machine).restored(Limits::default(), 1);
    let first = successor(older.unwrap(), times(FOUNDED, FOUNDED + 2 * DAY));
    let second = successor(old.machine, times(FOUNDED + DAY, FOUNDED + 2 * DAY + 1));
    assert!(second.highest_granted_fence() > first.highest_granted_fence());
    assert!(second.applied() > first.applied());
}

#[test]
fn a_cluster_that_began_by_a_clock_that_was_ahead_is_outrun() {
    let old = founded_at(FOUNDED + 1000 * DAY);
    let fence = old.machine.highest_granted_fence().get();
    let new = successor(old.machine, times(FOUNDED, FOUNDED + DAY));
    assert!(new.highest_granted_fence().get() > fence + (DAY << 20));
}

#[test]
fn a_wrong_clock_is_refused() {
    let refusal = |now| {
        let old = founded_at(FOUNDED).machine;
        old.into_restored_cluster(&genesis(2), times(FOUNDED, now))
            .err()
    };
    assert_eq!(refusal(FOUNDED - 1), Some(RestoreClockError::Behind));
    assert_eq!(refusal(FOUNDED), None);
    assert_eq!(refusal(1 << 33), Some(RestoreClockError::Ahead));
    assert_eq!(refusal(u64::MAX), Some(RestoreClockError::Ahead));
}

#[test]
fn the_new_cluster_has_the_zones_and_its_own_members() {
    use crate::config::Quota;
    let (name, quota) = ("prod".into(), Quota::default());
    let (members_min, leader_location) = (1, "au".into());
    let policy = Policy {
        members_min,
        leader_location,
    };
    let mut old = genesis(1);
    for (slot, change) in [
        (1, Change::Zone { name, quota }),
        (2, Change::Policy(policy)),
    ] {
        let (slot, expect) = (Slot::new(slot), old.version().change);
        old = old
            .apply(slot, ClusterTime::ZERO, "", expect, &change)
            .unwrap();
    }
    let new = successor(Machine::new().with_genesis(old), times(FOUNDED, FOUNDED));
    let new = new.shared_config();
    assert!(new.zone_named("prod").is_some());
    assert_eq!(
        (new.policy().members_min, &*new.policy().leader_location),
        (0, "au")
    );
    assert_eq!(
        (new.cluster(), new.genesis_version()),
        (genesis(2).cluster(), genesis(2).version())
    );
}

#[test]
fn a_state_with_every_kind_of_record_has_a_successor() {
    for level in [Level::FIRST, Level::LATEST] {
        let old = one_of_each_at(level);
        let values = old.metadata_len();
        let new = successor(old, times(FOUNDED, FOUNDED));
        assert!(values > 0 && new.metadata_len() == values);
        assert_eq!((new.sessions_len(), new.tickets_len()), (0, 0));
        assert!(new.grants_len() > 0);
    }
}

#[test]
fn the_new_cluster_has_the_limits_and_the_items() {
    let mut old = founded_at(FOUNDED);
    old.set_limit("per-repo", "repo", 3);
    old.push_all(&["a1", "a2", "b1"]);
    let new = restored(&mut old, times(FOUNDED, FOUNDED + DAY)).machine;
    assert_eq!((new.limits_len(), new.items_len()), (1, 3));
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(64))]

    #[test]
    fn every_state_has_a_successor_that_grants_nothing_by_itself(
        limits in limits(), before in entries(),
    ) {
        let mut load = Workload::new(limits);
        for (time, choices) in &before {
            load.step(*time, choices);
        }
        let granted = load.machine.highest_granted_fence();
        let new = successor(load.machine, times(FOUNDED, FOUNDED + 1));
        prop_assert_eq!((new.sessions_len(), new.tickets_len()), (0, 0));
        prop_assert!(new.grants.iter().all(|(_, grant)| grant.fence <= granted));
    }
}

#[test]
fn bookings_freezes_rates_and_minimum_times_stay() {
    let mut old = level_4_formats::world_and_commands().0;
    let mut new = restored(&mut old, times(FOUNDED, FOUNDED));
    assert_eq!(new.inspect("d/1").holders[0].owner, "ci");
    assert!(matches!(
        new.refusal_of(lease("cron")),
        Refusal::Held { .. }
    ));
    let frozen = new.refusal_of(lease("d/3"));
    assert!(matches!(frozen, Refusal::Tainted { .. }));
    let call = || limit_claims::job("repo=\"web\"");
    new.granted(RetryIdentity::None, call());
    assert!(new.refusal_of(call()).retry_after_ms().is_some());
}

fn frozen_for(seconds: u64) -> RestoreTimes {
    RestoreTimes {
        freeze: Duration::from_secs(seconds),
        ..times(FOUNDED, FOUNDED + DAY)
    }
}

#[track_caller]
fn assert_frozen(world: &mut World, left_ms: u64) {
    let answer = world.execute(RetryIdentity::None, lease("lost"));
    let refusal = match world.machine.level() >= Level::VERSION_0_5 {
        true => Refusal::RestoreFreeze { left_ms },
        false => Refusal::ZoneClosed,
    };
    assert_eq!(answer, Answer::Refused(refusal));
}

#[test]
fn a_freeze_lasts_its_time_with_a_backup_of_any_level() {
    for level in (1..).map_while(Level::new) {
        let mut old = World::at_level(level, Limits::default());
        old.advance(5_000);
        let mut new = restored(&mut old, frozen_for(30 * DAY));
        let end = old.machine.stamp().plus(Duration::from_secs(30 * DAY));
        assert_eq!(new.machine.next_deadline(), Some(end));
        new.advance(30 * DAY * 1000 - 1);
        assert_frozen(&mut new, 1);
        new.advance(1);
        new.granted(RetryIdentity::None, lease("lost"));
    }
}

#[test]
fn a_restore_keeps_the_longer_freeze_of_its_backup() {
    let mut first = restored(&mut founded_at(FOUNDED), frozen_for(60));
    let mut second = restored(&mut first, frozen_for(1));
    second.advance(59_000);
    assert_frozen(&mut second, 1_000);
}

#[test]
fn a_freeze_and_the_states_of_zones_do_not_end_each_other() {
    let mut old = founded_at(FOUNDED);
    old.machine.shared = genesis(1);
    let mut new = restored(&mut old, frozen_for(60));
    for access in [Access::Open, Access::Draining] {
        let name = "default".into();
        apply_change(&mut new, Change::Access { name, access });
        assert_eq!(new.machine.shared.access(ZoneId::new(0)), Access::Frozen);
    }
    apply_change(&mut new, Change::end_of_freeze());
    assert_eq!(new.machine.shared.access(ZoneId::new(0)), Access::Draining);
}

#[test]
fn a_zone_that_stays_closed_after_a_freeze_promises_no_time() {
    let mut old = founded_at(FOUNDED);
    old.machine.shared = genesis(1);
    let mut new = restored(&mut old, frozen_for(60));
    for access in [Access::Draining, Access::Frozen, Access::Open] {
        let name = "default".into();
        apply_change(&mut new, Change::Access { name, access });
        let answer = new.execute(RetryIdentity::None, lease("lost"));
        let stays_closed = answer == Answer::Refused(Refusal::ZoneClosed);
        assert_eq!(stays_closed, access != Access::Open, "{answer:?}");
    }
}

#[test]
fn the_longest_ttl_is_that_of_a_lease_or_a_session() {
    let mut world = founded_at(FOUNDED);
    let forever = acquire("static", Exclusive, Lifetime::Static, 0);
    world.granted(RetryIdentity::None, forever);
    assert_eq!(world.machine.longest_ttl_ms(), None);
    let short = acquire("short", Exclusive, Lifetime::Lease { ttl_ms: 20_000 }, 0);
    world.granted(RetryIdentity::None, short);
    assert_eq!(world.machine.longest_ttl_ms(), Some(20_000));
    world.session(60_000, "web-1");
    assert_eq!(world.machine.longest_ttl_ms(), Some(60_000));
}
