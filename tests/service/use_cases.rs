//! The main use cases of the service.

use crate::backends::World;
use crate::cases::both;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tenure_core::protocol::key::Value;
use tenure_rt::yield_now;
use tenure_service::{Claim, Error, Held, Key, LockService, Mode, PrivateKey, Proof, TokenText};

const SHORT: Duration = Duration::from_millis(500);
const LONG: Duration = Duration::from_secs(60);

/// The rules of a rate limiter: the names by which requests are grouped, and how many may pass in
/// each group.
const RULES: [(&[&str], usize); 2] = [(&["key1", "key2"], 3), (&["other key"], 1)];

/// The counters of the limiter: how many requests passed, by the pairs of their group.
type Counters = Mutex<BTreeMap<Vec<(String, String)>, usize>>;

/// Whether a request with these pairs passes every rule that applies to it. The check reads the
/// counters first and writes them later. Only the locks on the pairs keep other checks out in
/// between.
async fn check(world: &impl World, counters: &Counters, pairs: &[(&str, String)]) -> bool {
    let typed = pairs
        .iter()
        .map(|(name, value)| (*name, Value::String(value.clone())));
    let key = Key::from_pairs(&typed.collect::<Vec<_>>()).expect("they are short");
    let claim = Claim::of(key).overlapping().wait(LONG);
    let held = world.locks().acquire(claim).await.expect("it comes");

    let group = |names: &[&str]| -> Option<Vec<(String, String)>> {
        let of = |name: &&str| pairs.iter().find(|(known, _)| known == name);
        let all = names.iter().map(of);
        all.map(|pair| pair.map(|(name, value)| ((*name).to_owned(), value.clone())))
            .collect()
    };
    let seen = counters
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone();
    let about = RULES
        .iter()
        .filter_map(|(names, limit)| Some((group(names)?, *limit)));
    let about: Vec<_> = about.collect();
    let passes = about
        .iter()
        .all(|(group, limit)| seen.get(group).copied().unwrap_or(0) < *limit);
    // The other checks continue meanwhile, as far as the locks allow.
    let view = world.locks().query(held.key()).await;
    assert!(view.is_ok(), "{view:?}");
    yield_now().await;
    if passes {
        let mut next = seen;
        for (group, _) in about {
            *next.entry(group).or_default() += 1;
        }
        *counters.lock().unwrap_or_else(PoisonError::into_inner) = next;
    }
    world.locks().release(&held).await.expect("it is held");
    passes
}

/// A rate limiter locks the pairs of each request. Checks 1 and 3 run at the same time, and rule 2
/// lets one of them pass.
pub(crate) async fn rule_checks_take_all_their_pairs(world: impl World) {
    let counters = Counters::default();
    let string = |text: &str| format!("{text} of {}", world.name());
    let (one, two, three) = (string("string1"), string("string2"), string("string3"));
    let first = [
        ("key1", one.clone()),
        ("key2", two.clone()),
        ("other key", three.clone()),
    ];
    let second = [("key1", one), ("key2", two)];
    let third = [("other key", three)];

    let ((one, three), two) = both(
        both(
            check(&world, &counters, &first),
            check(&world, &counters, &third),
        ),
        check(&world, &counters, &second),
    )
    .await;
    assert!(one != three, "rule 2 lets one pass: {one}, {three}");
    assert!(two, "rule 1 has room");
    let counters = counters.into_inner().expect("no task panicked");
    let mut counts: Vec<_> = counters.values().copied().collect();
    counts.sort_unstable();
    let of_rule_1 = 1 + usize::from(one);
    assert_eq!(counts, [1, of_rule_1], "none is lost, none counts half");
}

