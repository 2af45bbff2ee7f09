use super::*;
use crate::base::ids::{Boot, NodeId, RequestSeq, Slot};
use crate::config::PermittedLocks;
use crate::entry::{Entry, EntryKind};
use crate::protocol::command::{
    Acquire, Command, CommandId, Lifetime, Mode, Operation, RetryIdentity, Validity, Write,
};
use crate::protocol::key::encode_path_prefix;
use crate::protocol::lock_set::LockSet;
use crate::protocol::log_codec;
use alloc::string::String;
use alloc::vec;
use bytes::Bytes;
use core::time::Duration;

mod live_holders;
mod pools;
mod slices;

fn sessions(
    machine: &Machine,
    zone: ZoneId,
    query: &SessionQuery,
    visible: &PermittedLocks<'_>,
    now: ClusterTime,
) -> RowPage<SessionView> {
    let reader = QueryReader::new(machine, zone, visible, now);
    QueryProgress::run_to_completion(|progress, budget| {
        reader.poll_session_list(query, progress, budget)
    })
}

fn waiting(
    machine: &Machine,
    zone: ZoneId,
    query: &TicketQuery,
    visible: &PermittedLocks<'_>,
    now: ClusterTime,
) -> RowPage<BlockedView> {
    let reader = QueryReader::new(machine, zone, visible, now);
    QueryProgress::run_to_completion(|progress, budget| {
        reader.poll_waiting_claims(query, progress, budget)
    })
}

/// A machine in which these locks are held for ten seconds.
fn machine(paths: &[&str]) -> Machine {
    let acquires = (1..).zip(paths);
    let acquires = acquires.map(|(seq, path)| acquire(seq, path, Mode::Exclusive, 10_000));
    applied(&acquires.collect::<Vec<Bytes>>())
}

fn acquire(seq: u64, path: &str, mode: Mode, ttl_ms: u64) -> Bytes {
    let acquire = Acquire {
        holder: Bytes::from_static(b"h"),
        ..Acquire::of(
            LockSet::one(Key::from_text(path).unwrap(), mode),
            Lifetime::Lease { ttl_ms },
        )
    };
    command(seq, Operation::Acquire(acquire))
}

pub(super) fn command(seq: u64, operation: Operation) -> Bytes {
    log_codec::encode(&Command {
        validity: Validity::ALWAYS,
        zone: ZoneId::new(0),
        principal: Bytes::new(),
        client: RetryIdentity::None,
        command_id: CommandId {
            node: NodeId::new(1),
            boot: Boot::new(1),
            seq,
        },
        operation,
    })
}

pub(super) fn applied(commands: &[Bytes]) -> Machine {
    let mut machine = Machine::new();
    let entry = Entry::new(EntryKind::Batch, ClusterTime::ZERO, commands);
    machine.apply(Slot::new(1), &entry, &mut Vec::new());
    machine
}

fn names(page: &Page) -> Vec<String> {
    page.locks
        .iter()
        .map(|lock| lock.key.path().unwrap())
        .collect()
}

#[test]
fn a_list_is_in_order_and_pages_follow_each_other() {
    let machine = machine(&["x/3", "x/1", "y", "x/2", "x/4"]);
    let zone = ZoneId::new(0);
    let page = |prefix: Bytes, after, limit| Listing {
        prefix,
        after,
        limit,
        ..Listing::default()
    };
    let of = |zone, listing| list_locks(&machine, zone, &listing, ClusterTime::ZERO);
    let first = of(zone, page(encode_path_prefix("x/"), None, 3));
    assert_eq!(names(&first), ["x/1", "x/2", "x/3"]);
    assert!(first.more);
    let last = first.locks[2].key.clone();
    let second = of(zone, page(encode_path_prefix("x/"), Some(last), 3));
    assert_eq!(names(&second), ["x/4"]);
    assert!(!second.more);
    assert_eq!(of(ZoneId::new(1), page(Bytes::new(), None, 3)).locks, []);
    assert_eq!(names(&of(zone, page(Bytes::new(), None, 9))).len(), 5);
}

