//! `doctor`: finds problems of a cluster, or of a server before its first start, and says what to
//! do.
//!
//! It asks every server that it can reach, because one that is cut off from the others reports a
//! cluster without a leader. The exit code is 1 for warnings too, or no scheduled job would notice
//! them.

use crate::args::{Output, Print, Service};
use crate::exit::{Code, Exit};
use crate::print::{line, text};
use crate::table::{Tone, paint};
use clap::Args;
use serde_json::{Value, json};
use std::path::PathBuf;

mod asked;
mod judged;
mod member;

/// The longest normal sync. A slower disk is a slow one, or other programs use it.
const SYNC_MS_MAX: f64 = 10.0;
/// The minimum free space. It is enough for a log and two small snapshots.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// What `doctor` takes.
#[derive(Debug, Args)]
#[command(after_help = "\
Exits with 0 if there is no problem, else with 1. Each problem comes with its cause and a fix.")]
pub(crate) struct Doctor {
    /// Check this configuration file and all that it names, on the server's machine before its first start.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    service: Service,
    #[command(flatten)]
    print: Print,
}

/// The result of one check.
#[derive(Clone, Debug, Eq, PartialEq)]
struct Check {
    /// The part of the cluster that was checked.
    group: &'static str,
    state: State,
    what: String,
    /// The cause. Empty if there is no problem.
    why: String,
    /// What to do. Empty if there is no problem.
    act: String,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum State {
    Good,
    /// The cluster works, but an operator should look at it.
    Odd,
    Wrong,
}

impl Check {
    fn good(group: &'static str, what: impl Into<String>) -> Self {
        Self {
            group,
            state: State::Good,
            what: what.into(),
            why: String::new(),
            act: String::new(),
        }
    }

    /// The result for a problem, with its cause and what to do.
    fn found(
        state: State,
        group: &'static str,
        what: impl Into<String>,
        why: impl Into<String>,
        act: impl Into<String>,
    ) -> Self {
        Self {
            state,
            why: why.into(),
            act: act.into(),
            ..Self::good(group, what)
        }
    }
}

pub(crate) async fn doctor(doctor: &Doctor) -> Result<(), Exit> {
    let checks = match &doctor.config {
        Some(file) => member::checks(file).await,
        None => asked::checks(&doctor.service).await,
    };
    match doctor.print.output {
        Output::Table => table(&checks)?,
        Output::Json => line(&document(&checks).to_string())?,
    }
    let count = |state| checks.iter().filter(|check| check.state == state).count();
    match (count(State::Wrong), count(State::Odd)) {
        (0, 0) => Ok(()),
        (wrong, odd) => Err(Exit::new(
            Code::Refused,
            format!("errors: {wrong}, warnings: {odd}"),
        )),
    }
}

fn document(checks: &[Check]) -> Value {
    let each = checks.iter().map(|check| {
        json!({
            "group": check.group,
            "state": check.state.word(),
            "what": check.what,
            "why": check.why,
            "do": check.act,
        })
    });
    let ok = checks.iter().all(|check| check.state == State::Good);
    json!({ "ok": ok, "checks": each.collect::<Vec<_>>() })
}

fn table(checks: &[Check]) -> Result<(), Exit> {
    let mut group = "";
    for check in checks {
        if check.group != group {
            group = check.group;
            line(&paint(group, Tone::Head))?;
        }
        let sign = paint(&format!("{:<9}", check.state.sign()), check.state.tone());
        line(&format!("  {sign}  {}", said(&check.what)))?;
        for (word, said_of_it) in [("why", &check.why), ("do", &check.act)] {
            if !said_of_it.is_empty() {
                line(&format!("             {word:<3}  {}", said(said_of_it)))?;
            }
        }
    }
    Ok(())
}

/// Text from a server or a file, without control characters.
fn said(words: &str) -> String {
    text(words.as_bytes())
}

impl State {
    const fn word(self) -> &'static str {
        match self {
            Self::Good => "ok",
            Self::Odd => "odd",
            Self::Wrong => "wrong",
        }
    }

    const fn sign(self) -> &'static str {
        match self {
            Self::Good => "✓ ok",
            Self::Odd => "! warning",
            Self::Wrong => "✗ wrong",
        }
    }

    const fn tone(self) -> Tone {
        match self {
            Self::Good => Tone::Good,
            Self::Odd => Tone::Odd,
            Self::Wrong => Tone::Bad,
        }
    }
}
