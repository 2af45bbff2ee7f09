//! A program that was written with the Rust client of 3d428976. It uses each public method, field
//! and trait of `ClientRequest`, `Acquire` and `LockSet`, and must compile and work as before.

use std::fmt::Debug;
use std::time::Duration;
use tenure_client::{
    Acquire, Bytes, Cause, ChannelOrder, Client, ClientRequest, Explained, Fence, Force, Grant,
    Group, ItemId, ItemState, Key, Kill, Lifetime, LockSet, Mode, Options, Part, PartsError,
    PrivateKey, Proof, Selector, SessionId, TagEdit, Tags, TicketId, Token, WaitingView, Write,
    codes,
};
use tenure_rt::{block_on, clock};
use tenure_tests::members::{Members, PATIENCE};

const HOUR_MS: u64 = 3_600_000;
const LEASE: Lifetime = Lifetime::Lease { ttl_ms: HOUR_MS };
const SESSION: SessionId = SessionId::new(7);

const fn has_traits<T: Clone + Debug + Eq + Send + Sync + Unpin + 'static>() {}

const _: () = has_traits::<(ClientRequest, Acquire, LockSet)>();
const _: fn(Grant) -> LockSet = |grant| grant.parts;
const _: fn(WaitingView) -> LockSet = |view| view.parts;

// These functions also check that what they call is `const`.
const fn claim(locks: LockSet) -> Acquire {
    Acquire::of(locks, LEASE)
}

const fn release(proof: Proof) -> ClientRequest {
    ClientRequest::release(proof)
}

const fn first_and_count(locks: &LockSet) -> (&Part, usize) {
    (locks.first(), locks.count())
}

