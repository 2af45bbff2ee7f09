//! Holders of `ttl=connection` work for as long as the manual allows, while their lines are delayed and
//! their servers pause. No two may work at once.

use crate::clients::{Shared, random_ms};
use crate::cluster::{Cluster, FOUNDERS, dialer, http_address};
use crate::invariants::client_machine;
use crate::marks::{self, Mark};
use crate::seeds::{has_default_seeds, run_seed, seeds};
use bytes::BytesMut;
use madsim::net::NetSim;
use madsim::rand::{Rng as _, thread_rng};
use madsim::runtime::{Handle, NodeHandle};
use serde_json::Value;
use std::time::Duration;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;
use tenure_rt::net::Stream;
use tenure_rt::sync::watch;

const LOCK: &str = "db";
/// A holder stops after this silence.
const SILENCE: Duration = Duration::from_secs(8);
/// How long the grant may be on its way to a holder that gets no deadlines.
const GRANT_DELAY_MAX: Duration = Duration::from_secs(2);
const DURATION: Duration = Duration::from_secs(200);

/// The lines of an answer.
pub(crate) struct Lines {
    stream: Stream,
    received: BytesMut,
}

impl Lines {
    pub(crate) fn new(stream: Stream) -> Self {
        let received = BytesMut::new();
        Self { stream, received }
    }

    /// `None` if the answer has ended, or is silent for `timeout`.
    pub(crate) async fn next(&mut self, timeout: Duration) -> Option<BytesMut> {
        loop {
            if let Some(end) = self.received.iter().position(|byte| *byte == b'\n') {
                return Some(self.received.split_to(end + 1));
            }
            let read = clock::timeout(timeout, self.stream.read(&mut self.received)).await;
            read?.ok().filter(|count| *count > 0)?;
        }
    }
}

struct Holder {
    id: u64,
    server: u64,
    has_deadlines: bool,
    shared: Shared,
}

impl Holder {
    async fn contend(self) {
        loop {
            if let Some(lines) = self.hold().await {
                self.shared.recorder().on_ended(clock::now(), LOCK, self.id);
                drop(lines);
            }
            clock::sleep(random_ms(50, 500)).await;
        }
    }

    /// Claims the lock, and works. Returns the connection, which is to be closed after the work.
    async fn hold(&self) -> Option<Lines> {
        let fields = if self.has_deadlines {
            "&deadlines=true&wait=3s"
        } else {
            ""
        };
        let request = format!("POST /v1/locks/{LOCK}?ttl=connection{fields} HTTP/1.0\r\n\r\n");
        let sent_at = clock::now();
        let connected = clock::timeout(SILENCE, dialer().connect(http_address(self.server))).await;
        let mut stream = connected?.ok()?;
        stream.write_all(&mut request.as_str().into()).await.ok()?;
        let mut lines = Lines::new(stream);
        while lines.next(DURATION).await?.len() > 2 {}
        let grant: Value =
            serde_json::from_slice(&lines.next(DURATION).await?).expect("it is JSON");
        let fence = Fence::new(
            grant["fence"]
                .as_u64()
                .filter(|_| grant["token"].is_string())?,
        );
        if !self.has_deadlines && clock::now().since(sent_at) > GRANT_DELAY_MAX {
            return None;
        }
        let until = self.next_deadline(&mut lines, sent_at).await?;
        self.shared
            .recorder()
            .on_granted(clock::now(), LOCK, self.id, false, fence, until);
        let end = clock::now().plus(random_ms(5_000, 40_000));
        while clock::now() < end {
            let Some(until) = self.next_deadline(&mut lines, sent_at).await else {
                Mark::LockLost.hit();
                break;
            };
            self.shared
                .recorder()
                .on_validity_changed(clock::now(), LOCK, self.id, until);
        }
        Some(lines)
    }

    /// Until when the next line lets the holder work.
    async fn next_deadline(&self, lines: &mut Lines, sent_at: HostTime) -> Option<HostTime> {
        let line = lines.next(SILENCE).await?;
        if !self.has_deadlines {
            return Some(clock::now().plus(SILENCE));
        }
        let line: Value = serde_json::from_slice(&line).expect("it is JSON");
        Some(sent_at.plus(Duration::from_millis(line["deadline_ms"].as_u64()?)))
    }
}

/// Holds back what a server sends to its clients, and pauses it before that arrives.
pub(crate) async fn delay_lines_and_pause(server: madsim::task::NodeId, clients: &NodeHandle) {
    let net = NetSim::current();
    net.clog_link(server, clients.id());
    clock::sleep(random_ms(0, 3_500)).await;
    Handle::current().pause(server);
    clock::sleep(random_ms(2_000, 5_000)).await;
    net.unclog_link(server, clients.id());
    clock::sleep(random_ms(0, 16_000)).await;
    Handle::current().resume(server);
}

/// Returns how many grants there were, and how many of them their holders lost.
async fn scenario() -> [u64; 2] {
    let cluster = Cluster::start();
    let (_stop, stops) = watch::channel(false);
    let shared = Shared::new(stops);
    let clients = client_machine(1);
    for id in 0..3 * FOUNDERS {
        let holder = Holder {
            id,
            server: id % FOUNDERS + 1,
            has_deadlines: id == 0,
            shared: shared.clone(),
        };
        drop(clients.spawn(holder.contend()));
    }
    let end = clock::now().plus(DURATION);
    while clock::now() < end {
        clock::sleep(random_ms(500, 4_000)).await;
        delay_lines_and_pause(
            cluster.machine(thread_rng().gen_range(1..=FOUNDERS)),
            &clients,
        )
        .await;
    }
    let lost = marks::of_this_run().remove(&Mark::LockLost);
    [shared.recorder().grants, lost.unwrap_or(0)]
}

#[test]
fn holders_by_connection_stop_before_the_next_one_begins() {
    const TEST: &str = "trust::holders_by_connection_stop_before_the_next_one_begins";
    let mut lost = 0;
    for seed in seeds() {
        let [grants, lost_here] = run_seed(TEST, seed, scenario);
        assert!(grants > 3, "seed {seed} did something");
        lost += lost_here;
    }
    assert!(lost > 0 || !has_default_seeds(), "no holder lost its lock");
}
