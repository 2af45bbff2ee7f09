//! `tenure bench --catch-up`: measures how clients are affected while a server catches up.
//!
//! The clients hold many locks. Each also takes and releases a lock of its own, at servers that
//! stay up. A follower is killed, and started again when the logs of the others do not reach back
//! to its last entry. So it needs the newest snapshot and all later entries. The result is the
//! duration of an acquire before that, while the follower is away, while it catches up, and
//! afterwards.

use super::local_cluster::LocalCluster;
use super::native_client::{self, NativeClient};
use super::pipeline::Pipeline as _;
use super::report::Samples;
use super::{BenchArgs, BenchResult, ClientProtocol, join_clients, no_service_error};
use crate::output::exit::Exit;
use rustix::process::Signal;
use std::io;
use std::mem::take;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tenure_rt::{clock, spawn};
use tenure_server::console::progress::show_elapsed;

/// The number of locks that all clients together hold from the beginning. They make 25 MB of
/// snapshot.
const HELD: u32 = 300_000;
/// How often the progress of the servers is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A follower that is at most this many slots behind the leader has caught up.
const CAUGHT_UP_SLOTS: u64 = 50;
/// The time limit for a phase that waits for something.
const TIMEOUT: Duration = Duration::from_secs(300);

const PHASES: [&str; 4] = ["before", "away", "catching up", "after"];
const STOP: usize = PHASES.len();

/// The result of the measurement.
#[derive(Debug)]
pub(super) struct CatchUpReport {
    clients: u32,
    /// How many slots the follower was behind when it was started again.
    lag_slots: u64,
    durations: [Duration; STOP],
    samples: [Samples; STOP],
}

pub(super) async fn measure(bench: &BenchArgs) -> Result<CatchUpReport, Exit> {
    let mut own = LocalCluster::start_for_fault_injection(bench, "--catch-up").await?;
    let leader = own.wait_for_leader().await?;
    let away = (leader + 1) % own.server_count();
    let mut stay = own.endpoints(ClientProtocol::Native);
    stay.remove(away);
    let phase = Arc::new(AtomicUsize::new(0));
    let each = HELD / bench.clients;
    let fill = |number| {
        spawn(connect_and_hold_locks(
            number,
            each,
            stay[number as usize % stay.len()],
        ))
    };
    let filled = join_clients((0..bench.clients).map(fill).collect());
    let filled = show_elapsed(&format!("Taking {HELD} locks"), filled).await?;
    let run = |client| spawn(run_client(client, Arc::clone(&phase)));
    let clients = filled.into_iter().map(run).collect();
    let seconds = Duration::from_secs_f64(bench.seconds);
    let (behind, lasted) = run_phases(&mut own, leader, away, seconds, &phase).await?;
    let mut noted = join_clients(clients).await?;
    let of_phase =
        |at: usize| Samples::merge_sorted(noted.iter_mut().map(|one| take(&mut one[at])));
    Ok(CatchUpReport {
        clients: bench.clients,
        lag_slots: behind,
        durations: lasted,
        samples: std::array::from_fn(of_phase),
    })
}

/// Runs all phases. `leader` and `away` are the indexes of the leader and the follower. Returns how
/// far the follower was behind, and the duration of each phase.
async fn run_phases(
    own: &mut LocalCluster,
    leader: usize,
    away: usize,
    seconds: Duration,
    phase: &AtomicUsize,
) -> Result<(u64, [Duration; STOP]), Exit> {
    let endpoints = own.endpoints(ClientProtocol::Native);
    let applied = async |at: usize| {
        native_client::fetch_applied_slot(endpoints[at])
            .await
            .map_err(no_service_error)
    };
    let mut lasted = [Duration::ZERO; STOP];
    let mut begin = clock::now();
    let mut next = || {
        let now = clock::now();
        lasted[phase.fetch_add(1, Ordering::Relaxed)] = now.since(begin);
        begin = now;
    };
    show_elapsed("Measuring with all servers", clock::sleep(seconds)).await;
    next();
    let had = applied(away).await?;
    own.servers[away].signal(Signal::KILL)?;
    show_elapsed(
        "Measuring without the follower",
        wait_for_log_trim(own, away, had),
    )
    .await?;
    let behind = applied(leader).await?.saturating_sub(had);
    next();
    // Does not wait here for the server: the clients run on this thread and would stop.
    own.restart_server(away)?;
    let caught_up = wait_until_caught_up(endpoints[leader], endpoints[away]);
    show_elapsed("Measuring while the follower catches up", caught_up).await?;
    next();
    show_elapsed("Measuring after the catch-up", clock::sleep(seconds)).await;
    next();
    Ok((behind, lasted))
}

/// Waits until the logs of all servers but `away` begin above `slot`. A log keeps the entries above
/// the second newest snapshot.
async fn wait_for_log_trim(own: &LocalCluster, away: usize, slot: u64) -> Result<(), Exit> {
    let until = clock::now().plus(TIMEOUT);
    while clock::now() < until {
        let mut all = true;
        for index in (0..own.server_count()).filter(|index| *index != away) {
            let made = own.snapshot_slots(index)?;
            all &= made.iter().filter(|made| **made > slot).count() >= 2;
        }
        if all {
            return Ok(());
        }
        clock::sleep(POLL_INTERVAL).await;
    }
    let message = "the servers made fewer than two snapshots in time: use more --clients";
    Err(Exit::system(message))
}

