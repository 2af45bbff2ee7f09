//! The procedures of the manual that found, restore, replace or prune, when an operator runs them on all hosts, on
//! the wrong host, twice, or with an older or foreign file. None gives a lock two holders, or locks out the admin.
//! operate/disaster-recovery.md names the slips that no server can detect.

use rustix::process::Signal;
use site::{HOSTS, Site};
use std::thread;

mod site;

/// Each row is a test, which begins with a running [`Site`], and ends with [`Site::assert_safe`].
macro_rules! slips {
    ($($name:ident: $slip:expr;)*) => {$(
        #[test]
        fn $name() {
            let mut site = Site::start();
            let slip: fn(&mut Site) = $slip;
            slip(&mut site);
            site.assert_safe();
        }
    )*};
}

const HAS_LEADER: &str = "belongs to a cluster that has a leader";
const NO_KEY_WORKS: &str = "no key of ops in the file works";

slips! {
    found_twice: |site| {
        site.stop(3);
        site.assert_start_fails(3, "--bootstrap", "start without --bootstrap");
    };
    found_on_a_host_with_a_lost_disk: |site| {
        site.lose_disk(3);
        site.assert_start_fails(3, "--bootstrap", "refuses server 3");
    };
    found_with_an_older_file: |site| {
        site.lose_disk(2);
        site.write_hosts(2, "shop", &[1, 2]);
        site.assert_founds_nothing(2);
    };
    found_with_a_foreign_file: |site| {
        site.lose_disk(3);
        site.write_hosts(3, "lab", &HOSTS);
        site.assert_founds_nothing(3);
    };

    restore_on_all_hosts: restore_on_all_hosts_at_once;
    restore_on_all_hosts_without_a_list: |site| {
        HOSTS.into_iter().for_each(|host| site.write_own_address(host));
        restore_on_all_hosts_at_once(site);
    };
    restore_on_two_hosts: restore_on_two_hosts_that_wait_for_the_third;
    restore_on_two_hosts_with_a_new_key_each: |site| {
        site.copy_from(&Site::start(), "token.key", "token-2.key");
        restore_on_two_hosts_that_wait_for_the_third(site);
        site.stop_all();
    };
    restore_on_one_host_after_the_other: |site| {
        restore_on_the_first_host(site);
        site.assert_start_fails(2, "--restore backup", HAS_LEADER);
        site.write_own_address(3);
        site.assert_start_fails(3, "--restore backup", HAS_LEADER);
    };
    restore_twice: |site| {
        restore_on_the_first_host(site);
        site.stop(1);
        site.assert_start_fails(1, "--restore backup", "start without --restore");
        site.serve(1, "");
    };
    restore_on_the_leader_whose_disk_is_lost: |site| {
        site.operate(1, "config set election_timeout=2s");
        let leader = site.leader();
        site.lose_disk(leader);
        site.assert_start_fails(leader, "--restore backup", HAS_LEADER);
        assert!(!site.has_data(leader));
        site.assert_old_cluster_runs();
    };
    restore_with_an_older_file: |site| {
        restore_on_the_first_host(site);
        site.write_hosts(3, "shop", &[3]);
        site.assert_start_fails(3, "--restore backup", HAS_LEADER);
    };
    restore_a_foreign_backup_with_its_key: |site| {
        site.lose_disk(3);
        let foreign = Site::start();
        site.copy_from(&foreign, "backup", "backup");
        site.copy_from(&foreign, "token-1.key", "token-3.key");
        site.assert_start_fails(3, "--restore backup", HAS_LEADER);
        site.assert_old_cluster_runs();
    };
    restore_beside_a_survivor_without_a_leader: |site| {
        [1, 2].into_iter().for_each(|host| site.lose_disk(host));
        site.wait_until_leaderless(3);
        site.serve(1, "--restore backup");
        assert_eq!(site.settle(1), Ok(()));
        site.assert_exits(3, "was restored from a backup");
    };
    restore_beside_observers_of_the_only_voter: |site| {
        for host in [2, 3] {
            site.operate(1, &format!("member demote {host}"));
            site.wait_for_voters(4 - host);
        }
        site.lose_disk(1);
        site.wait_until_leaderless(3);
        site.serve(1, "--restore backup");
        assert_eq!(site.settle(1), Ok(()));
        [2, 3].into_iter().for_each(|host| site.stop(host));
    };

    replace_the_wrong_server: |site| {
        site.lose_disk(3);
        site.assert_refused(1, "member replace 2", "server 2 is running");
        site.assert_old_cluster_runs();
    };
    replace_twice: |site| {
        site.replace(3);
        site.assert_refused(1, "member replace 3", "there is no server 3");
        site.assert_old_cluster_runs();
    };
    join_on_all_hosts: |site| {
        let options = site.replace(3);
        [1, 2].into_iter().for_each(|host| site.stop(host));
        HOSTS.into_iter().for_each(|host| site.serve(host, &options));
        assert_eq!(HOSTS.map(|host| site.settle(host)), [Ok(()), Ok(()), Ok(())]);
        site.assert_old_cluster_runs();
    };
    join_with_a_used_invitation_after_another_lost_disk: |site| {
        let options = site.replace(3);
        site.serve(3, &options);
        site.wait_for_voters(3);
        site.lose_disk(3);
        site.serve(3, &options);
        assert!(site.settle(3).is_err());
        site.assert_old_cluster_runs();
    };
    join_with_a_foreign_invitation: |site| {
        let mut foreign = Site::start();
        let options = foreign.replace(3);
        site.stop(3);
        site.assert_start_fails(3, &options, "has another token key");
        site.assert_old_cluster_runs();
    };

    prune_on_all_hosts: |site| {
        site.write_users("new.toml", &[("ops", &site.admin_entry()), ("ci", &site.new_key("ci.key"))]);
        let site = &*site;
        thread::scope(|scope| {
            for host in HOSTS {
                scope.spawn(move || site.operate(host, "apply new.toml --prune"));
            }
        });
        assert_eq!(site.operate(1, "apply new.toml --prune"), "no changes\n");
    };
    prune_with_an_older_file: |site| {
        site.write_users("new.toml", &[("ops", &site.new_admin_key())]);
        site.operate(1, "apply new.toml --prune");
        site.assert_refused(1, "apply cluster.toml --prune --dry-run", NO_KEY_WORKS);
        site.assert_refused(1, "apply cluster.toml --prune", NO_KEY_WORKS);
        assert!(site.operate(1, "apply cluster.toml").contains("was withdrawn"));
    };
    prune_with_a_foreign_file: |site| {
        site.copy_from(&Site::start(), "cluster.toml", "foreign.toml");
        site.assert_refused(1, "apply foreign.toml --prune", NO_KEY_WORKS);
    };
    prune_with_a_foreign_file_during_a_rotation: |site| {
        site.copy_from(&Site::start(), "cluster.toml", "foreign.toml");
        site.assert_refused(1, "token-key --rotate new.key", "not finished");
        site.assert_refused(1, "apply foreign.toml --prune", NO_KEY_WORKS);
    };
    prune_with_a_foreign_file_of_other_users: |site| {
        site.write_users("foreign.toml", &[("boss", &Site::start().admin_entry())]);
        site.assert_refused(1, "apply foreign.toml --prune", "the last key of ops");
    };
}

