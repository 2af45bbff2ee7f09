//! The steps of a move, and the loss of its groups.

use super::*;
use crate::base::ids::SnapshotId;

pub(super) const OSLO: ServerGroupId = ServerGroupId::new(2);
pub(super) const FOUNDERS: [NodeId; 2] = [NodeId::new(1), NodeId::new(2)];

pub(super) fn plan(zones: &[u32], target: ServerGroupId) -> GroupChange {
    GroupChange::PlanMove(MovePlan {
        zones: zones.iter().copied().map(ZoneId::new).collect(),
        target,
        max_pause_ms: 60_000,
    })
}

pub(super) fn step(shared: &mut SharedConfig, step: MoveStep) -> Result<(), ChangeConflict> {
    let id = shared.directory.last_move().unwrap().id;
    change_group(shared, GroupChange::Move(id, step))
}

/// Home and perth, while `shop` is paused at perth for its move to oslo.
pub(super) fn paused() -> (SharedConfig, SharedConfig) {
    let (mut home, mut perth) = started();
    begin_pause(&mut home, &mut perth);
    (home, perth)
}

pub(super) fn begin_pause(home: &mut SharedConfig, perth: &mut SharedConfig) {
    for change in [
        invite("oslo", 2, HOUR_MS),
        join(2, "c"),
        join(2, "d"),
        plan(&[1], OSLO),
    ] {
        change_group(home, change).unwrap();
    }
    step(home, MoveStep::Begin).unwrap();
    copy(perth, home, 100);
    for node in FOUNDERS {
        assert!(perth.directory.serves(SHOP));
        step(perth, MoveStep::Ready(node)).unwrap();
    }
    assert!(!perth.directory.serves(SHOP));
}

pub(super) fn commit(source: &mut SharedConfig) {
    for node in FOUNDERS {
        step(source, MoveStep::Copied(node, 7)).unwrap();
    }
}

#[test]
fn a_move_needs_zones_of_one_group_and_a_new_group_and_no_other_move() {
    let (mut home, _) = started();
    for change in [invite("oslo", 2, HOUR_MS), join(2, "c")] {
        change_group(&mut home, change).unwrap();
    }
    try_change(&mut home, &users_or_zones_change(4, 0)).unwrap();
    for (change, result) in [
        (plan(&[1], OSLO), Err(ChangeConflict::GroupIncomplete)),
        (join(2, "d"), Ok(())),
        (plan(&[0], OSLO), Err(ChangeConflict::OldGroups)),
        (plan(&[], OSLO), Err(ChangeConflict::Malformed)),
        (plan(&[9], OSLO), Err(ChangeConflict::NoSuchZone)),
        (plan(&[1, 2], OSLO), Err(ChangeConflict::NoCommonOwner)),
        (plan(&[2], PERTH), Err(ChangeConflict::GroupNotNew)),
        (plan(&[2], OSLO), Ok(())),
        (plan(&[1], OSLO), Err(ChangeConflict::MoveRunning)),
        (zone("other", OSLO), Err(ChangeConflict::MoveRunning)),
        (invite("oslo", 3, HOUR_MS), Err(ChangeConflict::MoveRunning)),
    ] {
        assert_eq!(
            change_group(&mut home, change.clone()),
            result,
            "{change:?}"
        );
    }
}

#[test]
fn a_commit_needs_equal_copies_of_a_snapshot_of_the_pause() {
    let (_, mut perth) = paused();
    let offer = |slot| {
        let (id, http) = (SnapshotId { slot, hash: 1 }, "a".into());
        MoveStep::Offer(SnapshotOffer { id, http })
    };
    let pause = Slot::new(perth.version().change.get());
    assert_eq!(
        step(&mut perth, offer(pause.before())),
        Err(ChangeConflict::OutdatedMoveStep)
    );
    assert_eq!(step(&mut perth, offer(pause)), Ok(()));
    assert_eq!(
        step(&mut perth, offer(pause.next())),
        Err(ChangeConflict::OutdatedMoveStep)
    );
    for (node, hash) in FOUNDERS.into_iter().zip([7, 8]) {
        step(&mut perth, MoveStep::Copied(node, hash)).unwrap();
    }
    assert_eq!(
        perth.directory.last_move().unwrap().outcome(),
        Some(MoveOutcome::CopiesDiffer)
    );
    assert!(perth.directory.serves(SHOP));
}

