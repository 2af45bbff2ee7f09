//! The report of a simulation: a command to repeat each failure, a table of the marks, and one line
//! of JSON.

use crate::run::coverage::{Mark, MarkKind};
use crate::run::totals::{Failure, Totals};
use rustix::time::{ClockId, clock_gettime};
use std::fmt::Write as _;
use std::process::Command;
use std::time::Duration;

/// Marks per line of the report.
const MARKS_A_LINE: usize = 3;

impl Failure {
    /// The command that repeats the run.
    pub fn replay_command(&self, commit: &str) -> String {
        let seed = self.seed;
        let scenario = self.scenario.name();
        format!("cargo sim {seed:#x} --scenario {scenario} --trace   # at commit {commit}")
    }
}

impl Totals {
    /// How often each mark was hit, a few on a line.
    pub fn marks_report(&self) -> String {
        let mut report = String::new();
        for kind in [MarkKind::Fault, MarkKind::Case] {
            append_fmt(&mut report, format_args!("{}\n", kind.title()));
            let hit = |mark: &&Mark| mark.kind() == kind && self.marks.count(**mark) > 0;
            let hit: Vec<&Mark> = Mark::ALL.iter().filter(hit).collect();
            for line in hit.chunks(MARKS_A_LINE) {
                for mark in line {
                    let count = self.marks.count(**mark);
                    let name = mark.name();
                    append_fmt(&mut report, format_args!("{count:>9}  {name:<36}"));
                }
                report.truncate(report.trim_end().len());
                report.push('\n');
            }
        }
        let never = self.marks_never_hit();
        let never = if never.is_empty() {
            "none".to_owned()
        } else {
            never.join(" ")
        };
        append_fmt(&mut report, format_args!("never hit: {never}"));
        report
    }

    fn marks_json(&self, kind: MarkKind) -> String {
        let marks = Mark::ALL.iter().filter(|mark| mark.kind() == kind);
        let field = |mark: &Mark| format!("\"{}\":{}", mark.name(), self.marks.count(*mark));
        marks.map(field).collect::<Vec<_>>().join(",")
    }

    /// All results as JSON, on one line.
    pub fn to_json(&self, cpu: Duration) -> String {
        let never: Vec<String> = self
            .marks_never_hit()
            .iter()
            .map(|n| format!("\"{n}\""))
            .collect();
        let mut json = format!(
            "{{\"seeds\":{},\"ops_acked\":{},\"cpu_s\":{:.3},\"sim_s\":{:.3},\"events\":{},\"faults\":{{{}}},\"cases\":{{{}}},\"never\":[{}],\"elections\":{},\"trace_hash\":\"{:016x}\",\"failures\":[",
            self.seeds,
            self.acked,
            cpu.as_secs_f64(),
            self.sim as f64 / 1e9,
            self.events,
            self.marks_json(MarkKind::Fault),
            self.marks_json(MarkKind::Case),
            never.join(","),
            self.elections,
            self.trace_hash,
        );
        for (index, failure) in self.failures.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            let seed = failure.seed;
            let scenario = failure.scenario.name();
            append_fmt(
                &mut json,
                format_args!(
                    "{comma}{{\"seed\":\"{seed:#x}\",\"scenario\":\"{scenario}\",\"law\":\"{}\"}}",
                    escape_json(&failure.property)
                ),
            );
        }
        json.push_str("]}");
        json
    }
}

fn append_fmt(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    let written = text.write_fmt(arguments);
    assert!(written.is_ok(), "a string takes all text");
}

fn escape_json(text: &str) -> String {
    text.chars()
        .map(|c| {
            if c == '"' || c == '\\' || c.is_control() {
                ' '
            } else {
                c
            }
        })
        .collect()
}

/// The commit of the running source.
pub fn source_commit() -> String {
    let output = Command::new("git")
        .args(["rev-parse", "--short=12", "HEAD"])
        .output();
    let text = output
        .ok()
        .and_then(|output| String::from_utf8(output.stdout).ok());
    text.map_or_else(|| "unknown".to_owned(), |text| text.trim().to_owned())
}

/// The CPU time of this process so far.
pub fn cpu_time() -> Duration {
    let spent = clock_gettime(ClockId::ProcessCPUTime);
    let seconds = u64::try_from(spent.tv_sec).unwrap_or(0);
    let nanos = u32::try_from(spent.tv_nsec).unwrap_or(0);
    Duration::new(seconds, nanos)
}
