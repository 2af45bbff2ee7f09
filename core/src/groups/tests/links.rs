//! The choice of a server, copies, and broken links.

use super::fake_network::ANY_SERVER;
use super::*;

fn lag_at(world: &World, http: &str) -> GroupLag {
    let server = world.server(http);
    server
        .with_state(|it| it.lag_of(PERTH, server.now()))
        .unwrap()
}

fn perth_has_zone(world: &World, name: &str) -> bool {
    world.server("perth1").shared().zone_named(name).is_some()
}

#[test]
fn a_link_passes_a_silent_server_and_then_stays_or_takes_turns() {
    let world = home_and_perth();
    let caller = world.server("perth1");
    world.stop("perth");
    caller.with_state(|it| *it = GroupState::default());
    world.add_fault(ANY_SERVER, "home1", Fault::Hangs);
    let link = || Link::to_group(&*caller, &caller.shared(), ServerGroupId::HOME);
    let began = caller.now();
    let links = [link(), link(), link().in_turn(), link().in_turn()];
    let answered = links.map(|it| world.run(it.call(GroupMessage::ReadConfig)).unwrap().0);
    assert_eq!(answered, ["home2", "home2", "home3", "home2"]);
    assert!(caller.now().since(began) < Duration::from_millis(400));
}

#[test]
fn another_cluster_is_refused_and_a_refusal_outweighs_a_failure() {
    let world = home_and_perth();
    let home = world.server("home1");
    let stranger = ClusterId([9; 16]);
    for (cluster, message) in [
        (stranger, GroupMessage::ReadConfig),
        (HOME_CLUSTER, GroupMessage::Sync(stranger, None)),
    ] {
        let link = Link::new(&*home, cluster, ["perth1".into(), "nowhere".into()].into());
        assert_refused(world.run(link.call(message)), "another cluster");
    }
}

#[test]
fn a_change_arrives_by_any_single_path() {
    let by_leader = [
        ("perth", "home"),
        ("home2", ANY_SERVER),
        ("home3", ANY_SERVER),
    ];
    let by_follower = [
        ("perth", "home"),
        ("home1", ANY_SERVER),
        ("home3", ANY_SERVER),
    ];
    let by_group = [
        ("home", "perth"),
        ("perth", "home1"),
        ("perth2", ANY_SERVER),
    ];
    for (blocked, seconds) in [(by_leader, 1), (by_follower, 5), (by_group, 5)] {
        let world = home_and_perth();
        for (from, to) in blocked {
            world.add_fault(from, to, Fault::Refuses);
        }
        add_zone(&world, "late");
        world.run_seconds(seconds);
        assert!(perth_has_zone(&world, "late"), "{blocked:?}");
    }
}

#[test]
fn a_copy_of_several_requests_is_confirmed_only_at_its_end() {
    let world = home_and_perth();
    let home = world.server("home1");
    world.stop("home");
    for number in 0..60 {
        home.change(&Change::Zone {
            name: format!("zone-{number}"),
            quota: Quota::default(),
        });
    }
    let copy = || {
        world
            .run(copy_to_groups(&*home, CopyAudience::Running))
            .unwrap()
    };
    assert_eq!(copy(), BTreeMap::new());
    assert!(perth_has_zone(&world, "zone-59"));
    world.stop("perth");
    assert!(copy()["perth"].contains("no connection"));
}

#[test]
fn a_broken_link_counts_as_a_lag_at_either_end_and_is_reported_once() {
    for (from, to) in [("home1", "perth"), ("home2", "perth"), ("perth1", "home")] {
        let world = home_and_perth();
        for outages in 1..=2 {
            world.add_fault(from, to, Fault::Refuses);
            world.run_seconds(4);
            assert!(!lag_at(&world, from).is_excessive(), "{from}");
            world.run_seconds(8);
            assert!(lag_at(&world, from).is_excessive(), "{from}");
            world.heal();
            world.run_seconds(5);
            assert_eq!(lag_at(&world, from), GroupLag::default());
            assert_eq!(world.server(from).reports().len(), outages);
        }
    }
}

#[test]
fn home_finds_a_group_of_which_it_knows_no_server() {
    let world = home_and_perth();
    let home = world.server("home1");
    for node in [1, 2] {
        let gone = ServerChange::Set(member("gone", node));
        home.change_groups(GroupChange::Servers(PERTH, gone));
    }
    world.run_seconds(1);
    let servers = [1, 2].map(|node| member("perth", node));
    assert_eq!(home.shared().directory().servers_of(PERTH), servers);
}

#[test]
fn a_home_that_refuses_heartbeats_causes_no_alarm() {
    let world = home_and_perth();
    world.add_fault("perth", "home", Fault::IsOld);
    world.run_seconds(8);
    for server in ["home1", "perth1"] {
        assert_eq!(lag_at(&world, server), GroupLag::default());
    }
}
