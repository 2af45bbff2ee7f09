//! Queries share the budget of a round, and an exhausted budget delays an answer without changing it.

use super::history::live_grants;
use super::*;
use crate::base::ids::{RequestSeq, SessionId, TicketId};
use crate::base::limits::WATCH_PAUSE;
use crate::base::test_case_counts::is_full_size;
use crate::node::input::{Verify, Watch, WatchTarget};
use crate::node::output::QueryResult;
use crate::protocol::command::{Command, Operation, Validity};
use crate::protocol::key::encode_path_prefix;
use crate::query::{
    EventId, EventQuery, Group, ItemQuery, LimitQuery, Listing, LockSearch, Order, Paging, Scope,
    Selector, SessionQuery, TicketQuery,
};
use alloc::{format, vec};

const TINY: usize = 64;
/// The most work of a round in each lane: two budgets, and the largest answer of these tests.
const ROUND_MAX: [usize; 3] = [2 * TINY + 1_024, 2 * TINY + 256, 2 * TINY + 256];

/// The records of each kind. A search of all takes many times the tiny budget.
fn row_count() -> usize {
    if is_full_size() { 5_000 } else { 400 }
}

/// A single server with many records of each kind.
struct LargeServer {
    world: World,
    session: SessionId,
    ticket: TicketId,
}

fn key(text: &str) -> Key {
    Key::from_text(text).unwrap()
}

fn claim(name: &str, life: Lifetime, wait_ms: u64) -> Acquire {
    let parts = LockSet::one(key(name), Mode::Exclusive);
    Acquire {
        wait_ms,
        ..Acquire::of(parts, life)
    }
}

fn open_session(identifier: String) -> ClientRequest {
    ClientRequest::OpenSession {
        ttl_ms: 3_600_000,
        identifier: identifier.into(),
        threads: true,
        grace_ms: None,
    }
}

fn push(queue: &str, n: usize) -> ClientRequest {
    ClientRequest::Push {
        channel: key(&format!("{{_queue=\"{queue}\", n={n}u32}}")),
        data: Bytes::new(),
        replace: false,
        delay_ms: 0,
        priority: 0,
        attempts: 0,
        retries_last: false,
    }
}

fn set_limit(name: String, group: &str) -> ClientRequest {
    let (group, max) = (Group::from_text(group).unwrap(), Some(1));
    ClientRequest::SetLimit { name, group, max }
}

impl LargeServer {
    fn new(rows: usize) -> Self {
        let mut world = World::new(1).with_history();
        let tag = world.submit(1, RetryIdentity::None, open_session("owner".into()));
        let Answer::SessionOpened { session, .. } = *world.answer(tag) else {
            panic!("no session");
        };
        let lease = Lifetime::Lease { ttl_ms: 3_600_000 };
        world.submit(1, RetryIdentity::None, set_limit("per-repo".into(), "repo"));
        world.submit(
            1,
            RetryIdentity::None,
            ClientRequest::Acquire(claim("busy", lease, 0)),
        );
        let waits = ClientRequest::Acquire(claim("busy", lease, 3_600_000));
        let tag = world.submit(1, RetryIdentity::None, waits.clone());
        let Answer::Queued { ticket, .. } = *world.answer(tag) else {
            panic!("no ticket");
        };
        for n in 0..rows {
            let client = RetryIdentity::Session {
                id: session,
                seq: RequestSeq::new(n as u64 + 1),
                done_through: RequestSeq::new(n as u64),
            };
            let held = ClientRequest::Acquire(claim(&format!("held/{n}"), Lifetime::Session, 0));
            let limited = key(&format!("{{_limits=1u32, repo={n}u32}}"));
            let others = [
                ClientRequest::Acquire(claim(&format!("{{n={n}u32}}"), lease, 0)),
                ClientRequest::Acquire(Acquire::of(LockSet::one(limited, Mode::Shared), lease)),
                open_session(format!("host-{n}")),
                waits.clone(),
                push("jobs", n),
                push(&format!("q{n}"), n),
                set_limit(format!("l{}", n / 2), &format!("n={}u32", n / 2 + rows)),
            ];
            for request in others {
                let (_, input) = world.request(RetryIdentity::None, request);
                world.gathered.push_back(input);
            }
            world.submit(1, client, held);
            world.replies.clear();
        }
        let machine = world.nodes[&1].view().machine;
        assert_eq!(machine.locks_len(), 4 * rows + 1);
        assert_eq!(machine.items_len(), 2 * rows);
        assert_eq!(machine.limits_len(), rows / 2 + 1);
        world.audit();
        Self {
            world,
            session,
            ticket,
        }
    }

