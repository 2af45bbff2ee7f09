//! The directory of a restored home.

use super::moves::{OSLO, commit, paused};
use super::*;

#[test]
fn a_restored_home_asks_the_groups_that_others_know_and_takes_the_newest_users() {
    let (backup, _) = started();
    let (mut home, mut perth) = paused();
    let oslo = move_target(&home, &perth);
    commit(&mut perth);
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    copy(&mut perth, &home, 100);
    let mut restore = HomeRestore::new(config_at(&backup), Vec::new());
    assert!(!restore.add_answer(config_at(&home)));
    for (name, answer) in [("perth", &perth), ("oslo", &oslo)] {
        assert_eq!(restore.finish(), Err(HomeRestoreError::Unanswered));
        assert_eq!(unanswered_names(&restore), [name]);
        assert!(restore.add_answer(config_at(answer)));
    }
    let restored = restore.finish().unwrap();
    assert_eq!(restored.directory.owner_of(SHOP), OSLO);
    let time_left = |it: &SharedConfig, now| it.rights.keys()[0].until.since(now);
    assert_eq!(
        time_left(&restored, time(&backup)),
        time_left(&perth, time(&perth))
    );
}

fn config_at(shared: &SharedConfig) -> ConfigAt {
    (shared.clone(), time(shared))
}

fn unanswered_names(restore: &HomeRestore) -> Vec<String> {
    Vec::from_iter(restore.unanswered_groups().into_iter().map(|it| it.name))
}

/// The configuration with which oslo starts after the pause.
fn move_target(home: &SharedConfig, perth: &SharedConfig) -> SharedConfig {
    let genesis = home.group_genesis(OSLO).unwrap();
    let target = perth.for_move_target(&genesis, Slot::new(900), time(perth));
    target.unwrap()
}

#[test]
fn a_restored_source_without_a_copy_does_not_decide_its_move() {
    let (home, perth) = paused();
    let restored_perth = config_at(&perth.for_restored_group(ClusterId([9; 16])));
    let mut restore = HomeRestore::new(config_at(&home), Vec::new());
    restore.add_answer(restored_perth.clone());
    assert_eq!(unanswered_names(&restore), ["oslo"]);
    restore.add_answer(config_at(&move_target(&home, &perth)));
    assert_eq!(restore.finish().unwrap().directory.owner_of(SHOP), OSLO);

    // A third group knows of the move, whose target is lost.
    let mut lima = perth.clone();
    lima.directory.own = ServerGroupId::new(3);
    let mut restore = HomeRestore::new(config_at(&home), vec!["oslo".into()]);
    restore.add_answer(restored_perth);
    restore.add_answer(config_at(&lima));
    let last_move = restore.finish().unwrap().directory.last_move.unwrap();
    assert_eq!(last_move.outcome(), Some(MoveOutcome::SourceLost));
}

#[test]
fn home_is_not_restored_from_the_answers_of_new_and_restored_groups_alone() {
    let (backup, old_perth) = started();
    let (home, perth) = paused();
    let restored = old_perth.for_restored_group(ClusterId([9; 16]));
    for outdated in [founded().1, restored] {
        let mut restore = HomeRestore::new(config_at(&backup), Vec::new());
        restore.add_answer(config_at(&outdated));
        assert_eq!(restore.finish(), Err(HomeRestoreError::OnlyOutdatedAnswers));
        restore.add_answer(config_at(&move_target(&home, &perth)));
        assert_eq!(restore.finish().unwrap().directory.owner_of(SHOP), OSLO);
    }
}

#[test]
fn a_restored_home_prefers_a_complete_copy_to_the_beginning_of_a_later_one() {
    let (backup, mut lagging) = started();
    let (mut home, mut perth) = paused();
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    copy(&mut perth, &home, 100);
    let oslo = move_target(&home, &perth);
    try_change(&mut home, &users_or_zones_change(4, 0)).unwrap();
    copy(&mut lagging, &home, 1);
    assert!(lagging.directory.copying > oslo.directory.copying);
    let mut restore = HomeRestore::new(config_at(&backup), Vec::new());
    restore.add_answer(config_at(&lagging));
    restore.add_answer(config_at(&oslo));
    assert_eq!(restore.finish().unwrap().rights.keys().len(), 1);
}

#[test]
fn a_group_that_answers_a_restore_of_home_is_not_forgotten() {
    let (mut home, perth) = started();
    change_group(&mut home, GroupChange::Forget(PERTH)).unwrap();
    let mut restore = HomeRestore::new(config_at(&home), Vec::new());
    let stage = |it: &HomeRestore| it.finish().unwrap().directory.stage_of(PERTH);
    assert_eq!(stage(&restore), GroupStage::Forgotten);
    restore.add_answer(config_at(&perth));
    assert_eq!(stage(&restore), GroupStage::Started);
}

#[test]
fn a_newer_backup_of_home_is_refused_once_a_group_follows_an_older_one() {
    let (mut home, mut perth) = started();
    let mut abandoned = home.clone();
    change_group(&mut abandoned, zone("ci", PERTH)).unwrap();
    let finish = |perth: &SharedConfig| {
        let mut restore = HomeRestore::new(config_at(&abandoned), Vec::new());
        restore.add_answer(config_at(perth));
        restore.finish().map(drop)
    };
    assert_eq!(finish(&perth), Ok(()));
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    copy(&mut perth, &home, 100);
    assert_eq!(
        finish(&perth),
        Err(HomeRestoreError::AbandonedBackup("ci".into()))
    );
}

#[test]
fn home_does_not_take_the_backup_of_a_group_for_that_of_another_with_its_number() {
    let (home, perth) = started();
    assert!(home.has_group_of(&perth));
    let mut older_home = new_home();
    assert!(!older_home.has_group_of(&perth));
    change_group(&mut older_home, invite("oslo", 2, HOUR_MS)).unwrap();
    assert!(!older_home.has_group_of(&perth));
}

#[test]
fn a_restored_home_must_be_newer_than_what_any_group_has_copied() {
    let (backup, _) = started();
    let (mut home, perth) = paused();
    let mut restore = HomeRestore::new(config_at(&backup), Vec::new());
    restore.add_answer(config_at(&perth));
    assert!(!restore.is_newer_than_all_copies(&home));
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    assert!(restore.is_newer_than_all_copies(&home));
}

#[test]
fn a_group_without_zones_that_a_restore_forgets_leaves_the_list() {
    let (mut home, perth) = started();
    change_group(&mut home, GroupChange::Upgrade).unwrap();
    change_group(&mut home, invite("oslo", 1, HOUR_MS)).unwrap();
    let mut restore = HomeRestore::new(config_at(&home), alloc::vec!["oslo".into()]);
    restore.add_answer(config_at(&perth));
    assert_eq!(
        restore.finish().unwrap().directory.group_named("oslo"),
        None
    );
}
