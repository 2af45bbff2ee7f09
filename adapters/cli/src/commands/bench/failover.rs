//! `tenure bench --failover N`: measures how long no client gets a lock after a server failed.
//!
//! The leader is either killed, which breaks its connections, or stopped, so that it only falls
//! silent. At the same moment a client asks another server for a lock. The result is the time until
//! that client gets it, which only a new leader can have granted.
//!
//! Then the same happens to the follower that syncs promptly, while the other one defers its syncs (rule
//! 53). The result is the longest cycle of a client at the leader.

use super::local_cluster::LocalCluster;
use super::native_client::NativeClient;
use super::pipeline::Pipeline as _;
use super::{BenchArgs, BenchResult, ClientProtocol, no_service_error};
use crate::output::exit::Exit;
use rustix::process::Signal;
use std::time::Duration;
use tenure_rt::clock;
use tenure_server::console::progress::show_elapsed;

/// The pause between two failovers, in which the servers find each other again.
const SETTLE: Duration = Duration::from_millis(500);

/// Enough cycles for a follower to defer its syncs, and to find out that it is needed.
const CYCLES: usize = 200;

/// The duration of each failover, the shortest first.
#[derive(Debug)]
pub(super) struct FailoverReport {
    servers: usize,
    killed: Vec<Duration>,
    stopped: Vec<Duration>,
    follower_killed: Vec<Duration>,
    follower_stopped: Vec<Duration>,
}

pub(super) async fn measure(bench: &BenchArgs, times: u16) -> Result<FailoverReport, Exit> {
    let mut own = LocalCluster::start_for_fault_injection(bench, "--failover").await?;
    Ok(FailoverReport {
        servers: own.server_count(),
        killed: repeat_measurement("Killing the leader", times, async || {
            measure_leader_failover(&mut own, Signal::KILL).await
        })
        .await?,
        stopped: repeat_measurement("Stopping the leader", times, async || {
            measure_leader_failover(&mut own, Signal::STOP).await
        })
        .await?,
        follower_killed: repeat_measurement("Killing a follower", times, async || {
            measure_follower_failure(&mut own, Signal::KILL).await
        })
        .await?,
        follower_stopped: repeat_measurement("Stopping a follower", times, async || {
            measure_follower_failure(&mut own, Signal::STOP).await
        })
        .await?,
    })
}

async fn repeat_measurement(
    label: &str,
    times: u16,
    mut one: impl AsyncFnMut() -> Result<Duration, Exit>,
) -> Result<Vec<Duration>, Exit> {
    let mut took = Vec::new();
    for number in 1..=times {
        took.push(show_elapsed(&format!("{label} ({number} of {times})"), one()).await?);
    }
    took.sort_unstable();
    Ok(took)
}

/// Measures one failover, after `fault` has killed or stopped the leader.
async fn measure_leader_failover(own: &mut LocalCluster, fault: Signal) -> Result<Duration, Exit> {
    let leader = own.wait_for_leader().await?;
    let other = (leader + 1) % own.server_count();
    let endpoint = own.endpoints(ClientProtocol::Native)[other];
    let client = NativeClient::connect(endpoint, "bench/failover").await;
    let mut client = client.map_err(no_service_error)?;
    clock::sleep(SETTLE).await;
    let begin = clock::now();
    own.servers[leader].signal(fault)?;
    let took = client
        .lock_and_release()
        .await
        .map_err(no_service_error)?
        .since(begin);
    match fault {
        Signal::KILL => own.restart_server(leader)?,
        _ => own.servers[leader].signal(Signal::CONT)?,
    }
    own.servers[leader].wait_until_follower()?;
    Ok(took)
}