    fn node(&mut self) -> &mut Node {
        self.world.nodes.get_mut(&1).unwrap()
    }

    fn with_budget(mut self, work: usize) -> Self {
        self.node().limits.queues.read_work = work;
        self
    }

    /// A request from a connection.
    fn request(&mut self, conn: u64, body: ClientRequest) -> (Tag, Input) {
        let (tag, Input::Request { request, .. }) = self.world.request(RetryIdentity::None, body)
        else {
            panic!("it is a request");
        };
        let tag = Tag { conn, ..tag };
        (tag, Input::Request { tag, request })
    }

    /// One round, with its replies and its work in each lane.
    fn round(&mut self, inputs: Vec<Input>) -> (Vec<(Tag, Reply)>, [usize; 3]) {
        if let Some(at) = self.node().reads.wake_at().filter(|_| inputs.is_empty()) {
            self.world.now = self.world.now.max(at);
        }
        let (now, mut out) = (self.world.now, Vec::new());
        let node = self.node();
        let before = node.read_work_by_lane();
        for input in inputs.into_iter().chain([Input::Tick, Input::Flush]) {
            node.step(now, input, &mut out);
        }
        let work = core::array::from_fn(|lane| node.read_work_by_lane()[lane] - before[lane]);
        let mut replies = Vec::new();
        for output in out {
            match output {
                Output::Reply { tag, reply } => replies.push((tag, reply)),
                // The leader's entries with the time must be decided.
                Output::Append { number, .. } => {
                    self.world.step(1, Input::Durable { through: number });
                }
                _ => {}
            }
        }
        (replies, work)
    }

    /// The first `expected` answers to copies of a request that come at once, and the work of each
    /// round. Then the client disconnects.
    fn answers(
        &mut self,
        request: &ClientRequest,
        copies: usize,
        expected: usize,
    ) -> (Vec<Reply>, Vec<[usize; 3]>) {
        let requests = (0..copies).map(|_| self.request(2, request.clone()));
        let (tags, mut inputs): (Vec<Tag>, Vec<Input>) = requests.unzip();
        let (mut replies, mut rounds) = (Vec::new(), Vec::new());
        while replies.len() < expected {
            assert!(rounds.is_empty() || self.node().reads.wake_at().is_some());
            let (more, work) = self.round(core::mem::take(&mut inputs));
            replies.extend(more.into_iter().map(|(_, reply)| reply));
            rounds.push(work);
        }
        self.round(tags.into_iter().map(caller_gone).collect());
        assert_eq!(self.node().reads.backlog_len(), 0);
        (replies, rounds)
    }

    /// How many rounds a request takes.
    fn rounds_for(&mut self, conn: u64, request: ClientRequest) -> usize {
        let (tag, input) = self.request(conn, request);
        let mut inputs = vec![input];
        let mut rounds = core::iter::repeat_with(|| self.round(core::mem::take(&mut inputs)).0);
        1 + rounds
            .position(|replies| replies.iter().any(|(to, _)| *to == tag))
            .unwrap()
    }

