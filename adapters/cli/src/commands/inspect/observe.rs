//! `observe`: follows the leader of an election.

use crate::args::{ServiceOutputArgs, parse_lock_name};
use crate::connect::native_client::connect_client;
use crate::output::blockers::name_holder_in_row;
use crate::output::client_errors::tolerate_outage;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use crate::output::text::utf8_lossy;
use clap::Args;
use serde_json::json;
use tenure_client::{Client, Key, Leader};
use tenure_core::base::hex::to_hex;

/// The arguments of `observe`.
#[derive(Debug, Args)]
pub(crate) struct ObserveArgs {
    /// Name of the lock that the leader holds.
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    name: Key,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

pub(crate) async fn observe_leader(observe: &ObserveArgs) -> Result<(), Exit> {
    let client = connect_client(&observe.view.service)?;
    let election = client.election_key(observe.name.clone());
    let mut observing = election.observe().await?;
    loop {
        match observing.next().await {
            Ok(leader) => {
                print_line(format_leader(&client, leader.as_ref(), observe.view.output).await)?
            }
            Err(error) => tolerate_outage(&error)?,
        }
    }
}

async fn format_leader(client: &Client, leader: Option<&Leader>, output: OutputFormat) -> String {
    let value = leader.and_then(|leader| leader.value.as_deref());
    match (leader, output) {
        (None, OutputFormat::Json) => "null".to_owned(),
        (None, OutputFormat::Table) => "no leader".to_owned(),
        (Some(leader), OutputFormat::Json) => json!({
            "fence": leader.fence.get(),
            "holder": utf8_lossy(&leader.holder),
            "value": value.and_then(|value| str::from_utf8(value).ok()),
            "value_hex": value.filter(|value| str::from_utf8(value).is_err()).map(to_hex),
        })
        .to_string(),
        (Some(leader), OutputFormat::Table) => {
            let holder = name_holder_in_row(client, &leader.holder, leader.fence).await;
            let value = value.map(terminal_safe_text).unwrap_or_default();
            let row = format!("{holder}   fence {}   {value}", leader.fence);
            row.trim_end().to_owned()
        }
    }
}