/// Measures the longest cycle after `fault` has killed or stopped the follower with the lowest number.
async fn measure_follower_failure(own: &mut LocalCluster, fault: Signal) -> Result<Duration, Exit> {
    clock::sleep(SETTLE).await;
    let leader = own.wait_for_leader().await?;
    let follower = usize::from(leader == 0);
    let endpoint = own.endpoints(ClientProtocol::Native)[leader];
    let client = NativeClient::connect(endpoint, "bench/failover").await;
    let mut client = client.map_err(no_service_error)?;
    measure_longest_lock_cycle(&mut client).await?;
    own.servers[follower].signal(fault)?;
    let took = measure_longest_lock_cycle(&mut client).await?;
    if fault == Signal::KILL {
        own.restart_server(follower)?;
        own.servers[follower].wait_until_follower()?;
    } else {
        own.servers[follower].signal(Signal::CONT)?;
    }
    Ok(took)
}

async fn measure_longest_lock_cycle(client: &mut NativeClient) -> Result<Duration, Exit> {
    let mut longest = Duration::ZERO;
    for _ in 0..CYCLES {
        let begin = clock::now();
        client.lock_and_release().await.map_err(no_service_error)?;
        longest = longest.max(clock::now().since(begin));
    }
    Ok(longest)
}

impl FailoverReport {
    /// For each fault the number of failovers, their median and the worst, in milliseconds.
    fn rows(&self) -> [(&'static str, usize, f64, f64); 4] {
        let millis = |took: Option<&Duration>| took.map_or(0.0, Duration::as_secs_f64) * 1000.0;
        let all = [
            ("killed", &self.killed),
            ("stopped", &self.stopped),
            ("follower_killed", &self.follower_killed),
            ("follower_stopped", &self.follower_stopped),
        ];
        all.map(|(name, took)| {
            let middle = took.get(took.len().div_ceil(2).saturating_sub(1));
            (name, took.len(), millis(middle), millis(took.last()))
        })
    }
}

impl BenchResult for FailoverReport {
    fn to_json(&self) -> String {
        let row = |(name, _, middle, worst)| {
            format!("\"{name}_p50_ms\":{middle:.1},\"{name}_worst_ms\":{worst:.1}")
        };
        let rows = self.rows().map(row).join(",");
        let servers = self.servers;
        let times = self.killed.len();
        format!("{{\"servers\":{servers},\"times\":{times},{rows}}}\n")
    }

    /// The result as a table, in milliseconds.
    fn to_table(&self) -> String {
        let row = |(name, times, middle, worst): (&str, _, _, _)| {
            let name = name.trim_start_matches("follower_");
            format!("{name:<10}{times:>6}{middle:>10.1}{worst:>10.1}\n")
        };
        let head = |server| format!("{server:<10} times    p50_ms  worst_ms\n");
        let rows = self.rows().map(row);
        let (of_leader, of_follower) = rows.split_at(2);
        head("leader") + &of_leader.concat() + &head("follower") + &of_follower.concat()
    }
}

#[cfg(test)]
mod tests {
    use super::FailoverReport;
    use crate::commands::bench::BenchResult as _;
    use std::time::Duration;

    #[test]
    fn the_figures_stand_side_by_side() {
        let report = FailoverReport {
            servers: 3,
            killed: [20, 30, 90].map(Duration::from_millis).to_vec(),
            stopped: [300, 400].map(Duration::from_millis).to_vec(),
            follower_killed: vec![Duration::from_millis(2)],
            follower_stopped: vec![Duration::from_millis(3)],
        };
        let expected = "{\"servers\":3,\"times\":3,\"killed_p50_ms\":30.0,\"killed_worst_ms\":90.0,\
                      \"stopped_p50_ms\":300.0,\"stopped_worst_ms\":400.0,\
                      \"follower_killed_p50_ms\":2.0,\"follower_killed_worst_ms\":2.0,\
                      \"follower_stopped_p50_ms\":3.0,\"follower_stopped_worst_ms\":3.0}\n";
        assert_eq!(report.to_json(), expected);
        let table = report.to_table();
        let words = |line: &str| {
            line.split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        let lines: Vec<_> = table.lines().map(words).collect();
        assert_eq!(lines[1], ["killed", "3", "30.0", "90.0"]);
        assert_eq!(lines[2], ["stopped", "2", "300.0", "400.0"]);
        assert_eq!(lines[3][0], "follower");
        assert_eq!(lines[5], ["stopped", "1", "3.0", "3.0"]);
    }
}
