//! Founding a group, and copying from home.

use super::*;
use crate::base::ids::{NodeId, Slot};
use crate::base::time::TimeOfDay;
use crate::config::{
    Access, Change, ChangeConflict, Enforcement, KeyHash, Quota, Refused, Right, Rule,
};
use crate::config::{Rights, TrustRule, TrustRuleId};
use alloc::format;
use alloc::vec;
use core::num::NonZeroU32;
use proptest::prelude::*;

const PERTH: ServerGroupId = ServerGroupId::new(1);
const SHOP: ZoneId = ZoneId::new(1);
const HOUR_MS: u64 = 3_600_000;

fn server(node: u64, peer: &str) -> Member {
    let (node, peer) = (NodeId::new(node), peer.into());
    Member {
        node,
        peer,
        ..Member::default()
    }
}

/// Each change is a second after the one before.
fn time(shared: &SharedConfig) -> ClusterTime {
    ClusterTime::from_nanos(shared.version().change.get() * 1_000_000_000)
}

/// Applies a change, and checks that the result can be stored.
fn try_change(shared: &mut SharedConfig, change: &Change) -> Result<(), ChangeConflict> {
    let expect = shared.version().change;
    match shared.apply(
        Slot::new(expect.get() + 1),
        time(shared),
        "",
        expect,
        change,
    ) {
        Ok(next) => *shared = next,
        Err(Refused::Unfit(conflict)) => return Err(conflict),
        Err(moved) => panic!("{moved}"),
    }
    assert_eq!(SharedConfig::parse(&shared.encode()).as_ref(), Ok(&*shared));
    Ok(())
}

fn change_group(shared: &mut SharedConfig, change: GroupChange) -> Result<(), ChangeConflict> {
    try_change(shared, &Change::Group(change))
}

fn invite(name: &str, secret: u8, ttl_ms: u64) -> GroupChange {
    let (name, secret_hash) = (name.into(), [secret; 32]);
    GroupChange::Invite {
        name,
        secret_hash,
        count: 2,
        ttl_ms,
    }
}

fn join(secret: u8, peer: &str) -> GroupChange {
    let (secret_hash, member) = ([secret; 32], server(0, peer));
    GroupChange::Join {
        secret_hash,
        member,
    }
}

fn zone(name: &str, group: ServerGroupId) -> GroupChange {
    let name = name.into();
    GroupChange::Zone { name, group }
}

fn new_home() -> SharedConfig {
    SharedConfig::genesis(ClusterId([7; 16]), vec![server(1, "home")]).unwrap()
}

/// Home, and the first configuration of a group that owns the zone `shop`.
fn founded() -> (SharedConfig, SharedConfig) {
    let mut home = new_home();
    for change in [
        invite("perth", 1, HOUR_MS),
        join(1, "a"),
        join(1, "b"),
        zone("shop", PERTH),
    ] {
        change_group(&mut home, change).unwrap();
    }
    let perth = home.group_genesis(PERTH).unwrap();
    (home, perth)
}

fn copy(group: &mut SharedConfig, home: &SharedConfig, steps: usize) {
    for _ in 0..steps {
        let Some(change) = group.next_copy_change(time(group), home, time(home)) else {
            return;
        };
        let (before, change) = (group.rights.clone(), Change::Group(change));
        try_change(group, &change).unwrap();
        // Otherwise a request that was checked before would not be checked again.
        assert!(change.affects_rights() || before == group.rights);
    }
}

fn started() -> (SharedConfig, SharedConfig) {
    let (mut home, mut perth) = founded();
    change_group(&mut home, GroupChange::Start(PERTH)).unwrap();
    copy(&mut perth, &home, 100);
    (home, perth)
}

#[test]
fn a_group_gets_a_zone_only_when_all_its_founders_have_joined_and_no_more_can() {
    let mut home = new_home();
    let mut expect = |change, result, stage| {
        assert_eq!(change_group(&mut home, change), result);
        assert_eq!(home.directory.stage_of(PERTH), stage);
    };
    expect(invite("perth", 1, HOUR_MS), Ok(()), GroupStage::Invited);
    expect(
        join(2, "a"),
        Err(ChangeConflict::NotInvited),
        GroupStage::Invited,
    );
    expect(join(1, "a"), Ok(()), GroupStage::Invited);
    expect(
        zone("shop", PERTH),
        Err(ChangeConflict::GroupIncomplete),
        GroupStage::Invited,
    );
    expect(join(1, "b"), Ok(()), GroupStage::Waiting);
    expect(
        join(1, "c"),
        Err(ChangeConflict::NotInvited),
        GroupStage::Waiting,
    );
    expect(
        zone("default", PERTH),
        Err(ChangeConflict::ZoneExists),
        GroupStage::Waiting,
    );
    expect(zone("shop", PERTH), Ok(()), GroupStage::Founding);
    expect(GroupChange::Start(PERTH), Ok(()), GroupStage::Started);
    expect(
        invite("perth", 2, HOUR_MS),
        Err(ChangeConflict::GroupExists),
        GroupStage::Started,
    );
    assert_eq!(home.directory.invited_group(&[1; 32]), None);
}

