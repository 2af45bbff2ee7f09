//! Every configuration that can be constructed is valid.

use super::*;
use crate::base::feature_level::Level;
use crate::base::ids::{Slot, ZoneId};
use crate::base::limits::{ADDRESS_BYTES_MAX, CONFIG_HISTORY_MAX, LOCATION_BYTES_MAX, ZONES_MAX};
use crate::base::time::ClusterTime;
use alloc::vec;
use core::num::NonZeroU32;
use proptest::prelude::*;

const GOLDEN: &str = "0107070707070707070707070707070707b0caeaccfec1c691130103010000000000000201700163016802617500000300000000000002000764656661756c74000000010470726f6401640000020861752e706572746800030000000305c9a49d82d9ff8b981a0503616e6e010470726f6401640000ac02efca8996a5d1f2d70cac0203616e6e00020170016301680261750000ad02e1cce1b883db9ba1e201ad0203616e6e02020861752e7065727468";
const GOLDEN_SIGN_OUT: &str = "0b07070707070707070707070707070707b0caeaccfec1c6911301030100000000000002000000000000030000000000\
    0001000764656661756c74000000000000030000000405ba99d0bff7c08fdc7d0503616e6e1b01010101027161156874\
    7470733a2f2f6c6f67696e2e6578616d706c65056c6f636b73010667726f757073013103737562904e000006bf8ef9ca\
    97a59facf0010603616e6e1102716101000001050007c9a7a7ed88a6f4a2ab010703616e6e1d02716101000001050008\
    fec6ffdeff94dd9a5f0803616e6e1e03616e6e49915e0d7d4b402e3017d0101568747470733a2f2f6c6f67696e2e6578\
    616d706c6503737562808080808020f0a2848080200000000102716101000001050000008090fbd30980808080040000\
    0000000000000000000000960100000001010101010271611568747470733a2f2f6c6f67696e2e6578616d706c65056c\
    6f636b73010667726f757073013103737562904e0000000103616e6e49915e0d7d4b402e3017d0101568747470733a2f\
    2f6c6f67696e2e6578616d706c6503737562808080808020f0a2848080200100";
const GOLDEN_RETENTION: &str = "0507070707070707070707070707070707b0caeaccfec1c69113010301000000000000020000000000000300000000000001000764656661756c74000000000000030000000105f8f680bcfee398ec450503616e6e14e0d403808040000000000000e0d403808040";

fn member(node: u64) -> Member {
    Member {
        node: NodeId::new(node),
        ..Member::default()
    }
}

fn config(me: u64, nodes: &[u64]) -> Result<Config, ConfigError> {
    let members = nodes.iter().map(|node| member(*node)).collect();
    Config::new(ClusterId([7; 16]), NodeId::new(me), members)
}

#[test]
fn a_quorum_is_a_majority() {
    let quorums = [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)];
    for (size, quorum) in quorums {
        let nodes: Vec<u64> = (1..=size).collect();
        assert_eq!(config(1, &nodes).unwrap().quorum(), quorum, "of {size}");
    }
}

