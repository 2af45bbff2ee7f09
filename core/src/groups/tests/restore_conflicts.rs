//! Which answers of which hosts refuse a restore.

use super::*;
use HostAnswer::{Ready, Restoring, WithLeader, WithoutLeader};

const FOREIGN_CLUSTER: ClusterId = ClusterId([9; 16]);

fn backup() -> SharedConfig {
    let members = Vec::from_iter((1..=3).map(|node| member("old", node)));
    SharedConfig::genesis(HOME_CLUSTER, members).unwrap()
}

fn checks(own: &str, listed: &[&str], joins_groups: bool) -> Vec<HostCheck> {
    let listed = Vec::from_iter(listed.iter().map(|http| http.to_string()));
    HostCheck::all(&backup(), &member(own, 1), &listed, joins_groups)
}

#[test]
fn the_members_of_the_backup_are_asked_only_by_one_of_them() {
    let cases: [(&str, &[&str], bool, &[&str]); 5] = [
        ("new", &[], false, &[]),
        ("new", &["new2"], false, &["new2"]),
        ("old", &[], false, &["old2", "old3"]),
        ("old", &["old3", "new2"], false, &["old3", "new2", "old2"]),
        ("old", &["old3"], true, &["old3"]),
    ];
    for (own, listed, joins_groups, expected) in cases {
        let checks = checks(own, listed, joins_groups);
        assert_eq!(Vec::from_iter(checks.iter().map(HostCheck::http)), expected);
    }
}

#[test]
fn only_a_leader_or_another_restore_refuses_a_restore() {
    let restored = HOME_CLUSTER.successor([1; 8]);
    let hosts = [
        checks("old", &["old2"], false).remove(0),
        checks("old", &["old2"], true).remove(0),
        checks("old", &[], false).remove(0),
    ];
    // Whether it refuses at a listed host, at a listed host among groups, and at a member of the backup.
    for (answer, refuses) in [
        (WithLeader(HOME_CLUSTER), [true, true, false]),
        (WithLeader(restored), [true, true, true]),
        (WithLeader(FOREIGN_CLUSTER), [true, false, false]),
        (Ready, [true, false, false]),
        (Restoring(HOME_CLUSTER), [true, true, true]),
        (Restoring(FOREIGN_CLUSTER), [true, false, false]),
        (WithoutLeader(HOME_CLUSTER), [false, false, false]),
        (WithoutLeader(restored), [false, false, false]),
    ] {
        let answers = [WithoutLeader(FOREIGN_CLUSTER), answer];
        let is_refused = |host: &HostCheck| host.decide(&answers, Duration::ZERO).is_err();
        assert_eq!(hosts.each_ref().map(is_refused), refuses, "{answer:?}");
    }
}

#[test]
fn a_host_without_a_leader_gets_the_time_of_an_election() {
    let host = checks("new", &["old2"], false).remove(0);
    let after = |answers, seconds| host.decide(answers, Duration::from_secs(seconds));
    assert_eq!(after(&[], 0), Ok(HostVerdict::Proceed));
    let electing = [WithoutLeader(HOME_CLUSTER)];
    assert_eq!(after(&electing, 2), Ok(HostVerdict::AskAgain));
    assert_eq!(after(&electing, 3), Ok(HostVerdict::Proceed));
}