#[test]
fn a_directory_with_more_origins_than_groups_is_damaged() {
    let mut directory = started().1.directory().clone();
    directory.origins = vec![(ServerGroupId::HOME, Slot::new(1)); GROUPS_MAX];
    assert_eq!(directory.check(|_| true), Ok(()));
    directory.origins.push((ServerGroupId::HOME, Slot::new(1)));
    assert!(directory.check(|_| true).is_err());
}

#[test]
fn an_expired_or_withdrawn_invitation_admits_no_founder() {
    let mut home = new_home();
    change_group(&mut home, invite("perth", 1, 500)).unwrap();
    assert_eq!(
        change_group(&mut home, join(1, "a")),
        Err(ChangeConflict::NotInvited)
    );
    let withdraw = Change::Uninvite {
        secret_hash: [1; 32],
    };
    try_change(&mut home, &withdraw).unwrap();
    assert!(home.directory.is_empty());
    let (mut home, _) = founded();
    try_change(&mut home, &withdraw).unwrap();
    assert_eq!(
        change_group(&mut home, join(1, "a")),
        Err(ChangeConflict::NotInvited)
    );
}

#[test]
fn other_founders_inherit_the_zones_of_a_group_that_never_started() {
    let (mut home, first) = founded();
    for change in [
        invite("perth", 2, HOUR_MS),
        join(2, "c"),
        join(2, "d"),
        GroupChange::Start(PERTH),
    ] {
        change_group(&mut home, change).unwrap();
    }
    let mut second = home.group_genesis(PERTH).unwrap();
    copy(&mut second, &home, 100);
    assert!(second.directory.serves(SHOP));
    assert_eq!(
        first.next_copy_change(time(&first), &home, time(&home)),
        None
    );
}

#[test]
fn a_zone_is_served_by_one_group_and_only_after_home_has_recorded_its_start() {
    let (mut home, mut perth) = founded();
    assert_eq!(perth.home_cluster(), home.cluster());
    assert_eq!(
        perth.next_copy_change(time(&perth), &home, time(&home)),
        None
    );
    change_group(&mut home, GroupChange::Start(PERTH)).unwrap();
    while perth
        .next_copy_change(time(&perth), &home, time(&home))
        .is_some()
    {
        assert!(!perth.directory.serves(SHOP));
        copy(&mut perth, &home, 1);
    }
    let served =
        |shared: &SharedConfig| [ZoneId::new(0), SHOP].map(|it| shared.directory.serves(it));
    assert_eq!(
        [served(&home), served(&perth)],
        [[true, false], [false, true]]
    );
}

#[test]
fn a_group_takes_users_and_zones_from_its_own_home_only() {
    let (mut home, mut perth) = started();
    for change in (0..KINDS).map(|kind| users_or_zones_change(kind, 0)) {
        assert_eq!(
            try_change(&mut perth, &change),
            Err(ChangeConflict::NotHome)
        );
    }
    assert_eq!(
        change_group(&mut perth, invite("oslo", 2, HOUR_MS)),
        Err(ChangeConflict::NotHome)
    );
    try_change(&mut home, &Change::Enforce(Enforcement::Off)).unwrap();
    let change = perth
        .next_copy_change(time(&perth), &home, time(&home))
        .unwrap();
    assert_eq!(
        change_group(&mut home, change),
        Err(ChangeConflict::OutdatedCopy)
    );
    home.cluster = ClusterId([8; 16]);
    assert_eq!(
        perth.next_copy_change(time(&perth), &home, time(&home)),
        None
    );
}

#[test]
fn a_late_step_does_not_bring_back_a_removed_key() {
    let (mut home, mut perth) = started();
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    let late = perth
        .next_copy_change(time(&perth), &home, time(&home))
        .unwrap();
    try_change(&mut home, &Change::RemoveUser("user-1".into())).unwrap();
    try_change(&mut home, &Change::Enforce(Enforcement::Warn)).unwrap();
    copy(&mut perth, &home, 1);
    assert_eq!(
        change_group(&mut perth, late),
        Err(ChangeConflict::OutdatedCopy)
    );
}

