//! Limits: how many claims with some pairs hold at once.

use super::snapshots::WrittenSnapshot;
use super::*;
use crate::machine::limit::LimitView;
use crate::protocol::answer::{LimitFull, Table};
use crate::protocol::limit_group_pattern::Group;
use alloc::format;
use alloc::string::{String, ToString};

mod overrides;
pub(super) mod rates;

pub(super) fn pairs(text: &str) -> Key {
    Key::from_pair_list(text).unwrap()
}

pub(super) fn set(name: &str, group: &str, max: Option<u32>) -> Operation {
    let (name, group) = (name.into(), Group::from_text(group).unwrap());
    Operation::SetLimit { name, group, max }
}

fn remove(name: &str) -> Operation {
    Operation::RemoveLimit { name: name.into() }
}

/// A claim for `n` permits of the limits of these pairs, and for these locks.
fn claim_of(text: &str, n: u32, names: &[&str], wait_ms: u64) -> Acquire {
    let key = pairs(text).limited(n).unwrap();
    let named = names.iter().map(|name| (path(name), Exclusive));
    let all = named.chain([(key, Shared)]);
    let parts = LockSet::new(all.map(|(key, mode)| Part { key, mode }).collect());
    Acquire {
        wait_ms,
        holder: Bytes::from_static(b"h"),
        ..Acquire::of(parts.unwrap(), LEASE)
    }
}

pub(super) fn job(text: &str) -> Operation {
    Operation::Acquire(claim_of(text, 1, &[], 0))
}

fn waiting_job(text: &str) -> Operation {
    Operation::Acquire(claim_of(text, 1, &[], 60_000))
}

pub(super) fn release_grant(grant: &Granted) -> Operation {
    let (key, fence, all) = (grant.key().clone(), grant.fence, false);
    Operation::Release { key, fence, all }
}

pub(super) fn offers(events: &[Event]) -> Vec<TicketId> {
    let offers = events.iter().filter_map(|event| match event {
        Event::Offered { ticket } => Some(*ticket),
        _ => None,
    });
    offers.collect()
}

impl World {
    pub(super) fn set_limit(&mut self, name: &str, group: &str, max: u32) {
        let answer = self.execute(RetryIdentity::None, set(name, group, Some(max)));
        assert!(matches!(answer, Answer::LimitSet { .. }), "{answer:?}");
    }

    pub(super) fn refusal_of(&mut self, operation: Operation) -> Refusal {
        match self.execute(RetryIdentity::None, operation) {
            Answer::Refused(refusal) => refusal,
            other => panic!("{other:?}"),
        }
    }

