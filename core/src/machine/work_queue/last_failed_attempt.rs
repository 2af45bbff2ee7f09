//! The last failed attempt at an item. Items keep it from the third level on.

use crate::base::limits::REASON_BYTES_MAX;
use crate::protocol::answer::Loss;
use crate::protocol::command::{Cause, Operation};
use alloc::format;
use alloc::string::String;
use bytes::Bytes;

/// How an attempt at an item failed.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct ItemFailure {
    /// The name of the worker that made the attempt.
    pub worker: Bytes,
    /// The exit status of the worker's command, if the worker reported one.
    pub exit_status: Option<i32>,
    /// The worker's explanation, or how it lost the item. May be empty.
    pub reason: String,
}

impl ItemFailure {
    /// The failure that this worker reported.
    pub fn new(worker: &[u8], exit_status: Option<i32>, reason: &str) -> Self {
        Self {
            worker: Bytes::copy_from_slice(worker),
            exit_status,
            reason: reason.into(),
        }
    }
}

/// What is known about a failed attempt besides its worker.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::machine) struct FailureReport<'a> {
    pub(in crate::machine) exit_status: Option<i32>,
    pub(in crate::machine) reason: &'a str,
}

impl<'a> From<&'a ItemFailure> for FailureReport<'a> {
    fn from(failure: &'a ItemFailure) -> Self {
        Self {
            exit_status: failure.exit_status,
            reason: &failure.reason,
        }
    }
}

impl<'a> FailureReport<'a> {
    /// What a worker's command says about its failure.
    pub(in crate::machine) fn from_operation(report: &'a Operation) -> Self {
        let &Operation::ReportFailure {
            exit_status,
            ref reason,
            ..
        } = report
        else {
            return Self::default();
        };
        Self {
            exit_status,
            reason,
        }
    }

    /// The reason in the event of the release, by which it differs from that of a done item.
    pub(in crate::machine) fn release_cause(self) -> Cause {
        let mut reason = match self.exit_status {
            Some(status) => format!("the attempt failed with exit status {status}"),
            None => "the attempt failed".into(),
        };
        if !self.reason.is_empty() {
            reason = format!("{reason}: {}", self.reason);
        }
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        let by = String::new();
        Cause { by, reason }
    }

    /// The report for a worker that lost its item. Snapshots contain these texts.
    pub(in crate::machine) const fn from_loss(loss: &Loss) -> Self {
        let reason = match loss {
            Loss::Expired => "the worker's lease expired",
            Loss::Forced(_) => "an operator force-unlocked the channel",
            Loss::Killed => "an operator ended the worker's session",
        };
        let exit_status = None;
        Self {
            exit_status,
            reason,
        }
    }
}
