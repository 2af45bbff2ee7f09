//! Builds one simulator with all mutants, and runs it as one of them.

use super::combined_build::{CHOICE, CHOOSE, MAIN, MutantSchema};
use super::{Mutant, Verdict, read_source, workspace_root};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

/// The signals that end a process that has used up its CPU time.
const SIGXCPU: i32 = 24;
const SIGKILL: i32 = 9;
/// A single run that takes more processor time than this is endless.
const RUN_CPU_MAX: Duration = Duration::from_secs(60);
/// The number that selects no mutant.
pub(super) const UNCHANGED: u64 = 0;

/// The simulator with all mutants.
pub(super) struct MutantRunner {
    program: PathBuf,
}

fn error_text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

fn run_command(command: &mut Command) -> Result<Output, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    command
        .output()
        .map_err(|error| format!("{program}: {error}"))
}

fn write_file(to: &Path, bytes: &[u8]) -> Result<(), String> {
    if fs::read(to).is_ok_and(|there| there == bytes) {
        return Ok(()); // cargo builds again only what changed
    }
    if let Some(folder) = to.parent() {
        fs::create_dir_all(folder).map_err(error_text)?;
    }
    fs::write(to, bytes).map_err(error_text)
}

/// Removes files that the source no longer has.
fn remove_stale_files(folder: &Path, known: &BTreeSet<PathBuf>) -> Result<(), String> {
    for entry in fs::read_dir(folder).map_err(error_text)? {
        let path = entry.map_err(error_text)?.path();
        if path.is_dir() {
            remove_stale_files(&path, known)?;
        } else if !known.contains(&path) {
            fs::remove_file(path).map_err(error_text)?;
        }
    }
    Ok(())
}

/// Copies the files that git knows to `tree`, with their present content and with the mutants.
fn write_tree(tree: &Path, schema: &MutantSchema) -> Result<(), String> {
    let listed = run_command(
        Command::new("git")
            .args(["ls-files", "-co", "--exclude-standard"])
            .current_dir(workspace_root()),
    )?;
    let mut known = BTreeSet::new();
    for name in String::from_utf8_lossy(&listed.stdout).lines() {
        let Ok(mut bytes) = fs::read(workspace_root().join(name)) else {
            continue; // it is deleted, and that is not committed
        };
        if Path::new(name).extension().is_some_and(|it| it == "rs") {
            let text = schema.combined_source(name, &read_source(name)?);
            bytes = Vec::from(match name {
                "core/src/lib.rs" => text + CHOICE,
                "sim/src/bin/sim.rs" => text.replace(MAIN, &format!("{MAIN}{CHOOSE}")),
                _ => text,
            });
        }
        write_file(&tree.join(name), &bytes)?;
        known.insert(tree.join(name));
    }
    remove_stale_files(tree, &known)
}

impl MutantRunner {
    /// Builds in the folder `mutants` of cargo's target directory.
    pub(super) fn build(schema: &MutantSchema) -> Result<Self, String> {
        let target = std::env::var_os("CARGO_TARGET_DIR");
        let target = target.map_or_else(|| workspace_root().join("target"), PathBuf::from);
        let home = std::path::absolute(target.join("mutants")).map_err(error_text)?;
        let tree = home.join("tree");
        write_tree(&tree, schema)?;
        let built = run_command(
            Command::new("cargo")
                .args("build -q --profile sim -p tenure-sim --bin sim".split(' '))
                .env("CARGO_TARGET_DIR", home.join("build"))
                .env("CARGO_INCREMENTAL", "1")
                .current_dir(&tree),
        )?;
        if !built.status.success() {
            let tree = tree.display();
            let stderr = String::from_utf8_lossy(&built.stderr);
            return Err(format!("the mutants in {tree} do not compile: {stderr}"));
        }
        let program = home.join("build/sim/sim");
        Ok(Self { program })
    }

    /// Whether the seed of an earlier hunt still finds the mutant.
    pub(super) fn is_killed_by(&self, mutant: &Mutant, earlier: &Verdict) -> Result<bool, String> {
        let arguments = [&earlier.seed, "--scenario", &earlier.scenario];
        let ran = self.run(mutant.number(), &arguments, RUN_CPU_MAX)?;
        // A mutant that makes a run endless is found as well, because no other run is.
        let is_endless = matches!(ran.status.signal(), Some(SIGKILL | SIGXCPU));
        let is_killed = is_endless || parse_verdict(mutant, &ran).killed_by.is_some();
        if is_killed {
            self.check_seed_without_mutant(earlier)?;
        }
        Ok(is_killed)
    }

    /// Runs seeds until one finds the mutant: those that `from` determines, or else fresh ones.
    pub(super) fn hunt(
        &self,
        mutant: &Mutant,
        from: Option<u64>,
        cpu: Duration,
    ) -> Result<Verdict, String> {
        let mut arguments = vec![format!("--cpu={}s", cpu.as_secs())];
        arguments.extend(from.map(|seed| format!("--from={seed}")));
        let scenario = mutant.patch_header_value("scenario");
        arguments.extend(scenario.map(|name| format!("--scenario={name}")));
        let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
        let hunted = self.run(mutant.number(), &arguments, cpu + RUN_CPU_MAX)?;
        if hunted.status.code().is_none() {
            let name = &mutant.name;
            return Err(format!(
                "the hunt of {name} ended without a seed ({}): run it again",
                hunted.status
            ));
        }
        let verdict = parse_verdict(mutant, &hunted);
        if verdict.killed_by.is_some() {
            self.check_seed_without_mutant(&verdict)?;
        }
        Ok(verdict)
    }

    /// A seed that also fails without the mutant proves nothing about it, and has found a real bug.
    fn check_seed_without_mutant(&self, verdict: &Verdict) -> Result<(), String> {
        let Verdict { seed, scenario, .. } = verdict;
        let control = self.run(UNCHANGED, &[seed, "--scenario", scenario], RUN_CPU_MAX)?;
        match control.status.success() {
            true => Ok(()),
            false => Err(format!(
                "`cargo sim {seed} --scenario {scenario}` fails also without a mutant"
            )),
        }
    }

    fn run(&self, mutant: u64, arguments: &[&str], cpu_max: Duration) -> Result<Output, String> {
        // The kernel ends a process that exceeds its CPU time.
        let limited = r#"ulimit -t "$0" && exec "$@""#;
        run_command(
            Command::new("sh")
                .args(["-c", limited, &cpu_max.as_secs().to_string()])
                .arg(&self.program)
                .arg("--json")
                .args(arguments)
                .env("TENURE_MUTANT", mutant.to_string()),
        )
    }
}

fn parse_verdict(mutant: &Mutant, hunted: &Output) -> Verdict {
    let text = String::from_utf8_lossy(&hunted.stdout);
    let json = text.lines().last().unwrap_or_default();
    let field = |key: &str| {
        let after = json.split(&format!("\"{key}\":")).nth(1)?;
        let end = after.trim_start_matches('"').find(['"', ',', '}'])?;
        Some(after.trim_start_matches('"')[..end].to_owned())
    };
    Verdict {
        killed_by: field("law"),
        seed: field("seed").unwrap_or_default(),
        cpu_s: field("cpu_s").unwrap_or_default(),
        scenario: field("scenario").unwrap_or_default(),
        ..mutant.initial_verdict()
    }
}
