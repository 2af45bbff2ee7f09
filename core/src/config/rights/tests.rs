use super::*;
use crate::base::feature_level::Level;
use crate::base::ids::{ClusterId, NodeId, Slot};
use crate::base::limits::{
    API_KEY_MS_MAX, CONFIG_BYTES_MAX, CONFIG_HISTORY_MAX, HOLDER_BYTES_MAX, ZONE_NAME_BYTES_MAX,
    ZONES_MAX,
};
use crate::base::time::ClusterTime;
use crate::base::time::TimeOfDay;
use crate::config::{Change, FormError, Member, Policy, Quota, Refused, SharedConfig, Zone};
use alloc::string::ToString;
use alloc::{format, vec};
use core::num::NonZeroU32;
use core::time::Duration;

const GOLDEN: &str = "0307070707070707070707070707070707f7e98df9eca5a4a21901010100000000000001000764656661756c74000000000000010000000301a8cbeb94fcc3f38ee8010103616e6e100263696ab9f1eb8f7d3388f4f9d586f66e99fd54080df2c446f0e58668b09c08a16dd080d8c4bd75000002a0c1d1affc97a2db87010203616e6e110263690101076465706c6f792f0100000003ceb6cdddfeadda8c490303616e6e0f01000001010263690101076465706c6f792f01000000016ab9f1eb8f7d3388f4f9d586f66e99fd54080df2c446f0e58668b09c08a16dd002636981808cedb2ba8238";
const YEAR_MS: u64 = 365 * 24 * 3_600_000;

fn genesis() -> SharedConfig {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    SharedConfig::genesis(ClusterId([7; 16]), vec![member(1)]).unwrap()
}

fn try_change(shared: &SharedConfig, change: &Change) -> Result<SharedConfig, Refused> {
    try_change_at(Level::LATEST, shared, change)
}

fn try_change_at(
    level: Level,
    shared: &SharedConfig,
    change: &Change,
) -> Result<SharedConfig, Refused> {
    let (at, seen) = (shared.version().change.get() + 1, shared.version().change);
    shared.apply_at_level(
        level,
        Slot::new(at),
        ClusterTime::from_nanos(at),
        "ann",
        seen,
        change,
    )
}

fn changed(shared: &SharedConfig, change: &Change) -> SharedConfig {
    try_change(shared, change).unwrap()
}

fn refused(shared: &SharedConfig, change: &Change) -> ChangeConflict {
    match try_change(shared, change) {
        Err(Refused::Unfit(reason)) => reason,
        other => panic!("{other:?}"),
    }
}

fn under(path: &str) -> Locks {
    Locks::Under(path.as_bytes().to_vec())
}

fn rule(user: &str, verb: Verb, locks: Locks, zone: Option<u32>) -> Rule {
    let zone = zone.map(ZoneId::new);
    Rule {
        user: user.into(),
        right: Right {
            verb,
            locks,
            zone,
            quota: UserQuota::NONE,
        },
    }
}

fn key(user: &str, text: &str, is_only: bool) -> Change {
    Change::ApiKey {
        user: user.into(),
        hash: KeyHash::of(text),
        ttl_ms: YEAR_MS,
        is_only,
        right: None,
    }
}

fn with_rules(rules: &[Rule]) -> Rights {
    let mut rights = Rights::default();
    rules.iter().for_each(|rule| rights.add_rule(rule));
    rights
}

