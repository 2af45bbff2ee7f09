//! Measures the simulator: it must find each deliberate bug in `sim/mutants`.
//!
//! The patches (`patch`) are all applied in one build (`combined_build`), which then runs as one
//! mutant at a time (`runner`). A table keeps the seed that found each (`hunt_results`). That seed is
//! tried first, and a hunt follows only if the source has changed so that it misses the bug.

mod combined_build;
mod hunt_results;
mod patch;
mod runner;

pub use hunt_results::{Verdict, read_results, write_results};

use crate::run::arguments::{parse_number, parse_seconds};
use combined_build::MutantSchema;
use runner::MutantRunner;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tenure_core::base::hash::hash64;

/// The flags of `cargo sim mutants`.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// Check only the mutants with this text in their names
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// The most processor time of one hunt, which does not depend on the load of the machine
    #[arg(long, value_name = "SECONDS", default_value = "300s", value_parser = parse_seconds)]
    cpu: Duration,
    /// Derive the seeds of each hunt from this one, instead of using fresh ones
    #[arg(long, value_name = "SEED", value_parser = parse_number)]
    from: Option<u64>,
    /// Hunt without trying the recorded seed
    #[arg(long)]
    again: bool,
    /// Skip a mutant if its recorded seed misses it, and its last hunt took longer than this
    #[arg(long, value_name = "SECONDS", value_parser = parse_seconds)]
    skip_slower: Option<Duration>,
    /// Write the results of hunts to sim/mutants/table.tsv
    #[arg(long)]
    table: bool,
}

/// Runs `cargo sim mutants`.
pub fn run(options: &Options) -> ExitCode {
    match check_all(options) {
        Ok(survivors) => ExitCode::from(u8::from(survivors > 0)),
        Err(problem) => {
            eprintln!("error: {problem}");
            ExitCode::from(2)
        }
    }
}

/// The root of the workspace.
pub fn workspace_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// All patches in `sim/mutants`, by name.
pub fn list_patches() -> Result<Vec<(String, PathBuf)>, String> {
    let folder = workspace_root().join("sim/mutants");
    let entries =
        fs::read_dir(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let mut found = Vec::new();
    for entry in entries {
        let path = entry.map_err(|error| error.to_string())?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "patch")
            && let Some(name) = path.file_stem().and_then(|name| name.to_str())
        {
            found.push((name.to_owned(), path));
        }
    }
    found.sort();
    Ok(found)
}

/// The table in the repository, which `cargo mutants-table` writes: each deliberate bug and what
/// found it.
pub fn results_table_path() -> PathBuf {
    workspace_root().join("sim/mutants/table.tsv")
}

/// Checks that each patch applies, and changes nothing but the bodies of functions.
///
/// # Errors
///
/// The first patch that does not.
pub fn check_patches() -> Result<(), String> {
    combine(&read_mutants()?).map(drop)
}

fn read_source(name: &str) -> Result<String, String> {
    fs::read_to_string(workspace_root().join(name)).map_err(|error| format!("{name}: {error}"))
}

fn read_mutants() -> Result<Vec<Mutant>, String> {
    let patches = list_patches()?.into_iter();
    patches
        .map(|(name, path)| Mutant::read(name, &path))
        .collect()
}

fn combine(mutants: &[Mutant]) -> Result<MutantSchema, String> {
    let mut schema = MutantSchema::default();
    let mut numbers = BTreeSet::from([runner::UNCHANGED]);
    for mutant in mutants {
        let name = &mutant.name;
        if !numbers.insert(mutant.number()) {
            return Err(format!("{name} must begin with a number of its own"));
        }
        let changed = patch::apply(&mutant.text, read_source);
        let changed = changed.map_err(|problem| format!("{name}: {problem}"))?;
        if !schema.try_add_mutant(mutant.number(), &changed) {
            return Err(format!(
                "{name} changes more than the bodies of functions: declare new items inside a body"
            ));
        }
    }
    Ok(schema)
}

/// Returns the number of mutants that live. The table is written after each hunt, so a run that was
/// stopped loses none.
fn check_all(options: &Options) -> Result<usize, String> {
    let mut mutants = read_mutants()?;
    let schema = combine(&mutants)?;
    let mut known = read_results(&results_table_path());
    known.retain(|verdict| mutants.iter().any(|it| it.name == verdict.name));
    let only = options.only.as_deref().unwrap_or_default();
    mutants.retain(|mutant| mutant.name.contains(only));
    if mutants.is_empty() {
        return Err(format!("no mutant has `{only}` in its name"));
    }
    let runner = MutantRunner::build(&schema)?;
    let mut survivors = 0;
    for mutant in &mutants {
        let recorded = known.iter().find(|verdict| mutant.has_died_in(verdict));
        let Some(verdict) = hunt_if_needed(options, &runner, mutant, recorded)? else {
            continue;
        };
        println!("{}", verdict.to_line().replace('\t', "  "));
        survivors += usize::from(verdict.killed_by.is_none());
        if options.table {
            known.retain(|other| other.name != verdict.name);
            known.push(verdict);
            write_results(&results_table_path(), &mut known)?;
        }
    }
    // As cargo prints it, for the scripts that count.
    let passed = mutants.len() - survivors;
    println!("test result: {passed} passed; {survivors} failed");
    Ok(survivors)
}

