//! Groups are forgotten or replaced.

use super::fake_network::ANY_SERVER;
use super::*;

const RESTORED: ClusterId = ClusterId([8; 16]);

fn check_perth(world: &World, at: &str) -> Result<StoppedGroup, GroupError> {
    let home = world.server(at);
    world.run(require_stopped(&*home, &home.shared(), PERTH))
}

#[test]
fn a_group_is_not_given_up_while_one_server_answers() {
    let world = home_and_perth();
    world.stop("perth1");
    world.add_fault("perth", ANY_SERVER, Fault::Refuses);
    assert_refused(check_perth(&world, "home1"), "runs at perth2: stop");
}

#[test]
fn no_server_of_home_forgets_or_replaces_a_group_while_one_server_calls() {
    let world = home_and_perth();
    world.stop("perth1");
    world.add_fault("home", "perth", Fault::Hangs);
    world.add_fault("perth", "home1", Fault::Hangs);
    let reason = "runs at perth2, and calls home";
    for at in ["home2", "home3"] {
        assert_refused(check_perth(&world, at), reason);
    }
    let home = world.server("home2");
    let backup = world.server("perth2").shared();
    let server = member("restored", 1);
    let restore = restorer::record_restore(&*home, PERTH, &backup, RESTORED, &server);
    assert_refused(world.run(restore), reason);
}

#[test]
fn a_server_that_has_just_started_listens_before_it_gives_up_a_group() {
    let world = home_and_perth();
    world.add_fault("home", "perth", Fault::Refuses);
    for _ in 0..2 {
        let home = world.server("home1");
        world.run(home.sleep(Duration::from_millis(300)));
        world.start_group(&home.shared());
        assert_refused(check_perth(&world, "home1"), "calls home");
    }
}

#[test]
fn home_listens_for_a_restored_group_before_it_gives_it_up() {
    let world = home_and_perth();
    world.stop("perth");
    world.run_seconds(20);
    let home = world.server("home1");
    let time_of_check = || {
        let begin = home.now();
        check_perth(&world, "home1").unwrap();
        home.now().since(begin)
    };
    assert!(time_of_check() < Duration::from_secs(1));
    home.change_groups(GroupChange::Restore(PERTH, RESTORED, member("restored", 1)));
    assert!(time_of_check() > Duration::from_secs(1));
}

#[test]
fn a_group_that_has_just_stopped_is_forgotten_unless_it_is_restored_meanwhile() {
    let world = home_and_perth();
    add_group(&world, "oslo", OSLO);
    world.stop("perth");
    let home = world.server("home1");
    let stopped = check_perth(&world, "home1").unwrap();
    assert_eq!(
        stopped.forget_in(&home.shared()),
        Ok(GroupChange::Forget(PERTH))
    );
    home.change_groups(GroupChange::Restore(PERTH, RESTORED, member("restored", 1)));
    assert_refused(stopped.forget_in(&home.shared()), "has changed");
}

#[test]
fn a_forgotten_group_stops_also_if_only_a_third_group_tells_it() {
    let world = home_and_perth();
    add_group(&world, "oslo", OSLO);
    world.add_fault("perth1", "oslo", Fault::Refuses);
    world.add_fault("perth2", "home", Fault::Refuses);
    world
        .server("home1")
        .change_groups(GroupChange::Forget(PERTH));
    world.run_seconds(3);
    for (server, witness) in [("perth1", "group home"), ("perth2", "group oslo")] {
        let reason = world.superseded(server).unwrap().to_string();
        assert!(reason.contains(witness), "{reason}");
    }
    assert_eq!(world.superseded("oslo1"), None);
}

#[test]
fn home_abandons_its_calls_to_a_cluster_that_is_forgotten_or_replaced() {
    let restore = GroupChange::Restore(PERTH, RESTORED, member("restored", 1));
    for change in [GroupChange::Forget(PERTH), restore] {
        let world = home_and_perth();
        world.stop("perth");
        world.add_fault("home", "perth", Fault::Hangs);
        world.run_seconds(20);
        let servers = ["home1", "home2", "home3"].map(|it| world.server(it));
        let broken_links = || {
            let lags = servers
                .iter()
                .filter_map(|server| server.with_state(|it| it.lag_of(PERTH, server.now())));
            lags.filter(GroupLag::is_excessive).count()
        };
        assert_eq!(broken_links(), 3);
        servers[0].change_groups(change);
        world.run_seconds(0);
        assert_eq!(broken_links(), 0);
    }
}
