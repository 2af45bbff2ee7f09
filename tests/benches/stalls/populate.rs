//! Fills the default zone with locks, waiters, channels and limits.

use super::Options;
use super::cluster::{Cluster, count};
use super::connection::{Connection, plain};
use super::requests::{
    FOR_LONG, LONG_LEASE, claim, claim_permit, key, lease, push, selector, set_limit, take,
};
use bytes::Bytes;
use std::thread;
use std::time::{Duration, Instant};
use tenure_core::base::ids::{RequestSeq, TicketId};
use tenure_core::base::limits::{SESSION_WINDOW, TTL_MS_MIN};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Lifetime, RetryIdentity, Write};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::tags::Tags;
use tenure_core::wire::client::{REQUESTS_MAX, ServerMessage};

/// The queue whose channels wait for the limit `tenant`.
pub(super) const LIMITED: &str = "limited";
/// The queue whose channels have taints.
pub(super) const TAINTED: &str = "tainted";
/// The queue whose channels only the selectors of its workers exclude.
pub(super) const UNSELECTED: &str = "unselected";
/// The tenant of the channels of [`LIMITED`]. It holds the only permit of its limit.
const BLOCKED_TENANT: &str = "a";
/// The number of idle workers, each with another selector.
const IDLE_WORKERS: u32 = 16;
/// Connections that fill at the same time.
const CONNECTIONS: u32 = 4;

/// The large state of the parts `rounds` and `neighbours`.
pub(super) struct State {
    /// The number of grants without any load.
    grants: u64,
    /// The time that filling took for each lock.
    time_per_lock: Duration,
    /// Claims wait as long as their connections are open.
    waiters: Vec<Connection>,
    /// The end of the longest queue.
    last_ticket: TicketId,
}

impl State {
    pub(super) fn fill(cluster: &Cluster, options: &Options) -> Self {
        let began = Instant::now();
        fill_locks(cluster, options.locks);
        let time_per_lock = began.elapsed() / options.locks;
        fill_queues(cluster, options.many());
        fill(cluster, options.locks / 100, |n| {
            set_limit(&format!("project-{n}"), &format!("project={n}u32"), 1_000)
        });
        let (waiters, last_ticket) = fill_waiters(cluster, options.many());
        let grants = u64::from(options.locks) + 1; // with the permit
        cluster.wait_until("the whole state", |status| {
            count(status, "grants") == grants
                && count(status, "tickets") >= u64::from(options.many())
        });
        Self {
            grants,
            time_per_lock,
            waiters,
            last_ticket,
        }
    }

    pub(super) const fn last_ticket(&self) -> TicketId {
        self.last_ticket
    }

    /// Waits until the servers have applied all earlier requests, and their grants have ended.
    pub(super) fn wait_until_idle(&self, cluster: &Cluster) {
        let refused = claim(lock(0), LONG_LEASE, Duration::ZERO);
        cluster.leader().connect().call(&refused);
        cluster.wait_until("the end of the load's grants", |status| {
            count(status, "grants") <= self.grants + 1 // the quiet client goes on
        });
    }

    /// Takes leases that all end at about the same moment. Returns at that moment.
    pub(super) fn let_leases_expire(&self, cluster: &Cluster, locks: u32) {
        let ttl_min = Duration::from_millis(TTL_MS_MIN);
        let end = Instant::now() + self.time_per_lock * locks + ttl_min;
        let time_left = || end.saturating_duration_since(Instant::now());
        fill(cluster, locks, |n| {
            let life = lease(time_left().max(ttl_min));
            claim(key(&format!("lease/{n}")), life, Duration::ZERO)
        });
        thread::sleep(time_left());
    }

    /// Closes the connections of all waiters, and waits until their claims are gone.
    pub(super) fn disconnect_waiters(&mut self, cluster: &Cluster) {
        self.waiters.clear();
        cluster.wait_until("the end of all waits", |it| count(it, "tickets") == 0);
    }
}

/// The name of a held lock. A tenth of all begin with the same pair.
pub(super) fn lock(n: u32) -> Key {
    let (app, region, shard) = (n % 10, n % 7, n % 1_009);
    key(&format!(
        "{{app={app}u8, job={n}u32, region=\"eu-{region}\", shard={shard}u32}}"
    ))
}

pub(super) fn channel(queue: &str, tenant: &str, n: u32) -> Key {
    key(&format!(
        "{{_queue=\"{queue}\", n={n}u32, tenant=\"{tenant}\"}}"
    ))
}