#[test]
fn a_wrong_list_is_refused() {
    assert_eq!(config(1, &[]), Err(ConfigError::Size { found: 0 }));
    assert_eq!(
        config(1, &[1, 2, 1]),
        Err(ConfigError::Twice {
            node: NodeId::new(1)
        })
    );
    assert_eq!(
        config(4, &[1, 2, 3]),
        Err(ConfigError::NotAMember {
            node: NodeId::new(4)
        })
    );
    assert_eq!(config(0, &[0, 1, 2]), Err(ConfigError::Zero));
    let ten: Vec<u64> = vec![1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
    assert_eq!(config(1, &ten), Err(ConfigError::Size { found: 10 }));
}

fn genesis() -> SharedConfig {
    let members = vec![member(2), member(1), member(3)];
    SharedConfig::genesis(ClusterId([7; 16]), members).unwrap()
}

fn policy(members_min: u8) -> Change {
    Change::Policy(Policy {
        members_min,
        leader_location: String::from("au.perth"),
    })
}

fn zone(name: &str) -> Change {
    Change::Zone {
        name: name.into(),
        quota: Quota {
            locks: Some(100),
            ..Quota::default()
        },
    }
}

/// A change whose author has read `shared`.
fn changed(shared: &SharedConfig, at: u64, change: &Change) -> Result<SharedConfig, Refused> {
    let expect = shared.version().change;
    shared.apply(
        Slot::new(at),
        ClusterTime::from_nanos(at),
        "ann",
        expect,
        change,
    )
}

/// Makes `count` changes, one per slot from `first`.
fn chain(shared: &SharedConfig, first: u64, count: usize) -> SharedConfig {
    (first..).take(count).fold(shared.clone(), |shared, at| {
        changed(&shared, at, &policy(u8::from(at % 2 == 0))).unwrap()
    })
}

#[test]
fn equal_lists_begin_equal_configurations() {
    let other = SharedConfig::genesis(ClusterId([7; 16]), vec![member(3), member(2), member(1)]);
    assert_eq!(
        other.as_ref().map(SharedConfig::version),
        Ok(genesis().version())
    );
    assert_eq!(genesis().version().change, ChangeId::new(0));
    let elsewhere = Member {
        http: "127.0.0.1:7600".into(),
        ..member(1)
    };
    let other = SharedConfig::genesis(ClusterId([7; 16]), vec![elsewhere, member(2), member(3)]);
    assert_eq!(
        genesis().relation_of(other.unwrap().version()),
        ConfigRelation::Forked
    );
    let other = SharedConfig::genesis(ClusterId([8; 16]), vec![member(1), member(2), member(3)]);
    assert_ne!(other.unwrap().version(), genesis().version());
}

#[test]
fn a_change_is_a_compare_and_set() {
    let first = changed(&genesis(), 5, &zone("prod")).unwrap();
    assert_eq!(first.version().change, ChangeId::new(5));
    assert_ne!(first.version().hash, genesis().version().hash);
    let now = first.version();
    let late = first.apply(
        Slot::new(6),
        ClusterTime::ZERO,
        "bob",
        ChangeId::new(0),
        &policy(1),
    );
    assert_eq!(late, Err(Refused::Moved { now }));
    // Two changes in one slot would be two versions with the same number.
    let same_slot = changed(&first, 5, &policy(1));
    assert_eq!(same_slot, Err(Refused::Moved { now }));
    assert!(changed(&first, 6, &policy(1)).is_ok());
}

#[test]
fn the_same_change_at_another_slot_is_another_state() {
    let one = changed(&genesis(), 5, &policy(1)).unwrap();
    let other = changed(&genesis(), 6, &policy(1)).unwrap();
    assert_ne!(one.version().hash, other.version().hash);
    // Taking a change back does not restore the first version.
    let back = changed(&one, 7, &Change::Policy(Policy::default())).unwrap();
    assert_ne!(back.version().hash, genesis().version().hash);
}

#[test]
fn what_does_not_fit_is_refused() {
    let refused = |change: &Change| match changed(&genesis(), 5, change) {
        Err(Refused::Unfit(reason)) => reason,
        other => panic!("not refused: {other:?}"),
    };
    assert_eq!(refused(&policy(4)), ChangeConflict::MembersMin);
    assert_eq!(
        refused(&Change::Member(member(4))),
        ChangeConflict::NoSuchMember
    );
    assert_eq!(refused(&zone("a b")), ChangeConflict::Malformed);
}

#[test]
fn what_is_out_of_bounds_is_told_before_it_is_proposed() {
    let long = Member {
        peer: "x".repeat(ADDRESS_BYTES_MAX + 1),
        ..member(1)
    };
    let too_long = Err("an address is too long");
    assert_eq!(Change::Member(long).check(), too_long);
    for name in ["", "a b", "a/b", "\u{e9}", &"x".repeat(65)] {
        let refused = zone(name).check().unwrap_err();
        assert!(refused.starts_with("a zone's name"), "{name}");
    }
    let far = Policy {
        members_min: 0,
        leader_location: "x".repeat(65),
    };
    let too_far = Err("the location is too long");
    assert_eq!(Change::Policy(far).check(), too_far);
    assert!(policy(1).check_from(&"x".repeat(129)).is_err());
    assert!(policy(1).check_from("a\nb").is_err());
    assert_eq!(policy(1).check_from("ann"), Ok(()));
}

#[test]
fn a_zone_keeps_its_number() {
    let shared = changed(&genesis(), 5, &zone("a")).unwrap();
    let shared = changed(&shared, 6, &zone("b")).unwrap();
    let quota = Quota {
        locks: Some(7),
        ..Quota::default()
    };
    let again = Change::Zone {
        name: "a".into(),
        quota,
    };
    let shared = changed(&shared, 7, &again).unwrap();
    assert_eq!(shared.zone_named("default"), Some(ZoneId::new(0)));
    assert_eq!(shared.zone_named("a"), Some(ZoneId::new(1)));
    assert_eq!(shared.zone_named("b"), Some(ZoneId::new(2)));
    assert_eq!(shared.zone_named("c"), None);
    assert_eq!(shared.quota(ZoneId::new(1)), quota);
    assert_eq!(shared.quota(ZoneId::new(9)), Quota::default());
}

#[test]
fn there_are_only_so_many_zones() {
    let mut shared = genesis();
    for number in 1..ZONES_MAX {
        let name = std::format!("z{number}");
        shared = changed(&shared, number as u64, &zone(&name)).unwrap();
    }
    let next = ZONES_MAX as u64;
    let refused = changed(&shared, next, &zone("one-more"));
    assert_eq!(refused, Err(Refused::Unfit(ChangeConflict::Zones)));
    assert!(changed(&shared, next, &zone("z1")).is_ok());
}

#[test]
fn a_server_behind_is_no_fork() {
    let old = chain(&genesis(), 5, 3);
    let new = chain(&old, 20, 2);
    assert_eq!(new.relation_of(new.version()), ConfigRelation::Same);
    assert_eq!(new.relation_of(old.version()), ConfigRelation::Behind);
    assert_eq!(new.relation_of(genesis().version()), ConfigRelation::Behind);
    assert_eq!(old.relation_of(new.version()), ConfigRelation::Ahead);
    // The same number with another hash, and a number that never existed.
    let other = changed(&changed(&genesis(), 5, &zone("x")).unwrap(), 21, &policy(1)).unwrap();
    assert_eq!(new.relation_of(other.version()), ConfigRelation::Forked);
    assert_eq!(other.relation_of(old.version()), ConfigRelation::Forked);
    let never = ConfigVersion {
        change: ChangeId::new(19),
        hash: 1,
    };
    assert_eq!(new.relation_of(never), ConfigRelation::Forked);
}

#[test]
fn the_same_change_in_another_history_is_another_state() {
    let made = |stamp, by| {
        let (at, expect) = (Slot::new(5), ChangeId::new(0));
        let stamp = ClusterTime::from_nanos(stamp);
        genesis().apply(at, stamp, by, expect, &zone("x")).unwrap()
    };
    assert_eq!(made(1, "ann").version(), made(1, "ann").version());
    for other in [made(2, "ann"), made(1, "bob")] {
        assert_eq!(
            made(1, "ann").relation_of(other.version()),
            ConfigRelation::Forked
        );
    }
}

#[test]
fn the_history_is_bounded_and_what_is_forgotten_is_believed() {
    let old = chain(&genesis(), 5, 1);
    let new = chain(&old, 6, CONFIG_HISTORY_MAX);
    assert_eq!(new.history().count(), CONFIG_HISTORY_MAX);
    assert_eq!(new.relation_of(old.version()), ConfigRelation::Behind);
    assert_eq!(new.relation_of(genesis().version()), ConfigRelation::Behind);
    let other = ConfigVersion {
        hash: 1,
        ..genesis().version()
    };
    assert_eq!(new.relation_of(other), ConfigRelation::Forked);
    let by: Vec<&str> = new.history().map(|past| past.by.as_str()).collect();
    assert!(by.iter().all(|by| *by == "ann"));
}

fn sample() -> SharedConfig {
    let shared = changed(&genesis(), 5, &zone("prod")).unwrap();
    let moved = Member {
        node: NodeId::new(2),
        peer: "p".into(),
        client: "c".into(),
        http: "h".into(),
        location: "au".into(),
        ..Member::default()
    };
    let shared = changed(&shared, 300, &Change::Member(moved)).unwrap();
    changed(&shared, 301, &policy(2)).unwrap()
}

fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|it| std::format!("{it:02x}")).collect()
}

