//! Measures how the service scales with its groups: `cargo sim scaling`.
//!
//! The zones are spread evenly over groups of three servers, and the groups over five regions. A group and
//! its clients are in one region, so only home's synchronization crosses regions. Each group has equally
//! many clients, which take and release locks without a pause. A server spends a fixed time on each input.

mod load;
mod regions;
mod setup;

use super::GroupWorld;
use super::tasks::Simulation;
use crate::Nanos;
use crate::run::trace::{Trace, Verbosity};
use crate::scenario::{MS, SECOND};
use load::Throughput;
use regions::Outages;
use std::cell::Cell;
use std::process::ExitCode;
use std::rc::Rc;
use tenure_core::base::limits::{GROUPS_MAX, ZONES_MAX};
use tenure_core::node::NodeLimits;

/// The time of a server for one input. It is longer than a real one, so that a run needs fewer events.
const INPUT_COST: Nanos = MS / 5;
/// The least throughput for each group, as a share of that in the first row.
const LINEAR_SHARE_MIN: f64 = 0.9;
/// By how much the messages per grant may differ from those in the first row.
const MESSAGES_TOLERANCE: f64 = 0.05;
/// A processor that is busy for this share of the time limits the throughput.
const BUSY_SHARE_MIN: f64 = 0.9;
/// The groups have this time to elect their leaders.
const START_TIME: Nanos = 2 * SECOND;
/// A measurement fails if it has not ended by then.
const TIME_LIMIT: Nanos = 600 * SECOND;

/// The flags of `cargo sim scaling`.
#[derive(clap::Args, Clone, Debug)]
pub struct Options {
    /// The numbers of groups, with home. The others are compared with the first
    #[arg(long, value_delimiter = ',', default_value = "1,2,4,8,16,32,64")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=GROUPS_MAX as i64))]
    groups: Vec<u8>,
    /// The number of zones, with default
    #[arg(long, default_value_t = ZONES_MAX as u16)]
    #[arg(value_parser = clap::value_parser!(u16).range(GROUPS_MAX as i64..=ZONES_MAX as i64))]
    zones: u16,
    /// The simulated time in which grants and messages are counted
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(100..=60_000))]
    load_ms: u64,
    /// The seed of the delays
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// A row of the table.
#[derive(Clone, Copy, Debug)]
struct Measurement {
    groups: u8,
    throughput: Throughput,
    outages: Outages,
}

impl Measurement {
    fn linear_share(&self, first: &Self) -> f64 {
        let per_group = |it: &Self| it.throughput.grants_per_second / f64::from(it.groups);
        per_group(self) / per_group(first)
    }

    /// The properties that do not hold.
    fn failures(&self, first: &Self) -> Vec<&'static str> {
        let throughput = &self.throughput;
        let outages = &self.outages;
        let messages = throughput.messages_per_grant / first.throughput.messages_per_grant;
        let properties = [
            (
                throughput.busy_share >= BUSY_SHARE_MIN,
                "the processors limit the throughput",
            ),
            (
                self.linear_share(first) >= LINEAR_SHARE_MIN,
                "the throughput is linear",
            ),
            (
                (messages - 1.0).abs() <= MESSAGES_TOLERANCE,
                "the messages per grant are constant",
            ),
            (
                outages.inside.granted == 0 && outages.outside.stopped() == 0,
                "a lost region stops its zones, and no others",
            ),
        ];
        let failed = properties.into_iter().filter(|(holds, _)| !holds);
        failed.map(|(_, name)| name).collect()
    }

    fn to_row(self, first: &Self) -> String {
        let throughput = self.throughput;
        let Outages { inside, outside } = self.outages;
        format!(
            "| {} | {:.0} | {:.1} % | {:.1} % | {:.2} | {:.4} | {} of {} | {} of {} |",
            self.groups,
            throughput.grants_per_second,
            100.0 * self.linear_share(first),
            100.0 * throughput.busy_share,
            throughput.messages_per_grant,
            throughput.sync_messages_per_grant,
            inside.stopped(),
            inside.asked,
            outside.stopped(),
            outside.asked,
        )
    }
}

/// Runs `cargo sim scaling`. It fails if a property does not hold.
pub fn run(options: &Options) -> ExitCode {
    println!(
        "| groups | grants/s | of linear | leaders busy | messages per grant | of those, home's synchronization \
         | zones stopped in a lost region | in other regions |\n|---|---|---|---|---|---|---|---|"
    );
    let mut first = None;
    let mut has_failed = false;
    for groups in &options.groups {
        let row = match measure(*groups, options) {
            Ok(row) => row,
            Err(problem) => {
                eprintln!("{groups} groups: {problem}");
                return ExitCode::FAILURE;
            }
        };
        let first = first.get_or_insert(row);
        println!("{}", row.to_row(first));
        for property in row.failures(first) {
            eprintln!("{groups} groups: violated: {property}");
            has_failed = true;
        }
    }
    ExitCode::from(u8::from(has_failed))
}

fn measure(groups: u8, options: &Options) -> Result<Measurement, String> {
    let sim = Simulation::new(GroupWorld {
        faults_end: 0,
        input_cost: INPUT_COST,
        limits: NodeLimits::default(),
        ..GroupWorld::new(options.seed, Trace::new(Verbosity::Silent))
    });
    let result = Rc::new(Cell::new(None));
    let task = |sim: Simulation, options: Options, result: Rc<Cell<_>>| async move {
        let all = setup::start_groups(&mut sim.world(), groups, options.zones);
        sim.sleep(START_TIME).await;
        result.set(Some(Measurement {
            groups,
            throughput: load::measure_throughput(&sim, &all, options.load_ms * MS).await,
            outages: regions::lose_each_region(&sim, &all).await,
        }));
    };
    sim.spawn_awaited(task(sim.clone(), options.clone(), result.clone()));
    sim.run_until_done(TIME_LIMIT);
    let violation = sim.world().errors.first().map(ToString::to_string);
    let unfinished = || violation.unwrap_or_else(|| "the measurement does not end".into());
    result.get().ok_or_else(unfinished)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_add_throughput_at_equal_cost_and_fail_apart() {
        let options = Options {
            groups: vec![1, 3],
            zones: 12,
            load_ms: 500,
            seed: 1,
        };
        let rows = options.groups.iter().map(|it| measure(*it, &options));
        let rows: Vec<_> = rows.collect::<Result<_, _>>().expect("all runs end");
        for row in &rows {
            assert_eq!(row.failures(&rows[0]), [""; 0], "{row:?}");
            assert_eq!(row.outages.inside.asked, 12);
        }
        assert_eq!(rows[1].outages.outside.granted, 2 * 12);
        assert!(rows[1].throughput.sync_messages_per_grant > 0.0);
    }
}