/// In any order, the pages together have each selected lock exactly once.
#[test]
fn pages_of_a_choice_follow_each_other_in_any_order() {
    let keys: Vec<String> = (0..40)
        .map(|n| alloc::format!("{{n={}u8, m={}u8}}", n % 7, n))
        .collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    let machine = machine(&keys);
    for order in ["", "n", "-n,m", "random(3)", "round-robin({n=3u8})"] {
        let mut listing = Listing {
            selector: Selector::parse("n<5u8 and m!=7u8").ok(),
            order: Order::parse(order).unwrap(),
            limit: 6,
            ..Listing::default()
        };
        let mut seen: Vec<Key> = Vec::new();
        loop {
            let page = list_locks(&machine, ZoneId::new(0), &listing, ClusterTime::ZERO);
            seen.extend(page.locks.into_iter().map(|lock| lock.key));
            listing.after = seen.last().cloned();
            if !page.more {
                break;
            }
        }
        let expected = keys.iter().map(|key| Key::from_text(key).unwrap());
        let meant = |key: &Key| listing.selector.as_ref().unwrap().matches(key.as_bytes());
        let mut expected: Vec<Key> = expected.filter(meant).collect();
        expected.sort_by_key(|key| {
            let mut sort_key = Vec::new();
            listing
                .order
                .write_sort_key(key.as_bytes(), 0, &mut sort_key);
            sort_key
        });
        assert_eq!(seen, expected, "{order}");
        assert_eq!(seen.len(), 29);
    }
}

#[test]
fn the_longest_queue_is_first_where_that_is_asked() {
    let take = |(seq, path): (u64, &str)| {
        let acquire = Acquire {
            holder: Bytes::from_static(b"h"),
            wait_ms: 60_000,
            ..Acquire::of(
                LockSet::one(Key::from_path(path).unwrap(), Mode::Exclusive),
                Lifetime::Lease { ttl_ms: 60_000 },
            )
        };
        command(seq, Operation::Acquire(acquire))
    };
    let claims = ["a", "b", "b", "c", "c", "c", "d", "e", "e"];
    let machine = applied(&(1..).zip(claims).map(take).collect::<Vec<_>>());
    let mut listing = Listing {
        order: Order::parse("waiting()").unwrap(),
        limit: 2,
        ..Listing::default()
    };
    let mut seen = Vec::new();
    loop {
        let page = list_locks(&machine, ZoneId::new(0), &listing, ClusterTime::ZERO);
        seen.extend(names(&page));
        listing.after = page.locks.last().map(|lock| lock.key.clone());
        if !page.more {
            break;
        }
    }
    assert_eq!(seen, ["c", "b", "e", "a", "d"]);
    // The last lock of the page has no waiting claim any more. No other lock moves because of that.
    let key = |path| Key::from_path(path).unwrap();
    listing.go_on_behind(key("d"), 2);
    assert_eq!(listing.order, Order::parse("waiting(2)").unwrap());
    assert_eq!(
        names(&list_locks(
            &machine,
            ZoneId::new(0),
            &listing,
            ClusterTime::ZERO
        )),
        ["b", "e"]
    );
}

/// Locks that a claim may get: those without data, or with taints that it tolerates.
#[test]
fn what_is_tainted_is_passed_over() {
    let tags = |text| Tags::from_text(text).unwrap();
    let paths = ["x/1", "x/2", "x/3"];
    let held = (1..).zip(paths);
    let held = held.map(|(seq, path)| acquire(seq, path, Mode::Exclusive, 10_000));
    let written = (9..).zip([("x/1", "{broken=1u8}"), ("x/2", "{night=1u8}")]);
    let written = written.map(|(seq, (path, taints))| {
        let write = Write {
            taints: Some(tags(taints)),
            labels: Some(tags("{kind=1u8}")),
            ..Write::on(Key::from_path(path).unwrap())
        };
        command(seq, Operation::Write(write))
    });
    let machine = applied(&held.chain(written).collect::<Vec<_>>());
    let found = |tolerates, labels: Option<&str>| {
        let listing = Listing {
            tolerates: Some(tags(tolerates)),
            labels: labels.map(|labels| Selector::parse(labels).unwrap()),
            limit: 9,
            ..Listing::default()
        };
        names(&list_locks(
            &machine,
            ZoneId::new(0),
            &listing,
            ClusterTime::ZERO,
        ))
    };
    assert_eq!(found("{}", None), ["x/3"]);
    assert_eq!(found("{broken=1u8}", None), ["x/1", "x/3"]);
    assert_eq!(found("{broken=2u8}", None), ["x/3"]);
    assert_eq!(found("{night=1u8}", Some("kind = any")), ["x/2"]);
}

