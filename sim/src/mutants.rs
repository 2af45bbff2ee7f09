//! Measures the simulator: it must find each deliberate bug in `sim/mutants`.
//!
//! The patches are applied to a copy of the tree in `target/mutants`, as many as possible in one
//! build (`combined_build`). The result is run with fresh seeds (`runner`). A table keeps
//! the results (`hunt_results`). It is written after each mutant, so a run that was stopped
//! continues where it was.

mod combined_build;
mod hunt_results;
mod runner;

pub use hunt_results::{Verdict, read_results, write_results};

use crate::run::arguments::parse_seconds;
use crate::run::report::source_commit;
use runner::MutantRunner;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tenure_core::base::hash::hash64;

/// The flags of `cargo sim mutants`.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// Hunt only the mutants with this text in their names
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// The most processor time of one hunt, which does not depend on the load of the machine
    #[arg(long, value_name = "SECONDS", default_value = "120s", value_parser = parse_seconds)]
    cpu: Duration,
    /// Also hunt the mutants that were found at another commit
    #[arg(long)]
    again: bool,
    /// Build without optimization, for mutants that are found in less time than that takes
    #[arg(long)]
    unoptimized: bool,
    /// Write the results to sim/mutants/table.tsv
    #[arg(long)]
    table: bool,
}

/// Runs `cargo sim mutants`.
pub fn run(options: &Options) -> ExitCode {
    match hunt_all(options) {
        Ok(0) => ExitCode::SUCCESS,
        Ok(survivors) => {
            println!("{survivors} mutants live");
            ExitCode::from(1)
        }
        Err(problem) => {
            eprintln!("{problem}");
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

fn hunt_all(options: &Options) -> Result<usize, String> {
    let runner = MutantRunner::new(!options.unoptimized)?;
    let table = if options.table {
        results_table_path()
    } else {
        runner.home.join("table.tsv")
    };
    let mut known = read_results(&table);
    let patches = list_patches()?;
    let names: Vec<String> = patches.iter().map(|(name, _)| name.clone()).collect();
    known.retain(|verdict| names.contains(&verdict.name));
    let commit = source_commit();
    let mut pending = Vec::new();
    for mutant in select_mutants(options, patches)? {
        let is_known = known.iter().find(|verdict| {
            let is_new = !options.again || verdict.commit == commit;
            let is_dead = verdict.killed_by.is_some() && verdict.patch_hash == mutant.patch_hash;
            is_new && is_dead && verdict.name == mutant.name
        });
        match is_known {
            Some(verdict) => println!("{}", verdict.to_line().replace('\t', "  ")),
            None => pending.push(mutant),
        }
    }
    let woven = runner.combine_mutants(&pending)?;
    // Mutants that are built already come first.
    pending.sort_by_key(|mutant| !woven.contains(&mutant.name));
    let mut survivors = 0;
    for mutant in &pending {
        let seconds = options.cpu.as_secs();
        let verdict = match runner.hunt(mutant, woven.contains(&mutant.name), seconds) {
            Ok(verdict) => verdict,
            Err(problem) => {
                // A mutant that can't be tried does not stop the others.
                println!("{problem}");
                survivors += 1;
                continue;
            }
        };
        let commit = commit.clone();
        let verdict = Verdict { commit, ..verdict };
        println!("{}", verdict.to_line().replace('\t', "  "));
        survivors += usize::from(verdict.killed_by.is_none());
        known.retain(|other| other.name != verdict.name);
        known.push(verdict);
        write_results(&table, &mut known)?;
    }
    Ok(survivors)
}

/// The mutants that the options select.
fn select_mutants(
    options: &Options,
    patches: Vec<(String, PathBuf)>,
) -> Result<Vec<Mutant>, String> {
    let only = options.only.as_deref().unwrap_or_default();
    let chosen = patches.into_iter().filter(|(name, _)| name.contains(only));
    chosen
        .map(|(name, path)| Mutant::read(name, &path))
        .collect()
}

/// A deliberate bug.
struct Mutant {
    name: String,
    path: PathBuf,
    text: String,
    /// The hash of what the patch does.
    patch_hash: u64,
}

/// The hash of what a patch does: of its head, and of the lines that it removes and adds. Their
/// position and context, and the `why` of the head, may change without another hash.
pub fn patch_hash(patch: &str) -> u64 {
    let is_head = |line: &&str| !line.starts_with("diff ");
    let (head, changes) = (patch.lines().take_while(is_head), patch.lines());
    let head = head.filter(|line| !line.starts_with("why: "));
    let changes = changes.skip_while(is_head);
    let changes = changes.filter(|line| line.starts_with(['+', '-']));
    let meant: Vec<&str> = head.chain(changes).collect();
    hash64(meant.join("\n").as_bytes())
}

impl Mutant {
    fn read(name: String, path: &Path) -> Result<Self, String> {
        let path = path.canonicalize().map_err(|error| error.to_string())?;
        let text = fs::read_to_string(&path).map_err(|error| error.to_string())?;
        let patch = patch_hash(&text);
        Ok(Self {
            name,
            path,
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

    /// The number at the start of its name, which selects it in a build of many mutants.
    fn number(&self) -> u64 {
        let digits = self.name.split('-').next().unwrap_or_default();
        digits.parse().unwrap_or(0)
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
