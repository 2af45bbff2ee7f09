//! At each released level, the machine must do exactly what the last release does. During an upgrade the
//! servers compare their digests, which cover all events in their order, and one that differs stops.
//!
//! The model cannot show that, since it allows every order that is not promised.

#[path = "../../../tests/released/replay.rs"]
mod replay;
#[path = "../../../tests/src/skip.rs"]
#[expect(unreachable_pub, reason = "the file belongs to a library")]
mod skip;

use crate::input::{Kind, Log};
use crate::run::{cluster, format_entry, pool_limits, tight_limits};
use crate::seeds::config;
use crate::strategy::{Steps, sharing_steps, steps};
use crate::{pools, run, work};
use bytes::{BufMut, Bytes};
use proptest::prelude::*;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tenure_core::base::feature_level::Level;
use tenure_core::machine::Limits;

/// How many entries are shown with a difference. Its cause may lie before the entry that shows it.
const ENTRIES_SHOWN: usize = 8;

/// The input of `replay` with the first `count` entries of a log.
fn encode(log: &Log, count: usize) -> Bytes {
    let mut encoded = Vec::new();
    let mut put_record = |record: &[u8]| {
        encoded.put_u32(u32::try_from(record.len()).expect("a short record"));
        encoded.put_slice(record);
    };
    put_record(format!("{:?}", log.limits).as_bytes());
    put_record(&cluster().encode());
    let mut round = 0;
    for input in &log.inputs[..count] {
        round += u64::from(input.kind == Kind::Lead);
        put_record(input.entry(round, log.level).bytes());
    }
    encoded.into()
}

struct Release {
    level: Level,
    replay_program: PathBuf,
}

impl Release {
    fn last() -> Self {
        let list = include_str!("../../../tests/released/releases.txt");
        let last = list.lines().last().and_then(|line| line.split_once(' '));
        let (commit, level) = last.expect("a commit and its level");
        let usual = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("released");
        let folder = std::env::var_os("TENURE_RELEASED").map_or(usual, PathBuf::from);
        Self {
            level: level.parse().ok().and_then(Level::new).expect("a level"),
            replay_program: folder.join(format!("replay-{commit}")),
        }
    }

    fn levels(&self) -> Vec<Level> {
        let numbers = Level::FIRST.get()..=self.level.get();
        numbers.filter_map(Level::new).collect()
    }

    fn replay(&self, input: &[u8]) -> String {
        let mut command = Command::new(&self.replay_program);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("it starts");
        let stdin = child.stdin.as_mut().expect("it is a pipe");
        stdin.write_all(input).expect("it reads its input");
        let output = child.wait_with_output().expect("it ends");
        assert!(output.status.success(), "the release cannot apply the log");
        String::from_utf8(output.stdout).expect("it prints text")
    }

    fn has_same_digest(&self, input: Bytes) -> bool {
        self.replay(&input).lines().next() == replay::replay(input).lines().next()
    }

    fn check_same_digest(&self, log: &Log) -> Result<(), TestCaseError> {
        if self.has_same_digest(encode(log, log.inputs.len())) {
            return Ok(());
        }
        let slots = Vec::from_iter(1..=log.inputs.len());
        let slot = 1 + slots.partition_point(|slot| self.has_same_digest(encode(log, *slot)));
        let shown = &slots[slot.saturating_sub(ENTRIES_SHOWN)..slot];
        let entries = shown
            .iter()
            .map(|slot| format_entry(*slot, &log.inputs[slot - 1], &[]) + "\n");
        Err(TestCaseError::fail(format!(
            "the digests differ at {:?}, after:\n{}  this source {}\n  the release {}",
            log.level,
            String::from_iter(entries),
            replay::replay(encode(log, slot)),
            self.replay(&encode(log, slot)),
        )))
    }
}

fn compare_with_last_release<S: Strategy<Value = Log>>(logs_at: impl Fn(Level) -> S) {
    let release = Release::last();
    if !skip::can_run("releases", || release.replay_program.exists()) {
        return;
    }
    let logs = prop::sample::select(release.levels()).prop_flat_map(logs_at);
    proptest!(config(200), |(log in logs)| release.check_same_digest(&log)?);
}

/// Logs with the usual limits, and with `tight` ones with and without work left for the next entry.
fn logs_of_steps(
    level: Level,
    tight: Limits,
    steps: impl Strategy<Value = Steps>,
) -> impl Strategy<Value = Log> {
    let usual = Limits {
        zones: tight.zones, // the ledger knows only these
        ..Limits::default()
    };
    let hurried = Limits {
        expiry_batch: 2,
        ..tight
    };
    let limits = prop::sample::select(vec![usual, tight, hurried]);
    (limits, steps).prop_map(move |(limits, steps)| run::unchecked_log(level, limits, &steps.0))
}

#[test]
#[ignore = "needs releases"]
fn locks_and_sessions() {
    compare_with_last_release(|level| logs_of_steps(level, tight_limits(), steps(1..400)));
}

#[test]
#[ignore = "needs releases"]
fn pools_and_bookings() {
    compare_with_last_release(|level| logs_of_steps(level, pool_limits(), sharing_steps(1..200)));
}

#[test]
#[ignore = "needs releases"]
fn limits_and_queues() {
    compare_with_last_release(work::unchecked_logs);
}

/// Claims keep their selector only from level 6 on.
#[test]
#[ignore = "needs releases"]
fn pools_while_permissions_change() {
    compare_with_last_release(|level| pools::logs(level.max(Level::VERSION_0_5)));
}
