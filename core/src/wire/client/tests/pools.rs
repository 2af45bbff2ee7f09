//! Requests and answers about pools, and labels and taints by name, in both directions.

use super::answers::grant;
use super::limits_and_queues::assert_exchanges;
use super::requests::tags;
use super::views::lock;
use super::*;
use crate::base::ids::{Slot, TicketId, Version};
use crate::base::time::ClusterTime;
use crate::node::output::{LogPoint, QueryResult, Reply};
use crate::protocol::answer::Answer;
use crate::protocol::pool::Pool;
use crate::protocol::tag_edit::TagEdit;
use crate::query::{Claimant, DetailedEventPage, EventQuery, Page, PoolSearch, Scope, Selector};
use alloc::boxed::Box;

/// Each request, with a reply to it.
#[rustfmt::skip]
fn samples() -> Vec<(&'static str, ClientRequest, Reply)> {
    let slot = Slot::new(99);
    let ticket = TicketId::new(12);
    let decided = |answer, token| Reply::Decided { answer, token, item: None, slot, unheard: None };
    let granted = || decided(Answer::Granted(grant()), Some(Token([6; 32])));
    let edited = || decided(Answer::TagsEdited { version: Version::new(7), old: tags("a"), new: tags("b") }, None);
    let page = || Reply::Read(LogPoint { slot, stamp: ClusterTime::from_nanos(1 << 40) }, QueryResult::Locks(Page { locks: vec![lock()], more: false }));
    let pool = LockSet::alike(["a", "b", "c"].map(path), Mode::Exclusive).unwrap();
    let claim = |owner| ClientRequest::Acquire(Acquire { any: Some(1), wait_ms: 9, count: Some(2), owner, ..Acquire::of(pool.clone(), Lifetime::Static) });
    let search = PoolSearch { labels: Selector::parse("kind=android").ok(), tolerates: tags("slow"), prefers_first: true, ..PoolSearch::default() };
    let history = EventQuery { of: Scope::Lock(path("a")), after: None, limit: 1 };
    let mut events = events::event_page();
    events.transitions.truncate(1);
    let events = DetailedEventPage::new(events, vec![Claimant { user: "ann".into(), owner: "qa".into() }]);
    vec![
        ("count", claim(None), granted()),
        ("count_owned", claim(Some("qa".into())), granted()),
        ("label", ClientRequest::EditTags { edit: TagEdit::labels(path("a"), tags("b")).removing(&["a"]).unwrap() }, edited()),
        ("freeze", ClientRequest::EditTags { edit: TagEdit::taints(Key::for_path_prefix("deploy/").unwrap(), tags("b")) }, edited()),
        ("pool", ClientRequest::Read(Query::Pool(search.into())), page()),
        ("skip", ClientRequest::SkipWait { ticket, newer: Fence::new(17) }, decided(Answer::Cancelled { ticket }, None)),
        ("holder", ClientRequest::Read(Query::Holder { fence: Fence::new(17) }), page()),
        ("claimant", ClientRequest::Read(Query::Events(history)), Reply::Read(LogPoint { slot, stamp: ClusterTime::from_nanos(1 << 40) }, QueryResult::Events(events))),
    ]
}

#[test]
fn requests_and_replies_arrive_as_they_were_sent_in_golden_bytes() {
    let golden = include_str!("../../../../../tests/vectors/client_level_5.txt");
    assert_exchanges(golden, samples());
}

#[test]
#[rustfmt::skip]
fn pools_and_bookings_arrive_as_they_were_sent_in_golden_bytes() {
    let ticket = TicketId::new(4096);
    let decided = |answer, token| Reply::Decided { answer, token, item: None, slot: Slot::new(99), unheard: None };
    let pool = || Pool::with_labels(Selector::parse("kind=android").unwrap()).map(Box::new);
    let named = Acquire { wait_ms: 9, owner: Some("qa".into()), ..Acquire::of(LockSet::one(path("a"), Mode::Exclusive), Lifetime::Lease { ttl_ms: 5000 }) };
    let pooled = Acquire { any: Some(0), pool: pool(), ..named.clone() };
    let permits = LockSet::one(Key::from_pair_list("repo=web").unwrap().limited(1).unwrap(), Mode::Shared);
    let limited = Acquire { parts: permits, required_limits: Some("a,b".into()), ..named.clone() };
    let queued = || decided(Answer::BookingQueued { ticket, position: 2 }, None);
    let cancelled = || decided(Answer::Cancelled { ticket }, None);
    assert_exchanges(include_str!("../../../../../tests/vectors/client_level_6.txt"), vec![
        ("pool", ClientRequest::Acquire(pooled.clone()), decided(Answer::Queued { ticket, position: 2 }, None)),
        ("booking", ClientRequest::Acquire(Acquire { detached: true, ..named }), queued()),
        ("pool_booking", ClientRequest::Acquire(Acquire { detached: true, ..pooled }), queued()),
        ("cancel", ClientRequest::CancelBooking { owner: "qa".into(), key: Some(path("a")), pool: None }, cancelled()),
        ("cancel_pool", ClientRequest::CancelBooking { owner: "qa".into(), key: None, pool: pool() }, cancelled()),
        ("required_limit", ClientRequest::Acquire(limited), decided(Answer::Queued { ticket, position: 2 }, None)),
    ]);
}
