//! Clients that have signed in.

use super::recheck::{LOCK, is_free};
use super::*;
use crate::base::time::TimeOfDay;
use crate::config::{Identity, Rights, TrustRule, TrustRuleId, Unauthenticated};
use crate::node::SecondKeyRole;
use crate::node::output::QueryResult;

const START: TimeOfDay = TimeOfDay::from_millis(1_800_000_000_000);
const TOKEN_KEY: [u8; 32] = [7; 32];
const RULE: TrustRuleId = TrustRuleId([1; 4]);

/// A world in which `user` has two trust rules, and Ann's key by the first one.
fn signed_in(user: &str) -> (World, String) {
    let mut world = world();
    set_clock(&mut world, 0);
    for id in [1, 2] {
        configure(
            &mut world,
            Change::Trust(TrustRule::sample(user, id).into()),
        );
    }
    let signer = Secrets::new(TOKEN_KEY).key_signer();
    (
        world,
        signer.issue(
            &Rights::default(),
            &TrustRule::sample(user, 1),
            "ann",
            START,
            None,
            "20cd",
        ),
    )
}

pub(super) fn set_clock(world: &mut World, seconds: u32) {
    let time = START.plus(MS * 1000 * seconds);
    world.step(
        1,
        Input::WallClock {
            at: world.now,
            time,
        },
    );
    world.run(MS * 20);
}

fn submit_as(world: &mut World, identity: Identity, request: ClientRequest) -> Tag {
    world.principal = identity.principal;
    world.on_behalf_of = identity.on_behalf_of;
    let tag = world.submit(1, RetryIdentity::None, request);
    world.principal = Principal::Local;
    world.on_behalf_of = None;
    world.run(MS * 20);
    tag
}

pub(super) fn last_failure(world: &World, tag: Tag) -> Option<Failure> {
    match world.reply(tag)? {
        Reply::Failed(failure) => Some(failure.clone()),
        _ => None,
    }
}

fn failure_of(world: &mut World, identity: Identity, request: ClientRequest) -> Option<Failure> {
    let tag = submit_as(world, identity, request);
    last_failure(world, tag)
}

fn is_accepted(world: &mut World, key: impl AsRef<[u8]>) -> bool {
    let tag = submit_as(world, Identity::of_api_key(key), ClientRequest::Me);
    matches!(world.reply(tag), Some(Reply::Read(_, QueryResult::Me(_))))
}

#[test]
fn each_request_has_the_permissions_of_the_user_until_the_key_or_the_rule_ends() {
    for request in samples(LOCK) {
        let (mut world, key) = signed_in("lock");
        let ann = Identity::of_api_key(key);
        let send =
            |world: &mut World, who: &Identity| failure_of(world, who.clone(), request.clone());
        let stored = Identity {
            principal: key_of("lock"),
            on_behalf_of: None,
        };
        let kinds =
            [&ann, &stored].map(|who| send(&mut world, who).as_ref().map(core::mem::discriminant));
        assert_eq!(kinds[0], kinds[1], "{request:?}");
        for (principal, name) in [
            (ann.principal, Some("bob")),
            (ann.principal, None),
            (stored.principal, Some("ann")),
        ] {
            let failure = send(
                &mut world,
                &Identity {
                    principal,
                    on_behalf_of: name.map(Box::from),
                },
            );
            assert!(
                matches!(failure, Some(Failure::Invalid(it)) if it.contains("on behalf")),
                "{request:?}"
            );
        }
        set_clock(&mut world, 10);
        assert!(
            matches!(
                send(&mut world, &ann),
                Some(Failure::Unauthenticated(
                    Unauthenticated::SignInExpired { .. }
                ))
            ),
            "{request:?}"
        );
        set_clock(&mut world, 0);
        configure(&mut world, Change::Untrust(RULE));
        assert_eq!(
            send(&mut world, &ann),
            Some(Failure::Unauthenticated(Unauthenticated::TrustRuleRemoved)),
            "{request:?}"
        );
    }
}