/// The remaining time counts from the leader's time at the question, not from the last entry.
#[test]
fn what_is_left_counts_from_now() {
    let machine = machine(&["x"]);
    let key = Key::from_path("x").unwrap();
    let left = |ms| {
        let now = ClusterTime::ZERO.plus(Duration::from_millis(ms));
        let view = inspect_lock(&machine, ZoneId::new(0), &key, now);
        (view.holders[0].held_ms, view.holders[0].remaining_ms)
    };
    assert_eq!(left(0), (0, Some(10_000)));
    assert_eq!(left(4_000), (4_000, Some(6_000)));
    assert_eq!(
        left(11_000),
        (11_000, Some(0)),
        "the log has not ended it yet"
    );
    let free = inspect_lock(
        &machine,
        ZoneId::new(0),
        &Key::from_path("y").unwrap(),
        ClusterTime::ZERO,
    );
    assert!(free.holders.is_empty() && free.waiters.is_empty());
}

fn verdict(machine: &Machine, path: &str, fence: u64, ms: u64) -> Verdict {
    let key = Key::from_path(path).unwrap();
    let now = ClusterTime::ZERO.plus(Duration::from_millis(ms));
    verify_fence(machine, ZoneId::new(0), &key, Fence::new(fence), now)
}

#[test]
fn only_the_grant_of_this_fence_on_this_lock_holds_it() {
    let machine = machine(&["x", "y"]);
    let held = verdict(&machine, "x", 1, 4_000);
    let holder = held.held.as_ref().expect("it holds");
    assert_eq!(
        (&holder.holder[..], holder.mode),
        (&b"h"[..], Mode::Exclusive)
    );
    assert_eq!(
        (holder.remaining_ms, held.highest),
        (Some(6_000), Some(Fence::new(1)))
    );
    for (path, fence, highest) in [
        ("x", 2, Some(1)),
        ("x", 0, Some(1)),
        ("y", 1, Some(2)),
        ("z", 1, None),
    ] {
        let other = verdict(&machine, path, fence, 0);
        assert_eq!(
            (other.held, other.highest),
            (None, highest.map(Fence::new)),
            "{path} {fence}"
        );
        assert_eq!(other.fence, Fence::new(fence));
    }
    let zone = ZoneId::new(1);
    let key = Key::from_path("x").unwrap();
    assert_eq!(
        verify_fence(&machine, zone, &key, Fence::new(1), ClusterTime::ZERO).held,
        None
    );
}

/// A grant that has expired by the leader's time is not valid, even if no entry has ended it yet. A
/// store that relied on the last entry would accept writes of a holder that the next entry
/// replaces.
#[test]
fn a_grant_past_its_end_holds_no_more() {
    let machine = machine(&["x"]);
    assert!(verdict(&machine, "x", 1, 9_999).held.is_some());
    let over = verdict(&machine, "x", 1, 10_000);
    assert_eq!((over.held, over.highest), (None, None));
}

