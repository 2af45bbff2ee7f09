use super::*;
use crate::protocol::command::{Acquire, Lifetime, Mode, Operation};
use crate::protocol::lock_set::{LockSet, Part};
use crate::query::tests::{applied, command};
use crate::query::{Group, Listing, list_locks};
use alloc::{format, vec};
use bytes::Bytes;

const ZONE: ZoneId = ZoneId::new(0);

fn machine(operations: impl IntoIterator<Item = Operation>) -> Machine {
    let commands = (1..).zip(operations).map(|(seq, it)| command(seq, it));
    applied(&commands.collect::<Vec<Bytes>>())
}

fn limit(name: &str, group: &str) -> Operation {
    let (name, group, max) = (name.into(), Group::from_text(group).unwrap(), Some(1));
    Operation::SetLimit { name, group, max }
}

/// Pages of one row.
fn paging(selector: &str, order: &str) -> Paging {
    Paging {
        selector: Selector::parse(selector).ok(),
        order: Order::parse(order).unwrap(),
        after: None,
        limit: 1,
    }
}

#[test]
fn limits_are_listed_by_name_with_selectors_orders_and_cursors() {
    let all = [
        ("a-b", "Zone"),
        ("a", "repo"),
        ("a/web", "repo=\"web\""),
        ("a/api", "repo=\"api\""),
    ];
    let machine = machine(all.map(|(name, group)| limit(name, group)));
    let names = |paging| {
        let mut query = LimitQuery {
            paging,
            ..LimitQuery::default()
        };
        let mut names = vec![];
        while let Some(row) = list_limits(&machine, ZONE, &query, &PermittedLocks::ALL)
            .unwrap()
            .rows
            .pop()
        {
            query.paging.after = Some(row.cursor());
            names.push(row.name);
        }
        names
    };
    assert_eq!(names(paging("", "")), ["a", "a/api", "a/web", "a-b"]);
    assert_eq!(names(paging("repo:string", "-repo")), ["a/web", "a/api"]);
}

#[test]
fn pages_of_items_have_each_item_once() {
    let push = |data: &'static str| Operation::Push {
        channel: Key::from_text(&format!("{{_queue=\"q\", name=\"{}\"}}", &data[..1])).unwrap(),
        data: Bytes::from_static(data.as_bytes()),
        replace: false,
        delay_ms: 0,
        priority: 0,
        attempts: 0,
        retries_last: false,
    };
    let machine = machine(["b1", "a1", "b2", "a2", "c1"].map(push));
    for (order, expected) in [
        ("", "b1a1b2a2"),
        ("-name", "b1b2a1a2"),
        ("name", "a1a2b1b2"),
    ] {
        let mut query = ItemQuery {
            queue: Key::channel("q", None).unwrap(),
            state: Some(ItemState::Waiting),
            paging: paging("name<\"c\"", order),
        };
        let mut all = Vec::new();
        let now = ClusterTime::ZERO;
        while let Some(item) = list_queue_items(&machine, ZONE, &query, &PermittedLocks::ALL, now)
            .rows
            .pop()
        {
            all.extend_from_slice(&item.data);
            assert!(expected.as_bytes().starts_with(&all), "{order}");
            query.paging.after = Some(item.cursor());
        }
        assert_eq!(all.len(), expected.len());
    }
}

/// Native clients of the first release cannot read keys with reserved pairs.
#[test]
fn lists_of_locks_show_reserved_pairs_only_if_their_selector_names_one() {
    let parts = ["db", "{_limits=1u32, repo=1u8}"].map(|name| Part {
        key: Key::from_text(name).unwrap(),
        mode: Mode::Shared,
    });
    let claim = Acquire::of(LockSet::new(parts.into()).unwrap(), Lifetime::Static);
    let machine = machine([limit("per-repo", "repo"), Operation::Acquire(claim)]);
    let listed = |selector| {
        let listing = Listing {
            selector: Selector::parse(selector).ok(),
            limit: 9,
            ..Listing::default()
        };
        list_locks(&machine, ZONE, &listing, ClusterTime::ZERO).locks
    };
    let plain = listed("");
    assert_eq!((plain.len(), &plain[0].holders[0].others[..]), (1, &[][..]));
    assert_eq!(listed("repo = any"), []);
    assert_eq!(listed("_limit = any or _limits = any").len(), 2);
}
