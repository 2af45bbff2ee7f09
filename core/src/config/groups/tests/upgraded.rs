//! What the directory can do when all groups are at the fourth level.

use super::moves::{FOUNDERS, OSLO, begin_pause, commit, hex, paused, plan, step};
use super::*;
use crate::base::ids::SnapshotId;
use crate::config::{Right, Rule, Verb};

fn upgraded() -> (SharedConfig, SharedConfig) {
    let (mut home, mut perth) = started();
    change_group(&mut home, GroupChange::Upgrade).unwrap();
    copy(&mut perth, &home, 100);
    assert!(perth.directory.is_upgraded());
    (home, perth)
}

fn offer(slot: u64) -> SnapshotOffer {
    let slot = Slot::new(slot);
    SnapshotOffer {
        id: SnapshotId { slot, hash: 1 },
        http: "a".into(),
    }
}

fn outcome(shared: &SharedConfig) -> Option<MoveOutcome> {
    shared.directory.last_move().unwrap().outcome()
}

#[test]
fn nothing_that_an_old_group_cannot_read_is_logged_before_the_upgrade() {
    let (mut home, mut perth) = paused();
    assert_eq!(
        step(&mut perth, MoveStep::Cancel),
        Err(ChangeConflict::OldGroups)
    );
    assert_eq!(
        change_group(&mut home, GroupChange::Upgrade),
        Err(ChangeConflict::MoveRunning)
    );
    commit(&mut perth);
    let end = home.move_end_in(&perth.group_status()).unwrap();
    change_group(&mut home, end).unwrap();
    change_group(&mut home, GroupChange::Forget(PERTH)).unwrap();
    assert_eq!(home.encode()[0], 6);
    change_group(&mut home, GroupChange::Upgrade).unwrap();
    assert_eq!(home.encode()[0], 7);
}

#[test]
fn the_permission_backup_waits_until_all_groups_can_read_it() {
    let allow = Change::Allow(Rule {
        user: "nightly".into(),
        right: Right::unrestricted(Verb::Backup),
    });
    assert_eq!(
        try_change(&mut started().0, &allow),
        Err(ChangeConflict::OldGroups)
    );
    let (mut home, mut perth) = upgraded();
    try_change(&mut home, &allow).unwrap();
    copy(&mut perth, &home, 100);
    assert!(perth.rights().expects_backups());
}

#[test]
fn only_copies_of_the_latest_offer_count() {
    let (mut home, mut perth) = upgraded();
    begin_pause(&mut home, &mut perth);
    let [one, two] = FOUNDERS;
    let copied = |node, slot| MoveStep::CopiedOffer(node, Slot::new(slot), slot);
    let outdated = Err(ChangeConflict::OutdatedMoveStep);
    for (next, result) in [
        (MoveStep::Offer(offer(100)), Ok(())),
        (copied(one, 100), Ok(())),
        (MoveStep::ReplaceOffer(offer(100).id, offer(100)), outdated),
        (MoveStep::ReplaceOffer(offer(100).id, offer(200)), Ok(())),
        (MoveStep::ReplaceOffer(offer(100).id, offer(300)), outdated),
        (copied(two, 100), outdated),
        (MoveStep::Copied(two, 200), outdated),
        (copied(two, 200), Ok(())),
    ] {
        assert_eq!(step(&mut perth, next.clone()), result, "{next:?}");
        assert_eq!(outcome(&perth), None);
    }
    let genesis = home.group_genesis(OSLO).unwrap();
    let step_with_copy_of = |slot| {
        let copy = perth.for_move_target(&genesis, Slot::new(slot), time(&perth));
        perth.directory.next_founder_step(Founder {
            group: OSLO,
            cluster: genesis.cluster,
            node: one,
            copy: StoredCopy::new(&copy.unwrap(), slot),
        })
    };
    let id = perth.directory.last_move().unwrap().id;
    assert_eq!(step_with_copy_of(100), FounderStep::Discard);
    assert_eq!(
        step_with_copy_of(200),
        FounderStep::Report(id, copied(one, 200))
    );
    assert_eq!(
        step_with_copy_of(300),
        FounderStep::Ask(PERTH),
        "the server is behind"
    );
    step(&mut perth, copied(one, 200)).unwrap();
    assert_eq!(perth.directory.owner_of(SHOP), OSLO);
}

