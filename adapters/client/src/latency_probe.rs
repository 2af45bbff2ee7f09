//! Measures the round trips to all servers from time to time. The core's client decides on a move.

use bytes::BytesMut;
use std::future::{Future, pending};
use std::ops::ControlFlow;
use std::pin::Pin;
use std::time::Duration;
use tenure_core::client::{CONNECT_TIMEOUT, Client, Input, LatencyProbe};
use tenure_rt::net::Dialer;
use tenure_rt::{clock, spawn};

/// How long the measurement of one server may take.
const TIMEOUT: Duration = CONNECT_TIMEOUT.saturating_mul(2);

pub(crate) type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The measurements of one client.
pub(crate) struct LatencyMonitor {
    /// The longest pause between two measurements. `None` if the client makes none.
    max_interval: Option<Duration>,
    phase: MeasurementPhase,
}

enum MeasurementPhase {
    Done,
    Pausing(BoxFuture<()>),
    Probing(BoxFuture<Vec<Option<Duration>>>),
}

impl LatencyMonitor {
    pub(crate) const fn new(every: Option<Duration>) -> Self {
        let step = MeasurementPhase::Done;
        Self {
            max_interval: every,
            phase: step,
        }
    }

    /// Whether the client may leave a server that works.
    pub(crate) const fn is_enabled(&self) -> bool {
        self.max_interval.is_some()
    }

    /// Drops a measurement of endpoints that have changed.
    pub(crate) fn restart(&mut self) {
        self.phase = MeasurementPhase::Done;
    }

    /// Waits for the next measurement of all endpoints. Dropping the future loses nothing.
    pub(crate) async fn next_measurement(
        &mut self,
        client: &mut Client,
        way: (&Dialer, &[String]),
    ) -> Input {
        loop {
            self.phase = match &mut self.phase {
                MeasurementPhase::Done => {
                    let pause = |every| client.pause_before_measuring(every);
                    match self.max_interval.and_then(pause) {
                        Some(pause) => MeasurementPhase::Pausing(Box::pin(clock::sleep(pause))),
                        None => MeasurementPhase::Pausing(Box::pin(pending())),
                    }
                }
                MeasurementPhase::Pausing(pause) => {
                    pause.await;
                    MeasurementPhase::Probing(measure_all_endpoints(client, way))
                }
                MeasurementPhase::Probing(all) => {
                    let round_trips = all.await;
                    tracing::debug!(endpoints = ?way.1, ?round_trips, "measured the servers");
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
    (dialer, endpoints): (&Dialer, &[String]),
) -> BoxFuture<Vec<Option<Duration>>> {
    let start = |endpoint: &String| {
        spawn(measure_round_trip(
            client.new_probe(),
            dialer.clone(),
            endpoint.clone(),
        ))
    };
    let tasks: Vec<_> = endpoints.iter().map(start).collect();
    Box::pin(async move {
        let mut round_trips = Vec::with_capacity(tasks.len());
        for task in tasks {
            round_trips.push(task.await.ok().flatten());
        }
        round_trips
    })
}

/// `None` if the server does not answer in time, or cannot serve the client.
pub(crate) async fn measure_round_trip(
    probe: LatencyProbe,
    dialer: Dialer,
    endpoint: String,
) -> Option<Duration> {
    clock::timeout(TIMEOUT, run_probe(probe, dialer, endpoint)).await?
}

async fn run_probe(mut probe: LatencyProbe, dialer: Dialer, endpoint: String) -> Option<Duration> {
    let mut stream = dialer.dial(&endpoint, CONNECT_TIMEOUT).await.ok()?;
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    while stream.read(&mut input).await.ok()? > 0 {
        if let ControlFlow::Break(round_trip) = probe.read(clock::now(), &mut input, &mut output) {
            return round_trip;
        }
        stream.write_all(&mut output).await.ok()?;
    }
    None
}
