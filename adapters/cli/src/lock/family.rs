//! Finds all processes that a command started, by the process numbers of their parents.

use rustix::io::Errno;
use rustix::process::{Pid, Signal, geteuid, getpid, getppid, kill_process};
use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::time::{Duration, Instant};

/// How long a killed process may take to die. Only a process that hangs in the kernel takes longer.
const KILL_PATIENCE: Duration = Duration::from_secs(1);
/// How often the processes are checked.
const KILL_INTERVAL: Duration = Duration::from_millis(1);

/// The descendants of the wrapper, which adopts those that lose their parent.
pub(super) struct ProcessTree {
    wrapper: Pid,
    /// The keeper is a descendant too, but does not belong to the command.
    keeper: Pid,
    /// A variable in the environment of the command, which most of its children inherit. It
    /// identifies them after the wrapper was killed.
    mark: String,
}

/// A process that the command started.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct Descendant {
    pid: Pid,
    name: String,
}

impl fmt::Display for Descendant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (pid {})", self.name, self.pid)
    }
}

/// An entry of `/proc/PID/stat`.
struct ProcStat {
    member: Descendant,
    parent: Option<Pid>,
    is_alive: bool,
}

impl ProcessTree {
    /// The descendants of a wrapper whose command has `mark` in its environment.
    pub(super) const fn new(wrapper: Pid, keeper: Pid, mark: String) -> Self {
        Self {
            wrapper,
            keeper,
            mark,
        }
    }

    /// Whether the wrapper still runs. It is this process or its parent.
    pub(super) fn has_wrapper(&self) -> bool {
        [Some(getpid()), getppid()].contains(&Some(self.wrapper))
    }

    /// The processes that are alive.
    pub(super) fn members(&self) -> Vec<Descendant> {
        let all = processes();
        let has_wrapper = self.has_wrapper();
        let is_first = |of: &&ProcStat| match has_wrapper {
            true => of.parent == Some(self.wrapper),
            false => self.is_marked(of.member.pid),
        };
        let first = all.iter().filter(is_first);
        let mut found: BTreeSet<_> = first.map(|of| of.member.pid.as_raw_nonzero()).collect();
        found.remove(&self.keeper.as_raw_nonzero());
        let mut before = 0;
        while found.len() > before {
            before = found.len();
            let has_found_parent = |of: &&ProcStat| {
                let parent = of.parent.map(Pid::as_raw_nonzero);
                parent.is_some_and(|parent| found.contains(&parent))
            };
            let children = all.iter().filter(has_found_parent);
            let children: Vec<_> = children.map(|of| of.member.pid.as_raw_nonzero()).collect();
            found.extend(children);
        }
        let is_member =
            |of: &ProcStat| of.is_alive && found.contains(&of.member.pid.as_raw_nonzero());
        let members = all.into_iter().filter(is_member);
        members.map(|of| of.member).collect()
    }

    fn is_marked(&self, pid: Pid) -> bool {
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let mut pairs = environment.split(|byte| *byte == 0);
        pairs.any(|pair| pair == self.mark.as_bytes())
    }

    /// The first process that runs as another user, so that this process may have no right to end
    /// it.
    pub(super) fn foreign(&self) -> Option<Descendant> {
        let own = geteuid();
        let is_foreign = |member: &Descendant| {
            let status = fs::read_to_string(format!("/proc/{}/status", member.pid));
            status.is_ok_and(|status| effective_user(&status) != Some(own.as_raw()))
        };
        match own.is_root() {
            true => None,
            false => self.members().into_iter().find(is_foreign),
        }
    }

    /// Sends SIGTERM to all of them. SIGCONT lets stopped ones handle it.
    pub(super) fn terminate(&self) {
        for member in self.members() {
            for signal in [Signal::TERM, Signal::CONT] {
                if let Err(error) = kill_process(member.pid, signal) {
                    tracing::debug!(%error, %member, "SIGTERM can't be sent to this process");
                }
            }
        }
    }