const fn properties(request: &ClientRequest) -> [(&'static str, bool); 8] {
    [
        ("clients", request.is_clients()),
        ("zone", request.is_of_zone()),
        ("query", request.is_query()),
        ("new", request.is_new_work()),
        ("here", request.is_answered_here()),
        ("read", request.is_read()),
        ("back", request.gives_back().is_some()),
        ("session", request.session().is_some()),
    ]
}

/// Each request has these [`properties`], and no others.
#[track_caller]
fn assert_properties(expected: &str, requests: &[ClientRequest]) {
    for request in requests {
        let found = properties(request).into_iter();
        let names = Vec::from_iter(found.filter_map(|(name, is_so)| is_so.then_some(name)));
        assert_eq!(names.join(" "), expected, "{request:?}");
    }
}

fn path(name: &str) -> Key {
    Key::from_path(name).expect("it is a name")
}

fn locks(names: &[&str]) -> LockSet {
    LockSet::alike(names.iter().copied().map(path), Mode::Exclusive).expect("they differ")
}

fn broken() -> Tags {
    Tags::from_text("broken=fan").expect("it is a pair")
}

fn proof() -> Proof {
    Proof {
        key: path("a"),
        fence: Fence::new(1),
        session: Some(SESSION),
        token: Token([1; 32]),
        bound: None,
    }
}

#[test]
fn a_lock_set_sorts_and_finds_its_locks() {
    let [a, b] = ["a", "b"].map(|name| Part {
        key: path(name),
        mode: Mode::Exclusive,
    });
    let both = LockSet::new(vec![b.clone(), a.clone()]).expect("they differ");
    assert_eq!(both, locks(&["a", "b"]));
    assert_eq!(first_and_count(&both), (&a, 2));
    assert_eq!(Vec::from_iter(both.iter()), [&a, &b]);
    assert_eq!([both.of(&b.key), both.of(&path("c"))], [Some(&b), None]);
    assert!(both.indirect().is_none() && !both.is_for_item());
    assert_eq!(LockSet::one(b.key, b.mode), locks(&["b"]));
    assert_eq!(LockSet::new(Vec::new()), Err(PartsError::Empty));
    assert_eq!(LockSet::new(vec![a.clone(), a]), Err(PartsError::Twice));

    let selector = Selector::parse("name=cart").expect("it is a selector");
    let item = LockSet::next_item("jobs", Some(&selector), ChannelOrder::Oldest);
    let item = item.expect("it is a queue");
    assert!(item.is_for_item());
    assert_eq!(item.indirect(), Some(item.first()));
    assert!(claim(both).may_have_value() && !claim(item).may_have_value());
}

#[test]
fn a_lock_set_carries_the_options_of_its_claim() {
    let [value, owner] = ["here", "ann"].map(Bytes::from);
    let plain = locks(&["a", "b"]);
    assert_eq!((plain.value(), plain.owner()), (None, None));
    assert_eq!((plain.wanted_count(), plain.search_hash()), (1, None));
    let full = plain
        .clone()
        .with_value(Some(value.clone()))
        .with_owner(Some(owner.clone()))
        .with_count(Some(2))
        .with_search_hash(Some(7));
    assert_ne!(full, plain);
    let other = locks(&["c", "d"]).with_options_of(&full);
    assert_eq!(other.first().key, path("c"));
    assert_eq!((other.value(), other.owner()), (Some(&value), Some(&owner)));
    assert_eq!((other.wanted_count(), other.search_hash()), (2, Some(7)));
    let cleared = full.with_value(None).with_owner(None).with_count(None);
    assert_eq!(cleared.with_search_hash(None), plain);
}

#[test]
fn a_claim_is_built_from_its_fields() {
    let whole = Acquire {
        parts: locks(&["a"]),
        life: LEASE,
        wait_ms: 0_u64,
        holder: Bytes::new(),
        reentrant: false,
        delay_ms: 0_u64,
        priority: 0_u8,
        tolerates: Tags::NONE,
        any: None::<u8>,
    };
    assert_eq!(whole, claim(locks(&["a"])));
    assert_properties("clients zone new", &[ClientRequest::Acquire(whole)]);
}

#[test]
fn requests_about_a_grant_carry_its_proof() {
    let failure = ClientRequest::fail_attempt(proof(), Some(3), "no stock".to_owned());
    let endings = [
        ClientRequest::Release {
            proof: proof(),
            all: false,
        },
        ClientRequest::FailAttempt { proof: proof() },
        ClientRequest::ReportFailure {
            proof: proof(),
            exit_status: Some(3_i32),
            reason: "no stock".to_owned(),
        },
        ClientRequest::ReleaseAtLeast {
            proof: proof(),
            at_least_ms: HOUR_MS,
        },
        ClientRequest::Complete { proof: proof() },
    ];
    let silent = ClientRequest::fail_attempt(proof(), None, String::new());
    assert_eq!(endings[..3], [release(proof()), silent, failure]);
    assert_eq!(endings[0].gives_back(), Some(&proof()));
    assert_properties("clients zone back", &endings);
    let write = Write {
        key: path("a"),
        fence: None,
        expect: None,
        value: None,
        labels: None,
        taints: Some(broken()),
    };
    let uses = [
        ClientRequest::Adopt { proof: proof() },
        ClientRequest::Transfer {
            proof: proof(),
            to: TicketId::new(1),
        },
        ClientRequest::Renew {
            proof: proof(),
            ttl_ms: Some(HOUR_MS),
        },
        ClientRequest::Write {
            write: Box::new(write),
            proof: Some(proof()),
        },
    ];
    assert_properties("clients zone", &uses);
    let conversion = proof().convert(locks(&["a"]), HOUR_MS);
    assert_eq!(conversion.parts, locks(&["a"]));
    let conversions = [ClientRequest::Convert(conversion)];
    assert_properties("clients zone new", &conversions);

    let key = PrivateKey::new([7; 32]);
    for request in endings.iter().chain(&uses).chain(&conversions) {
        assert_eq!(request.proved_in(), Some(Some(SESSION)), "{request:?}");
        let signed = request.signed(&key).expect("it has no signature");
        assert_ne!(&signed, request);
        assert_eq!(signed.signed(&key), None);
    }
    assert_eq!(ClientRequest::Me.proved_in(), None);
    assert_eq!(ClientRequest::Me.signed(&key), None);
}

#[test]
fn requests_about_sessions_and_servers_are_built() {
    let session = SESSION;
    let open = ClientRequest::OpenSession {
        ttl_ms: HOUR_MS,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None::<u64>,
    };
    assert_properties("clients zone new", &[open]);
    let resume = ClientRequest::Resume {
        session,
        secret: Token([1; 32]),
    };
    assert_eq!(resume.session(), Some(session));
    assert_properties("clients zone here read session", &[resume]);
    let uses = [
        ClientRequest::KeepAlive { session },
        ClientRequest::CloseSession { session },
    ];
    assert_properties("clients zone session", &uses);
    assert_properties(
        "query here read",
        &[ClientRequest::Servers, ClientRequest::Me],
    );

    let explain = ClientRequest::Explain {
        ask: Box::new(release(proof())),
        is_stale: false,
    };
    let elsewhere = ClientRequest::Elsewhere {
        zone: "shop".to_owned(),
        ask: Box::new(explain.clone()),
    };
    assert_eq!(elsewhere.inner(), &release(proof()));
    assert_properties("clients zone query read", &[explain]);
    assert_properties("clients here read", &[elsewhere]);
}

#[test]
fn requests_about_locks_and_limits_are_built() {
    let cause = || Cause {
        by: "olga".to_owned(),
        reason: "stuck".to_owned(),
    };
    let group = || Group::from_text("sender").expect("it is a group");
    let edit = ClientRequest::edit_tags(TagEdit::taints(path("a"), broken()));
    assert!(matches!(edit, ClientRequest::Admin(_)));
    let requests = [
        edit,
        ClientRequest::Force(Force {
            key: path("a"),
            fence: Fence::new(1),
            after_ms: None,
            cause: cause(),
        }),
        ClientRequest::Kill(Kill {
            session: SESSION,
            cause: cause(),
        }),
        ClientRequest::Cancel {
            ticket: TicketId::new(1),
        },
        ClientRequest::Withdraw {
            claim: Default::default(),
        },
        ClientRequest::Resize {
            key: path("a"),
            capacity: 2_u32,
        },
        ClientRequest::Pass {
            key: path("a"),
            fence: Some(Fence::new(1)),
        },
        ClientRequest::TaintPrefix {
            prefix: Key::for_path_prefix("deploy/").expect("it is a prefix"),
            taints: broken(),
        },
        ClientRequest::SetLimit {
            name: "mails".to_owned(),
            group: group(),
            max: Some(1_u32),
        },
        ClientRequest::SetRateLimit {
            name: "mails".to_owned(),
            group: group(),
            max: Some(1_u32),
            period_ms: HOUR_MS,
        },
        ClientRequest::RemoveLimit {
            name: "mails".to_owned(),
        },
    ];
    assert_properties("clients zone", &requests);
}

#[test]
fn requests_about_items_are_built() {
    let queue = || Key::channel("jobs", None).expect("it is a queue");
    let item = ItemId::new(1);
    let push = ClientRequest::Push {
        channel: queue(),
        data: Bytes::new(),
        replace: false,
        delay_ms: 0_u64,
        priority: 0_u8,
        attempts: 1_u32,
        retries_last: false,
    };
    assert_properties("clients zone new", &[push]);
    let requests = [
        ClientRequest::DropItem {
            queue: queue(),
            item,
        },
        ClientRequest::DropFailedItem {
            queue: queue(),
            item,
        },
        ClientRequest::RetryItem {
            queue: queue(),
            item,
        },
    ];
    assert_properties("clients zone", &requests);
    let builders: [fn(Key, ItemId) -> ClientRequest; 2] =
        [None, Some(ItemState::Failed)].map(ClientRequest::drop_item_in);
    assert_eq!(requests[..2], builders.map(|build| build(queue(), item)));
}

#[test]
fn a_server_explains_requests_with_their_options() {
    let mut members = Members::new(1);
    members.start_all();
    let options = Options::new([members.client(1).to_string()]).patience(PATIENCE);
    let work = async {
        let client = Client::connect(options).expect("the options are good");
        let booking = client.lock("a").forever().owner("ann").acquire().await;
        let proof = booking.expect("it is free").leave();
        explains_claims(&client).await;
        refuses_invalid_claims(&client).await;
        explains_changes(&client, proof).await;
    };
    let done = block_on(clock::timeout(2 * PATIENCE, work));
    assert_eq!(done.expect("the runtime starts"), Some(()), "it hangs");
}

async fn explain(client: &Client, request: ClientRequest) -> Explained {
    client.explain(request).await.expect("it answers").value
}

async fn explains_claims(client: &Client) {
    let outcome = |acquire| explain(client, ClientRequest::Acquire(acquire));
    let taint = client.edit_tags(TagEdit::taints(path("b"), broken()));
    taint.await.expect("it may");
    for (set, code) in [
        (locks(&["a"]), codes::HELD),
        (locks(&["a"]).with_owner(Some("ann".into())), codes::OWNED),
        (locks(&["b"]), codes::TAINTED),
    ] {
        let found = outcome(claim(set)).await;
        let is_refused = matches!(&found, Explained::Fail(no) if no.code == code.number);
        assert!(is_refused, "{}: {found:?}", code.name);
    }
    let patient = Acquire {
        wait_ms: HOUR_MS,
        ..claim(locks(&["a"]))
    };
    let found = outcome(patient).await;
    assert!(
        matches!(found, Explained::Wait { position: 1, .. }),
        "{found:?}"
    );
    let two = Acquire {
        any: Some(0),
        tolerates: broken(),
        ..claim(locks(&["a", "b", "c", "d"]).with_count(Some(2)))
    };
    assert_eq!(outcome(two).await, Explained::Get(locks(&["b", "c"])));
}

/// These options do not show in a forecast, so a wrong value proves that each one is used.
async fn refuses_invalid_claims(client: &Client) {
    let valid = || claim(locks(&["c"]));
    let with_value = || claim(locks(&["c"]).with_value(Some("here".into())));
    let found = explain(client, ClientRequest::Acquire(with_value())).await;
    assert_eq!(found, Explained::Get(locks(&["c"])));
    for invalid in [
        Acquire {
            any: Some(0),
            ..with_value()
        },
        Acquire {
            reentrant: true,
            ..with_value()
        },
        Acquire {
            life: Lifetime::Lease { ttl_ms: u64::MAX },
            ..valid()
        },
        Acquire {
            delay_ms: HOUR_MS,
            ..valid()
        },
        Acquire {
            priority: u8::MAX,
            ..valid()
        },
    ] {
        let found = client
            .explain(ClientRequest::Acquire(invalid.clone()))
            .await;
        let error = found.expect_err("it is invalid");
        assert!(error.is(codes::INVALID), "{invalid:?}: {error}");
    }
}

async fn explains_changes(client: &Client, proof: Proof) {
    let edit = ClientRequest::edit_tags(TagEdit::taints(path("a"), broken()));
    for request in [edit, release(proof.clone())] {
        let found = explain(client, request).await;
        assert!(matches!(found, Explained::Do { .. }), "{found:?}");
    }
    let shared = LockSet::one(path("a"), Mode::Shared);
    let conversion = ClientRequest::Convert(proof.clone().convert(shared.clone(), 0));
    assert_eq!(
        explain(client, conversion).await,
        Explained::Get(shared.clone())
    );
    let converted = client.convert(proof, shared, Duration::ZERO).await;
    assert!(converted.expect("it is still held").is_none());
    let query = client.explain(ClientRequest::Me).await;
    assert!(query.expect_err("it changes nothing").is(codes::INVALID));
}
