//! `tenure bench --tls`: runs the same cycles in turn with servers that speak TLS and with others
//! that do not, and measures the cost of a handshake.

use super::local_cluster::LocalCluster;
use super::paired_runs::{Comparison, measure_in_turns};
use super::{BenchArgs, BenchServers as _, ClientProtocol, Measurement, no_service_error};
use crate::output::exit::Exit;

/// How many handshakes are measured for each second that is counted.
const HANDSHAKES_A_SECOND: f64 = 200.0;

pub(super) async fn measure(bench: &BenchArgs) -> Result<Comparison, Exit> {
    let plain = LocalCluster::start(bench).await?;
    let own = LocalCluster::start_with_tls(bench).await?;
    let speaks = ClientProtocol::from_args(bench);
    let turns =
        measure_in_turns(bench, &[("no TLS", speaks, &plain), ("TLS", speaks, &own)]).await?;
    let [without, with] = [0, 1].map(|side| {
        let mut all: Vec<u64> = turns
            .rounds
            .iter()
            .map(|round| cpu_ns_per_cycle(&round[side]))
            .collect();
        all.sort_unstable();
        all[all.len() / 2]
    });
    let handshake = measure_handshake_ns(&own, bench.seconds).await?;
    Ok(Comparison {
        extras: vec![
            ("cpu_ns_a_cycle", without),
            ("cpu_ns_a_cycle_tls", with),
            ("cpu_percent", 100 * with / without.max(1)),
            ("cpu_ns_a_handshake", handshake),
        ],
        ..turns
    })
}

pub(super) async fn measure_tunnel(bench: &BenchArgs) -> Result<Comparison, Exit> {
    let own = LocalCluster::start_with_tls(bench).await?;
    measure_in_turns(
        bench,
        &[
            ("TLS", ClientProtocol::Native, &own),
            ("tunnel", ClientProtocol::Tunnel, &own),
        ],
    )
    .await
}

/// The CPU time that the servers spent on a cycle.
fn cpu_ns_per_cycle(counted: &Measurement) -> u64 {
    let cycles = u128::from(counted.samples.count().max(1));
    u64::try_from(counted.usage.total_cpu().as_nanos() / cycles).unwrap_or(u64::MAX)
}

async fn measure_handshake_ns(own: &LocalCluster, seconds: f64) -> Result<u64, Exit> {
    let handshakes = (seconds * HANDSHAKES_A_SECOND).max(1.0) as u32;
    let at = own.endpoints(ClientProtocol::Native)[0];
    let before = own.resource_usage()?;
    for _ in 0..handshakes {
        drop(own.dialer.connect(at).await.map_err(no_service_error)?);
    }
    let took = own.resource_usage()?.since(&before).total_cpu() / handshakes;
    u64::try_from(took.as_nanos()).map_err(Exit::system)
}