/// Each verb with the operations that it allows. It allows no others.
#[test]
fn a_rule_allows_what_its_verb_says_and_no_more() {
    let allowed = [
        (Verb::Read, vec![Verb::Read]),
        (Verb::Lock, vec![Verb::Read, Verb::Lock]),
        (Verb::Force, vec![Verb::Read, Verb::Force]),
        (Verb::Admin, Verb::ALL.to_vec()),
        (Verb::Backup, vec![Verb::Backup]),
    ];
    for (verb, allowed) in allowed {
        let rights = with_rules(&[rule("ci", verb, under("deploy/"), Some(1))]);
        for required in Verb::ALL {
            let reach = |user, zone| rights.permitted_locks(user, required, zone);
            let reached = reach("ci", Some(ZoneId::new(1)));
            let is_allowed = allowed.contains(&required);
            assert_eq!(
                reached.contains(b"deploy/prod"),
                is_allowed,
                "{verb:?} {required:?}"
            );
            assert!(!reached.contains(b"deploy") && !reached.contains_all());
            assert_eq!(reached.is_empty(), !is_allowed);
            assert!(reach("ci", Some(ZoneId::new(0))).is_empty(), "another zone");
            assert!(reach("ci", None).is_empty(), "all zones");
            assert!(
                reach("cid", Some(ZoneId::new(1))).is_empty(),
                "another user"
            );
        }
    }
}

#[test]
fn the_clusters_own_need_no_rules() {
    let rights = Rights::default();
    for verb in Verb::ALL {
        assert!(rights.permitted_locks("root", verb, None).contains_all());
        let is_read = verb == Verb::Read;
        assert_eq!(
            rights.permitted_locks("server", verb, None).contains_all(),
            is_read
        );
        assert!(rights.permitted_locks("ann", verb, None).is_empty());
    }
}

#[test]
fn a_caller_is_identified_by_its_credentials() {
    let shared = changed(&genesis(), &key("ci", "k1", false));
    let until = shared.rights().keys()[0].until;
    let before = ClusterTime::from_nanos(until.as_nanos() - 1);
    let of = |key: &str| Principal::Key(KeyHash::of(key));
    let user = |principal, now| {
        shared
            .rights()
            .authenticate(principal, now, TimeOfDay::ZERO)
    };
    assert_eq!(user(of("k1"), before), Ok(User::Named("ci")));
    assert_eq!(user(of("k2"), before), Err(Unauthenticated::UnknownKey));
    assert_eq!(user(Principal::Local, before), Ok(User::Local));
    assert_eq!(user(Principal::Root, before), Ok(User::Named("root")));
    let anonymous = user(Principal::Anonymous, before);
    assert_eq!(anonymous, Err(Unauthenticated::Nothing));
    for (days, seconds, expected) in [
        (3, 0, "3 days"),
        (1, 0, "1 day"),
        (0, 7200, "2 hours"),
        (0, 0, "0 seconds"),
    ] {
        let now = until.plus(Duration::from_secs(days * 86_400 + seconds));
        let message = user(of("k1"), now).unwrap_err().to_string();
        assert_eq!(message, format!("this API key expired {expected} ago"));
    }
    let web = user(Principal::Certificate("cert:web"), before);
    assert_eq!(web, Ok(User::Named("cert:web")));
}

#[test]
fn users_come_and_go() {
    let shared = changed(&genesis(), &key("ci", "k1", false));
    let shared = changed(&shared, &key("ci", "k2", false));
    assert_eq!(shared.rights().keys().len(), 2);
    let shared = changed(&shared, &key("ci", "k3", true));
    let left = shared.rights().keys().iter().map(|key| key.hash);
    assert_eq!(left.collect::<Vec<_>>(), [KeyHash::of("k3")]);
    let right = rule("ci", Verb::Lock, under("a"), Some(0));
    let allow = Change::Allow(right.clone());
    let shared = changed(&changed(&shared, &allow), &allow);
    assert_eq!(shared.rights().rules(), core::slice::from_ref(&right));
    let disallow = Change::Disallow(right);
    let without = changed(&shared, &disallow);
    assert!(without.rights().rules().is_empty());
    assert_eq!(refused(&without, &disallow), ChangeConflict::NoSuchRule);
    let remove = Change::RemoveUser("ci".into());
    let without = changed(&shared, &remove);
    assert!(without.rights().rules().is_empty() && without.rights().keys().is_empty());
    assert_eq!(refused(&without, &remove), ChangeConflict::NoSuchUser);
    let nowhere = rule("ci", Verb::Lock, under("a"), Some(9));
    assert_eq!(
        refused(&shared, &Change::Allow(nowhere)),
        ChangeConflict::NoSuchZone
    );
}

