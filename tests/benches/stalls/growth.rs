//! The processor time of a request, at two servers whose states differ a hundredfold.

use super::cluster::Cluster;
use super::connection::Connection;
use super::populate::{self, LIMITED, TAINTED, UNSELECTED};
use super::requests::{
    LONG_LEASE, claim_permit, key, list_items, list_locks, proof_of, push, selector, take,
};
use super::{Options, Print, verdict};
use bytes::Bytes;
use std::time::{Duration, Instant};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::query::Paging;
use tenure_core::wire::client::ServerMessage;

const RATIO_MAX: f64 = 2.0;
const PAGE_ROWS_MAX: u32 = 100;
/// The most requests of one turn.
const REPEATS_MAX: u32 = 200;

/// One server, and a connection to it.
struct Subject {
    cluster: Cluster,
    connection: Connection,
}

impl Subject {
    /// `size` locks, `size` queues of one item, and three queues of `size` channels, of which workers
    /// get only the last.
    fn filled(size: u32, options: &Options) -> Self {
        let cluster = Cluster::start(1, options.pin);
        populate::fill_locks(&cluster, size);
        populate::fill_queues(&cluster, size - 1);
        populate::fill(&cluster, size, |n| {
            push(key(&format!("{{_queue=\"q{n}\"}}")), Bytes::new())
        });
        let mut connection = cluster.leader().connect();
        for queue in [LIMITED, TAINTED, UNSELECTED] {
            let channel = populate::channel(queue, "b", size);
            connection.call(&push(channel, Bytes::new()));
        }
        Self {
            cluster,
            connection,
        }
    }

    /// The server's processor microseconds for one request. It is repeated for the given time.
    fn cost_us(&mut self, request: &impl Fn(&mut Connection), time: Duration) -> f64 {
        let server = &self.cluster.servers()[0];
        let (before, until) = (server.processor_time(), Instant::now() + time);
        let mut repeats = 0;
        while repeats == 0 || (repeats < REPEATS_MAX && Instant::now() < until) {
            request(&mut self.connection);
            repeats += 1;
        }
        let used = server.processor_time().saturating_sub(before);
        used.as_secs_f64() * 1e6 / f64::from(repeats)
    }
}

pub(super) fn run(options: &Options, print: Print<'_>) {
    let sizes = [(options.many() / 100).max(10), options.many()];
    let mut subjects = sizes.map(|size| Subject::filled(size, options));
    let rows = (sizes[0] / 10).min(PAGE_ROWS_MAX) as usize;
    print(format!(
        "Growth: a server's processor time in microseconds, with pages of {rows} rows"
    ));
    print(format!(
        "{:<36}{:>9}{:>9}{:>12}{:>7}  goal",
        "request", sizes[0], sizes[1], "first time", "ratio"
    ));
    for (name, queue, selector) in [
        ("take past a full limit", LIMITED, None),
        ("take past taints", TAINTED, None),
        (
            "take past a selector",
            UNSELECTED,
            selector("tenant = \"b\""),
        ),
    ] {
        let take = take(queue, selector.as_ref(), Duration::ZERO);
        print(compare(name, &mut subjects, options, &cycle(&take)));
    }
    let paging = || Paging {
        limit: rows,
        ..Paging::default()
    };
    let by_prefix = list_locks(rows, |it| it.prefix = key("{app=5u8}").bytes().clone());
    for (name, request, rows) in [
        ("page of locks by prefix", by_prefix, rows),
        ("page of items", list_items(TAINTED, paging()), rows),
        ("page of an empty queue", list_items("empty", paging()), 0),
        (
            "page of queues",
            ClientRequest::Read(Query::Queues(paging())),
            rows,
        ),
    ] {
        let page =
            |connection: &mut Connection| assert_eq!(rows_of(connection.call(&request)), rows);
        print(compare(name, &mut subjects, options, &page));
    }
    let _workers = subjects
        .each_ref()
        .map(|it| populate::idle_workers(&it.cluster));
    let unrelated = claim_permit("tenant=\"c\"", LONG_LEASE);
    let name = "unrelated release, idle workers";
    print(compare(name, &mut subjects, options, &cycle(&unrelated)));
}

/// The row of a request. The servers take turns, and the median of each counts.
fn compare(
    name: &str,
    subjects: &mut [Subject; 2],
    options: &Options,
    request: &impl Fn(&mut Connection),
) -> String {
    let [_, first] = subjects
        .each_mut()
        .map(|it| it.cost_us(request, Duration::ZERO));
    let mut costs = [Vec::new(), Vec::new()];
    for _ in 0..options.turns {
        for (subject, costs) in subjects.iter_mut().zip(&mut costs) {
            costs.push(subject.cost_us(request, options.load_time()));
        }
    }
    let [small, large] = costs.map(|mut costs| {
        costs.sort_by(f64::total_cmp);
        costs[costs.len() / 2]
    });
    let ratio = large / small;
    let verdict = verdict(ratio, RATIO_MAX);
    format!("{name:<36}{small:>9.0}{large:>9.0}{first:>12.0}{ratio:>7.1}  {verdict}")
}

/// A claim that is granted, and its release.
fn cycle(claim: &ClientRequest) -> impl Fn(&mut Connection) {
    move |connection| {
        let proof = proof_of(connection.call(claim)).expect("the claim is granted");
        connection.call(&ClientRequest::release(proof));
    }
}

fn rows_of(message: ServerMessage) -> usize {
    match message {
        ServerMessage::Locks(_, page) => page.locks.len(),
        ServerMessage::Items(_, page) => page.rows.len(),
        ServerMessage::Queues(_, page) => page.rows.len(),
        other => panic!("no page: {other:?}"),
    }
}