    /// The query after this one, and whether it must visit all records of a kind. The last has none.
    fn next_query(&mut self, query: &Query) -> Option<(Query, bool)> {
        let (limit, selector) = (3, Selector::parse("n = 7u32 or n = 9u32").ok());
        let paging = |order| Paging {
            order: Order::parse(order).unwrap(),
            limit,
            ..Paging::default()
        };
        let (key, session, ticket) = (key("{n=7u32}"), self.session, self.ticket);
        #[rustfmt::skip]
        let next = match query {
            Query::Config => (Query::Inspect { key }, false),
            Query::Inspect { .. } => (Query::Verify(Verify { key, fence: Fence::new(1), token: None, bound: None, session: None }), false),
            Query::Verify(_) => (Query::OwnedGrant { key, owner: "ann".into() }, false),
            Query::OwnedGrant { .. } => (Query::Holder { fence: Fence::new(1) }, false),
            Query::Holder { .. } => (Query::Pool(Box::new(crate::query::PoolSearch { selector, ..Default::default() })), true),
            Query::Pool(_) => (Query::Position { ticket }, false),
            Query::Position { .. } => (Query::BarePosition { ticket }, false),
            Query::BarePosition { .. } => (Query::WaiterNames { key }, false),
            Query::WaiterNames { .. } => (Query::RequestState(RetryIdentity::None), false),
            Query::RequestState(_) => (self.explain_claim(), false),
            Query::Explain(_) => (sorted_list(), true),
            Query::List(_) => (Query::Search(Box::new(LockSearch::new(Listing { selector: Selector::parse("n = any").ok(), ..Listing::default() }, "n=7u32"))), true),
            Query::Search(_) => (Query::Events(EventQuery { of: Scope::Locks { prefix: Bytes::new(), selector }, after: None, limit }), true),
            Query::Events(_) => (live_grants(Scope::Locks { prefix: Bytes::new(), selector }, limit), true),
            Query::History(_) => (Query::Sessions(SessionQuery { prefix: "host-199".into(), limit, ..SessionQuery::default() }), true),
            Query::Sessions(_) => (Query::SessionContents { session, after: Fence::new(1 << 60) }, true),
            Query::SessionContents { .. } => (Query::Waiting(TicketQuery { selector, limit, ..TicketQuery::default() }), true),
            Query::Waiting(_) => (Query::Limits(LimitQuery { name: Some("per-repo".into()), pairs: None, paging: paging("") }), true),
            Query::Limits(_) => (Query::Items(ItemQuery { queue: Key::channel("jobs", None).unwrap(), state: None, paging: paging("-n") }), true),
            Query::Items(_) => (Query::Queues(paging("-_queue")), true),
            Query::Queues(_) | Query::Snapshot | Query::PausedZones => return None,
        };
        Some(next)
    }

    fn explain_claim(&mut self) -> Query {
        Query::Explain(Box::new(Command {
            zone: ZoneId::default(),
            principal: Bytes::new(),
            client: RetryIdentity::None,
            command_id: self.node().pending.last_command_id(),
            validity: Validity::ALWAYS,
            operation: Operation::Acquire(claim("busy", Lifetime::Static, 0)),
        }))
    }
}

fn sorted_list() -> Query {
    Query::List(Listing {
        order: Order::parse("-n").unwrap(),
        limit: 3,
        ..Listing::default()
    })
}

fn inspect() -> ClientRequest {
    ClientRequest::Stale(Query::Inspect { key: key("busy") })
}

/// An answer as text, without the times and slots that move while it waits.
fn text_without_times(reply: &Reply) -> String {
    let text = format!("{reply:?}");
    let is_timeless = |field: &&str| {
        !["_ms:", "stamp:", "slot:", "time:"]
            .iter()
            .any(|it| field.contains(it))
    };
    text.split_inclusive([',', '{'])
        .filter(is_timeless)
        .collect()
}

