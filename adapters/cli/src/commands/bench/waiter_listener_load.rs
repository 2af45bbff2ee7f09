//! `tenure bench --waiters N --listeners M`: measures how clients are affected by many clients that
//! wait for a lock, and by many that follow its events, all over HTTP at one server. Also measures
//! how much memory each of them takes at the server.

use super::http_client::HttpConnection;
use super::local_cluster::{LocalCluster, TIMEOUT};
use super::paired_runs::Comparison;
use super::{
    BenchArgs, BenchServers as _, ClientProtocol, measure_own_servers, no_service_error,
    progress_label,
};
use crate::output::exit::Exit;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_rt::{clock, open_file_limit};

const SIDES: [&str; 2] = ["alone", "beside the crowd"];
/// The lock for which the crowd waits.
const LOCK: &str = "crowd/one";
/// How often the bench checks whether all of them wait.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The files and connections that the bench needs besides those of its clients and the crowd.
const OWN_DESCRIPTORS: usize = 64;

pub(super) async fn measure(bench: &BenchArgs) -> Result<Comparison, Exit> {
    let waiters = bench.waiters;
    let listeners = bench.listeners;
    let needed = waiters + listeners + bench.clients as usize + OWN_DESCRIPTORS;
    let allowed = open_file_limit::raise();
    if allowed < needed {
        let message = format!(
            "this needs {needed} open files and connections, and the limit is {allowed}: raise `ulimit -n`"
        );
        return Err(Exit::config(message));
    }
    let own = LocalCluster::start(bench).await?;
    let at = own.endpoints(ClientProtocol::Http)[0];
    let mut holder = HttpConnection::connect(at)
        .await
        .map_err(no_service_error)?;
    let take = event_stream_request("POST", &format!("/v1/locks/{LOCK}?ttl=none"), at);
    holder.call(&[&take]).await.map_err(no_service_error)?;
    let mut rounds = Vec::new();
    let mut first = None;
    for round in 1..=bench.rounds {
        let turns = SIDES.map(|side| progress_label(bench, round, side));
        let alone =
            measure_own_servers(bench, ClientProtocol::from_args(bench), &own, &turns[0]).await?;
        let before = own.resource_usage()?.rss_bytes;
        let wait = |number| format!("/v1/locks/{LOCK}?holder=waiter-{number}&wait=1h");
        let waiting = open_connections(waiters, at, "POST", wait)
            .await
            .map_err(no_service_error)?;
        wait_until_queued(waiters, at).await?;
        let between = own.resource_usage()?.rss_bytes;
        let listening = start_event_listeners(listeners, at)
            .await
            .map_err(no_service_error)?;
        let after = own.resource_usage()?.rss_bytes;
        // Later rounds reuse the memory of earlier ones, so only the first shows how much each
        // takes.
        first.get_or_insert((
            memory_growth_per_client(waiters, before, between),
            memory_growth_per_client(listeners, between, after),
        ));
        let beside =
            measure_own_servers(bench, ClientProtocol::from_args(bench), &own, &turns[1]).await?;
        drop((waiting, listening));
        wait_until_queued(0, at).await?;
        rounds.push(vec![alone, beside]);
    }
    let (a_waiter, a_listener) = first.unwrap_or_default();
    Ok(Comparison {
        clients: bench.clients,
        sides: SIDES.into(),
        rounds,
        extras: vec![
            ("waiters", waiters as u64),
            ("bytes_a_waiter", a_waiter),
            ("listeners", listeners as u64),
            ("bytes_a_listener", a_listener),
        ],
    })
}

fn memory_growth_per_client(count: usize, before: u64, after: u64) -> u64 {
    after.saturating_sub(before) / count.max(1) as u64
}

fn event_stream_request(method: &str, target: &str, at: SocketAddr) -> String {
    let accept = "Accept: text/event-stream";
    format!("{method} {target} HTTP/1.1\r\nHost: {at}\r\n{accept}\r\nContent-Length: 0\r\n\r\n")
}

/// Opens `count` connections, and sends a request on each. `target` gets its number.
async fn open_connections(
    count: usize,
    at: SocketAddr,
    method: &str,
    target: impl Fn(usize) -> String,
) -> io::Result<Vec<HttpConnection>> {
    let mut all = Vec::with_capacity(count);
    for number in 0..count {
        let mut one = HttpConnection::connect(at).await?;
        one.send(&[&event_stream_request(method, &target(number), at)])
            .await?;
        all.push(one);
    }
    Ok(all)
}

/// Makes `count` clients follow events: half of them those of the lock, and half those of its whole
/// folder, which costs a server more.
async fn start_event_listeners(count: usize, at: SocketAddr) -> io::Result<Vec<HttpConnection>> {
    let of = ["lock=crowd/one", "prefix=crowd/"];
    let events = |number: usize| format!("/v1/events?{}", of[number % 2]);
    let mut all = open_connections(count, at, "GET", events).await?;
    for one in &mut all {
        one.read_head().await?;
    }
    Ok(all)
}

/// Waits until `count` clients wait for the lock.
async fn wait_until_queued(count: usize, at: SocketAddr) -> Result<(), Exit> {
    let mut conn = HttpConnection::connect(at)
        .await
        .map_err(no_service_error)?;
    let request = event_stream_request("GET", &format!("/v1/locks/{LOCK}"), at);
    let expected = format!("\"waiting\":{count}}}");
    let until = clock::now().plus(TIMEOUT);
    while clock::now() < until {
        let lock = conn.call(&[&request]).await.map_err(no_service_error)?;
        if lock.contains(&expected) {
            return Ok(());
        }
        clock::sleep(POLL_INTERVAL).await;
    }
    let message = format!("fewer than {count} clients wait for the lock");
    Err(Exit::system(message))
}