#[test]
fn golden_bytes() {
    let bytes = sample().encode();
    assert_eq!(to_hex(&bytes), GOLDEN);
    assert_eq!(SharedConfig::parse(&bytes), Ok(sample()));
    assert_eq!(SharedConfig::parse(&genesis().encode()), Ok(genesis()));
}

fn permission_with_quota() -> Rule {
    let mut right = Right::unrestricted(Verb::Lock);
    right.quota.locks = NonZeroU32::new(5);
    let user = "qa".into();
    Rule { user, right }
}

/// What version 0.5 stores for a quota of a user with a trust rule.
fn with_earlier_quota() -> SharedConfig {
    let trusting = changed(
        &genesis(),
        5,
        &Change::Trust(TrustRule::sample("qa", 1).into()),
    )
    .unwrap();
    changed(&trusting, 6, &Change::Allow(permission_with_quota())).unwrap()
}

#[test]
fn an_earlier_quota_reaches_signed_in_names_only_once_it_is_repeated() {
    let rule = permission_with_quota();
    let earlier = with_earlier_quota();
    let repeated = changed(&earlier, 7, &Change::AllowSignIns(rule.clone())).unwrap();
    let removed = changed(&repeated, 8, &Change::Disallow(rule.clone())).unwrap();
    let added_again = changed(&removed, 9, &Change::Allow(rule.clone())).unwrap();
    assert_eq!(earlier.encode()[0], 10);
    for (shared, excluded) in [
        (earlier, Some("qa")),
        (repeated, None),
        (added_again, Some("qa")),
    ] {
        let stored = SharedConfig::parse(&shared.encode()).unwrap();
        assert_eq!(stored.rights().sign_in_user_excluded_from(&rule), excluded);
        assert_eq!(
            stored.rights().rights_of("qa+ann").next().is_none(),
            excluded.is_some()
        );
    }
}

