//! Deadlocks: claims that would wait for each other in a circle.

use super::taints::taint;
use super::*;
use crate::base::limits::{CYCLE_SHOWN_MAX, DEADLOCK_SEARCHES_MAX};
use crate::machine::DryRun;
use crate::protocol::command::Convert;
use std::format;
use std::string::String;

const A_MINUTE: u64 = 60_000;

/// Some clients, each with a session and the number of its next request.
struct Clients {
    world: World,
    all: Vec<(SessionId, u64)>,
}

impl Clients {
    fn new(count: usize) -> Self {
        Self::in_world(World::new(), count)
    }

    fn in_world(mut world: World, count: usize) -> Self {
        let all = (0..count).map(|_| (world.session_with_threads(A_MINUTE, "", false), 0));
        let all = all.collect();
        Self { world, all }
    }

    /// Queues a claim without a session for all of these locks, or for any of them.
    fn queue_without_session(&mut self, id: u128, names: &[&str], any: Option<u8>) {
        let part = |name: &&str| Part {
            key: path(name),
            mode: Exclusive,
        };
        let acquire = Acquire {
            wait_ms: A_MINUTE,
            holder: Bytes::from_static(b"curl"),
            any,
            ..Acquire::of(
                LockSet::new(names.iter().map(part).collect()).unwrap(),
                Lifetime::Lease { ttl_ms: 1000 },
            )
        };
        let waits = self.world.execute(key(id), Operation::Acquire(acquire));
        assert!(matches!(waits, Answer::Queued { .. }), "{waits:?}");
    }

    fn claim(&mut self, client: usize, parts: &[(&str, Mode)], reentrant: bool) -> Answer {
        let (session, seq) = &mut self.all[client];
        *seq += 1;
        let parts = parts.iter().map(|(name, mode)| Part {
            key: path(name),
            mode: *mode,
        });
        let acquire = Acquire {
            wait_ms: A_MINUTE,
            holder: Bytes::from(format!("client-{client}")),
            reentrant,
            ..Acquire::of(LockSet::new(parts.collect()).unwrap(), Lifetime::Session)
        };
        let client = numbered(*session, *seq, seq.saturating_sub(2));
        self.world.execute(client, Operation::Acquire(acquire))
    }

    fn take(&mut self, client: usize, name: &str) {
        let answer = self.claim(client, &[(name, Exclusive)], false);
        assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
    }

    fn wait(&mut self, client: usize, name: &str) {
        let answer = self.claim(client, &[(name, Exclusive)], false);
        assert!(matches!(answer, Answer::Queued { .. }), "{answer:?}");
    }

    /// The members of the deadlock that a claim would cause. A star marks a waiting claim. The
    /// others are sessions.
    fn cycle(&mut self, client: usize, name: &str) -> Vec<String> {
        deadlock_members(&self.claim(client, &[(name, Exclusive)], false))
    }
}

fn deadlock_members(answer: &Answer) -> Vec<String> {
    let Answer::Refused(Refusal::Deadlock { by }) = answer else {
        panic!("{answer:?}");
    };
    let name = |blocker: &Blocker| {
        let star = if blocker.fence == Fence::default() {
            "*"
        } else {
            ""
        };
        format!("{}{star}", String::from_utf8_lossy(&blocker.holder))
    };
    by.iter().map(name).collect()
}

#[test]
fn a_session_that_would_wait_for_itself_is_refused_and_told_the_cycle() {
    let mut clients = Clients::new(3);
    clients.take(0, "a");
    clients.take(1, "b");
    clients.take(2, "c");
    clients.wait(0, "b");
    clients.wait(1, "c");
    assert_eq!(clients.cycle(2, "a"), ["client-0", "client-1", "client-2"]);
}

#[test]
fn a_session_that_waits_for_what_it_holds_waits_for_itself() {
    let mut clients = Clients::new(1);
    clients.take(0, "a");
    assert_eq!(clients.cycle(0, "a"), ["client-0"]);
}

/// The first client holds A. The second one waits for A and B, and is before the first in the queue
/// of B.
#[test]
fn earlier_claims_in_a_queue_count_for_a_deadlock() {
    let mut clients = Clients::new(2);
    clients.take(0, "a");
    let both = clients.claim(1, &[("a", Exclusive), ("b", Exclusive)], false);
    assert!(matches!(both, Answer::Queued { .. }));
    assert_eq!(clients.cycle(0, "b"), ["client-1*", "client-0"]);
}

