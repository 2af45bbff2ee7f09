//! Builds mutants and hunts them.

use super::combined_build::{CHOICE, CHOOSE, MAIN, MutantSchema};
use super::{Mutant, Verdict, workspace_root};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The signals that end a process that has used up its CPU time.
const SIGXCPU: i32 = 24;
const SIGKILL: i32 = 9;

/// A copy of the source tree, and what is built from it.
pub(super) struct MutantRunner {
    pub(super) home: PathBuf,
    tree: PathBuf,
    optimizes: bool,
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
        if path.ends_with(".git") {
            continue;
        }
        if path.is_dir() {
            remove_stale_files(&path, known)?;
        } else if !known.contains(&path) {
            fs::remove_file(path).map_err(error_text)?;
        }
    }
    Ok(())
}

impl MutantRunner {
    pub(super) fn new(optimizes: bool) -> Result<Self, String> {
        let home = workspace_root().join("target/mutants");
        let tree = home.join("tree");
        fs::create_dir_all(&tree).map_err(error_text)?;
        if !tree.join(".git").exists() {
            // With its own repository, `git apply` takes this folder for the root of the tree.
            run_command(Command::new("git").args(["init", "-q"]).current_dir(&tree))?;
        }
        Ok(Self {
            home,
            tree,
            optimizes,
        })
    }

    /// Copies the files that git knows, with their present content, and no others.
    fn copy_source_tree(&self) -> Result<(), String> {
        let listed = run_command(
            Command::new("git")
                .args(["ls-files", "-co", "--exclude-standard"])
                .current_dir(workspace_root()),
        )?;
        let mut known = BTreeSet::new();
        for name in String::from_utf8_lossy(&listed.stdout).lines() {
            if let Ok(bytes) = fs::read(workspace_root().join(name)) {
                write_file(&self.tree.join(name), &bytes)?;
                known.insert(self.tree.join(name));
            }
        }
        remove_stale_files(&self.tree, &known)
    }

    fn apply_patch(&self, mutant: &Mutant) -> Result<(), String> {
        let applied = run_command(
            Command::new("git")
                .arg("apply")
                .arg(&mutant.path)
                .current_dir(&self.tree),
        )?;
        if applied.status.success() {
            return Ok(());
        }
        let stderr = String::from_utf8_lossy(&applied.stderr);
        Err(format!("{} no longer applies: {stderr}", mutant.name))
    }

    /// Puts as many mutants as possible into one build, and returns their names.
    pub(super) fn combine_mutants(&self, mutants: &[Mutant]) -> Result<BTreeSet<String>, String> {
        let (mut loom, mut woven) = (MutantSchema::default(), BTreeSet::new());
        self.copy_source_tree()?;
        for mutant in mutants {
            let files = mutant.text.lines();
            let files: Vec<&str> = files
                .filter_map(|line| line.strip_prefix("+++ b/"))
                .collect();
            if self.apply_patch(mutant).is_err() {
                continue; // the hunt of this mutant reports the error
            }
            let mut changed = Vec::new();
            for file in files {
                let old = fs::read_to_string(workspace_root().join(file)).map_err(error_text)?;
                let new = fs::read_to_string(self.tree.join(file)).map_err(error_text)?;
                write_file(&self.tree.join(file), old.as_bytes())?;
                changed.push((file.to_owned(), old, new));
            }
            if loom.try_add_mutant(mutant.number(), &changed) {
                woven.insert(mutant.name.clone());
            }
        }
        if woven.len() < 2 {
            return Ok(BTreeSet::new());
        }
        for name in loom.changed_files() {
            let text = fs::read_to_string(workspace_root().join(name)).map_err(error_text)?;
            write_file(
                &self.tree.join(name),
                loom.combined_source(name, &text).as_bytes(),
            )?;
        }
        self.edit_file("core/src/lib.rs", |text| text + CHOICE)?;
        let choose = format!("{MAIN}{CHOOSE}");
        self.edit_file("sim/src/bin/sim.rs", |text| text.replace(MAIN, &choose))?;
        // One build for each mutant would take hours.
        let tree = self.tree.display();
        self.build()
            .map_err(|reason| format!("the tree with all mutants, in {tree}, {reason}"))?;
        fs::copy(self.built_binary(), self.combined_binary()).map_err(error_text)?;
        Ok(woven)
    }

    fn edit_file(&self, name: &str, how: impl FnOnce(String) -> String) -> Result<(), String> {
        let path = self.tree.join(name);
        let text = fs::read_to_string(&path).map_err(error_text)?;
        fs::write(path, how(text)).map_err(error_text)
    }

    /// The program that cargo builds.
    fn built_binary(&self) -> PathBuf {
        self.home.join("build/release/sim")
    }

    /// The program with many mutants.
    fn combined_binary(&self) -> PathBuf {
        self.home.join("many")
    }

    fn build(&self) -> Result<(), String> {
        let mut cargo = Command::new("cargo");
        cargo.args([
            "build",
            "--release",
            "-q",
            "-p",
            "tenure-sim",
            "--bin",
            "sim",
        ]);
        let level = if self.optimizes { "1" } else { "0" };
        let built = run_command(
            cargo
                .env("CARGO_TARGET_DIR", self.home.join("build"))
                // Most mutants are found within seconds, so a quick build matters more than a fast
                // program.
                .env("CARGO_INCREMENTAL", level)
                .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", level)
                .env("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "256")
                .current_dir(&self.tree),
        )?;
        if built.status.success() {
            return Ok(());
        }
        let stderr = String::from_utf8_lossy(&built.stderr);
        Err(format!("does not compile: {stderr}"))
    }

    /// Hunts a mutant. One that is not `woven` is built first, which overwrites the tree of the
    /// others; so hunt the `woven` ones before.
    pub(super) fn hunt(
        &self,
        mutant: &Mutant,
        woven: bool,
        seconds: u64,
    ) -> Result<Verdict, String> {
        if !woven {
            self.copy_source_tree()?;
            self.apply_patch(mutant)?;
        }
        let mut sim = self.combined_binary();
        if !woven {
            self.build()
                .map_err(|reason| format!("{} {reason}", mutant.name))?;
            sim = self.built_binary();
        }
        let scenario = mutant
            .patch_header_value("scenario")
            .map(|name| ["--scenario", name]);
        // The kernel ends a process that exceeds its CPU time.
        let limited = r#"ulimit -t "$0" && exec "$@""#;
        let hunted = run_command(
            Command::new("sh")
                .args(["-c", limited, &(seconds + 60).to_string()])
                .arg(sim)
                .args(["--json", "--cpu", &format!("{seconds}s")])
                .args(scenario.iter().flatten())
                .env("TENURE_MUTANT", mutant.number().to_string())
                .current_dir(&self.tree),
        )?;
        Ok(parse_verdict(mutant, &hunted))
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
    // A mutant that makes a run endless is found as well, because no other run is.
    let endless = matches!(hunted.status.signal(), Some(SIGKILL | SIGXCPU));
    let killed_by =
        field("law").or_else(|| endless.then(|| "the world comes to an end".to_owned()));
    Verdict {
        killed_by,
        seed: field("seed").unwrap_or_default(),
        cpu_s: field("cpu_s").unwrap_or_default(),
        scenario: field("scenario").unwrap_or_default(),
        ..mutant.initial_verdict()
    }
}