#[test]
fn the_highest_fence_is_that_of_the_newest_holder() {
    let commands: Vec<Bytes> = (1..=3)
        .map(|seq| acquire(seq, "x", Mode::Shared, seq * 1_000))
        .collect();
    let machine = applied(&commands);
    let highest = |ms| verdict(&machine, "x", 1, ms).highest.map(Fence::get);
    assert_eq!(
        (highest(0), highest(2_999), highest(3_000)),
        (Some(3), Some(3), None)
    );
    let commands: Vec<Bytes> = (1..=3)
        .map(|seq| acquire(seq, "x", Mode::Shared, 10_000 - seq * 1_000))
        .collect();
    let machine = applied(&commands);
    let highest = |ms| verdict(&machine, "x", 1, ms).highest.map(Fence::get);
    assert_eq!(
        (highest(0), highest(7_000), highest(8_000)),
        (Some(3), Some(2), Some(1))
    );
    assert_eq!(highest(9_000), None);
}

#[test]
fn a_roster_is_in_order_and_pages_follow_each_other() {
    let opened = (1..).zip(["host-1", "other", "host-2", "host-3"]);
    let opened = opened.map(|(seq, name)| {
        let open = Operation::OpenSession {
            ttl_ms: 60_000,
            identifier: Bytes::from_static(name.as_bytes()),
            threads: true,
            grace_ms: None,
        };
        command(seq, open)
    });
    let machine = applied(&opened.collect::<Vec<_>>());
    let mut query = SessionQuery {
        prefix: Bytes::from_static(b"host-"),
        limit: 2,
        ..SessionQuery::default()
    };
    let mut pages = Vec::new();
    loop {
        let page = sessions(
            &machine,
            ZoneId::new(0),
            &query,
            &PermittedLocks::ALL,
            ClusterTime::ZERO,
        );
        let names = page.rows.iter().map(|view| view.identifier.clone());
        pages.push(names.collect::<Vec<_>>());
        if !page.more {
            break;
        }
        query.after = page.rows.last().unwrap().session;
    }
    assert_eq!(pages, [&["host-1", "host-2"][..], &["host-3"]]);
}

#[test]
fn waiters_are_listed_oldest_first() {
    let take = |seq, name: &str, wait_ms| {
        let parts = LockSet::one(Key::from_text(name).unwrap(), Mode::Exclusive);
        let life = Lifetime::Lease { ttl_ms: 60_000 };
        let acquire = Acquire {
            holder: alloc::format!("{seq}").into(),
            wait_ms,
            ..Acquire::of(parts, life)
        };
        command(seq, Operation::Acquire(acquire))
    };
    let held = [take(1, "a/1", 0), take(2, "a/2", 0), take(3, "{n=3u8}", 0)];
    let waits = [
        (4, "{n=3u8}"),
        (5, "a/2"),
        (6, "a/1"),
        (7, "a/2"),
        (8, "{n=3u8}"),
    ];
    let waits = waits.map(|(seq, name)| take(seq, name, 60_000));
    let machine = applied(&[&held[..], &waits].concat());
    let mut query = TicketQuery {
        prefix: encode_path_prefix("a/"),
        limit: 2,
        ..TicketQuery::default()
    };
    let mut all = Vec::new();
    loop {
        let page = waiting(
            &machine,
            ZoneId::new(0),
            &query,
            &PermittedLocks::ALL,
            ClusterTime::ZERO,
        );
        let rows = page.rows.iter().map(|claim| {
            let holder = String::from_utf8_lossy(&claim.claim.waiter.holder).into_owned();
            (
                holder,
                claim.claim.parts.first().key.path().unwrap(),
                claim.claim.position,
            )
        });
        all.extend(rows);
        if !page.more {
            break;
        }
        assert_eq!(page.rows.len(), 2);
        query.after = page.rows.last().unwrap().claim.waiter.ticket;
    }
    let expected = [("5", "a/2", 1), ("6", "a/1", 1), ("7", "a/2", 2)];
    assert_eq!(
        all,
        expected.map(|(who, lock, at)| (who.into(), lock.into(), at))
    );
    let selector = Some(Selector::parse("n=3u8").unwrap());
    let query = TicketQuery {
        selector,
        limit: 9,
        ..TicketQuery::default()
    };
    let page = waiting(
        &machine,
        ZoneId::new(0),
        &query,
        &PermittedLocks::ALL,
        ClusterTime::ZERO,
    );
    assert_eq!((page.rows.len(), page.more), (2, false));
}