/// The first client will be before the second in the queue of B again when the taint is removed.
#[test]
fn a_claim_behind_a_taint_does_not_wait_for_those_that_pass_it() {
    let mut clients = Clients::new(2);
    clients.take(0, "a");
    clients.take(1, "c");
    let holder = clients.world.granted(key(1), lease("d")).fence;
    let first = clients.claim(0, &[("b", Exclusive), ("d", Exclusive)], false);
    assert!(matches!(first, Answer::Queued { .. }), "{first:?}");
    clients.world.offers_after(taint(path("d"), "broken=fan"));
    let second = clients.claim(1, &[("a", Exclusive), ("b", Exclusive)], false);
    assert!(matches!(second, Answer::Queued { .. }), "{second:?}");
    clients.world.offers_after(release("d", holder));
    clients.world.offers_after(taint(path("d"), ""));
    assert_eq!(clients.world.inspect("b").holders[0].holder, "client-0");
}

#[test]
fn a_claim_without_a_session_is_a_link_of_the_chain() {
    let mut clients = Clients::new(1);
    clients.take(0, "a");
    clients.queue_without_session(1, &["a", "b"], None);
    assert_eq!(clients.cycle(0, "b"), ["curl*", "client-0"]);
}

/// The claim for any of two locks may leave the queue of `b` for `c`, but the claims before it
/// stay.
#[test]
fn a_claim_for_any_lock_hides_no_claim_before_it() {
    let mut clients = Clients::new(2);
    clients.take(0, "a");
    clients.take(1, "c");
    clients.queue_without_session(1, &["a", "b"], None);
    clients.queue_without_session(2, &["b", "c"], Some(0));
    assert_eq!(clients.cycle(0, "b"), ["curl*", "client-0"]);
}

/// Otherwise no client that holds a lock could wait behind these claims.
#[test]
fn many_claims_for_any_lock_cause_no_deadlock_refusal() {
    let world = World::with_limits(Limits {
        deadlock_visits: 100,
        ..Limits::default()
    });
    let mut clients = Clients::in_world(world, 3);
    clients.take(0, "a");
    clients.take(1, "b");
    clients.take(2, "c");
    for id in 1..200 {
        clients.queue_without_session(id, &["b", "c"], Some(0));
    }
    clients.wait(0, "b");
}

#[test]
fn one_lock_to_choose_from_is_no_choice() {
    let mut clients = Clients::new(2);
    clients.take(0, "a");
    clients.take(1, "b");
    clients.wait(1, "a");
    let (session, seq) = &mut clients.all[0];
    *seq += 1;
    let mut operation = acquire("b", Exclusive, Lifetime::Session, A_MINUTE);
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.any = Some(0);
    }
    let client = numbered(*session, *seq, 0);
    let answer = clients.world.execute(client, operation);
    assert_eq!(deadlock_members(&answer), ["client-1", "client-0"]);
}

/// The third client waits for the second, which waits for the first. The third does not wait for
/// the first directly, because their modes are compatible.
#[test]
fn modes_that_go_together_do_not_wait_for_each_other() {
    let mut clients = Clients::new(3);
    let shared = clients.claim(0, &[("a", Shared)], false);
    assert!(matches!(shared, Answer::Granted(_)));
    clients.take(2, "b");
    clients.wait(1, "a");
    clients.wait(0, "b");
    let refused = clients.claim(2, &[("a", Shared)], false);
    assert_eq!(
        deadlock_members(&refused),
        ["client-1*", "client-0", "client-2"]
    );
}

#[test]
fn a_wait_for_permits_is_no_deadlock() {
    let mut clients = Clients::new(2);
    let permits = Mode::Permits { n: 1, capacity: 1 };
    for (client, name) in [(0, "a"), (1, "b")] {
        let granted = clients.claim(client, &[(name, permits)], false);
        assert!(matches!(granted, Answer::Granted(_)));
    }
    for (client, name) in [(0, "b"), (1, "a")] {
        let waits = clients.claim(client, &[(name, permits)], false);
        assert!(matches!(waits, Answer::Queued { .. }), "{waits:?}");
    }
}

#[test]
fn a_client_of_many_threads_is_queued_without_a_deadlock_check() {
    let mut clients = Clients::new(1);
    let open = Operation::OpenSession {
        ttl_ms: A_MINUTE,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: None,
    };
    let Answer::SessionOpened { session, .. } = clients.world.execute(RetryIdentity::None, open)
    else {
        panic!("it opens");
    };
    clients.all.push((session, 0));
    clients.take(0, "a");
    clients.take(1, "b");
    clients.wait(1, "b");
    clients.wait(1, "a");
    // The first client waits for the second. Another thread of the second may release the lock.
    clients.wait(0, "b");
}