#[test]
fn each_query_keeps_to_the_budget_of_a_round_and_gets_the_same_answer() {
    let mut large = LargeServer::new(row_count());
    let mut next = Some((Query::Config, false));
    while let Some((query, is_scan)) = next {
        large = large.with_budget(usize::MAX);
        let (expected, rounds) = large.answers(&ClientRequest::Stale(query.clone()), 1, 1);
        assert!(!matches!(expected[0], Reply::Failed(_)), "{expected:?}");
        assert_eq!(rounds.len(), 1, "{query:?}");
        large = large.with_budget(TINY);
        for (is_stale, copies) in [(true, 1), (false, 1), (true, 1_000), (false, 1_000)] {
            let reply_count = if is_scan { copies.min(3) } else { copies };
            let (replies, rounds) =
                large.answers(&query.clone().into_request(is_stale), copies, reply_count);
            for work in &rounds {
                let is_within = work.iter().zip(ROUND_MAX).all(|(work, most)| *work <= most);
                assert!(is_within, "{work:?} in a round, for {query:?}");
            }
            // Work that is not counted would make the rounds too few.
            let least = reply_count * if is_scan { row_count() / TINY } else { 1 } / 2;
            assert!(rounds.len() >= least, "{} rounds: {query:?}", rounds.len());
            for reply in [&replies[0], &replies[reply_count - 1]] {
                assert_eq!(text_without_times(reply), text_without_times(&expected[0]));
            }
            assert!(replies.iter().all(|it| !matches!(it, Reply::Failed(_))));
        }
        next = large.next_query(&query);
    }
    // A few of these wait for a snapshot, which has slices of its own. The others are refused.
    let (_, rounds) = large.answers(
        &ClientRequest::Read(Query::Snapshot),
        1_000,
        1_000 - limits::BACKUPS_MAX,
    );
    assert!(rounds.as_flattened().iter().all(|work| *work <= 2 * TINY));
}

#[test]
fn a_page_costs_no_more_in_a_larger_state() {
    let limit = 100;
    let paging = Paging {
        limit,
        ..Paging::default()
    };
    let items = |queue| {
        let (queue, paging) = (Key::channel(queue, None).unwrap(), paging.clone());
        let state = None;
        Query::Items(ItemQuery {
            queue,
            state,
            paging,
        })
    };
    #[rustfmt::skip]
    let queries = [
        Query::List(Listing { prefix: encode_path_prefix("held/"), after: Some(key("held/1")), limit, ..Listing::default() }),
        Query::List(Listing { prefix: encode_path_prefix("none/"), limit, ..Listing::default() }),
        Query::Sessions(SessionQuery { limit, ..SessionQuery::default() }),
        Query::Waiting(TicketQuery { limit, ..TicketQuery::default() }),
        Query::Limits(LimitQuery { name: None, pairs: None, paging: paging.clone() }),
        Query::Queues(paging.clone()),
        items("jobs"),
        items("empty"),
    ];
    let costs = |rows| {
        let mut large = LargeServer::new(rows);
        queries.clone().map(|query| {
            let (_, rounds) = large.answers(&ClientRequest::Stale(query), 1, 1);
            rounds.as_flattened().iter().sum::<usize>()
        })
    };
    let small = costs(if is_full_size() { 1_000 } else { 300 });
    let large = costs(if is_full_size() { 100_000 } else { 3_000 });
    let is_flat = small
        .iter()
        .zip(large)
        .all(|(small, large)| large <= 2 * small);
    assert!(is_flat, "{small:?} grew to {large:?}");
}

#[test]
fn scans_delay_neither_one_lock_nor_a_plain_page_nor_another_connection() {
    let mut large = LargeServer::new(row_count()).with_budget(4 * TINY);
    let alone = large.rounds_for(3, ClientRequest::Stale(sorted_list()));
    let scans = (0..1_000).map(|_| large.request(2, ClientRequest::Stale(sorted_list())).1);
    let scans = scans.collect();
    large.round(scans);
    let mut rounds_for = |conn, request| large.rounds_for(conn, request);
    let plain = Query::List(Listing {
        prefix: encode_path_prefix("held/"),
        ..Listing::default()
    });
    assert_eq!(rounds_for(2, inspect()), 1);
    assert_eq!(
        rounds_for(2, ClientRequest::Read(Query::Inspect { key: key("a") })),
        1
    );
    assert!(rounds_for(3, ClientRequest::Stale(plain)) <= 2);
    // It waits for one scan of the other connection, not for all.
    assert!(rounds_for(3, ClientRequest::Stale(sorted_list())) <= 2 * alone + 2);
}

