//! Counts system calls, wake-ups and messages with perf-stat(1), while the servers run at full speed.

use super::Options;
use super::client::Protocol;
use super::cluster::Cluster;
use super::table::Table;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use tenure_tests::binary::tenure;

const ADVICE: &str = "install perf and run as root, or use `--tools callgrind`";

/// The name of each column, and the arguments of perf for it.
const EVENTS: [(&str, &[&str]); 6] = [
    ("system calls", &["raw_syscalls:sys_enter"]),
    ("epoll_wait", &[EPOLL_WAIT]),
    ("syncs", &["syscalls:sys_enter_fdatasync"]),
    ("futex", &["syscalls:sys_enter_futex"]),
    (
        "eventfd",
        &["syscalls:sys_enter_write", "--filter=count == 8"],
    ),
    // A thread that sleeps, interruptibly or not, must be woken. One that is preempted need not.
    (
        "wake-ups",
        &["sched:sched_switch", "--filter=prev_state & 3"],
    ),
];

/// Newer architectures have only the second call.
const EPOLL_WAIT: &str = match cfg!(target_arch = "x86_64") {
    true => "syscalls:sys_enter_epoll_wait",
    false => "syscalls:sys_enter_epoll_pwait",
};

/// Counts the events of a process for as long as its own child, a `cat`, has input.
struct PerfStat(Child);

impl PerfStat {
    fn attach(process: u32) -> Self {
        let mut command = Command::new("perf");
        command.args(["stat", "--field-separator=,", "--pid", &process.to_string()]);
        for (_, arguments) in EVENTS {
            command.arg("--event").args(arguments);
        }
        command.arg("cat").stdin(Stdio::piped());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut perf = command.spawn().expect(ADVICE);
        // The echo shows that counting has begun.
        let sent = perf.stdin.as_mut().expect("it is piped").write_all(b"\n");
        let echo = perf
            .stdout
            .as_mut()
            .expect("it is piped")
            .read_exact(&mut [0]);
        assert!(sent.and(echo).is_ok(), "{ADVICE}: {}", Self(perf).report());
        Self(perf)
    }

    fn report(self) -> String {
        let output = self.0.wait_with_output().expect("it is a child");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    fn into_counts(self) -> Vec<f64> {
        let report = self.report();
        let count = |line: &str| line.split(',').next()?.parse().ok();
        let counts: Vec<f64> = report.lines().filter_map(count).collect();
        assert_eq!(counts.len(), EVENTS.len(), "{ADVICE}: {report}");
        counts
    }
}

/// The first column has the system calls.
pub(super) fn measure(options: &Options, protocol: Protocol, program: &Path) -> Table {
    let mut cluster = Cluster::start(options.servers.into(), |serve, _| {
        let mut command = Command::new(program);
        command.args(serve.get_args());
        command
    });
    run_load(&cluster, options, protocol);
    let servers = cluster.servers_by_role();
    let messages_before = Vec::from_iter(
        servers
            .iter()
            .map(|server| cluster.sent_peer_messages(*server)),
    );
    let entries_before = cluster.applied_entries(servers[0]);
    let attach = |server: &usize| PerfStat::attach(cluster.members.process(*server).id());
    let counters: Vec<PerfStat> = servers.iter().map(attach).collect();
    let cycles = run_load(&cluster, options, protocol);
    let mut rows = Vec::from_iter(counters.into_iter().map(PerfStat::into_counts));
    for (at, row) in rows.iter_mut().enumerate() {
        row.push(cluster.sent_peer_messages(servers[at]) - messages_before[at]);
    }
    let names = EVENTS.iter().map(|(name, _)| *name);
    Table {
        columns: names.chain(["peer messages"]).collect(),
        rows,
        entries: cluster.applied_entries(servers[0]) - entries_before,
        cycles,
    }
}

/// Returns the number of cycles.
fn run_load(cluster: &Cluster, options: &Options, protocol: Protocol) -> u64 {
    let endpoint = |server| format!("--endpoints={}", cluster.address(server, protocol));
    let mut bench = Command::new(tenure());
    bench
        .args(["bench", "--json", "--warm-up=0"])
        .arg(format!("--{}", protocol.name()))
        .arg(format!("--clients={}", options.clients))
        .arg(format!("--seconds={}", options.seconds))
        .args(cluster.servers().map(endpoint));
    let output = bench.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("it prints JSON");
    result["cycles"].as_u64().expect("it counts cycles")
}
