//! `sessions`: the connected clients and their locks.

use crate::args::{ServiceOutputArgs, selector_parser};
use crate::commands::inspect::client_table::{format_session_locks, print_all_pages};
use crate::output::duration::format_duration;
use crate::output::exit::Exit;
use crate::output::response_reader::safe_text;
use clap::Args;
use tenure_client::Selector;
use tenure_server::bodies::SessionBody;

/// The arguments of `sessions`.
#[derive(Debug, Args)]
pub(crate) struct SessionsArgs {
    /// Only clients whose name begins with PREFIX.
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    /// Only clients whose name has matching pairs, such as 'app="web" and pid>7u32'.
    #[arg(long, value_name = "CONDITION", value_parser = selector_parser(), overrides_with = "selector")]
    selector: Option<Selector>,
    #[command(flatten)]
    pub(crate) view: ServiceOutputArgs,
}

pub(crate) async fn list_sessions(sessions: &SessionsArgs) -> Result<(), Exit> {
    let head = ["SESSION", "LEFT", "CLIENT", "LOCKS"];
    let row = |session: &SessionBody| {
        [
            safe_text(&session.session),
            format_duration(session.remaining_ms),
            safe_text(&session.identifier),
            format_session_locks(&session.locks),
        ]
    };
    let filter = [
        ("prefix", Some(sessions.prefix.clone())),
        (
            "selector",
            sessions.selector.as_ref().map(ToString::to_string),
        ),
    ];
    print_all_pages("sessions", &filter, &sessions.view, head, row).await
}
