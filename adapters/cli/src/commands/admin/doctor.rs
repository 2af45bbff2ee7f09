//! `doctor`: finds problems of a cluster, or of a server before its first start, and says what to
//! do.
//!
//! It asks every server that it can reach, because one that is cut off from the others reports a
//! cluster without a leader. The exit code is 1 for warnings too, or no scheduled job would notice
//! them.

use crate::args::ServiceOutputArgs;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use crate::output::suggested_commands;
use crate::output::table::{TextColor, colorize};
use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};
use std::path::PathBuf;

mod alerts;
mod checks;
mod collect_state;
mod listed_hosts;
mod other_groups;
mod preflight;

/// The longest normal sync. A slower disk is a slow one, or other programs use it.
const SYNC_MS_MAX: f64 = 10.0;
/// The minimum free space. It is enough for a log and two small snapshots.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// What `doctor` takes.
#[derive(Debug, Args)]
#[command(after_help = "\
Exits with 0 if there is no problem, else with 1. Each problem comes with its cause and a fix.")]
pub(crate) struct DoctorArgs {
    /// Check this configuration file and all that it names, on the server's machine before its first start.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// The result of one check.
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
struct Check {
    /// The part of the cluster that was checked.
    group: &'static str,
    state: Severity,
    what: String,
    /// The cause. Empty if there is no problem.
    why: String,
    /// What to do. Empty if there is no problem.
    #[serde(rename = "do")]
    act: String,
    /// The rule for Prometheus that reports the same problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    alert: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Severity {
    #[serde(rename = "ok")]
    Good,
    /// The cluster works, but an operator should look at it.
    #[serde(rename = "odd")]
    Warning,
    Wrong,
}

impl Check {
    fn new(state: Severity, group: &'static str, summary: impl Into<String>) -> Self {
        Self {
            group,
            state,
            what: summary.into(),
            why: String::new(),
            act: String::new(),
            alert: None,
        }
    }

    fn good(group: &'static str, summary: impl Into<String>) -> Self {
        Self::new(Severity::Good, group, summary)
    }

    /// A warning. It needs a [`Self::with_cause`] and a [`Self::with_fix`].
    fn warning(group: &'static str, summary: impl Into<String>) -> Self {
        Self::new(Severity::Warning, group, summary)
    }

    /// An error. It needs a [`Self::with_cause`] and a [`Self::with_fix`].
    fn error(group: &'static str, summary: impl Into<String>) -> Self {
        Self::new(Severity::Wrong, group, summary)
    }

    fn with_cause(mut self, cause: impl Into<String>) -> Self {
        self.why = cause.into();
        self
    }

    fn with_fix(mut self, act: impl Into<String>) -> Self {
        self.act = suggested_commands::complete_commands_in_message(&act.into());
        self
    }

    /// The problems, or this good result if there are none.
    fn or_problems(self, problems: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let all = Vec::from_iter(problems);
        if all.is_empty() { vec![self] } else { all }
    }
}

/// Completes the warning for a disk whose syncs take longer than [`SYNC_MS_MAX`].
fn explain_slow_disk(warning: Check) -> Check {
    warning
        .with_cause("every change waits for the disks of a majority")
        .with_fix("check which other programs write to that disk (iostat -x 1); a local SSD takes less than 10 ms")
}

pub(crate) async fn run(doctor: &DoctorArgs) -> Result<(), Exit> {
    let checks = match &doctor.config {
        Some(file) => preflight::run_checks(file).await,
        None => collect_state::check_cluster(&doctor.view.service).await,
    };
    match doctor.view.output {
        OutputFormat::Table => print_checks(&checks)?,
        OutputFormat::Json => print_line(checks_to_json(&checks))?,
    }
    let count = |state| checks.iter().filter(|check| check.state == state).count();
    match (count(Severity::Wrong), count(Severity::Warning)) {
        (0, 0) => Ok(()),
        (errors, warnings) => Err(Exit::refused(format!(
            "errors: {errors}, warnings: {warnings}"
        ))),
    }
}

fn checks_to_json(checks: &[Check]) -> Value {
    let ok = checks.iter().all(|check| check.state == Severity::Good);
    json!({ "ok": ok, "checks": checks })
}

fn print_checks(checks: &[Check]) -> Result<(), Exit> {
    let mut group = "";
    for check in checks {
        if check.group != group {
            group = check.group;
            print_line(colorize(group, TextColor::Header))?;
        }
        let (sign, tone) = match check.state {
            Severity::Good => ("✓ ok", TextColor::Good),
            Severity::Warning => ("! warning", TextColor::Warning),
            Severity::Wrong => ("✗ wrong", TextColor::Bad),
        };
        let sign = colorize(&format!("{sign:<9}"), tone);
        print_line(format!("  {sign}  {}", terminal_safe_text(&check.what)))?;
        for (word, text) in [("why", &check.why), ("do", &check.act)] {
            if !text.is_empty() {
                print_line(format!(
                    "             {word:<3}  {}",
                    terminal_safe_text(text)
                ))?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod advice_tests;
