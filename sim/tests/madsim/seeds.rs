//! Chooses the seeds, and runs each in a process of its own.
//!
//! Tokio's channels order their wake-ups by a counter of the process. In a shared process, a run would depend on those
//! before it, and its seed would not repeat it.

use crate::disk::Disks;
use madsim::runtime::Runtime;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::ops::Range;
use std::process::{self, Command};
use std::time::Duration;
use std::{env, thread};

const NETWORK: &str = "[net]\nsend_latency = { start = { secs = 0, nanos = 1000000 }, end = { secs = 0, nanos = 8000000 } }\n";
const SIMULATED_TIME_MAX: Duration = Duration::from_secs(500);
const DEFAULT_SEEDS: Range<u64> = 1..11;
/// Is set in the process of one run.
const SEED_OF_PROCESS: &str = "TENURE_SEED_OF_PROCESS";
/// Precedes the result in the output of that process.
const RESULT_PREFIX: &str = "result: ";

fn setting(name: &str) -> Option<u64> {
    Some(env::var(name).ok()?.parse().expect("it is a number"))
}

pub(crate) fn seeds() -> Range<u64> {
    let count = setting("TENURE_SEEDS");
    match setting("TENURE_SEED") {
        Some(first) => first..first + count.unwrap_or(1),
        None => count.map_or(DEFAULT_SEEDS, |count| 1..1 + count),
    }
}

/// Whether the seeds are the default ones, which are known to reach every case.
pub(crate) fn has_default_seeds() -> bool {
    seeds() == DEFAULT_SEEDS
}

/// Runs the scenario of the test with this name, which must have only one. An error is the output of the failed run.
pub(crate) fn try_seed<F: Future<Output: Serialize + DeserializeOwned> + 'static>(
    test: &str,
    seed: u64,
    scenario: fn() -> F,
) -> Result<F::Output, String> {
    if let Some(seed) = setting(SEED_OF_PROCESS) {
        run_and_exit(seed, scenario);
    }
    let ended = Command::new(env::current_exe().expect("the program has a path"))
        .args(["--exact", test, "--nocapture"])
        .env(SEED_OF_PROCESS, seed.to_string())
        .output()
        .expect("the program starts");
    if !ended.status.success() {
        return Err(String::from_utf8_lossy(&ended.stderr).into_owned());
    }
    let output = String::from_utf8_lossy(&ended.stdout);
    let result = output.split_once(RESULT_PREFIX).expect("the test exists").1;
    Ok(serde_json::from_str(result).expect("the result is JSON"))
}

/// Like [`try_seed`], for a run that must succeed.
pub(crate) fn run_seed<F: Future<Output: Serialize + DeserializeOwned> + 'static>(
    test: &str,
    seed: u64,
    scenario: fn() -> F,
) -> F::Output {
    try_seed(test, seed, scenario).unwrap_or_else(|output| {
        panic!("{output}\nagain with: TENURE_SEED={seed} cargo madsim {test}")
    })
}

/// On a new thread, the keys of hash maps also come from the seed.
fn run_and_exit<F: Future<Output: Serialize> + 'static>(seed: u64, scenario: fn() -> F) -> ! {
    let run = thread::spawn(move || {
        let config = NETWORK.parse().expect("it is TOML");
        let mut runtime = Runtime::with_seed_and_config(seed, config);
        runtime.set_time_limit(SIMULATED_TIME_MAX);
        runtime.add_simulator::<Disks>();
        let result = serde_json::to_string(&runtime.block_on(scenario()));
        println!(
            "{RESULT_PREFIX}{}",
            result.expect("the result is plain data")
        );
    });
    process::exit(i32::from(run.join().is_err()))
}