#[test]
fn a_sign_out_and_a_quota_for_sign_ins_have_golden_bytes_of_version_11() {
    let shared = changed(
        &with_earlier_quota(),
        7,
        &Change::AllowSignIns(permission_with_quota()),
    )
    .unwrap();
    let record = shared
        .rights()
        .plan_sign_out("ann", crate::base::time::TimeOfDay::from_millis(1 << 40));
    let sign_out = Change::SignOut(record.unwrap().into());
    let shared = changed(&shared, 8, &sign_out).unwrap();
    let bytes = shared.encode();
    assert_eq!(to_hex(&bytes), GOLDEN_SIGN_OUT);
    assert_eq!(SharedConfig::parse(&bytes), Ok(shared.clone()));
    assert!((0..bytes.len()).all(|len| SharedConfig::parse(&bytes[..len]).is_err()));
    assert!(sign_out.needs_level_7() && shared.level_to_copy() == Some(Level::VERSION_0_6));
}

fn retention(age_ms: u64, bytes: u64) -> Change {
    Change::Retention(Retention { age_ms, bytes })
}

#[test]
fn a_retention_has_golden_bytes_of_version_5() {
    let shared = changed(&genesis(), 5, &retention(60_000, 1 << 20)).unwrap();
    let bytes = shared.encode();
    assert_eq!(to_hex(&bytes), GOLDEN_RETENTION);
    assert_eq!(SharedConfig::parse(&bytes), Ok(shared.clone()));
    for len in 0..bytes.len() {
        assert!(SharedConfig::parse(&bytes[..len]).is_err(), "{len}");
    }
    let other = changed(&genesis(), 5, &retention(60_000, 2 << 20)).unwrap();
    assert_ne!(other.version(), shared.version());
}