/// Sets the permits of each tenant. With one, no channel of [`LIMITED`] has room.
pub(super) fn set_tenant_limit(max: u32) -> ClientRequest {
    set_limit("tenant", "tenant", max)
}

/// Sends the requests with the numbers below `count` to the leader.
pub(super) fn fill(cluster: &Cluster, count: u32, build: impl Fn(u32) -> ClientRequest + Sync) {
    let (leader, build) = (cluster.leader(), &build);
    thread::scope(|scope| {
        for first in 0..CONNECTIONS {
            let numbers = (first..count).step_by(CONNECTIONS as usize);
            scope.spawn(move || leader.connect().pipeline(numbers.map(build).map(plain)));
        }
    });
}

pub(super) fn fill_locks(cluster: &Cluster, count: u32) {
    fill(cluster, count, |n| {
        claim(lock(n), LONG_LEASE, Duration::ZERO)
    });
}

/// Fills each of the three queues with channels that workers skip.
pub(super) fn fill_queues(cluster: &Cluster, channels: u32) {
    let mut connection = cluster.leader().connect();
    connection.call(&set_tenant_limit(1));
    let tenant = format!("tenant=\"{BLOCKED_TENANT}\"");
    connection.call(&claim_permit(&tenant, LONG_LEASE));
    let without_tenant = |queue, n| key(&format!("{{_queue=\"{queue}\", n={n}u32}}"));
    let taints = Tags::from_text("frozen=\"audit\"").expect("they are pairs");
    fill(cluster, channels, |n| {
        let write = Box::new(Write {
            taints: Some(taints.clone()),
            ..Write::on(without_tenant(TAINTED, n))
        });
        ClientRequest::Write { write, proof: None }
    });
    fill(cluster, channels, |n| {
        push(channel(LIMITED, BLOCKED_TENANT, n), Bytes::new())
    });
    for queue in [TAINTED, UNSELECTED] {
        fill(cluster, channels, |n| {
            push(without_tenant(queue, n), Bytes::new())
        });
    }
}

/// Half of the claims wait for one lock, and the others each for its own. All servers have some.
fn fill_waiters(cluster: &Cluster, count: u32) -> (Vec<Connection>, TicketId) {
    let (mut connections, mut last) = (Vec::new(), None);
    let numbers: Vec<u32> = (0..count).collect();
    let servers = cluster.servers().iter().cycle();
    for (numbers, server) in numbers.chunks(REQUESTS_MAX).zip(servers) {
        let locks = numbers
            .iter()
            .map(|n| if *n < count / 2 { n + 1 } else { 0 });
        let claims = locks.map(|n| claim(lock(n), LONG_LEASE, FOR_LONG));
        let mut connection = server.connect();
        last = connection.pipeline(claims.map(plain));
        connections.push(connection);
    }
    let Some(ServerMessage::Decided {
        answer: Answer::Queued { ticket, .. },
        ..
    }) = last
    else {
        panic!("the last claim does not wait: {last:?}");
    };
    (connections, ticket)
}

/// Workers that wait for the channels behind the full limit, as long as the connection is open.
pub(super) fn idle_workers(cluster: &Cluster) -> Connection {
    let takes = (0..IDLE_WORKERS).map(|n| {
        let selector = selector(&format!("tenant = \"{BLOCKED_TENANT}\" and n != {n}u32"));
        take(LIMITED, selector.as_ref(), FOR_LONG)
    });
    let mut connection = cluster.leader().connect();
    connection.pipeline(takes.map(plain));
    connection
}

/// Opens a session with this many locks. Returns a function that closes it.
pub(super) fn open_large_session(cluster: &Cluster, locks: u32) -> impl FnOnce() + use<> {
    let mut connection = cluster.leader().connect();
    let opened = connection.call(&ClientRequest::OpenSession {
        ttl_ms: FOR_LONG.as_millis() as u64,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: None,
    });
    let ServerMessage::Decided {
        answer: Answer::SessionOpened { session, .. },
        ..
    } = opened
    else {
        panic!("no session: {opened:?}");
    };
    for done in (0..u64::from(locks)).step_by(SESSION_WINDOW as usize) {
        let numbers = done + 1..=(done + SESSION_WINDOW).min(locks.into());
        connection.pipeline(numbers.map(|n| {
            let client = RetryIdentity::Session {
                id: session,
                seq: RequestSeq::new(n),
                done_through: RequestSeq::new(done),
            };
            let key = key(&format!("session/{n}"));
            (client, claim(key, Lifetime::Session, Duration::ZERO))
        }));
    }
    move || drop(connection.call(&ClientRequest::CloseSession { session }))
}
