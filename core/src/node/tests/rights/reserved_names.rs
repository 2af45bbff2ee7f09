//! Rights to limits, to work queues, and to names that begin with `_`.

use super::*;
use crate::base::ids::ItemId;
use crate::query::{ChannelOrder, Group, ItemQuery, LimitQuery, Paging};

fn pairs(text: &str) -> Key {
    Key::from_pair_list(text).unwrap()
}

fn claim(parts: LockSet) -> ClientRequest {
    ClientRequest::Acquire(Acquire::of(parts, Lifetime::Lease { ttl_ms: 60_000 }))
}

fn push(channel: &str) -> ClientRequest {
    ClientRequest::Push {
        channel: pairs(channel),
        data: Bytes::from_static(b"data"),
        replace: false,
        delay_ms: 0,
        priority: 0,
        attempts: 0,
        retries_last: false,
    }
}

fn set_limit() -> ClientRequest {
    let (name, group) = ("pool".into(), Group::from_text("_queue").unwrap());
    ClientRequest::SetLimit {
        name,
        group,
        max: Some(1),
    }
}

/// The requests about limits and queues that name no lock, or `key`.
pub(super) fn samples(key: &Key, proof: &Proof) -> Vec<ClientRequest> {
    let (queue, item, paging) = (key.clone(), ItemId::new(7), Paging::default());
    let mut push = push("a=1u8");
    if let ClientRequest::Push { channel, .. } = &mut push {
        *channel = key.clone();
    }
    let items = ItemQuery {
        queue: key.clone(),
        state: None,
        paging: paging.clone(),
    };
    alloc::vec![
        push,
        set_limit(),
        ClientRequest::SetRateLimit {
            name: "calls".into(),
            group: Group::from_text("customer").unwrap(),
            max: Some(1),
            period_ms: 1000,
        },
        ClientRequest::RemoveLimit {
            name: "pool".into()
        },
        ClientRequest::Complete {
            proof: proof.clone()
        },
        ClientRequest::FailAttempt {
            proof: proof.clone()
        },
        ClientRequest::fail_attempt(proof.clone(), Some(3), "no disk".into()),
        ClientRequest::RetryItem {
            queue: key.clone(),
            item
        },
        ClientRequest::DropFailedItem {
            queue: queue.clone(),
            item
        },
        ClientRequest::DropItem { queue, item },
        ClientRequest::Read(Query::Limits(LimitQuery::default())),
        ClientRequest::Read(Query::Items(items)),
        ClientRequest::Read(Query::Queues(paging)),
    ]
}

#[test]
fn a_name_with_an_underscore_is_for_admins_and_for_rules_that_name_it() {
    let mut world = world();
    add_user(&mut world, "all", right(Verb::Lock, "*", None));
    add_user(&mut world, "env", right(Verb::Lock, "{env=1u8, *}", None));
    add_user(
        &mut world,
        "team",
        right(Verb::Lock, "{_team=1u8, *}", None),
    );
    let mut may = |user, key| {
        let request = claim(LockSet::one(pairs(key), Mode::Shared));
        !is_forbidden(&request_as(&mut world, user, request))
    };
    let key = "_team=1u8, env=1u8";
    assert!(may("admin", key) && may("team", key) && !may("all", key) && !may("env", key));
    assert!(!may("team", "_team=2u8") && !may("team", "_other=1u8, _team=1u8"));
    assert!(!may("env", "_limits=1u32, _queue=\"q\", env=1u8"));
    let limited = "_limits=1u32, env=1u8";
    assert!(may("all", limited) && may("env", limited) && !may("team", limited));
}

#[test]
fn a_rule_for_one_queue_is_enough_to_work_on_it_and_shows_no_other() {
    let mut world = world();
    add_user(
        &mut world,
        "worker",
        right(Verb::Lock, "{_queue=\"q\", *}", None),
    );
    request_as(&mut world, "admin", set_limit());
    request_as(&mut world, "", push("_queue=\"secret\""));
    assert!(is_forbidden(&request_as(
        &mut world,
        "worker",
        push("_queue=\"secret\"")
    )));
    request_as(&mut world, "", push("Kind=1u8, _own=1u8, _queue=\"q\""));
    let take = |queue| claim(LockSet::next_item(queue, None, ChannelOrder::Oldest).unwrap());
    assert!(is_forbidden(&request_as(
        &mut world,
        "worker",
        take("secret")
    )));
    let Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        item: Some(item),
        ..
    } = request_as(&mut world, "worker", take("q"))
    else {
        panic!("a grant comes with its item");
    };
    assert_eq!(item.data, "data");
    let items = ItemQuery {
        queue: pairs("_queue=\"secret\""),
        state: None,
        paging: Paging::default(),
    };
    for query in [Query::Queues(Paging::default()), Query::Items(items)] {
        let seen = alloc::format!(
            "{:?}",
            request_as(&mut world, "worker", ClientRequest::Read(query))
        );
        assert!(!seen.contains("secret"), "{seen}");
    }
    // The grant also holds a counter, which the rule does not name.
    let proof = Proof::of(&grant, token);
    let renewed = request_as(
        &mut world,
        "worker",
        ClientRequest::Renew {
            proof: proof.clone(),
            ttl_ms: None,
        },
    );
    assert!(matches!(
        renewed,
        Reply::Decided {
            answer: Answer::Renewed { .. },
            ..
        }
    ));
    let done = request_as(&mut world, "worker", ClientRequest::Complete { proof });
    assert!(matches!(
        done,
        Reply::Decided {
            answer: Answer::Completed { .. },
            ..
        }
    ));
}
