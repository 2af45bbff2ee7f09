//! The removal of a zone, in copies and restores.

use super::moves::paused;
use super::*;
use crate::base::ids::Fence;
use crate::config::Verb;

const FENCE: Fence = Fence::new(77);
const SECOND_SHOP: ZoneId = ZoneId::new(2);

fn drain(home: &mut SharedConfig, name: &str) {
    let change = Change::Access {
        name: name.into(),
        access: Access::Draining,
    };
    try_change(home, &change).unwrap();
}

fn remove(home: &mut SharedConfig, name: &str) -> Result<(), ChangeConflict> {
    try_change(home, &Change::RemoveZone(name.into(), FENCE))
}

fn remove_shop(home: &mut SharedConfig) {
    drain(home, "shop");
    remove(home, "shop").unwrap();
}

fn recreate_shop(home: &mut SharedConfig) {
    remove_shop(home);
    change_group(home, zone("shop", PERTH)).unwrap();
}

fn restore_home(backup: &SharedConfig, group: &SharedConfig) -> SharedConfig {
    let mut restore = HomeRestore::new((backup.clone(), time(backup)), Vec::new());
    assert!(restore.add_answer((group.clone(), time(group))));
    let restored = restore.finish().unwrap();
    assert!(SharedConfig::parse(&restored.encode()).is_ok());
    restored
}

#[test]
fn only_home_removes_a_zone_and_only_a_closed_one_that_stays_in_a_running_group() {
    let assert_refused = |home: &mut SharedConfig, name, reason| {
        assert!(home.removable_zone(name).unwrap_err().contains(reason));
        assert_eq!(remove(home, name), Err(ChangeConflict::Malformed));
    };
    let (mut home, mut perth) = started();
    assert_refused(&mut home, "shop", "is open");
    home.set_zone_access("shop", Access::Frozen).unwrap();
    assert_refused(&mut home, "shop", "is frozen");
    drain(&mut home, "default");
    assert_refused(&mut home, "default", "cannot be removed");
    drain(&mut home, "shop");
    copy(&mut perth, &home, 100);
    assert_eq!(remove(&mut perth, "shop"), Err(ChangeConflict::NotHome));
    change_group(&mut home, GroupChange::Forget(PERTH)).unwrap();
    assert_refused(&mut home, "shop", "does not run");
    let (mut home, _) = paused();
    drain(&mut home, "shop");
    assert_refused(&mut home, "shop", "a move is running");
}

#[test]
fn a_later_zone_inherits_only_the_fence_also_in_a_group_that_learns_of_both_at_once() {
    let (mut home, mut perth) = started();
    let rules = [None, Some(ZoneId::default()), Some(SHOP)].map(|zone| Rule {
        user: "ci".into(),
        right: Right {
            zone,
            ..Right::unrestricted(Verb::Lock)
        },
    });
    for rule in &rules {
        try_change(&mut home, &Change::Allow(rule.clone())).unwrap();
    }
    let rate = Change::Rate {
        name: "shop".into(),
        rate: NonZeroU32::new(5),
    };
    try_change(&mut home, &rate).unwrap();
    copy(&mut perth, &home, 100);
    recreate_shop(&mut home);
    copy(&mut perth, &home, 100);
    for shared in [&home, &perth, &perth.without_groups()] {
        assert_eq!(shared.zone_named("shop"), Some(SECOND_SHOP));
        assert_eq!(shared.rights.rules(), &rules[..2]);
        assert!(!shared.has_restricted_zone() && !shared.directory.serves(SHOP));
        assert_eq!(shared.directory.fence_of_removed_zones(), FENCE);
    }
}

#[test]
fn a_restored_home_learns_of_a_removal_from_any_part_of_a_copy() {
    for steps in 1..5 {
        let (mut home, mut perth) = started();
        let backup = home.clone();
        recreate_shop(&mut home);
        copy(&mut perth, &home, steps);
        let restored = restore_home(&backup, &perth);
        assert_eq!(restored.zones, perth.zones);
        assert_eq!(restored.directory.removed, home.directory.removed);
    }
}

#[test]
fn a_removal_that_a_restore_has_undone_stays_undone() {
    let (mut home, mut perth) = started();
    let mut abandoned = home.clone();
    remove_shop(&mut abandoned);
    copy(&mut perth, &abandoned, 100);
    for _ in 0..3 {
        drain(&mut home, "default");
    }
    copy(&mut perth, &home, 100);
    assert!(perth.directory.serves(SHOP));
    assert_eq!(restore_home(&abandoned, &perth).zones, home.zones);
}

#[test]
fn a_restored_group_takes_the_removals_from_home() {
    let (mut home, mut perth) = started();
    let backup = perth.clone();
    recreate_shop(&mut home);
    assert_eq!(home.zone_newer_in(&backup), None);
    copy(&mut perth, &home, 100);
    for backup in [backup, perth] {
        let mut restored = backup.for_restored_group(backup.cluster);
        assert!(restored.directory.removed.ids.is_empty());
        copy(&mut restored, &home, 100);
        assert_eq!(restored.zones, home.zones);
        assert_eq!(restored.directory.removed, home.directory.removed);
    }
}

#[test]
fn format_8_ends_with_the_removed_zones_the_warnings_of_keys_and_the_freeze() {
    let (mut home, _) = started();
    remove_shop(&mut home);
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    home.rights.set_key_warnings(&[Some(100)]);
    let bytes = home.encode();
    assert!(bytes[0] == 8 && bytes.ends_with(&[1, 1, 77, 1, 1, 100, 0]));
}