#[test]
fn a_waiter_is_listed_with_its_blockers() {
    let take = |seq, names: &[&str], wait_ms| {
        let keys = names.iter().map(|name| Key::from_text(name).unwrap());
        let acquire = Acquire {
            holder: alloc::format!("{seq}").into(),
            wait_ms,
            ..Acquire::of(
                LockSet::alike(keys, Mode::Exclusive).unwrap(),
                Lifetime::Lease { ttl_ms: 60_000 },
            )
        };
        command(seq, Operation::Acquire(acquire))
    };
    let machine = applied(&[
        take(1, &["a"], 0),
        take(2, &["b"], 0),
        take(3, &["a", "b", "free"], 60_000),
        take(4, &["free"], 60_000),
    ]);
    let query = TicketQuery {
        limit: 9,
        ..TicketQuery::default()
    };
    let page = waiting(
        &machine,
        ZoneId::new(0),
        &query,
        &PermittedLocks::ALL,
        ClusterTime::ZERO,
    );
    let rows = page.rows.iter().map(|view| {
        let by = view.by.iter().map(|by| {
            let holder = String::from_utf8_lossy(&by.holder).into_owned();
            (
                by.key.path().unwrap(),
                holder,
                matches!(by.claim, Claim::Grant(_)),
            )
        });
        by.collect::<Vec<_>>()
    });
    let expected = [
        vec![("a", "1", true), ("b", "2", true)],
        // The lock is free, but 3 will get it first.
        vec![("free", "3", false)],
    ];
    let expected = expected.map(|by| {
        let row = |(key, holder, has): (&str, &str, _)| (key.into(), holder.into(), has);
        by.into_iter().map(row).collect::<Vec<_>>()
    });
    assert_eq!(rows.collect::<Vec<_>>(), expected);
}

/// Also if each claim names many locks with long names.
#[test]
fn a_session_hears_of_all_that_it_waits_with() {
    let open = Operation::OpenSession {
        ttl_ms: 60_000,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: None,
    };
    let names = (0..15).map(|at| alloc::format!("{}{at}", "n".repeat(1_000)));
    let keys = names.map(|name| Key::from_path(&name).unwrap());
    let parts = LockSet::alike(keys, Mode::Exclusive).unwrap();
    let acquire = Operation::Acquire(Acquire {
        wait_ms: 60_000,
        ..Acquire::of(parts, Lifetime::Lease { ttl_ms: 60_000 })
    });
    let mut machine = applied(&[command(1, open), command(2, acquire.clone())]);
    let (zone, all) = (
        ZoneId::new(0),
        SessionQuery {
            limit: 1,
            ..SessionQuery::default()
        },
    );
    let session = sessions(
        &machine,
        zone,
        &all,
        &PermittedLocks::ALL,
        ClusterTime::ZERO,
    )
    .rows[0]
        .session;
    let claims = (1..=40).map(|seq| {
        let claim = Command {
            client: RetryIdentity::Session {
                id: session,
                seq: RequestSeq::new(seq),
                done_through: RequestSeq::default(),
            },
            ..log_codec::decode(&command(2 + seq, acquire.clone())).unwrap()
        };
        log_codec::encode(&claim)
    });
    let entry = Entry::new(
        EntryKind::Batch,
        ClusterTime::ZERO,
        &claims.collect::<Vec<_>>(),
    );
    machine.apply(Slot::new(2), &entry, &mut Vec::new());
    let visible = PermittedLocks::ALL;
    let reader = QueryReader::new(&machine, zone, &visible, ClusterTime::ZERO);
    let of = QueryProgress::run_to_completion(|progress, budget| {
        reader.poll_session_contents(session, Fence::default(), progress, budget)
    });
    assert_eq!(of.unwrap().waiting.len(), 40);
}