    fn stopped_by(&mut self, operation: Operation) -> LimitFull {
        match self.refusal_of(operation) {
            Refusal::Limited { limit, .. } => *limit,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn confirmed(&mut self, ticket: TicketId) -> Granted {
        match self
            .execute_with_events(RetryIdentity::None, Operation::Confirm { ticket })
            .0
        {
            Answer::Granted(grant) => grant,
            other => panic!("{other:?}"),
        }
    }

    /// Continues with a machine that was restored from a snapshot of this one.
    pub(super) fn restart(&mut self) {
        let (limits, before) = (self.machine.limits, self.machine.state_hash());
        self.machine = WrittenSnapshot::from_machine(&mut self.machine)
            .restored(limits, 7)
            .unwrap();
        assert_eq!(self.machine.state_hash(), before);
        assert_eq!(self.machine.audit(), Ok(()));
    }

    pub(super) fn limit_view(&self, name: &str) -> LimitView {
        let limit = self.machine.limit_store.get(ZoneId::new(0), name).unwrap();
        let views = alloc::vec![LimitView::with_zero_usage(limit)];
        let mut count = limit::LimitUsageScan::new(ZoneId::new(0), views, Some(name));
        ReadBudget::run_to_completion(|budget| count.resume(&self.machine, budget)).remove(0)
    }
}

const WEB: &str = r#"repo="web""#;
const API: &str = r#"repo="api""#;

#[test]
fn a_limit_counts_each_value_separately_and_says_what_stops_a_claim() {
    let mut world = World::new();
    world.set_limit("per-repo", "repo", 2);
    let first = world.granted(RetryIdentity::None, job(r#"repo="web", user="ann""#));
    world.granted(RetryIdentity::None, job(r#"repo="web", user="bob""#));
    world.granted(RetryIdentity::None, job(API));
    world.granted(RetryIdentity::None, job(r#"user="ann""#));
    let refusal = world.refusal_of(job(WEB));
    let text = r#"limit per-repo allows 2 at once for {repo="web"}; in use: 2"#;
    assert_eq!(refusal.to_string(), text);
    assert_eq!(refusal.into_holders().len(), 2);
    assert_eq!(first.parts.count(), 1, "a client learns of no counter");
    world.execute(RetryIdentity::None, release_grant(&first));
    world.granted(RetryIdentity::None, job(WEB));
}

#[test]
fn a_claim_takes_all_of_its_limits_and_locks_or_nothing() {
    let mut world = World::new();
    world.set_limit("rule1", "key1, key2", 3);
    world.set_limit("rule2", r#""other key""#, 1);
    let both = r#"key1="string1", key2="string2", "other key"="string3""#;
    world.granted(RetryIdentity::None, job(r#""other key"="string3""#));
    assert_eq!(world.stopped_by(job(both)).limit(), "rule2");
    world.granted(RetryIdentity::None, lease("db"));
    let with_lock = claim_of(r#"key1="string1", key2="string2""#, 1, &["db"], 0);
    let refusal = world.refusal_of(Operation::Acquire(with_lock));
    assert!(matches!(refusal, Refusal::Held { by } if by.len() == 1));
    assert_eq!(world.limit_view("rule1").used, 0);
}

#[test]
fn several_permits_fit_as_a_whole() {
    let mut world = World::new();
    world.set_limit("cores", "repo", 5);
    let cores = |n, wait_ms| Operation::Acquire(claim_of(WEB, n, &[], wait_ms));
    world.granted(RetryIdentity::None, cores(3, 0));
    assert_eq!(world.stopped_by(cores(3, 0)).used, 3);
    assert_eq!(
        world.stopped_by(cores(6, 1000)).max,
        5,
        "it would never fit"
    );
    world.queued(RetryIdentity::None, cores(3, 1000));
    world.stopped_by(cores(1, 0)); // a small claim does not pass a large one
}

#[test]
fn an_unused_limit_says_that_a_claim_asks_for_too_many_permits() {
    let mut world = World::new();
    world.set_limit("cores", "repo", 5);
    let refusal = world.refusal_of(Operation::Acquire(claim_of(WEB, 6, &[], 1000)));
    let text = r#"limit cores allows 5 at once for {repo="web"}; the claim asks for more permits"#;
    assert_eq!(refusal.to_string(), text);
}

#[test]
fn a_waiting_claim_follows_a_resize_of_its_lock() {
    let mut world = World::new();
    let (key, permits) = (path("pool"), |n| Mode::Permits { n, capacity: 3 });
    let claim = |n| {
        let parts = [
            (path("pool"), permits(n)),
            (pairs(WEB).limited(1).unwrap(), Shared),
        ];
        let parts = LockSet::new(parts.map(|(key, mode)| Part { key, mode }).into());
        Operation::Acquire(Acquire {
            wait_ms: 60_000,
            ..Acquire::of(parts.unwrap(), LEASE)
        })
    };
    let resize = |capacity| {
        let key = key.clone();
        Operation::Resize { key, capacity }
    };
    world.granted(RetryIdentity::None, claim(3));
    let [small, large] = [1, 3].map(|n| world.queued(RetryIdentity::None, claim(n)).0);
    assert_eq!(
        world.execute_with_events(RetryIdentity::None, resize(2)).1,
        []
    );
    assert_eq!(
        offers(&world.execute_with_events(RetryIdentity::None, resize(4)).1),
        [small]
    );
    world.confirmed(small);
    world.restart();
    let refused = Answer::Refused(Refusal::HasCapacity { capacity: 2 });
    let (_, events) = world.execute_with_events(RetryIdentity::None, resize(2));
    assert_eq!(ended_tickets(&events), [(large, refused)]);
}

#[test]
fn all_matching_overrides_count_instead_of_their_limit() {
    let mut world = World::new();
    world.set_limit("per-repo", "repo", 1);
    world.set_limit("per-repo/web", WEB, 3);
    world.set_limit("per-repo/ann", r#"user="ann""#, 2);
    let anns = r#"repo="web", user="ann""#;
    world.granted(RetryIdentity::None, job(anns));
    world.granted(RetryIdentity::None, job(anns));
    assert_eq!(world.stopped_by(job(anns)).limit(), "per-repo/ann");
    world.granted(RetryIdentity::None, job(WEB));
    assert_eq!(world.stopped_by(job(WEB)).limit(), "per-repo/web");
    let rows = world
        .machine
        .applicable_limit_views(ZoneId::new(0), &pairs(anns));
    let rows = rows.unwrap().into_iter();
    let rows: Vec<_> = rows
        .map(|it| format!("{} {} {}", it.name, it.is_replaced, it.holders.len()))
        .collect();
    let expected = [
        "per-repo true 0",
        "per-repo/ann false 2",
        "per-repo/web false 3",
    ];
    assert_eq!(rows, expected);
    let removed = world.execute(RetryIdentity::None, remove("per-repo"));
    assert_eq!(removed, Answer::LimitRemoved { overrides: 2 });
    world.granted(RetryIdentity::None, job(WEB));
}

#[test]
fn names_and_groups_are_unique_in_a_zone() {
    let mut world = World::new();
    world.set_limit("builds", r#"user, kind="build""#, 1);
    let again = world.execute(
        RetryIdentity::None,
        set("builds", r#"kind="build",user"#, None),
    );
    assert_eq!(again, Answer::LimitSet { is_new: false });
    let by = "builds".into();
    let refused = [
        (
            set("other", r#"kind="build", user"#, None),
            Refusal::GroupInUse { by },
        ),
        (set("builds", "user", None), Refusal::OtherGroup),
        (
            set("builds/tests", r#"kind="test""#, None),
            Refusal::OtherGroup,
        ),
        (set("none/web", WEB, None), Refusal::NoSuchLimit),
        (remove("none"), Refusal::NoSuchLimit),
    ];
    for (operation, refusal) in refused {
        assert_eq!(world.refusal_of(operation), refusal);
    }
    world.zone = 1;
    world.set_limit("other", r#"kind="build", user"#, 1);
}

#[test]
fn a_claim_that_waits_for_one_limit_holds_back_no_claim_elsewhere() {
    let mut world = World::new();
    world.set_limit("all", r#"kind="build""#, 2);
    world.set_limit("per-repo", "repo", 1);
    let [web, api] = [WEB, API].map(|repo| format!(r#"kind="build", {repo}"#));
    let running = world.granted(RetryIdentity::None, job(&web));
    let with_lock = Operation::Acquire(claim_of(&web, 1, &["db"], 60_000));
    let (ticket, _) = world.queued(RetryIdentity::None, with_lock);
    let other = world.granted(RetryIdentity::None, job(&api));
    let db = world.granted(RetryIdentity::None, lease("db"));
    // Its repository has room, but it moves on to wait for the lock.
    assert_eq!(
        world
            .execute_with_events(RetryIdentity::None, release_grant(&running))
            .1,
        []
    );
    assert_eq!(world.inspect("db").waiting, 1);
    world.restart();
    world.execute(RetryIdentity::None, release_grant(&other));
    let (_, events) = world.execute_with_events(RetryIdentity::None, release_grant(&db));
    assert_eq!(offers(&events), [ticket]);
    world.stopped_by(job(&web)); // the offer reserves its permits
    world.restart();
    let grant = world.confirmed(ticket);
    assert_eq!(grant.parts.count(), 2);
    assert_eq!(grant.key(), &path("db"), "the lock stands for the claim");
}

#[test]
fn a_claim_keeps_its_age_when_it_moves_to_another_queue() {
    let mut world = World::new();
    world.set_limit("per-repo", "repo", 1);
    world.set_limit("per-user", "user", 1);
    let repo = world.granted(RetryIdentity::None, job(WEB));
    let user = world.granted(RetryIdentity::None, job(r#"user="ann""#));
    let (older, _) = world.queued(
        RetryIdentity::None,
        waiting_job(r#"repo="web", user="ann""#),
    );
    world.ms += 1;
    world.queued(RetryIdentity::None, waiting_job(r#"user="ann""#));
    world.execute(RetryIdentity::None, release_grant(&repo));
    assert_eq!(
        offers(
            &world
                .execute_with_events(RetryIdentity::None, release_grant(&user))
                .1
        ),
        [older]
    );
}

#[test]
fn limits_are_looked_up_at_the_grant() {
    let mut world = World::new();
    let early = world.granted(RetryIdentity::None, job(WEB));
    world.set_limit("per-repo", "repo", 2);
    let running = [(); 2].map(|()| world.granted(RetryIdentity::None, job(WEB)));
    let seen = world.limit_view("per-repo");
    assert_eq!((seen.used, seen.uncounted), (2, Some(1)));
    let (ticket, _) = world.queued(RetryIdentity::None, waiting_job(WEB));
    world.set_limit("per-repo", "repo", 1);
    world.execute(RetryIdentity::None, release_grant(&early));
    world.execute(RetryIdentity::None, release_grant(&running[0])); // it does not fit the smaller maximum
    let (_, events) =
        world.execute_with_events(RetryIdentity::None, set("per-repo/web", WEB, Some(1)));
    assert_eq!(offers(&events), [ticket]);
    world.confirmed(ticket);
    let (denied, _) = world.queued(RetryIdentity::None, waiting_job(WEB));
    let (_, events) =
        world.execute_with_events(RetryIdentity::None, set("per-repo/web", WEB, Some(0)));
    let ended = ended_tickets(&events);
    assert!(matches!(ended[..], [(id, Answer::Refused(Refusal::Limited { .. }))] if id == denied));
}

#[test]
fn a_removed_limit_lets_its_claims_in() {
    let mut world = World::new();
    world.set_limit("per-repo", "repo", 1);
    world.granted(RetryIdentity::None, job(WEB));
    let waiting = [(); 2].map(|()| world.queued(RetryIdentity::None, waiting_job(WEB)).0);
    assert_eq!(
        offers(
            &world
                .execute_with_events(RetryIdentity::None, remove("per-repo"))
                .1
        ),
        waiting
    );
}

#[test]
fn permits_come_back_when_a_lease_or_an_offer_ends() {
    let mut world = World::new();
    world.set_limit("per-repo", "repo", 1);
    world.granted(RetryIdentity::None, job(WEB));
    let (ticket, _) = world.queued(key(1), waiting_job(WEB));
    assert_eq!(offers(&world.advance(10_000)), [ticket]);
    assert_eq!(world.advance(OFFER_MS), [Event::PassedOver { ticket }]);
    let other = world.granted(RetryIdentity::None, job(WEB));
    // Its client is back, and has to wait again.
    assert!(matches!(
        world.execute(key(1), waiting_job(WEB)),
        Answer::Queued { .. }
    ));
    assert_eq!(
        offers(
            &world
                .execute_with_events(RetryIdentity::None, release_grant(&other))
                .1
        ),
        [ticket]
    );
}

#[test]
fn an_expired_holder_stops_no_claim_although_the_entry_had_no_room_to_remove_it() {
    let mut world = World::with_limits(Limits {
        expiry_batch: 1,
        ..Limits::default()
    });
    world.set_limit("per-repo", "repo", 1);
    world.granted(RetryIdentity::None, lease("first"));
    world.granted(RetryIdentity::None, job(r#"repo="web", user="ann""#));
    world.ms += 10_000;
    assert!(matches!(
        world.execute_with_events(RetryIdentity::None, job(WEB)).0,
        Answer::Granted(_)
    ));
}

#[test]
fn no_command_gets_around_a_limit() {
    let mut world = World::new();
    world.set_limit("per-repo", "repo", 1);
    let grant = world.granted(RetryIdentity::None, job(WEB));
    let db = world.granted(RetryIdentity::None, lease("db"));
    let counter = pairs(r#"_limit="per-repo", repo="web""#);
    let permits = Mode::Permits { n: 1, capacity: 1 };
    let parts = LockSet::one(counter.clone(), permits);
    let (fence, wait_ms, any) = (grant.fence, 0, Some(0));
    let invalid = [
        Operation::Acquire(Acquire::of(parts.clone(), LEASE)),
        Operation::Convert(Convert {
            fence,
            parts,
            wait_ms,
        }),
        Operation::Resize {
            key: counter,
            capacity: 9,
        },
        Operation::Acquire(Acquire {
            any,
            ..claim_of(WEB, 1, &["a"], 0)
        }),
        Operation::Acquire(claim_of(WEB, 0, &[], 0)),
        job(r#"_take="oldest", repo="web""#),
        set("a/b/c", "repo", None),
        set("a", "_limit", None),
    ];
    for operation in invalid {
        assert!(matches!(
            world.refusal_of(operation),
            Refusal::Invalid { .. }
        ));
    }
    let (ticket, _) = world.queued(
        RetryIdentity::None,
        Operation::Acquire(claim_of(API, 1, &["db"], 9000)),
    );
    world.granted(RetryIdentity::None, job(API));
    let refusal = world.refusal_of(transfer("db", db.fence, ticket));
    assert_eq!(refusal, Refusal::TicketHasLimits);
    world.machine.level = Level::VERSION_0_4;
    let refusal = world.refusal_of(transfer("db", db.fence, ticket));
    assert_eq!(refusal, Refusal::NoSuchTicket);
}

pub(super) fn job_requiring(limits: &'static str, pairs: &str) -> Operation {
    Operation::Acquire(Acquire {
        required_limits: Some(limits.into()),
        ..claim_of(pairs, 1, &["db"], 0)
    })
}

#[test]
fn a_claim_is_refused_unless_each_required_limit_applies() {
    let mut world = World::new();
    world.set_limit("per-repo", "repo", 1);
    world.set_limit("per-repo/web", WEB, 1);
    world.set_limit("per-user", "user", 1);
    let misspelled = || job_requiring("per-repo,per-user", "repo=web,usr=ann");
    let refused = Answer::Refused(Refusal::LimitNotApplicable {
        name: "per-user".into(),
    });
    assert_eq!(world.execute(key(1), misspelled()), refused);
    world.restart();
    assert_eq!(world.execute(key(1), misspelled()), refused);
    let other = world.execute(key(1), job_requiring("per-repo", "repo=web,usr=ann"));
    assert_eq!(other, Answer::Refused(Refusal::RequestIdReused));
    world.granted(
        key(2),
        job_requiring("per-repo,per-user", "repo=web,user=ann"),
    );
}

#[test]
fn limits_have_bounds() {
    let mut world = World::with_limits(Limits {
        rules: 65,
        ..Limits::default()
    });
    let names: Vec<String> = (0..64).map(|n| format!("n{n}")).collect();
    names.iter().for_each(|name| world.set_limit(name, name, 9));
    let all = names.join("=1u8, ") + "=1u8";
    world.granted(RetryIdentity::None, job(&all));
    world.restart();
    world.set_limit("last", "n1, n2", 9);
    let quota = |table| Refusal::Quota { what: table };
    assert_eq!(world.refusal_of(job(&all)), quota(Table::Applying));
    assert_eq!(
        world.refusal_of(set("more", "x", None)),
        quota(Table::Rules)
    );
}

#[test]
fn a_cluster_without_limits_and_items_writes_the_same_snapshots_as_before() {
    let mut world = World::at_level(Level::IN_TIME, Limits::default());
    let version = |world: &mut World| WrittenSnapshot::from_machine(&mut world.machine).bytes()[0];
    assert_eq!(version(&mut world), 11);
    world.set_limit("per-repo", "repo", 1);
    assert_eq!(version(&mut world), 12);
    world.execute(RetryIdentity::None, remove("per-repo"));
    assert_eq!(version(&mut world), 11);
}

#[test]
fn a_group_is_read_as_people_type_it() {
    let clean = Group::from_text(r#"kind="build", user"#).unwrap();
    for typed in [
        " user ,kind = \"build\"\r\n",
        "\u{feff}{user, kind=\"build\"}",
    ] {
        assert_eq!(Group::from_text(typed).as_ref(), Ok(&clean), "{typed}");
    }
    assert_eq!(clean.to_string(), r#"kind="build", user"#);
    for wrong in ["", ",", "a=1 b", "a=", "{a", "a}", "a, a", "a=0x"] {
        assert!(Group::from_text(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn an_offer_is_not_confirmed_beyond_a_limit_that_was_lowered_or_added() {
    for (name, group) in [("per-repo", "repo"), ("per-user", "user")] {
        let mut world = World::new();
        let pairs = r#"repo="web", user="ann""#;
        world.set_limit("per-repo", "repo", 1);
        let first = world.granted(RetryIdentity::None, job(pairs));
        let ticket = world.queued(RetryIdentity::None, waiting_job(pairs)).0;
        let released = world.execute_with_events(RetryIdentity::None, release_grant(&first));
        assert_eq!(offers(&released.1), [ticket]);
        world.execute_with_events(RetryIdentity::None, set(name, group, Some(0)));
        world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
        assert_eq!(world.machine.grants_len(), 0, "{name}");
    }
}