#[test]
fn what_is_no_rule_is_refused_before_it_is_proposed() {
    let long = "x".repeat(PRINCIPAL_BYTES_MAX + 1);
    for user in ["", "a*b", "a+b", "root", "server*", "a\nb", "\u{e9}", &long] {
        let bad = Change::Allow(rule(user, Verb::Read, Locks::All, None));
        assert!(bad.check().is_err(), "{user}");
        assert!(key(user, "k", false).check().is_err(), "{user}");
    }
    assert!(key("*", "k", false).check().is_err());
    let some = Change::Allow(rule("a", Verb::Admin, under("a"), None));
    assert!(some.check().is_err(), "an admin of some locks");
    let far = Locks::One(vec![b'x'; LOCK_PATTERN_BYTES_MAX + 1]);
    assert!(
        Change::Allow(rule("a", Verb::Read, far, None))
            .check()
            .is_err()
    );
    assert_eq!(
        Change::Allow(rule("*", Verb::Read, Locks::All, None)).check(),
        Ok(())
    );
}

fn sample() -> SharedConfig {
    let shared = changed(&genesis(), &key("ci", "k1", false));
    let deploy = rule("ci", Verb::Lock, under("deploy/"), Some(0));
    let shared = changed(&shared, &Change::Allow(deploy));
    changed(&shared, &Change::Enforce(Enforcement::Warn))
}

#[test]
fn golden_bytes() {
    let bytes = sample().encode();
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, GOLDEN);
    assert_eq!(SharedConfig::parse(&bytes), Ok(sample()));
    for len in 0..bytes.len() {
        assert!(SharedConfig::parse(&bytes[..len]).is_err(), "{len}");
    }
}

/// Servers of the first release can still read a configuration without users. They report the
/// version of one with users.
#[test]
fn a_configuration_without_users_is_written_as_before() {
    let plain = changed(&genesis(), &Change::Policy(Policy::default()));
    assert_eq!((plain.encode()[0], sample().encode()[0]), (1, 3));
    let twin = SharedConfig {
        rights: sample().rights().clone(),
        ..plain.clone()
    };
    assert_ne!(
        twin.hash_after(plain.version(), ClusterTime::ZERO, ""),
        plain.hash_after(plain.version(), ClusterTime::ZERO, "")
    );
}

#[test]
fn what_could_not_be_is_not_believed() {
    let impossible = |rule: Rule| {
        let mut shared = sample();
        shared.rights.rules.push(rule);
        matches!(
            SharedConfig::parse(&shared.encode()),
            Err(FormError::Impossible(_))
        )
    };
    assert!(impossible(rule("a+b", Verb::Read, Locks::All, None)));
    assert!(impossible(rule("a", Verb::Read, Locks::All, Some(9))));
    assert!(!impossible(rule("a", Verb::Read, Locks::All, None)));
}

/// A name in the history may have any length. The limit of the whole makes sure that the
/// configuration can be written again.
#[test]
fn what_is_too_long_to_be_written_is_not_believed() {
    let bytes = changed(&sample(), &Change::RemoveUser("ci".into())).encode();
    let at = bytes
        .windows(3)
        .rposition(|name| name == b"\x02ci")
        .unwrap();
    let with_name = |len| {
        let name = postcard::to_vec(&"x".repeat(len)).unwrap();
        SharedConfig::parse(&[&bytes[..at], &name, &bytes[at + 3..]].concat())
    };
    assert!(with_name(1000).is_ok());
    let too_long = FormError::Impossible("it is too long");
    assert_eq!(with_name(CONFIG_BYTES_MAX), Err(too_long));
}