/// The result of the mutant's hunt, if it needs one.
fn hunt_if_needed(
    options: &Options,
    runner: &MutantRunner,
    mutant: &Mutant,
    recorded: Option<&Verdict>,
) -> Result<Option<Verdict>, String> {
    let name = &mutant.name;
    if let Some(recorded) = recorded.filter(|_| !options.again) {
        if runner.is_killed_by(mutant, recorded)? {
            println!("{name}  killed by its recorded seed");
            return Ok(None);
        }
        let took = recorded.cpu_s.parse().map(Duration::from_secs_f64);
        if (options.skip_slower.zip(took.ok())).is_some_and(|(limit, took)| took > limit) {
            println!("SKIPPED (slow-hunt): {name} needs `cargo mutants-table --only {name}`");
            return Ok(None);
        }
    }
    runner.hunt(mutant, options.from, options.cpu).map(Some)
}

/// A deliberate bug.
struct Mutant {
    name: String,
    text: String,
    /// The hash of what the patch does.
    patch_hash: u64,
}

/// The hash of what a patch does: of its head, and of the lines that it removes and adds. Their
/// position and context, and the `why` of the head, may change without another hash.
pub fn patch_hash(patch: &str) -> u64 {
    let is_head = |line: &&str| !line.starts_with("diff ");
    let head = patch.lines().take_while(is_head);
    let changes = patch.lines();
    let head = head.filter(|line| !line.starts_with("why: "));
    let changes = changes.skip_while(is_head);
    let changes = changes.filter(|line| line.starts_with(['+', '-']));
    let meant: Vec<&str> = head.chain(changes).collect();
    hash64(meant.join("\n").as_bytes())
}

impl Mutant {
    fn read(name: String, path: &Path) -> Result<Self, String> {
        let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
        let patch = patch_hash(&text);
        Ok(Self {
            name,
            text,
            patch_hash: patch,
        })
    }

    /// The value of a `key: value` line before the patch.
    ///
    /// | key | value |
    /// |---|---|
    /// | `group` | what it breaks: A acceptor, ballots; B leader, commit; C catch-up, snapshots; D elections, reads; E epochs, members; F sessions, locks, time; G log, disk; H host; I server groups |
    /// | `scenario` | the scenario that it is hunted in, because the general hunt finds it too rarely |
    /// | `why` | a note for readers, such as what else it stands for |
    fn patch_header_value(&self, word: &str) -> Option<&str> {
        let heads = self
            .text
            .lines()
            .take_while(|line| !line.starts_with("diff "));
        let mut named = heads.filter_map(|line| line.split_once(": "));
        named
            .find(|(key, _)| *key == word)
            .map(|(_, value)| value.trim())
    }

    /// The number at the start of its name, which selects it in the build.
    fn number(&self) -> u64 {
        let digits = self.name.split('-').next().unwrap_or_default();
        digits.parse().unwrap_or(0)
    }

    /// Whether a hunt has found this mutant, with its present changes.
    fn has_died_in(&self, verdict: &Verdict) -> bool {
        let is_same = verdict.name == self.name && verdict.patch_hash == self.patch_hash;
        is_same && verdict.killed_by.is_some()
    }

    fn initial_verdict(&self) -> Verdict {
        Verdict {
            name: self.name.clone(),
            patch_hash: self.patch_hash,
            group: self
                .patch_header_value("group")
                .unwrap_or_default()
                .to_owned(),
            ..Verdict::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_means_the_same_elsewhere_and_with_another_note() {
        let patch = |head: &str, context: &str, added: &str| {
            patch_hash(&format!(
                "group: A\n{head}diff --git a/x b/x\n@@ -1 +1 @@\n {context}\n-old\n+{added}\n"
            ))
        };
        let meant = patch("", "here", "new");
        assert_eq!(patch("why: no seed finds it\n", "there", "new"), meant);
        assert_ne!(patch("scenario: calm\n", "here", "new"), meant);
        assert_ne!(patch("", "here", "newer"), meant);
    }
}