/// The queued claim is before the last one, and waits for a lock that the last one's client holds.
#[test]
fn a_queued_claim_of_any_client_can_be_part_of_a_deadlock() {
    for together in [Exclusive, Shared] {
        let mut clients = Clients::new(1);
        let session = clients.world.session_with_threads(A_MINUTE, "", true);
        clients.all.push((session, 0));
        clients.take(0, "b");
        let held = acquire("a", Exclusive, Lifetime::Static, 0);
        clients.world.granted(RetryIdentity::None, held);
        let answer = clients.claim(1, &[("a", together), ("b", Exclusive)], false);
        assert!(matches!(answer, Answer::Queued { .. }), "{answer:?}");
        let answer = clients.claim(0, &[("a", together)], false);
        assert_eq!(deadlock_members(&answer), ["client-1*", "client-0"]);
    }
}

#[test]
fn re_entrant_claims_of_one_session_do_not_wait_for_each_other() {
    let mut clients = Clients::new(2);
    clients.take(1, "a");
    for _ in 0..2 {
        let waits = clients.claim(0, &[("a", Exclusive)], true);
        assert!(matches!(waits, Answer::Queued { .. }), "{waits:?}");
    }
    let plain = clients.claim(0, &[("a", Exclusive)], false);
    assert_eq!(deadlock_members(&plain), ["client-0*"]);
}

#[test]
fn what_has_expired_is_in_no_cycle() {
    let mut clients = Clients::new(2);
    clients.take(0, "a");
    clients.take(1, "b");
    clients.wait(0, "b");
    let session = clients.all[0].0;
    clients
        .world
        .execute_with_events(RetryIdentity::None, Operation::CloseSession { session });
    clients.all[0] = (clients.world.session_with_threads(A_MINUTE, "", false), 0);
    clients.take(1, "a");
    clients.wait(0, "b");
}

#[test]
fn a_search_has_an_end() {
    let limits = Limits {
        deadlock_visits: 10,
        ..Limits::default()
    };
    let mut clients = Clients::in_world(World::with_limits(limits), 12);
    clients.take(0, "a");
    for reader in 1..12 {
        let shared = clients.claim(reader, &[("b", Shared)], false);
        assert!(matches!(shared, Answer::Granted(_)));
    }
    let refused = clients.claim(0, &[("b", Exclusive)], false);
    assert_eq!(refused, Answer::Refused(Refusal::SearchLimit));
}

/// A claim can wait for thousands of claims of one session, and one entry can ask for thousands of
/// searches.
#[test]
fn all_searches_of_one_entry_have_an_end() {
    const READERS: usize = 12;
    const WRITERS: usize = DEADLOCK_SEARCHES_MAX + 6;
    let limits = Limits {
        deadlock_visits: 10,
        ..Limits::default()
    };
    let mut clients = Clients::in_world(World::with_limits(limits), READERS + WRITERS);
    for reader in 0..READERS {
        clients.claim(reader, &[("b", Shared)], false);
    }
    for writer in READERS..READERS + WRITERS {
        clients.take(writer, &format!("own-{writer}"));
    }
    let sessions = clients.all.iter().skip(READERS);
    let waits = sessions.map(|(id, seq)| {
        let claim = acquire("b", Exclusive, Lifetime::Session, A_MINUTE);
        (numbered(*id, seq + 1, *seq), claim)
    });
    let waits: Vec<_> = waits.collect();
    let answers = |events: Vec<Event>| {
        let count = |refusal: Refusal| {
            let answer = Answer::Refused(refusal);
            let is_it = |event: &&Event| matches!(event, Event::Answered { answer: actual, .. } if *actual == answer);
            events.iter().filter(is_it).count()
        };
        (count(Refusal::SearchLimit), count(Refusal::Outdated))
    };
    let searched = (DEADLOCK_SEARCHES_MAX, WRITERS - DEADLOCK_SEARCHES_MAX);
    assert_eq!(answers(clients.world.batch(&waits)), searched);
    // The other claims are searched when their servers repeat them.
    assert_eq!(answers(clients.world.batch(&waits)), (WRITERS, 0));
}

