//! Finds the descendants of this process, with the help of `/proc`.
//!
//! Under `unshare --pid` without a new mount, `/proc` belongs to an outer PID namespace, and numbers
//! processes differently than system calls do. An *entry* is a number in `/proc`.

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, fs, io};

/// A process in the PID namespace of this one, or below it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Process {
    entry: i32,
    /// Its number for system calls.
    pid: i32,
    name: String,
}

impl Process {
    /// This process.
    pub(crate) fn current() -> io::Result<Self> {
        let process =
            ProcStat::read("self").and_then(|stat| Self::new(stat, pid_namespace_depth()));
        process.ok_or_else(|| io::Error::other("/proc does not show this process: mount /proc"))
    }

    /// The child of this process with this number.
    pub(crate) fn find_child(pid: Pid) -> Option<Self> {
        match pid_namespace_depth() {
            0 => Self::new(ProcStat::read(pid)?, 0),
            _ => descendants()
                .into_iter()
                .find(|process| process.has_pid(pid)),
        }
    }

    fn new(stat: ProcStat, depth: usize) -> Option<Self> {
        let pid = match depth {
            0 => stat.entry,
            _ => proc_status_number(stat.entry, "NSpid", depth)?,
        };
        let ProcStat { entry, name, .. } = stat;
        Some(Self { entry, pid, name })
    }

    pub(crate) const fn pid(&self) -> i32 {
        self.pid
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Counts it among the [`descendants`], even if it has lost its parent. A subreaper does so anyway.
    pub(crate) const fn track(&self) {}

    /// The number of its process group. It is 0 if the group began outside of this PID namespace;
    /// the system calls for groups have no value for that.
    pub(crate) fn process_group_id(&self) -> Option<i32> {
        match pid_namespace_depth() {
            0 => ProcStat::read(self.entry).map(|stat| stat.group),
            depth => proc_status_number(self.entry, "NSpgid", depth),
        }
    }

    pub(crate) fn effective_user(&self) -> Option<u32> {
        proc_status_number(self.entry, "Uid", 1)
    }

    /// Whether a signal has suspended it, or will as soon as it gets a processor.
    pub(crate) fn is_suspended(&self) -> bool {
        is_in_signal_set(read_signal_set(self.entry, "ShdPnd"), Signal::STOP)
            || ProcStat::read(self.entry).is_some_and(|stat| stat.state == "T")
    }

    /// Whether this is its `argv[0]`.
    pub(crate) fn was_started_as(&self, name: &str) -> bool {
        let args = fs::read(format!("/proc/{}/cmdline", self.entry)).unwrap_or_default();
        args.split(|byte| *byte == 0).next() == Some(name.as_bytes())
    }
}

/// The descendants of this process that are alive, each after its parent. A process that starts or ends
/// meanwhile may hide another one from this list.
pub(crate) fn descendants() -> Vec<Process> {
    let mut children = Children::new();
    let depth = pid_namespace_depth();
    let mut found = match depth {
        0 => hidden_children(),
        _ => Vec::new(),
    };
    let mut parents = Vec::from_iter(ProcStat::read("self").map(|stat| stat.entry));
    parents.extend(found.iter().map(|process| process.entry));
    while let Some(parent) = parents.pop() {
        for child in children.take(parent) {
            parents.push(child.entry);
            if child.is_alive() {
                found.extend(Process::new(child, depth));
            }
        }
    }
    found
}

/// Where the children of a process are looked up. A command must be killed in a fraction of its ttl, which
/// on a crowded machine is too short to read the entries of all processes.
enum Children {
    /// In the kernel's lists. These parents were read, so that none is read twice.
    Listed(BTreeSet<i32>),
    /// Among all processes, by parent. A kernel without `CONFIG_PROC_CHILDREN` has no lists.
    Scanned(BTreeMap<i32, Vec<ProcStat>>),
}

impl Children {
    fn new() -> Self {
        match fs::exists("/proc/thread-self/children") {
            Ok(true) => Self::Listed(BTreeSet::new()),
            Ok(false) | Err(_) => Self::scan(),
        }
    }