#[test]
fn version_5_is_written_while_the_retention_or_a_listed_change_needs_it() {
    let set = changed(&genesis(), 5, &retention(0, 0)).unwrap();
    let old = chain(&set, 6, CONFIG_HISTORY_MAX);
    let reset = changed(&old, 1000, &Change::Retention(Retention::default())).unwrap();
    let forgotten = chain(&reset, 1001, CONFIG_HISTORY_MAX);
    for (shared, version) in [(old, 5), (reset, 5), (forgotten, 1)] {
        assert_eq!(shared.encode()[0], version);
        assert_eq!(SharedConfig::parse(&shared.encode()), Ok(shared));
    }
}

#[test]
fn a_retention_out_of_bounds_is_refused_and_not_read() {
    for (age_ms, bytes) in [(u64::MAX, 1 << 20), (1, (1 << 20) - 1), (1, u64::MAX)] {
        assert!(retention(age_ms, bytes).check().is_err());
        let mut shared = sample();
        shared.retention = Retention { age_ms, bytes };
        let read = SharedConfig::parse(&shared.encode());
        assert!(matches!(read, Err(FormError::Impossible(_))), "{read:?}");
    }
}

fn election_timeout(ms: u64) -> Change {
    Change::ElectionTimeout(ElectionTimeout::from_ms(ms).unwrap())
}

#[test]
fn version_9_is_written_while_the_election_timeout_or_a_listed_change_needs_it() {
    let set = changed(&genesis(), 5, &election_timeout(1_000)).unwrap();
    assert!(set.encode().ends_with(&[0xe8, 0x07]));
    let other = changed(&genesis(), 5, &election_timeout(5_000)).unwrap();
    assert_ne!(other.version(), set.version());
    let old = chain(&set, 6, CONFIG_HISTORY_MAX);
    let reset = changed(&old, 1000, &election_timeout(150)).unwrap();
    let forgotten = chain(&reset, 1001, CONFIG_HISTORY_MAX);
    for (shared, version) in [(set, 9), (old, 9), (reset, 9), (forgotten, 1)] {
        assert_eq!(shared.encode()[0], version);
        assert_eq!(SharedConfig::parse(&shared.encode()), Ok(shared));
    }
}

#[test]
fn an_election_timeout_out_of_bounds_is_refused_and_not_read() {
    for ms in [0, 149, 5_001, u64::MAX] {
        assert!(ElectionTimeout::from_ms(ms).is_err());
        let decoded = postcard::from_bytes(&codec::serialize(&ms)).unwrap();
        assert!(changed(&genesis(), 5, &Change::ElectionTimeout(decoded)).is_err());
        let mut shared = sample();
        shared.election_timeout = decoded;
        let read = SharedConfig::parse(&shared.encode());
        assert!(matches!(read, Err(FormError::Impossible(_))), "{read:?}");
    }
}

#[test]
fn a_restored_cluster_keeps_the_settings_of_its_group() {
    let backup = changed(&genesis(), 4, &Change::Tunnel(false)).unwrap();
    let backup = changed(&backup, 5, &election_timeout(1_000)).unwrap();
    let restored = backup.inherited_by(&genesis(), Slot::new(6), ClusterTime::ZERO);
    assert_eq!(restored.election_timeout().as_ms(), 1_000);
    assert!(!restored.allows_tunnel(true));
}

fn drain(node: u64, drains: bool) -> Change {
    let node = NodeId::new(node);
    Change::Drain { node, drains }
}

