//! A round applies a bounded part of the log, and a flood of commands keeps no other zone waiting.

use super::*;
use crate::base::limits::{ENTRY_COST_MAX, GROUP_ENTRIES_MAX};
use crate::node::input::Proof;
use crate::protocol::lock_set::Part;
use alloc::format;

/// The commands of a flood.
const FLOOD: usize = 4 * GROUP_ENTRIES_MAX * ENTRY_COST_MAX;
/// The plain commands that a round may apply, if it has two flushes.
const ROUND_MAX: usize = 3 * ENTRY_COST_MAX;

fn started(size: u64) -> World {
    let mut world = World::new(size);
    world.run(MS * 500);
    world
}

/// Gives requests to server 1 in one round.
fn submit_in_one_round(
    world: &mut World,
    requests: impl Iterator<Item = ClientRequest>,
) -> Vec<Tag> {
    let (tags, inputs): (Vec<Tag>, Vec<Input>) = requests
        .map(|request| world.request(RetryIdentity::None, request))
        .unzip();
    world.gathered.extend(inputs);
    world.step(1, Input::Flush);
    tags
}

fn flood(world: &mut World) -> Vec<Tag> {
    submit_in_one_round(world, (0..FLOOD).map(|nth| acquire(&format!("{nth}"), 0)))
}

fn held_count(world: &World, node: u64) -> usize {
    world.nodes[&node].machine.locks_len()
}

/// Runs `node` in rounds until it has `locks`. Returns the most that one round granted or freed.
fn longest_round(world: &mut World, node: u64, locks: usize) -> usize {
    let mut longest = 0;
    for _ in 0..1000 {
        let before = held_count(world, node);
        if before == locks {
            return longest;
        }
        world.now = world.nodes[&node].wake_at().unwrap().max(world.now);
        world.step(node, Input::Tick);
        longest = longest.max(before.abs_diff(held_count(world, node)));
    }
    panic!("it has {} locks", held_count(world, node))
}