/// The maximum of users, rules and zones, each of maximum length, exceeds the size of a
/// configuration. The change that exceeds it is refused, and the rest can be encoded with the
/// longest history.
#[test]
fn what_has_no_room_below_level_6_is_refused() {
    let mut shared = genesis();
    let user = |number| format!("{number:0>PRINCIPAL_BYTES_MAX$}");
    let right = Right {
        verb: Verb::Lock,
        locks: Locks::One(vec![b'x'; LOCK_PATTERN_BYTES_MAX]),
        zone: None,
        quota: UserQuota::NONE,
    };
    for number in 0..256 {
        let rule = Rule {
            user: user(number),
            right: right.clone(),
        };
        shared.rights.add_rule(&rule);
    }
    let one_more = Change::Allow(rule("ci", Verb::Lock, Locks::All, None));
    assert_eq!(
        try_change_at(Level::VERSION_0_4, &shared, &one_more),
        Err(ChangeConflict::Rules.into())
    );
    for number in 1..ZONES_MAX {
        let zone = Zone {
            name: format!("{number:0>ZONE_NAME_BYTES_MAX$}"),
            quota: Quota::default(),
        };
        let id = ZoneId::new(u32::try_from(number).unwrap());
        shared.zones.insert(id, zone);
    }
    // The longest possible change, more often than the history holds.
    let last = (0..API_KEYS_MAX).find_map(|number| {
        let change = Change::ApiKey {
            user: user(number),
            hash: KeyHash([0xff; 32]),
            ttl_ms: API_KEY_MS_MAX,
            is_only: false,
            right: (number < 256).then(|| right.clone()),
        };
        let (at, seen) = (
            shared.version().change.get() + (1 << 50),
            shared.version().change,
        );
        let by = "x".repeat(HOLDER_BYTES_MAX);
        let next = shared.apply_at_level(
            Level::VERSION_0_4,
            Slot::new(at),
            ClusterTime::from_nanos(1 << 62),
            &by,
            seen,
            &change,
        );
        next.map(|next| shared = next).err()
    });
    assert_eq!(last, Some(Refused::Unfit(ChangeConflict::Full)));
    assert!(shared.history().count() == CONFIG_HISTORY_MAX);
    assert!(shared.encode().len() <= 264 << 10);
    let fewer = changed(&shared, &Change::RemoveUser(user(0)));
    assert!(try_change_at(Level::VERSION_0_4, &fewer, &key("ci", "k", false)).is_ok());
}

#[test]
fn a_key_in_use_is_one_that_has_not_ended_and_that_no_newer_one_replaces() {
    let day = Duration::from_hours(24);
    let at = |days| ClusterTime::ZERO.plus(day * days);
    let mut rights = Rights::default();
    let mut add = |user, name, days| {
        rights.add_api_key(user, KeyHash::of(name), at(days), false);
    };
    add("ann", "ann's first", 40);
    add("ann", "ann's second", 365);
    add("bob", "bob's first", 365);
    add("bob", "bob's second", 40);
    let ends = |now| {
        let keys = rights
            .keys_in_use(now, TimeOfDay::ZERO, |_| false)
            .into_iter();
        keys.filter(|key| key.is_expiring_soon(now, TimeOfDay::ZERO))
            .map(|key| key.hash)
            .collect::<Vec<_>>()
    };
    assert_eq!(ends(at(9)), []);
    assert_eq!(ends(at(10)), [KeyHash::of("bob's second")]);
    assert_eq!(ends(at(40)), []);
    assert_eq!(ends(at(364)).len(), 2);
}

#[test]
fn a_right_that_is_given_again_gets_the_new_limits() {
    let limited = |locks| {
        let mut rule = rule("ci", Verb::Lock, under("deploy/"), Some(0));
        rule.right.quota.locks = NonZeroU32::new(locks);
        rule
    };
    let mut shared = changed(&genesis(), &Change::Allow(limited(5)));
    for locks in [7, 0] {
        shared = changed(&shared, &Change::Allow(limited(locks)));
        assert_eq!(shared.rights().rules(), [limited(locks)]);
        assert_eq!(SharedConfig::parse(&shared.encode()), Ok(shared.clone()));
    }
    let shared = changed(&shared, &Change::Disallow(limited(3)));
    assert!(shared.rights().rules().is_empty());
    let mut read = limited(5);
    read.right.verb = Verb::Read;
    assert_eq!(
        refused(&shared, &Change::Allow(read)),
        ChangeConflict::Malformed
    );
}