    /// Kills all of them and waits until they are dead. Returns those that are not.
    pub(super) fn kill(&self) -> Vec<Descendant> {
        let began = Instant::now();
        let mut was_quiet = false;
        loop {
            let members = self.members();
            let may_not = |member: &Descendant| {
                let killed = kill_process(member.pid, Signal::KILL);
                killed == Err(Errno::PERM)
            };
            let (foreign, dying): (Vec<_>, Vec<_>) = members.into_iter().partition(may_not);
            // A process may have ended while the list was read, after starting a child that is not
            // in the list. So the list must be empty twice.
            let is_quiet = dying.is_empty();
            if is_quiet && was_quiet || began.elapsed() >= KILL_PATIENCE {
                return foreign.into_iter().chain(dying).collect();
            }
            was_quiet = is_quiet;
            std::thread::sleep(KILL_INTERVAL);
        }
    }
}

/// Reads the second number of `Uid: 1000 0 0 0`.
fn effective_user(status: &str) -> Option<u32> {
    let line = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// The number of a process's group. It is 0 if the group began outside of this PID namespace, as
/// under `unshare --pid --fork`. The system calls for groups have no value for that.
pub(super) fn group_of(pid: Pid) -> Option<i32> {
    let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    let (_, rest) = stat.rsplit_once(')')?;
    rest.split_whitespace().nth(2)?.parse().ok()
}

/// All processes of this machine.
fn processes() -> Vec<ProcStat> {
    let Ok(entries) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let numbers = names.filter_map(|name| Pid::from_raw(name.parse().ok()?));
    let stats = numbers.filter_map(|pid| {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        process(pid, &String::from_utf8_lossy(&stat))
    });
    stats.collect()
}

/// Reads `17 (name) S 1 …`. The name may contain any character.
fn process(pid: Pid, stat: &str) -> Option<ProcStat> {
    let (name, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
    let fields: Vec<&str> = rest.split_whitespace().collect();
    let (state, parent) = (*fields.first()?, *fields.get(1)?);
    let threads: u32 = fields.get(17)?.parse().ok()?;
    Some(ProcStat {
        member: Descendant {
            pid,
            name: name.to_owned(),
        },
        parent: Pid::from_raw(parent.parse().ok()?),
        // The first thread of a process may have ended while others run.
        is_alive: !matches!(state, "Z" | "X") || threads > 1,
    })
}

#[cfg(test)]
mod tests {
    use super::{ProcessTree, group_of, process};
    use rustix::process::{Pid, getpid};
    use std::io::{Read as _, Write as _};
    use std::process::{Command, Stdio};

    #[test]
    fn a_process_may_have_any_name() {
        let pid = getpid();
        let line = |state, threads| {
            format!("7 (a) Z (b) {state} 4 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0")
        };
        let read = process(pid, &line("S", 1)).expect("it is one");
        assert_eq!(read.member.name, "a) Z (b");
        assert_eq!(read.parent, Pid::from_raw(4));
        assert!(read.is_alive);
        let is_alive =
            |state, threads| process(pid, &line(state, threads)).is_some_and(|of| of.is_alive);
        assert!(!is_alive("Z", 1) && is_alive("Z", 2));
    }

    #[test]
    fn a_process_is_in_the_group_that_the_system_names() {
        let group = rustix::process::getpgrp();
        assert_eq!(group_of(getpid()), Some(group.as_raw_nonzero().get()));
    }

    /// The first wrapper is this process, and the second one is gone.
    #[test]
    fn children_are_found_by_their_parents_and_by_their_mark() {
        let mark = format!("TENURE_TEST_MARK={}", std::process::id());
        let (name, value) = mark.split_once('=').expect("it is a pair");
        let mut shell = Command::new("sh")
            .args(["-c", "exec 3<&0; cat <&3 & wait"])
            .env(name, value)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("there is a shell");
        // The answer comes from `cat`, so the shell's child has become that program.
        let input = shell.stdin.as_mut().expect("it is piped");
        input.write_all(&[0]).expect("it reads");
        let output = shell.stdout.as_mut().expect("it is piped");
        output.read_exact(&mut [0]).expect("it began");
        let gone = Pid::from_raw(i32::MAX).expect("it is a number");
        for wrapper in [getpid(), gone] {
            let found = ProcessTree::new(wrapper, gone, mark.clone()).members();
            for name in ["sh", "cat"] {
                assert!(found.iter().any(|member| member.name == name), "{found:?}");
            }
        }
        assert_eq!(ProcessTree::new(gone, gone, mark).kill(), []);
        shell.wait().expect("it is a child");
    }
}