fn proof(world: &World, tag: Tag) -> Proof {
    match world.reply(tag) {
        Some(Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        }) => Proof::of(grant, *token),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_flood_is_applied_in_pieces() {
    let mut world = started(1);
    flood(&mut world);
    assert!(held_count(&world, 1) <= ROUND_MAX);
    assert!(longest_round(&mut world, 1, FLOOD) <= ROUND_MAX);
}

#[test]
fn the_log_is_applied_in_pieces_after_a_restart() {
    let mut world = started(1);
    flood(&mut world);
    longest_round(&mut world, 1, FLOOD);
    let applied = world.nodes[&1].view().applied;
    let disk = world.disks.get_mut(&1).unwrap();
    disk.records.push(Record::DecidedHint { upto: applied });
    world.start(1);
    assert!(longest_round(&mut world, 1, FLOOD) <= ROUND_MAX);
}

#[test]
fn a_follower_catches_up_in_pieces() {
    let mut world = started(3);
    world.isolate(3);
    flood(&mut world);
    world.run(MS);
    assert_eq!((held_count(&world, 1), held_count(&world, 3)), (FLOOD, 0));
    let (leader, first) = (&world.nodes[&1], world.nodes[&3].view().decided.next());
    let decided = leader.view().decided;
    let entries = (first.get()..=decided.get()).map(|slot| leader.decided_entry(Slot::new(slot)));
    let entries = entries.map(|entry| entry.unwrap().clone()).collect();
    let (from, boot) = leader.id_and_boot();
    let message = Message::Decided {
        first,
        entries,
        decided,
    };
    world.step(
        3,
        Input::Peer {
            from,
            boot,
            message,
        },
    );
    assert_eq!(world.nodes[&3].view().decided, decided);
    assert!(held_count(&world, 3) <= ROUND_MAX);
    assert!(longest_round(&mut world, 3, FLOOD) <= ROUND_MAX);
}

/// A release is a short command, however many locks it frees.
#[test]
fn an_entry_has_few_commands_with_many_keys() {
    let claim = |nth| {
        let part = |key| Part {
            key: Key::from_path(&format!("{nth}/{key}")).unwrap(),
            mode: Mode::Exclusive,
        };
        let parts = LockSet::new((0..64).map(part).collect()).unwrap();
        ClientRequest::Acquire(Acquire::of(parts, Lifetime::Static))
    };
    let mut world = started(1);
    let tags = submit_in_one_round(&mut world, (0..100).map(claim));
    assert!(held_count(&world, 1) <= 2048 && longest_round(&mut world, 1, 6400) <= 2048);
    let releases = tags
        .iter()
        .map(|tag| ClientRequest::release(proof(&world, *tag)));
    let releases: Vec<ClientRequest> = releases.collect();
    submit_in_one_round(&mut world, releases.into_iter());
    assert!(held_count(&world, 1) >= 6400 - 2048 && longest_round(&mut world, 1, 0) <= 2048);
}

#[test]
fn a_renewal_and_a_claim_of_another_zone_overtake_a_flood_that_keeps_its_order() {
    let mut world = started(1);
    let lease = world.submit(1, RetryIdentity::None, acquire("lease", 0));
    let (proof, ttl_ms) = (proof(&world, lease), None);
    let flood = flood(&mut world);
    // Rounds without a tick, in which the flood must stay in the queue.
    (0..4).for_each(|_| world.step(1, Input::Flush));
    let renewal = world.submit(
        1,
        RetryIdentity::None,
        ClientRequest::Renew { proof, ttl_ms },
    );
    let (claim, input) = in_zone(&mut world, 1, acquire("other", 0));
    world.step(1, input);
    longest_round(&mut world, 1, FLOOD + 2);
    let answered: Vec<Tag> = world.replies.iter().map(|(_, tag, _)| *tag).collect();
    assert!(matches!(world.answer(renewal), Answer::Renewed { .. }));
    assert!(matches!(world.answer(claim), Answer::Granted(_)));
    let early = &answered[..FLOOD / 2 + 8];
    assert!(early.contains(&renewal) && early.contains(&claim));
    let of_flood = answered
        .iter()
        .filter(|tag| ![lease, renewal, claim].contains(tag));
    assert!(of_flood.eq(&flood));
}

/// Three servers whose queues of commands, of waiters, and at the leader have these lengths.
fn with_queues(commands: usize, waiters: usize, proposals: usize) -> World {
    let mut limits = NodeLimits::default();
    (limits.queues.commands, limits.queues.waiters) = (commands, waiters);
    limits.bounds.proposals = proposals;
    let mut world = World::with_limits(3, None, limits);
    world.run(MS * 500);
    world
}

fn in_zone(world: &mut World, zone: u32, body: ClientRequest) -> (Tag, Input) {
    let (tag, mut input) = world.request(RetryIdentity::None, body);
    if let Input::Request { request, .. } = &mut input {
        request.zone = ZoneId::new(zone);
    }
    (tag, input)
}

#[test]
fn a_flood_that_is_refused_leaves_room_for_a_renewal_and_another_zone() {
    for (commands, proposals, node) in [(16, 99, 1), (16, 99, 2), (99, 16, 1), (99, 16, 2)] {
        let mut world = with_queues(commands, 99, proposals);
        let lease = world.submit(node, RetryIdentity::None, acquire("lease", 0));
        let (proof, ttl_ms) = (proof(&world, lease), None);
        let flood = (0..40).map(|nth| (0, acquire(&format!("{nth}"), 0)));
        let quiet = [
            (0, ClientRequest::Renew { proof, ttl_ms }),
            (1, acquire("other", 0)),
        ];
        let all = flood.chain(quiet);
        let (tags, inputs): (Vec<Tag>, Vec<Input>) = all
            .map(|(zone, request)| in_zone(&mut world, zone, request))
            .unzip();
        world.gathered.extend(inputs);
        world.step(node, Input::Flush);
        world.run(MS * 50);
        assert!(matches!(world.answer(tags[15]), Answer::Granted(_)));
        assert_eq!(world.reply(tags[16]), Some(&Reply::Failed(Failure::Busy)));
        assert!(matches!(world.answer(tags[40]), Answer::Renewed { .. }));
        assert!(matches!(world.answer(tags[41]), Answer::Granted(_)));
    }
}

#[test]
fn waiters_that_fill_a_server_keep_out_only_claims_of_their_zone() {
    let mut world = with_queues(99, 16, 99);
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    for _ in 0..16 {
        world.submit(1, RetryIdentity::None, acquire("a", 60_000));
    }
    let refused = world.submit(1, RetryIdentity::None, acquire("a", 60_000));
    assert_eq!(world.reply(refused), Some(&Reply::Failed(Failure::Busy)));
    let (other, input) = in_zone(&mut world, 1, acquire("a", 60_000));
    world.step(1, input);
    let release = ClientRequest::release(proof(&world, held));
    let release = world.submit(1, RetryIdentity::None, release);
    world.run(MS);
    assert!(matches!(world.answer(other), Answer::Granted(_)));
    assert!(matches!(world.answer(release), Answer::Released { .. }));
}

/// The node runs on while its disk hangs, and so does agreed time.
#[test]
fn renewals_that_wait_for_a_hung_disk_keep_their_leases() {
    let mut world = started(1);
    let claim = |nth| {
        let parts = LockSet::one(Key::from_path(&format!("l{nth}")).unwrap(), Mode::Exclusive);
        ClientRequest::Acquire(Acquire::of(parts, Lifetime::Lease { ttl_ms: 1000 }))
    };
    let leases = submit_in_one_round(&mut world, (0..2 * ENTRY_COST_MAX).map(claim));
    world.run(MS);
    world.hung = Some(1);
    submit_in_one_round(
        &mut world,
        (0..2000).map(|nth| acquire(&format!("{nth}"), 0)),
    );
    let renewals = leases.iter().map(|tag| ClientRequest::Renew {
        proof: proof(&world, *tag),
        ttl_ms: None,
    });
    let renewals: Vec<ClientRequest> = renewals.collect();
    let renewals = submit_in_one_round(&mut world, renewals.into_iter());
    world.run(MS * 1200);
    world.hung = None;
    let (through, _) = world.nodes[&1].replica.appended_and_durable_records();
    world.step(1, Input::Durable { through });
    world.run(MS);
    for tag in renewals {
        assert!(matches!(world.answer(tag), Answer::Renewed { .. }));
    }
}

#[test]
fn many_waiters_that_leave_are_reported_some_at_a_time() {
    let mut world = with_queues(1024, 1024, 1024);
    world.submit(1, RetryIdentity::None, acquire("a", 0));
    let waiters = submit_in_one_round(&mut world, (0..1000).map(|_| acquire("a", 60_000)));
    world.run(MS);
    assert_eq!(world.nodes[&1].pending.waiter_count(), 1000);
    world.gathered.extend(waiters.into_iter().map(caller_gone));
    world.step(1, Input::Flush);
    assert_eq!(world.nodes[&1].pending.command_count(), 256);
    world.run(MS);
    assert_eq!(world.nodes[&1].machine.tickets_len(), 0);
}

#[test]
fn the_leader_pauses_between_the_entries_of_a_backlog() {
    let mut world = started(1);
    let lease = |nth| {
        let parts = LockSet::one(Key::from_path(&format!("{nth}")).unwrap(), Mode::Exclusive);
        ClientRequest::Acquire(Acquire::of(parts, Lifetime::Lease { ttl_ms: 1000 }))
    };
    let (batch, entries) = (limits::key_budget_for_commands(0), 2);
    let all = entries * batch + 1;
    submit_in_one_round(&mut world, (0..all).map(lease));
    world.run(MS * 900);
    while held_count(&world, 1) == all {
        world.run(MS / 4);
    }
    for ended in 1..=entries {
        world.run(limits::BACKLOG_PAUSE / 2);
        assert_eq!(held_count(&world, 1), all - ended * batch);
        world.run(limits::BACKLOG_PAUSE * 5 / 8);
    }
    assert_eq!(held_count(&world, 1), 0);
}