#[test]
fn a_removed_user_leaves_no_right_to_a_later_one_of_that_name() {
    let mut shared = genesis();
    for user in ["dfs", "dfs+*", "dfs*", "ci+*"] {
        let rule = rule(user, Verb::Lock, Locks::All, None);
        shared = changed(&shared, &Change::Allow(rule));
    }
    let shared = changed(&shared, &Change::RemoveUser("dfs".into()));
    let rules = shared.rights().rules().iter();
    assert!(rules.map(|rule| &*rule.user).eq(["dfs*", "ci+*"]));
    for user in ["+*", "a+b", "a+b+*", "root+*", "a*+*"] {
        let rule = rule(user, Verb::Lock, Locks::All, None);
        assert_eq!(
            refused(&shared, &Change::Allow(rule)),
            ChangeConflict::Malformed
        );
    }
}

#[test]
fn a_service_that_acts_on_behalf_of_a_user_has_its_own_rights() {
    let limited = |user: &str, locks| {
        let mut rule = rule(user, Verb::Lock, locks, None);
        rule.right.quota.locks = NonZeroU32::new(5);
        rule
    };
    let rules = [
        rule("dfs", Verb::Lock, under("dfs/"), None),
        limited("dfs", under("tmp/")),
        limited("*", under("all/")),
        limited("dfs+*", under("home/")),
        rule("alice", Verb::Lock, Locks::All, None),
    ];
    let rights = with_rules(&rules);
    let may = |user: &str, lock: &[u8]| {
        rights
            .permitted_locks(user, Verb::Lock, None)
            .contains(lock)
    };
    let limit = |user: &str, lock: &[u8]| locks_max(&rights, user, lock);
    for name in ["alice", "root", "server"] {
        let both = format!("dfs+{name}");
        assert!(may(&both, b"dfs/x") && may(&both, b"home/x") && !may(&both, b"x"));
        assert_eq!(
            (limit(&both, b"dfs/x"), limit(&both, b"home/x")),
            (None, Some(5))
        );
        // Any user could get around its limits by inventing names.
        assert!(!may(&both, b"tmp/x") && !may(&both, b"all/x"));
    }
    assert!(may("dfs", b"home/x") && may("dfs", b"tmp/x") && may("dfs", b"all/x"));
    assert!(!may("dfsx", b"home/x") && !may("ci+dfs", b"home/x"));
    let long = "x".repeat(124);
    let check = |other: &str| {
        let identity = Identity {
            principal: Principal::Certificate("dfs"),
            on_behalf_of: Some(other.into()),
        };
        assert_eq!(identity.effective_name("dfs"), format!("dfs+{other}"));
        identity.check_delegation("dfs", &Rights::default())
    };
    assert_eq!(check(&long), Ok(()));
    for name in ["", "a+b", "*", "\u{e9}", &format!("{long}x")] {
        assert!(check(name).is_err(), "{name}");
    }
}

/// The most locks that a user may have when it takes this one.
fn locks_max(rights: &Rights, user: &str, lock: &[u8]) -> Option<u32> {
    let quota = rights
        .user_quota_rules(user, ZoneId::new(0))
        .quota_for(Some(lock));
    quota.locks.map(NonZeroU32::get)
}

#[test]
fn users_of_a_service_without_limits_can_have_limits() {
    let mut limited = rule("dfs+*", Verb::Lock, under("home/"), None);
    limited.right.quota.locks = NonZeroU32::new(5);
    let rights = with_rules(&[rule("dfs", Verb::Lock, Locks::All, None), limited]);
    for (user, lock, max) in [
        ("dfs+alice", "home/x", Some(5)),
        ("dfs+alice", "tmp/x", None),
        ("dfs", "home/x", None),
    ] {
        let found = locks_max(&rights, user, lock.as_bytes());
        assert_eq!(found, max, "{user} {lock}");
    }
}

mod admission;
mod many_users;
mod single_keys;
mod trust_rules;
