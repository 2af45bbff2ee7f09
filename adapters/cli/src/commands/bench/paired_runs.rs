//! Measures several sides in turn, so that other load on the machine affects all alike.

use super::local_cluster::TIMEOUT;
use super::{
    BenchArgs, BenchResult, BenchServers, ClientProtocol, Measurement, measure_own_servers,
    progress_label,
};
use crate::output::exit::Exit;
use crate::output::text::join_with;
use std::time::Duration;
use tenure_rt::clock;

/// How often the bench looks whether the servers of the last turn have come to rest.
const POLL_PAUSE: Duration = Duration::from_millis(20);

/// The results of two or more sides.
pub(super) struct Comparison {
    pub(super) clients: u32,
    pub(super) sides: Vec<&'static str>,
    /// In each round a measurement of each side.
    pub(super) rounds: Vec<Vec<Measurement>>,
    pub(super) extras: Vec<(&'static str, u64)>,
}

/// Measures these sides. Each has a name, the protocol of its clients, and its servers.
pub(super) async fn measure_in_turns(
    bench: &BenchArgs,
    sides: &[(&'static str, ClientProtocol, &dyn BenchServers)],
) -> Result<Comparison, Exit> {
    let mut rounds = Vec::new();
    for number in 1..=bench.rounds {
        let mut round = Vec::new();
        for (side, speaks, servers) in sides {
            round.push(
                measure_own_servers(
                    bench,
                    *speaks,
                    *servers,
                    &progress_label(bench, number, side),
                )
                .await?,
            );
            // Otherwise the next side would share the disk with this one.
            let until = clock::now().plus(TIMEOUT);
            while servers.is_disk_busy() && clock::now() < until {
                clock::sleep(POLL_PAUSE).await;
            }
        }
        rounds.push(round);
    }
    Ok(Comparison {
        clients: bench.clients,
        sides: sides.iter().map(|(name, ..)| *name).collect(),
        rounds,
        extras: Vec::new(),
    })
}

/// Cycles per second, the median and the 99th percentile of the acquires in milliseconds, and the
/// CPU time for a cycle in microseconds: of all servers, of the busiest, and of the busiest main thread.
const FIGURES: [&str; 6] = [
    "cycles_per_s",
    "p50_ms",
    "p99_ms",
    "cpu_us",
    "busiest_us",
    "main_thread_us",
];
type RunMetrics = [f64; FIGURES.len()];

fn compute_run_metrics(counted: &Measurement) -> RunMetrics {
    let ms = |permille| counted.samples.acquire_quantile_ms(permille);
    let cycles = f64::from(counted.samples.count());
    let busiest = counted.usage.busiest_cpu();
    [
        cycles / counted.elapsed.as_secs_f64(),
        ms(500),
        ms(990),
        counted.micros_per_cycle(counted.usage.total_cpu()),
        counted.micros_per_cycle(busiest.all_threads),
        counted.micros_per_cycle(busiest.main_thread),
    ]
}

/// A figure with this many decimal places, or `otherwise` if it is the result of a division by zero.
fn format_decimal(figure: f64, decimals: usize, otherwise: &str) -> String {
    match figure.is_finite() {
        true => format!("{figure:.decimals$}"),
        false => otherwise.to_owned(),
    }
}

impl Comparison {
    fn median_over_rounds(&self, of: impl Fn(&[Measurement]) -> RunMetrics) -> RunMetrics {
        std::array::from_fn(|figure| {
            let mut all: Vec<f64> = self.rounds.iter().map(|round| of(round)[figure]).collect();
            all.sort_by(f64::total_cmp);
            all[(all.len() - 1) / 2].midpoint(all[all.len() / 2])
        })
    }

    fn median_of_side(&self, side: usize) -> RunMetrics {
        self.median_over_rounds(|round| compute_run_metrics(&round[side]))
    }

    /// The median of the ratios of two sides within one round.
    fn median_ratio(&self, dividend: usize, divisor: usize) -> RunMetrics {
        self.median_over_rounds(|round| {
            let dividend = compute_run_metrics(&round[dividend]);
            let divisor = compute_run_metrics(&round[divisor]);
            std::array::from_fn(|figure| dividend[figure] / divisor[figure])
        })
    }
}

impl BenchResult for Comparison {
    fn to_json(&self) -> String {
        let names: Vec<String> = self
            .sides
            .iter()
            .map(|side| side.replace(' ', "_"))
            .collect();
        let mut columns = Vec::new();
        for (side, name) in names.iter().enumerate() {
            columns.push((name.clone(), self.median_of_side(side)));
        }
        columns.push(("ratio".to_owned(), self.median_ratio(1, 0)));
        for (side, name) in names.iter().enumerate().skip(1) {
            columns.push((
                format!("{}_over_{name}", names[0]),
                self.median_ratio(0, side),
            ));
        }
        let clients = self.clients;
        let rounds = self.rounds.len();
        let mut text = format!("{{\"clients\":{clients},\"rounds\":{rounds}");
        for (at, figure) in FIGURES.iter().enumerate() {
            let member = |(name, figures): &(String, RunMetrics)| {
                format!("\"{name}\":{}", format_decimal(figures[at], 3, "null"))
            };
            text += &format!(
                ",\"{figure}\":{{{}}}",
                join_with(columns.iter().map(member), ",")
            );
        }
        for (name, value) in &self.extras {
            text += &format!(",\"{name}\":{value}");
        }
        text + "}\n"
    }

    /// The result as a table: each round, the medians, their ratios, and further results.
    fn to_table(&self) -> String {
        let row = |name: &str, cells: &[String]| {
            let cells = cells.iter().map(|cell| format!(" {cell:>13}"));
            format!("{name:<34}{}\n", join_with(cells, ""))
        };
        let mut text = row("", &FIGURES.map(str::to_owned));
        let mut line = |name: &str, figures: RunMetrics| {
            text += &row(name, &figures.map(|figure| format_decimal(figure, 2, "-")));
        };
        for round in &self.rounds {
            for (side, counted) in self.sides.iter().zip(round) {
                line(side, compute_run_metrics(counted));
            }
        }
        for (side, name) in self.sides.iter().enumerate() {
            line(&format!("{name}, median"), self.median_of_side(side));
        }
        if self.sides.len() == 2 {
            line("second / first, median", self.median_ratio(1, 0));
        }
        for (side, name) in self.sides.iter().enumerate().skip(1) {
            let first = self.sides[0];
            line(
                &format!("{first} / {name}, median"),
                self.median_ratio(0, side),
            );
        }
        for (name, value) in &self.extras {
            text += &row(name, &[value.to_string()]);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::Comparison;
    use crate::commands::bench::report::Samples;
    use crate::commands::bench::resource_usage::ResourceUsage;
    use crate::commands::bench::{BenchResult as _, Measurement};
    use std::time::Duration;

    /// One cycle, which takes this many milliseconds, all of them to get the lock.
    fn one_cycle_measurement(ms: u64) -> Measurement {
        let mut samples = Samples::default();
        samples.record(Duration::from_millis(ms), Duration::from_millis(ms));
        Measurement {
            elapsed: Duration::from_millis(ms),
            samples,
            usage: ResourceUsage::default(),
        }
    }

    #[test]
    fn a_ratio_is_the_middle_one_of_those_in_one_round() {
        let rounds = [(10, 20), (20, 20), (40, 10)];
        let turns = Comparison {
            clients: 1,
            sides: vec!["alone", "beside the crowd"],
            rounds: rounds
                .map(|(one, other)| vec![one_cycle_measurement(one), one_cycle_measurement(other)])
                .into(),
            extras: vec![("waiters", 7)],
        };
        let expected = "\"p50_ms\":{\"alone\":20.000,\"beside_the_crowd\":20.000,\"ratio\":1.000,";
        assert!(turns.to_json().contains(expected), "{}", turns.to_json());
        assert!(
            turns.to_json().ends_with(",\"waiters\":7}\n"),
            "{}",
            turns.to_json()
        );
        let table = turns.to_table();
        let last = table
            .lines()
            .find(|line| line.starts_with("second / first"));
        let words: Vec<&str> = last.unwrap().split_whitespace().skip(4).collect();
        assert_eq!(words, ["1.00", "1.00", "1.00", "-", "-", "-"]);
    }

    /// The kernel counts the CPU time of other programs in hundredths of a second.
    #[test]
    fn each_side_has_its_ratio_and_a_division_by_zero_is_null() {
        let turns = Comparison {
            clients: 1,
            sides: vec!["tenure", "etcd", "redis"],
            rounds: vec![vec![
                one_cycle_measurement(10),
                one_cycle_measurement(50),
                one_cycle_measurement(5),
            ]],
            extras: Vec::new(),
        };
        let json: serde_json::Value = serde_json::from_str(&turns.to_json()).unwrap();
        let expected = serde_json::json!({
            "tenure": 100.0, "etcd": 20.0, "redis": 200.0,
            "ratio": 0.2, "tenure_over_etcd": 5.0, "tenure_over_redis": 0.5,
        });
        assert_eq!(json["cycles_per_s"], expected);
        assert_eq!(json["cpu_us"].get("ratio"), Some(&serde_json::Value::Null));
    }
}