fn restore_on_all_hosts_at_once(site: &mut Site) {
    HOSTS.into_iter().for_each(|host| site.lose_disk(host));
    HOSTS
        .into_iter()
        .for_each(|host| site.serve(host, "--restore backup"));
    let refused = HOSTS.into_iter().filter_map(|host| site.settle(host).err());
    let refused =
        Vec::from_iter(refused.filter(|text| text.contains("the backup is not restored")));
    assert!(refused.len() >= 2, "{refused:?}");
}

/// Both are still asking the paused host when they ask each other.
fn restore_on_two_hosts_that_wait_for_the_third(site: &mut Site) {
    site.signal(3, Signal::STOP);
    [1, 2].into_iter().for_each(|host| site.lose_disk(host));
    [1, 2]
        .into_iter()
        .for_each(|host| site.serve(host, "--restore backup"));
    let outputs = [1, 2].map(|host| site.settle(host).err().unwrap_or_default());
    assert!(
        outputs.concat().contains("is restoring a backup too"),
        "{outputs:?}"
    );
    site.stop(3);
}

fn restore_on_the_first_host(site: &mut Site) {
    HOSTS.into_iter().for_each(|host| site.lose_disk(host));
    site.serve(1, "--restore backup");
    assert_eq!(site.settle(1), Ok(()));
}

/// The second restore cannot know of the first, whose server is paused meanwhile.
#[test]
fn doctor_and_the_log_report_a_listed_host_of_another_cluster() {
    const REPORT: &str = "is in `hosts`, but belongs to another cluster";
    let mut site = Site::start();
    restore_on_the_first_host(&mut site);
    assert!(!site.try_operate(1, "doctor").1.contains(REPORT));
    site.signal(1, Signal::STOP);
    site.serve(2, "--restore backup");
    assert_eq!(site.settle(2), Ok(()));
    site.signal(1, Signal::CONT);
    for host in [1, 2] {
        site.wait_for_log(host, "has another cluster or token key than this server");
        site.assert_refused(host, "doctor", REPORT);
    }
}
