//! Runs the `tenure` commands of the manual's examples in a shell, with their own addresses.

mod client_errors;
mod first_lock;
mod restores;
mod root_access;
mod tutorial;

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs};
use tenure_tests::binary;
use tenure_tests::network::in_network_namespace;
use tenure_tests::process::Process;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Succeeds once the workers of the examples have run. `grep` alone would exit with 2 before that.
const BOTH_RESIZED: &str =
    "test -e resize.sh.input && grep 200 resize.sh.input && grep 640 resize.sh.input";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The code blocks of all pages but the tutorials, which have their own tests, and the guides,
/// which `adapters/cli/tests/it/guides.rs` runs.
fn blocks() -> Vec<String> {
    let folders = ["use", "operate", "reference", "internals"];
    let files_in = |folder| fs::read_dir(root().join("docs").join(folder)).expect("it is there");
    let docs = folders.into_iter().flat_map(files_in);
    let mut pages: Vec<PathBuf> = docs.map(|file| file.expect("it is there").path()).collect();
    pages.retain(|page| page.extension().is_some_and(|kind| kind == "md"));
    // Its blocks are help texts, which mention the options by which examples are found.
    pages.retain(|page| !page.ends_with("reference/commands.md"));
    // `groups/apply.rs` runs its examples.
    pages.retain(|page| !page.ends_with("operate/apply.md"));
    pages.push(root().join("README.md"));
    let of_page = |page: PathBuf| -> Vec<String> {
        let text = fs::read_to_string(page).expect("it is text");
        text.split("```")
            .skip(1)
            .step_by(2)
            .map(str::to_owned)
            .collect()
    };
    pages.into_iter().flat_map(of_page).collect()
}

/// The only block that contains this text. Its opening fence counts.
fn block(with: &str) -> String {
    let mut found = blocks();
    found.retain(|block| format!("```{block}").contains(with));
    assert_eq!(found.len(), 1, "one block has {with:?}");
    found.remove(0)
}

/// The lines of a block that run `tenure`, set its variables or copy its key, each with the line after it.
fn commands(block: &str) -> Vec<(&str, &str)> {
    let lines = block.lines().zip(block.lines().skip(1).chain([""]));
    let typed = lines.filter_map(|(line, next)| match block.starts_with("sh\n") {
        true => Some((line, next)),
        false => Some((line.split_once("$ ")?.1, next)),
    });
    let starts = ["tenure ", "export TENURE_", "install -D -m 600 saved/"];
    let is_meant = |line: &str| starts.iter().any(|it| line.starts_with(it));
    typed.filter(|(line, _)| is_meant(line)).collect()
}

/// A terminal in an empty folder. Its servers end with it.
struct Shell {
    servers: Vec<Process>,
    folder: tempfile::TempDir,
    exports: String,
    /// Examples in the manual, such as a fence or an API key, and what they are in this run.
    values: Vec<(String, String)>,
}