#[test]
fn a_copy_from_home_does_not_undo_a_commit_that_home_has_not_learned() {
    let (mut home, mut perth) = paused();
    commit(&mut perth);
    try_change(&mut home, &users_or_zones_change(4, 0)).unwrap();
    let before = perth.directory.groups[&OSLO].clone();
    copy(&mut perth, &home, 100);
    assert_eq!(perth.directory.copied, home.version().change);
    assert_eq!(
        (
            perth.directory.owner_of(SHOP),
            &perth.directory.groups[&OSLO]
        ),
        (OSLO, &before)
    );
}

#[test]
fn the_source_of_an_undecided_move_is_given_up_only_after_its_target() {
    let (mut home, _) = paused();
    let restore = GroupChange::Restore(PERTH, ClusterId([9; 16]), server(1, "e"));
    for change in [GroupChange::Forget(PERTH), restore.clone()] {
        assert_eq!(
            change_group(&mut home, change),
            Err(ChangeConflict::MoveUndecided)
        );
    }
    change_group(&mut home, GroupChange::Forget(OSLO)).unwrap();
    change_group(&mut home, restore).unwrap();
    assert_eq!(home.directory.running_move(), None);
    assert_eq!(home.directory.owner_of(SHOP), PERTH);
}

#[test]
fn a_founder_of_a_forgotten_group_does_not_start() {
    let (mut home, mut perth) = paused();
    let genesis = home.group_genesis(OSLO).unwrap();
    let copy = perth.for_move_target(&genesis, Slot::new(900), time(&perth));
    commit(&mut perth);
    let end = home.move_end_in(&perth.group_status()).unwrap();
    change_group(&mut home, end).unwrap();
    let founder = Founder {
        group: OSLO,
        cluster: home.directory.groups[&OSLO].cluster,
        node: FOUNDERS[0],
        copy: StoredCopy::new(&copy.unwrap(), 7),
    };
    assert_eq!(
        home.directory.next_founder_step(founder),
        FounderStep::Start
    );
    change_group(&mut home, GroupChange::Forget(OSLO)).unwrap();
    assert_eq!(
        home.directory.next_founder_step(founder),
        FounderStep::Discard
    );
}

#[test]
fn home_finds_a_move_that_only_the_backup_of_a_group_knows() {
    let (home, mut perth) = paused();
    assert_eq!(home.zone_newer_in(&perth), None);
    commit(&mut perth);
    assert_eq!(home.zone_newer_in(&perth), Some("shop"));
}

#[test]
fn only_a_later_group_creates_the_zone_of_a_forgotten_one_anew() {
    let (mut home, _) = started();
    let lima = ServerGroupId::new(3);
    for (change, result) in [
        (invite("oslo", 2, HOUR_MS), Ok(())),
        (join(2, "c"), Ok(())),
        (join(2, "d"), Ok(())),
        (zone("shop", OSLO), Err(ChangeConflict::ZoneExists)),
        (GroupChange::Forget(PERTH), Ok(())),
        (zone("shop", OSLO), Err(ChangeConflict::GroupNotNew)),
        (
            invite("perth", 3, HOUR_MS),
            Err(ChangeConflict::GroupExists),
        ),
        (invite("lima", 3, HOUR_MS), Ok(())),
        (join(3, "e"), Ok(())),
        (join(3, "f"), Ok(())),
        (zone("shop", lima), Ok(())),
    ] {
        assert_eq!(
            change_group(&mut home, change.clone()),
            result,
            "{change:?}"
        );
    }
    assert_eq!(home.directory.owner_of(SHOP), lima);
}

pub(super) fn hex(shared: &SharedConfig) -> String {
    String::from_iter(shared.encode().iter().map(|it| format!("{it:02x}")))
}

/// Stored configurations must stay readable.
#[test]
fn the_bytes_of_a_paused_move_are_the_golden_ones() {
    let (home, perth) = paused();
    let golden = include_str!("../../../../../tests/vectors/config-6.hex");
    assert_eq!(format!("{}\n{}\n", hex(&home), hex(&perth)), golden);
}
