//! The options `--reason` and `--by` of `force-unlock`, `revoke` and `kill`.

use crate::args::holder_name::operator_name;
use clap::Args;

/// The reason why an operator takes something.
#[derive(Debug, Args)]
pub(super) struct CauseArgs {
    /// Reason, for the logs and the history.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Name of the operator. Default: user, host and process.
    #[arg(long, value_name = "TEXT")]
    by: Option<String>,
}

impl CauseArgs {
    pub(super) fn to_cause(&self) -> tenure_client::Cause {
        tenure_client::Cause {
            by: self.by.clone().unwrap_or_else(operator_name),
            reason: self.reason.clone(),
        }
    }
}