impl Shell {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("there is room");
        for name in ["deploy.sh", "build.sh", "resize.sh", "apply.sh"] {
            let script = folder.path().join(name);
            fs::write(&script, format!("#!/bin/sh\ncat >>{name}.input\n")).expect("there is room");
            fs::set_permissions(script, fs::Permissions::from_mode(0o755)).expect("it is there");
        }
        let mut shell = Self {
            servers: Vec::new(),
            folder,
            exports: String::new(),
            values: Vec::new(),
        };
        shell.set("/var/lib/tenure", "data");
        shell
    }

    fn set(&mut self, example: &str, value: &str) {
        self.values.push((example.to_owned(), value.to_owned()));
    }

    fn command(&self, line: &str) -> Command {
        let line = format!("{}{line}", self.exports);
        let line = self
            .values
            .iter()
            .fold(line, |line, (from, to)| line.replace(from, to));
        let programs = binary::tenure().parent().expect("it is in a folder");
        let path = env::var("PATH").expect("it is set");
        let mut command = Command::new("sh");
        command.args(["-c", &line]).current_dir(self.folder.path());
        command.env("PATH", format!("{}:{path}", programs.display()));
        command
            .env("HOME", self.folder.path())
            .env_remove("XDG_CONFIG_HOME");
        command
    }

    fn serve(&mut self, line: &str) {
        let server = Process::start(&mut self.command(&format!("exec {line}")));
        self.servers.push(server);
    }

    /// Kills all servers that run, and starts them with their files, without the options of a first start.
    fn restart_servers(&mut self) {
        self.servers.retain_mut(|server| !server.has_exited());
        self.wait_for_leaders();
        let mut commands = Vec::new();
        for server in &self.servers {
            let line =
                fs::read_to_string(format!("/proc/{}/cmdline", server.id())).expect("it runs");
            let words = Vec::from_iter(line.split('\0'));
            let lasting = words
                .windows(2)
                .filter(|it| ["--config", "--data", "--listen"].contains(&it[0]));
            let mut command = self.command("exec tenure serve \"$@\"");
            command.arg("sh").args(lasting.flatten());
            commands.push(command);
        }
        self.servers.clear();
        self.servers.extend(commands.iter_mut().map(Process::start));
        self.wait_for_leaders();
    }

    fn wait_for_leaders(&self) {
        for server in &self.servers {
            server.wait_for_line(TIMEOUT, "a leader", |line| {
                (line.contains("this server leads") || line.contains("this server follows"))
                    .then_some(())
            });
        }
    }

    /// Repeats a command until it ends as the line after it shows, because servers may still be
    /// starting. Returns its standard output.
    fn run(&self, line: &str, next: &str) -> String {
        let until = Instant::now() + TIMEOUT;
        loop {
            let output = self.command(line).output().expect("there is a shell");
            let [stdout, errors] =
                [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
            let is_expected = match next {
                "servers" => stdout.lines().any(|line| line == next), // `doctor` may find a slow disk
                _ if next.trim_start().starts_with("tenure: ") => {
                    errors.trim_end() == next.trim_start()
                }
                _ if line.ends_with("; exit 3'") => output.status.code() == Some(3),
                _ => output.status.success(),
            };
            if is_expected {
                return stdout.into_owned();
            }
            let logs: Vec<String> = self.servers.iter().map(Process::output).collect();
            let may_pass = output.status.code() != Some(2) && Instant::now() < until;
            assert!(may_pass, "{line}: {stdout}{errors}\n{}", logs.join("\n"));
            std::thread::park_timeout(Duration::from_millis(100));
        }
    }

    /// A field of the JSON that a command prints.
    fn field(&self, line: &str, name: &str) -> String {
        let json: serde_json::Value =
            serde_json::from_str(&self.run(line, "")).expect("it is JSON");
        json[name].to_string().replace('"', "")
    }

    /// Runs the block that contains this text, and returns it.
    fn run_block(&mut self, with: &str) -> String {
        let block = block(with);
        self.run_commands(&block);
        block
    }

    fn run_commands(&mut self, block: &str) {
        for (line, next) in commands(block) {
            if line.starts_with("export ") {
                self.exports = format!("{line}\n");
            } else if line.starts_with("tenure serve ") {
                self.serve(line);
            } else if let Some(job) = line.strip_suffix(" &") {
                self.serve(job);
            } else if line.starts_with("tenure login ") {
                self.run(&format!("echo tnr_5f0c…_20cd… | {line}"), next);
            } else {
                self.run_example(line, next);
            }
        }
    }

    /// Runs a command, and does with its output what the manual says.
    fn run_example(&mut self, line: &str, next: &str) {
        if line.contains("--expect 4711") {
            let change = self.field("tenure config show -o json", "change");
            self.set("--expect 4711", &format!("--expect {change}"));
        }
        let output = self.run(line, next);
        if line.starts_with("tenure user add ") {
            self.set("tnr_5f0c…_20cd…", output.trim());
        }
        if let Some(example) = next.strip_prefix("Pushed item ") {
            let item = output.replace("Pushed item ", "");
            self.set(
                example.trim_end_matches('.'),
                item.trim_end_matches(['.', '\n']),
            );
        }
        let joins = output
            .lines()
            .filter(|line| line.starts_with("tenure serve --join"));
        for (host, join) in (2..).zip(joins) {
            let join = join.replace("--data DIR", &format!("--data {host}"));
            self.serve(&join.replace("HOST:", &format!("10.0.0.{host}:")));
        }
    }
}

#[test]
fn every_example_with_the_command_line_runs() {
    in_network_namespace("manual::every_example_with_the_command_line_runs", || {
        let addresses =
            "ip link set lo up && for n in 1 2 3 4; do ip addr add 10.0.0.$n/24 dev lo; done";
        Shell::new().run(addresses, "");
        let mut ran = BTreeSet::new();
        // `operating` is last, because its servers are children of a process and end after it.
        for story in [
            security,
            loopback_keys,
            rotation,
            groups,
            growing,
            locks_and_pools,
            limits,
            queues,
            syntax,
            history,
            readme,
            operating,
        ] {
            ran.extend(story(&mut Shell::new()));
        }
        let mut others = blocks();
        others.retain(|block| !block.contains("$ kubectl ")); // `tests/packaging` runs these
        others.retain(|block| !block.contains("tenure user trust ")); // and `tests/ui/sign-in` these
        others.retain(|block| !block.contains("tenure user sign-out "));
        others.retain(|block| !restores::is_about_backups(block));
        others.retain(|block| !commands(block).is_empty() && !ran.contains(block));
        assert!(others.is_empty(), "no test runs {others:#?}");
    });
}