#[test]
fn no_altered_or_cut_key_is_accepted() {
    let (mut world, key) = signed_in("lock");
    for at in 0..key.len() {
        set_clock(&mut world, 0);
        assert!(is_accepted(&mut world, &key));
        assert!(!is_accepted(&mut world, &key[..at]));
        let byte = key.as_bytes()[at];
        for other in [b'0', b'f', byte.to_ascii_uppercase()]
            .into_iter()
            .filter(|it| *it != byte)
        {
            let mut altered = key.clone().into_bytes();
            altered[at] = other;
            assert!(!is_accepted(&mut world, altered), "{at}");
        }
    }
}

#[test]
fn a_key_lasts_as_long_as_its_token_key() {
    let (mut world, key) = signed_in("lock");
    let new = Secrets::new([8; 32]);
    for (secrets, is_valid) in [
        (
            new.clone().with_second_key(SecondKeyRole::Old, TOKEN_KEY),
            true,
        ),
        (new, false),
    ] {
        world.step(
            1,
            Input::Secrets {
                secrets,
                authorities: Vec::new(),
            },
        );
        assert_eq!(is_accepted(&mut world, &key), is_valid);
    }
}

#[test]
fn a_signed_admin_changes_no_user_even_while_rights_are_off() {
    let (mut world, key) = signed_in("admin");
    configure(&mut world, Change::Enforce(Enforcement::Off));
    let mut is_refused = |change| {
        let failure = failure_of(
            &mut world,
            Identity::of_api_key(&key),
            configure_request(ChangeId::new(0), change),
        );
        matches!(failure, Some(Failure::Forbidden(_)))
    };
    assert!(is_refused(Change::Enforce(Enforcement::Warn)));
    assert!(is_refused(Change::Trust(
        TrustRule::sample("admin", 3).into()
    )));
    assert!(is_refused(recheck::replace_api_keys("admin")));
    assert!(!is_refused(Change::Policy(Policy::default())));
}

#[test]
fn a_booking_ends_only_with_its_rule_and_another_claim_also_with_its_key() {
    for (is_booking, removed, is_served) in [
        (false, None, false),
        (false, Some(1), false),
        (true, None, true),
        (true, Some(1), false),
        (true, Some(2), true),
    ] {
        let (mut world, key) = signed_in("lock");
        let held = granted(&mut world, "", acquire(LOCK, 0));
        let ClientRequest::Acquire(mut claim) = acquire(LOCK, 60_000) else {
            panic!("it is a claim");
        };
        claim.detached = is_booking;
        claim.owner = Some("ann".into());
        let tag = submit_as(
            &mut world,
            Identity::of_api_key(key),
            ClientRequest::Acquire(claim),
        );
        assert_eq!(last_failure(&world, tag), None);
        match removed {
            Some(id) => configure(&mut world, Change::Untrust(TrustRuleId([id; 4]))),
            None => set_clock(&mut world, 10),
        }
        assert_eq!(
            matches!(last_failure(&world, tag), Some(Failure::Unauthenticated(_))),
            !is_booking
        );
        request_as(&mut world, "", ClientRequest::release(held));
        assert_eq!(is_free(&world), !is_served, "{is_booking} {removed:?}");
    }
}

#[test]
fn each_request_that_stays_open_ends_with_its_key() {
    let watch = |what| {
        ClientRequest::Watch(Watch {
            what,
            wait_ms: 30_000,
        })
    };
    for kind in 0..3 {
        let (mut world, key) = signed_in("lock");
        granted(&mut world, "", acquire(LOCK, 0));
        let Reply::Decided {
            answer: Answer::Queued { ticket, position },
            ..
        } = request_as(&mut world, "", acquire(LOCK, 60_000))
        else {
            panic!("the lock is held");
        };
        let request = match kind {
            0 => acquire(LOCK, 60_000),
            1 => watch(WatchTarget::Locks(event_query(LOCK))),
            _ => watch(WatchTarget::Position { ticket, position }),
        };
        let tag = submit_as(&mut world, Identity::of_api_key(key), request);
        assert_eq!(last_failure(&world, tag), None);
        set_clock(&mut world, 10);
        assert!(
            matches!(last_failure(&world, tag), Some(Failure::Unauthenticated(_))),
            "{kind}"
        );
    }
}

