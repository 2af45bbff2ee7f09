//! Holders of attached leases die, release their locks or hand them over, while servers pause and restart. The
//! connections of ended grants close late. No two holders may work at once.

use crate::clients::{Shared, random_ms};
use crate::cluster::{Cluster, FOUNDERS, dialer, http_address};
use crate::invariants::client_machine;
use crate::seeds::{run_seed, seeds};
use crate::trust::{Lines, delay_lines_and_pause};
use madsim::net::TcpListener;
use madsim::rand::{Rng as _, thread_rng};
use madsim::runtime::Handle;
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::HostTime;
use tenure_rt::sync::watch;
use tenure_rt::{clock, lock};

const LOCK: &str = "db";
const TTL: Duration = Duration::from_secs(20);
const TIMEOUT: Duration = Duration::from_secs(5);
const DURATION: Duration = Duration::from_secs(400);

#[derive(Default)]
struct Deaths {
    /// When the lease of the last holder ends, if that has died.
    lease_end: Option<HostTime>,
    /// How often the next holder did not have to wait for that.
    witnessed: u64,
}

struct Grant {
    token: String,
    until: HostTime,
}

/// It has a machine of its own.
struct Holder {
    id: u8,
    shared: Shared,
    deaths: Arc<Mutex<Deaths>>,
}

/// Sends a request to any server. Returns the first line of a success, and the connection.
async fn send(request: &str, token: Option<&str>) -> Option<(Value, Lines)> {
    let header = token.map_or(String::new(), |token| format!("Lock-Token: {token}\r\n"));
    let server = http_address(thread_rng().gen_range(1..=FOUNDERS));
    let mut stream = clock::timeout(TIMEOUT, dialer().connect(server))
        .await?
        .ok()?;
    let request = format!("{request} HTTP/1.0\r\n{header}\r\n");
    stream.write_all(&mut request.as_str().into()).await.ok()?;
    let mut lines = Lines::new(stream);
    // madsim has no reset, and a close would be taken for a death. So this has no timeout.
    let status = lines.next(DURATION).await?;
    while lines.next(DURATION).await?.len() > 2 {}
    let body = serde_json::from_slice(&lines.next(DURATION).await?).expect("it is JSON");
    (&status[9..12] == b"200").then_some((body, lines))
}

impl Holder {
    async fn contend(self) {
        let mut ended_attachment = None;
        loop {
            clock::sleep(random_ms(50, 500)).await;
            let claim = format!("POST /v1/locks/{LOCK}?ttl=20s&wait=3s");
            let Some(grant) = self.obtain(&claim, None).await else {
                continue;
            };
            drop(ended_attachment.take());
            let attachment = self.attach(&grant).await;
            self.work().await;
            match thread_rng().gen_range(0..3) {
                0 => lock(&self.deaths).lease_end = Some(grant.until),
                1 => {
                    release(&grant).await;
                    ended_attachment = attachment;
                }
                _ => self.hand_over(&grant, attachment).await,
            }
        }
    }

    async fn obtain(&self, request: &str, token: Option<&str>) -> Option<Grant> {
        let until = clock::now().plus(TTL);
        let (grant, _) = send(request, token).await?;
        let fence = Fence::new(grant["fence"].as_u64().expect("a grant has a fence"));
        let now = clock::now();
        self.shared
            .recorder()
            .on_granted(now, LOCK, self.id.into(), false, fence, until);
        let mut deaths = lock(&self.deaths);
        deaths.witnessed += u64::from(deaths.lease_end.take().is_some_and(|end| now < end));
        let token = grant["token"].as_str().expect("a grant has a token").into();
        Some(Grant { token, until })
    }

    async fn attach(&self, grant: &Grant) -> Option<Lines> {
        // madsim gives each socket the lowest free port.
        let probe = TcpListener::bind("0.0.0.0:0")
            .await
            .expect("ports are free");
        let port = probe.local_addr().expect("it is bound").port();
        drop(probe);
        let address = SocketAddr::from(([10, 0, 1, self.id], port));
        let request = format!("POST /v1/locks/{LOCK}:attach?client_address={address}");
        Some(send(&request, Some(&grant.token)).await?.1)
    }

    async fn work(&self) {
        clock::sleep(random_ms(500, 6_000)).await;
        self.shared
            .recorder()
            .on_ended(clock::now(), LOCK, self.id.into());
    }

    /// A new process adopts the lock, and works while the old one exits.
    async fn hand_over(&self, grant: &Grant, attachment: Option<Lines>) {
        let adoption = format!("PATCH /v1/locks/{LOCK}?adopt=true");
        if let Some(adopted) = self.obtain(&adoption, Some(&grant.token)).await {
            drop(attachment);
            self.work().await;
            release(&adopted).await;
        }
    }
}

async fn release(grant: &Grant) {
    send(&format!("DELETE /v1/locks/{LOCK}"), Some(&grant.token)).await;
}

/// Returns how many deaths freed the lock before its lease ended.
async fn scenario() -> u64 {
    let cluster = Cluster::start();
    let (_stop, stops) = watch::channel(false);
    let shared = Shared::new(stops);
    let deaths = Arc::<Mutex<Deaths>>::default();
    let machines = Vec::from_iter((1..=4).map(|id| {
        let machine = client_machine(id);
        let holder = Holder {
            id,
            shared: shared.clone(),
            deaths: Arc::clone(&deaths),
        };
        drop(machine.spawn(holder.contend()));
        machine
    }));
    let end = clock::now().plus(DURATION);
    while clock::now() < end {
        clock::sleep(random_ms(2_000, 12_000)).await;
        let server = cluster.machine(thread_rng().gen_range(1..=FOUNDERS));
        if thread_rng().gen_bool(0.5) {
            Handle::current().kill(server);
            clock::sleep(random_ms(100, 3_000)).await;
            Handle::current().restart(server);
        } else {
            let machine = &machines[thread_rng().gen_range(0..machines.len())];
            delay_lines_and_pause(server, machine).await;
        }
    }
    lock(&deaths).witnessed
}

#[test]
fn an_attachment_ends_only_the_grant_of_a_dead_holder() {
    const TEST: &str = "attachments::an_attachment_ends_only_the_grant_of_a_dead_holder";
    for seed in seeds() {
        let witnessed = run_seed(TEST, seed, scenario);
        assert!(witnessed > 0, "seed {seed}: no death freed the lock");
    }
}