#[test]
fn only_the_source_cancels_a_move_that_has_begun() {
    let (mut home, mut perth) = upgraded();
    begin_pause(&mut home, &mut perth);
    assert_eq!(
        step(&mut home, MoveStep::Cancel),
        Err(ChangeConflict::OutdatedMoveStep)
    );
    step(&mut perth, MoveStep::Cancel).unwrap();
    assert!(perth.directory.serves(SHOP));
    let end = home.move_end_in(&perth.group_status()).unwrap();
    change_group(&mut home, end).unwrap();
    change_group(&mut home, plan(&[0], OSLO)).unwrap();
    copy(&mut perth, &home, 100);
    assert_eq!(
        step(&mut perth, MoveStep::Cancel),
        Err(ChangeConflict::OutdatedMoveStep)
    );
    step(&mut home, MoveStep::Cancel).unwrap();
    assert_eq!(outcome(&home), Some(MoveOutcome::Cancelled));
}

#[test]
fn a_forgotten_group_leaves_with_its_last_zone_which_begins_frozen() {
    let (mut home, _) = upgraded();
    change_group(&mut home, GroupChange::Forget(PERTH)).unwrap();
    for change in [invite("oslo", 2, HOUR_MS), join(2, "c"), join(2, "d")] {
        change_group(&mut home, change).unwrap();
    }
    assert_eq!(home.directory.stage_of(PERTH), GroupStage::Forgotten);
    change_group(&mut home, zone("shop", OSLO)).unwrap();
    assert_eq!(home.access(SHOP), Access::Frozen);
    for number in 3..3 + 2 * GROUPS_MAX as u32 {
        change_group(&mut home, invite("perth", 3, HOUR_MS)).unwrap();
        let id = home.directory.group_named("perth").unwrap();
        assert_eq!(id.get(), number);
        change_group(&mut home, GroupChange::Forget(id)).unwrap();
    }
    assert_eq!(Vec::from_iter(home.directory.groups.keys()), [&OSLO]);
}

#[test]
fn a_copy_shortens_a_key_that_has_expired_at_home_meanwhile() {
    let (mut home, mut perth) = upgraded();
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    copy(&mut perth, &home, 100);
    let mut restored = perth.for_restored_group(perth.cluster);
    let much_later = home.rights.keys()[0].until;
    while let Some(change) = restored.next_copy_change(time(&restored), &home, much_later) {
        change_group(&mut restored, change).unwrap();
    }
    assert!(restored.directory.serves(SHOP));
    assert!(restored.rights.keys()[0].until <= time(&restored));
}

#[test]
fn a_later_complete_directory_without_its_cluster_stops_a_group() {
    let (old_home, perth) = upgraded();
    let new_cluster = ClusterId([9; 16]);
    let restore = GroupChange::Restore(PERTH, new_cluster, server(1, "e"));
    for change in [GroupChange::Forget(PERTH), restore] {
        let mut home = old_home.clone();
        try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
        assert!(!perth.is_superseded_by(home.standing_of(PERTH)));
        change_group(&mut home, change).unwrap();
        assert!(perth.is_superseded_by(home.standing_of(PERTH)));
    }

    let mut home = old_home.clone();
    change_group(
        &mut home,
        GroupChange::Restore(PERTH, new_cluster, server(1, "e")),
    )
    .unwrap();
    let mut restored = perth.for_restored_group(new_cluster);
    for _ in 0..2 {
        assert!(!restored.is_superseded_by(old_home.standing_of(PERTH)));
        copy(&mut restored, &home, 100);
    }
}

#[test]
fn a_group_that_follows_a_restored_home_stops_the_old_one() {
    let (old_home, mut perth) = upgraded();
    let mut home = old_home.clone();
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    copy(&mut perth, &home, 100);
    let is_stopped =
        |perth: &SharedConfig| old_home.is_superseded_by(perth.standing_of(ServerGroupId::HOME));
    assert!(!is_stopped(&perth), "a server of home may be behind");
    home.directory.first_home = Some(home.cluster);
    home.cluster = ClusterId([9; 16]);
    try_change(&mut home, &users_or_zones_change(0, 2)).unwrap();
    copy(&mut perth, &home, 1);
    assert!(!is_stopped(&perth), "the copy is not complete");
    copy(&mut perth, &home, 100);
    assert!(is_stopped(&perth));
}

#[test]
fn the_bytes_of_a_paused_move_are_the_golden_ones() {
    let (mut home, mut perth) = upgraded();
    begin_pause(&mut home, &mut perth);
    let golden = include_str!("../../../../../tests/vectors/config-7.hex");
    let lines = [&home, &perth].map(|it| hex(it) + "\n");
    assert_eq!(lines.concat(), golden);
}