/// The lock server of a file system: one client at a time holds an object, and only its token
/// releases the object.
pub(crate) async fn an_object_is_released_by_its_token_only(world: impl World) {
    let locks = world.locks();
    let object = world.claim().ttl(LONG);
    let held = locks.acquire(object.clone().holder("client 1")).await;
    let held = held.expect("it is free");
    let second = locks.acquire(object.clone().holder("client 2")).await;
    assert!(matches!(second, Err(Error::Held { .. })), "{second:?}");

    let mut malicious = held.clone();
    malicious.proof.token.0[7] ^= 1;
    assert_eq!(locks.release(&malicious).await, Err(Error::BadProof));
    assert_eq!(locks.release(&held).await, Ok(false));

    // An object without a holder can't be released, not even with the token of another object.
    let mut other = held;
    other.proof.key = world.claim().key().clone();
    assert_eq!(locks.release(&other).await, Err(Error::BadProof));
    assert!(locks.acquire(object).await.is_ok(), "it is free again");
}

/// A client connects, takes a static lock and disconnects. Later it connects again and releases the
/// lock.
pub(crate) async fn a_static_lock_stays_while_its_holder_is_disconnected(world: impl World) {
    let claim = world.claim().forever();
    let (key, word) = {
        let connection = world.connect();
        let held = connection.acquire(claim.clone()).await.expect("it is free");
        (held.key().clone(), held.token().to_string())
    };
    world.advance(LONG * 60 * 24 * 365);
    let refused = world.locks().acquire(claim).await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");

    let proof = Proof::by_text(key, TokenText::parse(&word).expect("it is one"));
    let held = Held { proof, ttl: None };
    assert_eq!(world.connect().release(&held).await, Ok(false));
    let seen = world.locks().query(held.key()).await;
    assert!(seen.expect("it is answered").holders.is_empty());
}

/// Only the client with the private key that it used for the claim can release the lock.
pub(crate) async fn only_the_client_with_its_key_releases_a_lock(world: impl World) {
    let key = PrivateKey::new([7; 32]);
    let claim = world.claim().forever();
    let held = world.connect_as(key.clone()).acquire(claim.clone()).await;
    let held = held.expect("it is free");

    // The token is not secret: without the key it is useless.
    let seen = Proof::by_text(held.key().clone(), held.token());
    let seen = Held {
        proof: seen,
        ttl: None,
    };
    let thief = world.connect_as(PrivateKey::new([8; 32]));
    for other in [thief, world.connect()] {
        let refused = other.release(&seen).await;
        assert!(refused.is_err(), "{refused:?}");
    }
    let refused = world.locks().acquire(claim.clone()).await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");

    // The owner connects again. It needs only the key, and the token that is not secret.
    let owner = world.connect_as(key);
    assert_eq!(owner.release(&seen).await, Ok(false));
    assert!(world.locks().acquire(claim).await.is_ok(), "it is free");
}

/// The four operations acquire, extend, inspect and release are enough for exclusive locks, for
/// readers and writers, and for semaphores.
pub(crate) async fn four_operations_are_enough(world: impl World) {
    let locks = world.locks();
    let permits = Mode::Permits { n: 1, capacity: 2 };
    for (mode, at_once) in [(Mode::Exclusive, 1), (Mode::Shared, 3), (permits, 2)] {
        let claim = world.claim().mode(mode).ttl(SHORT);
        let mut all = Vec::new();
        for _ in 0..at_once {
            all.push(locks.acquire(claim.clone()).await.expect("there is room"));
        }
        for held in &all {
            assert_eq!(locks.renew(held, Some(LONG)).await, Ok(LONG));
        }
        let seen = locks.query(claim.key()).await.expect("it is answered");
        assert_eq!(seen.holders.len(), at_once);
        if mode != Mode::Shared {
            let refused = locks.acquire(claim.clone()).await;
            assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
        }
        for held in &all {
            assert_eq!(locks.release(held).await, Ok(false));
        }
        let seen = locks.query(claim.key()).await.expect("it is answered");
        assert!(seen.holders.is_empty(), "{seen:?}");
    }
}
