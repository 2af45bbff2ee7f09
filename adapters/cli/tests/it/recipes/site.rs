//! Runs the code blocks of `docs/RECIPES.md` in shells, against a server of their own.

use crate::process_tree::wait_until_signals_are_handled;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::LazyLock;
use std::{env, fs};
use tenure_tests::binary;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::process::Process;

pub(super) static PAGE: LazyLock<String> = LazyLock::new(|| binary::read_page("RECIPES.md"));

/// A program that notes its start, and runs until the test tells it the code to end with.
pub(super) const WAITS: &str = r#"echo "$WHO" >>started
until [ -s "end-$WHO" ]; do sleep 0.02; done
code=$(cat "end-$WHO"); rm "end-$WHO"; exit "$code""#;

/// A program that notes its start, and ends.
pub(super) const SHORT: &str = r#"echo "$WHO" >>started"#;

/// The code blocks of a section, which must have this many and name its cluster. They lack the line
/// that exports its address, since each test has a server of its own.
pub(super) fn blocks<const N: usize>(title: &str) -> [&'static str; N] {
    let mut sections = PAGE.split("\n## ");
    let section = sections.find(|section| section.lines().next() == Some(title));
    let section = section.expect(title);
    assert!(section.contains("locks.example"), "{title}: no cluster");
    let fenced = section.split("```").skip(1).step_by(2);
    let code = fenced.map(|block| block.split_once('\n').expect("it has lines").1);
    let export = "export TENURE_ENDPOINTS=locks.example:7601\n";
    let code = code.map(|code| code.trim_start_matches(export));
    code.collect::<Vec<_>>().try_into().expect(title)
}

/// A recipe with a shorter time or a smaller number.
pub(super) fn substitute(recipe: &str, original: &str, used: &str) -> String {
    assert!(recipe.contains(original), "no {original} in {recipe}");
    recipe.replace(original, used)
}

/// A shell. Its process group ends with it.
pub(super) struct Shell(Process);

impl Shell {
    pub(super) fn signal(&self, signal: Signal) {
        let group = i32::try_from(self.0.id()).ok().and_then(Pid::from_raw);
        kill_process_group(group.expect("it has a number"), signal).expect("it runs");
    }

    /// Sends SIGHUP to the first process alone, as `systemctl reload` does, and waits until that has
    /// handled it.
    pub(super) fn reload(&self) {
        self.0.signal(Signal::HUP);
        wait_until_signals_are_handled(self.0.id());
    }

    /// Waits for the end, checks the exit code, and returns the output.
    pub(super) fn expect_exit(mut self, code: i32) -> String {
        let status = self.0.wait_for_exit(PATIENCE);
        assert_eq!(status.code(), Some(code), "{}", self.0.output());
        self.0.output()
    }

    pub(super) fn wait_for_line(&self, text: &str) {
        let find = |line: &str| line.contains(text).then_some(());
        self.0.wait_for_line(PATIENCE, text, find);
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        if !self.0.has_exited() {
            self.signal(Signal::KILL);
        }
    }
}

/// A server, and a folder with the program that a recipe runs.
pub(super) struct RecipeRunner {
    pub(super) members: Members,
}

impl RecipeRunner {
    pub(super) fn new(program: &str, text: &str) -> Self {
        let mut members = Members::new(1);
        members.start_all();
        let path = members.path().join(program);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).expect("there is room");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is there");
        Self { members }
    }

    /// Starts a script as the machine `who`.
    pub(super) fn start(&self, who: &str, script: &str) -> Shell {
        let folder = self.members.path();
        let programs = binary::tenure().parent().expect("it is in a folder");
        let path = env::var("PATH").expect("it is set");
        let path = format!("{}:{}:{path}", folder.display(), programs.display());
        let mut command = Command::new("sh");
        command.args(["-c", script]).current_dir(folder).env_clear();
        command
            .env("PATH", path)
            .env("HOME", folder)
            .env("TENURE_CLIENT_FILE", "/dev/null")
            .env("WHO", who);
        command.env("TENURE_ENDPOINTS", self.members.client(1).to_string());
        Shell(Process::start(command.process_group(0)))
    }

    pub(super) fn run(&self, script: &str) -> String {
        self.start("test", script).expect_exit(0)
    }

    /// The lines that the programs have noted.
    pub(super) fn started(&self) -> Vec<String> {
        let text = fs::read_to_string(self.members.path().join("started"));
        let text = text.unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    pub(super) fn wait_until_started(&self, count: usize) {
        wait_until("the programs start", || self.started().len() >= count);
    }

    /// Lets the program of [`WAITS`] end.
    pub(super) fn end(&self, who: &str, code: i32) {
        let path = self.members.path().join(format!("end-{who}"));
        fs::write(path, code.to_string()).expect("there is room");
    }

    pub(super) fn show(&self, lock: &str) -> Value {
        let view = self.run(&format!("tenure show {lock} -o json"));
        serde_json::from_str(&view).expect("it is JSON")
    }

    pub(super) fn wait_until_held(&self, lock: &str) {
        wait_until("it is held", || self.show(lock)["holders"][0].is_object());
    }

    pub(super) fn wait_for_waiters(&self, lock: &str, count: usize) {
        wait_until("the claims wait", || self.show(lock)["waiting"] == count);
    }

    /// Takes a lock from its holder, as an operator does.
    pub(super) fn force_unlock(&self, lock: &str) {
        let view = self.show(lock);
        let grant = view["holders"].get(0).unwrap_or(&view["lost"][0]);
        let fence = &grant["fence"];
        self.run(&format!(
            "tenure force-unlock {lock} --fence {fence} --reason test"
        ));
    }

    /// The line that makes a shell a user with the right to deploy.
    pub(super) fn api_key(&self) -> String {
        let key = self.run("tenure user add ci --allow 'lock deploy/*' 2>/dev/null");
        format!("export TENURE_API_KEY={key}\n")
    }
}
