//! A server that is behind refuses nothing for good that the leader would allow.

use super::*;
use crate::base::limits::{
    CUT_OFF_NOTICE, READS_MAX, STRANGER_READ_INTERVAL, STRANGER_SHARE_OF_READS, WAIT_MS_MAX,
};
use crate::config::Unauthenticated;
use crate::node::output::NotReady;
use crate::node::tests::levels::upgraded_from;

/// The changes that the third server misses: a user, a permission for an old user, and a zone.
fn cluster_with_follower_behind() -> World {
    let mut world = World::new(3);
    world.run(MS * 2_000);
    assert_eq!(world.leader(), 1);
    add_user(
        &mut world,
        "promoted",
        right(Verb::Read, "other/*", Some(0)),
    );
    world.isolate(3);
    add_user(&mut world, "new", Right::ADMIN);
    let user = "promoted".into();
    let right = Right::ADMIN;
    configure(&mut world, Change::Allow(Rule { user, right }));
    let name = "prod".into();
    let quota = Quota::default();
    configure(&mut world, Change::Zone { name, quota });
    world
}

struct Case {
    principal: Principal,
    zone: ZoneId,
    at_leader: ClientRequest,
    /// What an adapter makes of the same request if it does not know the zone.
    at_follower: ClientRequest,
}

/// Each request as the new user, as the promoted one, and in the new zone.
fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for request in samples("deploy/prod") {
        // A change of the leader would disturb the later cases.
        if matches!(request, ClientRequest::Admin(Admin::HandOver { .. })) {
            continue;
        }
        cases.extend(["new", "promoted"].map(|user| Case {
            principal: key_of(user),
            zone: ZoneId::new(0),
            at_leader: request.clone(),
            at_follower: request.clone(),
        }));
        if matches!(request, ClientRequest::Elsewhere { .. }) {
            continue;
        }
        let principals = [Principal::Local, key_of("new"), key_of("promoted")];
        cases.extend(principals.map(|principal| Case {
            principal,
            zone: ZoneId::new(1),
            at_leader: request.clone(),
            at_follower: ClientRequest::Elsewhere {
                zone: "prod".into(),
                body: Box::new(request.clone()),
            },
        }));
    }
    cases
}

fn submit_as(world: &mut World, node: u64, principal: Principal, request: ClientRequest) -> Tag {
    world.principal = principal;
    world.submit(node, RetryIdentity::None, request)
}

/// The refusal that no client repeats, if the reply is one.
fn final_refusal(reply: &Reply) -> Option<&Failure> {
    match reply {
        Reply::Failed(
            Failure::NoQuorum | Failure::CutOff | Failure::NotReady(NotReady::NewZone),
        ) => None,
        Reply::Failed(failure) => Some(failure),
        _ => None,
    }
}

fn assert_no_refusal_differs_from_the_leaders(delay: Duration) {
    let mut world = cluster_with_follower_behind();
    let submit = |case: Case| submit_as(&mut world, 3, case.principal, case.at_follower);
    let tags = Vec::from_iter(cases().into_iter().map(submit));
    world.run(delay);
    world.cut.clear();
    world.run(MS * 1_000);
    for (tag, case) in tags.into_iter().zip(cases()) {
        let reply = world.reply(tag).expect("it is answered").clone();
        let Some(refusal) = final_refusal(&reply) else {
            continue;
        };
        world.principal = case.principal;
        let (at_leader, mut input) = world.request(RetryIdentity::None, case.at_leader);
        if let Input::Request { request, .. } = &mut input {
            request.zone = case.zone;
        }
        world.step(1, input);
        world.run(MS * 20);
        let expected = world.reply(at_leader).and_then(final_refusal);
        assert_eq!(Some(refusal), expected, "{:?}", case.at_follower);
    }
}

#[test]
fn a_follower_that_catches_up_refuses_only_what_the_leader_refuses() {
    assert_no_refusal_differs_from_the_leaders(Duration::ZERO);
}

#[test]
fn a_follower_that_is_cut_off_refuses_only_what_the_leader_refuses() {
    assert_no_refusal_differs_from_the_leaders(CUT_OFF_NOTICE);
}