#[test]
fn a_congested_connection_gets_no_answers_and_takes_no_room_from_others() {
    let mut large = LargeServer::new(2);
    large.node().limits.queues.reads = 10;
    let congestion = |conn, is_congested| Input::Congestion { conn, is_congested };
    let mut inputs = vec![congestion(2, true), congestion(3, true)];
    inputs.extend((0..10).map(|_| large.request(2, inspect()).1));
    assert_eq!(large.round(inputs).0, []);
    assert_eq!(large.node().reads.wake_at(), None);
    let [(_, waits), (free, other)] = [3, 4].map(|conn| large.request(conn, inspect()));
    let (replies, _) = large.round(vec![waits, other]);
    assert!(matches!(replies[..], [
        (Tag { conn: 2, .. }, Reply::Failed(Failure::Busy)),
        (tag, Reply::Read(_, QueryResult::Lock(_))),
    ] if tag == free));
    large.round(vec![congestion(2, false)]);
    assert_eq!(large.round(Vec::new()).0.len(), 9);
}

#[test]
fn a_watch_searches_past_events_in_slices_and_then_waits() {
    let mut large = LargeServer::new(row_count()).with_budget(TINY);
    let target = WatchTarget::Locks(EventQuery {
        of: Scope::Lock(key("later")),
        after: Some(EventId::default()),
        limit: 9,
    });
    let wait_ms = 50_000;
    let (tag, input) = large.request(
        2,
        ClientRequest::Watch(Watch {
            what: target,
            wait_ms,
        }),
    );
    assert_eq!(large.round(vec![input]).0, []);
    assert_eq!(large.node().reads.backlog_len(), 1);
    while large.node().reads.backlog_len() > 0 {
        assert_eq!(large.round(Vec::new()).0, []);
    }
    large
        .world
        .submit(1, RetryIdentity::None, acquire("later", 0));
    let reply = large.world.reply(tag);
    assert!(
        matches!(reply, Some(Reply::Read(_, QueryResult::Events(page))) if page.transitions.len() == 1)
    );
}

#[test]
fn the_work_of_a_node_includes_a_loop_that_counts_nothing_itself() {
    let mut large = LargeServer::new(100);
    let node = large.node();
    let (before, digest) = (node.total_work(), node.machine.digest());
    assert_eq!(
        node.machine.tickets_with_caller_at(NodeId::new(1)).len(),
        101
    );
    assert!(node.total_work() - before >= 101);
    assert_eq!(node.machine.digest(), digest);
}

#[test]
fn a_watcher_of_a_congested_connection_gets_its_event_later() {
    let mut large = LargeServer::new(2);
    let target = WatchTarget::Locks(EventQuery {
        of: Scope::Lock(key("later")),
        after: None,
        limit: 9,
    });
    let congestion = |is_congested| Input::Congestion {
        conn: 2,
        is_congested,
    };
    let watch = |wait_ms| {
        let target = target.clone();
        ClientRequest::Watch(Watch {
            what: target,
            wait_ms,
        })
    };
    let [(short, first), (long, second)] = [5, 50_000].map(|ms| large.request(2, watch(ms)));
    large.round(vec![first, second, congestion(true)]);
    let before = EventId::end_of(large.node().machine.applied());
    large
        .world
        .submit(1, RetryIdentity::None, acquire("later", 0));
    large.world.run(MS * 10);
    assert_eq!(large.world.reply(long), None);
    // The end of a wait does not skip the event.
    let ended = large.world.reply(short);
    assert!(
        matches!(ended, Some(Reply::Read(_, QueryResult::Events(page))) if page.upto == before)
    );
    large.world.step(1, congestion(false));
    large.world.run(MS);
    let reply = large.world.reply(long);
    assert!(
        matches!(reply, Some(Reply::Read(_, QueryResult::Events(page))) if page.transitions.len() == 1)
    );
}

