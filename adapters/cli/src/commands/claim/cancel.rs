//! `cancel`: ends the wait of a claim.

use crate::args::{DryRunArgs, ServiceArgs};
use crate::commands::claim::explain::print_dry_run;
use crate::connect::native_client::connect_client;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use clap::Args;
use tenure_client::{ClientRequest, TicketId};

/// The arguments of `cancel`.
#[derive(Debug, Args)]
pub(crate) struct CancelArgs {
    /// Ticket of the waiting claim, from `tenure show` or `tenure queue`.
    #[arg(value_name = "TICKET")]
    ticket: u64,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(crate) async fn cancel_waiting_claim(cancel: &CancelArgs) -> Result<(), Exit> {
    let client = connect_client(&cancel.service)?;
    let ticket = TicketId::new(cancel.ticket);
    if cancel.trial.explain {
        return print_dry_run(
            &client,
            ClientRequest::Cancel { ticket },
            OutputFormat::Table,
        )
        .await;
    }
    client.cancel(ticket).await?;
    print_line("Cancelled.")
}