#[test]
fn an_api_key_keeps_its_remaining_time_whatever_the_agreed_times_are() {
    let (mut home, mut perth) = started();
    try_change(&mut home, &users_or_zones_change(0, 1)).unwrap();
    let copied_at = time(&perth);
    copy(&mut perth, &home, 100);
    let until = |shared: &SharedConfig| shared.rights.keys()[0].until;
    assert_ne!(copied_at, time(&home));
    assert_eq!(
        until(&perth).since(copied_at),
        until(&home).since(time(&home))
    );
}

const KINDS: u8 = 14;

fn users_or_zones_change(kind: u8, number: u8) -> Change {
    let (user, name) = (
        format!("user-{}", number % 3),
        format!("zone-{}", number % 3),
    );
    let rule = Rule {
        user: user.clone(),
        right: Right::ADMIN,
    };
    match kind {
        0 => Change::ApiKey {
            user,
            hash: KeyHash([number; 32]),
            ttl_ms: HOUR_MS,
            is_only: number.is_multiple_of(2),
            right: None,
        },
        1 => Change::Allow(rule),
        2 => Change::Disallow(rule),
        3 => Change::RemoveUser(user),
        4 => {
            let quota = Quota {
                locks: Some(number.into()),
                ..Quota::default()
            };
            Change::Zone { name, quota }
        }
        5 => Change::Access {
            name,
            access: [Access::Open, Access::Frozen][usize::from(number % 2)],
        },
        6 => Change::Rate {
            name,
            rate: NonZeroU32::new(u32::from(number % 2)),
        },
        8 => Change::SetApiKey {
            user,
            hash: KeyHash([100 + number % 3; 32]),
            ttl_ms: HOUR_MS * u64::from(number),
        },
        9 => Change::RemoveApiKey {
            user,
            hash: KeyHash([100 + number % 3; 32]),
        },
        10 => Change::Trust(
            TrustRule {
                key_ttl_ms: 1000 + u64::from(number),
                ..TrustRule::sample(&user, number % 3)
            }
            .into(),
        ),
        11 => Change::Untrust(TrustRuleId([number % 3; 4])),
        12 => Change::AllowSignIns(Rule {
            user,
            right: Right::ADMIN,
        }),
        13 => {
            let mut rights = Rights::default();
            rights.set_trust_rules(alloc::vec![TrustRule::sample("qa", 1)]);
            let now = TimeOfDay::from_millis(10_000 * u64::from(number));
            Change::SignOut(rights.plan_sign_out(&user, now).unwrap().into())
        }
        _ => Change::Enforce([Enforcement::On, Enforcement::Off][usize::from(number % 2)]),
    }
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(64))]

    #[test]
    fn interrupted_copies_end_with_the_users_and_zones_of_home(
        changes in prop::collection::vec((0..KINDS, 0..3_usize), 0..40),
    ) {
        let (mut home, mut perth) = started();
        for (number, (kind, steps)) in (0..).zip(changes) {
            let _ = try_change(&mut home, &users_or_zones_change(kind, number));
            copy(&mut perth, &home, steps);
        }
        copy(&mut perth, &home, 1000);
        let content = |it: &SharedConfig| {
            let keys = BTreeSet::from_iter(it.rights.keys().iter().map(|key| (key.hash, key.user.clone(), key.revision)));
            let rules = BTreeSet::from_iter(it.rights.rules().iter().map(|rule| rule.user.clone()));
            let mut trusted = it.rights.trust_rules().to_vec();
            trusted.sort_by_key(|rule| rule.id);
            (keys, rules, trusted, it.rights.enforcement(), it.zones.clone(), it.restricted.clone(), it.rates.clone())
        };
        prop_assert_eq!(content(&perth), content(&home));
        prop_assert_eq!(home.rights.sign_outs_missing_in(&perth.rights).next(), None);
        for rule in home.rights.rules() {
            prop_assert_eq!(perth.rights.has_sign_in_quota(rule), home.rights.has_sign_in_quota(rule));
        }
        prop_assert_eq!(SharedConfig::parse(&perth.encode()), Ok(perth.clone()));
        prop_assert_eq!(perth.directory.copied, home.version().change);
    }
}

mod moves;
mod removed_zones;
mod restores;
mod upgraded;