#[test]
fn users_of_one_connection_take_turns() {
    let mut large = LargeServer::new(2).with_budget(TINY);
    let flood = (0..100).map(|_| large.request(2, inspect()).1).collect();
    large.round(flood);
    large.world.principal = Principal::Root;
    assert!(large.rounds_for(2, inspect()) <= 2);
}

/// Otherwise the oldest watchers of a busy zone would take all turns.
#[test]
fn the_search_of_a_watcher_does_not_overtake_a_query_that_waits() {
    let mut large = LargeServer::new(2);
    let target = WatchTarget::Locks(EventQuery {
        of: Scope::Lock(key("later")),
        after: None,
        limit: 9,
    });
    let congestion = |is_congested| Input::Congestion {
        conn: 2,
        is_congested,
    };
    let wait_ms = 50_000;
    let (watcher, watch) = large.request(
        2,
        ClientRequest::Watch(Watch {
            what: target,
            wait_ms,
        }),
    );
    let (reader, read) = large.request(2, inspect());
    large.round(vec![watch, congestion(true), read]);
    large
        .world
        .submit(1, RetryIdentity::None, acquire("later", 0));
    large.round(vec![congestion(false)]);
    let (replies, _) = large.round(Vec::new());
    let order: Vec<Tag> = replies.into_iter().map(|(tag, _)| tag).collect();
    assert_eq!(order, [reader, watcher]);
}

#[test]
fn searches_of_the_whole_history_for_one_lock_delay_no_plain_read() {
    let mut large = LargeServer::new(row_count()).with_budget(TINY);
    let search = ClientRequest::Stale(Query::Events(EventQuery {
        of: Scope::Lock(key("unused")),
        after: None,
        limit: 9,
    }));
    let flood = (0..100).map(|_| large.request(2, search.clone()).1);
    let flood = flood.collect();
    large.round(flood);
    assert_eq!(large.rounds_for(2, inspect()), 1);
}

#[test]
fn a_flood_of_new_watchers_does_not_starve_a_watcher_of_many_locks() {
    let watch = |of| {
        let (after, limit, wait_ms) = (None, 9, 50_000);
        let target = WatchTarget::Locks(EventQuery { of, after, limit });
        ClientRequest::Watch(Watch {
            what: target,
            wait_ms,
        })
    };
    let mut large = LargeServer::new(2).with_budget(TINY);
    let (prefix, selector) = (encode_path_prefix("later"), None);
    let (tag, input) = large.request(2, watch(Scope::Locks { prefix, selector }));
    large.round(vec![input]);
    large
        .world
        .submit(1, RetryIdentity::None, acquire("later", 0));
    assert_eq!(large.world.reply(tag), None);
    large.world.now = large.world.now.plus(WATCH_PAUSE);
    // A round has time to check one watcher.
    let is_answered = (0..4).any(|_| {
        let flood = [3, 4].map(|conn| large.request(conn, watch(Scope::Lock(key("a")))).1);
        let (replies, _) = large.round(flood.into());
        replies.iter().any(|(to, _)| *to == tag)
    });
    assert!(is_answered);
}

#[test]
fn a_long_search_rests_between_slices_while_other_lanes_answer() {
    let mut large = LargeServer::new(row_count()).with_budget(TINY);
    let (_, search) = large.request(2, ClientRequest::Stale(sorted_list()));
    large.round(vec![search]);
    for _ in 0..3 {
        let began = large.world.now;
        let (tag, read) = large.request(3, inspect());
        let (replies, [_, _, scanned]) = large.round(vec![read]);
        assert_eq!((replies[0].0, scanned), (tag, 0));
        let (_, [_, _, scanned]) = large.round(Vec::new());
        assert!(scanned > 0);
        assert_eq!(large.world.now.since(began), limits::READ_PAUSE);
    }
}