#[test]
fn the_claims_of_one_session_are_looked_at_as_far_as_a_search_goes() {
    let limits = Limits {
        deadlock_visits: 10,
        ..Limits::default()
    };
    let mut clients = Clients::in_world(World::with_limits(limits), 2);
    clients.take(0, "a");
    clients.take(1, "b");
    clients.world.granted(RetryIdentity::None, lease("x"));
    clients.world.granted(RetryIdentity::None, lease("y"));
    let (session, seq) = clients.all[0];
    for seq in seq + 1..seq + 12 {
        let mut any = claim(&[("x", Exclusive), ("y", Exclusive)], A_MINUTE);
        if let Operation::Acquire(acquire) = &mut any {
            acquire.any = Some(0);
        }
        clients.world.queued(numbered(session, seq, seq - 1), any);
    }
    let refused = clients.claim(1, &[("a", Exclusive)], false);
    assert_eq!(refused, Answer::Refused(Refusal::SearchLimit));
}

#[test]
fn a_long_cycle_is_reported_by_its_beginning_and_its_end() {
    let count = CYCLE_SHOWN_MAX + 3;
    let mut clients = Clients::new(count);
    let name = |number: usize| format!("lock-{number}");
    for client in 0..count {
        clients.take(client, &name(client));
    }
    for client in 0..count - 1 {
        clients.wait(client, &name(client + 1));
    }
    let cycle = clients.cycle(count - 1, "lock-0");
    let expected: Vec<String> = (0..CYCLE_SHOWN_MAX - 1)
        .chain([count - 1])
        .map(|client| format!("client-{client}"))
        .collect();
    assert_eq!(cycle, expected);
}

/// A conversion goes before the claims that already wait, so they wait for it from then on.
#[test]
fn an_earlier_waiter_waits_for_a_conversion() {
    let mut clients = Clients::new(3);
    let lease = Acquire {
        holder: Bytes::from_static(b"curl"),
        ..Acquire::of(
            LockSet::one(path("a"), Exclusive),
            Lifetime::Lease { ttl_ms: A_MINUTE },
        )
    };
    clients.world.granted(key(1), Operation::Acquire(lease));
    let held = clients.claim(0, &[("b", Shared)], false);
    let Answer::Granted(held) = held else {
        panic!("{held:?}");
    };
    clients.claim(1, &[("b", Shared)], false);
    clients.claim(2, &[("a", Exclusive), ("b", Shared)], false);
    clients.wait(1, "a");
    let convert = Operation::Convert(Convert {
        fence: held.fence,
        parts: LockSet::one(path("b"), Exclusive),
        wait_ms: A_MINUTE,
    });
    let (session, seq) = clients.all[0];
    let refused = clients
        .world
        .execute(numbered(session, seq + 1, seq), convert);
    // The second client waits for the third, which would wait for the first.
    assert_eq!(
        deadlock_members(&refused),
        ["client-1", "client-2*", "client-0*"]
    );
}

/// A dry run reports the deadlock too.
#[test]
fn a_dry_run_reports_the_deadlock_of_a_conversion() {
    let mut clients = Clients::new(2);
    let held = clients.claim(0, &[("a", Shared)], false);
    let Answer::Granted(held) = held else {
        panic!("{held:?}");
    };
    clients.take(0, "b");
    clients.claim(1, &[("a", Shared)], false);
    clients.wait(1, "b");
    let (session, seq) = clients.all[0];
    let command = Command {
        validity: Validity::ALWAYS,
        zone: ZoneId::new(0),
        principal: Bytes::new(),
        client: numbered(session, seq + 1, seq),
        command_id: CommandId {
            node: NodeId::new(1),
            boot: Boot::new(1),
            seq: 1000,
        },
        operation: Operation::Convert(Convert {
            fence: held.fence,
            parts: LockSet::one(path("a"), Exclusive),
            wait_ms: A_MINUTE,
        }),
    };
    let DryRun::Fail(refusal) = clients.world.machine.dry_run(&command) else {
        panic!("it would wait for itself");
    };
    assert_eq!(
        deadlock_members(&Answer::Refused(refusal)),
        ["client-1", "client-0"]
    );
}

#[test]
fn a_compatible_claim_waits_only_until_the_one_before_it_is_served() {
    let mut clients = Clients::new(2);
    clients.take(1, "a");
    for _ in 0..2 {
        let waits = clients.claim(0, &[("a", Shared)], false);
        assert!(matches!(waits, Answer::Queued { .. }), "{waits:?}");
    }
    assert_eq!(clients.cycle(0, "a"), ["client-0*"]);
}