/// Waits until both servers have applied almost the same entries.
async fn wait_until_caught_up(leader: SocketAddr, away: SocketAddr) -> Result<(), Exit> {
    let until = clock::now().plus(TIMEOUT);
    while clock::now() < until {
        // The server may not listen yet.
        if let Ok(its) = native_client::fetch_applied_slot(away).await
            && its + CAUGHT_UP_SLOTS
                >= native_client::fetch_applied_slot(leader)
                    .await
                    .map_err(no_service_error)?
        {
            return Ok(());
        }
        clock::sleep(POLL_INTERVAL).await;
    }
    Err(Exit::system("the follower does not catch up"))
}

/// Connects a client that holds its part of the locks.
async fn connect_and_hold_locks(
    number: u32,
    count: u32,
    endpoint: SocketAddr,
) -> io::Result<NativeClient> {
    let mut client = NativeClient::connect(endpoint, &format!("bench/{number}")).await?;
    for lock in 0..count {
        client.hold_lock(&format!("held/{number}/{lock}")).await?;
    }
    Ok(client)
}

/// Runs a client until the end. Returns its samples for each phase.
async fn run_client(
    mut client: NativeClient,
    phase: Arc<AtomicUsize>,
) -> io::Result<[Samples; STOP]> {
    let mut samples: [Samples; STOP] = Default::default();
    loop {
        let before = phase.load(Ordering::Relaxed);
        let begin = clock::now();
        let held = client.lock_and_release().await?;
        // A cycle that spans two phases counts for the first.
        match samples.get_mut(before) {
            Some(of_phase) => of_phase.record(held.since(begin), clock::now().since(begin)),
            None => return Ok(samples),
        }
    }
}

impl CatchUpReport {
    fn rows(&self) -> impl Iterator<Item = (&str, f64, [f64; 5])> {
        PHASES.into_iter().enumerate().map(|(at, name)| {
            let seconds = self.durations[at].as_secs_f64();
            let samples = &self.samples[at];
            let ms = |permille| samples.acquire_quantile_ms(permille);
            let rate = f64::from(samples.count()) / seconds.max(0.001);
            (name, seconds, [rate, ms(500), ms(990), ms(999), ms(1000)])
        })
    }
}

impl BenchResult for CatchUpReport {
    fn to_json(&self) -> String {
        let row = |(name, seconds, [rate, p50, p99, p999, worst]): (&str, f64, [f64; 5])| {
            let name = name.replace(' ', "_");
            format!(
                "\"{name}\":{{\"seconds\":{seconds:.3},\"cycles_per_s\":{rate:.1},\"p50_ms\":{p50:.3},\
                 \"p99_ms\":{p99:.3},\"p999_ms\":{p999:.3},\"worst_ms\":{worst:.3}}}"
            )
        };
        let rows: Vec<String> = self.rows().map(row).collect();
        let clients = self.clients;
        let behind = self.lag_slots;
        let rows = rows.join(",");
        format!("{{\"clients\":{clients},\"held\":{HELD},\"behind_slots\":{behind},{rows}}}\n")
    }

    /// The result as a table with a row for each phase.
    fn to_table(&self) -> String {
        let clients = self.clients;
        let behind = self.lag_slots;
        let mut text = format!("{clients} clients, {HELD} locks held, {behind} slots behind\n");
        text += "follower      seconds  cycles/s   p50_ms   p99_ms  p999_ms  worst_ms\n";
        for (name, seconds, [rate, p50, p99, p999, worst]) in self.rows() {
            text += &format!(
                "{name:<12}{seconds:>9.2}{rate:>10.0}{p50:>9.2}{p99:>9.2}{p999:>9.2}{worst:>10.2}\n"
            );
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::{CatchUpReport, STOP, Samples};
    use crate::commands::bench::BenchResult as _;
    use std::time::Duration;

    #[test]
    fn the_phases_stand_side_by_side() {
        let mut samples: [Samples; STOP] = Default::default();
        let us = Duration::from_micros;
        samples[2].record(us(1500), us(3000));
        let report = CatchUpReport {
            clients: 2,
            lag_slots: 9,
            durations: [Duration::from_secs(1); STOP],
            samples,
        };
        let table = report.to_table();
        let line = table.lines().find(|line| line.starts_with("catching up"));
        let words: Vec<&str> = line.unwrap().split_whitespace().skip(2).collect();
        assert_eq!(words, ["1.00", "1", "1.50", "1.50", "1.50", "1.50"]);
        let expected = "\"catching_up\":{\"seconds\":1.000,\"cycles_per_s\":1.0,\"p50_ms\":1.500,";
        assert!(report.to_json().contains(expected), "{}", report.to_json());
    }
}
