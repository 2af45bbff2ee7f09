//! A move from perth to oslo, whose founders the tests play.

use super::fake_network::ANY_SERVER;
use super::*;
use crate::base::ids::{Slot, SnapshotId, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::{MoveOutcome, MovePlan, MoveStep, SnapshotOffer, StoredCopy};
use crate::machine::Machine;
use crate::machine::snapshot::SnapshotRestorer;

const FOUNDERS: [NodeId; 2] = [NodeId::new(1), NodeId::new(2)];
const OFFER: SnapshotId = SnapshotId {
    slot: Slot::new(1000),
    hash: 1,
};

/// The disk of a founder that has its copy, and must keep it.
struct UntouchedDisk;

impl FounderDisk for UntouchedDisk {
    fn new_restorer(&self, _: SnapshotId) -> Result<SnapshotRestorer, String> {
        panic!("it has its copy")
    }

    async fn download_snapshot(&self, _: &SnapshotOffer) -> Result<Machine, String> {
        panic!("it has its copy")
    }

    async fn store_copy(&self, _: Machine) -> Result<u64, String> {
        panic!("it has its copy")
    }

    fn remove_copy(&self) -> Result<(), String> {
        panic!("it needs its copy")
    }
}

fn plan_move(world: &World) -> ChangeId {
    invite(world, "oslo", OSLO);
    let home = world.server("home1");
    home.change_groups(GroupChange::PlanMove(MovePlan {
        zones: [ZoneId::new(1)].into(),
        target: OSLO,
        max_pause_ms: 10_000,
    }));
    let id = home.shared().version().change;
    world.run_seconds(1);
    id
}

fn pause_move(world: &World) -> ChangeId {
    let id = plan_move(world);
    let source = world.server("perth1");
    for node in FOUNDERS {
        source.change_groups(GroupChange::Move(id, MoveStep::Ready(node)));
    }
    id
}

/// Loses the source as if right after its commit, and starts the target.
fn start_target_without_source(world: &Rc<World>) {
    pause_move(world);
    let genesis = world.server("home1").shared().group_genesis(OSLO).unwrap();
    let source = world.server("perth1").shared();
    world.stop("perth");
    let first = source.for_move_target(&genesis, OFFER.slot, ClusterTime::ZERO);
    world.start_group(&first.unwrap());
}

fn stage_of_target(world: &World) -> GroupStage {
    world.server("home1").shared().directory().stage_of(OSLO)
}

#[test]
fn a_move_begins_only_when_all_groups_know_of_it() {
    let world = home_and_perth();
    world.add_fault(ANY_SERVER, ANY_SERVER, Fault::Refuses);
    plan_move(&world);
    let home = world.server("home1");
    let has_begun = || {
        home.shared()
            .directory()
            .running_move()
            .unwrap()
            .has_begun()
    };
    assert!(!has_begun());
    world.heal();
    world.run_seconds(1);
    assert!(has_begun());
}

#[test]
fn zones_do_not_pause_for_a_founder_that_is_unreachable_or_of_another_cluster() {
    let world = home_and_perth();
    let id = plan_move(&world);
    let source = world.server("perth1");
    let ready = GroupMessage::Founder(Some((id, MoveStep::Ready(FOUNDERS[0]))));
    let report = || {
        world.run(answer(
            &*source,
            GroupRequest::new(HOME_CLUSTER, ready.clone()),
        ))
    };
    assert_refused(report(), "no connection");
    let stranger = SharedConfig::genesis(ClusterId([9; 16]), [member("oslo", 1)].into());
    world.start_group(&stranger.unwrap());
    assert_refused(report(), "another server has this address");
}

#[test]
fn home_knows_of_a_cancellation_when_that_returns_at_either_side() {
    for at in ["home2", "perth2"] {
        let world = home_and_perth();
        let id = pause_move(&world);
        let outcome = world.run(cancel_move(&*world.server(at), id));
        assert_eq!(outcome, Ok(MoveOutcome::Cancelled));
        assert_eq!(stage_of_target(&world), GroupStage::Waiting, "{at}");
    }
}

#[test]
fn without_a_link_only_the_source_cancels() {
    let world = home_and_perth();
    let id = pause_move(&world);
    world.add_fault(ANY_SERVER, ANY_SERVER, Fault::Hangs);
    let cancel = |at| world.run(cancel_move(&*world.server(at), id));
    assert!(matches!(cancel("home1"), Err(GroupError::Unavailable(_))));
    assert_eq!(cancel("perth1"), Ok(MoveOutcome::Cancelled));
}

#[test]
fn home_learns_of_a_commit_from_the_target_alone() {
    let world = home_and_perth();
    start_target_without_source(&world);
    world.run_seconds(1);
    assert_eq!(stage_of_target(&world), GroupStage::Started);
}

#[test]
fn a_founder_learns_of_a_commit_from_another_founder_alone() {
    let world = home_and_perth();
    start_target_without_source(&world);
    let founder = world.server("oslo2");
    world.stop("oslo2");
    world.stop("home");
    let start = FounderStart {
        known: founder.shared(),
        node: FOUNDERS[1],
        copy: StoredCopy::new(&founder.shared(), OFFER.hash),
        join: Vec::new(),
    };
    let outcome = world.run(wait_for_zones(&*founder, &UntouchedDisk, start));
    assert_eq!(outcome, FounderOutcome::Start);
}