#[test]
fn a_new_key_and_a_new_permission_work_at_a_follower_without_a_retry() {
    let mut world = cluster_with_follower_behind();
    let tags = ["new", "promoted"].map(|it| submit_as(&mut world, 3, key_of(it), acquire(it, 0)));
    world.cut.clear();
    world.run(MS * 1_000);
    for tag in tags {
        assert!(matches!(world.answer(tag), Answer::Granted(_)));
    }
    let is_refusal = |(_, event): &&(u64, OperatorEvent)| {
        let text = alloc::format!("{event:?}");
        text.contains("Refused") || text.contains("UnknownKey")
    };
    assert_eq!(world.notes.iter().find(is_refusal), None);
}

const UNKNOWN_KEY: Reply = Reply::Failed(Failure::Unauthenticated(Unauthenticated::UnknownKey));

#[test]
fn strangers_share_one_question_to_the_leader_in_each_interval() {
    let mut world = World::new(3);
    world.run(MS * 2_000);
    let start = world.now;
    let mut tags = Vec::new();
    let mut questions = 0;
    while world.now < start.plus(STRANGER_READ_INTERVAL * 10) {
        let answered = world.replies.len();
        tags.push(submit_as(
            &mut world,
            3,
            key_of("stranger"),
            ClientRequest::Me,
        ));
        world.run(MS / 10);
        questions += usize::from(world.replies.len() > answered);
    }
    assert!((10..=11).contains(&questions), "{questions}");
    world.run(STRANGER_READ_INTERVAL);
    assert!(
        tags.iter()
            .all(|tag| world.reply(*tag) == Some(&UNKNOWN_KEY))
    );
}

#[test]
fn strangers_leave_room_for_the_reads_of_others_and_free_their_share() {
    let mut world = World::new(3);
    world.run(MS * 2_000);
    let share = READS_MAX / STRANGER_SHARE_OF_READS;
    let ask = |world: &mut World| submit_as(world, 3, key_of("stranger"), ClientRequest::Me);
    // The requests end by an answer, by a timeout, and by a disconnect.
    for (delay, disconnects) in [
        (MS, false),
        (CUT_OFF_NOTICE, false),
        (MS, true),
        (MS, false),
    ] {
        world.isolate(3);
        let tags = Vec::from_iter((0..share).map(|_| ask(&mut world)));
        assert!(tags.iter().all(|tag| world.reply(*tag).is_none()));
        let refused = ask(&mut world);
        assert_eq!(world.reply(refused), Some(&Reply::Failed(Failure::Busy)));
        let read = submit_as(
            &mut world,
            3,
            Principal::Local,
            ClientRequest::Read(Query::Config),
        );
        assert_eq!(world.reply(read), None);
        for tag in tags.into_iter().filter(|_| disconnects) {
            world.step(3, caller_gone(tag));
        }
        world.run(delay);
        world.cut.clear();
        world.run(MS * 1_000);
    }
}

/// The proof is wrong, so a reply shows that the server has planned the request at the level that it knows.
#[test]
fn a_server_catches_up_before_it_reduces_a_conversion_or_a_dry_run_to_its_level() {
    let mut world = upgraded_from(Level::VERSION_0_4);
    world.nodes.remove(&3);
    world.run(MS * 4_000);
    let follower = 3 - world.leader();
    world.isolate(follower);
    let conversion = |wait_ms| {
        let found = samples("a").into_iter().find_map(|it| match it {
            ClientRequest::Convert(convert) => Some(convert),
            _ => None,
        });
        let mut convert = found.unwrap();
        convert.wait_ms = wait_ms;
        ClientRequest::Convert(convert)
    };
    let dry_run = |is_stale| ClientRequest::Explain {
        body: Box::new(conversion(WAIT_MS_MAX)),
        is_stale,
    };
    let requests = [
        conversion(1),
        conversion(WAIT_MS_MAX),
        dry_run(true),
        dry_run(false),
    ];
    let tags = requests.map(|it| world.submit(follower, RetryIdentity::None, it));
    world.run(MS * 10);
    let planned = Some(&Reply::Failed(Failure::BadProof));
    assert_eq!(
        tags.map(|it| world.reply(it)),
        [planned, None, planned, None]
    );
}
