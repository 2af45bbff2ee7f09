//! Types every command of the tutorial, in order. Each machine is a folder. `apt` and `systemctl`
//! do not run: the test starts and stops the servers, with the package's configuration and unit.

use super::{Shell, root};
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use tenure_tests::network::in_network_namespace;
use tenure_tests::process::Process;

const MACHINES: [&str; 4] = ["one", "two", "three", "four"];
const ADD_ADDRESSES: &str =
    "ip link set lo up && for n in 1 2 3 4; do ip addr add 10.0.0.$n/24 dev lo; done";
const WITHOUT_SYSTEMD: &str = "## Without systemd";

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).expect("it is text")
}

/// The API keys and invitations in a text.
fn secrets(text: &str) -> impl Iterator<Item = &str> {
    text.split_whitespace()
        .filter(|word| word.starts_with("tnr_"))
}

/// Moves the paths of a command into the machine's folder.
fn localize_paths(machine: &str, line: &str) -> String {
    line.replace("/var/lib/tenure", &format!("{machine}/data"))
        .replace("/etc/tenure/", &format!("{machine}/"))
        .replace("/run/", &format!("{machine}/"))
}

struct Machines {
    services: BTreeMap<String, Process>,
    shell: Shell,
    /// What the terminal without root has exported.
    exports: String,
}

impl Machines {
    fn install(&mut self, machine: &str) {
        let folder = self.shell.folder.path().join(machine);
        self.shell.run(&format!("mkdir -p {machine}/data"), "");
        let config = read("adapters/packaging/debian/tenure.toml");
        let config = config.replace("/var/lib/tenure", "data");
        fs::write(folder.join("tenure.toml"), config).expect("there is room");
        fs::write(folder.join("tenure.once"), "ONCE=--bootstrap").expect("there is room");
        self.start(machine);
    }

    fn start(&mut self, machine: &str) {
        let folder = self.shell.folder.path().join(machine);
        let once = fs::read_to_string(folder.join("tenure.once")).expect("a step wrote it");
        let options = once.trim().strip_prefix("ONCE=").expect("it sets ONCE");
        self.start_unit(machine, options);
        self.wait_until_ready(machine);
        fs::remove_file(folder.join("tenure.once")).expect("it is there");
    }

    fn start_unit(&mut self, machine: &str, options: &str) {
        let unit = read("adapters/packaging/debian/tenure.service");
        let line = unit
            .lines()
            .find_map(|line| line.strip_prefix("ExecStart=/usr/bin/"));
        let line =
            localize_paths(machine, line.expect("it starts a server")).replace("$ONCE", options);
        let server = Process::start(&mut self.shell.command(&format!("exec {line}")));
        self.services.insert(machine.to_owned(), server);
    }

    fn wait_until_ready(&self, machine: &str) {
        let address = format!("$(sed -n 's/^http = \"\\(.*\\)\"/\\1/p' {machine}/tenure.toml)");
        let is_ready = format!("curl -sf --noproxy '*' http://{address}/readyz");
        self.shell.run(&is_ready, "");
    }

    fn restart_all(&mut self) {
        let running = Vec::from_iter(std::mem::take(&mut self.services).into_keys());
        for machine in &running {
            self.start_unit(machine, "");
        }
        for machine in &running {
            self.wait_until_ready(machine);
        }
    }

    /// Returns the command's output.
    fn type_as_root(&mut self, machine: &str, line: &str) -> String {
        match line {
            "apt install ./tenure_*.deb" => self.install(machine),
            "systemctl start tenure" => self.start(machine),
            "systemctl stop tenure" | "systemctl disable --now tenure" => {
                self.services.remove(machine).expect("it runs").kill();
            }
            _ if line.starts_with("tenure member ls ") => {
                let voters = "grep -cE '^[0-9]+ +(up|leads) +voter' | grep -x 3";
                let line = format!("{} | {voters}", localize_paths(machine, line));
                self.shell.run(&line, "");
            }
            _ => return self.shell.run(&localize_paths(machine, line), ""),
        }
        String::new()
    }

    fn type_as_user(&mut self, line: &str) {
        if line.starts_with("export ") {
            self.exports = format!("{}{line}\n", self.exports);
        } else {
            self.shell.run(&format!("{}{line}", self.exports), "");
        }
    }

    fn run_block(&mut self, block: &str) {
        let mut printed: VecDeque<String> = VecDeque::new();
        for line in block.trim_end().lines().skip(1).map(str::trim) {
            let (prompt, typed) = line.split_once(' ').unwrap_or_default();
            let machine = prompt.trim_end_matches(['#', '$']);
            if !MACHINES.contains(&machine) {
                let example = secrets(line).next().expect("shown output has a secret");
                self.shell
                    .set(example, &printed.pop_front().expect("it came"));
            } else if prompt.ends_with('#') {
                let output = self.type_as_root(machine, typed);
                printed = secrets(&output).map(str::to_owned).collect();
            } else {
                self.type_as_user(typed);
            }
        }
    }
}

#[test]
fn the_tutorial_builds_and_repairs_a_cluster() {
    let name = "manual::tutorial::the_tutorial_builds_and_repairs_a_cluster";
    in_network_namespace(name, || {
        let mut machines = Machines {
            services: BTreeMap::new(),
            shell: Shell::new(),
            exports: String::new(),
        };
        machines.shell.run(ADD_ADDRESSES, "");
        let page = read("docs/start/first-cluster.md");
        let (steps, _) = page.split_once(WITHOUT_SYSTEMD).expect("it is a heading");
        for block in steps.split("```").skip(1).step_by(2) {
            machines.run_block(block);
        }
        let at_successor = "tenure acquire deploy/prod --endpoints 10.0.0.4:7601";
        machines.restart_all();
        machines.type_as_user(at_successor);
    });
}

#[test]
fn a_cluster_starts_without_systemd() {
    in_network_namespace("manual::tutorial::a_cluster_starts_without_systemd", || {
        let mut shell = Shell::new();
        shell.run(ADD_ADDRESSES, "");
        let page = read("docs/start/first-cluster.md");
        let (_, section) = page.split_once(WITHOUT_SYSTEMD).expect("it is a heading");
        shell.run_commands(section.split("```").nth(1).expect("it has a block"));
        assert_eq!(shell.servers.len(), 3);
        assert!(shell.folder.path().join("deploy.sh.input").exists());
    });
}
