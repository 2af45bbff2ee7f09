//! The beginning of a history: clients with one thread come, and soon wait for each other.

use super::{
    Claim, Contention, RequestNumber, RequestSpec, Sender, Step, TimeGap, TimedRequest, step,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

/// The longest crowd. Later all its clients wait.
const CROWD: usize = 30;

/// Mostly nothing ends and no time passes.
pub(super) fn contention_steps() -> impl Strategy<Value = Vec<Step>> {
    let knot = prop_oneof![8 => deadlock_steps(), 1 => queued_reentry_steps(), 1 => shrinking_capacity_steps()];
    let crowd = (option::of(knot), vec(step(Contention::Crowd), 0..CROWD));
    let some = crowd.prop_map(|(knot, rest)| {
        let come = batch((1..4).map(|name| open(name, false)).collect());
        let knot = knot.into_iter().flatten();
        [come].into_iter().chain(knot).chain(rest).collect()
    });
    prop_oneof![1 => Just(Vec::new()), 9 => some]
}

/// A client has a lock and waits for another one. Then another client requests both. It may be
/// ahead of the first one in that queue, by a priority or by a conversion.
fn deadlock_steps() -> impl Strategy<Value = Vec<Step>> {
    let locks = prop_oneof![Just((0u8, 1u8)), Just((1, 0)), Just((3, 0)), Just((1, 3))];
    let late = prop_oneof![2 => Just(Sender::Anonymous), 1 => (1u8..4).prop_map(session)];
    let shares = (0u8..NONE, 0u8..NONE);
    (locks, late, shares, 0u8..NONE, any::<bool>()).prop_map(
        |((first, second), sender, shares, priority, converts)| {
            let one = || session(0);
            let both = |(a, b)| vec![(first, a), (second, b)];
            let last = if converts {
                RequestSpec::Convert {
                    sender: sender.clone(),
                    grant: 0,
                    parts: vec![(0, shares.0), (1, shares.1)],
                    wait: LONG,
                }
            } else {
                claim(sender.clone(), both(shares), priority)
            };
            let specs = [
                claim(one(), vec![(first, SHARED)], NONE),
                claim(sender, both((SHARED, SHARED)), NONE),
                claim(one(), vec![(second, EXCLUSIVE)], NONE),
                last,
            ];
            specs.into_iter().map(|spec| batch(vec![spec])).collect()
        },
    )
}

/// A client with several threads waits twice for a lock. After its first grant, the second claim
/// enters it, or is refused.
fn queued_reentry_steps() -> impl Strategy<Value = Vec<Step>> {
    let share = || prop_oneof![Just(EXCLUSIVE), Just(SHARED)];
    (share(), share()).prop_map(|(first, second)| {
        let mine = |share| match claim(session(0), vec![(0, share)], NONE) {
            RequestSpec::Acquire(claim) => RequestSpec::Acquire(Claim {
                reentrant: true,
                ..claim
            }),
            other => other,
        };
        let specs = [
            open(0, true),
            claim(session(1), vec![(0, EXCLUSIVE)], NONE),
            mine(first),
            mine(second),
            RequestSpec::Release {
                sender: session(1),
                grant: 0,
                key: 0,
                all: true,
            },
        ];
        specs.into_iter().map(|spec| batch(vec![spec])).collect()
    })
}

/// Two holders of one permit wait for a second one. Then there are fewer permits, and each waits
/// for the other.
fn shrinking_capacity_steps() -> impl Strategy<Value = Vec<Step>> {
    let more = |grant| RequestSpec::Convert {
        sender: Sender::Anonymous,
        grant,
        parts: vec![(0, 1)],
        wait: LONG,
    };
    let one = || claim(Sender::Anonymous, vec![(2, 0)], NONE);
    let fewer = RequestSpec::Resize {
        sender: Sender::Anonymous,
        zone: 0,
        key: 0,
        capacity: 2,
    };
    let specs = [one(), one(), one(), more(0), more(1), fewer];
    let steps: Vec<Step> = specs.into_iter().map(|spec| batch(vec![spec])).collect();
    Just(steps)
}

// Drawn numbers and their meaning, as `clients` reads them.
const EXCLUSIVE: u8 = 0;
const SHARED: u8 = 6;
const LONG: u8 = 7;
/// No priority, no lock delay, and all of the locks.
const NONE: u8 = 11;

fn batch(requests: Vec<RequestSpec>) -> Step {
    let gap = TimeGap::Millis(0);
    let requests = requests
        .into_iter()
        .map(|spec| TimedRequest { spec, until: None });
    let requests = requests.collect();
    Step::Batch { gap, requests }
}

const fn open(name: u8, threads: bool) -> RequestSpec {
    RequestSpec::Open {
        sender: Sender::Anonymous,
        zone: 0,
        ttl: 4,
        name,
        threads,
        grace: None,
    }
}

/// The latest session is the first.
const fn session(nth: u8) -> Sender {
    let number = RequestNumber::Next { unconfirmed: 0 };
    Sender::Session { nth, number }
}

const fn claim(sender: Sender, parts: Vec<(u8, u8)>, priority: u8) -> RequestSpec {
    RequestSpec::Acquire(Claim {
        owner: NONE,
        sender,
        zone: 0,
        parts,
        life: 3,
        wait: LONG,
        reentrant: false,
        delay: NONE,
        priority,
        any: NONE,
        tolerates: 0,
    })
}
