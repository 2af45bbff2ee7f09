//! Requests and answers about limits and work queues, in both directions.

use super::answers::{expected_message, grant};
use super::views::blockers;
use super::*;
use crate::base::ids::{ItemId, Slot};
use crate::base::time::ClusterTime;
use crate::node::output::{LogPoint, QueryResult, Reply};
use crate::protocol::answer::{Answer, Grant};
use crate::query::{
    ChannelOrder, Group, ItemFailure, ItemQuery, ItemState, ItemView, LimitQuery, LimitView, Order,
    Paging, QueueView, RowPage, Selector,
};
use alloc::boxed::Box;

fn page<T>(rows: Vec<T>) -> RowPage<T> {
    RowPage { rows, more: true }
}

/// Each request, with a reply to it.
#[rustfmt::skip]
fn samples() -> Vec<(&'static str, ClientRequest, Reply)> {
    let (slot, stamp, item) = (Slot::new(99), ClusterTime::from_nanos(1 << 40), ItemId::new(4096));
    let pairs = Key::from_pair_list("name=\"cart\"").unwrap();
    let (queue, channel) = (Key::channel("q", None).unwrap(), Key::channel("q", Some(&pairs)).unwrap());
    let (name, group, data) = (String::from("a/b"), Group::from_text("user, kind=1u8").unwrap(), Bytes::from_static(b"\0\xff"));
    let proof = Proof { key: channel.clone(), fence: Fence::new(17), session: None, token: Token([5; 32]), bound: None };
    let decided = |answer| Reply::Decided { answer, token: None, item: None, slot, unheard: None };
    let selector = Selector::parse("name=any").ok();
    let paging = Paging { selector: selector.clone(), order: Order::parse("-name").unwrap(), after: Some(queue.clone()), limit: 7 };
    let view = ItemView { id: item, channel: channel.clone(), data: data.clone(), state: ItemState::Taken, priority: 1, attempts: 2, attempts_max: 0, age_ms: 3, remaining_ms: None, fence: Some(Fence::new(17)), holder: Bytes::from_static(b"bob"), last_failure: None };
    let failed = ItemView { state: ItemState::Failed, data: Bytes::new(), remaining_ms: Some(4), fence: None, holder: Bytes::new(), ..view.clone() };
    let limit = LimitView { name: name.clone(), group: group.clone(), max: Some(0), period_ms: None, used: 1, waiting: 2, uncounted: Some(3), is_replaced: true, holders: blockers() };
    let unbounded = LimitView { max: None, uncounted: None, is_replaced: false, holders: vec![], ..limit.clone() };
    let depth = QueueView { name: "q".into(), depth: 1, ready: 2, taken: 3, failed: 4, bytes: 5, workers: 6, oldest_ms: Some(7) };
    let take = LockSet::next_item("q", selector.as_ref(), ChannelOrder::Random).unwrap();
    let with_cause = ItemView { last_failure: Some(ItemFailure::new(b"bob", Some(-9), "no disk")), ..failed.clone() };
    let campaign = LockSet::one(Key::from_path("leader").unwrap(), Mode::Exclusive);
    let campaign = Acquire { value: Some(data.clone()), ..Acquire::of(campaign, Lifetime::Static) };
    let taken = Answer::Granted(Grant { parts: LockSet::one(channel.clone(), Mode::Exclusive), ..grant() });
    vec![
        ("set_limit", ClientRequest::SetLimit { name: name.clone(), group: group.clone(), max: Some(0) }, decided(Answer::LimitSet { is_new: true })),
        ("set_no_maximum", ClientRequest::SetLimit { name: name.clone(), group, max: None }, decided(Answer::LimitSet { is_new: false })),
        ("remove_limit", ClientRequest::RemoveLimit { name: name.clone() }, decided(Answer::LimitRemoved { overrides: 2 })),
        ("push", ClientRequest::Push { channel, data, replace: true, delay_ms: 1, priority: 2, attempts: 0, retries_last: true }, decided(Answer::Pushed { item, replaced: true })),
        ("take", ClientRequest::Acquire(Acquire::of(take, Lifetime::Static)), Reply::Decided { answer: taken, token: Some(proof.token), item: Some(Box::new(view.clone())), slot, unheard: None }),
        ("done", ClientRequest::Complete { proof: proof.clone() }, decided(Answer::Completed { item })),
        ("fail", ClientRequest::FailAttempt { proof: proof.clone() }, decided(Answer::AttemptFailed { item, retry_ms: Some(0) })),
        ("fail_last", ClientRequest::FailAttempt { proof: proof.clone() }, decided(Answer::AttemptFailed { item, retry_ms: None })),
        ("retry_item", ClientRequest::RetryItem { queue: queue.clone(), item }, decided(Answer::ItemRetried { item })),
        ("drop_failed_item", ClientRequest::drop_item_in(Some(ItemState::Failed))(queue.clone(), item), decided(Answer::ItemDropped { item })),
        ("drop_item", ClientRequest::DropItem { queue: queue.clone(), item }, decided(Answer::ItemDropped { item })),
        ("limits", ClientRequest::Read(Query::Limits(LimitQuery { name: Some(name), pairs: Some(pairs), paging: paging.clone() })), Reply::Read(LogPoint { slot, stamp }, QueryResult::Limits(Ok(page(vec![limit, unbounded]))))),
        ("all_limits", ClientRequest::Read(Query::Limits(LimitQuery::default())), Reply::Read(LogPoint { slot, stamp }, QueryResult::Limits(Ok(page(vec![]))))),
        ("items", ClientRequest::Read(Query::Items(ItemQuery { queue: queue.clone(), state: Some(ItemState::Failed), paging: paging.clone() })), Reply::Read(LogPoint { slot, stamp }, QueryResult::Items(page(vec![view, failed])))),
        ("queues", ClientRequest::Read(Query::Queues(paging)), Reply::Read(LogPoint { slot, stamp }, QueryResult::Queues(page(vec![depth])))),
        ("fail_with_cause", ClientRequest::fail_attempt(proof, Some(-9), "no disk".into()), decided(Answer::AttemptFailed { item, retry_ms: None })),
        ("items_with_cause", ClientRequest::Read(Query::Items(ItemQuery { queue, state: None, paging: Paging::default() })), Reply::Read(LogPoint { slot, stamp }, QueryResult::Items(page(vec![with_cause])))),
        ("claim_with_value", ClientRequest::Acquire(campaign), Reply::Decided { answer: Answer::Granted(grant()), token: Some(Token([5; 32])), item: None, slot, unheard: None }),
    ]
}

#[test]
fn requests_and_replies_arrive_as_they_were_sent_in_golden_bytes() {
    let golden = include_str!("../../../../../tests/vectors/client_work.txt");
    assert_exchanges(golden, samples());
}

/// Checks that each request and its reply arrive as they were sent, in these bytes.
pub(super) fn assert_exchanges(golden: &str, samples: Vec<(&'static str, ClientRequest, Reply)>) {
    let mut all = Vec::new();
    for (name, body, reply) in samples {
        let (mut server, request) = (server(), requests::bytes_of(&RetryIdentity::Key(ID), &body));
        let (incoming, mut out) = read(&mut server, &request);
        assert_eq!(incoming[0].request.body, body, "{name}");
        assert!(server.write_reply(&config(), incoming[0].number, &reply, &mut out));
        all.extend([(name, request), (name, out.clone().freeze())]);
        let message = expected_message(reply, false);
        assert_eq!(messages(&mut out), [Response { id: ID, message }], "{name}");
    }
    assert_golden(golden, all.into_iter());
}
