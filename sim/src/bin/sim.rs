//! `cargo sim`: runs seeds, reproduces one, and hunts mutants.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use tenure_core::base::hash::hash64_seeded;
use tenure_sim::exhaustive_search::{self, Bounds, InjectedBug};
use tenure_sim::groups::scaling;
use tenure_sim::mutants;
use tenure_sim::run::arguments::{parse_number, parse_seconds};
use tenure_sim::run::case_file::RunCase;
use tenure_sim::run::report::{cpu_time, source_commit};
use tenure_sim::run::runner::capture_panics;
use tenure_sim::run::shrink::shrink;
use tenure_sim::run::totals::{Failure, Totals};
use tenure_sim::run::trace::Verbosity;
use tenure_sim::scenario::Scenario;

/// Runs simulated clusters with faults. Without a seed, it runs fresh ones for 60 s.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo sim", args_conflicts_with_subcommands = true)]
struct CommandLine {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Tries every order of events within small bounds
    Search(SearchOptions),
    /// Checks that the simulator finds each deliberate bug in sim/mutants
    Mutants(mutants::Options),
    /// Measures throughput, messages and lost regions with many groups
    Scaling(scaling::Options),
}

#[derive(Args, Debug)]
struct Options {
    /// Run these seeds
    #[arg(value_name = "SEED", value_parser = parse_number)]
    seeds: Vec<u64>,
    /// Stop after this many seeds
    #[arg(long = "seeds", value_name = "N", value_parser = parse_number)]
    count: Option<u64>,
    /// Stop after this time
    #[arg(long = "for", value_name = "SECONDS", value_parser = parse_seconds)]
    time: Option<Duration>,
    /// Stop after this processor time
    #[arg(long, value_name = "SECONDS", value_parser = parse_seconds)]
    cpu: Option<Duration>,
    /// Derive the seeds from this one, to repeat a hunt
    #[arg(long, value_name = "SEED", value_parser = parse_number)]
    from: Option<u64>,
    /// Run only this scenario
    #[arg(long, value_parser = scenario_parser())]
    scenario: Option<Scenario>,
    /// Print the main events
    #[arg(long, overrides_with = "trace")]
    transcript: bool,
    /// Print every output of each server
    #[arg(long)]
    trace: bool,
    /// Print the totals as JSON
    #[arg(long)]
    json: bool,
    /// Continue after a seed has failed
    #[arg(long)]
    keep_going: bool,
    /// Fail unless every mark is hit
    #[arg(long)]
    all_marks: bool,
    /// Print the smallest run that fails in the same way, as a file for --replay
    #[arg(long)]
    shrink: bool,
    /// Run the case in this file
    #[arg(long, value_name = "FILE")]
    replay: Option<String>,
}

impl Options {
    fn verbosity(&self) -> Verbosity {
        match (self.trace, self.transcript) {
            (true, _) => Verbosity::All,
            (false, true) => Verbosity::Transcript,
            (false, false) => Verbosity::Silent,
        }
    }
}

fn scenario_parser() -> impl TypedValueParser<Value = Scenario> {
    PossibleValuesParser::new(Scenario::ALL.iter().map(|(name, _)| *name))
        .try_map(|name| Scenario::from_name(&name).ok_or("unknown scenario"))
}

#[derive(Args, Debug)]
struct SearchOptions {
    /// The number of candidacies
    #[arg(long, default_value_t = Bounds::default().ballots)]
    ballots: u64,
    /// The number of commands that leaders propose
    #[arg(long, default_value_t = Bounds::default().commands)]
    commands: u64,
    /// The number of changes of voters
    #[arg(long, default_value_t = Bounds::default().stop_signs)]
    signs: u64,
    /// The number of crashes
    #[arg(long, default_value_t = Bounds::default().crashes)]
    crashes: u64,
    /// Stop after this time
    #[arg(long = "for", value_name = "SECONDS", value_parser = parse_seconds)]
    time: Option<Duration>,
    /// Inject a deliberate bug: promises omit this
    #[arg(long)]
    lie: Option<InjectedBug>,
    /// Fail if the search stops before it has visited every state
    #[arg(long)]
    whole: bool,
    /// Keep messages that have no effect any more
    #[arg(long)]
    remember: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

fn main() -> ExitCode {
    let CommandLine { command, options } = CommandLine::parse();
    match command {
        Some(Command::Mutants(options)) => mutants::run(&options),
        Some(Command::Scaling(options)) => scaling::run(&options),
        Some(Command::Search(options)) => run_search(&options),
        None => run(&options).unwrap_or_else(|problem| {
            eprintln!("{problem}");
            ExitCode::from(2)
        }),
    }
}

fn run_search(options: &SearchOptions) -> ExitCode {
    capture_panics();
    let defaults = Bounds::default();
    let found = exhaustive_search::search(&Bounds {
        ballots: options.ballots,
        commands: options.commands,
        stop_signs: options.signs,
        crashes: options.crashes,
        time: options.time.unwrap_or(defaults.time),
        bug: options.lie,
        keeps_obsolete: options.remember,
        ..defaults
    });
    exhaustive_search::print_result(&found, cpu_time(), options.json);
    let is_short = options.whole && !found.is_complete;
    ExitCode::from(u8::from(found.violation.is_some() || is_short))
}

/// In a hunt one seed in so many also runs each of these scenarios. Turns of their own would give
/// the seeds other scenarios, and the fixed seeds of `.ci/run` would miss rare marks.
const EXTRA: [(Scenario, u64); 19] = [
    (Scenario::Work, 32),
    (Scenario::LateRequests, 32),
    (Scenario::History, 32),
    (Scenario::IdleTimes, 32),
    (Scenario::SecondFailures, 32),
    (Scenario::Backlog, 32),
    (Scenario::LateRights, 32),
    (Scenario::Environments, 16),
    // Its seeds are quick, and dozens in a row can lack its rarest mark.
    (Scenario::Groups, 2),
    (Scenario::Pools, 16),
    (Scenario::GroupEnvironments, 32),
    (Scenario::Closures, 32),
    (Scenario::ElectionTimeouts, 16),
    (Scenario::Devices, 16),
    (Scenario::GroupDevices, 32),
    (Scenario::SignIn, 32),
    (Scenario::Administration, 16),
    (Scenario::Upgrades, 16),
    (Scenario::SerialLoad, 32),
];

/// The scenario of the `index`-th seed of a hunt: every other seed runs the swarm, the rest take
/// turns.
fn scenario_for_seed_index(index: u64) -> Scenario {
    let others = Scenario::ALL
        .iter()
        .map(|(_, scenario)| *scenario)
        .filter(|scenario| {
            *scenario != Scenario::Swarm && EXTRA.iter().all(|(extra, _)| extra != scenario)
        });
    let other = others.cycle().nth((index / 2) as usize);
    let other = other.unwrap_or(Scenario::Swarm);
    if index.is_multiple_of(2) {
        Scenario::Swarm
    } else {
        other
    }
}

fn run(options: &Options) -> Result<ExitCode, String> {
    capture_panics();
    if options.shrink {
        return shrink_failing_run(options);
    }
    let began = Instant::now();
    let mut totals = Totals::default();
    let commit = source_commit();
    let print = options.verbosity();
    for seed in &options.seeds {
        let scenario = options.scenario.unwrap_or(Scenario::Swarm);
        if let Some(failure) = totals.run_seed(scenario, *seed, print) {
            print_failure(failure, &commit);
        }
    }
    if let Some(path) = &options.replay {
        let ran = read_case_file(path)?.run(print);
        if let Some(broken) = totals.add_result(ran) {
            eprintln!("{}", broken.text);
            return Ok(ExitCode::from(1));
        }
    } else if options.seeds.is_empty() {
        run_seeds(options, &mut totals, &commit, began);
    }
    Ok(print_totals(options, &totals))
}

fn read_case_file(path: &str) -> Result<RunCase, String> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?;
    RunCase::from_toml(&text).map_err(|problem| format!("{path}: {problem}"))
}