#[test]
fn the_drain_flag_is_encoded_and_hashed() {
    let drained = changed(&sample(), 302, &drain(2, true)).unwrap();
    assert!(drained.is_draining(NodeId::new(2)) && !drained.is_draining(NodeId::new(3)));
    let bytes = drained.encode();
    assert_eq!(SharedConfig::parse(&bytes), Ok(drained.clone()));
    let outcome = changed(&sample(), 302, &drain(2, false)).unwrap();
    assert_ne!(outcome.version(), drained.version());
    let back = changed(&drained, 303, &drain(2, false)).unwrap();
    assert!(!back.is_draining(NodeId::new(2)));
    let mut stranger = drained.clone();
    stranger.draining.insert(NodeId::new(9));
    let refused = Err(FormError::Impossible(
        "a server that is not a member is listed as draining",
    ));
    assert_eq!(SharedConfig::parse(&stranger.encode()), refused);
}

#[test]
fn which_zones_are_closed_is_in_the_bytes_and_in_the_hash() {
    let shut = |shared: &SharedConfig, at, name: &str, access| {
        let name = name.into();
        changed(shared, at, &Change::Access { name, access })
    };
    let no_such = Refused::Unfit(ChangeConflict::NoSuchZone);
    let outcome = shut(&sample(), 302, "missing", Access::Frozen);
    assert_eq!(outcome.unwrap_err(), no_such);
    let frozen = shut(&sample(), 302, "prod", Access::Frozen).unwrap();
    let drained = shut(&sample(), 302, "prod", Access::Draining).unwrap();
    assert_ne!(frozen.version(), drained.version());
    let prod = frozen.zone_named("prod").unwrap();
    assert_eq!(frozen.access(prod), Access::Frozen);
    assert_eq!(frozen.access(ZoneId::new(0)), Access::Open);
    let bytes = frozen.encode();
    assert_eq!(bytes[0], 2, "an older server can't keep it, and says so");
    assert_eq!(SharedConfig::parse(&bytes), Ok(frozen.clone()));
    for len in 0..bytes.len() {
        assert!(SharedConfig::parse(&bytes[..len]).is_err(), "{len}");
    }
    let open = shut(&frozen, 303, "prod", Access::Open).unwrap();
    assert_eq!(open.encode()[0], 2, "the history tells of it");
    assert_eq!(SharedConfig::parse(&open.encode()), Ok(open.clone()));
    let rate = NonZeroU32::new(100);
    let name = "prod".into();
    let slowed = changed(&sample(), 302, &Change::Rate { name, rate }).unwrap();
    assert_eq!(
        (slowed.zone_rate_limit(prod), frozen.zone_rate_limit(prod)),
        (rate, None)
    );
    assert_eq!(SharedConfig::parse(&slowed.encode()), Ok(slowed.clone()));
    assert_ne!(slowed.version(), open.version());
    // Bytes that no server writes.
    let refused = |closed: &[(u32, Access)]| {
        let mut bytes = sample().encode().to_vec();
        bytes[0] = 2;
        let rates: [(u32, u32); 0] = [];
        bytes.extend(postcard::to_vec(&(closed, &rates[..])).unwrap());
        let error = SharedConfig::parse(&bytes).unwrap_err();
        assert!(matches!(error, FormError::Impossible(_)), "{error:?}");
    };
    refused(&[]);
    refused(&[(1, Access::Open)]);
    refused(&[(1, Access::Frozen), (0, Access::Frozen)]);
    refused(&[(9, Access::Frozen)]);
}

