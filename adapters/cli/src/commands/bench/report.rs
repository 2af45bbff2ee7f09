//! The result of a bench, as a table and as JSON.

use super::{BenchResult, Measurement};
use crate::output::text::join_with;
use std::time::Duration;

/// Durations, in microseconds.
#[derive(Debug, Default)]
pub(super) struct Samples {
    acquires: Vec<u32>,
    cycles: Vec<u32>,
}

impl Samples {
    pub(super) fn record(&mut self, acquire: Duration, cycle: Duration) {
        let micros = |took: Duration| u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        self.acquires.push(micros(acquire));
        self.cycles.push(micros(cycle));
    }

    /// The samples of several clients together, sorted.
    pub(super) fn merge_sorted(each: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Self::default();
        for one in each {
            all.acquires.extend(one.acquires);
            all.cycles.extend(one.cycles);
        }
        all.acquires.sort_unstable();
        all.cycles.sort_unstable();
        all
    }

    /// The duration that this many of a thousand acquires did not exceed. The samples must be
    /// sorted.
    pub(super) fn acquire_quantile_ms(&self, share: usize) -> f64 {
        f64::from(quantile(&self.acquires, share)) / 1000.0
    }

    pub(super) fn count(&self) -> u32 {
        u32::try_from(self.cycles.len()).unwrap_or(u32::MAX)
    }
}

/// The duration that this many of a thousand samples did not exceed. Zero if there are none.
fn quantile(sorted: &[u32], permille: usize) -> u32 {
    let index = (sorted.len() * permille).div_ceil(1000).saturating_sub(1);
    sorted.get(index).copied().unwrap_or(0)
}

/// The result of one run.
pub(super) struct RunReport {
    pub(super) servers: usize,
    pub(super) clients: u32,
    pub(super) protocol: &'static str,
    pub(super) mode: &'static str,
    pub(super) measurement: Measurement,
    pub(super) cold_start: Option<Duration>,
}

impl RunReport {
    fn fields(&self) -> Vec<(&'static str, String)> {
        let samples = &self.measurement.samples;
        let usage = &self.measurement.usage;
        let seconds = self.measurement.elapsed.as_secs_f64();
        let Samples { acquires, cycles } = samples;
        let count = f64::from(samples.count().max(1));
        let rate = f64::from(samples.count()) / seconds;
        let cpu = usage.total_cpu().as_secs_f64() * 1000.0 / count;
        let disk_bytes = usage.disk_bytes as f64 / count;
        let ops_per_sync = match usage.syncs {
            0 => 0.0,
            // Each server syncs the operations of all clients.
            syncs => 2.0 * count * self.servers as f64 / syncs as f64,
        };
        let word = |text: &str| format!("\"{text}\"");
        let mut fields = vec![
            ("servers", self.servers.to_string()),
            ("clients", self.clients.to_string()),
            ("protocol", word(self.protocol)),
            ("mode", word(self.mode)),
            ("seconds", format!("{seconds:.3}")),
            ("cycles", samples.count().to_string()),
            ("cycles_per_s", format!("{rate:.1}")),
            ("p50_us", quantile(acquires, 500).to_string()),
            ("p99_us", quantile(acquires, 990).to_string()),
            ("p999_us", quantile(acquires, 999).to_string()),
            ("cycle_p50_us", quantile(cycles, 500).to_string()),
            ("cycle_p99_us", quantile(cycles, 990).to_string()),
            ("server_cpu_s_per_1000", format!("{cpu:.5}")),
            ("syncs", usage.syncs.to_string()),
            ("ops_per_sync", format!("{ops_per_sync:.2}")),
            ("disk_bytes_per_cycle", format!("{disk_bytes:.0}")),
            ("rss_bytes", usage.rss_bytes.to_string()),
        ];
        if let Some(cold_start) = self.cold_start {
            let ms = cold_start.as_secs_f64() * 1000.0;
            fields.push(("cold_start_ms", format!("{ms:.1}")));
        }
        let busiest = usage.busiest_cpu();
        let per_cycle = |cpu| format!("{:.1}", self.measurement.micros_per_cycle(cpu));
        fields.push(("busiest_us", per_cycle(busiest.all_threads)));
        fields.push(("main_thread_us", per_cycle(busiest.main_thread)));
        fields
    }
}

impl BenchResult for RunReport {
    fn to_json(&self) -> String {
        let fields = self.fields().into_iter();
        let fields = fields.map(|(name, value)| format!("\"{name}\":{value}"));
        format!("{{{}}}\n", join_with(fields, ","))
    }

    /// The result as a table with a line for each number.
    fn to_table(&self) -> String {
        let line = |(name, value)| format!("{name:<22} {value}\n");
        self.fields().into_iter().map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Measurement, RunReport, Samples, quantile};
    use crate::commands::bench::BenchResult as _;
    use crate::commands::bench::resource_usage::{CpuTime, ResourceUsage};
    use std::time::Duration;

    #[test]
    fn a_permille_is_the_nearest_rank() {
        let sorted: Vec<u32> = (1..=1000).collect();
        assert_eq!(quantile(&sorted, 500), 500);
        assert_eq!(quantile(&sorted, 999), 999);
        assert_eq!(quantile(&[7], 500), 7);
        assert_eq!(quantile(&[], 500), 0);
    }

    #[test]
    fn the_line_has_every_number() {
        let mut samples = Samples::default();
        samples.record(Duration::from_micros(200), Duration::from_micros(400));
        samples.record(Duration::from_micros(300), Duration::from_micros(500));
        let samples = Samples::merge_sorted([samples]);
        let report = RunReport {
            servers: 3,
            clients: 2,
            protocol: "native",
            mode: "cycle",
            measurement: Measurement {
                elapsed: Duration::from_secs(1),
                samples,
                usage: ResourceUsage {
                    cpu_by_server: vec![
                        CpuTime {
                            all_threads: Duration::from_micros(10),
                            main_thread: Duration::from_micros(7)
                        };
                        2
                    ],
                    disk_bytes: 4096,
                    syncs: 6,
                    rss_bytes: 1 << 20,
                },
            },
            cold_start: None,
        };
        let expected = r#"{"servers":3,"clients":2,"protocol":"native","mode":"cycle","seconds":1.000,"cycles":2,"cycles_per_s":2.0,"p50_us":200,"p99_us":300,"p999_us":300,"cycle_p50_us":400,"cycle_p99_us":500,"server_cpu_s_per_1000":0.01000,"syncs":6,"ops_per_sync":2.00,"disk_bytes_per_cycle":2048,"rss_bytes":1048576,"busiest_us":5.0,"main_thread_us":3.5}"#;
        assert_eq!(report.to_json(), format!("{expected}\n"));
    }
}