#[test]
fn all_keys_of_a_person_have_one_account() {
    let account = |name, at| {
        let key = Secrets::new(TOKEN_KEY).key_signer().issue(
            &Rights::default(),
            &TrustRule::sample("qa", 1),
            name,
            at,
            None,
            "20cd",
        );
        Identity::of_api_key(key).principal.account()
    };
    assert_eq!(account("ann", START), account("ann", TimeOfDay::ZERO));
    assert_ne!(account("ann", START), account("bob", START));
}

fn rights_of(world: &World) -> Rights {
    world.nodes[&1]
        .view()
        .machine
        .shared_config()
        .rights()
        .clone()
}

fn sign_in_at(world: &World, rule: &TrustRule, name: &str, seconds: u32) -> String {
    let signer = Secrets::new(TOKEN_KEY).key_signer();
    signer.issue(
        &rights_of(world),
        rule,
        name,
        START.plus(MS * 1000 * seconds),
        None,
        "20cd",
    )
}

fn sign_out_at(world: &mut World, name: &str, seconds: u32) {
    let record = rights_of(world).plan_sign_out(name, START.plus(MS * 1000 * seconds));
    configure(world, Change::SignOut(record.unwrap().into()));
}

#[test]
fn a_sign_out_ends_only_the_earlier_keys_of_one_person() {
    let (mut world, _) = signed_in("lock");
    let own = TrustRule::sample("lock", 1);
    let other_user = TrustRule::sample("read", 3);
    let other_issuer = TrustRule {
        issuer: "https://other.example".into(),
        ..TrustRule::sample("force", 4)
    };
    let other_claim = TrustRule {
        name_claim: "email".into(),
        ..TrustRule::sample("admin", 5)
    };
    for rule in [&other_user, &other_issuer, &other_claim] {
        configure(&mut world, Change::Trust(rule.clone().into()));
    }
    // The first key is from a server whose clock is ahead.
    let mut keys = Vec::from([
        (sign_in_at(&world, &own, "ann", 50), false),
        (sign_in_at(&world, &other_user, "ann", 0), false),
        (sign_in_at(&world, &own, "bob", 0), true),
        (sign_in_at(&world, &other_issuer, "ann", 0), true),
        (sign_in_at(&world, &other_claim, "ann", 0), true),
    ]);
    sign_out_at(&mut world, "lock+ann", 0);
    let between = sign_in_at(&world, &own, "ann", 0);
    assert!(is_accepted(&mut world, &between));
    sign_out_at(&mut world, "lock+ann", 0);
    keys.extend([(between, false), (sign_in_at(&world, &own, "ann", 0), true)]);
    for (nth, (key, is_valid)) in keys.iter().enumerate() {
        assert_eq!(is_accepted(&mut world, key), *is_valid, "{nth}");
    }
}

#[test]
fn the_record_of_a_sign_out_lasts_as_long_as_a_key_could() {
    let (mut world, _) = signed_in("lock");
    let count = |world: &World| {
        rights_of(world)
            .sign_outs_missing_in(&Rights::default())
            .count()
    };
    sign_out_at(&mut world, "ann", 0);
    let later = sign_in_at(&world, &TrustRule::sample("lock", 1), "ann", 69);
    sign_out_at(&mut world, "bob", 69);
    assert_eq!(count(&world), 2);
    sign_out_at(&mut world, "eve", 70);
    assert_eq!(count(&world), 2);
    set_clock(&mut world, 70);
    assert!(is_accepted(&mut world, later));
}

#[test]
fn a_sign_out_ends_each_waiting_claim_of_one_person() {
    for is_booking in [false, true] {
        for (name, is_served) in [("ann", false), ("bob", true)] {
            let (mut world, key) = signed_in("lock");
            let held = granted(&mut world, "", acquire(LOCK, 0));
            let ClientRequest::Acquire(mut claim) = acquire(LOCK, 60_000) else {
                panic!("it is a claim");
            };
            claim.detached = is_booking;
            claim.owner = Some("ann".into());
            submit_as(
                &mut world,
                Identity::of_api_key(key),
                ClientRequest::Acquire(claim),
            );
            sign_out_at(&mut world, name, 0);
            request_as(&mut world, "", ClientRequest::release(held));
            assert_eq!(is_free(&world), !is_served, "{is_booking} {name}");
        }
    }
}