/// The printed line starts the successor: from a file with `[members]` at the same address, and
/// without a file at another one.
#[test]
fn the_line_that_replace_prints_starts_the_successor() {
    in_network_namespace(
        "manual::the_line_that_replace_prints_starts_the_successor",
        || {
            let mut shell = Shell::new();
            shell.run("ip link set lo up && for n in 1 2 3 4; do ip addr add 10.0.0.$n/24 dev lo; done; tenure token-key key", "");
            let listed = [1, 2, 3].map(|n| format!("{n} = {{ peer = '10.0.0.{n}:7602', client = '10.0.0.{n}:7601', http = '10.0.0.{n}:7600' }}"));
            for id in 1..=3 {
                let file = format!(
                    "cluster = 'a'\nid = {id}\ndata = 'd{id}'\ntoken_key = 'key'\n[members]\n{}",
                    listed.join("\n")
                );
                fs::write(shell.folder.path().join(format!("{id}.toml")), file)
                    .expect("there is room");
                shell.serve(&format!("tenure serve --config {id}.toml"));
            }
            let votes = |shell: &Shell, id: u64| {
                shell.run(
                    &format!("tenure member ls --root 1.toml | grep -E '^{id} +(up|leads) +voter'"),
                    "",
                );
            };
            votes(&shell, 3);
            let running = shell
                .command("tenure member replace 3 --root 1.toml")
                .output();
            let running = running.expect("there is a shell").stderr;
            assert!(String::from_utf8_lossy(&running).contains("server 3 is running"));

            shell.servers.pop();
            let line = shell.run("rm -rf d3 && tenure member replace 3 --root 1.toml", "");
            shell.serve(&line.replace("--data DIR --listen HOST:7600", "--config 3.toml"));
            votes(&shell, 4);
            shell.servers.pop();
            shell.serve("tenure serve --config 3.toml");
            votes(&shell, 4);

            shell.servers.pop();
            let line = shell.run("tenure member replace 4 --root 1.toml", "");
            shell.serve(&line.replace("DIR", "d4").replace("HOST", "10.0.0.4"));
            votes(&shell, 5);
            shell.restart_servers();
            votes(&shell, 5);
        },
    );
}

fn security(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --bootstrap --listen 10.0.0.1:7600 --data data");
    let blocks = [
        "--invite tnr_8a41…_20cd…",
        "tenure\ntnr_5f0c",
        "acquire billing/7",
    ];
    let mut ran = blocks.map(|with| shell.run_block(with)).to_vec();
    shell.exports.clear();
    shell.set("--max-locks 100", "--max-locks 100 --root data");
    ran.extend(["$ tenure user allow ci", "allow 'dfs+*'"].map(|with| shell.run_block(with)));
    ran
}

fn loopback_keys(shell: &mut Shell) -> Vec<String> {
    vec![shell.run_block("--require-keys")]
}

fn rotation(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --bootstrap --listen 10.0.0.1:7600 --data data");
    shell.run("tenure user add ci --allow 'lock deploy/*' --root data", "");
    let ran = ["token-key --rotate new-token.key", "tenure user key ci"]
        .map(|with| shell.run_block(with));
    shell.run("tenure token-key --rotate new-token.key --root data", "");
    shell.run("cmp new-token.key data/token.key", "");
    ran.into()
}

/// A lock survives the move of its zone.
fn groups(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --bootstrap --listen 10.0.0.1:7600 --data data");
    for words in [
        "zone shop locks=10",
        "zone ci locks=10",
        "acquire kept --zone ci --ttl 1h",
    ] {
        shell.run(&format!("tenure {words} --root data"), "");
    }
    let moved = [
        "tenure group invite perth --count",
        "tenure group move shop ci",
    ];
    let ran = moved.map(|with| shell.run_block(with)).to_vec();
    shell.run("tenure ls --zone ci --root data | grep kept", "");
    ran
}

fn locks_and_pools(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --dev");
    let key = shell.run("tenure user add ann --allow 'lock *'", "");
    shell.set("tnr_5f0c…_20cd…", key.trim());
    shell.set("https://locks.example", "127.0.0.1");
    shell.set("./backup.sh", "true");
    shell.set("./repair.sh", "true");
    let blocks = [
        "login https://locks.example\n$ tenure whoami",
        "lock backup/files",
        ">report.token",
        "verify staging/2",
        "write import",
        "label gpu/2",
        "label gpu/1 memory",
        "taint gpu/1",
        "locks.example TENURE_API_KEY=tnr_5f0c",
    ];
    let ran = blocks.map(|with| shell.run_block(with));
    shell.run("tenure history gpu/2 --user ann | grep released", "");
    ran.into()
}

