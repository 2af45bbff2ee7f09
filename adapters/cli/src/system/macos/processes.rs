//! Finds the descendants of this process without a subreaper.
//!
//! An orphan becomes a child of `launchd`, and `kqueue` does not follow forks (`NOTE_TRACK` in
//! `sys/event.h`). So a thread reads the table of processes, and remembers the descendants and the
//! process groups that they have made. It misses a process that starts and loses its parent between two
//! scans, unless that process is in such a group.

use super::{TableRow, anonymous_file, process_table};
use rustix::process::{Pid, getpid};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Mutex;
use std::time::Duration;
use std::{io, thread};
use tenure_rt::lock;

const SCAN_INTERVAL: Duration = Duration::from_millis(100);

static TRACKER: Mutex<Option<Tracker>> = Mutex::new(None);

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Process {
    pid: i32,
    name: String,
    /// Tells it from a later process with the same number.
    start_time: Option<u64>,
}

impl Process {
    pub(crate) fn current() -> io::Result<Self> {
        Self::find(getpid()).ok_or_else(|| {
            io::Error::other("the table of processes can't be read: run this outside of a sandbox")
        })
    }

    /// The scan makes the child's group known before the child can start a process.
    pub(crate) fn find_child(pid: Pid) -> Option<Self> {
        descendants()
            .into_iter()
            .find(|process| process.has_pid(pid))
    }

    fn find(pid: Pid) -> Option<Self> {
        let pid = pid.as_raw_nonzero().get();
        Some(Self::new(pid, process_table::row(pid)?))
    }

    fn new(pid: i32, row: TableRow) -> Self {
        Self {
            pid,
            name: row.name,
            start_time: row.start_time,
        }
    }

    /// `None` once it has ended.
    fn row(&self) -> Option<TableRow> {
        let row = process_table::row(self.pid)?;
        let times = self.start_time.zip(row.start_time);
        times.is_none_or(|(own, found)| own == found).then_some(row)
    }

    pub(crate) const fn pid(&self) -> i32 {
        self.pid
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn track(&self) {
        if let Some(tracker) = &mut *lock(&TRACKER) {
            tracker.known.push(self.clone());
        }
    }

    pub(crate) fn process_group_id(&self) -> Option<i32> {
        Some(self.row()?.group)
    }

    pub(crate) fn effective_user(&self) -> Option<u32> {
        Some(self.row()?.effective_user)
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.row().is_some_and(|row| row.is_suspended)
    }

    pub(crate) fn was_started_as(&self, name: &str) -> bool {
        process_table::first_argument(self.pid).is_some_and(|argument| argument == name.as_bytes())
    }
}

#[derive(Clone, PartialEq)]
struct Tracker {
    known: Vec<Process>,
    /// The groups that had only descendants at the last scan.
    own_groups: BTreeSet<i32>,
    /// The group of the shell's job, which the shell's other children may join at any time.
    job_group: Option<i32>,
}

impl Tracker {
    /// Returns the living descendants, each after its parent.
    fn scan(&mut self) -> Vec<Process> {
        self.known.retain(|process| process.row().is_some());
        let known = Vec::from_iter(self.known.drain(..).map(|process| process.pid));
        // The known ones stay, even if the list can't be read.
        let pids = process_table::pids().into_iter().chain(known.clone());
        let mut others =
            BTreeMap::from_iter(pids.filter_map(|pid| Some((pid, process_table::row(pid)?))));
        let mut found = Vec::from_iter(known.iter().filter_map(|pid| others.remove_entry(pid)));
        let mut parents = BTreeSet::from([getpid().as_raw_nonzero().get()]);
        let mut groups = BTreeSet::new();
        loop {
            for (pid, row) in found {
                parents.insert(pid);
                groups.insert(row.group);
                self.known.push(Process::new(pid, row));
            }
            found = Vec::from_iter(others.extract_if(.., |_, row| parents.contains(&row.parent)));
            if found.is_empty() {
                found.extend(others.extract_if(.., |_, row| self.own_groups.contains(&row.group)));
            }
            if found.is_empty() {
                break;
            }
        }
        let shared = others.values().map(|row| row.group).chain(self.job_group);
        self.own_groups = &groups - &shared.collect();
        self.known.clone()
    }
}

pub(crate) fn track_descendants() -> io::Result<()> {
    *lock(&TRACKER) = Some(Tracker {
        known: Vec::new(),
        own_groups: BTreeSet::new(),
        job_group: Process::current()?.process_group_id(),
    });
    let scan_forever = || loop {
        thread::sleep(SCAN_INTERVAL);
        scan_in_background();
    };
    thread::Builder::new().spawn(scan_forever).map(drop)
}

/// Works on a copy, so that a kill at the end of the lease never waits for this thread.
fn scan_in_background() {
    let before = lock(&TRACKER).clone();
    let mut after = before.clone();
    after.as_mut().map(Tracker::scan);
    let mut tracker = lock(&TRACKER);
    if *tracker == before {
        *tracker = after;
    }
}

pub(crate) fn descendants() -> Vec<Process> {
    lock(&TRACKER).as_mut().map_or_else(Vec::new, Tracker::scan)
}

/// The caller asks often, and must not be late for a signal. So this scans only when all known
/// processes have ended.
pub(crate) fn has_orphans() -> bool {
    lock(&TRACKER).as_mut().is_some_and(|tracker| {
        tracker.known.iter().any(|process| process.row().is_some()) || !tracker.scan().is_empty()
    })
}

/// The descriptor is a file that describes the process, since a child inherits no `kqueue(2)`.
pub(crate) fn open_process(pid: Pid) -> Result<Option<OwnedFd>, String> {
    let describe = |process: Process| {
        let file = anonymous_file()?;
        serde_json::to_writer(&file, &process)?;
        io::Result::Ok(file.into())
    };
    let described = Process::find(pid).map(describe).transpose();
    described.map_err(|error| format!("needs a temporary file: {error}; check TMPDIR"))
}

/// A description that can't be read counts as an exit, so that no lock is renewed forever.
pub(crate) fn wait_for_exit(process: impl AsFd) {
    let mut text = [0; 512];
    let len = rustix::io::pread(process, &mut text, 0).unwrap_or(0);
    let process: Option<Process> = serde_json::from_slice(&text[..len]).ok();
    while process.as_ref().and_then(Process::row).is_some() {
        thread::sleep(SCAN_INTERVAL);
    }
}
