//! The configuration changes once on all servers, and all hosts are told.

use super::*;
use crate::base::ids::ChangeId;
use crate::config::{Change, Policy};
use crate::node::input::Admin;
use crate::node::output::{ConfigView, NotReady, QueryResult};
use crate::protocol::answer::Refusal;
use crate::protocol::command::Configure;

fn policy(expect: u64, members_min: u8) -> ClientRequest {
    ClientRequest::Admin(Admin::Configure(Configure {
        expect: ChangeId::new(expect),
        by: "ann".into(),
        change: Change::Policy(Policy {
            members_min,
            leader_location: String::new(),
        }),
    }))
}

fn cluster() -> World {
    let mut world = World::new(3);
    world.run(MS * 100);
    world
}

#[test]
fn a_change_is_told_once_on_every_server() {
    let mut world = cluster();
    let tag = world.submit(2, RetryIdentity::None, policy(0, 2));
    world.run(MS * 100);
    let Answer::Configured { config_version } = world.answer(tag).clone() else {
        panic!("{:?}", world.answer(tag));
    };
    let reported = world.configured.iter();
    let mut reported: Vec<_> = reported
        .map(|(node, config)| (*node, config.shared().version()))
        .collect();
    reported.sort_unstable_by_key(|(node, _)| *node);
    assert_eq!(
        reported,
        [
            (1, config_version),
            (2, config_version),
            (3, config_version)
        ]
    );
    let tag = world.submit(3, RetryIdentity::None, ClientRequest::Read(Query::Config));
    world.run(MS * 100);
    match world.reply(tag) {
        Some(Reply::Read(_, QueryResult::Config(ConfigView { shared, .. }))) => {
            assert_eq!(shared.version(), config_version)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn of_two_operators_one_is_late() {
    let mut world = cluster();
    let [first, second] =
        [1, 2].map(|node: u64| world.submit(node, RetryIdentity::None, policy(0, node as u8)));
    world.run(MS * 100);
    let answers = [first, second].map(|tag| world.answer(tag).clone());
    let made = answers
        .iter()
        .filter(|answer| matches!(answer, Answer::Configured { .. }));
    assert_eq!(made.count(), 1);
    let late = |answer: &&Answer| matches!(answer, Answer::Refused(Refusal::ConfigMoved { .. }));
    assert_eq!(answers.iter().filter(late).count(), 1);
}

#[test]
fn a_zone_begins_so_much_in_a_second_at_each_server_and_goes_on_with_what_it_has() {
    let mut world = cluster();
    let rate = ClientRequest::Admin(Admin::Configure(Configure {
        expect: ChangeId::new(0),
        by: "ann".into(),
        change: Change::Rate {
            name: "default".into(),
            rate: core::num::NonZeroU32::new(2),
        },
    }));
    world.submit(1, RetryIdentity::None, rate);
    world.run(MS * 100);
    let mut take = |node, path: &str| {
        let tag = world.submit(node, RetryIdentity::None, acquire(path, 0));
        world.run(MS * 20);
        match world.reply(tag) {
            Some(Reply::Decided { .. }) => true,
            Some(Reply::Failed(Failure::TooFast)) => false,
            other => panic!("{other:?}"),
        }
    };
    let taken = ["a", "b", "c"].map(|path| take(1, path));
    assert_eq!(taken, [true, true, false]);
    assert!(take(2, "c"));
    let key = Key::from_path("a").unwrap();
    let seen = world.submit(
        1,
        RetryIdentity::None,
        ClientRequest::Read(Query::Inspect { key }),
    );
    world.run(MS * 500);
    assert!(matches!(
        world.reply(seen),
        Some(Reply::Read(_, QueryResult::Lock(_)))
    ));
    let later = world.submit(1, RetryIdentity::None, acquire("d", 0));
    world.run(MS * 20);
    assert!(matches!(world.answer(later), Answer::Granted(_)));
}

#[test]
fn a_server_that_hears_too_few_members_takes_no_new_work_but_operators() {
    let mut world = cluster();
    world.submit(1, RetryIdentity::None, policy(0, 3));
    let open = ClientRequest::OpenSession {
        ttl_ms: 10_000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    let tag = world.submit(1, RetryIdentity::None, open);
    world.run(MS * 100);
    let Answer::SessionOpened { session, .. } = *world.answer(tag) else {
        panic!("{:?}", world.answer(tag));
    };
    world.isolate(3);
    world.run(MS * 600);
    // Agreed time goes on, so clients must be able to keep their grants alive.
    let tag = world.submit(1, RetryIdentity::None, ClientRequest::KeepAlive { session });
    world.run(MS * 100);
    assert!(matches!(world.answer(tag), Answer::KeptAlive { .. }));
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    let alone = NotReady::Alone {
        members: 2,
        wanted: 3,
    };
    let refused = Some(&Reply::Failed(Failure::NotReady(alone)));
    assert_eq!(world.reply(tag), refused);
    let change = world.nodes[&1]
        .view()
        .machine
        .shared_config()
        .version()
        .change;
    let tag = world.submit(1, RetryIdentity::None, policy(change.get(), 2));
    world.run(MS * 100);
    assert!(matches!(world.answer(tag), Answer::Configured { .. }));
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 100);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

#[test]
fn a_draining_server_answers_its_clients_and_takes_no_more() {
    let mut world = cluster();
    let before = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.step(2, Input::Stop);
    let after = world.submit(2, RetryIdentity::None, acquire("b", 0));
    world.run(MS * 100);
    assert!(matches!(world.answer(before), Answer::Granted(_)));
    let draining = Reply::Failed(Failure::NotReady(NotReady::Draining));
    assert_eq!(world.reply(after), Some(&draining));
}

#[test]
fn an_operator_chooses_the_leader() {
    let mut world = cluster();
    let to = Some(NodeId::new(3));
    let tag = world.submit(
        2,
        RetryIdentity::None,
        ClientRequest::Admin(Admin::HandOver { to }),
    );
    assert!(matches!(
        world.reply(tag),
        Some(Reply::Read(_, QueryResult::Servers(_)))
    ));
    world.run(MS * 1000);
    assert_eq!(world.leader(), 3);
}

#[test]
fn a_restarted_server_has_the_configuration_again() {
    let mut world = cluster();
    world.submit(1, RetryIdentity::None, policy(0, 2));
    world.run(MS * 100);
    let config_version = world.nodes[&1].view().machine.shared_config().version();
    world.configured.clear();
    world.start(3);
    world.run(MS * 200);
    assert_eq!(
        world.nodes[&3].view().machine.shared_config().version(),
        config_version
    );
    let reported = world
        .configured
        .iter()
        .map(|(node, config)| (*node, config.shared().version()));
    assert_eq!(reported.collect::<Vec<_>>(), [(3, config_version)]);
}