#[test]
fn one_that_may_lead_never_drains() {
    let refused = |change| changed(&change, 400, &drain(3, true)).unwrap_err();
    let drained = changed(&sample(), 302, &drain(1, true)).unwrap();
    assert_eq!(
        changed(&drained, 303, &drain(4, true)).unwrap_err(),
        Refused::Unfit(ChangeConflict::NoSuchMember)
    );
    let two = changed(&drained, 303, &drain(2, true)).unwrap();
    assert_eq!(
        refused(two.clone()),
        Refused::Unfit(ChangeConflict::Leaders)
    );
    // The last possible leader can neither leave nor lose its role.
    let node = NodeId::new(3);
    for change in [
        Change::Remove { node },
        Change::Role {
            node,
            role: Role::QuorumOnly,
        },
    ] {
        let refused = changed(&two, 304, &change).unwrap_err();
        assert_eq!(
            refused,
            Refused::Unfit(ChangeConflict::Leaders),
            "{change:?}"
        );
    }
    // The drained member that leaves is forgotten.
    let gone = changed(
        &two,
        304,
        &Change::Remove {
            node: NodeId::new(1),
        },
    )
    .unwrap();
    let next = gone.next_membership(Slot::new(305), |_| true).unwrap();
    let turned = gone.after_stop_sign(Slot::new(305), ClusterTime::ZERO, &next);
    assert!(!turned.is_draining(NodeId::new(1)) && turned.is_draining(NodeId::new(2)));
}

#[test]
fn every_cut_and_every_addition_is_refused() {
    let bytes = sample().encode();
    for len in 0..bytes.len() {
        assert_eq!(
            SharedConfig::parse(&bytes[..len]),
            Err(FormError::Form),
            "{len}"
        );
    }
    let longer = [&bytes[..], &[0]].concat();
    assert_eq!(
        SharedConfig::parse(&longer),
        Err(FormError::Trailing { extra: 1 })
    );
    let later = [&[12], &bytes[1..]].concat();
    assert_eq!(
        SharedConfig::parse(&later),
        Err(FormError::Version { found: 12 })
    );
}

#[test]
fn what_could_not_be_is_not_believed() {
    let impossible = |change: &dyn Fn(&mut SharedConfig)| {
        let mut shared = sample();
        change(&mut shared);
        SharedConfig::parse(&shared.encode())
    };
    assert!(impossible(&|_| ()).is_ok());
    assert!(matches!(
        impossible(&|shared| shared.members.clear()),
        Err(FormError::Config(_))
    ));
    assert!(matches!(
        impossible(&|shared| shared.members.reverse()),
        Err(FormError::Config(_))
    ));
    let twice = |shared: &mut SharedConfig| {
        let zone = shared.zones[&ZoneId::new(1)].clone();
        shared.zones.insert(ZoneId::new(2), zone);
    };
    assert_eq!(
        impossible(&twice),
        Err(FormError::Impossible("two zones have one name"))
    );
    let swap = |shared: &mut SharedConfig| shared.history.swap(0, 1);
    assert_eq!(
        impossible(&swap),
        Err(FormError::Impossible("the history is not sorted"))
    );
    let long = |shared: &mut SharedConfig| shared.history[0].by = "x".repeat(129);
    assert!(impossible(&long).is_err());
}

#[test]
fn the_first_configuration_fits_a_superblock() {
    let long = |node: u64| Member {
        node: NodeId::new(u64::MAX - node),
        peer: "p".repeat(ADDRESS_BYTES_MAX),
        client: "c".repeat(ADDRESS_BYTES_MAX),
        http: "h".repeat(ADDRESS_BYTES_MAX),
        location: "l".repeat(LOCATION_BYTES_MAX),
        ..Member::default()
    };
    let members = (0..MEMBERS_MAX as u64).map(long).collect();
    let shared = SharedConfig::genesis(ClusterId([7; 16]), members).unwrap();
    assert!(shared.encode().len() <= 3840, "{}", shared.encode().len());
}

proptest! {
    #[test]
    fn no_bytes_make_the_parser_panic(at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut bytes = sample().encode().to_vec();
        let at = at.index(bytes.len());
        bytes[at] = byte;
        if let Ok(shared) = SharedConfig::parse(&bytes) {
            prop_assert_eq!(SharedConfig::parse(&shared.encode()), Ok(shared));
        }
    }
}
