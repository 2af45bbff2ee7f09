//! `cargo sim`: runs seeds, reproduces one, and hunts mutants.

use std::process::ExitCode;
use std::time::{Duration, Instant};
use tenure_core::base::hash::hash64_seeded;
use tenure_sim::exhaustive_search::{self, Bounds, InjectedBug};
use tenure_sim::mutants;
use tenure_sim::run::case_file::RunCase;
use tenure_sim::run::report::{Failure, Totals, capture_panics, cpu_time, source_commit};
use tenure_sim::run::shrink::shrink;
use tenure_sim::run::trace::Verbosity;
use tenure_sim::scenario::Scenario;

const USAGE: &str = "\
cargo sim [SEED]... [--scenario NAME] [--trace | --transcript] [--json]
cargo sim [--for 45s | --cpu 45s] [--seeds N] [--from SEED] [--scenario NAME] [--keep-going] [--all-marks] [--json]
cargo sim SEED --shrink [--scenario NAME] [--for 120s]
cargo sim --replay FILE [--trace | --transcript | --shrink] [--json]
cargo sim search [--ballots 2] [--commands 0] [--signs 0] [--crashes 1] [--lie reports|bases|signs] [--for 20s] [--whole] [--remember] [--json]
cargo sim mutants [--only NAME] [--unoptimized] [--cpu SECONDS] [--again] [--table]

Without a seed: fresh ones for 60 s. Scenarios: ";

#[derive(Debug, Default)]
struct Options {
    seeds: Vec<u64>,
    count: Option<u64>,
    time: Option<Duration>,
    cpu: Option<Duration>,
    from: Option<u64>,
    scenario: Option<Scenario>,
    verbosity: Verbosity,
    json: bool,
    keep_going: bool,
    all_marks: bool,
    shrink: bool,
    replay: Option<String>,
}

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1).peekable();
    if arguments.peek().is_some_and(|first| first == "mutants") {
        arguments.next();
        return mutants::main(arguments);
    }
    if arguments.peek().is_some_and(|first| first == "search") {
        arguments.next();
        return run_search(arguments).unwrap_or_else(|problem| {
            eprintln!("{problem}\n\n{USAGE}");
            ExitCode::from(2)
        });
    }
    match parse_options(arguments).and_then(|options| run(&options)) {
        Ok(code) => code,
        Err(problem) => {
            let names: Vec<&str> = Scenario::ALL.iter().map(|(name, _)| *name).collect();
            eprintln!("{problem}\n\n{USAGE}{}", names.join(" "));
            ExitCode::from(2)
        }
    }
}

fn parse_options(mut arguments: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options::default();
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or(format!("{argument} wants a value"));
        match argument.as_str() {
            "--scenario" => {
                let name = value()?;
                let found = Scenario::from_name(&name);
                options.scenario = Some(found.ok_or(format!("no scenario is called {name}"))?);
            }
            "--for" => options.time = Some(parse_seconds(&value()?)?),
            "--cpu" => options.cpu = Some(parse_seconds(&value()?)?),
            "--seeds" => options.count = Some(parse_number(&value()?)?),
            "--from" => options.from = Some(parse_number(&value()?)?),
            "--trace" => options.verbosity = Verbosity::All,
            "--transcript" => options.verbosity = Verbosity::Transcript,
            "--json" => options.json = true,
            "--all-marks" => options.all_marks = true,
            "--shrink" => options.shrink = true,
            "--replay" => options.replay = Some(value()?),
            "--keep-going" => options.keep_going = true,
            other => options.seeds.push(parse_number(other)?),
        }
    }
    Ok(options)
}

/// Runs `cargo sim search`.
fn run_search(mut arguments: impl Iterator<Item = String>) -> Result<ExitCode, String> {
    capture_panics();
    let (mut bounds, mut json, mut whole) = (Bounds::default(), false, false);
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or(format!("{argument} wants a value"));
        match argument.as_str() {
            "--ballots" => bounds.ballots = parse_number(&value()?)?,
            "--commands" => bounds.commands = parse_number(&value()?)?,
            "--signs" => bounds.stop_signs = parse_number(&value()?)?,
            "--crashes" => bounds.crashes = parse_number(&value()?)?,
            "--for" => bounds.time = parse_seconds(&value()?)?,
            "--lie" => {
                let name = value()?;
                bounds.bug =
                    Some(InjectedBug::from_name(&name).ok_or(format!("{name} is no lie"))?);
            }
            "--json" => json = true,
            "--whole" => whole = true,
            "--remember" => bounds.keeps_obsolete = true,
            other => return Err(format!("search does not know {other}")),
        }
    }
    let found = exhaustive_search::search(&bounds);
    exhaustive_search::print_result(&found, cpu_time(), json);
    let is_short = whole && !found.is_complete;
    Ok(ExitCode::from(u8::from(
        found.violation.is_some() || is_short,
    )))
}

fn parse_number(text: &str) -> Result<u64, String> {
    let parsed = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    parsed.map_err(|_| format!("{text} is no number"))
}

fn parse_seconds(text: &str) -> Result<Duration, String> {
    parse_number(text.strip_suffix('s').unwrap_or(text)).map(Duration::from_secs)
}

/// In a hunt one seed in so many also runs the scenarios of [`EXTRA`]. Turns of their own would give
/// the seeds other scenarios, and the fixed seeds of `.ci/run` would miss rare marks.
const EXTRA_EVERY: u64 = 32;
const EXTRA: [Scenario; 2] = [Scenario::Work, Scenario::LateRequests];

/// The scenario of the `index`-th seed of a hunt: every other seed runs the swarm, the rest take
/// turns.
fn scenario_for_seed_index(index: u64) -> Scenario {
    let others = Scenario::ALL
        .iter()
        .map(|(_, scenario)| *scenario)
        .filter(|scenario| *scenario != Scenario::Swarm && !EXTRA.contains(scenario));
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
    let print = options.verbosity;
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
        (None, None) => return Err("--shrink wants a seed or a file".to_owned()),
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
        let has_extra = options.scenario.is_none() && (index + 1).is_multiple_of(EXTRA_EVERY);
        let extra = EXTRA.into_iter().filter(|_| has_extra);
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
    } else if options.verbosity == Verbosity::Silent {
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