fn limits(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --dev");
    shell.set("./send.sh", "true");
    let first = shell.run_block("limit override per-repo");
    let explained = block("explain --limits repo");
    let printed = shell.run(commands(&explained)[0].0, "");
    assert!(explained.contains(&printed), "{printed}");
    let others = ["explain --limits repo", "limit add mails"].map(|with| shell.run_block(with));
    [&[first][..], &others].concat()
}

fn queues(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --dev");
    let blocks = [
        "push thumbnails",
        "work thumbnails",
        "items thumbnails",
        "push mails",
        "items mails --retry",
        "push deploys",
        "limit rm deploys",
        "show '{_queue=",
    ];
    let ran = blocks.map(|with| shell.run_block(with)).to_vec();
    shell.run(BOTH_RESIZED, "");
    assert_eq!(shell.run("cat apply.sh.input", ""), "replicas=3");
    ran
}

/// Both files come from the page's example, as its comments say.
fn growing(shell: &mut Shell) -> Vec<String> {
    let example = block("# not on the first server\n").replacen("toml\n", "", 1);
    let first = example.split("[join]").next().expect("it has a beginning");
    let first: Vec<&str> = first
        .lines()
        .filter(|line| !line.trim_start().starts_with("token_key"))
        .collect();
    let first = first
        .join("\n")
        .replace(":761", ":760")
        .replace("/var/lib/tenure", "data");
    let second = example.replace("/var/lib/tenure", "second");
    let second = second
        .replace("/etc/tenure/token.key", "data/token.key")
        .replace("/etc/tenure/", "");
    for (name, text) in [("first.toml", first), ("second.toml", second)] {
        fs::write(shell.folder.path().join(name), text).expect("there is room");
    }
    let ran = shell.run_block("--config first.toml");
    shell.run("tenure member ls | grep 127.0.0.1:7610", "");
    vec![ran]
}

fn operating(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --dev --servers 3 --data three");
    let fence = shell.field("tenure acquire cart/7 --ttl 10m -o json", "fence");
    shell.set("1873497444986140", &fence);
    let fence = shell.field("tenure acquire backup/db --ttl none -o json", "fence");
    shell.set("1873497444986126", &fence);
    let session = shell.field(
        "curl -sf -X POST 'http://127.0.0.1:7600/v1/sessions?ttl=10m'",
        "session",
    );
    shell.set("0000000000000001000000000000a3f0", &session);
    let blocks = [
        "$ tenure doctor",
        "$ tenure top",
        "$ tenure show backup/db",
        "$ tenure revoke",
        "$ tenure force-unlock",
        "$ tenure kill",
        "--and shared:queue/in",
        "```\n$ tenure lock deploy/prod",
        "$ tenure member drain 2",
        "$ tenure member undrain 2",
        "$ tenure config show",
    ];
    let mut ran = blocks.map(|with| shell.run_block(with)).to_vec();
    shell.serve("tenure serve --dev --servers 3 --data moved --port 7650");
    ran.push(shell.run_block("$ tenure member set 1"));
    ran
}

fn syntax(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --dev");
    let blocks = [
        "acquire '{env=prod, shard=5}'",
        "--selector env=prod,shard!=7",
    ];
    blocks.map(|with| shell.run_block(with)).into()
}

fn readme(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --dev");
    let ran = ["limit add ci-jobs", "push photos"].map(|with| shell.run_block(with));
    shell.run(BOTH_RESIZED, "");
    let shared = ["$ tenure ls staging/\nLOCK", "label phone/1"].map(|with| shell.run_block(with));
    shell.run("tenure history staging/1 --holders | grep released", "");
    shell.run(
        "tenure history --prefix phone/ --holders | grep phone/2",
        "",
    );
    [ran, shared].concat()
}

fn history(shell: &mut Shell) -> Vec<String> {
    shell.serve("tenure serve --dev");
    shell.run("tenure limit add ci-jobs --group repo --max 3", "");
    shell.run("tenure label dev/1 kind=android", "");
    // The example's dates must be in the past.
    shell.set("2026-12-0", "2020-12-0");
    let examples = [
        "--at 'yesterday 14:03'",
        "# the last 20 events",
        "--closed --from",
        "--of-limit",
        "history_age=90d",
    ];
    examples.map(|with| shell.run_block(with)).into()
}
