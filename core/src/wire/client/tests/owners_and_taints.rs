//! Requests and answers about owners, adoption, taints and rates, in both directions.

use super::answers::grant;
use super::limits_and_queues::assert_exchanges;
use super::requests::tags;
use super::views::{lock, position_view};
use super::*;
use crate::base::ids::{Slot, Version};
use crate::base::time::ClusterTime;
use crate::node::output::{LogPoint, QueryResult, Reply};
use crate::protocol::answer::Answer;
use crate::query::{Group, LimitQuery, LimitView, LockView, PositionView, RowPage, TaintedPrefix};

fn booked_and_frozen_lock() -> LockView {
    let mut view = lock();
    view.holders[0].user = "ann".into();
    view.holders[0].owner = "qa".into();
    view.waiters[0].is_tainted = true;
    view.tainted_prefix = Some(TaintedPrefix {
        prefix: "deploy/".into(),
        taints: tags("freeze"),
    });
    view
}

/// Each request, with a reply to it.
#[rustfmt::skip]
fn samples() -> Vec<(&'static str, ClientRequest, Reply)> {
    let slot = Slot::new(99);
    let stamp = ClusterTime::from_nanos(1 << 40);
    let key = path("deploy/prod");
    let fence = Fence::new(17);
    let proof = Proof { key: key.clone(), fence, session: None, token: Token([5; 32]), bound: None };
    let decided = |answer| Reply::Decided { answer, token: None, item: None, slot, unheard: None };
    let granted = || Reply::Decided { answer: Answer::Granted(grant()), token: Some(Token([6; 32])), item: None, slot, unheard: None };
    let owned = LockSet::one(key.clone(), Mode::Exclusive);
    let find = || ClientRequest::Read(Query::OwnedGrant { key: key.clone(), owner: "qa".into() });
    let group = Group::from_text("customer").unwrap();
    let rate = LimitView { name: "calls".into(), group: group.clone(), max: Some(9), period_ms: Some(60_000), used: 1, waiting: 0, uncounted: None, is_replaced: false, holders: vec![] };
    let place = PositionView { taints: tags("freeze"), ..position_view() };
    vec![
        ("owned", ClientRequest::Acquire(Acquire { owner: Some("qa".into()), ..Acquire::of(owned, Lifetime::Static) }), granted()),
        ("find_owned", find(), Reply::Read(LogPoint { slot, ..LogPoint::default() }, QueryResult::OwnedGrant(Some(proof.clone())))),
        ("find_none", find(), Reply::Read(LogPoint { slot, ..LogPoint::default() }, QueryResult::OwnedGrant(None))),
        ("adopt", ClientRequest::Adopt { proof: proof.clone() }, granted()),
        ("at_least", ClientRequest::ReleaseAtLeast { proof, at_least_ms: 5000 }, decided(Answer::Released { fence, already: false, entered: 0 })),
        ("taint_prefix", ClientRequest::TaintPrefix { prefix: Key::for_path_prefix("deploy/").unwrap(), taints: tags("freeze") }, decided(Answer::Written { version: Version::new(7) })),
        ("set_rate", ClientRequest::SetRateLimit { name: "calls".into(), group, max: Some(9), period_ms: 60_000 }, decided(Answer::LimitSet { is_new: true })),
        ("rates", ClientRequest::Read(Query::Limits(LimitQuery::default())), Reply::Read(LogPoint { slot, stamp }, QueryResult::Limits(Ok(RowPage { rows: vec![rate], more: false })))),
        ("frozen", ClientRequest::Read(Query::Inspect { key }), Reply::Read(LogPoint { slot, stamp }, QueryResult::Lock(booked_and_frozen_lock()))),
        ("held_back", ClientRequest::Read(Query::Position { ticket: place.ticket }), Reply::Read(LogPoint { slot, stamp }, QueryResult::Position(Some(place)))),
    ]
}

#[test]
fn requests_and_replies_arrive_as_they_were_sent_in_golden_bytes() {
    let golden = include_str!("../../../../../tests/vectors/client_level_4.txt");
    assert_exchanges(golden, samples());
}