/// Prints the smallest run that violates the same property, as a file for `--replay`.
fn shrink_failing_run(options: &Options) -> Result<ExitCode, String> {
    let case = match (&options.replay, options.seeds.first()) {
        (Some(path), _) => read_case_file(path)?,
        (None, Some(seed)) => RunCase::draw(options.scenario.unwrap_or(Scenario::Swarm), *seed),
        (None, None) => return Err("--shrink needs a seed or --replay".to_owned()),
    };
    let time = options.time.unwrap_or(Duration::from_secs(120));
    let Some(small) = shrink(case, time) else {
        println!("# breaks no law");
        return Ok(ExitCode::SUCCESS);
    };
    eprintln!("after {} runs: {}", small.runs, small.violation.text);
    print!("{}", small.case.to_toml(&source_commit()));
    Ok(ExitCode::from(1))
}

fn run_seeds(options: &Options, totals: &mut Totals, commit: &str, began: Instant) {
    let base = options.from.unwrap_or_else(fresh_seed);
    let time = match (
        options.time,
        options.cpu.is_some() || options.count.is_some(),
    ) {
        (Some(time), _) => time,
        (None, true) => Duration::MAX,
        (None, false) => Duration::from_secs(60),
    };
    let cpu = options.cpu.unwrap_or(Duration::MAX);
    let count = options.count.unwrap_or(u64::MAX);
    for index in 0..count {
        if began.elapsed() >= time || cpu_time() >= cpu {
            break;
        }
        let seed = hash64_seeded(base, &index.to_le_bytes());
        let scenario = options
            .scenario
            .unwrap_or_else(|| scenario_for_seed_index(index));
        let is_due = |every| options.scenario.is_none() && (index + 1).is_multiple_of(every);
        let extra = EXTRA
            .into_iter()
            .filter_map(|(it, every)| is_due(every).then_some(it));
        for scenario in std::iter::once(scenario).chain(extra) {
            if let Some(failure) = totals.run_seed(scenario, seed, Verbosity::Silent) {
                print_failure(failure, commit);
                if !options.keep_going {
                    return;
                }
            }
        }
    }
}

/// A seed that was never used before. Only the start of a hunt uses it, and each seed of a hunt is
/// printed.
fn fresh_seed() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let nanos = since.map_or(0, |since| since.as_nanos());
    hash64_seeded(u64::from(std::process::id()), &nanos.to_le_bytes())
}

fn print_failure(failure: &Failure, commit: &str) {
    eprintln!("{}", failure.text);
    println!("{}", failure.replay_command(commit));
}

fn print_totals(options: &Options, totals: &Totals) -> ExitCode {
    let cpu = cpu_time();
    if options.json {
        println!("{}", totals.to_json(cpu));
    } else if options.verbosity() == Verbosity::Silent {
        println!(
            "{} seeds, {} requests answered, {} elections, {:.1} simulated s, {:.1} CPU s, trace {:016x}",
            totals.seeds,
            totals.acked,
            totals.elections,
            totals.sim as f64 / 1e9,
            cpu.as_secs_f64(),
            totals.trace_hash,
        );
        println!("{}", totals.marks_report());
    }
    let never = totals.marks_never_hit();
    if options.all_marks && !never.is_empty() {
        eprintln!("marks that these seeds never hit: {}", never.join(" "));
        return ExitCode::from(1);
    }
    if totals.failures.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(1)
    }
}