    fn scan() -> Self {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let entries = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
        let mut by_parent: BTreeMap<i32, Vec<ProcStat>> = BTreeMap::new();
        for stat in entries.filter_map(ProcStat::read) {
            by_parent.entry(stat.parent).or_default().push(stat);
        }
        Self::Scanned(by_parent)
    }

    fn take(&mut self, parent: i32) -> Vec<ProcStat> {
        match self {
            Self::Scanned(by_parent) => by_parent.remove(&parent).unwrap_or_default(),
            Self::Listed(read) => {
                let entries = read.insert(parent).then(|| listed_children(parent));
                let children = entries.into_iter().flatten().filter_map(ProcStat::read);
                // The number of a child that has ended may belong to another process by now.
                children
                    .filter(|process| read.contains(&process.parent))
                    .collect()
            }
        }
    }
}

/// The entries of a process's children. The kernel has a list for each thread: see proc_tid_children(5).
fn listed_children(parent: impl fmt::Display) -> Vec<i32> {
    let mut entries = Vec::new();
    let threads = fs::read_dir(format!("/proc/{parent}/task"));
    for thread in threads.into_iter().flatten().flatten() {
        let list = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        let numbers = list.split_whitespace();
        entries.extend(numbers.filter_map(|number| number.parse::<i32>().ok()));
    }
    entries
}

/// The living children of this process that `/proc` hides. With `hidepid` it hides even a user's own
/// processes if they forbid tracing, as `ssh-agent` does. A hidden process further down becomes a
/// child when its ancestors have ended.
fn hidden_children() -> Vec<Process> {
    let mut entries = listed_children("self");
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let is_alive = |pid: Pid| matches!(waitid(WaitId::Pid(pid), options), Ok(None));
    entries.retain(|&entry| {
        ProcStat::read(entry).is_none() && Pid::from_raw(entry).is_some_and(is_alive)
    });
    let process = |entry: i32| Process {
        entry,
        pid: entry,
        name: "a hidden process".to_owned(),
    };
    entries.into_iter().map(process).collect()
}

/// The signals that this process ignores, one bit for each.
pub(crate) fn ignored_signals() -> u64 {
    read_signal_set("self", "SigIgn")
}

/// Whether SIGCHLD reports each change of a child. This process may block it, as its parent did, and
/// the standard library has no call that unblocks a signal.
pub(crate) fn is_sigchld_sufficient() -> bool {
    !is_in_signal_set(read_signal_set("self", "SigBlk"), Signal::CHILD)
}

const fn is_in_signal_set(set: u64, signal: Signal) -> bool {
    set >> (signal.as_raw() - 1) & 1 == 1
}

fn read_signal_set(entry: impl fmt::Display, name: &str) -> u64 {
    let bits = proc_status_field(entry, name).unwrap_or_default();
    u64::from_str_radix(bits.trim(), 16).unwrap_or_default()
}

/// How far the PID namespace of this process is below that of `/proc`.
fn pid_namespace_depth() -> usize {
    let numbers = proc_status_field("self", "NSpid").unwrap_or_default();
    numbers.split_whitespace().skip(1).count()
}

/// One of the numbers in a line such as `Uid: 1000 0 0 0`.
fn proc_status_number<T: std::str::FromStr>(entry: i32, name: &str, index: usize) -> Option<T> {
    let numbers = proc_status_field(entry, name)?;
    numbers.split_whitespace().nth(index)?.parse().ok()
}

/// The value of a line of `/proc/ENTRY/status`.
fn proc_status_field(entry: impl fmt::Display, name: &str) -> Option<String> {
    let status = fs::read(format!("/proc/{entry}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let mut lines = status.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.map(str::to_owned)
}

/// The content of `/proc/ENTRY/stat`.
struct ProcStat {
    entry: i32,
    name: String,
    state: String,
    parent: i32,
    group: i32,
    threads: u32,
}

impl ProcStat {
    fn read(entry: impl fmt::Display) -> Option<Self> {
        let line = fs::read(format!("/proc/{entry}/stat")).ok()?;
        Self::parse(&String::from_utf8_lossy(&line))
    }

    /// Reads `17 (name) S 1 …`. The name may contain any character.
    fn parse(line: &str) -> Option<Self> {
        let (entry, rest) = line.split_once(" (")?;
        let (name, rest) = rest.rsplit_once(')')?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        Some(Self {
            entry: entry.parse().ok()?,
            name: name.to_owned(),
            state: (*fields.first()?).to_owned(),
            parent: fields.get(1)?.parse().ok()?,
            group: fields.get(2)?.parse().ok()?,
            threads: fields.get(17)?.parse().ok()?,
        })
    }

    /// The first thread of a process may have ended while others run.
    fn is_alive(&self) -> bool {
        !matches!(&*self.state, "Z" | "X") || self.threads > 1
    }
}

#[cfg(test)]
mod tests {
    use super::{Children, ProcStat, Process, descendants};
    use rustix::process::{Pid, getpgrp, getpid};
    use std::fs;
    use std::io::{BufRead as _, BufReader};
    use std::process::{Child, Command, Stdio};
    use tenure_tests::skip::can_run;

    /// Runs a script until it has printed a line. Its `cat <&3` ends when the shell is awaited.
    fn start(script: &str) -> Child {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec 3<&0; {script}")]);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut shell = shell.spawn().expect("there is a shell");
        let mut lines = BufReader::new(shell.stdout.take().expect("it is piped")).lines();
        assert!(lines.next().is_some());
        shell
    }

    fn reads_of_this_thread() -> Option<u64> {
        let counts = fs::read_to_string("/proc/thread-self/io").ok()?;
        let reads = counts.lines().find_map(|it| it.strip_prefix("syscr: "));
        reads?.parse().ok()
    }

    #[test]
    fn the_lists_and_a_scan_find_the_same_children() {
        let mut shell = start("cat <&3 & cat <&3 & echo; wait");
        let entry = Process::find_child(Pid::from_child(&shell)).map(|it| it.entry);
        let [listed, scanned] = [Children::new(), Children::scan()].map(|mut children| {
            let children = children.take(entry.expect("it runs"));
            Vec::from_iter(children.iter().map(|it| it.entry))
        });
        assert_eq!(listed.len(), 2);
        assert!(scanned.len() == 2 && listed.iter().all(|it| scanned.contains(it)));
        shell.wait().expect("it is a child");
    }

    #[test]
    #[ignore = "needs a /proc that lists children and counts reads"]
    fn other_processes_do_not_slow_the_search_for_descendants() {
        const OTHERS: u64 = 300;
        let has_lists = || fs::exists("/proc/thread-self/children").is_ok_and(|it| it);
        if !can_run("proc", || has_lists() && reads_of_this_thread().is_some()) {
            return;
        }
        let script = format!("(for _ in $(seq {OTHERS}); do cat <&3 & done); echo; cat <&3");
        let mut shell = start(&script);
        let before = reads_of_this_thread().expect("they are counted");
        let found = descendants();
        let reads = reads_of_this_thread().expect("they are counted") - before;
        assert!(found.iter().any(|it| it.pid.cast_unsigned() == shell.id()));
        shell.wait().expect("it is a child");
        assert!(reads < OTHERS, "{reads} reads");
    }

    #[test]
    fn a_process_may_have_any_name() {
        let parse = |state, threads| {
            let line = format!("7 (a) Z (b) {state} 4 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0");
            ProcStat::parse(&line).expect("it is valid")
        };
        let stat = parse("S", 1);
        assert_eq!((stat.entry, &*stat.name, stat.parent), (7, "a) Z (b", 4));
        assert!(stat.is_alive());
        assert!(!parse("Z", 1).is_alive() && parse("Z", 2).is_alive());
    }

    #[test]
    fn a_process_has_the_numbers_that_the_system_names() {
        let process = Process::current().expect("/proc is mounted");
        assert!(process.has_pid(getpid()));
        assert_eq!(
            process.process_group_id(),
            Some(getpgrp().as_raw_nonzero().get())
        );
    }
}
