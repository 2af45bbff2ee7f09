//! Look-ups of names and probes of learned addresses, which run beside the connection.

use super::dialing::{Dialing, dial_learned};
use super::latency_probe::measure_round_trip;
use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::client::{CONNECT_TIMEOUT, LatencyProbe};
use tenure_rt::net::{Dialer, is_local};
use tenure_rt::sync::mpsc;
use tenure_rt::tls::ConnectionPurpose;
use tenure_rt::{clock, spawn};

/// The least time between two look-ups of a name that has addresses.
const LOOKUP_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// How long a probe waits for the addresses of a learned name. A slower look-up serves the next one.
const PROBE_LOOKUP_TIMEOUT: Duration = CONNECT_TIMEOUT;
/// How many results may wait for the client's task. Further ones wait in their own tasks.
const RESULTS_MAX: usize = 16;

/// A look-up or a probe that has ended.
pub(super) enum Finished {
    Lookup {
        name: String,
        addresses: io::Result<Vec<String>>,
    },
    Probe {
        name: String,
        reached: Option<String>,
    },
}

/// The look-ups of one configured name.
#[derive(Default)]
struct Lookups {
    is_running: bool,
    has_succeeded: bool,
    not_before: HostTime,
}

/// The background work of one client.
pub(super) struct Background {
    resolver: Dialer,
    names: BTreeMap<String, Lookups>,
    sender: mpsc::Sender<Finished>,
    results: mpsc::Receiver<Finished>,
}

impl Background {
    pub(super) fn new(endpoints: &[String], resolver: Dialer) -> Self {
        let names = endpoints.iter().filter(|endpoint| {
            endpoint.parse::<SocketAddr>().is_err() && !resolver.uses_proxy_for(endpoint)
        });
        let (sender, results) = mpsc::channel(RESULTS_MAX);
        Self {
            names: names
                .map(|name| (name.clone(), Lookups::default()))
                .collect(),
            resolver,
            sender,
            results,
        }
    }

    /// Whether this is a configured name, which must be resolved before it is dialed.
    pub(super) fn is_name(&self, address: &str) -> bool {
        self.names.contains_key(address)
    }

    /// Looks the configured names up again. Meanwhile their last addresses stay in use.
    pub(super) fn refresh_names(&mut self) {
        let now = clock::now();
        for (name, lookups) in &mut self.names {
            if lookups.is_running || now < lookups.not_before {
                continue;
            }
            lookups.is_running = true;
            let name = name.clone();
            let resolver = self.resolver.clone();
            let sender = self.sender.clone();
            drop(spawn(async move {
                let addresses = resolver.resolve(&name).await;
                drop(sender.send(Finished::Lookup { name, addresses }).await);
            }));
        }
    }

    /// Probes the addresses of a learned name until one has a result.
    pub(super) fn start_probe(
        &self,
        name: String,
        probe: LatencyProbe,
        dialing: &Dialing,
        purpose: ConnectionPurpose,
    ) {
        let dialer = dialing.dialer(true).with_purpose(purpose);
        let uses_http_ports = dialing.uses_http_ports();
        let sender = self.sender.clone();
        drop(spawn(async move {
            let reached = first_reached(&name, &probe, &dialer, uses_http_ports).await;
            tracing::debug!(%name, ?reached, "probed a learned address");
            drop(sender.send(Finished::Probe { name, reached }).await);
        }));
    }

    /// Waits for the next result. Dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> Finished {
        let Some(finished) = self.results.recv().await else {
            return pending().await;
        };
        if let Finished::Lookup { name, addresses } = &finished
            && let Some(lookups) = self.names.get_mut(name)
        {
            lookups.is_running = false;
            lookups.has_succeeded |= addresses.as_ref().is_ok_and(|found| !found.is_empty());
            if lookups.has_succeeded {
                lookups.not_before = clock::now().plus(LOOKUP_INTERVAL_MIN);
            }
        }
        finished
    }
}

async fn first_reached(
    name: &str,
    probe: &LatencyProbe,
    dialer: &Dialer,
    uses_http_ports: bool,
) -> Option<String> {
    let addresses = clock::timeout(PROBE_LOOKUP_TIMEOUT, dialer.resolve(name)).await?;
    for address in addresses.ok()? {
        // A probe sends the API key, which must not leave this machine without TLS.
        if !dialer.has_tls() && !address.parse().is_ok_and(is_local) {
            continue;
        }
        let round_trip = measure_round_trip(
            probe.restarted(),
            dial_learned(dialer, &address, uses_http_ports, CONNECT_TIMEOUT),
        );
        if round_trip.await.is_some() {
            return Some(address);
        }
    }
    None
}
