//! `sessions`: the connected clients and their locks.

use crate::args::{ServiceOutputArgs, selector_parser};
use crate::commands::inspect::client_table::{format_session_locks, print_all_pages};
use crate::connect::http::percent_encode;
use crate::output::duration::format_optional_duration;
use crate::output::exit::Exit;
use crate::output::response_reader::safe_json_text;
use clap::Args;
use serde_json::Value;
use tenure_client::Selector;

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
    let row = |one: &Value| {
        let (id, left) = (
            safe_json_text(&one["session"]),
            format_optional_duration(one["remaining_ms"].as_u64()),
        );
        [
            id,
            left,
            safe_json_text(&one["identifier"]),
            format_session_locks(one),
        ]
    };
    let mut filter = format!("prefix={}", percent_encode(&sessions.prefix));
    if let Some(selector) = &sessions.selector {
        filter += &format!("&selector={}", percent_encode(&selector.to_string()));
    }
    print_all_pages("sessions", &filter, &sessions.view, head, row).await
}
