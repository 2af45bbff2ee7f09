//! Measures the round trips to all servers from time to time. The core's client decides on a move.

use super::BoxFuture;
use super::dialing::{Dialing, Urgency};
use bytes::BytesMut;
use std::collections::BTreeMap;
use std::future::pending;
use std::ops::ControlFlow;
use std::time::Duration;
use tenure_core::client::{CONNECT_TIMEOUT, Client, Input, LatencyProbe};
use tenure_rt::net::Stream;
use tenure_rt::{clock, spawn};

/// How long the measurement of one server may take.
const TIMEOUT: Duration = CONNECT_TIMEOUT.saturating_mul(2);

/// The measurements of one client.
pub(super) struct LatencyMonitor {
    /// The longest pause between two measurements. `None` if the client makes none.
    max_interval: Option<Duration>,
    phase: MeasurementPhase,
}

enum MeasurementPhase {
    Done,
    Pausing(BoxFuture<()>),
    Probing(BoxFuture<BTreeMap<String, Duration>>),
}

impl LatencyMonitor {
    pub(super) const fn new(every: Option<Duration>) -> Self {
        let step = MeasurementPhase::Done;
        Self {
            max_interval: every,
            phase: step,
        }
    }

    /// Counts the pause from a new connection. A crowd that was slow to connect must not measure at once.
    pub(super) fn restart_pause(&mut self) {
        if matches!(self.phase, MeasurementPhase::Pausing(_)) {
            self.phase = MeasurementPhase::Done;
        }
    }

    /// Waits for the next measurement of all endpoints. Dropping the future loses nothing.
    pub(super) async fn next_measurement(
        &mut self,
        client: &mut Client,
        dialing: &Dialing,
    ) -> Input {
        loop {
            self.phase = match &mut self.phase {
                MeasurementPhase::Done => {
                    let pause = |every| client.pause_before_measuring(every);
                    match self.max_interval.and_then(pause) {
                        Some(pause) => MeasurementPhase::Pausing(Box::pin(clock::sleep(pause))),
                        None => return pending().await,
                    }
                }
                MeasurementPhase::Pausing(pause) => {
                    pause.await;
                    MeasurementPhase::Probing(measure_all_endpoints(client, dialing))
                }
                MeasurementPhase::Probing(all) => {
                    let round_trips = all.await;
                    tracing::debug!(?round_trips, "measured the servers");
                    self.phase = MeasurementPhase::Done;
                    return Input::Measured { round_trips };
                }
            };
        }
    }
}

/// Measures each server in a task of its own, so that the client's other work adds no time.
fn measure_all_endpoints(
    client: &Client,
    dialing: &Dialing,
) -> BoxFuture<BTreeMap<String, Duration>> {
    let start = |address: String| {
        let task = spawn(measure_round_trip(
            client.new_probe(),
            dialing.connect(&address, false, Urgency::MEASUREMENT),
        ));
        (address, task)
    };
    let tasks = Vec::from_iter(client.addresses_to_measure().into_iter().map(start));
    Box::pin(async move {
        let mut round_trips = BTreeMap::new();
        for (address, task) in tasks {
            if let Ok(Some(round_trip)) = task.await {
                round_trips.insert(address, round_trip);
            }
        }
        round_trips
    })
}

/// `None` if the server does not answer in time, or cannot serve the client.
pub(super) async fn measure_round_trip(
    probe: LatencyProbe,
    connecting: impl Future<Output = std::io::Result<Stream>>,
) -> Option<Duration> {
    clock::timeout(TIMEOUT, async {
        run_probe(probe, connecting.await.ok()?).await
    })
    .await?
}

async fn run_probe(mut probe: LatencyProbe, mut stream: Stream) -> Option<Duration> {
    let mut input = BytesMut::new();
    let mut output = BytesMut::new();
    while stream.read(&mut input).await.ok()? > 0 {
        if let ControlFlow::Break(round_trip) = probe.read(clock::now(), &mut input, &mut output) {
            return round_trip;
        }
        stream.write_all(&mut output).await.ok()?;
    }
    None
}
